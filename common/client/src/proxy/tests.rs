use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use torii_testing::stub_server::{StubReply, StubServer, unreachable_url};

use super::*;
use crate::context::ControlPlaneTarget;
use crate::{ConnectVia, RestClient};

fn variables(https_proxy: &str, no_proxy: &str) -> ProxyVariables {
    ProxyVariables {
        https_proxy: RedactedString::new(https_proxy),
        no_proxy: no_proxy.to_owned(),
    }
}

/// Returns a client for a host name that only the proxy can resolve.
fn client(ca: &str, https_proxy: &str) -> Result<RestClient, ClientError> {
    let target = ControlPlaneTarget {
        addresses: vec!["https://torii.test:5682".parse().unwrap()],
        ca: ca.to_owned(),
        token: Some(RedactedString::new("the-token")),
        warnings: Vec::new(),
        origin: None,
    };
    RestClient::via(&target, &ConnectVia::Proxy(variables(https_proxy, "")))
}

/// Starts a proxy that tunnels to `server` for the user `jo` with the password `hu@sh`. Returns its
/// address and the request heads that it receives.
async fn start_proxy(server: SocketAddr) -> (SocketAddr, mpsc::UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, heads) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = BufReader::new(stream);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            let is_authorized = head.contains("Basic am86aHVAc2g=");
            sender.send(head).unwrap();
            let status = if is_authorized { 200 } else { 407 };
            let response = format!("HTTP/1.1 {status} -\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
            if is_authorized {
                let mut upstream = TcpStream::connect(server).await.unwrap();
                tokio::spawn(async move {
                    tokio::io::copy_bidirectional(&mut stream, &mut upstream).await
                });
            }
        }
    });
    (address, heads)
}

#[tokio::test]
async fn request_is_tunneled_and_each_side_gets_only_its_credentials() {
    let node = StubServer::https(&[StubReply::respond(200, "backup")]).await;
    let (proxy, mut heads) = start_proxy(node.address).await;
    let client = client(&node.ca_pem, &format!("http://jo:hu%40sh@{proxy}")).unwrap();
    assert_eq!(client.backup().await.unwrap(), "backup");
    let head = heads.recv().await.unwrap();
    assert!(head.starts_with("CONNECT torii.test:5682 "), "{head}");
    assert!(!head.contains("the-token"), "{head}");
    let headers = &node.requests()[0].headers;
    assert_eq!(headers["authorization"], "Bearer the-token");
    assert!(!headers.contains_key("proxy-authorization"));
}

#[tokio::test]
async fn errors_name_variable_but_not_credentials() {
    let node = StubServer::https(&[StubReply::Disconnect]).await;
    let (proxy, _heads) = start_proxy(node.address).await;
    for url in [
        format!("http://jo:hush@{proxy}"),
        unreachable_url().await.replace("//", "//jo:hush@"),
        format!("socks5://jo:hush@{proxy}"),
        format!("https://jo:hush@{proxy}"),
        format!("http://jo:hush /@{proxy}"),
    ] {
        let error = match client(&node.ca_pem, &url) {
            Ok(client) => {
                assert!(!format!("{client:?}").contains("hush"));
                client.backup().await.unwrap_err()
            }
            Err(error) => error,
        };
        let text = format!("{error} {error:?}");
        assert!(
            text.contains("HTTPS_PROXY") && !text.contains("hush"),
            "{text}"
        );
    }
    assert!(node.requests().is_empty());
}

#[test]
fn loopback_and_no_proxy_hosts_are_direct() {
    for (url, no_proxy, is_proxied) in [
        ("https://global.example:5682", "", true),
        ("https://global.example:5682", "other.example", true),
        ("https://global.example:5682", "a, .example", false),
        ("https://10.1.2.3:5682", "10.2.0.0/16", true),
        ("https://10.1.2.3:5682", "10.0.0.0/8", false),
        ("https://10.1.2.3:5682", "*", false),
        ("https://127.0.7.11:5682", "", false),
        ("https://[::1]:5682", "", false),
        ("https://localhost:5682", "", false),
    ] {
        let url = url.parse().unwrap();
        let proxy = variables("proxy:3128", no_proxy).select(&url).unwrap();
        assert_eq!(proxy.is_some(), is_proxied, "{url} {no_proxy}");
        // An invalid proxy matters only if it would be used.
        let invalid = variables("ftp://proxy", no_proxy).select(&url);
        assert_eq!(invalid.is_err(), is_proxied, "{url} {no_proxy}");
    }
}
