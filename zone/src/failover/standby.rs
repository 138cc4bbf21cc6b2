//! A standby's copy of the zone, from which it goes on while no global answers: everything that the store has, and how far it has followed
//! the global. The zone's own Secrets, and whose the addresses are, come another way, and newer (`own`).
//!
//! `GET /torii/standby` gives it; whoever stands by (`torii-kube lead`) puts it into the data folder, and takes it away when it leads.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;

use torii_api::resources::system_change;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource, ResourceKey, Stamp};
use torii_store::backup::{self, Backup, Header};
use torii_store::{Change, Proposal, Store, View};

use crate::{engine::last_known_good, storage::local_state, storage::replica};

/// Name of the file. It holds private keys.
const FILE: &str = "standby.backup";
/// Kind of the resources as which the store's marks lie in the backup; there is no such kind.
const MARK: &str = "Mark";

/// Writes a state for a standby.
///
/// # Errors
/// When the output does not take it.
pub(crate) fn write(output: impl Write, view: &View, time: Timestamp) -> io::Result<()> {
    let marks = view.marks().map(|(name, value)| Resource {
        key: ResourceKey::new(MARK, "", name),
        labels: [].into(),
        spec: value.clone(),
        created: Stamp::default(),
        modified: Stamp::default(),
    });
    let marks: Vec<Resource> = marks.collect();
    let resources = || {
        let all = view.iter().map(Arc::as_ref);
        all.filter(|resource| !local_state::is_kept_apart(resource))
    };
    let header = Header {
        revision: view.revision(),
        epoch: view.epoch(),
        time,
        resources: (marks.len() + resources().count()) as u64,
        encrypted: false,
    };
    backup::write(output, &header, marks.iter().chain(resources()), None)
}

/// Contents of the file, as a store takes them.
#[derive(Debug)]
struct Inheritance {
    resources: Vec<Resource>,
    marks: BTreeMap<String, Option<Bytes>>,
}

impl Inheritance {
    /// Reads the file; `None`: there is none.
    fn read(path: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        // It is as old as the last change; whoever wrote it has dated it by the last word of the leader.
        let heard = Timestamp::try_from(file.metadata()?.modified()?).map_err(io::Error::other)?;
        let Backup { resources, .. } = Backup::read(file, None)?;
        let is_mark = |resource: &Resource| resource.key.kind.as_str() == MARK;
        let (marks, mut resources): (Vec<_>, Vec<_>) = resources.into_iter().partition(is_mark);
        // A store without a mesh has nothing to serve from: should this process end half-way, the next one does it again.
        resources.sort_by_key(|resource| resource.key.kind.as_str() == Mesh::DESCRIPTOR.name);
        let marks = marks.into_iter().map(|mark| (mark.key.name, mark.spec));
        let mut marks: BTreeMap<_, _> = marks.map(|(name, value)| (name, Some(value))).collect();
        // Whoever led may not have heard of the global either.
        let since = marks.entry(replica::INHERITED.to_owned());
        since.or_insert_with(|| Some(heard.to_string().into()));
        Ok(Some(Self { resources, marks }))
    }

    /// Proposals that bring it into a store; none for one that has something to serve from. PURE.
    fn plan(&self, view: &View) -> Vec<Proposal> {
        if replica::followed(view) {
            return Vec::new();
        }
        let changes = self.resources.iter().filter_map(|resource| {
            let stored = view.get(&resource.key).map(Arc::as_ref);
            system_change::copy(resource.clone(), stored)
        });
        let changes: Vec<Change> = changes.collect();
        let after = |key: &ResourceKey| {
            view.get(key).is_some() || changes.iter().any(|change| change.key == *key)
        };
        let mut marks = self.marks.clone();
        // The zone's own Secrets come another way, and one may be deleted by now.
        marks.retain(|mark, _| last_known_good::resource_of(mark).is_none_or(|key| after(&key)));
        system_change::proposals(changes, marks)
    }
}

/// Fills a store that has nothing to serve from with the folder's file. Returns since when the global was not followed; `None`: there is no
/// such file.
///
/// # Errors
/// When the file cannot be read, or the store does not take it.
pub(crate) async fn inherit(store: &Store, folder: &Path) -> io::Result<Option<Timestamp>> {
    let path = folder.join(FILE);
    let read = tokio::task::spawn_blocking(move || Inheritance::read(&path));
    let Some(inheritance) = read.await.map_err(io::Error::other)?? else {
        return Ok(None);
    };
    let stored = store.update("the standby", |view| (inheritance.plan(view), ()));
    stored.await.map_err(io::Error::other)?;
    Ok(replica::inherited(&store.view()))
}

#[cfg(test)]
mod tests;
