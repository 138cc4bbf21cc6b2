//! Tests parsing of hand-written documents: YAML pitfalls, invalid documents and their error
//! messages.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::format::universal::{from_request, parse};
use torii_resource::format::{
    FormatError, ParseMode, ParsedDocument, ReadOptions, Strictness, from_text, parse_documents,
};
use torii_resource::kinds::MeshGateway;
use torii_resource::{Document, ResourceKey};

fn error(text: &str) -> String {
    parse(text, "edge.yaml").unwrap_err().to_string()
}

/// Returns every violation as `field: reason`.
fn violations(text: &str) -> Vec<String> {
    let error = parse(text, "edge.yaml").unwrap_err();
    error
        .violations()
        .unwrap_or_else(|| panic!("{error}"))
        .iter()
        .map(|violation| format!("{}: {}", violation.field, violation.reason))
        .collect()
}

fn gateway(document: &Document) -> kuma::MeshGateway {
    kuma::MeshGateway::decode(document.resource.spec.clone()).unwrap()
}

#[test]
fn unquoted_scalars_keep_source_text_in_string_fields() {
    for (written, text) in [
        ("8080", "8080"),
        ("yes", "yes"),
        ("NO", "NO"),
        ("true", "true"),
        ("017", "017"),
        ("0x1F", "0x1F"),
        ("1.10", "1.10"),
        ("1e3", "1e3"),
        ("1_000", "1_000"),
        ("-0", "-0"),
        ("0X1F", "0X1F"),
        ("123456789012345678901", "123456789012345678901"),
        ("-9223372036854775809", "-9223372036854775809"),
        ("0xFFFFFFFFFFFFFFFFFF", "0xFFFFFFFFFFFFFFFFFF"),
        ("12:30:45", "12:30:45"),
        ("2026-01-01", "2026-01-01"),
        ("'8080'", "8080"),
        ("\"yes\"", "yes"),
        ("!!str 8080", "8080"),
        ("8080 # a comment", "8080"),
    ] {
        let yaml = format!(
            "type: MeshGateway\nname: 17\ntags:\n  kuma.io/x: {written}\nlabels: {{v: {written}\n}}"
        );
        let documents =
            parse(&yaml, "edge.yaml").unwrap_or_else(|error| panic!("{written}: {error}"));
        assert_eq!(gateway(&documents[0]).tags["kuma.io/x"], text, "{written}");
        assert_eq!(
            documents[0].resource.labels.get("v"),
            Some(text),
            "{written}"
        );
        assert_eq!(documents[0].resource.key.name, "17");
    }
    for null in ["null", "~", ""] {
        let yaml = format!("type: MeshGateway\nname: x\ntags:\n  a: {null}");
        assert_eq!(violations(&yaml).len(), 1, "{null}");
    }
}

#[test]
fn unquoted_keys_keep_source_text() {
    let documents = parse(
        "type: MeshGateway\nname: x\ntags: {8080: a, yes: b, null: c}",
        "x",
    )
    .unwrap();
    let tags = gateway(&documents[0]).tags;
    assert_eq!(tags.keys().collect::<Vec<_>>(), ["8080", "null", "yes"]);
}

#[test]
fn typed_fields_use_yaml_values() {
    let yaml = "type: MeshGateway\nname: x\nconf: {listeners: [{port: 0x50, crossMesh: yes}, {port: '81', crossMesh: off}]}";
    let listeners = gateway(&parse(yaml, "x").unwrap()[0])
        .conf
        .unwrap()
        .listeners;
    assert_eq!((listeners[0].port, listeners[0].cross_mesh), (80, true));
    assert_eq!((listeners[1].port, listeners[1].cross_mesh), (81, false));
    assert_eq!(
        violations("type: MeshGateway\nname: x\nconf: {listeners: [{port: 0080}]}"),
        [
            "conf.listeners[0].port: must be a number without leading zeros, because YAML parsers disagree on values such as 017"
        ]
    );
}

#[test]
fn anchors_and_merge_keys_work_and_alias_bombs_are_rejected() {
    let yaml = "type: MeshGateway\nname: x\nconf:\n  listeners:\n  - &a {port: 80, protocol: HTTP, tags: {v: 017}}\n  - <<: *a\n    port: 81\n";
    let listeners = gateway(&parse(yaml, "x").unwrap()[0])
        .conf
        .unwrap()
        .listeners;
    assert_eq!((listeners[1].port, listeners[1].protocol), (81, 4));
    assert_eq!(listeners[1].tags["v"], "017");

    let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..10 {
        let list = vec![format!("*a{}", level - 1); 10].join(", ");
        bomb.push_str(&format!("a{level}: &a{level} [{list}]\n"));
    }
    assert!(matches!(parse(&bomb, "x"), Err(FormatError::Syntax { .. })));
}

#[test]
fn syntax_error_has_line_column_and_snippet() {
    let Err(FormatError::Syntax {
        line,
        column,
        message,
        location,
    }) = parse("type: Mesh\nname: [x\nfoo: }\n", "edge.yaml")
    else {
        panic!("accepted");
    };
    assert_eq!((line, location.file.as_str()), (3, "edge.yaml"));
    assert!(column > 0 && message.contains("foo: }"), "{message}");
}

#[test]
fn duplicate_key_uses_last_value_and_warns() {
    let warnings = |document: &Document| document.warnings.to_string();
    let document = &parse("type: Mesh\nname: x\nname: y\n", "x").unwrap()[0];
    assert_eq!(document.resource.key.name, "y");
    assert_eq!(
        warnings(document),
        "name: duplicate key \"name\": the last value is used"
    );
    let json = br#"{"type": "MeshGateway", "mesh": "default", "name": "x",
        "conf": {"listeners": [{"port": 1, "protocol": "TCP", "port": 2}]}}"#;
    let url = ResourceKey::of::<MeshGateway>("default", "x");
    let document = from_request(json, &url).unwrap();
    assert_eq!(gateway(&document).conf.unwrap().listeners[0].port, 2);
    assert!(warnings(&document).starts_with("conf.listeners[0].port: "));
    let yaml = "type: MeshGateway\nname: x\ntags: &a {v: 1}\nconf:\n  listeners:\n  - tags: {<<: *a, v: 2}\n";
    let document = &parse(yaml, "x").unwrap()[0];
    assert!(document.warnings.is_empty(), "{}", warnings(document));
}

#[test]
fn documents_without_separator_are_rejected() {
    let object =
        |api: &str, kind: &str| format!("apiVersion: {api}\nkind: {kind}\nmetadata: {{name: a}}\n");
    let mesh = object("kuma.io/v1alpha1", "Mesh");
    for text in [
        "type: Mesh\nname: a\ntype: Mesh\nname: b\n".to_owned(),
        mesh.repeat(2),
        format!("{mesh}{}", object("v1", "ConfigMap")),
    ] {
        let error = from_text(&text, "x", &ReadOptions::default()).unwrap_err();
        let message = error.to_string();
        assert!(message.contains("separate the documents"), "{message}");
    }
}

#[test]
fn unknown_torii_label_produces_warning() {
    let warnings = |label: &str| {
        let text = format!("{{type: ZoneIngress, name: x, labels: {{{label}: west}}}}");
        parse(&text, "x").unwrap()[0].warnings.to_string()
    };
    let misspelled = warnings("torii.io/tunnel-too");
    assert!(
        misspelled.contains("torii.io/tunnel-target-zone,"),
        "{misspelled}"
    );
    for label in [
        "torii.io/tunnel-target-zone",
        "torii.io/zone-namespace",
        "example.com/team",
    ] {
        assert_eq!(warnings(label), "");
    }
}

#[test]
fn documents_are_parsed_in_order_and_empty_ones_skipped() {
    let yaml = "---\n# nothing\n---\ntype: Mesh\nname: a\n---\n---\ntype: MeshGateway\nname: b\nmesh: a\n...\n---\n{type: Zone, name: c}\n";
    let keys: Vec<_> = parse(yaml, "x")
        .unwrap()
        .iter()
        .map(|d| d.resource.key.to_string())
        .collect();
    assert_eq!(keys, ["Mesh a", "MeshGateway a/b", "Zone c"]);
    assert!(parse("", "x").unwrap().is_empty());
}

#[test]
fn error_names_file_document_line_resource_field_and_reason() {
    let yaml = "type: Mesh\nname: a\n---\ntype: MeshGateway\nname: b\nconf:\n  listners: []\n";
    assert_eq!(
        error(yaml),
        "edge.yaml, document 2, line 7: MeshGateway b: conf.listners: unknown field, did you mean \"listeners\"?"
    );
}

#[test]
fn insights_are_skipped_in_both_formats_when_read_only() {
    let text = "type: Mesh
name: a
---
type: ServiceInsight
mesh: a
name: all-services-a
services: {x: {anything: [1]}}
---
apiVersion: kuma.io/v1alpha1
kind: DataplaneInsight
metadata: {name: dp-1}
status: {subscriptions: []}
";
    let (keys, skipped) = classify(text, ParseMode::ReadOnly);
    assert_eq!(keys, ["Mesh a"]);
    let reason = "it is read-only status reported by a control plane";
    assert_eq!(
        skipped,
        [
            format!(
                "edge.yaml, document 2, line 4: ServiceInsight a/all-services-a: skipped: {reason}"
            ),
            format!("edge.yaml, document 3, line 9: DataplaneInsight dp-1: skipped: {reason}"),
        ]
    );
    let error = error(&text.replace("type: Mesh\n", "type: Mush\n"));
    assert!(error.contains("Mush"), "{error}");
}

/// Returns the keys of the resources, and the messages for all other documents.
fn classify(text: &str, mode: ParseMode) -> (Vec<String>, Vec<String>) {
    let options = ReadOptions {
        mode,
        ..ReadOptions::default()
    };
    let mut keys = Vec::new();
    let mut others = Vec::new();
    for entry in parse_documents(text, "edge.yaml", &options).unwrap() {
        match entry {
            ParsedDocument::Resource(document) => keys.push(document.resource.key.to_string()),
            ParsedDocument::Invalid(invalid) => others.push(invalid.to_string()),
            ParsedDocument::Skipped(location, reason) => {
                others.push(format!("{location}: skipped: {reason}"));
            }
        }
    }
    (keys, others)
}

#[test]
fn resources_in_misspelled_or_nested_list_are_not_skipped() {
    let route = "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: a}}";
    let service = "{apiVersion: v1, kind: Service, metadata: {name: a}}";
    for wrapper in [
        "kind: Lists, items: [ITEM]",
        "kind: List, item: [ITEM]",
        "kind: List, items: ITEM",
        "kind: List, items: [{apiVersion: v1, kind: List, items: [ITEM]}]",
        "kind: Lists, items: [{apiVersion: v1, kind: List, items: [ITEM]}]",
    ] {
        for (item, expected) in [
            (route, "would not be read"),
            ("{type: Mesh, name: a}", "would not be read"),
            (service, "skipped"),
        ] {
            let text = format!("{{apiVersion: v1, {}}}", wrapper.replace("ITEM", item));
            let (keys, others) = classify(&text, ParseMode::Write);
            assert!(keys.is_empty(), "{text}");
            assert!(others[0].contains(expected), "{text}: {others:?}");
        }
    }
}

#[test]
fn unrelated_kubernetes_objects_are_skipped() {
    let text = "apiVersion: v1
kind: ConfigMap
metadata: {name: tally}
---
apiVersion: v1
kind: Secret
metadata: {name: of-an-application}
type: Opaque
---
apiVersion: v1
kind: Secret
metadata: {name: ours, labels: {kuma.io/mesh: default}}
type: Opaque
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: {name: porch, namespace: tally}
---
type: Mesh
name: a
";
    let (keys, others) = classify(text, ParseMode::Write);
    assert_eq!(keys, ["Mesh a"]);
    let expected = [
        "line 1: ConfigMap tally: skipped: it is a Kubernetes object",
        "line 5: Secret of-an-application: skipped: it is a Kubernetes object",
        "line 13: Secret ours: type: must be system.kuma.io/secret",
        "line 16: MeshGatewayInstance porch: kind: MeshGatewayInstance must be created with `kubectl apply` in a Kubernetes zone",
    ];
    assert_eq!(others.len(), expected.len(), "{others:#?}");
    for (message, expected) in others.iter().zip(expected) {
        assert!(message.contains(expected), "{message}");
    }
    // Read-only mode also skips Kubernetes-only kinds, and exact mode skips nothing.
    assert!(classify(text, ParseMode::ReadOnly).1[3].contains("skipped"));
    assert!(!classify(text, ParseMode::Exact).1[0].contains("skipped"));
}

#[test]
fn kubernetes_and_rest_lists_expand_to_items() {
    let kubernetes = "apiVersion: v1
items:
- apiVersion: kuma.io/v1alpha1
  kind: Mesh
  metadata: {name: a}
- apiVersion: kuma.io/v1alpha1
  kind: Mesh
  metadata: {nmae: b}
kind: List
metadata: {resourceVersion: ''}
---
type: Mesh
name: c
";
    let (keys, others) = classify(kubernetes, ParseMode::Exact);
    assert_eq!(keys, ["Mesh a", "Mesh c"]);
    assert_eq!(
        others,
        ["edge.yaml, line 8: Mesh: metadata.name: cannot be empty"]
    );
    let rest = "items:\n- {type: Mesh, name: a}\n- {type: Zone, name: b}\nnext: null\ntotal: 2\n";
    assert_eq!(classify(rest, ParseMode::Exact).0, ["Mesh a", "Zone b"]);
}

#[test]
fn all_violations_of_all_documents_are_reported_with_lines() {
    let text = "type: MeshGateway
name: a
conf:
  listeners:
  - port: 1
    prot: 2
---
type: Mush
name: b
---
type: MeshGateway
name: c
conf:
  listeners:
  - port: x
  - protocol: HTP
";
    let error = error(text);
    let lines: Vec<_> = error.lines().collect();
    assert_eq!(lines.len(), 4, "{error}");
    for (line, expected) in lines.iter().zip([
        "line 6: MeshGateway a: conf.listeners[0].prot: unknown field",
        "line 8: Mush b: type: unknown kind",
        "line 15: MeshGateway c: conf.listeners[0].port: must be a whole number",
        "line 16: MeshGateway c: conf.listeners[1].protocol: unknown value",
    ]) {
        assert!(line.contains(expected), "{line}");
    }
}

#[test]
fn mesh_label_without_mesh_field_is_rejected() {
    let object = "apiVersion: kuma.io/v1alpha1\nkind: MeshGateway\nmetadata: {name: x, labels: {kuma.io/mesh: north}}\n";
    let expected =
        "mesh: is missing, and the label kuma.io/mesh alone is not enough: add `mesh: north`";
    assert_eq!(violations(object), [expected]);
    assert_eq!(
        violations("type: MeshGateway\nname: x\nlabels: {kuma.io/mesh: north}"),
        [expected]
    );
    assert!(parse(&object.replace("north", "default"), "x").is_ok());
    assert!(parse(&format!("{object}mesh: north"), "x").is_ok());
}

#[test]
fn invalid_metadata_is_reported() {
    let cases = [
        ("[a]", ": a resource must be an object, not a list"),
        (
            "name: x",
            "type: cannot be empty: set it to the resource kind, e.g. MeshGateway",
        ),
        (
            "type: MeshGatewy\nname: x",
            "type: unknown kind \"MeshGatewy\", did you mean \"MeshGateway\"?",
        ),
        ("type: Mesh", "name: cannot be empty"),
        (
            "type: Mesh\nname: [x]",
            "name: must be a string, not a list",
        ),
        (
            "type: Mesh\nname: x\nlabels: {a: [b]}",
            "labels[\"a\"]: must be a string (put it in quotes), not a list",
        ),
        (
            "type: Mesh\nname: x\nlabels: a",
            "labels: must be an object, not a string",
        ),
        (
            "type: Mesh\nname: x\ncreationTime: today",
            "creationTime: must be a time such as 2026-11-24T16:19:12Z",
        ),
        (
            "type: MeshGatewayInstance\nname: x",
            "type: MeshGatewayInstance must be created with `kubectl apply` in a Kubernetes zone, not through a control plane",
        ),
        (
            "type: ServiceInsight\nmesh: default\nname: x",
            "type: ServiceInsight is read-only status reported by a control plane: remove it",
        ),
        (
            "apiVersion: kuma.io/v1alpha1\nkind: MeshGatewayInstance\nmetadata: {name: x}",
            "kind: MeshGatewayInstance must be created with `kubectl apply` in a Kubernetes zone, not through a control plane",
        ),
        (
            "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: x}",
            "apiVersion: apps/v1 Deployment is not a resource of this control plane; expected kuma.io/v1alpha1",
        ),
        (
            "apiVersion: kuma.io/v1alpha1\nkind: Mesh\nmetadata: {name: x}\nspec: {mtsl: {}}",
            "spec.mtsl: unknown field, did you mean \"mtls\"?",
        ),
        (
            "apiVersion: kuma.io/v1alpha1\nkind: Mesh\nmetadata: {name: x}\nmtls: {}",
            "mtls: unknown field: resource fields belong under spec",
        ),
        (
            "apiVersion: v1\nkind: Secret\nmetadata: {name: x}",
            "type: must be system.kuma.io/secret or system.kuma.io/global-secret",
        ),
        (
            "apiVersion: v1\nkind: Secret\ntype: system.kuma.io/global-secret\nmetadata: {name: x, labels: {kuma.io/mesh: m}}\ndata: {value: YQ==}",
            "metadata.labels[\"kuma.io/mesh\"]: a global secret has no mesh: remove the label",
        ),
        (
            "apiVersion: v1\nkind: Secret\ntype: system.kuma.io/secret\nmetadata: {name: x}",
            "data.value: cannot be empty",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(violations(text), [expected], "{text}");
    }
}

#[test]
fn response_only_fields_are_accepted_in_input() {
    let yaml = "type: MeshGateway\nname: x\nmesh: m\ncreationTime: '0001-01-01T00:00:00Z'\nmodificationTime: 2026-11-24T16:19:12.5Z\nkri: kri_mgw_m___x_\nstatus: {a: b}\nlabels: {}";
    let document = &parse(yaml, "x").unwrap()[0];
    assert!(document.resource.spec.is_empty() && document.resource.labels.is_empty());
}

#[test]
fn missing_mesh_defaults_from_options() {
    let read = |mesh| {
        let options = ReadOptions {
            default_mesh: mesh,
            strictness: Strictness::Lenient,
            ..ReadOptions::default()
        };
        from_text("type: MeshGateway\nname: x\nnothing: 1", "x", &options)
    };
    assert_eq!(read(Some("m2")).unwrap()[0].resource.key.mesh, "m2");
    assert!(read(None).is_err());
    let mesh = parse("type: Mesh\nname: x\nmesh: ignored", "x").unwrap();
    assert_eq!(mesh[0].resource.key.mesh, "");
}

#[test]
fn secret_string_data_and_display_name_annotation_are_parsed() {
    let yaml = "apiVersion: v1\nkind: Secret\ntype: system.kuma.io/secret\nmetadata:\n  name: cert\n  labels: {kuma.io/mesh: m}\n  annotations: {kuma.io/display-name: shown, other: x}\nstringData: {value: text}\n";
    let resource = &parse(yaml, "x").unwrap()[0].resource;
    assert_eq!(resource.key.to_string(), "Secret m/cert");
    assert_eq!(resource.labels.get("kuma.io/display-name"), Some("shown"));
    assert!(!resource.labels.contains_key("other"));
    let spec = torii_proto::kuma::system::v1alpha1::Secret::decode(resource.spec.clone()).unwrap();
    assert_eq!(spec.data.unwrap(), b"text");
}

#[test]
fn request_body_must_match_url() {
    let url = ResourceKey::of::<MeshGateway>("default", "x");
    let error_for = |body: &str| {
        let error = from_request(body.as_bytes(), &url).unwrap_err();
        error.violations().unwrap().to_string()
    };
    let same = "from the URL has to be the same as in body";
    assert!(from_request(br#"{"type": "MeshGateway", "name": "x"}"#, &url).is_ok());
    assert_eq!(
        error_for(r#"{"type": "MeshGateway", "name": "y"}"#),
        format!("name: name {same}")
    );
    assert_eq!(
        error_for(r#"{"type": "MeshGateway", "name": "x", "mesh": "other"}"#),
        format!("mesh: mesh {same}")
    );
    assert_eq!(
        error_for(r#"{"type": "MeshGatewayRoute", "name": "x"}"#),
        format!("type: type {same}")
    );
    assert!(matches!(
        from_request(b"{", &url),
        Err(FormatError::Syntax { .. })
    ));
    assert!(matches!(
        from_request(b"", &url),
        Err(FormatError::Syntax { .. })
    ));
}

#[test]
fn syntax_error_in_secret_does_not_leak_content() {
    for malformed in [
        "\"HIDDEN",
        "HIDDEN: HIDDEN",
        "*HIDDEN",
        "!!int HIDDEN",
        "{HIDDEN",
        "[HIDDEN",
    ] {
        let text = format!("type: Secret\nmesh: m\nname: s\nkeep: HIDDEN\ndata: {malformed}\n");
        let error = parse(&text, "x").unwrap_err();
        assert!(
            matches!(error, FormatError::Syntax { .. }),
            "{malformed}: {error}"
        );
        assert!(
            !error.to_string().contains("HIDDEN"),
            "{malformed}: {error}"
        );
    }
}
