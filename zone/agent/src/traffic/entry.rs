//! Parses the line that Envoy writes for a request or TCP connection, and decides its outcome.
//!
//! The zone defines the format in `zone/render/src/traffic_log.rs`. Its fields are separated by tabs:
//! status, duration, details, port, cluster and route. An HTTP request adds the gRPC status and, unless
//! samples are off, the method, host and path. Envoy writes `-` for a missing value.
//! The duration can be followed by two more times, the endpoint and the request ID, after commas.

use torii_status_proto::traffic::v1::{FailedRequest, FailureCause, Outcome, RequestSample};

use super::causes::{self, POLICY_FAILURES, http_failure, tcp_failure};

/// Starts of the response code details with which Envoy reports that a backend failed. The status
/// can be 200, for gRPC and if the response had begun.
const BACKEND_FAILURES: [&str; 6] = [
    "no_healthy_upstream",
    "cluster_not_found",
    "upstream_reset",
    "upstream_per_try",
    "upstream_response_timeout",
    "response_timeout",
];

/// Starts of the details with which a filter refuses a client. The status is 200 for gRPC, and can be a
/// redirect to a login.
const DENIALS: [&str; 6] = [
    "rbac_access_denied",
    "jwt_authn_access_denied",
    "missing_api_key",
    "unknown_api_key",
    "ext_authz_denied",
    "oauth.missing_credentials",
];
/// The start of the details for a token whose key ID is not in the key set.
const UNKNOWN_KEY: &str = "jwt_authn_access_denied{Jwks_doesn't_have_key";

/// One request or TCP connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TrafficEntry<'a> {
    /// The port, cluster and route, which are split only once per report.
    pub(super) series: &'a str,
    /// The method, host and path, which are also split later. Empty if the line has none.
    pub(super) sample: &'a str,
    pub(super) has_unknown_key: bool,
    pub(super) outcome: Outcome,
    /// Set for the outcomes `ServerError` and `Failed`.
    pub(super) cause: Option<FailureCause>,
    /// `None` if no response was completed, and for TCP and WebSocket connections.
    pub(super) duration_us: Option<u64>,
    /// Whether the backend has sent a whole response that is no server error.
    pub(super) is_answered: bool,
    /// For the outcome `Canceled`: how long the client waited after it had sent the whole request.
    pub(super) waited_us: Option<u64>,
    /// 0 if the client got no response, and for TCP connections.
    status: u16,
    details: &'a str,
    elapsed_ms: u64,
    /// The address of the last endpoint. Empty if there was none.
    pub(super) endpoint: &'a str,
    request_id: &'a str,
}

impl<'a> TrafficEntry<'a> {
    /// Returns whether the request was for a health endpoint.
    pub(super) fn is_health_check(&self) -> bool {
        let rest = self.series.strip_suffix(torii_ir::HealthEndpoint::ROUTE);
        rest.is_some_and(|rest| rest.ends_with('\t'))
    }

    /// Returns why the request failed or was refused. An intended redirect to a login is neither.
    pub(super) fn problem(&self) -> Option<FailureCause> {
        if self.request_id.is_empty() || self.outcome == Outcome::Denied && self.status / 100 == 3 {
            return None;
        }
        self.cause.or_else(|| {
            causes::refusal(
                self.outcome,
                self.status,
                self.details,
                split_series(self.series).2,
            )
        })
    }

    /// Describes a request that has this [problem](Self::problem). The details stay here, because they can quote it.
    pub(super) fn to_failed(&self, cause: FailureCause) -> FailedRequest {
        FailedRequest {
            status: self.status.into(),
            cause: cause.into(),
            endpoint: self.endpoint.to_owned(),
            request_id: self.request_id.to_owned(),
            duration_ms: self.elapsed_ms,
            request: split_sample(self.sample),
        }
    }

    /// Parses a line, including its newline.
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let line = line.strip_suffix('\n')?;
        let (line, request_id) = line.split_once('\r').unwrap_or((line, "-"));
        let request_id = if request_id == "-" { "" } else { request_id };
        let mut fields = line.splitn(4, '\t');
        let status = fields.next()?;
        let duration = fields.next()?;
        let details = fields.next()?;
        let rest = fields.next()?;
        let (series, rest) = match rest.match_indices('\t').nth(2) {
            Some((end, _)) => (&rest[..end], &rest[end + 1..]),
            None => (rest, ""),
        };
        let (grpc_status, sample) = rest.split_once('\t').unwrap_or((rest, ""));
        let (outcome, cause) = if status == "tcp" {
            let cause = tcp_failure(details);
            (cause.map_or(Outcome::Success, |_| Outcome::Failed), cause)
        } else {
            let outcome = match http_outcome(status.parse().ok()?, details, series) {
                Outcome::Success if details == "via_upstream" => grpc_outcome(grpc_status),
                outcome => outcome,
            };
            (outcome, http_failure(outcome, details))
        };
        let mut parts = duration.splitn(4, ',');
        let [duration, received, ended, endpoint] =
            std::array::from_fn(|_| parts.next().filter(|part| *part != "-").unwrap_or(""));
        Some(Self {
            series,
            sample,
            has_unknown_key: details.starts_with(UNKNOWN_KEY),
            outcome,
            cause,
            duration_us: if status == "101" {
                None
            } else {
                duration.parse().ok()
            },
            is_answered: details == "via_upstream" && cause.is_none(),
            waited_us: match outcome {
                Outcome::Canceled => waiting_time_us(received, ended),
                _ => None,
            },
            status: status.parse().unwrap_or(0),
            details,
            elapsed_ms: ended.parse().unwrap_or(0),
            endpoint,
            request_id,
        })
    }
}

/// Returns the time since the last byte of the request, or `None` if the client did not send that.
fn waiting_time_us(received: &str, ended: &str) -> Option<u64> {
    let millis = ended
        .parse::<u64>()
        .ok()?
        .checked_sub(received.parse().ok()?)?;
    millis.checked_mul(1_000)
}

/// Splits [`TrafficEntry::series`] into port, cluster and route. Missing values are 0 and empty.
pub(super) fn split_series(series: &str) -> (u32, &str, &str) {
    let mut fields = series.splitn(3, '\t');
    let mut next = || fields.next().filter(|field| *field != "-").unwrap_or("");
    (next().parse().unwrap_or(0), next(), next())
}

/// Splits [`TrafficEntry::sample`]. A malformed request and a `CONNECT` have no path, and no sample.
pub(super) fn split_sample(sample: &str) -> Option<RequestSample> {
    let mut fields = sample.splitn(3, '\t').map(str::to_owned);
    Some(RequestSample {
        method: fields.next()?,
        host: fields.next()?,
        path: fields.next().filter(|path| path.starts_with('/'))?,
    })
}

/// Classifies a backend's response with HTTP status 200. The server errors are those of
/// OpenTelemetry's conventions for gRPC servers, except `UNKNOWN`: Envoy also logs that if a plain HTTP
/// backend answers a gRPC request, which any client can send.
///
/// `CANCELLED` is one too, because the client was still there to receive it. A server that is shutting
/// down answers so.
fn grpc_outcome(status: &str) -> Outcome {
    match status.parse::<u32>() {
        Ok(0) | Err(_) => Outcome::Success,
        Ok(1 | 4 | 12..=15) => Outcome::ServerError,
        Ok(_) => Outcome::ClientError,
    }
}

fn http_outcome(status: u16, details: &str, series: &str) -> Outcome {
    let of_backend = match status {
        0 => Outcome::Canceled,
        1..300 => Outcome::Success,
        300..400 => Outcome::Redirect,
        400..500 => Outcome::ClientError,
        _ => Outcome::ServerError,
    };
    match details {
        "via_upstream" => of_backend,
        "route_not_found" => Outcome::NoRoute,
        // A virtual host can have a catch-all route for the requests that match no other.
        // The route `login` responds only if the login filter has not.
        "direct_response"
            if matches!(split_series(series).2, "no-routes" | "no-match" | "login") =>
        {
            Outcome::NoRoute
        }
        "local_rate_limited" | "request_rate_limited" => Outcome::RateLimited,
        "ext_authz_denied" if status == 429 => Outcome::RateLimited,
        _ if DENIALS.iter().any(|prefix| details.starts_with(prefix)) => Outcome::Denied,
        "request_payload_too_large" => Outcome::Rejected,
        // An injected fault or maintenance mode. For gRPC, the status is 200.
        "fault_filter_abort" if status == 200 => Outcome::Failed,
        _ if POLICY_FAILURES.contains(&details) => Outcome::Failed,
        _ if BACKEND_FAILURES
            .iter()
            .any(|prefix| details.starts_with(prefix)) =>
        {
            Outcome::Failed
        }
        // The client left, possibly during the response.
        _ if details.starts_with("downstream_") => of_backend,
        // The details of a failed login are free text.
        _ if status == 401 && details != "direct_response" => Outcome::Denied,
        _ => match of_backend {
            Outcome::ClientError => Outcome::Rejected,
            Outcome::ServerError => Outcome::Failed,
            other => other,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_of_envoy_are_told_from_those_of_backends() {
        for (line, outcome) in [
            ("204 9 via_upstream 80 web r", Outcome::Success),
            ("301 9 direct_response 80 - r", Outcome::Redirect),
            ("404 9 via_upstream 80 web r", Outcome::ClientError),
            (
                "404 - downstream_remote_disconnect 80 web r",
                Outcome::ClientError,
            ),
            ("503 9 via_upstream 80 web r", Outcome::ServerError),
            ("404 9 route_not_found 80 - -", Outcome::NoRoute),
            ("404 9 direct_response 80 - no-routes", Outcome::NoRoute),
            (
                "403 9 rbac_access_denied_matched_policy[none] 80 web r",
                Outcome::Denied,
            ),
            ("423 9 local_rate_limited 80 web r", Outcome::RateLimited),
            (
                "401 9 jwt_authn_access_denied{Jwt_is_missing} 80 - r",
                Outcome::Denied,
            ),
            ("200 9 unknown_api_key 80 - r", Outcome::Denied),
            ("401 9 missing_api_key 80 - r", Outcome::Denied),
            ("302 9 ext_authz_denied 80 - r", Outcome::Denied),
            ("429 9 ext_authz_denied 80 - r", Outcome::RateLimited),
            ("200 9 ext_authz_error 80 - r", Outcome::Failed),
            ("302 9 oauth.missing_credentials 80 - r", Outcome::Denied),
            ("302 9 oauth.sign_out 80 - login", Outcome::Redirect),
            (
                "401 9 State_query_param_is_not_a_valid_JSON:_ 80 - login",
                Outcome::Denied,
            ),
            ("404 9 direct_response 80 - login", Outcome::NoRoute),
            ("401 9 direct_response 80 - r", Outcome::Rejected),
            (
                "200 9 direct_response 80 - acme-challenge",
                Outcome::Success,
            ),
            ("500 9 direct_response 80 - not-enforced", Outcome::Failed),
            ("200 9 request_rate_limited 80 - r", Outcome::RateLimited),
            ("200 9 request_payload_too_large 80 - r", Outcome::Rejected),
            ("200 9 fault_filter_abort 80 - r", Outcome::Failed),
            ("400 9 http1.codec_error 80 - -", Outcome::Rejected),
            ("500 9 direct_response 80 - r", Outcome::Failed),
            ("200 9 no_healthy_upstream 80 grpc r", Outcome::Failed),
            (
                "0 - downstream_remote_disconnect 80 web r",
                Outcome::Canceled,
            ),
            ("200 9 via_upstream 80 grpc r 0", Outcome::Success),
            ("200 9 via_upstream 80 web r 2", Outcome::ClientError),
            ("200 9 via_upstream 80 grpc r 1", Outcome::ServerError),
            ("200 9 via_upstream 80 grpc r 5", Outcome::ClientError),
            (
                "200 9 via_upstream 80 g r 13 POST a /b",
                Outcome::ServerError,
            ),
            ("200 9 via_upstream 80 web r - GET a /b", Outcome::Success),
            (
                "404 9 direct_response 80 - login - GET a /",
                Outcome::NoRoute,
            ),
            (
                "200 - downstream_remote_disconnect 80 g r 2",
                Outcome::Success,
            ),
            ("tcp - - 5432 db -", Outcome::Success),
            ("tcp - UF,URX 5432 db -", Outcome::Failed),
        ] {
            let text = line.replace(' ', "\t") + "\n";
            assert_eq!(
                TrafficEntry::parse(&text).unwrap().outcome,
                outcome,
                "{line}"
            );
        }
    }

    #[test]
    fn failure_has_cause() {
        for (details, cause) in [
            ("via_upstream", FailureCause::BackendResponse),
            ("fault_filter_abort", FailureCause::Intended),
            ("http1.invalid_transfer_encoding", FailureCause::Intended),
            ("response_timeout", FailureCause::Timeout),
            ("ext_authz_error", FailureCause::PolicyService),
            ("rate_limiter_error", FailureCause::PolicyService),
            (
                "upstream_reset_before_response_started{remote_connection_failure|TLS_error:}",
                FailureCause::TlsHandshake,
            ),
            (
                "upstream_reset_before_response_started{connection_termination}",
                FailureCause::Reset,
            ),
            ("direct_response", FailureCause::Unspecified),
            ("lua_response", FailureCause::Unspecified),
        ] {
            let line = format!("503\t9\t{details}\t80\tweb\tr\n");
            assert_eq!(TrafficEntry::parse(&line).unwrap().cause, Some(cause));
        }
    }

    #[test]
    fn wait_of_canceled_request_starts_after_its_last_byte() {
        for (start, waited, duration) in [
            ("0\t-,1,3001", Some(3_000_000), None),
            ("0\t-,-,9000", None, None),
            ("0\t-,8900,9000", Some(100_000), None),
            ("200\t-,1,9000", None, None),
            ("200\t7036,1,7", None, Some(7036)),
        ] {
            let line = format!("{start}\tdownstream_remote_disconnect\t80\tweb\tr\n");
            let entry = TrafficEntry::parse(&line).unwrap();
            assert_eq!(
                (entry.waited_us, entry.duration_us),
                (waited, duration),
                "{start}"
            );
        }
    }

    #[test]
    fn upgraded_connection_has_no_duration() {
        let duration = |status| {
            let line = format!("{status}\t7036\tvia_upstream\t80\tweb\tr\n");
            TrafficEntry::parse(&line).unwrap().duration_us
        };
        assert_eq!((duration(200), duration(101)), (Some(7036), None));
    }

    #[test]
    fn incomplete_line_is_rejected() {
        for line in ["\n", "200\t9\tvia_upstream\t80\tweb\tr", "x\t9\ty\t80\n"] {
            assert_eq!(TrafficEntry::parse(line), None, "{line:?}");
        }
    }
}
