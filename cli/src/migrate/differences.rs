//! Finds the imported resources that behave differently in a Torii zone than in a Kuma zone.
//!
//! The rules follow `docs/reference/differences-from-kuma.md` and the DO lines of targetref. They
//! look at specs only, so a rule can match a resource whose traffic never shows the difference.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_resource::meta::label;

use super::imported::ImportedResource;
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::{items, text};

const ROUTES: &[&str] = &["MeshHTTPRoute", "MeshTCPRoute"];
const HTTP_ROUTE: &[&str] = &["MeshHTTPRoute"];
const ANY_KIND: &[&str] = &[];

/// The kinds that a difference concerns, when it applies, and its description.
type DifferenceRule = (
    &'static [&'static str],
    fn(&Subject<'_>) -> bool,
    &'static str,
);

const RULES: &[DifferenceRule] = &[
    (
        &["Mesh"],
        |_| true,
        "dataplane tokens must name the proxy's service and tags, unless the zone runs with --name-only-dataplane-tokens",
    ),
    (
        &["Mesh"],
        |it| !it.mesh.has("MeshTimeout") || !it.mesh.has("MeshCircuitBreaker"),
        "timeouts and connection limits that no policy sets have Torii's defaults, such as 2 s to connect",
    ),
    (
        &["Mesh"],
        |it| it.spec["mtls"]["enabledBackend"].is_string(),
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
        ANY_KIND,
        |it| it.is_synced && refers_by_name(it.spec),
        "a reference by name also finds the resource of that name in each proxy's own zone; in multi-zone Kuma it finds nothing",
    ),
    (
        ANY_KIND,
        |it| it.kind != "Dataplane" && has(it.spec, label::ZONE),
        "selects by kuma.io/zone, so it does not match a Torii zone with another name",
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
        |it| it.targets_route() && find(it.spec, "numRetries", &|retries| *retries == 0),
        "numRetries: 0 turns off retries for the route; Kuma's gateways use the listener's policy",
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
        &["MeshRateLimit"],
        |it| it.targets_route() && find(it.spec, "disabled", &|disabled| *disabled == true),
        "disabled turns off the limit for the route; Kuma's gateways use the listener's limit",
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
        "is stored and sent to Kuma zones, but Torii zones do not implement it and use the Mesh's mtls",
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

/// What the rules need to know about the other resources of a mesh, including those of its zones.
#[derive(Default)]
struct MeshFacts<'a> {
    kinds: BTreeSet<&'a str>,
    listener_protocols: BTreeSet<&'a str>,
    uses_egress: bool,
    /// Number of MeshHTTPRoutes with rules for gateways.
    gateway_routes: usize,
    /// Number of those routes that have each list of matches.
    matches: BTreeMap<String, usize>,
}

impl MeshFacts<'_> {
    fn has(&self, kind: &str) -> bool {
        self.kinds.contains(kind)
    }

    fn has_listener(&self, protocol: &str) -> bool {
        self.listener_protocols.contains(protocol)
    }
}

/// The resource that a rule examines.
struct Subject<'a> {
    kind: &'a str,
    spec: &'a Value,
    mesh: &'a MeshFacts<'a>,
    /// Whether Kuma's zones got the resource from a global control plane.
    is_synced: bool,
}

impl Subject<'_> {
    fn to(&self) -> impl Iterator<Item = &Value> {
        items(&self.spec["to"]).iter()
    }

    fn rules(&self) -> impl Iterator<Item = &Value> {
        self.to().flat_map(|to| items(&to["rules"]))
    }

    /// Returns whether the top-level target can select a gateway of the mesh (targetref §2.3).
    fn selects_gateways(&self) -> bool {
        let target = &self.spec["targetRef"];
        let types = items(&target["proxyTypes"]);
        let kinds = ["", "Mesh", "MeshSubset", "MeshGateway", "MeshHTTPRoute"];
        self.mesh.has("MeshGateway")
            && kinds.contains(&text(&target["kind"]))
            && (types.is_empty() || types.contains(&"Gateway".into()))
    }

    fn targets_route(&self) -> bool {
        find(self.spec, "kind", &|kind| *kind == "MeshHTTPRoute")
    }
}

/// Adds a row for each difference that can affect one of the resources.
pub(super) fn report(
    documents: &[KumaDocument],
    resources: &[ImportedResource],
    is_synced: bool,
    report: &mut MigrationReport,
) {
    let meshes = collect_facts(documents);
    let no_mesh = MeshFacts::default();
    for resource in resources {
        let (key, kind) = (resource.key(), resource.kind());
        let mesh = if kind == "Mesh" { &key.name } else { &key.mesh };
        let subject = Subject {
            kind,
            spec: resource.spec(),
            mesh: meshes.get(mesh.as_str()).unwrap_or(&no_mesh),
            is_synced,
        };
        for (kinds, applies, description) in RULES {
            if (kinds.is_empty() || kinds.contains(&kind)) && applies(&subject) {
                report.add(MigrationStatus::Differs, key, *description);
            }
        }
    }
}

fn collect_facts(documents: &[KumaDocument]) -> BTreeMap<&str, MeshFacts<'_>> {
    let mut meshes: BTreeMap<_, MeshFacts<'_>> = BTreeMap::new();
    for document in documents {
        let (key, kind, spec) = (&document.key, document.kind(), document.spec());
        let mesh = if kind == "Mesh" { &key.name } else { &key.mesh };
        let facts = meshes.entry(mesh.as_str()).or_default();
        facts.kinds.insert(kind);
        facts.uses_egress |= spec["routing"]["zoneEgress"] == true;
        let listeners = items(&spec["conf"]["listeners"]).iter();
        (facts.listener_protocols).extend(listeners.map(|listener| text(&listener["protocol"])));
        let matches: BTreeSet<_> = gateway_matches(spec).collect();
        facts.gateway_routes += usize::from(!matches.is_empty());
        for matches in matches {
            *facts.matches.entry(matches).or_default() += 1;
        }
    }
    meshes
}

/// Returns the gateway, hostnames and matches of each rule that a MeshHTTPRoute has for gateways.
fn gateway_matches(spec: &Value) -> impl Iterator<Item = String> {
    let gateway = text(&spec["targetRef"]["name"]);
    let to = items(&spec["to"]).iter();
    let to = to.filter(|to| to["targetRef"]["kind"] == "Mesh");
    to.flat_map(move |to| {
        let rules = items(&to["rules"]).iter();
        let matches = rules.filter_map(|rule| rule.get("matches"));
        matches.map(move |matches| format!("{gateway} {} {matches}", to["hostnames"]))
    })
}

/// Returns whether a policy names a Dataplane or a service resource. In a backend, a MeshService
/// without a port is a service tag (targetref §3.6).
fn refers_by_name(spec: &Value) -> bool {
    let names = |reference: &Value, kinds: &[&str]| {
        reference["name"].is_string() && kinds.contains(&text(&reference["kind"]))
    };
    let services = ["MeshService", "MeshExternalService", "MeshMultiZoneService"];
    let is_backend = |backend: &Value| {
        names(backend, &services) && (backend["kind"] != "MeshService" || has(backend, "port"))
    };
    names(&spec["targetRef"], &["Dataplane"])
        || (items(&spec["to"]).iter()).any(|to| names(&to["targetRef"], &services))
        || find(spec, "backendRefs", &|list| {
            items(list).iter().any(is_backend)
        })
        || find(spec, "backendRef", &is_backend)
}

/// Returns whether a field of this name is set, at any depth.
fn has(value: &Value, field: &str) -> bool {
    find(value, field, &|value| !value.is_null())
}

/// Returns whether a field of this name passes the test, at any depth.
fn find(value: &Value, field: &str, test: &dyn Fn(&Value) -> bool) -> bool {
    match value {
        Value::Object(fields) => (fields.iter())
            .any(|(name, value)| name == field && test(value) || find(value, field, test)),
        _ => items(value).iter().any(|item| find(item, field, test)),
    }
}
