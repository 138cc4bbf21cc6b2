//! Finds instances whose pods are ready but not connected to the zone. Such a pod stays ready,
//! because it keeps serving its last configuration.

use std::collections::BTreeMap;

use torii_api_types::status::{ProxyState, ReportedProxyType, Status};

use crate::cluster::NamespacedName;

/// An instance that has ready pods.
#[derive(Debug)]
pub(super) struct ReadyInstance {
    pub(super) id: NamespacedName,
    /// `kuma.io/service` of its proxies.
    pub(super) service: String,
    pub(super) ready: usize,
}

/// The instances that have fewer connected proxies than ready pods.
#[derive(Debug, Default)]
pub(super) struct LostConnections {
    /// Number of connected proxies of each such instance at the last check.
    suspected: BTreeMap<NamespacedName, usize>,
    /// Those that were also suspected at the check before. A single check can fall into a rollout
    /// or a failover of the zone.
    confirmed: BTreeMap<NamespacedName, usize>,
}

impl LostConnections {
    /// Returns how many proxies of an instance are connected, or `None` if all ready ones are.
    pub(super) fn connected(&self, id: &NamespacedName) -> Option<usize> {
        self.confirmed.get(id).copied()
    }

    /// Compares the instances with the zone's status. Returns those whose result changed.
    pub(super) fn update(
        &mut self,
        instances: impl IntoIterator<Item = ReadyInstance>,
        status: &Status,
    ) -> Vec<NamespacedName> {
        let mut connected: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for proxy in status.zones.iter().flat_map(|zone| &zone.proxies) {
            // The Dataplane of a pod is named `POD.NAMESPACE`.
            if proxy.r#type == ReportedProxyType::BuiltinGateway
                && proxy.state != ProxyState::Disconnected
                && let Some((_, namespace)) = proxy.id.rsplit_once('.')
                && let Some(service) = proxy.services.first()
            {
                *connected.entry((namespace, service)).or_default() += 1;
            }
        }
        let suspected = instances.into_iter().filter_map(|instance| {
            let count = connected
                .get(&(&*instance.id.0, &*instance.service))
                .copied()
                .unwrap_or_default();
            (count < instance.ready).then_some((instance.id, count))
        });
        let before = std::mem::replace(&mut self.suspected, suspected.collect());
        let mut confirmed = self.suspected.clone();
        confirmed.retain(|id, _| before.contains_key(id));
        let before = std::mem::replace(&mut self.confirmed, confirmed);
        let ids = before.keys().chain(self.confirmed.keys());
        ids.filter(|id| before.get(*id) != self.confirmed.get(*id))
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::{ReportedProxy, ReportedZone};

    use super::*;

    #[test]
    fn ready_pod_without_connection_is_reported_from_second_check() {
        let id = ("shop".to_owned(), "edge".to_owned());
        let mut lost = LostConnections::default();
        let mut check = |state| {
            let proxy = |id: &str, state| ReportedProxy {
                id: id.to_owned(),
                r#type: ReportedProxyType::BuiltinGateway,
                services: vec!["edge".to_owned()],
                state,
                ..ReportedProxy::default()
            };
            let zone = ReportedZone {
                proxies: vec![
                    proxy("default/edge-a.shop", state),
                    proxy("default/edge-b.other", ProxyState::Acknowledged),
                ],
                ..ReportedZone::default()
            };
            let status = Status {
                zones: vec![zone],
                ..Status::default()
            };
            let instance = ReadyInstance {
                id: id.clone(),
                service: "edge".to_owned(),
                ready: 1,
            };
            let changed = lost.update([instance], &status);
            (changed.len(), lost.connected(&id))
        };
        assert_eq!(check(ProxyState::Disconnected), (0, None));
        assert_eq!(check(ProxyState::Disconnected), (1, Some(0)));
        assert_eq!(check(ProxyState::Disconnected), (0, Some(0)));
        assert_eq!(check(ProxyState::Pending), (1, None));
    }
}
