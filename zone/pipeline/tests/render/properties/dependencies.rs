//! Generates the resources that gateways and routes depend on, so that the property tests exercise
//! every table of the index.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;

const RSA: [&str; 2] = [
    include_str!("../../tls/rsa-2048.crt"),
    include_str!("../../tls/rsa-2048-pkcs1.key"),
];
const EC: [&str; 2] = [
    include_str!("../../tls/prime256v1.crt"),
    include_str!("../../tls/prime256v1.key"),
];

/// Generates a document of any of these kinds.
pub(crate) fn document() -> impl Strategy<Value = String> {
    prop_oneof![
        2 => mesh(),
        2 => secret(),
        2 => external_service(),
        1 => egress(),
        2 => remote_ingress(),
        2 => permission(),
        6 => policy(),
        1 => proxy_policy(),
        2 => secure_gateway(),
        1 => tcp_route(),
    ]
}

fn mesh() -> impl Strategy<Value = String> {
    let mtls = "mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}";
    let variants = vec![
        String::new(),
        format!(", {mtls}"),
        format!(", {mtls}, routing: {{zoneEgress: true}}"),
        ", logging: {defaultBackend: f, backends: [{name: f, type: file, conf: {path: /tmp/x}}]}, tracing: \
         {defaultBackend: z, backends: [{name: z, type: zipkin, conf: {url: 'http://127.0.0.1:9411/s'}}]}"
            .to_owned(),
    ];
    prop::sample::select(variants)
        .prop_map(|settings| format!("{{type: Mesh, name: default{settings}}}"))
}

/// Generates the mesh's CA certificate or a listener certificate.
fn secret() -> impl Strategy<Value = String> {
    let names = vec!["default.ca-builtin-cert-ca-1", "cert"];
    let data = vec![RSA.concat(), EC.concat(), RSA[0].to_owned()];
    (prop::sample::select(names), prop::sample::select(data)).prop_map(|(name, data)| {
        let data = STANDARD.encode(data);
        format!("{{type: Secret, name: {name}, data: {data}}}")
    })
}

fn external_service() -> impl Strategy<Value = String> {
    let tls = vec![
        "",
        ", tls: {enabled: true}",
        ", tls: {enabled: true, caCert: {secret: cert}}",
    ];
    let address = vec!["127.0.2.1:80", "a.host:443"];
    (
        "ext-[ab]",
        "svc-[bc]",
        prop::sample::select(address),
        prop::sample::select(tls),
    )
        .prop_map(|(name, service, address, tls)| {
            format!(
                "{{type: ExternalService, name: {name}, tags: {{kuma.io/service: {service}, kuma.io/protocol: http}}, \
                 networking: {{address: '{address}'{tls}}}}}"
            )
        })
}

fn egress() -> impl Strategy<Value = String> {
    (0..2u8).prop_map(|n| {
        format!(
            "{{type: ZoneEgress, name: egress-{n}, networking: {{address: 127.0.3.{n}, port: 10002}}}}"
        )
    })
}

/// Generates the ZoneIngress of another zone.
fn remote_ingress() -> impl Strategy<Value = String> {
    let services = prop::collection::vec(("svc-[abc]", "http|grpc|tcp", 1..3u8), 0..3);
    (0..2u8, services).prop_map(|(n, services)| {
        let services: Vec<String> = services
            .into_iter()
            .map(|(service, protocol, instances)| {
                format!(
                    "{{mesh: default, instances: {instances}, tags: {{kuma.io/service: {service}, kuma.io/protocol: {protocol}}}}}"
                )
            })
            .collect();
        format!(
            "{{type: ZoneIngress, name: zone-{n}, zone: zone-{n}, networking: {{address: 10.3.0.{n}, port: 10001, \
             advertisedAddress: 10.3.0.{n}, advertisedPort: 10001}}, availableServices: [{}]}}",
            services.join(", ")
        )
    })
}

fn permission() -> impl Strategy<Value = String> {
    ("tp-[ab]", r"gw-[ab]|\*", r"svc-[bc]|\*").prop_map(|(name, source, destination)| {
        format!(
            "{{type: TrafficPermission, name: {name}, sources: [{{match: {{kuma.io/service: '{source}'}}}}], \
             destinations: [{{match: {{kuma.io/service: '{destination}'}}}}]}}"
        )
    })
}

fn policy() -> impl Strategy<Value = String> {
    let kinds = vec![
        (
            "Timeout",
            "{connectTimeout: 3s, http: {requestTimeout: 7s}}",
        ),
        (
            "Timeout",
            "{http: {requestTimeout: 9s, streamIdleTimeout: 11s}}",
        ),
        (
            "Retry",
            "{http: {numRetries: 3}, tcp: {maxConnectAttempts: 2}}",
        ),
        ("CircuitBreaker", "{thresholds: {maxRetries: 2}}"),
        (
            "CircuitBreaker",
            "{detectors: {totalErrors: {consecutive: 3}}}",
        ),
        (
            "HealthCheck",
            "{interval: 1s, timeout: 1s, unhealthyThreshold: 2, healthyThreshold: 1, http: {path: /}}",
        ),
        ("RateLimit", "{http: {requests: 5, interval: 1s}}"),
        (
            "FaultInjection",
            "{abort: {percentage: 10, httpStatus: 503}}",
        ),
    ];
    let source = (r"gw-[ab]|\*", prop::option::of("x|y"));
    (prop::sample::select(kinds), "[ab]", source, r"svc-[abc]|\*").prop_map(
        |((kind, conf), name, (service, tag), destination)| {
            let tag = tag.map(|tag| format!(", t: {tag}")).unwrap_or_default();
            let protocol = if kind == "FaultInjection" {
                ", kuma.io/protocol: http"
            } else {
                ""
            };
            format!(
                "{{type: {kind}, name: {name}, sources: [{{match: {{kuma.io/service: '{service}'{tag}}}}}], \
                 destinations: [{{match: {{kuma.io/service: '{destination}'{protocol}}}}}], conf: {conf}}}"
            )
        },
    )
}

/// Generates a policy that applies to a whole proxy.
fn proxy_policy() -> impl Strategy<Value = String> {
    let log = "{type: TrafficLog, name: log, sources: [{match: {kuma.io/service: 'SERVICE'}}], destinations: [{match: \
               {kuma.io/service: '*'}}]}";
    let trace =
        "{type: TrafficTrace, name: trace, selectors: [{match: {kuma.io/service: 'SERVICE'}}]}";
    let template = "{type: ProxyTemplate, name: template, selectors: [{match: {kuma.io/service: 'SERVICE'}}], conf: \
                    {imports: [gateway-proxy], modifications: [{cluster: {operation: patch, value: 'connectTimeout: \
                    77s'}}]}}";
    let documents = vec![log, trace, template];
    (prop::sample::select(documents), r"gw-[ab]|\*")
        .prop_map(|(document, service)| document.replace("SERVICE", &service))
}

fn secure_gateway() -> impl Strategy<Value = String> {
    let listener = (
        prop::sample::select(vec!["", "a.com", "*.com"]),
        prop::sample::select(vec![
            ("HTTPS", 443, "TERMINATE"),
            ("TLS", 444, "TERMINATE"),
            ("TLS", 444, "PASSTHROUGH"),
        ]),
        "x|y",
    );
    ("mg-[ab]", prop::collection::vec(listener, 1..3)).prop_map(|(name, listeners)| {
        let listeners: Vec<String> = listeners
            .into_iter()
            .map(|(hostname, (protocol, port, mode), tag)| {
                let certificates = if mode == "TERMINATE" { ", certificates: [{secret: cert}]" } else { "" };
                format!(
                    "{{port: {port}, hostname: '{hostname}', protocol: {protocol}, tags: {{t: {tag}}}, tls: {{mode: \
                     {mode}{certificates}}}}}"
                )
            })
            .collect();
        format!(
            "{{type: MeshGateway, name: {name}, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{listeners: \
             [{}]}}}}",
            listeners.join(", ")
        )
    })
}

fn tcp_route() -> impl Strategy<Value = String> {
    ("r-[abc]", prop::collection::vec(("svc-[abc]", 0..3u8), 1..3)).prop_map(|(name, backends)| {
        let backends: Vec<String> = backends
            .into_iter()
            .map(|(service, weight)| {
                format!("{{weight: {weight}, destination: {{kuma.io/service: {service}}}}}")
            })
            .collect();
        format!(
            "{{type: MeshGatewayRoute, name: {name}, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{tcp: \
             {{rules: [{{backends: [{}]}}]}}}}}}",
            backends.join(", ")
        )
    })
}
