//! MeshTrafficPermission: which clients may connect to an inbound (targetref §4.13).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{CLIENT_TARGETS, TargetRules};
use crate::targetref::{InboundMatch, TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, check_spec};
use crate::violation::Violations;

/// The `MeshTrafficPermission` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshTrafficPermission;

/// Controls which clients may connect to the selected inbounds. Requires mTLS.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTrafficPermissionSpec {
    /// The inbounds that the policy protects. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// Clients by their tags. The last item that matches a client decides.
    pub from: Vec<TargetItem<PermissionConf>>,
    /// Clients by their SPIFFE IDs. If an inbound has any, the `from` items of all its policies
    /// have no effect.
    pub rules: Vec<PermissionRule>,
}

/// The decision for the clients of a `from` item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PermissionConf {
    /// What happens to the clients. Required.
    pub action: Option<PermissionAction>,
}

/// What happens to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
pub enum PermissionAction {
    /// The client may connect.
    Allow,
    /// HTTP requests get 403, and other connections are closed.
    Deny,
    /// The client may connect, and Envoy counts it in `rbac.shadow_denied`.
    AllowWithShadowDeny,
}

/// An entry of `rules`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PermissionRule {
    /// The clients, by decision.
    pub default: PermissionLists,
}

/// Clients by decision. A `deny` entry overrides the other entries of all policies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PermissionLists {
    /// The clients that are denied.
    pub deny: Vec<InboundMatch>,
    /// The clients that are allowed, but counted as if they were denied.
    pub allow_with_shadow_deny: Vec<InboundMatch>,
    /// The clients that are allowed.
    pub allow: Vec<InboundMatch>,
}

impl PermissionLists {
    /// Returns each list with its field name and action, strongest first.
    pub fn lists(&self) -> [(&'static str, PermissionAction, &[InboundMatch]); 3] {
        [
            ("deny", PermissionAction::Deny, &self.deny),
            (
                "allowWithShadowDeny",
                PermissionAction::AllowWithShadowDeny,
                &self.allow_with_shadow_deny,
            ),
            ("allow", PermissionAction::Allow, &self.allow),
        ]
    }
}

const TOP_LEVEL_KINDS: &[TargetKind] = &[
    TargetKind::Mesh,
    TargetKind::MeshSubset,
    TargetKind::MeshService,
    TargetKind::Service,
    TargetKind::MeshServiceSubset,
    TargetKind::Dataplane,
];

impl MeshTrafficPermissionSpec {
    /// Validates the spec. Zones do so too, because a Kuma control plane may have accepted it.
    pub fn violations(&self) -> Violations {
        check_spec(|checker| {
            let has_from = !self.from.is_empty();
            let has_rules = !self.rules.is_empty();
            let rules = TargetRules::kinds(TOP_LEVEL_KINDS).inbound(has_from || has_rules);
            checker.top_level(self.target_ref.as_ref(), rules);
            checker.rules_exclude_from(has_rules, has_from);
            let reason = "at least one of 'from' or 'rules' has to be defined";
            checker.reject_if(!has_from && !has_rules, "", reason);
            checker.each("rules", &self.rules, check_rule);
            checker.items("from", &self.from, CLIENT_TARGETS, |conf, checker| {
                checker.reject_if(conf.action.is_none(), "action", MUST_BE_DEFINED)
            });
        })
    }
}

fn check_rule(rule: &PermissionRule, checker: &mut FieldChecker<'_>) {
    let lists = rule.default.lists();
    let is_empty = lists.iter().all(|(_, _, clients)| clients.is_empty());
    let reason = "at least one of 'allow', 'allowWithShadowDeny', 'deny' has to be defined";
    checker.reject_if(is_empty, "", reason);
    // Kuma's paths omit `default`.
    for (name, _, clients) in lists.into_iter().rev() {
        checker.inbound_matches(name, clients);
    }
}

/// Rejects the fields of a reference in `from` that are ignored, where that would admit a client
/// that the author meant to keep out.
fn check_clients(target: &TargetRef, denies: bool, checker: &mut FieldChecker<'_>) {
    let reason = "would deny no client, because certificates have tags and not labels: use MeshSubset with tags";
    checker.reject_if(denies && !target.labels.is_empty(), "labels", reason);
    let reason =
        "would be ignored, so the entry would allow all types of proxy: use MeshSubset with tags";
    checker.reject_if(
        !denies && target.proxy_types.is_some(),
        "proxyTypes",
        reason,
    );
    let reason = "would be ignored, because a client is matched by its kuma.io/service tag: remove the field, and put that tag's value in name";
    checker.reject_if(!target.namespace.is_empty(), "namespace", reason);
    checker.reject_if(!target.section_name.is_empty(), "sectionName", reason);
}

/// Adds the warnings about a reference in `from`.
fn warn_about_clients(target: &TargetRef, checker: &mut FieldChecker<'_>) {
    let reason = "MeshService value for 'from[].targetRef.kind' is deprecated, use MeshSubset with 'kuma.io/service' instead";
    checker.reject_if(target.kind == TargetKind::MeshService, "kind", reason);
    let has_asterisk = target.tags.values().any(|value| value == "*");
    let reason =
        "matches no client, because * is not a wildcard here: remove the tag, or list its values";
    checker.reject_if(has_asterisk, "tags", reason);
}

impl JsonKind for MeshTrafficPermission {
    type Spec = MeshTrafficPermissionSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshTrafficPermission",
        "meshtrafficpermissions",
        &["mtp"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        spec.violations()
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.each("from", &spec.from, |item, checker| {
                let denies = item.default.action == Some(PermissionAction::Deny);
                check_clients(&item.target_ref, denies, &mut checker.at("targetRef"));
            });
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            // In a Kuma zone, an Exact spiffeID matches no certificate of the Mesh's mtls backend.
            let reason = "'from' field is deprecated and will be removed in 3.0; keep it while the mesh has a Kuma zone, and otherwise use 'rules' with spiffeID";
            checker.reject_if(!spec.from.is_empty(), "from", reason);
            checker.each("from", &spec.from, |item, checker| {
                warn_about_clients(&item.target_ref, &mut checker.at("targetRef"))
            });
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

impl TargetRefKind for MeshTrafficPermission {
    type Conf = PermissionConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, strict_fields};

    #[test]
    fn ignored_field_is_rejected_if_it_would_admit_clients() {
        for (target, action, field) in [
            (
                "kind: Mesh, proxyTypes: [Gateway]",
                "Allow",
                Some("proxyTypes"),
            ),
            ("kind: Mesh, proxyTypes: [Gateway]", "Deny", None),
            ("kind: MeshService, labels: {a: b}", "Allow", None),
            ("kind: MeshService, labels: {a: b}", "Deny", Some("labels")),
            (
                "kind: MeshService, name: a, namespace: b",
                "Deny",
                Some("namespace"),
            ),
            (
                "kind: MeshService, name: a, sectionName: b",
                "Allow",
                Some("sectionName"),
            ),
        ] {
            let yaml = format!(
                "type: MeshTrafficPermission\nname: p\nspec: {{from: [{{targetRef: {{{target}}}, default: {{action: {action}}}}}]}}"
            );
            let expected = field.map(|field| format!("spec.from[0].targetRef.{field}"));
            assert_eq!(strict_fields(&yaml), expected.as_slice(), "{yaml}");
        }
    }

    #[test]
    fn violations_have_kumas_field_paths() {
        let cases: [(&str, &[&str]); 5] = [
            (
                "targetRef: {kind: Dataplane, sectionName: http}, from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]",
                &[],
            ),
            (
                "targetRef: {kind: MeshGateway, name: edge}",
                &["spec.targetRef.kind", "spec"],
            ),
            (
                "from: [{targetRef: {kind: Dataplane}}]",
                &["spec.from[0].targetRef.kind", "spec.from[0].default.action"],
            ),
            (
                "from: [{targetRef: {kind: Mesh}, default: {action: ALLOW}}]",
                &["spec.from[0].default.action"],
            ),
            (
                "rules: [{default: {}}, {default: {deny: [{spiffeID: {type: Exact, value: web}}]}}]",
                &["spec.rules[0]", "spec.rules[1].deny[0].spiffeID"],
            ),
        ];
        for (spec, fields) in cases {
            let yaml = format!("type: MeshTrafficPermission\nname: p\nspec: {{{spec}}}");
            assert_eq!(kuma_fields(&yaml), fields, "{spec}");
        }
    }
}
