//! Resolves resource kinds given on the command line.

use torii_resource::kind::Descriptor;
use torii_resource::{Access, ResourceKey, Scope, gateway_api, registry};

use crate::error::Failure;
use torii_client::ClientError;

/// Finds a kind by name (`MeshGateway`), plural (`meshgateways`) or short name. Case and hyphens are
/// ignored.
pub(crate) fn find(name: &str) -> Result<&'static Descriptor, Failure> {
    let plain = name.replace('-', "").to_ascii_lowercase();
    let known = registry::by_any_name(name).or_else(|| registry::by_any_name(&plain));
    known
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access != Access::Internal)
        .or_else(|| readable().find(|kind| plural(kind) == plain))
        .ok_or_else(|| {
            let suggestion = registry::similar_to(name)
                .map(|kind| format!("did you mean {}? ", plural(&kind.descriptor)));
            Failure::Usage(format!(
                "unknown kind {name:?}; {}`torii api-resources --all` lists the kinds",
                suggestion.unwrap_or_default()
            ))
        })
}

/// Returns the plural that the CLI shows. Some REST paths have hyphens, but these names never do,
/// as in Kubernetes.
pub(super) fn plural(kind: &Descriptor) -> String {
    kind.plural.replace('-', "")
}

/// Returns whether every resource of a kind is named `NAME.NAMESPACE`.
pub(super) fn has_namespace(kind: &Descriptor) -> bool {
    kind.namespaced && gateway_api::is_kind(kind.name)
}

/// Returns whether the global control plane lists the zones that receive each resource of a kind.
pub(super) fn has_placement(kind: &Descriptor) -> bool {
    ["Secret", "TLSSecret", "OpaqueSecret"].contains(&kind.name)
}

/// Returns all kinds that users can read.
pub(super) fn readable() -> impl Iterator<Item = &'static Descriptor> {
    let kinds = registry::KINDS.iter().map(|kind| &kind.descriptor);
    kinds.filter(|kind| kind.access != Access::Internal)
}

/// Returns the kinds that are easily confused with `kind`, such as MeshGateway with Gateway.
pub(super) fn confusable_with(kind: &Descriptor) -> impl Iterator<Item = &'static Descriptor> {
    let family = |name: &'static str| {
        let mut suffixes = ["Route", "Secret"].into_iter();
        // Every mesh has a default TrafficRoute.
        let suffix = suffixes.find(|suffix| name.ends_with(suffix) && name != "TrafficRoute");
        suffix.unwrap_or_else(|| name.trim_start_matches("Mesh"))
    };
    let name = kind.name;
    readable().filter(move |other| other.name != name && family(other.name) == family(name))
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
            plural(kind)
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
    fn every_name_and_short_name_resolves_to_its_kind() {
        for kind in readable() {
            let singular = kind.name.to_lowercase();
            let names = kind.short_names.iter().chain(kind.aliases).copied();
            for name in names.chain([singular.as_str()]) {
                assert_eq!(find(name).unwrap().name, kind.name, "{name}");
            }
        }
    }

    #[test]
    fn unknown_kind_is_usage_error_with_hint() {
        let failure = find("gateway-of-dreams").unwrap_err();
        assert_eq!(failure.exit().code(), 2);
        assert!(failure.to_string().contains("api-resources"), "{failure}");
        assert!(!failure.to_string().contains("did you mean"), "{failure}");
        assert_eq!(find("configs").unwrap_err().exit().code(), 2);
    }

    #[test]
    fn kinds_for_same_purpose_are_confusable() {
        for (one, other, expected) in [
            ("Gateway", "MeshGateway", true),
            ("HTTPRoute", "MeshGatewayRoute", true),
            ("MeshTimeout", "Timeout", true),
            ("Secret", "TLSSecret", true),
            ("Gateway", "Gateway", false),
            ("Gateway", "MeshGatewayRoute", false),
        ] {
            for (from, to) in [(one, other), (other, one)] {
                let found = confusable_with(find(from).unwrap()).any(|kind| kind.name == to);
                assert_eq!(found, expected, "{from} {to}");
            }
        }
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

    #[test]
    fn shown_plurals_have_no_hyphens_and_every_spelling_is_accepted() {
        for kind in readable() {
            let shown = plural(kind);
            assert!(!shown.contains('-'), "{shown}");
            assert_eq!(find(&shown).unwrap(), kind);
            assert_eq!(find(kind.plural).unwrap(), kind);
        }
        assert_eq!(
            find("mesh-gateway-routes").unwrap().name,
            "MeshGatewayRoute"
        );
    }
}
