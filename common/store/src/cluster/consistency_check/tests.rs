use crate::cluster::members::Member;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::peer::transport::{CallFuture, Messages, PeerTransport};
use crate::config::RaftTimeouts;
use crate::disk::codec;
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
fn the_one_that_stands_alone_is_named() {
    let [a, b, c] = [1, 2, 3].map(node);
    let named = |b_same, c_same| -> Vec<u64> {
        let differing = differing(Some(&a), &[(&b, b_same), (&c, c_same)]);
        differing.iter().map(|node| node.id).collect()
    };
    assert!(named(true, true).is_empty());
    assert_eq!(named(true, false), [3]);
    assert_eq!(named(false, false), [1]);
}

#[test]
fn of_two_it_is_the_one_that_does_not_lead() {
    let [a, b] = [1, 2].map(node);
    let named = differing(Some(&a), &[(&b, false)]);
    assert_eq!(named, std::slice::from_ref(&b));
}

fn view(epoch: u64) -> View {
    View::new(State {
        revision: Revision(5),
        epoch,
        ..State::default()
    })
}

/// Node 2 has what node 1 has, node 3 has not.
struct Others;

impl Messages for Others {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        assert!(matches!(call, PeerRpc::Digest(_)));
        let answer = Some((Revision(5), view(peer.id / 3).digest()));
        let answer = codec::encode(&answer).unwrap();
        Box::pin(async move { Ok(answer) })
    }
}

#[tokio::test]
async fn a_leader_finds_the_replica_that_differs_and_says_so() {
    let feed = WatchHub::new(RetentionLimits {
        batches: 1,
        bytes: 1,
        age: None,
    });
    feed.publish(view(0), Vec::new());
    let members = Membership {
        nodes: [1, 2, 3].map(node).into(),
        leader: Some(1),
        term: 1,
        this: 1,
    };
    let (end, ends) = watch::channel(StopReason::Running);
    let (differing, mut seen) = watch::channel(Vec::new());
    let comparison = ConsistencyCheck {
        feed,
        peers: Arc::new(Peers::new(
            Some(PeerTransport::messages(Others)),
            Vec::new(),
            &RaftTimeouts::default(),
        )),
        members: watch::channel(members).1,
        end: ends,
        every: Duration::from_millis(1),
        differing,
    };
    let running = tokio::spawn(comparison.run());
    let named = seen.wait_for(|nodes| !nodes.is_empty()).await.unwrap();
    assert_eq!(*named, [node(3)]);
    drop(named);
    end.send_replace(StopReason::Asked);
    running.await.unwrap();
}
