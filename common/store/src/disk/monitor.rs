//! Watches whether a node can write: its free disk space, and whether its log writes finish.
//!
//! Each node measures its own disk and returns the result in its responses to pings, so every node
//! knows the disks of the peers that it reaches (decision 035).

use std::collections::BTreeMap;
use std::fmt;
use std::mem::discriminant;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::cluster::status::StopReason;
use crate::disk::writer::WriteProgress;
use crate::env::StoreEnv;
use crate::metrics;

/// Multiple of the reserve below which free space is low.
const LOW_SPACE_RESERVES: u64 = 8;
/// Seconds after which an unfinished write counts as stalled. A disk that is merely slow must not
/// cost an election.
const STALL_SECONDS: u64 = 10;
/// Seconds without a write after which an empty one tests the disk.
const IDLE_SECONDS: u64 = 5;

/// Whether a node's disk accepts writes. Displays as the cause and the fix. Peers exchange it as
/// JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskState {
    /// Writes finish, and there is enough free space.
    Healthy,
    /// Free space is below eight times the reserve. The node still accepts writes.
    Low {
        /// Free space in MiB.
        free_mib: u64,
        /// [`StoreConfig::reserve_bytes`](crate::StoreConfig) in MiB.
        reserved_mib: u64,
    },
    /// Only the reserve for purges, votes, snapshots and restarts is left.
    Full {
        /// Free space in MiB.
        free_mib: u64,
        /// [`StoreConfig::reserve_bytes`](crate::StoreConfig) in MiB.
        reserved_mib: u64,
    },
    /// A log write has not finished for at least ten seconds.
    Stalled {
        /// Age of the oldest unfinished write.
        seconds: u64,
    },
}

impl DiskState {
    fn new(free_bytes: u64, reserved_bytes: u64, write_seconds: u64) -> Self {
        let free_mib = free_bytes >> 20;
        let reserved_mib = reserved_bytes >> 20;
        // A write also waits on a full disk, so the lack of space comes first.
        if free_bytes < reserved_bytes {
            Self::Full {
                free_mib,
                reserved_mib,
            }
        } else if write_seconds >= STALL_SECONDS {
            Self::Stalled {
                seconds: write_seconds,
            }
        } else if free_bytes < reserved_bytes.saturating_mul(LOW_SPACE_RESERVES) {
            Self::Low {
                free_mib,
                reserved_mib,
            }
        } else {
            Self::Healthy
        }
    }

    /// Returns whether the node accepts writes and log entries. If not, it keeps running and
    /// resumes when its disk recovers.
    pub fn can_write(&self) -> bool {
        matches!(self, Self::Healthy | Self::Low { .. })
    }
}

impl fmt::Display for DiskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healthy => f.write_str("the disk is healthy"),
            Self::Low {
                free_mib,
                reserved_mib,
            } => write!(
                f,
                "disk space is low: {free_mib} MiB free, and writes stop below {reserved_mib} MiB; free some space in the data directory's file system"
            ),
            Self::Full {
                free_mib,
                reserved_mib,
            } => write!(
                f,
                "cannot write because its disk is full: {free_mib} MiB free, {reserved_mib} MiB reserved; free some space in the data directory's file system"
            ),
            Self::Stalled { seconds } => write!(
                f,
                "cannot write because its disk is stalled: a write has not finished for {seconds} s; check the data directory's device and file system"
            ),
        }
    }
}

/// The state of this node's disk, and the latest states that its peers reported. Clones share
/// state.
#[derive(Clone, Debug)]
pub(crate) struct DiskMonitor(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    env: Arc<dyn StoreEnv>,
    reserved_bytes: u64,
    /// Node name, for error messages.
    node_name: String,
    /// Age of the write in progress.
    write_seconds: AtomicU64,
    state: watch::Sender<DiskState>,
    peers: watch::Sender<BTreeMap<u64, DiskState>>,
}

impl DiskMonitor {
    pub(crate) fn new(env: Arc<dyn StoreEnv>, reserved_bytes: u64, node_name: String) -> Self {
        let monitor = Self(Arc::new(Shared {
            env,
            reserved_bytes,
            node_name,
            write_seconds: AtomicU64::new(0),
            state: watch::Sender::new(DiskState::Healthy),
            peers: watch::Sender::default(),
        }));
        monitor.measure();
        monitor
    }

    /// Measures the disk now, and publishes the result.
    pub(crate) fn measure(&self) -> DiskState {
        let free_bytes = self.0.env.free_bytes().unwrap_or(u64::MAX);
        let write_seconds = self.0.write_seconds.load(Ordering::Relaxed);
        let state = DiskState::new(free_bytes, self.0.reserved_bytes, write_seconds);
        self.0.state.send_if_modified(|published| {
            let previous = std::mem::replace(published, state);
            if discriminant(&previous) != discriminant(&state) {
                match state {
                    DiskState::Healthy => tracing::info!("the disk has recovered"),
                    DiskState::Low { .. } => tracing::warn!(%state, "disk space is low"),
                    _ => tracing::error!(%state, "rejecting writes until the disk recovers"),
                }
            }
            previous != state
        });
        state
    }

    /// Checks that the node can write.
    ///
    /// # Errors
    /// Returns a user-facing message if the disk is full or stalled.
    pub(crate) fn check(&self) -> Result<(), String> {
        let state = self.measure();
        if state.can_write() {
            return Ok(());
        }
        Err(format!("node {} {state}", self.0.node_name))
    }

    /// Returns the latest measurement, which is at most a second old.
    pub(crate) fn latest(&self) -> DiskState {
        *self.0.state.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<DiskState> {
        self.0.state.subscribe()
    }

    pub(crate) fn subscribe_to_peers(&self) -> watch::Receiver<BTreeMap<u64, DiskState>> {
        self.0.peers.subscribe()
    }

    /// Records a peer's response to a ping. `None` means that its state is unknown.
    pub(crate) fn record_peer(&self, id: u64, state: Option<DiskState>) {
        self.0.peers.send_if_modified(|peers| {
            let previous = match state {
                Some(state) => peers.insert(id, state),
                None => peers.remove(&id),
            };
            previous != state
        });
    }

    /// Returns the state of a peer that answered its latest ping.
    pub(crate) fn peer(&self, id: u64) -> Option<DiskState> {
        self.0.peers.borrow().get(&id).copied()
    }

    /// Returns the node's wall-clock time.
    pub(crate) fn now(&self) -> Timestamp {
        self.0.env.now()
    }

    /// Measures the disk every second until the store stops.
    ///
    /// # Errors
    /// Returns the cause if a test write fails. Raft would not notice that before its next write.
    pub(crate) async fn run(
        self,
        writes: WriteProgress,
        stop_reason: watch::Receiver<StopReason>,
    ) -> Result<(), String> {
        // Counting rounds instead of reading a clock keeps a paused process from looking stalled.
        let mut previous = writes.position();
        let mut seconds = 0;
        while *stop_reason.borrow() == StopReason::Running {
            let position = writes.position();
            if std::mem::replace(&mut previous, position) != position {
                seconds = 0;
            }
            let write_seconds = if position.is_writing() { seconds } else { 0 };
            self.0.write_seconds.store(write_seconds, Ordering::Relaxed);
            let state = self.measure();
            metrics::set_disk(state, self.0.env.free_bytes(), write_seconds);
            if !position.is_writing() && seconds >= IDLE_SECONDS && state.can_write() {
                writes.test_disk();
            }
            sleep(Duration::from_secs(1)).await;
            seconds += 1;
            writes.check_tests()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_comes_before_the_reserve_and_lack_of_space_explains_a_stall() {
        let state = |free_mib: u64, seconds| DiskState::new(free_mib << 20, 64 << 20, seconds);
        assert_eq!(state(512, 9), DiskState::Healthy);
        assert!(matches!(state(511, 0), DiskState::Low { .. }));
        assert!(state(64, 0).can_write());
        assert!(matches!(state(63, 80), DiskState::Full { .. }));
        assert_eq!(state(64, 10), DiskState::Stalled { seconds: 10 });
    }
}
