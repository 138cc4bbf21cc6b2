//! Adds the access log from which the data plane agent counts a gateway's traffic (decision 025).
//!
//! The log depends only on the port and on the agent's pipe, so no change to a resource replaces a
//! listener because of it. `zone/agent/src/traffic/entry.rs` parses the lines. Agents are upgraded
//! after their zone, so each announces the [`TrafficFormat`] that it can parse.

use std::path::Path;

use prost::Message as _;

use torii_ir::{self as ir, AccessLog, LogSink, LogValue, TrafficFormat};
use torii_proto::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use torii_proto::envoy::config::accesslog::v3::{self as accesslog, access_log::ConfigType};
use torii_proto::envoy::extensions::access_loggers::file::v3::FileAccessLog;

use crate::policy::access_log;
use crate::resource::{TypeUrl, XdsSnapshot};

/// In microseconds. Missing unless the response was completed.
const DURATION: &str = "%COMMON_DURATION(DS_RX_BEG:DS_TX_END:us)%";
/// The milliseconds until the client had sent the request, and until the request ended in any way. Then the
/// endpoint, for which `UPSTREAM_REMOTE_ADDRESS` is empty if no connection was made.
const WAIT: &str = ",%REQUEST_DURATION%,%DURATION%,%UPSTREAM_HOST%";
/// The line for each attempt that a backend got and ended without an answer, and the response flags of one.
const DROP: (&str, [&str; 2]) = ("drop\t%UPSTREAM_CLUSTER_RAW%", ["UC", "UR"]);
/// A client can choose the ID on some listeners. It can have a tab but no carriage return, so it comes last.
const REQUEST_ID: &str = "\r%REQ(X-REQUEST-ID):64%";
const TCP_RESULT: &str = "tcp\t-\t%RESPONSE_FLAGS%";
const GRPC_STATUS: &str = "\t%GRPC_STATUS_NUMBER%";
/// The method, host and path before any rewrite, and never the query (decision 048).
const SAMPLE: &str =
    "\t%REQ(:METHOD):32%\t%REQ(X-ENVOY-ORIGINAL-HOST?:AUTHORITY):255%\t%PATH(NQ:ORIG_OR_PATH):256%";

/// Makes the rendered listeners of `gateway` write one line to `pipe` for each request and TCP connection.
pub fn add(
    gateway: &ir::Gateway,
    pipe: &str,
    agent: &ir::AgentTelemetry,
    snapshot: &mut XdsSnapshot,
) {
    let (wait, id) = if agent.traffic_waits {
        (WAIT, REQUEST_ID)
    } else {
        ("", "")
    };
    let http_result = format!("%RESPONSE_CODE%\t{DURATION}{wait}\t%RESPONSE_CODE_DETAILS%");
    let request = match agent.traffic_format {
        TrafficFormat::GrpcStatus => format!("%ROUTE_NAME%{GRPC_STATUS}{id}"),
        TrafficFormat::Samples => format!("%ROUTE_NAME%{GRPC_STATUS}{SAMPLE}{id}"),
    };
    for listener in gateway.listeners.iter() {
        let log = |result: &str, route: &str| {
            let line = format!(
                "{result}\t{}\t%UPSTREAM_CLUSTER_RAW%\t{route}",
                listener.port
            );
            [AccessLog {
                source: listener.source.clone(),
                sink: LogSink::File {
                    path: pipe.to_owned(),
                    format: LogValue::Text(line),
                    omit_empty_values: false,
                },
                conditions: Vec::new(),
            }]
        };
        let http = log(&http_result, &request);
        let tcp = log(TCP_RESULT, "-");
        for name in [listener.name.clone(), listener.quic_name()] {
            let rendered = snapshot.get(TypeUrl::Listener, &name);
            let Some(mut logged) =
                rendered.and_then(|listener| access_log::with_logs(listener, &http, &tcp))
            else {
                continue;
            };
            // With it, the agent limits the retries to an overloaded backend. A MeshGateway has no budget.
            if gateway.http.is_transparent && agent.traffic_waits {
                let log = drop_log(listener, pipe);
                logged = access_log::with_upstream_log(&logged, log).unwrap_or(logged);
            }
            snapshot.upsert(TypeUrl::Listener, logged);
        }
    }
}

fn drop_log(listener: &ir::Listener, pipe: &str) -> accesslog::AccessLog {
    let (line, flags) = DROP;
    let log = AccessLog {
        source: listener.source.clone(),
        sink: LogSink::File {
            path: pipe.to_owned(),
            format: LogValue::Text(line.to_owned()),
            omit_empty_values: false,
        },
        conditions: Vec::new(),
    };
    let flags = accesslog::ResponseFlagFilter {
        flags: flags.map(str::to_owned).into(),
    };
    accesslog::AccessLog {
        filter: Some(accesslog::AccessLogFilter {
            filter_specifier: Some(FilterSpecifier::ResponseFlagFilter(flags)),
        }),
        ..access_log::logger(&log)
    }
}

/// Makes those of the rendered `listeners` that have TLS write one line to `pipe` for each connection.
/// `zone/agent/src/traffic/hosts.rs` parses the lines.
pub fn add_handshakes(listeners: &[ir::Listener], pipe: &str, snapshot: &mut XdsSnapshot) {
    for listener in listeners {
        if listener
            .chains
            .iter()
            .all(|chain| chain.tls == ir::DownstreamTls::None)
        {
            continue;
        }
        let Some(rendered) = snapshot.get(TypeUrl::Listener, &listener.name) else {
            continue;
        };
        // Envoy replaces the characters of a server name that no hostname has.
        let line = format!(
            "tls\t%BYTES_RECEIVED%\t%DOWNSTREAM_TLS_VERSION%\t%RESPONSE_FLAGS%\t{}\t%REQUESTED_SERVER_NAME%",
            listener.port
        );
        let log = AccessLog {
            source: listener.source.clone(),
            sink: LogSink::File {
                path: pipe.to_owned(),
                format: LogValue::Text(line),
                omit_empty_values: false,
            },
            conditions: Vec::new(),
        };
        let logged = access_log::with_connection_log(rendered, &log);
        snapshot.upsert(TypeUrl::Listener, logged);
    }
}

/// Returns whether a rendered log writes to the agent's pipe.
pub(crate) fn is_traffic_log(log: &accesslog::AccessLog) -> bool {
    let Some(ConfigType::TypedConfig(config)) = &log.config_type else {
        return false;
    };
    FileAccessLog::decode(&config.value[..])
        .is_ok_and(|file| Path::new(&file.path).ends_with(ir::AgentTelemetry::TRAFFIC_PIPE_NAME))
}
