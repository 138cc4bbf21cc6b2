//! The gRPC service on which the agents of gateways report their traffic, and all agents their state.

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use torii_index::{Index, ProxyId};
use torii_ir::TrafficFormat;
use torii_runtime::blocking_pool;
use torii_status_proto::traffic::v1::proxy_traffic_server::{ProxyTraffic, ProxyTrafficServer};
use torii_status_proto::traffic::v1::{ProxyTrafficReport, TrafficAck};
use torii_translate::Translator;

use super::TrafficCounters;
use super::report::{ServedNames, check_counts, is_recent};
use super::table::CountedGateway;
use crate::engine::EngineHandle;
use crate::health::endpoint_health::{EndpointHealthTracker, ReportGuard};
use crate::proxies::admin_stream::decode_node;
use crate::proxies::admission::ProxyAdmission;
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream};

/// Maximum size of a report, in bytes. An agent sends at most about 10,000 series.
const MAX_REPORT_BYTES: usize = 8 << 20;
/// Maximum age of a report whose samples are kept. They count from when they arrive.
const MAX_SAMPLE_AGE_MS: u64 = 60_000;

/// Adds the reports of authenticated proxies to the counters of their gateways.
#[derive(Clone, Debug)]
pub(crate) struct ProxyTrafficService {
    admission: ProxyAdmission,
    counters: TrafficCounters,
    endpoints: EndpointHealthTracker,
}

impl ProxyTrafficService {
    /// Returns the service.
    pub(crate) fn server(
        admission: ProxyAdmission,
        counters: TrafficCounters,
        endpoints: EndpointHealthTracker,
    ) -> ProxyTrafficServer<Self> {
        let service = Self {
            admission,
            counters,
            endpoints,
        };
        ProxyTrafficServer::new(service).max_decoding_message_size(MAX_REPORT_BYTES)
    }

    async fn serve(
        self,
        mut stream: AuxStream<ProxyTrafficReport>,
        acks: AuxSender<TrafficAck>,
    ) -> Result<(), Status> {
        let id = stream.id().clone();
        let mut gateway = gateway_of(&self.admission.engine, &id).await;
        let mut served = ServedNames::default();
        if gateway.is_some() {
            self.refresh(&mut served, &id).await;
        }
        let health = &self.admission.engine.traffic_health;
        let mut guard = Some(ReportGuard::open(
            &self.endpoints,
            &id,
            &self.admission.engine,
        ));
        let ack = TrafficAck {
            load_interval_seconds: self.endpoints.interval().as_secs().max(1),
        };
        while acks.send(Ok(ack)).await.is_ok() {
            // A proxy deregisters before it drains. Its requests still count for its last gateway.
            let Some(received) = stream.next_even_if_deleted().await.transpose() else {
                break;
            };
            let mut report = received.inspect_err(|_| health.record_report(&id, false))?;
            if let Some(state) = report.state.take() {
                if state.is_stopping {
                    guard = None;
                } else if let Some(guard) = &guard {
                    guard.record(state)?;
                }
                continue;
            }
            let checked = check_counts(&report);
            health.record_report(&id, checked.is_ok());
            checked.map_err(Status::invalid_argument)?;
            if report.has_unknown_key {
                self.admission.engine.unknown_keys.send_replace(());
            }
            if report.overloaded {
                health.record_overload(&id);
            }
            if report.series.is_empty() {
                if is_recent(&report) {
                    self.counters.by_proxy.record(&id, &report);
                }
                continue;
            }
            gateway = gateway_of(&self.admission.engine, &id).await.or(gateway);
            let gateway = gateway
                .as_ref()
                .ok_or_else(|| Status::failed_precondition(format!("{id} serves no gateway")))?;
            self.refresh(&mut served, &id).await;
            // A series is checked only once. It keeps counting requests that outlast its route.
            let new = self.counters.lock().new_series(gateway, &mut report);
            served.replace_unserved(new);
            if let Some(current) = served.current()
                && is_recent(&report)
            {
                health.record_requests(&id, current, &report.series);
                self.counters.by_proxy.record(&id, &report);
            }
            let features = self.admission.snapshots.features(&id);
            // An Envoy can still write samples from a saved configuration after they were turned off.
            let has_samples = features.is_some_and(|features| {
                features.telemetry.traffic_format == TrafficFormat::Samples
            });
            let is_fresh = report.age_ms <= MAX_SAMPLE_AGE_MS;
            if is_fresh {
                let now = torii_runtime::clock::now();
                self.counters
                    .failed()
                    .record(gateway, &id, &mut report.series, has_samples, now);
            }
            if is_fresh && has_samples {
                let now = self.counters.uptime().as_secs();
                let rng = &mut rand::rng();
                self.counters
                    .samples()
                    .record(gateway, &id, &mut report.series, now, rng);
            }
            self.counters.lock().record(gateway, report);
        }
        Ok(())
    }

    async fn refresh(&self, served: &mut ServedNames, id: &ProxyId) {
        let gateway = match self.admission.engine.gateway(id.clone()).await {
            Some((_, Some(rendered))) => Some(rendered),
            // After a restart of the zone, an agent can report before its Envoy has reconnected.
            Some((view, None)) if served.current().is_none() => {
                let translate = move || Translator::default().translate(&view).gateway;
                let translated = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, translate);
                translated.await.ok()
            }
            _ => None,
        };
        if let Some(gateway) = gateway {
            served.update(gateway);
        }
    }
}

/// Looks up the gateway instead of trusting the proxy, so that it cannot count for another.
pub(super) async fn gateway_of(engine: &EngineHandle, id: &ProxyId) -> Option<CountedGateway> {
    let proxy = id.clone();
    let query = move |index: &Index| CountedGateway::of(index, &proxy);
    engine.query_version(Some(id.clone()), query).await?
}

#[tonic::async_trait]
impl ProxyTraffic for ProxyTrafficService {
    type ReportProxyTrafficStream = ReceiverStream<Result<TrafficAck, Status>>;

    async fn report_proxy_traffic(
        &self,
        request: Request<Streaming<ProxyTrafficReport>>,
    ) -> Result<AuxResponse<TrafficAck>, Status> {
        let node = |first: ProxyTrafficReport| decode_node(&first.node);
        let service = self.clone();
        let handler = |stream, acks| service.serve(stream, acks);
        self.admission
            .serve_aux_stream("traffic", request, node, handler)
    }
}
