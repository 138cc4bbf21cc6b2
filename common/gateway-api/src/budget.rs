//! Decides which routes, ListenerSets and edge policies exceed the budget of their namespace on a Gateway.
//!
//! Admission refuses the write of such an object, and a zone does not accept one that is stored. Both ask
//! the resolver, whose answer depends only on the current resources. The
//! Gateway's own namespace has no budget, because it could raise it.

mod account;
mod charges;
mod cost;
mod rendered;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_resource::gateway_api::budget::BudgetUsage;
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};
use torii_resource::{JsonKind as _, Resource, ResourceKey, edge};

use crate::model::RouteKind;
use crate::multimap::MultiMap;
use crate::objects::ApiObjects;
use account::{Account, Charge, Rejection};
use charges::ObjectCharges;
use cost::PolicyCost;

pub(crate) use cost::is_too_large_to_close;
pub use rendered::rendered_cost;

pub(crate) const ACME_CERTIFICATE: &str = "ACMECertificate";
const GATEWAY: &str = "Gateway";
const LISTENER_SET: &str = "ListenerSet";
const NAMESPACE_KIND: &str = "KubernetesNamespace";
pub(crate) const LISTENER_KINDS: [&str; 3] = [GATEWAY, LISTENER_SET, NAMESPACE_KIND];
pub(crate) const DATA_KINDS: [&str; 5] = [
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

/// Why a Gateway does not accept an object. Displayed with the cost, the limit and the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverBudget {
    gateway: NamespacedName,
    namespace: Arc<str>,
    rejection: Rejection,
}

impl OverBudget {
    /// Returns whether the requests of the route or ListenerSet must fail instead of reaching another.
    pub(crate) const fn is_closed(&self) -> bool {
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
pub(crate) struct BudgetChanges {
    /// The objects whose rejection began, changed or ended, each after the key of the Gateway.
    pub(crate) objects: BTreeSet<(ResourceKey, ResourceKey)>,
    /// The Gateways whose [usage](BudgetIndex::usage) changed.
    pub(crate) gateways: BTreeSet<ResourceKey>,
}

/// A ListenerSet or route that may be on the Gateway of another namespace.
#[derive(Debug)]
struct ChargedObject {
    resource: Arc<Resource>,
    inputs: Vec<ResourceKey>,
    accounts: Vec<AccountId>,
}

/// What each namespace costs each Gateway of one control plane. Clones share their memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct BudgetIndex {
    data_bytes: OrdMap<ResourceKey, usize>,
    policies: OrdMap<ResourceKey, Arc<PolicyCost>>,
    policies_by_target: MultiMap<ResourceKey, ResourceKey>,
    objects: OrdMap<ResourceKey, Arc<ChargedObject>>,
    objects_by_input: MultiMap<ResourceKey, ResourceKey>,
    accounts: OrdMap<AccountId, Account>,
    /// The accounts that have rejections.
    exceeded: OrdSet<AccountId>,
}

/// Returns the key that a zone's own object and its copy of a global one have in common.
fn written_key(key: &ResourceKey) -> ResourceKey {
    let kind = key.kind.as_str();
    ResourceKey::new(kind, "", api::original_name(kind, &key.name))
}

/// Returns whether a route or ListenerSet names a parent in another namespace. Unless one does, no budget applies.
pub fn names_foreign_parent(resource: &Resource) -> bool {
    let parents = parent_refs(resource);
    let mut namespaces = parents
        .iter()
        .filter_map(|parent| parent.namespace.as_deref());
    namespaces.any(|namespace| *namespace != *SourceMeta::of(resource).name.namespace)
}

fn parent_refs(resource: &Resource) -> Vec<api::ParentRef> {
    if resource.key.kind.as_str() == LISTENER_SET {
        let set = api::ListenerSet::decode(&resource.spec).ok();
        set.map(|set| set.parent_ref).into_iter().collect()
    } else if RouteKind::of(&resource.key).is_some() {
        api::parent_refs(resource)
    } else {
        Vec::new()
    }
}

/// Returns whether a route or ListenerSet can be on the Gateway of another namespace, also by way of a ListenerSet.
fn may_charge(resource: &Resource) -> bool {
    let is_foreign = |namespace: &str| *namespace != *SourceMeta::of(resource).name.namespace;
    parent_refs(resource).iter().any(|parent| {
        parent.kind.as_deref() == Some(LISTENER_SET)
            || parent.namespace.as_deref().is_some_and(is_foreign)
    })
}

impl BudgetIndex {
    /// Adds, replaces or removes resources, of which no key may occur twice. `api_objects` must have them
    /// already. `parents` are the Gateways and ListenerSets whose attachment rules have changed.
    pub(crate) fn update(
        &mut self,
        changes: &[(ResourceKey, Option<Arc<Resource>>)],
        parents: BTreeSet<ResourceKey>,
        api_objects: &ApiObjects,
    ) -> BudgetChanges {
        let mut inputs = parents;
        let mut objects = BTreeMap::new();
        for (key, resource) in changes {
            let resource = resource.as_ref();
            let kind = key.kind.as_str();
            if kind == LISTENER_SET || RouteKind::of(key).is_some() {
                let charged = resource.filter(|resource| may_charge(resource));
                if charged.is_some() || self.objects.contains_key(key) {
                    objects.insert(key.clone(), charged.cloned());
                }
            }
            if LISTENER_KINDS.contains(&kind) {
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
        for key in self.with_dependents(inputs) {
            if let Some(object) = self.objects.get(&key) {
                objects
                    .entry(key)
                    .or_insert_with(|| Some(Arc::clone(&object.resource)));
            }
        }
        let mut accounts = AccountChanges::new();
        for (key, resource) in objects {
            self.put_object(key, resource, api_objects, &mut accounts);
        }
        self.update_accounts(accounts, api_objects)
    }

    /// Returns the key and the targets of both versions, unless those cost the same.
    fn put_policy(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Arc<Resource>>,
    ) -> Vec<ResourceKey> {
        let new = resource.map(|policy| Arc::new(PolicyCost::new(policy, &SourceMeta::of(policy))));
        if self.policies.get(key) == new.as_ref() {
            return Vec::new();
        }
        let mut changed = vec![key.clone()];
        if let Some(old) = self.policies.remove(key) {
            for (target, _) in &old.targets {
                self.policies_by_target.remove(target.clone(), key.clone());
                changed.push(target.clone());
            }
        }
        if let Some(new) = new {
            for (target, _) in &new.targets {
                self.policies_by_target.insert(target.clone(), key.clone());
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
            for key in self.objects_by_input.get(&input).cloned() {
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
        api_objects: &ApiObjects,
        changes: &mut AccountChanges,
    ) {
        if let Some(old) = self.objects.remove(&key) {
            for input in &old.inputs {
                self.objects_by_input.remove(input.clone(), key.clone());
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
        } = ObjectCharges::new(&resource, self, api_objects);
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
            self.objects_by_input.insert(input.clone(), key.clone());
        }
        let object = ChargedObject {
            resource,
            inputs: inputs.into_iter().collect(),
            accounts,
        };
        self.objects.insert(key, Arc::new(object));
    }

    fn update_accounts(&mut self, accounts: AccountChanges, objects: &ApiObjects) -> BudgetChanges {
        let mut changes = BudgetChanges::default();
        for (id, charges) in accounts {
            let old = self.accounts.remove(&id).unwrap_or_default();
            let mut new = old.clone();
            let gateway = objects.gateways.get(&id.0);
            new.gateway = gateway
                .map(|found| found.meta.name.clone())
                .unwrap_or_default();
            new.update(
                gateway.map(|found| found.spec.budget).unwrap_or_default(),
                charges,
            );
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

    fn policies_of(&self, target: &ResourceKey) -> Vec<&PolicyCost> {
        let keys = self.policies_by_target.get(target);
        keys.filter_map(|key| self.policies.get(key))
            .map(Arc::as_ref)
            .collect()
    }

    fn data_bytes(&self, key: &ResourceKey) -> usize {
        let bytes = self.data_bytes.get(key).copied().unwrap_or(1);
        bytes.next_multiple_of(DATA_UNIT_BYTES)
    }

    fn rejection_in(&self, id: &AccountId, key: &ResourceKey) -> Option<OverBudget> {
        let account = self.accounts.get(id)?;
        Some(OverBudget {
            rejection: *account.rejections.get(key)?,
            gateway: account.gateway.clone(),
            namespace: Arc::clone(&id.1),
        })
    }

    /// Returns why a Gateway does not accept a route or ListenerSet.
    pub(crate) fn rejection(
        &self,
        gateway: &NamespacedName,
        object: &ResourceKey,
    ) -> Option<OverBudget> {
        let accounts = self.objects.get(object)?.accounts.iter();
        accounts
            .filter_map(|id| self.rejection_in(id, object))
            .find(|found| found.gateway == *gateway)
    }

    /// Returns why some Gateway does not accept an edge policy, or the ACMECertificate of a route.
    pub(crate) fn policy_rejection(&self, policy: &ResourceKey) -> Option<OverBudget> {
        self.exceeded
            .iter()
            .find_map(|id| self.rejection_in(id, policy))
    }

    /// Returns what other namespaces use of a Gateway, or `None` if none has an object there.
    pub(crate) fn usage(&self, gateway: &ResourceKey) -> Option<BudgetUsage> {
        let first: AccountId = (gateway.clone(), Arc::default());
        let mut usage = None;
        for (id, account) in self
            .accounts
            .range(first..)
            .take_while(|(id, _)| id.0 == *gateway)
        {
            let usage = usage.get_or_insert_with(|| BudgetUsage {
                limit: account.limit,
                used: BTreeMap::new(),
            });
            usage.used.insert(id.1.to_string(), account.used());
        }
        usage
    }

    /// Returns an object that a write would put over a budget, or further over it. `after` has its `changes`.
    ///
    /// Only the namespaces in which the write stores something count, so that no tenant can block a change of
    /// the Gateway. A write that makes room for a rejected object may displace newer ones.
    pub(crate) fn check_write(
        &self,
        after: &Self,
        changes: &[(ResourceKey, Option<Arc<Resource>>)],
    ) -> Option<(ResourceKey, OverBudget)> {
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
