//! Finds the restrictions of a listener or match, and the targets that a restriction lacks.

use std::sync::Arc;

use torii_gateway_api::edge::{AttachedPolicy, MergedPolicies, PolicyLevel};
use torii_resource::ResourceKey;
use torii_resource::edge::EdgeTarget;

use crate::index::ProtectionIndex;
use crate::listener::Listener;
use crate::policy::Restriction;
use crate::route::RouteMatch;

/// Returns the policies that others do not replace.
fn in_effect(mut all: Vec<(PolicyLevel, &Restriction)>) -> Vec<&Restriction> {
    if all.len() > 1 {
        let mut attached = Vec::with_capacity(all.len());
        for (level, policy) in &all {
            attached.push(AttachedPolicy {
                policy: Arc::clone(&policy.resolved),
                level: *level,
                backend: None,
            });
        }
        let selected = MergedPolicies::new(&attached).selected;
        all.retain(|(_, policy)| {
            selected
                .iter()
                .any(|other| Arc::ptr_eq(&other.policy, &policy.resolved))
        });
    }
    all.into_iter().map(|(_, policy)| policy).collect()
}

impl ProtectionIndex {
    /// Returns the policies that name an object which was written in the same place, each with the entry.
    fn targeting<'a>(
        &'a self,
        object: &ResourceKey,
        is_global: bool,
    ) -> Vec<(&'a Restriction, &'a EdgeTarget)> {
        let mut found = Vec::new();
        for policy in self
            .by_target
            .get(object)
            .into_iter()
            .flatten()
            .filter_map(|key| self.policies.get(key))
        {
            for target in &policy.targets {
                if target.key == *object
                    && !target.is_forbidden
                    && policy.meta.is_global == is_global
                {
                    found.push((&**policy, target));
                }
            }
        }
        found
    }

    /// Returns the policies of a listener, each with its level.
    pub(crate) fn of_listener(&self, listener: &Listener) -> Vec<(PolicyLevel, &Restriction)> {
        let mut found = Vec::new();
        let mut levels = [PolicyLevel::Gateway, PolicyLevel::GatewayListener];
        if listener.owner != listener.gateway {
            levels = [PolicyLevel::ListenerSet, PolicyLevel::SetListener];
            let gateway = self.parents.get(&listener.gateway);
            let is_global = gateway.map_or(listener.is_global, |parent| parent.is_global);
            for (policy, target) in self.targeting(&listener.gateway, is_global) {
                if target.is_whole() {
                    found.push((PolicyLevel::Gateway, policy));
                }
            }
        }
        for (policy, target) in self.targeting(&listener.owner, listener.is_global) {
            if listener.is_selected_by(&target.reference) {
                found.push((levels[usize::from(!target.is_whole())], policy));
            }
        }
        found
    }

    /// Returns the restrictions of a match, which may be from another version of the index.
    pub(crate) fn restrictions<'a>(&'a self, entry: &'a RouteMatch) -> Vec<&'a Restriction> {
        let rule = &entry.rule;
        let mut all = self.of_listener(&entry.listener);
        all.retain(|(_, policy)| !policy.exempts(rule));
        for (policy, target) in self.targeting(&rule.route, rule.is_global) {
            match &target.reference.section_name {
                None => all.push((PolicyLevel::Route, policy)),
                name if *name == rule.name => all.push((PolicyLevel::Rule, policy)),
                Some(_) => {}
            }
        }
        let named = rule.filters.iter().filter_map(|key| self.policies.get(key));
        for policy in named.map(Arc::as_ref).chain(&rule.external_auth) {
            all.push((PolicyLevel::Filter, policy));
        }
        let mut selected = in_effect(all);
        selected.retain(|policy| {
            let is_for_streams = matches!(
                policy.key().kind.as_str(),
                "AuthorizationPolicy" | "ClientTrafficPolicy"
            );
            !policy.checks.is_empty() && (is_for_streams || entry.listener.is_http())
        });
        selected
    }

    /// Returns the targets of a policy that do not exist, or that it may not have.
    pub(crate) fn missing_targets<'a>(&self, policy: &'a Restriction) -> Vec<&'a EdgeTarget> {
        let exists = |EdgeTarget { key, reference, .. }: &EdgeTarget| {
            if let Some(parent) = self.parents.get(key) {
                return parent.listeners.is_empty()
                    || parent
                        .listeners
                        .iter()
                        .any(|listener| listener.is_selected_by(reference));
            }
            let section = &reference.section_name;
            self.routes.get(key).is_some_and(|route| {
                section.is_none() || route.rules.iter().any(|rule| rule.name == *section)
            })
        };
        policy
            .targets
            .iter()
            .filter(|target| target.is_forbidden || !exists(target))
            .collect()
    }
}
