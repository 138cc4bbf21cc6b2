//! Adds the access log from which the data plane agent counts a gateway's traffic (decision 025).
//!
//! The log depends only on the port and on the agent's pipe, so no change to a resource replaces a
//! listener because of it. `zone/agent/src/traffic/entry.rs` parses the lines. Agents are upgraded
//! after their zone, so another format needs another metadata key.

use torii_ir::{self as ir, AccessLog, LogSink, LogValue};

use crate::policy::access_log;
use crate::resource::{TypeUrl, XdsSnapshot};

/// The status, the duration in microseconds, and the cause of the response.
const HTTP_RESULT: &str =
    "%RESPONSE_CODE%\t%COMMON_DURATION(DS_RX_BEG:DS_TX_END:us)%\t%RESPONSE_CODE_DETAILS%";
const TCP_RESULT: &str = "tcp\t-\t%RESPONSE_FLAGS%";

/// Makes the rendered `listeners` write one line to `pipe` for each request and TCP connection.
pub fn add(listeners: &[ir::Listener], pipe: &str, snapshot: &mut XdsSnapshot) {
    for listener in listeners {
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
        let (http, tcp) = (log(HTTP_RESULT, "%ROUTE_NAME%"), log(TCP_RESULT, "-"));
        for name in [listener.name.clone(), listener.quic_name()] {
            let rendered = snapshot.get(TypeUrl::Listener, &name);
            if let Some(logged) =
                rendered.and_then(|listener| access_log::with_logs(listener, &http, &tcp))
            {
                snapshot.upsert(TypeUrl::Listener, logged);
            }
        }
    }
}
