//! `GET /torii/watch`: committed changes as lines.

use axum::body::Body;
use http_body_util::BodyExt as _;
use serde_json::Value;
use tokio::sync::oneshot;
use torii_resource::Resource;
use torii_resource::kinds::GlobalSecret;

use crate::crud::{GATEWAY, PATH};
use crate::rig::{Rig, admin, reader, request};

async fn line(body: &mut Body) -> Value {
    let next = tokio::time::timeout(std::time::Duration::from_secs(20), body.frame());
    let frame = next.await.expect("no line came").unwrap().unwrap();
    serde_json::from_slice(&frame.into_data().unwrap()).unwrap()
}

#[tokio::test]
async fn changes_after_a_revision_come_in_order() {
    let rig = Rig::global().await;
    let start = rig.revision();
    rig.put(PATH, GATEWAY).await;
    rig.put(
        "/globalsecrets/s",
        r#"{"type":"GlobalSecret","name":"s","data":"YQ=="}"#,
    )
    .await;
    let mut body = rig
        .open(&format!("/torii/watch?after={start}&kind=MeshGateway"))
        .await;
    let first = line(&mut body).await;
    assert_eq!(first["revision"], start + 1);
    assert_eq!(first["changes"][0]["type"], "MeshGateway");
    assert_eq!(
        first["changes"][0]["resource"]["conf"]["listeners"][0]["port"],
        8080
    );
    rig.delete(PATH).await;
    let second = line(&mut body).await;
    assert_eq!(
        second["revision"],
        start + 3,
        "the secret is not of the kind asked for"
    );
    assert_eq!(second["changes"][0]["resource"], Value::Null);
}

#[tokio::test]
async fn a_reader_sees_no_secrets() {
    let rig = Rig::global().await;
    let start = rig.revision();
    rig.put(
        "/globalsecrets/s",
        r#"{"type":"GlobalSecret","name":"s","data":"YQ=="}"#,
    )
    .await;
    rig.put(PATH, GATEWAY).await;
    let bearer = format!("Bearer {}", reader());
    let path = format!("/torii/watch?after={start}");
    let sent = request("GET", &path, None, &[("authorization", &bearer)]);
    let mut body = rig.respond(sent).await;
    assert_eq!(line(&mut body).await["changes"][0]["type"], "MeshGateway");
}

#[tokio::test]
async fn a_wrong_revision_or_kind_is_400() {
    let rig = Rig::global().await;
    for (query, field) in [
        ("after=x", "after"),
        ("kind=Nope", "kind"),
        ("kind=Config", "kind"),
    ] {
        let answer = rig.get(&format!("/torii/watch?{query}")).await;
        assert_eq!(answer.status, 400);
        assert_eq!(answer.fields(), [field]);
    }
}

#[tokio::test]
async fn the_feed_ends_when_the_process_is_asked_to_stop() {
    let rig = Rig::global().await;
    let mut body = rig.open("/torii/watch").await;
    rig.api.stop.cancel();
    let end = tokio::time::timeout(std::time::Duration::from_secs(20), body.frame());
    assert!(end.await.expect("it does not end").is_none());
}

#[tokio::test]
async fn a_caller_whom_nothing_concerns_is_told_how_far_the_feed_is() {
    let rig = Rig::global().await;
    let start = rig.revision();
    let mut body = rig.open("/torii/watch?kind=GlobalSecret").await;
    rig.put(PATH, GATEWAY).await;
    let mark = line(&mut body).await;
    assert_eq!(mark["revision"], start + 1);
    assert_eq!(mark["changes"].as_array().unwrap().len(), 0);
    let mut again = rig.open(&format!("/torii/watch?after={start}")).await;
    let mut other = rig.open(&format!("/torii/watch?after={start}")).await;
    assert_eq!(line(&mut again).await, line(&mut other).await);
}

/// A store that has lost its data begins again with small numbers.
#[tokio::test]
async fn a_caller_who_knows_more_than_there_is_has_to_read_everything_again() {
    let rig = Rig::global().await;
    let ahead = rig.revision() + 1000;
    let mut body = rig.open(&format!("/torii/watch?after={ahead}")).await;
    let told = line(&mut body).await;
    assert_eq!(told["resync"], true, "{told}");
    assert_eq!(told["revision"], rig.revision());
    assert!(body.frame().await.is_none(), "it is the last line");
}

/// Opens a feed, and waits until it ends.
async fn feed(rig: &Rig, token: &str) -> impl Future<Output = ()> + use<> {
    let bearer = format!("Bearer {token}");
    let sent = request("GET", "/torii/watch", None, &[("authorization", &bearer)]);
    let mut body = rig.respond(sent).await;
    async move {
        let end = tokio::time::timeout(std::time::Duration::from_secs(20), async {
            while let Some(frame) = body.frame().await {
                frame.unwrap();
            }
        });
        end.await.expect("it ends");
    }
}

fn secret(name: &str, data: String) -> Resource {
    let spec = torii_proto::kuma::system::v1alpha1::Secret {
        data: Some(data.into_bytes()),
    };
    Resource::new::<GlobalSecret>("", name, &spec)
}

#[tokio::test]
async fn a_feed_ends_when_its_token_is_revoked_or_ends_or_its_key_is_gone() {
    let rig = Rig::global().await;
    let mut others = rig.open("/torii/watch?kind=MeshGateway").await;

    let revoked = reader();
    let ends = feed(&rig, &revoked).await;
    let id = torii_auth::token::id(&revoked).unwrap();
    let list = torii_auth::TokenFamily::User.revocations().name;
    rig.store(secret(&list, id), &[]).await;
    ends.await;

    let key = torii_auth::SigningKey::generate().unwrap();
    let name = torii_auth::TokenFamily::User.signing_key(7).name;
    rig.store(secret(&name, key.to_pem().unwrap()), &[]).await;
    let issue = |seconds| {
        let claims = torii_auth::UserClaims::admin();
        let valid = std::time::Duration::from_secs(seconds);
        torii_auth::token::issue(&claims, &key, 7, jiff::Timestamp::now(), valid).unwrap()
    };
    feed(&rig, &issue(2)).await.await;

    let ends = feed(&rig, &issue(3600)).await;
    rig.remove(&torii_auth::TokenFamily::User.signing_key(7))
        .await;
    ends.await;

    rig.put(PATH, GATEWAY).await;
    // What did not concern it has gone by meanwhile, and it may have been told so.
    loop {
        let line = line(&mut others).await;
        if let Some(change) = line["changes"].get(0) {
            assert_eq!(change["type"], "MeshGateway");
            break;
        }
    }
}

/// Way around a revocation: whoever expects it could have begun to make himself another token before.
#[tokio::test]
async fn a_request_is_not_done_whose_token_is_revoked_before_all_of_it_is_there() {
    let rig = Rig::global().await;
    let token = admin();
    let (begun, has_begun) = oneshot::channel();
    let (go_on, rest) = oneshot::channel::<()>();
    let body = futures::stream::once(async move {
        begun.send(()).unwrap();
        rest.await.unwrap();
        Ok::<_, std::io::Error>(
            r#"{"name": "ghost", "groups": ["mesh-system:admin"], "validFor": "1h"}"#,
        )
    });
    let authorization = [("authorization", &*format!("Bearer {token}"))];
    let mut request = request("POST", "/tokens/user", Some(""), &authorization);
    *request.body_mut() = Body::from_stream(body);
    let revoked = async {
        has_begun.await.unwrap();
        let list = torii_auth::TokenFamily::User.revocations().name;
        let id = torii_auth::token::id(&token).unwrap();
        rig.store(secret(&list, id), &[]).await;
        go_on.send(()).unwrap();
    };
    let (answer, ()) = tokio::join!(rig.send(request), revoked);
    assert_eq!(answer.status, 401, "{}", answer.text());
    assert!(answer.text().contains("revoked"), "{}", answer.text());
}
