//! Converts between Torii's proxy reports and the insights that Kuma zones send to their global
//! control plane (kds §6.3). Insights are status, and Torii never stores them.

use prost::Message;
use prost_types::Timestamp;

use torii_proto::codec::{Field, Layout, Limit, Storage, Value};
use torii_proto::envoy::service::discovery::v3::Resource as WireResource;
use torii_proto::kuma::mesh::v1alpha1::KumaResource;
use torii_resource::Kind as _;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_status_proto::status::v1::{ProxyActivity, ProxyReport};

use crate::key::WireKey;
use crate::scope::SyncEntry;

/// Prefix of [`ProxyReport::agent_version`] for Kuma's agent.
pub const KUMA_AGENT_PREFIX: &str = "kuma-dp ";

/// One of Kuma's insight kinds. An insight has the same name as its proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InsightKind {
    /// Name of the kind, such as `DataplaneInsight`.
    pub name: &'static str,
    /// Kind of the proxies that it describes.
    pub proxy_kind: &'static str,
}

impl InsightKind {
    /// The insight kinds of all proxies.
    pub const ALL: [Self; 3] = [
        Self::new("DataplaneInsight", Dataplane::DESCRIPTOR.name),
        Self::new("ZoneIngressInsight", ZoneIngress::DESCRIPTOR.name),
        Self::new("ZoneEgressInsight", ZoneEgress::DESCRIPTOR.name),
    ];

    const fn new(name: &'static str, proxy_kind: &'static str) -> Self {
        Self { name, proxy_kind }
    }

    /// Looks up an insight kind by its name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name == name)
    }

    /// Returns the insight kind for a kind of proxy.
    pub fn for_proxy(proxy_kind: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.proxy_kind == proxy_kind)
    }

    /// Only a Dataplane has a certificate. The other insights use its field number for metadata.
    fn has_certificate(self) -> bool {
        self.proxy_kind == Dataplane::DESCRIPTOR.name
    }

    /// Decodes an insight into its key and a report without an ID. Returns `None` if it is invalid.
    pub fn decode(self, resource: &WireResource) -> Option<(WireKey, ProxyReport)> {
        let body = KumaResource::decode(resource.resource.as_ref()?.value.as_slice()).ok()?;
        let meta = body.meta?;
        let spec = body.spec?.value;
        INSIGHT_LAYOUT.check(&spec).ok()?;
        let insight = Insight::decode(spec.as_slice()).ok()?;
        let certificate = match insight.certificate {
            Some(encoded) if self.has_certificate() => {
                Certificate::decode(encoded.as_slice()).ok()?
            }
            _ => Certificate::default(),
        };
        let totals = insight
            .subscriptions
            .iter()
            .filter_map(|subscription| subscription.status.as_ref()?.total);
        let sum = |count: fn(Totals) -> u64| totals.clone().map(count).fold(0, u64::saturating_add);
        let last = insight.subscriptions.last().cloned().unwrap_or_default();
        let versions = last.version.unwrap_or_default();
        let agent = versions.agent.map(|agent| agent.version);
        let report = ProxyReport {
            connected: last.connect_time.is_some() && last.disconnect_time.is_none(),
            connected_since_unix_ms: to_unix_ms(last.connect_time),
            disconnected_since_unix_ms: to_unix_ms(last.disconnect_time),
            envoy_version: versions.envoy.unwrap_or_default().version,
            agent_version: agent.map_or_else(String::new, |version| {
                format!("{KUMA_AGENT_PREFIX}{version}")
            }),
            activity: Some(ProxyActivity {
                responses_sent: sum(|totals| totals.sent),
                responses_acknowledged: sum(|totals| totals.acknowledged),
                responses_rejected: sum(|totals| totals.rejected),
                updated_at_unix_ms: to_unix_ms(
                    last.status.and_then(|status| status.last_update_time),
                ),
                certificate_backend: certificate.issued_backend,
                certificate_issued_at_unix_ms: to_unix_ms(certificate.last_regeneration),
                certificate_expires_at_unix_ms: to_unix_ms(certificate.expiration_time),
                certificates_issued: certificate.regenerations,
                ..ProxyActivity::default()
            }),
            ..ProxyReport::default()
        };
        Some((WireKey::new(&meta.mesh, &meta.name), report))
    }

    /// Encodes a report of `zone` as an insight with the name and labels of the entry `proxy`.
    pub fn encode(self, proxy: &SyncEntry, report: &ProxyReport, zone: &str) -> SyncEntry {
        let activity = report.activity.clone().unwrap_or_default();
        let since = report
            .connected_since_unix_ms
            .max(report.disconnected_since_unix_ms);
        let agent = report.agent_version.trim_start_matches(KUMA_AGENT_PREFIX);
        let subscription = Subscription {
            id: format!("{}-{since}", report.id),
            control_plane_instance_id: zone.to_owned(),
            connect_time: to_timestamp(since),
            disconnect_time: if report.connected {
                None
            } else {
                to_timestamp(since)
            },
            status: Some(SubscriptionStatus {
                last_update_time: to_timestamp(activity.updated_at_unix_ms),
                total: Some(Totals {
                    sent: activity.responses_sent,
                    acknowledged: activity.responses_acknowledged,
                    rejected: activity.responses_rejected,
                }),
            }),
            version: Some(Versions {
                agent: Some(AgentVersion {
                    version: agent.to_owned(),
                    is_compatible: true,
                }),
                envoy: Some(EnvoyVersion {
                    version: report.envoy_version.clone(),
                    is_compatible: true,
                }),
            }),
        };
        let backend = activity.certificate_backend;
        let certificate = (self.has_certificate() && !backend.is_empty()).then(|| Certificate {
            expiration_time: to_timestamp(activity.certificate_expires_at_unix_ms),
            last_regeneration: to_timestamp(activity.certificate_issued_at_unix_ms),
            regenerations: activity.certificates_issued,
            supported_backends: vec![backend.clone()],
            issued_backend: backend,
        });
        let insight = Insight {
            subscriptions: vec![subscription],
            certificate: certificate.map(|certificate| certificate.encode_to_vec()),
        };
        let body = KumaResource {
            // Decoding cannot fail, because this process encoded the entry.
            meta: KumaResource::decode(proxy.body()).unwrap_or_default().meta,
            spec: Some(prost_types::Any {
                type_url: format!("type.googleapis.com/kuma.mesh.v1alpha1.{}", self.name),
                value: insight.encode_to_vec(),
            }),
            status: None,
        };
        SyncEntry::new(proxy.key.clone(), body.encode_to_vec())
    }
}

/// Returns milliseconds since the Unix epoch, or 0 for a missing or earlier time.
fn to_unix_ms(time: Option<Timestamp>) -> u64 {
    let Timestamp { seconds, nanos } = time.unwrap_or_default();
    let millis = seconds.saturating_mul(1_000);
    u64::try_from(millis.saturating_add((nanos / 1_000_000).into())).unwrap_or_default()
}

fn to_timestamp(unix_ms: u64) -> Option<Timestamp> {
    Some(Timestamp {
        seconds: i64::try_from(unix_ms / 1_000)
            .ok()
            .filter(|seconds| *seconds > 0)?,
        nanos: i32::try_from(unix_ms % 1_000 * 1_000_000).ok()?,
    })
}

/// The subset of Kuma's insight messages that `kumactl inspect` shows.
#[derive(Clone, PartialEq, Message)]
struct Insight {
    #[prost(message, repeated, tag = "1")]
    subscriptions: Vec<Subscription>,
    /// An encoded [`Certificate`] in a `DataplaneInsight`.
    #[prost(bytes = "vec", optional, tag = "2")]
    certificate: Option<Vec<u8>>,
}

/// The list of an [`Insight`], which has no descriptor. A subscription contains no further list.
static INSIGHT_LAYOUT: Layout = Layout {
    name: "insight",
    limit: Limit::Standard,
    fields: &[Field {
        number: 1,
        value: Value::Bytes,
        storage: Storage::List(size_of::<Subscription>()),
    }],
};

#[derive(Clone, PartialEq, Message)]
struct Certificate {
    #[prost(message, optional, tag = "1")]
    expiration_time: Option<Timestamp>,
    #[prost(message, optional, tag = "2")]
    last_regeneration: Option<Timestamp>,
    #[prost(uint32, tag = "3")]
    regenerations: u32,
    #[prost(string, tag = "4")]
    issued_backend: String,
    #[prost(string, repeated, tag = "5")]
    supported_backends: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct Subscription {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    control_plane_instance_id: String,
    #[prost(message, optional, tag = "3")]
    connect_time: Option<Timestamp>,
    #[prost(message, optional, tag = "4")]
    disconnect_time: Option<Timestamp>,
    #[prost(message, optional, tag = "5")]
    status: Option<SubscriptionStatus>,
    #[prost(message, optional, tag = "6")]
    version: Option<Versions>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct SubscriptionStatus {
    #[prost(message, optional, tag = "1")]
    last_update_time: Option<Timestamp>,
    #[prost(message, optional, tag = "2")]
    total: Option<Totals>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Totals {
    #[prost(uint64, tag = "1")]
    sent: u64,
    #[prost(uint64, tag = "2")]
    acknowledged: u64,
    #[prost(uint64, tag = "3")]
    rejected: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Versions {
    #[prost(message, optional, tag = "1")]
    agent: Option<AgentVersion>,
    #[prost(message, optional, tag = "2")]
    envoy: Option<EnvoyVersion>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct AgentVersion {
    #[prost(string, tag = "1")]
    version: String,
    #[prost(bool, tag = "5")]
    is_compatible: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct EnvoyVersion {
    #[prost(string, tag = "1")]
    version: String,
    #[prost(bool, tag = "3")]
    is_compatible: bool,
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1::kuma_resource::Meta;

    use super::*;

    fn round_trip(kind: &str, report: &ProxyReport) -> ProxyReport {
        let meta = Meta {
            name: "web-1".to_owned(),
            mesh: "default".to_owned(),
            ..Meta::default()
        };
        let body = KumaResource {
            meta: Some(meta),
            ..KumaResource::default()
        };
        let proxy = SyncEntry::new(WireKey::new("default", "web-1"), body.encode_to_vec());
        let kind = InsightKind::for_proxy(kind).unwrap();
        let entry = kind.encode(&proxy, report, "east");
        let (key, decoded) = kind.decode(&entry.to_wire()).unwrap();
        assert_eq!(key, proxy.key);
        decoded
    }

    #[test]
    fn insight_keeps_connection_counts_and_certificate() {
        let mut report = ProxyReport {
            connected: true,
            connected_since_unix_ms: 1_800_000_000_123,
            envoy_version: "1.40.2".to_owned(),
            agent_version: "kuma-dp 2.14.3".to_owned(),
            activity: Some(ProxyActivity {
                responses_sent: 7,
                responses_acknowledged: 6,
                responses_rejected: 1,
                updated_at_unix_ms: 1_800_000_001_000,
                certificate_backend: "ca".to_owned(),
                certificate_issued_at_unix_ms: 1_800_000_002_000,
                certificate_expires_at_unix_ms: 1_800_000_003_000,
                certificates_issued: 2,
                ..ProxyActivity::default()
            }),
            ..ProxyReport::default()
        };
        assert_eq!(round_trip("Dataplane", &report), report);
        let ingress = round_trip("ZoneIngress", &report).activity.unwrap();
        assert_eq!(ingress.certificate_backend, "");

        report.connected = false;
        assert!(!round_trip("Dataplane", &report).connected);
    }
}
