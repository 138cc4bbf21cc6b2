//! A node whose data are damaged never serves from them, nor from what is left of them. Its folder is set aside, and it
//! comes back as another node, with nothing: what it had acknowledged and voted for is forgotten, so its old number must
//! not be used again.
//!
//! The folders that were set aside are the memory of this: `DATA.damaged-1`, `DATA.damaged-2`. Keep them.

use std::path::{Path, PathBuf};

use crate::cluster::members::node_id;
use crate::config::StoreConfig;
use crate::disk::fs::{folder_of, sync_directory};
use crate::error::OpenError;

/// Moves a damaged data folder away, or notes that it is lost, and leaves an empty one: a node without any has lost its
/// data. The next [`Store::open`](crate::Store::open) with the same
/// configuration starts with nothing, as another node that waits until the leader adds it; see
/// [`Store::add_learner`](crate::Store::add_learner). Returns where the damaged data are.
///
/// # Errors
/// [`OpenError::Config`] for a node without peers: there is nobody it could get its data from. [`OpenError::Io`] when
/// the folder cannot be moved.
pub fn set_aside(config: &StoreConfig) -> Result<PathBuf, OpenError> {
    if config.is_single() {
        return Err(OpenError::Config(format!(
            "the data in {} are damaged or lost, and this node has no peers to get them from: restore a backup",
            config.data_dir.display()
        )));
    }
    let target = aside(&config.data_dir, generation(&config.data_dir) + 1);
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
    sync_directory(folder_of(&config.data_dir)).map_err(failed)?;
    tracing::error!(
        folder = %target.display(),
        "the data of this node cannot be used; they were set aside, and it joins anew, with nothing. To make room, \
         delete what is in that folder, but leave the folder itself"
    );
    Ok(target)
}

/// The configuration of a node that may have lost its data before: its number follows from how often.
pub(crate) fn reborn(mut config: StoreConfig) -> StoreConfig {
    let generation = generation(&config.data_dir);
    if generation > 0 {
        config.node = node_id(&format!("{:016x}#{generation}", config.node));
        config.join = true;
    }
    config
}

/// Counts how often the data in a folder were set aside.
fn generation(data_dir: &Path) -> u32 {
    (1..)
        .take_while(|number| aside(data_dir, *number).exists())
        .last()
        .unwrap_or(0)
}

fn aside(data_dir: &Path, number: u32) -> PathBuf {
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
    fn a_node_that_lost_its_data_comes_back_under_another_number_and_waits() {
        let folder = tempfile::tempdir().unwrap();
        let members = vec![Member::new("a", "h:1"), Member::new("b", "h:2")];
        let data = folder.path().join("data");
        let config =
            StoreConfig::replicated(&members[0], members.clone(), &data, StoreKeys::generate());
        assert_eq!(reborn(config.clone()).node, members[0].id);
        let mut used = vec![members[0].id];
        for number in 1..=2 {
            std::fs::create_dir_all(&data).unwrap();
            std::fs::write(data.join("x"), "x").unwrap();
            let aside = set_aside(&config).unwrap();
            assert!(aside.ends_with(format!("data.damaged-{number}")));
            assert!(aside.join("x").exists());
            assert!(data.exists(), "nothing is missing at the next start");
            assert!(!data.join("x").exists());
            let next = reborn(config.clone());
            assert!(next.join && !used.contains(&next.node));
            used.push(next.node);
        }
        // A folder that is gone is as bad as a damaged one.
        std::fs::remove_dir(&data).unwrap();
        set_aside(&config).unwrap();
        assert!(!used.contains(&reborn(config).node));
    }

    #[test]
    fn a_single_node_is_not_emptied() {
        let folder = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", folder.path());
        assert!(matches!(set_aside(&config), Err(OpenError::Config(_))));
        assert!(folder.path().exists());
    }
}
