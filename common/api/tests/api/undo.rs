//! `POST /torii/undo/…` reverts user changes but never restores access.

use torii_auth::TokenFamily;
use torii_auth::token::id;
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::Resource;
use torii_resource::kinds::{Dataplane, Secret};

use crate::crud::{GATEWAY, PATH};
use crate::fixture::{Fixture, empty_resource, request};

const MESH: &str = r#"{"type":"Mesh","name":"m"}"#;

#[tokio::test]
async fn undo_of_range_keeps_revoked_token_revoked() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    let body = r#"{"name":"jo","groups":["mesh-system:admin"],"validFor":"1h"}"#;
    let issued = fixture.call("POST", "/tokens/user", Some(body)).await;
    let stolen = issued.text().to_owned();
    let issued = fixture.revision();
    assert_eq!(fixture.put("/meshes/m", MESH).await.status, 201);
    let revoke = format!(r#"{{"ids":["{}"]}}"#, id(&stolen).unwrap());
    let revoked = fixture.call("POST", "/torii/tokens/revoke", Some(&revoke));
    assert_eq!(revoked.await.status, 200);
    let last = fixture.revision();

    let undo = async |revisions: String| {
        let path = format!("/torii/undo/{revisions}");
        fixture.call("POST", &path, None).await
    };
    for revisions in [issued, last] {
        let single = undo(revisions.to_string()).await;
        assert_eq!(single.status, 409, "{}", single.text());
        assert!(
            single.text().contains("other than to credentials"),
            "{}",
            single.text()
        );
    }
    let all = undo(format!("{before}..{last}")).await;
    assert_eq!(all.status, 200, "{}", all.text());
    assert!(fixture.stored("Mesh", "", "m").is_none());
    let bearer = format!("Bearer {stolen}");
    let call = request("GET", "/meshes", None, &[("authorization", &bearer)]);
    assert_eq!(fixture.send(call).await.status, 401);
}

#[tokio::test]
async fn restored_mesh_keeps_its_signing_keys() {
    let fixture = Fixture::global().await;
    assert_eq!(fixture.put("/meshes/m", MESH).await.status, 201);
    let key = TokenFamily::Dataplane {
        mesh: "m".to_owned(),
    }
    .signing_key(1);
    let secret = proto::Secret {
        data: Some(b"a key".to_vec()),
    };
    fixture
        .store(Resource::new::<Secret>("m", &key.name, &secret), &[])
        .await;
    assert_eq!(fixture.delete("/meshes/m").await.status, 200);
    assert!(fixture.stored("Secret", "m", &key.name).is_none());
    let path = format!("/torii/undo/{}", fixture.revision());
    let undone = fixture.call("POST", &path, None).await;
    assert_eq!(undone.status, 200, "{}", undone.text());
    assert!(fixture.stored("Secret", "m", &key.name).is_some());
}

const TIMEOUT: &str = r#"{"type":"Timeout","mesh":"m","name":"t","sources":[{"match":{"kuma.io/service":"*"}}],"destinations":[{"match":{"kuma.io/service":"*"}}],"conf":{"connectTimeout":"5s"}}"#;

/// The newest of equally specific policies wins, so a restored policy with a new creation stamp
/// could take precedence where it did not before.
#[tokio::test]
async fn restored_resource_keeps_creation_stamp() {
    let fixture = Fixture::global().await;
    assert_eq!(fixture.put("/meshes/m", MESH).await.status, 201);
    let path = "/meshes/m/timeouts/t";
    assert_eq!(fixture.put(path, TIMEOUT).await.status, 201);
    let created = || {
        let stored = [("Mesh", "", "m"), ("Timeout", "m", "t")];
        stored.map(|(kind, mesh, name)| fixture.stored(kind, mesh, name).unwrap().created)
    };
    let before = created();
    for deleted in [path, "/meshes/m"] {
        assert_eq!(fixture.delete(deleted).await.status, 200);
        let undo = format!("/torii/undo/{}", fixture.revision());
        let undone = fixture.call("POST", &undo, None).await;
        assert_eq!(undone.status, 200, "{}", undone.text());
        assert_eq!(created(), before, "{deleted}");
    }
}

const ROUTE_PATH: &str = "/meshes/default/meshgatewayroutes/r";
const ROUTE: &str = r#"{"type":"MeshGatewayRoute","mesh":"default","name":"r","selectors":[{"match":{"kuma.io/service":"edge"}}],"conf":{"http":{"rules":[{"matches":[{"path":{"match":"PREFIX","value":"/"}}],"backends":[{"destination":{"kuma.io/service":"b"}}]}]}}}"#;

/// Stores a Dataplane that self-registered in a zone and was synced to the global control plane.
async fn register_proxy(fixture: &Fixture, name: &str) {
    let labels = [
        ("kuma.io/origin", "zone"),
        ("kuma.io/zone", "east"),
        ("torii.io/registered", "true"),
    ];
    fixture
        .store(empty_resource::<Dataplane>("default", name), &labels)
        .await;
}

#[tokio::test]
async fn undo_of_range_skips_self_registered_proxies() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    assert_eq!(fixture.put(PATH, GATEWAY).await.status, 201);
    register_proxy(&fixture, "edge-1").await;
    assert_eq!(fixture.put(ROUTE_PATH, ROUTE).await.status, 201);
    let range = format!("{before}..{}", fixture.revision());

    let dry_run = fixture
        .call("POST", &format!("/torii/undo/{range}?dryRun=true"), None)
        .await;
    assert_eq!(dry_run.status, 200, "{}", dry_run.text());
    assert!(fixture.stored("MeshGateway", "default", "edge").is_some());

    let undone = fixture
        .call("POST", &format!("/torii/undo/{range}"), None)
        .await;
    assert_eq!(undone.status, 200, "{}", undone.text());
    assert!(fixture.stored("MeshGateway", "default", "edge").is_none());
    assert!(fixture.stored("MeshGatewayRoute", "default", "r").is_none());
    assert!(fixture.stored("Dataplane", "default", "edge-1").is_some());
}

#[tokio::test]
async fn undo_is_rejected_if_resource_changed_again() {
    let fixture = Fixture::global().await;
    assert_eq!(fixture.put(PATH, GATEWAY).await.status, 201);
    let first = fixture.revision();
    let second = GATEWAY.replace(r#""edge""#, r#""other""#);
    let second = second.replace(r#""name":"other""#, r#""name":"edge""#);
    assert_ne!(GATEWAY, second);
    let response = fixture.put(PATH, &second).await;
    assert_eq!(response.status, 200, "{}", response.text());

    let rejected = fixture
        .call("POST", &format!("/torii/undo/{first}"), None)
        .await;
    assert_eq!(rejected.status, 409, "{}", rejected.text());
    assert!(rejected.text().contains(&format!("revision {}", first + 1)));
    assert!(fixture.stored("MeshGateway", "default", "edge").is_some());
}

#[tokio::test]
async fn proxy_registration_cannot_be_undone() {
    let fixture = Fixture::global().await;
    register_proxy(&fixture, "edge-1").await;
    let path = format!("/torii/undo/{}", fixture.revision());
    let rejected = fixture.call("POST", &path, None).await;
    assert_eq!(rejected.status, 409, "{}", rejected.text());
    assert!(rejected.text().contains("nothing to undo"));
}

#[tokio::test]
async fn unavailable_revision_error_names_requested_revision() {
    let fixture = Fixture::global().await;
    let response = fixture.get("/torii/changes/9999").await;
    assert_eq!(response.status, 410);
    assert!(
        response.text().contains("revision 9999 "),
        "{}",
        response.text()
    );
}
