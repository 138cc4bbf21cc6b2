//! Kuma's validation rules for a Retry (policies §4.7), except that zeros are allowed.
//! `numRetries: 0` disables retries and `perTryTimeout: 0s` disables the timeout, which is the only
//! way to override a more general policy that sets them.

use std::collections::BTreeMap;

use torii_proto::kuma::mesh::v1alpha1::retry::Conf;
use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http, grpc};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, HttpRetryOn, Retry as Spec};

use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, is_zero_or_out_of_range};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.connection(&spec.sources, &spec.destinations);
    checker.required("conf", spec.conf.as_ref(), CANNOT_BE_EMPTY, check_conf);
}

fn check_conf(conf: &Conf, checker: &mut FieldChecker<'_>) {
    if conf.http.is_none() && conf.grpc.is_none() && conf.tcp.is_none() {
        checker.reject("", "must have at least one of http, grpc, tcp");
    }
    checker.optional("http", conf.http.as_ref(), check_http);
    checker.optional("grpc", conf.grpc.as_ref(), check_grpc);
    if let Some(tcp) = &conf.tcp
        && tcp.max_connect_attempts == 0
    {
        checker.reject("tcp.maxConnectAttempts", "has to be greater than 0");
    }
}

fn check_http(http: &Http, checker: &mut FieldChecker<'_>) {
    checker.reject_if(*http == Http::default(), "", CANNOT_BE_EMPTY);
    checker.optional("backOff", http.back_off.as_ref(), check_back_off);
    let methods = &http.retriable_methods;
    checker.each("retriableMethods", methods, |method, checker| {
        checker.reject_if(*method == i32::from(HttpMethod::None), "", CANNOT_BE_EMPTY)
    });
    checker.each("retryOn", &http.retry_on, |condition, checker| {
        if *condition == i32::from(HttpRetryOn::RetriableStatusCodes)
            && http.retriable_status_codes.is_empty()
        {
            checker.reject("", "cannot be used without retriableStatusCodes");
        }
    });
}

fn check_grpc(grpc: &Grpc, checker: &mut FieldChecker<'_>) {
    checker.reject_if(*grpc == Grpc::default(), "", CANNOT_BE_EMPTY);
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
        checker.reject("retryOn", reason);
    }
    checker.optional("backOff", grpc.back_off.as_ref(), check_back_off);
}

/// `maxInterval` is checked only if `baseInterval` is valid.
fn check_back_off(back_off: &BackOff, checker: &mut FieldChecker<'_>) {
    checker.required_duration("baseInterval", back_off.base_interval);
    if !back_off.base_interval.is_none_or(is_zero_or_out_of_range) {
        checker.nonzero_duration("maxInterval", back_off.max_interval);
    }
}
