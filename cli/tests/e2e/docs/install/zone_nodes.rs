//! Kills and partitions the nodes of a zone while a client writes to it. `TORII_UNATTENDED_FAULTS` is
//! the number of faults, 4 by default.

use super::{SINGLE_NODE_HEADING, SimulatedHosts, VM_GUIDE};
use crate::unattended::record;

/// The name and the host of each node.
const NODES: [(&str, &str); 3] = [("east", "east-cp"), ("b", "east-b"), ("c", "east-c")];

/// Writes Secrets and revokes tokens, which only the zone stores, and lists what was acknowledged.
const WRITER: &str = r#"touch written revoked
(
  for number in $(seq 100000); do
    [ ! -e stop ] || break
    name=w$number
    if echo "{type: Secret, mesh: default, name: $name, data: YQ==}" | torii apply -f - --context east; then
      echo $name >> written
    fi
    if torii generate user-token --name $name --valid-for 24h --context east && torii tokens revoke --name $name --context east; then
      echo $name >> revoked
    fi
  done
  touch stopped
) > /dev/null 2>&1 &"#;

/// The first further revocation may have been under way.
const WAIT_FOR_WRITES: &str =
    "goal=$(($(wc -l < revoked) + 2)); until [ $(wc -l < revoked) -ge $goal ]; do sleep 0.1; done";

/// Clients and the global control plane still reach the node.
const PARTITION: &str = "nft 'table ip partition { chain input { type filter hook input priority 0; \
                         tcp dport 5696 drop; tcp sport 5696 drop; }; }'";

/// Waits until all nodes are reachable, and returns the index of the leader.
async fn leader(hosts: &SimulatedHosts) -> usize {
    let wait = "until torii zone members --context east > members && grep -qw leader members && ! grep -qw no members; \
                do sleep 0.2; done; grep -w leader members";
    let row = hosts.run("workstation", wait).await;
    NODES
        .iter()
        .position(|(name, _)| row.split_whitespace().next() == Some(*name))
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-unattended`"]
async fn measure_lost_zone_writes() {
    let Some(hosts) = SimulatedHosts::create("zone_nodes::measure_lost_zone_writes").await else {
        return;
    };
    hosts
        .run_guide(VM_GUIDE, |heading| heading != SINGLE_NODE_HEADING)
        .await;
    hosts
        .run_guide("docs/install/zone-nodes.md", |_| true)
        .await;
    let power = async |action: &str, host: &str| {
        hosts
            .0
            .run(&format!("/run/hosts/bin/hosts.sh power_{action} {host}"))
            .await;
    };
    let faults: usize =
        std::env::var("TORII_UNATTENDED_FAULTS").map_or(4, |count| count.parse().unwrap());
    hosts.run("workstation", WRITER).await;
    for fault in 0..faults {
        let index = leader(&hosts).await;
        let (_, leader) = NODES[index];
        let (_, follower) = NODES[(index + 1) % NODES.len()];
        hosts.run("workstation", WAIT_FOR_WRITES).await;
        if fault % 2 == 1 {
            let host = if fault % 4 == 1 { leader } else { follower };
            hosts.run(host, PARTITION).await;
            hosts.run("workstation", WAIT_FOR_WRITES).await;
            hosts.run(host, "nft delete table ip partition").await;
            continue;
        }
        // The quorum after the kill then includes a node that has missed writes.
        let has_lagging_node = fault % 4 == 2;
        if has_lagging_node {
            power("off", follower).await;
            hosts.run("workstation", WAIT_FOR_WRITES).await;
        }
        power("off", leader).await;
        if has_lagging_node {
            power("on", follower).await;
        }
        hosts.run("workstation", WAIT_FOR_WRITES).await;
        power("on", leader).await;
    }
    hosts
        .run(
            "workstation",
            "touch stop; until [ -e stopped ]; do sleep 0.1; done",
        )
        .await;
    // Only the leader connects to the global control plane.
    let (_, cut_off) = NODES[leader(&hosts).await];
    hosts.run(cut_off, &PARTITION.replace("5696", "5685")).await;
    let reaches_zone =
        "echo '{type: Secret, mesh: default, name: from-global, data: YQ==}' | torii apply -f -
        until torii get secret from-global --context east; do sleep 0.5; done";
    hosts.run("workstation", reaches_zone).await;
    assert_ne!(NODES[leader(&hosts).await].1, cut_off);

    let mut lost = Vec::new();
    for (file, list) in [
        ("written", "torii get secrets --context east"),
        (
            "revoked",
            "torii tokens list --context east | grep -w revoked",
        ),
    ] {
        let acknowledged = hosts.run("workstation", &format!("cat {file}")).await;
        assert!(acknowledged.lines().count() >= faults, "{acknowledged}");
        let stored = hosts.run("workstation", list).await;
        for name in acknowledged.lines() {
            if !stored.split_whitespace().any(|word| word == name) {
                lost.push(format!("{file} {name}"));
            }
        }
    }
    record("lost_zone_writes", lost.len());
    assert!(lost.is_empty(), "{lost:?}");
}
