//! Sync of custom resources and Secrets to the control plane.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use torii_auth::tls::Ca;

use crate::fixture::{Fixture, KUBE, condition, gateway};

fn accepted(name: &str, field: &str) -> String {
    condition(&format!("meshgateway {name}"), "Accepted", field)
}

fn secret(name: &str, mesh: &str) -> String {
    format!(
        "---
{{ apiVersion: v1, kind: Secret, type: system.kuma.io/secret, data: {{ value: QQ== }},
  metadata: {{ name: {name}, namespace: torii-system, labels: {{ kuma.io/mesh: {mesh} }} }} }}
"
    )
}

#[test]
#[ignore = "needs Kubernetes"]
fn objects_are_synced_reported_on_and_cleaned_up() {
    let mut fixture = Fixture::running(3);
    // Another writer owns the resource that has the name of the invalid object.
    fixture
        .global("apply -f -", &gateway("bad", 8081, ""))
        .unwrap();
    fixture.apply(
        &[
            gateway("good", 8080, ""),
            gateway("bad", 0, ""),
            gateway("orphan", 8082, ""),
        ]
        .concat(),
    );
    fixture.wait_for_output(&accepted("good", "status"), "True");
    fixture.wait_for_output(
        &condition("meshgateway good", "Served", "reason"),
        "NoProxies",
    );
    assert_ne!(
        fixture.run("get meshgateway good -o jsonpath={.status.revision}"),
        ""
    );
    fixture.wait_for_output(&accepted("bad", "reason"), "Invalid");
    assert!(fixture.run(&accepted("bad", "message")).contains("port"));
    assert_eq!(
        fixture.run(&condition("meshgateway bad", "Served", "status")),
        "False"
    );

    // A Secret has no status, so only a rejection is reported, as an Event.
    fixture.apply(&(secret("stored", "default") + &secret("site", "missing")));
    fixture.wait_for(
        || fixture.global("get secrets", ""),
        |list| list.contains("stored"),
    );
    fixture.wait_for_events("site", &["Warning MeshNotFound"]);
    fixture.wait_for_events("stored", &[]);

    // The Secret is stored once its mesh exists.
    fixture.apply("---\n{ apiVersion: kuma.io/v1alpha1, kind: Mesh, metadata: { name: missing } }");
    fixture.wait_for(
        || fixture.global("get secret site --mesh missing", ""),
        |_| true,
    );

    // A change that is made directly in the control plane is undone.
    fixture
        .global("apply -f -", &gateway("good", 8090, ""))
        .unwrap();
    fixture.wait_for(
        || fixture.global("get meshgateway good -o yaml", ""),
        |text| text.contains("port: 8080"),
    );

    fixture.run("delete meshgateway bad good");
    fixture.wait_for(
        || fixture.global("get meshgateways", ""),
        |list| !list.contains("good"),
    );

    // This object is deleted while nothing watches it.
    fixture.stop("kube-10");
    fixture.run("delete meshgateway orphan");
    fixture.start_controllers();
    let list = fixture.wait_for(
        || fixture.global("get meshgateways", ""),
        |list| !list.contains("orphan"),
    );
    assert!(
        list.contains("bad"),
        "a rejected object must not delete another owner's resource"
    );

    let ca = "get secret torii-zone-authority -n torii-system -o jsonpath={.data}";
    let published = fixture.wait_for(|| fixture.kubectl(ca, ""), |data| !data.is_empty());
    fixture.run("delete secret torii-zone-authority -n torii-system --wait=false");
    fixture.wait_for_output(ca, &published);
}

#[test]
#[ignore = "needs Kubernetes"]
fn forbidden_updates_do_not_block_other_objects_or_repeat_events() {
    let mut fixture = Fixture::new(4);
    fixture.start_zone();
    fixture.enforce_seals();
    fixture.run("label namespace default kuma.io/sidecar-injection=enabled");
    let objects = |name: &str, labels: &str| {
        gateway(name, 8080, labels)
            + &format!(
                "---
{{ apiVersion: v1, kind: Service, metadata: {{ name: {name}, labels: {{ {labels} }} }}, spec: {{ clusterIP: None }} }}
"
            )
    };
    // More than one round of writes.
    let sealed = (0..100).map(|number| objects(&format!("a-{number}"), "sealed: 'yes'"));
    fixture
        .kubectl(
            "create -f -",
            &(sealed.collect::<String>() + &objects("b", "")),
        )
        .unwrap();
    fixture.start_controllers();

    fixture.wait_for_output(&accepted("b", "status"), "True");
    let annotations = || fixture.kubectl("get service b -o jsonpath={.metadata.annotations}", "");
    fixture.wait_for(annotations, |text| text.contains("service-upstream"));
    for controller in ["resources", "pods"] {
        fixture.wait_for(
            || fixture.metric(KUBE, "queue_retries_total", controller),
            |count| *count >= 100.0,
        );
    }

    // An Event is recorded only when the status has been written.
    fixture.wait_for_events("b", &["Normal Accepted"]);
    fixture.wait_for_events("a-0", &[]);
    fixture.run("label meshgateway a-0 sealed-");
    fixture.wait_for_events("a-0", &["Normal Accepted"]);
}

#[test]
#[ignore = "needs Kubernetes"]
fn referenced_tls_secret_is_synced_renewed_and_deleted() {
    let mut fixture = Fixture::running(32);
    // Writes a new certificate and returns the expected `data` of the mesh Secret.
    let renew = |fixture: &Fixture, name: &str| {
        let ca = Ca::generate(name, torii_runtime::clock::now()).unwrap();
        std::fs::write(fixture.path("tls.crt"), ca.certificate_pem()).unwrap();
        std::fs::write(fixture.path("tls.key"), ca.key_pem()).unwrap();
        fixture.apply(&fixture.run(&format!(
            "create secret tls {name} -n torii-system --cert tls.crt --key tls.key --dry-run=client -o yaml"
        )));
        BASE64.encode(format!("{}\n{}", ca.key_pem(), ca.certificate_pem()))
    };
    let wait_for_data = |fixture: &Fixture, data: &str| {
        let get = || fixture.global("get secret shop -o json", "");
        fixture.wait_for(get, |secret| secret.contains(data));
    };
    renew(&fixture, "unrelated");
    let first = renew(&fixture, "shop");
    let tls = "HTTPS, tls: { mode: TERMINATE, certificates: [{ secret: shop }] }";
    fixture.apply(&gateway("edge", 8443, "").replace("HTTP", tls));
    wait_for_data(&fixture, &first);
    wait_for_data(&fixture, &renew(&fixture, "shop"));
    assert!(
        !fixture
            .global("get secrets", "")
            .unwrap()
            .contains("unrelated")
    );

    fixture.stop("kube-10");
    let third = renew(&fixture, "shop");
    fixture.start_controllers();
    wait_for_data(&fixture, &third);
    assert!(!fixture.log("kube-10").contains("deleted resource"));
    fixture.run("delete secret shop -n torii-system");
    fixture.wait_for(
        || fixture.global("get secrets", ""),
        |list| !list.contains("shop"),
    );
}
