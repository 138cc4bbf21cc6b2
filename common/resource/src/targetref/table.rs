//! The targetRef policies of one mesh.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{
    Attachment, MatchedPolicies, PolicyRole, ProxyRole, RoutePolicies, TargetKind, TargetRefPolicy,
};
use crate::meta::ResourceKey;

/// The targetRef policies of one mesh, of all kinds.
#[derive(Clone, Debug, Default)]
pub struct PolicyTable {
    by_key: BTreeMap<ResourceKey, Arc<TargetRefPolicy>>,
    /// All except shadow policies and `for_routes`.
    effective: MatchedPolicies,
    for_routes: RoutePolicies,
    /// The effective MeshHTTPRoutes by display name and stored name.
    http_routes: BTreeMap<(String, String), Arc<TargetRefPolicy>>,
}

impl PolicyTable {
    /// Adds, replaces or removes a policy. Returns its old and new versions, or nothing if they are
    /// equal.
    pub fn put(
        &mut self,
        key: &ResourceKey,
        new: Option<TargetRefPolicy>,
    ) -> Vec<Arc<TargetRefPolicy>> {
        if self.by_key.get(key).map(|old| &**old) == new.as_ref() {
            return Vec::new();
        }
        let names = |policy: &TargetRefPolicy| (policy.identity.name.clone(), key.name.clone());
        let is_http_route = key.kind.as_str() == "MeshHTTPRoute";
        let old = self.by_key.remove(key);
        let new = new.map(Arc::new);
        if let Some(old) = &old {
            if old.target.kind.is_api_route() {
                self.for_routes.remove(old);
            } else {
                self.effective.remove(old);
            }
            if is_http_route {
                self.http_routes.remove(&names(old));
            }
        }
        if let Some(new) = &new {
            self.by_key.insert(key.clone(), new.clone());
        }
        if let Some(new) = new.as_ref().filter(|new| !new.is_shadow()) {
            if new.target.kind.is_api_route() {
                self.for_routes.insert(new.clone());
            } else {
                self.effective.insert(new.clone());
            }
            if is_http_route {
                self.http_routes.insert(names(new), new.clone());
            }
        }
        old.into_iter().chain(new).collect()
    }

    /// Returns the keys of all policies, including shadow policies.
    pub fn keys(&self) -> impl Iterator<Item = &ResourceKey> {
        self.by_key.keys()
    }

    /// Returns whether the table has no policies.
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Returns all policies, including shadow policies.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TargetRefPolicy>> {
        self.by_key.values()
    }

    /// Returns the policies that name an HTTPRoute or a GRPCRoute, except shadow policies.
    pub fn for_routes(&self) -> &RoutePolicies {
        &self.for_routes
    }

    /// Returns the policies that can select a proxy.
    pub fn effective(&self) -> &MatchedPolicies {
        &self.effective
    }

    /// Returns the policies that a zone egress may apply. It serves all namespaces, so it has none
    /// of those that are confined to one, or to a Gateway.
    pub fn for_egress(&self) -> MatchedPolicies {
        self.effective.filter(|policy| {
            matches!(policy.role, PolicyRole::System | PolicyRole::Producer)
                && !policy.target.kind.is_kubernetes()
        })
    }

    /// Returns the MeshHTTPRoutes with this display name, except shadow routes.
    pub fn http_routes_named<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Arc<TargetRefPolicy>> {
        let routes = self.http_routes.range((name.to_owned(), String::new())..);
        routes.map_while(move |((route_name, _), route)| (route_name == name).then_some(route))
    }

    /// Returns whether `policy` selects `attachment`. A policy that targets a MeshHTTPRoute selects
    /// what the route does.
    pub fn selects(&self, policy: &TargetRefPolicy, attachment: &Attachment<'_>) -> bool {
        if policy.target.kind != TargetKind::MeshHTTPRoute {
            return policy.selects(attachment);
        }
        let mut routes = self.http_routes_named(&policy.target.name);
        // A gateway serves no producer's route, so one with the same name attracts no policy to it.
        let is_gateway = matches!(
            attachment.proxy.role,
            ProxyRole::BuiltinGateway(_) | ProxyRole::ApiGateway(_)
        );
        policy.reaches(&attachment.proxy)
            && routes.any(|route| {
                route.selects(attachment) && !(is_gateway && route.role == PolicyRole::Producer)
            })
    }

    /// Returns the policies that select any of `attachments`, which are parts of one proxy.
    pub fn matching(&self, attachments: &[Attachment<'_>]) -> MatchedPolicies {
        let Some(first) = attachments.first() else {
            return MatchedPolicies::default();
        };
        let matched = self.effective.filter(|policy| {
            attachments
                .iter()
                .any(|attachment| self.selects(policy, attachment))
        });
        matched.for_proxy(&first.proxy)
    }
}
