//! Summarizes a status for display: the state of each zone, proxy and gateway.

use std::collections::BTreeMap;

use jiff::Timestamp;
use torii_api_types::status::{
    ControlPlaneRole, ProxyState, ReportedProxy, ReportedProxyType, ReportedZone, Severity, Status,
    ZoneKind,
};

use crate::view::widgets::Tone;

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
        group_state(&Vec::from_iter(self.zones.values().flatten().copied()))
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

pub(crate) fn proxy_state(proxy: &ReportedProxy) -> StateLabel {
    match proxy.state {
        ProxyState::Unknown => (Tone::Unknown, "Unknown"),
        ProxyState::Disconnected => (Tone::Bad, "Disconnected"),
        ProxyState::Rejected => (Tone::Bad, "Rejected"),
        ProxyState::Pending if proxy.is_unresponsive() => (Tone::Bad, "Unresponsive"),
        ProxyState::Pending => (Tone::Warn, "Pending"),
        ProxyState::Acknowledged if proxy.is_serving() => (Tone::Good, "Serving"),
        ProxyState::Acknowledged => (Tone::Warn, "Idle"),
    }
}

/// Returns the worst state of the proxies, or "Degraded" if others still serve.
pub(crate) fn group_state(proxies: &[&ReportedProxy]) -> StateLabel {
    let worst = proxies.iter().map(|proxy| proxy_state(proxy)).max();
    match worst.unwrap_or((Tone::Unknown, "No proxies")) {
        (Tone::Bad, _) if proxies.iter().any(|proxy| proxy.is_serving()) => (Tone::Bad, "Degraded"),
        worst => worst,
    }
}

pub(crate) fn zone_state(status: &Status, zone: &ReportedZone) -> StateLabel {
    let problems = status
        .problems
        .iter()
        .filter(|problem| problem.zone == zone.name);
    match (
        zone.connected,
        problems.map(|problem| problem.severity).max(),
    ) {
        (Some(false), _) if status.role == ControlPlaneRole::Zone => (Tone::Warn, "No global"),
        (Some(false), _) => (Tone::Bad, "Disconnected"),
        (None, _) => (Tone::Unknown, "Not reporting"),
        _ if !zone.fence_reason.is_empty() => (Tone::Bad, "Fenced"),
        _ if !zone.error.is_empty() => (Tone::Bad, "Not syncing"),
        (_, Some(Severity::Error)) => (Tone::Bad, "Has errors"),
        (_, Some(Severity::Warning)) => (Tone::Warn, "Has warnings"),
        (_, None) if zone.kind == ZoneKind::Kuma => (Tone::Neutral, "Connected"),
        (_, None) => (Tone::Good, "Healthy"),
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
mod tests {
    use super::*;

    #[test]
    fn only_serving_proxies_make_group_healthy() {
        let proxy = |state| ReportedProxy {
            state,
            ..ReportedProxy::default()
        };
        let serving = proxy(ProxyState::Acknowledged);
        assert_eq!(group_state(&[&serving]), (Tone::Good, "Serving"));
        assert_eq!(group_state(&[]).0, Tone::Unknown);
        assert_eq!(
            group_state(&[&serving, &proxy(ProxyState::Unknown)]).0,
            Tone::Unknown
        );
        assert_eq!(
            group_state(&[&serving, &proxy(ProxyState::Rejected)]),
            (Tone::Bad, "Degraded")
        );
    }
}
