//! Tests for policies §4.11 and gateway-xds §8.3.

use prost_types::value::Kind;
use prost_types::{Struct, Value};
use serde_json::json;

use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::Tracing;
use torii_proto::kuma::mesh::v1alpha1::TracingBackend;
use torii_translate::policy::tracing::legacy::translate;

use torii_testing::envoy_validate;

fn backend(r#type: &str, conf: &[(&str, Kind)]) -> TracingBackend {
    let fields = conf.iter().map(|(key, kind)| {
        let value = Value {
            kind: Some(kind.clone()),
        };
        ((*key).to_owned(), value)
    });
    TracingBackend {
        name: "main.one".to_owned(),
        sampling: None,
        r#type: r#type.to_owned(),
        conf: Some(Struct {
            fields: fields.collect(),
        }),
    }
}

fn text(text: &str) -> Kind {
    Kind::StringValue(text.to_owned())
}

fn zipkin_at(url: &str) -> TracingBackend {
    backend("zipkin", &[("url", text(url))])
}

fn tracing(backend: &TracingBackend, service: &str) -> Result<Tracing, String> {
    translate(backend, "default", service)
        .map(|(tracing, _)| torii_render::policy::tracing::tracing(&tracing))
}

fn cluster(backend: &TracingBackend) -> Result<Cluster, String> {
    translate(backend, "default", "")
        .map(|(_, collector)| torii_render::policy::collector::cluster(&collector))
}

fn json<M: prost::Message + prost::Name>(message: &M) -> serde_json::Value {
    descriptor::to_json(&M::full_name(), &message.encode_to_vec()).unwrap()
}

#[test]
fn zipkin_config_has_all_settings_and_upstream_span() {
    let mut backend = backend(
        "zipkin",
        &[
            ("url", text("http://zipkin.example.com:9411/api/v2/spans")),
            ("traceId128bit", Kind::BoolValue(true)),
            ("apiVersion", text("httpProto")),
            ("sharedSpanContext", Kind::BoolValue(false)),
        ],
    );
    backend.sampling = Some(12.5);
    assert_eq!(
        json(&tracing(&backend, "edge").unwrap()),
        json!({
            "overallSampling": { "value": 12.5 },
            "spawnUpstreamSpan": true,
            "provider": {
                "name": "envoy.tracers.zipkin",
                "typedConfig": {
                    "@type": "type.googleapis.com/envoy.config.trace.v3.ZipkinConfig",
                    "collectorCluster": "tracing:main.one",
                    "collectorEndpoint": "/api/v2/spans",
                    "collectorHostname": "zipkin.example.com:9411",
                    "collectorEndpointVersion": "HTTP_PROTO",
                    "traceId128bit": true,
                    "sharedSpanContext": false,
                },
            },
        })
    );
}

#[test]
fn zero_sampling_is_rendered_and_unset_sampling_is_omitted() {
    let mut backend = zipkin_at("http://z:9411/s");
    assert_eq!(tracing(&backend, "edge").unwrap().overall_sampling, None);
    backend.sampling = Some(0.0);
    let sampling = tracing(&backend, "edge").unwrap().overall_sampling;
    assert_eq!(sampling.map(|percent| percent.value), Some(0.0));
    backend.sampling = Some(f64::NAN);
    assert!(tracing(&backend, "edge").is_err());
}

#[test]
fn zipkin_api_version_defaults_to_json() {
    for version in ["", "httpJson", "httpJsonV1"] {
        let conf = [
            ("url", text("http://z:9411/s")),
            ("apiVersion", text(version)),
        ];
        let tracing = json(&tracing(&backend("zipkin", &conf), "edge").unwrap());
        let config = &tracing["provider"]["typedConfig"];
        assert_eq!(config["collectorEndpointVersion"], "HTTP_JSON");
    }
}

#[test]
fn plaintext_cluster_resolves_collector_hostname() {
    assert_eq!(
        json(&cluster(&zipkin_at("http://zipkin.example.com:9411/s?a=b")).unwrap()),
        json!({
            "name": "tracing:main.one",
            "altStatName": "tracing_main_one",
            "type": "STRICT_DNS",
            "dnsLookupFamily": "V4_PREFERRED",
            "connectTimeout": "10s",
            "loadAssignment": {
                "clusterName": "tracing:main.one",
                "endpoints": [{ "lbEndpoints": [{ "endpoint": { "address": { "socketAddress": {
                    "address": "zipkin.example.com", "portValue": 9411,
                } } } }] }],
            },
        })
    );
}

#[test]
fn https_collector_uses_tls_with_sni() {
    let secure = json(&cluster(&zipkin_at("https://zipkin.example.com:443/s")).unwrap());
    assert_eq!(
        secure["transportSocket"],
        json!({
            "name": "envoy.transport_sockets.tls",
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
                "sni": "zipkin.example.com",
                "allowRenegotiation": true,
                "commonTlsContext": {"tlsParams": {"tlsMaximumProtocolVersion": "TLSv1_3"}},
            },
        })
    );
}

#[test]
fn ip_collector_uses_static_cluster_without_sni() {
    let ipv6 = cluster(&zipkin_at("https://[fd00::1]:9411/s")).unwrap();
    let json = json(&ipv6);
    assert_eq!(json["type"], "STATIC");
    assert_eq!(json["dnsLookupFamily"], serde_json::Value::Null);
    assert_eq!(
        json["transportSocket"]["typedConfig"]["sni"],
        serde_json::Value::Null
    );
    let endpoint = &json["loadAssignment"]["endpoints"][0]["lbEndpoints"][0]["endpoint"];
    assert_eq!(endpoint["address"]["socketAddress"]["address"], "fd00::1");
}

#[test]
fn url_credentials_are_not_rendered() {
    let backend = zipkin_at("http://user:secret@z:9411/s");
    let rendered = format!(
        "{:?}{:?}",
        json(&tracing(&backend, "edge").unwrap()),
        json(&cluster(&backend).unwrap())
    );
    assert!(!rendered.contains("secret"), "{rendered}");
}

#[test]
fn datadog_uses_gateway_service_regardless_of_split() {
    for split in [false, true] {
        let backend = backend(
            "datadog",
            &[
                ("address", text("10.0.0.9")),
                ("port", Kind::NumberValue(8126.0)),
                ("splitService", Kind::BoolValue(split)),
            ],
        );
        assert_eq!(
            json(&tracing(&backend, "edge").unwrap())["provider"],
            json!({
                "name": "envoy.tracers.datadog",
                "typedConfig": {
                    "@type": "type.googleapis.com/envoy.config.trace.v3.DatadogConfig",
                    "collectorCluster": "tracing:main.one",
                    "serviceName": "edge",
                },
            })
        );
        assert!(cluster(&backend).is_ok());
    }
}

#[test]
fn invalid_settings_report_their_field() {
    for (backend, field) in [
        (backend("smoke", &[]), "type"),
        (backend("zipkin", &[]), "conf.url"),
        (zipkin_at("zipkin:9411/s"), "conf.url"),
        (zipkin_at("http://z/s"), "conf.url"),
        (zipkin_at("http://z:0/s"), "conf.url"),
        (zipkin_at("http://z:9411"), "conf.url"),
        (zipkin_at("http://:9411/s"), "conf.url"),
        (zipkin_at("http://[z]:9411/s"), "conf.url"),
        (zipkin_at("http://z:9411/a b"), "conf.url"),
        (
            backend("zipkin", &[("url", Kind::BoolValue(true))]),
            "conf.url",
        ),
        (
            backend("datadog", &[("port", Kind::NumberValue(1.0))]),
            "conf.address",
        ),
        (backend("datadog", &[("address", text("d"))]), "conf.port"),
    ] {
        let reason = tracing(&backend, "edge").unwrap_err();
        assert!(reason.starts_with(field), "{reason}");
        assert_eq!(cluster(&backend).unwrap_err(), reason);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_all_tracers_and_their_clusters() {
    let mut zipkin = zipkin_at("https://[fd00::1]:9411/s?a=b");
    zipkin.sampling = Some(0.0);
    let named = zipkin_at("http://127.0.0.1:9411/api/v2/spans");
    let datadog = backend(
        "datadog",
        &[
            ("address", text("127.0.0.1")),
            ("port", Kind::NumberValue(8126.0)),
        ],
    );
    for backend in [zipkin, named, datadog] {
        let tracing = json(&tracing(&backend, "edge").unwrap());
        envoy_validate::assert_accepted(
            &[envoy_validate::http_listener(json!({ "tracing": tracing }))],
            &[json(&cluster(&backend).unwrap())],
        );
    }
}
