//! Measures Envoy's CPU time per request, in user and kernel mode, for small HTTP/1.1 responses.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use torii_bench::envoy::{Envoy, minimal_bootstrap};
use torii_bench::probe::read_response;
use torii_bench::results::Results;
use torii_local::wait_until;
use torii_testing::proc_stats::scheduled_time;

use crate::deployment::Deployment;
use crate::documents::{self, HOST};
use crate::{Fallible, Rounds, Run};

/// Number of keep-alive connections. A batch is one request on each.
const CONNECTIONS: usize = 64;
/// Number of batches that a candidate gets before it is the next one's turn.
const BATCHES_PER_TURN: usize = 5;
const TURNS_PER_ROUND: usize = 25;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Compares the default gateways of both binaries with an Envoy that has only the router filter.
pub(crate) fn default_gateway(run: &Run, results: &mut Results) -> Fallible<()> {
    let current = start(run, &run.current, 1)?;
    let older = start(run, &run.older, 1)?;
    let address = SocketAddr::from((current.address(), 8081));
    let app = current.local.layout().app_address(0).into();
    let minimal = Envoy::with_bootstrap(&run.envoy, &minimal_bootstrap(address, app))?;
    let connect = || async { TcpStream::connect(address).map_err(|error| error.to_string()) };
    run.runtime
        .block_on(wait_until("the minimal Envoy listens", TIMEOUT, connect))?;
    let loads = [
        Load::connect(minimal.child.id(), address, 0)?,
        Load::for_route(&current, 0)?,
        Load::for_route(&older, 0)?,
    ];
    let rounds = measure(run, loads)?;
    results.add(
        "request_cpu_minimal_us",
        rounds.median(|[minimal, ..]| minimal),
    );
    results.add("request_cpu_us", rounds.median(|[_, current, _]| current));
    results.add(
        "request_cpu_before_ratio",
        rounds.median(|[minimal, _, older]| older / minimal),
    );
    results.add(
        "request_cpu_ratio",
        rounds.median(|[minimal, current, _]| current / minimal),
    );
    Ok(())
}

/// Compares the worst of the first, middle and last route of a large table with the only route of a
/// small one.
pub(crate) fn large_table(run: &Run, results: &mut Results) -> Fallible<()> {
    let small = start(run, &run.current, 1)?;
    let large = start(run, &run.current, run.routes)?;
    let loads = [
        Load::for_route(&small, 0)?,
        Load::for_route(&large, 0)?,
        Load::for_route(&large, run.routes / 2)?,
        Load::for_route(&large, run.routes - 1)?,
    ];
    let rounds = measure(run, loads)?;
    let ratios = (1..4).map(|route| rounds.median(|times| times[route] / times[0]));
    results.add("request_cpu_5000_ratio", ratios.fold(0.0, f64::max));
    Ok(())
}

fn start<'a>(run: &'a Run, binary: &Path, routes: usize) -> Fallible<Deployment<'a>> {
    let deployment = Deployment::start(run, binary)?;
    deployment.apply(&documents::prefixes(routes))?;
    Ok(deployment)
}

/// Returns each candidate's CPU time per request in each round, in microseconds.
fn measure<const N: usize>(run: &Run, mut loads: [Load; N]) -> Fallible<Rounds<N>> {
    let requests = (CONNECTIONS * BATCHES_PER_TURN * TURNS_PER_ROUND) as f64;
    Rounds::measure(run, || {
        let mut times = [Duration::ZERO; N];
        for turn in 0..TURNS_PER_ROUND {
            for candidate in (0..N).map(|offset| (turn + offset) % N) {
                times[candidate] += loads[candidate].turn()?;
            }
        }
        Ok(times.map(|time| time.as_secs_f64() * 1e6 / requests))
    })
}

/// The connections to one Envoy, and the request that they send.
struct Load {
    envoy: u32,
    request: String,
    connections: Vec<TcpStream>,
}

impl Load {
    fn for_route(deployment: &Deployment<'_>, route: usize) -> Fallible<Self> {
        Self::connect(deployment.envoy_id()?, deployment.gateway(), route)
    }

    fn connect(envoy: u32, address: SocketAddr, route: usize) -> Fallible<Self> {
        let connect = |_| {
            let stream = TcpStream::connect(address)?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            Ok(stream)
        };
        let path = documents::path(route);
        Ok(Self {
            envoy,
            request: format!("GET {path} HTTP/1.1\r\nhost: {HOST}\r\n\r\n"),
            connections: (0..CONNECTIONS).map(connect).collect::<Fallible<_>>()?,
        })
    }

    /// Returns Envoy's CPU time for one turn. An unmeasured batch first warms the CPU's caches.
    fn turn(&mut self) -> Fallible<Duration> {
        self.batch()?;
        let before = self.cpu_time()?;
        (0..BATCHES_PER_TURN).try_for_each(|_| self.batch())?;
        Ok(self.cpu_time()?.saturating_sub(before))
    }

    fn cpu_time(&self) -> Fallible<Duration> {
        // Lets the worker go idle, which is when Linux updates its CPU time.
        std::thread::sleep(Duration::from_micros(500));
        scheduled_time(self.envoy)
    }

    fn batch(&mut self) -> Fallible<()> {
        for connection in &mut self.connections {
            connection.write_all(self.request.as_bytes())?;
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
