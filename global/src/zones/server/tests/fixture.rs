//! Test fixture: a KDS server, and fake zone streams over a real connection.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::codec::CompressionEncoding;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};

use torii_api::resources::system_change::{create, create_secret};
use torii_api::{ServerInfo, TokenKeys};
use torii_auth::token::{ZoneClaims, issue};
use torii_auth::{SigningKey, TokenFamily};
use torii_kds::kuma::{
    MAX_MESSAGE_BYTES, NodeInfo, ZoneInstanceId, add_zone_headers, encode_request, encode_response,
};
use torii_kds::receiver;
use torii_kds::scope::{SyncScope, Variant};
use torii_kds::sender::SenderResponse;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_proto::kuma::system::v1alpha1::Config as ConfigSpec;
use torii_resource::Resource;
use torii_resource::kinds::{Config, Dataplane};
use torii_runtime::{ServeOptions, bind, clock, serve_plain};
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;
use torii_status_proto::status::v1::{ReportAck, ZoneReport};
use torii_store::{Change, Proposal, Store};

use crate::cluster::CLUSTER_ID;
use crate::status::gossip::SharedStatus;
use crate::zones::server::{KdsServerState, router};
use crate::zones::session::ensure_zone;
use crate::zones::sync_limit::SyncLimits;
use crate::zones::{Encoder, ZoneRegistry, hold, resync};

pub(super) static KEY: LazyLock<SigningKey> =
    LazyLock::new(|| SigningKey::from_bytes(torii_testing::RSA_KEY).unwrap());

/// A running KDS server and a channel to it.
pub(super) struct Fixture {
    pub(super) zones: KdsServerState,
    pub(super) channel: Channel,
    _dir: tempfile::TempDir,
}

impl Fixture {
    pub(super) async fn new() -> Self {
        Self::with_limits(SyncLimits::default()).await
    }

    pub(super) async fn with_limits(sync_limits: SyncLimits) -> Self {
        Self::with_first_start(sync_limits, Vec::new()).await
    }

    /// Commits `changes` together with the cluster ID, as the first start does.
    pub(super) async fn with_first_start(
        sync_limits: SyncLimits,
        mut changes: Vec<Change>,
    ) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = torii_store::StoreConfig::single("n1", dir.path());
        let store = Store::open(config, None).await.unwrap();
        let stop = CancellationToken::new();
        let zones = KdsServerState {
            store: store.clone(),
            keys: TokenKeys::new(&store),
            shared: SharedStatus::new("n1", stop.clone()),
            server_info: Arc::new(ServerInfo::for_current_process("n1")),
            allowlist: Arc::default(),
            trusted_zones: Arc::default(),
            encoder: Encoder::new(store.clone()),
            sync_limits: Arc::new(sync_limits),
            indexes: crate::zones::ViewIndexCache::default(),
            registry: ZoneRegistry::default(),
            query_streams: crate::zone_query::ZoneQueryStreams::default(),
            stop: stop.clone(),
        };
        let listener = bind("127.0.0.1:0".parse().unwrap(), "tests", "--none")
            .await
            .unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(resync(store.clone(), zones.registry.clone()));
        tokio::spawn(serve_plain(
            listener,
            router(&zones),
            stop,
            ServeOptions::new("test"),
        ));
        let fixture = Self {
            zones,
            channel: Endpoint::from_shared(url).unwrap().connect_lazy(),
            _dir: dir,
        };
        let config = ConfigSpec {
            config: "cluster".to_owned(),
        };
        changes.extend([
            create(Resource::new::<Config>("", CLUSTER_ID, &config)),
            create_secret(TokenFamily::Zone.signing_key(1), &KEY.to_pem().unwrap()),
        ]);
        fixture.commit(changes).await;
        fixture
    }

    pub(super) async fn commit(&self, changes: Vec<Change>) {
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        self.zones.store.propose(proposal).await.unwrap();
    }

    pub(super) async fn shutdown(self) {
        self.zones.stop.cancel();
        self.zones.store.shutdown().await;
    }
}

/// Builds a request that is authenticated as zone `east`.
pub(super) fn zone_request<T>(message: T) -> Request<T> {
    request_from("east", message)
}

fn request_from<T>(zone: &str, message: T) -> Request<T> {
    let claims = ZoneClaims::control_plane(zone);
    let hour = Duration::from_secs(3600);
    let token = issue(&claims, &KEY, 1, clock::now(), hour).unwrap();
    let mut request = Request::new(message);
    add_zone_headers(request.metadata_mut(), zone, "2.13.9", false, Some(&token)).unwrap();
    request
}

/// A zone's global-to-zone stream, subscribed to Config by default.
pub(super) struct Downstream {
    node: NodeInfo,
    requests: mpsc::Sender<DeltaDiscoveryRequest>,
    responses: Streaming<DeltaDiscoveryResponse>,
}

impl Downstream {
    pub(super) async fn open(fixture: &Fixture) -> Result<Self, Status> {
        Self::open_as(fixture, "Config", None).await
    }

    /// Opens the stream without Torii's node metadata, as a Kuma zone that is not held does.
    pub(super) async fn open_as_kuma(fixture: &Fixture) -> Result<Self, Status> {
        let store = &fixture.zones.store;
        ensure_zone(&fixture.zones, "east").await.unwrap();
        hold::register(store, "east").await?;
        hold::record_proxies(store, "east", false).await.unwrap();
        Self::open_with(fixture, "east", "Config", None, |first| {
            first.node.as_mut().unwrap().metadata = None;
        })
        .await
    }

    /// Opens the stream as a Kuma zone that connects for the first time.
    pub(super) async fn open_unknown_kuma(fixture: &Fixture, type_name: &str) -> Self {
        let opened = Self::open_with(fixture, "east", type_name, None, |first| {
            first.node.as_mut().unwrap().metadata = None;
        });
        opened.await.unwrap()
    }

    /// Opens the stream with a subscription to `type_name`. Without `process`, it acts as an older
    /// Torii version.
    pub(super) async fn open_as(
        fixture: &Fixture,
        type_name: &str,
        process: Option<&ZoneInstanceId>,
    ) -> Result<Self, Status> {
        Self::open_with(fixture, "east", type_name, process, |_| {}).await
    }

    /// Opens the stream of `zone` with a subscription to `type_name`.
    pub(super) async fn open_zone(fixture: &Fixture, zone: &str, type_name: &str) -> Self {
        let opened = Self::open_with(fixture, zone, type_name, None, |_| {});
        opened.await.unwrap()
    }

    /// Subscribes again, which requests a full snapshot.
    pub(super) async fn resubscribe(&self, type_name: &str) {
        let request = DeltaDiscoveryRequest {
            type_url: type_name.to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        self.requests.send(request).await.unwrap();
    }

    async fn open_with(
        fixture: &Fixture,
        zone: &str,
        type_name: &str,
        process: Option<&ZoneInstanceId>,
        change: impl FnOnce(&mut DeltaDiscoveryRequest),
    ) -> Result<Self, Status> {
        let (requests, sent) = mpsc::channel(8);
        let node = NodeInfo {
            id: zone.to_owned(),
            instance: "i".to_owned(),
            version: "2.13.9".to_owned(),
            config: String::new(),
            checkpoint: None,
            needs_restore: false,
            digest_seed: None,
        };
        let subscription = receiver::ReceiverRequest {
            type_name: torii_resource::KindName::new(type_name),
            nonce: String::new(),
            subscribe: vec!["*".to_owned()],
            unsubscribe: Vec::new(),
            error: None,
            offer: None,
        };
        let mut first = encode_request(subscription, &node);
        change(&mut first);
        requests.send(first).await.unwrap();
        let mut client = KDSSyncServiceClient::new(fixture.channel.clone())
            // Kuma zones compress their messages.
            .send_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(MAX_MESSAGE_BYTES);
        let mut grpc_request = request_from(zone, ReceiverStream::new(sent));
        if let Some(process) = process {
            process.add_to(grpc_request.metadata_mut()).unwrap();
        }
        let response = client.global_to_zone_sync(grpc_request).await?;
        Ok(Self {
            node,
            requests,
            responses: response.into_inner(),
        })
    }

    /// Sends an ACK for a response, or a NACK if `error` is set.
    pub(super) async fn reply(&self, response: &DeltaDiscoveryResponse, error: Option<&str>) {
        let ack = receiver::ReceiverRequest {
            type_name: torii_resource::KindName::new(&response.type_url),
            nonce: response.nonce.clone(),
            subscribe: Vec::new(),
            unsubscribe: Vec::new(),
            error: error.map(str::to_owned),
            offer: None,
        };
        let ack = encode_request(ack, &self.node);
        self.requests.send(ack).await.unwrap();
    }

    pub(super) async fn next(&mut self) -> Result<DeltaDiscoveryResponse, Status> {
        let next = tokio::time::timeout(Duration::from_secs(30), self.responses.message());
        next.await
            .expect("timed out waiting for a response")
            .map(Option::unwrap)
    }

    /// Waits for the stream to close and returns its status.
    pub(super) async fn closed(&mut self) -> Status {
        loop {
            if let Err(status) = self.next().await {
                return status;
            }
        }
    }
}

/// A zone's zone-to-global stream.
pub(super) struct Upstream {
    pub(super) responses: mpsc::Sender<DeltaDiscoveryResponse>,
    requests: Streaming<DeltaDiscoveryRequest>,
}

impl Upstream {
    /// Opens the stream and waits for the first subscription request.
    pub(super) async fn open(fixture: &Fixture) -> Self {
        let (responses, sent) = mpsc::channel(8);
        let mut client = KDSSyncServiceClient::new(fixture.channel.clone());
        let grpc_request = zone_request(ReceiverStream::new(sent));
        let response = client.zone_to_global_sync(grpc_request).await.unwrap();
        let mut up = Self {
            responses,
            requests: response.into_inner(),
        };
        up.next().await.unwrap();
        up
    }

    /// Sends the Dataplanes with these names, and waits for the ACK.
    pub(super) async fn send_proxies(&mut self, names: &[&str]) {
        let scope = SyncScope::ToGlobal {
            zone: Arc::from("east"),
            variant: Variant::Hashed,
        };
        let entries = names.iter().map(|name| {
            let proxy = Resource::new::<Dataplane>("default", name, &kuma::Dataplane::default());
            Arc::new(scope.entry(&proxy).unwrap())
        });
        let response = SenderResponse {
            type_name: torii_resource::KindName::new("Dataplane"),
            nonce: "proxies".to_owned(),
            entries: entries.collect(),
            removed: Vec::new(),
            checkpoint: None,
            full: true,
            comparison: None,
        };
        let response = encode_response(&response, "east");
        self.responses.send(response).await.unwrap();
        while self.next().await.unwrap().response_nonce != "proxies" {}
    }

    async fn next(&mut self) -> Result<DeltaDiscoveryRequest, Status> {
        let next = tokio::time::timeout(Duration::from_secs(30), self.requests.message());
        next.await
            .expect("timed out waiting for a request")
            .map(Option::unwrap)
    }

    /// Waits for the stream to close and returns its status.
    pub(super) async fn closed(&mut self) -> Status {
        loop {
            if let Err(status) = self.next().await {
                return status;
            }
        }
    }
}

/// A zone's status stream, after one acknowledged report.
pub(super) struct StatusStream {
    _reports: mpsc::Sender<ZoneReport>,
    acks: Streaming<ReportAck>,
}

impl StatusStream {
    pub(super) async fn open(fixture: &Fixture) -> Self {
        let (reports, sent) = mpsc::channel(8);
        let report = ZoneReport {
            sequence: 1,
            full: true,
            ..ZoneReport::default()
        };
        reports.send(report).await.unwrap();
        let mut client = ZoneStatusClient::new(fixture.channel.clone());
        let response = client
            .report(zone_request(ReceiverStream::new(sent)))
            .await
            .unwrap();
        let mut acks = response.into_inner();
        while acks.message().await.unwrap().unwrap().sequence != 1 {}
        Self {
            _reports: reports,
            acks,
        }
    }

    /// Skips heartbeats until the stream closes, and returns its status.
    pub(super) async fn closed(&mut self) -> Status {
        loop {
            match self.acks.message().await {
                Ok(ack) => assert!(ack.is_some(), "the stream ended without a status"),
                Err(status) => return status,
            }
        }
    }
}
