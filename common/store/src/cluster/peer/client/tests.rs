use std::future::pending;

use tokio::time::{sleep, timeout};

use crate::cluster::peer::transport::CallFuture;

use super::*;

/// A peer that answers nothing, or refuses everything.
struct Useless {
    refuses: bool,
}

impl Messages for Useless {
    fn call(&self, peer: &Member, _call: PeerRpc) -> CallFuture {
        let refused = RpcError::Refused {
            peer: peer.name.clone(),
            reason: "its disk is full".into(),
        };
        if self.refuses {
            return Box::pin(async { Err(refused) });
        }
        Box::pin(pending())
    }
}

fn peers(refuses: bool) -> Peers {
    Peers::new(
        Some(PeerTransport::messages(Useless { refuses })),
        Vec::new(),
        &RaftTimeouts::default(),
    )
}

/// Asks node 7 as somebody who does not wait for long.
async fn ask(peers: &Peers) {
    let peer = Peer::default();
    let asked = peers.call(7, &peer, PeerRpc::Presence);
    let _ = timeout(Duration::from_millis(50), asked).await;
}

/// A follower asks others at elections only. A node that starts would take one of them for absent, and not wait for what
/// that one remembers.
#[tokio::test(start_paused = true)]
async fn a_peer_that_was_asked_once_in_vain_is_not_silent_since_then() {
    let peers = peers(false);
    ask(&peers).await;
    sleep(Duration::from_secs(3600)).await;
    assert_eq!(peers.silence(), BTreeMap::new());
    ask(&peers).await;
    assert!(peers.silence()[&7] < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_peer_is_silent_for_as_long_as_it_is_asked_in_vain() {
    let peers = peers(false);
    let begin = Instant::now();
    for _ in 0..100 {
        ask(&peers).await;
        sleep(Duration::from_millis(300)).await;
    }
    ask(&peers).await;
    assert_eq!(peers.silence()[&7], begin.elapsed());
    // One question may take long.
    let peer = Peer::default();
    let question = peers.call(7, &peer, PeerRpc::Presence);
    let _ = timeout(Duration::from_secs(9), question).await;
    assert_eq!(peers.silence()[&7], begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_refuses_is_there_but_does_nothing() {
    let peers = peers(true);
    let begin = Instant::now();
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        ask(&peers).await;
    }
    assert_eq!(peers.silence(), BTreeMap::new());
    assert!(peers.idleness()[&7] > begin.elapsed() / 2);
}
