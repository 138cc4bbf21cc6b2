//! `GET /torii/watch`: streaming of committed changes.

use axum::body::Body;
use http_body_util::BodyExt as _;
use serde_json::Value;
use tokio::sync::oneshot;
use torii_resource::Resource;
use torii_resource::kinds::GlobalSecret;

use crate::crud::{GATEWAY, PATH};
use crate::fixture::{Fixture, admin_token, reader_token, request};

pub(crate) async fn next_event(body: &mut Body) -> Value {
    let next = tokio::time::timeout(std::time::Duration::from_secs(20), body.frame());
    let frame = next
        .await
        .expect("timed out waiting for a watch event")
        .unwrap()
        .unwrap();
    serde_json::from_slice(&frame.into_data().unwrap()).unwrap()
}

#[tokio::test]
async fn changes_after_revision_arrive_in_order() {
    let fixture = Fixture::global().await;
    let start = fixture.revision();
    fixture.put(PATH, GATEWAY).await;
    fixture
        .put(
            "/globalsecrets/s",
            r#"{"type":"GlobalSecret","name":"s","data":"YQ=="}"#,
        )
        .await;
    let mut body = fixture
        .open(&format!("/torii/watch?after={start}&kind=MeshGateway"))
        .await;
    let first = next_event(&mut body).await;
    assert_eq!(first["revision"], start + 1);
    assert_eq!(first["changes"][0]["type"], "MeshGateway");
    assert_eq!(
        first["changes"][0]["resource"]["conf"]["listeners"][0]["port"],
        8080
    );
    fixture.delete(PATH).await;
    let second = next_event(&mut body).await;
    assert_eq!(
        second["revision"],
        start + 3,
        "the secret is filtered out by kind"
    );
    assert_eq!(second["changes"][0]["resource"], Value::Null);
}

#[tokio::test]
async fn reader_does_not_receive_secrets() {
    let fixture = Fixture::global().await;
    let start = fixture.revision();
    fixture
        .put(
            "/globalsecrets/s",
            r#"{"type":"GlobalSecret","name":"s","data":"YQ=="}"#,
        )
        .await;
    fixture.put(PATH, GATEWAY).await;
    let bearer = format!("Bearer {}", reader_token());
    let path = format!("/torii/watch?after={start}");
    let sent = request("GET", &path, None, &[("authorization", &bearer)]);
    let mut body = fixture.stream(sent).await;
    assert_eq!(
        next_event(&mut body).await["changes"][0]["type"],
        "MeshGateway"
    );
}

#[tokio::test]
async fn invalid_revision_or_kind_returns_400() {
    let fixture = Fixture::global().await;
    for (query, field) in [
        ("after=x", "after"),
        ("kind=Nope", "kind"),
        ("kind=Config", "kind"),
    ] {
        let response = fixture.get(&format!("/torii/watch?{query}")).await;
        assert_eq!(response.status, 400);
        assert_eq!(response.fields(), [field]);
    }
}

#[tokio::test]
async fn stream_ends_on_shutdown() {
    let fixture = Fixture::global().await;
    let mut body = fixture.open("/torii/watch").await;
    fixture.api.stop.cancel();
    let end = tokio::time::timeout(std::time::Duration::from_secs(20), body.frame());
    assert!(
        end.await
            .expect("timed out waiting for the stream to end")
            .is_none()
    );
}

#[tokio::test]
async fn filtered_changes_produce_progress_event() {
    let fixture = Fixture::global().await;
    let start = fixture.revision();
    let mut body = fixture.open("/torii/watch?kind=GlobalSecret").await;
    fixture.put(PATH, GATEWAY).await;
    let progress = next_event(&mut body).await;
    assert_eq!(progress["revision"], start + 1);
    assert_eq!(progress["changes"].as_array().unwrap().len(), 0);
    let mut again = fixture.open(&format!("/torii/watch?after={start}")).await;
    let mut other = fixture.open(&format!("/torii/watch?after={start}")).await;
    assert_eq!(next_event(&mut again).await, next_event(&mut other).await);
}

/// A store that lost its data restarts at low revisions.
#[tokio::test]
async fn revision_ahead_of_store_triggers_resync() {
    let fixture = Fixture::global().await;
    let ahead = fixture.revision() + 1000;
    let mut body = fixture.open(&format!("/torii/watch?after={ahead}")).await;
    let event = next_event(&mut body).await;
    assert_eq!(event["resync"], true, "{event}");
    assert_eq!(event["revision"], fixture.revision());
    assert!(body.frame().await.is_none(), "resync is the last event");
}

/// Opens a watch and returns a future that completes when the stream ends.
async fn open_watch(fixture: &Fixture, token: &str) -> impl Future<Output = ()> + use<> {
    let bearer = format!("Bearer {token}");
    let sent = request("GET", "/torii/watch", None, &[("authorization", &bearer)]);
    let mut body = fixture.stream(sent).await;
    async move {
        let end = tokio::time::timeout(std::time::Duration::from_secs(20), async {
            while let Some(frame) = body.frame().await {
                frame.unwrap();
            }
        });
        end.await.expect("timed out waiting for the stream to end");
    }
}

fn secret(name: &str, data: String) -> Resource {
    let spec = torii_proto::kuma::system::v1alpha1::Secret {
        data: Some(data.into_bytes()),
    };
    Resource::new::<GlobalSecret>("", name, &spec)
}

#[tokio::test]
async fn stream_ends_on_token_revocation_expiry_or_key_deletion() {
    let fixture = Fixture::global().await;
    let mut unaffected = fixture.open("/torii/watch?kind=MeshGateway").await;

    let revoked = reader_token();
    let closed = open_watch(&fixture, &revoked).await;
    let id = torii_auth::token::id(&revoked).unwrap();
    let list = torii_auth::TokenFamily::User.revocations().name;
    fixture.store(secret(&list, id), &[]).await;
    closed.await;

    let key = torii_auth::SigningKey::generate().unwrap();
    let name = torii_auth::TokenFamily::User.signing_key(7).name;
    fixture
        .store(secret(&name, key.to_pem().unwrap()), &[])
        .await;
    let issue = |seconds| {
        let claims = torii_auth::UserClaims::admin();
        let lifetime = std::time::Duration::from_secs(seconds);
        torii_auth::token::issue(&claims, &key, 7, jiff::Timestamp::now(), lifetime).unwrap()
    };
    open_watch(&fixture, &issue(2)).await.await;

    let closed = open_watch(&fixture, &issue(3600)).await;
    fixture
        .remove(&torii_auth::TokenFamily::User.signing_key(7))
        .await;
    closed.await;

    fixture.put(PATH, GATEWAY).await;
    // Skip any progress events caused by the filtered changes above.
    loop {
        let event = next_event(&mut unaffected).await;
        if let Some(change) = event["changes"].get(0) {
            assert_eq!(change["type"], "MeshGateway");
            break;
        }
    }
}

/// A client that expects to be revoked could start a token request beforehand and finish it
/// afterwards.
#[tokio::test]
async fn request_is_rejected_if_token_is_revoked_while_body_is_read() {
    let fixture = Fixture::global().await;
    let token = admin_token();
    let (started, has_started) = oneshot::channel();
    let (resume, resumed) = oneshot::channel::<()>();
    let body = futures::stream::once(async move {
        started.send(()).unwrap();
        resumed.await.unwrap();
        Ok::<_, std::io::Error>(
            r#"{"name": "ghost", "groups": ["mesh-system:admin"], "validFor": "1h"}"#,
        )
    });
    let authorization = [("authorization", &*format!("Bearer {token}"))];
    let mut request = request("POST", "/tokens/user", Some(""), &authorization);
    *request.body_mut() = Body::from_stream(body);
    let revoked = async {
        has_started.await.unwrap();
        let list = torii_auth::TokenFamily::User.revocations().name;
        let id = torii_auth::token::id(&token).unwrap();
        fixture.store(secret(&list, id), &[]).await;
        resume.send(()).unwrap();
    };
    let (response, ()) = tokio::join!(fixture.send(request), revoked);
    assert_eq!(response.status, 401, "{}", response.text());
    assert!(response.text().contains("revoked"), "{}", response.text());
}
