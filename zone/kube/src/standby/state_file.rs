//! The file through which `torii-kube` starts and stops the other containers of its pod.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::recovery::DirWatcher;

/// A pod goes through these in order. It keeps its state when a container restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaState {
    Standby,
    Active,
    Retired,
}

/// Its suffix has the state, so that a change is a rename, which also works on a full disk.
pub(super) struct StateFile(PathBuf);

impl StateFile {
    pub(super) fn new(path: &Path) -> Self {
        Self(path.to_owned())
    }

    fn path(&self, state: ReplicaState) -> PathBuf {
        self.0.with_extension(match state {
            ReplicaState::Standby => "standby",
            ReplicaState::Active => "active",
            ReplicaState::Retired => "retired",
        })
    }

    pub(super) fn read(&self) -> ReplicaState {
        // In the order of the renames, so that one in between is not missed.
        for state in [ReplicaState::Active, ReplicaState::Retired] {
            if self.path(state).exists() {
                return state;
            }
        }
        ReplicaState::Standby
    }

    pub(super) fn write(&self, state: ReplicaState) -> io::Result<()> {
        match self.read() {
            ReplicaState::Standby => fs::write(self.path(state), []),
            current => fs::rename(self.path(current), self.path(state)),
        }
    }

    pub(super) async fn wait_for(&self, state: ReplicaState) {
        let mut watcher = DirWatcher::new(&self.0.with_file_name("."));
        while self.read() != state {
            watcher.changed().await;
        }
    }
}
