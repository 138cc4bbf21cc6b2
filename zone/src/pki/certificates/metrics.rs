//! Names and units of the metrics of issuing, and the only places that record them.

use torii_telemetry::metrics::{Description, Type};

const ISSUED: &str = "torii_zone_certificates_issued_total";
const FAILED: &str = "torii_zone_certificate_failures_total";

/// Every metric of this module.
pub(crate) const DESCRIPTIONS: &[Description] = &[
    Description::new(ISSUED, Type::Counter, "Certificates issued to proxies."),
    Description::new(
        FAILED,
        Type::Counter,
        "Certificates that could not be issued; the log says to which proxy and why.",
    ),
];

/// A certificate was issued.
pub(super) fn issued() {
    metrics::counter!(ISSUED).increment(1);
}

/// A certificate could not be issued.
pub(super) fn failed() {
    metrics::counter!(FAILED).increment(1);
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_follow_the_rules() {
        assert_eq!(
            torii_telemetry::metrics::name_problems(super::DESCRIPTIONS),
            Vec::<String>::new()
        );
    }
}
