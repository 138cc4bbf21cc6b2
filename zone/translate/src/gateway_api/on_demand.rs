//! Decides which listeners share a filter chain that loads certificates on demand (decision 054).
//!
//! Nothing in that chain depends on its members, so adding one changes no Envoy listener.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;

use torii_gateway_api::{ListenerId, ListenerProtocol, ResolvedListener, ResolvedListeners};
use torii_ir::name::{ANY_HOST, on_demand_certificate};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_resource::wildcard::covering;

use super::listeners::report_mismatch;
use super::port::port_name;
use super::{ApiInput, certificate, report_tls_options};
use crate::diagnostics::CachedDiagnostics;
use crate::edge::client;

/// The listeners of one shared chain, by their exact hostname.
pub(super) type Members = OrdMap<Arc<str>, Arc<ResolvedListener>>;

/// The listeners of a Gateway, divided into the members of shared chains and all others.
#[derive(Clone, Debug, Default)]
pub(super) struct ListenerGroups {
    last: ResolvedListeners,
    separate: BTreeMap<ListenerId, Arc<ResolvedListener>>,
    /// By port. None is empty.
    shared: BTreeMap<u32, Members>,
    pub(super) certificates: OrdMap<Arc<str>, Arc<ir::Secret>>,
    diagnostics: CachedDiagnostics<ListenerId>,
}

impl ListenerGroups {
    /// Reads the listeners that changed, or all if a TLS listener with a wildcard came or went.
    pub(super) fn update(&mut self, input: ApiInput<'_>, report: &mut Diagnostics) {
        let listeners = &input.gateway.listeners;
        let before = std::mem::replace(&mut self.last, listeners.clone());
        let changes: Vec<_> = listeners.changes_since(&before).collect();
        // Removals come first, because a hostname can move to another listener.
        for change in &changes {
            if let Some(old) = change.before {
                self.remove(change.id, old);
            }
        }
        for change in &changes {
            if let Some(new) = change.after {
                self.insert(change.id, new, input);
            }
        }
        if changes
            .iter()
            .any(|change| wildcard(change.before) != wildcard(change.after))
        {
            for (id, listener) in listeners.entries() {
                if may_share(listener)
                    && is_covered(listener, &before) != is_covered(listener, listeners)
                {
                    self.remove(id, listener);
                    self.insert(id, listener, input);
                }
            }
        }
        self.diagnostics.report(report);
    }

    /// Returns the listeners that are no members, followed by one that stands for each shared chain.
    pub(super) fn chain_listeners(&self, input: ApiInput<'_>) -> Vec<Arc<ResolvedListener>> {
        let mut listeners = Vec::new();
        for listener in self.separate.values() {
            // A domain that waits for its certificate needs no chain to fail its handshakes.
            let is_redundant = listener.protocol == ListenerProtocol::TlsClosed
                && self.shared.contains_key(&listener.port)
                && !is_covered(listener, &self.last);
            if !is_redundant {
                listeners.push(listener.clone());
            }
        }
        for member in self.shared.values().filter_map(|all| all.values().next()) {
            listeners.push(Arc::new(ResolvedListener {
                source: input.resource().field("spec.allowedListeners"),
                name: Arc::default(),
                port: member.port,
                protocol: ListenerProtocol::Https,
                hostname: ANY_HOST.into(),
                certificates: Vec::new(),
                ordered_hostnames: Vec::new(),
                tls_options: None,
                routes: OrdMap::new(),
                // Only the Gateway can set these two, so all members have the same.
                client_validation: member.client_validation.clone(),
                policies: client::valid(&*member.policies).cloned().collect(),
            }));
        }
        listeners
    }

    /// Returns the members that one of [`Self::chain_listeners`] stands for.
    pub(super) fn members(&self, listener: &ResolvedListener) -> Option<&Members> {
        // A real listener for any host covers all others, so its port has no members.
        if listener.protocol != ListenerProtocol::Https || &*listener.hostname != ANY_HOST {
            return None;
        }
        self.shared.get(&listener.port)
    }

    fn remove(&mut self, id: &ListenerId, listener: &ResolvedListener) {
        self.diagnostics.remove(id);
        if self.separate.remove(id).is_none()
            && let Some(members) = self.shared.get_mut(&listener.port)
        {
            members.remove(&listener.hostname);
            if members.is_empty() {
                self.shared.remove(&listener.port);
            }
            let name = on_demand_certificate(listener.port, &listener.hostname);
            self.certificates.remove(name.as_str());
        }
    }

    fn insert(&mut self, id: &ListenerId, listener: &Arc<ResolvedListener>, input: ApiInput<'_>) {
        if !may_share(listener) {
            self.separate.insert(id.clone(), listener.clone());
            return;
        }
        let port = port_name(input.gateway, listener);
        let mut report = Diagnostics::default();
        if let Some(cause) = why_needs_chain(listener, &input.gateway.listeners) {
            let location = DiagnosticLocation {
                xds_name: &port,
                resource: &listener.source.resource.key(),
            };
            let reason = format!("its certificate is not loaded on demand, because {cause}");
            report.note(location, &*listener.source.field, reason);
            self.separate.insert(id.clone(), listener.clone());
        } else if let Some(resolved) = listener.certificates.first() {
            report_tls_options(listener.tls_options.as_ref(), &mut report);
            report_mismatch(listener, &port, &mut report);
            let name = on_demand_certificate(listener.port, &listener.hostname);
            self.certificates
                .insert(name.into(), certificate(resolved).1);
            let members = self.shared.entry(listener.port).or_default();
            members.insert(listener.hostname.clone(), listener.clone());
        }
        self.diagnostics.set(id.clone(), report);
    }
}

/// The Gateway's listeners can have connection settings of their own. With a wildcard, clients could
/// make Envoy keep a certificate for any number of names.
fn may_share(listener: &ResolvedListener) -> bool {
    listener.protocol == ListenerProtocol::Https
        && !listener.is_of_gateway()
        && !listener.hostname.starts_with('*')
        && client::loads_on_demand(&listener.policies)
}

/// Returns why a listener needs a chain although it [may share](may_share) one, with the fix.
fn why_needs_chain(listener: &ResolvedListener, all: &ResolvedListeners) -> Option<&'static str> {
    if is_covered(listener, all) {
        Some(
            "a listener with a wildcard or no hostname covers it: narrow that listener, or move it to another port or Gateway",
        )
    } else if listener.certificates.len() > 1 {
        Some("it has several: keep one in certificateRefs")
    } else {
        None
    }
}

/// Returns whether Envoy would prefer the chain of a wildcard to the shared one, which names no host.
fn is_covered(listener: &ResolvedListener, all: &ResolvedListeners) -> bool {
    let mut wildcards = covering(&listener.hostname).skip(1);
    wildcards.any(|hostname| all.find(listener.port, &hostname).is_some())
}

fn wildcard(listener: Option<&Arc<ResolvedListener>>) -> Option<(u32, &str)> {
    let listener = listener?;
    (listener.protocol.is_tls() && listener.hostname.starts_with('*'))
        .then_some((listener.port, &*listener.hostname))
}
