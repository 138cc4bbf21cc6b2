//! Test helpers that parse policy specs from YAML and convert messages to JSON. `accepted` checks
//! the rendered messages with Envoy.

mod accepted;

use prost::{Message, Name};
use serde_json::Value;

use torii_proto::descriptor;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::format::universal;
use torii_resource::kind::Kind;

/// Parses the spec of a policy with this `conf`, without validating it.
pub(super) fn spec<K: Kind>(conf: &str) -> K::Spec {
    let selectors = "[{match: {kuma.io/service: '*'}}]";
    let yaml = format!(
        "type: {}\nname: policy\nsources: {selectors}\ndestinations: {selectors}\nconf: {conf}\n",
        K::DESCRIPTOR.name
    );
    let documents = universal::parse(&yaml, "test.yaml").unwrap();
    K::Spec::decode(documents[0].resource.spec.clone()).unwrap()
}

/// Converts a message to JSON, omitting default values.
pub(super) fn json<M: Message + Name>(message: &M) -> Value {
    descriptor::to_json(&M::type_url(), &message.encode_to_vec()).unwrap()
}

/// Converts the message in an `Any` to JSON.
pub(super) fn any_to_json(any: &Any) -> Value {
    descriptor::to_json(&any.type_url, &any.value).unwrap()
}
