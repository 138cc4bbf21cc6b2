//! Kills the leader while clients write, and checks that no acknowledged write is lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;
use torii_local::{LocalDeployment, wait_until};
use torii_resource::registry;

use crate::{DEADLINE, without_envoy};

const WRITERS: usize = 4;
const KILLS: usize = 3;

pub(crate) fn route_document(name: &str, value: u64) -> String {
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: {name}\nselectors:\n- match:\n    kuma.io/service: x\n    value: v{value}\nconf:\n  tcp:\n    \
         rules:\n    - backends:\n      - destination:\n          kuma.io/service: y\n"
    )
}

fn route_value(item: &Value) -> Option<u64> {
    item["selectors"][0]["match"]["value"]
        .as_str()?
        .strip_prefix('v')?
        .parse()
        .ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_leader_kills() {
    let deployment = Arc::new(
        LocalDeployment::start(without_envoy().zones(&[]))
            .await
            .unwrap(),
    );
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..WRITERS)
        .map(|writer| {
            let deployment = Arc::clone(&deployment);
            let stop = Arc::clone(&stop);
            tokio::spawn(async move { run_writer(&deployment, writer, &stop).await })
        })
        .collect();
    for _ in 0..KILLS {
        let leader = deployment.leader().await.unwrap();
        // Let this leader commit some writes first.
        let before = deployment.status().await.unwrap().revision;
        wait_until("writes make progress", DEADLINE, || async {
            let revision = deployment
                .status()
                .await
                .map_err(|error| error.to_string())?
                .revision;
            (revision > before + 20)
                .then_some(())
                .ok_or_else(|| format!("revision {revision}"))
        })
        .await
        .unwrap();
        let server = deployment.global(leader).unwrap();
        server.kill9().await;
        deployment.leader().await.unwrap();
        server.start().await.unwrap();
        deployment.wait_global_ready(leader).await.unwrap();
    }
    stop.store(true, Ordering::Relaxed);
    let mut acknowledged = BTreeMap::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }
    let kind = &registry::by_name("MeshGatewayRoute").unwrap().descriptor;
    let stored = deployment
        .client()
        .unwrap()
        .list(kind, Some("default"))
        .await
        .unwrap();
    let stored: BTreeMap<String, u64> = stored
        .iter()
        .filter_map(|item| Some((item["name"].as_str()?.to_owned(), route_value(item)?)))
        .collect();
    assert!(
        acknowledged.len() > 20,
        "only {} writes were acknowledged",
        acknowledged.len()
    );
    for (name, value) in acknowledged {
        let found = stored.get(&name).copied().unwrap_or_default();
        assert!(
            found >= value,
            "{name}: acknowledged value {value}, but found {found}"
        );
    }
    Arc::into_inner(deployment).unwrap().stop().await;
}

/// Writes increasing values to this writer's resources until stopped. Returns the last acknowledged
/// value for each name.
async fn run_writer(
    deployment: &LocalDeployment,
    writer: usize,
    stop: &AtomicBool,
) -> BTreeMap<String, u64> {
    let client = deployment.client().unwrap();
    let mut acknowledged = BTreeMap::new();
    let mut value = 0;
    while !stop.load(Ordering::Relaxed) {
        value += 1;
        let name = format!("w{writer}-{}", value % 50);
        // Neither an error nor an unknown outcome counts as an acknowledgment.
        if client
            .apply(route_document(&name, value), |_, _| name.clone())
            .await
            .is_ok()
        {
            acknowledged.insert(name, value);
        }
    }
    acknowledged
}
