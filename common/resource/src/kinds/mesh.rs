//! Mesh: an isolated set of services, with its CA and its logging, metrics and tracing backends.

mod prometheus;
#[cfg(test)]
mod tests;
mod unknown_keys;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::Mesh as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode as ServicesMode;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
use crate::mesh_ca;
use crate::meta::Resource;
use crate::validation::check_root;
use crate::violation::Violations;

pub(crate) use validate::check_metrics_backend;

/// The `Mesh` kind.
#[derive(Clone, Copy, Debug)]
pub struct Mesh;

impl Mesh {
    /// Returns whether `meshServices.mode` of a stored Mesh enables generated MeshServices.
    pub fn generates_services(mesh: &Resource) -> bool {
        let settings = mesh
            .decode::<Self>()
            .ok()
            .and_then(|spec| spec.mesh_services);
        settings.is_some_and(|settings| settings.mode() != ServicesMode::Disabled)
    }
}

impl Kind for Mesh {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "Mesh",
        plural: "meshes",
        aliases: &[],
        short_names: &[],
        scope: Scope::Global,
        sync: SyncFlags::GLOBAL_TO_ZONE,
        access: Access::Open,
        message: "kuma.mesh.v1alpha1.Mesh",
        hashed: false,
        namespaced: false,
    };

    /// Fills in the defaults of Prometheus backends (resources §3.14).
    fn set_defaults(spec: &mut Self::Spec, _context: &AdmissionContext<'_>) {
        for backend in spec
            .metrics
            .iter_mut()
            .flat_map(|metrics| &mut metrics.backends)
        {
            if backend.r#type == prometheus::TYPE {
                prometheus::set_defaults(backend);
            }
        }
    }

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    /// Applies the second stage of Kuma's validation, except for checks that need certificates.
    fn validate_strict(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| mesh_ca::check(context.name, spec, checker))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_root(|checker| unknown_keys::check(spec, checker))
    }
}
