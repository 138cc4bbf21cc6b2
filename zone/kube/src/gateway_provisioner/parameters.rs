//! The GatewayParameters custom resource, which a Gateway's `infrastructure.parametersRef` names.
//!
//! The CRD is derived from these types. After a change, run
//! `torii-kube crds > deploy/helm/torii/files/crds.yaml`.

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::{CustomResource, Resource as _, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use torii_resource::gateway_api::Gateway;

use crate::crds::schema;
use crate::gateway_instance::{InstanceSpec, PodTemplate, ServiceTemplate, ServiceType};
use crate::proxy::ProxyAnnotations;

/// Desired pods and Service of the Gateways that reference this object.
#[derive(Clone, Debug, Default, PartialEq, CustomResource, Deserialize, Serialize, JsonSchema)]
#[kube(
    group = "torii.io",
    version = "v1alpha1",
    kind = "GatewayParameters",
    plural = "gatewayparameters",
    doc = "GatewayParameters configures the Deployment and the Service of a Gateway.",
    namespaced,
    derive = "Default"
)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct GatewayParametersSpec {
    /// Number of gateway pods. If unset, one pod runs unless an autoscaler changes the count.
    #[schemars(range(min = 1))]
    replicas: Option<i32>,
    /// Type of the Service that exposes the gateway pods.
    service_type: ServiceType,
    /// Resource requests and limits of the gateway container. Replaces the defaults.
    #[schemars(schema_with = "schema::resource_requirements")]
    resources: Option<ResourceRequirements>,
    /// Additional settings for the Service.
    service_template: ServiceTemplate,
    /// Additional settings for the gateway pods.
    pod_template: PodTemplate,
}

impl GatewayParameters {
    /// Returns the settings of the objects, and those of the proxies, which are annotations.
    ///
    /// # Errors
    /// Returns a message that names the invalid field or annotation.
    pub(super) fn settings(self) -> Result<(InstanceSpec, ProxyAnnotations), String> {
        let name = self.name_any();
        let invalid = |error| format!("GatewayParameters {name}: {error}");
        let annotation = |key: &str| self.annotations().get(key).map(String::as_str);
        let annotations = ProxyAnnotations::parse(annotation).map_err(invalid)?;
        let spec = self.spec;
        spec.service_template
            .spec
            .check_type(spec.service_type)
            .map_err(invalid)?;
        let spec = InstanceSpec {
            replicas: spec.replicas,
            service_type: spec.service_type,
            resources: spec.resources,
            service_template: spec.service_template,
            pod_template: spec.pod_template,
            ..InstanceSpec::default()
        };
        Ok((spec, annotations))
    }
}

/// Returns the name of the GatewayParameters in the Gateway's namespace that it references, if any.
///
/// # Errors
/// Returns a message if the reference is to another kind.
pub(super) fn referenced_name(gateway: &Gateway) -> Result<Option<&str>, String> {
    let infrastructure = gateway.infrastructure.as_ref();
    let Some(reference) =
        infrastructure.and_then(|infrastructure| infrastructure.parameters_ref.as_ref())
    else {
        return Ok(None);
    };
    let (group, kind) = (GatewayParameters::group(&()), GatewayParameters::kind(&()));
    let found = reference.kind.as_deref().unwrap_or_default();
    if reference.group != group || found != kind {
        return Err(format!(
            "spec.infrastructure.parametersRef: kind {found} of group {:?} is not supported. Use kind {kind} of group {group}",
            reference.group
        ));
    }
    Ok(Some(&reference.name))
}
