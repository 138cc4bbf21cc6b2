use torii_client::context::ControlPlaneTarget;
use torii_testing::stub_server::{StubReply, StubServer};

use super::*;

#[test]
fn success_message_names_only_first_proxies() {
    assert_eq!(
        success_message(42, &["east default/a".to_owned()]),
        "revision 42 is served by: east default/a\n"
    );
    assert!(success_message(42, &vec![String::new(); 20]).ends_with(" and 12 more\n"));
}

/// For example, the token can expire during the wait.
#[tokio::test]
async fn failed_watch_exits_with_not_served() {
    let body = r#"{"title":"Access Denied","detail":"the token has expired"}"#;
    let node = StubServer::http(&[StubReply::respond(401, body)]).await;
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![node.url().parse().unwrap()],
        ca: String::new(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let timeout = DurationArg(Duration::from_secs(30));
    let wait = Wait {
        timeout,
        change: WaitRequest::default(),
    };
    let waited = wait
        .run(&client.unwrap(), 42, Vec::new(), Terminal::detect())
        .await;
    let result = waited.finish(false);
    assert_eq!(result.unwrap_err().exit().code(), 3);
}
