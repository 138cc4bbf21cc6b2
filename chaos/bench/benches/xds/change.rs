//! Latency of one changed route of 5,000: from the change in the index to the last byte of the response on the stream.
//!
//! Everything in between is what a zone runs: index, memory of the class, memory of the proxy, and the ADS service. The
//! bytes are taken where the service hands them to HTTP/2; connection, encryption and client are not part of it.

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
use torii_mesh::{Index, ProxyId};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::{GroupRenderer, PerProxyInput, PerProxyRenderer, TypeUrl};
use torii_resource::{Resource, Revision};

use crate::world;
use torii_bench::figures::{Figures, at, millis};

const ROUTES: usize = 5000;
const SERVICES: usize = 500;
const ROUNDS: usize = 101;
const PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
/// Deadline for the answer to anything.
const LOST: Duration = Duration::from_secs(20);

struct Door(watch::Receiver<Option<Arc<DesiredConfig>>>);

impl Admission for Door {
    type Proof = ();

    fn prove(&self, _: &Parts) -> Result<(), Status> {
        Ok(())
    }

    async fn admit(&self, (): (), _: &FirstRequest) -> Result<ProxyStream, Status> {
        Ok(ProxyStream {
            key: ProxyId {
                mesh: "default".to_owned(),
                name: "gw".to_owned(),
            },
            desired: self.0.clone(),
            ended: Box::pin(std::future::pending()),
            left: CancellationToken::new(),
            guard: Box::new(()),
        })
    }
}

/// The zone's path from a change to the desired state of one proxy.
struct Zone {
    index: Index,
    class: GroupRenderer,
    proxy: PerProxyRenderer,
    desired: watch::Sender<Option<Arc<DesiredConfig>>>,
    revision: u64,
}

impl Zone {
    fn publish(&mut self) -> Result<(), Box<dyn Error>> {
        let view = self.index.view(&world::id()).ok_or("no such gateway")?;
        let shared = self.class.render(&view.shape);
        let rendered = self.proxy.render(&shared, &PerProxyInput::new(view.proxy));
        self.revision += 1;
        self.desired.send_replace(Some(Arc::new(DesiredConfig {
            revision: Revision(self.revision),
            parts: Arc::new(rendered.parts),
        })));
        Ok(())
    }

    fn change(&mut self, route: &Arc<Resource>) -> Result<(), Box<dyn Error>> {
        self.index.apply([(route.key.clone(), Some(route.clone()))]);
        self.publish()
    }
}

/// The client's end of a stream, below HTTP/2.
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
            Door(desired),
            ProxyStatusTable::new(),
            "bench",
            CancellationToken::new(),
        );
        let (requests, receiver) = mpsc::channel(16);
        let frames = ReceiverStream::new(receiver).map(|bytes| Ok::<_, Status>(Frame::data(bytes)));
        let request = http::Request::post(PATH)
            .header("content-type", "application/grpc")
            .body(tonic::body::Body::new(StreamBody::new(frames)))?;
        let answer = ads.into_service().oneshot(request).await?;
        Ok(Self {
            requests,
            body: answer.into_body(),
            buffer: BytesMut::new(),
        })
    }

    async fn say(&self, request: &DeltaDiscoveryRequest) -> Result<(), Box<dyn Error>> {
        let mut bytes = BytesMut::new();
        bytes.put_u8(0);
        bytes.put_u32(u32::try_from(request.encoded_len())?);
        request.encode(&mut bytes)?;
        self.requests.send(bytes.freeze()).await?;
        Ok(())
    }

    /// The next message, undecoded, and when its last byte was there.
    async fn next(&mut self) -> Result<(Bytes, Instant), Box<dyn Error>> {
        let mut at = Instant::now();
        loop {
            if let Some(mut head) = self.buffer.get(..5) {
                head.advance(1);
                let length = usize::try_from(head.get_u32())?;
                if self.buffer.len() >= 5 + length {
                    let message = self.buffer.split_to(5 + length).split_off(5).freeze();
                    return Ok((message, at));
                }
            }
            let frame = tokio::time::timeout(LOST, self.body.frame()).await?;
            let frame = frame.ok_or("the stream ends")??;
            at = Instant::now();
            if let Ok(data) = frame.into_data() {
                self.buffer.extend_from_slice(&data);
            }
        }
    }

    /// The next message, acknowledged.
    async fn take(&mut self) -> Result<(DeltaDiscoveryResponse, usize, Instant), Box<dyn Error>> {
        let (bytes, at) = self.next().await?;
        let size = bytes.len();
        let message = DeltaDiscoveryResponse::decode(bytes)?;
        self.say(&DeltaDiscoveryRequest {
            type_url: message.type_url.clone(),
            response_nonce: message.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        })
        .await?;
        Ok((message, size, at))
    }

    async fn subscribe(&self, of: TypeUrl, names: Vec<String>) -> Result<(), Box<dyn Error>> {
        self.say(&DeltaDiscoveryRequest {
            node: Some(Node {
                id: "default.gw".to_owned(),
                ..Node::default()
            }),
            type_url: of.as_str().to_owned(),
            resource_names_subscribe: names,
            ..DeltaDiscoveryRequest::default()
        })
        .await
    }
}

/// Runs it on one thread: what the figure has is all that is done.
pub(crate) fn run(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(measure(figures))
}

async fn measure(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let documents = world::documents(ROUTES, SERVICES);
    let resources: Result<Vec<_>, _> = documents.iter().map(|one| world::stored(one)).collect();
    let (sender, desired) = watch::channel(None);
    let mut zone = Zone {
        index: world::index(&resources?),
        class: GroupRenderer::default(),
        proxy: PerProxyRenderer::default(),
        desired: sender,
        revision: 0,
    };
    zone.publish()?;
    let mut stream = Stream::open(desired).await?;
    let names = |zone: &Zone, of: TypeUrl| -> Vec<String> {
        let desired = zone.desired.borrow();
        let parts = desired.iter().flat_map(|desired| desired.parts.of_type(of));
        parts.map(|part| part.name.clone()).collect()
    };
    for of in [
        TypeUrl::Cluster,
        TypeUrl::Endpoint,
        TypeUrl::Listener,
        TypeUrl::Route,
    ] {
        stream.subscribe(of, names(&zone, of)).await?;
        stream.take().await?;
    }

    let variants = [
        world::stored(&world::route(ROUTES / 2, SERVICES, "new"))?,
        world::stored(&world::route(ROUTES / 2, SERVICES, "old"))?,
    ];
    let (mut generated, mut times, mut size) = (Vec::new(), Vec::new(), 0);
    for round in 0..ROUNDS {
        let started = Instant::now();
        zone.change(&variants[round % 2])?;
        generated.push(millis(started.elapsed()));
        let (message, bytes, at) = stream.take().await?;
        times.push(millis(at.saturating_duration_since(started)));
        if message.type_url != TypeUrl::Route.as_str() || message.resources.len() != 1 {
            return Err(format!(
                "{} resources of {} are sent",
                message.resources.len(),
                message.type_url
            )
            .into());
        }
        size = bytes;
        // The acknowledgement is taken in before the next round.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
    }
    generated.sort_by(f64::total_cmp);
    times.sort_by(f64::total_cmp);
    println!(
        "1 of {ROUTES} routes to {SERVICES} services changed, {size} bytes on the stream: {:.2} ms p10, {:.2} ms median, \
         {:.2} ms p90; of it generation {:.2} ms p10, {:.2} ms median",
        at(&times, 0.1),
        at(&times, 0.5),
        at(&times, 0.9),
        at(&generated, 0.1),
        at(&generated, 0.5)
    );
    figures.add("change_5000_ms", at(&times, 0.5));
    Ok(())
}
