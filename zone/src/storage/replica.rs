//! The zone's durable copy: how what the global sent lies in the zone's own store, and how far it has been followed.

use jiff::Timestamp;

use torii_kds::Checkpoint;
use torii_kds::fencing::{FenceState, InvalidFenceState};
use torii_kds::scope::SyncOrigin;
use torii_mesh::ProxyId;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource};
use torii_store::{Batch, View};

use crate::proxies::registration::SubmittedDataplane;

/// Name of the store's mark that holds the guard's memory of the global. It is written in the same batch as what the
/// global sent, so that the copy and the memory are never apart.
pub(crate) const MEMORY: &str = "upstream";

/// Name of the store's mark that says since when the copy was not followed, because its zone has begun with what a standby had kept. The
/// next word of the global takes it away.
pub(crate) const INHERITED: &str = "inherited";

/// Prefix of the store's marks for Dataplanes that a proxy brought along: only those are changed or deleted when it goes.
const REGISTERED: &str = "registered/";
/// The same for what a proxy brought in the place of what somebody wrote.
const OVERWRITTEN: &str = "overwritten/";

/// Name of the mark of a Dataplane that its proxy brought along.
pub(crate) fn registration(id: &ProxyId) -> String {
    format!("{REGISTERED}{}/{}", id.mesh, id.name)
}

/// Name of the mark of what a proxy brought along although somebody had written its Dataplane: that stays when it goes.
pub(crate) fn overwritten(id: &ProxyId) -> String {
    format!("{OVERWRITTEN}{}/{}", id.mesh, id.name)
}

/// The resource that a proxy brought along last.
pub(crate) fn brought(view: &View, id: &ProxyId) -> SubmittedDataplane {
    let mark = view.mark(&registration(id));
    let mark = mark.or_else(|| view.mark(&overwritten(id)));
    mark.map(|mark| SubmittedDataplane::read(mark))
        .unwrap_or_default()
}

/// The proxies that brought their Dataplane along.
pub(crate) fn registered(view: &View) -> impl Iterator<Item = ProxyId> {
    let marks = view.marks_from(REGISTERED);
    marks.map_while(|(name, _)| registered_by(name))
}

/// The proxies that are lost.
pub(crate) fn lost(view: &View) -> impl Iterator<Item = ProxyId> {
    let marks = view.marks_from(REGISTERED);
    let marks = marks.map_while(|(name, mark)| Some((registered_by(name)?, mark)));
    let lost = marks.filter(|(_, mark)| !SubmittedDataplane::read(mark).out.is_empty());
    lost.map(|(id, _)| id)
}

/// Whether a proxy was lost and is not back: nobody is to be sent to it.
pub(crate) fn is_lost(view: &View, id: &ProxyId) -> bool {
    let mark = view.mark(&registration(id));
    mark.is_some_and(|mark| !SubmittedDataplane::read(mark).out.is_empty())
}

/// Proxies whose marks a batch changes.
pub(crate) fn registered_in(batch: &Batch) -> impl Iterator<Item = ProxyId> {
    batch.marks.keys().filter_map(|name| registered_by(name))
}

fn registered_by(mark: &str) -> Option<ProxyId> {
    let (mesh, name) = mark.strip_prefix(REGISTERED)?.split_once('/')?;
    Some(ProxyId {
        mesh: mesh.to_owned(),
        name: name.to_owned(),
    })
}

/// The guard's memory in a state.
///
/// # Errors
/// When the stored bytes are damaged: the zone must not follow any global then.
pub(crate) fn memory(view: &View) -> Result<FenceState, InvalidFenceState> {
    view.mark(MEMORY).map_or_else(
        || Ok(FenceState::default()),
        |bytes| FenceState::from_bytes(bytes),
    )
}

/// Since when a state has not followed the global that its zone never heard itself; `None`: it has.
pub(crate) fn inherited(view: &View) -> Option<Timestamp> {
    let since = std::str::from_utf8(view.mark(INHERITED)?).ok()?;
    since.parse().ok()
}

/// Up to which mark of the global a state goes.
pub(crate) fn mark(view: &View) -> Option<Checkpoint> {
    memory(view).ok()?.mark
}

/// The mark that a batch brings the copy to, if it changes it.
pub(crate) fn mark_in(batch: &Batch) -> Option<Checkpoint> {
    let bytes = batch.marks.get(MEMORY)?.as_ref()?;
    FenceState::from_bytes(bytes).ok()?.mark
}

/// Whether a resource of the zone's store is a copy from the global.
pub(crate) fn is_copy(resource: &Resource) -> bool {
    SyncOrigin::Global.owns(resource)
}

/// Whether the zone has ever followed a global: there is a mark of a Torii one, or a mesh of any.
pub(crate) fn followed(view: &View) -> bool {
    mark(view).is_some() || view.list(Mesh::DESCRIPTOR.name).any(|mesh| is_copy(mesh))
}

#[cfg(test)]
mod tests;
