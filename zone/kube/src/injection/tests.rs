use serde_json::{Value, json};

use super::{InjectionResult, InjectionSettings, inject};
use crate::gateway_instance::NamespaceMeta;

fn settings() -> InjectionSettings {
    InjectionSettings {
        image: "torii-dp".to_owned(),
        proxy_address: "https://torii-zone.torii-system:5678".to_owned(),
        has_sidecars: true,
        vip_range: None,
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

fn namespace(injection: &str) -> NamespaceMeta {
    let labels = json!({ "kuma.io/sidecar-injection": injection, "kuma.io/mesh": "east" });
    serde_json::from_value(json!({ "metadata": { "name": "sales", "labels": labels } })).unwrap()
}

fn injected(pod: &Value, namespace: &NamespaceMeta) -> InjectionResult {
    inject(pod, Some(namespace), &settings(), "7f")
}

/// The pod as it is then, and the warnings.
fn patched(pod: &Value) -> (Value, Vec<String>) {
    let InjectionResult::Patched(patch, warnings) = injected(pod, &namespace("enabled")) else {
        panic!("{:?}", injected(pod, &namespace("enabled")));
    };
    let mut pod = pod.clone();
    for change in patch {
        let path = change["path"].as_str().unwrap();
        let (parent, key) = path.rsplit_once('/').unwrap();
        pod.pointer_mut(parent).unwrap()[key] = change["value"].clone();
    }
    (pod, warnings)
}

fn refusal(pod: &Value) -> String {
    match injected(pod, &namespace("enabled")) {
        InjectionResult::Refused(reason) => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_pod_wins_over_its_namespace_and_a_wrong_word_is_refused() {
    let labelled = |word: &str| {
        let word = word.to_owned();
        pod(move |pod| pod["metadata"]["labels"]["kuma.io/sidecar-injection"] = word.into())
    };
    let is_patched = |pod: &Value, word| {
        matches!(
            injected(pod, &namespace(word)),
            InjectionResult::Patched(..)
        )
    };
    assert!(is_patched(&pod(|_| {}), "enabled"));
    assert!(!is_patched(&pod(|_| {}), "disabled"));
    assert!(is_patched(&labelled("true"), "disabled"));
    assert_eq!(
        injected(&labelled("disabled"), &namespace("enabled")),
        InjectionResult::Left(None)
    );
    assert!(refusal(&labelled("on")).contains("\"on\""));
    let again = patched(&pod(|_| {})).0;
    assert_eq!(
        injected(&again, &namespace("enabled")),
        InjectionResult::Left(None)
    );
}

#[test]
fn redirection_and_proxy_come_first_and_the_rest_of_the_pod_stays() {
    let (pod, warnings) = patched(&pod(|_| {}));
    assert!(warnings.is_empty());
    insta::assert_json_snapshot!(pod);
}

#[test]
fn networks_that_are_good_for_the_zone_are_good_for_pods() {
    let spaced = InjectionSettings {
        vip_range: Some("10.240.0.0/16, fd00:240::/64".to_owned()),
        ..settings()
    };
    let injected = inject(&pod(|_| {}), Some(&namespace("enabled")), &spaced, "7f");
    let injected = format!("{injected:?}");
    assert!(
        injected.contains("--vip-range=10.240.0.0/16,fd00:240::/64"),
        "{injected}"
    );
}

#[test]
fn the_node_asks_applications_past_the_proxy_as_far_as_it_can() {
    let asks = |pod: &mut Value| {
        let web = &mut pod["spec"]["containers"][0];
        web["startupProbe"] = json!({ "grpc": { "port": 9000 } });
        web["lifecycle"] = json!({ "preStop": { "httpGet": { "port": 8080, "path": "leave" } } });
    };
    let (with_proxy, warnings) = patched(&pod(asks));
    let web = &with_proxy["spec"]["containers"][0];
    assert_eq!(
        web["lifecycle"]["preStop"]["httpGet"],
        json!({ "port": 9902, "path": "/8080/leave" })
    );
    assert!(
        warnings.len() == 1 && warnings[0].starts_with("startupProbe of container \"web\""),
        "{warnings:?}"
    );
    // What comes to an API gateway does not go through its proxy.
    let (gateway, warnings) = patched(&pod(|pod| {
        asks(pod);
        pod["metadata"]["annotations"] = json!({ "kuma.io/gateway": "enabled" });
    }));
    assert_eq!(
        gateway["spec"]["containers"][0]["livenessProbe"]["httpGet"]["port"],
        8080
    );
    assert!(warnings.is_empty());
    let redirection = gateway["spec"]["initContainers"][0]["args"].to_string();
    assert!(
        redirection.contains("--redirect-inbound=false"),
        "{redirection}"
    );
}

#[test]
fn whether_a_port_takes_connections_is_asked_past_the_proxy_which_takes_all() {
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
fn sidecars_of_a_pod_are_asked_past_the_proxy_too() {
    let (pod, _) = patched(&pod(|pod| {
        let probe = json!({ "httpGet": { "port": 9000, "path": "/started" } });
        let sidecar = json!({ "name": "logs", "restartPolicy": "Always", "startupProbe": probe });
        pod["spec"]["initContainers"] = json!([sidecar]);
    }));
    let first = &pod["spec"]["initContainers"];
    let asked = &first[2]["startupProbe"]["httpGet"];
    assert_eq!(asked, &json!({ "port": 9902, "path": "/9000/started" }));
    let proxy = first[1]["args"].to_string();
    assert!(
        proxy.contains("--application-probe=9000/started"),
        "{proxy}"
    );
}

#[test]
fn what_a_pod_wants_to_reach_directly_is_said_where_its_traffic_is_led() {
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
    let wanted = [
        "inbound-ports=9902",
        "inbound-ports=9100,9200",
        "outbound-ips=169.254.169.254,fd00::/8",
        "outbound-ports-for-uids=tcp:443:1000",
        "outbound-ports-for-uids=udp:*:101",
        "outbound-ports-for-uids=tcp:22,8000-8100:103",
        "outbound-ports-for-uids=tcp:22,8000-8100:106-108",
    ];
    assert_eq!(excluded.collect::<Vec<_>>(), wanted);
}

#[test]
fn an_init_container_may_go_past_the_proxy() {
    let like_proxy = json!({ "runAsUser": 5678 });
    let (_, warnings) = patched(&pod(|pod| {
        pod["spec"]["initContainers"][0]["securityContext"] = like_proxy.clone();
    }));
    assert!(
        warnings.len() == 1 && warnings[0].contains("\"migrate\""),
        "{warnings:?}"
    );
    let lasting = pod(|pod| {
        pod["spec"]["initContainers"][0]["securityContext"] = like_proxy.clone();
        pod["spec"]["initContainers"][0]["restartPolicy"] = "Always".into();
    });
    assert!(refusal(&lasting).contains("user 5678"));
}

#[test]
fn the_container_that_somebody_wants_to_look_at_stays_that() {
    let key = "kubectl.kubernetes.io/default-container";
    let (pod, _) = patched(&pod(|pod| {
        pod["metadata"]["annotations"] = json!({ key: "kuma-sidecar" });
    }));
    assert_eq!(pod["metadata"]["annotations"][key], "kuma-sidecar");
}

#[test]
fn what_cannot_be_is_refused_with_the_reason() {
    let host = pod(|pod| pod["spec"]["hostNetwork"] = true.into());
    assert!(
        matches!(
            injected(&host, &namespace("enabled")),
            InjectionResult::Left(Some(_))
        ),
        "not asked for by itself"
    );
    let mut asked = host;
    asked["metadata"]["labels"]["kuma.io/sidecar-injection"] = "enabled".into();
    assert!(refusal(&asked).contains("hostNetwork"));
    let user = pod(|pod| pod["spec"]["securityContext"] = json!({ "runAsUser": 5678 }));
    assert!(refusal(&user).contains("user 5678"));
    let annotated = |key: &str, value: &str| {
        let annotations = json!({ key: value });
        refusal(&pod(move |pod| {
            pod["metadata"]["annotations"] = annotations
        }))
    };
    for (key, value) in [
        ("kuma.io/gateway", "provided"),
        ("kuma.io/container-patches", "a"),
        ("kuma.io/sidecar-drain-time", "soon"),
        ("traffic.kuma.io/exclude-inbound-ports", "http"),
        // Of each the container that leads the traffic would fail, time and again.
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
        has_sidecars: false,
        ..settings()
    };
    let refused = inject(&pod(|_| {}), Some(&namespace("enabled")), &old, "7f");
    assert!(
        matches!(&refused, InjectionResult::Refused(reason) if reason.contains("1.29")),
        "{refused:?}"
    );
}
