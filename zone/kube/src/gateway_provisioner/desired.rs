//! Computes the objects of a Gateway.

use std::collections::BTreeMap;
use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use torii_resource::gateway_api::{self, GATEWAY_TAG, GatewayAddress, NamespacedName};
use torii_resource::tags::{SERVICE, Tags};

use super::access_log::{self, AccessLogFormat, MeshAccessLog};
use super::availability::{BudgetSettings, spread};
use super::daemon_set::DaemonSetSettings;
use super::parameters::ReferencedParameters;
use crate::gateway_api::{GatewayDefinition, GatewayPort, InfrastructureProblem};
use crate::gateway_instance::{
    GatewaySettings, GatewayWorkload, ObservedInstance, ServiceType, TemplateMeta, WorkloadObjects,
    record_digest, resolve_mesh, service_port,
};
use crate::proxy::ProxyAnnotations;

/// With one pod, the loss of its node would be an outage.
const INITIAL_REPLICAS: i32 = 2;
/// Maximum length of a Service name and of a label value.
const MAX_LABEL_LEN: usize = 63;
/// The label that Gateway API defines for the objects that are created for a Gateway.
const GATEWAY_NAME_LABEL: &str = "gateway.networking.k8s.io/gateway-name";
/// The label that selects the pods. Unlike `app`, no application has it, and unlike
/// [`GATEWAY_NAME_LABEL`], the pods of other implementations do not either.
const SELECTOR_LABEL: &str = "torii.io/deployment";
/// Annotation of the Deployment or DaemonSet with the class that the Gateway had.
pub(super) const CLASS_ANNOTATION: &str = "torii.io/gateway-class";

/// A Gateway whose parameters and addresses are valid.
#[derive(Debug)]
pub(super) struct DesiredGateway<'a> {
    pub(super) definition: &'a GatewayDefinition,
    pub(super) workload: GatewayWorkload,
    /// The IP addresses in `spec.addresses`.
    pub(super) requested: Vec<IpAddr>,
    /// Set if a DaemonSet runs the pods.
    pub(super) daemon_set: Option<DaemonSetSettings>,
    proxy_annotations: ProxyAnnotations,
    access_log: AccessLogFormat,
    budget: BudgetSettings,
}

impl<'a> DesiredGateway<'a> {
    /// Combines a Gateway with its parameters, or with the reason why they are unavailable.
    ///
    /// # Errors
    /// Returns why the Gateway is not accepted.
    pub(super) fn new(
        definition: &'a GatewayDefinition,
        parameters: Result<ReferencedParameters, String>,
    ) -> Result<Self, InfrastructureProblem> {
        let rejection = |reason, message| InfrastructureProblem {
            is_rejection: true,
            reason,
            message,
        };
        let namespace = definition.metadata.namespace.clone().unwrap_or_default();
        let settings = parameters
            .and_then(|parameters| parameters.settings(&namespace))
            .map_err(|message| rejection("InvalidParameters", message))?;
        let mut spec = settings.spec;
        let requested = requested_addresses(&definition.spec.addresses)
            .map_err(|message| rejection("UnsupportedAddress", message))?;
        if let (Some(first), ServiceType::LoadBalancer) = (requested.first(), spec.service_type) {
            spec.service_template.spec.load_balancer_ip = first.to_string();
        }
        let owner = owner_reference(definition);
        let gateway = NamespacedName::new(&namespace, &owner.name);
        let name = object_name(&owner.name);
        let infrastructure = definition.spec.infrastructure.clone().unwrap_or_default();
        let mut metadata = TemplateMeta {
            annotations: infrastructure.annotations,
            labels: infrastructure.labels,
        };
        let fits = owner.name.len() <= MAX_LABEL_LEN;
        let label = if fits { &owner.name } else { &name };
        metadata
            .labels
            .insert(GATEWAY_NAME_LABEL.to_owned(), label.clone());
        let mut workload = GatewayWorkload {
            selector: selector(&name),
            tags: Tags::from([
                (SERVICE.to_owned(), gateway_api::service_name(&gateway)),
                (GATEWAY_TAG.to_owned(), gateway.to_string()),
            ]),
            name,
            namespace,
            owner,
            metadata,
            spec,
            initial_replicas: Some(INITIAL_REPLICAS),
        };
        if settings.daemon_set.is_none() {
            spread(&mut workload);
        }
        Ok(Self {
            definition,
            workload,
            requested,
            daemon_set: settings.daemon_set,
            proxy_annotations: settings.proxy,
            access_log: settings.access_log,
            budget: settings.budget,
        })
    }

    fn mesh(&self) -> &str {
        resolve_mesh(self.definition.metadata.labels.as_ref(), None, None)
    }

    /// Returns the PodDisruptionBudget, if the Gateway should have one.
    pub(super) fn budget(&self, observed: &ObservedInstance) -> Option<PodDisruptionBudget> {
        self.budget.build(&self.workload, observed)
    }

    /// Returns the MeshAccessLog, if the Gateway should have one.
    pub(super) fn access_log(&self) -> Option<MeshAccessLog> {
        access_log::build(self.access_log, &self.workload, self.mesh())
    }

    /// Returns the objects to apply, or `None` if there are no ports, which a Service needs.
    pub(super) fn objects(
        &self,
        settings: &GatewaySettings,
        observed: &ObservedInstance,
        now: Timestamp,
    ) -> Option<WorkloadObjects> {
        let definition = self.definition;
        if definition.ports.is_empty() {
            return None;
        }
        // They come last, because some load balancers check the health of only the first port.
        let failover = definition
            .failover_ports
            .iter()
            .map(|&number| GatewayPort {
                number,
                is_udp: false,
            })
            .filter(|port| !definition.ports.contains(port));
        let ports = definition.ports.iter().copied().chain(failover).map(
            |GatewayPort { number, is_udp }| {
                let protocol = if is_udp { "UDP" } else { "TCP" };
                let name = format!("{}-{number}", protocol.to_lowercase());
                service_port(name, protocol, number.into())
            },
        );
        let mesh = self.mesh();
        let annotations = &self.proxy_annotations;
        let mut objects =
            self.workload
                .objects(mesh, ports.collect(), annotations, settings, observed, now);
        let class = definition.spec.gateway_class_name.clone();
        let annotations = objects
            .deployment
            .metadata
            .annotations
            .get_or_insert_default();
        annotations.insert(CLASS_ANNOTATION.to_owned(), class);
        record_digest(&mut objects.service);
        record_digest(&mut objects.deployment);
        Some(objects)
    }
}

/// Returns the labels that select the pods of the workload with this name.
pub(super) fn selector(name: &str) -> BTreeMap<String, String> {
    BTreeMap::from([(SELECTOR_LABEL.to_owned(), name.to_owned())])
}

/// Returns the reference with which a Gateway controls its objects.
pub(super) fn owner_reference(definition: &GatewayDefinition) -> OwnerReference {
    OwnerReference {
        api_version: format!("{}/v1", gateway_api::GROUP),
        kind: "Gateway".to_owned(),
        name: definition.metadata.name.clone().unwrap_or_default(),
        uid: definition.metadata.uid.clone().unwrap_or_default(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

/// Returns the name of a Gateway's objects: `NAME-torii` if a Service can have that
/// name (RFC 1035), and otherwise a shortened form with a hash of the Gateway's name.
pub(super) fn object_name(gateway: &str) -> String {
    const SUFFIX: &str = "-torii";
    const HASH_LEN: usize = 8;
    let mut stem = gateway.replace('.', "-");
    if !stem.starts_with(|first: char| first.is_ascii_lowercase()) {
        stem.insert_str(0, "gateway-");
    }
    if stem == gateway && stem.len() + SUFFIX.len() <= MAX_LABEL_LEN {
        return format!("{stem}{SUFFIX}");
    }
    stem.truncate(stem.floor_char_boundary(MAX_LABEL_LEN - SUFFIX.len() - HASH_LEN - 1));
    let hash = blake3::hash(gateway.as_bytes()).to_hex();
    format!("{stem}-{hash:.HASH_LEN$}{SUFFIX}", hash = hash.as_str())
}

/// Returns the IP addresses to request. An address without a value accepts any.
fn requested_addresses(addresses: &[GatewayAddress]) -> Result<Vec<IpAddr>, String> {
    let parse = |(index, address): (usize, &GatewayAddress)| match address.r#type.as_deref() {
        None | Some("IPAddress") if address.value.is_empty() => None,
        None | Some("IPAddress") => Some(address.value.parse().map_err(|_| {
            format!(
                "spec.addresses[{index}].value: {:?} is not an IP address",
                address.value
            )
        })),
        Some(other) => Some(Err(format!(
            "spec.addresses[{index}].type: {other} is not supported. Use IPAddress, or remove the address"
        ))),
    };
    addresses.iter().enumerate().filter_map(parse).collect()
}
