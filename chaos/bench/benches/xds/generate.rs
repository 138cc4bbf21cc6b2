//! A gateway from scratch: 1,000 stored routes to all the parts that its Envoy gets, on one core.

use std::error::Error;

use torii_render::render_gateway;

use crate::rounds::{cpu_millis, rounds};
use crate::world;
use torii_bench::figures::{Figures, at};

const ROUTES: usize = 1000;
const ROUNDS: usize = 31;

/// The figure is the slower one of few and of many services.
pub(crate) fn run(figures: &mut Figures) -> Result<(), Box<dyn Error>> {
    let mut slowest: f64 = 0.0;
    for services in [1, 500] {
        let documents = world::documents(ROUTES, services);
        let resources: Result<Vec<_>, _> = documents.iter().map(|one| world::stored(one)).collect();
        let resources = resources?;
        let mut faults = 0;
        let before = cpu_millis();
        let times = rounds(ROUNDS, |_| {
            let index = world::index(&resources);
            let rendered = index.view(&world::id()).map(|view| render_gateway(&view));
            faults += rendered.map_or(1, |rendered| rendered.errors.len());
        });
        let cpu = (cpu_millis() - before) / ROUNDS as f64;
        if faults > 0 {
            return Err("the gateway is not generated whole".into());
        }
        let median = at(&times, 0.5);
        println!(
            "{ROUTES} routes to {services} services from scratch (index, view, parts): {:.2} ms p10, {median:.2} ms \
             median, {:.2} ms p90; CPU {cpu:.2} ms mean",
            at(&times, 0.1),
            at(&times, 0.9)
        );
        slowest = slowest.max(median);
    }
    figures.add("generate_1000_ms", slowest);
    Ok(())
}
