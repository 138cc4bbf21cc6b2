//! Effects of a changed policy: whoever has what its kind governs, and is selected before or after, may see a difference.

use torii_resource::kinds::VirtualOutbound;
use torii_resource::policy::AttachmentPoint;
use torii_resource::{Resource, registry};

use crate::index::group::GatewayGroup;
use crate::index::hostnames::NameChanges;
use crate::index::mesh::members::{touch, touch_where};
use crate::index::mesh::{Decoded, MeshIndex, is};
use crate::index::{AffectedProxies, split};

impl MeshIndex {
    /// Applies one change of a policy; none for other kinds.
    pub(super) fn apply_policy(
        &mut self,
        kind: &str,
        name: &str,
        resource: Option<&Resource>,
        touched: &mut AffectedProxies,
    ) -> Option<Decoded> {
        let entry = registry::by_name(kind)?;
        let policy = entry.policy?;
        let kind = entry.descriptor.name;
        let (new, result) = split(resource.map(|resource| policy.decode(resource)));
        let Some(changed) = self.tables.policies.put(kind, name, new) else {
            return Some(result);
        };
        if is::<VirtualOutbound>(kind) {
            self.name_changes.add(NameChanges::all());
        }
        for side in policy.governs {
            match side {
                AttachmentPoint::Listener => {
                    for class in self.classes.values_mut() {
                        if class.put_policy(kind, &changed, &self.tables.policies) {
                            touch(class, touched);
                        }
                    }
                }
                AttachmentPoint::Gateway => {
                    let concerned = |class: &GatewayGroup| changed.selects(class.tags());
                    touch_where(&mut self.classes, concerned, touched);
                }
                AttachmentPoint::Sidecar => self.touch_sidecars(touched),
                AttachmentPoint::Client => self.touch_clients(touched),
                AttachmentPoint::External => {
                    self.touch_clients(touched);
                    let externals = &self.tables.externals;
                    let concerned =
                        |class: &GatewayGroup| class.services().any(|name| externals.has(name));
                    touch_where(&mut self.classes, concerned, touched);
                }
            }
        }
        Some(result)
    }
}
