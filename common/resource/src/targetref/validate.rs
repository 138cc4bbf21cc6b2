//! Kuma's validation of references and inbound matches (targetref §2.1, §2.2), which all targetRef
//! policies share.

use super::{BackendRef, InboundMatch, TargetKind, TargetRef};
use crate::name;
use crate::violation::Violations;

/// The name that Kuma's Gateway API controller gives a backend that does not exist.
const UNRESOLVED_BACKEND: &str = "kuma.io/unresolved-backend";

/// What a reference may contain at one place in a policy.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TargetRules<'a> {
    /// The allowed kinds.
    pub(crate) kinds: &'a [TargetKind],
    /// Whether a MeshGateway reference may have listener tags.
    pub(crate) listener_tags: bool,
    /// Whether the policy has `from` or `rules`, so that a Dataplane may have a `sectionName`.
    pub(crate) inbound: bool,
}

impl<'a> TargetRules<'a> {
    /// Allows these kinds, without listener tags and inbound sections.
    pub(crate) const fn kinds(kinds: &'a [TargetKind]) -> Self {
        Self {
            kinds,
            listener_tags: false,
            inbound: false,
        }
    }
}

/// Validates the reference at `path`, such as `spec.to[0].targetRef`.
pub(crate) fn target(
    path: &str,
    target: &TargetRef,
    rules: TargetRules<'_>,
    violations: &mut Violations,
) {
    let kind = target.kind;
    let mut add = |field: &str, reason: &str| violations.add(format!("{path}{field}"), reason);
    if !rules.kinds.contains(&kind) {
        return add(".kind", &format!("value '{kind}' is not supported"));
    }
    let allowed: &[&str] = match kind {
        TargetKind::Mesh => &["name", "proxyTypes"],
        TargetKind::MeshSubset => &["tags", "proxyTypes"],
        TargetKind::Dataplane | TargetKind::MeshService | TargetKind::MeshMultiZoneService => {
            &["name", "namespace", "labels", "sectionName"]
        }
        TargetKind::MeshExternalService | TargetKind::MeshHTTPRoute => {
            &["name", "namespace", "labels"]
        }
        TargetKind::MeshGateway if !rules.listener_tags => &["name"],
        TargetKind::MeshGateway | TargetKind::MeshServiceSubset => &["name", "tags"],
    };
    let proxy_types = target.proxy_types.as_deref();
    let (has_name, has_labels) = (!target.name.is_empty(), !target.labels.is_empty());
    let present = [
        ("name", has_name),
        ("mesh", !target.mesh.is_empty()),
        ("tags", !target.tags.is_empty()),
        ("labels", has_labels),
        ("namespace", !target.namespace.is_empty()),
        ("sectionName", !target.section_name.is_empty()),
        ("proxyTypes", proxy_types.is_some_and(|all| !all.is_empty())),
    ];
    for (field, is_set) in present {
        if is_set && !allowed.contains(&field) {
            let reason = format!("must not be set with kind {kind}");
            add(&format!(".{field}"), &reason);
        }
    }
    match kind {
        TargetKind::Mesh | TargetKind::MeshSubset => {
            if has_name && kind == TargetKind::Mesh {
                add(".name", "using name with kind Mesh is not yet supported");
            }
            if proxy_types.is_some_and(<[_]>::is_empty) {
                add(
                    ".proxyTypes",
                    "must be undefined or have at least one element",
                );
            }
        }
        TargetKind::Dataplane if !rules.inbound && !target.section_name.is_empty() => {
            add(".sectionName", "can only be used with inbound policies");
        }
        TargetKind::Dataplane => {}
        TargetKind::MeshGateway | TargetKind::MeshServiceSubset if !has_name => {
            add(".name", &format!("must be set when kind is {kind}"));
        }
        _ if !has_name && !has_labels => {
            add(
                "",
                &format!("name or labels must be set when kind is {kind}"),
            );
        }
        _ if !is_valid_name(&target.name) => add(
            ".name",
            "invalid characters: must consist of lower case alphanumeric characters, '-', '.' and '_'.",
        ),
        _ => {}
    }
    if allowed.contains(&"labels") && has_labels && (has_name || !target.namespace.is_empty()) {
        add(
            ".labels",
            "either labels or name and namespace must be specified",
        );
    }
    for (key, value) in &target.tags {
        if key.is_empty() {
            add(".tags", "tag name must be non-empty");
        } else if value.is_empty() {
            add(&format!(".tags[{key:?}]"), "tag value must be non-empty");
        }
    }
}

/// Validates the top-level reference of a policy that has one configuration for the whole proxy.
pub(crate) fn proxy_target(
    top: Option<&TargetRef>,
    listener_tags: bool,
    violations: &mut Violations,
) {
    use TargetKind::{Dataplane, Mesh, MeshGateway, MeshService, MeshServiceSubset, MeshSubset};
    let rules = TargetRules {
        listener_tags,
        ..TargetRules::kinds(&[
            Mesh,
            MeshSubset,
            MeshGateway,
            MeshService,
            MeshServiceSubset,
            Dataplane,
        ])
    };
    if let Some(top) = top {
        target("spec.targetRef", top, rules, violations);
    }
}

fn is_valid_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-._".contains(c);
    name == UNRESOLVED_BACKEND || name.chars().all(is_allowed)
}

/// Validates the backend at `path`, such as `spec.to[0].rules[0].default.backendRefs[0]`.
pub(crate) fn backend(
    path: &str,
    backend: &BackendRef,
    kinds: &[TargetKind],
    violations: &mut Violations,
) {
    target(path, &backend.target, TargetRules::kinds(kinds), violations);
    if backend.target.kind == TargetKind::MeshMultiZoneService && backend.port.is_none() {
        let reason = "must be defined with kind MeshMultiZoneService";
        violations.add(format!("{path}.port"), reason);
    }
}

/// Validates the conditions at `path`, such as `spec.rules[0].matches[0]`.
pub(crate) fn inbound_match(path: &str, conditions: &InboundMatch, violations: &mut Violations) {
    if let Some(id) = &conditions.spiffe_id
        && !is_spiffe_id(&id.value)
    {
        let reason =
            "must be a valid Spiffe ID: spiffe://TRUST-DOMAIN/PATH, without a trailing slash";
        violations.add(format!("{path}.spiffeID"), reason);
    }
    if let Some(sni) = &conditions.sni
        && !name::is_subdomain(&sni.value)
    {
        violations.add(format!("{path}.sni.value"), "must be a lowercase DNS name");
    }
}

/// Applies sections 2.1 and 2.2 of the SPIFFE ID standard.
fn is_spiffe_id(text: &str) -> bool {
    let is_valid = |part: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        !matches!(part, "" | "." | "..") && part.chars().all(is_allowed)
    };
    text.strip_prefix("spiffe://").is_some_and(|rest| {
        let domain = rest.split('/').next().unwrap_or_default();
        rest.split('/').all(is_valid) && !domain.contains(|c: char| c.is_ascii_uppercase())
    })
}

/// Adds Kuma's warning for a top-level reference of a deprecated kind (targetref §2.10).
pub(crate) fn warn_deprecated_target(target: Option<&TargetRef>, warnings: &mut Violations) {
    let Some(TargetRef { kind, labels, .. }) = target else {
        return;
    };
    if *kind == TargetKind::MeshService && !labels.is_empty() {
        let reason = "selects no proxy with kind MeshService: use kind Dataplane";
        warnings.add("spec.targetRef.labels", reason);
    }
    let replacement = match kind {
        TargetKind::MeshSubset | TargetKind::MeshService | TargetKind::MeshServiceSubset => {
            "Dataplane with labels instead"
        }
        TargetKind::MeshHTTPRoute => "MeshHTTPRoute in spec.to[].targetRef",
        _ => return,
    };
    let reason = format!("{kind} value for 'targetRef.kind' is deprecated, use {replacement}");
    warnings.add("spec.targetRef.kind", reason);
}
