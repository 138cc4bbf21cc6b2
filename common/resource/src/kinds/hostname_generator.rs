//! HostnameGenerator: gives DNS names to MeshServices, MeshExternalServices and
//! MeshMultiZoneServices (targetref §1.5).

mod defaults;
mod template;
#[cfg(test)]
mod tests;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, Scope, SyncFlags};
use crate::kinds::mesh_service::ServiceLabelSelector;
use crate::meta::Resource;
use crate::validation::{MUST_NOT_BE_EMPTY, check_spec};
use crate::violation::Violations;

pub use template::HostnameTemplate;

/// The HostnameGenerator kind.
#[derive(Clone, Copy, Debug)]
pub struct HostnameGenerator;

/// Gives hostnames to MeshServices, MeshExternalServices or MeshMultiZoneServices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HostnameGeneratorSpec {
    /// The services that get a hostname, in all meshes. Required.
    pub selector: HostnameGeneratorSelector,
    /// The hostname. Can contain `{{ .DisplayName }}`, `{{ .Name }}`, `{{ .Namespace }}`, `{{ .Mesh
    /// }}`, `{{ .Zone }}` and `{{ label "KEY" }}`. Required.
    pub template: String,
    /// Settings for an extension of Kuma.
    pub extension: Option<HostnameGeneratorExtension>,
}

/// Selects services of one kind by their labels. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HostnameGeneratorSelector {
    /// Selects MeshServices.
    pub mesh_service: Option<ServiceLabelSelector>,
    /// Selects MeshExternalServices.
    pub mesh_external_service: Option<ServiceLabelSelector>,
    /// Selects MeshMultiZoneServices.
    pub mesh_multi_zone_service: Option<ServiceLabelSelector>,
}

/// Settings for an extension of Kuma.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HostnameGeneratorExtension {
    /// Name of the extension.
    pub r#type: String,
    /// Any configuration.
    pub config: Option<serde_json::Value>,
}

impl HostnameGeneratorSelector {
    fn by_kind(&self) -> impl Iterator<Item = (&'static str, &ServiceLabelSelector)> {
        let all = [
            ("MeshService", &self.mesh_service),
            ("MeshExternalService", &self.mesh_external_service),
            ("MeshMultiZoneService", &self.mesh_multi_zone_service),
        ];
        all.into_iter()
            .filter_map(|(kind, selector)| Some((kind, selector.as_ref()?)))
    }

    /// Returns whether `service` is selected.
    pub fn selects(&self, service: &Resource) -> bool {
        self.by_kind().any(|(kind, selector)| {
            kind == service.key.kind.as_str() && selector.matches(&service.labels)
        })
    }
}

impl JsonKind for HostnameGenerator {
    type Spec = HostnameGeneratorSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor {
        scope: Scope::Global,
        ..Descriptor::json(
            "HostnameGenerator",
            "hostnamegenerators",
            &["hg"],
            SyncFlags::BOTH,
        )
    };

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let reason = "exact one selector (meshService, meshExternalService) must be defined";
            checker.reject_if(spec.selector.by_kind().count() != 1, "selector", reason);
            match HostnameTemplate::parse(&spec.template) {
                _ if spec.template.is_empty() => checker.reject("template", MUST_NOT_BE_EMPTY),
                Ok(template) => checker.reject_if_some("template", template.check()),
                Err(reason) => checker.reject("template", reason),
            }
            if let Some(extension) = &spec.extension {
                let is_empty = extension.r#type.is_empty();
                checker.reject_if(is_empty, "extension.type", MUST_NOT_BE_EMPTY);
            }
        })
    }
}
