//! Kuma's validation rules for the destinations of a TrafficRoute (policies §4.9). Request matching
//! and modification are in `http`.

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute as Spec;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::LbType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::{Conf, LoadBalancer};

use super::http;
use super::target::check_target;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker};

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

fn check_balancer(balancer: &LoadBalancer, checker: &mut FieldChecker<'_>) {
    if let Some(LbType::RingHash(ring)) = &balancer.lb_type
        && !HASH_FUNCTIONS.contains(&ring.hash_function.as_str())
    {
        let reason = format!("must be one of {}", HASH_FUNCTIONS.join(", "));
        checker.reject("ringHash.hashFunction", reason);
    }
}
