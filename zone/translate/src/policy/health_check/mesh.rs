//! Applies MeshHealthCheck (targetref §4.4). Its check replaces that of a HealthCheck, because Envoy
//! rejects a cluster with two.

use torii_index::Protocol;
use torii_ir::{self as ir, Duration, HeaderAction, HeaderEdit, ProbeRequest, header};
use torii_resource::kinds::mesh_health_check::{MeshHealthCheckConf, MeshHttpCheck, MeshTcpCheck};
use torii_resource::targetref::Merged;

use super::legacy::{MAX_HEADERS, payload};
use crate::policy::context::ClusterContext;
use crate::policy::mesh::{percentage, positive_duration, sources};
use crate::upstream::policies::{PolicySource, tags_header};

/// Kuma's defaults.
const INTERVAL: Duration = Duration::from_millis(60_000);
pub(super) const TIMEOUT: Duration = Duration::from_millis(15_000);
const UNHEALTHY_THRESHOLD: i32 = 5;
const HEALTHY_THRESHOLD: i32 = 1;

/// Translates the policies. `previous` supplies what they do not set, and the check if they have
/// none for the protocol.
pub(super) fn translate(
    merged: &Merged<'_, MeshHealthCheckConf>,
    context: &ClusterContext<'_>,
    previous: Option<ir::HealthCheck>,
) -> ir::HealthCheck {
    let conf = &merged.conf;
    let previous = previous.unwrap_or_default();
    let threshold = |value: Option<i32>, default| value.unwrap_or(default).max(1).unsigned_abs();
    let probe = request(conf, context).map(|request| ir::Probe {
        request,
        interval: positive_duration(conf.interval).unwrap_or(INTERVAL),
        timeout: positive_duration(conf.timeout).unwrap_or(TIMEOUT),
        unhealthy_threshold: threshold(conf.unhealthy_threshold, UNHEALTHY_THRESHOLD),
        healthy_threshold: threshold(conf.healthy_threshold, HEALTHY_THRESHOLD),
        initial_jitter: positive_duration(conf.initial_jitter),
        interval_jitter: positive_duration(conf.interval_jitter),
        interval_jitter_percent: conf
            .interval_jitter_percent
            .unwrap_or(0)
            .max(0)
            .unsigned_abs(),
        unhealthy_interval: None,
        no_traffic_interval: positive_duration(conf.no_traffic_interval),
        event_log_path: conf.event_log_path.clone().filter(|path| !path.is_empty()),
        always_log_failures: conf.always_log_health_check_failures,
        reuse_connection: conf.reuse_connection,
    });
    ir::HealthCheck {
        sources: [sources(merged, ""), previous.sources].concat(),
        probe: probe.or(previous.probe),
        panic_threshold: percentage(conf.healthy_panic_threshold.as_ref())
            .or(previous.panic_threshold),
        fail_on_panic: conf.fail_traffic_on_panic.or(previous.fail_on_panic),
    }
}

/// Selects the check for the protocol. `tcp` applies to HTTP and gRPC only if their own check is
/// explicitly disabled.
fn request(conf: &MeshHealthCheckConf, context: &ClusterContext<'_>) -> Option<ProbeRequest> {
    let tcp = || {
        conf.tcp
            .as_ref()
            .filter(|tcp| !tcp.disabled)
            .map(tcp_request)
    };
    let http = || match conf.http.as_ref()? {
        http if http.disabled => tcp(),
        http => Some(http_request(http, context)),
    };
    // Kuma treats all services behind an HTTP listener as HTTP.
    let is_http_listener = context.http && matches!(context.source, PolicySource::Listener(..));
    match (context.target.protocol, &conf.grpc) {
        (Protocol::Grpc, Some(grpc)) if grpc.disabled => tcp(),
        (Protocol::Grpc, Some(grpc)) => Some(ProbeRequest::Grpc {
            service: grpc.service_name.clone(),
            authority: grpc.authority.clone(),
        }),
        (Protocol::Http | Protocol::Http2, _) => http(),
        (Protocol::Grpc, None) if is_http_listener => http(),
        (Protocol::Grpc, None) => None,
        (Protocol::Tcp | Protocol::Kafka, _) if is_http_listener => http().or_else(tcp),
        (Protocol::Tcp | Protocol::Kafka, _) => tcp(),
    }
}

fn tcp_request(tcp: &MeshTcpCheck) -> ProbeRequest {
    ProbeRequest::Tcp {
        send: tcp.send.as_ref().and_then(|text| payload(text.as_bytes())),
        receive: tcp
            .receive
            .iter()
            .filter_map(|text| payload(text.as_bytes()))
            .collect(),
    }
}

fn http_request(http: &MeshHttpCheck, context: &ClusterContext<'_>) -> ProbeRequest {
    let lists = &http.request_headers_to_add;
    let added = lists.add.iter().map(|entry| (entry, HeaderAction::Add));
    let entries = added.chain(lists.set.iter().map(|entry| (entry, HeaderAction::Set)));
    let host = entries
        .clone()
        .rfind(|(entry, _)| header::is_host(&entry.name));
    let tags = tags_header(&context.source.proxy_tags());
    let tags = (!tags.is_empty()).then_some((header::TAGS, &*tags, HeaderAction::Add));
    let values = entries.flat_map(|(entry, action)| {
        // Kuma would overwrite each value of a list with the next.
        let actions = std::iter::once(action).chain(std::iter::repeat(HeaderAction::Add));
        entry
            .value
            .split(',')
            .zip(actions)
            .map(|(value, action)| (&*entry.name, value, action))
    });
    let headers = tags
        .into_iter()
        .chain(values)
        .filter_map(|(name, value, action)| HeaderEdit::new(name, value, action).ok());
    let statuses = http
        .expected_statuses
        .iter()
        .map(|status| status.unsigned_abs());
    ProbeRequest::Http {
        host: host
            .map(|(entry, _)| &*entry.value)
            .or(context.hostname)
            .map(str::to_owned),
        path: http
            .path
            .clone()
            .filter(|path| !path.is_empty())
            .unwrap_or_else(|| "/".to_owned()),
        headers: headers.take(MAX_HEADERS).collect(),
        expected_statuses: statuses
            .filter(|status| (100..600).contains(status))
            .collect(),
    }
}
