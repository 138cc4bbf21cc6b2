//! Lists the checks of clients that a listener or rule makes, and those that it is freed from.

use std::sync::Arc;

use torii_gateway_api::edge::{AttachedPolicy, Defeat, MergedPolicies};
use torii_ir::edge::Protection;
use torii_resource::edge::FieldRole;

/// Returns the checks of the `merged` policies and of those from which the rule is `exempt`, if any.
pub(super) fn of(
    merged: &MergedPolicies<'_>,
    exempt: &[AttachedPolicy],
) -> Option<Arc<Protection>> {
    let mut protection = Protection::default();
    for entry in exempt {
        protection.waived.extend(entry.policy.check.clone());
    }
    for lost in &merged.lost {
        if lost.field.role == FieldRole::Restriction {
            let list = match lost.defeat {
                // The rule fails, and no other may serve its requests without either check.
                Defeat::Irreconcilable => &mut protection.checks,
                _ => &mut protection.waived,
            };
            list.extend(lost.policy.check.clone());
        }
    }
    for check in merged
        .selected
        .iter()
        .filter_map(|entry| entry.policy.check.as_ref())
    {
        if !protection.waived.contains(check) && !protection.checks.contains(check) {
            protection.checks.push(check.clone());
        }
    }
    (protection != Protection::default()).then(|| Arc::new(protection))
}
