//! Replaces the rejected parts in the IR of a gateway, in time proportional to the hosts that changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;

use torii_ir::name::LOGIN_SECRET_PREFIX;
use torii_ir::{self as ir, Category, Diagnostic, HttpPolicies, Source};
use torii_render::tls::secret;
use torii_status_proto::status::v1::Severity;

use super::part::{self, Part};
use super::{Fingerprint, RejectedPart, Rejections, SavedPatches};

/// What was withheld.
#[derive(Clone, Debug, Default)]
pub(crate) struct Withheld {
    /// The resource of each part, with Envoy's error.
    pub(crate) parts: BTreeMap<Fingerprint, String>,
    pub(crate) errors: BTreeSet<Diagnostic>,
}

/// Keeps the results for the route tables of one gateway group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Withholder {
    tables: BTreeMap<Arc<str>, Table>,
}

#[derive(Clone, Debug)]
struct Table {
    input: Arc<ir::RouteTable>,
    output: Arc<ir::RouteTable>,
    /// By domain. Only for the hosts that differ from their input.
    withheld: BTreeMap<String, Withheld>,
}

impl Withholder {
    /// Replaces the parts of `gateway` that are in `rejections`, which must be the same in every call.
    pub(crate) fn apply(&mut self, gateway: &mut ir::Gateway, rejections: &Rejections) -> Withheld {
        let mut pass = Pass::new(rejections);
        pass.patches(gateway);
        pass.chains(gateway);
        let mut previous = std::mem::take(&mut self.tables);
        for (name, input) in &mut gateway.route_tables {
            let mut table = previous.remove(name).unwrap_or_else(Table::empty);
            table.update(input, rejections);
            *input = table.output.clone();
            for of_host in table.withheld.values() {
                pass.withheld.parts.extend(of_host.parts.clone());
                pass.withheld.errors.extend(of_host.errors.iter().cloned());
            }
            self.tables.insert(name.clone(), table);
        }
        pass.secrets(gateway);
        remove_unused_login_secrets(gateway);
        pass.withheld
    }
}

impl Table {
    fn empty() -> Self {
        let table = Arc::new(ir::RouteTable {
            tags_header: Arc::default(),
            hosts: Vec::new(),
            exact_hosts: None,
        });
        Self {
            input: table.clone(),
            output: table,
            withheld: BTreeMap::new(),
        }
    }

    fn update(&mut self, input: &Arc<ir::RouteTable>, rejections: &Rejections) {
        if Arc::ptr_eq(&self.input, input) {
            return;
        }
        let mut withheld = BTreeMap::new();
        let mut convert = |host: &Arc<ir::VirtualHost>| {
            let mut pass = Pass::new(rejections);
            let output = pass.host(host);
            if pass.withheld.parts.is_empty() {
                return host.clone();
            }
            withheld.insert(host.domain.clone(), pass.withheld);
            Arc::new(output)
        };

        let addresses = self.input.hosts.iter().map(Arc::as_ptr);
        let mut known: BTreeMap<_, _> = addresses.zip(&self.output.hosts).collect();
        let mut hosts = Vec::with_capacity(input.hosts.len());
        for host in &input.hosts {
            hosts.push(match known.remove(&Arc::as_ptr(host)) {
                Some(output) => output.clone(),
                None => convert(host),
            });
        }
        for replaced in known.values() {
            self.withheld.remove(&replaced.domain);
        }

        let before = self.input.exact_hosts.clone().unwrap_or_default();
        let after = input.exact_hosts.clone().unwrap_or_default();
        let mut exact = self.output.exact_hosts.clone().unwrap_or_default();
        for change in before.diff(&after) {
            let replaced = match change {
                DiffItem::Add(domain, host)
                | DiffItem::Update {
                    new: (domain, host),
                    ..
                } => exact.insert(domain.clone(), convert(host)),
                DiffItem::Remove(domain, _) => exact.remove(domain),
            };
            if let Some(replaced) = replaced {
                self.withheld.remove(&replaced.domain);
            }
        }

        self.withheld.extend(withheld);
        self.output = Arc::new(ir::RouteTable {
            tags_header: input.tags_header.clone(),
            hosts,
            exact_hosts: input.exact_hosts.is_some().then_some(exact),
        });
        self.input = input.clone();
    }
}

/// The policies that remain, or the source of a rejected restriction.
type Enforceable = Result<Arc<HttpPolicies>, Source>;

struct Pass<'a> {
    rejections: &'a Rejections,
    withheld: Withheld,
    /// The results by address, because many routes share their policies.
    policies: BTreeMap<*const HttpPolicies, Enforceable>,
}

impl<'a> Pass<'a> {
    fn new(rejections: &'a Rejections) -> Self {
        Self {
            rejections,
            withheld: Withheld::default(),
            policies: BTreeMap::new(),
        }
    }

    fn find(&mut self, source: &Source, fingerprint: Fingerprint) -> Option<&'a RejectedPart> {
        let rejected = self.rejections.get(source, &fingerprint)?;
        let summary = format!("{}: {}", source.resource, rejected.message);
        self.withheld.parts.insert(fingerprint, summary);
        Some(rejected)
    }

    fn find_part(&mut self, part: &Part) -> Option<&'a RejectedPart> {
        self.find(part.source(), part.fingerprint()?)
    }

    /// Gives Envoy's error to the owner of a part.
    fn report(&mut self, source: &Source, effect: &str, rejected: &RejectedPart) {
        let message = rejected.message.trim();
        self.error(
            source,
            format!("Envoy rejected it, so {effect} until it is corrected: {message}"),
        );
    }

    /// Tells the owner of `source` where to look, but not what is wrong with another owner's resource.
    fn report_dependent(&mut self, source: &Source, cause: &Source) {
        let cause = &cause.resource;
        self.error(
            source,
            format!("is not served, because Envoy rejected a part of {cause}: see its status"),
        );
    }

    fn error(&mut self, source: &Source, reason: String) {
        self.withheld.errors.insert(Diagnostic {
            xds_name: "all resources".to_owned(),
            resource: source.resource.key(),
            field: source.field.to_string(),
            reason,
            severity: Severity::Error,
            category: Category::Rejected,
        });
    }

    fn host(&mut self, host: &ir::VirtualHost) -> ir::VirtualHost {
        if self.rejections.may_have(&host.source)
            && let Some(rejected) = self.find_part(&Part::host_settings(host))
        {
            self.report(
                &host.source,
                &format!("{} answers 500", host.domain),
                rejected,
            );
            for route in &host.routes {
                self.report_dependent(&route.source, &host.source);
            }
            return part::closed_host(host);
        }
        let mut output = host.clone();
        // Each route also has the policies that it inherits, and fails by itself.
        output.policies = self
            .enforceable(&host.policies)
            .unwrap_or_else(|_| HttpPolicies::none());
        output
            .common_retry
            .take_if(|retry| self.rejects_retry(retry));
        output.routes = host
            .routes
            .iter()
            .filter_map(|route| self.route(route))
            .collect();
        output
    }

    fn route(&mut self, route: &Arc<ir::Route>) -> Option<Arc<ir::Route>> {
        let policies = self.enforceable(&route.rule.policies);
        if let Err(restriction) = &policies {
            self.report_dependent(&route.source, restriction);
        }
        let mut output = route.clone();
        match policies {
            Err(_) => output = Arc::new(part::failing(route)),
            Ok(policies) if !Arc::ptr_eq(&policies, &route.rule.policies) => {
                Arc::make_mut(&mut Arc::make_mut(&mut output).rule).policies = policies;
            }
            Ok(_) => {}
        }
        let retry = output.traffic().and_then(|traffic| traffic.retry.as_ref());
        if retry.is_some_and(|retry| self.rejects_retry(retry)) {
            output = Arc::new(part::without_retries(&output));
        }
        if self.rejections.may_have(&route.source)
            && let Some(rejected) = self.find_part(&Part::route(&output))
        {
            let stand_in = part::stand_ins(&output)
                .into_iter()
                .find(|stand_in| self.find_part(&Part::route(stand_in)).is_none());
            let effect = match stand_in {
                Some(_) => "its requests get 500",
                None => "it matches no request",
            };
            self.report(&route.source, effect, rejected);
            return stand_in.map(Arc::new);
        }
        Some(output)
    }

    fn rejects_retry(&mut self, retry: &ir::Retry) -> bool {
        if retry
            .sources
            .first()
            .is_some_and(|source| self.rejections.may_have(source))
            && let Some(part) = Part::retry(retry)
            && let Some(rejected) = self.find_part(&part)
        {
            self.report(part.source(), "requests are not retried", rejected);
            return true;
        }
        false
    }

    fn enforceable(&mut self, policies: &Arc<HttpPolicies>) -> Enforceable {
        if let Some(known) = self.policies.get(&Arc::as_ptr(policies)) {
            return known.clone();
        }
        let mut rest = policies.clone();
        let mut restriction = None;
        for part in Part::policies(policies, |source| self.rejections.may_have(source)) {
            let Some(rejected) = self.find_part(&part) else {
                continue;
            };
            if remove_optional(Arc::make_mut(&mut rest), part.source()) {
                self.report(part.source(), "it has no effect", rejected);
            } else {
                self.report(part.source(), "its routes answer 500", rejected);
                restriction = Some(part.source().clone());
            }
        }
        let result = restriction.map_or(Ok(rest), Err);
        self.policies.insert(Arc::as_ptr(policies), result.clone());
        result
    }

    fn chains(&mut self, gateway: &mut ir::Gateway) {
        let input = gateway.listeners.clone();
        for (port, listener) in input.iter().enumerate() {
            for (index, chain) in listener.chains.iter().enumerate() {
                if self.rejections.may_have(&chain.source)
                    && let Some(rejected) = self.find_part(&Part::Chain(Box::new(chain.clone())))
                {
                    for source in chain.client.sources().chain([&chain.source]) {
                        self.report(source, "the listener's connections are closed", rejected);
                    }
                    self.report_routes_of(chain, gateway);
                    if let ir::Traffic::Http { route_table } = &chain.traffic {
                        gateway.route_tables.remove(route_table);
                    }
                    Arc::make_mut(&mut gateway.listeners)[port].chains[index] =
                        part::closed_chain(chain);
                }
            }
        }
    }

    fn report_routes_of(&mut self, chain: &ir::Chain, gateway: &ir::Gateway) {
        match &chain.traffic {
            ir::Traffic::Http { route_table } => {
                let table = gateway.route_tables.get(route_table);
                for host in table.iter().flat_map(|table| table.all_hosts()) {
                    for route in &host.routes {
                        self.report_dependent(&route.source, &chain.source);
                    }
                }
            }
            ir::Traffic::Tcp(route) => {
                for backend in &route.backends {
                    self.report_dependent(&backend.source, &chain.source);
                }
            }
            ir::Traffic::Udp(_) | ir::Traffic::Closed(_) => {}
        }
    }

    /// Leaves out the rejected secrets. An Envoy that has an earlier version keeps it.
    fn secrets(&mut self, gateway: &mut ir::Gateway) {
        const EFFECT: &str = "proxies keep the previous certificate, or have none,";
        let mut removed = Vec::new();
        for (name, node) in &gateway.secrets {
            if self.rejections.may_have(&node.source)
                && let Some(rejected) = self.find(&node.source, secret_fingerprint(name, node))
            {
                self.report(&node.source, EFFECT, rejected);
                for chain in gateway
                    .listeners
                    .iter()
                    .flat_map(|listener| &listener.chains)
                {
                    if matches!(&chain.tls, ir::DownstreamTls::Terminate(names) if names.contains(name))
                    {
                        self.report(&chain.source, EFFECT, rejected);
                        self.report_routes_of(chain, gateway);
                    }
                }
                removed.push(name.clone());
            }
        }
        for name in &removed {
            gateway.secrets.remove(name);
        }
    }

    fn patches(&mut self, gateway: &mut ir::Gateway) {
        gateway
            .proxy_patches
            .retain_mut(|patches| self.keeps(patches));
        gateway.patches.take_if(|patches| !self.keeps(patches));
    }

    /// Turns rejected patches into their last accepted version. Returns `false` if there is none.
    fn keeps(&mut self, patches: &mut ir::Patches) -> bool {
        let source = patches.source.clone();
        let Some(rejected) = self.find(&source, SavedPatches::new(patches).fingerprint()) else {
            return true;
        };
        let Some(previous) = rejected
            .patch
            .as_ref()
            .and_then(|patch| patch.last_accepted.as_ref())
        else {
            self.report(&source, "it has no effect", rejected);
            return false;
        };
        self.report(&source, "its last accepted version is served", rejected);
        *patches = previous.restore(&source);
        true
    }
}

pub(super) fn secret_fingerprint(name: &ir::SecretName, node: &ir::Secret) -> Fingerprint {
    Fingerprint::new(&secret::render(name, &node.content).body)
}

/// Removes the policy from `source` if it refuses no request, and returns whether it did.
fn remove_optional(policies: &mut HttpPolicies, source: &Source) -> bool {
    let cors = policies
        .cors
        .take_if(|cors| cors.source.as_ref() == Some(source));
    let compression = policies
        .compression
        .take_if(|compression| compression.source == *source);
    let pages = policies
        .error_pages
        .take_if(|pages| pages.source == *source && pages.maintenance.is_none());
    cors.is_some() || compression.is_some() || pages.is_some()
}

/// The xDS server waits until Envoy requests each secret of a login, which it never does without a route.
fn remove_unused_login_secrets(gateway: &mut ir::Gateway) {
    let is_of_login = |name: &&ir::SecretName| name.as_str().starts_with(LOGIN_SECRET_PREFIX);
    let mut unused: BTreeSet<_> = gateway
        .secrets
        .keys()
        .filter(is_of_login)
        .cloned()
        .collect();
    for host in gateway
        .route_tables
        .values()
        .flat_map(|table| table.all_hosts())
    {
        if unused.is_empty() {
            return;
        }
        for login in host.logins() {
            unused.remove(&login.client_secret);
            unused.remove(&login.cookie_key_of(&host.domain));
        }
    }
    gateway.secrets.retain(|name, _| !unused.contains(name));
}
