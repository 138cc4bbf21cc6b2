//! Renders access logs (gateway-xds §8.2, targetref §4.7).

use std::sync::Arc;

use prost::{Message as _, Name as _};

use torii_ir::{self as ir, LogCondition, LogSink, LogValue};
use torii_proto::envoy::config::accesslog::v3::access_log::ConfigType;
use torii_proto::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use torii_proto::envoy::config::accesslog::v3::{
    AccessLog, AccessLogFilter, ExtensionFilter, extension_filter,
};
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::config::core::v3::{ApiVersion, DataSource, SubstitutionFormatString};
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use torii_proto::envoy::extensions::access_loggers::file::v3::file_access_log::AccessLogFormat;
use torii_proto::envoy::extensions::access_loggers::filters::cel::v3::ExpressionFilter;
use torii_proto::envoy::extensions::access_loggers::grpc::v3::CommonGrpcAccessLogConfig;
use torii_proto::envoy::extensions::access_loggers::open_telemetry::v3::OpenTelemetryAccessLogConfig;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_proto::envoy::opentelemetry::proto::common::v1::{
    AnyValue, ArrayValue, KeyValue, KeyValueList, any_value,
};

use crate::ecds::{rewrite_filters, with_body};
use crate::filters;
use crate::policy::collector;
use crate::resource::XdsResource;
use crate::wire::{self, tag};

/// The `log_name` attribute of OpenTelemetry log records, as in Kuma.
const LOG_NAME: &str = "MeshAccessLog";

/// Builds a logger.
pub fn logger(log: &ir::AccessLog) -> AccessLog {
    let (name, config) = match &log.sink {
        LogSink::File {
            path,
            format,
            omit_empty_values,
        } => {
            let format = SubstitutionFormatString {
                format: Some(file_format(format)),
                omit_empty_values: *omit_empty_values,
                ..SubstitutionFormatString::default()
            };
            let config = FileAccessLog {
                path: path.clone(),
                access_log_format: Some(AccessLogFormat::LogFormat(format)),
            };
            ("envoy.access_loggers.file", wire::any(&config))
        }
        LogSink::OpenTelemetry {
            cluster,
            url,
            body,
            attributes,
            resource,
        } => {
            let config = OpenTelemetryAccessLogConfig {
                body: Some(otlp_value(body)),
                attributes: Some(otlp_map(attributes)),
                resource_attributes: Some(otlp_map(resource)),
                ..otlp_exporter(cluster, url.as_deref())
            };
            ("envoy.access_loggers.open_telemetry", wire::any(&config))
        }
    };
    AccessLog {
        name: name.to_owned(),
        filter: filter(&log.conditions),
        config_type: Some(ConfigType::TypedConfig(config)),
    }
}

/// Returns the clusters of the collectors that these logs go to.
pub fn clusters(logs: &[ir::AccessLog]) -> impl Iterator<Item = Arc<str>> {
    logs.iter().filter_map(ir::AccessLog::cluster).cloned()
}

/// Returns whether a log depends on the SNI, which only a TLS inspector provides.
pub fn reads_server_name(logs: &[ir::AccessLog]) -> bool {
    let mut conditions = logs.iter().flat_map(|log| &log.conditions);
    conditions.any(|condition| matches!(condition, LogCondition::ServerName(_)))
}

/// Returns the name that the route of an outbound's rule needs for these logs, or an empty string.
pub fn required_route_name(logs: &[ir::AccessLog], rule: usize) -> String {
    let mut conditions = logs.iter().flat_map(|log| &log.conditions);
    let is_used = conditions.any(|condition| {
        matches!(condition, LogCondition::Rule(index) | LogCondition::NotRule(index) if *index == rule)
    });
    if is_used {
        route_name(rule)
    } else {
        String::new()
    }
}

fn route_name(rule: usize) -> String {
    format!("rule_{rule}")
}

/// Returns the listener with logs in all of its HTTP connection managers and TCP proxies, or `None`
/// if there are no logs.
pub fn with_logs(
    resource: &XdsResource,
    http: &[ir::AccessLog],
    tcp: &[ir::AccessLog],
) -> Option<XdsResource> {
    if http.is_empty() && tcp.is_empty() {
        return None;
    }
    let body = rewrite_filters(resource, |_, mut config| {
        let (field, logs) = match &config.type_url {
            url if *url == HttpConnectionManager::type_url() => (tag::manager::ACCESS_LOG, http),
            url if *url == TcpProxy::type_url() => (tag::tcp_proxy::ACCESS_LOG, tcp),
            _ => return None,
        };
        for log in logs {
            wire::append(&mut config.value, field, &logger(log).encode_to_vec());
        }
        Some(FilterConfig::TypedConfig(config))
    })?;
    let existing = resource.clusters.iter().cloned();
    let all = existing.chain(clusters(http)).chain(clusters(tcp));
    Some(with_body(resource, body, &[]).with_clusters(all))
}

/// Returns a listener whose routers also log each attempt to send a request, or `None` if it has no router.
pub(crate) fn with_upstream_log(listener: &XdsResource, log: AccessLog) -> Option<XdsResource> {
    let router = Router {
        upstream_log: vec![log],
        ..Router::default()
    };
    let router = filters::enabled_filter(filters::ROUTER, wire::any(&router)).encode_to_vec();
    let body = rewrite_filters(listener, |_, mut config| {
        if config.type_url != HttpConnectionManager::type_url() {
            return None;
        }
        let manager = std::mem::take(&mut config.value).into();
        config.value = wire::rewrite_fields(&manager, &[tag::manager::HTTP_FILTERS], |filter| {
            let name = HttpFilter::decode(filter.clone()).ok()?.name;
            (name == filters::ROUTER).then(|| router.clone())
        })?;
        Some(FilterConfig::TypedConfig(config))
    })?;
    Some(with_body(listener, body, &[]))
}

/// Returns a listener that also writes to a file when any connection ends, even one without a filter chain.
pub(crate) fn with_connection_log(listener: &XdsResource, log: &ir::AccessLog) -> XdsResource {
    let mut body = listener.body.to_vec();
    wire::append(
        &mut body,
        tag::listener::ACCESS_LOG,
        &logger(log).encode_to_vec(),
    );
    with_body(listener, body.into(), &[])
}

fn file_format(format: &LogValue) -> Format {
    match (format, json_value(format).kind) {
        (LogValue::Text(text), _) => Format::TextFormatSource(DataSource {
            specifier: Some(Specifier::InlineString(format!("{text}\n"))),
            ..DataSource::default()
        }),
        (_, Some(Kind::StructValue(fields))) => Format::JsonFormat(fields),
        // A file's format is never a list.
        _ => Format::JsonFormat(Struct::default()),
    }
}

fn json_value(value: &LogValue) -> Value {
    let kind = match value {
        LogValue::Text(text) => Kind::StringValue(text.clone()),
        LogValue::List(items) => Kind::ListValue(ListValue {
            values: items.iter().map(json_value).collect(),
        }),
        LogValue::Map(entries) => {
            let fields = entries
                .iter()
                .map(|(key, value)| (key.clone(), json_value(value)));
            Kind::StructValue(Struct {
                fields: fields.collect(),
            })
        }
    };
    Value { kind: Some(kind) }
}

fn otlp_exporter(cluster: &str, url: Option<&str>) -> OpenTelemetryAccessLogConfig {
    match url {
        Some(url) => OpenTelemetryAccessLogConfig {
            http_service: Some(collector::http_service(cluster, url)),
            log_name: LOG_NAME.to_owned(),
            ..OpenTelemetryAccessLogConfig::default()
        },
        #[expect(
            deprecated,
            reason = "the Envoy of older `kuma-dp` versions has only this field"
        )]
        None => OpenTelemetryAccessLogConfig {
            common_config: Some(CommonGrpcAccessLogConfig {
                log_name: LOG_NAME.to_owned(),
                grpc_service: Some(collector::grpc_service(cluster)),
                transport_api_version: ApiVersion::V3 as i32,
                ..CommonGrpcAccessLogConfig::default()
            }),
            ..OpenTelemetryAccessLogConfig::default()
        },
    }
}

fn otlp_value(value: &LogValue) -> AnyValue {
    let value = match value {
        LogValue::Text(text) => any_value::Value::StringValue(text.clone()),
        LogValue::List(items) => any_value::Value::ArrayValue(ArrayValue {
            values: items.iter().map(otlp_value).collect(),
        }),
        LogValue::Map(entries) => any_value::Value::KvlistValue(otlp_map(entries)),
    };
    AnyValue { value: Some(value) }
}

fn otlp_map(entries: &[(String, LogValue)]) -> KeyValueList {
    let values = entries.iter().map(|(key, value)| KeyValue {
        key: key.clone(),
        value: Some(otlp_value(value)),
        ..KeyValue::default()
    });
    KeyValueList {
        values: values.collect(),
    }
}

/// Builds a CEL filter that requires all conditions, or `None` if there are none.
fn filter(conditions: &[LogCondition]) -> Option<AccessLogFilter> {
    const CLIENT: &str = "connection.uri_san_peer_certificate";
    // A JSON string is also a CEL string.
    let quote = |text: &str| serde_json::Value::from(text).to_string();
    let terms = conditions.iter().map(|condition| match condition {
        LogCondition::Client(id) => format!("{CLIENT} == {}", quote(id)),
        LogCondition::ClientPrefix(prefix) => format!("{CLIENT}.startsWith({})", quote(prefix)),
        LogCondition::ServerName(name) => {
            format!("connection.requested_server_name == {}", quote(name))
        }
        LogCondition::Rule(index) => format!("xds.route_name == '{}'", route_name(*index)),
        // See findings/envoy-cel-log-filter-drops-unrouted-requests.sh.
        LogCondition::NotRule(index) => format!(
            "(!has(xds.route_name) || xds.route_name != '{}')",
            route_name(*index)
        ),
    });
    terms
        .reduce(|all, term| format!("{all} && {term}"))
        .map(cel_filter)
}

/// Builds the filter that selects the requests for which a CEL expression holds.
pub(crate) fn cel_filter(expression: String) -> AccessLogFilter {
    let config = ExpressionFilter {
        expression,
        ..ExpressionFilter::default()
    };
    let filter = ExtensionFilter {
        name: "envoy.access_loggers.extension_filters.cel".to_owned(),
        config_type: Some(extension_filter::ConfigType::TypedConfig(wire::any(
            &config,
        ))),
    };
    AccessLogFilter {
        filter_specifier: Some(FilterSpecifier::ExtensionFilter(filter)),
    }
}
