//! Measures a full render of a gateway on one core, from 1,000 stored routes to the complete xDS
//! snapshot.

use std::error::Error;

use torii_pipeline::render_gateway;

use crate::rounds::{cpu_millis, time_rounds};
use crate::scenario;
use torii_bench::results::{Results, quantile};

const ROUTES: usize = 1000;
const ROUNDS: usize = 31;

/// Measures with few and with many services, and records the slower result.
pub(crate) fn run(results: &mut Results) -> Result<(), Box<dyn Error>> {
    let mut slowest: f64 = 0.0;
    for services in [1, 500] {
        let documents = scenario::documents(ROUTES, services);
        let resources: Result<Vec<_>, _> = documents
            .iter()
            .map(|document| scenario::parse_resource(document))
            .collect();
        let resources = resources?;
        let mut errors = 0;
        let before = cpu_millis();
        let times = time_rounds(ROUNDS, |_| {
            let index = scenario::build_index(&resources);
            let rendered = index
                .view(&scenario::gateway_id())
                .map(|view| render_gateway(&view));
            errors += rendered.map_or(1, |rendered| rendered.errors.len());
        });
        let cpu = (cpu_millis() - before) / ROUNDS as f64;
        if errors > 0 {
            return Err("gateway rendered with errors".into());
        }
        let median = quantile(&times, 0.5);
        println!(
            "{ROUTES} routes to {services} services, full render (index, view, snapshot): {:.2} ms p10, {median:.2} ms median, {:.2} ms p90; CPU {cpu:.2} ms mean",
            quantile(&times, 0.1),
            quantile(&times, 0.9)
        );
        slowest = slowest.max(median);
    }
    results.add("generate_1000_ms", slowest);
    Ok(())
}
