//! What zones and proxies have reported at one time, indexed so that evaluating a resource does not
//! visit the problems of others.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::gateway_api::StatusMap;
use torii_api_types::status::{
    ControlPlaneRole, ProblemCategory, ProblemCode, ProxyState, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone, Status, ZoneKind,
};
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ObjectStatus, ParentStatus, find,
};
use torii_resource::kinds::{Dataplane, Mesh, MeshGateway, Secret};
use torii_resource::{Kind as _, ResourceKey, ZoneSelection};

use crate::ResourceScope;

/// How long a proxy or zone may take to connect, in milliseconds. Both retry with backoff.
pub(crate) const CONNECT_WAIT_MS: u64 = 60_000;
/// How long the loss of a zone, or of one of several replicas, changes no state, in milliseconds.
/// That covers a zone that moves to another node, and a pod that is being deleted.
const DISCONNECT_GRACE_MS: u64 = 8_000;

/// The reports from which states are derived.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    pub(crate) role: ControlPlaneRole,
    pub(crate) epoch: u64,
    /// Milliseconds since the Unix epoch.
    pub(crate) now: u64,
    pub(crate) zones: Vec<ReportedZone>,
    pub(crate) objects: StatusMap,
    pub(crate) mesh_zones: BTreeMap<String, ZoneSelection>,
    pub(crate) problems: Vec<ReportedProblem>,
    /// Indexes into `problems`, by the resources that they name.
    by_resource: BTreeMap<ResourceKey, Vec<usize>>,
    /// Indexes into `problems`, by proxy id.
    by_proxy: BTreeMap<String, Vec<usize>>,
    /// Indexes of the problems in what other resources can depend on.
    shared: Vec<usize>,
    /// For each zone, the indexes of its builtin gateways.
    gateways: Vec<Vec<usize>>,
    /// Zone and id of the gateways on which a route has no usable backend. Set by the tracker.
    pub(crate) failing_gateways: BTreeSet<(String, String)>,
}

/// The state of a proxy, apart from the revision that it has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyHealth {
    Working,
    /// It has yet to connect, or to acknowledge its first configuration.
    Starting,
    Rejecting,
    /// It rejected an update, and has yet to respond to a later one.
    Retrying,
    Unresponsive,
    JustDisconnected,
    Disconnected,
    /// Its zone does not report, or its own report is invalid.
    Unknown,
}

impl Evidence {
    /// Indexes a status whose problems are collected, at `now` in milliseconds since the Unix epoch.
    /// Its zones and proxies must count in revisions of the responding store. `objects` are the
    /// conditions of Gateway API, and `mesh_zones` has the zones that receive each mesh.
    pub fn new(
        status: Status,
        objects: StatusMap,
        mesh_zones: BTreeMap<String, ZoneSelection>,
        now: u64,
    ) -> Self {
        let mut evidence = Self {
            role: status.role,
            epoch: status.epoch,
            now,
            gateways: status.zones.iter().map(gateway_indexes).collect(),
            zones: status.zones,
            objects,
            mesh_zones,
            problems: status.problems,
            ..Self::default()
        };
        for (index, problem) in evidence.problems.iter().enumerate() {
            if problem.category() == ProblemCategory::Proxy && !problem.proxy.is_empty() {
                evidence
                    .by_proxy
                    .entry(problem.proxy.clone())
                    .or_default()
                    .push(index);
                continue;
            }
            for key in problem.resource.iter().chain(&problem.related) {
                evidence
                    .by_resource
                    .entry(key.clone())
                    .or_default()
                    .push(index);
            }
            if is_shared(problem) {
                evidence.shared.push(index);
            }
        }
        evidence
    }

    /// Returns the type of the control plane that has this evidence.
    pub fn role(&self) -> ControlPlaneRole {
        self.role
    }

    /// Returns whether the Kuma zones of its mesh may receive a resource. The global control plane
    /// withholds the targets of a restriction, and reports that as an error of the policy.
    pub(crate) fn is_sent_to_kuma(&self, scope: &ResourceScope) -> bool {
        let mut indexes = self.by_resource.get(&*scope.key).into_iter().flatten();
        scope.is_for_kuma
            && !indexes.any(|index| {
                let problem = &self.problems[*index];
                problem.code == ProblemCode::PolicyNotApplied
                    && problem.zone.is_empty()
                    && problem.is_error()
            })
    }

    /// Returns whether a state can change soon without a new report, because a time limit ends.
    pub fn has_deadline(&self) -> bool {
        self.zones.iter().any(|zone| {
            let proxies = zone
                .proxies
                .iter()
                .map(|proxy| proxy.disconnected_since_unix_ms);
            proxies
                .chain([zone.disconnected_at_unix_ms])
                .any(|since| self.is_within(since, CONNECT_WAIT_MS))
        })
    }

    /// Returns whether the time `since` is less than `limit` ago. It can come from another clock, so
    /// one that is far in the future does not extend the limit.
    pub(crate) fn is_within(&self, since: u64, limit: u64) -> bool {
        since > 0 && self.now.abs_diff(since) < limit
    }

    pub(crate) fn is_reconnecting(&self, zone: &ReportedZone) -> bool {
        // A zone that cannot sync connects again and again, which would restart the time.
        zone.error.is_empty() && self.is_within(zone.disconnected_at_unix_ms, DISCONNECT_GRACE_MS)
    }

    pub(crate) fn health(&self, proxy: &ReportedProxy) -> ProxyHealth {
        let lost_within = |limit| self.is_within(proxy.disconnected_since_unix_ms, limit);
        match proxy.state {
            ProxyState::Unknown => ProxyHealth::Unknown,
            ProxyState::Acknowledged => ProxyHealth::Working,
            ProxyState::Rejected => ProxyHealth::Rejecting,
            ProxyState::Pending if proxy.is_unresponsive() => ProxyHealth::Unresponsive,
            ProxyState::Pending if !proxy.rejections.is_empty() => ProxyHealth::Retrying,
            ProxyState::Pending if proxy.acknowledged == 0 => ProxyHealth::Starting,
            ProxyState::Pending => ProxyHealth::Working,
            ProxyState::Disconnected
                if proxy.activity.responses_sent == 0 && lost_within(CONNECT_WAIT_MS) =>
            {
                ProxyHealth::Starting
            }
            ProxyState::Disconnected if lost_within(DISCONNECT_GRACE_MS) => {
                ProxyHealth::JustDisconnected
            }
            ProxyState::Disconnected => ProxyHealth::Disconnected,
        }
    }

    pub(crate) fn object(&self, scope: &ResourceScope) -> Option<&ObjectStatus> {
        Some(self.objects.get(scope.object.as_ref()?)?)
    }

    /// Completes the scope of a Gateway API route, or of a policy for one, with the Gateways in the
    /// route's status, and that of an edge policy with its ancestors.
    pub(crate) fn resolve<'a>(&self, scope: &'a ResourceScope) -> Cow<'a, ResourceScope> {
        if scope.is_edge()
            && let Some(status) = self.object(scope)
        {
            return Cow::Owned(scope.on_ancestors(&status.parents));
        }
        self.on_parents(scope, |_| true)
    }

    /// Like [`Self::resolve`], but leaves out the Gateways that do not accept the route. Anyone can
    /// name a Gateway as a parent.
    pub(crate) fn resolve_accepted<'a>(&self, scope: &'a ResourceScope) -> Cow<'a, ResourceScope> {
        self.on_parents(scope, |parent| {
            find(&parent.conditions, ACCEPTED).is_none_or(ApiCondition::holds)
        })
    }

    fn on_parents<'a>(
        &self,
        scope: &'a ResourceScope,
        is_included: fn(&&ParentStatus) -> bool,
    ) -> Cow<'a, ResourceScope> {
        let routes = scope.api_routes();
        let mut statuses = routes
            .iter()
            .filter_map(|id| self.objects.get(id))
            .peekable();
        if statuses.peek().is_none() {
            return Cow::Borrowed(scope);
        }
        let parents = statuses
            .flat_map(|status| &status.parents)
            .filter(is_included);
        Cow::Owned(scope.on_gateways(parents.map(|parent| parent.gateway.clone()).collect()))
    }

    /// Returns each zone to which a resource can apply, with the proxies that it selects there.
    pub(crate) fn selected(
        &self,
        scope: &ResourceScope,
    ) -> Vec<(&ReportedZone, Vec<&ReportedProxy>)> {
        let receivers = self.mesh_zones.get(scope.mesh());
        let mut selected = Vec::new();
        for (zone, gateways) in self.zones.iter().zip(&self.gateways) {
            if !scope.applies_to(&zone.name)
                || receivers.is_some_and(|zones| !zones.contains(&zone.name))
            {
                continue;
            }
            let selects = |proxy: &&ReportedProxy| scope.selects(&zone.name, proxy);
            let proxies = if scope.needs_gateway() || scope.is_edge() {
                gateways
                    .iter()
                    .map(|index| &zone.proxies[*index])
                    .filter(selects)
                    .collect()
            } else {
                zone.proxies.iter().filter(selects).collect()
            };
            selected.push((zone, proxies));
        }
        selected
    }

    /// Returns the disconnected Torii zones with a gateway that a resource configures, or did until it was deleted.
    pub(crate) fn zones_with_lost_gateway(
        &self,
        scope: &ResourceScope,
        is_deleted: bool,
    ) -> Vec<&str> {
        let mut names = Vec::new();
        for (zone, gateways) in self.zones.iter().zip(&self.gateways) {
            if zone.connected == Some(true)
                || zone.kind == ZoneKind::Kuma
                || !scope.applies_to(&zone.name)
            {
                continue;
            }
            let is_configured = gateways.iter().any(|index| {
                let proxy = &zone.proxies[*index];
                if is_deleted {
                    scope.selected(&zone.name, proxy)
                } else {
                    scope.selects(&zone.name, proxy)
                }
            });
            if is_configured {
                names.push(zone.name.as_str());
            }
        }
        names
    }

    /// Returns the problems that name `key`.
    pub(crate) fn about<'a>(
        &'a self,
        key: &ResourceKey,
    ) -> impl Iterator<Item = &'a ReportedProblem> + use<'a> {
        self.lookup(self.by_resource.get(key))
    }

    /// Returns the problems of a proxy itself.
    pub(crate) fn of_proxy(
        &self,
        zone: &str,
        proxy: &ReportedProxy,
    ) -> impl Iterator<Item = &ReportedProblem> {
        self.lookup(self.by_proxy.get(&proxy.id))
            // Whether an update concerns a resource follows from the revisions.
            .filter(move |problem| {
                problem.zone == zone && problem.code != ProblemCode::ProxyPending
            })
    }

    pub(crate) fn shared(&self) -> impl Iterator<Item = &ReportedProblem> {
        self.lookup(Some(&self.shared))
    }

    fn lookup<'a>(
        &'a self,
        indexes: Option<&'a Vec<usize>>,
    ) -> impl Iterator<Item = &'a ReportedProblem> + use<'a> {
        indexes
            .into_iter()
            .flatten()
            .map(|index| &self.problems[*index])
    }

    /// Returns the resources whose own problems or effects differ in `newer`.
    pub(crate) fn changed_resources<'a>(&'a self, newer: &'a Self) -> BTreeSet<&'a ResourceKey> {
        let named = self.by_resource.keys().chain(newer.by_resource.keys());
        let mut changed: BTreeSet<_> = named
            .filter(|key| !self.about(key).eq(newer.about(key)))
            .collect();
        for (old, new) in self.zones.iter().zip(&newer.zones) {
            let old = &old.policy_effects;
            let new = &new.policy_effects;
            changed.extend(
                old.keys()
                    .chain(new.keys())
                    .filter(|key| old.get(*key) != new.get(*key)),
            );
        }
        changed
    }

    /// Returns whether zones, shared problems and the proxies for which `counts` holds are the same
    /// in `newer`, except that they may have reached later revisions.
    pub(crate) fn only_advances_to(
        &self,
        newer: &Self,
        counts: impl Fn(&&ReportedProxy) -> bool,
    ) -> bool {
        let same_zone = |(old, new): (&ReportedZone, &ReportedZone)| {
            let same_proxy = |(before, after): (&ReportedProxy, &ReportedProxy)| {
                (&before.id, &before.tags, &before.gateway) == (&after.id, &after.tags, &after.gateway)
                    && (before.state == ProxyState::Disconnected) == (after.state == ProxyState::Disconnected)
                    && self.health(before) == newer.health(after)
                    // A report can omit the revisions that did not concern a proxy.
                    && (before.acknowledged <= after.acknowledged || after.state == ProxyState::Pending)
                    && self.of_proxy(&old.name, before).eq(newer.of_proxy(&new.name, after))
            };
            let before = old.proxies.iter().filter(&counts);
            let after = new.proxies.iter().filter(&counts);
            (&old.name, old.connected, old.kind) == (&new.name, new.connected, new.kind)
                && report_error(old) == report_error(new)
                && new.has_revision(old.epoch, old.revision)
                && self.is_reconnecting(old) == newer.is_reconnecting(new)
                && before.clone().count() == after.clone().count()
                && before.zip(after).all(same_proxy)
        };
        (self.epoch, &self.mesh_zones, self.zones.len())
            == (newer.epoch, &newer.mesh_zones, newer.zones.len())
            && self.shared().eq(newer.shared())
            && self.zones.iter().zip(&newer.zones).all(same_zone)
    }
}

/// Returns why the reports of a connected zone cannot be used, if they cannot.
pub(crate) fn report_error(zone: &ReportedZone) -> Option<ReportedProblem> {
    // The global control plane puts it first.
    let problem = zone
        .problems
        .first()
        .filter(|problem| problem.code == ProblemCode::ZoneUnavailable)?;
    Some(problem.clone().in_zone(&zone.name))
}

fn gateway_indexes(zone: &ReportedZone) -> Vec<usize> {
    let is_gateway =
        |index: &usize| zone.proxies[*index].r#type == ReportedProxyType::BuiltinGateway;
    (0..zone.proxies.len()).filter(is_gateway).collect()
}

/// Returns whether [`ResourceScope::depends_on`] must be asked about a problem.
fn is_shared(problem: &ReportedProblem) -> bool {
    let kinds = [
        Mesh::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
        Secret::DESCRIPTOR.name,
        Dataplane::DESCRIPTOR.name,
    ];
    (problem.category() == ProblemCategory::Configuration
        || problem.code == ProblemCode::ProxyOverloaded)
        && problem.code != ProblemCode::ListenerWithoutRoutes
        && problem
            .resource
            .as_ref()
            .is_some_and(|key| kinds.contains(&key.kind.as_str()))
}
