//! A zone of three nodes in one process, without a global control plane.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use torii_api_types::members::JoinTokenRequest;
use torii_api_types::status::ProblemCode;
use torii_client::context::{ControlPlaneTarget, RedactedString};
use torii_client::{ClientError, ConnectVia, RestClient};
use torii_cluster::ClusterKind;
use torii_cluster::members::join::JoiningNode;
use torii_resource::Kind as _;
use torii_resource::kinds::GlobalSecret;
use torii_runtime::{Shutdown, ShutdownReason};
use torii_telemetry::metrics::Metrics;
use torii_testing::eventually;

use super::node::run_node;
use crate::cluster::force_new_cluster;
use crate::config::{ZoneConfig, ZoneFlags};

static METRICS: LazyLock<Metrics> = LazyLock::new(|| Metrics::install(&[]).unwrap());

struct TestNode {
    config: ZoneConfig,
    running: Option<(Shutdown, JoinHandle<()>)>,
}

impl TestNode {
    /// The peer port is fixed, so each node has its own loopback address.
    fn new(data_dir: PathBuf, host: u8) -> Self {
        let [low, high, ..] = std::process::id().to_le_bytes();
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            address: Some(IpAddr::V4(Ipv4Addr::new(127, high | 128, low, host))),
            global_address: vec!["grpc://127.0.0.1:1".to_owned()],
            join_token_file: Some(data_dir.with_extension("token")),
            data_dir: Some(data_dir),
            ..ZoneFlags::default()
        };
        Self {
            config: flags.resolve().unwrap(),
            running: None,
        }
    }

    /// Gives the node its own runtime, so that none of its tasks survive a stop.
    fn start(&mut self) {
        let config = Arc::new(self.config.clone());
        let shutdown = Shutdown::new();
        let signal = shutdown.clone();
        let task = tokio::task::spawn_blocking(move || {
            let running = Box::pin(run_node(config, METRICS.clone(), signal, |_| {}, |_| {}));
            Runtime::new().unwrap().block_on(running).unwrap();
        });
        self.running = Some((shutdown, task));
    }

    async fn stop(&mut self) {
        let (shutdown, task) = self.running.take().unwrap();
        assert_eq!(shutdown.reason(), None);
        shutdown.stop(ShutdownReason::Requested("the test".to_owned()));
        task.await.unwrap();
    }

    async fn file(&self, name: &str) -> String {
        let path = self.config.data_dir.join(name);
        eventually(name, async || fs::read_to_string(&path).ok()).await
    }

    async fn client(&self, token: &str) -> RestClient {
        let target = ControlPlaneTarget {
            addresses: vec![
                format!("https://{}:5682", self.config.address)
                    .parse()
                    .unwrap(),
            ],
            ca: self.file("ca.crt").await,
            token: Some(RedactedString::new(token)),
            warnings: Vec::new(),
            origin: None,
        };
        RestClient::via(&target, &ConnectVia::Direct).unwrap()
    }

    async fn admin(&self) -> RestClient {
        self.client(&self.file("admin-token").await).await
    }

    async fn join(&mut self, name: &str, member: &Self) {
        let request = JoinTokenRequest {
            name: name.to_owned(),
            address: self.config.address,
            valid_for: "1h".to_owned(),
        };
        let admin = member.admin().await;
        let token = eventually("a join token", async || {
            admin.issue_join_token(&request).await.ok()
        })
        .await
        .token;
        fs::write(self.config.raft.join_token_file.as_ref().unwrap(), &token).unwrap();
        let joining = JoiningNode::new(ClusterKind::Zone, &token).unwrap();
        let response = member
            .client(&token)
            .await
            .join(&joining.join_request())
            .await
            .unwrap();
        joining
            .write_node_dir(response, &self.config.node_dir(), &self.config.store_dir())
            .unwrap();
        self.start();
        eventually("the node is a voter", async || {
            let list = admin.members().await.unwrap_or_default();
            list.members
                .iter()
                .any(|node| node.name == name && node.voter)
        })
        .await;
    }

    async fn try_write(&self, name: &str) -> Result<(), ClientError> {
        let secret = format!("{{type: GlobalSecret, name: {name}, data: YQ==}}");
        self.admin()
            .await
            .apply(secret, |_, field| field.to_owned())
            .await
            .map(drop)
    }

    async fn write(&self, name: &str) {
        eventually(name, async || self.try_write(name).await.is_ok()).await;
    }

    async fn wait_for_problem(&self, code: ProblemCode) {
        let admin = self.admin().await;
        eventually(&format!("status has {code:?}"), async || {
            let status = admin.status().await.unwrap_or_default();
            status.problems.iter().any(|problem| problem.code == code)
        })
        .await;
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        if let Some((shutdown, _)) = &self.running {
            shutdown.force();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_keeps_writes_while_it_grows_fails_over_and_loses_quorum() {
    torii_auth::tls::install_provider();
    let dir = tempfile::tempdir().unwrap();
    let [mut first, mut second, mut third] =
        [1_u8, 2, 3].map(|host| TestNode::new(dir.path().join(host.to_string()), host));
    first.start();
    first.write("single").await;
    let refused = first.admin().await.members().await.unwrap_err();
    assert!(refused.summary().contains("--raft"), "{refused}");
    first.stop().await;

    first.config.raft.enabled = true;
    first.start();
    second.join("b", &first).await;
    second.wait_for_problem(ProblemCode::NotFaultTolerant).await;
    third.join("c", &second).await;
    assert_eq!(
        third.file("tunnel.pem").await,
        first.file("tunnel.pem").await
    );
    third.write("forwarded").await;
    assert!(third.client("a.b.c").await.status().await.is_err());

    let admin = third.admin().await;
    eventually("the versions of all nodes", async || {
        admin
            .status()
            .await
            .is_ok_and(|status| status.nodes.iter().all(|node| !node.version.is_empty()))
    })
    .await;
    for leader in ["b", "east"] {
        eventually("the transfer", async || {
            admin.transfer_leadership(leader).await.is_ok()
        })
        .await;
        third.write(leader).await;
    }
    first.stop().await;
    third.write("failover").await;
    third.wait_for_problem(ProblemCode::NodeUnreachable).await;

    second.stop().await;
    third.stop().await;
    third.start();
    third.wait_for_problem(ProblemCode::NoLeader).await;
    let refused = third.try_write("refused").await.unwrap_err();
    assert!(refused.summary().contains("quorum"), "{refused}");
    third.stop().await;

    force_new_cluster(&third.config).await.unwrap();
    third.start();
    third.write("recovered").await;
    let secrets = third
        .admin()
        .await
        .list(&GlobalSecret::DESCRIPTOR, None)
        .await
        .unwrap();
    let is_stored = |name: &str| secrets.iter().any(|secret| secret["name"] == name);
    for name in ["single", "forwarded", "b", "east", "failover"] {
        assert!(is_stored(name), "{name}");
    }
    assert!(!is_stored("refused"));

    // The log begins with members that do not include this leader.
    let mut fourth = TestNode::new(dir.path().join("4"), 4);
    fourth.join("d", &third).await;
    fourth.write("grown").await;
    fourth.stop().await;
    third.stop().await;
}
