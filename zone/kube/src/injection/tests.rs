use k8s_openapi::api::core::v1::Namespace;
use serde_json::{Value, json};

use super::{InjectionResult, InjectionSettings, TOKEN_GATE};
use crate::proxy::ProxySettings;

fn settings() -> InjectionSettings {
    InjectionSettings {
        proxy: ProxySettings::from_flags(&["--proxy-image=torii-dp"]),
        xds_address: "https://torii-zone.torii-system:5678".to_owned(),
        native_sidecars: true,
        vip_cidr: None,
    }
}

fn pod(change: impl FnOnce(&mut Value)) -> Value {
    let mut pod = json!({
        "metadata": { "generateName": "shop-", "labels": { "app": "shop" } },
        "spec": {
            "containers": [{
                "name": "web", "ports": [{ "name": "http", "containerPort": 8080 }],
                "readinessProbe": { "httpGet": { "port": "http", "path": "/ready?deep=1" }, "periodSeconds": 2 },
                "livenessProbe": { "httpGet": { "port": 8080 } },
            }],
            "initContainers": [{ "name": "migrate" }],
            "volumes": [{ "name": "data" }],
        },
    });
    change(&mut pod);
    pod
}

fn namespace(injection: &str) -> Namespace {
    let labels = json!({ "kuma.io/sidecar-injection": injection, "kuma.io/mesh": "east" });
    serde_json::from_value(json!({ "metadata": { "name": "sales", "labels": labels } })).unwrap()
}

fn inject(pod: &Value, namespace: &Namespace, settings: &InjectionSettings) -> InjectionResult {
    let pod = serde_json::from_value(pod.clone()).unwrap();
    super::inject(&pod, Some(namespace), settings, "7f")
}

fn injected(pod: &Value, namespace: &Namespace) -> InjectionResult {
    inject(pod, namespace, &settings())
}

/// Returns the patched pod and the warnings.
fn patched(pod: &Value) -> (Value, Vec<String>) {
    let InjectionResult::Patched(patch, warnings) = injected(pod, &namespace("enabled")) else {
        panic!("{:?}", injected(pod, &namespace("enabled")));
    };
    let mut pod = pod.clone();
    json_patch::patch(&mut pod, &patch).unwrap();
    (pod, warnings)
}

fn rejection(pod: &Value) -> String {
    match injected(pod, &namespace("enabled")) {
        InjectionResult::Rejected(reason) => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn pod_label_overrides_namespace_and_invalid_value_is_rejected() {
    let labeled = |value: &str| {
        let value = value.to_owned();
        pod(move |pod| pod["metadata"]["labels"]["kuma.io/sidecar-injection"] = value.into())
    };
    let is_patched = |pod: &Value, value| {
        matches!(
            injected(pod, &namespace(value)),
            InjectionResult::Patched(..)
        )
    };
    assert!(is_patched(&pod(|_| {}), "enabled"));
    assert!(!is_patched(&pod(|_| {}), "disabled"));
    assert!(is_patched(&labeled("true"), "disabled"));
    assert_eq!(
        injected(&labeled("disabled"), &namespace("enabled")),
        InjectionResult::Skipped(None)
    );
    assert!(rejection(&labeled("on")).contains("\"on\""));
    let again = patched(&pod(|_| {})).0;
    assert_eq!(
        injected(&again, &namespace("enabled")),
        InjectionResult::Skipped(None)
    );
}

#[test]
fn injection_prepends_init_container_and_sidecar() {
    let (pod, warnings) = patched(&pod(|_| {}));
    assert!(warnings.is_empty());
    insta::assert_json_snapshot!(pod);
}

#[test]
fn fields_of_newer_kubernetes_versions_are_preserved() {
    let (pod, _) = patched(&pod(|pod| {
        for list in ["containers", "initContainers", "volumes"] {
            pod["spec"][list][0]["future"] = list.into();
        }
        pod["spec"]["containers"][0]["livenessProbe"]["httpGet"]["future"] = "probe".into();
    }));
    let spec = &pod["spec"];
    assert_eq!(spec["containers"][0]["future"], "containers");
    assert_eq!(spec["initContainers"][2]["future"], "initContainers");
    assert_eq!(spec["volumes"][0]["future"], "volumes");
    let probe = &spec["containers"][0]["livenessProbe"]["httpGet"];
    assert_eq!(probe["future"], "probe");
}

#[test]
fn spaces_are_removed_from_vip_cidr() {
    let spaced = InjectionSettings {
        vip_cidr: Some("10.240.0.0/16, fd00:240::/64".to_owned()),
        ..settings()
    };
    let injected = inject(&pod(|_| {}), &namespace("enabled"), &spaced);
    let injected = format!("{injected:?}");
    assert!(
        injected.contains("--vip-cidr=10.240.0.0/16,fd00:240::/64"),
        "{injected}"
    );
}

#[test]
fn hooks_are_rewritten_and_unsupported_probes_warn() {
    let add_probes = |pod: &mut Value| {
        let web = &mut pod["spec"]["containers"][0];
        web["startupProbe"] = json!({ "grpc": { "port": 9000, "mode": "TLS" } });
        web["lifecycle"] = json!({ "preStop": { "httpGet": { "port": 8080, "path": "leave" } } });
    };
    let (with_proxy, warnings) = patched(&pod(add_probes));
    let web = &with_proxy["spec"]["containers"][0];
    assert_eq!(
        web["lifecycle"]["preStop"]["httpGet"],
        json!({ "port": 9902, "path": "/8080/leave" })
    );
    assert!(
        warnings.len() == 1 && warnings[0].starts_with("startupProbe of container \"web\""),
        "{warnings:?}"
    );
    // Inbound traffic to a delegated gateway is not redirected.
    let (gateway, warnings) = patched(&pod(|pod| {
        add_probes(pod);
        pod["metadata"]["annotations"] = json!({ "kuma.io/gateway": "enabled" });
    }));
    assert_eq!(
        gateway["spec"]["containers"][0]["livenessProbe"]["httpGet"]["port"],
        8080
    );
    assert!(warnings.is_empty());
    let init_args = gateway["spec"]["initContainers"][0]["args"].to_string();
    assert!(
        init_args.contains("--redirect-inbound=false"),
        "{init_args}"
    );
}

#[test]
fn disabled_probe_rewrite_warns_about_strict_mtls() {
    let (pod, warnings) = patched(&pod(|pod| {
        pod["metadata"]["annotations"] = json!({ "kuma.io/virtual-probes": "disabled" });
    }));
    assert_eq!(
        pod["spec"]["containers"][0]["livenessProbe"]["httpGet"]["port"],
        8080
    );
    assert!(warnings.concat().contains("STRICT mTLS"), "{warnings:?}");
}

#[test]
fn tcp_probes_are_rewritten() {
    let (pod, warnings) = patched(&pod(|pod| {
        let web = &mut pod["spec"]["containers"][0];
        web["readinessProbe"] = json!({ "tcpSocket": { "port": "http" }, "periodSeconds": 2 });
    }));
    assert_eq!(
        pod["spec"]["containers"][0]["readinessProbe"],
        json!({ "httpGet": { "port": 9902, "path": "/8080" }, "periodSeconds": 2 })
    );
    let proxy = pod["spec"]["initContainers"][1]["args"].to_string();
    assert!(proxy.contains(r#""--application-probe=8080""#), "{proxy}");
    assert!(warnings.is_empty());
}

#[test]
fn https_and_grpc_probes_are_rewritten() {
    let (pod, warnings) = patched(&pod(|pod| {
        let web = &mut pod["spec"]["containers"][0];
        web["readinessProbe"] = json!({ "grpc": { "port": 9000, "service": "a.B c" } });
        web["livenessProbe"]["httpGet"]["scheme"] = "HTTPS".into();
    }));
    let web = &pod["spec"]["containers"][0];
    let grpc = json!({ "httpGet": { "port": 9902, "path": "/grpc/9000/a%2EB%20c" } });
    assert_eq!(web["readinessProbe"], grpc);
    let https = json!({ "port": 9902, "path": "/https/8080/", "scheme": "HTTP" });
    assert_eq!(web["livenessProbe"]["httpGet"], https);
    assert!(warnings.is_empty());
}

#[test]
fn agent_accepts_sidecar_arguments_for_any_probe() {
    let characters = (0..=0x80_u8).map(char::from);
    let texts = characters.flat_map(|c| [format!("/a{c}b"), format!("/a?b{c}c"), c.to_string()]);
    let others = [
        "/$(INSTANCE_IP)".to_owned(),
        "/$$".to_owned(),
        "/a".repeat(40_000),
    ];
    for text in texts.chain(others) {
        let (pod, warnings) = patched(&pod(|pod| {
            let web = &mut pod["spec"]["containers"][0];
            web["livenessProbe"]["httpGet"]["path"] = text.as_str().into();
            web["readinessProbe"] = json!({ "grpc": { "port": 9000, "service": text } });
        }));
        // Expands variables as the kubelet does.
        let expand = |argument: &Value| {
            let parts = argument
                .as_str()
                .unwrap()
                .split("$$")
                .map(|part| part.replace("$(INSTANCE_IP)", "10.0.0.7"));
            parts.collect::<Vec<_>>().join("$")
        };
        let arguments = pod["spec"]["initContainers"][1]["args"].as_array().unwrap();
        let arguments: Vec<String> = arguments.iter().map(expand).collect();
        let command = clap::Command::new("run").no_binary_name(true);
        let command = <torii_agent::AgentFlags as clap::Args>::augment_args(command);
        if let Err(error) = command.try_get_matches_from(&arguments) {
            panic!("{text:?}: {error}");
        }
        assert_eq!(warnings.is_empty(), text.len() < 100);
        if warnings.is_empty() {
            let path = &pod["spec"]["containers"][0]["livenessProbe"]["httpGet"]["path"];
            let flag = format!("--application-probe={}", &path.as_str().unwrap()[1..]);
            assert!(arguments.contains(&flag), "{flag}: {arguments:?}");
        }
    }
}

#[test]
fn injected_containers_use_pull_settings_and_resources() {
    let settings = InjectionSettings {
        proxy: ProxySettings::from_flags(&[
            "--proxy-image-pull-policy=Never",
            "--proxy-image-pull-secret=shared,own",
            r#"--proxy-resources={"limits":{"cpu":0.5,"memory":"0"}}"#,
            r#"--init-resources={"limits":{"cpu":"100m"}}"#,
        ]),
        ..settings()
    };
    let mut pod = pod(|pod| pod["spec"]["imagePullSecrets"] = json!([{ "name": "own" }]));
    let InjectionResult::Patched(patch, _) = inject(&pod, &namespace("enabled"), &settings) else {
        panic!("the pod was not injected");
    };
    json_patch::patch(&mut pod, &patch).unwrap();
    let secrets = json!([{ "name": "own" }, { "name": "shared" }]);
    assert_eq!(pod["spec"]["imagePullSecrets"], secrets);
    for (index, cpu) in [(0, "100m"), (1, "0.5")] {
        let container = &pod["spec"]["initContainers"][index];
        assert_eq!(container["imagePullPolicy"], "Never");
        assert_eq!(container["resources"], json!({ "limits": { "cpu": cpu } }));
    }
}

#[test]
fn pod_is_gated_unless_it_names_its_node() {
    let gates = |pod: Value| patched(&pod).0["spec"]["schedulingGates"].take();
    let queued = pod(|pod| pod["spec"]["schedulingGates"] = json!([{ "name": "queue" }]));
    let expected = json!([{ "name": "queue" }, { "name": TOKEN_GATE }]);
    assert_eq!(gates(queued), expected);
    assert!(gates(pod(|pod| pod["spec"]["nodeName"] = "a".into())).is_null());
}

#[test]
fn probes_of_native_sidecars_are_rewritten() {
    let (pod, _) = patched(&pod(|pod| {
        let probe = json!({ "httpGet": { "port": 9000, "path": "/started" } });
        let sidecar = json!({ "name": "logs", "restartPolicy": "Always", "startupProbe": probe });
        pod["spec"]["initContainers"] = json!([sidecar]);
    }));
    let first = &pod["spec"]["initContainers"];
    let http_get = &first[2]["startupProbe"]["httpGet"];
    assert_eq!(http_get, &json!({ "port": 9902, "path": "/9000/started" }));
    let proxy = first[1]["args"].to_string();
    assert!(
        proxy.contains("--application-probe=9000/started"),
        "{proxy}"
    );
}

#[test]
fn exclusion_annotations_become_init_container_flags() {
    let (pod, _) = patched(&pod(|pod| {
        pod["metadata"]["annotations"] = json!({
            "traffic.kuma.io/exclude-inbound-ports": "9100, 9200",
            "traffic.kuma.io/exclude-outbound-ips": "169.254.169.254,fd00::/8",
            "traffic.kuma.io/exclude-outbound-ports-for-uids": "tcp:443:1000;udp:*:101",
            "traffic.kuma.io/exclude-outbound-tcp-ports-for-uids": "22,8000-8100:103,106-108",
        });
    }));
    let arguments = pod["spec"]["initContainers"][0]["args"].as_array().unwrap();
    let excluded = arguments
        .iter()
        .filter_map(|argument| argument.as_str()?.strip_prefix("--exclude-"));
    let expected = [
        "inbound-ports=9902",
        "inbound-ports=9100,9200",
        "outbound-ips=169.254.169.254,fd00::/8",
        "outbound-ports-for-uids=tcp:443:1000",
        "outbound-ports-for-uids=udp:*:101",
        "outbound-ports-for-uids=tcp:22,8000-8100:103",
        "outbound-ports-for-uids=tcp:22,8000-8100:106-108",
    ];
    assert_eq!(excluded.collect::<Vec<_>>(), expected);
}

#[test]
fn only_run_once_init_containers_may_use_sidecar_user() {
    let proxy_user = json!({ "runAsUser": 5678 });
    let (_, warnings) = patched(&pod(|pod| {
        pod["spec"]["initContainers"][0]["securityContext"] = proxy_user.clone();
    }));
    assert!(
        warnings.len() == 1 && warnings[0].contains("\"migrate\""),
        "{warnings:?}"
    );
    let native_sidecar = pod(|pod| {
        pod["spec"]["initContainers"][0]["securityContext"] = proxy_user.clone();
        pod["spec"]["initContainers"][0]["restartPolicy"] = "Always".into();
    });
    assert!(rejection(&native_sidecar).contains("user 5678"));
}

#[test]
fn existing_default_container_annotation_is_preserved() {
    let key = "kubectl.kubernetes.io/default-container";
    let (pod, _) = patched(&pod(|pod| {
        pod["metadata"]["annotations"] = json!({ key: "kuma-sidecar" });
    }));
    assert_eq!(pod["metadata"]["annotations"][key], "kuma-sidecar");
}

#[test]
fn unsupported_pods_are_rejected_with_reason() {
    let host = pod(|pod| pod["spec"]["hostNetwork"] = true.into());
    assert!(
        matches!(
            injected(&host, &namespace("enabled")),
            InjectionResult::Skipped(Some(_))
        ),
        "the pod should be skipped if only its namespace enables injection"
    );
    let mut opted_in = host;
    opted_in["metadata"]["labels"]["kuma.io/sidecar-injection"] = "enabled".into();
    assert!(rejection(&opted_in).contains("hostNetwork"));
    let user = pod(|pod| pod["spec"]["securityContext"] = json!({ "runAsUser": 5678 }));
    assert!(rejection(&user).contains("user 5678"));
    let annotated = |key: &str, value: &str| {
        let annotations = json!({ key: value });
        rejection(&pod(move |pod| {
            pod["metadata"]["annotations"] = annotations
        }))
    };
    for (key, value) in [
        ("kuma.io/gateway", "provided"),
        ("kuma.io/container-patches", "a"),
        ("kuma.io/sidecar-drain-time", "soon"),
        ("kuma.io/sidecar-drain-time", "9223372036.5s"),
        ("kuma.io/envoy-log-level", "verbose"),
        ("traffic.kuma.io/exclude-inbound-ports", "http"),
        // Each of these would make the init container crash-loop.
        ("traffic.kuma.io/exclude-inbound-ports", "443,"),
        ("traffic.kuma.io/exclude-outbound-ports", "70000"),
        ("traffic.kuma.io/exclude-inbound-ips", "10.0.0"),
        ("traffic.kuma.io/exclude-outbound-ips", "example.com"),
        ("traffic.kuma.io/exclude-outbound-ports-for-uids", "tcp:443"),
        (
            "traffic.kuma.io/exclude-outbound-udp-ports-for-uids",
            "53:root",
        ),
    ] {
        assert!(annotated(key, value).contains(key), "{key}");
    }
    let old = InjectionSettings {
        native_sidecars: false,
        ..settings()
    };
    let result = inject(&pod(|_| {}), &namespace("enabled"), &old);
    assert!(
        matches!(&result, InjectionResult::Rejected(reason) if reason.contains("1.29")),
        "{result:?}"
    );
}
