//! Ordering around new listeners, which do not replace an existing listener.
//!
//! A new listener starts accepting connections once it has its routes. Hostnames resolve to
//! listeners, so the DNS table is sent after them. An application that resolves a hostname can then
//! connect, unless a cluster exceeds the warming timeout.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_render::{DNS_TABLE_ROUTE_CONFIG, TypeUrl, XdsResource};

use super::{Session, warming};

/// Delays a DNS table update until new listeners are up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DnsTableBarrier {
    /// No update is waiting.
    #[default]
    Idle,
    /// Waiting until the warming timer with this ID or a later one expires, even if more listeners
    /// are added.
    Until(u64),
    /// The wait timed out.
    Expired,
}

impl DnsTableBarrier {
    /// Handles the expiry of a warming timer.
    pub(super) fn expire(&mut self, timer_id: u64) {
        if matches!(*self, Self::Until(first) if first <= timer_id) {
            *self = Self::Expired;
        }
    }
}

impl Session {
    /// Adds the DNS table to the blocked routes if it has to wait for listeners.
    pub(super) fn gate_dns_table(&mut self, blocked: &mut BTreeSet<Arc<str>>) {
        let routes = &self.types[TypeUrl::Route as usize];
        let mut upserts = routes.pending.iter().flat_map(|pending| &pending.upserts);
        let must_wait = upserts.any(|name| &**name == DNS_TABLE_ROUTE_CONFIG)
            // Never delay the first table, because Envoy does not start without it.
            && !self.lacks(TypeUrl::Route, DNS_TABLE_ROUTE_CONFIG)
            && self.has_pending_listeners(blocked);
        self.dns_barrier = match self.dns_barrier {
            _ if !must_wait => DnsTableBarrier::Idle,
            DnsTableBarrier::Idle => DnsTableBarrier::Until(self.warming.next_timer_id()),
            current => current,
        };
        if matches!(self.dns_barrier, DnsTableBarrier::Until(_)) {
            blocked.insert(Arc::from(DNS_TABLE_ROUTE_CONFIG));
        }
    }

    /// Returns whether Envoy is not known to have any version of this resource. With state of the
    /// world, Envoy does not report what it has from earlier streams.
    pub(super) fn lacks(&self, type_url: TypeUrl, name: &str) -> bool {
        let state = &self.types[type_url as usize];
        !state.acked.contains_key(name) && !state.uncertain.contains_key(name)
    }

    /// Returns whether a cluster will be warm when Envoy reads the next response: its endpoints are
    /// earlier in the stream and it needs nothing else. This saves the round trip of waiting for
    /// the ACK.
    pub(super) fn will_be_warm(&self, cluster: &str) -> bool {
        let [clusters, endpoints, secrets] = [TypeUrl::Cluster, TypeUrl::Endpoint, TypeUrl::Secret]
            .map(|type_url| &self.types[type_url as usize]);
        let Some((endpoints_nonce, _)) = endpoints.newest_in_flight(cluster, |_| true) else {
            return false;
        };
        let needs_only_endpoints = |resource: &XdsResource| {
            let mut needed = resource.secrets.iter();
            needed.all(|name| secrets.acked.contains_key(name)) && warming::is_plain_eds(resource)
        };
        let in_flight = clusters.newest_in_flight(cluster, needs_only_endpoints);
        in_flight.is_some_and(|(cluster_nonce, _)| cluster_nonce < endpoints_nonce)
    }

    /// Returns whether any listener is not up yet. `blocked` contains the routes that cannot be
    /// sent now. Extension configs and listeners must already have been flushed.
    fn has_pending_listeners(&self, blocked: &BTreeSet<Arc<str>>) -> bool {
        let has_unsent = |type_url: TypeUrl| {
            let mut names = self.types[type_url as usize]
                .pending
                .iter()
                .flat_map(|pending| &pending.upserts);
            names.any(|name| self.lacks(type_url, name))
        };
        let any_unsubscribed = |type_url: TypeUrl, names: &[Arc<str>]| {
            let subscription = &self.types[type_url as usize].subscription;
            names.iter().any(|name| !subscription.is_subscribed(name))
        };
        // Envoy subscribes to a listener's dependencies before it ACKs the listener.
        let mut unacked = self.types[TypeUrl::Listener as usize]
            .in_flight
            .iter()
            .flat_map(|response| &response.upserts);
        unacked.any(|resource| {
            any_unsubscribed(TypeUrl::Route, &resource.routes)
                || any_unsubscribed(TypeUrl::ExtensionConfig, &resource.extensions)
        }) || has_unsent(TypeUrl::Listener)
            || has_unsent(TypeUrl::ExtensionConfig)
            || blocked.iter().any(|name| self.lacks(TypeUrl::Route, name))
    }
}
