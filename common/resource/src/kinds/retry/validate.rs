//! Kuma's validation rules for a Retry (policies §4.7), except that zeros are allowed.
//! `numRetries: 0` disables retries and `perTryTimeout: 0s` disables the timeout, which is the only
//! way to override a more general policy that sets them.

use std::collections::BTreeMap;

use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http, grpc};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, HttpRetryOn, Retry as Spec};

use crate::validation::{
    CANNOT_BE_EMPTY, check_connection, check_positive_duration, check_required_duration,
};
use crate::violation::Violations;

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    check_connection(&spec.sources, &spec.destinations, &mut violations);
    let Some(conf) = &spec.conf else {
        violations.add("conf", CANNOT_BE_EMPTY);
        return violations;
    };
    if conf.http.is_none() && conf.grpc.is_none() && conf.tcp.is_none() {
        violations.add("conf", "must have at least one of http, grpc, tcp");
        return violations;
    }
    if let Some(http) = &conf.http {
        check_http(http, &mut violations);
    }
    if let Some(grpc) = &conf.grpc {
        check_grpc(grpc, &mut violations);
    }
    if let Some(tcp) = &conf.tcp
        && tcp.max_connect_attempts == 0
    {
        violations.add("conf.tcp.maxConnectAttempts", "has to be greater than 0");
    }
    violations
}

fn check_http(http: &Http, violations: &mut Violations) {
    if *http == Http::default() {
        violations.add("conf.http", CANNOT_BE_EMPTY);
        return;
    }
    check_back_off("conf.http", http.back_off.as_ref(), violations);
    for (index, method) in http.retriable_methods.iter().enumerate() {
        if *method == i32::from(HttpMethod::None) {
            violations.add(
                format!("conf.http.retriableMethods[{index}]"),
                CANNOT_BE_EMPTY,
            );
        }
    }
    for (index, condition) in http.retry_on.iter().enumerate() {
        if *condition == i32::from(HttpRetryOn::RetriableStatusCodes)
            && http.retriable_status_codes.is_empty()
        {
            violations.add(
                format!("conf.http.retryOn[{index}]"),
                "cannot be used without retriableStatusCodes",
            );
        }
    }
}

fn check_grpc(grpc: &Grpc, violations: &mut Violations) {
    if *grpc == Grpc::default() {
        violations.add("conf.grpc", CANNOT_BE_EMPTY);
        return;
    }
    let mut positions: BTreeMap<i32, Vec<String>> = BTreeMap::new();
    for (index, condition) in grpc.retry_on.iter().enumerate() {
        positions
            .entry(*condition)
            .or_default()
            .push(index.to_string());
    }
    let mut repeated: Vec<String> = positions
        .iter()
        .filter(|(_, indexes)| indexes.len() > 1)
        .map(|(condition, indexes)| {
            let name = grpc::RetryOn::try_from(*condition).map_or_else(
                |_| condition.to_string(),
                |condition| condition.as_str_name().to_owned(),
            );
            format!(
                "repeated value {name:?} at indexes [{}]",
                indexes.join(", ")
            )
        })
        .collect();
    repeated.sort();
    for reason in repeated {
        violations.add("conf.grpc.retryOn", reason);
    }
    check_back_off("conf.grpc", grpc.back_off.as_ref(), violations);
}

fn check_back_off(path: &str, back_off: Option<&BackOff>, violations: &mut Violations) {
    let Some(back_off) = back_off else {
        return;
    };
    let mut base_violations = Violations::new();
    check_required_duration(
        format!("{path}.backOff.baseInterval"),
        back_off.base_interval.as_ref(),
        &mut base_violations,
    );
    if base_violations.is_empty() {
        check_positive_duration(
            format!("{path}.backOff.maxInterval"),
            back_off.max_interval.as_ref(),
            violations,
        );
    }
    violations.extend(base_violations);
}
