//! Additions of the global to writes, and refusals beyond the rules of a kind: the rules that look at more than one
//! resource, or at who is connected.
//!
//! Asked while a write is planned (`torii_api::AdmissionHooks`); proposes and remembers nothing itself.

mod mesh_ca;
pub(crate) mod mesh_defaults;
mod rate_limit_conflict;
mod zone_scope;

use tokio::sync::watch;

use torii_api::{AdmissionHooks, PlannedWrite, Problem, ProjectedState, title};
use torii_resource::kinds::{ExternalService, Mesh, RateLimit, Secret, Zone};
use torii_resource::{Kind as _, ResourceKey};
use torii_store::{Change, Membership};

use crate::status::gossip::SharedStatus;

/// The global's word on writes.
#[derive(Clone, Debug)]
pub(crate) struct GlobalAdmissionHooks {
    shared: SharedStatus,
    members: watch::Receiver<Membership>,
}

impl GlobalAdmissionHooks {
    /// Asks `shared` which zones are connected to any of the `members`.
    pub(crate) fn new(shared: SharedStatus, members: watch::Receiver<Membership>) -> Self {
        Self { shared, members }
    }

    /// A connected zone comes back with its next stream, so that removing it would only look like it (resources §4.4).
    fn zone_is_gone(&self, zone: &str) -> Result<(), Problem> {
        let told = self.shared.zones(std::iter::once(zone));
        let told = told.iter().find(|told| told.name == zone);
        match told.and_then(|told| told.connected) {
            Some(true) => Err(Problem::invalid_field(
                title::DELETE,
                "zone",
                "unable to delete Zone, Zone CP is still connected, please shut it down first",
            )),
            Some(false) => Ok(()),
            None => self.shared.all_heard(zone, &self.members.borrow()),
        }
    }
}

impl AdmissionHooks for GlobalAdmissionHooks {
    fn companions(&self, write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        match write.resource.key.kind.as_str() {
            kind if kind == Mesh::DESCRIPTOR.name => {
                zone_scope::of_mesh(write, &self.shared)?;
                let mut changes = of_mesh(write)?;
                changes.extend(zone_scope::taken_back(write));
                Ok(changes)
            }
            kind if kind == Secret::DESCRIPTOR.name => {
                zone_scope::of_secret(write, &self.shared).map(|()| Vec::new())
            }
            kind if kind == ExternalService::DESCRIPTOR.name => {
                rate_limit_conflict::of_external_service(write).map(|()| Vec::new())
            }
            kind if kind == RateLimit::DESCRIPTOR.name => {
                rate_limit_conflict::of_rate_limit(write).map(|()| Vec::new())
            }
            _ => Ok(Vec::new()),
        }
    }

    fn before_delete(&self, key: &ResourceKey, after: &ProjectedState<'_>) -> Result<(), Problem> {
        match key.kind.as_str() {
            kind if kind == Secret::DESCRIPTOR.name => mesh_ca::not_in_use(key, after),
            kind if kind == Zone::DESCRIPTOR.name => self.zone_is_gone(&key.name),
            _ => Ok(()),
        }
    }
}

fn of_mesh(write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
    // Cannot fail with what has passed the door.
    let spec = write
        .resource
        .decode::<Mesh>()
        .map_err(|error| Problem::bad_request(format!("the Mesh cannot be read: {error}")))?;
    let mut changes = mesh_ca::companions(write, &spec)?;
    changes.extend(mesh_defaults::companions(write, &spec)?);
    Ok(changes)
}

#[cfg(test)]
mod tests;
