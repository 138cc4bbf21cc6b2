//! Questions at the global that only a zone can answer for its proxies: passed on to the zone, whichever node it is
//! connected to.

mod peer;
mod select_zone;
mod streams;

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use tonic::Request;

use torii_api::Problem;
use torii_api_types::status::ReportedZone;
use torii_proto::torii::status::v1::question_peer_client::QuestionPeerClient;
use torii_proto::torii::status::v1::question_peer_server::QuestionPeerServer;
use torii_proto::torii::status::v1::{Answer, Question, ZoneQuestion};
use torii_store::{Member, Store};

use crate::dial::Dialer;
use crate::status::gossip::SharedStatus;

pub(crate) use streams::{ZoneQueryStream, ZoneQueryStreams};

/// Time limit for a zone's answer. An Envoy's configuration of thousands of routes takes seconds.
const PATIENCE: Duration = Duration::from_secs(15);
/// Largest answer, in bytes: what a zone may send, and what surrounds it.
const MESSAGE_LIMIT: usize = 11 << 20;

/// Asks zones. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ZoneQueryRouter {
    /// Name of this node.
    pub(crate) node: Arc<str>,
    pub(crate) store: Store,
    pub(crate) shared: SharedStatus,
    pub(crate) dialer: Dialer,
    /// The zones that are connected to this node.
    pub(crate) lines: ZoneQueryStreams,
}

impl ZoneQueryRouter {
    /// Answers the other nodes.
    pub(crate) fn service(&self) -> QuestionPeerServer<ZoneQueryStreams> {
        QuestionPeerServer::new(self.lines.clone())
    }

    /// Every zone, by name.
    fn zones(&self) -> Vec<ReportedZone> {
        self.shared.of_resources(&self.store.view())
    }

    /// The zone's answer, as its own REST API would have given it.
    ///
    /// # Errors
    /// When it is not connected, does not take questions, or does not answer in time.
    async fn ask(&self, zone: &ReportedZone, question: Question) -> Result<Answer, Problem> {
        let name = &zone.name;
        if zone.connected != Some(true) {
            let reason = format!(
                "zone {name} is not connected to the global, and only it knows: ask it itself, with --context ZONE"
            );
            // A node that has only just started may not have heard of it yet.
            return Err(match zone.ended.is_empty() {
                true => Problem::unavailable(reason),
                false => silent(reason),
            });
        }
        let asking = async {
            if zone.node == *self.node {
                self.lines.ask(name, question).await
            } else {
                self.ask_peer(&zone.node, name, question).await
            }
        };
        match tokio::time::timeout(PATIENCE, asking).await {
            Ok(answer) => {
                answer.map_err(|reason| Problem::unavailable(format!("zone {name}: {reason}")))
            }
            Err(_) => Err(silent(format!("zone {name} does not answer"))),
        }
    }

    /// Has the node ask that the zone is connected to.
    async fn ask_peer(&self, node: &str, zone: &str, question: Question) -> Result<Answer, String> {
        let members = self.store.members().borrow().clone();
        let address = members.nodes.iter().find(|member| member.name == node);
        let address = address.ok_or_else(|| format!("node {node} is no member any more"))?;
        let channel = self
            .dialer
            .channel(&Member::new(node, &address.address))
            .map_err(|error| error.to_string())?;
        let mut client = QuestionPeerClient::new(channel).max_decoding_message_size(MESSAGE_LIMIT);
        let question = ZoneQuestion {
            zone: zone.to_owned(),
            question: Some(question),
        };
        let answer = client.ask(Request::new(question)).await;
        let answer = answer.map_err(|status| format!("node {node}: {}", status.message()))?;
        Ok(answer.into_inner())
    }
}

/// 502: unlike "unavailable" it is no reason to ask every node again and again before anybody is told.
fn silent(reason: String) -> Problem {
    Problem::new(StatusCode::BAD_GATEWAY, "The zone does not answer", reason)
}

/// Turns a zone's answer into the response for whoever asked.
fn relayed(answer: Answer) -> Result<axum::response::Response, Problem> {
    use axum::http::header::CONTENT_TYPE;
    use axum::response::IntoResponse as _;

    let status = u16::try_from(answer.status).ok();
    let status = status.and_then(|status| StatusCode::from_u16(status).ok());
    let status = status.ok_or_else(|| Problem::internal("Strange answer of a zone"))?;
    let document = [(CONTENT_TYPE, "application/json")];
    Ok((status, document, answer.body).into_response())
}
