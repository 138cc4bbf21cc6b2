//! Creates the default HostnameGenerators of a control plane once a service needs them (targetref
//! §1.5). Deployments that use none of the service kinds get no generators.

use bytes::Bytes;

use torii_resource::Mode;
use torii_resource::kinds::HostnameGenerator;
use torii_store::{Proposal, ResourceChange, View};
use torii_vip::SERVICE_KINDS;

use crate::resources::system_change;

/// Metadata key that records that the defaults were created, so that a deleted generator is not
/// recreated.
const CREATED_KEY: &str = "hostname-generators";

/// Returns whether a change can make the generators necessary.
pub fn is_new_service(changed: &ResourceChange) -> bool {
    changed.before.is_none() && SERVICE_KINDS.contains(&changed.key.kind.as_str())
}

/// Returns the proposal that creates the generators, or `None` if they are not needed or were
/// created before.
pub fn create(view: &View, mode: &Mode) -> Option<Proposal> {
    let mut services = SERVICE_KINDS.into_iter().flat_map(|kind| view.list(kind));
    if view.metadata_value(CREATED_KEY).is_some() || services.next().is_none() {
        return None;
    }
    let missing =
        HostnameGenerator::defaults(mode).filter(|generator| view.get(&generator.key).is_none());
    Some(Proposal {
        changes: missing.map(system_change::create).collect(),
        metadata: [(CREATED_KEY.to_owned(), Some(Bytes::from_static(b"1")))].into(),
        ..Proposal::default()
    })
}

#[cfg(test)]
mod tests {
    use torii_resource::{Resource, ResourceKey};

    use super::*;

    #[test]
    fn missing_generators_are_created_once_service_exists() {
        let mode = Mode::Global;
        let existing = HostnameGenerator::defaults(&mode).next().unwrap();
        let service = Resource {
            key: ResourceKey::new("MeshService", "default", "backend"),
            ..existing.clone()
        };
        assert_eq!(create(&View::from_iter([existing.clone()]), &mode), None);
        let created = create(&View::from_iter([service, existing]), &mode).unwrap();
        assert_eq!(created.changes.len(), 4);
        assert!(created.metadata.contains_key(CREATED_KEY));
    }
}
