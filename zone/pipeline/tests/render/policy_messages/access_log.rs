//! Tests for policies §6.5 and §6.6.

use prost::Message as _;
use prost_types::value::Kind;
use prost_types::{Struct, Value};

use torii_ir::format::PLAIN;
use torii_proto::descriptor;
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::accesslog::v3::access_log::ConfigType;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use torii_proto::envoy::extensions::access_loggers::file::v3::file_access_log::AccessLogFormat;
use torii_proto::kuma::mesh::v1alpha1::LoggingBackend;
use torii_translate::policy::access_log::legacy::{self, LogOrigin};

use torii_render::policy::access_log::logger;
use torii_testing::envoy_validate;

const ORIGIN: LogOrigin<'static> = LogOrigin {
    mesh: "default",
    service: "edge",
    address: "10.0.0.7",
    destination: "*",
    direction: "INBOUND",
    pipe: Some("/run/al.sock"),
};

fn backend(r#type: &str, format: &str, conf: &[(&str, &str)]) -> LoggingBackend {
    let text = |value: &str| Value {
        kind: Some(Kind::StringValue(value.to_owned())),
    };
    let fields = conf
        .iter()
        .map(|(key, value)| ((*key).to_owned(), text(value)));
    LoggingBackend {
        name: "logs".to_owned(),
        format: format.to_owned(),
        r#type: r#type.to_owned(),
        conf: Some(Struct {
            fields: fields.collect(),
        }),
    }
}

fn http(backend: &LoggingBackend, origin: &LogOrigin<'_>) -> Result<AccessLog, String> {
    legacy::http(backend, origin).map(|log| logger(&log))
}

fn tcp(backend: &LoggingBackend, origin: &LogOrigin<'_>) -> Result<AccessLog, String> {
    legacy::tcp(backend, origin).map(|log| logger(&log))
}

/// Returns the path and format of a logger.
fn path_and_format(log: &AccessLog) -> (String, String) {
    let Some(ConfigType::TypedConfig(any)) = &log.config_type else {
        panic!("no config");
    };
    assert_eq!(log.name, "envoy.access_loggers.file");
    let config = FileAccessLog::decode(any.value.as_slice()).unwrap();
    let Some(AccessLogFormat::LogFormat(format)) = config.access_log_format else {
        panic!("no format");
    };
    let Some(Format::TextFormatSource(source)) = format.format else {
        panic!("no text");
    };
    let Some(Specifier::InlineString(text)) = source.specifier else {
        panic!("no inline text");
    };
    (config.path, text)
}

fn formatted(format: &str) -> Result<String, String> {
    let backend = backend("file", format, &[("path", "/l")]);
    http(&backend, &ORIGIN).map(|log| path_and_format(&log).1)
}

#[test]
fn file_backend_uses_default_format_with_lowercase_headers() {
    let (path, text) =
        path_and_format(&http(&backend("file", "", &[("path", "/dev/stdout")]), &ORIGIN).unwrap());
    assert_eq!(path, "/dev/stdout");
    assert_eq!(
        text,
        "[%START_TIME%] default \"%REQ(:method)% %REQ(x-envoy-original-path?:path)% %PROTOCOL%\" %RESPONSE_CODE% \
         %RESPONSE_FLAGS% %BYTES_RECEIVED% %BYTES_SENT% %DURATION% %RESP(x-envoy-upstream-service-time)% \
         \"%REQ(x-forwarded-for)%\" \"%REQ(user-agent)%\" \"%REQ(x-b3-traceid?x-datadog-traceid)%\" \
         \"%REQ(x-request-id)%\" \"%REQ(:authority)%\" \"edge\" \"*\" \"10.0.0.7\" \"%UPSTREAM_HOST%\"\n"
    );
}

#[test]
fn tcp_backend_writes_to_pipe_with_address_prefix() {
    let backend = backend("tcp", "", &[("address", "logs.example.com:5000")]);
    let (path, text) = path_and_format(&tcp(&backend, &ORIGIN).unwrap());
    assert_eq!(path, "/run/al.sock");
    assert_eq!(
        text,
        "logs.example.com:5000;[%START_TIME%] %RESPONSE_FLAGS% default 10.0.0.7(edge)->%UPSTREAM_HOST%(*) took \
         %DURATION%ms, sent %BYTES_SENT% bytes, received: %BYTES_RECEIVED% bytes\n"
    );
}

#[test]
fn every_line_of_entry_has_address_prefix() {
    let backend = backend("tcp", "%PROTOCOL%\n%DURATION%", &[("address", "a:1")]);
    let (_, text) = path_and_format(&http(&backend, &ORIGIN).unwrap());
    assert_eq!(text, "a:1;%PROTOCOL%\na:1;%DURATION%\n");
}

#[test]
fn tcp_backend_without_pipe_fails_with_hint() {
    let origin = LogOrigin {
        pipe: None,
        ..ORIGIN
    };
    let backend = backend("tcp", "", &[("address", "logs:5000")]);
    let reason = http(&backend, &origin).unwrap_err();
    assert!(reason.contains("torii dp run"), "{reason}");
}

#[test]
fn kuma_placeholders_are_substituted() {
    let format = "%KUMA_MESH%|%KUMA_SOURCE_SERVICE%|%KUMA_DESTINATION_SERVICE%|%KUMA_SOURCE_ADDRESS%|\
                  %KUMA_SOURCE_ADDRESS_WITHOUT_PORT%|%KUMA_TRAFFIC_DIRECTION%";
    assert_eq!(
        formatted(format).unwrap(),
        "default|edge|*|10.0.0.7:0|10.0.0.7|INBOUND\n"
    );
    let ipv6 = LogOrigin {
        address: "fd00::1",
        ..ORIGIN
    };
    let backend = backend("file", "%KUMA_SOURCE_ADDRESS%", &[("path", "/l")]);
    assert_eq!(
        path_and_format(&http(&backend, &ipv6).unwrap()).1,
        "[fd00::1]:0\n"
    );
}

#[test]
fn operator_arguments_are_kept_and_header_names_lowercased() {
    for (input, expected) in [
        ("%REQ(User-Agent):12%", "%REQ(user-agent):12%"),
        ("%RESP(A?B)%", "%RESP(a?b)%"),
        ("%TRAILER(Grpc-Status)%", "%TRAILER(grpc-status)%"),
        (
            "%DYNAMIC_METADATA(Name.Space:Key:x):9%",
            "%DYNAMIC_METADATA(Name.Space:Key:x):9%",
        ),
        ("%FILTER_STATE(Key:PLAIN)%", "%FILTER_STATE(Key:PLAIN)%"),
        (
            "%START_TIME(%Y/%m/%dT%H:%M:%S%z)%",
            "%START_TIME(%Y/%m/%dT%H:%M:%S%z)%",
        ),
        ("a%PROTOCOL%b", "a%PROTOCOL%b"),
        ("plain ü", "plain ü"),
    ] {
        assert_eq!(formatted(input).unwrap(), format!("{expected}\n"));
    }
}

#[test]
fn invalid_operators_are_rejected() {
    for input in [
        "100%",
        "%%",
        "%req(a)%",
        "%REQ(a",
        "%REQ(a)",
        "%REQ(a):%",
        "%REQ%",
        "%REQ()%",
        "%REQ(a?b?c)%",
        "%REQ(a b)%",
        "%REQ(a:b)%",
        "%REQ(a):99999999999%",
        "%NO_SUCH_OPERATOR%",
        "%KUMA_NOTHING%",
        "%KUMA_MESH(x)%",
        "%PROTOCOL(x)%",
        "%PROTOCOL:3%",
        "%ENVIRONMENT(HOME)%",
        "%REQ_WITHOUT_QUERY(:path)%",
        "%START_TIME(%Y%n)%",
        "%START_TIME(%-3n)%",
        "%START_TIME(a\nb)%",
        "%START_TIME:4%",
        "%DYNAMIC_METADATA()%",
        "%FILTER_STATE()%",
        "%FILTER_STATE(a:x)%",
        "%FILTER_STATE(a:FIELD)%",
        "%(x)%",
        "ü%ü",
    ] {
        let reason = formatted(input).unwrap_err();
        assert!(reason.starts_with("format: "), "{input}: {reason}");
    }
}

#[test]
fn invalid_settings_report_their_field() {
    for (r#type, conf, field) in [
        ("file", &[][..], "conf.path"),
        ("file", &[("path", "a\nb")], "conf.path"),
        ("tcp", &[], "conf.address"),
        ("tcp", &[("address", "a;b:1")], "conf.address"),
        ("smoke", &[], "type"),
    ] {
        let reason = http(&backend(r#type, "", conf), &ORIGIN).unwrap_err();
        assert!(reason.starts_with(field), "{reason}");
    }
}

fn json(log: &AccessLog) -> serde_json::Value {
    descriptor::to_json("envoy.config.accesslog.v3.AccessLog", &log.encode_to_vec()).unwrap()
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_all_operators_and_default_formats() {
    let all: Vec<String> = PLAIN.iter().map(|name| format!("%{name}%")).collect();
    let format_with_all = format!(
        "{} %START_TIME% %START_TIME(%Y.%3f)% %START_TIME()% %REQ(a?B):3% %REQ(?b)% %RESP(:a!#$&'*+-.^_`|~)% \
         %TRAILER(c):0% %DYNAMIC_METADATA(a:b):2% %DYNAMIC_METADATA(a)% %FILTER_STATE(a)% %FILTER_STATE(a:TYPED):1% \
         %FILTER_STATE(a:FIELD:b)% %KUMA_MESH%",
        all.join(" ")
    );
    let backends = [
        backend("file", "", &[("path", "/dev/null")]),
        backend("file", &format_with_all, &[("path", "/dev/null")]),
        backend("tcp", "", &[("address", "[::1]:50%00")]),
    ];
    let http = backends
        .each_ref()
        .map(|logging| json(&http(logging, &ORIGIN).unwrap()));
    let tcp = backends
        .each_ref()
        .map(|logging| json(&tcp(logging, &ORIGIN).unwrap()));
    let proxy = serde_json::json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
        "statPrefix": "edge",
        "cluster": "none",
        "accessLog": tcp,
    });
    envoy_validate::assert_accepted(
        &[
            envoy_validate::http_listener(serde_json::json!({ "accessLog": http })),
            envoy_validate::listener("envoy.filters.network.tcp_proxy", &proxy),
        ],
        &[serde_json::json!({ "name": "none", "type": "STATIC" })],
    );
}
