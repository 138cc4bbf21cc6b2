//! Runs the differential test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use torii_api_types::explain::{GatewayRequest, RequestOutcome, ResponseSource};
use torii_explain::explain;
use torii_index::GatewayView;
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer, TableForms};
use torii_render::{PathSplit, TypeUrl, XdsSnapshot};

use crate::client::Client;
use crate::compare::differences;
use crate::envoy::Envoy;
use crate::fixture::{self, Backends, Gateway, GatewaySize};
use crate::requests::request;
use crate::seed::SeededRng;

/// Number of gateways per Envoy process.
const GATEWAYS_PER_ENVOY: usize = 100;
/// Number of concurrent clients.
const CONCURRENT_CLIENTS: usize = 4;
/// Maximum number of differences to print.
const MAX_PRINTED_DIFFERENCES: usize = 5;

#[expect(
    clippy::disallowed_methods,
    reason = "the test reads its settings from the environment"
)]
fn setting(name: &str, default: usize) -> usize {
    let text = std::env::var(name).ok();
    text.map_or(default, |text| {
        text.parse().expect("setting should be a number")
    })
}

/// The results of a run: outcome counts, number of requests, and differences.
#[derive(Debug, Default)]
struct Tally {
    outcomes: Mutex<BTreeMap<String, usize>>,
    requests: AtomicUsize,
    differences: Mutex<Vec<String>>,
}

/// Sends `requests` random requests to a gateway and compares each response with the engine's
/// explanation.
fn check_gateway(gateway: &Gateway, seed: u64, requests: usize, tally: &Tally) {
    let mut client = Client::default();
    let mut rng = SeededRng::new(seed ^ 0x5eed);
    for _ in 0..requests {
        let request = request(&mut rng, gateway);
        let explanation = explain(&gateway.view, &request);
        let to = (gateway.address, request.port.unwrap()).into();
        let diffs = match client.send(to, &request) {
            Ok(response) => differences(&request, &explanation, &response),
            Err(_) if matches!(explanation.outcome, RequestOutcome::Closed { .. }) => Vec::new(),
            Err(error) => vec![error],
        };
        tally.requests.fetch_add(1, Ordering::Relaxed);
        let kind = outcome_label(&request, &explanation.outcome);
        *tally.outcomes.lock().unwrap().entry(kind).or_default() += 1;
        if !diffs.is_empty() {
            let headers = &request.headers;
            let documents = serde_json::to_string(&gateway.documents).unwrap();
            let explanation = serde_json::to_string_pretty(&explanation).unwrap();
            tally.differences.lock().unwrap().push(format!(
                "seed {seed}: {diffs:#?}\n{request:?} {headers:?}\n{explanation}\n{documents}"
            ));
        }
    }
}

/// Renders the resources as a zone sends them, with ECDS. Without `limits`, large tables keep the
/// form of small ones.
fn render_snapshot(view: &GatewayView, limits: Option<PathSplit>) -> XdsSnapshot {
    let shared = GroupRenderer::default().render(&view.group);
    let mut renderer = PerProxyRenderer::default();
    let rendered = renderer.render(&shared, &PerProxyInput::new(view.proxy.clone()));
    let mut forms = TableForms::new(limits, limits.is_some());
    renderer.encode(&shared, &rendered.resources, &mut forms)
}

/// Returns whether a snapshot has a matcher tree, a scoped listener, and tables per path prefix.
fn forms(snapshot: &XdsSnapshot) -> (bool, bool, bool) {
    let mut tables = snapshot.of_type(TypeUrl::Route);
    let mut listeners = snapshot.of_type(TypeUrl::Listener);
    (
        tables.any(|table| String::from_utf8_lossy(&table.body).contains("v3.RouteList")),
        listeners.any(|listener| listener.scoped),
        snapshot
            .of_type(TypeUrl::Route)
            .any(|table| !table.routes.is_empty()),
    )
}

/// Returns a label for the request's scheme and outcome.
fn outcome_label(request: &GatewayRequest, outcome: &RequestOutcome) -> String {
    let outcome = match outcome {
        RequestOutcome::Closed { .. } | RequestOutcome::NotServed { .. } => "closed",
        RequestOutcome::Connected { .. } => "connected",
        RequestOutcome::Unknown => "unknown",
        RequestOutcome::Forwarded(_) => "forwarded",
        RequestOutcome::Answered(reply) => match reply.by {
            ResponseSource::Route => "redirected",
            ResponseSource::Gateway => "page",
            ResponseSource::Envoy => "rejected",
            ResponseSource::Policy | ResponseSource::Unknown => "unknown",
        },
    };
    format!("{} {outcome}", request.scheme())
}

#[test]
#[ignore = "needs Envoy"]
fn route_engine_matches_envoy() {
    let small = GatewaySize {
        many_routes: false,
        many_hosts: false,
    };
    let gateways = setting("TORII_CONFORMANCE_GATEWAYS", 40);
    let requests = setting("TORII_CONFORMANCE_REQUESTS", 1_500);
    compare_gateways((gateways, requests), |_| small, Some(PathSplit::default()));
}

/// Sends the same requests to the same large gateways, in the plain form, in the form that a zone
/// sends, and with a table for almost every path prefix.
#[test]
#[ignore = "needs Envoy"]
fn route_engine_matches_envoy_with_large_tables_in_every_form() {
    let gateways = (setting("TORII_CONFORMANCE_GATEWAYS", 0) / 10).max(6);
    let requests = (setting("TORII_CONFORMANCE_REQUESTS", 0) / 10).max(600);
    let size = |seed: usize| GatewaySize {
        many_routes: !seed.is_multiple_of(3),
        many_hosts: seed % 3 != 1,
    };
    let plain = compare_gateways((gateways, requests), size, None);
    assert_eq!(plain, [(false, false, false)].into());
    let converted = compare_gateways((gateways, requests), size, Some(PathSplit::default()));
    for form in [
        (true, false, false),
        (false, true, false),
        (true, true, false),
    ] {
        assert!(converted.contains(&form), "no {form:?} in {converted:?}");
    }
    let limits = PathSplit {
        host_routes: 2,
        table_routes: 1,
    };
    let by_path = compare_gateways((gateways, requests), size, Some(limits));
    assert!(by_path.iter().any(|form| form.2), "{by_path:?}");
}

/// Compares the engine with Envoy for gateways whose size depends on their seed. Returns the
/// [`forms`] that occurred.
fn compare_gateways(
    (gateways, requests): (usize, usize),
    size: impl Fn(usize) -> GatewaySize,
    limits: Option<PathSplit>,
) -> BTreeSet<(bool, bool, bool)> {
    // The tests of this process use the same addresses.
    static RUNNING: Mutex<()> = Mutex::new(());
    let _running = RUNNING.lock();
    let binary = torii_testing::envoy();
    let mut all_forms = BTreeSet::new();
    let requests = requests.div_ceil(gateways);
    let first_seed = setting("TORII_CONFORMANCE_SEED", 1);
    println!("{gateways} gateways with seeds from {first_seed}, {requests} requests each");
    let backends = Backends::start();
    let tally = Tally::default();
    for start in (0..gateways).step_by(GATEWAYS_PER_ENVOY) {
        let batch: Vec<(u64, Gateway)> = (start..gateways.min(start + GATEWAYS_PER_ENVOY))
            .map(|n| {
                let seed = (first_seed + n) as u64;
                (
                    seed,
                    fixture::gateway(
                        &mut SeededRng::new(seed),
                        n - start,
                        size(first_seed + n),
                        &backends,
                    ),
                )
            })
            .collect();
        let snapshots: Vec<_> = batch
            .iter()
            .map(|(_, gateway)| render_snapshot(&gateway.view, limits))
            .collect();
        all_forms.extend(snapshots.iter().map(forms));
        let addresses: Vec<_> = batch
            .iter()
            .flat_map(|(_, gateway)| gateway.addresses())
            .collect();
        let _envoy = Envoy::start(&binary, &snapshots, &addresses);
        let next = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..CONCURRENT_CLIENTS {
                scope.spawn(|| {
                    while let Some((seed, gateway)) =
                        batch.get(next.fetch_add(1, Ordering::Relaxed))
                    {
                        check_gateway(gateway, *seed, requests, &tally);
                    }
                });
            }
        });
    }
    let total = tally.requests.into_inner();
    let differences = tally.differences.into_inner().unwrap();
    let outcomes = tally.outcomes.into_inner().unwrap();
    println!(
        "{total} requests, {} differences: {outcomes:?}",
        differences.len()
    );
    // Check that the generated requests cover all important outcomes.
    for kind in [
        "http forwarded",
        "http redirected",
        "http rejected",
        "https forwarded",
        "https closed",
    ] {
        assert!(outcomes.contains_key(kind), "no {kind} in {outcomes:?}");
    }
    let printed: Vec<&str> = differences
        .iter()
        .take(MAX_PRINTED_DIFFERENCES)
        .map(String::as_str)
        .collect();
    assert!(
        printed.is_empty(),
        "{} of {total} requests:\n{}",
        differences.len(),
        printed.join("\n\n")
    );
    all_forms
}
