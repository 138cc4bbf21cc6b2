//! Upgrades from the `torii` binary in `TORII_UPGRADE_FROM`, as `docs/install/upgrade.md` describes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::RwLock;
use tokio::time::sleep;

use torii_client::RestClient;
use torii_local::{HttpProbe, LocalDeployment, Server, route_with_header, wait_until};
use torii_resource::Kind as _;
use torii_resource::kinds::Timeout;

use super::assert_contains;
use crate::{DEADLINE, binary, with_envoy, without_envoy};

const HOST: Option<&str> = Some("foo.example.com");

fn earlier_binary() -> PathBuf {
    let path = std::env::var_os("TORII_UPGRADE_FROM");
    path.expect("TORII_UPGRADE_FROM must be an earlier binary")
        .into()
}

/// A policy that affects no proxy and that every zone receives.
fn marker(number: usize) -> String {
    format!(
        "type: Timeout
mesh: default
name: write-{number}
sources: [match: {{ kuma.io/service: unused }}]
destinations: [match: {{ kuma.io/service: unused-{number} }}]
conf: {{ connectTimeout: 5s }}
"
    )
}

/// Waits until the control plane has the first `count` markers.
async fn wait_for_markers(client: &RestClient, count: usize) {
    wait_until("every acknowledged write is stored", DEADLINE, || async {
        let items = client
            .list(&Timeout::DESCRIPTOR, Some("default"))
            .await
            .map_err(|error| error.to_string())?;
        let names: BTreeSet<_> = items.iter().map(|item| item["name"].as_str()).collect();
        let mut expected = (0..count).map(|number| format!("write-{number}"));
        let missing = expected.find(|name| !names.contains(&Some(name.as_str())));
        missing.map_or(Ok(()), |name| Err(format!("{name} is missing")))
    })
    .await
    .unwrap();
}

struct GatewayReplica<'a> {
    zone: &'a str,
    url: String,
    agent: &'a Server,
}

/// A deployment under continuous writes and requests, none of which may fail.
struct LoadedDeployment<'a> {
    local: &'a LocalDeployment,
    gateways: Vec<GatewayReplica<'a>>,
    /// The load balancer's targets: an index into `gateways`, and its persistent connections.
    targets: RwLock<BTreeMap<usize, HttpProbe>>,
    writes: AtomicUsize,
    requests: AtomicUsize,
}

impl LoadedDeployment<'_> {
    /// Creates markers and changes the route. Never returns.
    async fn write(&self) {
        let client = self.local.client().unwrap();
        for number in 0..usize::MAX {
            let route = route_with_header("x-write", &number.to_string());
            let documents = format!("{}---\n{route}", marker(number));
            let written = client.apply(documents, |_, field| field.to_owned()).await;
            written.unwrap_or_else(|error| panic!("write {number} failed: {error}"));
            self.writes.store(number + 1, Ordering::Relaxed);
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Sends requests to all targets, without retries. Never returns.
    async fn request(&self) {
        let mut newest = vec![0; self.gateways.len()];
        loop {
            for (index, probe) in self.targets.read().await.iter() {
                let gateway = &self.gateways[*index];
                let response = probe.get(&gateway.url, HOST).await.unwrap();
                let answer = (response.status.as_u16(), response.body.as_str());
                assert_eq!(answer, (200, gateway.zone), "{}", gateway.url);
                let write: usize = response.header("x-write").parse().unwrap_or(0);
                assert!(write >= newest[*index], "{} went back", gateway.url);
                newest[*index] = write;
                self.requests.fetch_add(1, Ordering::Relaxed);
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until a gateway serves a write that had not been acknowledged before this call.
    async fn wait_for_new_write(&self, gateway: &GatewayReplica<'_>) {
        let next = self.writes.load(Ordering::Relaxed);
        let probe = HttpProbe::new();
        let condition = format!("{} serves write {next}", gateway.agent.name());
        wait_until(&condition, DEADLINE, || async {
            let response = probe.get(&gateway.url, HOST).await?;
            let write = response.header("x-write").parse::<usize>().ok();
            let is_served = response.status.is_success() && write >= Some(next);
            is_served
                .then_some(())
                .ok_or_else(|| format!("{response:?}"))
        })
        .await
        .unwrap();
    }

    /// Checks that the current mix of versions propagates writes, has lost none, and answers both
    /// CLIs.
    async fn verify(&self) {
        for gateway in &self.gateways {
            self.wait_for_new_write(gateway).await;
        }
        let writes = self.writes.load(Ordering::Relaxed);
        wait_for_markers(&self.local.client().unwrap(), writes).await;
        for zone in &self.local.layout().zones {
            wait_for_markers(&self.local.zone_client(zone).unwrap(), writes).await;
        }
        for cli in [earlier_binary(), binary()] {
            let mut status = tokio::process::Command::new(cli);
            status.env("TORII_CONFIG", self.local.layout().global_context());
            let output = status.arg("status").output().await.unwrap();
            assert!(output.status.success(), "{output:?}");
        }
        self.local.check().await.unwrap();
    }

    async fn replace_nodes(&self, binary: &Path) {
        for (index, node) in self.local.globals().iter().enumerate() {
            node.set_binary(binary);
            node.restart().await.unwrap();
            self.local.wait_global_ready(index).await.unwrap();
            self.verify().await;
        }
    }

    async fn replace_zones(&self, binary: &Path) {
        for zone in self.local.zones() {
            let zone = &zone.control_plane;
            zone.set_binary(binary);
            zone.restart().await.unwrap();
            self.local.wait_zone_ready(zone.name()).await.unwrap();
            self.verify().await;
        }
    }

    /// Takes each gateway out of the load balancer while it restarts.
    async fn replace_agents(&self, binary: &Path) {
        for (index, gateway) in self.gateways.iter().enumerate() {
            self.targets.write().await.remove(&index);
            gateway.agent.set_binary(binary);
            gateway.agent.restart().await.unwrap();
            self.add_target(index).await;
        }
        self.verify().await;
    }

    async fn add_target(&self, index: usize) {
        self.wait_for_new_write(&self.gateways[index]).await;
        self.targets.write().await.insert(index, HttpProbe::new());
    }

    async fn upgrade_and_roll_back(&self, old: &Path, new: &Path) {
        for index in 0..self.gateways.len() {
            self.add_target(index).await;
        }
        println!("upgrading");
        self.replace_nodes(new).await;
        self.replace_zones(new).await;
        self.replace_agents(new).await;
        println!("rolling back");
        self.replace_agents(old).await;
        self.replace_zones(old).await;
        self.replace_nodes(old).await;
        // Helm and the Debian package replace components together, so this skew must work too.
        println!("upgrading in reverse order");
        self.replace_agents(new).await;
        self.replace_zones(new).await;
        self.replace_nodes(new).await;
        let finalize = self.local.torii(&["global", "finalize-upgrade"], "");
        print!("{}", finalize.await.unwrap());
        self.verify().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-upgrade`"]
async fn upgrade_and_rollback_lose_no_write_and_fail_no_request() {
    let old = earlier_binary();
    let new = binary();
    let mut options = with_envoy();
    options.binary.clone_from(&old);
    let mut local = LocalDeployment::start(options).await.unwrap();
    let layout = local.layout().clone();
    let mut second_agents = Vec::new();
    for (zone, host) in layout.zones.iter().zip(31..) {
        let address = Ipv4Addr::new(127, 0, layout.net, host);
        let name = format!("gateway-{zone}-2");
        let document = torii_local::gateway_dataplane(&name, address);
        let agent = local.proxy(zone, &name, &document).await.unwrap();
        second_agents.push((agent, format!("http://{address}:8080")));
    }
    local.set_binary(&new);
    let mut gateways = Vec::new();
    for (index, (zone, (agent, url))) in layout.zones.iter().zip(&second_agents).enumerate() {
        let first = (local.gateway(zone).unwrap(), layout.gateway_url(index));
        for (agent, url) in [first, (agent, url.clone())] {
            gateways.push(GatewayReplica { zone, url, agent });
        }
    }
    let deployment = LoadedDeployment {
        local: &local,
        gateways,
        targets: RwLock::default(),
        writes: AtomicUsize::new(0),
        requests: AtomicUsize::new(0),
    };
    tokio::select! {
        () = Box::pin(deployment.upgrade_and_roll_back(&old, &new)) => {}
        () = deployment.write() => {}
        () = deployment.request() => {}
    }
    let writes = deployment.writes;
    let requests = deployment.requests;
    println!("{writes:?} writes and {requests:?} requests, none lost or failed");
    for node in local.globals() {
        let data = layout.data_dir(node.name());
        assert!(!data.join("store.damaged-1").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-upgrade`"]
async fn backup_of_earlier_binary_restores_into_new_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name| dir.path().join(name).display().to_string();
    let (backup, keys) = (path("global.backup"), path("backup.keys"));
    let mut options = without_envoy().nodes(1).zones(&[]);
    let new = LocalDeployment::start(options.clone()).await.unwrap();
    options.binary = earlier_binary();
    let old = LocalDeployment::start(options).await.unwrap();
    let markers: Vec<String> = (0..100).map(marker).collect();
    old.apply(&markers.join("---\n")).await.unwrap();
    let save = ["global", "snapshot", "save", &backup, "--key-file", &keys];
    old.torii(&save, "").await.unwrap();

    let restore = [
        "global",
        "snapshot",
        "restore",
        &backup,
        "--key-file",
        &keys,
        "--yes",
    ];
    assert_contains(&new.torii(&restore, "").await.unwrap(), "restored");
    wait_for_markers(&new.client().unwrap(), markers.len()).await;
}
