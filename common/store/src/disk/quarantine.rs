//! Quarantines a corrupt data directory.
//!
//! A node never serves from corrupt data, not even from the intact part. Its directory is moved
//! aside and it rejoins empty, with a new node ID. The old ID must not be reused, because the node
//! has lost its votes and acknowledged entries.
//!
//! The quarantined directories (`DATA.damaged-1`, `DATA.damaged-2`, ...) determine the new ID, so
//! they must be kept.

use std::path::{Path, PathBuf};

use crate::cluster::members::node_id;
use crate::config::StoreConfig;
use crate::disk::fs::{parent_dir, sync_directory};
use crate::error::OpenError;

/// Moves a corrupt data directory aside, or records that it was lost. Returns the quarantine path.
///
/// Leaves an empty data directory, because a missing one means lost data. The next
/// [`Store::open`](crate::Store::open) with the same configuration starts as a new, empty node that
/// waits for the leader to add it (see [`Store::add_learner`](crate::Store::add_learner)).
///
/// # Errors
/// Returns [`OpenError::Config`] if the node has no peers to recover from, and [`OpenError::Io`] if
/// the directory cannot be moved.
pub fn quarantine_data(config: &StoreConfig) -> Result<PathBuf, OpenError> {
    if config.is_single() {
        return Err(OpenError::Config(format!(
            "the data in {} is corrupt or lost, and this node has no peers to recover it from: restore a backup",
            config.data_dir.display()
        )));
    }
    let target = quarantine_path(&config.data_dir, generation(&config.data_dir) + 1);
    let failed = |error: std::io::Error| OpenError::Io {
        path: target.clone(),
        reason: error.to_string(),
    };
    if config.data_dir.exists() {
        std::fs::rename(&config.data_dir, &target).map_err(failed)?;
    } else {
        std::fs::create_dir_all(&target).map_err(failed)?;
    }
    std::fs::create_dir(&config.data_dir).map_err(failed)?;
    sync_directory(parent_dir(&config.data_dir)).map_err(failed)?;
    tracing::error!(
        dir = %target.display(),
        "quarantined unusable node data; rejoining as an empty node. To free space, delete the contents of the quarantine directory but keep the directory itself"
    );
    Ok(target)
}

/// Adjusts the configuration of a node that has been quarantined before. Its ID is derived from the
/// number of quarantines.
pub(crate) fn apply_generation(mut config: StoreConfig) -> StoreConfig {
    let generation = generation(&config.data_dir);
    if generation > 0 {
        config.node_id = node_id(&format!("{:016x}#{generation}", config.node_id));
        config.join = true;
    }
    config
}

/// Returns how many times the data directory has been quarantined.
fn generation(data_dir: &Path) -> u32 {
    (1..)
        .take_while(|number| quarantine_path(data_dir, *number).exists())
        .last()
        .unwrap_or(0)
}

fn quarantine_path(data_dir: &Path, number: u32) -> PathBuf {
    let mut name = data_dir.as_os_str().to_owned();
    name.push(format!(".damaged-{number}"));
    name.into()
}

#[cfg(test)]
mod tests {
    use crate::cluster::members::Member;
    use crate::disk::encryption::StoreKeys;

    use super::*;

    #[test]
    fn quarantined_node_rejoins_with_new_id() {
        let dir = tempfile::tempdir().unwrap();
        let members = vec![Member::new("a", "h:1"), Member::new("b", "h:2")];
        let data = dir.path().join("data");
        let config =
            StoreConfig::replicated(&members[0], members.clone(), &data, StoreKeys::generate());
        assert_eq!(apply_generation(config.clone()).node_id, members[0].id);
        let mut used = vec![members[0].id];
        for number in 1..=2 {
            std::fs::create_dir_all(&data).unwrap();
            std::fs::write(data.join("x"), "x").unwrap();
            let quarantined = quarantine_data(&config).unwrap();
            assert!(quarantined.ends_with(format!("data.damaged-{number}")));
            assert!(quarantined.join("x").exists());
            assert!(
                data.exists(),
                "the data directory must exist for the next start"
            );
            assert!(!data.join("x").exists());
            let next = apply_generation(config.clone());
            assert!(next.join && !used.contains(&next.node_id));
            used.push(next.node_id);
        }
        // A missing directory is treated like a corrupt one.
        std::fs::remove_dir(&data).unwrap();
        quarantine_data(&config).unwrap();
        assert!(!used.contains(&apply_generation(config).node_id));
    }

    #[test]
    fn single_node_is_not_quarantined() {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", dir.path());
        assert!(matches!(
            quarantine_data(&config),
            Err(OpenError::Config(_))
        ));
        assert!(dir.path().exists());
    }
}
