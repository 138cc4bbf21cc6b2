//! Keeps the state of every resource, and evaluates only those that a change can affect.
//!
//! Gateways and routes are evaluated with each update, because a status lists their errors. A policy
//! can select every sidecar, so policies are evaluated only when they are read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_api_types::gateway_api::{StatusMap, changed_entries};
use torii_api_types::status::{
    ControlPlaneRole, ProblemCategory, ReportedProblem, ReportedProxy, ReportedProxyType,
    ResourceStatus, ServedState, Status, has_status,
};
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::ObjectStatus;
use torii_resource::{Interner, ResourceKey};

use crate::evaluate::Evaluation;
use crate::scope::api_gateway;
use crate::{Evidence, ResourceScope, conditions};

/// How long a resource may be pending, in seconds. Proxies have shorter limits of their own.
const PENDING_LIMIT_SECONDS: u64 = 90;

/// The state of each resource. A clone takes constant time, and comparing it with a later version
/// takes time in proportion to the changes.
pub type ResourceStatuses = OrdMap<Arc<ResourceKey>, Arc<ResourceStatus>>;
type Keys = BTreeSet<Arc<ResourceKey>>;

/// See the module documentation.
#[derive(Debug, Default)]
pub struct StatusTracker {
    evidence: Arc<Evidence>,
    scopes: BTreeMap<Arc<ResourceKey>, Box<ResourceScope>>,
    /// The resources that problems name by another key.
    renamed: BTreeMap<Arc<ResourceKey>, Keys>,
    gateways: Keys,
    /// Everything but gateways and routes.
    policies: Keys,
    outdated: Keys,
    outdated_policies: Keys,
    /// The resources whose state can change with the next acknowledgment.
    waiting: Keys,
    /// In milliseconds since the Unix epoch.
    pending_since: BTreeMap<Arc<ResourceKey>, u64>,
    derived: BTreeMap<Arc<ResourceKey>, Vec<ReportedProblem>>,
    statuses: ResourceStatuses,
    objects: StatusMap,
    namespaces: Interner<str>,
    shared_objects: Interner<ObjectStatus>,
    #[cfg(test)]
    pub(crate) evaluations: usize,
}

impl StatusTracker {
    /// Adds a resource or replaces its earlier version. Call [`Self::update`] afterward.
    pub fn insert(&mut self, mut scope: ResourceScope) {
        self.remove(&scope.key);
        if let Some(id) = &mut scope.object {
            id.name.namespace = self.namespaces.intern(Arc::clone(&id.name.namespace));
        }
        let key = Arc::clone(&scope.key);
        if scope.reported_key != scope.key {
            self.renamed
                .entry(scope.reported_key.clone())
                .or_default()
                .insert(Arc::clone(&key));
        }
        if scope.is_gateway() {
            self.gateways.insert(Arc::clone(&key));
        } else if !scope.needs_gateway() && scope.object.is_none() {
            self.policies.insert(Arc::clone(&key));
        }
        self.outdated.insert(Arc::clone(&key));
        self.scopes.insert(key, Box::new(scope));
    }

    /// Forgets a deleted resource.
    pub fn remove(&mut self, key: &ResourceKey) {
        let Some(scope) = self.scopes.remove(key) else {
            return;
        };
        if let Some(keys) = self.renamed.get_mut(&scope.reported_key) {
            keys.remove(key);
            if keys.is_empty() {
                self.renamed.remove(&scope.reported_key);
            }
        }
        for keys in [
            &mut self.gateways,
            &mut self.policies,
            &mut self.outdated_policies,
        ] {
            keys.remove(key);
        }
        self.pending_since.remove(key);
        self.derived.remove(key);
        self.statuses.remove(key);
        if let Some(id) = &scope.object {
            self.objects.remove(id);
        }
    }

    /// Replaces the evidence.
    pub fn update(&mut self, mut new: Evidence) {
        new.failing_gateways = self.failing_gateways(&new);
        let new = Arc::new(new);
        let old = std::mem::replace(&mut self.evidence, Arc::clone(&new));
        let mut outdated = std::mem::take(&mut self.outdated);
        outdated.append(&mut self.waiting);
        let is_gateway = |proxy: &&ReportedProxy| proxy.r#type == ReportedProxyType::BuiltinGateway;
        if !old.only_advances_to(&new, is_gateway) {
            outdated.extend(self.scopes.keys().cloned());
        } else if !old.only_advances_to(&new, |proxy| !is_gateway(proxy)) {
            outdated.extend(self.policies.iter().cloned());
        }
        if old.failing_gateways != new.failing_gateways {
            outdated.extend(self.gateways.iter().cloned());
        }
        for key in old.changed_resources(&new) {
            outdated.extend(self.named(key).cloned());
        }
        for (id, status) in changed_entries(&old.objects, &new.objects) {
            match status {
                Some(_) if has_status(&id.kind) => {}
                Some(status) => drop(self.objects.insert(id.clone(), Arc::clone(status))),
                None => drop(self.objects.remove(id)),
            }
            outdated.extend(self.named(&id.key()).cloned());
        }
        // Without a reader in between, nothing says that a resource was pending all the time.
        if !new.is_within(old.now, PENDING_LIMIT_SECONDS * 1000) {
            self.pending_since
                .retain(|key, _| self.derived.contains_key(key));
        }
        for key in outdated {
            if self.policies.contains(&key) && !self.pending_since.contains_key(&key) {
                self.outdated_policies.insert(key);
            } else {
                self.evaluate(&key);
            }
        }
    }

    /// Returns the revision that last changed the resource of a problem, if it was written on this
    /// control plane. Only there can that revision be undone.
    pub fn last_change(&self, problem: &ReportedProblem, role: ControlPlaneRole) -> Option<u64> {
        self.named(problem.resource.as_ref()?)
            .filter_map(|key| self.scopes.get(key))
            .find(|scope| scope.owns(problem) && scope.is_local == (role == ControlPlaneRole::Zone))
            .map(|scope| scope.revision)
    }

    /// Returns the evidence of the last update.
    pub fn evidence(&self) -> &Arc<Evidence> {
        &self.evidence
    }

    /// Returns the states. Only those of the resources for which `is_needed` holds are current.
    pub fn statuses(&mut self, is_needed: impl Fn(&ResourceKey) -> bool) -> ResourceStatuses {
        let needed: Vec<_> = self
            .outdated_policies
            .extract_if(.., |key| is_needed(key))
            .collect();
        for key in needed {
            self.evaluate(&key);
        }
        self.statuses.clone()
    }

    /// Returns the conditions of the Gateway API objects, as clients see them.
    pub fn objects(&self) -> &StatusMap {
        &self.objects
    }

    /// Returns the errors that follow from the evaluation, such as a route that no gateway serves.
    pub fn derived_problems(&self) -> impl Iterator<Item = &ReportedProblem> {
        self.derived.values().flatten()
    }

    /// Adds [`Self::derived_problems`] and the state of each gateway to the status from which the
    /// evidence came.
    pub fn complete(&self, status: &mut Status) {
        status.add_problems(self.derived_problems().cloned());
        let clocks = crate::clocks::node_problems(status);
        status.add_problems(clocks);
        status.hostnames = crate::hostname_table(&status.zones, status.role);
        if status.role == ControlPlaneRole::Global {
            let unhealthy = crate::hostnames::without_healthy_zone(&status.hostnames);
            status.add_problems(unhealthy);
            crate::hostnames::mention_drains(status);
        }
        for zone in &mut status.zones {
            let mut states = BTreeMap::new();
            for proxy in &mut zone.proxies {
                let Some(name) = proxy.gateway.as_ref().map(|gateway| gateway.name.clone()) else {
                    continue;
                };
                let id = (proxy.mesh().to_owned(), name, api_gateway(proxy).is_some());
                let state = *states
                    .entry(id)
                    .or_insert_with(|| self.gateway_state(&zone.name, proxy));
                if let Some(gateway) = &mut proxy.gateway {
                    gateway.state = state.unwrap_or_default();
                }
            }
        }
    }

    /// Returns the state of the gateway that `proxy` serves, in its zone.
    fn gateway_state(&self, zone: &str, proxy: &ReportedProxy) -> Option<ServedState> {
        let in_zone = |status: &ResourceStatus| {
            Some(status.zones.iter().find(|entry| entry.zone == zone)?.state)
        };
        let api_name = api_gateway(proxy).and_then(|name| NamespacedName::parse(name));
        let key = match &api_name {
            Some(name) => ResourceKey::new("Gateway", "", &name.resource_name()),
            None => ResourceKey::new("MeshGateway", proxy.mesh(), &proxy.gateway.as_ref()?.name),
        };
        let stored = self
            .named(&key)
            .filter_map(|key| in_zone(self.statuses.get(key)?))
            .max();
        stored.or_else(|| {
            let scope = ResourceScope::of_local_gateway(zone, &api_name?);
            in_zone(&Evaluation::new(&self.evidence, &scope, None).into_status())
        })
    }

    /// Returns the resources that a problem may mean by `key`.
    fn named<'a>(
        &'a self,
        key: &ResourceKey,
    ) -> impl Iterator<Item = &'a Arc<ResourceKey>> + use<'a> {
        let same = self.scopes.get_key_value(key).map(|(key, _)| key);
        same.into_iter()
            .chain(self.renamed.get(key).into_iter().flatten())
    }

    /// Returns [`Evidence::failing_gateways`].
    fn failing_gateways(&self, evidence: &Evidence) -> BTreeSet<(String, String)> {
        let mut failing = BTreeSet::new();
        for problem in evidence
            .problems
            .iter()
            .filter(|problem| problem.is_error())
        {
            let is_backend = matches!(
                problem.category(),
                ProblemCategory::Endpoints | ProblemCategory::Traffic
            );
            let route = problem.resource.as_ref();
            let Some(route) =
                route.filter(|key| is_backend && key.kind.as_str().ends_with("Route"))
            else {
                continue;
            };
            if !problem.proxy.is_empty() {
                failing.insert((problem.zone.clone(), problem.proxy.clone()));
                if problem.other_proxies == 0 {
                    continue;
                }
            }
            let scopes = self.named(route).filter_map(|key| self.scopes.get(key));
            for scope in scopes.filter(|scope| scope.is_route() && scope.owns(problem)) {
                for (zone, proxies) in evidence.selected(&evidence.resolve_accepted(scope)) {
                    if zone.name == problem.zone {
                        failing.extend(
                            proxies
                                .iter()
                                .map(|proxy| (zone.name.clone(), proxy.id.clone())),
                        );
                    }
                }
            }
        }
        failing
    }

    fn evaluate(&mut self, key: &Arc<ResourceKey>) {
        let evidence = &*self.evidence;
        let Some(scope) = self.scopes.get(key).map(|scope| evidence.resolve(scope)) else {
            return;
        };
        #[cfg(test)]
        {
            self.evaluations += 1;
        }
        let mut evaluation = Evaluation::new(evidence, &scope, None);
        if evaluation.is_waiting() {
            self.waiting.insert(Arc::clone(key));
        }
        if evaluation.state() == ServedState::Pending {
            let since = *self
                .pending_since
                .entry(Arc::clone(key))
                .or_insert(evidence.now);
            if !evidence.is_within(since, PENDING_LIMIT_SECONDS * 1000) {
                evaluation.expire(PENDING_LIMIT_SECONDS);
            }
        } else {
            self.pending_since.remove(key);
        }
        match std::mem::take(&mut evaluation.derived) {
            derived if derived.is_empty() => self.derived.remove(key),
            derived => self.derived.insert(Arc::clone(key), derived),
        };
        let status = evaluation.into_status();
        if let (Some(id), Some(object)) = (&scope.object, evidence.object(&scope)) {
            let object = conditions::publish(evidence, &scope, &status, object.clone());
            if self.objects.get(id).is_none_or(|old| **old != object) {
                let object = self.shared_objects.intern(object);
                self.objects.insert(id.clone(), object);
            }
        }
        if self.statuses.get(key).is_none_or(|old| **old != status) {
            self.statuses.insert(Arc::clone(key), Arc::new(status));
        }
    }
}
