//! Metrics for workload certificate issuance.

use torii_telemetry::metrics::{Description, Type};

const ISSUED: &str = "torii_zone_certificates_issued_total";
const FAILED: &str = "torii_zone_certificate_failures_total";

/// Descriptions of this module's metrics.
pub(crate) const DESCRIPTIONS: &[Description] = &[
    Description::new(
        ISSUED,
        Type::Counter,
        "Workload certificates issued to proxies.",
    ),
    Description::new(
        FAILED,
        Type::Counter,
        "Failures to issue a workload certificate. The log names the proxy and the cause.",
    ),
];

/// Counts an issued certificate.
pub(super) fn record_issued() {
    metrics::counter!(ISSUED).increment(1);
}

/// Counts a failure to issue a certificate.
pub(super) fn record_failure() {
    metrics::counter!(FAILED).increment(1);
}

#[cfg(test)]
mod tests {
    #[test]
    fn metric_names_follow_conventions() {
        assert_eq!(
            torii_telemetry::metrics::name_problems(super::DESCRIPTIONS),
            Vec::<String>::new()
        );
    }
}
