//! Default policies of a new Mesh (resources §4.2), and the settings used when no policy applies.
//! The global control plane decides when to create the policies.
//!
//! Names and kinds match Kuma. Values differ where Kuma's are harmful to clients; see
//! `docs/reference/defaults.md`.

mod specs;

use bytes::Bytes;
use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1 as kuma;

use crate::kind::Kind;
use crate::kinds::{CircuitBreaker, Mesh, Retry, Timeout, TrafficPermission, TrafficRoute};
use crate::labels::Labels;
use crate::meta::{Resource, ResourceKey, Revision, label};
use crate::targetref::PolicyRole;
pub(crate) use specs::upgrade_legacy_default;
use specs::{
    CIRCUIT_BREAKER_PREFIX, RETRY_PREFIX, TIMEOUT_PREFIX, circuit_breaker, has_default_name, retry,
    timeout, traffic_permission, traffic_route,
};
pub use specs::{DEFAULT_THRESHOLDS, DEFAULT_TIMEOUTS};

/// Value of `skipCreatingInitialPolicies` that skips all policies.
const SKIP_ALL: &str = "*";
/// Name prefix of the default TrafficRoute.
const ROUTE_PREFIX: &str = "route-all";

/// Returns the keys and encoded specs of a new mesh's default policies, sorted by kind.
///
/// Omits the kinds listed in `skip` (`skipCreatingInitialPolicies`; `*` omits all). The caller must
/// not overwrite existing resources.
pub fn default_policies(mesh: &str, skip: &[String]) -> Vec<(ResourceKey, Bytes)> {
    let all = [
        encode_policy::<CircuitBreaker>(
            CIRCUIT_BREAKER_PREFIX,
            mesh,
            &circuit_breaker(DEFAULT_THRESHOLDS),
        ),
        encode_policy::<Retry>(RETRY_PREFIX, mesh, &retry(None)),
        encode_policy::<Timeout>(TIMEOUT_PREFIX, mesh, &timeout(DEFAULT_TIMEOUTS)),
        encode_policy::<TrafficPermission>("allow-all", mesh, &traffic_permission()),
        encode_policy::<TrafficRoute>(ROUTE_PREFIX, mesh, &traffic_route()),
    ];
    all.into_iter()
        .filter(|(key, _)| {
            !skip
                .iter()
                .any(|name| name == SKIP_ALL || name == key.kind.as_str())
        })
        .collect()
}

/// Creation revision of default policies. Every user policy is newer, even one written with the
/// Mesh, so it wins ties against a default.
pub const DEFAULT_POLICY_REVISION: Revision = Revision(1);

/// Returns whether `stored` is a default policy that the control plane created, and that still has
/// the `spec` from [`default_policies`]. A write adds the mesh label, so a policy that was imported
/// over an equal default is the user's own.
pub fn is_unmodified(stored: &Resource, spec: &Bytes) -> bool {
    stored.spec == *spec
        && stored.labels.is_empty()
        && stored.created.revision == DEFAULT_POLICY_REVISION
}

/// Returns the default policies that must go when a resource is written, because a mesh that uses
/// Kuma's current API does not have them. `stored` is the version that the write replaces.
///
/// A TrafficRoute removes the MeshService outbounds of Kuma's sidecars, and a TrafficPermission
/// opens every inbound that no MeshTrafficPermission selects.
pub fn superseded_policies(
    key: &ResourceKey,
    labels: &Labels,
    spec: &[u8],
    stored: Option<&Resource>,
) -> Vec<(ResourceKey, Bytes)> {
    // The owner of one namespace must not change the traffic of others.
    if PolicyRole::from_label(labels.get(label::POLICY_ROLE)) != PolicyRole::System {
        return Vec::new();
    }
    let kind = key.kind.as_str();
    let route = TrafficRoute::DESCRIPTOR.name;
    let permission = TrafficPermission::DESCRIPTOR.name;
    let (mesh, kinds): (_, &[&str]) = match kind {
        "Mesh" => {
            let services = kuma::Mesh::decode(spec).unwrap_or_default().mesh_services;
            let mtls = stored.and_then(|mesh| mesh.decode::<Mesh>().ok()?.mtls);
            if services.is_none_or(|services| services.mode == 0) {
                return Vec::new();
            } else if mtls.is_some_and(|mtls| !mtls.enabled_backend.is_empty()) {
                // Running traffic may depend on the default permission.
                (&key.name, &[route])
            } else {
                (&key.name, &[route, permission])
            }
        }
        "MeshExternalService" | "MeshMultiZoneService" => (&key.mesh, &[route]),
        "MeshTrafficPermission" if labels.get(label::EFFECT) != Some("shadow") => {
            (&key.mesh, &[permission])
        }
        _ => return Vec::new(),
    };
    let mut policies = default_policies(mesh, &[]);
    policies.retain(|(key, _)| kinds.contains(&key.kind.as_str()));
    policies
}

/// Returns whether this is the mesh's unmodified default TrafficRoute.
pub fn is_default_route(key: &ResourceKey, spec: &kuma::TrafficRoute) -> bool {
    has_default_name(ROUTE_PREFIX, key) && *spec == traffic_route()
}

/// Returns whether this is the unmodified Retry that is created with its mesh.
pub fn is_default_retry(key: &ResourceKey, spec: &kuma::Retry) -> bool {
    has_default_name(RETRY_PREFIX, key) && *spec == retry(None)
}

/// Returns whether a Timeout has the name of the one that is created with its mesh.
pub fn is_default_timeout_name(key: &ResourceKey) -> bool {
    has_default_name(TIMEOUT_PREFIX, key)
}

/// Returns whether this is the unmodified TrafficPermission that Torii created with the mesh. An
/// equal one that was applied, or imported from Kuma, is not.
pub fn is_default_permission(policy: &crate::policy::Policy<TrafficPermission>) -> bool {
    policy.created.revision == DEFAULT_POLICY_REVISION
        && has_default_name("allow-all", &policy.key)
        && policy.spec == traffic_permission()
}

fn encode_policy<K: Kind>(prefix: &str, mesh: &str, spec: &K::Spec) -> (ResourceKey, Bytes) {
    (
        ResourceKey::of::<K>(mesh, &format!("{prefix}-{mesh}")),
        spec.encode_to_vec().into(),
    )
}

#[cfg(test)]
mod tests {
    use super::specs::seconds;

    use serde_json::{Value, json};

    use super::*;
    use crate::format::{proto_json, universal};
    use crate::kind::{AdmissionContext, Mode};
    use crate::meta::{Resource, Stamp};
    use crate::policy::Policy;
    use crate::registry;

    fn names(skip: &[&str]) -> Vec<String> {
        let skip: Vec<String> = skip.iter().map(|name| (*name).to_owned()).collect();
        default_policies("m", &skip)
            .into_iter()
            .map(|(key, _)| key.to_string())
            .collect()
    }

    #[test]
    fn new_mesh_gets_five_policies_unless_skipped_by_type() {
        assert_eq!(
            names(&[]),
            [
                "CircuitBreaker m/circuit-breaker-all-m",
                "Retry m/retry-all-m",
                "Timeout m/timeout-all-m",
                "TrafficPermission m/allow-all-m",
                "TrafficRoute m/route-all-m",
            ]
        );
        assert_eq!(
            names(&["Retry", "TrafficRoute", "allow-all-m"]),
            [
                "CircuitBreaker m/circuit-breaker-all-m",
                "Timeout m/timeout-all-m",
                "TrafficPermission m/allow-all-m",
            ]
        );
        assert!(names(&["*"]).is_empty() && names(&["Retry", "*"]).is_empty());
    }

    #[test]
    fn default_policies_are_valid_and_match_documentation() {
        let all = json!([{"match": {"kuma.io/service": "*"}}]);
        let section = json!({"numRetries": 5,
            "backOff": {"baseInterval": "0.025s", "maxInterval": "0.250s"}});
        let confs = [
            json!({"thresholds": {"maxConnections": 50000, "maxPendingRequests": 50000, "maxRetries": 1024, "maxRequests": 50000}}),
            json!({"http": section, "tcp": {"maxConnectAttempts": 5}, "grpc": section}),
            json!({"connectTimeout": "2s", "tcp": {"idleTimeout": "3600s"},
                "http": {"requestTimeout": "15s", "idleTimeout": "3600s", "streamIdleTimeout": "1800s"}}),
            Value::Null,
            json!({"loadBalancer": {"roundRobin": {}}, "destination": {"kuma.io/service": "*"}}),
        ];
        for ((key, spec), conf) in default_policies("m", &[]).into_iter().zip(confs) {
            let kind = registry::by_name(key.kind.as_str()).unwrap();
            let mut expected = json!({"sources": all, "destinations": all});
            if conf != Value::Null {
                expected["conf"] = conf;
            }
            let json = proto_json::encode(kind.descriptor.message, &spec).unwrap();
            assert_eq!(Value::Object(json), expected, "{key}");
            let context = AdmissionContext {
                mode: &Mode::Global,
                mesh: &key.mesh,
                name: &key.name,
                create: true,
            };
            let validated = kind.validate(&spec, &context).unwrap();
            assert!(validated.violations.is_empty(), "{key}");
            assert!(validated.strict_violations.is_empty(), "{key}");
            assert_eq!(kind.normalize(&spec).unwrap(), spec, "{key}");
        }
    }

    /// Returns the default policies as stored by Kuma 2.4 or an early Torii version, each with the
    /// current default spec.
    fn legacy_policies(suffix: &str) -> [(Resource, Bytes); 3] {
        let back_off = "backOff: {baseInterval: 25ms, maxInterval: 250ms}";
        let confs = [
            (
                "CircuitBreaker",
                "{thresholds: {maxConnections: 1024, maxPendingRequests: 1024, maxRetries: 3, maxRequests: 1024}}".to_owned(),
            ),
            (
                "Retry",
                format!(
                    "{{http: {{numRetries: 5, perTryTimeout: 16s, {back_off}}}, tcp: {{maxConnectAttempts: 5}}, \
                     grpc: {{numRetries: 5, perTryTimeout: 16s, {back_off}}}}}"
                ),
            ),
            (
                "Timeout",
                "{connectTimeout: 5s, tcp: {idleTimeout: 1h}, http: {requestTimeout: 15s, idleTimeout: 1h, \
                 streamIdleTimeout: 30m}}".to_owned(),
            ),
        ];
        let mut current = default_policies("m", &[]).into_iter();
        confs.map(|(kind, conf)| {
            let (key, spec) = current.next().unwrap();
            assert_eq!(key.kind.as_str(), kind);
            let all = "[{match: {kuma.io/service: '*'}}]";
            let yaml = format!(
                "type: {kind}\nmesh: m\nname: {}{suffix}\nsources: {all}\ndestinations: {all}\nconf: {conf}\n",
                key.name
            );
            let parsed = universal::parse(&yaml, "former.yaml").unwrap().remove(0);
            let resource = Resource {
                key: parsed.resource.key,
                labels: [].into(),
                spec: parsed.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            (resource, spec)
        })
    }

    #[test]
    fn unmodified_legacy_default_is_upgraded() {
        fn is_upgraded<K: Kind>((resource, current): &(Resource, Bytes)) -> bool {
            Policy::<K>::decode(resource).unwrap().spec == K::Spec::decode(current.clone()).unwrap()
        }
        let [circuit_breaker, retry, timeout] = legacy_policies("");
        assert!(is_upgraded::<CircuitBreaker>(&circuit_breaker));
        assert!(is_upgraded::<Retry>(&retry));
        assert!(is_upgraded::<Timeout>(&timeout));
        let [circuit_breaker, retry, timeout] = legacy_policies("-of-ours");
        assert!(!is_upgraded::<CircuitBreaker>(&circuit_breaker));
        assert!(!is_upgraded::<Retry>(&retry));
        assert!(!is_upgraded::<Timeout>(&timeout));
        let [.., (mut modified, current)] = legacy_policies("");
        let mut spec = modified.decode::<Timeout>().unwrap();
        spec.conf.as_mut().unwrap().connect_timeout = seconds(6);
        modified.spec = spec.encode_to_vec().into();
        assert!(!is_upgraded::<Timeout>(&(modified, current)));
    }
}
