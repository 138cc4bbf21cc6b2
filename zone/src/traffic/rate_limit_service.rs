//! The gRPC service on which the agents of gateways ask whether requests are within their rate limits.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use prost::Message as _;
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use torii_index::ProxyId;
use torii_ir::edge::LimitDescriptor;
use torii_proto::envoy::google::protobuf;
use torii_proto::envoy::service::ratelimit::v3::RateLimitResponse;
use torii_proto::envoy::service::ratelimit::v3::rate_limit_response::rate_limit::Unit;
use torii_proto::envoy::service::ratelimit::v3::rate_limit_response::{
    Code, DescriptorStatus, RateLimit,
};
use torii_status_proto::traffic::v1::proxy_rate_limits_server::{
    ProxyRateLimits, ProxyRateLimitsServer,
};
use torii_status_proto::traffic::v1::{LimitedRequest, RateLimitAnswers, RateLimitBatch};

use super::TrafficCounters;
use super::rate_limits::LimitStatus;
use super::service::gateway_of;
use super::table::CountedGateway;
use crate::proxies::admin_stream::decode_node;
use crate::proxies::admission::ProxyAdmission;
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream};

/// Maximum size of a batch, in bytes. An agent sends at most 256 requests.
const MAX_BATCH_BYTES: usize = 1 << 20;
/// Least time between two lookups of a proxy's gateway.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Counts the requests of authenticated proxies for their gateways.
#[derive(Clone, Debug)]
pub(crate) struct ProxyRateLimitService {
    admission: ProxyAdmission,
    counters: TrafficCounters,
}

impl ProxyRateLimitService {
    /// Returns the service.
    pub(crate) fn server(
        admission: ProxyAdmission,
        counters: TrafficCounters,
    ) -> ProxyRateLimitsServer<Self> {
        let service = Self {
            admission,
            counters,
        };
        ProxyRateLimitsServer::new(service).max_decoding_message_size(MAX_BATCH_BYTES)
    }

    async fn serve(
        self,
        mut stream: AuxStream<RateLimitBatch>,
        sender: AuxSender<RateLimitAnswers>,
    ) -> Result<(), Status> {
        let id = stream.id().clone();
        let gateway = watch::Sender::new(gateway_of(&self.admission.engine, &id).await);
        let answer = async {
            let mut answers = RateLimitAnswers::default();
            while sender.send(Ok(answers)).await.is_ok() {
                // A proxy deregisters before it drains. Its requests still count for its last gateway.
                let Some(batch) = stream.next_even_if_deleted().await? else {
                    break;
                };
                if batch.unanswered > 0 {
                    self.admission.engine.traffic_health.record_unanswered(&id);
                }
                answers = self.answer(&id, gateway.borrow().as_ref(), &batch);
            }
            Ok(())
        };
        tokio::select! {
            result = answer => result,
            never = self.follow_gateway(&id, &gateway) => match never {},
        }
    }

    /// Keeps `gateway` up to date, so that no request waits for a busy engine.
    async fn follow_gateway(
        &self,
        id: &ProxyId,
        gateway: &watch::Sender<Option<CountedGateway>>,
    ) -> ! {
        let engine = &self.admission.engine;
        let mut progress = engine.progress();
        while progress.changed().await.is_ok() {
            if let Some(current) = gateway_of(engine, id).await {
                gateway.send_replace(Some(current));
            }
            tokio::time::sleep(LOOKUP_INTERVAL).await;
        }
        std::future::pending().await
    }

    fn answer(
        &self,
        proxy: &ProxyId,
        gateway: Option<&CountedGateway>,
        batch: &RateLimitBatch,
    ) -> RateLimitAnswers {
        let Some(gateway) = gateway else {
            let responses = vec![Vec::new(); batch.requests.len()];
            return RateLimitAnswers { responses };
        };
        let mut table = self.counters.rate_limits();
        let now = Instant::now();
        let counters = table.of(gateway, now);
        counters.unanswered = counters.unanswered.saturating_add(batch.unanswered);
        let mut without_key = BTreeSet::new();
        let mut check = |request: &LimitedRequest| {
            let limits: Vec<_> = request
                .limits
                .iter()
                .map(|limit| {
                    let client = limit.client.as_slice().try_into().ok()?;
                    Some((LimitDescriptor::parse(&limit.descriptor)?, client))
                })
                .collect::<Option<_>>()?;
            let statuses = counters.check(&limits, now)?;
            for ((limit, _), sent) in limits.iter().zip(&request.limits) {
                if sent.lacks_key {
                    counters.policies.get_mut(limit.policy)?.missing_keys += 1;
                    without_key.insert(limit.policy.to_owned());
                }
            }
            let limits = limits.iter().map(|(limit, _)| limit);
            Some(response(limits.zip(statuses)).encode_to_vec())
        };
        let requests = batch.requests.iter();
        let responses = requests
            .map(|request| check(request).unwrap_or_default())
            .collect();
        drop(table);
        if !without_key.is_empty() {
            self.admission
                .engine
                .traffic_health
                .record_missing_keys(proxy, without_key);
        }
        RateLimitAnswers { responses }
    }
}

/// Builds the response from which Envoy writes `Retry-After` and the `x-ratelimit-*` headers.
fn response<'a>(
    limits: impl Iterator<Item = (&'a LimitDescriptor<'a>, LimitStatus)>,
) -> RateLimitResponse {
    let mut response = RateLimitResponse::default();
    response.set_overall_code(Code::Ok);
    for (limit, status) in limits {
        let code = if status.refuses {
            response.set_overall_code(Code::OverLimit);
            Code::OverLimit
        } else {
            Code::Ok
        };
        let unit = match limit.interval.as_millis() {
            1_000 => Unit::Second,
            60_000 => Unit::Minute,
            3_600_000 => Unit::Hour,
            86_400_000 => Unit::Day,
            // Envoy then leaves the window out of its header.
            _ => Unit::Unknown,
        };
        // Envoy drops the fraction, and a client that retried after that time would be too early.
        let seconds = status.until_reset.as_nanos().div_ceil(1_000_000_000);
        response.statuses.push(DescriptorStatus {
            code: code.into(),
            // Clients must not slow down for a limit that is not enforced.
            current_limit: (!limit.is_shadow).then(|| RateLimit {
                name: String::new(),
                requests_per_unit: limit.requests,
                unit: unit.into(),
            }),
            limit_remaining: status.remaining,
            duration_until_reset: Some(protobuf::Duration {
                seconds: i64::try_from(seconds).unwrap_or_default(),
                nanos: 0,
            }),
            quota: None,
        });
    }
    response
}

#[tonic::async_trait]
impl ProxyRateLimits for ProxyRateLimitService {
    type CheckRateLimitsStream = ReceiverStream<Result<RateLimitAnswers, Status>>;

    async fn check_rate_limits(
        &self,
        request: Request<Streaming<RateLimitBatch>>,
    ) -> Result<AuxResponse<RateLimitAnswers>, Status> {
        let node = |first: RateLimitBatch| decode_node(&first.node);
        let service = self.clone();
        let handler = |stream, sender| service.serve(stream, sender);
        self.admission
            .serve_aux_stream("rate limits", request, node, handler)
    }
}
