//! The advertised address of zone ingress pods.

use crate::fixture::{Fixture, KUBE};

const OBJECTS: &str = "---
{ apiVersion: v1, kind: Service, metadata: { name: ingress, namespace: torii-system },
  spec: { type: LoadBalancer, ports: [{ port: 443, nodePort: 30001 }] } }
---
{ apiVersion: v1, kind: Node, metadata: { name: a } }
---
{ apiVersion: v1, kind: Pod, metadata: { name: own, namespace: torii-system },
  spec: { nodeName: a, containers: [{ name: ingress, image: dp }] } }
";

#[test]
#[ignore = "needs Kubernetes"]
fn ingress_advertises_current_address_of_its_service() {
    let mut fixture = Fixture::new(30);
    fixture.start_zone();
    fixture.run("delete validatingwebhookconfiguration,mutatingwebhookconfiguration torii-kube");
    fixture.apply(OBJECTS);
    fixture.start_torii_kube(KUBE, "--ingress-service ingress");
    fixture.wait_until_ready(KUBE);
    let register = |name: &str, zone: &str| {
        let ingress = format!(
            "{{ type: ZoneIngress, name: {name}, labels: {{ torii.io/zone-namespace: {zone}.torii-system }},
                networking: {{ address: 10.1.0.9, port: 10001 }} }}"
        );
        fixture.zone("apply -f -", &ingress).unwrap();
    };
    let get = |name: &str| fixture.zone(&format!("get zoneingress {name} -o json"), "");
    let wait_for_address = |address: &str, port: u16| {
        let is_advertised = |text: &String| {
            let networking =
                &serde_json::from_str::<serde_json::Value>(text).unwrap()["networking"];
            networking["advertisedAddress"] == address && networking["advertisedPort"] == port
        };
        fixture.wait_for(|| get("own"), is_advertised);
    };
    let assign = |address: &str| {
        fixture.run(&format!(
            r#"patch service ingress -n torii-system --subresource=status -p {{"status":{{"loadBalancer":{{"ingress":[{address}]}}}}}}"#
        ));
    };
    register("foreign", "west");
    register("own", "east");
    assign(r#"{"ip":"192.0.2.1"}"#);
    wait_for_address("192.0.2.1", 443);
    assign(r#"{"hostname":"lb.example.com"}"#);
    wait_for_address("lb.example.com", 443);
    // A restarted proxy registers without an address again.
    register("own", "east");
    wait_for_address("lb.example.com", 443);

    fixture.run(
        r#"patch node a --subresource=status -p {"status":{"addresses":[{"type":"InternalIP","address":"10.0.0.1"},{"type":"ExternalIP","address":"192.0.2.2"}]}}"#,
    );
    fixture.run(r#"patch service ingress -n torii-system -p {"spec":{"type":"NodePort"}}"#);
    wait_for_address("192.0.2.2", 30001);
    assert!(!get("foreign").unwrap().contains("advertisedAddress"));
}
