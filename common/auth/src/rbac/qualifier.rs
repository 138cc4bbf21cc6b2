//! Evaluates the `when` conditions of a rule.

use std::collections::BTreeMap;

use serde_json::Value;
use torii_resource::kinds::access_role::{
    AccessQualifier, ItemCondition, SelectorCondition, TargetCondition,
};

use super::target::Target;

/// Returns whether `pattern`, which may end with `*`, matches everything that `value` does.
pub(super) fn covers(pattern: &str, value: &str) -> bool {
    pattern
        .strip_suffix('*')
        .map_or(pattern == value, |prefix| value.starts_with(prefix))
}

/// Returns whether a target meets the qualifiers of a rule.
pub(super) fn is_met(qualifiers: &[AccessQualifier], target: &Target<'_>) -> bool {
    if qualifiers.is_empty() {
        return true;
    }
    let mut qualifiers = qualifiers.iter();
    if let Some(tags) = target.token_tags {
        return qualifiers
            .filter_map(|qualifier| qualifier.dp_token.as_ref())
            .any(|token| {
                token.tags.iter().all(|tag| {
                    tags.get(&tag.name).is_some_and(|values| {
                        !values.is_empty() && values.iter().all(|value| covers(&tag.value, value))
                    })
                })
            });
    }
    let spec = target.fields();
    if spec.is_null() {
        return false;
    }
    if target.kind.is_some_and(|kind| kind.is_target_ref_policy()) {
        return is_met_by_policy(qualifiers, spec);
    }
    qualifiers.any(|qualifier| {
        let mut lists = [
            (&qualifier.sources, &spec["sources"]),
            (&qualifier.destinations, &spec["destinations"]),
            (&qualifier.selectors, &spec["selectors"]),
        ]
        .into_iter()
        .filter_map(|(condition, list)| Some((condition.as_ref()?, list)))
        .peekable();
        lists.peek().is_some() && lists.all(|(condition, list)| selectors_match(condition, list))
    })
}

/// Each part of a targetRef policy must meet a qualifier that its top-level target meets too.
fn is_met_by_policy<'a>(
    qualifiers: impl Iterator<Item = &'a AccessQualifier>,
    spec: &Value,
) -> bool {
    let mut for_target = Vec::new();
    for qualifier in qualifiers {
        let has_items = qualifier.to.is_some() || qualifier.from.is_some();
        let is_for_target = qualifier
            .target_ref
            .as_ref()
            .map_or(has_items, |condition| {
                target_matches(condition, &spec["targetRef"])
            });
        if is_for_target && !has_items {
            return true;
        }
        for_target.extend(is_for_target.then_some(qualifier));
    }
    let items_match = |field: &str, condition: fn(&AccessQualifier) -> Option<&ItemCondition>| {
        spec[field].as_array().into_iter().flatten().all(|item| {
            let mut conditions = for_target
                .iter()
                .filter_map(|qualifier| condition(qualifier));
            conditions.any(|condition| target_matches(&condition.target_ref, &item["targetRef"]))
        })
    };
    // These apply to all traffic, so a qualifier for some of it does not allow them.
    let has_only_items = spec["default"].is_null() && spec["rules"].is_null();
    !for_target.is_empty()
        && has_only_items
        && items_match("to", |qualifier| qualifier.to.as_ref())
        && items_match("from", |qualifier| qualifier.from.as_ref())
}

fn target_matches(condition: &TargetCondition, reference: &Value) -> bool {
    let text = |field: &str| reference[field].as_str().unwrap_or_default();
    let is_named = !condition.name.is_empty();
    let has_labels = reference["labels"]
        .as_object()
        .is_some_and(|labels| !labels.is_empty());
    reference["kind"].as_str().unwrap_or("Mesh") == condition.kind.to_string()
        && (!is_named || text("name") == condition.name && !has_labels)
        && (!is_named && condition.namespace.is_empty() || text("namespace") == condition.namespace)
        && has_tags(&condition.tags, &reference["tags"])
        && has_tags(&condition.labels, &reference["labels"])
}

fn selectors_match(condition: &SelectorCondition, selectors: &Value) -> bool {
    selectors.as_array().is_some_and(|selectors| {
        !selectors.is_empty()
            && selectors
                .iter()
                .all(|selector| has_tags(&condition.r#match, &selector["match"]))
    })
}

fn has_tags(required: &BTreeMap<String, String>, tags: &Value) -> bool {
    required.iter().all(|(key, pattern)| {
        tags[key]
            .as_str()
            .is_some_and(|value| covers(pattern, value))
    })
}
