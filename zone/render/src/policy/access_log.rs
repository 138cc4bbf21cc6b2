//! Access logs: from a Mesh's logging backend to Envoy's logger (policies §4.10, §6.5, §6.6; gateway-xds §8.2).
//!
//! Says how a logger looks, not which TrafficLog governs a proxy.

mod format;

use torii_mesh::{LocalAddresses, LoopReason, MeshSettings};
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::accesslog::v3::access_log::ConfigType;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::config::core::v3::{DataSource, SubstitutionFormatString};
use torii_proto::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use torii_proto::envoy::extensions::access_loggers::file::v3::file_access_log::AccessLogFormat;
use torii_proto::kuma::mesh::v1alpha1::{LoggingBackend, TrafficLog};
use torii_resource::format::proto_struct;

use crate::upstream::format::literal;
use crate::wire;

const DEFAULT_HTTP: &str = "[%START_TIME%] %KUMA_MESH% \
    \"%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL%\" %RESPONSE_CODE% %RESPONSE_FLAGS% \
    %BYTES_RECEIVED% %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% \"%REQ(X-FORWARDED-FOR)%\" \
    \"%REQ(USER-AGENT)%\" \"%REQ(X-B3-TRACEID?X-DATADOG-TRACEID)%\" \"%REQ(X-REQUEST-ID)%\" \"%REQ(:AUTHORITY)%\" \
    \"%KUMA_SOURCE_SERVICE%\" \"%KUMA_DESTINATION_SERVICE%\" \"%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%\" \
    \"%UPSTREAM_HOST%\"";

const DEFAULT_TCP: &str = "[%START_TIME%] %RESPONSE_FLAGS% %KUMA_MESH% \
    %KUMA_SOURCE_ADDRESS_WITHOUT_PORT%(%KUMA_SOURCE_SERVICE%)->%UPSTREAM_HOST%(%KUMA_DESTINATION_SERVICE%) \
    took %DURATION%ms, sent %BYTES_SENT% bytes, received: %BYTES_RECEIVED% bytes";

/// Origin of the logged traffic: what the `KUMA_…` placeholders stand for, and where a `tcp` backend's lines go.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogOrigin<'a> {
    /// Mesh of the proxy.
    pub(crate) mesh: &'a str,
    /// Service that the traffic comes from: the gateway's own.
    pub(crate) service: &'a str,
    /// The Dataplane's address.
    pub(crate) address: &'a str,
    /// Service that the traffic goes to; `*` on gateways.
    pub(crate) destination: &'a str,
    /// `INBOUND` or `OUTBOUND`; `INBOUND` on gateways.
    pub(crate) direction: &'a str,
    /// Path of the pipe from which the data plane reads the lines for `tcp` backends, if it offers one.
    pub(crate) pipe: Option<&'a str>,
}

/// The backend that a TrafficLog names, or the default one; none when the mesh does not have it.
pub(crate) fn backend<'m>(log: &TrafficLog, mesh: &'m MeshSettings) -> Option<&'m LoggingBackend> {
    mesh.logging(log.conf.as_ref().map_or("", |conf| &conf.backend))
}

/// The logger of HTTP requests.
///
/// # Errors
/// The reason why there is none, below the backend, e.g. `format: …`.
pub(crate) fn http(backend: &LoggingBackend, origin: &LogOrigin<'_>) -> Result<AccessLog, String> {
    logger(backend, DEFAULT_HTTP, origin)
}

/// The logger of TCP connections.
///
/// # Errors
/// The reason why there is none, below the backend, e.g. `format: …`.
pub(crate) fn tcp(backend: &LoggingBackend, origin: &LogOrigin<'_>) -> Result<AccessLog, String> {
    logger(backend, DEFAULT_TCP, origin)
}

/// Whether the lines would go to the proxy itself. A collector beside the proxy, at a loopback address, is right.
pub(crate) fn leads_back(backend: &LoggingBackend, home: &LocalAddresses) -> bool {
    let address = proto_struct::text(backend.conf.as_ref(), "address").unwrap_or_default();
    let place = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)));
    backend.r#type == "tcp" && place.is_some_and(|(host, port)| home.is_own_place(host, port))
}

/// Why a backend that [leads back](leads_back) is not used.
pub(crate) fn led_back() -> String {
    format!("conf.address: {}", LoopReason::Proxy.reason())
}

fn logger(
    backend: &LoggingBackend,
    default_format: &str,
    origin: &LogOrigin<'_>,
) -> Result<AccessLog, String> {
    let given = Some(backend.format.as_str()).filter(|format| !format.is_empty());
    let text = format::text(given.unwrap_or(default_format), origin)
        .map_err(|reason| format!("format: {reason}"))?;
    let conf = backend.conf.as_ref();
    let setting = |key: &str| {
        let value = proto_struct::text(conf, key).map_err(|reason| format!("conf.{reason}"))?;
        if value.is_empty() || value.contains(char::is_control) {
            return Err(format!(
                "conf.{key}: must be text without control characters"
            ));
        }
        Ok(value)
    };
    match backend.r#type.as_str() {
        "file" => Ok(file(setting("path")?, text)),
        "tcp" => {
            let address = setting("address")?;
            let pipe = origin.pipe.ok_or(
                "type: the data plane offers no pipe for lines that go to a tcp backend: start it with torii dp run or \
                 kuma-dp, or use a file backend",
            )?;
            // The reader ends the address at the first semicolon.
            if address.contains(';') {
                return Err("conf.address: must be HOST:PORT".to_owned());
            }
            // The reader knows lines only, so each line of an entry names the address.
            let prefix = format!("{};", literal(address));
            let lines: Vec<String> = text
                .split('\n')
                .map(|line| format!("{prefix}{line}"))
                .collect();
            Ok(file(pipe, lines.join("\n")))
        }
        other => Err(format!("type: '{other}' is not known: use 'file' or 'tcp'")),
    }
}

/// Envoy opens the file itself, or the pipe; a newline ends each entry.
fn file(path: &str, mut text: String) -> AccessLog {
    text.push('\n');
    let format = SubstitutionFormatString {
        format: Some(Format::TextFormatSource(DataSource {
            specifier: Some(Specifier::InlineString(text)),
            ..DataSource::default()
        })),
        ..SubstitutionFormatString::default()
    };
    let config = FileAccessLog {
        path: path.to_owned(),
        access_log_format: Some(AccessLogFormat::LogFormat(format)),
    };
    AccessLog {
        name: "envoy.access_loggers.file".to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&config))),
        ..AccessLog::default()
    }
}

#[cfg(test)]
mod tests;
