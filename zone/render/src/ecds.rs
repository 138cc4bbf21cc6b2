//! Moves rate limit and TCP proxy configuration to ECDS, so that token buckets and open TCP
//! connections survive unrelated updates.
//!
//! When one route changes, Envoy rebuilds the whole route configuration with new token buckets.
//! When a TCP proxy's upstream changes, it replaces the listener. To avoid both, rate limits are
//! enforced by filters of the listener instead of by the routes, and the configurations of these
//! filters and of the TCP proxies are delivered separately over ECDS (decision 012).
//!
//! The conversion does not change how traffic is handled. It runs last, on the output of the
//! renderer and of ProxyTemplates, so the configuration that operators inspect and modify keeps its
//! inline form.

mod listener;
mod rate_limit;
mod sidecar;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::host_rewrite::HostRewriter;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};

use listener::EcdsListener;
pub(crate) use listener::{rewrite_filters, with_body};
pub use rate_limit::RateLimitFilters;
pub use sidecar::{split_listener, split_sidecar_listeners};

/// Converts the route configurations of one gateway group to use the ECDS rate limit filters.
/// Unchanged route configurations are reused between calls.
#[derive(Clone, Debug, Default)]
pub struct EcdsRouteTables {
    rate_limits: Arc<RateLimitFilters>,
    hosts: HostRewriter,
}

/// The converted listeners of one proxy, each with the listener that it was converted from.
#[derive(Debug, Default)]
pub struct EcdsListeners(BTreeMap<Arc<str>, (Arc<XdsResource>, EcdsListener)>);

impl EcdsRouteTables {
    /// Returns the ECDS form of `snapshot`.
    pub fn convert(
        &mut self,
        snapshot: &XdsSnapshot,
        rate_limits: &Arc<RateLimitFilters>,
        listeners: &mut EcdsListeners,
    ) -> XdsSnapshot {
        if self.rate_limits != *rate_limits {
            self.hosts = HostRewriter::default();
        }
        self.rate_limits = rate_limits.clone();
        let mut output = self.hosts.rewrite(
            snapshot,
            |_| !rate_limits.is_empty(),
            |host| table::convert_host(host, rate_limits),
        );
        if listeners.update(&mut output) {
            for resource in rate_limits.resources() {
                output.insert(TypeUrl::ExtensionConfig, resource.clone());
            }
        }
        output
    }
}

impl EcdsListeners {
    /// Replaces the listeners in `snapshot` with their ECDS forms and adds the TCP proxy
    /// configurations that they reference. Returns whether any listener has rate limit filters.
    fn update(&mut self, snapshot: &mut XdsSnapshot) -> bool {
        let input: Vec<_> = snapshot.of_type(TypeUrl::Listener).cloned().collect();
        self.0
            .retain(|name, _| snapshot.get(TypeUrl::Listener, name).is_some());
        let mut has_rate_limits = false;
        for resource in input {
            let name: Arc<str> = Arc::from(resource.name.as_str());
            let cached = self.0.get(&name);
            if !cached.is_some_and(|(input, _)| Arc::ptr_eq(input, &resource)) {
                let converted = EcdsListener::new(&resource);
                self.0.insert(name.clone(), (resource, converted));
            }
            let Some((_, listener)) = self.0.get(&name) else {
                continue;
            };
            has_rate_limits |= listener.has_rate_limits;
            snapshot.insert(TypeUrl::Listener, listener.listener.clone());
            for tcp_proxy in &listener.tcp_proxies {
                snapshot.insert(TypeUrl::ExtensionConfig, tcp_proxy.clone());
            }
        }
        has_rate_limits
    }
}
