//! Decides which control plane may modify a kind or a stored resource (control-plane-api §5.6,
//! choices §2). Authorization of callers is separate.

use torii_api_types::gateway_api::is_written_by_control_plane;
pub use torii_api_types::messages::{READ_ONLY_ON_GLOBAL, READ_ONLY_ON_ZONE};
use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_resource::{Descriptor, Mode, Resource, ResourceKey};

use crate::resources::cascade::{ResourceOwner, owner};
use crate::server::problem::Problem;

/// The requested operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// Create or replace.
    Put,
    /// Delete.
    Delete,
}

/// Rejects a kind that is read-only on this control plane.
pub(crate) fn check_kind(mode: &Mode, descriptor: &Descriptor) -> Result<(), Problem> {
    if is_written_by_control_plane(descriptor.name) {
        return Err(Problem::not_allowed(format!(
            "only the control plane writes {}; change the ACMECertificate or policy that it belongs to",
            descriptor.name
        )));
    }
    if descriptor.sync.writable_in(mode) {
        return Ok(());
    }
    Err(Problem::not_allowed(match mode {
        Mode::Global => READ_ONLY_ON_GLOBAL,
        Mode::Zone(_) => READ_ONLY_ON_ZONE,
    }))
}

/// Rejects changes to a synced copy of a resource that another control plane owns.
pub(crate) fn check_owner(mode: &Mode, stored: &Resource, verb: Verb) -> Result<(), Problem> {
    let key = &stored.key;
    match (mode, owner(stored), verb) {
        (Mode::Zone(_), Some(ResourceOwner::Global), _) => Err(Problem::not_allowed(format!(
            "{key} is owned by the global control plane; change it there"
        ))),
        (Mode::Global, Some(ResourceOwner::Zone(zone)), Verb::Delete) => Err(Problem::not_allowed(
            format!("{key} is owned by zone {zone:?}; delete it there"),
        )),
        (Mode::Global, Some(ResourceOwner::Zone(zone)), Verb::Put) => {
            Err(Problem::conflict(format!(
                "{key} conflicts with a resource owned by zone {zone:?}; choose another name, or change it in that zone"
            )))
        }
        _ => Ok(()),
    }
}

/// Rejects a zone resource that has the name of a revocation list synced from the global control
/// plane, because it would block the sync of that list.
pub(crate) fn check_revocation_list(mode: &Mode, key: &ResourceKey) -> Result<(), Problem> {
    match (mode, TokenFamily::from_resource_key(key)) {
        (Mode::Zone(zone), Some((family, KeySecretRole::Revocations)))
            if family != TokenFamily::User && *key == family.revocations() =>
        {
            Err(Problem::not_allowed(format!(
                "{key} is managed by the global control plane. Run `torii tokens revoke` there to revoke a token in all zones, or with `--context {zone}` for this zone only"
            )))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::Kind;
    use torii_resource::kinds::{Dataplane, MeshGateway, MeshGatewayRoute};
    use torii_resource::meta::label;

    use super::*;

    fn empty<K: Kind>(mesh: &str, name: &str) -> Resource {
        Resource::new::<K>(mesh, name, &K::Spec::default())
    }

    fn zone() -> Mode {
        Mode::Zone("east".into())
    }

    fn gateway(labels: &[(&str, &str)]) -> Resource {
        let mut resource = empty::<MeshGateway>("default", "edge");
        for (key, value) in labels {
            resource.labels.insert(key, value);
        }
        resource
    }

    #[test]
    fn kind_of_other_control_plane_returns_405() {
        assert!(check_kind(&Mode::Global, &MeshGatewayRoute::DESCRIPTOR).is_ok());
        assert_eq!(
            check_kind(&zone(), &MeshGatewayRoute::DESCRIPTOR)
                .unwrap_err()
                .status,
            405
        );
        assert!(check_kind(&zone(), &Dataplane::DESCRIPTOR).is_ok());
        assert_eq!(
            check_kind(&Mode::Global, &Dataplane::DESCRIPTOR)
                .unwrap_err()
                .status,
            405
        );
    }

    #[test]
    fn synced_copy_is_rejected_and_error_names_owner() {
        let from_global = gateway(&[(label::ORIGIN, "global")]);
        let from_zone = gateway(&[(label::ORIGIN, "zone"), (label::ZONE, "west")]);
        let cases = [
            (zone(), &from_global, Verb::Put, 405, "global"),
            (zone(), &from_global, Verb::Delete, 405, "global"),
            (Mode::Global, &from_zone, Verb::Put, 409, "west"),
            (Mode::Global, &from_zone, Verb::Delete, 405, "west"),
        ];
        for (mode, stored, verb, status, owner) in cases {
            let problem = check_owner(&mode, stored, verb).unwrap_err();
            assert_eq!(problem.status, status);
            assert!(problem.detail.contains(owner), "{problem}");
        }
    }

    #[test]
    fn locally_owned_resource_is_writable() {
        let local = gateway(&[(label::ORIGIN, "zone"), (label::ZONE, "east")]);
        assert!(check_owner(&zone(), &local, Verb::Delete).is_ok());
        assert!(check_owner(&Mode::Global, &gateway(&[]), Verb::Put).is_ok());
    }
}
