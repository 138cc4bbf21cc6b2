//! The filter that answers the health endpoint of a GlobalTrafficPolicy.

use std::collections::BTreeMap;

use torii_ir::RequiredRule;
use torii_ir::name::SLOT_PREFIX;
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation as Mutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use torii_proto::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, Mutations,
};
use torii_proto::envoy::extensions::filters::http::health_check::v3::HealthCheck;
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::v3::Percent;

use super::{FILTER_PREFIX, SlotFilter, authentication, composite};
use crate::wire;

/// Without it, the routes of the health endpoint answer 503. Other routes use it to select their
/// credentials, which must happen first, and would cost every request a slot of its own.
pub(super) const HEALTH: SlotFilter = composite::filter("health", false, authentication::selection);

/// Returns the name of the filter's slot in the chains that use this route table.
pub(crate) fn slot(route_table: &str) -> String {
    format!("{SLOT_PREFIX}{route_table}:{}", HEALTH.name)
}

/// Returns whether an HTTP filter is that slot. Hosts disable it only to save its cost.
pub(crate) fn is_slot(name: &str) -> bool {
    super::is_slot(name) && name.rsplit(':').next() == Some(HEALTH.name)
}

/// Returns the name of the filter, and the configuration that answers 200 while `rules` are healthy.
pub(crate) fn config(rules: &[RequiredRule], min_healthy_percent: u32) -> (String, Any) {
    let mut percentages = BTreeMap::new();
    for rule in rules {
        // A sidecar accepts connections although its application has died. Only ejections show that.
        // The filter cannot ask for one cluster of several.
        if rule.is_in_mesh
            && let [only] = &rule.clusters[..]
        {
            percentages.insert(only, 1);
        }
        percentages.extend(rule.probe.iter().map(|name| (name, min_healthy_percent)));
    }
    let check = HealthCheck {
        pass_through_mode: Some(BoolValue { value: false }),
        cluster_min_healthy_percentages: percentages
            .into_iter()
            .map(|(name, percent)| {
                let value = f64::from(percent);
                (name.to_string(), Percent { value })
            })
            .collect(),
        ..HealthCheck::default()
    };
    // The filter names the gateway's service in this header.
    let removal = Action::Remove("x-envoy-upstream-healthchecked-cluster".to_owned());
    let without_detail = HeaderMutation {
        mutations: Some(Mutations {
            response_mutations: vec![Mutation {
                action: Some(removal),
            }],
            ..Mutations::default()
        }),
        ..HeaderMutation::default()
    };
    let filters = vec![
        wire::extension("headers", &without_detail),
        wire::extension("health", &check),
    ];
    (
        format!("{FILTER_PREFIX}{}", HEALTH.name),
        composite::always_all(filters),
    )
}
