//! The pod controller: Dataplanes, tokens and garbage collection.

use crate::fixture::{Fixture, condition};

fn pod(name: &str, namespace: &str, annotations: &str, args: &str) -> String {
    format!(
        "---
apiVersion: v1
kind: Pod
metadata: {{ name: {name}, namespace: {namespace}, labels: {{ app: {name} }}, annotations: {{ {annotations} }} }}
spec: {{ containers: [{{ name: app, image: app, args: [{args}] }}] }}
"
    )
}

/// Does what the kubelet would do when it starts the pod.
fn assign_ip(fixture: &Fixture, pod: &str) {
    fixture.run(&format!(
        r#"patch pod {pod} --subresource=status -p {{"status":{{"podIP":"10.1.0.7"}}}}"#
    ));
}

#[test]
#[ignore = "needs Kubernetes"]
fn resources_follow_their_pods() {
    let mut fixture = Fixture::new(5);
    fixture.start_zone();
    for name in ["before", "foreign", "last"] {
        // Without the label, the egress does not belong to a pod of this cluster.
        let label = if name == "foreign" {
            "other"
        } else {
            "torii.io/zone-namespace"
        };
        let egress = format!(
            "{{ type: ZoneEgress, name: {name}, labels: {{ {label}: east.torii-system }}, networking: {{ address: 10.1.0.9, port: 10002 }} }}"
        );
        fixture.zone("apply -f -", &egress).unwrap();
    }
    let egress = |name, namespace| {
        pod(
            name,
            namespace,
            "kuma.io/egress: enabled",
            "'--dataplane={}'",
        )
    };
    let sidecar = |name| pod(name, "default", "kuma.io/sidecar-injected: 'true'", "");
    fixture.apply(
        &[
            egress("foreign", "default"),
            egress("last", "torii-system"),
            sidecar("a"),
            sidecar("b"),
        ]
        .concat(),
    );
    assign_ip(&fixture, "a");
    fixture.start_controllers();

    // The pod of `before` was deleted before the controller started.
    let egresses = || fixture.zone("get zoneegresses", "");
    assert!(
        fixture
            .wait_for(egresses, |list| !list.contains("before"))
            .contains("last")
    );
    fixture.run("delete pod foreign");
    fixture.run("delete pod last -n torii-system");
    let list = fixture.wait_for(egresses, |list| !list.contains("last"));
    assert!(
        list.contains("foreign"),
        "a pod in another namespace does not own the egress"
    );

    fixture.wait_for_events("a", &["Normal CreatedKumaDataplane"]);
    fixture.run("create service clusterip a --tcp=80:8080");
    fixture.wait_for(
        || fixture.zone("get dataplane a.default -o yaml", ""),
        |text| text.contains("a_default_svc_80"),
    );

    // A pod that becomes invalid may still be serving, so it keeps its Dataplane across a restart.
    fixture.run("annotate pod a kuma.io/sidecar-injected=on --overwrite");
    fixture.wait_for_events(
        "a",
        &[
            "Normal CreatedKumaDataplane",
            "Warning FailedToGenerateKumaDataplane",
        ],
    );
    fixture.stop("kube-10");
    assign_ip(&fixture, "b");
    fixture.start_controllers();
    let dataplanes = || fixture.zone("get dataplanes", "");
    assert!(
        fixture
            .wait_for(dataplanes, |list| list.contains("b.default"))
            .contains("a.default")
    );
    fixture.run("delete pod a b");
    fixture.wait_for(dataplanes, |list| !list.contains(".default"));
}

#[test]
#[ignore = "needs Kubernetes"]
fn token_is_issued_despite_other_failures_and_after_key_rotation() {
    let mut fixture = Fixture::new(6);
    fixture.start_zone();
    let injected = |name: &str, mesh: &str| {
        let annotations = format!(
            "kuma.io/sidecar-injected: 'true', kuma.io/mesh: {mesh}, torii.io/proxy-secret: torii-proxy-{name}"
        );
        pod(name, "default", &annotations, "")
    };
    // More than one round of writes.
    let failing = (0..100).map(|number| injected(&format!("a-{number}"), "missing"));
    fixture
        .kubectl(
            "create -f -",
            &(failing.collect::<String>() + &injected("b", "default")),
        )
        .unwrap();
    fixture.start_controllers();

    let get = r#"get secret torii-proxy-b -o go-template={{.data.token|base64decode}}"#;
    // The header of a token names its signing key.
    let header = || {
        Ok(fixture
            .kubectl(get, "")?
            .split('.')
            .next()
            .unwrap()
            .to_owned())
    };
    let first = fixture.wait_for(header, |_| true);
    let owner =
        fixture.run("get secret torii-proxy-b -o jsonpath={.metadata.ownerReferences[0].kind}");
    assert_eq!(owner, "Pod");
    fixture.wait_for_events("a-0", &["Warning FailedToIssueToken"]);
    fixture
        .zone("tokens rotate dataplane --mesh default", "")
        .unwrap();
    fixture.wait_for(header, |header| *header != first);
}

#[test]
#[ignore = "needs Kubernetes, Envoy"]
fn withheld_ca_key_is_reported_and_sidecar_is_not_ready_until_it_arrives() {
    let mut fixture = Fixture::running(33);
    fixture.apply(
        "---
{ apiVersion: kuma.io/v1alpha1, kind: Mesh, metadata: { name: other },
  spec: { mtls: { enabledBackend: ca, backends: [{ name: ca, type: builtin }] } } }",
    );
    let annotations = "kuma.io/sidecar-injected: 'true', kuma.io/mesh: other, torii.io/proxy-secret: torii-proxy-a";
    fixture.wait_for(|| fixture.zone("get mesh other", ""), |_| true);
    fixture.apply(&pod("a", "default", annotations, ""));
    fixture.run("create service clusterip a --tcp=80:8080");
    fixture.start_sidecar("a", "other", 20);

    let message = || fixture.kubectl(&condition("mesh other", "CAAvailable", "message"), "");
    fixture.wait_for(message, |text| text.contains("torii.io/zones"));
    let events = "get events --field-selector=involvedObject.name=a,reason=CAUnavailable -o jsonpath={..message}";
    fixture.wait_for(
        || fixture.kubectl(events, ""),
        |text| text.contains("torii.io/zones"),
    );
    fixture.wait_for(
        || fixture.diagnostics(20, "/healthy"),
        |body| body == "yes\n",
    );
    assert_eq!(fixture.diagnostics(20, "/ready").unwrap(), "no\n");

    // A label value cannot contain a comma.
    fixture.run("annotate mesh other torii.io/zones=east,west");
    fixture.wait_for(|| fixture.diagnostics(20, "/ready"), |body| body == "yes\n");
    fixture.wait_for_output(&condition("mesh other", "CAAvailable", "status"), "True");
}
