//! Create, read, update and delete, and the format of responses.

use serde_json::json;
use torii_resource::kinds::Dataplane;

use crate::fixture::{Fixture, empty_resource};

pub(crate) const GATEWAY: &str = r#"{"type":"MeshGateway","mesh":"default","name":"edge","selectors":[{"match":{"kuma.io/service":"edge"}}],"conf":{"listeners":[{"port":8080,"protocol":"HTTP"}]}}"#;
pub(crate) const PATH: &str = "/meshes/default/meshgateways/edge";

#[tokio::test]
async fn resource_is_created_read_replaced_and_deleted() {
    let fixture = Fixture::global().await;
    let created = fixture.put(PATH, GATEWAY).await;
    assert_eq!((created.status.as_u16(), created.text()), (201, "{}\n"));
    let first = fixture.revision();
    assert_eq!(
        created.header("x-torii-revision"),
        Some(first.to_string().as_str())
    );
    assert_eq!(
        created.header("etag"),
        Some(format!("\"{first}\"").as_str())
    );

    let fetched = fixture.get(PATH).await;
    assert_eq!(fetched.status, 200);
    assert_eq!(fetched.header("etag"), created.header("etag"));
    let document = fetched.json();
    assert_eq!(document["type"], "MeshGateway");
    assert_eq!(document["kri"], "kri_mgw_default___edge_");
    assert_eq!(document["labels"], json!({"kuma.io/mesh": "default"}));
    assert_eq!(document["conf"]["listeners"][0]["port"], 8080);
    assert_eq!(document["creationTime"], document["modificationTime"]);

    let replaced = fixture.put(PATH, &GATEWAY.replace("8080", "8081")).await;
    assert_eq!((replaced.status.as_u16(), replaced.text()), (200, "{}\n"));
    assert_eq!(fixture.revision(), first + 1);

    let deleted = fixture.delete(PATH).await;
    assert_eq!((deleted.status.as_u16(), deleted.text()), (200, "{}\n"));
    let missing = fixture.delete(PATH).await;
    assert_eq!(missing.status, 404);
    assert_eq!(missing.json()["title"], "Could not delete a resource");
    assert_eq!(fixture.get(PATH).await.status, 404);
}

#[tokio::test]
async fn identical_put_creates_no_revision() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    let before = fixture.revision();
    let again = fixture.put(PATH, GATEWAY).await;
    assert_eq!(again.status, 200);
    assert_eq!(fixture.revision(), before);
    assert_eq!(again.header("etag"), Some(format!("\"{before}\"").as_str()));
}

#[tokio::test]
async fn get_response_can_be_put_back_unchanged() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    let fetched = fixture.get(PATH).await;
    let before = fixture.revision();
    assert_eq!(fixture.put(PATH, fetched.text()).await.status, 200);
    assert_eq!(fixture.revision(), before, "nothing changed");
}

#[tokio::test]
async fn missing_mesh_returns_404_with_mesh_title() {
    let fixture = Fixture::global().await;
    let path = "/meshes/nomesh/meshgateways/edge";
    let body = GATEWAY.replace("\"default\"", "\"nomesh\"");
    for response in [
        fixture.get(path).await,
        fixture.get("/meshes/nomesh/meshgateways").await,
        fixture.put(path, &body).await,
        fixture.delete(path).await,
    ] {
        assert_eq!(response.status, 404);
        assert_eq!(response.json()["title"], "Failed to retrieve Mesh");
        assert_eq!(response.json()["detail"], "Not found");
    }
    let mesh = fixture.get("/meshes/nomesh").await;
    assert_eq!(mesh.json()["title"], "Could not retrieve a resource");
}

#[tokio::test]
async fn path_aliases_and_trailing_slash_are_served() {
    let fixture = Fixture::global().await;
    let secret = r#"{"type":"GlobalSecret","name":"s","data":"YQ=="}"#;
    assert_eq!(fixture.put("/globalsecrets/s", secret).await.status, 201);
    for path in [
        "/global-secrets/s",
        "/globalsecrets/s",
        "/globalsecrets/s/",
        "/globalsecrets/s/?x=1",
    ] {
        assert_eq!(fixture.get(path).await.json()["data"], "YQ==", "{path}");
    }
}

#[tokio::test]
async fn format_parameter_returns_kubernetes_object() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    for format in ["k8s", "kubernetes"] {
        let object = fixture.get(&format!("{PATH}?format={format}")).await.json();
        assert_eq!(object["apiVersion"], "kuma.io/v1alpha1");
        assert_eq!(object["mesh"], "default");
        assert_eq!(object["spec"]["conf"]["listeners"][0]["port"], 8080);
    }
    let other = fixture.get(&format!("{PATH}?format=xx")).await;
    assert_eq!(other.status, 400);
    assert_eq!(other.fields(), [""]);
}

#[tokio::test]
async fn mesh_delete_cascades_unless_mesh_has_dataplanes() {
    let fixture = Fixture::global().await;
    fixture
        .put("/meshes/demo", r#"{"type":"Mesh","name":"demo"}"#)
        .await;
    fixture
        .put(
            "/meshes/demo/meshgateways/edge",
            &GATEWAY.replace("\"default\"", "\"demo\""),
        )
        .await;
    fixture
        .put(
            "/meshes/demo/secrets/s",
            r#"{"type":"Secret","mesh":"demo","name":"s","data":"YQ=="}"#,
        )
        .await;
    let proxy = empty_resource::<Dataplane>("default", "d");
    fixture
        .store(
            proxy,
            &[("kuma.io/origin", "zone"), ("kuma.io/zone", "east")],
        )
        .await;

    let rejected = fixture.delete("/meshes/default").await;
    assert_eq!(rejected.status, 400);
    assert_eq!(rejected.fields(), ["mesh"]);
    assert_eq!(fixture.delete("/meshes/demo").await.status, 200);
    assert!(fixture.stored("MeshGateway", "demo", "edge").is_none());
    assert!(fixture.stored("Secret", "demo", "s").is_none());
    assert!(fixture.stored("Mesh", "", "default").is_some());
}

#[tokio::test]
async fn zone_delete_removes_its_synced_resources() {
    let fixture = Fixture::global().await;
    fixture
        .put("/zones/east", r#"{"type":"Zone","name":"east"}"#)
        .await;
    for (name, zone) in [("a", "east"), ("b", "west")] {
        let proxy = empty_resource::<Dataplane>("default", name);
        fixture
            .store(proxy, &[("kuma.io/origin", "zone"), ("kuma.io/zone", zone)])
            .await;
    }
    assert_eq!(fixture.delete("/zones/east").await.status, 200);
    assert!(fixture.stored("Dataplane", "default", "a").is_none());
    assert!(fixture.stored("Dataplane", "default", "b").is_some());
}

#[tokio::test]
async fn system_endpoints_have_fields_kumactl_needs() {
    let fixture = Fixture::global().await;
    let index = fixture.get("/").await.json();
    for key in [
        "hostname",
        "tagline",
        "product",
        "version",
        "instanceId",
        "clusterId",
        "gui",
    ] {
        assert!(index[key].is_string(), "{key}: {index}");
    }
    assert_eq!(
        (&index["product"], &index["tagline"]),
        (&json!("Kuma"), &json!("Kuma"))
    );
    let kinds = fixture.get("/_resources").await.json();
    let gateway = kinds["resources"]
        .as_array()
        .unwrap()
        .iter()
        .find(|kind| kind["name"] == "MeshGateway")
        .cloned();
    assert_eq!(
        gateway.unwrap(),
        json!({"includeInFederation": true, "name": "MeshGateway", "path": "meshgateways",
               "pluralDisplayName": "Mesh Gateways", "readOnly": false, "scope": "Mesh", "shortName": "mgw",
               "singularDisplayName": "Mesh Gateway"})
    );
    assert_eq!(
        fixture.get("/who-am-i").await.json()["name"],
        "mesh-system:admin"
    );
    assert_eq!(fixture.get("/config").await.json()["mode"], "global");
    for path in ["/versions", "/nope", "/meshes/default/nope", "/configs"] {
        let response = fixture.get(path).await;
        assert_eq!(
            (response.status.as_u16(), response.text()),
            (404, "404: Page Not Found"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn unsupported_method_returns_405_with_allow_header() {
    let fixture = Fixture::global().await;
    for (method, path, allow) in [
        ("POST", "/meshes/default/meshgateways", "GET"),
        ("PATCH", PATH, "PUT, DELETE, GET"),
        ("OPTIONS", PATH, "PUT, DELETE, GET"),
        ("HEAD", PATH, "PUT, DELETE, GET"),
        ("PUT", "/", "GET"),
        ("GET", "/tokens/user", "POST"),
    ] {
        let response = fixture.call(method, path, None).await;
        assert_eq!(response.status, 405, "{method} {path}");
        assert_eq!(response.header("allow"), Some(allow), "{method} {path}");
    }
}

#[tokio::test]
async fn consistency_parameter_accepts_stale_and_rejects_unknown() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    assert_eq!(
        fixture
            .get(&format!("{PATH}?consistency=stale"))
            .await
            .status,
        200
    );
    let invalid = fixture.get(&format!("{PATH}?consistency=maybe")).await;
    assert_eq!(invalid.fields(), ["consistency"]);
}

#[tokio::test]
async fn stopped_store_returns_503_but_serves_stale_reads() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, GATEWAY).await;
    fixture.api.store.shutdown().await;
    for response in [
        fixture.get(PATH).await,
        fixture.put(PATH, &GATEWAY.replace("8080", "8081")).await,
        fixture.delete(PATH).await,
    ] {
        assert_eq!(response.status, 503, "{}", response.text());
        assert_eq!(response.json()["title"], "Service unavailable");
    }
    let stale = fixture.get(&format!("{PATH}?consistency=stale")).await;
    assert_eq!(stale.status, 200);
}
