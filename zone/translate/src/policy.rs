//! Translates policies into IR nodes, with one module per concern. Where Kuma has two generations of
//! a policy, `legacy` translates the source/destination policy (policies §4) and `mesh` the targetRef
//! policy (targetref §4).
//!
//! A module's `for_route`, `for_cluster` and similar functions state its precedence. Unless they say
//! otherwise, the rule's own value overrides the targetRef policy, which overrides the
//! source/destination policy, which overrides Torii's default.
//!
//! A policy may arrive over KDS from a control plane whose validation is less strict than Torii's,
//! so these modules never produce a value that Envoy would reject. They omit the value, or return
//! an error if omitting it would change the meaning of the policy.

pub mod access_log;
pub mod circuit_breaker;
pub(crate) mod context;
pub mod enforcement;
pub mod fault_injection;
pub mod health_check;
pub(crate) mod inbound;
mod invalid_field;
pub mod load_balancer;
mod mesh;
pub mod metrics;
pub(crate) mod outbound;
pub mod passthrough;
pub mod permission;
pub mod proxy_patch;
pub mod rate_limit;
pub mod retry;
pub(crate) mod route;
pub mod telemetry;
pub mod timeout;
pub mod tls;
pub mod tracing;

use torii_ir::{
    DiagnosticLocation, Diagnostics, Duration, HeaderAction, HeaderEdit, ResourceRef, Source,
};
use torii_resource::Kind;
use torii_resource::policy::Policy;

pub use invalid_field::InvalidField;

/// Returns the source for a field of a policy.
fn source<K: Kind>(policy: &Policy<K>, field: &'static str) -> Source {
    ResourceRef::from_key::<K>(&policy.key).field(field)
}

/// Translates a source/destination policy, or reports why Envoy would reject it.
fn translate_or_report<K: Kind, T>(
    policy: &Policy<K>,
    translate: fn(&Policy<K>) -> Result<Option<T>, InvalidField>,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<T> {
    translate(policy).unwrap_or_else(|error| {
        let resource = &policy.key;
        report.error(
            DiagnosticLocation { xds_name, resource },
            "conf",
            error.to_string(),
        );
        None
    })
}

/// Converts a duration, which may be zero. Returns `None` if Envoy would reject it.
pub(crate) fn duration(value: prost_types::Duration) -> Option<Duration> {
    Duration::new(value.seconds, value.nanos)
}

/// Converts a duration for a field in which Envoy rejects zero.
fn positive_duration(value: Option<prost_types::Duration>) -> Option<Duration> {
    duration(value?)?.nonzero()
}

/// Converts a header that a policy adds, or returns `None` if Envoy would reject it. `append`
/// keeps existing values.
pub(crate) fn header_edit(name: &str, value: &str, append: bool) -> Option<HeaderEdit> {
    let action = if append {
        HeaderAction::Add
    } else {
        HeaderAction::Set
    };
    HeaderEdit::new(name, value, action).ok()
}

#[cfg(test)]
mod tests {
    use super::{Duration, duration, positive_duration};

    #[test]
    fn zero_is_valid_but_not_positive() {
        let zero = prost_types::Duration::default();
        assert_eq!(duration(zero), Some(Duration::ZERO));
        assert_eq!(positive_duration(Some(zero)), None);
    }
}
