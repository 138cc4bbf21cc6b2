//! A proxy beside an application: new destinations cut no connection, and who speaks first is heard.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use torii_mesh::{Index, ProxyId};
use torii_render::tls::{CaBundle, SecretString, secret};
use torii_render::{
    DataplaneFeatures, TypeUrl, XdsResource, XdsSnapshot, lasting_sidecar, render_sidecar,
};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

use crate::backend::{self, Client};
use crate::config::{One, runtime};
use crate::process::free_port;
use crate::world::World;

/// Longer than anything takes.
const DEADLINE: Duration = Duration::from_secs(60);

/// Renders the configuration of the Dataplane `client`.
fn rendered(yaml: &str) -> XdsSnapshot {
    let documents = universal::parse(yaml, "input").expect("they are right");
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
    let view = index.sidecar(&id).expect("it is there");
    let rendered = render_sidecar(&view, None, &DataplaneFeatures::default());
    assert_eq!(rendered.errors, []);
    rendered.parts
}

fn all(parts: &XdsSnapshot) -> Vec<One> {
    let parts = parts
        .iter()
        .map(|(of, part)| (of, XdsResource::clone(part)));
    parts.chain([runtime()]).collect()
}

/// Two outbounds, both of which lead to the service `old` or `new`. What is sent on is in the listener of `cut`, as generators
/// write it, and comes by itself to the other one.
fn outbounds(
    [kept, cut]: [SocketAddr; 2],
    (protocol, to): (&str, &str),
    services: [(&str, SocketAddr); 2],
) -> Vec<One> {
    let outbound = |at: SocketAddr, service: &str| {
        let (address, port) = (at.ip(), at.port());
        format!("{{address: {address}, port: {port}, tags: {{kuma.io/service: {service}}}}}")
    };
    let services = services.map(|(name, at)| {
        let (address, port) = (at.ip(), at.port());
        format!(
            "---\ntype: Dataplane\nmesh: default\nname: {name}\nnetworking: {{address: {address}, inbound: [{{port: {port}, tags: \
             {{kuma.io/service: {name}, kuma.io/protocol: {protocol}}}}}]}}\n"
        )
    });
    let plain = rendered(&format!(
        "type: Dataplane\nmesh: default\nname: client\nnetworking:\n  address: {}\n  \
         gateway: {{type: DELEGATED, tags: {{kuma.io/service: client}}}}\n  outbound: [{}, {}]\n{}---\n\
         type: TrafficRoute\nmesh: default\nname: all\nsources: [{{match: {{kuma.io/service: '*'}}}}]\n\
         destinations: [{{match: {{kuma.io/service: '*'}}}}]\nconf: {{destination: {{kuma.io/service: {to}}}}}\n",
        kept.ip(),
        outbound(kept, "kept"),
        outbound(cut, "cut"),
        services.concat(),
    ));
    let mut sent = lasting_sidecar(&plain);
    let listener = format!("outbound:{cut}");
    let whole = plain.get(TypeUrl::Listener, &listener);
    sent.insert(TypeUrl::Listener, whole.expect("it listens").clone());
    for of in [TypeUrl::ExtensionConfig, TypeUrl::Route] {
        sent.remove(of, &format!("{listener}:*"));
    }
    all(&sent)
}

async fn new_destinations_cut_no_connection(address: Ipv4Addr, api: &str, protocol: &str) {
    let Some(mut world) = World::start(address, api).await else {
        return;
    };
    let elsewhere = Ipv4Addr::new(127, 0, 0, 80);
    let services = [
        ("old", backend::serve(elsewhere, "old").await),
        ("new", backend::serve(elsewhere, "new").await),
    ];
    let at = [(); 2].map(|()| SocketAddr::from((address, free_port(address))));
    world.apply(&outbounds(at, (protocol, "old"), services));
    world.acknowledged().await;
    let mut clients = Vec::new();
    for at in at {
        world.answers(at, |answer| answer.body == "old").await;
        let mut client = Client::connect(at).await.expect("it listens");
        assert_eq!(client.get().await.expect("it answers").body, "old");
        clients.push(client);
    }
    world.apply(&outbounds(at, (protocol, "new"), services));
    world.acknowledged().await;
    world.answers(at[0], |answer| answer.body == "new").await;
    let [kept, cut] = &mut clients[..] else {
        panic!("there are two");
    };
    let ends = async { while cut.get().await.is_ok() {} };
    let ended = timeout(DEADLINE, ends).await;
    ended.expect("Envoy ends the connections of a listener that has changed");
    let answer = kept.get().await.expect("it is still connected");
    let expected = if protocol == "tcp" { "old" } else { "new" };
    assert_eq!(answer.body, expected, "{api}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_bytes_go_on_when_new_connections_of_an_application_go_elsewhere() {
    new_destinations_cut_no_connection(Ipv4Addr::new(127, 0, 0, 81), "DELTA_GRPC", "tcp").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_requests_of_an_application_go_elsewhere_on_the_same_connection() {
    new_destinations_cut_no_connection(Ipv4Addr::new(127, 0, 0, 82), "GRPC", "http").await;
}

/// Clients of MySQL send nothing before the greeting.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_a_client_without_a_proxy_is_greeted_in_a_permissive_mesh() {
    const GREETING: &[u8] = b"5.7.44";
    let address = Ipv4Addr::new(127, 0, 0, 83);
    let Some(mut world) = World::start(address, "DELTA_GRPC").await else {
        return;
    };
    let database = TcpListener::bind((address, 0)).await.expect("it is local");
    let own = database.local_addr().expect("it is bound").port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = database.accept().await {
            let _ = client.write_all(GREETING).await;
        }
    });
    let port = free_port(address);
    let mut parts = rendered(&format!(
        "type: Mesh\nname: default\nmtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin, mode: PERMISSIVE}}]}}\n---\n\
         type: Dataplane\nmesh: default\nname: client\nnetworking: {{address: {address}, inbound: [{{port: {port}, servicePort: {own}, \
         tags: {{kuma.io/service: database, kuma.io/protocol: tcp}}}}]}}\n"
    ));
    let ca = CaBundle::parse(include_bytes!("../../../render/tests/tls/rsa-2048.crt"));
    let key = include_str!("../../../render/tests/tls/prime256v1.key");
    let chain = include_str!("../../../render/tests/tls/prime256v1.crt");
    for secret in [
        secret::identity("default", chain, &SecretString::new(key)),
        secret::ca("default", &ca.expect("it is one")),
    ] {
        parts.insert(TypeUrl::Secret, secret);
    }
    world.apply(&all(&lasting_sidecar(&parts)));
    world.acknowledged().await;
    let greeted = async {
        let mut client = TcpStream::connect((address, port)).await?;
        let mut greeting = [0; GREETING.len()];
        client.read_exact(&mut greeting).await?;
        std::io::Result::Ok(greeting)
    };
    let greeted = timeout(DEADLINE, greeted).await.expect("somebody speaks");
    assert_eq!(greeted.expect("it is not cut off"), GREETING);
}

/// Answers every request with more lines of headers than Envoy takes by itself.
async fn many_cookies(address: Ipv4Addr) -> SocketAddr {
    let listener = TcpListener::bind((address, 0)).await.expect("it is local");
    let at = listener.local_addr().expect("it is bound");
    let cookies: String = (0..150)
        .map(|n| format!("set-cookie: c{n}=1\r\n"))
        .collect();
    let answer = format!("HTTP/1.1 200 OK\r\n{cookies}content-length: 0\r\n\r\n");
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let answer = answer.clone();
            tokio::spawn(async move {
                while head(&mut client).await.is_ok() {
                    if client.write_all(answer.as_bytes()).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    at
}

/// A request or an answer, to the end of its headers.
async fn head(stream: &mut TcpStream) -> std::io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// Clients of every age: probes of balancers, nginx with its former settings, Apache's HttpClient, and whoever has collected cookies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e2e_clients_of_every_age_and_long_headers_pass_an_applications_proxy() {
    let address = Ipv4Addr::new(127, 0, 0, 84);
    let Some(mut world) = World::start(address, "DELTA_GRPC").await else {
        return;
    };
    let service = many_cookies(address).await.port();
    let [inbound, outbound] = [(); 2].map(|()| free_port(address));
    let sent = lasting_sidecar(&rendered(&format!(
        "type: Dataplane\nmesh: default\nname: client\nnetworking:\n  address: {address}\n  inbound: [{{port: {inbound}, servicePort: {service}, \
         tags: {{kuma.io/service: client, kuma.io/protocol: http}}}}]\n  \
         outbound: [{{address: {address}, port: {outbound}, tags: {{kuma.io/service: server}}}}]\n---\n\
         type: Dataplane\nmesh: default\nname: server\nnetworking: {{address: {address}, inbound: [{{port: {service}, \
         tags: {{kuma.io/service: server, kuma.io/protocol: http}}}}]}}\n"
    )));
    world.apply(&all(&sent));
    world.acknowledged().await;
    let many: String = (0..150).map(|n| format!("x-{n}: 1\r\n")).collect();
    let long = "x".repeat(70_000);
    let asked = async |port: u16, request: &str| {
        let mut client = TcpStream::connect((address, port)).await?;
        client.write_all(request.as_bytes()).await?;
        head(&mut client).await
    };
    for port in [inbound, outbound] {
        let serves = async {
            while !asked(port, "GET / HTTP/1.1\r\nhost: a\r\n\r\n")
                .await
                .is_ok_and(|answer| answer.starts_with("HTTP/1.1 200"))
            {
                tokio::task::yield_now().await;
            }
        };
        timeout(DEADLINE, serves).await.expect("it is served");
        for request in [
            "GET / HTTP/1.0\r\n\r\n",
            "GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: TLS/1.2\r\n\r\n",
            &format!("GET / HTTP/1.1\r\nhost: a\r\n{many}\r\n"),
            &format!("GET / HTTP/1.1\r\nhost: a\r\ncookie: {long}\r\n\r\n"),
        ] {
            let answer = timeout(DEADLINE, asked(port, request)).await;
            let answer = answer.expect("somebody answers").expect("to the end");
            let status = answer.split(' ').nth(1);
            assert_eq!(status, Some("200"), "{request}\n{answer}");
            assert_eq!(answer.matches("set-cookie").count(), 150);
        }
    }
}
