//! Measures the latency of changing one of 5,000 routes, from the index update to the last byte of
//! the xDS response.
//!
//! The path in between is the zone's own code: the index, the group renderer, the per-proxy
//! renderer and the ADS service. Bytes are read where the service passes them to HTTP/2, so the
//! connection, TLS and the client are excluded.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use prost::Message as _;
use tokio::sync::{mpsc, watch};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::codegen::http::request::Parts;
use tower::ServiceExt as _;

use torii_ads::{Admission, AdsServer, DesiredConfig, FirstRequest, ProxyStatusTable, ProxyStream};
use torii_index::{Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::TypeUrl;
use torii_resource::{Resource, Revision};

use crate::scenario;
use torii_bench::results::{Results, millis, quantile};

const ROUTES: usize = 5000;
const SERVICES: usize = 500;
const ROUNDS: usize = 101;
const DELTA_ADS_PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
/// Timeout for each response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

struct AllowAll(watch::Receiver<Option<Arc<DesiredConfig>>>);

impl Admission for AllowAll {
    type Principal = ();

    fn authenticate(&self, _: &Parts) -> Result<(), Status> {
        Ok(())
    }

    async fn admit(&self, (): (), _: &FirstRequest) -> Result<ProxyStream, Status> {
        Ok(ProxyStream {
            key: ProxyId {
                mesh: "default".to_owned(),
                name: "gw".to_owned(),
            },
            desired: self.0.clone(),
            revoked: Box::pin(std::future::pending()),
            client_closed: CancellationToken::new(),
            guard: Box::new(()),
        })
    }
}

/// The zone's pipeline from a resource change to the desired configuration of one proxy.
struct Zone {
    index: Index,
    group: GroupRenderer,
    proxy: PerProxyRenderer,
    desired: watch::Sender<Option<Arc<DesiredConfig>>>,
    revision: u64,
}

impl Zone {
    fn publish(&mut self) -> Result<(), Box<dyn Error>> {
        let view = self
            .index
            .view(&scenario::gateway_id())
            .ok_or("gateway not found")?;
        let shared = self.group.render(&view.group);
        let rendered = self.proxy.render(&shared, &PerProxyInput::new(view.proxy));
        self.revision += 1;
        self.desired.send_replace(Some(Arc::new(DesiredConfig {
            examination: None,
            revision: Revision(self.revision),
            local_revision: Revision::ZERO,
            snapshot: Arc::new(rendered.resources),
        })));
        Ok(())
    }

    fn apply_route(&mut self, route: &Arc<Resource>) -> Result<(), Box<dyn Error>> {
        self.index.apply([(route.key.clone(), Some(route.clone()))]);
        self.publish()
    }
}

/// The client side of an ADS stream, without HTTP/2.
struct Stream {
    requests: mpsc::Sender<Bytes>,
    body: tonic::body::Body,
    buffer: BytesMut,
}

impl Stream {
    async fn open(
        desired: watch::Receiver<Option<Arc<DesiredConfig>>>,
    ) -> Result<Self, Box<dyn Error>> {
        let ads = AdsServer::new(
            AllowAll(desired),
            ProxyStatusTable::new(),
            "bench",
            CancellationToken::new(),
        );
        let (requests, receiver) = mpsc::channel(16);
        let frames = ReceiverStream::new(receiver).map(|bytes| Ok::<_, Status>(Frame::data(bytes)));
        let request = http::Request::post(DELTA_ADS_PATH)
            .header("content-type", "application/grpc")
            .body(tonic::body::Body::new(StreamBody::new(frames)))?;
        let response = ads.into_service().oneshot(request).await?;
        Ok(Self {
            requests,
            body: response.into_body(),
            buffer: BytesMut::new(),
        })
    }

    async fn send(&self, request: &DeltaDiscoveryRequest) -> Result<(), Box<dyn Error>> {
        let mut bytes = BytesMut::new();
        bytes.put_u8(0);
        bytes.put_u32(u32::try_from(request.encoded_len())?);
        request.encode(&mut bytes)?;
        self.requests.send(bytes.freeze()).await?;
        Ok(())
    }

    /// Returns the next encoded message and the time at which its last byte arrived.
    async fn next(&mut self) -> Result<(Bytes, Instant), Box<dyn Error>> {
        let mut received_at = Instant::now();
        loop {
            if let Some(mut head) = self.buffer.get(..5) {
                head.advance(1);
                let length = usize::try_from(head.get_u32())?;
                if self.buffer.len() >= 5 + length {
                    let message = self.buffer.split_to(5 + length).split_off(5).freeze();
                    return Ok((message, received_at));
                }
            }
            let frame = tokio::time::timeout(RESPONSE_TIMEOUT, self.body.frame())
                .await?
                .ok_or("stream closed")??;
            received_at = Instant::now();
            if let Ok(data) = frame.into_data() {
                self.buffer.extend_from_slice(&data);
            }
        }
    }

    /// Receives and ACKs the next response. Returns it with its size in bytes and its arrival time.
    async fn receive_and_ack(
        &mut self,
    ) -> Result<(DeltaDiscoveryResponse, usize, Instant), Box<dyn Error>> {
        let (bytes, received_at) = self.next().await?;
        let size = bytes.len();
        let message = DeltaDiscoveryResponse::decode(bytes)?;
        self.send(&DeltaDiscoveryRequest {
            type_url: message.type_url.clone(),
            response_nonce: message.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        })
        .await?;
        Ok((message, size, received_at))
    }

    async fn subscribe(&self, type_url: TypeUrl, names: Vec<String>) -> Result<(), Box<dyn Error>> {
        self.send(&DeltaDiscoveryRequest {
            node: Some(Node {
                id: "default.gw".to_owned(),
                ..Node::default()
            }),
            type_url: type_url.as_str().to_owned(),
            resource_names_subscribe: names,
            ..DeltaDiscoveryRequest::default()
        })
        .await
    }
}

/// Runs the benchmark on one thread, so that the result includes all the work.
pub(crate) fn run(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(measure(results))
}

async fn measure(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let documents = scenario::documents(ROUTES, SERVICES);
    let resources: Result<Vec<_>, _> = documents
        .iter()
        .map(|document| scenario::parse_resource(document))
        .collect();
    let (sender, desired) = watch::channel(None);
    let mut zone = Zone {
        index: scenario::build_index(&resources?),
        group: GroupRenderer::default(),
        proxy: PerProxyRenderer::default(),
        desired: sender,
        revision: 0,
    };
    zone.publish()?;
    let mut stream = Stream::open(desired).await?;
    let names = |zone: &Zone, type_url: TypeUrl| -> Vec<String> {
        let desired = zone.desired.borrow();
        let xds_resources = desired
            .iter()
            .flat_map(|desired| desired.snapshot.of_type(type_url));
        xds_resources
            .map(|resource| resource.name.clone())
            .collect()
    };
    for type_url in [
        TypeUrl::Cluster,
        TypeUrl::Endpoint,
        TypeUrl::Listener,
        TypeUrl::Route,
    ] {
        stream.subscribe(type_url, names(&zone, type_url)).await?;
        stream.receive_and_ack().await?;
    }

    let variants = [
        scenario::parse_resource(&scenario::route(ROUTES / 2, SERVICES, "new"))?,
        scenario::parse_resource(&scenario::route(ROUTES / 2, SERVICES, "old"))?,
    ];
    let mut render_times = Vec::new();
    let mut times = Vec::new();
    let mut size = 0;
    for round in 0..ROUNDS {
        let started = Instant::now();
        zone.apply_route(&variants[round % 2])?;
        render_times.push(millis(started.elapsed()));
        let (message, bytes, received_at) = stream.receive_and_ack().await?;
        times.push(millis(received_at.saturating_duration_since(started)));
        if message.type_url != TypeUrl::Route.as_str() || message.resources.len() != 1 {
            return Err(format!(
                "expected one route configuration, got {} resources of type {}",
                message.resources.len(),
                message.type_url
            )
            .into());
        }
        size = bytes;
        // Let the server process the ACK before the next round.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
    }
    render_times.sort_by(f64::total_cmp);
    times.sort_by(f64::total_cmp);
    println!(
        "1 of {ROUTES} routes to {SERVICES} services changed, {size} bytes on the stream: {:.2} ms p10, {:.2} ms median, {:.2} ms p90; rendering alone: {:.2} ms p10, {:.2} ms median",
        quantile(&times, 0.1),
        quantile(&times, 0.5),
        quantile(&times, 0.9),
        quantile(&render_times, 0.1),
        quantile(&render_times, 0.5)
    );
    results.add("change_5000_ms", quantile(&times, 0.5));
    Ok(())
}
