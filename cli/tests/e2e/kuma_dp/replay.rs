//! Replays Envoy's recorded state-of-the-world stream message by message, substituting Torii's
//! resource names, versions and nonces.

use std::collections::BTreeMap;

use prost::Message as _;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Streaming};
use torii_local::LocalDeployment;
use torii_local::kuma::route_with_header;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfigType;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use torii_proto::envoy::service::discovery::v3::{DiscoveryRequest, DiscoveryResponse};

use super::{RECORDING, ZONE, issue_token, recorded_dataplane, start_deployment};
use crate::DEADLINE;
use crate::kuma_fixtures::load_fixture;
use crate::recorded::{load_recording, message, messages};

const METHOD: &str = "StreamAggregatedResources";
const RTDS: &str = "type.googleapis.com/envoy.service.runtime.v3.Runtime";
const CDS: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const EDS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
const LDS: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const RDS: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
/// Not in the recording, because Kuma's listeners do not use ECDS.
const ECDS: &str = "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig";

/// An ADS stream on which the test acts as the recorded Envoy.
struct AdsStream {
    requests: mpsc::Sender<DiscoveryRequest>,
    responses: Streaming<DiscoveryResponse>,
    nonce: u64,
}

impl AdsStream {
    /// Opens the stream with Envoy's headers and sends `first`, which carries the node.
    async fn open(channel: &Channel, token: &str, first: DiscoveryRequest) -> Self {
        let (requests, queue) = mpsc::channel(16);
        requests.send(first).await.unwrap();
        let mut request = Request::new(ReceiverStream::new(queue));
        let metadata = request.metadata_mut();
        metadata.insert("authorization", token.parse().unwrap());
        metadata.insert("x-envoy-internal", "true".parse().unwrap());
        metadata.insert("x-forwarded-for", "127.0.0.1".parse().unwrap());
        let responses = AggregatedDiscoveryServiceClient::new(channel.clone())
            .stream_aggregated_resources(request)
            .await
            .unwrap()
            .into_inner();
        Self {
            requests,
            responses,
            nonce: 0,
        }
    }

    async fn send(&self, request: DiscoveryRequest) {
        assert!(
            request.node.is_none(),
            "only the first request may carry the node"
        );
        self.requests.send(request).await.unwrap();
    }

    /// Returns the next response after checking its invariants. Nonces are decimal and increase
    /// across all types.
    async fn next(&mut self) -> DiscoveryResponse {
        let response = tokio::time::timeout(DEADLINE, self.responses.message())
            .await
            .expect("timed out waiting for a response")
            .unwrap()
            .unwrap();
        let nonce: u64 = response.nonce.parse().unwrap();
        assert!(
            nonce > self.nonce,
            "nonce {nonce} is not greater than {}",
            self.nonce
        );
        self.nonce = nonce;
        assert!(!response.version_info.is_empty());
        assert!(
            !response
                .control_plane
                .clone()
                .unwrap()
                .identifier
                .is_empty()
        );
        for resource in &response.resources {
            assert_eq!(resource.type_url, response.type_url);
        }
        response
    }

    /// Returns the next response, which must have type `type_url`.
    async fn expect(&mut self, type_url: &str) -> DiscoveryResponse {
        let response = self.next().await;
        assert_eq!(response.type_url, type_url);
        response
    }
}

/// Builds an ACK as Envoy does.
fn ack(names: &[String], response: &DiscoveryResponse) -> DiscoveryRequest {
    DiscoveryRequest {
        type_url: response.type_url.clone(),
        version_info: response.version_info.clone(),
        response_nonce: response.nonce.clone(),
        resource_names: names.to_vec(),
        ..DiscoveryRequest::default()
    }
}

pub(super) async fn connect(deployment: &LocalDeployment) -> Channel {
    let address = deployment.layout().zone_address(0);
    let ca = std::fs::read(deployment.layout().zone_ca(ZONE)).unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(ca))
        .domain_name(address.to_string());
    Endpoint::from_shared(format!("https://{address}:5678"))
        .unwrap()
        // Envoy uses its cluster name as the `:authority`.
        .origin("https://ads_cluster".parse().unwrap())
        .tls_config(tls)
        .unwrap()
        .connect()
        .await
        .unwrap()
}

/// Returns the recorded requests of the first stream in order, with this deployment's Dataplane in
/// the node metadata.
fn recorded_requests(
    events: &[Value],
    deployment: &LocalDeployment,
    recording: &[Value],
) -> Vec<DiscoveryRequest> {
    let stream = messages(events, METHOD, "client->server").next().unwrap()["stream"].clone();
    let events: Vec<Value> = events
        .iter()
        .filter(|event| event["stream"] == stream)
        .cloned()
        .collect();
    let recorded = messages(&events, METHOD, "client->server");
    recorded
        .map(|event| {
            let mut request: DiscoveryRequest = message(event);
            let metadata = request
                .node
                .as_mut()
                .and_then(|node| node.metadata.as_mut());
            if let Some(metadata) = metadata {
                let resource = metadata.fields.get_mut("dataplane.resource").unwrap();
                resource.kind = Some(Kind::StringValue(recorded_dataplane(recording, deployment)));
            }
            request
        })
        .collect()
}

/// Collects the names that `extract` returns for each resource in the response.
fn collect_names(
    response: &DiscoveryResponse,
    extract: impl Fn(&[u8]) -> Vec<String>,
) -> Vec<String> {
    response
        .resources
        .iter()
        .flat_map(|resource| extract(&resource.value))
        .collect()
}

/// Returns the names of the clusters that use EDS.
fn eds_names(response: &DiscoveryResponse) -> Vec<String> {
    collect_names(response, |body| {
        let cluster = Cluster::decode(body).unwrap();
        let eds = cluster.eds_cluster_config.is_some();
        eds.then_some(cluster.name).into_iter().collect()
    })
}

/// Returns the HTTP connection managers of all listeners in the response.
fn connection_managers(
    response: &DiscoveryResponse,
) -> impl Iterator<Item = HttpConnectionManager> {
    let listeners = response
        .resources
        .iter()
        .map(|resource| Listener::decode(&*resource.value).unwrap());
    let chains = listeners.flat_map(|listener| listener.filter_chains);
    let filters = chains.flat_map(|chain| chain.filters);
    filters.filter_map(|filter| match filter.config_type {
        Some(ConfigType::TypedConfig(any)) => {
            Some(HttpConnectionManager::decode(&*any.value).unwrap())
        }
        _ => None,
    })
}

/// Returns the RDS route configuration names. Like Envoy, this reads them from the filter
/// configuration.
fn rds_names(response: &DiscoveryResponse) -> Vec<String> {
    let managers = connection_managers(response);
    let names = managers.filter_map(|manager| match manager.route_specifier {
        Some(RouteSpecifier::Rds(rds)) => Some(rds.route_config_name),
        _ => None,
    });
    names.collect()
}

/// Returns the names of the HTTP filters that use ECDS.
fn ecds_names(response: &DiscoveryResponse) -> Vec<String> {
    let filters = connection_managers(response)
        .flat_map(|manager| manager.http_filters)
        .filter(|filter| matches!(filter.config_type, Some(HttpConfigType::ConfigDiscovery(_))));
    filters.map(|filter| filter.name).collect()
}

/// Builds Envoy's initial ECDS request.
fn ecds_request(names: &[String]) -> DiscoveryRequest {
    DiscoveryRequest {
        type_url: ECDS.to_owned(),
        resource_names: names.to_vec(),
        ..DiscoveryRequest::default()
    }
}

/// Envoy's state after startup: the subscribed names and the last response for each type.
type EnvoyState = BTreeMap<&'static str, (Vec<String>, DiscoveryResponse)>;

/// Replays the recorded startup: RTDS first, then each type after the response to the previous one.
async fn replay_startup(stream: &mut AdsStream, recorded: &[DiscoveryRequest]) -> EnvoyState {
    let order: Vec<&str> = recorded
        .iter()
        .filter(|request| request.response_nonce.is_empty())
        .map(|request| request.type_url.as_str())
        .collect();
    assert_eq!(
        order,
        [RTDS, CDS, EDS, LDS, RDS],
        "unexpected request order in the recording"
    );
    let initial_request = |type_url: &str, names: &[String]| {
        let of_type = |request: &&DiscoveryRequest| request.type_url == type_url;
        let mut request = recorded.iter().find(of_type).unwrap().clone();
        request.resource_names = names.to_vec();
        request
    };
    let mut state = EnvoyState::new();
    let runtime = stream.expect(RTDS).await;
    let layer = recorded[0].resource_names.clone();
    assert_eq!(
        runtime.resources.len(),
        1,
        "expected only the requested runtime layer"
    );

    stream.send(initial_request(CDS, &[])).await;
    stream.send(ack(&layer, &runtime)).await;
    let clusters = stream.expect(CDS).await;
    let eds = eds_names(&clusters);
    assert_eq!(eds.len(), 1, "expected only the demo service");
    // Envoy requests the endpoints before it acknowledges their cluster.
    stream.send(initial_request(EDS, &eds)).await;
    stream.send(ack(&[], &clusters)).await;
    let endpoints = stream.expect(EDS).await;
    assert_eq!(endpoints.resources.len(), 1);
    stream.send(initial_request(LDS, &[])).await;
    stream.send(ack(&eds, &endpoints)).await;
    let listeners = stream.expect(LDS).await;
    let rds = rds_names(&listeners);
    assert_eq!(rds.len(), 1);
    let ecds = ecds_names(&listeners);
    stream.send(initial_request(RDS, &rds)).await;
    stream.send(ecds_request(&ecds)).await;
    stream.send(ack(&[], &listeners)).await;
    // The filters come first if the zone reads both requests together.
    let first = stream.next().await;
    let (routes, filters) = if first.type_url == ECDS {
        stream.send(ack(&ecds, &first)).await;
        let routes = stream.expect(RDS).await;
        stream.send(ack(&rds, &routes)).await;
        (routes, first)
    } else {
        assert_eq!(first.type_url, RDS);
        stream.send(ack(&rds, &first)).await;
        let filters = stream.expect(ECDS).await;
        stream.send(ack(&ecds, &filters)).await;
        (first, filters)
    };
    assert_eq!(routes.resources.len(), 1);
    assert_eq!(filters.resources.len(), ecds.len());
    for (type_url, names, response) in [
        (RTDS, layer, runtime),
        (CDS, Vec::new(), clusters),
        (EDS, eds, endpoints),
        (LDS, Vec::new(), listeners),
        (RDS, rds, routes),
        (ECDS, ecds, filters),
    ] {
        state.insert(type_url, (names, response));
    }
    state
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn recorded_envoy_gets_expected_responses_on_start_update_and_reconnect() {
    let recording = load_recording(RECORDING);
    let reconnect = load_recording("dp/zone-restart.jsonl");
    check_ads(&recording, &reconnect).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixture_envoy_gets_expected_responses_on_start_update_and_reconnect() {
    check_ads(
        &load_fixture("kuma-dp", "start"),
        &load_fixture("kuma-dp", "reconnect"),
    )
    .await;
}

async fn check_ads(recording: &[Value], reconnect: &[Value]) {
    let deployment = start_deployment().await;
    let token = issue_token(recording, &deployment).await;
    let channel = connect(&deployment).await;
    let recorded = recorded_requests(recording, &deployment, recording);
    let mut stream = AdsStream::open(&channel, &token, recorded[0].clone()).await;
    let startup: Vec<_> = recorded.iter().take(10).cloned().collect();
    let mut state = replay_startup(&mut stream, &startup).await;
    wait_until_acknowledged(&deployment).await;

    // A route change produces only an RDS response, with a new version.
    deployment
        .apply(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    let routes = stream.expect(RDS).await;
    let (names, before) = state.get_mut(RDS).unwrap();
    assert_ne!(routes.version_info, before.version_info);
    stream.send(ack(names, &routes)).await;
    *before = routes;
    wait_until_acknowledged(&deployment).await;

    // On reconnect, Envoy requests all types together, with versions but without nonces. Each
    // request must get a response.
    drop(stream);
    let burst: Vec<_> = recorded_requests(reconnect, &deployment, recording)
        .into_iter()
        .take(5)
        .inspect(|request| assert!(!request.version_info.is_empty()))
        .chain([ecds_request(&[])])
        .map(|mut request| {
            assert!(request.response_nonce.is_empty());
            let (names, response) = &state[request.type_url.as_str()];
            request.resource_names.clone_from(names);
            request.version_info.clone_from(&response.version_info);
            request
        })
        .collect();
    let order: Vec<_> = burst
        .iter()
        .map(|request| request.type_url.as_str())
        .collect();
    assert_eq!(
        order,
        [RTDS, CDS, EDS, LDS, RDS, ECDS],
        "unexpected request order in the recording"
    );
    let mut stream = AdsStream::open(&channel, &token, burst[0].clone()).await;
    for request in &burst[1..] {
        stream.send(request.clone()).await;
    }
    let mut received = BTreeMap::new();
    while received.len() < burst.len() {
        let response = stream.next().await;
        let (names, before) = &state[response.type_url.as_str()];
        assert_eq!(
            response.version_info, before.version_info,
            "the version of {} must not change",
            response.type_url
        );
        stream.send(ack(names, &response)).await;
        assert!(
            received
                .insert(response.type_url.clone(), response.resources.len())
                .is_none(),
            "duplicate response for {}",
            response.type_url
        );
    }
    assert!(received.values().all(|count| *count > 0), "{received:?}");
    // When a cluster is replaced, Envoy requests its endpoints again without a nonce. That request
    // is not an ACK and needs a response.
    let eds_request = burst.iter().find(|request| request.type_url == EDS);
    stream.send(eds_request.unwrap().clone()).await;
    let endpoints = stream.expect(EDS).await;
    stream.send(ack(&state[EDS].0, &endpoints)).await;
    wait_until_acknowledged(&deployment).await;
    deployment.stop().await;
}

/// Waits until the zone reports that the proxy has acknowledged its configuration.
async fn wait_until_acknowledged(deployment: &LocalDeployment) {
    use torii_api_types::status::ProxyState;
    use torii_local::wait_until;

    wait_until(
        "the proxy acknowledges its configuration",
        DEADLINE,
        || async {
            let status = deployment
                .zone_client(ZONE)
                .unwrap()
                .status()
                .await
                .map_err(|error| error.to_string())?;
            let proxies = &status.zones[0].proxies;
            (proxies.len() == 1 && proxies[0].state == ProxyState::Acknowledged)
                .then_some(())
                .ok_or_else(|| format!("{proxies:?}"))
        },
    )
    .await
    .unwrap();
}
