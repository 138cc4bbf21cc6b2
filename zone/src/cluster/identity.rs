//! Passes the zone's CA, tunnel identity and first admin token to the nodes that join. They are store
//! metadata, which the REST API and backups do not show.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use torii_auth::local_ca;
use torii_cluster::ca_state::ZONE_CA_KEY;
use torii_cluster::node_dir::write_file;
use torii_store::Store;

use super::ZoneClusterError;
use crate::cross_zone::tunnel;
use crate::pki::identity::ADMIN_TOKEN_FILE;

const CA_CERTIFICATE_KEY: &str = "cluster/ca-certificate";
const TUNNEL_KEY: &str = "cluster/tunnel";

/// Returns the metadata key and the path of each file. The tunnel identity never changes. It is last, so a node
/// that has it has the others.
fn files(dir: &Path) -> [(&'static str, PathBuf); 4] {
    [
        ("cluster/admin-token", dir.join(ADMIN_TOKEN_FILE)),
        (ZONE_CA_KEY, local_ca::key_file(dir)),
        (CA_CERTIFICATE_KEY, dir.join(local_ca::CA_CERTIFICATE)),
        (TUNNEL_KEY, dir.join(tunnel::FILE_NAME)),
    ]
}

/// Stores the files in the first node's data directory, and gives the cluster its ID.
pub(crate) async fn share(store: &Store, dir: &Path) -> Result<(), ZoneClusterError> {
    let mut proposal = super::new_id();
    for (key, path) in files(dir) {
        let content = match fs::read(&path) {
            Ok(content) => content,
            // An operator may have removed the admin token.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(ZoneClusterError::Read(path, error)),
        };
        proposal
            .metadata
            .insert(key.to_owned(), Some(content.into()));
    }
    store.propose(proposal).await?;
    Ok(())
}

/// Waits until this node's replica has the files, and writes them unless the node has them. After a
/// rotation of the CA, its files are replaced when the identity is loaded.
pub(crate) async fn receive(store: &Store, dir: &Path) -> Result<(), ZoneClusterError> {
    super::wait_for(store, |view| super::id(view).is_some()).await;
    let view = store.view();
    let local = fs::read(dir.join(tunnel::FILE_NAME)).unwrap_or_default();
    if local_ca::exists(dir)
        && view
            .metadata_value(TUNNEL_KEY)
            .is_some_and(|shared| *shared == local)
    {
        return Ok(());
    }
    for (key, path) in files(dir) {
        if let Some(content) = view.metadata_value(key) {
            write_file(&path, content, key != CA_CERTIFICATE_KEY)?;
        }
    }
    Ok(())
}
