//! Joins Dataplanes with the proxy status that their zones report.

use std::collections::BTreeMap;

use torii_api_types::inspect::{
    AgentVersionInfo, DataplaneOverview, EnvoyVersionInfo, ProxyCertificateInsight, ProxyInsight,
    ProxySubscription, ProxySubscriptionStatus, ProxyVersions, ResponseCounts,
};
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_resource::kinds::Dataplane;
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use torii_api_types::status::{ProxyState, ReportedProxy, ReportedZone, ZoneKind};

use super::document::{self, Health, to_time};
use super::gateway::Gateways;

/// Reported proxies, indexed by zone and `mesh/name`.
pub(super) struct Proxies<'a>(BTreeMap<(&'a str, &'a str), (&'a ReportedZone, &'a ReportedProxy)>);

impl<'a> Proxies<'a> {
    pub(super) fn new(zones: &'a [ReportedZone]) -> Self {
        let proxies = zones.iter().flat_map(|zone| {
            let proxies = zone.proxies.iter().chain(&zone.kuma_proxies);
            proxies.map(move |proxy| ((zone.name.as_str(), proxy.id.as_str()), (zone, proxy)))
        });
        Self(proxies.collect())
    }

    /// Finds the status of a Dataplane stored in `local_zone`, or on the global control plane if
    /// that is empty.
    fn find(
        &self,
        dataplane: &Resource,
        local_zone: &str,
    ) -> Option<(&'a ReportedZone, &'a ReportedProxy)> {
        // The global control plane stores a zone's Dataplane under a name with a hash suffix, while
        // the zone reports its original (display) name.
        let (zone, name) = match local_zone {
            "" => (dataplane.label(label::ZONE)?, dataplane.name_in_zone()),
            local_zone => (local_zone, dataplane.key.name.clone()),
        };
        // Proxies without a mesh use their kind in place of the mesh.
        let mesh = match dataplane.key.mesh.as_str() {
            "" => dataplane.key.kind.as_str(),
            mesh => mesh,
        };
        let get = |name: &str| {
            let id = format!("{mesh}/{name}");
            self.0.get(&(zone, id.as_str())).copied()
        };
        // The insights of a Kuma zone have the stored name.
        let from_kuma = get(&dataplane.key.name).filter(|(zone, _)| zone.kind == ZoneKind::Kuma);
        from_kuma.or_else(|| get(&name))
    }

    pub(super) fn overview(&self, dataplane: &Resource, local_zone: &str) -> DataplaneOverview {
        let (metadata, spec) = document::overview(dataplane);
        DataplaneOverview {
            metadata,
            dataplane: spec,
            dataplane_insight: self.insight(dataplane, local_zone),
        }
    }

    /// Returns the connection state of any kind of proxy, if its zone reports it.
    pub(super) fn insight(&self, proxy: &Resource, local_zone: &str) -> Option<ProxyInsight> {
        let (zone, proxy) = self.find(proxy, local_zone)?;
        Some(proxy_insight(zone, proxy, local_zone))
    }

    /// Returns the health as Kuma clients compute it (control-plane-api §6.2). For a gateway, only
    /// the connection counts.
    pub(super) fn health(
        &self,
        dataplane: &Resource,
        networking: &Networking,
        local_zone: &str,
    ) -> Health {
        let found = self.find(dataplane, local_zone);
        if !found.is_some_and(|(zone, proxy)| is_online(zone, proxy, local_zone)) {
            return Health::Offline;
        }
        let inbounds = &networking.inbound;
        let ready = inbounds.iter().filter(|inbound| {
            inbound.state() != State::NotReady
                && inbound.health.as_ref().is_none_or(|health| health.ready)
        });
        match ready.count() {
            _ if networking.gateway.is_some() => Health::Online,
            ready if ready == inbounds.len() => Health::Online,
            0 => Health::Offline,
            _ => Health::Degraded,
        }
    }

    /// Returns what the zone reports about a proxy.
    pub(super) fn report(&self, proxy: &Resource, local_zone: &str) -> Option<&'a ReportedProxy> {
        self.find(proxy, local_zone).map(|(_, proxy)| proxy)
    }
}

/// Returns the version number of an agent or Envoy, or Kuma's placeholder if it is not reported.
pub(super) fn version_number(reported: &str) -> String {
    let number = reported.rsplit(' ').next().filter(|word| !word.is_empty());
    number.unwrap_or("unknown").to_owned()
}

/// Returns whether a proxy is connected, as far as this control plane knows.
fn is_online(zone: &ReportedZone, proxy: &ReportedProxy, local_zone: &str) -> bool {
    // A zone knows the state of its own proxies even while it is disconnected from the global
    // control plane.
    (zone.connected == Some(true) || zone.name == local_zone)
        && !matches!(proxy.state, ProxyState::Disconnected | ProxyState::Unknown)
}

fn proxy_insight(zone: &ReportedZone, proxy: &ReportedProxy, local_zone: &str) -> ProxyInsight {
    let disconnected_at = proxy
        .disconnected_since_unix_ms
        .max(zone.disconnected_at_unix_ms);
    // The connect time of a disconnected proxy is not retained, so fall back to its disconnect
    // time.
    let connected_at = [
        proxy.connected_since_unix_ms,
        disconnected_at,
        zone.connected_at_unix_ms,
    ]
    .into_iter()
    .find(|at| *at > 0)
    .unwrap_or_default();
    let activity = &proxy.activity;
    let count = |count: u64| (count > 0).then(|| count.to_string());
    let version = || ProxyVersions {
        kuma_dp: AgentVersionInfo {
            version: version_number(&proxy.agent_version),
            kuma_cp_compatible: true,
        },
        envoy: EnvoyVersionInfo {
            version: proxy.envoy_version.clone(),
            kuma_dp_compatible: true,
        },
    };
    let subscription = ProxySubscription {
        id: format!("{}/{}", zone.name, proxy.id),
        control_plane_instance_id: zone.name.clone(),
        connect_time: to_time(connected_at),
        disconnect_time: (!is_online(zone, proxy, local_zone))
            .then(|| to_time(disconnected_at.max(connected_at))),
        status: ProxySubscriptionStatus {
            last_update_time: (activity.updated_at_unix_ms > 0)
                .then(|| to_time(activity.updated_at_unix_ms)),
            total: ResponseCounts {
                responses_sent: count(activity.responses_sent),
                responses_acknowledged: count(activity.responses_acknowledged),
                responses_rejected: count(activity.responses_rejected),
            },
            ..ProxySubscriptionStatus::default()
        },
        version: (!proxy.envoy_version.is_empty()).then(version),
    };
    let backend = &activity.certificate_backend;
    ProxyInsight {
        subscriptions: vec![subscription],
        mtls: (!backend.is_empty()).then(|| ProxyCertificateInsight {
            certificate_expiration_time: to_time(activity.certificate_expires_at_unix_ms),
            last_certificate_regeneration: to_time(activity.certificate_issued_at_unix_ms),
            certificate_regenerations: activity.certificates_issued,
            issued_backend: backend.clone(),
            supported_backends: vec![backend.clone()],
        }),
    }
}

/// Returns the keys of the Dataplanes that use a MeshGateway.
pub(super) fn dataplanes_using_gateway<'a>(
    view: &'a View,
    gateway: &'a ResourceKey,
) -> impl Iterator<Item = &'a ResourceKey> {
    let gateways = Gateways::for_mesh(view, &gateway.mesh);
    let dataplanes = view.list_in(Dataplane::DESCRIPTOR.name, &gateway.mesh);
    dataplanes.filter_map(move |dataplane| {
        let (selected, _) = gateways.select_for_proxy(dataplane, &networking(dataplane)?)?;
        (selected.key == *gateway).then_some(&dataplane.key)
    })
}

/// Returns a Dataplane's networking, or `None` if it has none or cannot be decoded.
pub(super) fn networking(dataplane: &Resource) -> Option<Networking> {
    dataplane.decode::<Dataplane>().ok()?.networking
}

/// Returns whether a proxy is a builtin gateway.
pub(super) fn is_builtin_gateway(networking: &Networking) -> bool {
    let gateway = networking.gateway.as_ref();
    gateway.is_some_and(|gateway| gateway.r#type() == GatewayType::Builtin)
}
