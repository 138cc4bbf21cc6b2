//! The known differences between a Torii zone and a Kuma zone.

use std::collections::BTreeSet;

use serde_json::Value;
use torii_resource::meta::label;

use super::{Subject, find, gateway_matches, has, refers_by_name};
use crate::migrate::{items, text};

const ROUTES: &[&str] = &["MeshHTTPRoute", "MeshTCPRoute"];
const HTTP_ROUTE: &[&str] = &["MeshHTTPRoute"];
const ANY_KIND: &[&str] = &[];

/// The kinds that a difference concerns, when it applies, and its description.
pub(super) type DifferenceRule = (
    &'static [&'static str],
    fn(&Subject<'_>) -> bool,
    &'static str,
);

pub(super) const RULES: &[DifferenceRule] = &[
    (
        &["Mesh"],
        |_| true,
        "dataplane tokens must name the proxy's service and tags, unless the zone runs with --name-only-dataplane-tokens",
    ),
    (
        &["Mesh"],
        |it| {
            // Kuma's default MeshTimeout for gateways does not set the connect timeout.
            it.mesh.has("MeshGateway")
                || !it.mesh.has("MeshTimeout")
                || !it.mesh.has("MeshCircuitBreaker")
        },
        "timeouts and connection limits that no policy sets have Torii's defaults, such as 2 s to connect",
    ),
    (
        &["Mesh"],
        |it| it.mesh.has_mtls,
        "with strict mTLS, sidecars close undeclared ports and the other addresses of their host",
    ),
    (
        &["MeshGateway"],
        |_| true,
        "removes x-envoy-* headers from all clients; Kuma obeys those from private addresses",
    ),
    (
        &["MeshGateway"],
        |it| it.mesh.gateway_routes > 0,
        "a listener or hostname without routes answers 404; Kuma may close the connection or stop updating the gateway",
    ),
    (
        ROUTES,
        |it| it.selects_gateways() && !it.to().all(|to| to["targetRef"]["kind"] == "Mesh"),
        "`to` a service applies only to sidecars; Kuma also serves such rules on the mesh's gateways",
    ),
    (
        ROUTES,
        |it| it.selects_gateways() && it.mesh.has("MeshGatewayRoute"),
        "MeshGatewayRoutes are served on the listeners that it has no rules for; Kuma turns them all off",
    ),
    (
        HTTP_ROUTE,
        |it| gateway_matches(it.spec).any(|matches| it.mesh.matches.get(&matches) > Some(&1)),
        "of gateway routes with equal matches, the more specific target and then the first name wins; in Kuma the last name wins",
    ),
    (
        HTTP_ROUTE,
        |it| {
            it.rules()
                .any(|rule| has(rule, "requestRedirect") && has(rule, "backendRefs"))
        },
        "a redirect wins over backendRefs; Kuma's gateways forward the request",
    ),
    (
        HTTP_ROUTE,
        |it| {
            find(it.spec, "urlRewrite", &|rewrite| {
                has(rewrite, "replacePrefixMatch")
                    && (has(rewrite, "hostname") || rewrite["hostToBackendHostname"] == true)
            })
        },
        "the hostname is also rewritten when the path equals the prefix; Kuma's gateways keep it then",
    ),
    (
        HTTP_ROUTE,
        |it| {
            find(it.spec, "requestMirror", &|mirror| {
                has(mirror, "port") || has(mirror, "labels")
            })
        },
        "a mirror with a port or labels goes to that service; Kuma's gateways take its name as a service tag",
    ),
    (
        HTTP_ROUTE,
        |it| {
            find(it.spec, "queryParams", &|list| {
                let is_regex = |parameter: &Value| parameter["type"] == "RegularExpression";
                items(list).len() > 1 && items(list).iter().any(is_regex)
            })
        },
        "every query parameter must match; Kuma's gateways lose some next to a regular expression",
    ),
    (
        HTTP_ROUTE,
        |it| it.selects_gateways() && has(it.spec, "requestRedirect"),
        "a gateway's redirect keeps the query, and uses the default port of a new scheme; Kuma drops the query and uses the listener's port",
    ),
    (
        HTTP_ROUTE,
        |it| it.selects_gateways() && has(it.spec, "requestMirror"),
        "a gateway's mirror keeps the host; Kuma appends -shadow",
    ),
    (
        HTTP_ROUTE,
        |it| {
            let lacks_slash = |prefix: &Value| !text(prefix).ends_with('/');
            it.spec["targetRef"]["kind"] != "MeshGateway"
                && find(it.spec, "replacePrefixMatch", &lacks_slash)
        },
        "replacing the prefix /old with /new turns /old/a into /new/a; Kuma's sidecars make it /newa",
    ),
    (
        HTTP_ROUTE,
        |it| {
            let mut matches = it.rules().flat_map(|rule| items(&rule["matches"]));
            let is_narrow = |it: &Value| it.as_object().is_some_and(|fields| fields.len() > 1);
            it.selects_gateways()
                && matches.any(|it| it["path"]["type"] == "Exact" && is_narrow(it))
        },
        "a request that has an Exact path but fails its other conditions can match a PathPrefix; Kuma's gateways answer 404",
    ),
    (
        HTTP_ROUTE,
        |it| {
            find(it.spec, "backendRefs", &|list| {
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
        |it| has(it.spec, "extension"),
        "extension is not supported",
    ),
    (
        ANY_KIND,
        |it| it.is_synced && refers_by_name(it.spec),
        "a reference by name also finds the resource of that name in each proxy's own zone; in multi-zone Kuma it finds nothing",
    ),
    (
        &["HostnameGenerator"],
        |it| {
            [".Zone", label::ZONE]
                .iter()
                .any(|part| text(&it.spec["template"]).contains(part))
        },
        "its hostnames contain the zone's name, so clients need other ones for a Torii zone with another name",
    ),
    (
        ANY_KIND,
        |it| {
            let target = &it.spec["targetRef"];
            !ROUTES.contains(&it.kind) && target["kind"] == "MeshGateway" && has(target, "tags")
        },
        "applies only to the listeners with these tags where Envoy allows it; Kuma applies it to all hostnames of their port",
    ),
    (
        &["MeshRetry"],
        |it| find(it.spec, "numRetries", &|retries| *retries == 0),
        "numRetries: 0 turns off retries; in Kuma a less specific policy still applies",
    ),
    (
        &["MeshRetry"],
        |it| it.selects_gateways() && it.mesh.has_listener("TLS") && has(it.spec, "tcp"),
        "tcp applies to every hostname of a TLS listener; in Kuma only to the first",
    ),
    (
        &["MeshHealthCheck"],
        |it| it.selects_gateways(),
        "gateways check each backend once, on all listeners; Kuma omits or repeats checks, and orders policies by name",
    ),
    (
        &["MeshRateLimit"],
        |it| it.selects_gateways() && has(it.spec, "connectionRate"),
        "connectionRate also limits TCP and TLS listeners; Kuma skips them",
    ),
    (
        &["MeshRateLimit", "RateLimit"],
        |_| true,
        "counters survive a route change; Kuma resets them",
    ),
    (
        &["MeshAccessLog"],
        |it| it.selects_gateways() && it.mesh.has_listener("HTTPS") && !has(it.spec, "format"),
        "HTTPS listeners log in the HTTP format; Kuma uses the TCP format",
    ),
    (
        &["MeshLoadBalancingStrategy"],
        |it| it.selects_gateways() && has(it.spec, "hashPolicies"),
        "gateway routes use the hash policies of their own backends; Kuma uses any one backend's for the whole listener",
    ),
    (
        &["MeshExternalService"],
        |it| !it.mesh.uses_egress,
        "is reached directly, because the mesh has no routing.zoneEgress; in Kuma it is unreachable",
    ),
    (
        &["MeshIdentity", "MeshTrust"],
        |_| true,
        "is stored and sent to Kuma zones, but not implemented: a Torii sidecar that a MeshIdentity selects denies all clients",
    ),
    (
        &["MeshTLS", "MeshTrafficPermission"],
        |it| !it.mesh.has_mtls,
        "the mesh has no mTLS, so a sidecar that must deny some clients denies all; Kuma ignores the policy",
    ),
    (
        &[
            "MeshFaultInjection",
            "MeshRateLimit",
            "MeshTimeout",
            "MeshTrafficPermission",
        ],
        |it| it.mesh.has_mtls && find(it.spec, "spiffeID", &|id| id["type"] == "Exact"),
        "an Exact spiffeID matches certificates of the Mesh's mtls backend, and can allow more clients; in Kuma it matches none of them",
    ),
    (
        &["MeshTimeout"],
        |it| it.selects_gateways() && !has(it.spec, "streamIdleTimeout"),
        "unless another policy sets streamIdleTimeout, a request on a gateway can be idle for 30 min; in Kuma for 5 s",
    ),
    (
        &["MeshTimeout"],
        |it| it.selects_gateways() && has(it.spec, "spiffeID"),
        "matches on spiffeID apply only to sidecars; Kuma also applies them on cross-mesh listeners",
    ),
    (
        &["MeshRateLimit"],
        |it| it.selects_gateways() && has(it.spec, "requestRate"),
        "a gateway counts only the requests that it forwards; Kuma also limits redirects",
    ),
    (
        &["MeshFaultInjection", "MeshRateLimit", "MeshTimeout"],
        |it| has(it.spec, "sni"),
        "matches on sni are not applied",
    ),
    (
        &["MeshRetry"],
        |it| {
            has(it.spec, "retriableResponseHeaders")
                || find(it.spec, "retryOn", &|list| {
                    items(list).contains(&"Canceled".into())
                })
        },
        "retriableResponseHeaders and the gRPC status Canceled cause retries; Kuma ignores them",
    ),
    (
        &["MeshLoadBalancingStrategy"],
        |it| has(it.spec, "affinityTags"),
        "affinityTags match only tags; Kuma falls back to the labels of Dataplanes",
    ),
    (
        &["MeshProxyPatch", "ProxyTemplate"],
        |_| true,
        "Torii's Envoy configuration is not identical to Kuma's; check the result with `torii inspect proxy`",
    ),
    (
        &["ProxyTemplate"],
        |it| items(&it.spec["conf"]["imports"]).contains(&"default-proxy".into()),
        "is not applied to sidecars",
    ),
    (
        &["ExternalService"],
        |it| {
            let tls = &it.spec["networking"]["tls"];
            tls["enabled"] == true && !has(tls, "caCert")
        },
        "the server's certificate is verified against the system trust store; Kuma accepts any",
    ),
    (
        &["Retry"],
        |it| has(it.spec, "http") && !has(it.spec, "retriableMethods"),
        "requests that were sent are retried only for GET, HEAD and OPTIONS",
    ),
    (
        &["CircuitBreaker", "Retry", "Timeout"],
        |_| true,
        "omitted fields are inherited from more general policies, and an unmodified default policy gets Torii's values",
    ),
    (
        &["Timeout"],
        |it| it.mesh.has("MeshTimeout"),
        "supplies the fields that no MeshTimeout sets; in Kuma a MeshTimeout replaces it",
    ),
    (
        &["Retry"],
        |it| it.mesh.has("MeshRetry"),
        "supplies the fields that no MeshRetry sets; in Kuma a MeshRetry replaces it",
    ),
    (
        &["Timeout"],
        |it| has(it.spec, "grpc"),
        "the grpc section replaces the request timeout; in Kuma streams still end at http.requestTimeout",
    ),
    (
        &["FaultInjection"],
        |it| it.mesh.has("MeshGateway"),
        "also applies to gateways",
    ),
    (
        &["TrafficPermission"],
        |it| has(&it.spec["sources"], label::MESH),
        "kuma.io/mesh in a source restricts cross-mesh listeners; Kuma ignores it",
    ),
];
