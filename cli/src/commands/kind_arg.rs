//! Resolves resource kinds given on the command line.

use torii_resource::kind::Descriptor;
use torii_resource::{Access, ResourceKey, Scope, registry};

use crate::error::Failure;
use torii_client::ClientError;

/// Finds a kind by name (`MeshGateway`), plural (`meshgateways`) or short name.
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
            let suggestion = registry::similar_to(name)
                .map(|kind| format!("did you mean {}? ", kind.descriptor.plural));
            Failure::Usage(format!(
                "unknown kind {name:?}; {}valid kinds: {}",
                suggestion.unwrap_or_default(),
                readable_plurals().join(", ")
            ))
        })
}

/// Returns the plural names of all kinds that users can read.
pub(super) fn readable_plurals() -> Vec<&'static str> {
    registry::KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access != Access::Internal)
        .map(|kind| kind.plural)
        .collect()
}

/// Formats a resource as `MeshGateway default/edge-gateway`, omitting the mesh for global-scoped
/// kinds.
pub(super) fn title(kind: &Descriptor, mesh: &str, name: &str) -> String {
    match kind.scope {
        Scope::Mesh => format!("{} {mesh}/{name}", kind.name),
        Scope::Global => format!("{} {name}", kind.name),
    }
}

/// Converts a read error to a failure. A 404 is reported with the resource's kind, mesh and name.
pub(super) fn read_failure(error: ClientError, kind: &Descriptor, key: &ResourceKey) -> Failure {
    match error {
        ClientError::Rejected(problem) if problem.status == 404 => Failure::Other(format!(
            "{} not found; run `torii get {}` to list them",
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
    fn find_accepts_name_and_plural_in_any_case() {
        for name in ["MeshGateway", "meshgateway", "meshgateways", "MESHGATEWAYS"] {
            assert_eq!(find(name).unwrap().name, "MeshGateway");
        }
    }

    #[test]
    fn find_accepts_plural_without_hyphens() {
        for kind in ["TrafficPermission", "VirtualOutbound"] {
            assert_eq!(find(&format!("{kind}s").to_lowercase()).unwrap().name, kind);
        }
    }

    #[test]
    fn unknown_kind_is_usage_error_listing_kinds() {
        let failure = find("gateway-of-dreams").unwrap_err();
        assert_eq!(failure.exit().code(), 2);
        assert!(failure.to_string().contains("meshgateways"), "{failure}");
        assert!(!failure.to_string().contains("did you mean"), "{failure}");
        assert!(!failure.to_string().contains("configs"), "{failure}");
        assert_eq!(find("configs").unwrap_err().exit().code(), 2);
    }

    #[test]
    fn typo_gets_suggestion() {
        for (typo, suggestion) in [("meshgatway", "meshgateways"), ("dataplnes", "dataplanes")] {
            let failure = find(typo).unwrap_err().to_string();
            assert!(
                failure.contains(&format!("did you mean {suggestion}?")),
                "{failure}"
            );
        }
    }
}
