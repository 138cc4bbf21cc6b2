//! Wire format of the state-of-the-world protocol, and the meaning of its requests: lists of names instead of changes to them.
//!
//! Order, warming and quarantine are the session's; here is only what this protocol says differently.

use std::collections::{BTreeMap, BTreeSet};

use torii_kds::subscription::WILDCARD;
use torii_proto::envoy::config::core::v3::{ControlPlane, Node};
use torii_proto::envoy::service::discovery::v3::{DiscoveryRequest, DiscoveryResponse};
use torii_render::{TypeUrl, XdsResourceVersion};

use crate::delta::answer;
use crate::frames::Framed;
use crate::message::{SessionRequest, SessionResponse};
use crate::session::{XdsVariant, is_whole};
use crate::stream::XdsProtocol;

/// Requests and responses of one type, as far as they have to be remembered.
#[derive(Debug, Default)]
struct Asked {
    names: BTreeSet<String>,
    sent: u64,
    answered: u64,
}

/// `StreamAggregatedResources`.
#[derive(Debug, Default)]
pub(crate) struct Sotw {
    types: BTreeMap<TypeUrl, Asked>,
}

impl XdsProtocol for Sotw {
    type In = DiscoveryRequest;
    const DIALECT: XdsVariant = XdsVariant::Sotw;

    fn type_url(message: &Self::In) -> &str {
        &message.type_url
    }

    fn take_node(message: &mut Self::In) -> Option<Node> {
        message.node.take()
    }

    fn request(&mut self, of: TypeUrl, message: Self::In) -> SessionRequest {
        let first = !self.types.contains_key(&of);
        let asked = self.types.entry(of).or_default();
        let answer = answer(
            &message.response_nonce,
            message.error_detail.map(|detail| detail.message),
        );
        let names: BTreeSet<String> = message.resource_names.into_iter().collect();
        let mut request = SessionRequest::new(of);
        request.unsubscribe = asked.names.difference(&names).cloned().collect();
        request.subscribe = names.difference(&asked.names).cloned().collect();
        let news = !request.subscribe.is_empty() || !request.unsubscribe.is_empty();
        // Asked again: without a nonce in the middle of a stream, or the same question once more after it was answered
        // (Envoy does that for the endpoints of a cluster that was replaced; gateway-xds §0.3).
        let again = match &answer {
            None => !first,
            Some(answer) => {
                !news
                    && answer.error.is_none()
                    && answer.nonce == asked.sent
                    && asked.answered == asked.sent
            }
        };
        if again {
            request.subscribe = names.iter().cloned().collect();
            if names.is_empty() && is_whole(of) {
                request.subscribe.push(WILDCARD.to_owned());
            }
        }
        if let Some(answer) = &answer {
            asked.answered = asked.answered.max(answer.nonce);
        }
        asked.names = names;
        request.answer = answer;
        request
    }

    fn response(&mut self, response: SessionResponse, identifier: &str) -> Framed {
        Framed::of(&self.message(response, identifier))
    }
}

impl Sotw {
    fn message(&mut self, response: SessionResponse, identifier: &str) -> DiscoveryResponse {
        self.types.entry(response.of).or_default().sent = response.nonce;
        let set = response.set.unwrap_or_default();
        let mut content = Vec::new();
        for part in &set {
            content.extend_from_slice(part.name.as_bytes());
            content.push(0);
            content.extend_from_slice(part.version.as_str().as_bytes());
        }
        let shown = if is_whole(response.of) {
            &set
        } else {
            &response.upserts
        };
        DiscoveryResponse {
            version_info: XdsResourceVersion::of(&content).to_string(),
            resources: shown.iter().map(|part| part.to_any(response.of)).collect(),
            type_url: response.of.as_str().to_owned(),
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
