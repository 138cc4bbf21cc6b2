//! Several nodes, some of them dead or slow of wit.

use std::time::Duration;

use http::Method;
use serde_json::json;
use tokio::net::TcpListener;
use torii_api_types::watch::{WatchChange, WatchEvent};
use torii_resource::{Revision, registry};
use tower::ServiceExt as _;

use crate::context::{ControlPlaneTarget, RedactedString};
use torii_testing::stub_server::{Fake, StubReply, nobody};

use super::*;

fn client(addresses: &[String]) -> RestClient {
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
        .with_patience(Duration::from_secs(20))
}

fn applied(revision: u64) -> StubReply {
    let document = json!({"document": 0, "type": "Mesh", "name": "a", "outcome": "Created"});
    StubReply::Say(
        200,
        json!({"revision": revision, "documents": [document]}).to_string(),
    )
}

fn mesh() -> &'static torii_resource::Descriptor {
    &registry::by_name("Mesh").unwrap().descriptor
}

#[tokio::test]
async fn a_dead_node_is_passed_over_and_the_token_goes_to_the_living_one() {
    let node = Fake::http(&[applied(7)]).await;
    let client = client(&[nobody().await, node.url()]);
    let answer = client
        .apply("type: Mesh\nname: a\n".to_owned(), |_, _| String::new())
        .await
        .unwrap();
    assert_eq!(answer.revision, 7);
    assert_eq!(answer.outcomes[0].to_string(), "Mesh a created");
    let seen = node.seen();
    assert_eq!(
        (seen[0].method.as_str(), seen[0].path.as_str()),
        ("PUT", "/torii/resources")
    );
    assert_eq!(seen[0].headers["authorization"], "Bearer the-token");
    assert_eq!(seen[0].headers["content-type"], "application/yaml");
    assert_eq!(seen[0].body, "type: Mesh\nname: a\n");
}

#[tokio::test]
async fn an_election_is_waited_for() {
    let busy = StubReply::say(
        503,
        r#"{"title":"Service unavailable","detail":"no leader"}"#,
    );
    let node = Fake::http(&[busy.clone(), busy, applied(8)]).await;
    let answer = client(&[node.url()])
        .apply("x".to_owned(), |_, _| String::new())
        .await
        .unwrap();
    assert_eq!((answer.revision, node.seen().len()), (8, 3));
}

#[tokio::test]
async fn when_nobody_is_there_every_address_is_named_at_once() {
    let addresses = [nobody().await, nobody().await];
    let error = client(&addresses).status().await.unwrap_err().to_string();
    for address in addresses {
        assert!(error.contains(&address), "{error}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_loses_its_power_is_missed_though_it_had_nothing_to_say() {
    let node = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", node.local_addr().unwrap());
    let stream = tcp().oneshot(address.parse().unwrap()).await.unwrap();
    let port = stream.inner().local_addr().unwrap().port();
    let connections = std::fs::read_to_string("/proc/self/net/tcp").unwrap();
    let connections = connections
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()));
    let mut ours = connections.filter(|fields| fields[1].ends_with(&format!(":{port:04X}")));
    // The kernel's timer 2 asks whether the other end lives.
    let timer = ours.next().unwrap()[5];
    assert!(timer.starts_with("02:"), "{timer}");
}

#[tokio::test]
async fn what_may_have_been_done_is_not_done_again_unless_it_is_idempotent() {
    let (first, second) = (
        Fake::http(&[StubReply::Cut]).await,
        Fake::http(&[applied(9)]).await,
    );
    let client = client(&[first.url(), second.url()]);
    let call = HttpRequest::new(Method::POST, "/once");
    let error = client.call(&call).await.unwrap_err();
    assert!(matches!(error, ClientError::Unsure { .. }), "{error}");
    assert_eq!(second.seen().len(), 0);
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
async fn a_deletion_that_was_repeated_and_finds_nothing_has_been_done() {
    let gone = StubReply::say(
        404,
        r#"{"title":"Could not delete a resource","detail":"Not found"}"#,
    );
    let (first, second) = (
        Fake::http(&[StubReply::Cut]).await,
        Fake::http(&[gone]).await,
    );
    client(&[first.url(), second.url()])
        .delete(mesh(), "", "a")
        .await
        .unwrap();
    let error = client(&[second.url()])
        .delete(mesh(), "", "a")
        .await
        .unwrap_err();
    assert!(matches!(error, ClientError::Refused(problem) if problem.status == 404));
}

#[tokio::test]
async fn a_refusal_names_file_resource_field_and_reason() {
    let body = json!({
        "type": "/std-errors", "status": 400, "title": "Could not process the resources",
        "detail": "1 of 2 documents are refused; nothing was stored",
        "invalid_parameters": [
            {"field": "conf.listeners[0].port", "reason": "must be between 1 and 65535", "document": 1,
             "resource": "MeshGateway default/edge"},
        ],
    });
    let node = Fake::http(&[StubReply::Say(400, body.to_string())]).await;
    let place = |number: usize, _: &str| format!("file-{number}.yaml");
    let error = client(&[node.url()])
        .apply("x".to_owned(), place)
        .await
        .unwrap_err();
    let ClientError::Refused(problem) = error else {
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
        "Could not process the resources: 1 of 2 documents are refused; nothing was stored"
    );
}

#[tokio::test]
async fn plain_text_refusals_keep_their_words() {
    let node = Fake::http(&[StubReply::say(405, "405: Method Not Allowed")]).await;
    let error = client(&[node.url()])
        .status()
        .await
        .unwrap_err()
        .to_string();
    assert_eq!(error, "405 Method Not Allowed: 405: Method Not Allowed");
}

#[tokio::test]
async fn lists_are_read_page_by_page() {
    let first = json!({"total": 2, "items": [{"name": "a"}], "next": "https://elsewhere/meshes?offset=1&size=1"});
    let second = json!({"total": 2, "items": [{"name": "b"}], "next": null});
    let node = Fake::http(&[
        StubReply::Say(200, first.to_string()),
        StubReply::Say(200, second.to_string()),
    ])
    .await;
    let items = client(&[node.url()]).list(mesh(), None).await.unwrap();
    assert_eq!(items, [json!({"name": "a"}), json!({"name": "b"})]);
    let paths: Vec<_> = node.seen().into_iter().map(|seen| seen.path).collect();
    assert_eq!(paths, ["/meshes?size=1000", "/meshes?size=1000&offset=1"]);
}

#[tokio::test]
async fn every_read_says_which_state_it_wants() {
    let whole = json!({"total": 0, "items": [], "next": null});
    let node = Fake::http(&[StubReply::Say(200, whole.to_string())]).await;
    let client = client(&[node.url()]).at(Some(7)).stale(true);
    client.get(mesh(), "", "a").await.unwrap();
    client.list(mesh(), None).await.unwrap();
    client.save(&mut Vec::new()).await.unwrap();
    let _ = client.audit::<serde_json::Value>(Revision(3)).await;
    let _ = client.names().await;
    let paths: Vec<_> = node.seen().into_iter().map(|seen| seen.path).collect();
    assert_eq!(
        paths,
        [
            "/meshes/a?revision=7&consistency=stale",
            "/meshes?size=1000&revision=7&consistency=stale",
            "/torii/snapshot?revision=7&consistency=stale",
            "/torii/audit?after=3&revision=7&consistency=stale",
            "/torii/names?revision=7&consistency=stale",
        ]
    );
}

#[tokio::test]
async fn a_stream_of_receipts_that_ends_early_is_taken_up_until_it_is_done() {
    let line = |done: bool| {
        json!({"revision": 5, "done": done, "rejected": false, "zones": []}).to_string()
    };
    let broken = StubReply::Say(200, format!("{}\n", line(false)));
    let whole = StubReply::Say(200, format!("{}\n{}\n", line(false), line(true)));
    let node = Fake::http(&[broken, whole]).await;
    let mut seen = 0;
    let last = client(&[node.url()])
        .follow(5, Duration::from_secs(60), |_| {
            seen += 1;
            false
        })
        .await
        .unwrap();
    assert_eq!((seen, last.map(|receipt| receipt.done)), (3, Some(true)));
    assert!(
        node.seen()[0]
            .path
            .starts_with("/torii/receipts/5?timeout="),
        "{:?}",
        node.seen()
    );
}

#[tokio::test]
async fn whoever_follows_a_revision_waits_for_a_control_plane_that_starts_anew() {
    let gone = client(&[nobody().await]);
    let followed = gone.follow(5, Duration::from_millis(300), |_| false).await;
    assert!(
        followed.unwrap().is_none(),
        "it was away for all of the time"
    );
}

#[tokio::test]
async fn a_token_must_look_like_one() {
    let node = Fake::http(&[
        StubReply::say(200, "aa.bb.cc\n"),
        StubReply::say(200, "<html>"),
    ])
    .await;
    let client = client(&[node.url()]);
    assert_eq!(
        client
            .token("zone", &json!({"zone": "east"}))
            .await
            .unwrap(),
        "aa.bb.cc"
    );
    assert!(matches!(
        client.token("zone", &json!({})).await,
        Err(ClientError::Strange { .. })
    ));
}

#[tokio::test]
async fn only_the_given_ca_is_trusted() {
    let node = Fake::https(&[applied(1)]).await;
    let stranger = Fake::https(&[applied(1)]).await;
    let ask = async |ca: &str| {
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
    assert_eq!(ask(&node.ca).await.unwrap().revision, 1);
    let error = ask(&stranger.ca).await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable(_)), "{error}");
    assert!(error.to_string().contains("certificate"), "{error}");
}

#[tokio::test]
async fn changes_are_followed_from_where_an_answer_ended_until_too_many_were_missed() {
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
    let missed = line(12, true, &[]);
    let node = Fake::http(&[StubReply::Say(200, first), StubReply::Say(200, missed)]).await;
    let mut seen = Vec::new();
    let client = client(&[node.url()]);
    let kinds = [mesh()];
    let watched = client.watch(&kinds, 7, |revision, change| {
        seen.push((revision, change.name));
        Ok::<_, ClientError>(())
    });
    watched.await.unwrap();
    assert_eq!(seen, [(8, "a".to_owned()), (8, "b".to_owned())]);
    let asked: Vec<_> = node.seen().into_iter().map(|call| call.path).collect();
    assert_eq!(
        asked,
        [
            "/torii/watch?after=7&kind=Mesh",
            "/torii/watch?after=9&kind=Mesh"
        ]
    );
}
