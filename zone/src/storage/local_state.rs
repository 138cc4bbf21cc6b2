//! Resources that only this zone has, in a file of its data folder: its own Secrets, with the keys of the tokens that it has
//! made, and the leases of addresses that it has given to names, as far as they would not come out the same again.
//!
//! Everything else the global gives back to a zone that has lost its store. With this file it is the zone that it was, also at
//! another machine.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use torii_api::resources::system_change;
use torii_auth::tls::write_private;
use torii_resource::Resource;
use torii_resource::registry::KINDS;
use torii_runtime::clock;
use torii_store::backup::{Backup, Header};
use torii_store::{Change, Error as StoreError, KeyPrecondition, Store, StoreEvent, View};
use torii_vip::{ActiveVipCidrs, VipAllocator, VipLeases};

use crate::storage::replica;

/// Name of the file. It holds private keys.
const FILE: &str = "own.backup";
/// Name of the store's mark that is there while only a part of the file is back in it.
const PART: &str = "own/part";

/// Why a zone does not get back what only it has.
#[derive(Debug, thiserror::Error)]
pub enum LocalStateError {
    /// The file.
    #[error(
        "cannot read {path}: {source}; without the file the zone starts too, and the tokens that it has made are good for nothing then"
    )]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The store did not take it.
    #[error("cannot store what the zone had of its own: {0}")]
    Store(#[from] StoreError),
}

/// Whether the global never has a zone's resources of this kind.
pub(crate) fn stays_here(kind: &str) -> bool {
    let mut kinds = KINDS.iter().map(|entry| &entry.descriptor);
    kinds.any(|known| {
        known.name == kind && known.sync.provided_by_zone && !known.sync.consumed_by_global
    })
}

/// Whether whoever goes on as this zone has a resource from its file, or makes it again by itself.
pub(crate) fn is_kept_apart(resource: &Resource) -> bool {
    let is_apart = VipLeases::is_of_zone(&resource.key) || stays_here(resource.key.kind.as_str());
    is_apart && !replica::is_copy(resource)
}

/// The giver of the zone's own addresses.
fn allotter(view: &View) -> VipAllocator {
    let ranges = view.get(&ActiveVipCidrs::key()).map(|one| &**one);
    ActiveVipCidrs::of(ranges).allotter()
}

/// Whether the file has a resource, where this one gives addresses.
fn is_own(allotter: VipAllocator, resource: &Resource) -> bool {
    let is_kept = match VipLeases::is_of_zone(&resource.key) {
        true => VipLeases::is_memory(allotter, resource),
        false => stays_here(resource.key.kind.as_str()),
    };
    is_kept && !replica::is_copy(resource)
}

fn own(view: &View) -> Vec<Resource> {
    let of = allotter(view);
    let all = view.iter().map(Arc::as_ref);
    all.filter(|one| is_own(of, one)).cloned().collect()
}

fn read(path: &Path) -> io::Result<Vec<Resource>> {
    Ok(Backup::read(File::open(path)?, None)?.resources)
}

fn write(path: &Path, view: &View, resources: Vec<Resource>) -> io::Result<()> {
    let header = Header {
        revision: view.revision(),
        epoch: view.epoch(),
        time: clock::now(),
        resources: resources.len() as u64,
        encrypted: false,
    };
    let mut bytes = Vec::new();
    Backup { header, resources }.write(&mut bytes, None)?;
    write_private(path, &bytes)
}

/// Gives a store that has nothing of its own what the folder's file has; whether it did: then the zone is not as new as its store.
pub(crate) async fn restore(store: &Store, folder: &Path) -> Result<bool, LocalStateError> {
    let path = folder.join(FILE);
    let view = store.view();
    if !path.exists() || !own(&view).is_empty() && view.mark(PART).is_none() {
        return Ok(false);
    }
    drop(view);
    let resources = read(&path).map_err(|source| LocalStateError::File { path, source })?;
    let changes = resources.into_iter().map(|resource| Change {
        expect: KeyPrecondition::Any,
        ..system_change::create(resource)
    });
    let whole = BTreeMap::from([(PART.to_owned(), None)]);
    let part = BTreeMap::from([(PART.to_owned(), Some(Bytes::new()))]);
    for mut proposal in system_change::proposals(changes.collect(), whole) {
        if proposal.marks.is_empty() {
            proposal.marks.clone_from(&part);
        }
        proposal.by = format!("the zone's file {FILE}");
        store.propose(proposal).await?;
    }
    tracing::info!("the zone has its own Secrets from the file {FILE}");
    Ok(true)
}

/// Makes the file what the store is.
pub(crate) fn save(store: &Store, folder: &Path) {
    let (path, view) = (folder.join(FILE), store.view());
    let resources = own(&view);
    let is_so = read(&path).is_ok_and(|known| known == resources);
    if !is_so && let Err(error) = write(&path, &view, resources) {
        tracing::warn!(%error, "what only this zone has is not kept beside its store");
    }
}

/// Keeps the file as the store is. Ends with the store.
pub(crate) async fn keep(store: Store, folder: PathBuf) {
    let mut changes = store.watch(store.view().revision());
    loop {
        save(&store, &folder);
        loop {
            match changes.next().await {
                Some(StoreEvent::Batch(batch)) => {
                    let of = allotter(&store.view());
                    let changes = batch.changes.iter();
                    let mut versions = changes.flat_map(|one| one.before.iter().chain(&one.after));
                    if versions.any(|one| is_own(of, one)) {
                        break;
                    }
                }
                Some(StoreEvent::Snapshot(_)) => break,
                None => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use jiff::Timestamp;
    use torii_api::resources::system_change::create_secret;
    use torii_auth::TokenFamily;
    use torii_store::{Proposal, StoreConfig};
    use torii_vip::{VipCidrs, VipLease};

    use super::*;

    async fn open(folder: &Path, name: &str) -> Store {
        let config = StoreConfig::single("east", folder.join(name));
        Store::open(config, None).await.unwrap()
    }

    async fn written(is_so: impl Fn() -> bool) {
        let written = async {
            while !is_so() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let written = tokio::time::timeout(Duration::from_secs(60), written);
        written.await.unwrap();
    }

    #[tokio::test]
    async fn a_zone_without_its_store_has_its_own_secrets_again() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let store = open(folder, "first").await;
        tokio::spawn(keep(store.clone(), folder.to_owned()));
        let key = TokenFamily::User.signing_key(1);
        let proposal = Proposal {
            changes: vec![create_secret(key.clone(), "pem")],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let stored = store.view().get(&key).cloned().unwrap();
        let file = folder.join(FILE);
        written(|| read(&file).is_ok_and(|resources| resources.len() == 1)).await;

        let other = open(folder, "second").await;
        restore(&other, folder).await.unwrap();
        let restored = other.view().get(&key).cloned().unwrap();
        assert_eq!(restored.spec, stored.spec);
        let audit = other.view();
        let newest = audit.audit().records().next_back().unwrap();
        assert!(newest.by.contains(FILE), "{newest:?}");
        // The process has ended in the middle of it.
        let proposal = Proposal {
            changes: vec![create_secret(TokenFamily::User.signing_key(2), "pem")],
            marks: [(PART.to_owned(), Some(Bytes::new()))].into(),
            ..Proposal::default()
        };
        let half = open(folder, "half").await;
        half.propose(proposal).await.unwrap();
        assert!(restore(&half, folder).await.unwrap());
        assert!(half.view().get(&key).is_some() && half.view().mark(PART).is_none());
        // What it has is newer than the file.
        std::fs::write(folder.join(FILE), "damaged").unwrap();
        restore(&other, folder).await.unwrap();
        let third = open(folder, "third").await;
        let refused = restore(&third, folder).await.unwrap_err().to_string();
        assert!(refused.contains(FILE), "{refused}");
    }

    /// Another pod begins with an empty store, and an application may remember addresses for longer than that takes.
    #[tokio::test]
    async fn a_zone_without_its_store_gives_no_name_the_address_of_another() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let store = open(folder, "first").await;
        tokio::spawn(keep(store.clone(), folder.to_owned()));
        let file = folder.join(FILE);
        written(|| file.exists()).await;
        let chosen = VipCidrs::read(["10.9.0.0/16"]).unwrap();
        let ranges = ActiveVipCidrs::default().succeeded_by(chosen, true, Timestamp::UNIX_EPOCH);
        let lease = |name: &str, address| {
            let lease = VipLease {
                name: name.into(),
                unused_since: None,
                lingers: false,
                origin: torii_vip::HostnameOrigin::default(),
            };
            lease.resource(address)
        };
        let first = ranges.allotter().candidates("a.mesh").next().unwrap();
        let second = Ipv4Addr::new(10, 9, 1, 2);
        let resources = [
            ranges.resource(),
            lease("a.mesh", first),
            lease("b.mesh", second),
        ];
        let proposal = Proposal {
            changes: resources.map(system_change::create).into(),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        // Not only at a good end.
        written(|| read(&file).is_ok_and(|resources| resources.len() == 2)).await;

        let other = open(folder, "second").await;
        assert!(restore(&other, folder).await.unwrap());
        let view = other.view();
        let restored = view.get(&ActiveVipCidrs::key()).map(|one| &**one);
        assert_eq!(ActiveVipCidrs::of(restored), ranges);
        assert!(view.get(&VipLeases::key(second)).is_some());
        // It has that one again by itself.
        assert!(view.get(&VipLeases::key(first)).is_none());
    }
}
