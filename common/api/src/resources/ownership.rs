//! PURE: which control plane may change a kind, and a stored resource (control-plane-api §5.6,
//! choices §2). Knows no callers: rights are elsewhere.

pub use torii_api_types::messages::{AT_GLOBAL, IN_ZONE};
use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_resource::{Descriptor, Mode, Resource, ResourceKey};

use crate::resources::cascade::{ResourceOwner, owner};
use crate::server::problem::Problem;

/// Change that is asked of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// Create or replace.
    Put,
    /// Remove.
    Delete,
}

/// Refuses a kind that is read-only here.
pub(crate) fn kind(mode: &Mode, kind: &Descriptor) -> Result<(), Problem> {
    if kind.sync.writable_in(mode) {
        return Ok(());
    }
    Err(Problem::not_allowed(match mode {
        Mode::Global => AT_GLOBAL,
        Mode::Zone(_) => IN_ZONE,
    }))
}

/// Refuses a stored copy of what the other side owns.
pub(crate) fn copy(mode: &Mode, stored: &Resource, verb: Verb) -> Result<(), Problem> {
    let key = &stored.key;
    match (mode, owner(stored), verb) {
        (Mode::Zone(_), Some(ResourceOwner::Global), _) => Err(Problem::not_allowed(format!(
            "{key} is a copy of what the global control plane owns: change it there"
        ))),
        (Mode::Global, Some(ResourceOwner::Zone(zone)), Verb::Delete) => Err(Problem::not_allowed(
            format!("{key} belongs to zone {zone:?}: delete it there"),
        )),
        (Mode::Global, Some(ResourceOwner::Zone(zone)), Verb::Put) => {
            Err(Problem::conflict(format!(
                "the name of {key} is taken by a resource of zone {zone:?}: choose another, or change it there"
            )))
        }
        _ => Ok(()),
    }
}

/// Refuses a zone's own resource with the name of a list of revoked tokens that comes from the global: that one would not be taken
/// over then.
pub(crate) fn revocations(mode: &Mode, key: &ResourceKey) -> Result<(), Problem> {
    match (mode, TokenFamily::of_resource(key)) {
        (Mode::Zone(zone), Some((family, KeySecretRole::Revocations)))
            if family != TokenFamily::User && *key == family.revocations() =>
        {
            Err(Problem::not_allowed(format!(
                "{key} is the global's: `torii tokens revoke`, there for all zones, and with `--context {zone}` for this one alone"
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
    fn a_kind_of_the_other_side_is_405() {
        assert!(kind(&Mode::Global, &MeshGatewayRoute::DESCRIPTOR).is_ok());
        assert_eq!(
            kind(&zone(), &MeshGatewayRoute::DESCRIPTOR)
                .unwrap_err()
                .status,
            405
        );
        assert!(kind(&zone(), &Dataplane::DESCRIPTOR).is_ok());
        assert_eq!(
            kind(&Mode::Global, &Dataplane::DESCRIPTOR)
                .unwrap_err()
                .status,
            405
        );
    }

    #[test]
    fn a_copy_of_the_other_side_is_refused_and_its_owner_named() {
        let from_global = gateway(&[(label::ORIGIN, "global")]);
        let from_zone = gateway(&[(label::ORIGIN, "zone"), (label::ZONE, "west")]);
        let cases = [
            (zone(), &from_global, Verb::Put, 405, "global"),
            (zone(), &from_global, Verb::Delete, 405, "global"),
            (Mode::Global, &from_zone, Verb::Put, 409, "west"),
            (Mode::Global, &from_zone, Verb::Delete, 405, "west"),
        ];
        for (mode, stored, verb, status, owner) in cases {
            let problem = copy(&mode, stored, verb).unwrap_err();
            assert_eq!(problem.status, status);
            assert!(problem.detail.contains(owner), "{problem}");
        }
    }

    #[test]
    fn what_is_ones_own_may_be_changed() {
        let own = gateway(&[(label::ORIGIN, "zone"), (label::ZONE, "east")]);
        assert!(copy(&zone(), &own, Verb::Delete).is_ok());
        assert!(copy(&Mode::Global, &gateway(&[]), Verb::Put).is_ok());
    }
}
