//! Finds what the health gate of a rollout must watch, from the comparison that a plan makes.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::plan::ClientEffect;
use torii_api_types::status::{ProblemCategory, ReportedProblem, original_key};
use torii_index::ProxyId;
use torii_ir as ir;
use torii_render::TypeUrl;
use torii_resource::gateway_api::SourceMeta;
use torii_resource::kinds::{MeshHTTPRoute, MeshTCPRoute};
use torii_resource::{JsonKind as _, ResourceKey, registry};
use torii_store::{Batch, ResourceChange};
use torii_translate::last_known_good::is_external;

use super::effects::Comparison;
use super::hostnames;
use super::parts::{ChangedParts, routes_by_resource};

/// What a candidate changes in a zone.
#[derive(Clone, Debug, Default)]
pub(crate) struct CandidateEffect {
    /// The gateways whose configuration changes, by [`original_key`].
    pub(crate) gateways: BTreeMap<ResourceKey, AffectedGateway>,
    /// A configuration error that the stable version does not have, and that fails the candidate.
    pub(crate) error: Option<ReportedProblem>,
    /// What the canaries cannot verify, such as what only completion changes.
    pub(crate) unverified: Vec<&'static str>,
}

/// What a candidate changes in one gateway.
#[derive(Clone, Debug, Default)]
pub(crate) struct AffectedGateway {
    /// Its affected replicas, connected or not.
    pub(crate) proxies: BTreeSet<ProxyId>,
    pub(crate) ports: BTreeSet<u32>,
    /// The route resources that change, themselves or through a policy, by [`original_key`].
    pub(crate) routes: BTreeSet<ResourceKey>,
    /// Whether both versions have one of those.
    pub(crate) keeps_route: bool,
    pub(crate) parts: ChangedParts,
    /// The health endpoints that would send their clients away.
    pub(crate) broken_health: Vec<ClientEffect>,
}

impl CandidateEffect {
    pub(super) fn new(comparison: Comparison, batch: &Batch) -> Self {
        let mut gateways = BTreeMap::<_, AffectedGateway>::new();
        for group in &comparison.groups {
            let [before, after] = &group.versions;
            let has_changed = TypeUrl::ALL.into_iter().any(|type_url| {
                let changed = after.snapshot.changed_since(type_url, &before.snapshot);
                changed.into_iter().next().is_some()
            });
            if let Some(key) = group.gateway_key()
                && has_changed
            {
                let gateway = gateways.entry(key).or_default();
                gateway.proxies.extend(group.proxies.iter().cloned());
                gateway.add([&before.gateway, &after.gateway]);
            }
        }
        let mut unverified = Vec::new();
        if comparison.affects_sidecars {
            unverified.push("sidecars that the change affects get it only at completion");
        }
        if comparison.affects_egress && batch.changes.iter().any(may_change_egress) {
            unverified
                .push("its egresses get changed policies and external services only at completion");
        }
        let errors = comparison.added_problems.into_iter().filter(|problem| {
            problem.is_error() && problem.category() == ProblemCategory::Configuration
        });
        let (foreign, errors): (Vec<_>, Vec<_>) =
            errors.partition(|problem| is_foreign(problem, batch));
        if !foreign.is_empty() {
            unverified.push("routes of other namespaces get new errors, which `torii plan` lists");
        }
        Self {
            gateways,
            error: errors.into_iter().next(),
            unverified,
        }
    }
}

impl AffectedGateway {
    fn add(&mut self, versions: [&ir::Gateway; 2]) {
        self.parts.add(versions);
        let health = hostnames::changes(versions[0], versions[1]);
        self.broken_health
            .extend(health.into_iter().filter(|effect| effect.breaking));
        let [before, after] = versions.map(routes_by_resource);
        for key in changed_keys(&before, &after) {
            self.routes.insert(original_key(&key.key()));
            self.keeps_route |= before.contains_key(key) && after.contains_key(key);
        }
        // Any port may use a changed cluster, certificate or setting.
        let [old, new] = versions;
        let is_shared = old.http != new.http
            || old.secrets != new.secrets
            || old.on_demand_certificates != new.on_demand_certificates
            || has_update(&old.clusters, &new.clusters)
            || has_update(&old.endpoints, &new.endpoints)
            || !old.all_patches().eq(new.all_patches());
        let [before, after] = versions.map(listeners_with_tables);
        let mut changed: Vec<_> = changed_keys(&before, &after).collect();
        if is_shared || changed.is_empty() {
            changed.extend(before.keys());
        }
        self.ports.extend(changed.into_iter().map(|(port, _)| port));
    }
}

/// Returns whether a problem is in the parent status of an object whose namespace the batch does not change.
/// Its owner must not be able to block the change, which may be meant to detach it. The gate still counts
/// the requests that it loses.
fn is_foreign(problem: &ReportedProblem, batch: &Batch) -> bool {
    let (Some(key), Some(_)) = (&problem.resource, &problem.parent) else {
        return false;
    };
    let versions = batch
        .changes
        .iter()
        .flat_map(|change| [&change.before, &change.after]);
    let mut namespaces = versions
        .flatten()
        .map(|resource| SourceMeta::of(resource).name.namespace);
    namespaces.all(|namespace| !key.name.ends_with(&format!(".{namespace}")))
}

/// Returns whether a change can do more to an egress than add a destination.
fn may_change_egress(change: &ResourceChange) -> bool {
    let kind = change.key.kind.as_str();
    if is_external(kind) {
        return change.before.is_some();
    }
    let routes = [
        MeshHTTPRoute::DESCRIPTOR.name,
        MeshTCPRoute::DESCRIPTOR.name,
    ];
    registry::by_name(kind)
        .is_some_and(|descriptor| descriptor.policy.is_some() || descriptor.is_target_ref_policy())
        && !routes.contains(&kind)
}

fn has_update<K: Ord, V: PartialEq>(old: &imbl::OrdMap<K, V>, new: &imbl::OrdMap<K, V>) -> bool {
    old.iter()
        .any(|(key, value)| new.get(key).is_some_and(|other| value != other))
}

fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a BTreeMap<K, V>,
    after: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    let keys = before.keys().chain(after.keys());
    keys.filter(|key| before.get(key) != after.get(key))
}

type ListenerWithTables<'a> = (&'a ir::Listener, Vec<&'a ir::RouteTable>);

/// Returns the listeners by port and name.
fn listeners_with_tables(gateway: &ir::Gateway) -> BTreeMap<(u32, &str), ListenerWithTables<'_>> {
    let listeners = gateway.listeners.iter().map(|listener| {
        let tables = listener
            .chains
            .iter()
            .filter_map(|chain| match &chain.traffic {
                ir::Traffic::Http { route_table } => {
                    Some(&**gateway.route_tables.get(route_table)?)
                }
                _ => None,
            });
        (
            (listener.port, listener.name.as_str()),
            (listener, tables.collect()),
        )
    });
    listeners.collect()
}
