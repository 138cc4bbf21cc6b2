//! Authorizes what an edge policy or a certificate order does to other resources.

use torii_auth::{AccessVerb, PermissionDenied, Target};
use torii_resource::edge::{self, EdgeTarget};
use torii_resource::{Mode, ParsedResource, Resource, ResourceKey};

use super::Checker;
use crate::resources::edge_policies::{self, Author};

impl Checker<'_> {
    /// Checks the targets of a new policy, and the Secrets that a resource has Torii write.
    pub(super) fn edge_put(&mut self, new: &ParsedResource) -> Result<(), PermissionDenied> {
        // Kuma's gateways are left out, because the tenant label makes those targets ineffective.
        for target in edge_policies::written_targets(&new.key, &new.spec, true) {
            if !self.may_change_target(&target) {
                let action = format!("write {}, which targets {}", new.key, target.key);
                return Err(self.permissions.missing_rule(
                    "UPDATE",
                    &Target::key(&target.key),
                    &action,
                ));
            }
        }
        if let Some(route) = self.foreign_filter_user(&new.key) {
            let action = format!("write {}, which a route names in a filter", new.key);
            return Err(self.permissions.denied(
                &action,
                format!("requires UPDATE of every {} that names it", route.kind),
            ));
        }
        for secret in edge_policies::ordered_secrets(&new.key, &new.spec) {
            if !self.allows_key(AccessVerb::Create, &secret)
                || !self.allows_key(AccessVerb::Update, &secret)
            {
                let action = format!("order a certificate in {}", new.key);
                return Err(self.permissions.missing_rule(
                    "CREATE and UPDATE",
                    &Target::key(&secret),
                    &action,
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the caller may replace or delete a resource. A policy belongs to those who may
    /// change what it applies to.
    pub(super) fn may_remove_policy(&mut self, stored: &Resource) -> bool {
        self.foreign_filter_user(&stored.key).is_none()
            && edge::targets(stored).iter().all(|target| {
                if target.is_kuma() && !edge::is_tenant(stored) {
                    edge_policies::author(self.permissions, self.context.mode)
                        == Author::Administrator
                } else {
                    self.may_change_target(target)
                }
            })
    }

    /// Returns a route that names `policy` in a filter, and that the caller may not update.
    fn foreign_filter_user(&mut self, policy: &ResourceKey) -> Option<ResourceKey> {
        edge::policy_kind(policy.kind.as_str())?;
        let view = self.context.view;
        let namespace = policy.name.rsplit('.').next()?;
        let routes = edge::ROUTES_WITH_FILTERS
            .into_iter()
            .flat_map(|kind| view.list(kind));
        let mut users = routes.filter(|route| {
            route.key.name.ends_with(namespace) && edge::filter_references(route).contains(policy)
        });
        users
            .find(|route| !self.allows_stored(AccessVerb::Update, route))
            .map(|route| route.key.clone())
    }

    /// Returns whether the caller may update a target, whose hostnames a role can exclude.
    fn may_change_target(&mut self, target: &EdgeTarget) -> bool {
        if target.is_forbidden {
            return true;
        }
        match self.context.view.get(&target.key) {
            Some(stored) => self.allows_stored(AccessVerb::Update, stored),
            None => self.allows_key(AccessVerb::Update, &target.key),
        }
    }

    fn allows_key(&mut self, verb: AccessVerb, key: &ResourceKey) -> bool {
        let mut target = Target::key(key).with_hostnames([].into());
        if let Mode::Zone(zone) = self.context.mode {
            target.zone = Some(zone);
        }
        self.allows(verb, &target)
    }
}
