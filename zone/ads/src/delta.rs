//! Wire format of delta (incremental) xDS.

use prost::Message as _;

use torii_proto::envoy::config::core::v3::{ControlPlane, Node};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::{TypeUrl, XdsResource};

use crate::frames::{FrameWriter, FramedMessage, field_len};
use crate::message::{Acknowledgement, SessionRequest, SessionResponse};
use crate::session::XdsVariant;
use crate::stream::XdsProtocol;
use torii_render::wire::tag;

/// The `DeltaAggregatedResources` protocol. Stateless.
#[derive(Debug, Default)]
pub(crate) struct Delta;

impl XdsProtocol for Delta {
    type Request = DeltaDiscoveryRequest;
    const VARIANT: XdsVariant = XdsVariant::Delta;

    fn type_url(message: &Self::Request) -> &str {
        &message.type_url
    }

    fn take_node(message: &mut Self::Request) -> Option<Node> {
        message.node.take()
    }

    fn decode_request(&mut self, type_url: TypeUrl, message: Self::Request) -> SessionRequest {
        SessionRequest {
            type_url,
            subscribe: message.resource_names_subscribe,
            unsubscribe: message.resource_names_unsubscribe,
            has_accepted_before: !message.initial_resource_versions.is_empty(),
            initial_versions: message.initial_resource_versions.into_iter().collect(),
            ack: parse_ack(
                &message.response_nonce,
                message.error_detail.map(|detail| detail.message),
            ),
        }
    }

    fn encode_response(
        &mut self,
        response: SessionResponse,
        identifier: &str,
        version: String,
    ) -> FramedMessage {
        let head = DeltaDiscoveryResponse {
            system_version_info: version,
            removed_resources: response.removals.iter().map(ToString::to_string).collect(),
            type_url: response.type_url.as_str().to_owned(),
            nonce: response.nonce.to_string(),
            control_plane: Some(ControlPlane {
                identifier: identifier.to_owned(),
            }),
            ..DeltaDiscoveryResponse::default()
        }
        .encode_to_vec();
        // Protobuf fields may appear in any order. Write the resources last, wrapping the already
        // encoded body of each.
        let sizes: Vec<Sizes> = response
            .upserts
            .iter()
            .map(|resource| Sizes::new(response.type_url, resource))
            .collect();
        let resources = sizes
            .iter()
            .map(|size| field_len(tag::delta_discovery_response::RESOURCES, size.resource));
        let bodies = response.upserts.iter().map(|resource| &resource.body);
        let mut writer = FrameWriter::new(head.len() + resources.sum::<usize>(), bodies);
        writer.raw(&head);
        for (resource, size) in response.upserts.iter().zip(&sizes) {
            writer.begin(tag::delta_discovery_response::RESOURCES, size.resource);
            writer.string(tag::resource::VERSION, resource.version.as_str());
            writer.string(tag::resource::NAME, &resource.name);
            writer.begin(tag::resource::RESOURCE, size.any);
            writer.string(tag::any::TYPE_URL, response.type_url.as_str());
            writer.bytes(tag::any::VALUE, &resource.body);
        }
        writer.finish()
    }
}

/// Encoded lengths of a `Resource` and of the `Any` inside it.
struct Sizes {
    resource: usize,
    any: usize,
}

impl Sizes {
    fn new(type_url: TypeUrl, xds_resource: &XdsResource) -> Self {
        let any = field_len(tag::any::TYPE_URL, type_url.as_str().len())
            + field_len(tag::any::VALUE, xds_resource.body.len());
        let resource = field_len(tag::resource::VERSION, xds_resource.version.as_str().len())
            + field_len(tag::resource::NAME, xds_resource.name.len())
            + field_len(tag::resource::RESOURCE, any);
        Self { resource, any }
    }
}

/// Extracts the ACK or NACK from a request. Returns `None` if the request has no nonce. A nonce
/// that this server did not generate is treated as stale.
pub(crate) fn parse_ack(nonce: &str, error: Option<String>) -> Option<Acknowledgement> {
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
    fn response_round_trips_resources_of_any_size() {
        let sizes = [0, 1, 127, 128, 4095, 4096, 20_000];
        let upserts: Vec<Arc<XdsResource>> = sizes
            .iter()
            .map(|size| {
                Arc::new(XdsResource::from_body(
                    format!("part-{size}"),
                    Bytes::from(vec![7; *size]),
                ))
            })
            .collect();
        let response = SessionResponse {
            type_url: TypeUrl::Route,
            nonce: 300,
            upserts: upserts.clone(),
            removals: vec![Arc::from("gone"), Arc::from("away")],
            full_set: None,
        };
        let framed = Delta.encode_response(response, "zone", "7".to_owned());
        let decoded = DeltaDiscoveryResponse::decode(framed.message()).unwrap();
        let resources = upserts.iter().map(|resource| Resource {
            name: resource.name.clone(),
            version: resource.version.to_string(),
            resource: Some(resource.to_any(TypeUrl::Route)),
            ..Resource::default()
        });
        let expected = DeltaDiscoveryResponse {
            system_version_info: "7".to_owned(),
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
