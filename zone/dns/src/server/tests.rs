//! Tests the server over real sockets, with fake upstream resolvers that answer, return REFUSED or
//! time out.

use simple_dns::rdata::{A, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, TYPE};

use super::*;

const LOOPBACK: &str = "127.0.0.1";

/// A running server and the senders that control its inputs.
struct Fixture {
    port: u16,
    table_tx: watch::Sender<Option<Arc<DnsTable>>>,
    refreshes: mpsc::Receiver<DnsRefreshRequest>,
    servers: watch::Sender<Vec<SocketAddr>>,
    _task: JoinSet<()>,
}

async fn start_server(servers: Vec<SocketAddr>) -> Fixture {
    let server = loop {
        // A free TCP port may be in use for UDP.
        if let Ok(server) = DnsServer::bind(0).await {
            break server;
        }
    };
    let port = server.port().unwrap();
    let table =
        DnsTable::parse(br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2"]}]}"#).unwrap();
    let (table_tx, table_rx) = watch::channel(Some(Arc::new(table)));
    let (servers, servers_rx) = watch::channel(servers);
    let (refresh, refreshes) = mpsc::channel(1);
    let mut task = JoinSet::new();
    task.spawn(server.serve(DnsSources {
        table: table_rx,
        refresh,
        servers: servers_rx,
        suffix: Suffix::default(),
        is_reachable: |_| true,
    }));
    Fixture {
        port,
        table_tx,
        refreshes,
        servers,
        _task: task,
    }
}

fn build_query(name: &str) -> Vec<u8> {
    let mut packet = Packet::new_query(rand::random());
    let name = Name::new(name).unwrap();
    packet.questions.push(Question::new(
        name,
        QTYPE::TYPE(TYPE::A),
        CLASS::IN.into(),
        false,
    ));
    packet.build_bytes_vec().unwrap()
}

/// Returns the address in a response, or the response code if there is no address.
fn summarize(query: &[u8], answer: &[u8]) -> String {
    let packet = Packet::parse(answer).unwrap();
    assert_eq!(answer[..2], query[..2]);
    match packet.answers.first().map(|record| &record.rdata) {
        Some(RData::A(record)) => Ipv4Addr::from(record.address).to_string(),
        _ => format!("{:?}", packet.rcode()),
    }
}

async fn query_udp(host: &str, port: u16, query: &[u8]) -> String {
    let socket = UdpSocket::bind((host, 0)).await.unwrap();
    socket.connect((host, port)).await.unwrap();
    socket.send(query).await.unwrap();
    let mut buffer = [0; 4096];
    let length = socket.recv(&mut buffer).await.unwrap();
    summarize(query, &buffer[..length])
}

async fn query_tcp(port: u16, query: &[u8]) -> String {
    let mut stream = TcpStream::connect((LOOPBACK, port)).await.unwrap();
    write_message(&mut stream, query).await.unwrap();
    summarize(query, &read_message(&mut stream).await.unwrap())
}

/// Behavior of a fake upstream resolver.
#[derive(Clone, Copy)]
enum Behavior {
    Answer([u8; 4]),
    Refused,
    Silent,
    /// Answers every query except for `slow.example`.
    AnswerUnlessSlow([u8; 4]),
    NxDomain,
}

/// Starts a fake upstream resolver on UDP and TCP. The returned channel receives the source address
/// and ID of each UDP query.
async fn fake_upstream(
    behavior: Behavior,
) -> (SocketAddr, mpsc::UnboundedReceiver<(SocketAddr, u16)>) {
    let (queries_tx, queries) = mpsc::unbounded_channel();
    let (udp, tcp) = loop {
        let udp = UdpSocket::bind((LOOPBACK, 0)).await.unwrap();
        if let Ok(tcp) = TcpListener::bind(udp.local_addr().unwrap()).await {
            break (udp, tcp);
        }
    };
    let address = udp.local_addr().unwrap();
    let answer = move |packet: &[u8]| {
        let mut packet = Packet::parse(packet).unwrap();
        packet.set_flags(PacketFlag::RESPONSE);
        let slow = packet.questions[0].qname.to_string() == "slow.example";
        match behavior {
            Behavior::AnswerUnlessSlow(_) if slow => return None,
            Behavior::Answer(address) | Behavior::AnswerUnlessSlow(address) => {
                let data = RData::A(A {
                    address: Ipv4Addr::from(address).into(),
                });
                let name = packet.questions[0].qname.clone();
                packet
                    .answers
                    .push(ResourceRecord::new(name, CLASS::IN, 60, data));
            }
            Behavior::Refused => *packet.rcode_mut() = RCODE::Refused,
            Behavior::NxDomain => *packet.rcode_mut() = RCODE::NameError,
            Behavior::Silent => return None,
        }
        Some(packet.build_bytes_vec().unwrap())
    };
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok((length, from)) = udp.recv_from(&mut buffer).await {
            let _ = queries_tx.send((from, u16::from_be_bytes([buffer[0], buffer[1]])));
            if let Some(answer) = answer(&buffer[..length]) {
                udp.send_to(&answer, from).await.unwrap();
            }
        }
    });
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = tcp.accept().await {
            let packet = read_message(&mut stream).await.unwrap();
            if let Some(answer) = answer(&packet) {
                write_message(&mut stream, &answer).await.unwrap();
            }
        }
    });
    (address, queries)
}

#[tokio::test]
async fn resolves_mesh_and_upstream_names_over_udp_and_tcp() {
    let (public, _queries) = fake_upstream(Behavior::Answer([192, 0, 2, 1])).await;
    let fixture = start_server(vec![public]).await;
    for (name, expected) in [
        ("backend.mesh.", "240.0.0.2"),
        ("example.com.", "192.0.2.1"),
    ] {
        let query = build_query(name);
        assert_eq!(query_udp(LOOPBACK, fixture.port, &query).await, expected);
        assert_eq!(query_tcp(fixture.port, &query).await, expected);
        if UdpSocket::bind("[::1]:0").await.is_ok() {
            assert_eq!(query_udp("::1", fixture.port, &query).await, expected);
        }
    }
}

#[tokio::test]
async fn failing_upstream_is_skipped() {
    let (refusing, _queries) = fake_upstream(Behavior::Refused).await;
    let (silent, mut queries) = fake_upstream(Behavior::Silent).await;
    let (public, _queries) = fake_upstream(Behavior::Answer([192, 0, 2, 1])).await;
    // No server listens on this address.
    let dead = UdpSocket::bind((LOOPBACK, 0))
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let fixture = start_server(vec![dead, refusing, silent, public]).await;
    assert_eq!(
        query_udp(LOOPBACK, fixture.port, &build_query("a.example.")).await,
        "192.0.2.1"
    );
    assert!(queries.try_recv().is_ok());

    fixture.servers.send_replace(vec![refusing]);
    let response = query_udp(LOOPBACK, fixture.port, &build_query("example.com.")).await;
    assert_eq!(response, "Refused");
    fixture.servers.send_replace(vec![dead]);
    let failed = query_udp(LOOPBACK, fixture.port, &build_query("example.com.")).await;
    assert_eq!(failed, "ServerFailure");
    // Mesh hostnames resolve even if all upstream resolvers fail.
    assert_eq!(
        query_udp(LOOPBACK, fixture.port, &build_query("backend.mesh.")).await,
        "240.0.0.2"
    );
}

/// Internal names may be known only to the first resolver, so the second resolver's NXDOMAIN must
/// not be used while the first is up.
#[tokio::test]
async fn upstream_keeps_priority_after_one_timeout() {
    let (internal, _queries) = fake_upstream(Behavior::AnswerUnlessSlow([10, 0, 0, 1])).await;
    let (public, _queries) = fake_upstream(Behavior::NxDomain).await;
    let fixture = start_server(vec![internal, public]).await;
    for (name, expected) in [
        ("slow.example.", "NameError"),
        ("printer.house.", "10.0.0.1"),
    ] {
        assert_eq!(
            query_udp(LOOPBACK, fixture.port, &build_query(name)).await,
            expected
        );
    }
}

#[tokio::test]
async fn server_does_not_forward_to_itself() {
    let (public, mut queries) = fake_upstream(Behavior::Answer([192, 0, 2, 1])).await;
    let fixture = start_server(Vec::new()).await;
    let own_address = SocketAddr::from(([127, 0, 0, 1], fixture.port));
    fixture.servers.send_replace(vec![own_address, public]);
    let answer = query_udp(LOOPBACK, fixture.port, &build_query("example.com.")).await;
    assert_eq!(answer, "192.0.2.1");
    assert!(queries.recv().await.is_some());
    assert!(
        queries.try_recv().is_err(),
        "expected exactly one upstream query"
    );
}

#[tokio::test]
async fn table_updates_apply_while_running() {
    let (public, _queries) = fake_upstream(Behavior::Answer([192, 0, 2, 1])).await;
    let fixture = start_server(vec![public]).await;
    fixture.table_tx.send_replace(None);
    let early = query_udp(LOOPBACK, fixture.port, &build_query("backend.mesh.")).await;
    assert_eq!(early, "ServerFailure");
    let table = DnsTable::parse(br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.9"]}]}"#);
    fixture
        .table_tx
        .send_replace(Some(Arc::new(table.unwrap())));
    assert_eq!(
        query_udp(LOOPBACK, fixture.port, &build_query("backend.mesh.")).await,
        "240.0.0.9"
    );
}

#[tokio::test]
async fn unknown_mesh_hostname_is_answered_from_refreshed_table() {
    let mut fixture = start_server(Vec::new()).await;
    for (name, over_tcp) in [("udp.mesh", false), ("tcp.mesh", true)] {
        let port = fixture.port;
        let query = build_query(name);
        let client = async {
            if over_tcp {
                query_tcp(port, &query).await
            } else {
                query_udp(LOOPBACK, port, &query).await
            }
        };
        let refresh = async {
            let _request = fixture.refreshes.recv().await.unwrap();
            let table = format!(r#"{{"records":[{{"name":"{name}","ips":["240.0.0.7"]}}]}}"#);
            let table = DnsTable::parse(table.as_bytes()).unwrap();
            fixture.table_tx.send_replace(Some(Arc::new(table)));
        };
        assert_eq!(tokio::join!(client, refresh).0, "240.0.0.7", "{name}");
    }
}

#[tokio::test]
async fn only_unknown_mesh_hostnames_request_refresh_and_do_not_depend_on_it() {
    let (public, _queries) = fake_upstream(Behavior::NxDomain).await;
    let fixture = start_server(vec![public]).await;
    for name in ["backend.mesh", "example.com"] {
        query_udp(LOOPBACK, fixture.port, &build_query(name)).await;
        assert!(fixture.refreshes.is_empty(), "{name}");
    }
    // No refresh happens. The first query times out, and the second finds the channel full.
    for _ in 0..2 {
        let answer = query_udp(LOOPBACK, fixture.port, &build_query("unknown.mesh")).await;
        assert_eq!((answer.as_str(), fixture.refreshes.len()), ("NameError", 1));
    }
}

#[tokio::test]
async fn upstream_query_ids_and_ports_are_random() {
    let (public, mut queries) = fake_upstream(Behavior::Answer([192, 0, 2, 1])).await;
    let fixture = start_server(vec![public]).await;
    let same = build_query("example.com");
    let mut received = Vec::new();
    for _ in 0..20 {
        query_udp(LOOPBACK, fixture.port, &same).await;
        received.push(queries.recv().await.unwrap());
    }
    let mut ids: Vec<u16> = received.iter().map(|(_, id)| *id).collect();
    let mut ports: Vec<u16> = received.iter().map(|(from, _)| from.port()).collect();
    for numbers in [&mut ids, &mut ports] {
        let sequential = numbers
            .windows(2)
            .filter(|pair| pair[0].abs_diff(pair[1]) <= 2)
            .count();
        assert!(sequential < 5, "{numbers:?}");
        numbers.sort_unstable();
        numbers.dedup();
        assert!(numbers.len() > 15, "{numbers:?}");
    }
}

#[tokio::test]
async fn query_flood_uses_bounded_sockets_and_mesh_hostnames_still_resolve() {
    let (silent, mut queries) = fake_upstream(Behavior::Silent).await;
    let fixture = start_server(vec![silent]).await;
    let flood = UdpSocket::bind((LOOPBACK, 0)).await.unwrap();
    flood.connect((LOOPBACK, fixture.port)).await.unwrap();
    let packet = build_query("example.com");
    let mut buffer = [0; 512];
    // Send queries until the server rejects one as over the limit.
    let mut sent = 0;
    let response = loop {
        flood.send(&packet).await.unwrap();
        sent += 1;
        match flood.try_recv(&mut buffer) {
            Ok(length) => break summarize(&packet, &buffer[..length]),
            Err(_) => tokio::task::yield_now().await,
        }
        assert!(sent < 1_000_000);
    };
    assert_eq!(response, "ServerFailure");
    assert_eq!(
        query_udp(LOOPBACK, fixture.port, &build_query("backend.mesh.")).await,
        "240.0.0.2"
    );
    let mut sockets = std::collections::HashSet::new();
    while let Ok((from, _)) = queries.try_recv() {
        sockets.insert(from);
    }
    assert!(sockets.len() <= 1024, "{}", sockets.len());
}
