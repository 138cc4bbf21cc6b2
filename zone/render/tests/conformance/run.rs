//! The comparison itself.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use torii_mesh::GatewayView;
use torii_render::{
    EcdsRouteTables, GatewayRequest, GroupRenderer, PerProxyInput, PerProxyRenderer,
    RequestOutcome, ResponseSource, ScopedRouteTables, XdsSnapshot, explain,
};

use crate::client::Client;
use crate::compare::differences;
use crate::envoy::Envoy;
use crate::requests::request;
use crate::seed::Seed;
use crate::world::{self, Backends, Gateway};

/// Gateways of one Envoy process.
const BATCH: usize = 100;
/// Clients at a time.
const CLIENTS: usize = 4;
/// Differences that are printed.
const PRINTED: usize = 5;

#[expect(clippy::disallowed_methods, reason = "the test's own settings")]
fn setting(name: &str, default: usize) -> usize {
    let text = std::env::var(name).ok();
    text.map_or(default, |text| text.parse().expect("a number"))
}

/// All differences, how many requests were sent, and what became of them.
#[derive(Debug, Default)]
struct Tally {
    outcomes: Mutex<BTreeMap<String, usize>>,
    requests: AtomicUsize,
    differences: Mutex<Vec<String>>,
}

/// Asks both about so many requests to a gateway.
fn ask(gateway: &Gateway, seed: u64, requests: usize, tally: &Tally) {
    let mut client = Client::default();
    let mut choices = Seed::new(seed ^ 0x5eed);
    for _ in 0..requests {
        let request = request(&mut choices, gateway);
        let said = explain(&gateway.view, &request);
        let to = (gateway.address, request.port.unwrap()).into();
        let found = match client.send(to, &request) {
            Ok(got) => differences(&request, &said, &got),
            Err(_) if matches!(said.outcome, RequestOutcome::Closed { .. }) => Vec::new(),
            Err(error) => vec![error],
        };
        tally.requests.fetch_add(1, Ordering::Relaxed);
        let kind = kind(&request, &said.outcome);
        *tally.outcomes.lock().unwrap().entry(kind).or_default() += 1;
        if !found.is_empty() {
            let headers = &request.headers;
            let documents = serde_json::to_string(&gateway.documents).unwrap();
            let said = serde_json::to_string_pretty(&said).unwrap();
            tally.differences.lock().unwrap().push(format!(
                "seed {seed}: {found:#?}\n{request:?} {headers:?}\n{said}\n{documents}"
            ));
        }
    }
}

/// Everything in the form in which a zone sends it, with a table for each host.
fn sent(view: &GatewayView) -> XdsSnapshot {
    let shared = GroupRenderer::default().render(&view.shape);
    let mut renderer = PerProxyRenderer::default();
    let whole = renderer.render(&shared, &PerProxyInput::new(view.proxy.clone()));
    let lasting = renderer.lasting(&shared, &whole.parts, &mut EcdsRouteTables::default());
    renderer.divide(&lasting, &mut ScopedRouteTables::default())
}

/// A word for the kind of question and answer.
fn kind(request: &GatewayRequest, outcome: &RequestOutcome) -> String {
    let outcome = match outcome {
        RequestOutcome::Closed { .. } => "closed",
        RequestOutcome::Connected { .. } => "connected",
        RequestOutcome::Forwarded(_) => "forwarded",
        RequestOutcome::Answered(answered) => match answered.by {
            ResponseSource::Route => "redirected",
            ResponseSource::Gateway => "page",
            ResponseSource::Envoy => "refused",
        },
    };
    format!("{} {outcome}", request.scheme())
}

#[test]
fn the_engine_and_envoy_answer_every_request_alike() {
    let Some(binary) = torii_testing::envoy() else {
        return;
    };
    let gateways = setting("TORII_CONFORMANCE_GATEWAYS", 40);
    let requests = setting("TORII_CONFORMANCE_REQUESTS", 1_500).div_ceil(gateways);
    let first = setting("TORII_CONFORMANCE_SEED", 1);
    println!("{gateways} gateways with seeds from {first}, {requests} requests each");
    let backends = Backends::start();
    let tally = Tally::default();
    for start in (0..gateways).step_by(BATCH) {
        let batch: Vec<(u64, Gateway)> = (start..gateways.min(start + BATCH))
            .map(|n| {
                let seed = (first + n) as u64;
                (
                    seed,
                    world::gateway(&mut Seed::new(seed), n - start, &backends),
                )
            })
            .collect();
        let parts: Vec<_> = batch.iter().map(|(_, one)| sent(&one.view)).collect();
        let listens: Vec<_> = batch.iter().flat_map(|(_, one)| one.addresses()).collect();
        let _envoy = Envoy::start(&binary, &parts, &listens);
        let next = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..CLIENTS {
                scope.spawn(|| {
                    while let Some((seed, one)) = batch.get(next.fetch_add(1, Ordering::Relaxed)) {
                        ask(one, *seed, requests, &tally);
                    }
                });
            }
        });
    }
    let asked = tally.requests.into_inner();
    let differences = tally.differences.into_inner().unwrap();
    let outcomes = tally.outcomes.into_inner().unwrap();
    println!(
        "{asked} requests, {} differences: {outcomes:?}",
        differences.len()
    );
    // Otherwise the test would prove less than it says.
    for kind in [
        "http forwarded",
        "http redirected",
        "http refused",
        "https forwarded",
        "https closed",
    ] {
        assert!(outcomes.contains_key(kind), "no {kind} in {outcomes:?}");
    }
    let printed: Vec<&str> = differences
        .iter()
        .take(PRINTED)
        .map(String::as_str)
        .collect();
    assert!(
        printed.is_empty(),
        "{} of {asked} requests:\n{}",
        differences.len(),
        printed.join("\n\n")
    );
}
