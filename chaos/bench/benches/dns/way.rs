//! The way of a name: written in the zone west, asked for in the zone east.

mod changes;

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use torii_local::{HttpProbe, Playground, PlaygroundOptions, Server, StartupObserver};

use crate::number;
use torii_bench::figures::{Figures, at, millis};

use changes::last_service;

/// The word by which this program knows that it is in a network of its own.
pub(crate) const INSIDE: &str = "--inside";
/// A way out, without which the kernel refuses connections before it asks its rules; and the rules: virtual addresses lead to the
/// proxy.
const NETWORK: &str = "set -e
ip link set lo up
ip link add out type veth peer name far
ip address add 10.77.0.1/24 dev out
ip link set out up
ip link set far up
ip route add default via 10.77.0.2
nft 'table inet bench { chain out { type nat hook output priority -105; ip daddr 240.0.0.0/4 meta l4proto tcp redirect to :15001; }; }'
exec \"$0\" --inside
";
/// Mesh of the names: services of other zones are asked with mTLS. The gateways' mesh has none, or they could not ask applications
/// without a proxy.
const MTLS: &str =
    "type: Mesh\nname: names\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}\n";
/// A change that is not seen for this long is lost.
const LOST: Duration = Duration::from_secs(60);
/// Between two looks.
const LOOK: Duration = Duration::from_millis(1);
const CHANGES: usize = 100;
/// Turns of requests with and without a control plane.
const ROUNDS: usize = 5;

/// Runs this part again in a network of its own.
pub(crate) fn in_a_network() -> Result<(), Box<dyn Error>> {
    let program = std::env::current_exe()?;
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", NETWORK]).arg(program);
    if command.status().is_ok_and(|ended| ended.success()) {
        return Ok(());
    }
    Err("it needs root, nftables and iproute2 for a network of its own; TORII_BENCH_ONLY=scale does without".into())
}

pub(crate) fn run(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let stage = Stage::start().await?;
        let measured = stage.measure(figures).await;
        stage.site.stop().await;
        measured
    })
}

/// Two zones with their gateways, an application with a proxy in east, and a service with an ingress in west.
struct Stage {
    site: Playground,
    shelf: Server,
    ingress: Server,
    client: Running,
    west: Ipv4Addr,
}

/// A process that ends when this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Stage {
    async fn start() -> Result<Self, Box<dyn Error>> {
        let binary = torii_testing::torii_binary();
        let named = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
        let envoy = torii_agent::find_envoy(named.as_deref())?;
        let options = PlaygroundOptions::new(&binary)
            .envoy(&envoy)
            .nodes(1)
            .watcher(StartupObserver::new(|step| eprintln!("{step}")));
        let site = Playground::start(options).await?;
        site.apply_and_wait(MTLS).await?;
        let [east, west] = [0, 1].map(|zone| site.layout().zone_address(zone));
        let ingress = format!(
            "type: ZoneIngress\nname: way-in\nnetworking: {{address: {west}, port: 10001, advertisedAddress: {west}, advertisedPort: 10001}}\n"
        );
        let ingress = site.proxy("west", "way-in", &ingress).await?;
        let shelf = site.proxy("west", "shelf", &shelf(west, 0, None)).await?;
        // Its own token is good for the first name alone.
        let services = 0..=last_service(number("TORII_BENCH_CHANGES", CHANGES));
        let services = services.map(|n| format!("shelf-{n}"));
        let services: Vec<String> = services.collect();
        let claims =
            json!({ "mesh": "names", "tags": { "kuma.io/service": services }, "validFor": "1h" });
        let token = site.client()?.token("dataplane", &claims).await?;
        std::fs::write(site.layout().file("shelf.token"), token)?;
        // Its listener is another one after each change, with a new certificate for all that still drain: there is one proxy here for
        // a hundred services.
        shelf.set_flag("--drain-time", "1s");
        shelf.restart().await?;
        let client = client(&site, &envoy, &binary, east).await?;
        Ok(Self {
            site,
            shelf,
            ingress,
            client,
            west,
        })
    }

    async fn measure(&self, figures: &mut Figures) -> Result<(), Box<dyn Error>> {
        let changes = number("TORII_BENCH_CHANGES", CHANGES);
        // The start of the proxies is not measured.
        answered(0).await?;
        self.changes(changes, figures).await?;
        self.cross_zone(last_service(changes), figures).await
    }

    /// Processes of `torii dp run` on the way of a name.
    async fn proxies(&self) -> Vec<u32> {
        let client = Some(self.client.0.id());
        let proxies = [self.shelf.id().await, self.ingress.id().await, client];
        proxies.into_iter().flatten().collect()
    }

    /// Requests from zone to zone: with everything that runs, and with Envoys alone, which have the same configuration. All that is
    /// Torii's stands still meanwhile.
    async fn cross_zone(&self, name: usize, figures: &mut Figures) -> Result<(), Box<dyn Error>> {
        let requests = number("TORII_BENCH_REQUESTS", 4_000);
        let address = resolve(name).ok_or("the last name is not known any more")?;
        let url = format!("http://{address}/");
        let probe = HttpProbe::new();
        let mut ratios = Vec::new();
        for round in 0..ROUNDS {
            let mut medians = [0.0; 2];
            // Whoever is first has a colder machine.
            for bare in [round % 2 == 0, round % 2 != 0] {
                self.stand_still(bare).await?;
                let measured = median(&probe, &url, requests).await;
                self.stand_still(false).await?;
                medians[usize::from(bare)] = measured?;
            }
            let [whole, bare] = medians;
            println!("round {round}: {whole:.3} ms with planes, {bare:.3} ms without");
            ratios.push(whole / bare);
        }
        ratios.sort_by(f64::total_cmp);
        figures.add("cross_zone_p50_ratio", at(&ratios, 0.5));
        Ok(())
    }

    async fn stand_still(&self, still: bool) -> Result<(), Box<dyn Error>> {
        self.site.global(0)?.freeze(still).await;
        for zone in self.site.zones() {
            zone.control_plane.freeze(still).await;
        }
        for id in self.proxies().await {
            stand_still(id, still)?;
        }
        Ok(())
    }
}

/// Stops a `torii dp run`, or lets it go on. Only the process itself: its Envoy serves meanwhile.
fn stand_still(proxy: u32, still: bool) -> Result<(), Box<dyn Error>> {
    let proxy = Pid::from_raw(proxy.try_into()?).ok_or("no process has the number 0")?;
    let signal = if still { Signal::STOP } else { Signal::CONT };
    Ok(kill_process(proxy, signal)?)
}

/// Milliseconds of a request, one after the other.
async fn median(probe: &HttpProbe, url: &str, requests: usize) -> Result<f64, Box<dyn Error>> {
    let mut times = Vec::with_capacity(requests);
    for _ in 0..requests {
        let started = Instant::now();
        let answer = probe.get(url, None).await?;
        times.push(millis(started.elapsed()));
        if answer.status != 200 {
            return Err(format!("an answer {} between zones", answer.status).into());
        }
    }
    times.sort_by(f64::total_cmp);
    Ok(at(&times, 0.5))
}

/// The proxy in west, beside the site's application, with one service or two; each is known by its number.
fn shelf(address: Ipv4Addr, first: usize, second: Option<usize>) -> String {
    let inbound = |port: usize, service: usize| {
        format!(
            "  - {{port: {port}, servicePort: 5000, serviceAddress: {address}, \
             tags: {{kuma.io/service: shelf-{service}, kuma.io/protocol: http}}}}\n"
        )
    };
    let first = inbound(5_201, first);
    let second = second.map_or_else(String::new, |service| inbound(20_000 + service, service));
    format!(
        "type: Dataplane\nmesh: names\nname: shelf\nnetworking:\n  address: {address}\n  inbound:\n{first}{second}"
    )
}

/// The proxy in east beside an application, whose questions it answers.
async fn client(
    site: &Playground,
    envoy: &std::path::Path,
    binary: &std::path::Path,
    address: Ipv4Addr,
) -> Result<Running, Box<dyn Error>> {
    let document = format!(
        "type: Dataplane\nmesh: names\nname: client\nnetworking:\n  address: {address}\n  gateway: {{type: DELEGATED, tags: \
         {{kuma.io/service: client}}}}\n  transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}\n"
    );
    let asked = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = site.torii(&asked, &document).await?;
    let layout = site.layout();
    let [file, token_file] = ["client.yaml", "client.token"].map(|name| layout.file(name));
    std::fs::write(&file, document)?;
    std::fs::write(&token_file, token)?;
    let log = std::fs::File::create(layout.log("client"))?;
    let child = Command::new(binary)
        // Nobody else is asked for a name that is not known yet: that would take seconds.
        .args([
            "dp",
            "run",
            "--concurrency",
            "1",
            "--dns-own-suffix",
            "mesh",
        ])
        .arg("--cp-address")
        .arg(format!("https://{address}:5678"))
        .arg("--ca-cert-file")
        .arg(layout.zone_ca("east"))
        .arg("--dataplane-file")
        .arg(file)
        .arg("--dataplane-token-file")
        .arg(token_file)
        .arg("--envoy")
        .arg(envoy)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()?;
    Ok(Running(child))
}

/// Waits until an application that asks for the service of a change is answered.
async fn answered(change: usize) -> Result<(), Box<dyn Error>> {
    let what = format!("shelf-{change}.mesh is answered");
    let ask = || async {
        let address = resolve(change).ok_or("its name is not known")?;
        // Another connection each time: an old one may lead to where the name led before.
        let answer = HttpProbe::new()
            .get(&format!("http://{address}/"), None)
            .await?;
        let good = answer.status == 200;
        good.then_some(()).ok_or(answer.body)
    };
    let started = Instant::now();
    loop {
        match ask().await {
            Ok(()) => return Ok(()),
            Err(reason) if started.elapsed() > LOST => {
                return Err(format!("{what}: {reason}").into());
            }
            Err(_) => tokio::time::sleep(LOOK).await,
        }
    }
}

/// Asks the proxy for an address, as the machine's resolver does; none when it has none.
fn resolve(change: usize) -> Option<Ipv4Addr> {
    let socket = UdpSocket::bind("127.0.0.1:0").ok()?;
    socket
        .connect(SocketAddr::from((Ipv4Addr::LOCALHOST, 15053)))
        .ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(3))).ok()?;
    let mut question = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in format!("shelf-{change}.mesh").split('.') {
        question.extend(u8::try_from(label.len()));
        question.extend(label.bytes());
    }
    question.extend([0, 0, 1, 0, 1]);
    socket.send(&question).ok()?;
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer).ok()?;
    // One answer, whose last four bytes are the address.
    let found = answer.get(..length)?;
    (found.get(6..8)? == [0, 1]).then_some(())?;
    let last: [u8; 4] = found.get(length - 4..)?.try_into().ok()?;
    Some(Ipv4Addr::from(last))
}
