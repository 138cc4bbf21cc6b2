//! Translates a Mesh's logging backend into an access log (policies §4.10, §6.5, §6.6;
//! gateway-xds §8.2).
//!
//! The caller selects the TrafficLog that applies to a proxy.

pub(super) mod format;

use torii_index::{LocalAddresses, LoopReason, MeshSettings};
use torii_ir::format::escape_literal;
use torii_ir::{AccessLog, LogSink, LogValue, ResourceRef};
use torii_proto::kuma::mesh::v1alpha1::{LoggingBackend, TrafficLog};
use torii_resource::format::proto_struct;
use torii_resource::kinds::Mesh;

pub(super) const DEFAULT_HTTP: &str = "[%START_TIME%] %KUMA_MESH% \
    \"%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL%\" %RESPONSE_CODE% %RESPONSE_FLAGS% \
    %BYTES_RECEIVED% %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% \"%REQ(X-FORWARDED-FOR)%\" \
    \"%REQ(USER-AGENT)%\" \"%REQ(X-B3-TRACEID?X-DATADOG-TRACEID)%\" \"%REQ(X-REQUEST-ID)%\" \"%REQ(:AUTHORITY)%\" \
    \"%KUMA_SOURCE_SERVICE%\" \"%KUMA_DESTINATION_SERVICE%\" \"%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%\" \
    \"%UPSTREAM_HOST%\"";

pub(super) const DEFAULT_TCP: &str = "[%START_TIME%] %RESPONSE_FLAGS% %KUMA_MESH% \
    %KUMA_SOURCE_ADDRESS_WITHOUT_PORT%(%KUMA_SOURCE_SERVICE%)->%UPSTREAM_HOST%(%KUMA_DESTINATION_SERVICE%) \
    took %DURATION%ms, sent %BYTES_SENT% bytes, received: %BYTES_RECEIVED% bytes";

/// The values of the `KUMA_*` placeholders, and the pipe for `tcp` backends.
#[derive(Clone, Copy, Debug)]
pub struct LogOrigin<'a> {
    /// Mesh of the proxy.
    pub mesh: &'a str,
    /// Source service. For a gateway, this is its own service.
    pub service: &'a str,
    /// The Dataplane's address.
    pub address: &'a str,
    /// Destination service, or `*` on gateways.
    pub destination: &'a str,
    /// `INBOUND` or `OUTBOUND`. Always `INBOUND` on gateways.
    pub direction: &'a str,
    /// Path of the pipe from which the data plane agent reads log lines for `tcp` backends, if it
    /// has one.
    pub pipe: Option<&'a str>,
}

/// Returns the backend that a TrafficLog names, or the mesh's default backend. Returns `None` if
/// the mesh does not define it.
pub(crate) fn backend<'m>(log: &TrafficLog, mesh: &'m MeshSettings) -> Option<&'m LoggingBackend> {
    mesh.logging(log.conf.as_ref().map_or("", |conf| &conf.backend))
}

/// Returns the access log for HTTP requests.
///
/// # Errors
/// Returns a message that starts with the invalid field of the backend, for example `format: ...`.
pub fn http(backend: &LoggingBackend, origin: &LogOrigin<'_>) -> Result<AccessLog, String> {
    logger(backend, DEFAULT_HTTP, origin)
}

/// Returns the access log for TCP connections.
///
/// # Errors
/// Returns a message that starts with the invalid field of the backend, for example `format: ...`.
pub fn tcp(backend: &LoggingBackend, origin: &LogOrigin<'_>) -> Result<AccessLog, String> {
    logger(backend, DEFAULT_TCP, origin)
}

/// Returns whether the backend points to the proxy itself. A separate collector on a loopback
/// address is allowed.
pub(crate) fn points_to_proxy(backend: &LoggingBackend, local_addresses: &LocalAddresses) -> bool {
    let address = proto_struct::get_str(backend.conf.as_ref(), "address").unwrap_or_default();
    let host_port = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)));
    backend.r#type == "tcp"
        && host_port.is_some_and(|(host, port)| local_addresses.is_own_listener(host, port))
}

/// Returns the error message for a backend that points to the proxy itself.
pub(crate) fn loop_error() -> String {
    format!("conf.address: {}", LoopReason::OwnListener.reason())
}

fn logger(
    backend: &LoggingBackend,
    default_format: &str,
    origin: &LogOrigin<'_>,
) -> Result<AccessLog, String> {
    let configured = Some(backend.format.as_str()).filter(|format| !format.is_empty());
    let text = format::translate(configured.unwrap_or(default_format), origin)
        .map_err(|reason| format!("format: {reason}"))?;
    let conf = backend.conf.as_ref();
    let setting = |key: &str| {
        let value = proto_struct::get_str(conf, key).map_err(|reason| format!("conf.{reason}"))?;
        if value.is_empty() || value.contains(char::is_control) {
            return Err(format!(
                "conf.{key}: must be a non-empty string without control characters"
            ));
        }
        Ok(value)
    };
    let source = ResourceRef::of::<Mesh>("", origin.mesh);
    let log = |path: &str, format| AccessLog {
        source: source.field(format!("logging.backends[{}]", backend.name)),
        sink: LogSink::File {
            path: path.to_owned(),
            format: LogValue::Text(format),
            omit_empty_values: false,
        },
        conditions: Vec::new(),
    };
    match backend.r#type.as_str() {
        "file" => Ok(log(setting("path")?, text)),
        "tcp" => {
            let address = setting("address")?;
            let pipe = origin.pipe.ok_or(
                "type: a tcp backend needs the access log pipe of a data plane agent: start the proxy with torii dp run or kuma-dp, or use a file backend",
            )?;
            // The agent treats the first semicolon as the end of the address.
            if address.contains(';') {
                return Err("conf.address: must be HOST:PORT".to_owned());
            }
            // The agent reads line by line, so every line of an entry needs the address prefix.
            let prefix = format!("{};", escape_literal(address));
            let lines: Vec<String> = text
                .split('\n')
                .map(|line| format!("{prefix}{line}"))
                .collect();
            Ok(log(pipe, lines.join("\n")))
        }
        other => Err(format!(
            "type: unknown backend type '{other}': use 'file' or 'tcp'"
        )),
    }
}
