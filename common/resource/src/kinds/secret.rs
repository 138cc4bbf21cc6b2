//! Secret: a mesh-scoped secret, e.g. a listener's certificate. Any spec is valid. Never log the
//! spec.

use torii_proto::kuma::system::v1alpha1::Secret as Spec;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
use crate::violation::Violations;

/// The `Secret` kind.
#[derive(Clone, Copy, Debug)]
pub struct Secret;

impl Kind for Secret {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "Secret",
        plural: "secrets",
        aliases: &[],
        short_names: &[],
        scope: Scope::Mesh,
        sync: SyncFlags::GLOBAL_TO_ZONE_AND_LOCAL,
        access: Access::Admin,
        message: "kuma.system.v1alpha1.Secret",
        hashed: false,
        namespaced: true,
    };

    fn validate(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }
}
