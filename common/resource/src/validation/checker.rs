//! Kuma's checks of single values, and of the parts that traffic policies have in common.

use std::fmt::Display;

use crate::json_kind::{GoDuration, IntOrString};
use crate::targetref::validate::{self, TargetRules};
use crate::targetref::{TargetItem, TargetKind, TargetRef};
use crate::violation::Violations;

pub(crate) const MUST_BE_DEFINED: &str = "must be defined";
pub(crate) const MUST_NOT_BE_EMPTY: &str = "must not be empty";
pub(crate) const MUST_BE_POSITIVE: &str = "must be greater than 0";
pub(crate) const MUST_BE_A_NUMBER: &str = "string must be a valid number";
const MUST_BE_POSITIVE_WHEN_DEFINED: &str = "must be greater than zero when defined";

/// The top-level kinds of traffic policies. Only some of them can target the last one.
const TOP_LEVEL_KINDS: [TargetKind; 7] = [
    TargetKind::Mesh,
    TargetKind::MeshSubset,
    TargetKind::Dataplane,
    TargetKind::MeshGateway,
    TargetKind::MeshService,
    TargetKind::MeshServiceSubset,
    TargetKind::MeshHTTPRoute,
];

/// The kinds in `to` of a policy that configures clusters.
pub(crate) const CLUSTER_TARGETS: &[TargetKind] = &[
    TargetKind::Mesh,
    TargetKind::MeshService,
    TargetKind::MeshExternalService,
    TargetKind::MeshMultiZoneService,
];

/// Returns the kinds in `to` of a policy that configures routes, given its top-level kind.
pub(crate) fn route_targets(top: TargetKind) -> &'static [TargetKind] {
    match top {
        TargetKind::MeshGateway | TargetKind::MeshHTTPRoute => {
            &[TargetKind::Mesh, TargetKind::MeshExternalService]
        }
        _ => &[
            TargetKind::Mesh,
            TargetKind::MeshService,
            TargetKind::MeshExternalService,
            TargetKind::MeshMultiZoneService,
            TargetKind::MeshHTTPRoute,
        ],
    }
}

/// Adds violations for the fields of one object. A field name may be a relative path, or empty for
/// the object itself.
pub(crate) struct FieldChecker<'a> {
    path: String,
    violations: &'a mut Violations,
}

/// Runs `check` on the object `spec`, and returns its violations.
pub(crate) fn check_spec(check: impl FnOnce(&mut FieldChecker<'_>)) -> Violations {
    let mut violations = Violations::new();
    check(&mut FieldChecker {
        path: "spec".to_owned(),
        violations: &mut violations,
    });
    violations
}

impl FieldChecker<'_> {
    fn path(&self, field: &str) -> String {
        let dot = if field.is_empty() { "" } else { "." };
        format!("{}{dot}{field}", self.path)
    }

    /// Returns the checker of a nested object.
    pub(crate) fn at(&mut self, field: &str) -> FieldChecker<'_> {
        FieldChecker {
            path: self.path(field),
            violations: self.violations,
        }
    }

    /// Runs `check` on each element of a list.
    pub(crate) fn each<'v, T: 'v>(
        &mut self,
        field: &str,
        items: impl IntoIterator<Item = &'v T>,
        mut check: impl FnMut(&'v T, &mut FieldChecker<'_>),
    ) {
        for (index, item) in items.into_iter().enumerate() {
            check(item, &mut self.at(&format!("{field}[{index}]")));
        }
    }

    /// Adds a violation if `is_invalid`.
    pub(crate) fn reject_if(&mut self, is_invalid: bool, field: &str, reason: impl Display) {
        if is_invalid {
            self.violations.add(self.path(field), reason.to_string());
        }
    }

    pub(crate) fn positive_duration(&mut self, field: &str, value: Option<GoDuration>) {
        let is_invalid = value.is_some_and(|value| value.nanos <= 0);
        self.reject_if(is_invalid, field, MUST_BE_POSITIVE_WHEN_DEFINED);
    }

    pub(crate) fn non_negative_duration(&mut self, field: &str, value: Option<GoDuration>) {
        let is_invalid = value.is_some_and(|value| value.nanos < 0);
        self.reject_if(is_invalid, field, "must not be negative when defined");
    }

    pub(crate) fn positive_signed(&mut self, field: &str, value: Option<i32>) {
        let is_invalid = value.is_some_and(|value| value <= 0);
        self.reject_if(is_invalid, field, MUST_BE_POSITIVE_WHEN_DEFINED);
    }

    pub(crate) fn positive(&mut self, field: &str, value: Option<u32>) {
        self.reject_if(value == Some(0), field, MUST_BE_POSITIVE);
    }

    pub(crate) fn range(&mut self, field: &str, value: Option<impl Into<i64>>, min: i64, max: i64) {
        let is_invalid = value.is_some_and(|value| !(min..=max).contains(&value.into()));
        let reason = format_args!("must be in inclusive range [{min}, {max}]");
        self.reject_if(is_invalid, field, reason);
    }

    pub(crate) fn percentage(&mut self, field: &str, value: Option<&IntOrString>) {
        let number = value.map(IntOrString::to_f64);
        self.reject_if(number == Some(None), field, MUST_BE_A_NUMBER);
        let is_invalid = number
            .flatten()
            .is_some_and(|number| !(0.0..=100.0).contains(&number));
        self.reject_if(is_invalid, field, "must be in inclusive range [0.0, 100.0]");
    }

    /// Checks a header name against the pattern in Kuma's schema.
    pub(crate) fn header_name(&mut self, field: &str, name: &str) {
        let is_valid = crate::validation::is_header_name(name)
            && name.len() <= 256
            && !name.contains(|c: char| c.is_ascii_uppercase());
        let reason = "must be a header name in lowercase, of 1 to 256 characters";
        self.reject_if(!is_valid, field, reason);
    }

    /// Rejects the characters that Envoy does not allow in a header or path.
    pub(crate) fn header_text(&mut self, field: &str, text: &str) {
        let is_invalid = text.contains(|c: char| c.is_ascii_control() && c != '\t');
        self.reject_if(is_invalid, field, "must not contain control characters");
    }

    /// Checks the top-level `targetRef` and returns its kind. `routes` is whether it may be a
    /// MeshHTTPRoute, and `inbound` whether the policy has `from` or `rules`.
    pub(crate) fn top_level(
        &mut self,
        target: Option<&TargetRef>,
        routes: bool,
        inbound: bool,
    ) -> TargetKind {
        let Some(target) = target else {
            return TargetKind::Mesh;
        };
        let rules = TargetRules {
            kinds: &TOP_LEVEL_KINDS[..TOP_LEVEL_KINDS.len() - usize::from(!routes)],
            listener_tags: true,
            inbound,
        };
        validate::target(&self.path("targetRef"), target, rules, self.violations);
        target.kind
    }

    /// Checks the `targetRef` of an item.
    pub(crate) fn target(&mut self, target: &TargetRef, kinds: &[TargetKind]) {
        let path = self.path("targetRef");
        validate::target(&path, target, TargetRules::kinds(kinds), self.violations);
    }

    /// Checks the items of `to` or `from`: their references, and with `check` their `default`.
    pub(crate) fn items<C>(
        &mut self,
        field: &str,
        items: &[TargetItem<C>],
        kinds: &[TargetKind],
        check: impl Fn(&C, &mut FieldChecker<'_>),
    ) {
        self.each(field, items, |item, checker| {
            checker.target(&item.target_ref, kinds);
            check(&item.default, &mut checker.at("default"));
        });
    }

    /// Checks the conditions of an entry of `rules`.
    pub(crate) fn inbound_match(&mut self, conditions: &crate::targetref::InboundMatch) {
        validate::inbound_match(&self.path, conditions, self.violations);
    }

    /// Checks that a policy has either `rules`, or any of `to` and `from`.
    pub(crate) fn directions(&mut self, has_rules: bool, has_to_or_from: bool) {
        let reason = "fields 'to' and 'from' must be empty when 'rules' is defined";
        self.reject_if(has_rules && has_to_or_from, "", reason);
        let reason = "at least one of 'from', 'to' or 'rules' has to be defined";
        self.reject_if(!has_rules && !has_to_or_from, "", reason);
    }

    /// Adds the warnings for a deprecated top-level kind and for `from`.
    pub(crate) fn deprecations(&mut self, target: Option<&TargetRef>, has_from: bool) {
        self.reject_if(
            has_from,
            "from",
            "'from' field is deprecated, use 'rules' instead",
        );
        validate::warn_deprecated_target(target, self.violations);
    }
}
