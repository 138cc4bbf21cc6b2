//! Limits what the copies of a namespace's matches cost on the Gateway of another.
//!
//! Translation copies a protected match for each rule that would take its requests (decision 058). The copies
//! depend on the other routes of a host, so the resolver cannot charge them. They are measured as rendered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use torii_gateway_api::{ResolvedGateway, rendered_cost};
use torii_ir::{self as ir, Category, Diagnostic};
use torii_proto::descriptor;
use torii_render::{TypeUrl, trial};
use torii_resource::gateway_api::budget::{BudgetResource, GatewayCost};
use torii_status_proto::status::v1::Severity;
use torii_translate::Translation;

/// The copies of a namespace may cost its budget divided by this, in addition to that budget.
const BUDGET_DIVISOR: u64 = 4;

/// How many copies are rendered at once, which bounds the memory that measuring needs.
const BATCH: usize = 64;

/// The costs of one Gateway's copies.
#[derive(Clone, Debug, Default)]
pub(super) struct CopyCosts {
    /// The namespace of the Gateway, which has no budget.
    owner: Arc<str>,
    limit: GatewayCost,
    tables: BTreeMap<Arc<str>, TableCosts>,
}

#[derive(Clone, Debug, Default)]
struct TableCosts {
    table: Option<Arc<ir::RouteTable>>,
    /// By domain, and then by namespace. Only for the hosts that have copies.
    hosts: BTreeMap<String, BTreeMap<String, GatewayCost>>,
}

impl CopyCosts {
    /// Closes the routes of a namespace on each host whose copies do not fit beside those of the hosts before it.
    /// While all fit, it measures only the hosts that have changed.
    pub(super) fn enforce(&mut self, gateway: &ResolvedGateway, translation: &mut Translation) {
        let owner = &gateway.meta.name.namespace;
        let limit = GatewayCost::from_fn(|resource| gateway.budget.get(resource) / BUDGET_DIVISOR);
        if self.owner != *owner || self.limit != limit {
            (self.owner, self.limit) = (owner.clone(), limit);
            self.tables.clear();
        }
        let tables = &mut translation.gateway.route_tables;
        self.tables.retain(|name, _| tables.contains_key(name));
        let mut used: BTreeMap<String, GatewayCost> = BTreeMap::new();
        for (name, table) in tables {
            let costs = self.tables.entry(name.clone()).or_default();
            costs.update(table, owner, limit);
            for (domain, by_namespace) in &costs.hosts {
                for (namespace, cost) in by_namespace {
                    let total = used.entry(namespace.clone()).or_default();
                    let Some(resource) = total.plus(*cost).first_above(limit) else {
                        *total = total.plus(*cost);
                        continue;
                    };
                    let reason = explain(domain, namespace, resource, limit);
                    let host = host_mut(Arc::make_mut(table), domain);
                    for source in host.map(|host| close(host, namespace)).unwrap_or_default() {
                        translation.errors.push(Diagnostic {
                            xds_name: name.to_string(),
                            resource: source.key(),
                            field: "spec.rules".to_owned(),
                            reason: reason.clone(),
                            severity: Severity::Error,
                            category: Category::Configuration,
                        });
                    }
                }
            }
        }
        translation.errors.sort();
    }
}

fn explain(domain: &str, namespace: &str, resource: BudgetResource, limit: GatewayCost) -> String {
    format!(
        "answers 500 on host {domain}, because keeping the protected requests of namespace {namespace} from its other rules costs more than {} of {}: give fewer rules precedence over protected ones, or ask the owner of the Gateway to raise its annotation {}",
        resource.format(limit.get(resource)),
        resource.name(),
        resource.label(),
    )
}

impl TableCosts {
    fn update(&mut self, table: &Arc<ir::RouteTable>, owner: &str, limit: GatewayCost) {
        let old = self.table.replace(table.clone());
        if old.as_ref().is_some_and(|old| Arc::ptr_eq(old, table)) {
            return;
        }
        let mut added = Vec::new();
        let listed = old.iter().flat_map(|old| &old.hosts);
        let mut removed: BTreeMap<_, _> = listed.map(|host| (Arc::as_ptr(host), host)).collect();
        for host in &table.hosts {
            if removed.remove(&Arc::as_ptr(host)).is_none() {
                added.push(host);
            }
        }
        let mut removed: Vec<_> = removed.into_values().collect();
        let before = old
            .as_ref()
            .and_then(|old| old.exact_hosts.clone())
            .unwrap_or_default();
        let after = table.exact_hosts.clone().unwrap_or_default();
        for change in before.diff(&after) {
            match change {
                DiffItem::Add(_, host) => added.push(host),
                DiffItem::Remove(_, host) => removed.push(host),
                DiffItem::Update { old, new } => {
                    removed.push(old.1);
                    added.push(new.1);
                }
            }
        }
        for host in removed {
            self.hosts.remove(&host.domain);
        }
        for host in added {
            let costs = measure(host, owner, limit);
            if !costs.is_empty() {
                self.hosts.insert(host.domain.clone(), costs);
            }
        }
    }
}

/// Returns whether translation has added a condition on the path or query, which no HTTPRoute can have.
fn has_added_condition(route: &ir::Route) -> bool {
    let mut headers = route.matcher.headers.iter();
    headers.any(|header| header.name == ":path")
}

/// Returns the routes of a host that are versions of another, by namespace. The last version without an added
/// condition takes all requests of its match.
fn copies<'a>(host: &'a ir::VirtualHost, owner: &str) -> BTreeMap<&'a str, Vec<Arc<ir::Route>>> {
    let mut seen = BTreeSet::new();
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for route in host.routes.iter().rev() {
        if let Some(namespace) = route.namespace()
            && namespace != owner
            && (has_added_condition(route) || !seen.insert(&route.id))
        {
            found.entry(namespace).or_default().push(route.clone());
        }
    }
    found
}

/// Returns the cost of each namespace's copies. It stops counting above `limit`.
fn measure(
    host: &ir::VirtualHost,
    owner: &str,
    limit: GatewayCost,
) -> BTreeMap<String, GatewayCost> {
    let mut costs = BTreeMap::new();
    for (namespace, routes) in copies(host, owner) {
        let mut sample = ir::VirtualHost {
            routes: Vec::new(),
            guards: ir::edge::Guards::default(),
            ..host.clone()
        };
        let without_routes = cost_of(&sample);
        let mut cost = GatewayCost::default();
        for batch in routes.chunks(BATCH) {
            sample.routes = batch.to_vec();
            cost = match (cost_of(&sample), without_routes) {
                (Some(with), Some(without)) => cost.plus(with.minus(without)),
                // What cannot be measured does not fit.
                _ => GatewayCost::from_fn(|_| u64::MAX),
            };
            if cost.first_above(limit).is_some() {
                break;
            }
        }
        costs.insert(namespace.to_owned(), cost);
    }
    costs
}

fn cost_of(host: &ir::VirtualHost) -> Option<GatewayCost> {
    let table = trial::render_hosts(vec![host.clone()])?;
    let json = descriptor::to_json(TypeUrl::Route.message_type(), &table.body).ok()?;
    Some(rendered_cost(&json))
}

fn host_mut<'a>(table: &'a mut ir::RouteTable, domain: &str) -> Option<&'a mut ir::VirtualHost> {
    let exact = table
        .exact_hosts
        .as_mut()
        .and_then(|hosts| hosts.get_mut(domain));
    let host = exact.or_else(|| table.hosts.iter_mut().find(|host| host.domain == domain));
    host.map(Arc::make_mut)
}

/// Removes the copies of a namespace, and makes its other matches answer 500, because they would get protected
/// requests. Returns their resources.
fn close(host: &mut ir::VirtualHost, namespace: &str) -> BTreeSet<ir::ResourceRef> {
    let rule = Arc::new(ir::Rule::failing(
        "its namespace exceeds its budget".to_owned(),
    ));
    let mut resources = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut routes = Vec::new();
    for route in host.routes.iter().rev() {
        if route.namespace() != Some(namespace) {
            routes.push(route.clone());
        } else if !has_added_condition(route) && seen.insert(&route.id) {
            resources.insert(route.source.resource.clone());
            let mut closed = ir::Route::clone(route);
            closed.rewrite = None;
            closed.rule = rule.clone();
            // Nothing else refuses the other spellings of its values now.
            if !route.checks().is_empty() {
                for parameter in &mut closed.matcher.query {
                    parameter.value = ir::ValueMatch::Present;
                }
            }
            routes.push(Arc::new(closed));
        }
    }
    routes.reverse();
    host.routes = routes;
    resources
}
