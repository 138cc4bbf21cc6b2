//! Every other node of the cluster is listened to, for as long as it is a member.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use futures::future::{self, BoxFuture};

use torii_store::{Member, Store};

use super::gossip::SharedStatus;
use crate::dial::Dialer;

/// Follows the membership, and what each other node tells of its zones. Ends when the store stops.
///
/// All nodes are followed in the caller's task: should one of them bring it down, somebody notices.
pub(crate) async fn follow(store: Store, shared: SharedStatus, dialer: Dialer) {
    let mut members = store.members();
    let mut followed: BTreeMap<(String, String), BoxFuture<'static, ()>> = BTreeMap::new();
    loop {
        let now = members.borrow_and_update().clone();
        let others = now.nodes.iter().filter(|node| node.id != now.this);
        let wanted: BTreeSet<(String, String)> = others
            .filter(|node| !shared.is_of(&node.name))
            .map(|node| (node.name.clone(), node.address.clone()))
            .collect();
        let (kept, gone): (BTreeMap<_, _>, BTreeMap<_, _>) = followed
            .into_iter()
            .partition(|(node, _)| wanted.contains(node));
        followed = kept;
        for ((name, _), following) in gone {
            // It must not tell anything after the node is forgotten.
            drop(following);
            shared.forget(&name);
        }
        for (name, address) in wanted {
            let member = Member::new(&name, &address);
            let following = || shared.clone().follow(member, dialer.clone());
            followed
                .entry((name, address))
                .or_insert_with(|| following().boxed());
        }
        // It has no end, also when there is nobody.
        let all = future::join_all(followed.values_mut()).then(|_| future::pending::<()>());
        tokio::select! {
            () = all => {}
            changed = members.changed() => if changed.is_err() {
                return;
            }
        }
    }
}
