//! The controller that deploys Gateways.

use crate::fixture::{Fixture, condition};

const CLASS: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: { name: torii }
spec: { controllerName: torii.io/gateway-controller }
";

fn gateway(class: &str, listener: &str) -> String {
    format!(
        "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{ name: edge, namespace: default }}
spec:
  gatewayClassName: {class}
  infrastructure: {{ parametersRef: {{ group: torii.io, kind: GatewayParameters, name: small }} }}
  listeners: [{{ name: http, protocol: HTTP, port: 80 }}, {listener}]
"
    )
}

fn parameters(replicas: u8) -> String {
    format!(
        "
apiVersion: torii.io/v1alpha1
kind: GatewayParameters
metadata: {{ name: small, namespace: default }}
spec: {{ replicas: {replicas}, serviceType: ClusterIP, accessLog: Json }}
"
    )
}

#[test]
#[ignore = "needs Kubernetes, Go"]
fn gateway_objects_follow_its_parameters_listeners_and_class() {
    let mut fixture = Fixture::new(60);
    fixture.install_gateway_api("v1.7.1");
    fixture.start_zone();
    fixture.start_controllers();
    fixture.apply(CLASS);
    let reason = |kind| condition("gateway edge", kind, "reason");
    fixture.apply(&gateway("torii", ""));
    fixture.wait_for_output(&reason("Accepted"), "InvalidParameters");

    // A Service with the generated name already exists and has another owner.
    fixture.run("create service clusterip edge-torii --tcp=1");
    fixture.apply(&parameters(2));
    fixture.wait_for_output(&reason("Programmed"), "NoResources");
    fixture.run("delete service edge-torii");
    let replicas = "get deployment edge-torii -o jsonpath={.spec.replicas}";
    fixture.wait_for_output(replicas, "2");
    fixture.apply(&parameters(3));
    fixture.wait_for_output(replicas, "3");

    let ports = "get service edge-torii -o jsonpath={.spec.ports[*].name}";
    fixture.apply(&gateway("torii", "{ name: dns, protocol: UDP, port: 53 }"));
    fixture.wait_for_output(ports, "udp-53 tcp-80");
    fixture.run("delete service edge-torii");
    fixture.wait_for_output(ports, "udp-53 tcp-80");
    let address = fixture.run("get service edge-torii -o jsonpath={.spec.clusterIP}");
    let addresses = "get gateway edge -o jsonpath={.status.addresses[*].value}";
    fixture.wait_for_output(addresses, &address);

    let image = "get deployment edge-torii -o jsonpath={.spec.template.spec.containers[0].image}";
    let original = fixture.run(image);
    fixture.stop("kube-10");
    fixture.run("set image deployment edge-torii *=edited");
    fixture
        .run(r#"patch service edge-torii --type=json -p [{"op":"remove","path":"/spec/ports/0"}]"#);
    fixture.start_controllers();
    fixture.wait_for_output(image, &original);
    fixture.wait_for_output(ports, "udp-53 tcp-80");

    fixture.start_controller_manager();
    fixture.run("get secret edge-torii-torii-proxy");
    fixture.run("get poddisruptionbudget,meshaccesslog edge-torii");
    fixture.apply(&gateway("other", ""));
    wait_until_all_are_deleted(&fixture);
}

fn wait_until_all_are_deleted(fixture: &Fixture) {
    let kinds = "deployments,daemonsets,services,secrets,poddisruptionbudgets,meshaccesslogs";
    let objects = || fixture.kubectl(&format!("get {kinds} -o name"), "");
    fixture.wait_for(objects, |names| !names.contains("edge"));
}

#[test]
#[ignore = "needs Kubernetes, Go"]
fn class_parameters_are_defaults_and_unwanted_objects_are_deleted() {
    let mut fixture = Fixture::new(62);
    fixture.install_gateway_api("v1.7.1");
    fixture.start_zone();
    fixture.start_controllers();
    let manifest = |namespace: &str, name: &str, spec: &str| {
        format!(
            "
apiVersion: torii.io/v1alpha1
kind: GatewayParameters
metadata: {{ name: {name}, namespace: {namespace} }}
spec: {{ {spec} }}
"
        )
    };
    let defaults = |spec: &str| manifest("torii-system", "defaults", spec);
    let reference = "parametersRef: { group: torii.io, kind: GatewayParameters, name: defaults, namespace: torii-system }";
    fixture.apply(&CLASS.replace("spec: {", &format!("spec: {{ {reference},")));
    let class_reason = condition("gatewayclass torii", "Accepted", "reason");
    fixture.wait_for_output(&class_reason, "InvalidParameters");
    fixture.apply(&manifest("default", "small", ""));
    fixture.apply(&gateway("torii", ""));
    let wait_for_rejection = |expected: &str| {
        let message = || fixture.kubectl(&condition("gateway edge", "Accepted", "message"), "");
        fixture.wait_for(message, |message| message.contains(expected));
    };
    wait_for_rejection("GatewayClass torii: spec.parametersRef");

    let kinds = "get deployments,daemonsets,poddisruptionbudgets,meshaccesslogs -o jsonpath={.items[*].kind}";
    fixture.apply(&defaults("serviceType: NodePort, accessLog: Text"));
    fixture.wait_for_output(&class_reason, "Accepted");
    // With the reference, the zone's own status would not accept the class.
    let stored = || fixture.zone("get gatewayclass torii -o yaml", "");
    fixture.wait_for(stored, |class| !class.contains("parametersRef"));
    fixture.wait_for_output(kinds, "Deployment PodDisruptionBudget MeshAccessLog");
    fixture.wait_for_output(
        "get service edge-torii -o jsonpath={.spec.type}",
        "NodePort",
    );
    fixture.wait_for_output(
        &condition("meshaccesslog edge-torii", "Accepted", "status"),
        "True",
    );
    fixture.apply(&manifest("default", "small", "accessLog: Disabled"));
    fixture.wait_for_output(kinds, "Deployment PodDisruptionBudget");
    // As an autoscaler would.
    for (replicas, expected) in [
        (1, "Deployment"),
        (2, "Deployment PodDisruptionBudget"),
        (1, "Deployment"),
    ] {
        fixture.run(&format!(
            "scale deployment edge-torii --replicas={replicas}"
        ));
        fixture.wait_for_output(kinds, expected);
    }
    for invalid in [
        "disruptionBudget: { maxUnavailable: 0 }",
        "disruptionBudget: { maxUnavailable: 0% }",
        "daemonSet: {}",
        "daemonSet: { hostPorts: [0] }",
    ] {
        let error = fixture
            .kubectl("apply -f -", &defaults(invalid))
            .unwrap_err();
        assert!(error.contains("is invalid"), "{error}");
    }

    fixture.apply(&defaults("daemonSet: { hostPorts: [80] }"));
    wait_for_rejection("may not use the host ports");
    let daemon_set = defaults("daemonSet: { hostPorts: [80], namespaces: [default] }");
    // This cluster runs no pods.
    let set_status = |kind: &str, status: &str| {
        let patch = format!(r#"--type=merge --subresource=status -p {{"status":{status}}}"#);
        fixture.run(&format!("patch {kind} edge-torii {patch}"));
    };
    let to_daemon_set = || {
        fixture.apply(&daemon_set);
        fixture.wait_for_output(kinds, "Deployment DaemonSet");
        set_status("daemonset", r#"{"numberReady":1}"#);
        fixture.wait_for_output(kinds, "DaemonSet");
    };
    to_daemon_set();
    fixture.apply(&defaults("replicas: 1"));
    fixture.wait_for_output(kinds, "Deployment DaemonSet");
    set_status("deployment", r#"{"replicas":1,"readyReplicas":1}"#);
    fixture.wait_for_output(kinds, "Deployment");
    to_daemon_set();
    fixture.apply(&defaults("daemonSet: { hostPorts: [80] }"));
    fixture.wait_for_output(kinds, "");
    fixture.apply(&daemon_set);
    fixture.wait_for_output(kinds, "DaemonSet");

    fixture.start_controller_manager();
    fixture.apply(&gateway("other", ""));
    wait_until_all_are_deleted(&fixture);
}

#[test]
#[ignore = "needs Kubernetes, Go"]
fn copy_follows_global_gateway_and_other_gateways_are_kept() {
    let manifest = |name: &str, labels: &str, class: &str, port: u16| {
        format!(
            "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{ name: {name}, namespace: default, labels: {{ {labels} }} }}
spec: {{ gatewayClassName: {class}, listeners: [{{ name: http, protocol: HTTP, port: {port} }}] }}
"
        )
    };
    let mut fixture = Fixture::new(61);
    fixture.install_gateway_api("v1.7.1");
    fixture.apply(&manifest("users", "kuma.io/origin: global", "other", 80));
    fixture.run("label namespace default torii.io/global-gateways=enabled");
    fixture.start_zone();
    fixture.start_controllers();
    let ports = "get service edge-torii -o jsonpath={.spec.ports[*].name}";
    for port in [80, 81] {
        let gateway = manifest("edge", "", "torii-global", port);
        fixture.global("apply -f -", &gateway).unwrap();
        fixture.wait_for_output(ports, &format!("tcp-{port}"));
    }
    fixture.run(r#"patch gateway edge --type=json -p [{"op":"replace","path":"/spec/listeners/0/port","value":82}]"#);
    fixture.wait_for_output(
        "get gateway edge -o jsonpath={.spec.listeners[0].port}",
        "81",
    );
    fixture.global("delete gateway edge.default", "").unwrap();
    fixture.wait_for_output(
        "get gateways -o jsonpath={.items[*].metadata.name}",
        "users",
    );
}
