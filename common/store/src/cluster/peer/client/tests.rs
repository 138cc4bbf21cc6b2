use std::future::pending;

use tokio::time::{sleep, timeout};

use crate::cluster::peer::transport::CallFuture;

use super::*;

/// A peer that either never responds or rejects every request.
struct FailingPeer {
    rejects: bool,
}

impl Messages for FailingPeer {
    fn call(&self, peer: &Member, _call: PeerRpc) -> CallFuture {
        let rejected = RpcError::Rejected {
            peer: peer.name.clone(),
            reason: "its disk is full".into(),
        };
        if self.rejects {
            return Box::pin(async { Err(rejected) });
        }
        Box::pin(pending())
    }
}

fn peers(rejects: bool) -> Peers {
    Peers::new(
        Some(PeerTransport::messages(FailingPeer { rejects })),
        Vec::new(),
        &RaftTimeouts::default(),
    )
}

/// Calls node 7 with a short timeout.
async fn ping(peers: &Peers) {
    let peer = Peer::default();
    let request = peers.call(7, &peer, PeerRpc::ReadIndex);
    let _ = timeout(Duration::from_millis(50), request).await;
}

/// If one failed RPC counted forever, a starting node would consider that peer down and skip it in the rollback check.
#[tokio::test(start_paused = true)]
async fn single_failed_rpc_does_not_count_as_ongoing_silence() {
    let peers = peers(false);
    ping(&peers).await;
    sleep(Duration::from_secs(3600)).await;
    assert_eq!(peers.unresponsive_for(), BTreeMap::new());
    ping(&peers).await;
    assert!(peers.unresponsive_for()[&7] < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn peer_is_unresponsive_while_rpcs_keep_failing() {
    let peers = peers(false);
    let start = Instant::now();
    for _ in 0..100 {
        ping(&peers).await;
        sleep(Duration::from_millis(300)).await;
    }
    ping(&peers).await;
    assert_eq!(peers.unresponsive_for()[&7], start.elapsed());
    // A single RPC may be pending for a long time.
    let peer = Peer::default();
    let request = peers.call(7, &peer, PeerRpc::ReadIndex);
    let _ = timeout(Duration::from_secs(9), request).await;
    assert_eq!(peers.unresponsive_for()[&7], start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn rejecting_peer_is_responsive_but_failing() {
    let peers = peers(true);
    let start = Instant::now();
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        ping(&peers).await;
    }
    assert_eq!(peers.unresponsive_for(), BTreeMap::new());
    assert!(peers.failing_for()[&7] > start.elapsed() / 2);
}
