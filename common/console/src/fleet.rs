//! Groups and labels the states that the control plane reports for zones, proxies and gateways.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use torii_api_types::status::{
    ControlPlaneRole, ProxyState, ReportedProxy, ReportedProxyType, ReportedZone, ServedState,
    Severity, Status, ZoneKind,
};

use crate::view::widgets::Tone;

/// Number of zones that one page sends queries to.
pub(crate) const MAX_QUERIED_ZONES: usize = 5;

/// A state, in color and in words.
pub(crate) type StateLabel = (Tone, &'static str);

/// The proxies that serve one MeshGateway or Gateway.
pub(crate) struct GatewayInstances<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) name: String,
    pub(crate) zones: BTreeMap<&'a str, Vec<&'a ReportedProxy>>,
}

impl GatewayInstances<'_> {
    pub(crate) fn state(&self) -> StateLabel {
        gateway_state(&self.zones.values().flatten().copied().collect::<Vec<_>>())
    }
}

/// Returns the gateways that have proxies, by mesh and name.
pub(crate) fn gateways(zones: &[ReportedZone]) -> Vec<GatewayInstances<'_>> {
    let mut found: BTreeMap<_, BTreeMap<&str, Vec<_>>> = BTreeMap::new();
    for zone in zones {
        for proxy in &zone.proxies {
            if let Some(gateway) = &proxy.gateway {
                let zones = found
                    .entry((proxy.mesh(), gateway.name.clone()))
                    .or_default();
                zones.entry(&zone.name).or_default().push(proxy);
            }
        }
    }
    found
        .into_iter()
        .map(|((mesh, name), zones)| GatewayInstances { mesh, name, zones })
        .collect()
}

/// The proxies of a gateway in one zone.
pub(crate) struct GatewayZone<'a> {
    pub(crate) zone: &'a ReportedZone,
    pub(crate) state: StateLabel,
    pub(crate) proxies: Vec<&'a ReportedProxy>,
}

/// Returns the zones that run the gateway with this mesh and name, or any gateway, failing ones
/// first. Those that do not report are last, because they cannot be queried.
pub(crate) fn gateway_zones<'a>(
    status: &'a Status,
    wanted: Option<(&str, &str)>,
) -> Vec<GatewayZone<'a>> {
    let mut found = Vec::new();
    for zone in &status.zones {
        let proxies: Vec<_> = zone
            .proxies
            .iter()
            .filter(|proxy| {
                proxy.gateway.as_ref().is_some_and(|gateway| {
                    wanted.is_none_or(|(mesh, name)| proxy.mesh() == mesh && gateway.name == name)
                })
            })
            .collect();
        if !proxies.is_empty() {
            found.push(GatewayZone {
                zone,
                state: gateway_state(&proxies),
                proxies,
            });
        }
    }
    found.sort_by_key(|entry| (!is_reporting(status, entry.zone), Reverse(entry.state.0)));
    found
}

/// Returns the zone and the entry of each proxy in a change's `served_by`.
pub(crate) fn served_by<'a>(
    status: &'a Status,
    names: &[String],
) -> Vec<(&'a str, &'a ReportedProxy)> {
    let names: BTreeSet<_> = names.iter().map(String::as_str).collect();
    status
        .zones
        .iter()
        .flat_map(|zone| {
            zone.proxies
                .iter()
                .map(move |proxy| (zone.name.as_str(), proxy))
        })
        .filter(|(zone, proxy)| names.contains(format!("{zone} {}", proxy.id).as_str()))
        .collect()
}

pub(crate) fn state_label(state: ServedState) -> StateLabel {
    match state {
        ServedState::Served => (Tone::Good, "Served"),
        ServedState::Pending => (Tone::Warn, "Pending"),
        ServedState::Unknown => (Tone::Unknown, "Unknown"),
        ServedState::NotServed => (Tone::Bad, "Not served"),
    }
}

/// Returns the worst state of the gateways that the proxies serve, if they serve any.
pub(crate) fn worst_gateway<'a>(
    proxies: impl IntoIterator<Item = &'a ReportedProxy>,
) -> Option<ServedState> {
    proxies
        .into_iter()
        .filter_map(|proxy| Some(proxy.gateway.as_ref()?.state))
        .max()
}

/// Labels the state of the gateway that the proxies serve.
pub(crate) fn gateway_state(proxies: &[&ReportedProxy]) -> StateLabel {
    let is_down = proxies
        .iter()
        .all(|proxy| proxy.state == ProxyState::Disconnected);
    match worst_gateway(proxies.iter().copied()).unwrap_or_default() {
        ServedState::Served => (Tone::Good, "Serving"),
        ServedState::NotServed if is_down => (Tone::Bad, "Disconnected"),
        ServedState::NotServed => (Tone::Bad, "Failing"),
        state => state_label(state),
    }
}

pub(crate) fn proxy_state(proxy: &ReportedProxy) -> StateLabel {
    match proxy.state {
        ProxyState::Unknown => (Tone::Unknown, "Unknown"),
        ProxyState::Disconnected => (Tone::Bad, "Disconnected"),
        ProxyState::Rejected => (Tone::Bad, "Rejected"),
        ProxyState::Pending if proxy.is_unresponsive() => (Tone::Bad, "Unresponsive"),
        ProxyState::Pending => (Tone::Warn, "Pending"),
        ProxyState::Acknowledged if proxy.is_serving() => match worst_gateway([proxy]) {
            None | Some(ServedState::Served) => (Tone::Good, "Serving"),
            Some(ServedState::NotServed) => (Tone::Bad, "Gateway failing"),
            Some(state) => state_label(state),
        },
        ProxyState::Acknowledged => (Tone::Warn, "Idle"),
    }
}

/// Returns the worst state of the proxies.
pub(crate) fn group_state(proxies: &[&ReportedProxy]) -> StateLabel {
    let worst = proxies.iter().map(|proxy| proxy_state(proxy)).max();
    worst.unwrap_or((Tone::Unknown, "No proxies"))
}

pub(crate) fn zone_state(status: &Status, zone: &ReportedZone) -> StateLabel {
    let problems = status
        .problems
        .iter()
        .filter(|problem| problem.zone == zone.name);
    let connection_state = match (
        zone.connected,
        problems.map(|problem| problem.severity).max(),
    ) {
        (Some(false), _) if status.role == ControlPlaneRole::Zone => (Tone::Warn, "No global"),
        (Some(false), _) => (Tone::Bad, "Disconnected"),
        (None, _) => (Tone::Unknown, "Not reporting"),
        _ if !zone.fence_reason.is_empty() => (Tone::Bad, "Fenced"),
        _ if !zone.error.is_empty() => (Tone::Bad, "Not syncing"),
        (_, Some(Severity::Error)) => (Tone::Bad, "Has errors"),
        _ if zone.drain.is_some() => (Tone::Warn, "Drained"),
        (_, Some(Severity::Warning)) => (Tone::Warn, "Has warnings"),
        (_, None) if zone.kind == ZoneKind::Kuma => (Tone::Neutral, "Connected"),
        (_, None) => (Tone::Good, "Healthy"),
    };
    with_gateways(connection_state, &zone.proxies)
}

/// Returns `zone_label`, or the state of a gateway of the proxies if that is worse. Problems alone do not
/// show that, because a user may not be allowed to read them.
pub(crate) fn with_gateways<'a>(
    zone_label: StateLabel,
    proxies: impl IntoIterator<Item = &'a ReportedProxy>,
) -> StateLabel {
    match worst_gateway(proxies).map(state_label) {
        Some((Tone::Bad, _)) if zone_label.0 < Tone::Bad => (Tone::Bad, "Gateway failing"),
        Some(worst) if zone_label.0 < worst.0 => worst,
        _ => zone_label,
    }
}

/// Returns whether the responding control plane has current data about a zone.
pub(crate) fn is_reporting(status: &Status, zone: &ReportedZone) -> bool {
    status.role == ControlPlaneRole::Zone || zone.reports_proxies()
}

pub(crate) fn proxy_role(proxy: &ReportedProxy) -> &'static str {
    match proxy.r#type {
        ReportedProxyType::Sidecar => "Sidecar",
        ReportedProxyType::BuiltinGateway => "Gateway",
        ReportedProxyType::DelegatedGateway => "Delegated gateway",
        ReportedProxyType::Ingress => "Zone ingress",
        ReportedProxyType::Egress => "Zone egress",
    }
}

/// Converts a time of the status document, in which 0 means unknown.
pub(crate) fn from_unix_ms(millis: u64) -> Option<Timestamp> {
    let millis = i64::try_from(millis).ok().filter(|millis| *millis > 0)?;
    Timestamp::from_millisecond(millis).ok()
}

#[cfg(test)]
pub(crate) mod tests {
    use torii_api_types::status::ReportedGateway;

    use super::*;

    /// Returns a status without problems, in which each zone has one proxy that is in sync.
    pub(crate) fn status_with(gateways: &[(&str, ServedState)]) -> Status {
        let zones = gateways.iter().map(|&(name, state)| ReportedZone {
            name: name.to_owned(),
            connected: Some(true),
            proxies: vec![ReportedProxy {
                id: "default/edge-1".to_owned(),
                state: ProxyState::Acknowledged,
                gateway: Some(ReportedGateway {
                    name: "edge".to_owned(),
                    state,
                    ..ReportedGateway::default()
                }),
                ..ReportedProxy::default()
            }],
            ..ReportedZone::default()
        });
        Status {
            zones: zones.collect(),
            ..Status::default()
        }
    }

    #[test]
    fn state_of_gateway_colors_its_proxies_and_zone() {
        let tones = [Tone::Good, Tone::Warn, Tone::Unknown, Tone::Bad];
        for (state, tone) in ServedState::ALL.into_iter().zip(tones) {
            let status = status_with(&[("east", ServedState::Served), ("west", state)]);
            let west = &status.zones[1];
            assert_eq!(gateways(&status.zones)[0].state().0, tone);
            assert_eq!(group_state(&[&west.proxies[0]]).0, tone);
            assert_eq!(zone_state(&status, west).0, tone);
            assert_eq!(zone_state(&status, &status.zones[0]).0, Tone::Good);
        }
    }

    #[test]
    fn failing_zones_are_queried_first() {
        let mut status = status_with(&[
            ("down", ServedState::Unknown),
            ("east", ServedState::Served),
            ("west", ServedState::NotServed),
        ]);
        status.zones[0].connected = Some(false);
        let zones = gateway_zones(&status, Some(("default", "edge")));
        let names: Vec<_> = zones.iter().map(|entry| entry.zone.name.as_str()).collect();
        assert_eq!(names, ["west", "east", "down"]);
        assert!(gateway_zones(&status, Some(("other", "edge"))).is_empty());
    }
}
