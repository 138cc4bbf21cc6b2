//! Kuma's validation rules for a FaultInjection (policies §4.3), and strict rules for values that
//! Envoy rejects.

use torii_proto::kuma::mesh::v1alpha1::FaultInjection as Spec;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::Conf;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::conf::{Abort, Delay, ResponseBandwidth};

use super::bandwidth;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, TagRules, is_registered_status};

const DESTINATION_RULES: TagRules<'static> = TagRules {
    allowed_protocols: &["http", "http2", "grpc"],
    ..TagRules::SELECTOR
};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.selectors("sources", &spec.sources, TagRules::SELECTOR);
    checker.selectors("destinations", &spec.destinations, DESTINATION_RULES);
    check_conf(spec.conf.as_ref(), &mut checker.at("conf"));
}

fn check_conf(conf: Option<&Conf>, checker: &mut FieldChecker<'_>) {
    let delay = conf.and_then(|conf| conf.delay.as_ref());
    let abort = conf.and_then(|conf| conf.abort.as_ref());
    let bandwidth = conf.and_then(|conf| conf.response_bandwidth.as_ref());
    if delay.is_none_or(|fault| *fault == Delay::default())
        && abort.is_none_or(|fault| *fault == Abort::default())
        && bandwidth.is_none_or(|fault| *fault == ResponseBandwidth::default())
    {
        checker.reject("", "must have at least one of the faults configured");
    }
    checker.optional("delay", delay, |delay, checker| {
        checker.required_percentage("percentage", delay.percentage);
        checker.reject_if(delay.value.is_none(), "value", CANNOT_BE_EMPTY);
    });
    checker.optional("abort", abort, |abort, checker| {
        checker.required_percentage("percentage", abort.percentage);
        match abort.http_status {
            None => checker.reject("httpStatus", CANNOT_BE_EMPTY),
            Some(status) if is_registered_status(status) => {}
            Some(_) => checker.reject("httpStatus", "http status code is incorrect"),
        }
    });
    checker.optional("responseBandwidth", bandwidth, |bandwidth, checker| {
        checker.required_percentage("percentage", bandwidth.percentage);
        match &bandwidth.limit {
            None => checker.reject("limit", CANNOT_BE_EMPTY),
            Some(limit) if bandwidth::has_unit(limit) => {}
            Some(_) => checker.reject("limit", "has to be in kbps/mbps/gbps units"),
        }
    });
}

/// Envoy rejects a zero delay, statuses below 200, and limits below 1 kbps.
pub(super) fn check_strict(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(conf) = &spec.conf else {
        return;
    };
    let mut checker = checker.at("conf");
    if let Some(delay) = &conf.delay {
        checker.envoy_duration("delay.value", delay.value, 1);
    }
    let status = conf.abort.as_ref().and_then(|abort| abort.http_status);
    if status.is_some_and(|status| is_registered_status(status) && status < 200) {
        let reason = "must be 200 or greater, because it is the final status of the response";
        checker.reject("abort.httpStatus", reason);
    }
    let limit = conf
        .response_bandwidth
        .as_ref()
        .and_then(|bandwidth| bandwidth.limit.as_deref());
    if limit.is_some_and(|limit| {
        bandwidth::has_unit(limit) && bandwidth::parse_kbps(limit).is_none_or(|kbps| kbps == 0)
    }) {
        let reason = "must be a positive integer followed by kbps, mbps or gbps, e.g. 50 mbps";
        checker.reject("responseBandwidth.limit", reason);
    }
}
