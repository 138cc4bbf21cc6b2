//! Decides the virtual hosts of one filter chain, and their routes.
//!
//! A hostname belongs to the most specific listener that matches it, and only that listener's routes
//! serve it. Envoy never falls back from one virtual host to another, so a host also has the routes
//! of the listener's broader hostnames, after its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;

use torii_gateway_api::ResolvedListener;
use torii_index::ListenerPolicies;
use torii_ir::edge::Challenges;
use torii_ir::{self as ir, Diagnostics, Source};
use torii_resource::gateway_api::NamespacedName;
use torii_resource::hostname::covers;
use torii_resource::wildcard::covering;

use super::listener::{ListenerRoutes, ListenerSource, address};
use super::{HttpChain, TableContext, traffic};
use crate::diagnostics::CachedDiagnostics;
use crate::edge::ListenerEdge;
use crate::gateway_api::on_demand::Members;
use crate::routing::{TableBuilder, TableListener};

/// The hostnames of one filter chain as of the previous translation.
#[derive(Clone, Debug, Default)]
pub(super) struct ChainHosts {
    /// By hostname.
    listeners: BTreeMap<Arc<str>, ListenerRoutes>,
    /// The hostnames of the listeners of other chains.
    misdirected: BTreeMap<Arc<str>, Source>,
    /// The warnings about hosts that no certificate matches, by domain.
    uncertified: CachedDiagnostics<Arc<str>>,
    shared: Option<Box<SharedChain>>,
}

/// The inputs of a chain that loads certificates on demand.
#[derive(Clone, Debug)]
struct SharedChain {
    chain: ir::Chain,
    policies: Arc<ListenerPolicies>,
    members: Members,
}

impl ChainHosts {
    /// Updates the hosts of `table` whose listeners or routes changed. `outdated` are the routes
    /// whose policies changed.
    pub(super) fn update(
        &mut self,
        table: &mut TableBuilder<'_>,
        HttpChain {
            chain, listeners, ..
        }: &HttpChain<'_>,
        misdirected: BTreeMap<Arc<str>, Source>,
        outdated: &BTreeSet<NamespacedName>,
        context: TableContext<'_>,
    ) {
        let mut changed = table.set_listeners(listeners.iter().map(|listener| {
            let settings = table_listener(listener, chain, context);
            (listener.hostname.clone(), settings)
        }));
        let mut previous = std::mem::take(&mut self.listeners);
        for listener in listeners {
            let mut routes = previous.remove(&listener.hostname).unwrap_or_default();
            routes.policies = context.api.policies_of([*listener]);
            routes.update(listener, &mut changed);
            routes.invalidate(outdated, &listener.hostname, &mut changed);
            self.listeners.insert(listener.hostname.clone(), routes);
        }
        let both = self.misdirected.keys().chain(misdirected.keys());
        let differing = both.filter(|host| self.misdirected.get(*host) != misdirected.get(*host));
        changed.extend(differing.cloned());
        self.misdirected = misdirected;
        for domain in self.with_covered(changed, table) {
            let mut found = Diagnostics::default();
            self.update_host(table, &domain, context, &mut found);
            self.uncertified.set(domain, found);
        }
    }

    /// Like [`Self::update`], for a chain that loads certificates on demand. Each member has one host, and
    /// only those that changed are read.
    pub(super) fn update_members(
        &mut self,
        table: &mut TableBuilder<'_>,
        chain: &ir::Chain,
        members: &Members,
        outdated: &BTreeSet<NamespacedName>,
        context: TableContext<'_>,
    ) {
        let previous = self.shared.replace(Box::new(SharedChain {
            chain: chain.clone(),
            policies: context.policies.clone(),
            members: members.clone(),
        }));
        let mut hostnames: BTreeSet<&Arc<str>> = BTreeSet::new();
        let mut is_current = false;
        if let Some(previous) = &previous {
            is_current = previous.chain == *chain && previous.policies == *context.policies;
            hostnames.extend(previous.members.diff(members).map(|change| match change {
                DiffItem::Add(hostname, _)
                | DiffItem::Remove(hostname, _)
                | DiffItem::Update {
                    new: (hostname, _), ..
                } => hostname,
            }));
        }
        if !is_current || !outdated.is_empty() {
            hostnames.extend(members.keys());
        }
        table.set_misdirected(ir::name::ANY_HOST, chain.source.clone(), None);
        for hostname in hostnames {
            let Some(listener) = members.get(hostname) else {
                self.listeners.remove(hostname);
                table.remove_exact_listener(hostname);
                continue;
            };
            table.set_exact_listener(hostname, table_listener(listener, chain, context));
            let routes = self.listeners.entry(hostname.clone()).or_default();
            routes.policies = context.policies.clone();
            routes.update(listener, &mut BTreeSet::new());
            routes.invalidate(outdated, hostname, &mut BTreeSet::new());
            let source = ListenerSource {
                hostname,
                routes: &*routes,
                context,
            };
            table.set_host(
                hostname,
                hostname,
                &source.routes.for_domain(hostname),
                &source,
            );
        }
    }

    /// Copies the cached warnings into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        self.uncertified.report(report);
    }

    /// Adds the current and the possible hosts that a changed wildcard covers.
    fn with_covered(
        &self,
        mut changed: BTreeSet<Arc<str>>,
        table: &TableBuilder<'_>,
    ) -> BTreeSet<Arc<str>> {
        if changed.iter().any(|hostname| hostname.starts_with('*')) {
            let covered: Vec<_> = self
                .listeners
                .values()
                .flat_map(ListenerRoutes::hostnames)
                .chain(table.domains())
                .filter(|domain| covering(domain).any(|by| changed.contains(&*by)))
                .cloned()
                .collect();
            changed.extend(covered);
        }
        changed
    }

    /// Sets the virtual host of a domain, or removes it if a broader host, or none, must get its
    /// requests.
    fn update_host(
        &self,
        table: &mut TableBuilder<'_>,
        domain: &str,
        context: TableContext<'_>,
        report: &mut Diagnostics,
    ) {
        let owner = covering(domain).find(|hostname| {
            self.listeners.contains_key(&**hostname) || self.misdirected.contains_key(&**hostname)
        });
        let listener = owner.and_then(|owner| self.listeners.get_key_value(&*owner));
        match (listener, self.misdirected.get(domain)) {
            (Some((hostname, listener)), _) if **hostname == *domain || listener.names(domain) => {
                let source = ListenerSource {
                    hostname,
                    routes: listener,
                    context: TableContext {
                        policies: &listener.policies,
                        ..context
                    },
                };
                table.set_host(domain, hostname, &listener.for_domain(domain), &source);
                // The listener reports its own hostname.
                if **hostname != *domain {
                    listener.check_certificates(domain, context.table, report);
                }
            }
            (None, Some(source)) => table.set_misdirected(domain, source.clone(), None),
            _ => table.remove_host(domain),
        }
    }
}

fn table_listener(
    listener: &ResolvedListener,
    chain: &ir::Chain,
    context: TableContext<'_>,
) -> TableListener {
    let policies = &context.api.policies_of([listener]);
    let common_retry = traffic::common_retry(TableContext {
        policies,
        ..context
    });
    let validation = listener.client_validation.as_ref();
    TableListener {
        source: listener.source.clone(),
        port: listener.port,
        secure: address(listener).secure,
        tags: context.view.tags.clone(),
        policies: policies.clone(),
        allowed_clients: None,
        response: ir::HeaderEdits::default(),
        common_retry: common_retry.map(Arc::new),
        fallback: None,
        edge: ListenerEdge {
            attached: listener.policies.clone(),
            client: chain.client.clone(),
            is_masqueraded: crate::edge::client::is_masqueraded(context.view),
            verification: chain.client_validation.clone(),
            certificate_check: validation.and_then(|validation| validation.check.clone()),
            challenges: challenges(listener, context),
            ..ListenerEdge::default()
        },
    }
}

/// Returns only the challenges that a listener answers, so that those of other domains do not change it.
fn challenges(listener: &ResolvedListener, context: TableContext<'_>) -> Challenges {
    let all = &context.api.gateway.challenges;
    let mut answered = Challenges::new();
    if address(listener).secure {
        return answered;
    }
    if listener.hostname.starts_with('*') {
        for (hostname, challenge) in all {
            if covers(&listener.hostname, hostname) {
                answered.insert(hostname.clone(), challenge.clone());
            }
        }
    } else if let Some(challenge) = all.get(&listener.hostname) {
        answered.insert(listener.hostname.clone(), challenge.clone());
    }
    answered
}
