//! Wire format of the delta protocol.

use prost::Message as _;

use torii_proto::envoy::config::core::v3::{ControlPlane, Node};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::{TypeUrl, XdsResource};

use crate::frames::{FrameWriter, Framed, field_len};
use crate::message::{Acknowledgement, SessionRequest, SessionResponse};
use crate::session::XdsVariant;
use crate::stream::XdsProtocol;

/// `DeltaAggregatedResources`. It has no state of its own.
#[derive(Debug, Default)]
pub(crate) struct Delta;

impl XdsProtocol for Delta {
    type In = DeltaDiscoveryRequest;
    const DIALECT: XdsVariant = XdsVariant::Delta;

    fn type_url(message: &Self::In) -> &str {
        &message.type_url
    }

    fn take_node(message: &mut Self::In) -> Option<Node> {
        message.node.take()
    }

    fn request(&mut self, of: TypeUrl, message: Self::In) -> SessionRequest {
        SessionRequest {
            of,
            subscribe: message.resource_names_subscribe,
            unsubscribe: message.resource_names_unsubscribe,
            initial: message.initial_resource_versions.into_iter().collect(),
            answer: answer(
                &message.response_nonce,
                message.error_detail.map(|detail| detail.message),
            ),
        }
    }

    fn response(&mut self, response: SessionResponse, identifier: &str) -> Framed {
        let head = DeltaDiscoveryResponse {
            removed_resources: response.removals.iter().map(ToString::to_string).collect(),
            type_url: response.of.as_str().to_owned(),
            nonce: response.nonce.to_string(),
            control_plane: Some(ControlPlane {
                identifier: identifier.to_owned(),
            }),
            ..DeltaDiscoveryResponse::default()
        }
        .encode_to_vec();
        // Fields may follow each other in any order: the resources come last, each around the bytes that its part has.
        let sizes: Vec<Sizes> = response
            .upserts
            .iter()
            .map(|part| Sizes::of(response.of, part))
            .collect();
        let resources = sizes.iter().map(|size| field_len(RESOURCES, size.resource));
        let mut writer = FrameWriter::new(head.len() + resources.sum::<usize>());
        writer.raw(&head);
        for (part, size) in response.upserts.iter().zip(&sizes) {
            writer.begin(RESOURCES, size.resource);
            writer.text(VERSION, part.version.as_str());
            writer.text(NAME, &part.name);
            writer.begin(RESOURCE, size.any);
            writer.text(TYPE_URL, response.of.as_str());
            writer.bytes(VALUE, &part.body);
        }
        writer.finish()
    }
}

/// `DeltaDiscoveryResponse.resources`
const RESOURCES: u32 = 2;
/// `Resource.version`
const VERSION: u32 = 1;
/// `Resource.resource`
const RESOURCE: u32 = 2;
/// `Resource.name`
const NAME: u32 = 3;
/// `Any.type_url`
const TYPE_URL: u32 = 1;
/// `Any.value`
const VALUE: u32 = 2;

/// Lengths of a resource and of the `Any` in it.
struct Sizes {
    resource: usize,
    any: usize,
}

impl Sizes {
    fn of(of: TypeUrl, part: &XdsResource) -> Self {
        let any = field_len(TYPE_URL, of.as_str().len()) + field_len(VALUE, part.body.len());
        let resource = field_len(VERSION, part.version.as_str().len())
            + field_len(NAME, part.name.len())
            + field_len(RESOURCE, any);
        Self { resource, any }
    }
}

/// The answer in a request; none when it answers nothing. A nonce that is not ours is treated as stale.
pub(crate) fn answer(nonce: &str, error: Option<String>) -> Option<Acknowledgement> {
    if nonce.is_empty() {
        return None;
    }
    Some(Acknowledgement {
        nonce: nonce.parse().unwrap_or(0),
        error,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use torii_proto::envoy::service::discovery::v3::Resource;

    use super::*;

    #[test]
    fn a_response_decodes_to_its_parts_whatever_their_size() {
        let sizes = [0, 1, 127, 128, 4095, 4096, 20_000];
        let parts: Vec<Arc<XdsResource>> = sizes
            .iter()
            .map(|size| {
                Arc::new(XdsResource::from_body(
                    format!("part-{size}"),
                    Bytes::from(vec![7; *size]),
                ))
            })
            .collect();
        let response = SessionResponse {
            of: TypeUrl::Route,
            nonce: 300,
            upserts: parts.clone(),
            removals: vec![Arc::from("gone"), Arc::from("away")],
            set: None,
        };
        let framed = Delta.response(response, "zone");
        let decoded = DeltaDiscoveryResponse::decode(framed.message()).unwrap();
        let resources = parts.iter().map(|part| Resource {
            name: part.name.clone(),
            version: part.version.to_string(),
            resource: Some(part.to_any(TypeUrl::Route)),
            ..Resource::default()
        });
        let expected = DeltaDiscoveryResponse {
            resources: resources.collect(),
            removed_resources: vec!["gone".to_owned(), "away".to_owned()],
            type_url: TypeUrl::Route.as_str().to_owned(),
            nonce: "300".to_owned(),
            control_plane: Some(ControlPlane {
                identifier: "zone".to_owned(),
            }),
            ..DeltaDiscoveryResponse::default()
        };
        assert_eq!(decoded, expected);
    }
}
