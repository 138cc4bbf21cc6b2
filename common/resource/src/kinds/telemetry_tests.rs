//! Tests of the validation and defaults of the telemetry kinds and of MeshProxyPatch.

use serde_json::{Value, json};

use super::test_util::{kuma_fields, kuma_violations, strict_fields, warned_fields};
use crate::format::universal;
use crate::kind::{AdmissionContext, Mode};

fn document(kind: &str, spec: &str) -> String {
    format!("{{type: {kind}, mesh: default, name: p, spec: {spec}}}")
}

/// Checks the only invalid field of each case, whose text replaces `CASE` in `spec`. An empty field
/// means that the case is valid.
fn check(kind: &str, (spec, prefix): (&str, &str), cases: &[(&str, &str)]) {
    for (case, field) in cases {
        let text = document(kind, &spec.replace("CASE", case));
        let expected = (!field.is_empty()).then(|| format!("{prefix}{field}"));
        let violations = kuma_violations(&text);
        assert_eq!(
            kuma_fields(&text),
            expected.as_slice(),
            "{case}: {violations:?}"
        );
    }
}

fn stored(kind: &str, spec: &str) -> Value {
    let documents = universal::parse(&document(kind, spec), "test").unwrap();
    let resource = &documents[0].resource;
    let context = AdmissionContext {
        mode: &Mode::Global,
        mesh: "default",
        name: "p",
        create: true,
    };
    let validated = resource.kind.validate(&resource.spec, &context).unwrap();
    serde_json::from_slice(&validated.spec).unwrap()
}

#[test]
fn access_log_backends_are_validated() {
    let spec = "{to: [{targetRef: {kind: Mesh}, default: {backends: [CASE]}}]}";
    let file = |format: &str| format!("{{type: File, file: {{path: /l, format: {format}}}}}");
    let otlp = |fields: &str| format!("{{type: OpenTelemetry, openTelemetry: {{{fields}}}}}");
    let attribute = |key: &str| {
        otlp(&format!(
            "endpoint: o, attributes: [{{key: '{key}', value: v}}]"
        ))
    };
    check(
        "MeshAccessLog",
        (spec, "spec.to[0].default.backends[0]."),
        &[
            ("{type: File}", "file"),
            ("{type: File, file: {path: log}}", "file.path"),
            (&file("{type: Plain, plain: x}"), ""),
            (&file("{type: Plain}"), "file.format.plain"),
            (&file("{type: Json, json: []}"), "file.format.json"),
            (
                &file("{type: Json, json: [{key: a, value: ''}]}"),
                "file.format.json[0].value",
            ),
            (
                &file("{type: Json, json: [{key: a, value: '\"'}]}"),
                "file.format.json[0]",
            ),
            ("{type: Tcp, tcp: {address: 'logs:5000'}}", ""),
            ("{type: Tcp, tcp: {address: logs}}", "tcp.address"),
            (&otlp(""), "openTelemetry"),
            (&otlp("endpoint: 'http://o:1'"), "openTelemetry.endpoint"),
            (
                &otlp("backendRef: {kind: MeshOpenTelemetryBackend}"),
                "openTelemetry.backendRef",
            ),
            (&attribute("http.status_code"), ""),
            (&attribute("%KUMA_MESH%"), "openTelemetry.attributes[0].key"),
            (&attribute("a..b"), "openTelemetry.attributes[0].key"),
        ],
    );
}

#[test]
fn access_log_items_are_validated() {
    let to = |kind: &str| format!("to: [{{targetRef: {kind}, default: {{backends: []}}}}]");
    let service = to("{kind: MeshService, name: s}");
    check(
        "MeshAccessLog",
        ("{CASE}", ""),
        &[
            ("", "spec"),
            (&service, ""),
            (
                &format!("{service}, rules: [{{default: {{backends: []}}}}]"),
                "spec",
            ),
            (
                &format!("{service}, targetRef: {{kind: MeshGateway, name: g}}"),
                "spec.to[0].targetRef.kind",
            ),
            ("rules: [{default: {}}]", "spec.rules[0].default.backends"),
        ],
    );
}

#[test]
fn trace_is_validated() {
    let datadog = |url: &str| format!("backends: [{{type: Datadog, datadog: {{url: '{url}'}}}}]");
    check(
        "MeshTrace",
        ("{default: {CASE}}", "spec.default."),
        &[
            ("", "backends"),
            ("backends: [{type: Zipkin}, {type: Zipkin}]", "backends"),
            (
                "backends: [{type: Zipkin, zipkin: {url: 'not a url'}}]",
                "backends[0].zipkin.url",
            ),
            (&datadog("http://agent:8126"), ""),
            (&datadog("https://agent:8126"), "backends[0].datadog.url"),
            (&datadog("http://agent"), "backends[0].datadog.url"),
            (&datadog("http://agent:8126/"), "backends[0].datadog.url"),
            ("backends: [], sampling: {overall: '0.5', client: 100}", ""),
            ("backends: [], sampling: {random: 101}", "sampling.random"),
            ("backends: [], tags: [{name: a}]", "tags[0]"),
            (
                "backends: [], tags: [{name: a, header: {name: 'a b'}}]",
                "tags[0].header.name",
            ),
        ],
    );
    let tags = "{targetRef: {kind: MeshGateway, name: g, tags: {a: b}}, default: {backends: []}}";
    assert_eq!(
        kuma_fields(&document("MeshTrace", tags)),
        ["spec.targetRef.tags"]
    );
}

#[test]
fn defaults_are_stored() {
    let trace = stored(
        "MeshTrace",
        "{default: {backends: [{type: Zipkin, zipkin: {url: 'http://z'}}]}}",
    );
    assert_eq!(
        trace["default"]["backends"][0]["zipkin"],
        json!({ "url": "http://z", "apiVersion": "httpJson", "sharedSpanContext": true })
    );
    let metric = stored(
        "MeshMetric",
        "{default: {backends: [{type: Prometheus, prometheus: {tls: {}}}]}}",
    );
    assert_eq!(
        metric["default"]["backends"][0]["prometheus"],
        json!({ "port": 5670, "path": "/metrics", "tls": { "mode": "Disabled" } })
    );
}

#[test]
fn metric_is_validated_and_unsupported_fields_are_reported() {
    check(
        "MeshMetric",
        ("{default: {CASE}}", "spec.default."),
        &[
            (
                "backends: [{type: Prometheus, prometheus: {port: 0}}]",
                "backends.backend[0].port",
            ),
            (
                "backends: [{type: OpenTelemetry, openTelemetry: {endpoint: o}}]",
                "backends.backend[0].openTelemetry.endpoint",
            ),
            (
                "applications: [{port: 70000}]",
                "applications.application[0]",
            ),
            (
                "sidecar: {profiles: {include: [{type: Regex, match: '('}]}}",
                "sidecar.profiles.include[0].match",
            ),
        ],
    );
    let path = "{default: {backends: [{type: Prometheus, prometheus: {path: '/a?b'}}]}}";
    assert_eq!(
        strict_fields(&document("MeshMetric", path)),
        ["spec.default.backends[0].prometheus.path"]
    );
    let unsupported = "{default: {applications: [{port: 1}], sidecar: {profiles: {appendProfiles: [{name: None}]}}}}";
    assert_eq!(
        warned_fields(&document("MeshMetric", unsupported)),
        ["spec.default.sidecar.profiles", "spec.default.applications"]
    );
}

#[test]
fn collector_backend_is_validated() {
    check(
        "MeshOpenTelemetryBackend",
        ("{CASE}", "spec.endpoint."),
        &[
            ("", ""),
            ("endpoint: {address: 'a b'}", "address"),
            ("endpoint: {port: 0}", "port"),
            ("endpoint: {path: /otlp}", "path"),
            ("endpoint: {path: /otlp}, protocol: http", ""),
        ],
    );
}

#[test]
fn proxy_patch_is_validated() {
    let spec = "{default: {appendModifications: [CASE]}}";
    let steps = |step: &str| format!("{{cluster: {{operation: Patch, jsonPatches: [{step}]}}}}");
    check(
        "MeshProxyPatch",
        (spec, "spec.default.appendModifications[0]."),
        &[
            ("{cluster: {operation: Add, value: 'name: c'}}", ""),
            (
                "{cluster: {operation: Add, value: 'nam: c'}}",
                "cluster.value",
            ),
            (
                "{cluster: {operation: Add, match: {}, value: 'name: c'}}",
                "cluster.match",
            ),
            ("{listener: {operation: AddFirst}}", "listener.operation"),
            ("{listener: {operation: Patch}}", "listener"),
            (
                "{httpFilter: {operation: AddBefore, value: 'name: f'}}",
                "httpFilter.match.name",
            ),
            (
                "{virtualHost: {operation: Remove, value: 'name: v'}}",
                "virtualHost.value",
            ),
            (&steps("{op: add, path: /a, value: null}"), ""),
            (
                &steps("{op: add, path: /a}"),
                "cluster.jsonPatches[0].value",
            ),
            (
                &steps("{op: move, path: /a}"),
                "cluster.jsonPatches[0].from",
            ),
            (
                &steps("{op: remove, path: /}"),
                "cluster.jsonPatches[0].path",
            ),
        ],
    );
    let empty = document("MeshProxyPatch", &spec.replace("CASE", "{}"));
    assert_eq!(kuma_fields(&empty), ["spec.default.appendModifications[0]"]);
}
