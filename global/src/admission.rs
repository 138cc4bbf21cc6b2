//! Admission hooks of the global control plane: dependent resources, and checks that involve
//! several resources or zone connectivity.
//!
//! The write path calls these hooks (`torii_api::AdmissionHooks`) while it plans a write. They are
//! stateless and propose nothing themselves.

mod mesh_ca;
pub(crate) mod mesh_defaults;
mod rate_limit_conflict;
mod zone_drain;
mod zone_scope;

use tokio::sync::watch;

use torii_api::{AdmissionHooks, PlannedWrite, Problem, ProjectedState, title};
use torii_resource::kinds::{ExternalService, Mesh, RateLimit, Secret, Zone};
use torii_resource::{Kind as _, ResourceKey};
use torii_store::{Change, Membership, View};

use crate::status::gossip::SharedStatus;

/// The global control plane's implementation of the admission hooks.
#[derive(Clone, Debug)]
pub(crate) struct GlobalAdmissionHooks {
    status: SharedStatus,
    members: watch::Receiver<Membership>,
}

impl GlobalAdmissionHooks {
    /// Creates hooks that use `status` to find the zones connected to any of the `members`.
    pub(crate) fn new(status: SharedStatus, members: watch::Receiver<Membership>) -> Self {
        Self { status, members }
    }

    /// Rejects the deletion of a connected zone, because its next stream would recreate the Zone
    /// (resources §4.4).
    fn check_zone_disconnected(&self, zone: &str) -> Result<(), Problem> {
        let reported = self.status.zones(std::iter::once(zone));
        let reported = reported.iter().find(|reported| reported.name == zone);
        match reported.and_then(|reported| reported.connected) {
            Some(true) => Err(Problem::invalid_field(
                title::DELETE,
                "zone",
                "unable to delete Zone, Zone CP is still connected, please shut it down first",
            )),
            Some(false) => Ok(()),
            None => self
                .status
                .check_all_peers_connected(zone, &self.members.borrow()),
        }
    }
}

impl AdmissionHooks for GlobalAdmissionHooks {
    fn dependent_changes(&self, write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        match write.resource.key.kind.as_str() {
            kind if kind == Mesh::DESCRIPTOR.name => {
                zone_scope::validate_mesh(write, &self.status)?;
                let mut changes = admit_mesh(write)?;
                changes.extend(zone_scope::withdraw_out_of_scope(write));
                Ok(changes)
            }
            kind if kind == Secret::DESCRIPTOR.name => {
                zone_scope::validate_secret(write, &self.status).map(|()| Vec::new())
            }
            kind if kind == ExternalService::DESCRIPTOR.name => {
                rate_limit_conflict::validate_external_service(write).map(|()| Vec::new())
            }
            kind if kind == RateLimit::DESCRIPTOR.name => {
                rate_limit_conflict::validate_rate_limit(write).map(|()| Vec::new())
            }
            kind if kind == Zone::DESCRIPTOR.name => zone_drain::check(write, &self.status),
            _ => Ok(mesh_defaults::delete_superseded_policies(write)),
        }
    }

    fn kuma_zones(&self, view: &View) -> Vec<String> {
        crate::zones::kuma_zones(view)
    }

    fn host_zones(&self, view: &View) -> Vec<String> {
        crate::hosts::names(view)
    }

    fn before_delete(&self, key: &ResourceKey, after: &ProjectedState<'_>) -> Result<(), Problem> {
        match key.kind.as_str() {
            kind if kind == Secret::DESCRIPTOR.name => mesh_ca::check_not_in_use(key, after),
            kind if kind == Zone::DESCRIPTOR.name && crate::hosts::has_tokens(after, &key.name) => {
                Err(Problem::conflict(format!(
                    "zone {0} is a host, which could connect again: run `torii host remove {0}`, which also revokes its tokens",
                    key.name
                )))
            }
            kind if kind == Zone::DESCRIPTOR.name => self.check_zone_disconnected(&key.name),
            _ => Ok(()),
        }
    }
}

fn admit_mesh(write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
    // Cannot fail for a resource that passed validation.
    let spec = write
        .resource
        .decode::<Mesh>()
        .map_err(|error| Problem::bad_request(format!("failed to decode Mesh: {error}")))?;
    let mut changes = mesh_ca::dependent_changes(write, &spec)?;
    changes.extend(mesh_defaults::dependent_changes(write, &spec)?);
    changes.extend(mesh_defaults::delete_superseded_policies(write));
    Ok(changes)
}

#[cfg(test)]
mod tests;
