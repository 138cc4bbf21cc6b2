//! Reports whether this node and its peers can write.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::disk::monitor::DiskState;
use crate::error::Error;
use crate::handle::{Inner, Store};

impl Store {
    /// Watches this node's disk, which is measured at least once per second.
    pub fn disk(&self) -> watch::Receiver<DiskState> {
        self.inner.disk.subscribe()
    }

    /// Watches the disks of the other nodes, by node ID. May include former members.
    pub fn peer_disks(&self) -> watch::Receiver<BTreeMap<u64, DiskState>> {
        self.inner.disk.subscribe_to_peers()
    }

    /// Returns the disks of this node and of the members that answered its latest ping, by node ID.
    pub fn disks(&self) -> BTreeMap<u64, DiskState> {
        let Inner { disk, members, .. } = &*self.inner;
        let members = members.borrow();
        let peers = members
            .nodes
            .iter()
            .filter_map(|node| Some((node.id, disk.peer(node.id)?)));
        peers.chain([(members.local_id, disk.latest())]).collect()
    }

    /// Returns the number of log entries that this node has both applied and synced to its disk. A
    /// leader applies what its followers have synced, so its own disk can be behind.
    pub fn durable_entries(&self) -> u64 {
        let applied = *self.inner.applied.borrow();
        applied.min(self.inner.log_reader.synced_entries())
    }
}

impl Inner {
    /// Fails if this node cannot write. Measures the disk only if it was last found unusable.
    pub(super) fn check_disk(&self) -> Result<(), Error> {
        if self.disk.latest().can_write() {
            return Ok(());
        }
        let checked = self.disk.check();
        checked.map_err(|reason| self.stopped_or_retry(&reason))
    }
}
