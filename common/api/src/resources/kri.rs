//! Kuma resource identifiers (KRIs; control-plane-api §4.4).

use torii_resource::meta::label;
use torii_resource::{Resource, gateway_api, registry};

/// Kinds that have a KRI in Kuma 2.13, with their short names. In addition, every JSON kind has a
/// KRI that uses its first short name.
const SHORT_NAMES: [(&str, &str); 5] = [
    ("Dataplane", "dp"),
    ("Mesh", "m"),
    ("MeshGateway", "mgw"),
    ("ZoneEgress", "ze"),
    ("ZoneIngress", "zi"),
];

/// Returns Kuma's short name for a kind, or an empty string if it has none.
pub(crate) fn short_name(kind: &str) -> &'static str {
    if let Some((_, short)) = SHORT_NAMES.iter().find(|(name, _)| *name == kind) {
        return short;
    }
    registry::by_name(kind)
        .filter(|entry| entry.descriptor.is_json() && !gateway_api::is_kind(kind))
        .and_then(|kind| kind.descriptor.short_names.first())
        .copied()
        .unwrap_or_default()
}

/// Returns a resource's KRI: `kri_<kind>_<mesh>_<zone>_<namespace>_<name>_<section>`.
pub(crate) fn for_resource(resource: &Resource) -> Option<String> {
    let short = short_name(resource.key.kind.as_str());
    (!short.is_empty()).then(|| {
        format!(
            "kri_{short}_{}_{}_{}_{}_",
            resource.key.mesh,
            resource.label(label::ZONE).unwrap_or_default(),
            resource.label(label::NAMESPACE).unwrap_or_default(),
            resource.display_name()
        )
    })
}

#[cfg(test)]
mod tests {
    use torii_resource::Kind;
    use torii_resource::kinds::{Dataplane, Mesh, MeshGatewayRoute};

    use super::*;

    fn empty<K: Kind>(mesh: &str, name: &str) -> Resource {
        Resource::new::<K>(mesh, name, &K::Spec::default())
    }

    #[test]
    fn identifiers_match_kuma() {
        let mesh = empty::<Mesh>("", "default");
        assert_eq!(for_resource(&mesh).as_deref(), Some("kri_m____default_"));
        let mut copy = empty::<Dataplane>("default", "gw-east-72c7xz24x47zvwf4");
        copy.labels.insert(label::ZONE, "east");
        copy.labels.insert(label::DISPLAY_NAME, "gw-east");
        assert_eq!(
            for_resource(&copy).as_deref(),
            Some("kri_dp_default_east__gw-east_")
        );
        assert_eq!(short_name("MeshHTTPRoute"), "mhttpr");
        let route = empty::<MeshGatewayRoute>("default", "r");
        assert_eq!(for_resource(&route), None);
    }
}
