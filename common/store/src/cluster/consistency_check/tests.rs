use crate::cluster::members::Member;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::peer::transport::{CallFuture, Messages, PeerTransport};
use crate::cluster::peer::wire;
use crate::config::RaftTimeouts;
use crate::state::{State, View};
use crate::watch::RetentionLimits;

use super::*;

fn node(id: u64) -> Node {
    Node {
        id,
        name: format!("n{id}"),
        address: String::new(),
        voter: true,
    }
}

#[test]
fn minority_node_is_reported() {
    let [a, b, c] = [1, 2, 3].map(node);
    let reported = |b_same, c_same| -> Vec<u64> {
        let inconsistent = inconsistent_nodes(Some(&a), &[(&b, b_same), (&c, c_same)]);
        inconsistent.iter().map(|node| node.id).collect()
    };
    assert!(reported(true, true).is_empty());
    assert_eq!(reported(true, false), [3]);
    assert_eq!(reported(false, false), [1]);
}

#[test]
fn follower_is_reported_on_tie() {
    let [a, b] = [1, 2].map(node);
    let reported = inconsistent_nodes(Some(&a), &[(&b, false)]);
    assert_eq!(reported, std::slice::from_ref(&b));
}

fn view(epoch: u64) -> View {
    View::new(State {
        revision: Revision(5),
        epoch,
        ..State::default()
    })
}

/// Fake peers: node 2 matches node 1, and node 3 does not.
struct FakePeers;

impl Messages for FakePeers {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        assert!(matches!(call, PeerRpc::Digest(_)));
        let response = Some((Revision(5), view(peer.id / 3).digest()));
        let response = wire::encode(&response).unwrap();
        Box::pin(async move { Ok(response) })
    }
}

#[tokio::test]
async fn leader_detects_and_reports_inconsistent_replica() {
    let watch_hub = WatchHub::new(RetentionLimits {
        max_batches: 1,
        max_bytes: 1,
        max_age: None,
        is_user_kind: |_| false,
        history_share: |_| String::new(),
    });
    watch_hub.publish(view(0), Vec::new());
    let members = Membership {
        nodes: [1, 2, 3].map(node).into(),
        leader: Some(1),
        term: 1,
        local_id: 1,
        is_joint: false,
    };
    let (stop_tx, stop_rx) = watch::channel(StopReason::Running);
    let (inconsistent, mut inconsistent_rx) = watch::channel(Vec::new());
    let check = ConsistencyCheck {
        watch_hub,
        peers: Arc::new(Peers::new(
            Some(PeerTransport::messages(FakePeers)),
            Vec::new(),
            &RaftTimeouts::default(),
        )),
        members: watch::channel(members).1,
        stop_reason: stop_rx,
        interval: Duration::from_millis(1),
        inconsistent,
    };
    let running = tokio::spawn(check.run());
    let reported = inconsistent_rx
        .wait_for(|nodes| !nodes.is_empty())
        .await
        .unwrap();
    assert_eq!(*reported, [node(3)]);
    drop(reported);
    stop_tx.send_replace(StopReason::Shutdown);
    running.await.unwrap();
}
