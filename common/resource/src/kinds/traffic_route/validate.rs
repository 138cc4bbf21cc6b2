//! Kuma's validation rules for the destinations of a TrafficRoute (policies §4.9). Request matching
//! and modification are in `http`.

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute as Spec;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::LbType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::{Conf, LoadBalancer, Split};

use super::http;
use crate::tags::Tags;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, TagRules};

const HASH_FUNCTIONS: [&str; 2] = ["XX_HASH", "MURMUR_HASH_2"];

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.connection(&spec.sources, &spec.destinations);
    checker.required("conf", spec.conf.as_ref(), CANNOT_BE_EMPTY, check_conf);
}

fn check_conf(conf: &Conf, checker: &mut FieldChecker<'_>) {
    check_target(&conf.split, &conf.destination, checker);
    checker.optional("loadBalancer", conf.load_balancer.as_ref(), check_balancer);
    checker.each("http", &conf.http, http::check);
}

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

fn check_balancer(balancer: &LoadBalancer, checker: &mut FieldChecker<'_>) {
    if let Some(LbType::RingHash(ring)) = &balancer.lb_type
        && !HASH_FUNCTIONS.contains(&ring.hash_function.as_str())
    {
        let reason = format!("must be one of {}", HASH_FUNCTIONS.join(", "));
        checker.reject("ringHash.hashFunction", reason);
    }
}
