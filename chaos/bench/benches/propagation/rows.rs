//! Measures one table row: a series of changes, each timed from the write to the first changed
//! response.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use torii_client::RestClient;
use torii_render::XdsSnapshot;

use crate::setup::{self, BASELINE_ADDRESS, Bench, SERVICES};
use torii_bench::envoy::Envoy;
use torii_bench::envoy_baseline::BaselineServer;
use torii_bench::prepared;
use torii_bench::probe::{BenchResponse, Probe};

const HOST: &str = "foo.example.com";
/// Maximum time for a change to reach a gateway.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);

/// The part of the route that a change modifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A response header, which changes one route configuration.
    Header,
    /// The backend. No other route uses either service, so one cluster is added and one is removed.
    Backend,
}

/// Measurements of a series of changes.
#[derive(Debug, Default)]
pub(crate) struct Row {
    /// Latency of each write.
    pub(crate) commits: Vec<Duration>,
    /// Latency from each write or push to the first changed response, one entry per gateway.
    pub(crate) latencies: Vec<Duration>,
    /// Number of probe requests.
    pub(crate) requests: u64,
    /// Number of responses that were neither the old nor the new one.
    pub(crate) unexpected: u64,
    /// The last unexpected response.
    pub(crate) last_unexpected: Option<BenchResponse>,
}

/// State of the measured route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RouteState {
    header: usize,
    service: usize,
}

impl RouteState {
    fn response(self) -> BenchResponse {
        BenchResponse::ok(
            &self.header.to_string(),
            SERVICES.get(self.service).copied().unwrap_or_default(),
        )
    }

    fn document(self) -> String {
        setup::route(
            self.header,
            SERVICES.get(self.service).copied().unwrap_or_default(),
        )
    }

    fn after(self, change: Change) -> Self {
        match change {
            Change::Header => Self {
                header: self.header + 1,
                ..self
            },
            Change::Backend => Self {
                service: 1 - self.service,
                ..self
            },
        }
    }
}

/// Returns a varying delay, so that changes do not synchronize with a periodic task.
fn delay(index: usize) -> Duration {
    Duration::from_millis(20 + (index as u64 * 37) % 41)
}

/// Applies sequential changes at the global control plane and observes them at the gateways of both
/// zones.
pub(crate) struct ChangeSeries<'a> {
    bench: &'a Bench<'a>,
    client: RestClient,
    change: Change,
    state: RouteState,
    probes: Vec<Probe>,
    row: Row,
}

impl<'a> ChangeSeries<'a> {
    /// Applies the initial state and waits until it is served.
    pub(crate) fn start(bench: &'a Bench<'a>, change: Change) -> Result<Self, Box<dyn Error>> {
        let state = RouteState {
            header: 0,
            service: 0,
        };
        bench.apply(&state.document())?;
        Ok(Self {
            bench,
            client: bench.deployment.client()?,
            change,
            state,
            probes: bench
                .gateways()
                .into_iter()
                .map(|address| Probe::start(address, HOST))
                .collect(),
            row: Row::default(),
        })
    }

    /// Applies one change and waits until every gateway serves it.
    pub(crate) fn apply_next(&mut self) -> Result<(), Box<dyn Error>> {
        let next = self.state.after(self.change);
        for probe in &self.probes {
            probe.expect(self.state.response(), next.response());
        }
        let document = next.document();
        let started = Instant::now();
        self.bench
            .runtime
            .block_on(self.client.apply(document, |number, _| number.to_string()))?;
        self.row.commits.push(started.elapsed());
        for probe in &self.probes {
            let observed_at = probe
                .wait(CHANGE_TIMEOUT)
                .ok_or("timed out after 20s waiting for a change to reach a gateway")?;
            self.row
                .latencies
                .push(observed_at.saturating_duration_since(started));
        }
        self.state = next;
        Ok(())
    }

    /// Returns the measurements.
    pub(crate) fn finish(mut self) -> Row {
        for probe in &self.probes {
            self.row.add_counts(probe);
        }
        self.row
    }
}

/// Measures `count` changes.
pub(crate) fn run(bench: &Bench<'_>, change: Change, count: usize) -> Result<Row, Box<dyn Error>> {
    let mut changes = ChangeSeries::start(bench, change)?;
    for index in 0..count {
        std::thread::sleep(delay(index));
        changes.apply_next()?;
    }
    Ok(changes.finish())
}

/// Measures the same changes alternately on two deployments and returns one row for each.
pub(crate) fn run_interleaved(
    benches: [&Bench<'_>; 2],
    change: Change,
    count: usize,
) -> Result<[Row; 2], Box<dyn Error>> {
    let mut first = ChangeSeries::start(benches[0], change)?;
    let mut second = ChangeSeries::start(benches[1], change)?;
    for index in 0..count {
        std::thread::sleep(delay(index));
        // Alternate the order, so that neither deployment always has the longer idle time.
        if index % 2 == 0 {
            first.apply_next()?;
            second.apply_next()?;
        } else {
            second.apply_next()?;
            first.apply_next()?;
        }
    }
    Ok([first.finish(), second.finish()])
}

impl Row {
    fn add_counts(&mut self, probe: &Probe) {
        let (requests, unexpected) = probe.counts();
        self.requests += requests;
        self.unexpected += unexpected;
        self.last_unexpected = self
            .last_unexpected
            .take()
            .or_else(|| probe.last_unexpected());
    }
}

/// Measures the same backend changes when pushed to an Envoy as pre-rendered snapshots.
pub(crate) fn run_baseline(
    bench: &Bench<'_>,
    other_routes: usize,
    count: usize,
) -> Result<Row, Box<dyn Error>> {
    let states = [0, 1].map(|service| RouteState { header: 0, service });
    let snapshots = states.map(|state| render_snapshot(state, other_routes));
    let [first, second] = snapshots;
    let prepared = [Arc::new(first?), Arc::new(second?)];
    // Use a separate port per run, because the previous run's server may still be listening.
    let port = if other_routes == 0 { 5779 } else { 5780 };
    let server = SocketAddr::from((BASELINE_ADDRESS, port));
    let baseline = bench
        .runtime
        .block_on(BaselineServer::start(server, Arc::clone(&prepared[0])))?;
    let _envoy = Envoy::start(&bench.envoy, server)?;
    let probe = Probe::start(SocketAddr::from((BASELINE_ADDRESS, 8080)), HOST);
    // Exclude Envoy's startup from the measurement.
    probe.expect(BenchResponse::ok("", ""), states[0].response());
    probe
        .wait(CHANGE_TIMEOUT)
        .ok_or("timed out after 20s waiting for the baseline Envoy to respond")?;
    let before = probe.counts();

    let mut row = Row::default();
    for index in 0..count {
        std::thread::sleep(delay(index));
        let old = index % 2;
        let new = (index + 1) % 2;
        probe.expect(states[old].response(), states[new].response());
        let started = Instant::now();
        baseline.push(Arc::clone(&prepared[new]));
        let observed_at = probe
            .wait(CHANGE_TIMEOUT)
            .ok_or("timed out after 20s waiting for a pushed change")?;
        row.latencies
            .push(observed_at.saturating_duration_since(started));
    }
    row.add_counts(&probe);
    row.requests -= before.0;
    row.unexpected -= before.1;
    if row.unexpected == 0 {
        row.last_unexpected = None;
    }
    Ok(row)
}

/// Renders the baseline gateway's configuration with the same renderers that zones use.
fn render_snapshot(state: RouteState, other_routes: usize) -> Result<XdsSnapshot, Box<dyn Error>> {
    let mut documents = vec![
        "type: Mesh\nname: default\n".to_owned(),
        torii_local::kuma::gateway(),
        state.document(),
        format!(
            "type: Dataplane\nmesh: default\nname: floor\nnetworking:\n  address: {BASELINE_ADDRESS}\n  gateway:\n    type: BUILTIN\n    \
             tags:\n      kuma.io/service: edge-gateway\n"
        ),
        setup::dataplane("demo-app_kuma-demo_svc_5000", BASELINE_ADDRESS, 5000),
    ];
    documents.extend(
        setup::ports().map(|(service, port)| setup::dataplane(service, BASELINE_ADDRESS, port)),
    );
    documents.extend((0..other_routes).map(setup::other_route));
    prepared::render(&documents)
}
