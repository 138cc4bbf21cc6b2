//! Nobody takes his own way in away.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use torii_auth::token::{id, issue};
use torii_auth::{SigningKey, UserClaims};

use crate::rig::{Answer, Rig, admin, request};

const FIRST: &str = "/globalsecrets/user-token-signing-key-1";
const SECOND: &str = "/globalsecrets/user-token-signing-key-2";
const REVOKED: &str = "/globalsecrets/user-token-revocations";

fn secret(path: &str, data: &str) -> String {
    let name = path.rsplit('/').next().unwrap();
    let data = BASE64.encode(data);
    format!(r#"{{"type":"GlobalSecret","name":"{name}","data":"{data}"}}"#)
}

#[track_caller]
fn refused(answer: &Answer, word: &str) {
    assert_eq!(answer.status, 400, "{}", answer.text());
    assert!(answer.text().contains(word), "{}", answer.text());
}

#[tokio::test]
async fn a_key_is_rotated_by_adding_using_and_then_deleting_in_no_other_order() {
    let rig = Rig::global().await;
    let before = rig.revision();
    let key = SigningKey::generate().unwrap();
    let pem = key.to_pem().unwrap();
    refused(&rig.delete(FIRST).await, "no key would be left");
    refused(
        &rig.put(FIRST, &secret(FIRST, "x")).await,
        "would not be a key",
    );
    // The export of another control plane, imported with one document that is fine.
    let import = format!("type: Mesh\nname: fine\n---\n{}", secret(FIRST, &pem));
    refused(
        &rig.put("/torii/resources", &import).await,
        "leave this document out",
    );
    assert_eq!(rig.revision(), before);

    assert_eq!(rig.put(SECOND, &secret(SECOND, &pem)).await.status, 201);
    refused(&rig.delete(FIRST).await, "torii generate user-token");
    let hour = Duration::from_secs(3600);
    let token = issue(&UserClaims::admin(), &key, 2, Timestamp::now(), hour).unwrap();
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let deleted = rig.send(request("DELETE", FIRST, None, &headers)).await;
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    assert_eq!(rig.get("/").await.status, 401);
}

#[tokio::test]
async fn a_token_is_revoked_by_others_only() {
    let rig = Rig::global().await;
    let (mine, other) = (admin(), admin());
    let list = |token: &str| secret(REVOKED, &format!("a,{}", id(token).unwrap()));
    let as_me = |body: &str| {
        let bearer = format!("Bearer {mine}");
        request("PUT", REVOKED, Some(body), &[("authorization", &bearer)])
    };
    refused(&rig.send(as_me(&list(&mine))).await, "your own token");
    assert_eq!(rig.send(as_me(&list(&other))).await.status, 201);
    let bearer = format!("Bearer {other}");
    let again = request("GET", "/", None, &[("authorization", &bearer)]);
    assert_eq!(rig.send(again).await.status, 401);
}
