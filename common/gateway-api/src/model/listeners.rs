//! The listeners of a resolved Gateway, with lookups and a diff that read no unrelated listener.

use std::iter::{Map, successors};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::{DiffItem, Iter};
use imbl::shared_ptr::DefaultSharedPtr;

use torii_resource::ResourceKey;

use super::{ListenerProtocol, ResolvedListener};
use crate::gateway::OwnerId;

/// Identifies a listener in all versions of its Gateway, and sorts like [`ResolvedListeners::iter`].
/// A listener gets another ID when it is closed, or moves within its Gateway or ListenerSet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListenerId {
    pub(crate) is_closed: bool,
    pub(crate) owner: Arc<OwnerId>,
    pub(crate) index: usize,
}

/// A listener that was added, changed or removed.
#[derive(Clone, Copy, Debug)]
pub struct ListenerChange<'a> {
    /// The listener.
    pub id: &'a ListenerId,
    /// `None` if it was added.
    pub before: Option<&'a Arc<ResolvedListener>>,
    /// `None` if it was removed.
    pub after: Option<&'a Arc<ResolvedListener>>,
}

/// Whether the port is a UDP port, its number, and a hostname.
type Address = (bool, u32, Arc<str>);
type Entry<'a> = (&'a ListenerId, &'a Arc<ResolvedListener>);

/// The listeners that can be served: the Gateway's own, then those of its ListenerSets, then the
/// [closed](ListenerProtocol::TlsClosed) ones. No two conflict. A clone takes constant time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResolvedListeners {
    by_id: OrdMap<ListenerId, Arc<ResolvedListener>>,
    by_address: OrdMap<Address, ListenerId>,
    owners: OrdMap<ResourceKey, Arc<OwnerId>>,
}

fn address_of(listener: &ResolvedListener) -> Address {
    let is_udp = listener.protocol == ListenerProtocol::Udp;
    (is_udp, listener.port, Arc::clone(&listener.hostname))
}

impl ResolvedListeners {
    /// Returns the number of listeners.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether there is no listener.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns all listeners, in order.
    pub fn iter(&self) -> impl Iterator<Item = &ResolvedListener> + Clone {
        self.into_iter()
    }

    /// Returns all listeners with their IDs, in order.
    pub fn entries(&self) -> impl Iterator<Item = (&ListenerId, &Arc<ResolvedListener>)> + Clone {
        self.by_id.iter()
    }

    /// Returns the listener with this ID.
    pub fn get(&self, id: &ListenerId) -> Option<&Arc<ResolvedListener>> {
        self.by_id.get(id)
    }

    /// Returns the differences from another version, in the order of the IDs. A hostname can therefore be
    /// added under one ID before it is removed under another.
    pub fn changes_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = ListenerChange<'a>> {
        before.by_id.diff(&self.by_id).map(|item| match item {
            DiffItem::Add(id, new) => ListenerChange {
                id,
                before: None,
                after: Some(new),
            },
            DiffItem::Update { old, new } => ListenerChange {
                id: new.0,
                before: Some(old.1),
                after: Some(new.1),
            },
            DiffItem::Remove(id, old) => ListenerChange {
                id,
                before: Some(old),
                after: None,
            },
        })
    }

    /// Returns the listeners of the Gateway itself.
    pub fn of_gateway(&self) -> impl Iterator<Item = &ResolvedListener> {
        // The key of a Gateway sorts before those of ListenerSets.
        let first = self.owners.keys().take(1);
        first
            .flat_map(|key| self.of_owner(key))
            .filter(|listener| listener.is_of_gateway())
    }

    /// Returns the listeners of one Gateway or ListenerSet.
    pub fn of_owner<'a>(
        &'a self,
        key: &ResourceKey,
    ) -> impl Iterator<Item = &'a ResolvedListener> + use<'a> {
        let owner = self.owners.get(key).into_iter();
        owner
            .flat_map(move |owner| self.entries_of(owner))
            .map(|(_, listener)| &**listener)
    }

    /// Returns the listener that has exactly this hostname on a TCP port.
    pub fn find(&self, port: u32, hostname: &str) -> Option<&ResolvedListener> {
        let address: Address = (false, port, hostname.into());
        self.listener(self.by_address.get(&address)?)
    }

    /// Returns the listeners of a TCP port, sorted by hostname.
    pub fn on_port(&self, port: u32) -> impl Iterator<Item = &ResolvedListener> + Clone {
        let start: Address = (false, port, Arc::default());
        let end: Address = (false, port.saturating_add(1), Arc::default());
        self.by_address
            .range(start..end)
            .filter_map(move |(_, id)| self.listener(id))
    }

    /// Returns one listener of each TCP port, and then that of each UDP port.
    pub fn one_per_port(&self) -> impl Iterator<Item = &ResolvedListener> {
        let firsts = successors(self.by_address.iter().next(), move |(address, _)| {
            let next: Address = (address.0, address.1 + 1, Arc::default());
            self.by_address.range(next..).next()
        });
        firsts.filter_map(move |(_, id)| self.listener(id))
    }

    fn listener(&self, id: &ListenerId) -> Option<&ResolvedListener> {
        self.by_id.get(id).map(Arc::as_ref)
    }

    fn entries_of<'a>(&'a self, owner: &'a Arc<OwnerId>) -> impl Iterator<Item = Entry<'a>> {
        [false, true].into_iter().flat_map(move |is_closed| {
            let id = |index| ListenerId {
                is_closed,
                owner: Arc::clone(owner),
                index,
            };
            self.by_id.range(id(0)..id(usize::MAX))
        })
    }

    /// Replaces the listeners of a Gateway or ListenerSet. An unchanged one keeps its `Arc`.
    pub(crate) fn put(&mut self, owner: &Arc<OwnerId>, new: Vec<(ListenerId, ResolvedListener)>) {
        let mut outdated = Vec::new();
        for (id, old) in self.entries_of(owner) {
            if !new
                .iter()
                .any(|(other, listener)| other == id && *listener == **old)
            {
                outdated.push((id.clone(), address_of(old)));
            }
        }
        for (id, address) in outdated {
            self.by_id.remove(&id);
            // Another owner may already have taken the hostname.
            if self.by_address.get(&address) == Some(&id) {
                self.by_address.remove(&address);
            }
        }
        if new.is_empty() {
            self.owners.remove(&owner.key);
        } else if !self.owners.contains_key(&owner.key) {
            self.owners.insert(owner.key.clone(), Arc::clone(owner));
        }
        for (id, listener) in new {
            if !self.by_id.contains_key(&id) {
                self.by_address.insert(address_of(&listener), id.clone());
                self.by_id.insert(id, Arc::new(listener));
            }
        }
    }
}

impl<'a> IntoIterator for &'a ResolvedListeners {
    type Item = &'a ResolvedListener;
    type IntoIter = Map<
        Iter<'a, ListenerId, Arc<ResolvedListener>, DefaultSharedPtr>,
        fn(Entry<'a>) -> &'a ResolvedListener,
    >;

    fn into_iter(self) -> Self::IntoIter {
        let listener: fn(Entry<'a>) -> &'a ResolvedListener = |entry| entry.1.as_ref();
        self.by_id.iter().map(listener)
    }
}
