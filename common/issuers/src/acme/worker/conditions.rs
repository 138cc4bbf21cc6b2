//! Reads what the gateways say about a certificate. Pure: no I/O, clock or randomness.

use std::sync::Arc;

use torii_gateway_api::GatewayResolver;
use torii_resource::Resource;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, ISSUED, ObjectStatus, PROGRAMMED, find,
};
use torii_resource::gateway_api::{EDGE_KINDS, KINDS, SUPPORTING_KINDS, SourceMeta};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label::ORIGIN;
use torii_store::View;

/// Returns whether any Gateway has accepted this generation of a certificate.
pub(super) fn is_accepted(status: &ObjectStatus, generation: i64) -> bool {
    status.observed_generation == generation
        && status
            .parents
            .iter()
            .any(|parent| find(&parent.conditions, ACCEPTED).is_some_and(ApiCondition::holds))
}

/// Returns whether a zone that had all of the global control plane's `view` would accept a certificate.
pub(super) fn is_accepted_as_stored(view: &View, certificate: &Resource) -> bool {
    let mut resolver = GatewayResolver::default();
    resolver.use_placeholders();
    let kinds = KINDS.iter().chain(&EDGE_KINDS).chain(&SUPPORTING_KINDS);
    for kind in kinds.filter(|kind| !kind.ends_with("Route")) {
        for stored in view.list(kind) {
            if stored.label(ORIGIN) == Some(ORIGIN_ZONE) {
                continue;
            }
            // Only a zone stores global objects under other names.
            let mut resource = Resource::clone(stored);
            resource.labels.remove(ORIGIN);
            // What cannot be decoded counts as missing.
            let _ = resolver.put(&stored.key, Some(&Arc::new(resource)), None);
        }
    }
    resolver.flush(&|_, _| None, &|_| None);
    let status = resolver.statuses().get(&certificate.key);
    status.is_some_and(|status| is_accepted(status, SourceMeta::of(certificate).generation))
}

/// Returns whether a Gateway lacks the answer of a zone, and none of its other zones refuses.
pub(super) fn is_undecided(status: &ObjectStatus) -> bool {
    status
        .parents
        .iter()
        .filter_map(|parent| find(&parent.conditions, ACCEPTED))
        .any(|accepted| accepted.status == ApiConditionStatus::Unknown)
}

/// Returns whether every gateway of a certificate has the route of its challenges. Until a zone knows
/// the thumbprint, the certificate is not accepted, or still has the failure from before.
pub(super) fn answers_challenges(status: &ObjectStatus, generation: i64) -> bool {
    let is_ready = |conditions: &[ApiCondition]| {
        let holds = |r#type| find(conditions, r#type).is_some_and(ApiCondition::holds);
        let has_failed = find(conditions, ISSUED)
            .is_some_and(|issued| issued.status == ApiConditionStatus::False);
        holds(ACCEPTED) && holds(PROGRAMMED) && !has_failed
    };
    status.observed_generation == generation
        && !status.parents.is_empty()
        && status
            .parents
            .iter()
            .all(|parent| is_ready(&parent.conditions))
}

#[cfg(test)]
mod tests {
    use torii_resource::gateway_api::ParentRef;
    use torii_resource::gateway_api::status::ParentStatus;

    use super::*;

    #[test]
    fn order_waits_for_every_gateway() {
        let answers = |generation, parents: &[&[(&str, bool)]]| {
            let parents = parents.iter().map(|conditions| ParentStatus {
                parent_ref: ParentRef::default(),
                gateway: String::new(),
                conditions: conditions
                    .iter()
                    .map(|(r#type, holds)| ApiCondition::new(r#type, *holds, "", ""))
                    .collect(),
            });
            let status = ObjectStatus {
                observed_generation: generation,
                parents: parents.collect(),
                ..ObjectStatus::default()
            };
            answers_challenges(&status, 2)
        };
        let ready: &[_] = &[(ACCEPTED, true), (PROGRAMMED, true)];
        assert!(answers(2, &[ready, ready]));
        assert!(!answers(1, &[ready]));
        assert!(!answers(2, &[]));
        assert!(!answers(2, &[ready, &[(ACCEPTED, true)]]));
        assert!(!answers(2, &[&[(ACCEPTED, false), (PROGRAMMED, true)]]));
        assert!(!answers(
            2,
            &[&[(ACCEPTED, true), (PROGRAMMED, true), (ISSUED, false)]]
        ));
    }
}
