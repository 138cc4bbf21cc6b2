//! Reads the cause of a failure or refusal from Envoy's response code details, which are its only record.

use torii_status_proto::traffic::v1::{FailureCause, Outcome};

/// The details with which Envoy reports that a service of a policy failed.
pub(super) const POLICY_FAILURES: [&str; 3] =
    ["ext_authz_error", "ext_authz_invalid", "rate_limiter_error"];

/// What the system or the TLS library says about a connection. The first that occurs counts.
const CONNECTION_ERRORS: [(&str, FailureCause); 7] = [
    ("Connection_refused", FailureCause::ConnectionRefused),
    ("No_such_file", FailureCause::SocketMissing),
    ("SAN_matcher", FailureCause::CertificateName),
    ("certificate_has_expired", FailureCause::CertificateExpired),
    (
        "certificate_is_not_yet_valid",
        FailureCause::CertificateExpired,
    ),
    (
        "CERTIFICATE_VERIFY_FAILED",
        FailureCause::CertificateUntrusted,
    ),
    ("TLS_error", FailureCause::TlsHandshake),
];

pub(super) fn http_failure(outcome: Outcome, details: &str) -> Option<FailureCause> {
    match outcome {
        Outcome::ServerError => return Some(FailureCause::BackendResponse),
        Outcome::Failed => {}
        _ => return None,
    }
    // A reset has the form `upstream_reset_WHEN{REASON|DETAIL}`.
    let mut parts = details.split(['{', '|', ',', '}']);
    Some(match (parts.next()?, parts.next().unwrap_or("")) {
        ("fault_filter_abort", _) => FailureCause::Intended,
        ("cdn_loop_detected", _) => FailureCause::Loop,
        (name, _) if POLICY_FAILURES.contains(&name) => FailureCause::PolicyService,
        (name, _) if name.starts_with("http1.") => FailureCause::Intended,
        ("no_healthy_upstream" | "cluster_not_found", _) => FailureCause::NoHealthyUpstream,
        (_, "connection_timeout") => FailureCause::ConnectTimeout,
        (_, "remote_connection_failure" | "local_connection_failure") => {
            let known = CONNECTION_ERRORS
                .iter()
                .find(|(text, _)| details.contains(text));
            known.map_or(FailureCause::ConnectionFailure, |(_, cause)| *cause)
        }
        ("overload", _) | (_, "overload_manager") => FailureCause::Overload,
        (_, "overflow") => FailureCause::Overflow,
        ("upstream_reset_after_response_started", _) => FailureCause::IncompleteResponse,
        (_, "protocol_error") => FailureCause::InvalidResponse,
        (name, _) if name.starts_with("upstream_reset") => FailureCause::Reset,
        (name, _) if name.ends_with("_timeout") => FailureCause::Timeout,
        _ => FailureCause::Unspecified,
    })
}

pub(super) fn tcp_failure(flags: &str) -> Option<FailureCause> {
    flags.split(',').find_map(|flag| match flag {
        "UH" | "NC" | "NR" => Some(FailureCause::NoHealthyUpstream),
        "UF" | "URX" => Some(FailureCause::ConnectionFailure),
        "UO" => Some(FailureCause::Overflow),
        _ => None,
    })
}

/// Returns why the gateway refused a request for the Envoy route `route`, if it did.
pub(super) fn refusal(
    outcome: Outcome,
    status: u16,
    details: &str,
    route: &str,
) -> Option<FailureCause> {
    Some(match (outcome, details) {
        (Outcome::NoRoute, _) => FailureCause::Unmatched,
        (Outcome::RateLimited, _) => FailureCause::RateLimit,
        // The agent checks passwords as an authorization service.
        (Outcome::Denied, "ext_authz_denied") if status != 401 => FailureCause::ExternalDenial,
        (Outcome::Denied, _) if details.starts_with("rbac_") => FailureCause::Forbidden,
        (Outcome::Denied, _) => FailureCause::Unauthenticated,
        (Outcome::Rejected, _) if status == 413 => FailureCause::BodyLimit,
        (Outcome::Rejected, _) if status == 408 => FailureCause::ClientTimeout,
        (Outcome::Rejected, _) if route.starts_with("ambiguous-") => FailureCause::Ambiguous,
        (Outcome::Rejected, _) => FailureCause::Refused,
        _ => return None,
    })
}
