//! Audit log, past revisions, idempotent writes, backups and encryption keys.

use http_body_util::BodyExt as _;
use torii_api::admin::audit::AuditPage;
use torii_api::admin::last_backup::recovery_problem;
use torii_resource::kinds::GlobalSecret;
use torii_store::{backup::Backup, state::audit};

use crate::fixture::{Fixture, admin_token, reader_token, request};

const ROUTE: &str = "/meshes/default/timeouts/t";

fn timeout(seconds: u32) -> String {
    format!(
        r#"{{"type":"Timeout","mesh":"default","name":"t","sources":[{{"match":{{"kuma.io/service":"*"}}}}],
        "destinations":[{{"match":{{"kuma.io/service":"*"}}}}],"conf":{{"connectTimeout":"{seconds}s"}}}}"#
    )
}

#[tokio::test]
async fn audit_log_records_actor_and_verifies_across_pages() {
    let fixture = Fixture::global().await;
    for seconds in 1..=4 {
        let response = fixture.put(ROUTE, &timeout(seconds)).await;
        assert!(response.status.is_success(), "{response:?}");
    }
    let mut records = Vec::new();
    let mut after = 0;
    loop {
        let response = fixture
            .get(&format!("/torii/audit?after={after}&size=2"))
            .await;
        let page: AuditPage = serde_json::from_slice(&response.body).unwrap();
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
    assert_eq!(
        by[0], "",
        "the first record is the control plane's bootstrap"
    );
    assert!(
        by[1..].iter().all(|by| *by == "user mesh-system:admin"),
        "{by:?}"
    );
    assert_eq!(records[1].changes[0].key.name, "t");
    let token = format!("Bearer {}", reader_token());
    for path in ["/torii/audit", "/torii/snapshot", "/torii/keys"] {
        let rejected = fixture
            .send(request("GET", path, None, &[("authorization", &token)]))
            .await;
        assert_eq!(rejected.status, 403, "{path}");
    }
}

#[tokio::test]
async fn maintenance_operations_are_audited() {
    let fixture = Fixture::global().await;
    fixture.put(ROUTE, &timeout(1)).await;
    let changed = fixture.revision();
    let keys = fixture.call("POST", "/torii/keys", None).await.json();
    let path = format!("/torii/compact?before={changed}");
    assert_eq!(fixture.call("POST", &path, None).await.status, 200);
    let response = fixture.get(&format!("/torii/audit?after={changed}")).await;
    let page: AuditPage = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(audit::verify(page.before, &page.records), Ok(()));
    let entries: Vec<String> = page
        .records
        .iter()
        .map(|record| {
            let change = &record.changes[0];
            let revision = record.revision;
            let by = &record.by;
            format!("{revision} {by}: {} {:?}", change.key, change.outcome)
        })
        .collect();
    let key = keys["keys"][0].as_str().unwrap();
    let by = "user mesh-system:admin";
    assert_eq!(
        entries,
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
async fn past_revision_is_readable_until_compacted() {
    let fixture = Fixture::global().await;
    fixture.put(ROUTE, &timeout(1)).await;
    let first = fixture.revision();
    fixture.put(ROUTE, &timeout(2)).await;
    let at = async |revision: u64| fixture.get(&format!("{ROUTE}?revision={revision}")).await;
    assert_eq!(at(first).await.json()["conf"]["connectTimeout"], "1s");
    assert_eq!(at(first + 1).await.json()["conf"]["connectTimeout"], "2s");
    assert_eq!(at(first - 1).await.status, 404);
    assert_eq!(at(first + 2).await.status, 410);
    assert_eq!(
        at(first).await.header("x-torii-revision"),
        Some(&*first.to_string())
    );
    let compact = async |before: u64| {
        let path = format!("/torii/compact?before={before}");
        fixture.call("POST", &path, None).await
    };
    let future = compact(first + 2).await;
    assert_eq!(future.status, 400);
    let newest = format!("the latest, {}", first + 1);
    assert!(future.text().contains(&newest), "{future:?}");
    assert_eq!(at(first).await.status, 200, "history was not compacted");
    assert_eq!(compact(first + 1).await.status, 200);
    assert_eq!(at(first).await.status, 410);
    assert_eq!(at(first + 1).await.status, 200);
}

#[tokio::test]
async fn retry_with_idempotency_key_returns_original_result() {
    let fixture = Fixture::global().await;
    let body = timeout(1);
    let put = async |body: &str, key: &str| {
        let headers = [("idempotency-key", key), ("if-none-match", "*")];
        fixture
            .send(request("PUT", ROUTE, Some(body), &headers))
            .await
    };
    let first = put(&body, "a").await;
    assert_eq!(first.status, 201);
    fixture.put(ROUTE, &timeout(2)).await;
    let again = put(&body, "a").await;
    assert_eq!(again.status, 201);
    assert_eq!(again.header("etag"), first.header("etag"));
    assert_eq!(
        fixture.get(ROUTE).await.json()["conf"]["connectTimeout"],
        "2s"
    );
    assert_eq!(put(&body, "b").await.status, 412);
    let other = put(&timeout(3), "a").await;
    assert_eq!(other.status, 400);
    assert!(other.text().contains("idempotency key"), "{other:?}");

    let delete = async || {
        let headers = [("idempotency-key", "gone")];
        fixture.send(request("DELETE", ROUTE, None, &headers)).await
    };
    assert_eq!(delete().await.status, 200);
    assert_eq!(delete().await.status, 200);
    assert_eq!(fixture.delete(ROUTE).await.status, 404);
}

#[tokio::test]
async fn backup_is_complete_and_unaffected_by_key_rotation() {
    let fixture = Fixture::global().await;
    fixture.put(ROUTE, &timeout(1)).await;
    let backup = async || {
        let response = fixture.get("/torii/snapshot").await;
        Backup::read(&*response.body, None).unwrap()
    };
    let before = backup().await;
    assert_eq!(before.header.revision.0, fixture.revision());
    let stored = fixture.api.store.view();
    torii_testing::eventually("the time of the backup is stored", async || {
        let view = fixture.api.store.view();
        let time = before.header.time.as_second().to_string();
        (view.metadata_value("last-backup")? == time.as_bytes()).then_some(())
    })
    .await;
    assert!(
        before
            .resources
            .iter()
            .eq(stored.iter().map(|resource| &**resource))
    );
    let keys = fixture.get("/torii/keys").await.json()["keys"].clone();
    let rotated = fixture.call("POST", "/torii/keys", None).await.json()["keys"].clone();
    assert_eq!(rotated.as_array().unwrap().len(), 2);
    assert_eq!(rotated[1], keys[0]);
    fixture.put(ROUTE, &timeout(2)).await;
    assert_eq!(backup().await.resources.len(), before.resources.len());
}

#[tokio::test]
async fn backup_stream_fails_when_token_is_revoked() {
    let fixture = Fixture::global().await;
    let token = admin_token();
    let authorization = [("authorization", &*format!("Bearer {token}"))];
    let backup = fixture
        .stream(request("GET", "/torii/snapshot", None, &authorization))
        .await;
    let spec = torii_proto::kuma::system::v1alpha1::Secret {
        data: torii_auth::token::id(&token).map(String::into_bytes),
    };
    let list = torii_auth::TokenFamily::User.revocations().name;
    let list = torii_resource::Resource::new::<GlobalSecret>("", &list, &spec);
    fixture.store(list, &[]).await;
    assert!(
        backup.collect().await.is_err(),
        "a truncated backup must end with an error"
    );
}

#[tokio::test]
async fn recovery_failure_is_a_problem_until_cleared() {
    let fixture = Fixture::global().await;
    let path = "/torii/recovery-failure";
    let before = fixture.revision();
    for _ in 0..2 {
        assert_eq!(fixture.put(path, r#""over quota""#).await.status, 204);
        assert_eq!(fixture.revision(), before + 1);
    }
    let problem = recovery_problem(&fixture.api.store.view()).unwrap();
    assert!(problem.reason.ends_with("over quota"), "{problem:?}");
    assert_eq!(fixture.put(path, r#""""#).await.status, 204);
    assert!(recovery_problem(&fixture.api.store.view()).is_none());
}
