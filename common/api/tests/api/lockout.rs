//! Writes that would lock the caller out are rejected.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use torii_auth::token::{id, issue};
use torii_auth::{SigningKey, UserClaims};

use crate::fixture::{Fixture, TestResponse, admin, request};

const FIRST: &str = "/globalsecrets/user-token-signing-key-1";
const SECOND: &str = "/globalsecrets/user-token-signing-key-2";
const REVOKED: &str = "/globalsecrets/user-token-revocations";

fn secret(path: &str, data: &str) -> String {
    let name = path.rsplit('/').next().unwrap();
    let data = BASE64.encode(data);
    format!(r#"{{"type":"GlobalSecret","name":"{name}","data":"{data}"}}"#)
}

#[track_caller]
fn assert_rejected(response: &TestResponse, message: &str) {
    assert_eq!(response.status, 400, "{}", response.text());
    assert!(response.text().contains(message), "{}", response.text());
}

#[tokio::test]
async fn key_rotation_must_add_and_use_new_key_before_deleting_old() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    let key = SigningKey::generate().unwrap();
    let pem = key.to_pem().unwrap();
    assert_rejected(
        &fixture.delete(FIRST).await,
        "no user token signing key would remain",
    );
    assert_rejected(
        &fixture.put(FIRST, &secret(FIRST, "x")).await,
        "invalid key",
    );
    // An import of another control plane's export, together with one valid document.
    let import = format!("type: Mesh\nname: fine\n---\n{}", secret(FIRST, &pem));
    assert_rejected(
        &fixture.put("/torii/resources", &import).await,
        "omit this document",
    );
    assert_eq!(fixture.revision(), before);

    assert_eq!(fixture.put(SECOND, &secret(SECOND, &pem)).await.status, 201);
    assert_rejected(&fixture.delete(FIRST).await, "torii generate user-token");
    let hour = Duration::from_secs(3600);
    let token = issue(&UserClaims::admin(), &key, 2, Timestamp::now(), hour).unwrap();
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let deleted = fixture.send(request("DELETE", FIRST, None, &headers)).await;
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    assert_eq!(fixture.get("/").await.status, 401);
}

#[tokio::test]
async fn caller_cannot_revoke_own_token() {
    let fixture = Fixture::global().await;
    let (mine, other) = (admin(), admin());
    let list = |token: &str| secret(REVOKED, &format!("a,{}", id(token).unwrap()));
    let as_me = |body: &str| {
        let bearer = format!("Bearer {mine}");
        request("PUT", REVOKED, Some(body), &[("authorization", &bearer)])
    };
    assert_rejected(&fixture.send(as_me(&list(&mine))).await, "your own token");
    assert_eq!(fixture.send(as_me(&list(&other))).await.status, 201);
    let bearer = format!("Bearer {other}");
    let again = request("GET", "/", None, &[("authorization", &bearer)]);
    assert_eq!(fixture.send(again).await.status, 401);
}
