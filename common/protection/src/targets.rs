//! Finds the restrictions of a listener or match, and the targets that a restriction lacks.

use torii_resource::ResourceKey;
use torii_resource::edge::EdgeTarget;

use crate::index::ProtectionIndex;
use crate::listener::Listener;
use crate::policy::{AUTHENTICATION, Restriction};
use crate::route::RouteMatch;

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

    /// Returns the policies of a listener, each with its level: its owner, and how specific it is there.
    pub(crate) fn of_listener(&self, listener: &Listener) -> Vec<((u8, u8), &Restriction)> {
        let mut found = Vec::new();
        if listener.owner != listener.gateway {
            let gateway = self.parents.get(&listener.gateway);
            let is_global = gateway.map_or(listener.is_global, |parent| {
                self.meta(&parent.resource).is_global
            });
            for (policy, target) in self.targeting(&listener.gateway, is_global) {
                if target.reference.section_name.is_none() {
                    found.push(((0, 0), policy));
                }
            }
        }
        for (policy, EdgeTarget { reference, .. }) in
            self.targeting(&listener.owner, listener.is_global)
        {
            if listener.is_selected_by(reference) {
                let is_section = reference.section_name.is_some() || !reference.tags.is_empty();
                found.push(((1, u8::from(is_section)), policy));
            }
        }
        found
    }

    /// Returns the restrictions of a match, which may be from another version of the index.
    pub(crate) fn restrictions(&self, entry: &RouteMatch) -> Vec<&Restriction> {
        let rule = &entry.rule;
        let mut all = self.of_listener(&entry.listener);
        all.retain(|(_, policy)| !policy.exempts(rule));
        for (policy, target) in self.targeting(&rule.route, rule.is_global) {
            match &target.reference.section_name {
                None => all.push(((2, 0), policy)),
                name if *name == rule.name => all.push(((2, 1), policy)),
                Some(_) => {}
            }
        }
        all.extend(
            rule.filters
                .iter()
                .filter_map(|key| Some(((2, 2), &**self.policies.get(key)?))),
        );
        all.sort_by_cached_key(|((owner, level), policy)| {
            let rank = std::cmp::Reverse((*level, !policy.checks.is_empty()));
            (*owner, rank, policy.meta.precedence())
        });
        // One AuthenticationPolicy applies, as in common/gateway-api/src/edge/merge.rs.
        let mut selected = Vec::new();
        let mut authentication: Option<(u8, &Restriction)> = None;
        for ((owner, _), policy) in all {
            if policy.key().kind.as_str() != AUTHENTICATION {
                selected.push(policy);
            } else if authentication
                .is_none_or(|(other, broader)| other < owner && broader.is_overridable)
            {
                authentication = Some((owner, policy));
            }
        }
        selected.extend(authentication.map(|(_, policy)| policy));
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
