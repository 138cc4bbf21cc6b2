//! Measures hostname propagation: a service is created in zone west and requested from zone east.

mod changes;

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use torii_api_types::tokens::DataplaneTokenRequest;
use torii_local::{HttpProbe, LocalDeployment, LocalOptions, Server, StartupObserver};

use crate::env_number;
use torii_bench::results::{Results, millis, quantile};

use changes::last_service;

/// Argument that marks the process as already running in its own network namespace.
pub(crate) const IN_NAMESPACE_FLAG: &str = "--inside";
/// Sets up the namespace and re-executes the benchmark. The nftables rule redirects VIPs to the
/// proxy. The default route is required because the kernel otherwise fails a connection before it
/// evaluates the rule.
const NAMESPACE_SETUP: &str = "set -e
ip link set lo up
ip link add out type veth peer name far
ip address add 10.77.0.1/24 dev out
ip link set out up
ip link set far up
ip route add default via 10.77.0.2
nft 'table inet bench { chain out { type nat hook output priority -105; ip daddr 240.0.0.0/4 meta l4proto tcp redirect to :15001; }; }'
exec \"$0\" --inside
";
/// Mesh of the measured services. Cross-zone traffic requires mTLS. The gateways use a separate
/// mesh without mTLS, because their backends have no sidecar.
const MTLS_MESH: &str =
    "type: Mesh\nname: names\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}\n";
/// Maximum time for a change to take effect.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const CHANGES: usize = 100;
/// Number of rounds of requests with and without control planes.
const ROUNDS: usize = 5;

/// Re-executes this part of the benchmark in a new network namespace.
pub(crate) fn run_in_namespace() -> Result<(), Box<dyn Error>> {
    let executable = std::env::current_exe()?;
    let mut command = Command::new("unshare");
    command
        .args(["--net", "sh", "-c", NAMESPACE_SETUP])
        .arg(executable);
    if command.status().is_ok_and(|status| status.success()) {
        return Ok(());
    }
    Err("failed to run in a network namespace, which requires root, nftables and iproute2. Set TORII_BENCH_ONLY=scale to skip this part".into())
}

pub(crate) fn run(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let fixture = Fixture::start().await?;
        let measured = fixture.measure(results).await;
        fixture.deployment.stop().await;
        measured
    })
}

/// Two zones with gateways, a client sidecar in east, and a service and zone ingress in west.
struct Fixture {
    deployment: LocalDeployment,
    shelf: Server,
    ingress: Server,
    client: ChildGuard,
    west_address: Ipv4Addr,
}

/// A child process that is killed on drop.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Fixture {
    async fn start() -> Result<Self, Box<dyn Error>> {
        let binary = torii_testing::torii_binary();
        let envoy_override = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
        let envoy = torii_agent::find_envoy(envoy_override.as_deref())?;
        let options = LocalOptions::new(&binary)
            .mesh_gateway()
            .envoy(&envoy)
            .nodes(1)
            .observer(StartupObserver::new(|step| eprintln!("{step}")));
        let deployment = LocalDeployment::start(options).await?;
        deployment.apply_and_wait(MTLS_MESH).await?;
        let [east, west_address] = [0, 1].map(|zone| deployment.layout().zone_address(zone));
        let ingress = format!(
            "type: ZoneIngress\nname: ingress\nnetworking: {{address: {west_address}, port: 10001, advertisedAddress: {west_address}, advertisedPort: 10001}}\n"
        );
        let ingress = deployment.proxy("west", "ingress", &ingress).await?;
        let shelf = deployment
            .proxy("west", "shelf", &shelf_dataplane(west_address, 0, None))
            .await?;
        // The proxy's initial token is valid only for the first service name.
        let services = 0..=last_service(env_number("TORII_BENCH_CHANGES", CHANGES));
        let services: Vec<String> = services.map(|n| format!("shelf-{n}")).collect();
        let claims = DataplaneTokenRequest {
            mesh: "names".to_owned(),
            tags: Some([("kuma.io/service".to_owned(), services)].into()),
            valid_for: "1h".to_owned(),
            ..DataplaneTokenRequest::default()
        };
        let token = deployment.client()?.issue_dataplane_token(&claims).await?;
        std::fs::write(deployment.layout().file("shelf.token"), token)?;
        // Each change replaces this proxy's listener, and every listener that is still draining
        // receives the new certificate. Keep the drain time short, because one proxy stands in for
        // a hundred services here.
        shelf.set_flag("--drain-time", "1s");
        shelf.restart().await?;
        let client = start_client(&deployment, &envoy, &binary, east).await?;
        Ok(Self {
            deployment,
            shelf,
            ingress,
            client,
            west_address,
        })
    }

    async fn measure(&self, results: &mut Results) -> Result<(), Box<dyn Error>> {
        let changes = env_number("TORII_BENCH_CHANGES", CHANGES);
        // Exclude proxy startup from the measurement.
        wait_for_response(0).await?;
        self.measure_changes(changes, results).await?;
        self.measure_cross_zone(last_service(changes), results)
            .await
    }

    /// Returns the PIDs of the `torii dp run` processes on the request path.
    async fn proxy_pids(&self) -> Vec<u32> {
        let client = Some(self.client.0.id());
        let proxies = [self.shelf.id().await, self.ingress.id().await, client];
        proxies.into_iter().flatten().collect()
    }

    /// Compares cross-zone request latency with all processes running and with only the Envoys
    /// running. In the second case all Torii processes are paused and the Envoys keep their
    /// configuration.
    async fn measure_cross_zone(
        &self,
        name: usize,
        results: &mut Results,
    ) -> Result<(), Box<dyn Error>> {
        let requests = env_number("TORII_BENCH_REQUESTS", 4_000);
        let address = resolve(name).ok_or("the last hostname no longer resolves")?;
        let url = format!("http://{address}/");
        let probe = HttpProbe::new();
        let mut ratios = Vec::new();
        for round in 0..ROUNDS {
            let mut medians = [0.0; 2];
            // Alternate the order, because the first measurement runs on a colder host.
            for envoy_only in [round % 2 == 0, round % 2 != 0] {
                self.set_paused(envoy_only).await?;
                let measured = median_latency(&probe, &url, requests).await;
                self.set_paused(false).await?;
                medians[usize::from(envoy_only)] = measured?;
            }
            let [with_control_planes, envoy_only] = medians;
            println!(
                "round {round}: {with_control_planes:.3} ms with control planes, {envoy_only:.3} ms without"
            );
            ratios.push(with_control_planes / envoy_only);
        }
        ratios.sort_by(f64::total_cmp);
        results.add("cross_zone_p50_ratio", quantile(&ratios, 0.5));
        Ok(())
    }

    async fn set_paused(&self, paused: bool) -> Result<(), Box<dyn Error>> {
        self.deployment.global(0)?.freeze(paused).await;
        for zone in self.deployment.zones() {
            zone.control_plane.freeze(paused).await;
        }
        for id in self.proxy_pids().await {
            set_paused(id, paused)?;
        }
        Ok(())
    }
}

/// Pauses or resumes a `torii dp run` process. Its Envoy keeps serving.
fn set_paused(proxy: u32, paused: bool) -> Result<(), Box<dyn Error>> {
    let proxy = Pid::from_raw(proxy.try_into()?).ok_or("invalid PID 0")?;
    let signal = if paused { Signal::STOP } else { Signal::CONT };
    Ok(kill_process(proxy, signal)?)
}

/// Returns the median latency of sequential requests, in milliseconds.
async fn median_latency(
    probe: &HttpProbe,
    url: &str,
    requests: usize,
) -> Result<f64, Box<dyn Error>> {
    let mut times = Vec::with_capacity(requests);
    for _ in 0..requests {
        let started = Instant::now();
        let response = probe.get(url, None).await?;
        times.push(millis(started.elapsed()));
        if response.status != 200 {
            return Err(format!("cross-zone request returned status {}", response.status).into());
        }
    }
    times.sort_by(f64::total_cmp);
    Ok(quantile(&times, 0.5))
}

/// Returns the Dataplane of the sidecar in west. It fronts the demo application with one or two
/// numbered services.
fn shelf_dataplane(address: Ipv4Addr, first: usize, second: Option<usize>) -> String {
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

/// Starts the client sidecar in east, which also answers DNS queries.
async fn start_client(
    deployment: &LocalDeployment,
    envoy: &std::path::Path,
    binary: &std::path::Path,
    address: Ipv4Addr,
) -> Result<ChildGuard, Box<dyn Error>> {
    let document = format!(
        "type: Dataplane\nmesh: names\nname: client\nnetworking:\n  address: {address}\n  gateway: {{type: DELEGATED, tags: \
         {{kuma.io/service: client}}}}\n  transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}\n"
    );
    let args = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = deployment.torii(&args, &document).await?;
    let layout = deployment.layout();
    let [file, token_file] = ["client.yaml", "client.token"].map(|name| layout.file(name));
    std::fs::write(&file, document)?;
    std::fs::write(&token_file, token)?;
    let log = std::fs::File::create(layout.log("client"))?;
    let child = Command::new(binary)
        // Do not forward unknown hostnames to upstream resolvers, which would take seconds.
        .args([
            "dp",
            "run",
            "--concurrency",
            "1",
            "--dns-authoritative-suffix",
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
    Ok(ChildGuard(child))
}

/// Waits until a request to the service of the given change succeeds.
async fn wait_for_response(change: usize) -> Result<(), Box<dyn Error>> {
    let context = format!("timed out waiting for a response from shelf-{change}.mesh");
    let attempt = || async {
        let address = resolve(change).ok_or("hostname does not resolve")?;
        // Use a new connection each time, because an old one may still reach the hostname's
        // previous target.
        let response = HttpProbe::new()
            .get(&format!("http://{address}/"), None)
            .await?;
        let ok = response.status == 200;
        ok.then_some(()).ok_or(response.body)
    };
    let started = Instant::now();
    loop {
        match attempt().await {
            Ok(()) => return Ok(()),
            Err(reason) if started.elapsed() > CHANGE_TIMEOUT => {
                return Err(format!("{context}: {reason}").into());
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Resolves a service's hostname at the sidecar's DNS server, as the host's resolver would. Returns
/// `None` if there is no address.
fn resolve(change: usize) -> Option<Ipv4Addr> {
    let socket = UdpSocket::bind("127.0.0.1:0").ok()?;
    socket
        .connect(SocketAddr::from((Ipv4Addr::LOCALHOST, 15053)))
        .ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(3))).ok()?;
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in format!("shelf-{change}.mesh").split('.') {
        query.extend(u8::try_from(label.len()));
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    socket.send(&query).ok()?;
    let mut response = [0; 512];
    let length = socket.recv(&mut response).ok()?;
    // Expect one answer record, whose last four bytes are the address.
    let found = response.get(..length)?;
    (found.get(6..8)? == [0, 1]).then_some(())?;
    let last: [u8; 4] = found.get(length - 4..)?.try_into().ok()?;
    Some(Ipv4Addr::from(last))
}
