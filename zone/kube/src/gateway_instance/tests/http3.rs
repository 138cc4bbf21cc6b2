use super::*;
use crate::policy_ports::PortTarget;

#[test]
fn service_has_udp_ports_of_the_https_listeners_that_a_policy_selects() {
    let global = json!({ "kuma.io/origin": "global" });
    let tenant = json!({ "kuma.io/origin": "global", "torii.io/tenant": "true" });
    let gateway = json!({ "mesh": "default", "name": "edge", "labels": global, "conf": { "listeners": [
        { "port": 80, "protocol": "HTTP" },
        { "port": 443, "protocol": "HTTPS" },
        { "port": 8443, "protocol": "HTTPS", "tags": { "port": "admin" } },
    ] } });
    for (labels, tags, expected) in [
        (&global, json!({}), vec![443, 8443]),
        (&global, json!({ "port": "admin" }), vec![8443]),
        (&json!({}), json!({}), vec![]),
        (&tenant, json!({}), vec![]),
    ] {
        let spec = json!({ "targetRefs": [{ "kind": "MeshGateway", "name": "edge", "tags": tags }], "http3": {} });
        let policy = json!({ "type": "ClientTrafficPolicy", "labels": labels, "spec": spec });
        let gateway = GatewayPorts::from_json(gateway.clone(), &PortTarget::of_resource(&policy));
        let instance = default_instance();
        let observed = ObservedInstance::default();
        let desired = desired_state(
            &instance,
            None,
            gateway.as_slice(),
            &settings(),
            &observed,
            None,
            now(),
        );
        let ports = desired.service.unwrap().spec.unwrap().ports.unwrap();
        let udp = ports
            .iter()
            .filter(|port| port.protocol.as_deref() == Some("UDP"));
        assert_eq!(
            Vec::from_iter(udp.map(|port| port.port)),
            expected,
            "{policy}"
        );
    }
}
