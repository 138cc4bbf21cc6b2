//! `POST /tokens/…`.

use std::time::Duration;

use jiff::Timestamp;
use torii_auth::token::{id, issue, verify_dataplane, verify_user, verify_zone};
use torii_auth::{DataplaneClaims, NodeClaims, SigningKey, TokenFamily, UserClaims};
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_resource::Resource;
use torii_resource::kinds::{GlobalSecret, Secret};

use crate::rig::{Rig, expired, request};

#[tokio::test]
async fn tokens_are_issued_that_verify() {
    let rig = Rig::global().await;
    let now = Timestamp::now;
    let keys = rig.api.keys.load();

    let body =
        r#"{"name":"","mesh":"default","tags":{},"type":"","workload":"","validFor":"24h0m0s"}"#;
    let answer = rig.call("POST", "/tokens/dataplane", Some(body)).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    assert_eq!(answer.header("content-type"), Some("text/plain"));
    let claims = verify_dataplane(answer.text(), "default", &keys, now()).unwrap();
    assert_eq!(claims.mesh, "default");

    let body = r#"{"zone":"east","scope":["cp"],"validFor":"1h"}"#;
    let answer = rig.call("POST", "/tokens/zone", Some(body)).await;
    assert_eq!(
        verify_zone(answer.text(), &keys, now()).unwrap().zone,
        "east"
    );

    let body = r#"{"name":"jo","groups":null,"validFor":"1h"}"#;
    let answer = rig.call("POST", "/tokens/user", Some(body)).await;
    assert_eq!(verify_user(answer.text(), &keys, now()).unwrap().name, "jo");
}

#[tokio::test]
async fn a_wrong_request_names_the_field() {
    let rig = Rig::global().await;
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
        let answer = rig.call("POST", path, Some(body)).await;
        assert_eq!(answer.status, 400, "{path} {body}");
        assert_eq!(answer.fields(), [field], "{path} {body}");
        assert_eq!(answer.json()["title"], "Invalid request");
    }
}

#[tokio::test]
async fn without_a_signing_key_the_secret_that_is_missing_is_named() {
    let rig = Rig::global().await;
    let body = r#"{"mesh":"nomesh","validFor":"1h"}"#;
    let answer = rig.call("POST", "/tokens/dataplane", Some(body)).await;
    assert_eq!(answer.status, 404);
    assert_eq!(answer.json()["title"], "Signing Key not found");
    assert_eq!(
        answer.json()["detail"],
        "there is no signing key with KID 1. Secret of name \"dataplane-token-signing-key-nomesh-1\" in mesh \
         \"nomesh\" is not found. If signing key was rotated, regenerate the token"
    );
}

#[tokio::test]
async fn an_invitation_that_is_over_names_the_command_that_makes_another() {
    let rig = Rig::global().await;
    let node = NodeClaims {
        node: "b".into(),
        address: [10, 0, 0, 2].into(),
        ca: String::new(),
    };
    for (token, maker) in [
        (expired(&node), "torii global members add"),
        (expired(&UserClaims::admin()), "torii generate user-token"),
    ] {
        let bearer = format!("Bearer {token}");
        let call = request("GET", "/meshes", None, &[("authorization", &bearer)]);
        let answer = rig.send(call).await;
        assert_eq!(answer.status, 401);
        assert!(answer.text().contains(maker), "{answer:?}");
    }
}

#[tokio::test]
async fn a_body_that_is_no_json_is_400_without_a_body() {
    let rig = Rig::global().await;
    let answer = rig.call("POST", "/tokens/user", Some("{")).await;
    assert_eq!((answer.status.as_u16(), answer.text()), (400, ""));
}

#[tokio::test]
async fn a_key_is_in_force_and_out_of_it_as_soon_as_its_write_is_answered() {
    let rig = Rig::global().await;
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

        rig.store(Resource::new::<GlobalSecret>("", &name, &spec), &[])
            .await;
        assert_eq!(rig.send(call()).await.status, 200);
        let answer = rig.delete(&format!("/global-secrets/{name}")).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        assert_eq!(rig.send(call()).await.status, 401);
    }
}

#[tokio::test]
async fn a_token_is_in_the_audit_on_the_list_and_refused_as_soon_as_it_is_revoked() {
    let rig = Rig::global().await;
    let body = r#"{"name":"jo","groups":["mesh-system:admin"],"validFor":"1h"}"#;
    let answer = rig.call("POST", "/tokens/user", Some(body)).await;
    let token = answer.text().to_owned();
    let id = id(&token).unwrap();

    let audit = rig.get("/torii/audit").await.json();
    let newest = audit["records"].as_array().unwrap().last().unwrap();
    assert_eq!(newest["by"], "user mesh-system:admin");
    let noted = newest["changes"][0]["key"]["name"].as_str().unwrap();
    for word in [&*id, "user jo", "mesh-system:admin", "until"] {
        assert!(noted.contains(word), "{noted}");
    }
    let listed = rig.get("/torii/tokens").await;
    assert!(!listed.text().contains(&token));
    let listed = listed.json();
    assert_eq!(listed["tokens"][0]["id"], *id);
    assert_eq!(listed["tokens"][0]["by"], "user mesh-system:admin");

    let bearer = format!("Bearer {token}");
    let call = || request("GET", "/meshes", None, &[("authorization", &bearer)]);
    assert_eq!(rig.send(call()).await.status, 200);
    let body = format!(r#"{{"ids":["{id}"]}}"#);
    let own = request(
        "POST",
        "/torii/tokens/revoke",
        Some(&body),
        &[("authorization", &bearer)],
    );
    assert_eq!(rig.send(own).await.status, 400, "nobody revokes his own");
    let revoked = rig.call("POST", "/torii/tokens/revoke", Some(&body)).await;
    assert_eq!(revoked.status, 200, "{}", revoked.text());
    assert_eq!(rig.send(call()).await.status, 401);
    assert_eq!(
        rig.get("/torii/tokens").await.json()["tokens"][0]["revoked"],
        true
    );
}

#[tokio::test]
async fn tokens_of_zones_and_data_planes_are_revoked_by_name_or_by_kind() {
    let rig = Rig::global().await;
    let make = async |path: &str, body: &str| {
        let answer = rig.call("POST", path, Some(body)).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        id(answer.text()).unwrap()
    };
    let zone = make("/tokens/zone", r#"{"zone":"east","scope":["cp"]}"#).await;
    let dataplane = make("/tokens/dataplane", r#"{"name":"gw","mesh":"default"}"#).await;
    let revoke = async |body: &str| rig.call("POST", "/torii/tokens/revoke", Some(body)).await;
    for (body, status) in [
        (r#"{"name":"east"}"#, 200),
        (r#"{"name":"gw"}"#, 200),
        (r#"{"name":"nobody"}"#, 400),
        (r#"{"ids":["made-elsewhere"]}"#, 400),
        (r#"{"ids":["made-elsewhere"],"kind":"dataplane"}"#, 400),
        (
            r#"{"ids":["made-elsewhere"],"kind":"dataplane","mesh":"default"}"#,
            200,
        ),
        (r#"{"ids":["a,b"],"kind":"zone"}"#, 400),
        ("{}", 400),
    ] {
        let answer = revoke(body).await;
        assert_eq!(answer.status, status, "{body}: {}", answer.text());
    }
    let keys = rig.api.keys.load();
    let mesh = TokenFamily::Dataplane {
        mesh: "default".into(),
    };
    assert!(keys.is_revoked(&TokenFamily::Zone, &zone));
    assert!(keys.is_revoked(&mesh, &dataplane));
    assert!(keys.is_revoked(&mesh, "made-elsewhere"));
}

#[tokio::test]
async fn a_new_key_signs_at_once_and_the_old_one_still_verifies() {
    let rig = Rig::global().await;
    let answer = rig
        .call("POST", "/torii/tokens/keys", Some(r#"{"kind":"user"}"#))
        .await;
    assert_eq!(
        answer.json()["key"],
        "GlobalSecret user-token-signing-key-2"
    );
    assert_eq!(
        answer.json()["older"][0],
        "GlobalSecret user-token-signing-key-1"
    );
    assert_eq!(rig.get("/").await.status, 200);
    let keys = rig.api.keys.load();
    assert_eq!(keys.signing_key(&TokenFamily::User).unwrap().0, 2);

    // Users are of no mesh, whatever a program says.
    let body = r#"{"kind":"user","mesh":"default"}"#;
    let answer = rig.call("POST", "/torii/tokens/keys", Some(body)).await;
    let next = "GlobalSecret user-token-signing-key-3";
    assert_eq!(answer.json()["key"], next, "{}", answer.text());
}

#[tokio::test]
async fn a_zone_that_has_public_keys_only_signs_for_itself() {
    let rig = Rig::zone().await;
    let family = TokenFamily::Dataplane {
        mesh: "default".into(),
    };
    // What its global sends in the place of the private key.
    let key = SigningKey::generate().unwrap();
    let public = proto::Secret {
        data: Some(key.public_pem().unwrap().into_bytes()),
    };
    let name = family.public_key(3).unwrap().name;
    rig.store(
        Resource::new::<Secret>("default", &name, &public),
        &[("kuma.io/origin", "global")],
    )
    .await;
    rig.remove(&family.signing_key(1)).await;
    let claims = DataplaneClaims {
        mesh: "default".into(),
        ..DataplaneClaims::default()
    };
    let hour = Duration::from_secs(3600);
    let of_global = issue(&claims, &key, 3, Timestamp::now(), hour).unwrap();
    let body = r#"{"mesh":"default","name":"gw"}"#;
    let own = rig.call("POST", "/tokens/dataplane", Some(body)).await;
    assert_eq!(own.status, 200, "{}", own.text());
    for token in [&*of_global, own.text()] {
        // Later than either was issued, however slow the machine is.
        let now = Timestamp::now();
        verify_dataplane(token, "default", &rig.api.keys.load(), now).unwrap();
    }
    let unknown = r#"{"mesh":"nomesh","name":"gw"}"#;
    assert_eq!(
        rig.call("POST", "/tokens/dataplane", Some(unknown))
            .await
            .status,
        404
    );
}

#[tokio::test]
async fn names_that_a_terminal_would_obey_and_tokens_for_centuries_are_refused() {
    let rig = Rig::global().await;
    let before = rig.revision();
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
        let answer = rig.call("POST", path, Some(body)).await;
        assert_eq!(
            (answer.status.as_u16(), answer.fields()),
            (400, vec![field.to_owned()]),
            "{body}"
        );
    }
    assert_eq!(rig.revision(), before);
}

/// A zone's own list had the name of the global's and kept it out: whoever was revoked there stayed in here.
#[tokio::test]
async fn a_zone_that_revokes_a_token_itself_still_hears_of_those_that_the_global_revokes() {
    let rig = Rig::zone().await;
    let mesh = TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    let revoke = r#"{"ids": ["here"], "kind": "dataplane", "mesh": "default"}"#;
    let answer = rig.call("POST", "/torii/tokens/revoke", Some(revoke)).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    let list = mesh.revocations();
    assert!(rig.stored("Secret", "default", &list.name).is_none());
    let path = format!("/meshes/default/secrets/{}", list.name);
    let own = format!(
        r#"{{"type":"Secret","mesh":"default","name":"{}","data":"YQ=="}}"#,
        list.name
    );
    assert_eq!(rig.put(&path, &own).await.status, 405);

    let spec = proto::Secret {
        data: Some(b"there".to_vec()),
    };
    let of_global = Resource::new::<Secret>("default", &list.name, &spec);
    rig.store(of_global, &[("kuma.io/origin", "global")]).await;
    let keys = rig.api.keys.load();
    assert!(
        ["here", "there"]
            .iter()
            .all(|id| keys.is_revoked(&mesh, id))
    );
}
