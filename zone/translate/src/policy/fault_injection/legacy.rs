//! Translates a FaultInjection policy into delays, aborts and bandwidth limits (policies §4.3).
//!
//! Kuma renders nothing for this policy on gateways, although its documentation says that it does.
//! Torii applies it per route.

use torii_ir::{self as ir, Fault, Percentage};
use torii_resource::kinds::FaultInjection;
use torii_resource::policy::Policy;

use crate::policy::{InvalidField, positive_duration, source};

/// Translates a policy. Returns `None` if it never injects a fault.
///
/// # Errors
/// Returns the field and reason if Envoy would reject a fault. The policy's other faults are then
/// not injected either, because a partial experiment could be mistaken for the complete one.
pub fn translate(
    policy: &Policy<FaultInjection>,
) -> Result<Option<ir::FaultInjection>, InvalidField> {
    let Some(conf) = &policy.spec.conf else {
        return Ok(None);
    };
    let mut delay = None;
    let mut abort = None;
    let mut bandwidth_kbps = None;
    if let Some(spec) = &conf.delay {
        let value = positive_duration(spec.value).ok_or(InvalidField {
            field: "conf.delay.value",
            reason: "must be between 1ms and 292 years",
        })?;
        delay = fault(value, spec.percentage);
    }
    if let Some(spec) = &conf.abort {
        let status = spec
            .http_status
            .filter(|status| (200..600).contains(status))
            .ok_or(InvalidField {
                field: "conf.abort.httpStatus",
                reason: "must be between 200 and 599",
            })?;
        abort = fault(status, spec.percentage);
    }
    if let Some(spec) = &conf.response_bandwidth {
        let kbps = FaultInjection::parse_kbps(spec.limit.as_deref().unwrap_or_default());
        let kbps = kbps.filter(|kbps| *kbps > 0).ok_or(InvalidField {
            field: "conf.responseBandwidth.limit",
            reason: "must be a positive integer followed by kbps, mbps or gbps, e.g. 50 mbps",
        })?;
        // About 4 TiB/s at most. Envoy multiplies the limit by 1024 without an overflow check.
        bandwidth_kbps = fault(u32::try_from(kbps).unwrap_or(u32::MAX), spec.percentage);
    }
    let has_fault = delay.is_some() || abort.is_some() || bandwidth_kbps.is_some();
    Ok(has_fault.then(|| ir::FaultInjection {
        source: source(policy, "conf"),
        delay,
        abort,
        bandwidth_kbps,
    }))
}

/// Returns `None` if the fault never occurs.
fn fault<T>(value: T, percentage: Option<f64>) -> Option<Fault<T>> {
    let percentage = Percentage::new(percentage?)?;
    Some(Fault { value, percentage })
}
