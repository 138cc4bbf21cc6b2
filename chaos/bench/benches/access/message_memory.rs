//! Measures by how much one gRPC message raises the peak resident memory of a control plane, against
//! the length of the message.
//!
//! Each list gets two messages of the same length: one that has only empty entries, and one that has
//! as many as the codec admits. The process restarts for each, so that it has no freed memory to reuse.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Code, Status};
use tower::ServiceExt as _;

use torii_api_types::tokens::ZoneTokenRequest;
use torii_bench::results::Results;
use torii_bench::zone::{BenchResult, ZONE};
use torii_kds::kuma::{self, ZoneInstanceId};
use torii_local::{LocalDeployment, LocalOptions};
use torii_proto::codec::{HasLayout, Layout};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;
use torii_status_proto::status::v1::ZoneReport;
use torii_status_proto::traffic::v1::{ProxyTrafficReport, ZoneTrafficReport};
use torii_testing::proc_stats;

const MESSAGE_MIB: usize = 2;
/// An empty entry is encoded in two bytes.
const MAX_ENTRIES: usize = (MESSAGE_MIB << 20) / 2;
const UNKNOWN_FIELD: u32 = 1000;
/// The name of the proxy and of the zone that send the messages.
const SENDER: &str = "sender";
/// Time for the allocator to return what the start of the process has freed.
const SETTLE_TIME: Duration = Duration::from_millis(1500);
const TIMEOUT: Duration = Duration::from_secs(120);

const ADS: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const LRS: &str = "/envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats";
const PROXY_TRAFFIC: &str = "/torii.traffic.v1.ProxyTraffic/ReportProxyTraffic";
const ZONE_TRAFFIC: &str = "/torii.traffic.v1.ZoneTraffic/ReportZoneTraffic";
const STATUS: &str = "/torii.status.v1.ZoneStatus/Report";
const GLOBAL_TO_ZONE: &str = "/kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync";
const ZONE_TO_GLOBAL: &str = "/kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync";

#[derive(Clone, Copy)]
enum Sender {
    Proxy,
    Zone,
}

/// A list in the messages of a method.
struct Case {
    sender: Sender,
    method: &'static str,
    layout: &'static Layout,
    /// The numbers of the fields that lead to the list, and then of the list.
    path: &'static [u32],
}

pub(crate) async fn measure(results: &mut Results, binary: &Path) -> BenchResult<()> {
    let options = LocalOptions::new(binary).nodes(1).zones(&[ZONE]);
    let deployment = LocalDeployment::start(options.without_gateways()).await?;
    let cases = [
        // node.extensions
        Case::new::<DeltaDiscoveryRequest>(Sender::Proxy, ADS, &[1, 9]),
        // cluster_stats
        Case::new::<LoadStatsRequest>(Sender::Proxy, LRS, &[2]),
        // series
        Case::new::<ProxyTrafficReport>(Sender::Proxy, PROXY_TRAFFIC, &[2]),
        // gateways.series
        Case::new::<ZoneTrafficReport>(Sender::Zone, ZONE_TRAFFIC, &[1, 6]),
        // proxies
        Case::new::<ZoneReport>(Sender::Zone, STATUS, &[6]),
        // resources
        Case::new::<DeltaDiscoveryResponse>(Sender::Zone, ZONE_TO_GLOBAL, &[2]),
        // resource_names_subscribe
        Case::new::<DeltaDiscoveryRequest>(Sender::Zone, GLOBAL_TO_ZONE, &[3]),
    ];
    let proxy_headers = proxy_headers(&deployment).await?;
    let zone_headers = zone_headers(&deployment).await?;
    let counts: Vec<usize> = (1..=MAX_ENTRIES).collect();
    let mut worst = [0.0_f64; 2];
    for case in &cases {
        let headers = match case.sender {
            Sender::Proxy => &proxy_headers,
            Sender::Zone => &zone_headers,
        };
        let admitted =
            counts.partition_point(|count| case.layout.check(&case.message(*count)).is_ok());
        for (worst, entries) in worst.iter_mut().zip([MAX_ENTRIES, admitted]) {
            let (pid, channel) = Box::pin(restart(&deployment, case.sender)).await?;
            // The first use of a method loads its code.
            case.send(&channel, headers, &[]).await?;
            tokio::time::sleep(SETTLE_TIME).await;
            let before = proc_stats::reset_peak_mib(pid)?;
            let status = case.send(&channel, headers, &case.message(entries)).await?;
            let ratio = (proc_stats::peak_mib(pid)? - before) / MESSAGE_MIB as f64;
            eprintln!("{} with {entries} entries: {ratio:.1}", case.method);
            if (status.code() == Code::ResourceExhausted) != (entries > admitted) {
                return Err(format!("unexpected status from {}: {status}", case.method).into());
            }
            *worst = ratio.max(*worst);
        }
    }
    let [refused, accepted] = worst;
    results.add("refused_message_memory_ratio", refused);
    results.add("message_memory_ratio", refused.max(accepted));
    deployment.stop().await;
    Ok(())
}

impl Case {
    fn new<T: HasLayout>(sender: Sender, method: &'static str, path: &'static [u32]) -> Self {
        Self {
            sender,
            method,
            layout: T::layout(),
            path,
        }
    }

    /// Returns a message with this many empty entries, which an unknown field fills to its length.
    fn message(&self, entries: usize) -> Vec<u8> {
        let mut message = Vec::new();
        let mut count = entries;
        for number in self.path.iter().rev() {
            message = field(*number, message).repeat(count);
            count = 1;
        }
        message.extend(field(UNKNOWN_FIELD, vec![0; 2 * (MAX_ENTRIES - entries)]));
        message
    }

    /// Sends a message on a new stream, and returns the status with which that ends.
    async fn send(
        &self,
        channel: &Channel,
        headers: &MetadataMap,
        message: &[u8],
    ) -> BenchResult<Status> {
        let mut body = Vec::new();
        if matches!(self.sender, Sender::Proxy) {
            let node = Node {
                id: format!("default.{SENDER}"),
                ..Node::default()
            };
            add_frame(&mut body, &field(1, node.encode_to_vec()))?;
        }
        add_frame(&mut body, message)?;
        let mut request = http::Request::post(self.method)
            .header("content-type", "application/grpc")
            .body(Body::new(Full::new(Bytes::from(body))))?;
        request.headers_mut().extend(headers.clone().into_headers());
        let (head, body) = channel.clone().oneshot(request).await?.into_parts();
        let response = tokio::time::timeout(TIMEOUT, body.collect()).await??;
        let status = Status::from_header_map(response.trailers().unwrap_or(&head.headers));
        Ok(status.ok_or("the response has no gRPC status")?)
    }
}

fn field(number: u32, content: Vec<u8>) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::bytes::encode(number, &content, &mut encoded);
    encoded
}

fn add_frame(body: &mut Vec<u8>, message: &[u8]) -> BenchResult<()> {
    body.push(0);
    body.extend(u32::try_from(message.len())?.to_be_bytes());
    body.extend_from_slice(message);
    Ok(())
}

/// Restarts the control plane that serves `sender`. Returns its process ID and a connection.
async fn restart(deployment: &LocalDeployment, sender: Sender) -> BenchResult<(u32, Channel)> {
    let layout = deployment.layout();
    let (server, url, ca) = match sender {
        Sender::Proxy => (
            &deployment.zone(ZONE)?.control_plane,
            format!("https://{}:5678", layout.zone_address(0)),
            layout.zone_ca(ZONE),
        ),
        Sender::Zone => (
            deployment.global(0)?,
            format!("https://{}:{}", layout.node_address(0), kuma::PORT),
            layout.global_ca(),
        ),
    };
    server.restart().await?;
    deployment.wait_global_ready(0).await?;
    deployment.wait_zone_ready(ZONE).await?;
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(std::fs::read(ca)?));
    let channel = Endpoint::from_shared(url)?
        .tls_config(tls)?
        .connect()
        .await?;
    let pid = server
        .id()
        .await
        .ok_or("the control plane is not running")?;
    Ok((pid, channel))
}

/// Stores a Gateway and the Dataplane of its proxy, and returns the proxy's credentials.
async fn proxy_headers(deployment: &LocalDeployment) -> BenchResult<MetadataMap> {
    deployment.apply(&torii_local::gateway()).await?;
    let dataplane = torii_local::gateway_dataplane(SENDER, deployment.layout().zone_address(0));
    deployment
        .torii_in(ZONE, &["apply", "-f", "-"], &dataplane)
        .await?;
    let generate = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = deployment.torii(&generate, &dataplane).await?;
    let mut headers = MetadataMap::new();
    headers.insert("authorization", token.trim().parse()?);
    Ok(headers)
}

async fn zone_headers(deployment: &LocalDeployment) -> BenchResult<MetadataMap> {
    let request = ZoneTokenRequest {
        zone: SENDER.to_owned(),
        scope: Some(vec!["cp".to_owned()]),
        valid_for: "24h".to_owned(),
        ..ZoneTokenRequest::default()
    };
    let token = deployment.client()?.issue_zone_token(&request).await?;
    let mut headers = MetadataMap::new();
    kuma::add_zone_headers(
        &mut headers,
        SENDER,
        env!("CARGO_PKG_VERSION"),
        false,
        Some(&token),
    )?;
    let instance = ZoneInstanceId {
        instance: SENDER.to_owned(),
        data_dir_id: SENDER.to_owned(),
        address: deployment.layout().zone_address(0).into(),
    };
    instance.add_to(&mut headers)?;
    Ok(headers)
}
