//! Measures the zone's CPU time for a changed MeshTimeout that selects all sidecars, the sidecars of
//! one Service, or the traffic of all sidecars to one Service. The sidecars are simulated, and each
//! can reach every Service.

use std::time::Instant;

use serde_json::{Value, json};

use torii_bench::pods;
use torii_bench::results::Results;
use torii_bench::sidecars::Sidecars;
use torii_bench::zone::{BenchResult, SidecarZone, TIMEOUT, env_number};
use torii_local::wait_until;
use torii_testing::proc_stats::cpu_seconds;

use crate::median;

/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
const NET: u8 = 74;
const REPLICAS: usize = 10;

pub(crate) async fn measure(rounds: usize, results: &mut Results) -> BenchResult<()> {
    let services = env_number("TORII_BENCH_PROXIES", 1_000)
        .div_ceil(REPLICAS)
        .max(2);
    let proxies = services * REPLICAS;
    let zone = SidecarZone::start(NET, services, proxies).await?;
    zone.write((0..services).flat_map(pods::service).collect())
        .await?;
    let sidecars = Sidecars::connect(&zone.deployment, &zone.clients).await?;
    sidecars.wait_for(services - 1).await?;
    let mut idle = zone.wait_until_idle().await?;

    let mesh = json!({"kind": "Mesh"});
    let one_workload = json!({"kind": "Dataplane", "labels": {"app": "app-0"}});
    let one_service = json!({"kind": "MeshService", "name": pods::service_tag(1)});
    // Each sets a field that no other one overrides, so that all selected sidecars change.
    let candidates = [
        (&mesh, &mesh, "requestTimeout", proxies, 0),
        (&one_workload, &mesh, "streamIdleTimeout", REPLICAS, 0),
        (&mesh, &one_service, "requestTimeout", proxies, 1),
    ];
    let mut times = vec![[0.0; 3]; rounds];
    for (round, times) in times.iter_mut().enumerate() {
        for (number, (candidate, time)) in candidates.iter().zip(times).enumerate() {
            let &(target, to, field, selected, service) = candidate;
            let expected = sidecars.route_updates(service) + selected;
            let timeout = json!({ field: format!("{}s", 100 * (number + 1) + round) });
            let (before, started) = (cpu_seconds(zone.pid)?, Instant::now());
            // Among equal policies, the one whose name comes first overrides the others.
            let document = policy(&format!("timeout-{}", 9 - number), target, to, &timeout);
            zone.deployment.apply(&document.to_string()).await?;
            wait_until("the sidecars have the policy", TIMEOUT, || async {
                let updates = sidecars.route_updates(service);
                (updates >= expected)
                    .then_some(())
                    .ok_or_else(|| format!("{updates} of {expected}"))
            })
            .await?;
            // Include the last ACKs and the status report.
            idle = idle.min(zone.wait_until_idle().await?);
            let cpu = cpu_seconds(zone.pid)? - before - idle * started.elapsed().as_secs_f64();
            *time = 1000.0 * cpu.max(0.0);
        }
    }
    results.add("mesh_policy_cpu_ms", median(&times, |[all, ..]| *all));
    results.add("narrow_policy_cpu_ms", median(&times, |[_, one, _]| *one));
    results.add(
        "narrow_policy_ratio",
        median(&times, |[all, one, _]| one / all),
    );
    results.add(
        "destination_policy_ratio",
        median(&times, |[all, _, to]| to / all),
    );
    zone.deployment.stop().await;
    Ok(())
}

fn policy(name: &str, target: &Value, to: &Value, http: &Value) -> Value {
    json!({"type": "MeshTimeout", "mesh": "default", "name": name, "spec": {
        "targetRef": target,
        "to": [{"targetRef": to, "default": {"http": http}}],
    }})
}
