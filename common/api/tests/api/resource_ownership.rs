//! Resource ownership and preconditions: 405, 409 and 412 in both modes.

use torii_resource::kinds::MeshGateway;
use torii_resource::{Resource, Revision};

use crate::crud::{GATEWAY, PATH};
use crate::fixture::{Fixture, empty_resource, request};

const DATAPLANE: &str = r#"{"type":"Dataplane","mesh":"default","name":"d1","networking":{"address":"127.0.0.1","inbound":[{"port":1,"tags":{"kuma.io/service":"s"}}]}}"#;
const ROUTE: &str = r#"{"type":"MeshGatewayRoute","mesh":"default","name":"x","selectors":[{"match":{"kuma.io/service":"x"}}],"conf":{"http":{"rules":[{"matches":[{"path":{"match":"PREFIX","value":"/"}}],"backends":[{"destination":{"kuma.io/service":"b"}}]}]}}}"#;

fn synced_gateway() -> Resource {
    empty_resource::<MeshGateway>("default", "edge")
}

#[tokio::test]
async fn zone_writes_dataplanes_but_not_global_kinds() {
    let fixture = Fixture::zone().await;
    let created = fixture
        .put("/meshes/default/dataplanes/d1", DATAPLANE)
        .await;
    assert_eq!(created.status, 201, "{}", created.text());
    let document = fixture.get("/meshes/default/dataplanes/d1").await.json();
    assert_eq!(document["kri"], "kri_dp_default_east__d1_");
    assert_eq!(document["labels"]["kuma.io/origin"], "zone");
    assert_eq!(
        document["networking"]["inbound"][0]["tags"]["kuma.io/zone"],
        "east"
    );

    for (method, path, body) in [
        ("PUT", "/meshes/default/meshgatewayroutes/x", Some(ROUTE)),
        ("DELETE", "/meshes/default/meshgatewayroutes/x", None),
        ("PUT", "/meshes/m2", Some(r#"{"type":"Mesh","name":"m2"}"#)),
        ("DELETE", "/meshes/default", None),
    ] {
        let response = fixture.call(method, path, body).await;
        assert_eq!(response.status, 405, "{method} {path}");
        let document = response.json();
        assert_eq!(document["title"], "Method not allowed");
        assert!(
            document["detail"]
                .as_str()
                .unwrap()
                .starts_with("On zone control plane")
        );
    }
}

#[tokio::test]
async fn global_rejects_dataplane_writes() {
    let fixture = Fixture::global().await;
    for (method, body) in [("PUT", Some(DATAPLANE)), ("DELETE", None)] {
        let response = fixture
            .call(method, "/meshes/default/dataplanes/d1", body)
            .await;
        assert_eq!(response.status, 405);
        assert!(
            response.json()["detail"]
                .as_str()
                .unwrap()
                .starts_with("On global control plane")
        );
    }
}

#[tokio::test]
async fn zone_rejects_changes_to_global_owned_resource() {
    let fixture = Fixture::zone().await;
    fixture
        .store(synced_gateway(), &[("kuma.io/origin", "global")])
        .await;
    let before = fixture.revision();
    for (method, body) in [("PUT", Some(GATEWAY)), ("DELETE", None)] {
        let response = fixture.call(method, PATH, body).await;
        assert_eq!(response.status, 405, "{}", response.text());
        assert!(response.text().contains("global"), "{}", response.text());
    }
    assert_eq!(fixture.revision(), before);
    let local = GATEWAY.replace("\"edge\",\"sel", "\"own\",\"sel");
    assert_eq!(
        fixture
            .put("/meshes/default/meshgateways/own", &local)
            .await
            .status,
        201
    );
}

#[tokio::test]
async fn global_rejects_changes_to_zone_owned_resource_and_names_zone() {
    let fixture = Fixture::global().await;
    fixture
        .store(
            synced_gateway(),
            &[("kuma.io/origin", "zone"), ("kuma.io/zone", "west")],
        )
        .await;
    let before = fixture.revision();
    for (method, body, status) in [("PUT", Some(GATEWAY), 409), ("DELETE", None, 405)] {
        let response = fixture.call(method, PATH, body).await;
        assert_eq!(response.status, status, "{}", response.text());
        assert!(response.text().contains("west"), "{}", response.text());
    }
    assert_eq!(fixture.revision(), before);
}

#[tokio::test]
async fn if_match_requires_current_etag() {
    let fixture = Fixture::global().await;
    let first = fixture
        .put(PATH, GATEWAY)
        .await
        .header("etag")
        .unwrap()
        .to_owned();
    let second = fixture.put(PATH, &GATEWAY.replace("8080", "8081")).await;
    let second = second.header("etag").unwrap().to_owned();
    for (method, body) in [("PUT", Some(GATEWAY)), ("DELETE", None)] {
        let response = fixture
            .send(request(method, PATH, body, &[("if-match", &first)]))
            .await;
        assert_eq!(response.status, 412, "{}", response.text());
        assert_eq!(response.json()["title"], "Precondition Failed");
    }
    let response = fixture
        .send(request(
            "PUT",
            PATH,
            Some(GATEWAY),
            &[("if-match", &second)],
        ))
        .await;
    assert_eq!(response.status, 200);
    let third = response.header("etag").unwrap().to_owned();
    let response = fixture
        .send(request("DELETE", PATH, None, &[("if-match", &third)]))
        .await;
    assert_eq!(response.status, 200);
    let response = fixture
        .send(request("PUT", PATH, Some(GATEWAY), &[("if-match", &third)]))
        .await;
    assert_eq!(response.status, 412, "the resource no longer exists");
}

#[tokio::test]
async fn if_none_match_only_creates() {
    let fixture = Fixture::global().await;
    let absent = [("if-none-match", "*")];
    assert_eq!(
        fixture
            .send(request("PUT", PATH, Some(GATEWAY), &absent))
            .await
            .status,
        201
    );
    assert_eq!(
        fixture
            .send(request("PUT", PATH, Some(GATEWAY), &absent))
            .await
            .status,
        412
    );
    let invalid = [("if-match", "yesterday")];
    assert_eq!(
        fixture
            .send(request("PUT", PATH, Some(GATEWAY), &invalid))
            .await
            .status,
        400
    );
}

#[tokio::test]
async fn concurrent_unconditional_writes_all_succeed() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    let bodies: Vec<_> = (9000..9004)
        .map(|port| GATEWAY.replace("8080", &port.to_string()))
        .collect();
    let before = fixture.revision();
    let responses =
        futures::future::join_all(bodies.iter().map(|body| fixture.put(PATH, body))).await;
    for response in responses {
        assert_eq!(response.status, 200, "{}", response.text());
    }
    assert_eq!(fixture.revision(), before + 4);
    let modified = fixture
        .stored("MeshGateway", "default", "edge")
        .unwrap()
        .modified
        .revision;
    assert_eq!(modified, Revision(before + 4));
}

#[tokio::test]
async fn concurrent_mesh_delete_and_create_leave_no_orphan() {
    let fixture = Fixture::global().await;
    let path = "/meshes/demo/meshgateways/edge";
    let body = GATEWAY.replace("\"default\"", "\"demo\"");
    for round in 0..20 {
        fixture
            .put("/meshes/demo", r#"{"type":"Mesh","name":"demo"}"#)
            .await;
        let (deleted, created) =
            futures::future::join(fixture.delete("/meshes/demo"), fixture.put(path, &body)).await;
        assert_eq!(deleted.status, 200, "round {round}: {}", deleted.text());
        assert!(
            matches!(created.status.as_u16(), 201 | 404),
            "round {round}: {}",
            created.text()
        );
        assert!(
            fixture.stored("Mesh", "", "demo").is_none(),
            "round {round}"
        );
        assert!(
            fixture.stored("MeshGateway", "demo", "edge").is_none(),
            "round {round}"
        );
    }
}
