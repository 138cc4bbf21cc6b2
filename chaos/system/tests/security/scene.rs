//! A site on small machines: how it does while it is attacked.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use http::Method;
use tempfile::TempDir;
use torii_local::{
    HttpProbe, Playground, PlaygroundError, PlaygroundOptions, Server, route_with_header,
    wait_until,
};

use crate::access::token_of;
use crate::collector::Collector;
use torii_system_tests::attacks::{Attack, Held};
use torii_system_tests::support::DEADLINE;
use torii_system_tests::targets::Targets;
use torii_system_tests::usage::{Usage, forget_peak};
use torii_system_tests::visitor::whole;

const ZONE: &str = "east";
const HOST: &str = "foo.example.com";
/// Number of questions for a process's health during an attack.
const ASKED: usize = 20;
/// Number of times that an operator comes anew to each of two ports.
const ENTRIES: usize = 5;
/// Deadline for health and a change during one before they count as missing.
const PATIENCE: Duration = Duration::from_secs(20);

/// The site, and what it takes to attack it.
pub(crate) struct Scene {
    pub(crate) site: Playground,
    targets: Targets,
    collector: Collector,
    changes: usize,
    _folder: TempDir,
}

/// Effect of an attack. Of two processes the worse.
pub(crate) struct Effect {
    pub(crate) attack: &'static str,
    pub(crate) count: usize,
    /// MiB more than before, at most.
    pub(crate) growth: f64,
    /// MiB at most.
    pub(crate) peak: f64,
    /// Seconds of both processes together.
    cpu: f64,
    /// The slowest answer to a question for health.
    pub(crate) health: Result<Duration, PlaygroundError>,
    /// The longest that an operator needed from a new connection to its first answer.
    pub(crate) entry: Result<Duration, PlaygroundError>,
    /// Write of a change to the gateway's first answer with it.
    pub(crate) change: Result<Duration, PlaygroundError>,
    /// Bytes.
    pub(crate) log: u64,
    pub(crate) held: Held,
}

impl Scene {
    /// A global, a zone and a gateway, each of which may open so many files.
    pub(crate) async fn start(mut options: PlaygroundOptions, files: u32) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let limited = folder.path().join("torii");
        let script = format!(
            "#!/bin/sh\nulimit -n {files}\nexec '{}' \"$@\"\n",
            options.binary.display()
        );
        fs::write(&limited, script).unwrap();
        fs::set_permissions(&limited, fs::Permissions::from_mode(0o755)).unwrap();
        options.binary = limited;
        let site = Playground::start(options.zones(&[ZONE])).await.unwrap();
        let targets = Targets::of(&site);
        let address = SocketAddr::from((targets.stranger(0), 6514));
        let collector = Collector::start(address).await;
        site.apply_and_wait(&logging(address)).await.unwrap();
        Self {
            targets,
            site,
            collector,
            changes: 0,
            _folder: folder,
        }
    }

    /// The processes that are attacked, with their addresses.
    fn victims(&self) -> [(&Server, Ipv4Addr); 2] {
        let layout = self.site.layout();
        let zone = self.site.zone(ZONE).unwrap();
        [
            (self.site.global(0).unwrap(), layout.node_address(0)),
            (&zone.control_plane, layout.zone_address(0)),
        ]
    }

    /// Lets an attack happen. Returns when a change that was made meanwhile has arrived.
    pub(crate) async fn suffer(&mut self, attack: &Attack, count: usize) -> Effect {
        let (before, logged) = (self.usage(true).await, self.logged());
        let mut held = (attack.run)(&self.targets, count).await;
        held.open();
        let entry = self.entry().await;
        let health = self.health().await;
        let change = self.change().await;
        held.coming.abort_all();
        if health.is_err() || change.is_err() {
            // The next attack is to find a site that works.
            held = Held::default();
            wait_until("the site works again", DEADLINE, || async {
                let healthy = self.site.status().await;
                healthy.map(drop).map_err(|error| error.to_string())
            })
            .await
            .unwrap();
        }
        let after = self.usage(false).await;
        let both = before.iter().zip(&after);
        let growth = both.clone().map(|(old, new)| new.peak - old.resident);
        Effect {
            attack: attack.name,
            count,
            growth: growth.fold(0.0, f64::max),
            peak: after.iter().map(|usage| usage.peak).fold(0.0, f64::max),
            cpu: both.map(|(old, new)| new.cpu - old.cpu).sum(),
            health,
            entry,
            change,
            log: self.logged() - logged,
            held,
        }
    }

    async fn usage(&self, anew: bool) -> [Usage; 2] {
        let [node, zone] = self.victims().map(|(server, _)| server.id());
        [node.await.unwrap(), zone.await.unwrap()].map(|id| {
            if anew {
                forget_peak(id);
            }
            Usage::of(id)
        })
    }

    fn logged(&self) -> u64 {
        let logs = self.victims().map(|(server, _)| server.log().to_owned());
        logs.iter()
            .map(|log| fs::metadata(log).unwrap().len())
            .sum()
    }

    /// Whether a line of a log begins like this, or is changed on a terminal.
    pub(crate) fn has_line(&self, mark: &str) -> bool {
        self.victims().iter().any(|(server, _)| {
            let log = fs::read(server.log()).unwrap();
            let log = String::from_utf8_lossy(&log);
            let escaped = format!("\u{1b}[1A{mark}");
            log.contains(&escaped) || log.lines().any(|line| line.starts_with(mark))
        })
    }

    /// An error when a process did not answer.
    async fn health(&self) -> Result<Duration, PlaygroundError> {
        let mut slowest = Duration::ZERO;
        for _ in 0..ASKED {
            for (server, address) in self.victims() {
                let url = format!("http://{address}:5680/healthy");
                let what = format!("{} says that it is healthy", server.name());
                let asked = Instant::now();
                let ask = || self.site.probe().get(&url, None);
                wait_until(&what, PATIENCE, ask).await?;
                slowest = slowest.max(asked.elapsed());
            }
        }
        Ok(slowest)
    }

    /// An error when an operator was not let in.
    async fn entry(&self) -> Result<Duration, PlaygroundError> {
        let layout = self.site.layout();
        let ports = [
            (&self.targets.global, layout.global_context()),
            (&self.targets.zone, layout.zone_context(ZONE)),
        ];
        let mut longest = Duration::ZERO;
        for (port, context) in ports {
            let bearer = format!("Bearer {}", token_of(&context));
            for _ in 0..ENTRIES {
                let asked = Instant::now();
                wait_until("an operator is let in", PATIENCE, || async {
                    let visit = port.enter().await?;
                    let request = visit.request(&Method::GET, "/who-am-i");
                    let request = request.header("authorization", &bearer).body(whole(""));
                    let answer = visit.ask(request.unwrap()).await?;
                    let served = answer.status == 200;
                    served.then_some(()).ok_or_else(|| format!("{answer:?}"))
                })
                .await?;
                longest = longest.max(asked.elapsed());
            }
        }
        Ok(longest)
    }

    /// Waits until the request that showed the last change is in the gateway's access log, which Envoy sends every 10 s.
    pub(crate) async fn logs(&self) -> Result<(), PlaygroundError> {
        let line = format!("GET /{} ", self.changes);
        wait_until("the access log arrives", PATIENCE, || async {
            let logged = self.collector.has(&line);
            logged.then_some(()).ok_or_else(String::new)
        })
        .await
    }

    /// An operator's next change. An error when it did not arrive.
    async fn change(&mut self) -> Result<Duration, PlaygroundError> {
        self.changes += 1;
        let value = self.changes.to_string();
        let started = Instant::now();
        let route = route_with_header("x-change", &value);
        let written = || async {
            let written = self.site.apply(&route).await;
            written.map_err(|error| error.to_string())
        };
        wait_until("an operator is served", PATIENCE, written).await?;
        // On a connection of its own: an older one stays with the listener that it was made to, and its access log.
        let visitor = HttpProbe::new();
        let url = format!("{}/{value}", self.site.layout().gateway_url(0));
        wait_until("a change arrives at the gateway", PATIENCE, || async {
            let answer = visitor.get(&url, Some(HOST)).await?;
            let seen = answer.header("x-change").to_owned();
            (seen == value).then_some(()).ok_or(seen)
        })
        .await?;
        Ok(started.elapsed())
    }
}

/// Lets the gateway send its access log to an address.
fn logging(address: SocketAddr) -> String {
    format!(
        "{{type: Mesh, name: default, logging: {{backends: [{{name: collector, type: tcp, conf: {{address: \"{address}\"}}}}]}}}}\n\
         ---\n\
         {{type: TrafficLog, mesh: default, name: all, sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: \
         [{{match: {{kuma.io/service: '*'}}}}], conf: {{backend: collector}}}}\n"
    )
}

impl Effect {
    pub(crate) const HEAD: &str = "attack                                       count   MiB   CPU s  health ms  entry ms  change ms  log KiB   open";
}

impl std::fmt::Display for Effect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let millis = |time: &Result<Duration, PlaygroundError>| match time {
            Ok(time) => time.as_millis().to_string(),
            Err(_) => "never".to_owned(),
        };
        write!(
            f,
            "{:<42} {:>7} {:>5.0} {:>7.2} {:>10} {:>9} {:>10} {:>8.1}",
            self.attack,
            self.count,
            self.growth,
            self.cpu,
            millis(&self.health),
            millis(&self.entry),
            millis(&self.change),
            self.log as f64 / 1024.0,
        )
    }
}
