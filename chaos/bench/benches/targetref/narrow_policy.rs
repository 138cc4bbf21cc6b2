//! Measures the zone's CPU time for a changed MeshTimeout that selects all sidecars, the sidecars of
//! one Service, or the traffic of all sidecars to one Service. The sidecars are simulated, and each
//! can reach every Service.

use serde_json::json;

use torii_bench::pods;
use torii_bench::results::Results;
use torii_bench::zone::{BenchResult, ConnectedMesh, REPLICAS, mesh_timeout};

use crate::median;

/// Third octet of the loopback addresses, chosen so as not to conflict with a running demo.
const NET: u8 = 74;

pub(crate) async fn measure(rounds: usize, results: &mut Results) -> BenchResult<()> {
    let mut connected = ConnectedMesh::start(&torii_testing::torii_binary(), NET).await?;
    let proxies = connected.zone.clients.len();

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
            let timeout = json!({ field: format!("{}s", 100 * (number + 1) + round) });
            // Among equal policies, the one whose name comes first overrides the others.
            let document = mesh_timeout(&format!("timeout-{}", 9 - number), target, to, &timeout);
            *time = 1000.0 * connected.apply(&document, selected, service).await?;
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
    connected.zone.deployment.stop().await;
    Ok(())
}
