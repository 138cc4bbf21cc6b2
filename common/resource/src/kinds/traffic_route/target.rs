//! Validates the destination or split of a TrafficRoute or one of its rules.

use torii_proto::kuma::mesh::v1alpha1::traffic_route::Split;

use crate::tags::Tags;
use crate::validation::{FieldChecker, TagRules};

/// Requires exactly one of `split` and `destination`.
pub(super) fn check_target(split: &[Split], destination: &Tags, checker: &mut FieldChecker<'_>) {
    match (split.is_empty(), destination.is_empty()) {
        (true, true) => checker.reject("", "requires either \"destination\" or \"split\""),
        (false, false) => checker.reject(
            "",
            "\"split\" cannot be defined at the same time as \"destination\"",
        ),
        (false, true) => check_split(split, checker),
        (true, false) => checker.tags("destination", destination, TagRules::SERVICE_SELECTOR),
    }
}

fn check_split(split: &[Split], checker: &mut FieldChecker<'_>) {
    checker.each("split", split, |entry, checker| {
        checker.reject_if(entry.weight.is_none(), "weight", "needs to be defined");
        checker.tags(
            "destination",
            &entry.destination,
            TagRules::SERVICE_SELECTOR,
        );
    });
    if split.iter().all(|entry| entry.weight.unwrap_or(0) == 0) {
        let reason = "there must be at least one split entry with weight above 0";
        checker.reject("split", reason);
    }
}
