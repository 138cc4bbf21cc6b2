//! The fields that Torii accepts and does not use (decision 033).
//!
//! Each has one entry in [`IGNORED_FIELDS`]. [`KindEntry::warnings`](crate::KindEntry::warnings)
//! reports them on every write, and `docs/reference/differences-from-kuma.md` lists them. The test
//! `zone/pipeline/tests/render/fields.rs` fails for a field that has neither an effect nor an entry.
//!
//! A warning that depends on other fields belongs in the kind's own `warnings`. A field whose
//! omission would admit more clients must work or be rejected.

use memchr::memmem;
use serde_json::Value;

use crate::format::path::Path;
use crate::violation::Violations;

/// A field that is stored, but changes nothing in a Torii zone.
#[derive(Clone, Copy, Debug)]
pub struct IgnoredField {
    /// The names of the kinds that have the field.
    pub kinds: &'static [&'static str],
    /// The path, in which `[]` stands for each element of a list. It covers the fields below it.
    pub path: &'static str,
    /// The warning: what happens instead, and the fix.
    pub reason: &'static str,
    /// Returns whether a value only asks for what Torii does anyway, and so needs no warning.
    is_satisfied: fn(&Value) -> bool,
}

const fn ignored(
    kinds: &'static [&'static str],
    path: &'static str,
    reason: &'static str,
) -> IgnoredField {
    IgnoredField {
        kinds,
        path,
        reason,
        is_satisfied: is_empty,
    }
}

const fn mirror_weight(kinds: &'static [&'static str], path: &'static str) -> IgnoredField {
    IgnoredField {
        kinds,
        path,
        reason: "has no effect, because a mirror has one backend: set its percentage instead",
        // Kuma and Torii store this default with the resource.
        is_satisfied: |weight| *weight == 1,
    }
}

/// The metrics backends of a Mesh, which gateways also report in `torii status`.
pub const MESH_METRICS: IgnoredField = ignored(
    &["Mesh"],
    "metrics",
    "has no effect in Torii zones: use a MeshMetric to open a metrics port",
);

/// The session affinity of a Service, which gateways also report in `torii status`.
pub const SERVICE_AFFINITY: IgnoredField = ignored(
    &["BackendService"],
    "spec.sessionAffinity",
    "has no effect on gateways, which bypass kube-proxy: use a MeshLoadBalancingStrategy that hashes the client's address or a cookie",
);

/// The warning for the TLS options of Gateway API, which gateways also report in `torii status`.
pub const NO_TLS_OPTIONS: &str = "has no effect, because the only TLS options are torii.io/acme on a listener and, with it, torii.io/acme-contact and torii.io/acme-hostnames: remove the others, or change the TLS settings with a ClientTrafficPolicy";

const NO_CA_TIMEOUT: &str = "has no effect in Torii zones, which sign certificates themselves and call no other CA: remove it";
const ONLY_TOP_LEVEL: &str =
    "has no effect here: to select proxies by type, set it in spec.targetRef";
const CLIENT_BY_TAG: &str = "has no effect, because a client is matched by its kuma.io/service tag: put that tag's value in name";
const ONLY_ON_RULES: &str =
    "is not supported on a backend, so the rule responds with 500: move the filter to the rule";

/// All ignored fields, in the order of their warnings and of the documentation.
pub static IGNORED_FIELDS: &[IgnoredField] = &[
    ignored(
        &["Dataplane"],
        "metrics",
        "has no effect in Torii zones: use a MeshMetric to open a metrics port",
    ),
    ignored(
        &["Dataplane"],
        "networking.listeners",
        "has no effect in Torii zones: run a ZoneIngress or a ZoneEgress instead",
    ),
    ignored(
        &["Dataplane"],
        "networking.transparentProxying.directAccessServices",
        "has no effect in Torii zones: use the service's hostname, or a headless Service to reach single pods",
    ),
    ignored(
        &["Dataplane"],
        "probes",
        "has no effect in Torii zones, whose sidecars serve no virtual probes: probe a port that is not redirected, or use the serviceProbe of an inbound",
    ),
    IgnoredField {
        kinds: &["Gateway", "ListenerSet"],
        path: "spec.listeners[].tls.options",
        reason: NO_TLS_OPTIONS,
        is_satisfied: |options| {
            let names = options
                .as_object()
                .into_iter()
                .flat_map(|options| options.keys());
            crate::edge::has_only_acme_options(names)
        },
    },
    SERVICE_AFFINITY,
    ignored(&["BackendTLSPolicy"], "spec.options", NO_TLS_OPTIONS),
    ignored(
        &["GRPCRoute", "HTTPRoute"],
        "spec.rules[].backendRefs[].filters[].extensionRef",
        ONLY_ON_RULES,
    ),
    ignored(
        &["GRPCRoute", "HTTPRoute"],
        "spec.rules[].backendRefs[].filters[].requestMirror",
        ONLY_ON_RULES,
    ),
    ignored(
        &["HTTPRoute"],
        "spec.rules[].backendRefs[].filters[].cors",
        ONLY_ON_RULES,
    ),
    ignored(
        &["HTTPRoute"],
        "spec.rules[].backendRefs[].filters[].externalAuth",
        ONLY_ON_RULES,
    ),
    ignored(
        &["HTTPRoute"],
        "spec.rules[].backendRefs[].filters[].requestRedirect",
        ONLY_ON_RULES,
    ),
    ignored(
        &["HTTPRoute"],
        "spec.rules[].backendRefs[].filters[].urlRewrite",
        ONLY_ON_RULES,
    ),
    ignored(
        &["HostnameGenerator"],
        "spec.extension",
        "has no effect in Torii zones, which use only spec.template",
    ),
    MESH_METRICS,
    ignored(
        &["Mesh"],
        "mtls.backends[].dpCert.requestTimeout",
        NO_CA_TIMEOUT,
    ),
    ignored(&["Mesh"], "mtls.backends[].rootChain", NO_CA_TIMEOUT),
    ignored(
        &["MeshExternalService"],
        "spec.extension",
        "has no effect in Torii zones, which use only spec.endpoints",
    ),
    ignored(
        &["MeshFaultInjection", "MeshTrafficPermission"],
        "spec.from[].targetRef.labels",
        "matches no client, because certificates have tags and not labels: use MeshSubset with tags",
    ),
    ignored(
        &["MeshFaultInjection"],
        "spec.from[].targetRef.namespace",
        CLIENT_BY_TAG,
    ),
    ignored(
        &["MeshFaultInjection"],
        "spec.from[].targetRef.sectionName",
        CLIENT_BY_TAG,
    ),
    ignored(
        &["MeshFaultInjection", "MeshRateLimit"],
        "spec.rules[].matches[].sni",
        "is not supported in Torii zones, so the entry matches no client: use spiffeID without sni",
    ),
    mirror_weight(
        &["MeshGatewayRoute"],
        "conf.http.rules[].filters[].mirror.backend.weight",
    ),
    mirror_weight(
        &["MeshHTTPRoute"],
        "spec.to[].rules[].default.filters[].requestMirror.backendRef.weight",
    ),
    IgnoredField {
        is_satisfied: selects_all_metrics,
        ..ignored(
            &["MeshMetric"],
            "spec.default.sidecar.profiles",
            "has no effect in Torii zones, whose proxies serve all statistics: filter them with metric_relabel_configs in Prometheus",
        )
    },
    ignored(
        &["MeshMetric"],
        "spec.default.applications",
        "has no effect in Torii zones, whose proxies serve only their own statistics: scrape the application directly",
    ),
    ignored(
        &["MeshMetric"],
        "spec.default.backends[].openTelemetry",
        "has no effect in Torii zones: add a Prometheus backend, and scrape it with the collector's Prometheus receiver",
    ),
    IgnoredField {
        is_satisfied: |env| env["mode"] == "Disabled",
        ..ignored(
            &["MeshOpenTelemetryBackend"],
            "spec.env",
            "has no effect in Torii zones: Envoy exports to spec.endpoint, and does not read OTEL_EXPORTER_OTLP_* variables",
        )
    },
    ignored(
        &["MeshTimeout"],
        "spec.rules[].matches[].sni",
        "has no effect in Torii zones, which select timeouts only by spiffeID",
    ),
    ignored(
        &["MeshTrafficPermission"],
        "spec.from[].targetRef.proxyTypes",
        "is ignored, so the entry matches all types of proxy: use MeshSubset with tags",
    ),
    ignored(
        &["MeshZoneAddress"],
        "spec",
        "has no effect in Torii zones, which reach other zones only through their ZoneIngresses",
    ),
    ignored(
        &[
            "MeshAccessLog",
            "MeshCircuitBreaker",
            "MeshFaultInjection",
            "MeshRateLimit",
            "MeshTLS",
            "MeshTimeout",
        ],
        "spec.from[].targetRef.proxyTypes",
        ONLY_TOP_LEVEL,
    ),
    ignored(
        &[
            "MeshAccessLog",
            "MeshCircuitBreaker",
            "MeshFaultInjection",
            "MeshHTTPRoute",
            "MeshHealthCheck",
            "MeshLoadBalancingStrategy",
            "MeshRateLimit",
            "MeshRetry",
            "MeshTCPRoute",
            "MeshTimeout",
        ],
        "spec.to[].targetRef.proxyTypes",
        ONLY_TOP_LEVEL,
    ),
];

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Returns whether the `profiles` of a MeshMetric leave out nothing.
fn selects_all_metrics(profiles: &Value) -> bool {
    let sets = &profiles["appendProfiles"];
    let mut names = sets.as_array().into_iter().flatten();
    (is_empty(sets) || names.any(|set| set["name"] == "All")) && is_empty(&profiles["exclude"])
}

/// Returns the ignored fields of the kind with this name.
pub fn of_kind(kind: &str) -> impl Iterator<Item = &'static IgnoredField> {
    let all = IGNORED_FIELDS.iter();
    all.filter(move |field| field.kinds.contains(&kind))
}

/// Returns a warning for each ignored field that is set. `document` is in Universal format, with
/// JSON names, so the fields of a JSON kind are under `spec`.
pub fn find(kind: &str, document: &Value) -> Violations {
    let mut warnings = Violations::new();
    for field in of_kind(kind) {
        field.find(field.path, document, &mut Path::default(), &mut warnings);
    }
    warnings
}

impl IgnoredField {
    /// Returns false if the JSON text of a spec cannot have the field, because it lacks its name.
    pub(crate) fn may_be_in(&self, spec: &[u8]) -> bool {
        let Some((_, last)) = self.path.rsplit_once('.') else {
            return true;
        };
        let has = |text: &str| memmem::find(spec, text.as_bytes()).is_some();
        has(last.trim_end_matches("[]")) || has("\\u")
    }

    /// Follows `rest`, the end of the field's path, from `value`, which is at `path`.
    fn find(&self, rest: &str, value: &Value, path: &mut Path, warnings: &mut Violations) {
        if value.is_null() {
            return;
        }
        if rest.is_empty() {
            if !(self.is_satisfied)(value) {
                warnings.add(path.as_str(), self.reason);
            }
            return;
        }
        let (step, rest) = rest.split_once('.').unwrap_or((rest, ""));
        let list = step.strip_suffix("[]");
        let name = list.unwrap_or(step);
        let parent = path.push_field(name);
        if list.is_some() {
            for (index, item) in value[name].as_array().into_iter().flatten().enumerate() {
                let list = path.push_index(index);
                self.find(rest, item, path, warnings);
                path.truncate(list);
            }
        } else {
            self.find(rest, &value[name], path, warnings);
        }
        path.truncate(parent);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn warned(kind: &str, document: &Value) -> Vec<String> {
        let warnings = find(kind, document).into_iter();
        warnings.map(|warning| warning.field).collect()
    }

    #[test]
    fn warning_names_list_element() {
        let backends = json!([{"name": "a"}, {"rootChain": {"requestTimeout": "1s"}}]);
        let mesh = json!({"mtls": {"backends": backends}});
        assert_eq!(warned("Mesh", &mesh), ["mtls.backends[1].rootChain"]);
    }

    #[test]
    fn value_without_request_causes_no_warning() {
        let profiles = json!({"appendProfiles": [{"name": "All"}]});
        let mirror = json!({"mirror": {"backend": {"weight": 1}}});
        for (kind, document) in [
            ("Mesh", json!({"metrics": {"backends": []}})),
            ("Dataplane", json!({"probes": {}})),
            (
                "MeshGatewayRoute",
                json!({"conf": {"http": {"rules": [{"filters": [mirror]}]}}}),
            ),
            (
                "MeshMetric",
                json!({"spec": {"default": {"sidecar": {"profiles": profiles}}}}),
            ),
            (
                "MeshOpenTelemetryBackend",
                json!({"spec": {"env": {"mode": "Disabled"}}}),
            ),
        ] {
            assert_eq!(warned(kind, &document), [""; 0], "{kind}");
        }
    }
}
