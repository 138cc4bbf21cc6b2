//! GlobalSecret: a secret that is not mesh-scoped, e.g. a signing key. Any spec is valid. Never log
//! the spec.

use torii_proto::kuma::system::v1alpha1::Secret as Spec;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
use crate::violation::Violations;

/// The `GlobalSecret` kind.
#[derive(Clone, Copy, Debug)]
pub struct GlobalSecret;

impl Kind for GlobalSecret {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "GlobalSecret",
        plural: "globalsecrets",
        aliases: &["global-secrets"],
        short_names: &["global-secret"],
        scope: Scope::Global,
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
