//! Tests the rules and defaults of resources §3.5 and §3.14.

use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;

use super::Dataplane;
use crate::format::universal;
use crate::kind::{AdmissionContext, Kind as _, Mode};
use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, warned_fields};

const NONE: [&str; 0] = [];

fn networking(networking: &str) -> String {
    format!("type: Dataplane\nname: d\nnetworking: {{address: 10.0.0.1, {networking}}}")
}

#[test]
fn sidecars_and_both_gateway_types_are_valid() {
    for valid in [
        "inbound: [{port: 80, servicePort: 8080, serviceAddress: 127.0.0.1, tags: {kuma.io/service: web, kuma.io/protocol: HTTP}}]",
        "inbound: [{port: 80, tags: {kuma.io/service: 8080}, serviceProbe: {interval: 1s, unhealthyThreshold: 3, tcp: {}}}]",
        "outbound: [{port: 33033, tags: {kuma.io/service: backend}}], gateway: {tags: {kuma.io/service: kong, kuma.io/protocol: tcp}}",
        "gateway: {type: BUILTIN, tags: {kuma.io/service: edge-gateway}}, admin: {port: 9901}",
    ] {
        assert_eq!(kuma_violations(&networking(valid)), NONE, "{valid}");
        assert_eq!(strict_fields(&networking(valid)), NONE, "{valid}");
    }
}

#[test]
fn violations_match_recorded_kuma_response() {
    assert_eq!(
        kuma_violations("type: Dataplane\nname: d"),
        ["networking: cannot be empty"]
    );
    assert_eq!(
        kuma_violations("type: Dataplane\nname: d\nnetworking: {inbound: [{port: 0, tags: {}}]}"),
        [
            "networking.address: address can't be empty",
            "networking.inbound[0].port: port must be in the range [1, 65535]",
            "networking.inbound[0].tags[\"kuma.io/service\"]: tag has to exist",
        ]
    );
}

#[test]
fn inbounds_are_checked_field_by_field() {
    let cases: [(&str, &[&str]); 8] = [
        ("servicePort: 65536", &["servicePort"]),
        ("serviceAddress: x", &["serviceAddress"]),
        ("serviceAddress: 10.0.0.1", &["serviceAddress"]),
        (
            "serviceAddress: 10.0.0.2, address: 10.0.0.2, servicePort: 80",
            &["serviceAddress"],
        ),
        ("address: host", &["address"]),
        (
            "serviceProbe: {interval: 0s, timeout: 0s}",
            &["serviceProbe.interval", "serviceProbe.timeout"],
        ),
        (
            "serviceProbe: {unhealthyThreshold: 0, healthyThreshold: 0}",
            &[
                "serviceProbe.unhealthyThreshold",
                "serviceProbe.healthyThreshold",
            ],
        ),
        ("serviceAddress: 10.0.0.1, servicePort: 81", &[]),
    ];
    for (fields, expected) in cases {
        let yaml = networking(&format!(
            "inbound: [{{port: 80, tags: {{kuma.io/service: a}}, {fields}}}]"
        ));
        let expected: Vec<_> = expected
            .iter()
            .map(|field| format!("networking.inbound[0].{field}"))
            .collect();
        assert_eq!(kuma_fields(&yaml), expected, "{fields}");
    }
    assert_eq!(
        kuma_fields(&networking(
            "inbound: [{port: 80, tags: {kuma.io/service: a/b, kuma.io/protocol: x}}]"
        )),
        [
            "networking.inbound[0].tags[\"kuma.io/service\"]",
            "networking.inbound[0].tags[\"kuma.io/protocol\"]",
        ]
    );
}

#[test]
fn gateways_have_no_inbounds_and_builtin_ones_no_outbounds_or_probes() {
    let inbound = "inbound: [{port: 80, tags: {kuma.io/service: a}}]";
    assert_eq!(
        kuma_fields(&networking(&format!(
            "gateway: {{tags: {{kuma.io/service: a}}}}, {inbound}"
        ))),
        ["networking.inbound"]
    );
    let yaml = networking(&format!(
        "gateway: {{type: BUILTIN, tags: {{}}}}, {inbound}, outbound: [{{port: 1, tags: {{kuma.io/service: b}}}}]"
    ));
    assert_eq!(
        kuma_fields(&format!("{yaml}\nprobes: {{port: 1}}")),
        [
            "networking.inbound",
            "networking.outbound",
            "networking.probes",
            "networking.gateway.tags",
            "networking.gateway.tags",
        ]
    );
    assert_eq!(
        kuma_fields(&networking(
            "gateway: {tags: {kuma.io/service: a, kuma.io/protocol: TCP}}"
        )),
        ["networking.gateway.tags[\"kuma.io/protocol\"]"]
    );
}

#[test]
fn outbounds_probes_metrics_and_the_admin_port_are_checked() {
    assert_eq!(
        kuma_fields(&networking("outbound: [{address: x, tags: {}}]")),
        [
            "networking.outbound[0].port",
            "networking.outbound[0].address",
            "networking.outbound[0].tags",
        ]
    );
    let yaml = format!(
        "{}\nprobes: {{endpoints: [{{path: x}}]}}\nmetrics: {{type: y}}",
        networking("")
    );
    assert_eq!(
        kuma_fields(&yaml),
        [
            "probes.port",
            "probes.endpoints[0].inboundPort",
            "probes.endpoints[0].inboundPath",
            "probes.endpoints[0].path",
            "metrics.type",
        ]
    );
    for conflicting in [
        "inbound: [{port: 9, address: 127.0.0.1, tags: {kuma.io/service: a}}]",
        "inbound: [{port: 8, servicePort: 9, serviceAddress: 127.0.0.1, tags: {kuma.io/service: a}}]",
        "inbound: [{port: 9, address: '::ffff:127.0.0.1', tags: {kuma.io/service: a}}]",
        "outbound: [{port: 9, tags: {kuma.io/service: a}}]",
    ] {
        assert_eq!(
            kuma_fields(&networking(&format!("admin: {{port: 9}}, {conflicting}"))),
            ["networking.admin.port"],
            "{conflicting}"
        );
        let default = conflicting.replace("ort: 9,", "ort: 9901,");
        assert_eq!(
            kuma_fields(&networking(&default)),
            ["networking.admin.port"],
            "{default}"
        );
        assert_eq!(
            kuma_fields(&networking(&format!("admin: {{port: 0}}, {default}"))),
            NONE,
            "{default}"
        );
    }
}

#[test]
fn invalid_advertised_address_fails_only_strict_validation() {
    let yaml =
        networking("advertisedAddress: 'a b', gateway: {type: 7, tags: {kuma.io/service: a}}");
    assert_eq!(kuma_violations(&yaml), NONE);
    assert_eq!(
        strict_fields(&yaml),
        ["networking.advertisedAddress", "networking.gateway.type"]
    );
}

#[test]
fn defaults_set_zone_tag_and_leave_probed_inbound_ready() {
    let yaml = networking(
        "inbound: [{port: 1, tags: {kuma.io/service: a, kuma.io/zone: other}, serviceProbe: {}}, {port: 2, serviceProbe: {}, health: {ready: true}}], \
         gateway: {tags: {kuma.io/service: g}}",
    );
    let documents = universal::parse(&yaml, "test.yaml").unwrap();
    let spec: Spec = prost::Message::decode(documents[0].resource.spec.clone()).unwrap();
    let with_defaults = |mode: &Mode, create: bool| {
        let mut spec = spec.clone();
        let context = AdmissionContext {
            mode,
            mesh: "default",
            name: "d",
            create,
        };
        Dataplane::set_defaults(&mut spec, &context);
        spec.networking.unwrap()
    };
    let zone = Mode::Zone("east".to_owned());
    let created = with_defaults(&zone, true);
    assert!(
        created
            .inbound
            .iter()
            .all(|inbound| inbound.tags["kuma.io/zone"] == "east")
    );
    assert_eq!(created.gateway.unwrap().tags["kuma.io/zone"], "east");
    let ready: Vec<_> = created
        .inbound
        .iter()
        .map(|inbound| inbound.health.map(|h| h.ready))
        .collect();
    assert_eq!(ready, [None, Some(true)]);
    let updated = with_defaults(&zone, false);
    assert_eq!(updated.inbound[0].health, None);
    assert_eq!(
        with_defaults(&Mode::Global, false),
        spec.networking.unwrap()
    );
}

#[test]
fn transparent_proxying_requires_valid_distinct_ports() {
    let fields =
        |ports: &str| strict_fields(&networking(&format!("transparentProxying: {{{ports}}}")));
    assert_eq!(
        fields("redirectPortInbound: 15006, redirectPortOutbound: 15001"),
        NONE
    );
    assert_eq!(fields("redirectPortOutbound: 15001"), NONE);
    assert_eq!(fields(""), NONE);
    let path = "networking.transparentProxying";
    assert_eq!(
        fields("redirectPortInbound: 70000, redirectPortOutbound: 15001"),
        [format!("{path}.redirectPortInbound")]
    );
    assert_eq!(
        fields("redirectPortInbound: 15001, redirectPortOutbound: 15001"),
        [format!("{path}.redirectPortOutbound")]
    );
}

#[test]
fn hostname_gets_warning_only_if_proxy_listens_on_it() {
    let tags = "tags: {kuma.io/service: web}";
    for (kind, rest, is_listener) in [
        (
            "Dataplane",
            format!("inbound: [{{port: 80, {tags}}}]"),
            true,
        ),
        (
            "Dataplane",
            format!("gateway: {{type: BUILTIN, {tags}}}"),
            true,
        ),
        (
            "Dataplane",
            format!("gateway: {{type: DELEGATED, {tags}}}"),
            false,
        ),
        (
            "Dataplane",
            format!("inbound: [{{address: 10.0.0.1, port: 80, {tags}}}]"),
            false,
        ),
        ("ZoneIngress", "port: 10001".to_owned(), true),
        ("ZoneEgress", "port: 10002".to_owned(), true),
    ] {
        for (address, is_hostname) in [("vm-1.example.com", true), ("fd00::1", false)] {
            let yaml =
                format!("type: {kind}\nname: d\nnetworking: {{address: '{address}', {rest}}}");
            let expected = (is_listener && is_hostname).then_some("networking.address");
            assert_eq!(warned_fields(&yaml), expected.as_slice(), "{yaml}");
        }
    }
}

#[test]
fn backend_references_need_kind_target_and_port() {
    let fields = |fields: &str| {
        let inbound = "inbound: [{port: 80, tags: {kuma.io/service: web}}]";
        kuma_fields(&networking(&format!("{inbound}, {fields}")))
    };
    let valid = "outbound: [{port: 81, backendRef: {kind: MeshExternalService, name: a}}]";
    assert_eq!(fields(valid), NONE);
    assert_eq!(
        fields("outbound: [{port: 81, backendRef: {kind: Service}}]"),
        [".kind", "", ".port"].map(|name| format!("networking.outbound[0].backendRef{name}"))
    );
    assert_eq!(
        fields("transparentProxying: {reachableBackends: {refs: [{kind: MeshService}]}}"),
        ["networking.transparentProxying.reachableBackends.refs[0].name"]
    );
}
