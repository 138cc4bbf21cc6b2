//! Measures the memory of a gateway's processes. Each round starts new ones.

use std::time::Duration;

use torii_bench::results::Results;
use torii_testing::proc_stats::{anonymous_mib, resident_mib};

use crate::deployment::Deployment;
use crate::{Fallible, Rounds, Run, documents};

/// Time from the first response to the measurement. It includes a flush of Envoy's stats.
const SETTLE_TIME: Duration = Duration::from_secs(6);

/// Compares the anonymous memory of the agents.
pub(crate) fn agent(run: &Run, results: &mut Results) -> Fallible<()> {
    let add_route = |deployment: &Deployment<'_>| deployment.apply(&documents::prefixes(1));
    let rounds = measure(run, add_route, |deployment| deployment.agent_id())?;
    results.add("agent_memory_mib", rounds.median(|[current, ..]| current));
    results.add(
        "agent_memory_before_mib",
        rounds.median(|[_, older, ..]| older),
    );
    results.add(
        "agent_memory_ratio",
        rounds.median(|[current, older, ..]| current / older),
    );
    Ok(())
}

/// Compares the anonymous memory of Envoys with many clusters, each with a route and an endpoint.
/// Resident memory adds the pages of the Envoy binary, which all Envoys of a host share.
pub(crate) fn envoy(run: &Run, results: &mut Results) -> Fallible<()> {
    let add_services = |deployment: &Deployment<'_>| {
        let (routes, dataplanes) = documents::services(run.routes, deployment.address());
        deployment.register(&dataplanes)?;
        deployment.apply(&routes)
    };
    let rounds = measure(run, add_services, |deployment| deployment.envoy_id())?;
    results.add(
        "envoy_memory_5000_mib",
        rounds.median(|[current, ..]| current),
    );
    results.add(
        "envoy_memory_5000_before_mib",
        rounds.median(|[_, older, ..]| older),
    );
    results.add(
        "envoy_memory_5000_ratio",
        rounds.median(|[current, older, ..]| current / older),
    );
    results.add(
        "envoy_resident_5000_ratio",
        rounds.median(|[.., current, older]| current / older),
    );
    Ok(())
}

/// Returns the anonymous memory of a process for the current and the older binary, and then the
/// resident memory for both, in MiB.
fn measure(
    run: &Run,
    configure: impl Fn(&Deployment<'_>) -> Fallible<()>,
    process: impl Fn(&Deployment<'_>) -> Fallible<u32>,
) -> Fallible<Rounds<4>> {
    let current = Deployment::start(run, &run.current)?;
    let older = Deployment::start(run, &run.older)?;
    configure(&current)?;
    configure(&older)?;
    Rounds::measure(run, || {
        let restart =
            async { tokio::try_join!(current.restart_gateway(), older.restart_gateway()) };
        run.runtime.block_on(restart)?;
        std::thread::sleep(SETTLE_TIME);
        let current = process(&current)?;
        let older = process(&older)?;
        Ok([
            anonymous_mib(current)?,
            anonymous_mib(older)?,
            resident_mib(current)?,
            resident_mib(older)?,
        ])
    })
}
