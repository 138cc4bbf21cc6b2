//! Sums up the statuses that several zones give one object. Pure: no I/O, clock or randomness.
//!
//! A condition reports a fault if any zone does. Otherwise it is `Unknown` while a zone is
//! disconnected or behind, and else it has the value that it has in all zones.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::gateway_api::{is_fault, is_negative, reason, unknown};
use torii_resource::gateway_api::GatewayAddress;
use torii_resource::gateway_api::budget::{BudgetUsage, GatewayCost};
use torii_resource::gateway_api::status::{
    ApiCondition, ApiConditionStatus, BUDGET_VALID, FAILOVER, KEYS_CURRENT, ListenerStatus,
    ObjectStatus, find,
};

/// Kubernetes rejects the status of a Gateway with more addresses.
pub(super) const MAX_ADDRESSES: usize = 16;
/// Number of zones that a message names, and the characters that it takes from each.
const MAX_NAMED_ZONES: usize = 8;
const MAX_DETAIL_CHARS: usize = 900;

/// Whether a zone's answer is about the current version of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    Current,
    /// The zone is connected, and has yet to report on this version.
    Behind,
    /// The zone is not connected, but may be serving.
    Disconnected,
    /// The Gateway names a zone that cannot receive it, for this reason.
    Unsupported(&'static str),
}

/// What one zone says about an object or a part of it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ZoneAnswer<'a, T> {
    pub(super) zone: &'a str,
    pub(super) freshness: Freshness,
    /// The last report, which is outdated unless `freshness` is `Current`.
    pub(super) value: Option<T>,
}

impl<'a, T: Copy> ZoneAnswer<'a, T> {
    pub(super) fn part<U>(&self, part: impl FnOnce(T) -> Option<U>) -> ZoneAnswer<'a, U> {
        ZoneAnswer {
            zone: self.zone,
            freshness: self.freshness,
            value: self.value.and_then(part),
        }
    }
}

/// Sums up the conditions of the types in `required`, and of any other type that a zone reports.
pub(super) fn conditions(
    answers: &[ZoneAnswer<'_, &[ApiCondition]>],
    required: &[&str],
) -> Vec<ApiCondition> {
    let mut types = required.to_vec();
    for condition in answers.iter().filter_map(|answer| answer.value).flatten() {
        if !types.contains(&condition.r#type.as_str()) {
            types.push(&condition.r#type);
        }
    }
    let sum = |r#type| {
        let in_zones = answers
            .iter()
            .filter_map(|answer| Some((answer.zone, in_zone(answer, r#type)?)));
        condition(r#type, &in_zones.collect::<Vec<_>>(), answers.len())
    };
    types.into_iter().filter_map(sum).collect()
}

/// Returns whether a zone leaves out a condition of this type unless it has something to say.
fn is_optional(r#type: &str) -> bool {
    is_negative(r#type)
        || [BUDGET_VALID, FAILOVER, KEYS_CURRENT].contains(&r#type)
        || r#type.ends_with("Affected")
}

/// Returns the condition that counts for one zone.
pub(super) fn in_zone(
    answer: &ZoneAnswer<'_, &[ApiCondition]>,
    r#type: &str,
) -> Option<ApiCondition> {
    let reported = answer.value.and_then(|all| find(all, r#type)).cloned();
    if is_optional(r#type) {
        return reported
            .filter(|condition| answer.freshness == Freshness::Current || !is_fault(condition));
    }
    Some(match answer.freshness {
        Freshness::Current => reported.unwrap_or_else(|| {
            ApiCondition::new(
                r#type,
                false,
                reason::INVALID,
                "the zone does not accept it",
            )
        }),
        Freshness::Behind => unknown(r#type, reason::PENDING, "has yet to report on this version"),
        Freshness::Disconnected => unknown(r#type, reason::ZONE_UNAVAILABLE, "is not connected"),
        Freshness::Unsupported(why) => {
            ApiCondition::new(r#type, false, reason::ZONE_UNAVAILABLE, why)
        }
    })
}

fn condition(r#type: &str, zones: &[(&str, ApiCondition)], total: usize) -> Option<ApiCondition> {
    // `Pending` tells a reader to keep its last answer, so any other reason comes first.
    let rank = |condition: &ApiCondition| match condition.status {
        _ if is_fault(condition) => 0,
        ApiConditionStatus::Unknown if condition.reason != reason::PENDING => 1,
        ApiConditionStatus::Unknown => 2,
        _ => 3,
    };
    let mut zones: Vec<_> = zones.iter().collect();
    zones.sort_by_key(|(_, condition)| (rank(condition), condition.message.is_empty()));
    let Some((_, first)) = zones.first() else {
        let message = "no zone that supports Gateway API is selected";
        return (!is_optional(r#type)).then(|| unknown(r#type, reason::ZONE_UNAVAILABLE, message));
    };
    let holding = zones
        .iter()
        .filter(|(_, condition)| condition.holds())
        .count();
    let mut message = format!("true in {holding} of {total} zones");
    let notable = zones
        .iter()
        .filter(|(_, condition)| !condition.message.is_empty());
    for (zone, condition) in notable.take(MAX_NAMED_ZONES) {
        let detail: String = condition.message.chars().take(MAX_DETAIL_CHARS).collect();
        message.push_str(&format!("; {zone}: {}: {detail}", condition.reason));
    }
    Some(ApiCondition {
        message,
        ..first.clone()
    })
}

/// Sums up a Gateway or ListenerSet. The addresses of a zone that does not report are kept, because
/// it keeps serving, and those of a drained zone are left out. Counts are the largest of any zone, because
/// zones can attach their own objects.
pub(super) fn gateway(
    answers: &[ZoneAnswer<'_, &ObjectStatus>],
    required: &[&str],
    is_drained: impl Fn(&str) -> bool,
) -> ObjectStatus {
    let statuses = || answers.iter().filter_map(|answer| answer.value);
    let is_current = |answer: &&ZoneAnswer<'_, _>| answer.freshness == Freshness::Current;
    let mut preferred = answers.iter().filter(is_current).chain(answers);
    let listeners =
        preferred.find_map(|answer| answer.value.filter(|status| !status.listeners.is_empty()));
    let listeners = listeners
        .iter()
        .flat_map(|status| &status.listeners)
        .map(|listener| {
            let of_zones: Vec<_> = answers
                .iter()
                .map(|answer| {
                    answer.part(|status| {
                        status
                            .listeners
                            .iter()
                            .find(|entry| entry.name == listener.name)
                    })
                })
                .collect();
            let routes = of_zones.iter().filter_map(|answer| answer.value);
            let of_zones_conditions = of_zones
                .iter()
                .map(|answer| answer.part(|status| Some(&*status.conditions)));
            ListenerStatus {
                attached_routes: routes
                    .map(|status| status.attached_routes)
                    .max()
                    .unwrap_or(0),
                conditions: conditions(&of_zones_conditions.collect::<Vec<_>>(), &[]),
                ..listener.clone()
            }
        });
    let zone_conditions = answers
        .iter()
        .map(|answer| answer.part(|status| Some(&*status.conditions)));
    ObjectStatus {
        conditions: conditions(&zone_conditions.collect::<Vec<_>>(), required),
        listeners: listeners.collect(),
        attached_listener_sets: statuses()
            .filter_map(|status| status.attached_listener_sets)
            .max(),
        addresses: addresses(answers, is_drained).listed,
        budget: highest_usage(statuses().filter_map(|status| status.budget.as_deref())),
        ..ObjectStatus::default()
    }
}

/// Returns the most that each namespace uses in any zone.
fn highest_usage<'a>(mut zones: impl Iterator<Item = &'a BudgetUsage>) -> Option<Box<BudgetUsage>> {
    let mut highest = zones.next()?.clone();
    for (namespace, used) in zones.flat_map(|zone| &zone.used) {
        let known = highest.used.entry(namespace.clone()).or_default();
        *known = GatewayCost::from_fn(|resource| known.get(resource).max(used.get(resource)));
    }
    Some(Box::new(highest))
}

/// The addresses of a Gateway in all its zones.
pub(super) struct Addresses<'a> {
    /// At most [`MAX_ADDRESSES`], sorted.
    pub(super) listed: Vec<GatewayAddress>,
    /// The number of addresses that did not fit, by zone.
    pub(super) omitted: BTreeMap<&'a str, usize>,
}

/// Takes one address from each zone in turn, so that no zone can displace another.
pub(super) fn addresses<'a>(
    answers: &[ZoneAnswer<'a, &ObjectStatus>],
    is_drained: impl Fn(&str) -> bool,
) -> Addresses<'a> {
    let mut candidates = Vec::new();
    for answer in answers {
        let Some(status) = answer.value else { continue };
        let sorted: BTreeSet<_> = status
            .addresses
            .iter()
            .map(|address| (&address.value, &address.r#type))
            .collect();
        for (turn, address) in sorted.into_iter().enumerate() {
            candidates.push((turn, answer.zone, address));
        }
    }
    // Without any address, external-dns would delete the record of a zone that still serves.
    if candidates.iter().any(|&(_, zone, _)| !is_drained(zone)) {
        candidates.retain(|&(_, zone, _)| !is_drained(zone));
    }
    candidates.sort_unstable();
    let mut chosen = BTreeSet::new();
    let mut omitted = BTreeMap::<_, usize>::new();
    for (_, zone, address) in candidates {
        if chosen.len() < MAX_ADDRESSES {
            chosen.insert(address);
        } else if !chosen.contains(&address) {
            *omitted.entry(zone).or_default() += 1;
        }
    }
    let listed = chosen.into_iter().map(|(value, r#type)| GatewayAddress {
        r#type: r#type.clone(),
        value: value.clone(),
    });
    Addresses {
        listed: listed.collect(),
        omitted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zone_with_many_addresses_displaces_no_other_zone() {
        let status = |network: &str, count: usize| ObjectStatus {
            addresses: (0..count)
                .map(|host| GatewayAddress {
                    r#type: None,
                    value: format!("{network}.{host}"),
                })
                .collect(),
            ..ObjectStatus::default()
        };
        let zones = [
            ("east", status("192.0.2", 16)),
            ("west", status("203.0.113", 2)),
        ];
        let answers = zones.each_ref().map(|(zone, status)| ZoneAnswer {
            zone,
            freshness: Freshness::Current,
            value: Some(status),
        });
        let all = addresses(&answers, |_| false);
        assert_eq!(all.listed.len(), MAX_ADDRESSES);
        assert!(all.listed.ends_with(&zones[1].1.addresses));
        assert_eq!(all.omitted, BTreeMap::from([("east", 2)]));
        assert!(
            addresses(&answers, |zone| zone == "west")
                .omitted
                .is_empty()
        );
    }
}
