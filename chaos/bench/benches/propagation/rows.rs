//! The rows: a number of changes, one after the other, each timed from the write to the first changed answer.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use torii_client::RestClient;
use torii_render::XdsSnapshot;

use crate::setup::{self, Bench, FLOOR, SERVICES};
use torii_bench::envoy::Envoy;
use torii_bench::floor::Floor;
use torii_bench::prepared;
use torii_bench::probe::{Answer, Probe};

const HOST: &str = "foo.example.com";
/// A change that is not seen for this long is lost.
const LOST: Duration = Duration::from_secs(20);

/// Part of the route that a change concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A response header of the route: one route configuration.
    Header,
    /// The backend, to a service that no other route uses: a cluster comes and one goes.
    Backend,
}

/// Measurements of a number of changes.
#[derive(Debug, Default)]
pub(crate) struct Row {
    /// Write to the answer of the write.
    pub(crate) commits: Vec<Duration>,
    /// Write (or push) to the first changed answer, each gateway by itself.
    pub(crate) seen: Vec<Duration>,
    /// Requests of the probes.
    pub(crate) asked: u64,
    /// Answers that were neither the old nor the new one.
    pub(crate) wrong: u64,
    /// The last wrong one.
    pub(crate) example: Option<Answer>,
}

/// State of the measured route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    header: usize,
    service: usize,
}

impl State {
    fn answer(self) -> Answer {
        Answer::ok(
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

/// Pauses between changes differ, so that they do not fall into step with anything.
fn pause(index: usize) -> Duration {
    Duration::from_millis(20 + (index as u64 * 37) % 41)
}

/// Changes at the global, one after the other, seen at the gateways of both zones.
pub(crate) struct Changes<'a> {
    bench: &'a Bench<'a>,
    client: RestClient,
    change: Change,
    state: State,
    probes: Vec<Probe>,
    row: Row,
}

impl<'a> Changes<'a> {
    /// Begins with the first state, served.
    pub(crate) fn start(bench: &'a Bench<'a>, change: Change) -> Result<Self, Box<dyn Error>> {
        let state = State {
            header: 0,
            service: 0,
        };
        bench.put(&state.document())?;
        Ok(Self {
            bench,
            client: bench.site.client()?,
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

    /// Makes one change, and waits until every gateway answers with it.
    pub(crate) fn next(&mut self) -> Result<(), Box<dyn Error>> {
        let next = self.state.after(self.change);
        for probe in &self.probes {
            probe.expect(self.state.answer(), next.answer());
        }
        let document = next.document();
        let started = Instant::now();
        self.bench
            .runtime
            .block_on(self.client.apply(document, |number, _| number.to_string()))?;
        self.row.commits.push(started.elapsed());
        for probe in &self.probes {
            let at = probe
                .wait(LOST)
                .ok_or("a change was not seen at a gateway within 20 s")?;
            self.row.seen.push(at.saturating_duration_since(started));
        }
        self.state = next;
        Ok(())
    }

    /// Returns the measurements.
    pub(crate) fn end(mut self) -> Row {
        for probe in &self.probes {
            self.row.count(probe);
        }
        self.row
    }
}

/// A number of changes.
pub(crate) fn run(bench: &Bench<'_>, change: Change, count: usize) -> Result<Row, Box<dyn Error>> {
    let mut changes = Changes::start(bench, change)?;
    for index in 0..count {
        std::thread::sleep(pause(index));
        changes.next()?;
    }
    Ok(changes.end())
}

/// The same changes with two programs, in turn: rows of the first and of the second.
pub(crate) fn in_turn(
    benches: [&Bench<'_>; 2],
    change: Change,
    count: usize,
) -> Result<[Row; 2], Box<dyn Error>> {
    let mut first = Changes::start(benches[0], change)?;
    let mut second = Changes::start(benches[1], change)?;
    for index in 0..count {
        std::thread::sleep(pause(index));
        // Neither is always the one that has rested longer.
        if index % 2 == 0 {
            first.next()?;
            second.next()?;
        } else {
            second.next()?;
            first.next()?;
        }
    }
    Ok([first.end(), second.end()])
}

impl Row {
    fn count(&mut self, probe: &Probe) {
        let (asked, wrong) = probe.counts();
        self.asked += asked;
        self.wrong += wrong;
        self.example = self.example.take().or_else(|| probe.last_wrong());
    }
}

/// The same backend changes, pushed to an Envoy from prepared bytes.
pub(crate) fn floor(bench: &Bench<'_>, others: usize, count: usize) -> Result<Row, Box<dyn Error>> {
    let states = [0, 1].map(|service| State { header: 0, service });
    let parts = states.map(|state| prepare(state, others));
    let [first, second] = parts;
    let prepared = [Arc::new(first?), Arc::new(second?)];
    // A port of its own for each run: the server of the last one may still hold its own.
    let port = if others == 0 { 5779 } else { 5780 };
    let server = SocketAddr::from((FLOOR, port));
    let floor = bench
        .runtime
        .block_on(Floor::start(server, Arc::clone(&prepared[0])))?;
    let _envoy = Envoy::start(&bench.envoy, server)?;
    let probe = Probe::start(SocketAddr::from((FLOOR, 8080)), HOST);
    // The start of Envoy is not measured.
    probe.expect(Answer::ok("", ""), states[0].answer());
    probe
        .wait(LOST)
        .ok_or("the floor's Envoy does not answer within 20 s")?;
    let before = probe.counts();

    let mut row = Row::default();
    for index in 0..count {
        std::thread::sleep(pause(index));
        let (old, new) = (index % 2, (index + 1) % 2);
        probe.expect(states[old].answer(), states[new].answer());
        let started = Instant::now();
        floor.push(Arc::clone(&prepared[new]));
        let at = probe
            .wait(LOST)
            .ok_or("a pushed change was not seen within 20 s")?;
        row.seen.push(at.saturating_duration_since(started));
    }
    row.count(&probe);
    row.asked -= before.0;
    row.wrong -= before.1;
    if row.wrong == 0 {
        row.example = None;
    }
    Ok(row)
}

/// Renders the configuration of a gateway at the floor's address, with the very generators that zones run.
fn prepare(state: State, others: usize) -> Result<XdsSnapshot, Box<dyn Error>> {
    let mut documents = vec![
        "type: Mesh\nname: default\n".to_owned(),
        torii_local::gateway(),
        state.document(),
        format!(
            "type: Dataplane\nmesh: default\nname: floor\nnetworking:\n  address: {FLOOR}\n  gateway:\n    type: BUILTIN\n    \
             tags:\n      kuma.io/service: edge-gateway\n"
        ),
        setup::dataplane("demo-app_kuma-demo_svc_5000", FLOOR, 5000),
    ];
    documents.extend(setup::ports().map(|(service, port)| setup::dataplane(service, FLOOR, port)));
    documents.extend((0..others).map(setup::other_route));
    prepared::parts(&documents)
}
