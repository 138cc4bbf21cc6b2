//! A deployment with a low file descriptor limit, and measurements of its behavior under attack.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use http::Method;
use tempfile::TempDir;
use torii_local::{
    HttpProbe, LocalDeployment, LocalError, LocalOptions, Server, route_with_header, wait_until,
};

use crate::access::context_token;
use crate::collector::Collector;
use torii_system_tests::attacks::{Attack, HeldConnections};
use torii_system_tests::raw_client::full_body;
use torii_system_tests::support::DEADLINE;
use torii_system_tests::targets::Targets;
use torii_system_tests::usage::{Usage, reset_peak};

const ZONE: &str = "east";
const HOST: &str = "foo.example.com";
/// Number of health checks per process during an attack.
const HEALTH_CHECKS: usize = 20;
/// Number of new operator connections to each of the two REST ports.
const OPERATOR_CONNECTIONS: usize = 5;
/// Timeout for a health check, an operator request or a change during an attack.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The deployment under attack.
pub(crate) struct Fixture {
    pub(crate) deployment: LocalDeployment,
    targets: Targets,
    collector: Collector,
    changes: usize,
    _dir: TempDir,
}

/// Impact of an attack. Memory values are for the worse of the two processes.
pub(crate) struct Impact {
    pub(crate) attack: &'static str,
    pub(crate) count: usize,
    /// Peak memory growth during the attack, in MiB.
    pub(crate) growth_mib: f64,
    /// Peak resident memory, in MiB.
    pub(crate) peak_mib: f64,
    /// CPU time of both processes together, in seconds.
    cpu_seconds: f64,
    /// Latency of the slowest health check.
    pub(crate) health_latency: Result<Duration, LocalError>,
    /// Longest time from an operator's new connection to its first response.
    pub(crate) operator_latency: Result<Duration, LocalError>,
    /// Time from writing a change until the gateway serves it.
    pub(crate) change_latency: Result<Duration, LocalError>,
    /// Log output, in bytes.
    pub(crate) log_bytes: u64,
    pub(crate) held: HeldConnections,
}

impl Fixture {
    /// Starts a global control plane, a zone and a gateway, each limited to `max_open_files` open
    /// files.
    pub(crate) async fn start(mut options: LocalOptions, max_open_files: u32) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let limited = dir.path().join("torii");
        let script = format!(
            "#!/bin/sh\nulimit -n {max_open_files}\nexec '{}' \"$@\"\n",
            options.binary.display()
        );
        fs::write(&limited, script).unwrap();
        fs::set_permissions(&limited, fs::Permissions::from_mode(0o755)).unwrap();
        options.binary = limited;
        let deployment = LocalDeployment::start(options.zones(&[ZONE]))
            .await
            .unwrap();
        let targets = Targets::new(&deployment);
        let address = SocketAddr::from((targets.attacker_address(0), 6514));
        let collector = Collector::start(address).await;
        deployment
            .apply_and_wait(&access_log_resources(address))
            .await
            .unwrap();
        Self {
            targets,
            deployment,
            collector,
            changes: 0,
            _dir: dir,
        }
    }

    /// Returns the attacked processes with their addresses.
    fn attacked_servers(&self) -> [(&Server, Ipv4Addr); 2] {
        let layout = self.deployment.layout();
        let zone = self.deployment.zone(ZONE).unwrap();
        [
            (self.deployment.global(0).unwrap(), layout.node_address(0)),
            (&zone.control_plane, layout.zone_address(0)),
        ]
    }

    /// Runs an attack and measures its impact. Returns once a change made during the attack has
    /// reached the gateway.
    pub(crate) async fn run_attack(&mut self, attack: &Attack, count: usize) -> Impact {
        let before = self.usage(true).await;
        let log_before = self.log_bytes();
        let mut held = (attack.run)(&self.targets, count).await;
        held.count_open();
        let operator_latency = self.measure_operator_latency().await;
        let health_latency = self.measure_health().await;
        let change_latency = self.measure_change().await;
        held.reconnecting.abort_all();
        if health_latency.is_err() || change_latency.is_err() {
            // Release the connections, so that the next attack starts with a working deployment.
            held = HeldConnections::default();
            wait_until("the deployment recovers", DEADLINE, || async {
                let healthy = self.deployment.status().await;
                healthy.map(drop).map_err(|error| error.to_string())
            })
            .await
            .unwrap();
        }
        let after = self.usage(false).await;
        let pairs = before.iter().zip(&after);
        let growth = pairs.clone().map(|(old, new)| new.peak - old.resident);
        Impact {
            attack: attack.name,
            count,
            growth_mib: growth.fold(0.0, f64::max),
            peak_mib: after.iter().map(|usage| usage.peak).fold(0.0, f64::max),
            cpu_seconds: pairs.map(|(old, new)| new.cpu - old.cpu).sum(),
            health_latency,
            operator_latency,
            change_latency,
            log_bytes: self.log_bytes() - log_before,
            held,
        }
    }

    async fn usage(&self, reset: bool) -> [Usage; 2] {
        let [node, zone] = self.attacked_servers().map(|(server, _)| server.id());
        [node.await.unwrap(), zone.await.unwrap()].map(|id| {
            if reset {
                reset_peak(id);
            }
            Usage::for_pid(id)
        })
    }

    fn log_bytes(&self) -> u64 {
        let logs = self
            .attacked_servers()
            .map(|(server, _)| server.log().to_owned());
        logs.iter()
            .map(|log| fs::metadata(log).unwrap().len())
            .sum()
    }

    /// Returns whether a log line starts with `prefix`, or would appear to on a terminal because of
    /// an escape sequence.
    pub(crate) fn has_log_line(&self, prefix: &str) -> bool {
        self.attacked_servers().iter().any(|(server, _)| {
            let log = fs::read(server.log()).unwrap();
            let log = String::from_utf8_lossy(&log);
            let escaped = format!("\u{1b}[1A{prefix}");
            log.contains(&escaped) || log.lines().any(|line| line.starts_with(prefix))
        })
    }

    /// Returns the latency of the slowest health check, or an error if a process did not respond.
    async fn measure_health(&self) -> Result<Duration, LocalError> {
        let mut slowest = Duration::ZERO;
        for _ in 0..HEALTH_CHECKS {
            for (server, address) in self.attacked_servers() {
                let url = format!("http://{address}:5680/healthy");
                let description = format!("{} reports healthy", server.name());
                let started = Instant::now();
                let check = || self.deployment.probe().get(&url, None);
                wait_until(&description, TIMEOUT, check).await?;
                slowest = slowest.max(started.elapsed());
            }
        }
        Ok(slowest)
    }

    /// Returns the longest time to serve an operator's new connection, or an error if one was not
    /// served.
    async fn measure_operator_latency(&self) -> Result<Duration, LocalError> {
        let layout = self.deployment.layout();
        let ports = [
            (&self.targets.global_api, layout.global_context()),
            (&self.targets.zone_api, layout.zone_context(ZONE)),
        ];
        let mut longest = Duration::ZERO;
        for (port, context) in ports {
            let bearer = format!("Bearer {}", context_token(&context));
            for _ in 0..OPERATOR_CONNECTIONS {
                let started = Instant::now();
                wait_until("an operator's request is served", TIMEOUT, || async {
                    let connection = port.connect().await?;
                    let request = connection.request(&Method::GET, "/who-am-i");
                    let request = request.header("authorization", &bearer).body(full_body(""));
                    let response = connection.round_trip(request.unwrap()).await?;
                    let served = response.status == 200;
                    served.then_some(()).ok_or_else(|| format!("{response:?}"))
                })
                .await?;
                longest = longest.max(started.elapsed());
            }
        }
        Ok(longest)
    }

    /// Waits until the request that observed the last change appears in the gateway's access log.
    /// Envoy flushes the log every 10 s.
    pub(crate) async fn wait_for_access_log(&self) -> Result<(), LocalError> {
        let line = format!("GET /{} ", self.changes);
        wait_until("the access log arrives", TIMEOUT, || async {
            let logged = self.collector.contains(&line);
            logged.then_some(()).ok_or_else(String::new)
        })
        .await
    }

    /// Applies a route change and returns its propagation time, or an error if it did not reach the
    /// gateway.
    async fn measure_change(&mut self) -> Result<Duration, LocalError> {
        self.changes += 1;
        let value = self.changes.to_string();
        let started = Instant::now();
        let route = route_with_header("x-change", &value);
        let written = || async {
            let written = self.deployment.apply(&route).await;
            written.map_err(|error| error.to_string())
        };
        wait_until("an operator's write succeeds", TIMEOUT, written).await?;
        // Use a new connection, because an existing one stays on the old listener and its access
        // log.
        let client = HttpProbe::new();
        let url = format!("{}/{value}", self.deployment.layout().gateway_url(0));
        wait_until("the change reaches the gateway", TIMEOUT, || async {
            let response = client.get(&url, Some(HOST)).await?;
            let actual = response.header("x-change").to_owned();
            (actual == value).then_some(()).ok_or(actual)
        })
        .await?;
        Ok(started.elapsed())
    }
}

/// Returns resources that send the gateway's access log to `address`.
fn access_log_resources(address: SocketAddr) -> String {
    format!(
        "{{type: Mesh, name: default, logging: {{backends: [{{name: collector, type: tcp, conf: {{address: \"{address}\"}}}}]}}}}\n\
         ---\n\
         {{type: TrafficLog, mesh: default, name: all, sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: \
         [{{match: {{kuma.io/service: '*'}}}}], conf: {{backend: collector}}}}\n"
    )
}

impl Impact {
    pub(crate) const HEADER: &str = "attack                                       count   MiB   CPU s  health ms  admin ms  change ms  log KiB   open";
}

impl std::fmt::Display for Impact {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let millis = |time: &Result<Duration, LocalError>| match time {
            Ok(time) => time.as_millis().to_string(),
            Err(_) => "never".to_owned(),
        };
        write!(
            f,
            "{:<42} {:>7} {:>5.0} {:>7.2} {:>10} {:>9} {:>10} {:>8.1}",
            self.attack,
            self.count,
            self.growth_mib,
            self.cpu_seconds,
            millis(&self.health_latency),
            millis(&self.operator_latency),
            millis(&self.change_latency),
            self.log_bytes as f64 / 1024.0,
        )
    }
}
