//! Decides which clients may use an inbound or an external service, from MeshTrafficPermissions and
//! TrafficPermissions.
//!
//! Sidecars, zone egresses, the diagnostics of gateways and `torii explain` all use these functions,
//! so they cannot disagree.

pub mod cross_mesh;

use std::sync::Arc;

use torii_index::{BackendAccess, MeshAccess, MeshSettings, SidecarProxy, UpstreamView};
use torii_ir::{
    AccessRule, AccessRules, ClientCondition, Endpoint, Permission, PermissionAction, ResourceRef,
    Source, Sourced,
};
use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode as ServicesMode;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::mesh_traffic_permission::PermissionAction as SpecAction;
use torii_resource::kinds::{
    Dataplane, Mesh, MeshIdentity, MeshTrafficPermission, TrafficPermission, ZoneEgress,
};
use torii_resource::policy::{self, Policy};
use torii_resource::tags::{ANY, SERVICE, Tags};
use torii_resource::targetref::{MatchedPolicies, TargetRefPolicy};
use torii_resource::{Kind as _, defaults};

use crate::policy::enforcement::{
    UnenforcedRule, check, identified_clients, select_for_external, tagged_clients,
};
use crate::policy::tls;

const DENIES_ALL: &str = "all clients of the selected services are denied";

/// How a proxy decides which clients it accepts.
#[derive(Clone, Debug)]
pub enum Authorization<'a> {
    /// Accepts every client that can connect.
    Open,
    /// Accepts the sources of the permission, if there is one, and closes other connections.
    TrafficPermission(Option<&'a Policy<TrafficPermission>>),
    /// Applies the rules to each HTTP request, or to each connection of another protocol.
    Rules(AccessRules),
}

/// The outcome for one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessDecision {
    /// What happens to the client.
    pub action: PermissionAction,
    /// The field that decides. `None` if no permission matches, or none is needed.
    pub source: Option<Source>,
    /// Whether the decision comes from [`Authorization::Rules`].
    pub by_rules: bool,
}

impl Authorization<'_> {
    /// Returns the outcome for a proxy of `mesh` with these tag sets.
    pub fn decide(&self, mesh: &str, tag_sets: &[&Tags]) -> AccessDecision {
        let (action, source) = match self {
            Self::Open => (PermissionAction::Allow, None),
            Self::TrafficPermission(None) => (PermissionAction::Deny, None),
            Self::TrafficPermission(Some(permission)) => {
                let action = if policy::has_source(permission, tag_sets) {
                    PermissionAction::Allow
                } else {
                    PermissionAction::Deny
                };
                let resource = ResourceRef::from_key::<TrafficPermission>(&permission.key);
                (action, Some(resource.field("sources")))
            }
            Self::Rules(rules) => match rules.decide(mesh, tag_sets) {
                Some(rule) => (rule.action, Some(rule.source.clone())),
                None => (PermissionAction::Deny, None),
            },
        };
        AccessDecision {
            action,
            source,
            by_rules: matches!(self, Self::Rules(_)),
        }
    }
}

impl From<Authorization<'_>> for Permission {
    fn from(authorization: Authorization<'_>) -> Self {
        match authorization {
            Authorization::Open => Self::Open,
            Authorization::Rules(rules) => Self::Rules(rules),
            Authorization::TrafficPermission(permission) => {
                let sources = permission.iter().flat_map(|policy| &policy.spec.sources);
                let clients = sources.map(|source| {
                    let mut tags = source.r#match.clone();
                    // Wildcard tags are not checked.
                    tags.retain(|_, value| value != ANY);
                    ClientCondition {
                        tags,
                        ..ClientCondition::default()
                    }
                });
                Self::Listed(Sourced {
                    value: clients.collect(),
                    source: permission.map(|policy| super::source(policy, "sources")),
                })
            }
        }
    }
}

/// The mesh-wide inputs of authorization.
#[derive(Clone, Debug)]
pub struct Authorizer<'a> {
    mesh: &'a MeshSettings,
    access: &'a MeshAccess,
    permissions: Vec<&'a Policy<TrafficPermission>>,
}

impl<'a> Authorizer<'a> {
    /// Creates the authorizer of a mesh with these TrafficPermissions.
    pub fn new(
        mesh: &'a MeshSettings,
        access: &'a MeshAccess,
        permissions: impl Iterator<Item = &'a Policy<TrafficPermission>>,
    ) -> Self {
        Self {
            mesh,
            access,
            permissions: permissions.collect(),
        }
    }

    /// Returns the authorization of an inbound of `proxy` with these tags, which the `matched`
    /// policies select. Adds what cannot be enforced to `problems`.
    pub fn inbound(
        &self,
        proxy: &SidecarProxy,
        tags: &Tags,
        matched: &MatchedPolicies,
        problems: &mut Vec<UnenforcedRule>,
    ) -> Authorization<'a> {
        if let Some(key) = self.access.identity_of(proxy) {
            let resource = ResourceRef {
                kind: MeshIdentity::DESCRIPTOR.name,
                mesh: key.mesh.as_str().into(),
                name: key.name.as_str().into(),
            };
            let reason = format!(
                "Torii does not issue these identities, so {DENIES_ALL}: enable mtls in the Mesh, and delete the MeshIdentity or restrict its selector to Kuma zones"
            );
            return closed(resource.field("spec.selector"), reason, problems);
        }
        let policies = matched.of_kind::<MeshTrafficPermission>();
        let rules = (!policies.is_empty()).then(|| access_rules(policies, problems));
        if self.mesh.mtls().is_none() {
            return without_mtls(self.mesh, rules, matched, problems);
        }
        if let Some(rules) = rules {
            return Authorization::Rules(rules);
        }
        let has_permissions = self.access.has_permissions_for(proxy);
        let permission = self.permission(tags, has_permissions);
        // Kuma answers with 403 unless a TrafficPermission selects some inbound of the proxy.
        let uses_current_api = has_permissions
            || !matched.is_empty()
            || self.mesh.services_mode() != ServicesMode::Disabled;
        let has_permission = |tags: &&Tags| self.permission(tags, has_permissions).is_some();
        if uses_current_api && !proxy.tag_sets().iter().any(has_permission) {
            return Authorization::Rules(AccessRules::default());
        }
        Authorization::TrafficPermission(permission)
    }

    /// Returns the authorization of an external service with these tags at a zone egress. `all` has
    /// the policies of the mesh. As in Kuma, one MeshTrafficPermission replaces the
    /// TrafficPermissions of all ExternalServices, and neither kind selects a MeshExternalService.
    pub fn external(
        &self,
        upstreams: &UpstreamView,
        tags: &Tags,
        all: &MatchedPolicies,
        problems: &mut Vec<UnenforcedRule>,
    ) -> Authorization<'a> {
        let service = tags.get(SERVICE).map_or("", String::as_str);
        if upstreams.backends.contains_key(service) {
            let mesh = ResourceRef::of::<Mesh>("", self.mesh.name.clone());
            let source = mesh.field("routing.defaultForbidMeshExternalServiceAccess");
            return if self.mesh.forbids_external_services() {
                Authorization::Rules(AccessRules::deny_all(source))
            } else {
                Authorization::Open
            };
        }
        if !self.access.has_permissions {
            return Authorization::TrafficPermission(self.permission(tags, false));
        }
        let matched = select_for_external(all, tags);
        let policies = matched.of_kind::<MeshTrafficPermission>();
        Authorization::Rules(access_rules(policies, problems))
    }

    /// Predicts the authorization of an endpoint of a service, for a client with these `upstreams`. In another
    /// zone, only the endpoint's tags and the policies of this zone are known, so the result is
    /// `None` if targetRef policies may decide there.
    pub fn endpoint(
        &self,
        backends: &BackendAccess,
        upstreams: &UpstreamView,
        endpoint: &Endpoint,
    ) -> Option<Authorization<'a>> {
        let tags = Tags::from(&endpoint.tags);
        if is_external_at_egress(upstreams, endpoint) {
            return Some(self.external(upstreams, &tags, &backends.policies, &mut Vec::new()));
        }
        if !backends.is_used() {
            let has_services = self.mesh.services_mode() != ServicesMode::Disabled;
            return Some(match (self.mesh.mtls(), self.permission(&tags, false)) {
                (None, _) => Authorization::Open,
                (_, None) if has_services => Authorization::Rules(AccessRules::default()),
                (_, permission) => Authorization::TrafficPermission(permission),
            });
        }
        let resource = &endpoint.source.resource;
        if resource.kind != Dataplane::DESCRIPTOR.name {
            return None;
        }
        let proxy = backends.sidecar(&resource.mesh, &resource.name)?;
        let mut inbounds = proxy.attachments(&upstreams.zone);
        inbounds.retain(|all| all.inbound.is_some_and(|(_, port)| port == endpoint.port));
        let matched = backends
            .policies
            .filter(|policy| inbounds.iter().any(|inbound| policy.selects(inbound)));
        let tags = inbounds.first()?.tags;
        Some(self.inbound(&proxy, tags, &matched, &mut Vec::new()))
    }

    /// Returns the TrafficPermission for an inbound with these tags.
    ///
    /// Kuma 2.14 creates no default permission. Torii's is therefore ignored where a
    /// MeshTrafficPermission can apply, so that it does not open the services which that policy
    /// leaves closed. The global control plane deletes it too, but does not always see a zone's
    /// policies.
    fn permission(
        &self,
        tags: &Tags,
        ignore_default: bool,
    ) -> Option<&'a Policy<TrafficPermission>> {
        let all = self
            .permissions
            .iter()
            .copied()
            .filter(|policy| !(ignore_default && defaults::is_default_permission(policy)));
        policy::for_inbound(all, tags)
    }
}

/// Returns whether the endpoint is a zone egress that enforces the permissions of an external
/// service.
pub(crate) fn is_external_at_egress(upstreams: &UpstreamView, endpoint: &Endpoint) -> bool {
    let is_external = |service| {
        let backend = upstreams.backends.get(service);
        upstreams.externals.contains_key(service)
            || backend.is_some_and(|backend| backend.external.is_some())
    };
    endpoint.source.resource.kind == ZoneEgress::DESCRIPTOR.name
        && endpoint.tags.get(SERVICE).is_some_and(is_external)
}

fn closed<'a>(
    source: Source,
    reason: String,
    problems: &mut Vec<UnenforcedRule>,
) -> Authorization<'a> {
    let rules = AccessRules::deny_all(source.clone());
    problems.push(UnenforcedRule { source, reason });
    Authorization::Rules(rules)
}

/// Without mTLS, clients have no identity. An inbound that must deny some of them or require mTLS
/// is closed. One that only lists allowed clients stays open, because such policies are written
/// before mTLS is enabled.
fn without_mtls<'a>(
    mesh: &MeshSettings,
    rules: Option<AccessRules>,
    matched: &MatchedPolicies,
    problems: &mut Vec<UnenforcedRule>,
) -> Authorization<'a> {
    const CAUSE: &str = "cannot be enforced because the Mesh has no mTLS";
    const FIX: &str = "set mtls.enabledBackend in the Mesh, or delete the policy";
    let rules = rules.map(|rules| rules.rules).unwrap_or_default();
    // A rule for all clients hides the weaker ones.
    let is_for_all = |rule: &AccessRule| rule.client == ClientCondition::default();
    let for_all = rules.iter().position(is_for_all);
    let mut effective = rules
        .iter()
        .take(for_all.map_or(usize::MAX, |last| last + 1));
    let denial = effective.find(|rule| rule.action == PermissionAction::Deny);
    let source = denial.map(|rule| rule.source.clone());
    if let Some(source) = source.or_else(|| tls::strict_source(matched)) {
        if problems.iter().any(|problem| problem.source == source) {
            return Authorization::Rules(AccessRules::deny_all(source));
        }
        // Also fails `--wait` for a change of the Mesh that disables mTLS.
        problems.push(UnenforcedRule {
            source: ResourceRef::of::<Mesh>("", mesh.name.clone()).field("mtls"),
            reason: format!("{} needs mTLS, so {DENIES_ALL}: {FIX}", source.resource),
        });
        return closed(source, format!("{CAUSE}, so {DENIES_ALL}: {FIX}"), problems);
    }
    if let Some(rule) = rules.first()
        && for_all.is_none()
    {
        problems.push(UnenforcedRule {
            source: rule.source.clone(),
            reason: format!("{CAUSE}, so clients that it does not list can connect too: {FIX}"),
        });
    }
    Authorization::Open
}

/// Translates the policies of one inbound, which are ordered from weakest to strongest.
fn access_rules(
    policies: &[Arc<TargetRefPolicy>],
    problems: &mut Vec<UnenforcedRule>,
) -> AccessRules {
    let invalid: Vec<_> = policies
        .iter()
        .filter_map(|policy| check(policy, DENIES_ALL))
        .collect();
    if let Some(source) = invalid.first().map(|problem| problem.source.clone()) {
        problems.extend(invalid);
        return AccessRules::deny_all(source);
    }
    let mut by_tags = Vec::new();
    let mut by_identity = Vec::new();
    for policy in policies.iter().rev() {
        let Some(spec) = policy.spec::<MeshTrafficPermission>() else {
            continue;
        };
        let resource = ResourceRef::from(&**policy);
        for (index, item) in spec.from.iter().enumerate().rev() {
            by_tags.push(AccessRule {
                source: resource.field(format!("spec.from[{index}]")),
                action: item
                    .default
                    .action
                    .map_or(PermissionAction::Deny, translate_action),
                client: tagged_clients(&item.target_ref),
            });
        }
        for (index, rule) in spec.rules.iter().enumerate() {
            for (list, action, clients) in rule.default.lists() {
                by_identity.extend(clients.iter().enumerate().map(|(n, client)| AccessRule {
                    source: resource.field(format!("spec.rules[{index}].default.{list}[{n}]")),
                    action: translate_action(action),
                    client: identified_clients(client),
                }));
            }
        }
    }
    if by_identity.is_empty() {
        return AccessRules { rules: by_tags };
    }
    by_identity.sort_by_key(|rule| match rule.action {
        PermissionAction::Deny => 0,
        PermissionAction::AllowWithShadowDeny => 1,
        PermissionAction::Allow => 2,
    });
    AccessRules { rules: by_identity }
}

fn translate_action(action: SpecAction) -> PermissionAction {
    match action {
        SpecAction::Allow => PermissionAction::Allow,
        SpecAction::Deny => PermissionAction::Deny,
        SpecAction::AllowWithShadowDeny => PermissionAction::AllowWithShadowDeny,
    }
}

/// Returns the policies whose `from` items have no effect, because another policy of the same
/// inbound has `rules`.
pub fn hidden_by_rules(matched: &MatchedPolicies) -> impl Iterator<Item = &Arc<TargetRefPolicy>> {
    let policies = matched.of_kind::<MeshTrafficPermission>();
    let has_rules = policies.iter().any(|policy| !policy.rules.is_empty());
    policies
        .iter()
        .filter(move |policy| has_rules && !policy.from.is_empty())
}
