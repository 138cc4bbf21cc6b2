//! Default policies of a new Mesh (resources §4.2), and the settings used when no policy applies.
//! The global control plane decides when to create the policies.
//!
//! Names and kinds match Kuma. Values differ where Kuma's are harmful to clients; see
//! `docs/reference/defaults.md`.

use bytes::Bytes;
use prost::Message as _;
use prost_types::Duration;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::Thresholds;
use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http as RetryHttp, Tcp};
use torii_proto::kuma::mesh::v1alpha1::timeout::conf::{Http as TimeoutHttp, Tcp as TimeoutTcp};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::{LbType, RoundRobin};
use torii_proto::kuma::mesh::v1alpha1::{self as kuma, Selector};

use crate::kind::Kind;
use crate::kinds::{CircuitBreaker, Mesh, Retry, Timeout, TrafficPermission, TrafficRoute};
use crate::labels::Labels;
use crate::meta::{Resource, ResourceKey, Revision, label};
use crate::tags::{ANY, SERVICE, Tags};
use crate::targetref::PolicyRole;

/// Timeouts used when no policy sets any. A lost handshake packet is retransmitted after one
/// second, so two seconds are enough to connect and limit the delay caused by an unreachable host.
pub const DEFAULT_TIMEOUTS: kuma::timeout::Conf = kuma::timeout::Conf {
    connect_timeout: seconds(2),
    tcp: Some(TimeoutTcp {
        idle_timeout: seconds(3_600),
    }),
    http: Some(TimeoutHttp {
        request_timeout: seconds(15),
        idle_timeout: seconds(3_600),
        stream_idle_timeout: seconds(1_800),
        max_stream_duration: None,
    }),
    grpc: None,
};

/// Circuit breaker thresholds used when no policy sets any. They match a gateway's connection
/// limit, so that a thousand open WebSockets do not block other clients. The retry limit is high
/// because one in two requests may be a retry while an endpoint is down.
pub const DEFAULT_THRESHOLDS: Thresholds = Thresholds {
    max_connections: Some(50_000),
    max_pending_requests: Some(50_000),
    max_retries: Some(1_024),
    max_requests: Some(50_000),
};

/// Value of `skipCreatingInitialPolicies` that skips all policies.
const SKIP_ALL: &str = "*";
/// Name prefixes of the default policies.
const CIRCUIT_BREAKER_PREFIX: &str = "circuit-breaker-all";
const RETRY_PREFIX: &str = "retry-all";
const TIMEOUT_PREFIX: &str = "timeout-all";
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
    let (route, permission) = (
        TrafficRoute::DESCRIPTOR.name,
        TrafficPermission::DESCRIPTOR.name,
    );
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

/// Returns the effective spec of a stored policy.
///
/// A default policy that still has exactly the values created by Kuma 2.4 (and by early Torii
/// versions) was not chosen by a user, so the current defaults replace it. To keep the legacy
/// values, use a policy with another name or change any field.
pub(crate) fn upgrade_legacy_default<K: Kind>(key: &ResourceKey, spec: K::Spec) -> K::Spec {
    let encodings = match K::DESCRIPTOR.name {
        "CircuitBreaker" if has_default_name(CIRCUIT_BREAKER_PREFIX, key) => {
            [LEGACY_THRESHOLDS, DEFAULT_THRESHOLDS]
                .map(|limits| circuit_breaker(limits).encode_to_vec())
        }
        "Retry" if has_default_name(RETRY_PREFIX, key) => {
            [seconds(16), None].map(|per_try| retry(per_try).encode_to_vec())
        }
        "Timeout" if has_default_name(TIMEOUT_PREFIX, key) => {
            [LEGACY_TIMEOUTS, DEFAULT_TIMEOUTS].map(|timeouts| timeout(timeouts).encode_to_vec())
        }
        _ => return spec,
    };
    let [legacy, current] = encodings;
    if spec.encode_to_vec() == legacy {
        K::Spec::decode(&*current).unwrap_or(spec)
    } else {
        spec
    }
}

const LEGACY_TIMEOUTS: kuma::timeout::Conf = kuma::timeout::Conf {
    connect_timeout: seconds(5),
    ..DEFAULT_TIMEOUTS
};
const LEGACY_THRESHOLDS: Thresholds = Thresholds {
    max_connections: Some(1_024),
    max_pending_requests: Some(1_024),
    max_retries: Some(3),
    max_requests: Some(1_024),
};

/// Returns whether this is the mesh's unmodified default TrafficRoute.
pub fn is_default_route(key: &ResourceKey, spec: &kuma::TrafficRoute) -> bool {
    has_default_name(ROUTE_PREFIX, key) && *spec == traffic_route()
}

/// Returns whether this is the unmodified TrafficPermission that Torii created with the mesh. An
/// equal one that was applied, or imported from Kuma, is not.
pub fn is_default_permission(policy: &crate::policy::Policy<TrafficPermission>) -> bool {
    policy.created.revision == DEFAULT_POLICY_REVISION
        && has_default_name("allow-all", &policy.key)
        && policy.spec == traffic_permission()
}

/// Returns whether the name is `<prefix>-<mesh>`.
fn has_default_name(prefix: &str, key: &ResourceKey) -> bool {
    let rest = key.name.strip_prefix(prefix);
    rest.and_then(|rest| rest.strip_prefix('-')) == Some(&key.mesh)
}

fn encode_policy<K: Kind>(prefix: &str, mesh: &str, spec: &K::Spec) -> (ResourceKey, Bytes) {
    (
        ResourceKey::of::<K>(mesh, &format!("{prefix}-{mesh}")),
        spec.encode_to_vec().into(),
    )
}

fn any_service() -> Tags {
    Tags::from([(SERVICE.to_owned(), ANY.to_owned())])
}

fn select_all() -> Vec<Selector> {
    vec![Selector {
        r#match: any_service(),
    }]
}

const fn seconds(seconds: i64) -> Option<Duration> {
    Some(Duration { seconds, nanos: 0 })
}

const fn milliseconds(milliseconds: i32) -> Option<Duration> {
    Some(Duration {
        seconds: 0,
        nanos: milliseconds * 1_000_000,
    })
}

fn traffic_permission() -> kuma::TrafficPermission {
    kuma::TrafficPermission {
        sources: select_all(),
        destinations: select_all(),
    }
}

fn traffic_route() -> kuma::TrafficRoute {
    kuma::TrafficRoute {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(kuma::traffic_route::Conf {
            destination: any_service(),
            load_balancer: Some(LoadBalancer {
                lb_type: Some(LbType::RoundRobin(RoundRobin {})),
            }),
            ..kuma::traffic_route::Conf::default()
        }),
    }
}

fn timeout(timeouts: kuma::timeout::Conf) -> kuma::Timeout {
    kuma::Timeout {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(timeouts),
    }
}

fn circuit_breaker(limits: Thresholds) -> kuma::CircuitBreaker {
    kuma::CircuitBreaker {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(kuma::circuit_breaker::Conf {
            thresholds: Some(limits),
            ..kuma::circuit_breaker::Conf::default()
        }),
    }
}

/// The default sets no per-try timeout, because one that is shorter than the request timeout makes
/// slow requests run several times.
fn retry(per_try_timeout: Option<Duration>) -> kuma::Retry {
    let back_off = BackOff {
        base_interval: milliseconds(25),
        max_interval: milliseconds(250),
    };
    kuma::Retry {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(kuma::retry::Conf {
            http: Some(RetryHttp {
                num_retries: Some(5),
                per_try_timeout,
                back_off: Some(back_off),
                ..RetryHttp::default()
            }),
            tcp: Some(Tcp {
                max_connect_attempts: 5,
            }),
            grpc: Some(Grpc {
                num_retries: Some(5),
                per_try_timeout,
                back_off: Some(back_off),
                ..Grpc::default()
            }),
        }),
    }
}

#[cfg(test)]
mod tests {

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
