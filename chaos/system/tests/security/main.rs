//! Security tests against real processes: access control on every port, and the impact of attacks
//! by unauthenticated clients.
//!
//! Each test starts its own deployment on unused loopback addresses.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

mod access;
mod collector;
mod fixture;

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use torii_local::wait_until;

use fixture::{Fixture, Impact};
use torii_system_tests::attacks::{ATTACKS, FORGED_LOG_LINE};
use torii_system_tests::support::{DEADLINE, with_envoy};

/// Memory limit of a control plane host, in MiB.
const MAX_MEMORY_MIB: f64 = 512.0;
/// Maximum time to serve an operator's new connection during an attack. Allows for a debug build on
/// busy cores.
const MAX_OPERATOR_LATENCY: Duration = Duration::from_secs(3);
/// Maximum log output per attack, in bytes. This includes the lines that the operator's change
/// causes.
const MAX_LOG_BYTES: u64 = 64 << 10;

/// `TORII_SECURITY=long` (`make test-security`) uses three nodes and larger counts.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn deployment_with_tight_limits_keeps_serving_under_attack() {
    let options = with_envoy();
    let long = std::env::var("TORII_SECURITY").is_ok_and(|mode| mode == "long");
    let (nodes, max_open_files) = if long { (3, 1024) } else { (1, 512) };
    // Give the attackers more file descriptors than their targets.
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    setrlimit(Resource::Nofile, raised).unwrap();
    let mut fixture = Fixture::start(options.nodes(nodes), max_open_files).await;
    let mut impacts = Vec::new();
    println!("{}", Impact::HEADER);
    for attack in ATTACKS {
        let mut impact = fixture
            .run_attack(attack, attack.counts[usize::from(long)])
            .await;
        println!("{impact} {:>6}", impact.held.count_open());
        impacts.push((attack, impact));
    }
    // Unauthenticated clients may hold an eighth of the file descriptors for 30 s. The short run
    // does not wait that long.
    let max_open = if long { 0 } else { max_open_files as usize / 8 };
    let mut failures = Vec::new();
    for (attack, impact) in &mut impacts {
        let name = attack.name;
        if impact.growth_mib > attack.max_growth_mib || impact.peak_mib > MAX_MEMORY_MIB {
            let growth = impact.growth_mib;
            let peak = impact.peak_mib;
            failures.push(format!(
                "{name}: memory grew by {growth:.0} MiB, peak {peak:.0} MiB"
            ));
        }
        if let Ok(latency) = impact.operator_latency
            && latency > MAX_OPERATOR_LATENCY
        {
            failures.push(format!("{name}: operator request took {latency:?}"));
        }
        let served = [
            &impact.health_latency,
            &impact.operator_latency,
            &impact.change_latency,
        ];
        failures.extend(served.into_iter().filter_map(|outcome| {
            let error = outcome.as_ref().err()?;
            Some(format!("{name}: {error}"))
        }));
        if impact.log_bytes > MAX_LOG_BYTES {
            failures.push(format!("{name}: logged {} bytes", impact.log_bytes));
        }
        let closed = wait_until("connections are closed", DEADLINE, || {
            let open = impact.held.count_open();
            async move {
                (open <= max_open)
                    .then_some(())
                    .ok_or_else(|| open.to_string())
            }
        });
        if let Err(error) = closed.await {
            failures.push(format!("{name}: {error}"));
        }
    }
    if let Err(error) = fixture.wait_for_access_log().await {
        failures.push(error.to_string());
    }
    if fixture.has_log_line(FORGED_LOG_LINE) {
        failures.push("an unauthenticated client forged a log line".to_owned());
    }
    fixture.deployment.check().await.unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    fixture.deployment.stop().await;
}
