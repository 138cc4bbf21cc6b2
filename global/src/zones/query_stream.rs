//! The stream on which a zone answers what is asked about its proxies: Torii's with typed questions, Kuma's with dumps of its
//! Envoys (kds §8).

use std::collections::BTreeMap;

use axum::http::StatusCode;
use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use torii_api::Problem;
use torii_proto::kuma::mesh::v1alpha1::xds_config_response::Result as Dump;
use torii_proto::kuma::mesh::v1alpha1::{XdsConfigRequest, XdsConfigResponse};
use torii_proto::torii::status::v1::question::About;
use torii_proto::torii::status::v1::{Answer, ConfigForm, Question};
use torii_resource::Kind as _;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};

use super::authn::AuthenticatedZone;
use super::registry::StreamRegistration;
use super::session::until_ended;
use super::state::KdsServerState;
use crate::zone_query::ZoneQueryStream;

/// Questions that wait for the connection.
pub(super) const QUEUE: usize = 1;
/// Questions that a zone has at a time: some more than it answers at once. What it is not done with it goes on with, whoever
/// still waits; with more of them it would never come to those that somebody waits for.
pub(super) const UNANSWERED: usize = 8;

/// Messages in which a zone is asked.
pub(super) trait QueryProtocol {
    type Request: Send + 'static;
    type Response: Send + 'static;

    /// The question in these words, or the answer to one that they have none for.
    fn request(question: Question) -> Result<Self::Request, Answer>;

    /// The answer; number 0, which no question has: nobody has asked for it.
    fn answer(response: Self::Response) -> Answer;
}

/// Dialect of Torii's zones.
pub(super) struct ToriiQueryProtocol;

impl QueryProtocol for ToriiQueryProtocol {
    type Request = Question;
    type Response = Answer;

    fn request(question: Question) -> Result<Question, Answer> {
        Ok(question)
    }

    fn answer(response: Answer) -> Answer {
        response
    }
}

/// Dialect of Kuma's zones, which give away Envoy's own dump and nothing else.
pub(super) struct KumaQueryProtocol;

impl QueryProtocol for KumaQueryProtocol {
    type Request = XdsConfigRequest;
    type Response = XdsConfigResponse;

    fn request(question: Question) -> Result<XdsConfigRequest, Answer> {
        let include_eds = match &question.about {
            Some(About::Config(config)) => match config.form() {
                ConfigForm::Dump => Some(false),
                ConfigForm::DumpWithEndpoints => Some(true),
                ConfigForm::ByName | ConfigForm::ByType => None,
            },
            _ => None,
        };
        let (Some(include_eds), Some(About::Config(config))) = (include_eds, question.about) else {
            let reason = "a zone of Kuma only tells what an Envoy has: `kumactl inspect dataplane NAME --type config-dump`";
            return Err(refusal(question.number, &Problem::not_allowed(reason)));
        };
        let of_zone = [ZoneIngress::DESCRIPTOR.name, ZoneEgress::DESCRIPTOR.name];
        let (kind, mesh) = match of_zone.into_iter().find(|kind| *kind == config.mesh) {
            Some(kind) => (kind, String::new()),
            None => (Dataplane::DESCRIPTOR.name, config.mesh),
        };
        Ok(XdsConfigRequest {
            request_id: question.number.to_string(),
            resource_type: kind.to_owned(),
            resource_name: config.name,
            resource_mesh: mesh,
            include_eds,
        })
    }

    fn answer(response: XdsConfigResponse) -> Answer {
        let number = response.request_id.parse().unwrap_or_default();
        let reason = match response.result {
            Some(Dump::Config(body)) => {
                return Answer {
                    number,
                    status: StatusCode::OK.as_u16().into(),
                    body,
                };
            }
            Some(Dump::Error(reason)) => reason,
            None => "it has no configuration".to_owned(),
        };
        let title = "The zone cannot tell what its Envoy has";
        refusal(
            number,
            &Problem::new(StatusCode::BAD_GATEWAY, title, reason),
        )
    }
}

fn refusal(number: u64, problem: &Problem) -> Answer {
    Answer {
        number,
        status: problem.status.as_u16().into(),
        // Texts and numbers alone can always be written.
        body: serde_json::to_vec(&problem.document()).unwrap_or_default(),
    }
}

/// Serves a stream until it ends, and tells the client why.
pub(super) async fn serve<D: QueryProtocol>(
    zones: KdsServerState,
    accepted: AuthenticatedZone,
    seat: StreamRegistration,
    answers: Streaming<D::Response>,
    questions: mpsc::Sender<D::Request>,
    end: oneshot::Sender<Status>,
) {
    let line = zones.lines.open(&accepted.zone, seat.number());
    let streaming = exchange::<D>(line, answers, questions);
    let status = until_ended(&zones, &accepted, &seat, streaming).await;
    tracing::debug!(zone = %accepted.zone, reason = status.message(), "stream of questions ended");
    // The client may be gone already.
    let _ = end.send(status);
}

async fn exchange<D: QueryProtocol>(
    mut line: ZoneQueryStream,
    mut answers: Streaming<D::Response>,
    questions: mpsc::Sender<D::Request>,
) -> Status {
    let mut waiting: BTreeMap<u64, oneshot::Sender<Answer>> = BTreeMap::new();
    let mut number = 0;
    loop {
        tokio::select! {
            Some(asked) = line.next(), if waiting.len() < UNANSWERED => {
                if asked.reply.is_closed() {
                    continue;
                }
                number += 1;
                let request = match D::request(Question { number, ..asked.question }) {
                    Ok(request) => request,
                    Err(answer) => {
                        let _ = asked.reply.send(answer);
                        continue;
                    }
                };
                waiting.insert(number, asked.reply);
                if questions.send(request).await.is_err() {
                    return Status::unavailable("the zone does not read the questions");
                }
            }
            answer = answers.message() => match answer {
                // Of one that is too late nobody wants to know.
                Ok(Some(response)) => {
                    let answer = D::answer(response);
                    if let Some(reply) = waiting.remove(&answer.number) {
                        let _ = reply.send(answer);
                    }
                }
                Ok(None) => return Status::unavailable("the zone closed the stream of questions"),
                Err(status) => return status,
            },
        }
    }
}
