//! Test helpers that parse policies from YAML and convert messages to JSON. `accepted` checks
//! the rendered messages with Envoy.

mod accepted;
mod access_log;
mod circuit_breaker;
mod fault_injection;
mod health_check;
mod load_balancer;
mod rate_limit;
mod retry;
mod tracing;

use prost::{Message, Name};
use serde_json::Value;

use torii_proto::descriptor;
use torii_resource::format::universal;
use torii_resource::kind::Kind;
use torii_resource::policy::Policy;
use torii_resource::{ResourceKey, Stamp};

/// Parses a policy with this `conf`, without validating it.
pub(super) fn policy<K: Kind>(conf: &str) -> Policy<K> {
    let selectors = "[{match: {kuma.io/service: '*'}}]";
    let yaml = format!(
        "type: {}\nname: policy\nsources: {selectors}\ndestinations: {selectors}\nconf: {conf}\n",
        K::DESCRIPTOR.name
    );
    let documents = universal::parse(&yaml, "test.yaml").unwrap();
    with_spec(K::Spec::decode(documents[0].resource.spec.clone()).unwrap())
}

/// Returns a policy with this spec.
pub(super) fn with_spec<K: Kind>(spec: K::Spec) -> Policy<K> {
    Policy {
        key: ResourceKey::of::<K>("default", "policy"),
        created: Stamp::default(),
        spec,
    }
}

/// Converts a message to JSON, omitting default values.
pub(super) fn json<M: Message + Name>(message: &M) -> Value {
    descriptor::to_json(&M::type_url(), &message.encode_to_vec()).unwrap()
}
