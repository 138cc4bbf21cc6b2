//! Writes that would lock the caller out are rejected.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use torii_auth::token::{id, issue};
use torii_auth::{SigningKey, UserClaims};

use crate::fixture::{Fixture, TestResponse, admin_token, request};

const FIRST_KEY: &str = "/globalsecrets/user-token-signing-key-1";
const SECOND_KEY: &str = "/globalsecrets/user-token-signing-key-2";
const REVOCATIONS: &str = "/globalsecrets/user-token-revocations";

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
        &fixture.delete(FIRST_KEY).await,
        "no user token signing key would remain",
    );
    assert_rejected(
        &fixture.put(FIRST_KEY, &secret(FIRST_KEY, "x")).await,
        "invalid key",
    );
    // An import of another control plane's export, together with one valid document.
    let import = format!("type: Mesh\nname: fine\n---\n{}", secret(FIRST_KEY, &pem));
    assert_rejected(
        &fixture.put("/torii/resources", &import).await,
        "torii migrate",
    );
    assert_eq!(fixture.revision(), before);

    assert_eq!(
        fixture
            .put(SECOND_KEY, &secret(SECOND_KEY, &pem))
            .await
            .status,
        201
    );
    assert_rejected(
        &fixture.delete(FIRST_KEY).await,
        "torii generate user-token",
    );
    let hour = Duration::from_secs(3600);
    let token = issue(&UserClaims::admin(), &key, 2, Timestamp::now(), hour).unwrap();
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let deleted = fixture
        .send(request("DELETE", FIRST_KEY, None, &headers))
        .await;
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    assert_eq!(fixture.get("/").await.status, 401);
}

#[tokio::test]
async fn caller_cannot_revoke_own_token() {
    let fixture = Fixture::global().await;
    let caller = admin_token();
    let other = admin_token();
    let list = |token: &str| secret(REVOCATIONS, &format!("a,{}", id(token).unwrap()));
    let put_as_caller = |body: &str| {
        let bearer = format!("Bearer {caller}");
        request(
            "PUT",
            REVOCATIONS,
            Some(body),
            &[("authorization", &bearer)],
        )
    };
    assert_rejected(
        &fixture.send(put_as_caller(&list(&caller))).await,
        "your own token",
    );
    assert_eq!(fixture.send(put_as_caller(&list(&other))).await.status, 201);
    let bearer = format!("Bearer {other}");
    let again = request("GET", "/", None, &[("authorization", &bearer)]);
    assert_eq!(fixture.send(again).await.status, 401);
}
