use super::*;
use crate::format::universal;
use crate::{Mode, ResourceKey, Stamp, admit};

const PRODUCER: &str = "producer";

/// Parses and admits a Kubernetes object whose author claims the role `system`.
fn admitted(kind: &str, namespace: &str, spec: &str) -> Result<Resource, String> {
    let text = format!(
        "{{apiVersion: kuma.io/v1alpha1, kind: {kind}, spec: {spec}, metadata: {{name: a, namespace: {namespace}, \
         labels: {{kuma.io/policy-role: system, k8s.kuma.io/namespace: other}}}}}}"
    );
    let mut documents = universal::parse(&text, "test").map_err(|error| error.to_string())?;
    let parsed = documents.remove(0).resource;
    let admitted = admit(&parsed, None, &Mode::Zone("east".to_owned())).unwrap();
    Ok(Resource {
        key: parsed.key,
        labels: admitted.labels,
        spec: admitted.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

fn item(target: &str) -> String {
    format!("{{targetRef: {{{target}}}, default: {{idleTimeout: 1s}}}}")
}

#[test]
fn role_follows_namespace_and_spec() {
    let service = item("kind: MeshService, name: b");
    let mesh = item("kind: Mesh");
    let foreign = item("kind: MeshService, name: b, namespace: c");
    let by_tag = |tag| {
        format!(
            "{{to: [{}]}}",
            item(&format!("kind: MeshService, name: {tag}"))
        )
    };
    for (spec, role) in [
        (by_tag("b_shop_svc_80"), PRODUCER),
        (by_tag("b_shop_svc"), PRODUCER),
        (by_tag("b_bank_svc_80"), "consumer"),
        (by_tag("b_bank_svc_80, namespace: shop"), "consumer"),
        (by_tag("b_bank_any"), "consumer"),
        // The generated name of the MeshService `shop` in the namespace `svc`.
        (by_tag("default_shop_svc_east_msvc_80"), "consumer"),
        (format!("{{to: [{service}]}}"), PRODUCER),
        (format!("{{to: [{mesh}, {foreign}]}}"), "consumer"),
        (format!("{{from: [{mesh}]}}"), "workload-owner"),
    ] {
        let mut policy = admitted("MeshTimeout", "shop", &spec).unwrap();
        let labels = [label::POLICY_ROLE, label::NAMESPACE, label::ENV];
        assert_eq!(
            labels.map(|key| policy.label(key).unwrap()),
            [role, "shop", "kubernetes"]
        );
        assert_eq!(
            (policy.display_name(), &*policy.name_in_zone()),
            ("a", "a.shop")
        );
        let object = crate::format::kubernetes::to_object(&policy, "kuma-system").unwrap();
        assert_eq!(object["metadata"]["namespace"], "shop");
        policy.labels.insert(label::POLICY_ROLE, PRODUCER);
        assert_eq!(is_producer_policy(&policy), role == PRODUCER, "{spec}");
    }
    let system = admitted(
        "MeshTimeout",
        "kuma-system",
        &format!("{{to: [{service}]}}"),
    )
    .unwrap();
    assert_eq!(system.label(label::POLICY_ROLE), Some("system"));
    assert_eq!(system.name_in_zone(), "a");
}

#[test]
fn object_without_role_is_rejected_in_application_namespace() {
    let service = item("kind: MeshService, name: b");
    let mesh = item("kind: Mesh");
    for (kind, spec, reason) in [
        (
            "MeshTimeout",
            format!("{{to: [{service}, {mesh}]}}"),
            "mix producer and consumer",
        ),
        (
            "MeshTimeout",
            format!("{{to: [{service}], from: [{mesh}]}}"),
            "mix 'to' and 'from'",
        ),
        (
            "MeshTimeout",
            format!("{{to: [{service}], rules: [{{default: {{idleTimeout: 1s}}}}]}}"),
            "split the policy",
        ),
        (
            "MeshTimeout",
            "{targetRef: {kind: MeshGateway, name: g}}".to_owned(),
            "spec.targetRef.kind",
        ),
        (
            "MeshProxyPatch",
            "{targetRef: {kind: MeshGateway, name: g}, from: 1, default: {}}".to_owned(),
            "spec.targetRef.kind",
        ),
        (
            "HostnameGenerator",
            "{template: a}".to_owned(),
            "control plane's namespace",
        ),
    ] {
        let error = admitted(kind, "shop", &spec).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

const OWN_ITEMS: &str = r#"[{"targetRef":{"kind":"MeshService","name":"b"}}]"#;

/// Returns whether a policy with the label `producer`, which nothing has validated, is forwarded to
/// other zones, and whether it applies there as a producer.
fn acts_as_producer(kind: &KindEntry, spec: &str) -> [bool; 2] {
    let labels = [(label::POLICY_ROLE, PRODUCER), (label::NAMESPACE, "shop")];
    let resource = Resource {
        key: ResourceKey::new(kind.descriptor.name, "default", "a.shop"),
        labels: labels.into_iter().collect(),
        spec: spec.to_owned().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    let role = kind.decode_target_ref_policy(&resource).unwrap().role;
    [is_producer_policy(&resource), role == PolicyRole::Producer]
}

#[test]
fn kind_without_to_is_never_producer() {
    let mut without_to = Vec::new();
    for kind in registry::KINDS
        .iter()
        .filter(|kind| kind.is_target_ref_policy())
    {
        let name = kind.descriptor.name;
        let spec = format!(r#"{{"to":{OWN_ITEMS}}}"#);
        if acts_as_producer(kind, &spec) == [true; 2] {
            continue;
        }
        without_to.push(name);
        let error = admitted(name, "shop", &spec).unwrap_err();
        assert!(error.contains("spec.to: this kind has no 'to'"), "{error}");
        for spec in [
            spec,
            format!(r#"{{"To":{OWN_ITEMS}}}"#),
            format!(r#"{{"to":null,"to":{OWN_ITEMS}}}"#),
            format!(r#"{{"to":{OWN_ITEMS},"from":null,"default":{{}}}}"#),
        ] {
            assert_eq!(acts_as_producer(kind, &spec), [false; 2], "{name} {spec}");
        }
    }
    let expected = [
        "MeshMetric",
        "MeshPassthrough",
        "MeshProxyPatch",
        "MeshTLS",
        "MeshTrace",
        "MeshTrafficPermission",
    ];
    assert_eq!(without_to, expected);
}

#[test]
fn producer_has_only_items_for_its_namespace() {
    let kind = registry::by_name("MeshTimeout").unwrap();
    let mesh = r#"[{"targetRef":{"kind":"Mesh"},"default":{"idleTimeout":"1s"}}]"#;
    for (rest, expected) in [
        (r#""from":null,"rules":[]"#.to_owned(), true),
        (format!(r#""from":{mesh}"#), false),
        (format!(r#""from":[],"from":{mesh}"#), false),
        (format!(r#""rules":{mesh}"#), false),
        (r#""default":{}"#.to_owned(), false),
        // The last of two equal keys is the one that applies.
        (format!(r#""to":{mesh}"#), false),
        (r#""to":null"#.to_owned(), false),
    ] {
        let spec = format!(r#"{{"to":{OWN_ITEMS},{rest}}}"#);
        assert_eq!(acts_as_producer(kind, &spec), [expected; 2], "{spec}");
    }
}

#[test]
fn only_system_permission_supersedes_default_permission() {
    let spec = "{from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}";
    for (namespace, count) in [("kuma-system", 1), ("shop", 0)] {
        let policy = admitted("MeshTrafficPermission", namespace, spec).unwrap();
        let superseded =
            crate::defaults::superseded_policies(&policy.key, &policy.labels, &policy.spec, None);
        assert_eq!(superseded.len(), count);
    }
}

#[test]
fn service_selects_only_in_its_namespace() {
    let labels = |namespace: Option<&'static str>| -> crate::CompactMap {
        let namespace = namespace.map(|name| (label::NAMESPACE, name));
        namespace.into_iter().chain([("app", "db")]).collect()
    };
    let members = [Some("shop"), Some("bank"), None].map(labels);
    for (name, expected) in [("a.shop", [true, false, false]), ("a", [true; 3])] {
        // torii-kube also labels the objects of the control plane's namespace.
        let service = |selector: &str| Resource {
            key: ResourceKey::new("MeshService", "default", name),
            labels: [(label::DISPLAY_NAME, "a"), (label::NAMESPACE, "shop")]
                .into_iter()
                .collect(),
            spec: format!(r#"{{"selector":{{{selector},"namespace":"bank"}}}}"#).into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        for selector in [
            r#""dataplaneTags":{"app":"db"}"#,
            r#""dataplaneRef":{"name":"db"}"#,
            r#""dataplaneLabels":{}"#,
        ] {
            let spec = decode_mesh_service(&service(selector)).unwrap();
            let selected = members
                .each_ref()
                .map(|tags| spec.selector.selects("db", tags, [tags]));
            assert_eq!(selected, expected, "{name} {selector}");
        }
        let multi_zone = service(r#""meshService":{"matchLabels":{"app":"db"}}"#);
        let spec = decode_multi_zone_service(&multi_zone).unwrap();
        assert_eq!(
            members
                .each_ref()
                .map(|member| spec.selector.selects(member)),
            expected
        );
    }
}

#[test]
fn item_uses_only_operators_that_describe_request() {
    for (value, is_allowed) in [
        (
            "%REQ(x-a)% %DOWNSTREAM_REMOTE_ADDRESS% %START_TIME(%Y-%m-%d)%",
            true,
        ),
        ("/caf%C3%A9/%EF%BB%BF 100%", true),
        ("%ENVIRONMENT(HOME)%", false),
        ("%PROTOCOL%%ENVIRONMENT(HOME):9%", false),
        ("%HOSTNAME%", false),
        ("%FILTER_STATE(key)%", false),
        ("%REQUIRED_BY_NEWER_ENVOY%", false),
    ] {
        let spec = format!(
            "{{to: [{{targetRef: {{kind: MeshService, name: b}}, \
             default: {{http: {{requestHeadersToAdd: {{set: [{{name: a, value: '{value}'}}]}}}}}}}}]}}"
        );
        let error = admitted("MeshHealthCheck", "shop", &spec).err();
        let field = "spec.to[0].default.http.requestHeadersToAdd.set[0].value";
        assert_eq!(
            error.map(|error| error.contains(field)),
            (!is_allowed).then_some(true),
            "{value}"
        );
    }
}

#[test]
fn producer_uses_no_file_or_service_of_others() {
    let route = |backend: &str| {
        let rest = format!("rules: [{{default: {{backendRefs: [{{{backend}}}]}}}}]");
        ("MeshTCPRoute", rest)
    };
    let log = |backend: &str| {
        (
            "MeshAccessLog",
            format!("default: {{backends: [{{{backend}}}]}}"),
        )
    };
    for ((kind, rest), is_allowed) in [
        (route("kind: MeshService, name: c, port: 80"), true),
        (route("kind: MeshService, name: c_shop_svc_80"), true),
        (
            route("kind: MeshService, labels: {k8s.kuma.io/namespace: shop}, port: 80"),
            true,
        ),
        (
            route("kind: MeshService, labels: {app: c}, port: 80"),
            false,
        ),
        (
            route("kind: MeshService, name: c, namespace: bank, port: 80"),
            false,
        ),
        (route("kind: MeshService, name: c_bank_svc_80"), false),
        (route("kind: MeshService, name: c"), false),
        (route("kind: MeshExternalService, name: c"), false),
        (log("type: File, file: {path: /dev/stdout}"), true),
        (log("type: File, file: {path: /tmp/log}"), false),
        (log("type: Tcp, tcp: {address: 'logs:5000'}"), false),
    ] {
        let spec =
            |target| format!("{{to: [{{targetRef: {{kind: MeshService, {target}}}, {rest}}}]}}");
        assert_eq!(
            admitted(kind, "shop", &spec("name: b")).is_ok(),
            is_allowed,
            "{rest}"
        );
        assert!(
            admitted(kind, "shop", &spec("labels: {app: b}")).is_ok(),
            "{rest}"
        );

        let mut stored = admitted(kind, "kuma-system", &spec("name: b")).unwrap();
        stored
            .labels
            .extend([(label::NAMESPACE, "shop"), (label::POLICY_ROLE, PRODUCER)]);
        assert_eq!(is_producer_policy(&stored), is_allowed, "{rest}");
        assert_eq!(check_stored(&stored).is_ok(), is_allowed, "{rest}");
    }
}

#[test]
fn proxy_stays_in_its_namespace() {
    let sidecar = |tags: &str| {
        format!("{{networking: {{address: 10.0.0.1, inbound: [{{port: 80, tags: {{{tags}}}}}]}}}}")
    };
    let gateway = |service: &str| {
        format!(
            "{{networking: {{address: 10.0.0.1, gateway: {{type: BUILTIN, tags: {{kuma.io/service: {service}}}}}}}}}"
        )
    };
    let zone_proxy = "{networking: {address: 10.0.0.1, port: 10001}}".to_owned();
    for (kind, spec, is_allowed) in [
        ("Dataplane", sidecar("kuma.io/service: a_shop_svc_80"), true),
        (
            "Dataplane",
            sidecar("kuma.io/service: a_bank_svc_80"),
            false,
        ),
        (
            "Dataplane",
            sidecar("kuma.io/service: a_bank_svc_80_shop_svc"),
            false,
        ),
        ("Dataplane", sidecar("kuma.io/service: vm"), false),
        (
            "Dataplane",
            sidecar("kuma.io/service: a_shop_svc, k8s.kuma.io/namespace: bank"),
            false,
        ),
        ("Dataplane", gateway("edge"), true),
        ("Dataplane", gateway("edge_bank_gateway"), false),
        (
            "Dataplane",
            gateway("a_shop_gateway, torii.io/gateway: shop/a"),
            true,
        ),
        (
            "Dataplane",
            gateway("a_shop_svc, torii.io/gateway: bank/edge"),
            false,
        ),
        ("ZoneIngress", zone_proxy.clone(), false),
        ("ZoneEgress", zone_proxy, false),
    ] {
        assert_eq!(admitted(kind, "shop", &spec).is_ok(), is_allowed, "{spec}");
        let mut stored = admitted(kind, "kuma-system", &spec).unwrap();
        assert_eq!(check_stored(&stored), Ok(()));
        "a.shop".clone_into(&mut stored.key.name);
        stored
            .labels
            .extend([(label::NAMESPACE, "shop"), (label::DISPLAY_NAME, "a")]);
        let is_ignored = matches!(check_stored(&stored), Err(ForbiddenResource::Ignored(_)));
        assert_eq!(is_ignored, !is_allowed, "{spec}");
    }
}

/// Checks that look up fields by name would miss what serde assigns by position.
#[test]
fn stored_spec_with_list_in_place_of_object_does_not_decode() {
    let spec = br#"{"match": {"port": 80}, "tls": {"verification": {"clientKey": ["theirs"]}}}"#;
    let error = crate::kinds::MeshExternalService::decode(spec).unwrap_err();
    assert_eq!(
        error.to_string(),
        "spec.tls.verification.clientKey: must be an object, not a list"
    );
    let spec =
        br#"{"listeners": [{"tls": {"certificateRefs": [["", "Secret", "theirs", "bank"]]}}]}"#;
    let error = crate::gateway_api::Gateway::decode(spec).unwrap_err();
    assert!(error.to_string().contains("not a list"), "{error}");

    let spec = format!("{{to: [{}]}}", item("kind: MeshService, name: b"));
    let mut stored = admitted("MeshTimeout", "shop", &spec).unwrap();
    stored.spec = r#"{"to": [[{"kind": "Mesh"}, {"idleTimeout": "1s"}]]}"#.into();
    let kind = registry::by_name("MeshTimeout").unwrap();
    let policy = kind.decode_target_ref_policy(&stored).unwrap();
    assert!(policy.to.is_empty());
    assert_eq!(
        policy.invalid.unwrap().to_string(),
        "spec.to[0]: must be an object, not a list"
    );
}
