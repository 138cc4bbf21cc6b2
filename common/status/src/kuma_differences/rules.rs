//! The differences in defaults and details, and those that depend on more than the specs.

use std::collections::BTreeSet;

use serde_json::Value;
use torii_resource::meta::label;

use super::unsupported::{BY_NAME, names_destination_service, names_resource};
use super::{ANY_KIND, DifferenceRule, HTTP_ROUTE, find, gateway_matches, has, items, text};

const ROUTES: &[&str] = &["MeshHTTPRoute", "MeshTCPRoute"];

/// The differences that need a Torii zone with another name than the Kuma zone.
pub(super) const NEW_ZONE_RULES: &[DifferenceRule] = &[
    (
        ANY_KIND,
        |subject| {
            let selects_any_zone = |backend: &Value| {
                let labels = &backend["labels"];
                backend["kind"] == "MeshService" && labels.is_object() && !has(labels, label::ZONE)
            };
            find(subject.spec, "backendRef", &selects_any_zone)
                || find(subject.spec, "backendRefs", &|list| {
                    items(list).iter().any(selects_any_zone)
                })
        },
        "labels select the oldest MeshService of all zones, so a new zone's proxies keep using the old zone, and fail when it stops; use a MeshMultiZoneService",
    ),
    (
        &["HostnameGenerator"],
        |subject| {
            [".Zone", label::ZONE]
                .iter()
                .any(|part| text(&subject.spec["template"]).contains(part))
        },
        "its hostnames contain the zone's name, so clients need other ones for a Torii zone with another name",
    ),
];

pub(super) const RULES: &[DifferenceRule] = &[
    (
        &["Mesh"],
        |_| true,
        "dataplane tokens must name the proxy's service and tags, unless they are older than the takeover of their zone, or the zone runs with --name-only-dataplane-tokens",
    ),
    (
        &["Mesh"],
        |subject| {
            // Kuma's default MeshTimeout for gateways does not set the connect timeout.
            subject.mesh.has("MeshGateway")
                || !subject.mesh.has("MeshTimeout")
                || !subject.mesh.has("MeshCircuitBreaker")
        },
        "timeouts and connection limits that no policy sets have Torii's defaults, such as 2 s to connect",
    ),
    (
        &["Mesh"],
        |subject| subject.mesh.has_mtls,
        "with strict mTLS, sidecars close undeclared ports and the other addresses of their host",
    ),
    (
        &["MeshGateway"],
        |_| true,
        "removes x-envoy-* headers from all clients; Kuma obeys those from private addresses",
    ),
    (
        &["MeshGateway"],
        |subject| find(subject.spec, "protocol", &|protocol| protocol == "HTTPS"),
        "strict-transport-security lacks includeSubDomains; to keep it, set the header to 'max-age=31536000; includeSubDomains' with a ResponseHeaderModifier or responseHeader filter on the routes",
    ),
    (
        &["MeshGateway"],
        |subject| subject.mesh.gateway_routes > 0,
        "a listener or hostname without routes answers 404; Kuma may close the connection or stop updating the gateway",
    ),
    (
        ROUTES,
        |subject| {
            subject.selects_gateways() && !subject.to().all(|to| to["targetRef"]["kind"] == "Mesh")
        },
        "`to` a service applies only to sidecars; Kuma also serves such rules on the mesh's gateways",
    ),
    (
        ROUTES,
        |subject| subject.selects_gateways() && subject.mesh.has("MeshGatewayRoute"),
        "MeshGatewayRoutes are served on the listeners that it has no rules for; Kuma turns them all off",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            gateway_matches(subject.spec)
                .any(|matches| subject.mesh.matches.get(&matches) > Some(&1))
        },
        "of gateway routes with equal matches, the more specific target and then the first name wins; in Kuma the last name wins",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            find(subject.spec, "urlRewrite", &|rewrite| {
                has(rewrite, "replacePrefixMatch")
                    && (has(rewrite, "hostname") || rewrite["hostToBackendHostname"] == true)
            })
        },
        "the hostname is also rewritten when the path equals the prefix; Kuma's gateways keep it then",
    ),
    (
        HTTP_ROUTE,
        |subject| subject.selects_gateways() && has(subject.spec, "requestRedirect"),
        "a gateway's redirect keeps the query, and uses the default port of a new scheme; Kuma drops the query and uses the listener's port",
    ),
    (
        HTTP_ROUTE,
        |subject| subject.selects_gateways() && has(subject.spec, "requestMirror"),
        "a gateway's mirror keeps the host; Kuma appends -shadow",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            let lacks_slash = |prefix: &Value| !text(prefix).ends_with('/');
            subject.spec["targetRef"]["kind"] != "MeshGateway"
                && find(subject.spec, "replacePrefixMatch", &lacks_slash)
        },
        "replacing the prefix /old with /new turns /old/a into /new/a; Kuma's sidecars make it /newa",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            let mut matches = subject.rules().flat_map(|rule| items(&rule["matches"]));
            let is_narrow =
                |entry: &Value| entry.as_object().is_some_and(|fields| fields.len() > 1);
            subject.selects_gateways()
                && matches.any(|entry| entry["path"]["type"] == "Exact" && is_narrow(entry))
        },
        "a request that has an Exact path but fails its other conditions can match a PathPrefix; Kuma's gateways answer 404",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            find(subject.spec, "backendRefs", &|list| {
                let fields = ["kind", "name", "namespace", "port", "labels", "tags"];
                let identity = |backend: &Value| fields.map(|field| backend[field].to_string());
                let backends: BTreeSet<_> = items(list).iter().map(identity).collect();
                backends.len() < items(list).len()
            })
        },
        "the weights of a repeated backend add up; Kuma's gateways use the last",
    ),
    (
        &["MeshMetric"],
        |_| true,
        "Envoy serves all its statistics with its own labels, and kuma_sd_configs is not available; adapt your scrape configuration",
    ),
    (
        &["MeshExternalService"],
        |subject| has(subject.spec, "extension"),
        "extension is not supported",
    ),
    (
        ANY_KIND,
        |subject| {
            subject.is_synced && names_destination_service(subject.spec) && !names_resource(subject)
        },
        BY_NAME,
    ),
    (
        ANY_KIND,
        |subject| {
            let target = &subject.spec["targetRef"];
            !ROUTES.contains(&subject.kind)
                && target["kind"] == "MeshGateway"
                && has(target, "tags")
        },
        "applies only to the listeners with these tags where Envoy allows it; Kuma applies it to all hostnames of their port",
    ),
    (
        &["MeshRetry"],
        |subject| {
            subject.selects_gateways()
                && subject.mesh.has_listener("TLS")
                && has(subject.spec, "tcp")
        },
        "tcp applies to every hostname of a TLS listener; in Kuma only to the first",
    ),
    (
        &["MeshHealthCheck"],
        |subject| subject.selects_gateways(),
        "gateways check each backend once, on all listeners; Kuma omits or repeats checks, and orders policies by name",
    ),
    (
        &["MeshRateLimit"],
        |subject| subject.selects_gateways() && has(subject.spec, "connectionRate"),
        "connectionRate also limits TCP and TLS listeners; Kuma skips them",
    ),
    (
        &["MeshRateLimit", "RateLimit"],
        |_| true,
        "counters survive a route change; Kuma resets them",
    ),
    (
        &["MeshAccessLog"],
        |subject| {
            subject.selects_gateways()
                && subject.mesh.has_listener("HTTPS")
                && !has(subject.spec, "format")
        },
        "HTTPS listeners log in the HTTP format; Kuma uses the TCP format",
    ),
    (
        &["MeshLoadBalancingStrategy"],
        |subject| subject.selects_gateways() && has(subject.spec, "hashPolicies"),
        "gateway routes use the hash policies of their own backends; Kuma uses any one backend's for the whole listener",
    ),
    (
        &["MeshIdentity", "MeshTrust"],
        |_| true,
        "is stored and sent to Kuma zones, but not implemented: a Torii sidecar that a MeshIdentity selects denies all clients",
    ),
    (
        &["MeshTimeout"],
        |subject| subject.selects_gateways() && !has(subject.spec, "streamIdleTimeout"),
        "unless another policy sets streamIdleTimeout, a request on a gateway can be idle for 30 min; in Kuma for 5 s",
    ),
    (
        &["MeshTimeout"],
        |subject| subject.selects_gateways() && has(subject.spec, "spiffeID"),
        "matches on spiffeID apply only to sidecars; Kuma also applies them on cross-mesh listeners",
    ),
    (
        &["MeshRateLimit"],
        |subject| subject.selects_gateways() && has(subject.spec, "requestRate"),
        "a gateway counts only the requests that it forwards; Kuma also limits redirects",
    ),
    (
        &["MeshRateLimit"],
        |subject| subject.selects_gateways() && has(subject.spec, "requestRate"),
        "/a and /a/... of one gateway rule share a bucket; Kuma counts them separately",
    ),
    (
        &["MeshFaultInjection", "MeshRateLimit", "MeshTimeout"],
        |subject| has(subject.spec, "sni"),
        "matches on sni are not applied",
    ),
    (
        &["MeshLoadBalancingStrategy"],
        |subject| has(subject.spec, "affinityTags"),
        "affinityTags match only tags; Kuma falls back to the labels of Dataplanes",
    ),
    (
        &["MeshProxyPatch", "ProxyTemplate"],
        |_| true,
        "Torii's Envoy configuration is not identical to Kuma's; check the result with `torii inspect proxy`",
    ),
    (
        &["ProxyTemplate"],
        |subject| items(&subject.spec["conf"]["imports"]).contains(&"default-proxy".into()),
        "is not applied to sidecars",
    ),
    (
        &["ExternalService"],
        |subject| {
            let tls = &subject.spec["networking"]["tls"];
            tls["enabled"] == true && !has(tls, "caCert")
        },
        "the server's certificate is verified against the system trust store; Kuma accepts any",
    ),
    (
        &["Retry"],
        |subject| has(subject.spec, "http") && !has(subject.spec, "retriableMethods"),
        "requests that were sent are retried only for GET, HEAD and OPTIONS",
    ),
    (
        &["CircuitBreaker", "Retry", "Timeout"],
        |_| true,
        "omitted fields are inherited from more general policies, and an unmodified default policy gets Torii's values",
    ),
    (
        &["Timeout"],
        |subject| subject.mesh.has("MeshTimeout"),
        "supplies the fields that no MeshTimeout sets; in Kuma a MeshTimeout replaces it",
    ),
    (
        &["Retry"],
        |subject| subject.mesh.has("MeshRetry"),
        "supplies the fields that no MeshRetry sets; in Kuma a MeshRetry replaces it",
    ),
    (
        &["Timeout"],
        |subject| has(subject.spec, "grpc"),
        "the grpc section replaces the request timeout; in Kuma streams still end at http.requestTimeout",
    ),
    (
        &["FaultInjection"],
        |subject| subject.mesh.has("MeshGateway"),
        "also applies to gateways",
    ),
];
