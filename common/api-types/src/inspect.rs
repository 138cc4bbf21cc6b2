//! Responses of Kuma's overview and insight endpoints, which `kumactl inspect` reads
//! (control-plane-api §6).

pub mod policies;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use torii_resource::Kind;
use torii_resource::kinds::{Dataplane, Zone, ZoneEgress, ZoneIngress};
use utoipa::ToSchema;
use utoipa::openapi::Ref;

use crate::is_default;

/// The kinds that have an overview. The OpenAPI document has a schema `KINDSpec` for each.
pub const OVERVIEW_KINDS: [&str; 4] = [
    Dataplane::DESCRIPTOR.name,
    Zone::DESCRIPTOR.name,
    ZoneEgress::DESCRIPTOR.name,
    ZoneIngress::DESCRIPTOR.name,
];

fn spec<K: Kind>() -> Ref {
    Ref::from_schema_name(format!("{}Spec", K::DESCRIPTOR.name))
}

/// A resource without its spec.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourceMetadata {
    /// Resource kind.
    pub r#type: String,
    /// Mesh of the resource. Absent for global-scoped kinds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh: Option<String>,
    /// Resource name.
    pub name: String,
    /// When the resource was created.
    pub creation_time: Timestamp,
    /// When the resource was last changed.
    pub modification_time: Timestamp,
    /// Labels of the resource.
    #[serde(default, skip_serializing_if = "is_default")]
    pub labels: BTreeMap<String, String>,
}

/// An object that Kuma fills in and Torii leaves empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Unreported {}

/// A Dataplane with its connection state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataplaneOverview {
    /// Metadata of the Dataplane, with the type `DataplaneOverview`.
    #[serde(flatten)]
    pub metadata: ResourceMetadata,
    /// Spec of the Dataplane.
    #[schema(schema_with = spec::<Dataplane>)]
    pub dataplane: Map<String, Value>,
    /// Connection state. Absent if it is not reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataplane_insight: Option<ProxyInsight>,
}

/// A ZoneIngress with its connection state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneIngressOverview {
    /// Metadata of the ZoneIngress, with the type `ZoneIngressOverview`.
    #[serde(flatten)]
    pub metadata: ResourceMetadata,
    /// Spec of the ZoneIngress.
    #[schema(schema_with = spec::<ZoneIngress>)]
    pub zone_ingress: Map<String, Value>,
    /// Connection state. Absent if it is not reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_ingress_insight: Option<ProxyInsight>,
}

/// A ZoneEgress with its connection state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneEgressOverview {
    /// Metadata of the ZoneEgress, with the type `ZoneEgressOverview`.
    #[serde(flatten)]
    pub metadata: ResourceMetadata,
    /// Spec of the ZoneEgress.
    #[schema(schema_with = spec::<ZoneEgress>)]
    pub zone_egress: Map<String, Value>,
    /// Connection state. Absent if it is not reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_egress_insight: Option<ProxyInsight>,
}

/// A zone with its connection state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneOverview {
    /// Metadata of the Zone, with the type `ZoneOverview`.
    #[serde(flatten)]
    pub metadata: ResourceMetadata,
    /// Spec of the Zone.
    #[schema(schema_with = spec::<Zone>)]
    pub zone: Map<String, Value>,
    /// Connection state. Absent if it is not reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_insight: Option<ZoneInsight>,
}

/// Connection state of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyInsight {
    /// The current or last connection.
    pub subscriptions: Vec<ProxySubscription>,
    /// The mTLS certificate, if the proxy has one.
    #[serde(rename = "mTLS", skip_serializing_if = "Option::is_none")]
    pub mtls: Option<ProxyCertificateInsight>,
}

/// The mTLS certificate of a Dataplane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyCertificateInsight {
    /// When the certificate expires.
    pub certificate_expiration_time: Timestamp,
    /// When the certificate was issued.
    pub last_certificate_regeneration: Timestamp,
    /// Number of certificates that the proxy has received.
    pub certificate_regenerations: u32,
    /// The mTLS backend that issued the certificate.
    pub issued_backend: String,
    /// The mTLS backends that the proxy trusts.
    pub supported_backends: Vec<String>,
}

/// An xDS connection of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxySubscription {
    /// `zone/mesh/name` of the proxy.
    pub id: String,
    /// Name of the proxy's zone.
    pub control_plane_instance_id: String,
    /// Start of the connection.
    pub connect_time: Timestamp,
    /// End of the connection. Absent while the proxy is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disconnect_time: Option<Timestamp>,
    /// Response counters.
    pub status: ProxySubscriptionStatus,
    /// Versions of the proxy, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<ProxyVersions>,
}

/// xDS response counters of a proxy. Torii reports only the total.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxySubscriptionStatus {
    /// When the last response was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_update_time: Option<Timestamp>,
    /// Counters for all xDS types.
    pub total: ResponseCounts,
    /// Counters for clusters.
    pub cds: Unreported,
    /// Counters for endpoints.
    pub eds: Unreported,
    /// Counters for listeners.
    pub lds: Unreported,
    /// Counters for routes.
    pub rds: Unreported,
}

/// xDS response counters, as decimal strings. A counter that is zero is absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResponseCounts {
    /// Number of responses sent to Envoy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub responses_sent: Option<String>,
    /// Number of responses that Envoy acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub responses_acknowledged: Option<String>,
    /// Number of responses that Envoy rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub responses_rejected: Option<String>,
}

/// Versions of a proxy's components.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyVersions {
    /// Version of the agent.
    pub kuma_dp: AgentVersionInfo,
    /// Version of Envoy.
    pub envoy: EnvoyVersionInfo,
}

/// Version of a data plane agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AgentVersionInfo {
    /// Version of `kuma-dp` or `torii dp run`, or `unknown`.
    pub version: String,
    /// Always true.
    pub kuma_cp_compatible: bool,
}

/// Version of an Envoy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EnvoyVersionInfo {
    /// Version number.
    pub version: String,
    /// Always true.
    pub kuma_dp_compatible: bool,
}

/// Connection state of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneInsight {
    /// The current or last connection.
    pub subscriptions: Vec<ZoneSubscription>,
}

/// A KDS connection of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneSubscription {
    /// Identifier of the connection.
    pub id: String,
    /// Global node that the zone is connected to.
    pub global_instance_id: String,
    /// Start of the connection.
    pub connect_time: Timestamp,
    /// End of the connection. Absent while the zone is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disconnect_time: Option<Timestamp>,
    /// Response counters.
    pub status: ZoneSubscriptionStatus,
    /// Version of the zone.
    pub version: ZoneVersions,
    /// JSON text with the zone's store type, which `kumactl` shows.
    pub config: String,
    /// Whether the zone authenticated with a token.
    pub auth_token_provided: bool,
}

/// KDS response counters of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneSubscriptionStatus {
    /// Counters for all kinds.
    pub total: Unreported,
    /// Counters by kind.
    pub stat: Unreported,
}

/// Versions of a zone's components.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneVersions {
    /// Version of the control plane.
    pub kuma_cp: ZoneVersionInfo,
}

/// Version of a zone control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneVersionInfo {
    /// Version number.
    pub version: String,
    /// Always true.
    pub kuma_cp_global_compatible: bool,
}

/// Numbers of proxies by health. Zeros are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyCounts {
    /// All proxies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub total: usize,
    /// Connected proxies whose inbounds are all ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub online: usize,
    /// Connected proxies with some inbounds that are not ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub partially_degraded: usize,
    /// The remaining proxies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub offline: usize,
}

/// Resource counts and proxy health of a mesh.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshInsight {
    /// Name and times of the Mesh, with the type `MeshInsight`.
    #[serde(flatten)]
    pub metadata: ResourceMetadata,
    /// All Dataplanes.
    pub dataplanes: ProxyCounts,
    /// Numbers of policies by kind.
    pub policies: BTreeMap<String, KindCount>,
    /// Numbers of resources by kind.
    pub resources: BTreeMap<String, KindCount>,
    /// Dataplanes by version.
    pub dp_versions: ProxyCountsByVersion,
    /// Certificates by mTLS backend.
    #[serde(rename = "mTLS")]
    pub mtls: Unreported,
    /// Numbers of services.
    pub services: ServiceCounts,
    /// Dataplanes by type.
    pub dataplanes_by_type: ProxyCountsByType,
}

/// Number of resources of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KindCount {
    /// The number of resources.
    pub total: usize,
}

/// Numbers of proxies by version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyCountsByVersion {
    /// By agent version, which is always `unknown`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kuma_dp: BTreeMap<String, ProxyCounts>,
    /// By Envoy version.
    #[serde(default, skip_serializing_if = "is_default")]
    pub envoy: BTreeMap<String, ProxyCounts>,
}

/// Numbers of proxies by type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyCountsByType {
    /// Sidecars.
    pub standard: ProxyCounts,
    /// All gateways.
    pub gateway: ProxyCounts,
    /// Builtin gateways.
    pub gateway_builtin: ProxyCounts,
    /// Delegated gateways.
    pub gateway_delegated: ProxyCounts,
}

/// Numbers of services. Zeros are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceCounts {
    /// All services.
    #[serde(default, skip_serializing_if = "is_default")]
    pub total: usize,
    /// Services that Dataplanes provide.
    #[serde(default, skip_serializing_if = "is_default")]
    pub internal: usize,
    /// ExternalServices.
    #[serde(default, skip_serializing_if = "is_default")]
    pub external: usize,
}

/// The proxies behind a service and their health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceInsight {
    /// Name and mesh of the service, with the type `ServiceInsight` and the times of the Mesh.
    #[serde(flatten)]
    pub metadata: ResourceMetadata,
    /// `online`, `partially_degraded`, `offline`, or `not_available` for an external service.
    pub status: String,
    /// Dataplanes of the service.
    pub dataplanes: ProxyCounts,
    /// `external`, `gateway_builtin` or `gateway_delegated`. Absent for other services.
    #[serde(default, skip_serializing_if = "is_default")]
    pub service_type: String,
    /// Address of an external service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address_port: String,
    /// Zones that have Dataplanes of the service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub zones: Vec<String>,
}
