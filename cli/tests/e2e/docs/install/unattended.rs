//! Leaves the installation of the VM guide alone while its credentials expire, its hosts reboot, its
//! gateway reloads and its CAs rotate. Writes `target/bench/unattended.json`.
//!
//! | Variable | Default | Meaning |
//! | --- | --- | --- |
//! | `TORII_UNATTENDED_LIFETIME` | 60 | Seconds for which tokens and workload certificates are valid |
//! | `TORII_UNATTENDED_LIFETIMES` | 12 | Lifetimes without the global control plane. The gateway is off for a quarter of them. |
//! | `TORII_UNATTENDED_RELOADS` | 20 | Number of reloads |

use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Mutex;
use std::time::Duration;

use torii_local::{LocalError, wait_until};
use torii_testing::Client;

use super::{SINGLE_NODE_HEADING, SimulatedHosts, VM_GUIDE};
use crate::examples::runner::repository_root;
use crate::{DEADLINE, binary};

const GATEWAY: (Ipv4Addr, u16) = (Ipv4Addr::new(10, 1, 0, 20), 8080);
const GLOBALS: [&str; 3] = ["global-a", "global-b", "global-c"];
const ZONES: [&str; 4] = ["east-cp", "east-b", "east-c", "west-cp"];
/// The hosts that every request passes.
const PROXIES: [&str; 3] = ["east-gateway", "west-ingress", "west-orders"];
const APPLICATION: &str =
    "torii demo-app --address 127.0.0.1:5000 --message 'orders from west' > /dev/null 2>&1 &";

#[derive(Debug, Default)]
struct Traffic {
    /// What the test is doing.
    step: String,
    /// Whether a host of [`PROXIES`] has gone down, and no request has succeeded since its start.
    is_down: bool,
    succeeded: u64,
    failed: Vec<String>,
    refused_during_reload: u64,
}

struct Site {
    hosts: SimulatedHosts,
    traffic: Mutex<Traffic>,
}

fn setting(name: &str, default: u32) -> u32 {
    std::env::var(format!("TORII_UNATTENDED_{name}"))
        .map_or(default, |value| value.parse().unwrap())
}

/// Returns the guide with short lifetimes.
fn scaled_guide(lifetime: u32) -> String {
    let guide = fs::read_to_string(repository_root().join(VM_GUIDE)).unwrap();
    let mut scaled = guide.replace(
        "      type: builtin\n",
        &format!("      type: builtin\n      dpCert: {{rotation: {{expiration: {lifetime}s}}}}\n"),
    );
    assert_ne!(scaled, guide, "the guide has no builtin CA");
    for command in [
        "torii generate zone-token",
        "torii generate dataplane-token",
    ] {
        assert!(scaled.contains(command), "{command}");
        scaled = scaled.replace(command, &format!("{command} --valid-for {lifetime}s"));
    }
    scaled
}

async fn request() -> io::Result<()> {
    let exchange = async {
        Client::connect(SocketAddr::from(GATEWAY))
            .await?
            .get("orders", "/")
            .await
    };
    let response = tokio::time::timeout(Duration::from_secs(10), exchange).await??;
    match (response.status, response.body.trim()) {
        (200, "orders from west") => Ok(()),
        (status, body) => Err(io::Error::other(format!("{status} {body}"))),
    }
}

impl Site {
    /// Sends requests, each on a new connection and without retries.
    async fn send_requests(&self) -> ! {
        loop {
            let was_down = self.traffic.lock().unwrap().is_down;
            // While a host is down, a request can take until its timeout.
            let result = if was_down { Ok(()) } else { request().await };
            {
                let mut traffic = self.traffic.lock().unwrap();
                match result {
                    _ if was_down || traffic.is_down => {}
                    Ok(()) => traffic.succeeded += 1,
                    Err(error) => {
                        let is_refused = error.kind() == ErrorKind::ConnectionRefused;
                        traffic.refused_during_reload +=
                            u64::from(is_refused && traffic.step == "reload");
                        let failure = format!(
                            "{} during {}: {error}",
                            jiff::Timestamp::now(),
                            traffic.step
                        );
                        traffic.failed.push(failure);
                    }
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn begin(&self, step: &str) {
        println!("{:.0} {step}", jiff::Timestamp::now());
        step.clone_into(&mut self.traffic.lock().unwrap().step);
    }

    async fn power(&self, action: &str, hosts: &[&str]) {
        let commands = hosts
            .iter()
            .map(|host| format!("/run/hosts/bin/hosts.sh power_{action} {host}"));
        self.hosts
            .0
            .run(&commands.collect::<Vec<_>>().join(" && "))
            .await;
    }

    /// Reboots the host of a proxy, and waits until requests succeed again.
    async fn reboot_proxy(&self, host: &str) {
        self.traffic.lock().unwrap().is_down = true;
        self.power("off", &[host]).await;
        self.start_proxy(host).await.unwrap();
    }

    /// Powers on the host of a proxy, and waits until requests succeed again.
    async fn start_proxy(&self, host: &str) -> Result<(), LocalError> {
        self.power("on", &[host]).await;
        if host == "west-orders" {
            self.hosts.run(host, APPLICATION).await;
        }
        // Envoy has a pool for each worker, and learns from a request that a connection in it is dead.
        let succeeds = || async {
            for _ in 0..20 {
                request().await.map_err(|error| error.to_string())?;
            }
            Ok(())
        };
        wait_until("requests succeed after the reboot", DEADLINE, succeeds).await?;
        self.traffic.lock().unwrap().is_down = false;
        Ok(())
    }

    /// Keeps the global control plane off for `outage`, and the gateway for a quarter of it. Returns
    /// what does not recover by itself.
    async fn lose_global(&self, outage: Duration) -> Vec<LocalError> {
        let mut manual_steps = Vec::new();
        self.begin("the outage of the global control plane");
        self.power("off", &GLOBALS).await;
        tokio::time::sleep(outage / 2).await;
        self.traffic.lock().unwrap().is_down = true;
        self.power("off", &["east-gateway"]).await;
        tokio::time::sleep(outage / 4).await;
        manual_steps.extend(self.start_proxy("east-gateway").await.err());
        tokio::time::sleep(outage / 4).await;

        self.begin("the return of the global control plane");
        self.power("on", &GLOBALS).await;
        let recovery = wait_until("all zones and proxies are back", DEADLINE, || async {
            let check = "torii status --check 2>&1 && echo exit=0 || true";
            let output = self.hosts.run("workstation", check).await;
            output.contains("exit=0").then_some(()).ok_or(output)
        });
        manual_steps.extend(recovery.await.err());
        if manual_steps.is_empty() {
            self.settle().await;
        }
        manual_steps
    }

    /// Repeats a command on the workstation until it succeeds.
    async fn until(&self, command: &str) {
        self.hosts
            .run("workstation", &format!("until {command}; do sleep 1; done"))
            .await;
    }

    /// Waits until every process is back, and a new write has reached the gateway.
    async fn settle(&self) {
        self.until(
            "torii status --check && ! torii status -o json | grep -E 'NotFaultTolerant|NodeUnreachable'",
        )
        .await;
        let policy = format!(
            "{{type: MeshTimeout, mesh: default, name: change, spec: {{targetRef: {{kind: Mesh}}, \
             to: [{{targetRef: {{kind: Mesh}}, default: {{connectionTimeout: {}ms}}}}]}}}}",
            5000 + self.traffic.lock().unwrap().succeeded
        );
        self.until(&format!(
            "echo '{policy}' | torii apply -f - --wait=5s --require-all-zones"
        ))
        .await;
    }

    async fn rotate_mesh_ca(&self) {
        self.begin("rotation of the mesh CA");
        self.hosts
            .run("workstation", "torii global mesh-ca default --rotate")
            .await;
    }

    async fn endure(&self) {
        self.begin("reload");
        for _ in 0..setting("RELOADS", 20) {
            self.hosts
                .run("east-gateway", "systemctl reload torii-dp@gateway")
                .await;
        }
        self.settle().await;
        self.begin("rotation of the global CA");
        self.hosts
            .run("workstation", "torii global ca --rotate")
            .await;
        for host in GLOBALS.into_iter().chain(ZONES) {
            // An outage may last for a fifth of a certificate's lifetime, which is scaled down. New
            // certificates leave all of it.
            if ZONES.contains(&host) {
                self.rotate_mesh_ca().await;
            }
            self.begin(&format!("reboot of {host}"));
            self.power("off", &[host]).await;
            if host == "east-cp" {
                self.until("torii get meshes --context east").await;
            }
            self.power("on", &[host]).await;
            self.settle().await;
        }
        let control_planes = [GLOBALS.as_slice(), &ZONES].concat();
        for host in PROXIES {
            self.begin(&format!("reboot of {host}"));
            self.reboot_proxy(host).await;
            self.settle().await;
            self.rotate_mesh_ca().await;
            self.begin(&format!("reboot of {host} without control planes"));
            // The agent saves what Envoy has accepted within a second.
            self.hosts.run(host, "until [ -z \"$(find /var/lib/torii -name '*.config' -newermt '2 seconds ago')\" ]; do sleep 0.2; done; sleep 1").await;
            self.power("off", &control_planes).await;
            self.reboot_proxy(host).await;
            self.power("on", &control_planes).await;
            self.settle().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-unattended`"]
async fn site_fails_no_request() {
    let file = binary()
        .ancestors()
        .nth(2)
        .unwrap()
        .join("bench/unattended.json");
    let Some(hosts) = SimulatedHosts::create("unattended::site_fails_no_request").await else {
        println!("{}", fs::read_to_string(file).unwrap());
        return;
    };
    let lifetime = setting("LIFETIME", 60);
    hosts
        .run_text(&scaled_guide(lifetime), |heading| {
            heading != SINGLE_NODE_HEADING
        })
        .await;
    // Tokens are backdated by 5 s, which their successors keep as part of the lifetime.
    let outage = Duration::from_secs(u64::from(lifetime) + 5) * setting("LIFETIMES", 12);
    hosts
        .run_guide("docs/install/zone-nodes.md", |_| true)
        .await;
    hosts
        .run(
            "workstation",
            "curl -sf --retry 60 --retry-all-errors --retry-delay 1 http://10.1.0.20:8080/",
        )
        .await;
    let site = Site {
        hosts,
        traffic: Mutex::default(),
    };
    let run = async {
        site.endure().await;
        site.lose_global(outage).await
    };
    let manual_steps = tokio::select! {
        steps = Box::pin(run) => steps,
        never = site.send_requests() => match never {},
    };
    let traffic = site.traffic.lock().unwrap();
    let results = serde_json::json!({
        "requests": traffic.succeeded,
        "failed_requests": traffic.failed.len(),
        "manual_steps": manual_steps.len(),
        "refused_during_reload": traffic.refused_during_reload,
    });
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, format!("{results:#}")).unwrap();
    assert!(manual_steps.is_empty(), "{manual_steps:#?}");
    assert!(
        traffic.succeeded > 0 && traffic.failed.is_empty(),
        "{traffic:#?}"
    );
}
