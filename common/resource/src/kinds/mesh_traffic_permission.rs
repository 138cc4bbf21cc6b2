//! MeshTrafficPermission: which clients may connect to an inbound (targetref §4.13).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{self, TargetRules};
use crate::targetref::{InboundMatch, TargetItem, TargetKind, TargetRef, TargetRefKind};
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

const CLIENT_KINDS: [TargetKind; 4] = [
    TargetKind::Mesh,
    TargetKind::MeshSubset,
    TargetKind::MeshService,
    TargetKind::MeshServiceSubset,
];

impl MeshTrafficPermissionSpec {
    /// Validates the spec. Zones do so too, because a Kuma control plane may have accepted it.
    pub fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some(target) = &self.target_ref {
            let kinds = [&CLIENT_KINDS[..], &[TargetKind::Dataplane]].concat();
            let rules = TargetRules {
                inbound: !self.from.is_empty() || !self.rules.is_empty(),
                ..TargetRules::kinds(&kinds)
            };
            validate::target("spec.targetRef", target, rules, &mut violations);
        }
        if !self.from.is_empty() && !self.rules.is_empty() {
            violations.add("spec", "field 'from' must be empty when 'rules' is defined");
        } else if self.from.is_empty() && self.rules.is_empty() {
            violations.add(
                "spec",
                "at least one of 'from' or 'rules' has to be defined",
            );
        }
        for (index, rule) in self.rules.iter().enumerate() {
            let (path, lists) = (format!("spec.rules[{index}]"), rule.default.lists());
            if lists.iter().all(|(_, _, clients)| clients.is_empty()) {
                let reason =
                    "at least one of 'allow', 'allowWithShadowDeny', 'deny' has to be defined";
                violations.add(&path, reason);
            }
            // Kuma's paths omit `default`.
            for (name, _, clients) in lists.into_iter().rev() {
                validate_matches(&format!("{path}.{name}"), clients, &mut violations);
            }
        }
        for (index, item) in self.from.iter().enumerate() {
            let path = format!("spec.from[{index}].targetRef");
            let rules = TargetRules::kinds(&CLIENT_KINDS);
            validate::target(&path, &item.target_ref, rules, &mut violations);
            if item.default.action.is_none() {
                let path = format!("spec.from[{index}].default.action");
                violations.add(path, "must be defined");
            }
        }
        violations
    }
}

/// Validates the list of conditions at `path`. Each must have at least one.
pub(super) fn validate_matches(path: &str, matches: &[InboundMatch], violations: &mut Violations) {
    for (index, conditions) in matches.iter().enumerate() {
        let path = format!("{path}[{index}]");
        validate::inbound_match(&path, conditions, violations);
        if *conditions == InboundMatch::default() {
            violations.add(path, "must specify at least one of 'spiffeID' or 'sni'");
        }
    }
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
        let mut violations = Violations::new();
        for (index, item) in spec.from.iter().enumerate() {
            if item.default.action == Some(PermissionAction::Deny)
                && !item.target_ref.labels.is_empty()
            {
                let reason = "would deny no client, because certificates have tags and not labels: use MeshSubset with tags";
                violations.add(format!("spec.from[{index}].targetRef.labels"), reason);
            }
        }
        violations
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut warnings = Violations::new();
        if !spec.from.is_empty() {
            let reason = "'from' field is deprecated and will be removed in 3.0, use 'rules' with spiffeID instead";
            warnings.add("spec.from", reason);
        }
        for (index, TargetItem { target_ref, .. }) in spec.from.iter().enumerate() {
            let path = format!("spec.from[{index}].targetRef");
            if target_ref.kind == TargetKind::MeshService {
                let reason = "MeshService value for 'from[].targetRef.kind' is deprecated, use MeshSubset with 'kuma.io/service' instead";
                warnings.add(format!("{path}.kind"), reason);
            }
            if !target_ref.labels.is_empty() {
                let reason = "matches no client, because certificates have tags and not labels: use MeshSubset with tags";
                warnings.add(format!("{path}.labels"), reason);
            }
            if target_ref.proxy_types.is_some() {
                let reason =
                    "is ignored, so the entry matches all types of proxy: use MeshSubset with tags";
                warnings.add(format!("{path}.proxyTypes"), reason);
            }
            if target_ref.tags.values().any(|value| value == "*") {
                let reason = "matches no client, because * is not a wildcard here: remove the tag, or list its values";
                warnings.add(format!("{path}.tags"), reason);
            }
        }
        validate::warn_deprecated_target(spec.target_ref.as_ref(), &mut warnings);
        warnings
    }
}

impl TargetRefKind for MeshTrafficPermission {
    type Conf = PermissionConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_fields;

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
