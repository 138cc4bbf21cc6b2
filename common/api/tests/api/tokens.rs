//! Token issuance, listing, revocation and key rotation.

use std::time::Duration;

use jiff::Timestamp;
use torii_auth::token::{id, issue, verify_dataplane, verify_user, verify_zone};
use torii_auth::{DataplaneClaims, NodeClaims, SigningKey, TokenFamily, UserClaims};
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::Resource;
use torii_resource::kinds::{GlobalSecret, Secret};

use crate::fixture::{Fixture, expired_token, request};

#[tokio::test]
async fn issued_tokens_verify() {
    let fixture = Fixture::global().await;
    let now = Timestamp::now;
    let keys = fixture.api.keys.load();

    let body =
        r#"{"name":"","mesh":"default","tags":{},"type":"","workload":"","validFor":"24h0m0s"}"#;
    let response = fixture.call("POST", "/tokens/dataplane", Some(body)).await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(response.header("content-type"), Some("text/plain"));
    let claims = verify_dataplane(response.text(), "default", &keys, now()).unwrap();
    assert_eq!(claims.mesh, "default");

    let body = r#"{"zone":"east","scope":["cp"],"validFor":"1h"}"#;
    let response = fixture.call("POST", "/tokens/zone", Some(body)).await;
    assert_eq!(
        verify_zone(response.text(), &keys, now()).unwrap().zone,
        "east"
    );

    let body = r#"{"name":"jo","groups":null,"validFor":"1h"}"#;
    let response = fixture.call("POST", "/tokens/user", Some(body)).await;
    assert_eq!(
        verify_user(response.text(), &keys, now()).unwrap().name,
        "jo"
    );
}

#[tokio::test]
async fn invalid_request_error_names_field() {
    let fixture = Fixture::global().await;
    for (path, body, field) in [
        ("/tokens/dataplane", r#"{"validFor":"1h"}"#, "mesh"),
        (
            "/tokens/dataplane",
            r#"{"mesh":"default","type":"x"}"#,
            "type",
        ),
        (
            "/tokens/zone",
            r#"{"zone":"east","validFor":"1h"}"#,
            "scope",
        ),
        ("/tokens/zone", r#"{"scope":["cp"]}"#, "zone"),
        ("/tokens/user", r#"{"name":"jo"}"#, "validFor"),
        (
            "/tokens/user",
            r#"{"name":"jo","validFor":"0"}"#,
            "validFor",
        ),
        (
            "/tokens/user",
            r#"{"name":"jo","validFor":"7d"}"#,
            "validFor",
        ),
        ("/tokens/user", r#"{"validFor":"1h"}"#, "name"),
    ] {
        let response = fixture.call("POST", path, Some(body)).await;
        assert_eq!(response.status, 400, "{path} {body}");
        assert_eq!(response.fields(), [field], "{path} {body}");
        assert_eq!(response.json()["title"], "Invalid request");
    }
}

#[tokio::test]
async fn missing_signing_key_error_names_secret() {
    let fixture = Fixture::global().await;
    let body = r#"{"mesh":"nomesh","validFor":"1h"}"#;
    let response = fixture.call("POST", "/tokens/dataplane", Some(body)).await;
    assert_eq!(response.status, 404);
    assert_eq!(response.json()["title"], "Signing Key not found");
    assert_eq!(
        response.json()["detail"],
        "there is no signing key with KID 1. Secret of name \"dataplane-token-signing-key-nomesh-1\" in mesh \
         \"nomesh\" is not found. If signing key was rotated, regenerate the token"
    );
}

#[tokio::test]
async fn expired_token_error_names_command_to_reissue_it() {
    let fixture = Fixture::global().await;
    let node = NodeClaims {
        node: "b".into(),
        address: [10, 0, 0, 2].into(),
        ca: String::new(),
    };
    for (token, command) in [
        (expired_token(&node), "torii global members add"),
        (
            expired_token(&UserClaims::admin()),
            "torii generate user-token",
        ),
    ] {
        let bearer = format!("Bearer {token}");
        let call = request("GET", "/meshes", None, &[("authorization", &bearer)]);
        let response = fixture.send(call).await;
        assert_eq!(response.status, 401);
        assert!(response.text().contains(command), "{response:?}");
    }
}

#[tokio::test]
async fn non_json_body_returns_empty_400() {
    let fixture = Fixture::global().await;
    let response = fixture.call("POST", "/tokens/user", Some("{")).await;
    assert_eq!((response.status.as_u16(), response.text()), (400, ""));
}

#[tokio::test]
async fn key_changes_take_effect_immediately() {
    let fixture = Fixture::global().await;
    let key = SigningKey::generate().unwrap();
    let spec = proto::Secret {
        data: Some(key.to_pem().unwrap().into_bytes()),
    };
    let hour = Duration::from_secs(3600);
    for serial in 2..6 {
        let name = TokenFamily::User.signing_key(serial).name;
        let token = issue(&UserClaims::admin(), &key, serial, Timestamp::now(), hour).unwrap();
        let bearer = format!("Bearer {token}");
        let call = || request("GET", "/meshes", None, &[("authorization", &bearer)]);

        fixture
            .store(Resource::new::<GlobalSecret>("", &name, &spec), &[])
            .await;
        assert_eq!(fixture.send(call()).await.status, 200);
        let response = fixture.delete(&format!("/global-secrets/{name}")).await;
        assert_eq!(response.status, 200, "{}", response.text());
        assert_eq!(fixture.send(call()).await.status, 401);
    }
}

#[tokio::test]
async fn token_is_audited_listed_and_rejected_once_revoked() {
    let fixture = Fixture::global().await;
    let body = r#"{"name":"jo","groups":["mesh-system:admin"],"validFor":"1h"}"#;
    let response = fixture.call("POST", "/tokens/user", Some(body)).await;
    let token = response.text().to_owned();
    let id = id(&token).unwrap();

    let audit = fixture.get("/torii/audit").await.json();
    let newest = audit["records"].as_array().unwrap().last().unwrap();
    assert_eq!(newest["by"], "user mesh-system:admin");
    let record_name = newest["changes"][0]["key"]["name"].as_str().unwrap();
    for expected in [&*id, "user jo", "mesh-system:admin", "until"] {
        assert!(record_name.contains(expected), "{record_name}");
    }
    let listed = fixture.get("/torii/tokens").await;
    assert!(!listed.text().contains(&token));
    let listed = listed.json();
    assert_eq!(listed["tokens"][0]["id"], *id);
    assert_eq!(listed["tokens"][0]["by"], "user mesh-system:admin");

    let bearer = format!("Bearer {token}");
    let call = || request("GET", "/meshes", None, &[("authorization", &bearer)]);
    assert_eq!(fixture.send(call()).await.status, 200);
    let body = format!(r#"{{"ids":["{id}"]}}"#);
    let self_revoke = request(
        "POST",
        "/torii/tokens/revoke",
        Some(&body),
        &[("authorization", &bearer)],
    );
    assert_eq!(
        fixture.send(self_revoke).await.status,
        400,
        "callers cannot revoke their own token"
    );
    let revoked = fixture
        .call("POST", "/torii/tokens/revoke", Some(&body))
        .await;
    assert_eq!(revoked.status, 200, "{}", revoked.text());
    assert_eq!(fixture.send(call()).await.status, 401);
    assert_eq!(
        fixture.get("/torii/tokens").await.json()["tokens"][0]["revoked"],
        true
    );
}

#[tokio::test]
async fn zone_and_dataplane_tokens_are_revoked_by_name_or_kind() {
    let fixture = Fixture::global().await;
    let issue_token = async |path: &str, body: &str| {
        let response = fixture.call("POST", path, Some(body)).await;
        assert_eq!(response.status, 200, "{}", response.text());
        id(response.text()).unwrap()
    };
    let zone = issue_token("/tokens/zone", r#"{"zone":"east","scope":["cp"]}"#).await;
    let dataplane = issue_token("/tokens/dataplane", r#"{"name":"gw","mesh":"default"}"#).await;
    let revoke = async |body: &str| {
        fixture
            .call("POST", "/torii/tokens/revoke", Some(body))
            .await
    };
    for (body, status) in [
        (r#"{"name":"east"}"#, 200),
        (r#"{"name":"gw"}"#, 200),
        (r#"{"name":"unknown"}"#, 400),
        (r#"{"ids":["made-elsewhere"]}"#, 400),
        (r#"{"ids":["made-elsewhere"],"kind":"dataplane"}"#, 400),
        (
            r#"{"ids":["made-elsewhere"],"kind":"dataplane","mesh":"default"}"#,
            200,
        ),
        (r#"{"ids":["a,b"],"kind":"zone"}"#, 400),
        ("{}", 400),
    ] {
        let response = revoke(body).await;
        assert_eq!(response.status, status, "{body}: {}", response.text());
    }
    let keys = fixture.api.keys.load();
    let mesh = TokenFamily::Dataplane {
        mesh: "default".into(),
    };
    assert!(keys.is_revoked(&TokenFamily::Zone, &zone));
    assert!(keys.is_revoked(&mesh, &dataplane));
    assert!(keys.is_revoked(&mesh, "made-elsewhere"));
}

#[tokio::test]
async fn rotated_key_signs_immediately_and_old_key_still_verifies() {
    let fixture = Fixture::global().await;
    let response = fixture
        .call("POST", "/torii/tokens/keys", Some(r#"{"kind":"user"}"#))
        .await;
    assert_eq!(
        response.json()["key"],
        "GlobalSecret user-token-signing-key-2"
    );
    assert_eq!(
        response.json()["older"][0],
        "GlobalSecret user-token-signing-key-1"
    );
    assert_eq!(fixture.get("/").await.status, 200);
    let keys = fixture.api.keys.load();
    assert_eq!(keys.signing_key(&TokenFamily::User).unwrap().0, 2);

    // The mesh is ignored for user tokens.
    let body = r#"{"kind":"user","mesh":"default"}"#;
    let response = fixture.call("POST", "/torii/tokens/keys", Some(body)).await;
    let next = "GlobalSecret user-token-signing-key-3";
    assert_eq!(response.json()["key"], next, "{}", response.text());
}

#[tokio::test]
async fn zone_with_only_public_keys_generates_own_signing_key() {
    let fixture = Fixture::zone().await;
    let family = TokenFamily::Dataplane {
        mesh: "default".into(),
    };
    // The global control plane syncs the public key instead of the private key.
    let key = SigningKey::generate().unwrap();
    let public = proto::Secret {
        data: Some(key.public_pem().unwrap().into_bytes()),
    };
    let name = family.public_key(3).unwrap().name;
    fixture
        .store(
            Resource::new::<Secret>("default", &name, &public),
            &[("kuma.io/origin", "global")],
        )
        .await;
    fixture.remove(&family.signing_key(1)).await;
    let claims = DataplaneClaims {
        mesh: "default".into(),
        ..DataplaneClaims::default()
    };
    let hour = Duration::from_secs(3600);
    let from_global = issue(&claims, &key, 3, Timestamp::now(), hour).unwrap();
    let body = r#"{"mesh":"default","name":"gw"}"#;
    let from_zone = fixture.call("POST", "/tokens/dataplane", Some(body)).await;
    assert_eq!(from_zone.status, 200, "{}", from_zone.text());
    for token in [&*from_global, from_zone.text()] {
        // Read the clock after both tokens were issued, so that a slow host cannot fail the test.
        let now = Timestamp::now();
        verify_dataplane(token, "default", &fixture.api.keys.load(), now).unwrap();
    }
    let unknown = r#"{"mesh":"nomesh","name":"gw"}"#;
    assert_eq!(
        fixture
            .call("POST", "/tokens/dataplane", Some(unknown))
            .await
            .status,
        404
    );
}

#[tokio::test]
async fn control_characters_and_excessive_lifetimes_are_rejected() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    for (path, body, field) in [
        (
            "/tokens/user",
            r#"{"name":"jo\u001b[2K","validFor":"1h"}"#,
            "name",
        ),
        (
            "/tokens/user",
            r#"{"name":"jo","groups":["a\nb"],"validFor":"1h"}"#,
            "groups",
        ),
        (
            "/tokens/zone",
            r#"{"zone":"e\u202east","scope":["cp"]}"#,
            "zone",
        ),
        (
            "/tokens/dataplane",
            r#"{"mesh":"default","name":"\u0007"}"#,
            "name",
        ),
        (
            "/tokens/user",
            r#"{"name":"jo","validFor":"2500000h"}"#,
            "validFor",
        ),
    ] {
        let response = fixture.call("POST", path, Some(body)).await;
        assert_eq!(
            (response.status.as_u16(), response.fields()),
            (400, vec![field.to_owned()]),
            "{body}"
        );
    }
    assert_eq!(fixture.revision(), before);
}

/// Regression test: a zone's own revocation list had the same name as the global one and blocked
/// its sync, so globally revoked tokens stayed valid in the zone.
#[tokio::test]
async fn zone_revocations_do_not_block_global_revocations() {
    let fixture = Fixture::zone().await;
    let mesh = TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    let revoke = r#"{"ids": ["here"], "kind": "dataplane", "mesh": "default"}"#;
    let response = fixture
        .call("POST", "/torii/tokens/revoke", Some(revoke))
        .await;
    assert_eq!(response.status, 200, "{}", response.text());
    let list = mesh.revocations();
    assert!(fixture.stored("Secret", "default", &list.name).is_none());
    let path = format!("/meshes/default/secrets/{}", list.name);
    let from_zone = format!(
        r#"{{"type":"Secret","mesh":"default","name":"{}","data":"YQ=="}}"#,
        list.name
    );
    assert_eq!(fixture.put(&path, &from_zone).await.status, 405);

    let spec = proto::Secret {
        data: Some(b"there".to_vec()),
    };
    let from_global = Resource::new::<Secret>("default", &list.name, &spec);
    fixture
        .store(from_global, &[("kuma.io/origin", "global")])
        .await;
    let keys = fixture.api.keys.load();
    assert!(
        ["here", "there"]
            .iter()
            .all(|id| keys.is_revoked(&mesh, id))
    );
}
