//! A kind as a person names it.

use torii_resource::kind::Descriptor;
use torii_resource::{Access, ResourceKey, Scope, registry};

use crate::error::Failure;
use torii_client::ClientError;

/// The kind of that name: `MeshGateway`, `meshgateways` or a short name.
pub(super) fn find(name: &str) -> Result<&'static Descriptor, Failure> {
    let unhyphenated = || {
        let mut kinds = registry::KINDS.iter();
        kinds.find(|kind| {
            kind.descriptor
                .plural
                .replace('-', "")
                .eq_ignore_ascii_case(name)
        })
    };
    registry::by_any_name(name)
        .or_else(unhyphenated)
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access != Access::Internal)
        .ok_or_else(|| {
            let meant = registry::similar_to(name)
                .map(|kind| format!("did you mean {}? ", kind.descriptor.plural));
            Failure::Usage(format!(
                "there is no kind {name:?}; {}the kinds are: {}",
                meant.unwrap_or_default(),
                readable().join(", ")
            ))
        })
}

/// Kinds that can be asked for, as they are written in commands.
pub(super) fn readable() -> Vec<&'static str> {
    registry::KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access != Access::Internal)
        .map(|kind| kind.plural)
        .collect()
}

/// `default/edge-gateway`, or the name alone for a kind of global scope.
pub(super) fn title(kind: &Descriptor, mesh: &str, name: &str) -> String {
    match kind.scope {
        Scope::Mesh => format!("{} {mesh}/{name}", kind.name),
        Scope::Global => format!("{} {name}", kind.name),
    }
}

/// Turns the error of a read into a failure; a resource that is not there is told by its kind, name and mesh.
pub(super) fn missing(error: ClientError, kind: &Descriptor, key: &ResourceKey) -> Failure {
    match error {
        ClientError::Refused(problem) if problem.status == 404 => Failure::Other(format!(
            "there is no {}; `torii get {}` lists what there is",
            title(kind, &key.mesh, &key.name),
            kind.plural
        )),
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_found_by_type_path_and_in_any_case() {
        for name in ["MeshGateway", "meshgateway", "meshgateways", "MESHGATEWAYS"] {
            assert_eq!(find(name).unwrap().name, "MeshGateway");
        }
    }

    #[test]
    fn a_plural_needs_no_hyphen() {
        for kind in ["TrafficPermission", "VirtualOutbound"] {
            assert_eq!(find(&format!("{kind}s").to_lowercase()).unwrap().name, kind);
        }
    }

    #[test]
    fn an_unknown_kind_is_a_usage_error_that_lists_the_kinds() {
        let failure = find("gateway-of-dreams").unwrap_err();
        assert_eq!(failure.exit().code(), 2);
        assert!(failure.to_string().contains("meshgateways"), "{failure}");
        assert!(!failure.to_string().contains("did you mean"), "{failure}");
        assert!(!failure.to_string().contains("configs"), "{failure}");
        assert_eq!(find("configs").unwrap_err().exit().code(), 2);
    }

    #[test]
    fn a_slip_of_the_hand_is_told_what_was_meant() {
        for (slip, meant) in [("meshgatway", "meshgateways"), ("dataplnes", "dataplanes")] {
            let failure = find(slip).unwrap_err().to_string();
            assert!(
                failure.contains(&format!("did you mean {meant}?")),
                "{failure}"
            );
        }
    }
}
