//! `POST /torii/undo/…`: what people have written comes back, and nobody gets in by it.

use torii_auth::TokenFamily;
use torii_auth::token::id;
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::Resource;
use torii_resource::kinds::{Dataplane, Secret};

use crate::crud::{GATEWAY, PATH};
use crate::rig::{Rig, empty, request};

const MESH: &str = r#"{"type":"Mesh","name":"m"}"#;

#[tokio::test]
async fn a_range_is_undone_around_tokens_and_a_revoked_one_stays_revoked() {
    let rig = Rig::global().await;
    let before = rig.revision();
    let body = r#"{"name":"jo","groups":["mesh-system:admin"],"validFor":"1h"}"#;
    let made = rig.call("POST", "/tokens/user", Some(body)).await;
    let stolen = made.text().to_owned();
    let made = rig.revision();
    assert_eq!(rig.put("/meshes/m", MESH).await.status, 201);
    let revoke = format!(r#"{{"ids":["{}"]}}"#, id(&stolen).unwrap());
    let revoked = rig.call("POST", "/torii/tokens/revoke", Some(&revoke));
    assert_eq!(revoked.await.status, 200);
    let last = rig.revision();

    let undo = async |revisions: String| {
        let path = format!("/torii/undo/{revisions}");
        rig.call("POST", &path, None).await
    };
    for revisions in [made, last] {
        let alone = undo(revisions.to_string()).await;
        assert_eq!(alone.status, 409, "{}", alone.text());
        assert!(alone.text().contains("who gets in"), "{}", alone.text());
    }
    let all = undo(format!("{before}..{last}")).await;
    assert_eq!(all.status, 200, "{}", all.text());
    assert!(rig.stored("Mesh", "", "m").is_none());
    let bearer = format!("Bearer {stolen}");
    let call = request("GET", "/meshes", None, &[("authorization", &bearer)]);
    assert_eq!(rig.send(call).await.status, 401);
}

#[tokio::test]
async fn a_mesh_that_comes_back_has_the_keys_that_its_proxies_know() {
    let rig = Rig::global().await;
    assert_eq!(rig.put("/meshes/m", MESH).await.status, 201);
    let key = TokenFamily::Dataplane {
        mesh: "m".to_owned(),
    }
    .signing_key(1);
    let secret = proto::Secret {
        data: Some(b"a key".to_vec()),
    };
    rig.store(Resource::new::<Secret>("m", &key.name, &secret), &[])
        .await;
    assert_eq!(rig.delete("/meshes/m").await.status, 200);
    assert!(rig.stored("Secret", "m", &key.name).is_none());
    let path = format!("/torii/undo/{}", rig.revision());
    let undone = rig.call("POST", &path, None).await;
    assert_eq!(undone.status, 200, "{}", undone.text());
    assert!(rig.stored("Secret", "m", &key.name).is_some());
}

const TIMEOUT: &str = r#"{"type":"Timeout","mesh":"m","name":"t","sources":[{"match":{"kuma.io/service":"*"}}],"destinations":[{"match":{"kuma.io/service":"*"}}],"conf":{"connectTimeout":"5s"}}"#;

/// Of equal policies the newest counts: an old one would rule where it did not before.
#[tokio::test]
async fn what_comes_back_is_as_old_as_it_was() {
    let rig = Rig::global().await;
    assert_eq!(rig.put("/meshes/m", MESH).await.status, 201);
    let path = "/meshes/m/timeouts/t";
    assert_eq!(rig.put(path, TIMEOUT).await.status, 201);
    let created = || {
        let stored = [("Mesh", "", "m"), ("Timeout", "m", "t")];
        stored.map(|(kind, mesh, name)| rig.stored(kind, mesh, name).unwrap().created)
    };
    let before = created();
    for gone in [path, "/meshes/m"] {
        assert_eq!(rig.delete(gone).await.status, 200);
        let undo = format!("/torii/undo/{}", rig.revision());
        let undone = rig.call("POST", &undo, None).await;
        assert_eq!(undone.status, 200, "{}", undone.text());
        assert_eq!(created(), before, "{gone}");
    }
}

const ROUTES: &str = "/meshes/default/meshgatewayroutes/r";
const ROUTE: &str = r#"{"type":"MeshGatewayRoute","mesh":"default","name":"r","selectors":[{"match":{"kuma.io/service":"edge"}}],"conf":{"http":{"rules":[{"matches":[{"path":{"match":"PREFIX","value":"/"}}],"backends":[{"destination":{"kuma.io/service":"b"}}]}]}}}"#;

/// A proxy registers in a zone, which tells its global.
async fn registers(rig: &Rig, name: &str) {
    let labels = [
        ("kuma.io/origin", "zone"),
        ("kuma.io/zone", "east"),
        ("torii.io/registered", "true"),
    ];
    rig.store(empty::<Dataplane>("default", name), &labels)
        .await;
}

#[tokio::test]
async fn a_range_is_undone_without_the_proxies_that_came_meanwhile() {
    let rig = Rig::global().await;
    let before = rig.revision();
    assert_eq!(rig.put(PATH, GATEWAY).await.status, 201);
    registers(&rig, "edge-1").await;
    assert_eq!(rig.put(ROUTES, ROUTE).await.status, 201);
    let range = format!("{before}..{}", rig.revision());

    let dry = rig
        .call("POST", &format!("/torii/undo/{range}?dryRun=true"), None)
        .await;
    assert_eq!(dry.status, 200, "{}", dry.text());
    assert!(rig.stored("MeshGateway", "default", "edge").is_some());

    let undone = rig
        .call("POST", &format!("/torii/undo/{range}"), None)
        .await;
    assert_eq!(undone.status, 200, "{}", undone.text());
    assert!(rig.stored("MeshGateway", "default", "edge").is_none());
    assert!(rig.stored("MeshGatewayRoute", "default", "r").is_none());
    assert!(rig.stored("Dataplane", "default", "edge-1").is_some());
}

#[tokio::test]
async fn what_was_changed_again_is_not_lost() {
    let rig = Rig::global().await;
    assert_eq!(rig.put(PATH, GATEWAY).await.status, 201);
    let first = rig.revision();
    let second = GATEWAY.replace(r#""edge""#, r#""other""#);
    let second = second.replace(r#""name":"other""#, r#""name":"edge""#);
    assert_ne!(GATEWAY, second);
    let answer = rig.put(PATH, &second).await;
    assert_eq!(answer.status, 200, "{}", answer.text());

    let refused = rig
        .call("POST", &format!("/torii/undo/{first}"), None)
        .await;
    assert_eq!(refused.status, 409, "{}", refused.text());
    assert!(refused.text().contains(&format!("revision {}", first + 1)));
    assert!(rig.stored("MeshGateway", "default", "edge").is_some());
}

#[tokio::test]
async fn a_proxy_that_registered_is_nothing_to_undo() {
    let rig = Rig::global().await;
    registers(&rig, "edge-1").await;
    let path = format!("/torii/undo/{}", rig.revision());
    let refused = rig.call("POST", &path, None).await;
    assert_eq!(refused.status, 409, "{}", refused.text());
    assert!(refused.text().contains("nothing to undo"));
}

#[tokio::test]
async fn a_revision_that_is_not_there_is_named_as_it_was_asked_for() {
    let rig = Rig::global().await;
    let answer = rig.get("/torii/changes/9999").await;
    assert_eq!(answer.status, 410);
    assert!(
        answer.text().contains("revision 9999 "),
        "{}",
        answer.text()
    );
}
