//! Renders the tracer of an HTTP connection manager (gateway-xds §8.3, targetref §4.8).

use torii_ir::{self as ir, TracingProvider};
use torii_proto::envoy::config::trace::v3::tracing::Http;
use torii_proto::envoy::config::trace::v3::tracing::http::ConfigType;
use torii_proto::envoy::config::trace::v3::zipkin_config::CollectorEndpointVersion;
use torii_proto::envoy::config::trace::v3::{DatadogConfig, OpenTelemetryConfig, ZipkinConfig};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::Tracing;
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::tracing::v3::{CustomTag, custom_tag};
use torii_proto::envoy::r#type::v3::Percent;

use crate::policy::collector;
use crate::wire;

/// Builds the tracing configuration of an HTTP connection manager.
pub fn tracing(tracing: &ir::Tracing) -> Tracing {
    let (name, config) = provider(&tracing.provider, &tracing.cluster);
    let percent = |value: Option<f64>| value.map(|value| Percent { value });
    Tracing {
        overall_sampling: percent(tracing.sampling),
        client_sampling: percent(tracing.client_sampling),
        random_sampling: percent(tracing.random_sampling),
        custom_tags: tracing.tags.iter().map(tag).collect(),
        spawn_upstream_span: Some(BoolValue {
            value: !tracing.single_span,
        }),
        provider: Some(Http {
            name: name.to_owned(),
            config_type: Some(ConfigType::TypedConfig(config)),
        }),
        ..Tracing::default()
    }
}

/// Returns the name and the configuration of the tracer.
fn provider(provider: &TracingProvider, cluster: &str) -> (&'static str, Any) {
    match provider {
        TracingProvider::Zipkin {
            authority,
            path,
            protobuf,
            trace_id_128bit,
            shared_span_context,
            split_spans,
        } => {
            let version = if *protobuf {
                CollectorEndpointVersion::HttpProto
            } else {
                CollectorEndpointVersion::HttpJson
            };
            #[expect(deprecated, reason = "Kuma sets `split_spans_for_request`")]
            let config = ZipkinConfig {
                collector_cluster: cluster.to_owned(),
                collector_endpoint: path.clone(),
                collector_hostname: authority.clone(),
                collector_endpoint_version: version as i32,
                trace_id_128bit: *trace_id_128bit,
                shared_span_context: shared_span_context.map(|value| BoolValue { value }),
                split_spans_for_request: *split_spans,
                ..ZipkinConfig::default()
            };
            ("envoy.tracers.zipkin", wire::any(&config))
        }
        TracingProvider::Datadog { service } => {
            let config = DatadogConfig {
                collector_cluster: cluster.to_owned(),
                service_name: service.clone(),
                ..DatadogConfig::default()
            };
            ("envoy.tracers.datadog", wire::any(&config))
        }
        TracingProvider::OpenTelemetry { service, url } => {
            let url = url.as_deref();
            let config = OpenTelemetryConfig {
                service_name: service.clone(),
                grpc_service: url.is_none().then(|| collector::grpc_service(cluster)),
                http_service: url.map(|url| collector::http_service(cluster, url)),
                ..OpenTelemetryConfig::default()
            };
            ("envoy.tracers.opentelemetry", wire::any(&config))
        }
    }
}

fn tag(tag: &ir::SpanTag) -> CustomTag {
    let value = tag.value.clone();
    let value = match &tag.header {
        Some(name) => custom_tag::Type::RequestHeader(custom_tag::Header {
            name: name.clone(),
            default_value: value,
        }),
        None => custom_tag::Type::Literal(custom_tag::Literal { value }),
    };
    CustomTag {
        tag: tag.name.clone(),
        r#type: Some(value),
    }
}
