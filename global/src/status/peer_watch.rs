//! Subscribes to the zone status of every other member.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use futures::future::{self, BoxFuture};

use torii_cluster::dial::Dialer;
use torii_store::{Member, Store};

use super::gossip::SharedStatus;

/// Keeps one status subscription per other member until the store stops.
///
/// All subscriptions run in the caller's task, so a panic in one of them does not go unnoticed.
pub(crate) async fn watch_peers(store: Store, shared: SharedStatus, dialer: Dialer) {
    let mut members = store.members();
    let mut subscriptions: BTreeMap<(String, String), BoxFuture<'static, ()>> = BTreeMap::new();
    loop {
        let membership = members.borrow_and_update().clone();
        let others = membership
            .nodes
            .iter()
            .filter(|node| node.id != membership.local_id);
        let desired: BTreeSet<(String, String)> = others
            .filter(|node| !shared.is_local_node(&node.name))
            .map(|node| (node.name.clone(), node.address.clone()))
            .collect();
        let (retained, removed): (BTreeMap<_, _>, BTreeMap<_, _>) = subscriptions
            .into_iter()
            .partition(|(node, _)| desired.contains(node));
        subscriptions = retained;
        for ((name, _), subscription) in removed {
            // Drop the subscription first, so that it cannot deliver an update after the node is
            // removed.
            drop(subscription);
            shared.remove_peer(&name);
        }
        for (name, address) in desired {
            let member = Member::new(&name, &address);
            let subscribe = || {
                let traffic = shared
                    .traffic
                    .clone()
                    .watch_peer(member.clone(), dialer.clone());
                future::join(shared.clone().watch_peer(member, dialer.clone()), traffic).map(drop)
            };
            subscriptions
                .entry((name, address))
                .or_insert_with(|| subscribe().boxed());
        }
        // Stay pending even if there are no subscriptions.
        let all = future::join_all(subscriptions.values_mut()).then(|_| future::pending::<()>());
        tokio::select! {
            () = all => {}
            changed = members.changed() => if changed.is_err() {
                return;
            }
        }
    }
}
