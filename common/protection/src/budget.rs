//! Decides which routes, ListenerSets and edge policies exceed the budget of their namespace on a Gateway.
//!
//! Admission refuses the write of such an object, and a zone does not accept one that is stored. Both ask
//! a `BudgetIndex`, whose answer depends only on the current resources. The
//! Gateway's own namespace has no budget, because it could raise it.

mod account;
mod charges;
mod cost;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_resource::gateway_api::budget::{BudgetUsage, GatewayCost};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Mode, Resource, ResourceKey, edge};

use crate::index::{NAMESPACE_KIND, ProtectionIndex};
use account::{Account, Charge, Rejection};
use charges::{ObjectCharges, may_have_foreign_gateway};
use cost::PolicyCost;

pub use cost::is_too_large_to_close;

const ACME_CERTIFICATE: &str = "ACMECertificate";
const GATEWAY: &str = "Gateway";
const LISTENER_SET: &str = "ListenerSet";
const LISTENER_KINDS: [&str; 3] = [GATEWAY, LISTENER_SET, NAMESPACE_KIND];
const ROUTE_KINDS: [&str; 5] = ["GRPCRoute", "HTTPRoute", "TCPRoute", "TLSRoute", "UDPRoute"];
const DATA_KINDS: [&str; 5] = [
    "CABundle",
    "ConfigMapData",
    "IssuerMetadata",
    "OpaqueSecret",
    "TLSSecret",
];
/// Sizes are rounded up to this, so that a cost does not reveal the length of a secret.
const DATA_UNIT_BYTES: usize = 1_024;

/// The key of a Gateway, and a namespace.
type AccountId = (ResourceKey, Arc<str>);
/// The new charges of some objects. An empty list removes the object from the account.
type AccountChanges = BTreeMap<AccountId, BTreeMap<ResourceKey, Vec<Charge>>>;
/// Several keys for each key. No stored value is `None`, which only starts a range.
pub(crate) type KeyPairs = OrdSet<(ResourceKey, Option<ResourceKey>)>;

/// Why a Gateway does not accept an object. Displayed with the cost, the limit and the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverBudget {
    gateway: NamespacedName,
    namespace: Arc<str>,
    rejection: Rejection,
}

impl OverBudget {
    /// Returns whether the requests of the route or ListenerSet must fail instead of reaching another.
    pub const fn is_closed(&self) -> bool {
        self.rejection.is_closed
    }
}

impl fmt::Display for OverBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            gateway,
            namespace,
            rejection,
        } = self;
        let Some(excess) = rejection.excess else {
            return write!(
                f,
                "namespace {namespace} has more protected requests over its budget on Gateway {gateway} than can be closed one by one: delete the objects whose status has a cost"
            );
        };
        let resource = excess.resource;
        write!(
            f,
            "its cost of {} takes namespace {namespace} over its {} budget of {} on Gateway {gateway}: make it or other objects of the namespace smaller, or ask the owner of the Gateway to raise its annotation {}",
            resource.format(excess.cost),
            resource.name(),
            resource.format(excess.limit),
            resource.label(),
        )
    }
}

/// What an [update](BudgetIndex::update) changed.
#[derive(Debug, Default)]
pub struct BudgetChanges {
    /// The objects whose rejection began, changed or ended, each after the key of the Gateway.
    pub objects: BTreeSet<(ResourceKey, ResourceKey)>,
    /// The Gateways whose [usage](BudgetIndex::usage) changed.
    pub gateways: BTreeSet<ResourceKey>,
}

/// A ListenerSet, or a route that may be on the Gateway of another namespace.
#[derive(Debug)]
struct ChargedObject {
    resource: Arc<Resource>,
    inputs: Vec<ResourceKey>,
    accounts: Vec<AccountId>,
}

/// What each namespace costs each Gateway of one control plane. Clones share their memory.
#[derive(Clone, Debug)]
pub struct BudgetIndex {
    /// Has only the [`LISTENER_KINDS`].
    listeners: ProtectionIndex,
    data_bytes: OrdMap<ResourceKey, usize>,
    policies: OrdMap<ResourceKey, Arc<PolicyCost>>,
    policies_by_target: KeyPairs,
    objects: OrdMap<ResourceKey, Arc<ChargedObject>>,
    objects_by_input: KeyPairs,
    accounts: OrdMap<AccountId, Account>,
    /// The accounts that have rejections.
    exceeded: OrdSet<AccountId>,
}

/// Creates the index of a zone.
impl Default for BudgetIndex {
    fn default() -> Self {
        Self::new(&Mode::Zone(String::new()))
    }
}

/// Returns the key that a zone's own object and its copy of a global one have in common.
pub(crate) fn written_key(key: &ResourceKey) -> ResourceKey {
    let kind = key.kind.as_str();
    ResourceKey::new(kind, "", api::original_name(kind, &key.name))
}

pub(crate) fn paired_with(pairs: &KeyPairs, key: &ResourceKey) -> Vec<ResourceKey> {
    let first: (ResourceKey, Option<ResourceKey>) = (key.clone(), None);
    let found = pairs.range(first..).take_while(|pair| pair.0 == *key);
    found.filter_map(|pair| pair.1.clone()).collect()
}

impl BudgetIndex {
    /// Creates an empty index for a control plane.
    pub fn new(mode: &Mode) -> Self {
        Self {
            listeners: ProtectionIndex::new(mode),
            data_bytes: OrdMap::new(),
            policies: OrdMap::new(),
            policies_by_target: OrdSet::new(),
            objects: OrdMap::new(),
            objects_by_input: OrdSet::new(),
            accounts: OrdMap::new(),
            exceeded: OrdSet::new(),
        }
    }

    /// Returns the kinds that it reads.
    pub fn kinds() -> impl Iterator<Item = &'static str> {
        let policies = api::EDGE_KINDS.into_iter().filter_map(edge::policy_kind);
        policies
            .chain(LISTENER_KINDS)
            .chain(ROUTE_KINDS)
            .chain(DATA_KINDS)
            .chain([ACME_CERTIFICATE])
    }

    /// Returns whether a resource can count toward a budget of its namespace.
    pub fn may_charge(resource: &Resource) -> bool {
        let kind = resource.key.kind.as_str();
        if ROUTE_KINDS.contains(&kind) {
            return may_have_foreign_gateway(resource);
        }
        kind == LISTENER_SET || DATA_KINDS.contains(&kind) || edge::policy_kind(kind).is_some()
    }

    /// Adds, replaces or removes resources, and ignores those of other [kinds](Self::kinds). No key may
    /// occur twice.
    pub fn update(&mut self, changes: &[(ResourceKey, Option<Arc<Resource>>)]) -> BudgetChanges {
        let mut parents = Vec::new();
        let mut inputs = BTreeSet::new();
        let mut objects = BTreeMap::new();
        let is_zone = self.listeners.is_zone();
        for (key, version) in changes {
            // Each zone answers for its own resources.
            let resource = version
                .as_ref()
                .filter(|resource| is_zone || resource.label(label::ORIGIN) != Some(ORIGIN_ZONE));
            let kind = key.kind.as_str();
            if kind == LISTENER_SET || ROUTE_KINDS.contains(&kind) {
                let charged = resource.filter(|resource| Self::may_charge(resource));
                if charged.is_some() || self.objects.contains_key(key) {
                    objects.insert(key.clone(), charged.cloned());
                }
            }
            if LISTENER_KINDS.contains(&kind) {
                parents.push((key.clone(), resource.cloned()));
                inputs.insert(key.clone());
            } else if DATA_KINDS.contains(&kind) {
                let before = self.data_bytes(key);
                match resource {
                    Some(data) => self.data_bytes.insert(key.clone(), data.spec.len()),
                    None => self.data_bytes.remove(key),
                };
                if self.data_bytes(key) != before {
                    inputs.insert(key.clone());
                }
            } else if kind == ACME_CERTIFICATE || edge::policy_kind(kind).is_some() {
                inputs.extend(self.put_policy(key, resource));
            }
        }
        self.listeners.update(&parents);
        for key in self.with_dependents(inputs) {
            if let Some(object) = self.objects.get(&key) {
                objects
                    .entry(key)
                    .or_insert_with(|| Some(Arc::clone(&object.resource)));
            }
        }
        let mut accounts = AccountChanges::new();
        for (key, resource) in objects {
            self.put_object(key, resource, &mut accounts);
        }
        self.update_accounts(accounts)
    }

    /// Returns the key and the targets of both versions, unless those cost the same.
    fn put_policy(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Arc<Resource>>,
    ) -> Vec<ResourceKey> {
        let new =
            resource.map(|policy| Arc::new(PolicyCost::new(policy, &self.listeners.meta(policy))));
        if self.policies.get(key) == new.as_ref() {
            return Vec::new();
        }
        let mut changed = vec![key.clone()];
        if let Some(old) = self.policies.remove(key) {
            for (target, _) in &old.targets {
                self.policies_by_target
                    .remove(&(target.clone(), Some(key.clone())));
                changed.push(target.clone());
            }
        }
        if let Some(new) = new {
            for (target, _) in &new.targets {
                self.policies_by_target
                    .insert((target.clone(), Some(key.clone())));
                changed.push(target.clone());
            }
            self.policies.insert(key.clone(), new);
        }
        changed
    }

    /// Adds the objects that depend on `keys`, directly or through their ListenerSet.
    fn with_dependents(&self, mut keys: BTreeSet<ResourceKey>) -> BTreeSet<ResourceKey> {
        let mut pending: Vec<_> = keys.iter().map(written_key).collect();
        while let Some(input) = pending.pop() {
            for key in paired_with(&self.objects_by_input, &input) {
                if key.kind.as_str() == LISTENER_SET && !keys.contains(&key) {
                    pending.push(written_key(&key));
                }
                keys.insert(key);
            }
        }
        keys
    }

    fn put_object(
        &mut self,
        key: ResourceKey,
        resource: Option<Arc<Resource>>,
        changes: &mut AccountChanges,
    ) {
        if let Some(old) = self.objects.remove(&key) {
            for input in &old.inputs {
                self.objects_by_input
                    .remove(&(input.clone(), Some(key.clone())));
            }
            for id in &old.accounts {
                changes
                    .entry(id.clone())
                    .or_default()
                    .insert(key.clone(), Vec::new());
            }
        }
        let Some(resource) = resource else {
            return;
        };
        let ObjectCharges {
            meta,
            inputs,
            by_gateway,
            ..
        } = ObjectCharges::new(&resource, self);
        let mut accounts = Vec::with_capacity(by_gateway.len());
        for (gateway, charges) in by_gateway {
            let id = (gateway, Arc::clone(&meta.name.namespace));
            changes
                .entry(id.clone())
                .or_default()
                .insert(key.clone(), charges);
            accounts.push(id);
        }
        for input in &inputs {
            self.objects_by_input
                .insert((input.clone(), Some(key.clone())));
        }
        let object = ChargedObject {
            resource,
            inputs: inputs.into_iter().collect(),
            accounts,
        };
        self.objects.insert(key, Arc::new(object));
    }

    fn update_accounts(&mut self, accounts: AccountChanges) -> BudgetChanges {
        let mut changes = BudgetChanges::default();
        for (id, charges) in accounts {
            let old = self.accounts.remove(&id).unwrap_or_default();
            let mut new = old.clone();
            new.update(self.limit(&id.0), charges);
            for key in old.rejections.keys().chain(new.rejections.keys()) {
                if old.rejections.get(key) != new.rejections.get(key) {
                    changes.objects.insert((id.0.clone(), key.clone()));
                }
            }
            if old.used() != new.used() || old.is_empty() != new.is_empty() {
                changes.gateways.insert(id.0.clone());
            }
            if new.rejections.is_empty() {
                self.exceeded.remove(&id);
            } else {
                self.exceeded.insert(id.clone());
            }
            if !new.is_empty() {
                self.accounts.insert(id, new);
            }
        }
        changes
    }

    fn limit(&self, gateway: &ResourceKey) -> GatewayCost {
        match self.listeners.parents.get(gateway) {
            Some(parent) => GatewayCost::limit(&parent.resource.labels),
            None => GatewayCost::default(),
        }
    }

    fn parent_name(&self, key: &ResourceKey) -> Option<NamespacedName> {
        Some(SourceMeta::of(&self.listeners.parents.get(key)?.resource).name)
    }

    fn policies_of(&self, target: &ResourceKey) -> Vec<&PolicyCost> {
        let keys = paired_with(&self.policies_by_target, target);
        keys.iter()
            .filter_map(|key| self.policies.get(key))
            .map(Arc::as_ref)
            .collect()
    }

    fn data_bytes(&self, key: &ResourceKey) -> usize {
        let bytes = self.data_bytes.get(key).copied().unwrap_or(1);
        bytes.next_multiple_of(DATA_UNIT_BYTES)
    }

    fn rejection_in(&self, id: &AccountId, key: &ResourceKey) -> Option<OverBudget> {
        Some(OverBudget {
            rejection: *self.accounts.get(id)?.rejections.get(key)?,
            gateway: self.parent_name(&id.0)?,
            namespace: Arc::clone(&id.1),
        })
    }

    /// Returns why a Gateway does not accept a route or ListenerSet.
    pub fn rejection(&self, gateway: &NamespacedName, object: &ResourceKey) -> Option<OverBudget> {
        let accounts = self.objects.get(object)?.accounts.iter();
        accounts
            .filter_map(|id| self.rejection_in(id, object))
            .find(|found| found.gateway == *gateway)
    }

    /// Returns why some Gateway does not accept an edge policy, or the ACMECertificate of a route.
    pub fn policy_rejection(&self, policy: &ResourceKey) -> Option<OverBudget> {
        self.exceeded
            .iter()
            .find_map(|id| self.rejection_in(id, policy))
    }

    /// Returns what other namespaces use of a Gateway, or `None` if none has an object there.
    pub fn usage(&self, gateway: &ResourceKey) -> Option<BudgetUsage> {
        let first: AccountId = (gateway.clone(), Arc::default());
        let accounts = self
            .accounts
            .range(first..)
            .take_while(|(id, _)| id.0 == *gateway);
        let used: BTreeMap<_, _> = accounts
            .map(|(id, account)| (id.1.to_string(), account.used()))
            .collect();
        (!used.is_empty()).then(|| BudgetUsage {
            limit: self.limit(gateway),
            used,
        })
    }

    /// Returns an object that a write would put over a budget, or further over it.
    ///
    /// Only the namespaces in which the write stores something count, so that no tenant can block a change of
    /// the Gateway. A write that makes room for a rejected object may displace newer ones.
    pub fn check_write(
        &self,
        changes: &[(ResourceKey, Option<Arc<Resource>>)],
    ) -> Option<(ResourceKey, OverBudget)> {
        let mut after = self.clone();
        after.update(changes);
        let stored = changes
            .iter()
            .filter_map(|(_, resource)| resource.as_deref());
        let keys: BTreeSet<&ResourceKey> = stored.clone().map(|resource| &resource.key).collect();
        let namespaces: BTreeSet<Arc<str>> = stored
            .map(|resource| SourceMeta::of(resource).name.namespace)
            .collect();
        let empty = Account::default();
        for id in after
            .exceeded
            .iter()
            .filter(|id| namespaces.contains(&id.1))
        {
            let old = &self.accounts.get(id).unwrap_or(&empty).rejections;
            let new = &after.accounts.get(id).unwrap_or(&empty).rejections;
            let makes_room = old.keys().any(|key| !new.contains_key(key));
            for (key, rejection) in new {
                let Some(excess) = rejection.excess else {
                    continue;
                };
                let is_refused = match old.get(key).and_then(|before| before.excess) {
                    Some(before) => keys.contains(key) && excess.cost > before.cost,
                    None => keys.contains(key) || !makes_room,
                };
                if is_refused {
                    return Some((key.clone(), after.rejection_in(id, key)?));
                }
            }
        }
        None
    }
}
