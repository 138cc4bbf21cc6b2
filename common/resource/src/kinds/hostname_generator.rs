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
use crate::violation::Violations;

pub use template::HostnameTemplate;

/// The HostnameGenerator kind.
#[derive(Clone, Copy, Debug)]
pub struct HostnameGenerator;

/// The spec of a HostnameGenerator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HostnameGeneratorSpec {
    /// The services that get a hostname, in all meshes.
    pub selector: HostnameGeneratorSelector,
    /// The hostname. Can contain `{{ .DisplayName }}`, `{{ .Name }}`, `{{ .Namespace }}`,
    /// `{{ .Mesh }}`, `{{ .Zone }}` and `{{ label "KEY" }}`.
    pub template: String,
    /// Settings for an extension of Kuma. Has no effect in Torii zones.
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
        (all.into_iter()).filter_map(|(kind, selector)| Some((kind, selector.as_ref()?)))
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
        let mut violations = Violations::new();
        if spec.selector.by_kind().count() != 1 {
            let reason = "exact one selector (meshService, meshExternalService) must be defined";
            violations.add("spec.selector", reason);
        }
        let invalid = match HostnameTemplate::parse(&spec.template) {
            _ if spec.template.is_empty() => Some("must not be empty".to_owned()),
            Ok(template) => template.check(),
            Err(reason) => Some(reason),
        };
        if let Some(reason) = invalid {
            violations.add("spec.template", reason);
        }
        if (spec.extension.as_ref()).is_some_and(|extension| extension.r#type.is_empty()) {
            violations.add("spec.extension.type", "must not be empty");
        }
        violations
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut warnings = Violations::new();
        if spec.extension.is_some() {
            warnings.add("spec.extension", "has no effect in Torii zones");
        }
        warnings
    }
}
