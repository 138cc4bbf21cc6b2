//! A global and what a zone calls there, over a real connection.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};

use torii_api::resources::system_change::{create, create_secret};
use torii_api::{ServerInfo, TokenKeys};
use torii_auth::token::{ZoneClaims, issue};
use torii_auth::{SigningKey, TokenFamily};
use torii_kds::kuma::{MESSAGE_LIMIT, NodeInfo, ZoneInstanceId, request, zone_headers};
use torii_kds::receiver;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_proto::kuma::system::v1alpha1::Config as ConfigSpec;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_proto::torii::status::v1::{ReportAck, ZoneReport};
use torii_resource::Resource;
use torii_resource::kinds::Config;
use torii_runtime::{ServeOptions, bind, clock, serve_plain};
use torii_store::{Change, Proposal, Store};

use crate::cluster::CLUSTER_ID;
use crate::status::gossip::SharedStatus;
use crate::zones::server::{KdsServerState, router};
use crate::zones::{Encoder, ZoneRegistry, resync};

pub(super) static KEY: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::generate().unwrap());

/// A global with its port for zones, and a connection to it.
pub(super) struct World {
    pub(super) zones: KdsServerState,
    pub(super) channel: Channel,
    _folder: tempfile::TempDir,
}

impl World {
    pub(super) async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = torii_store::StoreConfig::single("n1", folder.path());
        let store = Store::open(config, None).await.unwrap();
        let stop = CancellationToken::new();
        let zones = KdsServerState {
            store: store.clone(),
            keys: TokenKeys::of(&store),
            shared: SharedStatus::new("n1", stop.clone()),
            about: Arc::new(ServerInfo::this_process("n1")),
            unauthenticated: Arc::default(),
            encoder: Encoder::default(),
            roster: ZoneRegistry::default(),
            lines: crate::zone_query::ZoneQueryStreams::default(),
            stop: stop.clone(),
        };
        let listener = bind("127.0.0.1:0".parse().unwrap(), "tests", "--none")
            .await
            .unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(resync(store.clone(), zones.roster.clone()));
        tokio::spawn(serve_plain(
            listener,
            router(&zones),
            stop,
            ServeOptions::new("test"),
        ));
        let world = Self {
            zones,
            channel: Endpoint::from_shared(url).unwrap().connect_lazy(),
            _folder: folder,
        };
        let config = ConfigSpec {
            config: "cluster".to_owned(),
        };
        let changes = vec![
            create(Resource::new::<Config>("", CLUSTER_ID, &config)),
            create_secret(TokenFamily::Zone.signing_key(1), &KEY.to_pem().unwrap()),
        ];
        world.commit(changes).await;
        world
    }

    pub(super) async fn commit(&self, changes: Vec<Change>) {
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        self.zones.store.propose(proposal).await.unwrap();
    }

    pub(super) async fn end(self) {
        self.zones.stop.cancel();
        self.zones.store.shutdown().await;
    }
}

/// A call of the zone `east`.
pub(super) fn call<T>(message: T) -> Request<T> {
    let claims = ZoneClaims::control_plane("east");
    let hour = Duration::from_secs(3600);
    let token = issue(&claims, &KEY, 1, clock::now(), hour).unwrap();
    let mut request = Request::new(message);
    zone_headers(
        request.metadata_mut(),
        "east",
        "2.13.9",
        false,
        Some(&token),
    )
    .unwrap();
    request
}

/// A zone's stream from the global, which has subscribed to Config.
pub(super) struct Down {
    node: NodeInfo,
    requests: mpsc::Sender<DeltaDiscoveryRequest>,
    responses: Streaming<DeltaDiscoveryResponse>,
}

impl Down {
    pub(super) async fn open(world: &World) -> Result<Self, Status> {
        Self::open_as(world, "Config", None).await
    }

    /// The same of a zone that says nothing that only Torii says.
    pub(super) async fn open_as_kuma(world: &World) -> Result<Self, Status> {
        Self::open_with(world, "Config", None, |first| {
            first.node.as_mut().unwrap().metadata = None;
        })
        .await
    }

    /// The stream of this process, which subscribes to this type; nothing: of an older Torii.
    pub(super) async fn open_as(
        world: &World,
        type_name: &str,
        process: Option<&ZoneInstanceId>,
    ) -> Result<Self, Status> {
        Self::open_with(world, type_name, process, |_| {}).await
    }

    async fn open_with(
        world: &World,
        type_name: &str,
        process: Option<&ZoneInstanceId>,
        change: impl FnOnce(&mut DeltaDiscoveryRequest),
    ) -> Result<Self, Status> {
        let (requests, sent) = mpsc::channel(8);
        let node = NodeInfo {
            id: "east".to_owned(),
            instance: "i".to_owned(),
            version: "2.13.9".to_owned(),
            config: String::new(),
            mark: None,
            blank: false,
        };
        let subscription = receiver::ReceiverRequest {
            type_name: torii_resource::KindName::new(type_name),
            nonce: String::new(),
            subscribe: vec!["*".to_owned()],
            unsubscribe: Vec::new(),
            error: None,
        };
        let mut first = request(subscription, &node);
        change(&mut first);
        requests.send(first).await.unwrap();
        let mut client = KDSSyncServiceClient::new(world.channel.clone())
            .max_decoding_message_size(MESSAGE_LIMIT);
        let mut call = call(ReceiverStream::new(sent));
        if let Some(process) = process {
            process.add_to(call.metadata_mut()).unwrap();
        }
        let answer = client.global_to_zone_sync(call).await?;
        Ok(Self {
            node,
            requests,
            responses: answer.into_inner(),
        })
    }

    /// Acknowledges a response, or refuses it with these words.
    pub(super) async fn judge(&self, response: &DeltaDiscoveryResponse, error: Option<&str>) {
        let verdict = receiver::ReceiverRequest {
            type_name: torii_resource::KindName::new(&response.type_url),
            nonce: response.nonce.clone(),
            subscribe: Vec::new(),
            unsubscribe: Vec::new(),
            error: error.map(str::to_owned),
        };
        let verdict = request(verdict, &self.node);
        self.requests.send(verdict).await.unwrap();
    }

    pub(super) async fn next(&mut self) -> Result<DeltaDiscoveryResponse, Status> {
        let next = tokio::time::timeout(Duration::from_secs(30), self.responses.message());
        next.await.expect("in time").map(Option::unwrap)
    }

    /// The status with which the stream ends.
    pub(super) async fn ended(&mut self) -> Status {
        loop {
            if let Err(status) = self.next().await {
                return status;
            }
        }
    }
}

/// A zone's stream to the global, on which it tells nothing.
pub(super) struct Up {
    _responses: mpsc::Sender<DeltaDiscoveryResponse>,
    requests: Streaming<DeltaDiscoveryRequest>,
}

impl Up {
    /// Of a zone that the global has let in and asks for what it has.
    pub(super) async fn open(world: &World) -> Self {
        let (responses, sent) = mpsc::channel(8);
        let mut client = KDSSyncServiceClient::new(world.channel.clone());
        let call = call(ReceiverStream::new(sent));
        let answer = client.zone_to_global_sync(call).await.unwrap();
        let mut up = Self {
            _responses: responses,
            requests: answer.into_inner(),
        };
        up.next().await.unwrap();
        up
    }

    async fn next(&mut self) -> Result<DeltaDiscoveryRequest, Status> {
        let next = tokio::time::timeout(Duration::from_secs(30), self.requests.message());
        next.await.expect("in time").map(Option::unwrap)
    }

    /// The status with which the stream ends.
    pub(super) async fn ended(&mut self) -> Status {
        loop {
            if let Err(status) = self.next().await {
                return status;
            }
        }
    }
}

/// A zone's status stream, on which it has reported once.
pub(super) struct Reporting {
    _reports: mpsc::Sender<ZoneReport>,
    pub(super) acks: Streaming<ReportAck>,
}

impl Reporting {
    pub(super) async fn open(world: &World) -> Self {
        let (reports, sent) = mpsc::channel(8);
        let report = ZoneReport {
            sequence: 1,
            full: true,
            ..ZoneReport::default()
        };
        reports.send(report).await.unwrap();
        let mut client = ZoneStatusClient::new(world.channel.clone());
        let answer = client
            .report(call(ReceiverStream::new(sent)))
            .await
            .unwrap();
        let mut acks = answer.into_inner();
        assert_eq!(acks.message().await.unwrap().unwrap().sequence, 1);
        Self {
            _reports: reports,
            acks,
        }
    }
}
