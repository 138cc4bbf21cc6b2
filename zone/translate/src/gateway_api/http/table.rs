//! Assembles the virtual hosts of one filter chain.
//!
//! A hostname belongs to the most specific listener that matches it, and only that listener's routes
//! serve it. Envoy never falls back from one virtual host to another, so a host also has the routes
//! of the listener's broader hostnames, after its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::ResolvedListener;
use torii_ir::name::ANY_HOST;
use torii_ir::{self as ir, Diagnostic, DiagnosticLocation, Diagnostics, Fallback, Source};
use torii_resource::hostname::covers;

use super::listener::{CachedListener, position};
use super::{TableContext, traffic};
use crate::kuma::redirect;
use crate::policy::fault_injection;

/// The cached route table of one filter chain.
#[derive(Debug, Default)]
pub(super) struct HostTable {
    /// By hostname.
    listeners: BTreeMap<Arc<str>, CachedListener>,
    /// The hostnames of the listeners of other chains.
    misdirected: BTreeMap<Arc<str>, Source>,
    exact: ir::ExactHosts,
    wildcards: ir::ExactHosts,
    /// The warnings of the hosts that have any.
    notes: BTreeMap<Arc<str>, Vec<Diagnostic>>,
    /// Shared by all hosts that have routes.
    common_retry: Option<Arc<ir::Retry>>,
    /// `None` if a host has changed since it was built.
    table: Option<Arc<ir::RouteTable>>,
}

impl HostTable {
    /// Rebuilds the hosts whose listeners or routes changed.
    pub(super) fn update(
        &mut self,
        listeners: &[&ResolvedListener],
        misdirected: BTreeMap<Arc<str>, Source>,
        context: TableContext<'_>,
    ) {
        let mut changed = BTreeSet::new();
        let mut previous = std::mem::take(&mut self.listeners);
        for listener in listeners {
            let cached = previous.remove(&listener.hostname);
            let cached = cached.filter(|cached| cached.is_reusable(listener));
            let mut cached = cached.unwrap_or_else(|| {
                changed.insert(listener.hostname.clone());
                CachedListener::new(listener)
            });
            cached.update(listener, context, &mut changed);
            self.listeners.insert(listener.hostname.clone(), cached);
        }
        changed.extend(previous.into_keys());
        let both = self.misdirected.keys().chain(misdirected.keys());
        let differing = both.filter(|host| self.misdirected.get(*host) != misdirected.get(*host));
        changed.extend(differing.cloned());
        self.misdirected = misdirected;
        let retry = traffic::common_retry(context);
        if self.common_retry.as_deref() != retry.as_ref() {
            self.common_retry = retry.map(Arc::new);
        }
        for domain in self.with_covered(changed) {
            self.rebuild(domain, context);
        }
    }

    /// Adds the current and the possible hosts that a changed wildcard covers.
    fn with_covered(&self, mut changed: BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        if changed.iter().any(|hostname| hostname.starts_with('*')) {
            let listeners = self.listeners.values();
            let possible = listeners.flat_map(|listener| listener.by_hostname.keys());
            let all = possible.chain(self.exact.keys().chain(self.wildcards.keys()));
            let covered = all.filter(|domain| covering(domain).any(|by| changed.contains(&*by)));
            changed.extend(covered.cloned().collect::<Vec<_>>());
        }
        changed
    }

    fn rebuild(&mut self, domain: Arc<str>, context: TableContext<'_>) {
        let (host, notes) = self.build(&domain, context).unzip();
        match notes.filter(|notes| !notes.is_empty()) {
            Some(notes) => self.notes.insert(domain.clone(), notes),
            None => self.notes.remove(&domain),
        };
        let hosts = match domain.starts_with('*') {
            true => &mut self.wildcards,
            false => &mut self.exact,
        };
        if hosts.get(&domain).map(Arc::as_ref) != host.as_ref() {
            match host {
                Some(host) => hosts.insert(domain, Arc::new(host)),
                None => hosts.remove(&domain),
            };
            self.table = None;
        }
    }

    /// Returns the virtual host of a domain and its warnings, or `None` if a broader host, or none,
    /// must get its requests.
    fn build(
        &self,
        domain: &str,
        context: TableContext<'_>,
    ) -> Option<(ir::VirtualHost, Vec<Diagnostic>)> {
        let owner = covering(domain).find(|hostname| {
            self.listeners.contains_key(&**hostname) || self.misdirected.contains_key(&**hostname)
        })?;
        let host = |source: &Source| ir::VirtualHost {
            source: source.clone(),
            domain: domain.to_owned(),
            require_tls: false,
            allowed_clients: None,
            faults: Vec::new(),
            response: ir::HeaderEdits::default(),
            common_retry: None,
            routes: Vec::new(),
            fallback: None,
        };
        let Some(listener) = self.listeners.get(&*owner) else {
            let misdirected = ir::VirtualHost {
                fallback: Some(Fallback::Misdirected),
                ..host(self.misdirected.get(domain)?)
            };
            return Some((misdirected, Vec::new()));
        };
        if owner != domain && !listener.by_hostname.contains_key(domain) {
            return None;
        }
        let mut by_resource = BTreeMap::new();
        for hostname in covering(domain).take_while(|hostname| covers(&owner, hostname)) {
            for (resource, routes) in listener.by_hostname.get(&*hostname).into_iter().flatten() {
                by_resource.entry(resource).or_insert(routes);
            }
        }
        let mut routes: Vec<_> = by_resource.into_values().flatten().cloned().collect();
        routes.sort_by(|left, right| left.precedence(right));
        // The filter chain reports invalid faults.
        let matched = &context.policies.matched;
        let faults =
            fault_injection::mesh::listener(matched, context.table, &mut Diagnostics::default());
        let host = ir::VirtualHost {
            require_tls: listener.address.secure,
            faults: faults.unwrap_or_default(),
            common_retry: self.common_retry.clone().filter(|_| !routes.is_empty()),
            routes,
            ..host(&listener.source)
        };
        let notes = find_notes(&host, listener, context.table);
        Some((host, notes))
    }

    /// Returns the table, which stays the same `Arc` while no host changes. If `is_split`, each exact
    /// host gets its own route configuration.
    pub(super) fn ir(&mut self, tags_header: &Arc<str>, is_split: bool) -> Arc<ir::RouteTable> {
        let table = self.table.take().filter(|table| {
            table.tags_header == *tags_header && table.exact_hosts.is_some() == is_split
        });
        let table = table.unwrap_or_else(|| {
            let exact = (!is_split).then(|| self.exact.values().rev());
            let hosts = exact.into_iter().flatten();
            Arc::new(ir::RouteTable {
                tags_header: tags_header.clone(),
                hosts: hosts
                    .chain(self.wildcards.values().rev())
                    .cloned()
                    .collect(),
                exact_hosts: is_split.then(|| self.exact.clone()),
            })
        });
        self.table.insert(table).clone()
    }

    /// Copies the cached diagnostics into `report`.
    pub(super) fn report(&self, report: &mut Diagnostics) {
        for listener in self.listeners.values() {
            listener.report(report);
        }
        for notes in self.notes.values() {
            report.extend_notes(notes);
        }
    }
}

/// Returns the hostnames that match all requests for `domain`, from `domain` itself to `*`.
pub(super) fn covering(domain: &str) -> impl Iterator<Item = String> {
    let name = domain.strip_prefix("*.").unwrap_or(domain);
    let parents = name.match_indices('.');
    let parents = parents.map(move |(dot, _)| format!("*{}", &name[dot..]));
    let any = (domain != ANY_HOST).then(|| ANY_HOST.to_owned());
    [domain.to_owned()].into_iter().chain(parents).chain(any)
}

/// Returns warnings for shadowed matches and redirect loops. They are only about the routes that name
/// this host, because a narrower route is meant to take a broader one's requests.
fn find_notes(host: &ir::VirtualHost, listener: &CachedListener, table: &str) -> Vec<Diagnostic> {
    let Some(own) = listener.by_hostname.get(&*host.domain) else {
        return Vec::new();
    };
    let shadowed = ir::shadowed_routes(&host.domain, &host.routes);
    let shadowed_ids: BTreeSet<_> = shadowed.iter().map(|(route, _)| &route.id).collect();
    let address = (listener.address.secure, listener.address.port);
    let loops = host.routes.iter().filter(|route| {
        redirect::is_loop(route, &host.domain, address) && !shadowed_ids.contains(&route.id)
    });
    let loops = loops.map(|route| {
        let reason = format!(
            "redirect loop: requests to port {} are redirected to their own URL. Attach the route only to the other listeners with sectionName, or set a different scheme, hostname, port or path",
            listener.address.port
        );
        (&**route, reason)
    });
    let mut report = Diagnostics::default();
    for (route, reason) in shadowed.into_iter().chain(loops) {
        if position(own, &route.id.resource).is_ok() {
            let location = DiagnosticLocation {
                xds_name: table,
                resource: &route.source.resource.key(),
            };
            report.note(location, &*route.source.field, reason);
        }
    }
    report.finish().1
}

#[cfg(test)]
mod tests {
    use super::covering;

    #[test]
    fn covering_hostnames_run_from_narrowest_to_any() {
        let list = |domain| covering(domain).collect::<Vec<_>>().join(" ");
        assert_eq!(list("a.b.c"), "a.b.c *.b.c *.c *");
        assert_eq!(list("*.b.c"), "*.b.c *.c *");
        assert_eq!(list("a"), "a *");
        assert_eq!(list("*"), "*");
    }
}
