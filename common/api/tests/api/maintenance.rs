//! Audit, past revisions, writes that are sent again, backups, keys.

use http_body_util::BodyExt as _;
use torii_api::admin::audit::AuditPage;
use torii_resource::kinds::GlobalSecret;
use torii_store::{backup::Backup, state::audit};

use crate::rig::{Rig, admin, reader, request};

const ROUTE: &str = "/meshes/default/timeouts/t";

fn timeout(seconds: u32) -> String {
    format!(
        r#"{{"type":"Timeout","mesh":"default","name":"t","sources":[{{"match":{{"kuma.io/service":"*"}}}}],
        "destinations":[{{"match":{{"kuma.io/service":"*"}}}}],"conf":{{"connectTimeout":"{seconds}s"}}}}"#
    )
}

#[tokio::test]
async fn the_audit_says_who_changed_what_and_verifies_page_by_page() {
    let rig = Rig::global().await;
    for seconds in 1..=4 {
        let answer = rig.put(ROUTE, &timeout(seconds)).await;
        assert!(answer.status.is_success(), "{answer:?}");
    }
    let mut records = Vec::new();
    let mut after = 0;
    loop {
        let answer = rig.get(&format!("/torii/audit?after={after}&size=2")).await;
        let page: AuditPage = serde_json::from_slice(&answer.body).unwrap();
        assert_eq!(audit::verify(page.before, &page.records), Ok(()));
        after = page.records.last().unwrap().revision.0;
        records.extend(page.records);
        if !page.more {
            break;
        }
    }
    assert_eq!(
        audit::verify(torii_store::Digest::default(), &records),
        Ok(())
    );
    let by: Vec<&str> = records.iter().map(|record| record.by.as_str()).collect();
    assert_eq!(by[0], "", "the first was the control plane's own");
    assert!(
        by[1..].iter().all(|by| *by == "user mesh-system:admin"),
        "{by:?}"
    );
    assert_eq!(records[1].changes[0].key.name, "t");
    let token = format!("Bearer {}", reader());
    for path in ["/torii/audit", "/torii/snapshot", "/torii/keys"] {
        let refused = rig
            .send(request("GET", path, None, &[("authorization", &token)]))
            .await;
        assert_eq!(refused.status, 403, "{path}");
    }
}

#[tokio::test]
async fn what_operators_do_to_the_store_itself_is_in_the_audit() {
    let rig = Rig::global().await;
    rig.put(ROUTE, &timeout(1)).await;
    let changed = rig.revision();
    let keys = rig.call("POST", "/torii/keys", None).await.json();
    let path = format!("/torii/compact?before={changed}");
    assert_eq!(rig.call("POST", &path, None).await.status, 200);
    let answer = rig.get(&format!("/torii/audit?after={changed}")).await;
    let page: AuditPage = serde_json::from_slice(&answer.body).unwrap();
    assert_eq!(audit::verify(page.before, &page.records), Ok(()));
    let told: Vec<String> = page
        .records
        .iter()
        .map(|record| {
            let change = &record.changes[0];
            let (revision, by) = (record.revision, &record.by);
            format!("{revision} {by}: {} {:?}", change.key, change.outcome)
        })
        .collect();
    let key = keys["keys"][0].as_str().unwrap();
    let by = "user mesh-system:admin";
    assert_eq!(
        told,
        [
            format!("{} {by}: StoreKey {key} Created", changed + 1),
            format!(
                "{} {by}: History before revision {changed} Deleted",
                changed + 2
            ),
        ]
    );
}

#[tokio::test]
async fn a_past_revision_is_read_until_it_is_forgotten() {
    let rig = Rig::global().await;
    rig.put(ROUTE, &timeout(1)).await;
    let first = rig.revision();
    rig.put(ROUTE, &timeout(2)).await;
    let at = async |revision: u64| rig.get(&format!("{ROUTE}?revision={revision}")).await;
    assert_eq!(at(first).await.json()["conf"]["connectTimeout"], "1s");
    assert_eq!(at(first + 1).await.json()["conf"]["connectTimeout"], "2s");
    assert_eq!(at(first - 1).await.status, 404);
    assert_eq!(at(first + 2).await.status, 410);
    assert_eq!(
        at(first).await.header("x-torii-revision"),
        Some(&*first.to_string())
    );
    let forget = async |before: u64| {
        let path = format!("/torii/compact?before={before}");
        rig.call("POST", &path, None).await
    };
    let future = forget(first + 2).await;
    assert_eq!(future.status, 400);
    let newest = format!("newest is {}", first + 1);
    assert!(future.text().contains(&newest), "{future:?}");
    assert_eq!(at(first).await.status, 200, "nothing was forgotten");
    assert_eq!(forget(first + 1).await.status, 200);
    assert_eq!(at(first).await.status, 410);
    assert_eq!(at(first + 1).await.status, 200);
}

#[tokio::test]
async fn a_write_that_is_sent_again_with_its_key_gets_its_first_answer() {
    let rig = Rig::global().await;
    let body = timeout(1);
    let put = async |body: &str, key: &str| {
        let headers = [("idempotency-key", key), ("if-none-match", "*")];
        rig.send(request("PUT", ROUTE, Some(body), &headers)).await
    };
    let first = put(&body, "a").await;
    assert_eq!(first.status, 201);
    rig.put(ROUTE, &timeout(2)).await;
    let again = put(&body, "a").await;
    assert_eq!(again.status, 201);
    assert_eq!(again.header("etag"), first.header("etag"));
    assert_eq!(rig.get(ROUTE).await.json()["conf"]["connectTimeout"], "2s");
    assert_eq!(put(&body, "b").await.status, 412);
    let other = put(&timeout(3), "a").await;
    assert_eq!(other.status, 400);
    assert!(other.text().contains("idempotency key"), "{other:?}");

    let delete = async || {
        let headers = [("idempotency-key", "gone")];
        rig.send(request("DELETE", ROUTE, None, &headers)).await
    };
    assert_eq!(delete().await.status, 200);
    assert_eq!(delete().await.status, 200);
    assert_eq!(rig.delete(ROUTE).await.status, 404);
}

#[tokio::test]
async fn a_backup_holds_everything_and_a_new_key_changes_nothing_of_it() {
    let rig = Rig::global().await;
    rig.put(ROUTE, &timeout(1)).await;
    let backup = async || {
        let answer = rig.get("/torii/snapshot").await;
        Backup::read(&*answer.body, None).unwrap()
    };
    let before = backup().await;
    assert_eq!(before.header.revision.0, rig.revision());
    let stored = rig.api.store.view();
    assert!(
        before
            .resources
            .iter()
            .eq(stored.iter().map(|resource| &**resource))
    );
    let keys = rig.get("/torii/keys").await.json()["keys"].clone();
    let rotated = rig.call("POST", "/torii/keys", None).await.json()["keys"].clone();
    assert_eq!(rotated.as_array().unwrap().len(), 2);
    assert_eq!(rotated[1], keys[0]);
    rig.put(ROUTE, &timeout(2)).await;
    assert_eq!(backup().await.resources.len(), before.resources.len());
}

#[tokio::test]
async fn a_backup_that_is_being_read_breaks_off_when_its_token_is_revoked() {
    let rig = Rig::global().await;
    let token = admin();
    let authorization = [("authorization", &*format!("Bearer {token}"))];
    let backup = rig
        .respond(request("GET", "/torii/snapshot", None, &authorization))
        .await;
    let spec = torii_proto::kuma::system::v1alpha1::Secret {
        data: torii_auth::token::id(&token).map(String::into_bytes),
    };
    let list = torii_auth::TokenFamily::User.revocations().name;
    let list = torii_resource::Resource::new::<GlobalSecret>("", &list, &spec);
    rig.store(list, &[]).await;
    assert!(backup.collect().await.is_err(), "a part is not the whole");
}
