//! The way in for whoever owns the machine.

use std::time::Duration;

use torii_api::resources::system_change::create_secret;
use torii_api::{TokenKeys, admin::admin_socket};
use torii_auth::TokenFamily;
use torii_auth::keys::SigningKey;
use torii_store::{Proposal, Store, StoreConfig};

use crate::rig::{Rig, request};

#[tokio::test]
async fn whoever_owns_the_machine_gets_in_also_when_every_key_is_gone() {
    let rig = Rig::global().await;
    let folder = tempfile::tempdir().unwrap();
    // Longer than the path of a socket may be.
    let data = folder.path().join("d".repeat(120));
    std::fs::create_dir(&data).unwrap();
    assert!(
        admin_socket::ask(&data, "1h").await.is_err(),
        "nothing runs"
    );
    let (store, keys) = (rig.api.store.clone(), rig.api.keys.clone());
    let server = admin_socket::serve(data.clone(), "node a".to_owned(), store, keys);
    let server = tokio::spawn(server);
    let ask = async || {
        for _ in 0..600 {
            if let Ok(answer) = admin_socket::ask(&data, "1h").await {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("the socket does not answer");
    };
    let gets_in = async |token: &str| {
        let bearer = format!("Bearer {token}");
        let call = request("GET", "/globalsecrets", None, &[("authorization", &bearer)]);
        rig.send(call).await.status.as_u16()
    };
    assert_eq!(gets_in(&ask().await.token).await, 200);

    rig.remove(&TokenFamily::User.signing_key(1)).await;
    assert_eq!(rig.get("/").await.status, 503, "nobody can be let in");
    let answer = ask().await;
    assert_eq!((&*answer.error, &*answer.warning), ("", ""));
    assert_eq!(gets_in(&answer.token).await, 200);
    let audit = rig.api.store.view().audit().clone();
    let newest = audit.records().next_back().unwrap();
    assert!(
        newest.by.ends_with("on the machine of node a"),
        "{}",
        newest.by
    );
    assert!(
        admin_socket::ask(&data, "1000000h")
            .await
            .unwrap()
            .error
            .contains("ten years")
    );
    server.abort();
}

#[tokio::test]
async fn who_asks_before_the_first_start_is_done_is_not_in_its_way() {
    let folder = tempfile::tempdir().unwrap();
    let config = StoreConfig::single("test", folder.path().join("store"));
    let store = Store::open(config, None).await.unwrap();
    let data = folder.path().to_owned();
    let keys = TokenKeys::of(&store);
    let server = admin_socket::serve(
        data.clone(),
        "node a".to_owned(),
        store.clone(),
        keys.clone(),
    );
    let server = tokio::spawn(server);
    let asks = async {
        loop {
            if let Ok(answer) = admin_socket::ask(&data, "1h").await {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let starts = async {
        let key = SigningKey::generate().unwrap();
        let first = create_secret(TokenFamily::User.signing_key(1), &key.to_pem().unwrap());
        let proposal = Proposal {
            changes: vec![first],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
    };
    let (answer, ()) = tokio::join!(asks, starts);
    assert_eq!(&*answer.error, "");
    let known = keys.load();
    assert_eq!(known.signing_key(&TokenFamily::User).unwrap().0, 1);
    server.abort();
}
