//! Rejects Retry policies that Kuma accepts but Envoy does not (gateway-xds §11.2).

use prost_types::Duration;
use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, grpc};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, HttpRetryOn, Retry as Spec};

use crate::validation::{check_envoy_duration, is_zero};
use crate::violation::Violations;

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some(conf) = &spec.conf else {
        return violations;
    };
    if let Some(http) = &conf.http {
        check_durations(
            "conf.http",
            http.per_try_timeout.as_ref(),
            http.back_off.as_ref(),
            &mut violations,
        );
        for (index, method) in http.retriable_methods.iter().enumerate() {
            if HttpMethod::try_from(*method).is_err() {
                violations.add(
                    format!("conf.http.retriableMethods[{index}]"),
                    "must be the name of an HTTP method, e.g. GET",
                );
            }
        }
        let is_known = |condition| HttpRetryOn::try_from(condition).is_ok();
        check_retry_on(
            "conf.http.retryOn",
            &http.retry_on,
            is_known,
            "gateway_error",
            &mut violations,
        );
    }
    if let Some(grpc) = &conf.grpc {
        check_durations(
            "conf.grpc",
            grpc.per_try_timeout.as_ref(),
            grpc.back_off.as_ref(),
            &mut violations,
        );
        let is_known = |condition| grpc::RetryOn::try_from(condition).is_ok();
        check_retry_on(
            "conf.grpc.retryOn",
            &grpc.retry_on,
            is_known,
            "unavailable",
            &mut violations,
        );
    }
    violations
}

fn check_retry_on(
    path: &str,
    list: &[i32],
    is_known: impl Fn(i32) -> bool,
    example: &str,
    violations: &mut Violations,
) {
    for (index, _) in list
        .iter()
        .enumerate()
        .filter(|(_, condition)| !is_known(**condition))
    {
        violations.add(
            format!("{path}[{index}]"),
            format!("must be the name of a condition, e.g. {example}"),
        );
    }
}

/// Zero durations are left to the non-strict rules.
fn check_durations(
    path: &str,
    per_try: Option<&Duration>,
    back_off: Option<&BackOff>,
    violations: &mut Violations,
) {
    let nonzero = |duration: Option<Duration>| duration.filter(|duration| !is_zero(duration));
    check_envoy_duration(
        format!("{path}.perTryTimeout"),
        nonzero(per_try.copied()).as_ref(),
        1,
        violations,
    );
    let base = nonzero(back_off.and_then(|back_off| back_off.base_interval));
    let max = nonzero(back_off.and_then(|back_off| back_off.max_interval));
    check_envoy_duration(
        format!("{path}.backOff.baseInterval"),
        base.as_ref(),
        1,
        violations,
    );
    check_envoy_duration(
        format!("{path}.backOff.maxInterval"),
        max.as_ref(),
        1,
        violations,
    );
    if let (Some(base), Some(max)) = (base, max)
        && (max.seconds, max.nanos) < (base.seconds, base.nanos)
    {
        violations.add(
            format!("{path}.backOff.maxInterval"),
            "must not be less than baseInterval",
        );
    }
}
