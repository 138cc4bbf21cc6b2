//! Tests the client against stub nodes, some of which are down or unavailable.

use std::time::Duration;

use http::Method;
use serde_json::json;
use tokio::net::TcpListener;
use torii_api_types::status::WaitRequest;
use torii_api_types::tokens::ZoneTokenRequest;
use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_resource::{Revision, registry};

use crate::context::{ControlPlaneTarget, RedactedString};
use torii_testing::stub_server::{StubReply, StubServer, unreachable_url};

use super::*;

pub(crate) fn client(addresses: &[String]) -> RestClient {
    let target = ControlPlaneTarget {
        addresses: addresses
            .iter()
            .map(|address| address.parse().unwrap())
            .collect(),
        ca: String::new(),
        token: Some(RedactedString::new("the-token\n")),
        warnings: Vec::new(),
        origin: None,
    };
    RestClient::new(&target)
        .unwrap()
        .with_retry_timeout(Duration::from_secs(20))
}

fn applied(revision: u64) -> StubReply {
    let document = json!({"document": 0, "type": "Mesh", "name": "a", "outcome": "Created"});
    StubReply::Respond(
        200,
        json!({"revision": revision, "documents": [document]}).to_string(),
    )
}

pub(crate) fn mesh() -> &'static torii_resource::Descriptor {
    &registry::by_name("Mesh").unwrap().descriptor
}

#[tokio::test]
async fn fails_over_to_live_node_with_token() {
    let node = StubServer::http(&[applied(7)]).await;
    let client = client(&[unreachable_url().await, node.url()]);
    let response = client
        .apply("type: Mesh\nname: a\n".to_owned(), |_, _| String::new())
        .await
        .unwrap();
    assert_eq!(response.revision, 7);
    assert_eq!(response.outcomes[0].to_string(), "Mesh a created");
    let requests = node.requests();
    assert_eq!(
        (requests[0].method.as_str(), requests[0].path.as_str()),
        ("PUT", "/torii/resources")
    );
    assert_eq!(requests[0].headers["authorization"], "Bearer the-token");
    assert_eq!(requests[0].headers["content-type"], "application/yaml");
    assert_eq!(requests[0].body, "type: Mesh\nname: a\n");
}

#[tokio::test]
async fn retries_during_election() {
    let busy = StubReply::respond(
        503,
        r#"{"title":"Service unavailable","detail":"no leader"}"#,
    );
    let node = StubServer::http(&[busy.clone(), busy, applied(8)]).await;
    let response = client(&[node.url()])
        .apply("x".to_owned(), |_, _| String::new())
        .await
        .unwrap();
    assert_eq!((response.revision, node.requests().len()), (8, 3));
}

#[tokio::test]
async fn unreachable_error_lists_every_address() {
    let addresses = [unreachable_url().await, unreachable_url().await];
    let error = client(&addresses).status().await.unwrap_err().to_string();
    for address in addresses {
        assert!(error.contains(&address), "{error}");
    }
}

#[tokio::test]
async fn redirect_is_an_error_and_is_not_followed() {
    let other = StubServer::http(&[applied(1)]).await;
    let location = format!("{}/meshes/a", other.url());
    let redirect = move || std::future::ready(axum::response::Redirect::temporary(&location));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client(&[format!("http://{}", listener.local_addr().unwrap())]);
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(redirect)).into_future());
    let error = client.delete(mesh(), "", "a").await.unwrap_err();
    assert!(error.to_string().contains("307"), "{error}");
    assert!(other.requests().is_empty());
}

#[tokio::test]
async fn dot_segment_does_not_select_parent_resource() {
    let node = StubServer::http(&[StubReply::respond(200, "{}")]).await;
    let secret = &registry::by_name("Secret").unwrap().descriptor;
    for (mesh, name) in [("default", ".."), ("default", "."), ("..", "a")] {
        let deleted = client(&[node.url()]).delete(secret, mesh, name).await;
        assert!(matches!(deleted, Err(ClientError::Request(_))), "{name}");
    }
    assert!(node.requests().is_empty());
}

#[tokio::test]
async fn interrupted_write_has_unknown_outcome_if_no_node_responds() {
    let node = StubServer::http(&[StubReply::Disconnect]).await;
    let client = client(&[node.url(), unreachable_url().await]).with_retry_timeout(Duration::ZERO);
    let applied = client.apply("x".to_owned(), |_, _| String::new()).await;
    assert!(applied.unwrap_err().may_have_applied());
}

#[tokio::test]
async fn interrupted_request_is_retried_only_if_idempotent() {
    let first = StubServer::http(&[StubReply::Disconnect]).await;
    let second = StubServer::http(&[applied(9)]).await;
    let client = client(&[first.url(), second.url()]);
    let request = HttpRequest::new(Method::POST, "/once");
    let error = client.request(&request).await.unwrap_err();
    assert!(
        matches!(error, ClientError::OutcomeUnknown { .. }),
        "{error}"
    );
    assert_eq!(second.requests().len(), 0);
    assert_eq!(
        client
            .apply("x".to_owned(), |_, _| String::new())
            .await
            .unwrap()
            .revision,
        9
    );
}

#[tokio::test]
async fn retried_delete_treats_not_found_as_success() {
    let not_found = StubReply::respond(
        404,
        r#"{"title":"Could not delete a resource","detail":"Not found"}"#,
    );
    let first = StubServer::http(&[StubReply::Disconnect]).await;
    let second = StubServer::http(&[not_found]).await;
    client(&[first.url(), second.url()])
        .delete(mesh(), "", "a")
        .await
        .unwrap();
    let error = client(&[second.url()])
        .delete(mesh(), "", "a")
        .await
        .unwrap_err();
    assert!(matches!(error, ClientError::Rejected(problem) if problem.status == 404));
}

#[tokio::test]
async fn rejection_names_file_resource_field_and_reason() {
    let body = json!({
        "type": "/std-errors", "status": 400, "title": "Could not process the resources",
        "detail": "1 of 2 documents were rejected; nothing was stored",
        "invalid_parameters": [
            {"field": "conf.listeners[0].port", "reason": "must be between 1 and 65535", "document": 1,
             "resource": "MeshGateway default/edge"},
        ],
    });
    let node = StubServer::http(&[StubReply::Respond(400, body.to_string())]).await;
    let locate = |number: usize, _: &str| format!("file-{number}.yaml");
    let error = client(&[node.url()])
        .apply("x".to_owned(), locate)
        .await
        .unwrap_err();
    let ClientError::Rejected(problem) = error else {
        panic!("{error}");
    };
    assert_eq!(
        problem.lines(),
        [
            "file-1.yaml: MeshGateway default/edge: conf.listeners[0].port: must be between 1 and 65535"
        ]
    );
    assert_eq!(
        problem.to_string(),
        "Could not process the resources: 1 of 2 documents were rejected; nothing was stored"
    );
}

#[tokio::test]
async fn plain_text_error_body_is_preserved() {
    let node = StubServer::http(&[StubReply::respond(405, "405: Method Not Allowed")]).await;
    let error = client(&[node.url()])
        .status()
        .await
        .unwrap_err()
        .to_string();
    assert_eq!(error, "405 Method Not Allowed: 405: Method Not Allowed");
}

#[tokio::test]
async fn list_follows_pagination() {
    let first = json!({"total": 2, "items": [{"name": "a"}], "next": "https://elsewhere/meshes?offset=1&size=1"});
    let second = json!({"total": 2, "items": [{"name": "b"}], "next": null});
    let node = StubServer::http(&[
        StubReply::Respond(200, first.to_string()),
        StubReply::Respond(200, second.to_string()),
    ])
    .await;
    let items = client(&[node.url()]).list(mesh(), None).await.unwrap();
    assert_eq!(items, [json!({"name": "a"}), json!({"name": "b"})]);
    let paths: Vec<_> = node
        .requests()
        .into_iter()
        .map(|request| request.path)
        .collect();
    assert_eq!(paths, ["/meshes?size=1000", "/meshes?size=1000&offset=1"]);
}

#[tokio::test]
async fn reads_include_revision_and_consistency() {
    let complete = json!({"total": 0, "items": [], "next": null});
    let node = StubServer::http(&[StubReply::Respond(200, complete.to_string())]).await;
    let client = client(&[node.url()]).at_revision(Some(7)).stale(true);
    client.get(mesh(), "", "a").await.unwrap();
    client.list(mesh(), None).await.unwrap();
    client.backup().await.unwrap();
    let _ = client.audit(Revision(3)).await;
    let _ = client.hostnames().await;
    let paths: Vec<_> = node
        .requests()
        .into_iter()
        .map(|request| request.path)
        .collect();
    assert_eq!(
        paths,
        [
            "/meshes/a?revision=7&consistency=stale",
            "/meshes?size=1000&revision=7&consistency=stale",
            "/torii/snapshot?revision=7&consistency=stale",
            "/torii/audit?after=3&revision=7&consistency=stale",
            "/torii/hostnames?revision=7&consistency=stale",
        ]
    );
}

#[tokio::test]
async fn propagation_watch_resumes_until_done() {
    let line = |done: bool| {
        json!({"revision": 5, "done": done, "settled": done, "rejected": false, "zones": []})
            .to_string()
    };
    let truncated = StubReply::Respond(200, format!("{}\n", line(false)));
    let complete = StubReply::Respond(200, format!("{}\n{}\n", line(false), line(true)));
    let node = StubServer::http(&[truncated, complete]).await;
    let mut count = 0;
    let last = client(&[node.url()])
        .watch_propagation(5, &WaitRequest::default(), Duration::from_secs(60), |_| {
            count += 1;
            false
        })
        .await
        .unwrap();
    assert_eq!((count, last.map(|status| status.done)), (3, Some(true)));
    assert!(
        node.requests()[0]
            .path
            .starts_with("/torii/propagation/5?timeout="),
        "{:?}",
        node.requests()
    );
}

#[tokio::test]
async fn propagation_watch_retries_unreachable_control_plane() {
    let offline = client(&[unreachable_url().await]);
    let result = offline
        .watch_propagation(
            5,
            &WaitRequest::default(),
            Duration::from_millis(300),
            |_| false,
        )
        .await;
    assert!(
        result.unwrap().is_none(),
        "the control plane was unreachable throughout"
    );
}

#[tokio::test]
async fn issue_token_rejects_malformed_response() {
    let node = StubServer::http(&[
        StubReply::respond(200, "aa.bb.cc\n"),
        StubReply::respond(200, "<html>"),
    ])
    .await;
    let client = client(&[node.url()]);
    assert_eq!(
        client
            .issue_zone_token(&ZoneTokenRequest::default())
            .await
            .unwrap(),
        "aa.bb.cc"
    );
    assert!(matches!(
        client.issue_zone_token(&ZoneTokenRequest::default()).await,
        Err(ClientError::InvalidResponse { .. })
    ));
}

#[tokio::test]
async fn only_configured_ca_is_trusted() {
    let node = StubServer::https(&[applied(1)]).await;
    let other = StubServer::https(&[applied(1)]).await;
    let apply_with_ca = async |ca: &str| {
        let target = ControlPlaneTarget {
            addresses: vec![node.url().parse().unwrap()],
            ca: ca.to_owned(),
            token: None,
            warnings: Vec::new(),
            origin: None,
        };
        RestClient::new(&target)
            .unwrap()
            .apply("x".to_owned(), |_, _| String::new())
            .await
    };
    assert_eq!(apply_with_ca(&node.ca_pem).await.unwrap().revision, 1);
    let error = apply_with_ca(&other.ca_pem).await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable(_)), "{error}");
    assert!(error.to_string().contains("certificate"), "{error}");
}

#[tokio::test]
async fn watch_resumes_from_last_revision_until_resync() {
    let line = |revision: u64, resync: bool, names: &[&str]| {
        let changes = names.iter().map(|name| WatchChange {
            r#type: "Mesh".to_owned(),
            mesh: String::new(),
            name: (*name).to_owned(),
            resource: None,
        });
        let line = WatchEvent {
            revision: Revision(revision),
            epoch: 1,
            resync,
            time: None,
            changes: changes.collect(),
        };
        format!("{}\n", json!(line))
    };
    let first = line(8, false, &["a", "b"]) + &line(9, false, &[]);
    let resync_line = line(12, true, &[]);
    let node = StubServer::http(&[
        StubReply::Respond(200, first),
        StubReply::Respond(200, resync_line),
    ])
    .await;
    let mut changes = Vec::new();
    let client = client(&[node.url()]);
    let kinds = [mesh()];
    let watched = client.watch(&kinds, 7, |revision, change| {
        changes.push((revision, change.name));
        Ok::<_, ClientError>(())
    });
    watched.await.unwrap();
    assert_eq!(changes, [(8, "a".to_owned()), (8, "b".to_owned())]);
    let paths: Vec<_> = node
        .requests()
        .into_iter()
        .map(|request| request.path)
        .collect();
    assert_eq!(
        paths,
        [
            "/torii/watch?after=7&kind=Mesh",
            "/torii/watch?after=9&kind=Mesh"
        ]
    );
}
