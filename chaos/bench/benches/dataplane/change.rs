//! Measures the time from a write to the first changed response, for a gateway with many hosts.

use std::path::Path;
use std::time::{Duration, Instant};

use torii_bench::probe::{BenchResponse, Probe};
use torii_bench::results::{Results, millis};
use torii_client::RestClient;

use crate::deployment::Deployment;
use crate::{Fallible, Rounds, Run, documents};

const CHANGES_PER_ROUND: u32 = 5;
/// Pause before each change, in which Envoy frees the route table that the previous one replaced.
const PAUSE: Duration = Duration::from_millis(150);
const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn many_hosts(run: &Run, results: &mut Results) -> Fallible<()> {
    let mut gateways = [
        Gateway::start(run, &run.current)?,
        Gateway::start(run, &run.older)?,
    ];
    let rounds = Rounds::measure(run, || {
        let mut times = [Duration::ZERO; 2];
        for _ in 0..CHANGES_PER_ROUND {
            for (time, gateway) in times.iter_mut().zip(&mut gateways) {
                std::thread::sleep(PAUSE);
                *time += gateway.change(run)?;
            }
        }
        Ok(times.map(|time| millis(time / CHANGES_PER_ROUND)))
    })?;
    results.add(
        "change_5000_hosts_ms",
        rounds.median(|[current, _]| current),
    );
    results.add(
        "change_5000_hosts_before_ms",
        rounds.median(|[_, older]| older),
    );
    results.add(
        "change_5000_hosts_ratio",
        rounds.median(|[current, older]| current / older),
    );
    Ok(())
}

/// A deployment in which one route changes.
struct Gateway<'a> {
    deployment: Deployment<'a>,
    client: RestClient,
    changes: usize,
}

impl<'a> Gateway<'a> {
    fn start(run: &'a Run, binary: &Path) -> Fallible<Self> {
        let deployment = Deployment::start(run, binary)?;
        deployment.apply(&documents::hosts(run.routes))?;
        Ok(Self {
            client: deployment.local.client()?,
            deployment,
            changes: 0,
        })
    }

    /// Changes a response header and returns the time until a response has the new value.
    fn change(&mut self, run: &Run) -> Fallible<Duration> {
        let host = documents::middle_host(run.routes);
        let response = |change: usize| BenchResponse::ok(&change.to_string(), "east");
        // The probe runs only now, so that it takes no CPU time from the other deployment.
        let probe = Probe::start(self.deployment.gateway(), &documents::hostname(host));
        probe.expect(response(self.changes), response(self.changes + 1));
        self.changes += 1;
        let document = documents::host_routes(host, self.changes);
        let started = Instant::now();
        let apply = self.client.apply(document, |number, _| number.to_string());
        run.runtime.block_on(apply)?;
        let observed = probe.wait(TIMEOUT);
        if let Some(response) = probe.last_unexpected() {
            return Err(format!("unexpected response: {response:?}").into());
        }
        let observed = observed.ok_or("timed out waiting for a change to reach the gateway")?;
        Ok(observed.saturating_duration_since(started))
    }
}
