//! The admin socket in the data directory.

use torii_api::resources::system_change::create_secret;
use torii_api::{TokenKeys, admin::admin_socket};
use torii_audit::AuditLog;
use torii_auth::TokenFamily;
use torii_auth::keys::SigningKey;
use torii_store::{Proposal, Store, StoreConfig};
use torii_testing::eventually;

use crate::fixture::{Fixture, request};

fn endpoint(dir: &std::path::Path) -> admin_socket::RestEndpoint {
    admin_socket::RestEndpoint {
        address: ([127, 0, 0, 1], 5682).into(),
        ca_file: dir.join("ca.crt"),
    }
}

#[tokio::test]
async fn socket_issues_admin_token_even_without_signing_keys() {
    let fixture = Fixture::global().await;
    let dir = tempfile::tempdir().unwrap();
    // Exceeds the maximum socket path length.
    let data = dir.path().join("d".repeat(120));
    std::fs::create_dir(&data).unwrap();
    assert!(
        admin_socket::request_token(&data, "1h").await.is_err(),
        "no server is running yet"
    );
    let store = fixture.api.store.clone();
    let keys = fixture.api.keys.clone();
    let server = admin_socket::serve(
        data.clone(),
        "node a".to_owned(),
        endpoint(&data),
        store,
        keys,
        AuditLog::default(),
    );
    let server = tokio::spawn(server);
    let request_token = async || {
        let request = async || admin_socket::request_token(&data, "1h").await;
        eventually("the admin socket responds", request).await
    };
    let status_with = async |token: &str| {
        let bearer = format!("Bearer {token}");
        let call = request("GET", "/globalsecrets", None, &[("authorization", &bearer)]);
        fixture.send(call).await.status.as_u16()
    };
    assert_eq!(status_with(&request_token().await.token).await, 200);

    fixture.remove(&TokenFamily::User.signing_key(1)).await;
    assert_eq!(fixture.get("/").await.status, 503, "no signing key exists");
    let response = request_token().await;
    assert_eq!((&*response.error, &*response.warning), ("", ""));
    assert_eq!(status_with(&response.token).await, 200);
    let audit = fixture.api.store.view().audit().clone();
    let newest = audit.records().next_back().unwrap();
    assert!(
        newest.by.ends_with("on the host of node a"),
        "{}",
        newest.by
    );
    assert!(
        admin_socket::request_token(&data, "1000000h")
            .await
            .unwrap()
            .error
            .contains("at most 10 years")
    );
    server.abort();
}

#[tokio::test]
async fn request_before_bootstrap_does_not_create_key() {
    let dir = tempfile::tempdir().unwrap();
    let config = StoreConfig::single("test", dir.path().join("store"));
    let store = Store::open(config, None).await.unwrap();
    let data = dir.path().to_owned();
    let keys = TokenKeys::new(&store);
    let server = admin_socket::serve(
        data.clone(),
        "node a".to_owned(),
        endpoint(&data),
        store.clone(),
        keys.clone(),
        AuditLog::default(),
    );
    let server = tokio::spawn(server);
    let requester = eventually("the admin socket responds", async || {
        admin_socket::request_token(&data, "1h").await
    });
    let bootstrap = async {
        let key = SigningKey::generate().unwrap();
        let first = create_secret(TokenFamily::User.signing_key(1), &key.to_pem().unwrap());
        let proposal = Proposal {
            changes: vec![first],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
    };
    let (response, ()) = tokio::join!(requester, bootstrap);
    assert_eq!(&*response.error, "");
    let ring = keys.load();
    assert_eq!(ring.signing_key(&TokenFamily::User).unwrap().0, 1);
    server.abort();
}
