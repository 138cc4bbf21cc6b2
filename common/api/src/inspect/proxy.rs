//! Data plane proxies: their Dataplanes, joined with what their zones say of them. PURE.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_resource::kinds::Dataplane;
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use torii_api_types::status::{ProxyState, ReportedProxy, ReportedZone};

use super::document::{self, Health, time};
use super::gateway::Gateways;

/// The proxies that zones tell of, by zone and `mesh/name`.
pub(super) struct Proxies<'a>(BTreeMap<(&'a str, &'a str), (&'a ReportedZone, &'a ReportedProxy)>);

impl<'a> Proxies<'a> {
    pub(super) fn of(zones: &'a [ReportedZone]) -> Self {
        let proxies = zones.iter().flat_map(|zone| {
            let proxies = zone.proxies.iter();
            proxies.map(move |proxy| ((zone.name.as_str(), proxy.id.as_str()), (zone, proxy)))
        });
        Self(proxies.collect())
    }

    /// The proxy of a Dataplane that is stored in the zone `here`, or at the global.
    fn find(
        &self,
        dataplane: &Resource,
        here: &str,
    ) -> Option<(&'a ReportedZone, &'a ReportedProxy)> {
        // The global has it under a longer name.
        let (zone, name) = match here {
            "" => (dataplane.label(label::ZONE)?, dataplane.display_name()),
            here => (here, dataplane.key.name.as_str()),
        };
        // What belongs to no mesh has its kind there.
        let mesh = match dataplane.key.mesh.as_str() {
            "" => dataplane.key.kind.as_str(),
            mesh => mesh,
        };
        let id = format!("{mesh}/{name}");
        self.0.get(&(zone, id.as_str())).copied()
    }

    pub(super) fn overview(&self, dataplane: &Resource, here: &str) -> Value {
        self.overview_as("dataplane", dataplane, here)
    }

    /// The overview of any proxy, whose resource and insight have this field.
    pub(super) fn overview_as(&self, field: &str, proxy: &Resource, here: &str) -> Value {
        let insight = self.find(proxy, here);
        let insight = insight.map(|(zone, proxy)| insight_of(zone, proxy, here));
        document::overview(proxy, field, insight)
    }

    /// Health as Kuma's clients judge it (control-plane-api §6.2): of a gateway only the connection counts.
    pub(super) fn health(
        &self,
        dataplane: &Resource,
        networking: &Networking,
        here: &str,
    ) -> Health {
        let found = self.find(dataplane, here);
        if !found.is_some_and(|(zone, proxy)| is_online(zone, proxy, here)) {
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

    /// The version of a proxy's Envoy.
    pub(super) fn envoy(&self, dataplane: &Resource, here: &str) -> &'a str {
        let found = self.find(dataplane, here);
        let version = found.map_or("", |(_, proxy)| proxy.envoy_version.as_str());
        if version.is_empty() { UNKNOWN } else { version }
    }
}

/// Kuma's word for a version that nobody has told.
pub(super) const UNKNOWN: &str = "unknown";

/// Whether a proxy is connected, as far as the zone `here`, or the global, can tell.
fn is_online(zone: &ReportedZone, proxy: &ReportedProxy, here: &str) -> bool {
    // A zone hears its own proxies, also while it does not reach its global.
    (zone.connected == Some(true) || zone.name == here)
        && !matches!(proxy.state, ProxyState::Missing | ProxyState::Unknown)
}

fn insight_of(zone: &ReportedZone, proxy: &ReportedProxy, here: &str) -> Value {
    let ended = proxy.away_since_unix_ms.max(zone.ended_at_unix_ms);
    // Of one that has gone the zone knows since when, and not any more since when it had been there.
    let began = [
        proxy.connected_since_unix_ms,
        ended,
        zone.connected_at_unix_ms,
    ];
    let began = began.into_iter().find(|at| *at > 0).unwrap_or_default();
    let mut subscription = Map::new();
    let mut put = |field: &str, value: Value| subscription.insert(field.to_owned(), value);
    put("id", format!("{}/{}", zone.name, proxy.id).into());
    put("controlPlaneInstanceId", zone.name.as_str().into());
    put("connectTime", time(began));
    if !is_online(zone, proxy, here) {
        put("disconnectTime", time(ended.max(began)));
    }
    let rejected = proxy.rejections.len();
    let mut total = Map::new();
    if rejected > 0 {
        total.insert("responsesRejected".to_owned(), rejected.to_string().into());
    }
    put(
        "status",
        json!({"total": total, "cds": {}, "eds": {}, "lds": {}, "rds": {}}),
    );
    if !proxy.envoy_version.is_empty() {
        let version = json!({
            "kumaDp": {"version": UNKNOWN, "kumaCpCompatible": true},
            "envoy": {"version": proxy.envoy_version, "kumaDpCompatible": true},
        });
        put("version", version);
    }
    json!({"subscriptions": [subscription]})
}

/// Keys of the Dataplanes that use a MeshGateway.
pub(super) fn of_gateway<'a>(
    view: &'a View,
    gateway: &'a ResourceKey,
) -> impl Iterator<Item = &'a ResourceKey> {
    let gateways = Gateways::of(view, &gateway.mesh);
    let dataplanes = view.list_in(Dataplane::DESCRIPTOR.name, &gateway.mesh);
    dataplanes.filter_map(move |dataplane| {
        let (used, _) = gateways.used_by(&networking(dataplane)?)?;
        (used == gateway).then_some(&dataplane.key)
    })
}

/// Networking of a Dataplane; `None`: it cannot be read, or has none.
pub(super) fn networking(dataplane: &Resource) -> Option<Networking> {
    dataplane.decode::<Dataplane>().ok()?.networking
}
