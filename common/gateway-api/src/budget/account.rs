//! Adds up what one namespace costs one Gateway, and decides which of its objects are accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use torii_resource::gateway_api::budget::{BudgetResource, GatewayCost};
use torii_resource::gateway_api::{NamespacedName, SourceMeta};
use torii_resource::wildcard::covering;
use torii_resource::{Resource, ResourceKey, Revision};

use super::LISTENER_SET;
use super::cost::{BACKEND, HOST};

/// What a namespace may use above its budget to keep protected requests closed.
const RESERVE: GatewayCost = GatewayCost {
    config_bytes: 16 << 20,
    regex_bytes: 16 << 20,
    listeners: 0,
    certificates: 0,
};

/// An object, ordered from the oldest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Age {
    created: i64,
    /// Orders the objects of one second.
    revision: Revision,
    pub(super) key: ResourceKey,
}

impl Age {
    pub(super) fn new(resource: &Resource, meta: &SourceMeta) -> Self {
        Self {
            created: meta.created,
            revision: resource.created.revision,
            key: resource.key.clone(),
        }
    }

    /// Returns the same object, ordered after `other`.
    pub(super) fn after(&self, other: &Self) -> Self {
        Self {
            created: self.created.max(other.created.saturating_add(1)),
            ..self.clone()
        }
    }
}

/// A hostname on one listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Host {
    /// The listener's port and hostname.
    pub(super) listener: (u32, Arc<str>),
    pub(super) name: Arc<str>,
}

/// What a route or ListenerSet, or one of its policies, adds to the listeners of one parent.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Charge {
    /// The object that is rejected if the charge does not fit: the newer of a policy and its target.
    pub(super) payer: Age,
    /// The Gateway or ListenerSet that has the listeners.
    pub(super) parent: ResourceKey,
    pub(super) hosts: Arc<[Host]>,
    pub(super) per_host: GatewayCost,
    pub(super) fixed: GatewayCost,
    /// Each counts once, however many charges have it.
    pub(super) backends: Vec<String>,
    /// The policy, and the cost of the values that all its charges on one host share.
    pub(super) policy: Option<(ResourceKey, GatewayCost)>,
    /// Set if no other route may get the requests: the cost of closing them on one host.
    pub(super) closed: Option<GatewayCost>,
}

impl Charge {
    pub(super) fn new(payer: Age, parent: ResourceKey, hosts: Arc<[Host]>) -> Self {
        Self {
            payer,
            parent,
            hosts,
            per_host: GatewayCost::default(),
            fixed: GatewayCost::default(),
            backends: Vec::new(),
            policy: None,
            closed: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Add,
    Remove,
}

impl Step {
    fn apply(self, sum: &mut GatewayCost, cost: GatewayCost) {
        *sum = match self {
            Self::Add => sum.plus(cost),
            Self::Remove => sum.minus(cost),
        };
    }

    /// Counts a user of `key`. Returns whether it is the first that is added, or the last that is removed.
    fn count<K: Ord + Clone>(self, users: &mut OrdMap<K, usize>, key: K) -> bool {
        let before = users.get(&key).copied().unwrap_or_default();
        let after = match self {
            Self::Add => before + 1,
            Self::Remove => before - 1,
        };
        if after == 0 {
            users.remove(&key);
        } else {
            users.insert(key, after);
        }
        before == 0 || after == 0
    }
}

/// The sum of some charges. Envoy has the routes of a wildcard in each virtual host that it covers.
#[derive(Clone, Debug, Default)]
struct Usage {
    total: GatewayCost,
    /// The number of charges that name each host.
    hosts: OrdMap<Host, usize>,
    /// The number of `hosts` that a hostname covers, including itself.
    covered: OrdMap<Host, usize>,
    /// The cost of one copy of the charges that name a host.
    costs: OrdMap<Host, GatewayCost>,
    policies: OrdMap<(Host, ResourceKey, GatewayCost), usize>,
    backends: OrdMap<String, usize>,
}

impl Usage {
    fn count(&mut self, charge: &Charge, step: Step) {
        step.apply(&mut self.total, charge.fixed);
        for backend in &charge.backends {
            if step.count(&mut self.backends, backend.clone()) {
                step.apply(&mut self.total, BACKEND);
            }
        }
        for host in charge.hosts.iter() {
            if step.count(&mut self.hosts, host.clone()) {
                self.count_host(host, step);
            }
            let mut cost = charge.per_host;
            if let Some((policy, values)) = &charge.policy
                && step.count(&mut self.policies, (host.clone(), policy.clone(), *values))
            {
                cost = cost.plus(*values);
            }
            let copies = self.covered.get(host).copied().unwrap_or_default();
            step.apply(&mut self.total, cost.times(copies));
            if self.hosts.contains_key(host) {
                step.apply(self.costs.entry(host.clone()).or_default(), cost);
            } else {
                self.costs.remove(host);
            }
        }
    }

    /// Counts a virtual host, with its copy of each route that covers it.
    fn count_host(&mut self, host: &Host, step: Step) {
        step.apply(&mut self.total, HOST);
        for name in covering(&host.name) {
            let wider = Host {
                listener: host.listener.clone(),
                name: name.into(),
            };
            let cost = self.costs.get(&wider).copied().unwrap_or_default();
            step.apply(&mut self.total, cost);
            step.count(&mut self.covered, wider);
        }
    }

    /// Adds all charges, or none if they do not fit.
    fn try_add<'a>(
        &mut self,
        charges: impl IntoIterator<Item = &'a Charge>,
        limit: GatewayCost,
    ) -> Result<(), Excess> {
        let mut usage = self.clone();
        for charge in charges {
            usage.count(charge, Step::Add);
        }
        if let Some(resource) = usage.total.first_above(limit) {
            return Err(Excess {
                resource,
                cost: usage.total.minus(self.total).get(resource),
                limit: limit.get(resource),
            });
        }
        *self = usage;
        Ok(())
    }
}

/// What an object needs of a resource that has too little left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Excess {
    pub(super) resource: BudgetResource,
    pub(super) cost: u64,
    pub(super) limit: u64,
}

/// Why an object is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    /// `None` if the route fits, but could get protected requests that there is no room to close.
    pub(super) excess: Option<Excess>,
    pub(super) is_closed: bool,
}

/// The objects of one namespace on one Gateway.
///
/// While all fit, a change takes time in proportion to its own size. Otherwise it adds up the namespace again.
#[derive(Clone, Debug, Default)]
pub(super) struct Account {
    pub(super) gateway: NamespacedName,
    pub(super) limit: GatewayCost,
    /// By route or ListenerSet.
    charges: OrdMap<ResourceKey, Arc<[Charge]>>,
    /// Of the accepted objects.
    usage: Usage,
    pub(super) rejections: OrdMap<ResourceKey, Rejection>,
}

impl Account {
    pub(super) const fn used(&self) -> GatewayCost {
        self.usage.total
    }

    pub(super) fn is_empty(&self) -> bool {
        self.charges.is_empty()
    }

    /// Sets the limit, and replaces the charges of some routes and ListenerSets.
    pub(super) fn update(
        &mut self,
        limit: GatewayCost,
        changes: BTreeMap<ResourceKey, Vec<Charge>>,
    ) {
        let mut is_changed = std::mem::replace(&mut self.limit, limit) != limit;
        let mut all_fit = self.rejections.is_empty() && self.used().first_above(limit).is_none();
        for (target, new) in changes {
            let old = self.charges.remove(&target).unwrap_or_default();
            if old[..] != new[..] {
                is_changed = true;
                if all_fit {
                    for charge in old.iter() {
                        self.usage.count(charge, Step::Remove);
                    }
                    all_fit = self.usage.try_add(&new, limit).is_ok();
                }
            }
            if !new.is_empty() {
                self.charges.insert(target, new.into());
            }
        }
        if is_changed && !all_fit {
            self.accept_oldest();
            self.close_protected();
        }
    }

    /// Accepts each object, from the oldest, that fits beside those before it.
    fn accept_oldest(&mut self) {
        let mut by_payer: BTreeMap<&Age, Vec<(&ResourceKey, &Charge)>> = BTreeMap::new();
        for (target, charges) in &self.charges {
            for charge in charges.iter() {
                by_payer
                    .entry(&charge.payer)
                    .or_default()
                    .push((target, charge));
            }
        }
        self.usage = Usage::default();
        self.rejections = OrdMap::new();
        for (payer, charges) in by_payer {
            let mut served = Vec::new();
            for (target, charge) in charges {
                let policy = charge.policy.as_ref().map(|(key, _)| key);
                let mut needed = [target, &charge.parent].into_iter().chain(policy);
                if !needed.any(|key| self.rejections.contains_key(key)) {
                    served.push(charge);
                }
            }
            if let Err(excess) = self.usage.try_add(served, self.limit) {
                let rejection = Rejection {
                    excess: Some(excess),
                    is_closed: false,
                };
                self.rejections.insert(payer.key.clone(), rejection);
            }
        }
    }

    /// Closes the requests of the rejected objects that are protected. If even that does not fit, it
    /// closes the accepted routes, because they could get those requests.
    fn close_protected(&mut self) {
        let mut protected_parents = BTreeSet::new();
        for charge in self.charges.values().flat_map(|charges| charges.iter()) {
            if charge.closed.is_some() {
                protected_parents.insert(&charge.parent);
            }
        }
        let mut usage = self.usage.clone();
        let mut has_room = true;
        for (target, charges) in &self.charges {
            let Some(rejection) = self.rejections.get(target).copied() else {
                continue;
            };
            let is_protected = protected_parents.contains(target)
                || charges.iter().any(|charge| charge.closed.is_some());
            if !is_protected {
                continue;
            }
            let mut closed = Vec::new();
            for charge in charges
                .iter()
                .filter(|charge| charge.policy.is_none() || charge.closed.is_some())
            {
                closed.push(Charge {
                    per_host: charge.closed.unwrap_or_default(),
                    policy: charge.policy.clone(),
                    ..Charge::new(
                        charge.payer.clone(),
                        charge.parent.clone(),
                        Arc::clone(&charge.hosts),
                    )
                });
            }
            let is_closed = usage.try_add(&closed, self.limit.plus(RESERVE)).is_ok();
            has_room &= is_closed;
            self.rejections.insert(
                target.clone(),
                Rejection {
                    is_closed,
                    ..rejection
                },
            );
        }
        if has_room {
            return;
        }
        for target in self.charges.keys() {
            if target.kind.as_str() != LISTENER_SET && !self.rejections.contains_key(target) {
                self.rejections.insert(
                    target.clone(),
                    Rejection {
                        excess: None,
                        is_closed: true,
                    },
                );
            }
        }
    }
}
