//! TrafficPermission: access to ExternalServices that a gateway connects to directly.

use super::fixture::PolicyFixture;

pub(super) async fn external_service_requires_permission(fixture: &PolicyFixture) {
    let external = fixture.start_backend(8000).await;
    let address = external.address.to_string();
    let set_address = ("127.0.0.1:8000", address.as_str());
    fixture
        .apply_modified("traffic-permission", &[set_address])
        .await;
    fixture.wait_for_status_code("/outside", 200).await;
    assert!(external.hits("GET /outside") > 0);

    // The most specific permission applies, even if its sources do not include the gateway.
    let other_source = (
        "sources:\n- match:\n    kuma.io/service: edge-gateway",
        "sources:\n- match:\n    kuma.io/service: other",
    );
    fixture
        .apply_modified("traffic-permission", &[set_address, other_source])
        .await;
    let before = external.hits("GET /outside");
    assert_eq!(fixture.get("/outside").await.status.as_u16(), 503);
    assert_eq!(external.hits("GET /outside"), before);

    fixture
        .apply_modified("traffic-permission", &[set_address])
        .await;
    assert_eq!(fixture.get("/outside").await.status.as_u16(), 200);
    fixture.delete("trafficpermission", "edge-to-outside").await;
    assert_eq!(
        fixture.get("/outside").await.status.as_u16(),
        200,
        "allow-all-default"
    );
    fixture
        .delete("trafficpermission", "allow-all-default")
        .await;
    assert_eq!(
        fixture.get("/outside").await.status.as_u16(),
        200,
        "a mesh without any permission allows access"
    );
    fixture.delete("meshgatewayroute", "outside").await;
    fixture.delete("externalservice", "outside").await;
}
