//! Tests what the client sends, and that it keeps to one connection.

use http::Request;
use serde_json::json;
use torii_testing::stub_server::{StubReply, StubServer};
use torii_testing::{Client, FaultProxy};

#[tokio::test]
async fn client_sends_only_given_headers_and_reads_response() {
    let server = StubServer::http(&[StubReply::respond(201, "[1]")]).await;
    let mut client = Client::connect(server.address).await.unwrap();
    let request = Request::put("/a?b").header("host", "example.com");
    let response = client.send(request, "hello").await.unwrap();
    assert_eq!((response.status, response.json()), (201, json!([1])));
    assert_eq!(response.header("content-length"), "3");
    assert_eq!(response.header("x-absent"), "");
    let received = server.requests().remove(0);
    assert_eq!(
        [received.method, received.path, received.body],
        ["PUT", "/a?b", "hello"]
    );
    let names: Vec<_> = received.headers.keys().collect();
    assert_eq!(names, ["host", "content-length"]);
}

#[tokio::test]
async fn client_reuses_its_connection_and_never_reconnects() {
    let ok = StubReply::respond(200, "");
    let server = StubServer::http(&[ok.clone(), ok.clone(), StubReply::Disconnect, ok]).await;
    let listen = "127.0.0.1:0".parse().unwrap();
    let proxy = FaultProxy::start(listen, server.address).await.unwrap();
    let mut client = Client::connect(proxy.address()).await.unwrap();
    for succeeds in [true, true, false, false] {
        assert_eq!(client.get("a", "/a").await.is_ok(), succeeds);
    }
    assert_eq!(proxy.accepted(), 1);
}
