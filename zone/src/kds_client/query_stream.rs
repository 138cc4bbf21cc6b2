//! Answers what somebody asks at the global about the proxies of this zone.

use axum::body::to_bytes;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource as _;
use torii_kds::kuma::MESSAGE_LIMIT;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_proto::torii::status::v1::{Answer, Question};

use super::{KdsClient, connect};
use crate::api::proxy_query::ProxyQueryHandler;

/// Questions that are answered at a time; more wait in the connection.
const AT_ONCE: usize = 4;
/// Room for what surrounds an answer in its message.
const FRAME: usize = 1 << 10;

/// Runs until the stream ends; says why. A global that does not ask (Kuma's, an earlier build) is left alone on this connection.
pub(super) async fn run(upstream: &KdsClient, channel: Channel) -> String {
    let (queue, answers) = mpsc::channel(1);
    let request = match connect::request(upstream, ReceiverStream::new(answers)).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = ZoneStatusClient::new(channel)
        .send_compressed(CompressionEncoding::Gzip)
        .max_encoding_message_size(MESSAGE_LIMIT);
    let mut questions = match client.answers(request).await {
        Ok(answer) => answer.into_inner(),
        Err(status) if status.code() == Code::Unimplemented => return std::future::pending().await,
        Err(status) => return status.to_string(),
    };
    let mut asked = FuturesUnordered::new();
    loop {
        tokio::select! {
            question = questions.message(), if asked.len() < AT_ONCE => match question {
                Ok(Some(question)) => asked.push(answer(&upstream.insight, question)),
                Ok(None) => return "the global closed the stream of questions".to_owned(),
                Err(status) => return status.to_string(),
            },
            Some(answer) = asked.next() => if queue.send(answer).await.is_err() {
                return "the stream of questions is closed".to_owned();
            },
        }
    }
}

/// Answers as the zone's own REST API does.
async fn answer(insight: &ProxyQueryHandler, question: Question) -> Answer {
    let answered = match question.about {
        Some(about) => insight.inform(about, None).await,
        None => Err(Problem::bad_request(format!(
            "zone {} does not know this question: it is older than its global",
            insight.zone
        ))),
    };
    let (status, body) = whole(answered.into_response()).await;
    if body.len() + FRAME <= MESSAGE_LIMIT {
        return told(question.number, status, body);
    }
    let problem = Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "The answer is too long",
        format!(
            "{} MiB do not fit through the global: ask zone {} itself, with --context ZONE",
            body.len() >> 20,
            insight.zone
        ),
    );
    let (status, body) = whole(problem.into_response()).await;
    told(question.number, status, body)
}

async fn whole(response: Response) -> (StatusCode, Vec<u8>) {
    let status = response.status();
    // It is in memory: reading it cannot fail.
    let body = to_bytes(response.into_body(), usize::MAX).await;
    (status, body.unwrap_or_default().to_vec())
}

fn told(number: u64, status: StatusCode, body: Vec<u8>) -> Answer {
    Answer {
        number,
        status: status.as_u16().into(),
        body,
    }
}
