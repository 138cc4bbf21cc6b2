//! Answers Envoy's rate limit calls by asking the zone, which counts for all replicas of a gateway.
//!
//! The calls travel in batches on one stream. From the moment that it breaks or the zone is late until
//! the zone responds again, they fail at once, and Envoy applies the policy's `onError`.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use prost::Message as _;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use torii_ir::edge::SharedRateLimit;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::extensions::common::ratelimit::v3::RateLimitDescriptor;
use torii_proto::envoy::service::ratelimit::v3::rate_limit_service_server::RateLimitService;
use torii_proto::envoy::service::ratelimit::v3::{RateLimitRequest, RateLimitResponse};
use torii_status_proto::traffic::v1::proxy_rate_limits_client::ProxyRateLimitsClient;
use torii_status_proto::traffic::v1::{LimitedRequest, RateLimitBatch, RequestLimit};

use crate::xds_proxy::ZoneChannel;

/// Time for the zone's answer. Envoy gives up after 250 ms.
const TIMEOUT: Duration = Duration::from_millis(200);
/// Least time between the starts of two streams.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const MAX_BATCH: usize = 256;
const QUEUE_CAPACITY: usize = 8_192;

/// A request, and the sender of its encoded response.
type Waiting = (LimitedRequest, oneshot::Sender<Vec<u8>>);

/// The rate limit service.
#[derive(Debug)]
pub(super) struct RateLimitForwarder {
    queue: mpsc::Sender<Waiting>,
    state: Arc<StreamState>,
}

/// The stream to the zone.
#[derive(Debug)]
pub(super) struct ZoneStream {
    zone: ZoneChannel,
    node: Node,
    queue: mpsc::Receiver<Waiting>,
    state: Arc<StreamState>,
}

#[derive(Debug, Default)]
struct StreamState {
    is_needed: CancellationToken,
    is_down: AtomicBool,
    has_warned: AtomicBool,
    /// Requests without an answer that the zone has yet to learn of.
    unanswered: AtomicU64,
}

/// Returns the service, and the stream that must run for it. That opens when `is_needed` is canceled,
/// or else with the first call.
pub(super) fn forward(
    zone: ZoneChannel,
    node: Node,
    is_needed: CancellationToken,
) -> (RateLimitForwarder, ZoneStream) {
    let (sender, queue) = mpsc::channel(QUEUE_CAPACITY);
    let state = Arc::new(StreamState {
        is_needed,
        ..StreamState::default()
    });
    let forwarder = RateLimitForwarder {
        queue: sender,
        state: Arc::clone(&state),
    };
    let stream = ZoneStream {
        zone,
        node,
        queue,
        state,
    };
    (forwarder, stream)
}

#[tonic::async_trait]
impl RateLimitService for RateLimitForwarder {
    async fn should_rate_limit(
        &self,
        request: Request<RateLimitRequest>,
    ) -> Result<Response<RateLimitResponse>, Status> {
        let response = self.ask(request.into_inner()).await;
        response.map(Response::new).ok_or_else(|| {
            self.state.unanswered.fetch_add(1, Relaxed);
            Status::unavailable("the zone has not counted the request")
        })
    }
}

impl RateLimitForwarder {
    async fn ask(&self, request: RateLimitRequest) -> Option<RateLimitResponse> {
        self.state.is_needed.cancel();
        if self.state.is_down.load(Relaxed) {
            if !self.state.has_warned.swap(true, Relaxed) {
                tracing::warn!("the zone does not respond, so shared rate limits follow onError");
            }
            return None;
        }
        let limits = request.descriptors.into_iter().map(limit).collect();
        let (sender, response) = oneshot::channel();
        let waiting = (LimitedRequest { limits }, sender);
        self.queue.try_send(waiting).ok()?;
        let response = timeout(TIMEOUT, response).await.ok()?.ok()?;
        let response = Some(response).filter(|response| !response.is_empty())?;
        RateLimitResponse::decode(response.as_slice()).ok()
    }
}

/// The first entry describes the limit, and the others identify the client.
fn limit(descriptor: RateLimitDescriptor) -> RequestLimit {
    let mut entries = descriptor.entries.into_iter();
    let descriptor = entries.next().unwrap_or_default().value;
    let mut expected = 0;
    let mut parts = Vec::new();
    for entry in entries {
        if entry.key == SharedRateLimit::PARTS_KEY {
            expected = entry.value.parse::<usize>().unwrap_or_default();
        } else if let Some(value) = client_value(&entry.key, entry.value)
            && !value.is_empty()
        {
            parts.push([entry.key, value]);
        }
    }
    let values = parts.iter().flatten().map(String::as_bytes);
    let client = super::digest(blake3::Hasher::new(), values).as_bytes()[..16].to_vec();
    RequestLimit {
        descriptor,
        client,
        lacks_key: parts.len() < expected,
    }
}

/// Returns what an entry says about the client, in the same form for all requests of that client.
fn client_value(key: &str, value: String) -> Option<String> {
    if key == SharedRateLimit::ADDRESS_KEY {
        return Some(client_network(value.parse().ok()?).to_string());
    }
    let Some(pointer) = key.strip_prefix(SharedRateLimit::CLAIM_PREFIX) else {
        return Some(value);
    };
    let mut claims: Value = serde_json::from_str(&value).ok()?;
    match claims.pointer_mut(pointer)?.take() {
        Value::Null => None,
        Value::String(text) => Some(text),
        mut other => {
            other.sort_all_objects();
            Some(other.to_string())
        }
    }
}

/// Returns an IPv4 address, or the /64 of an IPv6 address.
fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => match address.segments() {
            // A translator puts all IPv4 clients into one network (RFC 6052, RFC 8215).
            [0x64, 0xff9b, ..] => address.into(),
            [a, b, c, d, ..] => Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into(),
        },
    }
}

impl ZoneStream {
    /// Keeps a stream open. Never returns.
    pub(super) async fn run(mut self) {
        self.state.is_needed.cancelled().await;
        loop {
            let next_start = Instant::now() + RECONNECT_DELAY;
            let Err(status) = self.exchange().await;
            // The xDS streams fail for the same reasons, and report them.
            tracing::debug!(%status, "rate limit stream to the zone failed");
            // A stream also ends when its token expires. Calls then wait for the next one.
            if Instant::now() < next_start {
                self.fail_calls();
                tokio::time::sleep_until(next_start).await;
            }
        }
    }

    async fn exchange(&mut self) -> Result<!, Status> {
        let closed = || Status::unavailable("the stream is closed");
        let (batches, outgoing) = mpsc::channel(1);
        let first = RateLimitBatch {
            node: self.node.encode_to_vec(),
            ..RateLimitBatch::default()
        };
        batches.send(first).await.map_err(|_| closed())?;
        let mut client = ProxyRateLimitsClient::new(self.zone.clone());
        let open = async {
            let mut answers = client
                .check_rate_limits(ReceiverStream::new(outgoing))
                .await?
                .into_inner();
            answers.message().await?.ok_or_else(closed)?;
            Ok(answers)
        };
        let mut answers = self.wait_for(open).await?;
        let mut waiting = Vec::new();
        loop {
            let has_unanswered = self.state.unanswered.load(Relaxed) > 0;
            tokio::select! {
                biased;
                // The zone sends nothing unasked, so this is the end of the stream.
                message = answers.message() => return Err(message.err().unwrap_or_else(closed)),
                1.. = self.queue.recv_many(&mut waiting, MAX_BATCH) => {}
                () = std::future::ready(()), if has_unanswered => {}
            }
            let wanted = waiting.drain(..).filter(|(_, sender)| !sender.is_closed());
            let (requests, senders): (_, Vec<_>) = wanted.unzip();
            let batch = RateLimitBatch {
                node: Vec::new(),
                requests,
                unanswered: self.state.unanswered.swap(0, Relaxed),
            };
            let answered = async {
                batches.send(batch).await.map_err(|_| closed())?;
                answers.message().await?.ok_or_else(closed)
            };
            let responses = self.wait_for(answered).await?.responses;
            for (sender, response) in senders.into_iter().zip(responses) {
                // The call may have timed out.
                let _ = sender.send(response);
            }
        }
    }

    /// Waits for the zone, and makes calls fail while it is late.
    async fn wait_for<T>(
        &mut self,
        response: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut response = std::pin::pin!(response);
        let response = match timeout(TIMEOUT, &mut response).await {
            Ok(response) => response?,
            Err(_) => {
                self.fail_calls();
                response.await?
            }
        };
        self.state.is_down.store(false, Relaxed);
        if self.state.has_warned.swap(false, Relaxed) {
            tracing::info!("the zone counts requests for shared rate limits again");
        }
        Ok(response)
    }

    fn fail_calls(&mut self) {
        self.state.is_down.store(true, Relaxed);
        while self.queue.try_recv().is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;

    use super::*;

    fn limit_by(key: &str, value: &str) -> RequestLimit {
        let entries =
            [("limit", "policy"), ("parts", "1"), (key, value)].map(|(key, value)| Entry {
                key: key.to_owned(),
                value: value.to_owned(),
            });
        limit(RateLimitDescriptor {
            entries: entries.into(),
            ..RateLimitDescriptor::default()
        })
    }

    #[test]
    fn each_form_of_address_identifies_its_client() {
        for (left, right, is_same) in [
            ("::ffff:192.0.2.1", "192.0.2.1", true),
            ("::ffff:192.0.2.1", "::ffff:192.0.2.2", false),
            ("64:ff9b::192.0.2.1", "64:ff9b::192.0.2.2", false),
            ("2001:db8::1", "2001:db8::2", true),
            ("2001:db8::1", "2001:db8:0:1::1", false),
        ] {
            let [first, second] = [left, right].map(|address| limit_by("remote_address", address));
            assert_eq!(first == second, is_same, "{left} {right}");
        }
    }

    #[test]
    fn each_type_of_claim_identifies_its_client() {
        let of_token = |value: &str, expiry: u32| {
            limit_by(
                "claim/a~1b",
                &format!(r#"{{"a/b":{value},"exp":{expiry}}}"#),
            )
        };
        let mut clients = std::collections::BTreeSet::new();
        for value in ["1", "2", "true", "[1]", r#""a""#, r#"{"a":1}"#, "null"] {
            let limit = of_token(value, 1);
            assert_eq!(limit, of_token(value, 2));
            assert_eq!(limit.lacks_key, value == "null");
            assert!(clients.insert(limit.client), "{value}");
        }
        assert!(limit_by("claim/a", "-").lacks_key);
    }

    #[test]
    fn different_keys_identify_different_clients() {
        let client = |key: &[(&str, &str)]| {
            let entries = [&("limit", "policy")]
                .into_iter()
                .chain(key)
                .map(|(key, value)| Entry {
                    key: (*key).to_owned(),
                    value: (*value).to_owned(),
                });
            let limit = limit(RateLimitDescriptor {
                entries: entries.collect(),
                ..RateLimitDescriptor::default()
            });
            assert_eq!((&*limit.descriptor, limit.client.len()), ("policy", 16));
            limit.client
        };
        let clients = [
            client(&[]),
            client(&[("0", "a")]),
            client(&[("1", "a")]),
            client(&[("0", "a1b")]),
            client(&[("0", "a"), ("1", "b")]),
        ];
        assert_eq!(std::collections::BTreeSet::from(clients).len(), 5);
    }
}
