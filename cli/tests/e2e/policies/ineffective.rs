//! TrafficRoute and VirtualOutbound have no effect on gateways, which `torii status` reports.

use super::fixture::PolicyFixture;

const EXAMPLES: [(&str, &str, &str); 2] = [
    ("traffic-route.yaml", "trafficroute", "split-backend"),
    ("virtual-outbound.yaml", "virtualoutbound", "by-version"),
];

pub(super) async fn ineffective_policies_are_reported_in_status(fixture: &PolicyFixture) {
    let status = fixture.status_output().await;
    assert!(!status.contains("route-all-default"), "{status}");
    for (file, kind, name) in EXAMPLES {
        let path = format!(
            "{}/../deploy/examples/policies/{file}",
            env!("CARGO_MANIFEST_DIR")
        );
        let text = std::fs::read_to_string(path).unwrap();
        // Remove the `version` tag, which no gateway has, so that the policy selects the gateway.
        fixture.apply(&text.replace("    version: '*'\n", "")).await;
        fixture
            .wait_for_status_line(&[name, "has no effect on builtin gateways"])
            .await;
        fixture.delete(kind, name).await;
    }
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
}
