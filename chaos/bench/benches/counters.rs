//! Measures what the traffic counters add to the CPU time of a request. Prints the medians and
//! merges them into `target/bench/console.json`.
//!
//! Run it with `make bench-console`. Two gateways of one zone serve the same route, one of them with
//! `--traffic-counters=false`. They take turns, so that a slowdown of the host affects both.
//!
//! - `TORII_BENCH_ROUNDS`: the number of rounds (default 15).

use std::error::Error;
use std::io::Write as _;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::runtime::Runtime;

use torii_api_types::traffic::TrafficQuery;
use torii_bench::probe::read_response;
use torii_bench::results::{Results, quantile};
use torii_local::kuma::gateway_dataplane;
use torii_local::{LocalDeployment, LocalOptions, wait_until};
use torii_testing::proc_stats::{child_id, scheduled_time};

type Fallible<T> = Result<T, Box<dyn Error>>;

/// Number of keep-alive connections. A batch is one request on each.
const CONNECTIONS: usize = 64;
const BATCHES_PER_TURN: usize = 5;
const TURNS_PER_ROUND: usize = 50;
const REQUESTS_PER_ROUND: usize = CONNECTIONS * BATCHES_PER_TURN * TURNS_PER_ROUND;
const TIMEOUT: Duration = Duration::from_secs(60);

fn main() -> Fallible<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let rounds: usize = std::env::var("TORII_BENCH_ROUNDS").map_or(Ok(15), |text| text.parse())?;
    let envoy = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
    let envoy = torii_agent::find_envoy(envoy.as_deref())?;
    let options = LocalOptions::new(&torii_testing::torii_binary()).mesh_gateway();
    let options = options.envoy(&envoy).nodes(1).zones(&["east"]);
    let runtime = Runtime::new()?;
    let deployment = runtime.block_on(LocalDeployment::start(options))?;

    let layout = deployment.layout();
    let address = layout.zone_address(0);
    let other_address = layout.zone_address(1);
    let document = gateway_dataplane("uncounted", other_address);
    let uncounted = runtime.block_on(deployment.stopped_proxy("east", "uncounted", &document))?;
    uncounted.set_variable("TORII_DP_TRAFFIC_COUNTERS", Some("false"));
    runtime.block_on(uncounted.start())?;
    let connect =
        || async { TcpStream::connect((other_address, 8080)).map_err(|error| error.to_string()) };
    runtime.block_on(wait_until("the second gateway listens", TIMEOUT, connect))?;
    runtime.block_on(deployment.wait_for_proxies())?;
    let mut gateways = [
        Gateway::connect(runtime.block_on(deployment.gateway("east")?.id()), address)?,
        Gateway::connect(runtime.block_on(uncounted.id()), other_address)?,
    ];
    let times = (0..rounds)
        .map(|_| round(&mut gateways))
        .collect::<Fallible<Vec<_>>>()?;

    // The ratio means something only if exactly one of the gateways has counted.
    let client = deployment.client()?;
    let sent = (rounds * REQUESTS_PER_ROUND) as u64;
    runtime.block_on(wait_until("one gateway has counted", TIMEOUT, || async {
        let report = client.traffic(&TrafficQuery::default()).await;
        let rows = report.map_err(|error| error.to_string())?.rows;
        let counted: u64 = rows.iter().map(|row| row.total.success).sum();
        let is_counted = (sent..sent + 100).contains(&counted);
        is_counted
            .then_some(())
            .ok_or_else(|| format!("{counted} of {sent}"))
    }))?;

    let median = |value: fn(&[[f64; 2]; 2]) -> f64| {
        let mut values: Vec<_> = times.iter().map(value).collect();
        values.sort_by(f64::total_cmp);
        quantile(&values, 0.5)
    };
    let mut results = Results::default();
    results.add(
        "counters_cpu_ratio",
        median(|[with, without]| with[0] / without[0]),
    );
    results.add(
        "counters_envoy_us",
        median(|[with, without]| with[0] - without[0]),
    );
    results.add(
        "counters_agent_us",
        median(|[with, without]| with[1] - without[1]),
    );
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench/console.json");
    Ok(results.write(&file)?)
}

/// Returns for each gateway the CPU time per request of its Envoy and its agent, in microseconds.
/// The times are read only between rounds, so they include the work of writing the log.
fn round(gateways: &mut [Gateway; 2]) -> Fallible<[[f64; 2]; 2]> {
    let before = [gateways[0].cpu_us()?, gateways[1].cpu_us()?];
    for turn in 0..TURNS_PER_ROUND {
        for index in [turn % 2, 1 - turn % 2] {
            (0..BATCHES_PER_TURN).try_for_each(|_| gateways[index].batch())?;
        }
    }
    let after = [gateways[0].cpu_us()?, gateways[1].cpu_us()?];
    let per_request = |gateway: usize, process: usize| {
        (after[gateway][process] - before[gateway][process]) / REQUESTS_PER_ROUND as f64
    };
    let times = [0, 1].map(|gateway| [0, 1].map(|process| per_request(gateway, process)));
    eprintln!("  {times:.1?}");
    Ok(times)
}

/// The processes of a gateway, and the connections to it.
struct Gateway {
    envoy: u32,
    agent: u32,
    connections: Vec<TcpStream>,
}

impl Gateway {
    fn connect(agent: Option<u32>, address: Ipv4Addr) -> Fallible<Self> {
        let agent = agent.ok_or("the gateway is not running")?;
        let connect = |_| {
            let stream = TcpStream::connect((address, 8080))?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            Ok(stream)
        };
        Ok(Self {
            envoy: child_id(agent)?,
            agent,
            connections: (0..CONNECTIONS).map(connect).collect::<Fallible<_>>()?,
        })
    }

    fn cpu_us(&self) -> Fallible<[f64; 2]> {
        let times = [scheduled_time(self.envoy)?, scheduled_time(self.agent)?];
        Ok(times.map(|time| time.as_secs_f64() * 1e6))
    }

    fn batch(&mut self) -> Fallible<()> {
        for connection in &mut self.connections {
            connection.write_all(b"GET / HTTP/1.1\r\nhost: foo.example.com\r\n\r\n")?;
        }
        for connection in &mut self.connections {
            let (response, _) = read_response(connection)?;
            if response.status != 200 {
                return Err(format!("unexpected response: {response:?}").into());
            }
        }
        Ok(())
    }
}
