//! Translates a HealthCheck policy into the active health check of a cluster (policies §4.4,
//! gateway-xds §4.9).

use std::fmt::Write as _;

use torii_ir::{self as ir, ProbeRequest, header};
use torii_proto::kuma::mesh::v1alpha1::health_check::Conf;
use torii_proto::kuma::mesh::v1alpha1::health_check::conf::Http;
use torii_resource::kinds::HealthCheck;
use torii_resource::policy::Policy;

use crate::policy::{header_edit, positive_duration, source};

/// Maximum number of headers that Envoy adds to a health check request.
pub(crate) const MAX_HEADERS: usize = 1_000;

/// Translates a policy. Returns `None` if it has no `conf`. `default_host` is the Host header of
/// HTTP checks unless the policy sets one.
///
/// A check without a valid interval, timeout or path is omitted because Envoy would reject it.
pub fn translate(
    policy: &Policy<HealthCheck>,
    default_host: Option<&str>,
) -> Option<ir::HealthCheck> {
    let conf = policy.spec.conf.as_ref()?;
    let threshold = conf.healthy_panic_threshold.map(f64::from);
    Some(ir::HealthCheck {
        sources: vec![source(policy, "conf")],
        probe: probe(conf, default_host),
        panic_threshold: threshold.filter(|percent| (0.0..=100.0).contains(percent)),
        fail_on_panic: conf.fail_traffic_on_panic,
    })
}

fn probe(conf: &Conf, default_host: Option<&str>) -> Option<ir::Probe> {
    Some(ir::Probe {
        request: request(conf, default_host)?,
        interval: positive_duration(conf.interval)?,
        timeout: positive_duration(conf.timeout)?,
        // With a threshold of zero, Envoy's counter would never match it.
        unhealthy_threshold: conf.unhealthy_threshold.max(1),
        healthy_threshold: conf.healthy_threshold.max(1),
        initial_jitter: positive_duration(conf.initial_jitter),
        interval_jitter: positive_duration(conf.interval_jitter),
        interval_jitter_percent: conf.interval_jitter_percent,
        unhealthy_interval: None,
        no_traffic_interval: positive_duration(conf.no_traffic_interval),
        event_log_path: Some(conf.event_log_path.clone()).filter(|path| !path.is_empty()),
        always_log_failures: conf.always_log_health_check_failures.unwrap_or(false),
        reuse_connection: conf.reuse_connection,
    })
}

/// Selects the request. `tcp` wins if an unvalidated policy also has `http`. With neither, the
/// check only opens a connection.
fn request(conf: &Conf, default_host: Option<&str>) -> Option<ProbeRequest> {
    if let (None, Some(http)) = (&conf.tcp, &conf.http) {
        return http_request(http, default_host);
    }
    let tcp = conf.tcp.as_ref();
    let receive = tcp.into_iter().flat_map(|tcp| &tcp.receive);
    Some(ProbeRequest::Tcp {
        send: tcp.and_then(|tcp| payload(tcp.send.as_deref()?)),
        receive: receive.filter_map(|bytes| payload(bytes)).collect(),
    })
}

/// Encodes a payload as lowercase hex. Returns `None` for an empty one, which Envoy rejects.
pub(crate) fn payload(bytes: &[u8]) -> Option<String> {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        // Writing to a string cannot fail.
        let _ = write!(text, "{byte:02x}");
    }
    (!text.is_empty()).then_some(text)
}

/// Returns `None` if Envoy would reject the path.
fn http_request(http: &Http, default_host: Option<&str>) -> Option<ProbeRequest> {
    let is_invalid = |b: u8| b.is_ascii_control() && b != b'\t';
    if http.path.is_empty() || http.path.bytes().any(is_invalid) {
        return None;
    }
    let entries = http
        .request_headers_to_add
        .iter()
        .filter_map(|entry| Some((entry.header.as_ref()?, entry.append)));
    // By default Envoy sends the cluster name, which services that check the Host header reject.
    let host = entries
        .clone()
        .find_map(|(entry, _)| {
            let is_usable =
                header::is_host(&entry.key) && header::validate_text(&entry.value).is_ok();
            is_usable.then_some(entry.value.as_str())
        })
        .filter(|host| !host.is_empty())
        .or(default_host);
    let headers = entries.filter_map(|(entry, append)| {
        header_edit(&entry.key, &entry.value, append.unwrap_or(true))
    });
    let statuses = http.expected_statuses.iter().copied();
    Some(ProbeRequest::Http {
        host: host.map(str::to_owned),
        path: http.path.clone(),
        headers: headers.take(MAX_HEADERS).collect(),
        expected_statuses: statuses
            .filter(|status| (100..600).contains(status))
            .collect(),
    })
}
