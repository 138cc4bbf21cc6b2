//! Finds the listeners and certificates that the reconciler must look at again. Pure: no I/O, clock or
//! randomness.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::edge::ACMECertificate;
use torii_resource::{JsonKind as _, Resource, ResourceKey};
use torii_store::View;

use super::job::secret_key;
use super::reconciler::{CERTIFICATE, OWNERS, listeners};

/// Links the Gateways, ListenerSets and ACMECertificates that compete for a name.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    view: View,
    /// The `NAME.NAMESPACE` of each certificate and Secret that a resource has or asks for.
    names: BTreeMap<ResourceKey, Vec<String>>,
    /// The reverse of `names`. No stored key is `None`, which only starts a range.
    users: BTreeSet<(String, Option<ResourceKey>)>,
    /// The resources with `routeHostnames`, whose certificates depend on all routes and listeners.
    templates: BTreeSet<ResourceKey>,
    pending: BTreeSet<String>,
    /// Set when a certificate changes or goes, which can leave its state unused.
    pub(super) may_have_orphans: bool,
}

impl Backlog {
    /// Moves on to `view`. Returns the part of it that has changed or been [kept](Self::keep), with all
    /// that it competes with.
    pub(super) fn take(&mut self, view: &View) -> View {
        let before = std::mem::replace(&mut self.view, view.clone());
        let had_templates = !self.templates.is_empty();
        let Some(changed) = view.changed_since(&before) else {
            *self = Self {
                view: view.clone(),
                may_have_orphans: true,
                ..Self::default()
            };
            for resource in OWNERS
                .into_iter()
                .chain([CERTIFICATE])
                .flat_map(|kind| view.list(kind))
            {
                self.put(&resource.key);
            }
            self.pending.clear();
            return view.clone();
        };
        for key in changed {
            let is_certificate = key.kind.as_str() == CERTIFICATE;
            if is_certificate || OWNERS.contains(&key.kind.as_str()) {
                self.put(key);
            }
            self.may_have_orphans |=
                is_certificate && (before.get(key).is_some() || view.get(key).is_none());
        }
        if had_templates || !self.templates.is_empty() {
            self.pending.clear();
            self.may_have_orphans = true;
            return view.clone();
        }
        let mut visited = BTreeSet::new();
        let mut keys = BTreeSet::new();
        while let Some(name) = self.pending.pop_first() {
            if !visited.insert(name.clone()) {
                continue;
            }
            let users = self
                .users
                .range((name.clone(), None)..)
                .take_while(|pair| pair.0 == name);
            for key in users.filter_map(|pair| pair.1.as_ref()) {
                if keys.insert(key) {
                    self.pending
                        .extend(self.names.get(key).into_iter().flatten().cloned());
                }
            }
        }
        keys.into_iter()
            .filter_map(|key| view.get(key))
            .map(|resource| Resource::clone(resource))
            .collect()
    }

    /// Includes a resource in the next [`Self::take`]. A certificate need not exist yet.
    pub(super) fn keep(&mut self, key: &ResourceKey) {
        self.pending
            .extend(self.names.get(key).into_iter().flatten().cloned());
        if key.kind.as_str() == CERTIFICATE {
            self.pending.insert(key.name.clone());
        }
    }

    fn put(&mut self, key: &ResourceKey) {
        for name in self.names.remove(key).unwrap_or_default() {
            self.users.remove(&(name.clone(), Some(key.clone())));
            self.pending.insert(name);
        }
        self.templates.remove(key);
        let Some(resource) = self.view.get(key) else {
            return;
        };
        let mut names = Vec::new();
        let mut specs: Vec<ACMECertificate> = Vec::new();
        if key.kind.as_str() == CERTIFICATE {
            names.push(key.name.clone());
            specs.extend(ACMECertificate::decode(&resource.spec).ok());
        } else {
            specs.extend(
                listeners(resource)
                    .iter()
                    .filter_map(|listener| ACMECertificate::of_listener(listener)?.ok()),
            );
        }
        let namespace = key.name.rsplit('.').next().unwrap_or_default();
        for spec in &specs {
            names.push(secret_key(namespace, spec).name);
            if !spec.route_hostnames.is_empty() {
                self.templates.insert(key.clone());
            }
        }
        for name in &names {
            self.users.insert((name.clone(), Some(key.clone())));
            self.pending.insert(name.clone());
        }
        if !names.is_empty() {
            self.names.insert(key.clone(), names);
        }
    }
}
