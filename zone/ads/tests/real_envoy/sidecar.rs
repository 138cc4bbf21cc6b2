//! Sidecar tests: destination changes keep connections open, and server-first protocols work.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use torii_index::{Index, ProxyId};
use torii_ir::{SecretName, SecretString};
use torii_pipeline::render_sidecar;
use torii_render::tls::secret;
use torii_render::{DataplaneFeatures, TypeUrl, XdsResource, XdsSnapshot, split_sidecar_listeners};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};
use torii_testing::{Client, EchoServer};

use crate::config::{TypedResource, runtime};
use crate::fixture::Fixture;
use crate::process::free_port;

/// Generous timeout that only a failing test reaches.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Renders the configuration of the Dataplane `client`.
fn render(yaml: &str) -> XdsSnapshot {
    let documents = universal::parse(yaml, "input").expect("valid YAML");
    let mut index = Index::new("").with_placeholders();
    index.apply(documents.into_iter().map(|document| {
        let resource = Resource {
            key: document.resource.key,
            labels: document.resource.labels,
            spec: document.resource.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        (resource.key.clone(), Some(Arc::new(resource)))
    }));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "client".to_owned(),
    };
    let view = index.sidecar(&id).expect("Dataplane exists");
    let rendered = render_sidecar(&view, None, &DataplaneFeatures::default());
    assert_eq!(rendered.errors, []);
    rendered.resources
}

fn with_runtime(snapshot: &XdsSnapshot) -> Vec<TypedResource> {
    let snapshot = snapshot
        .iter()
        .map(|(type_url, resource)| (type_url, XdsResource::clone(resource)));
    snapshot.chain([runtime()]).collect()
}

/// Builds two outbounds that both route to the service `old` or `new`. The `cut` listener has its
/// destination inline, as rendered. The `kept` listener gets it through ECDS or RDS.
fn outbounds(
    [kept, cut]: [SocketAddr; 2],
    (protocol, to): (&str, &str),
    services: [(&str, SocketAddr); 2],
) -> Vec<TypedResource> {
    let outbound = |addr: SocketAddr, service: &str| {
        let address = addr.ip();
        let port = addr.port();
        format!("{{address: {address}, port: {port}, tags: {{kuma.io/service: {service}}}}}")
    };
    let services = services.map(|(name, addr)| {
        let address = addr.ip();
        let port = addr.port();
        format!(
            "---\ntype: Dataplane\nmesh: default\nname: {name}\nnetworking: {{address: {address}, inbound: [{{port: {port}, tags: \
             {{kuma.io/service: {name}, kuma.io/protocol: {protocol}}}}}]}}\n"
        )
    });
    let plain = render(&format!(
        "type: Dataplane\nmesh: default\nname: client\nnetworking:\n  address: {}\n  \
         gateway: {{type: DELEGATED, tags: {{kuma.io/service: client}}}}\n  outbound: [{}, {}]\n{}---\n\
         type: TrafficRoute\nmesh: default\nname: all\nsources: [{{match: {{kuma.io/service: '*'}}}}]\n\
         destinations: [{{match: {{kuma.io/service: '*'}}}}]\nconf: {{destination: {{kuma.io/service: {to}}}}}\n",
        kept.ip(),
        outbound(kept, "kept"),
        outbound(cut, "cut"),
        services.concat(),
    ));
    let mut sent = split_sidecar_listeners(&plain);
    let listener = format!("outbound:{cut}");
    let inline = plain.get(TypeUrl::Listener, &listener);
    sent.insert(TypeUrl::Listener, inline.expect("listener exists").clone());
    for type_url in [TypeUrl::ExtensionConfig, TypeUrl::Route] {
        sent.remove(type_url, &format!("{listener}:*"));
    }
    with_runtime(&sent)
}

async fn check_destination_change(address: Ipv4Addr, api: &str, protocol: &str) {
    let mut fixture = Fixture::start(address, api).await;
    let backend_ip = Ipv4Addr::new(127, 0, 0, 80);
    let services = [
        (
            "old",
            EchoServer::start((backend_ip, 0), "old").await.address,
        ),
        (
            "new",
            EchoServer::start((backend_ip, 0), "new").await.address,
        ),
    ];
    let at = [(); 2].map(|()| SocketAddr::from((address, free_port(address))));
    fixture.apply(&outbounds(at, (protocol, "old"), services));
    fixture.wait_for_ack().await;
    let mut clients = Vec::new();
    for at in at {
        fixture
            .wait_for_response(at, |response| response.body == "old")
            .await;
        let mut client = Client::connect(at).await.expect("failed to connect");
        assert_eq!(
            client
                .get("gateway", "/")
                .await
                .expect("request failed")
                .body,
            "old"
        );
        clients.push(client);
    }
    fixture.apply(&outbounds(at, (protocol, "new"), services));
    fixture.wait_for_ack().await;
    fixture
        .wait_for_response(at[0], |response| response.body == "new")
        .await;
    let [kept, cut] = &mut clients[..] else {
        panic!("expected two clients");
    };
    let until_closed = async { while cut.get("gateway", "/").await.is_ok() {} };
    let closed = timeout(TIMEOUT, until_closed).await;
    closed.expect("Envoy should close the connections of a changed listener");
    let response = kept
        .get("gateway", "/")
        .await
        .expect("the connection should stay open");
    let expected = if protocol == "tcp" { "old" } else { "new" };
    assert_eq!(response.body, expected, "{api}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_tcp_connection_survives_destination_change() {
    check_destination_change(Ipv4Addr::new(127, 0, 0, 81), "DELTA_GRPC", "tcp").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_http_connection_is_reused_for_new_destination() {
    check_destination_change(Ipv4Addr::new(127, 0, 0, 82), "GRPC", "http").await;
}

/// MySQL clients send nothing until they receive the server's greeting.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_server_first_protocol_works_for_plaintext_client_in_permissive_mesh() {
    const GREETING: &[u8] = b"5.7.44";
    let address = Ipv4Addr::new(127, 0, 0, 83);
    let mut fixture = Fixture::start(address, "DELTA_GRPC").await;
    let database = TcpListener::bind((address, 0))
        .await
        .expect("failed to bind");
    let service_port = database
        .local_addr()
        .expect("listener has an address")
        .port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = database.accept().await {
            let _ = client.write_all(GREETING).await;
        }
    });
    let port = free_port(address);
    let mut snapshot = render(&format!(
        "type: Mesh\nname: default\nmtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin, mode: PERMISSIVE}}]}}\n---\n\
         type: Dataplane\nmesh: default\nname: client\nnetworking: {{address: {address}, inbound: [{{port: {port}, servicePort: {service_port}, \
         tags: {{kuma.io/service: database, kuma.io/protocol: tcp}}}}]}}\n"
    ));
    let ca = include_str!("../../../pipeline/tests/tls/rsa-2048.crt");
    let key = include_str!("../../../pipeline/tests/tls/prime256v1.key");
    let chain = include_str!("../../../pipeline/tests/tls/prime256v1.crt");
    for secret in [
        secret::identity("default", chain, &SecretString::new(key)),
        secret::trust_bundle(&SecretName::ca("default"), ca),
    ] {
        snapshot.insert(TypeUrl::Secret, secret);
    }
    fixture.apply(&with_runtime(&split_sidecar_listeners(&snapshot)));
    fixture.wait_for_ack().await;
    let greeted = async {
        let mut client = TcpStream::connect((address, port)).await?;
        let mut greeting = [0; GREETING.len()];
        client.read_exact(&mut greeting).await?;
        std::io::Result::Ok(greeting)
    };
    let greeted = timeout(TIMEOUT, greeted)
        .await
        .expect("timed out waiting for the greeting");
    assert_eq!(greeted.expect("failed to read the greeting"), GREETING);
}

/// Starts a server that responds with more headers than Envoy accepts by default.
async fn serve_many_cookies(address: Ipv4Addr) -> SocketAddr {
    let listener = TcpListener::bind((address, 0))
        .await
        .expect("failed to bind");
    let addr = listener.local_addr().expect("listener has an address");
    let cookies: String = (0..150)
        .map(|n| format!("set-cookie: c{n}=1\r\n"))
        .collect();
    let response = format!("HTTP/1.1 200 OK\r\n{cookies}content-length: 0\r\n\r\n");
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let response = response.clone();
            tokio::spawn(async move {
                while read_head(&mut client).await.is_ok() {
                    if client.write_all(response.as_bytes()).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    addr
}

/// Reads a request or response up to the end of its headers.
async fn read_head(stream: &mut TcpStream) -> std::io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// Covers HTTP/1.0 (load balancer probes, nginx's former default), Apache HttpClient's TLS upgrade
/// header, many headers and large cookies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Envoy"]
async fn e2e_sidecar_accepts_legacy_clients_and_large_headers() {
    let address = Ipv4Addr::new(127, 0, 0, 84);
    let mut fixture = Fixture::start(address, "DELTA_GRPC").await;
    let service = serve_many_cookies(address).await.port();
    let [inbound, outbound] = [(); 2].map(|()| free_port(address));
    let sent = split_sidecar_listeners(&render(&format!(
        "type: Dataplane\nmesh: default\nname: client\nnetworking:\n  address: {address}\n  inbound: [{{port: {inbound}, servicePort: {service}, \
         tags: {{kuma.io/service: client, kuma.io/protocol: http}}}}]\n  \
         outbound: [{{address: {address}, port: {outbound}, tags: {{kuma.io/service: server}}}}]\n---\n\
         type: Dataplane\nmesh: default\nname: server\nnetworking: {{address: {address}, inbound: [{{port: {service}, \
         tags: {{kuma.io/service: server, kuma.io/protocol: http}}}}]}}\n"
    )));
    fixture.apply(&with_runtime(&sent));
    fixture.wait_for_ack().await;
    let many: String = (0..150).map(|n| format!("x-{n}: 1\r\n")).collect();
    let long = "x".repeat(70_000);
    let send = async |port: u16, request: &str| {
        let mut client = TcpStream::connect((address, port)).await?;
        client.write_all(request.as_bytes()).await?;
        read_head(&mut client).await
    };
    for port in [inbound, outbound] {
        let ready = async {
            while !send(port, "GET / HTTP/1.1\r\nhost: a\r\n\r\n")
                .await
                .is_ok_and(|response| response.starts_with("HTTP/1.1 200"))
            {
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, ready)
            .await
            .expect("timed out waiting for the listener");
        for request in [
            "GET / HTTP/1.0\r\n\r\n",
            "GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: TLS/1.2\r\n\r\n",
            &format!("GET / HTTP/1.1\r\nhost: a\r\n{many}\r\n"),
            &format!("GET / HTTP/1.1\r\nhost: a\r\ncookie: {long}\r\n\r\n"),
        ] {
            let response = timeout(TIMEOUT, send(port, request)).await;
            let response = response
                .expect("timed out waiting for the response")
                .expect("failed to read the response");
            let status = response.split(' ').nth(1);
            assert_eq!(status, Some("200"), "{request}\n{response}");
            assert_eq!(response.matches("set-cookie").count(), 150);
        }
    }
}
