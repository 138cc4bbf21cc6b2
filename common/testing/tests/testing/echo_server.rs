//! Tests the backends with real connections.

use std::net::Ipv4Addr;

use http::{Request, Response};
use torii_testing::{Client, EchoServer, serve_http};

#[tokio::test]
async fn echo_server_responds_with_name_and_records_requests() {
    let server = EchoServer::start((Ipv4Addr::LOCALHOST, 0), "blue").await;
    let mut client = Client::connect(server.address).await.unwrap();
    let response = client.get("a.test", "/cart?id=1").await.unwrap();
    assert_eq!((response.status, &*response.body), (200, "blue"));
    let repeated = Request::get("/")
        .header("host", "b.test")
        .header("x-tag", "1")
        .header("x-tag", "2");
    client.send(repeated, "").await.unwrap();
    assert_eq!(server.urls(), ["a.test/cart?id=1", "b.test/"]);
    let requests = server.requests();
    let tags: Vec<_> = requests[1].headers.get_all("x-tag").iter().collect();
    assert_eq!(tags, ["1", "2"]);
}

#[tokio::test]
async fn pending_response_does_not_delay_other_connections() {
    let (held, mut is_held) = tokio::sync::mpsc::unbounded_channel();
    let address = serve_http((Ipv4Addr::LOCALHOST, 0), move |request| {
        let held = held.clone();
        async move {
            if request.uri() == "/hold" {
                held.send(()).unwrap();
                std::future::pending::<()>().await;
            }
            Response::new(request.uri().to_string())
        }
    })
    .await;
    let get = async move |path| Client::connect(address).await?.get("a", path).await;
    tokio::select! {
        response = get("/hold") => panic!("unexpected response: {response:?}"),
        response = async {
            is_held.recv().await;
            get("/other").await
        } => assert_eq!(response.unwrap().body, "/other"),
    }
}
