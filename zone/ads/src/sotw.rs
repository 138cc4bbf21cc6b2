//! Wire format of state-of-the-world xDS. Converts its complete name lists into subscription
//! changes.
//!
//! Ordering, warming and quarantine are handled by the session for both variants.

use std::collections::{BTreeMap, BTreeSet};

use torii_proto::envoy::config::core::v3::{ControlPlane, Node};
use torii_proto::envoy::service::discovery::v3::{DiscoveryRequest, DiscoveryResponse};
use torii_render::{TypeUrl, XdsResourceVersion};

use crate::delta::parse_ack;
use crate::frames::FramedMessage;
use crate::message::{SessionRequest, SessionResponse};
use crate::session::{XdsVariant, is_wildcard_type};
use crate::stream::XdsProtocol;
use crate::subscription::WILDCARD;

/// Subscribed names, and the latest sent and acknowledged nonces, of one type.
#[derive(Debug, Default)]
struct TypeSubscription {
    names: BTreeSet<String>,
    sent_nonce: u64,
    acked_nonce: u64,
}

/// The `StreamAggregatedResources` protocol.
#[derive(Debug, Default)]
pub(crate) struct Sotw {
    types: BTreeMap<TypeUrl, TypeSubscription>,
}

impl XdsProtocol for Sotw {
    type Request = DiscoveryRequest;
    const VARIANT: XdsVariant = XdsVariant::Sotw;

    fn type_url(message: &Self::Request) -> &str {
        &message.type_url
    }

    fn take_node(message: &mut Self::Request) -> Option<Node> {
        message.node.take()
    }

    fn decode_request(&mut self, type_url: TypeUrl, message: Self::Request) -> SessionRequest {
        let first = !self.types.contains_key(&type_url);
        let state = self.types.entry(type_url).or_default();
        let ack = parse_ack(
            &message.response_nonce,
            message.error_detail.map(|detail| detail.message),
        );
        let names: BTreeSet<String> = message.resource_names.into_iter().collect();
        let mut request = SessionRequest::new(type_url);
        request.unsubscribe = state.names.difference(&names).cloned().collect();
        request.subscribe = names.difference(&state.names).cloned().collect();
        let changed = !request.subscribe.is_empty() || !request.unsubscribe.is_empty();
        // A request is a resubscription if it has no nonce in the middle of a stream, or if it
        // repeats an ACK. Envoy does this for the endpoints of a replaced cluster
        // (gateway-xds §0.3).
        let resubscribe = match &ack {
            None => !first,
            Some(ack) => {
                !changed
                    && ack.error.is_none()
                    && ack.nonce == state.sent_nonce
                    && state.acked_nonce == state.sent_nonce
            }
        };
        if resubscribe {
            request.subscribe = names.iter().cloned().collect();
            if names.is_empty() && is_wildcard_type(type_url) {
                request.subscribe.push(WILDCARD.to_owned());
            }
        }
        if let Some(ack) = &ack {
            state.acked_nonce = state.acked_nonce.max(ack.nonce);
        }
        state.names = names;
        request.has_accepted_before = !message.version_info.is_empty();
        request.ack = ack;
        request
    }

    fn encode_response(
        &mut self,
        response: SessionResponse,
        identifier: &str,
        _: String,
    ) -> FramedMessage {
        FramedMessage::encode(&self.build_response(response, identifier))
    }
}

impl Sotw {
    fn build_response(&mut self, response: SessionResponse, identifier: &str) -> DiscoveryResponse {
        self.types.entry(response.type_url).or_default().sent_nonce = response.nonce;
        let set = response.full_set.unwrap_or_default();
        let mut content = Vec::new();
        for resource in &set {
            content.extend_from_slice(resource.name.as_bytes());
            content.push(0);
            content.extend_from_slice(resource.version.as_str().as_bytes());
        }
        let included = if is_wildcard_type(response.type_url) {
            &set
        } else {
            &response.upserts
        };
        DiscoveryResponse {
            version_info: XdsResourceVersion::from_body(&content).to_string(),
            resources: included
                .iter()
                .map(|resource| resource.to_any(response.type_url))
                .collect(),
            type_url: response.type_url.as_str().to_owned(),
            nonce: response.nonce.to_string(),
            control_plane: Some(ControlPlane {
                identifier: identifier.to_owned(),
            }),
            ..DiscoveryResponse::default()
        }
    }
}

#[cfg(test)]
mod tests;
