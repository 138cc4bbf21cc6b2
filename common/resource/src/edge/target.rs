//! The `targetRefs` of edge policies.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::PolicySpec;
use crate::gateway_api::{self as api, NamespacedName, SourceMeta, label};
use crate::meta::{Resource, ResourceKey};
use crate::tags::Tags;
use crate::validation::FieldChecker;

/// Each target can add an entry to the status, which has room for this many.
const MAX_TARGETS: usize = 16;
const MAX_EXEMPT_ROUTES: usize = 64;

/// A gateway or route that a policy applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct TargetReference {
    /// `gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// `Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's
    /// namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required.
    pub kind: String,
    /// Name of the target. Required.
    pub name: String,
    /// Selects the listener or the rule with this name. Only for the kinds of Gateway API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
    /// The mesh of a Kuma target. Defaults to `default`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh: Option<String>,
    /// Selects the listeners of a MeshGateway that have these tags.
    pub tags: Tags,
}

/// What the policies of one kind can target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TargetScope {
    /// Not ListenerSets, whose owners could otherwise forge the client's address on a shared port.
    Gateways,
    Backends,
    GlobalTraffic,
    Routes,
    Http,
    All,
}

impl TargetScope {
    fn kinds(self) -> &'static [&'static str] {
        const KINDS: [&str; 9] = [
            "Gateway",
            "MeshGateway",
            "ListenerSet",
            "HTTPRoute",
            "GRPCRoute",
            "MeshGatewayRoute",
            "MeshHTTPRoute",
            "TLSRoute",
            "TCPRoute",
        ];
        match self {
            Self::Gateways => &KINDS[..2],
            Self::GlobalTraffic => &["Gateway", "MeshGateway", "HTTPRoute"],
            Self::Backends => &["Gateway", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute"],
            Self::Routes => &KINDS[3..7],
            Self::Http => &KINDS[..7],
            Self::All => &KINDS,
        }
    }
}

impl TargetReference {
    fn is_kuma(&self) -> bool {
        self.kind.starts_with("Mesh")
    }

    /// Returns the API group of the target's kind.
    pub fn group(&self) -> &'static str {
        if self.is_kuma() {
            api::MESH_GROUP
        } else {
            api::GROUP
        }
    }
}

pub(super) fn check(
    targets: &[TargetReference],
    scope: TargetScope,
    checker: &mut FieldChecker<'_>,
) {
    let reason = format_args!("must have at most {MAX_TARGETS} entries");
    checker.reject_if(targets.len() > MAX_TARGETS, "targetRefs", reason);
    let is_missing =
        targets.is_empty() && matches!(scope, TargetScope::Gateways | TargetScope::GlobalTraffic);
    checker.reject_if(
        is_missing,
        "targetRefs",
        "must name a Gateway or MeshGateway",
    );
    checker.each("targetRefs", targets, |target, checker| {
        let kinds = scope.kinds();
        if !kinds.contains(&&*target.kind) {
            return checker.reject("kind", format_args!("must be one of {}", kinds.join(", ")));
        }
        let is_other_group = target
            .group
            .as_ref()
            .is_some_and(|group| group != target.group());
        checker.reject_if(
            is_other_group,
            "group",
            format_args!("must be {}", target.group()),
        );
        checker.reject_if(target.name.is_empty(), "name", "must be set");
        let reason =
            "is only for the kinds of Gateway API: select a MeshGateway's listeners by tags";
        checker.reject_if(
            target.is_kuma() && target.section_name.is_some(),
            "sectionName",
            reason,
        );
        checker.reject_if(
            !target.is_kuma() && target.mesh.is_some(),
            "mesh",
            "is only for Kuma's kinds",
        );
        let has_tags = !target.tags.is_empty() && target.kind != "MeshGateway";
        checker.reject_if(has_tags, "tags", "is only for a MeshGateway");
    });
}

/// A target of a stored policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdgeTarget {
    /// The entry as it was written.
    pub reference: TargetReference,
    /// The key of the target on the control plane where the policy was written.
    pub key: ResourceKey,
    /// Whether the policy's author may not change the target. The entry then has no effect.
    pub is_forbidden: bool,
    index: usize,
}

impl EdgeTarget {
    /// Returns whether the target is one of Kuma's kinds.
    pub fn is_kuma(&self) -> bool {
        self.reference.is_kuma()
    }

    /// Returns whether it selects the whole object, and not some of its listeners or one rule.
    pub fn is_whole(&self) -> bool {
        self.reference.section_name.is_none() && self.reference.tags.is_empty()
    }

    /// Returns the path of the entry.
    pub fn field(&self) -> String {
        format!("spec.targetRefs[{}]", self.index)
    }
}

/// Returns whether a resource's author may not change all gateways.
pub fn is_tenant(resource: &Resource) -> bool {
    resource.label(label::TENANT).is_some()
}

/// Returns the targets of a policy, even if the rest of it is invalid, because its routes must then
/// fail closed. Entries that name no possible target are left out.
pub fn targets(policy: &Resource) -> Vec<EdgeTarget> {
    let Some(scope) = super::target_scope(policy.key.kind.as_str()) else {
        return Vec::new();
    };
    let namespace = SourceMeta::of(policy).name.namespace;
    let spec: Value = serde_json::from_slice(&policy.spec).unwrap_or_default();
    let entries = spec["targetRefs"].as_array().into_iter().flatten();
    let targets = entries.enumerate().filter_map(|(index, entry)| {
        let text = |field: &str| entry[field].as_str().map(str::to_owned);
        let reference = TargetReference {
            group: text("group"),
            kind: text("kind").filter(|kind| scope.kinds().contains(&&**kind))?,
            name: text("name")?,
            section_name: text("sectionName"),
            mesh: text("mesh"),
            tags: Tags::deserialize(&entry["tags"]).unwrap_or_default(),
        };
        // Of Kuma's kinds only this one has a namespace, which is part of its name in a cluster,
        // unless it is the control plane's. The output of `kubectl get` has no tenant label.
        let is_from_kubectl = policy.label(label::GENERATION).is_some()
            && policy.label(crate::meta::label::CLUSTER).is_none();
        let is_namespaced = !reference.is_kuma()
            || reference.kind == "MeshHTTPRoute" && (is_tenant(policy) || is_from_kubectl);
        let name =
            NamespacedName::new(if is_namespaced { &namespace } else { "" }, &reference.name);
        let mesh = reference.mesh.as_deref().unwrap_or("default");
        let mesh = if reference.is_kuma() { mesh } else { "" };
        Some(EdgeTarget {
            key: ResourceKey::new(&reference.kind, mesh, &name.resource_name()),
            is_forbidden: is_tenant(policy) && !is_namespaced,
            reference,
            index,
        })
    });
    targets.collect()
}

/// The kinds of routes that can name a policy in a filter.
pub const ROUTES_WITH_FILTERS: [&str; 2] = ["GRPCRoute", "HTTPRoute"];

/// Returns the policies that the rules of a route name in `ExtensionRef` filters.
pub fn filter_references(route: &Resource) -> BTreeSet<ResourceKey> {
    fn items(value: &Value) -> impl Iterator<Item = &Value> {
        value.as_array().into_iter().flatten()
    }

    // Most routes have none. Parsing has removed the escapes of letters.
    if !str::from_utf8(&route.spec).is_ok_and(|text| text.contains("extensionRef")) {
        return BTreeSet::new();
    }
    let namespace = SourceMeta::of(route).name.namespace;
    let spec: Value = serde_json::from_slice(&route.spec).unwrap_or_default();
    let filters = items(&spec["rules"]).flat_map(|rule| items(&rule["filters"]));
    let references = filters
        .map(|filter| &filter["extensionRef"])
        .filter(|reference| reference["group"] == api::EDGE_GROUP);
    let keys = references.filter_map(|reference| {
        let kind = super::policy_kind(reference["kind"].as_str()?)?;
        let name = NamespacedName::new(&namespace, reference["name"].as_str()?);
        Some(ResourceKey::new(kind, "", &name.resource_name()))
    });
    keys.collect()
}

/// A route that a policy leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ExemptRoute {
    /// `HTTPRoute`, `GRPCRoute`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required.
    pub kind: String,
    /// Name of the route. For Kuma's kinds, as `torii get` shows it. Required.
    pub name: String,
    /// By default that of the policy. Only for the kinds of Gateway API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Exempts only the rule with this name. Only for the kinds of Gateway API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
}

/// The `exemptRoutes` of a stored policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exemptions(Vec<ExemptRoute>);

impl Exemptions {
    /// Reads those of a policy in `namespace`.
    pub fn of(spec: &PolicySpec, namespace: &str) -> Self {
        let mut routes = match spec {
            PolicySpec::Authentication(policy) => policy.exempt_routes.clone(),
            PolicySpec::Authorization(policy) => policy.exempt_routes.clone(),
            PolicySpec::BodyLimit(policy) => policy.exempt_routes.clone(),
            PolicySpec::RateLimit(policy) => policy.exempt_routes.clone(),
            _ => Vec::new(),
        };
        for route in routes.iter_mut().filter(|route| api::is_kind(&route.kind)) {
            let namespace = route.namespace.as_deref().unwrap_or(namespace);
            route.name = NamespacedName::new(namespace, &route.name).resource_name();
        }
        Self(routes)
    }

    /// Returns the entries in their order. A route of Gateway API has the name `NAME.NAMESPACE`.
    pub fn routes(&self) -> &[ExemptRoute] {
        &self.0
    }

    /// Returns whether a rule of the route with this kind and stored name is exempt.
    pub fn contains(&self, kind: &str, name: &str, rule: Option<&str>) -> bool {
        self.0.iter().any(|route| {
            route.kind == kind
                && route.name == api::original_name(kind, name)
                && (route.section_name.is_none() || route.section_name.as_deref() == rule)
        })
    }
}

/// Checks the `exemptRoutes` of a limit, which have no effect on a route's policy.
pub(super) fn check_exempt_routes_of_gateway(
    routes: &[ExemptRoute],
    targets: &[TargetReference],
    checker: &mut FieldChecker<'_>,
) {
    let reason = "needs a Gateway, ListenerSet or MeshGateway in targetRefs";
    checker.reject_if(
        !routes.is_empty() && !has_gateway(targets),
        "exemptRoutes",
        reason,
    );
    check_exempt_routes(routes, &[], checker);
}

/// Returns whether a policy is attached to listeners, and not only to routes.
pub(super) fn has_gateway(targets: &[TargetReference]) -> bool {
    targets.iter().any(|target| !target.kind.ends_with("Route"))
}

/// The policy of a route can exempt only other routes, which then keep the requests that they outrank it for.
pub(super) fn check_exempt_routes(
    routes: &[ExemptRoute],
    targets: &[TargetReference],
    checker: &mut FieldChecker<'_>,
) {
    let reason = format_args!("must have at most {MAX_EXEMPT_ROUTES} entries");
    checker.reject_if(routes.len() > MAX_EXEMPT_ROUTES, "exemptRoutes", reason);
    checker.each("exemptRoutes", routes, |route, checker| {
        let kinds = TargetScope::Routes.kinds();
        if !kinds.contains(&&*route.kind) {
            return checker.reject("kind", format_args!("must be one of {}", kinds.join(", ")));
        }
        checker.reject_if(route.name.is_empty(), "name", "must be set");
        let is_target = targets.iter().any(|target| {
            let sections = target.section_name.as_ref().zip(route.section_name.as_ref());
            (&target.kind, &target.name) == (&route.kind, &route.name)
                && sections.is_none_or(|(left, right)| left == right)
        });
        checker.reject_if(
            is_target && route.namespace.is_none() && !has_gateway(targets),
            "name",
            "is a target of the policy, which cannot be exempt: target its other rules with sectionName",
        );
        if !api::is_kind(&route.kind) {
            let reason = "is only for the kinds of Gateway API";
            checker.reject_if(route.namespace.is_some(), "namespace", reason);
            checker.reject_if(route.section_name.is_some(), "sectionName", reason);
        }
    });
}
