//! The GatewayParameters custom resource, which the `parametersRef` of a Gateway or a GatewayClass
//! names.
//!
//! The CRD is derived from these types. After a change, run
//! `torii-kube crds > deploy/helm/torii/files/crds.yaml`.

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::{CustomResource, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::access_log::AccessLogFormat;
use super::availability::BudgetSettings;
use super::daemon_set::DaemonSetSettings;
use crate::cluster::namespaced_name;
use crate::crds::schema;
use crate::gateway_instance::{InstanceSpec, PodTemplate, ServiceTemplate, ServiceType};
use crate::proxy::ProxyAnnotations;

/// Desired pods and Service of the Gateways that reference this object, or whose class does. The
/// fields of a Gateway's parameters override those of its class.
#[derive(Clone, Debug, Default, PartialEq, CustomResource, Deserialize, Serialize, JsonSchema)]
#[kube(
    group = "torii.io",
    version = "v1alpha1",
    kind = "GatewayParameters",
    plural = "gatewayparameters",
    doc = "GatewayParameters configures the pods and the Service of a Gateway, or of all Gateways of a class.",
    namespaced,
    derive = "Default"
)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct GatewayParametersSpec {
    /// Number of gateway pods. If unset, a new Gateway gets two, and an autoscaler can change the count.
    #[schemars(range(min = 1))]
    replicas: Option<i32>,
    /// Type of the Service that exposes the gateway pods. Defaults to `LoadBalancer`, or to
    /// `ClusterIP` with `daemonSet`.
    #[schemars(with = "ServiceType")]
    service_type: Option<ServiceType>,
    /// Seconds that the load balancer needs to notice that a node has gained or lost a gateway pod: the
    /// interval of its health checks times their threshold. Pods stop and are replaced that much more
    /// slowly. Defaults to 20. Not used with the Service type `ClusterIP`.
    #[schemars(range(min = 0, max = 3600))]
    load_balancer_delay_seconds: Option<i32>,
    /// Resource requests and limits of the gateway container. Replaces the defaults.
    #[schemars(schema_with = "schema::resource_requirements")]
    resources: Option<ResourceRequirements>,
    /// Additional settings for the Service.
    service_template: ServiceTemplate,
    /// Additional settings for the gateway pods.
    pod_template: PodTemplate,
    /// Writes a line for each request or TCP connection to the pods' standard output, as `Text` or
    /// `Json`. Defaults to `Disabled`.
    #[schemars(with = "AccessLogFormat")]
    access_log: Option<AccessLogFormat>,
    /// The PodDisruptionBudget, which exists while the Deployment has more than one replica.
    disruption_budget: BudgetSettings,
    /// Runs one pod on each node and opens ports of the nodes, in place of a Deployment. Only the
    /// parameters of a GatewayClass can have it.
    daemon_set: Option<DaemonSetSettings>,
}

/// The parameters of a Gateway's class, and its own.
#[derive(Debug, Default)]
pub(super) struct ReferencedParameters {
    pub(super) class: GatewayParameters,
    pub(super) own: Option<GatewayParameters>,
}

/// Valid parameters with their defaults.
#[derive(Debug)]
pub(super) struct ParameterSettings {
    pub(super) spec: InstanceSpec,
    pub(super) proxy: ProxyAnnotations,
    pub(super) access_log: AccessLogFormat,
    pub(super) budget: BudgetSettings,
    pub(super) daemon_set: Option<DaemonSetSettings>,
}

impl ReferencedParameters {
    /// Returns whether the class has host ports that a Gateway in `namespace` may not use.
    pub(super) fn forbids_host_ports(&self, namespace: &str) -> bool {
        let settings = self.class.spec.daemon_set.as_ref();
        settings.is_some_and(|DaemonSetSettings { namespaces, .. }| {
            namespace != namespaced_name(&self.class).0
                && !namespaces.iter().any(|allowed| allowed == namespace)
        })
    }

    /// Returns the settings of a Gateway in `namespace`.
    ///
    /// # Errors
    /// Returns a message that names the object, and the invalid field or annotation.
    pub(super) fn settings(self, namespace: &str) -> Result<ParameterSettings, String> {
        if self.forbids_host_ports(namespace) {
            let (class_namespace, class_name) = namespaced_name(&self.class);
            return Err(format!(
                "spec.gatewayClassName: namespace {namespace} may not use the host ports of this class. Choose another class, or ask an administrator to add the namespace to spec.daemonSet.namespaces of GatewayParameters {class_namespace}/{class_name}"
            ));
        }
        let class = self.class;
        let Some(of_gateway) = self.own else {
            return class.settings();
        };
        let name = of_gateway.name_any();
        let has_tolerations = of_gateway.spec.pod_template.spec.tolerations.is_some();
        let merged = if of_gateway.spec.daemon_set.is_some() {
            Err("spec.daemonSet: only the parameters of a GatewayClass can open host ports. Remove the field, and use a class that has it".to_owned())
        } else if has_tolerations && class.spec.daemon_set.is_some() {
            Err("spec.podTemplate.spec.tolerations: only the parameters of the GatewayClass can open host ports on tainted nodes. Move the field there".to_owned())
        } else {
            class.overridden_by(&of_gateway)
        };
        merged
            .and_then(GatewayParameters::settings)
            .map_err(|error| format!("GatewayParameters {name}: {error}"))
    }
}

impl GatewayParameters {
    /// Returns these parameters with the fields and annotations that `own` sets.
    fn overridden_by(mut self, overrides: &Self) -> Result<Self, String> {
        // A Gateway cannot unset a field, so it must not inherit any that its Service cannot have.
        let service = &mut self.spec.service_template;
        let own_type = overrides.spec.service_type;
        if own_type.is_some_and(|r#type| service.spec.check_type(r#type).is_err()) {
            service.spec = ServiceTemplate::default().spec;
        }
        let mut spec = json!(self.spec);
        merge(&mut spec, json!(overrides.spec));
        self.spec = serde_json::from_value(spec).map_err(|error| error.to_string())?;
        self.annotations_mut()
            .extend(overrides.annotations().clone());
        Ok(self)
    }

    /// Validates the parameters and applies the defaults.
    ///
    /// # Errors
    /// Returns a message that names the invalid field or annotation.
    pub(super) fn settings(self) -> Result<ParameterSettings, String> {
        let annotation = |key: &str| self.annotations().get(key).map(String::as_str);
        let proxy = ProxyAnnotations::parse(annotation)?;
        let spec = self.spec;
        let mut default_type = ServiceType::LoadBalancer;
        if spec.daemon_set.is_some() {
            default_type = ServiceType::ClusterIp;
            let has_budget = spec.disruption_budget != BudgetSettings::default();
            let fields = [
                ("replicas", spec.replicas.is_some()),
                ("disruptionBudget", has_budget),
            ];
            if let Some((field, _)) = fields.iter().find(|(_, is_set)| *is_set) {
                return Err(format!(
                    "spec.{field}: does not apply to the DaemonSet of the class, which has one pod on each node. Remove the field"
                ));
            }
        }
        let service_type = spec.service_type.unwrap_or(default_type);
        spec.service_template.spec.check_type(service_type)?;
        Ok(ParameterSettings {
            spec: InstanceSpec {
                replicas: spec.replicas,
                service_type,
                load_balancer_delay_seconds: spec.load_balancer_delay_seconds,
                resources: spec.resources,
                service_template: spec.service_template,
                pod_template: spec.pod_template,
                ..InstanceSpec::default()
            },
            proxy,
            access_log: spec.access_log.unwrap_or_default(),
            budget: spec.disruption_budget,
            daemon_set: spec.daemon_set,
        })
    }
}

/// Merges objects by key, and replaces all other values. Unlike in a merge patch, `null` means unset.
fn merge(base: &mut Value, overrides: Value) {
    match (base, overrides) {
        (_, Value::Null) => {}
        (Value::Object(base), Value::Object(fields)) => {
            for (name, value) in fields {
                merge(base.entry(name).or_insert(Value::Null), value);
            }
        }
        (base, value) => *base = value,
    }
}
