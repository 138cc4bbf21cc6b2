//! Stores the resource that a proxy submits.

use bytes::Bytes;
use tonic::Status;
use torii_api::resources::write::{WriteRequest, plan_write};
use torii_api::{Precondition, Problem};
use torii_auth::ProxyToken;
use torii_index::ProxyId;
use torii_resource::meta::label;
use torii_resource::{ParsedResource, Resource};
use torii_store::View;

use super::stream_authz::name_taken_status;
use super::{ProxyAdmission, auth_error_status, check_membership};
use crate::cross_zone::ingress;
use crate::engine::overlay::ProxyWriteError;
use crate::proxies::authn::AuthenticatedProxy;
use crate::proxies::registration::{
    NameClaim, RegistrationAction, SubmittedDataplane, decide, spec_address,
};
use crate::proxies::unready;
use crate::storage::replica;

/// Maximum registration attempts when the Dataplane is modified concurrently.
const MAX_REGISTRATION_ATTEMPTS: usize = 8;

impl ProxyAdmission {
    /// Stores the submitted Dataplane, with a metadata key that records the self-registration.
    pub(super) async fn register(
        &self,
        id: &ProxyId,
        token: &ProxyToken,
        resource: &ParsedResource,
        submitted: SubmittedDataplane,
    ) -> Result<AuthenticatedProxy, Status> {
        let proxy = self.authorize_submitted(token, id, resource)?;
        let metadata_key = replica::registration_key(id);
        for _ in 0..MAX_REGISTRATION_ATTEMPTS {
            let view = self.view();
            let existing = view.get(&resource.key);
            // To replace a stored Dataplane, the token must be valid for both the stored and the
            // submitted one.
            if let Some(stored) = existing
                && !self.supersedes_stored(token, id, &view)
            {
                let stored_proxy = self
                    .authorize_stored(token, id, &view)
                    .map_err(|status| name_taken_status(&status))?;
                let action = self.registration_action(id, &submitted, resource, stored, &view)?;
                if action == RegistrationAction::Keep {
                    check_membership(id, &view)?;
                }
                match action {
                    RegistrationAction::Keep => match unready::mark_ready(&view, id) {
                        None => return Ok(stored_proxy),
                        Some(restore) => match self.write(id, &view, restore).await {
                            Ok(()) => {
                                self.advertised_services.trigger_reconcile();
                                return Ok(stored_proxy);
                            }
                            Err(ProxyWriteError::Conflict) => continue,
                            Err(error) => return Err(Status::unavailable(error.to_string())),
                        },
                    },
                    RegistrationAction::Write => {}
                    RegistrationAction::TakeOver => self.snapshots.evict(id),
                    RegistrationAction::Conflict(reason) => {
                        return Err(self.reject_name_conflict(id, &reason));
                    }
                }
            }
            // A self-registered Dataplane is deleted when its proxy stops. One that an operator
            // created is kept.
            let self_registered =
                existing.is_none() || view.metadata_value(&metadata_key).is_some();
            let metadata_key = if self_registered {
                metadata_key.clone()
            } else {
                replica::overwritten_key(id)
            };
            let mut resource = resource.clone();
            if id.is_ingress() {
                ingress::preserve_advertised(&mut resource, existing.map(AsRef::as_ref));
            }
            if self_registered {
                // The label is synced to the global, so the metadata key can be restored with the
                // Dataplane after disk loss.
                resource.labels.insert(label::REGISTERED, "true");
            }
            let request = WriteRequest {
                resource,
                // `Self::write` checks that `existing` is still current.
                precondition: Precondition::None,
                idempotency_key: None,
                metadata: [(metadata_key, Some(submitted.to_bytes()))].into(),
            };
            let proposal = plan_write(&self.api, proxy.principal(), request)
                .map_err(|problem| registration_error_status(id, &problem))?;
            match self.write(id, &view, proposal).await {
                Ok(()) => return Ok(proxy),
                Err(ProxyWriteError::Conflict) => {}
                Err(error) => return Err(Status::unavailable(format!("{}: {error}", id.key()))),
            }
        }
        Err(Status::unavailable(format!(
            "failed to register {}: too many concurrent modifications",
            id.key()
        )))
    }

    /// Authorizes the token against the submitted Dataplane.
    pub(super) fn authorize_submitted(
        &self,
        token: &ProxyToken,
        id: &ProxyId,
        resource: &ParsedResource,
    ) -> Result<AuthenticatedProxy, Status> {
        AuthenticatedProxy::authorize_submitted(
            token,
            id,
            resource,
            &self.api.mode,
            &self.view(),
            self.token_rules(token),
        )
        .map_err(|reason| auth_error_status(id, &reason))
    }

    fn registration_action(
        &self,
        id: &ProxyId,
        submitted: &SubmittedDataplane,
        resource: &ParsedResource,
        stored: &Resource,
        view: &View,
    ) -> Result<RegistrationAction, Status> {
        let parse_address = |spec: &Bytes| {
            spec_address(id, spec).map_err(|error| auth_error_status(id, &error.into()))
        };
        let previous = replica::last_submitted(view, id);
        let submitted_address = parse_address(&resource.spec)?;
        let stored_address = parse_address(&stored.spec)?;
        let connected = self.snapshots.is_connected(id);
        Ok(decide(
            NameClaim {
                submitted,
                address: &submitted_address,
            },
            NameClaim {
                submitted: &previous,
                address: &stored_address,
            },
            connected,
        ))
    }
}

/// Converts a failed Dataplane write to a status for the proxy's log.
fn registration_error_status(id: &ProxyId, problem: &Problem) -> Status {
    let mut reason: Vec<_> = problem
        .parameters
        .iter()
        .map(|violation| format!("{}: {}", violation.field, violation.reason))
        .collect();
    if reason.is_empty() {
        reason.push(problem.to_string());
    }
    let message = format!("{}: {}", id.key(), reason.join("; "));
    if problem.status.is_server_error() {
        Status::unavailable(message)
    } else {
        Status::invalid_argument(message)
    }
}
