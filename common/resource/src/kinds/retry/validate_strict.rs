//! Rejects Retry policies that Kuma accepts but Envoy does not (gateway-xds §11.2).

use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http, grpc};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, HttpRetryOn, Retry as Spec};

use crate::validation::{FieldChecker, is_zero};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    if let Some(conf) = &spec.conf {
        checker.optional("conf.http", conf.http.as_ref(), check_http);
        checker.optional("conf.grpc", conf.grpc.as_ref(), check_grpc);
    }
}

fn check_http(http: &Http, checker: &mut FieldChecker<'_>) {
    checker.envoy_duration_or_zero("perTryTimeout", http.per_try_timeout);
    checker.optional("backOff", http.back_off.as_ref(), check_back_off);
    let methods = &http.retriable_methods;
    checker.each("retriableMethods", methods, |method, checker| {
        let reason = "must be the name of an HTTP method, e.g. GET";
        checker.reject_if(HttpMethod::try_from(*method).is_err(), "", reason);
    });
    checker.each("retryOn", &http.retry_on, |condition, checker| {
        let reason = "must be the name of a condition, e.g. gateway_error";
        checker.reject_if(HttpRetryOn::try_from(*condition).is_err(), "", reason);
    });
}

fn check_grpc(grpc: &Grpc, checker: &mut FieldChecker<'_>) {
    checker.envoy_duration_or_zero("perTryTimeout", grpc.per_try_timeout);
    checker.optional("backOff", grpc.back_off.as_ref(), check_back_off);
    checker.each("retryOn", &grpc.retry_on, |condition, checker| {
        let reason = "must be the name of a condition, e.g. unavailable";
        checker.reject_if(grpc::RetryOn::try_from(*condition).is_err(), "", reason);
    });
}

/// Zero durations are left to the non-strict rules.
fn check_back_off(back_off: &BackOff, checker: &mut FieldChecker<'_>) {
    checker.envoy_duration_or_zero("baseInterval", back_off.base_interval);
    checker.envoy_duration_or_zero("maxInterval", back_off.max_interval);
    if let (Some(base), Some(max)) = (back_off.base_interval, back_off.max_interval)
        && !is_zero(&base)
        && !is_zero(&max)
        && (max.seconds, max.nanos) < (base.seconds, base.nanos)
    {
        checker.reject("maxInterval", "must not be less than baseInterval");
    }
}
