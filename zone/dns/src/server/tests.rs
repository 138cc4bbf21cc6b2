//! A server with real sockets, and servers of the machine that answer, refuse, or say nothing.

use simple_dns::rdata::{A, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, TYPE};
use tokio::sync::mpsc;

use super::*;

const HERE: &str = "127.0.0.1";

/// A server for `names`, with these others.
struct Setup {
    port: u16,
    names: watch::Sender<Option<Arc<DnsTable>>>,
    servers: watch::Sender<Vec<SocketAddr>>,
    _task: JoinSet<()>,
}

async fn setup(servers: Vec<SocketAddr>) -> Setup {
    let server = loop {
        // The port of one protocol may be taken for another.
        if let Ok(server) = DnsServer::bind(0).await {
            break server;
        }
    };
    let port = server.port().unwrap();
    let table =
        DnsTable::parse(br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2"]}]}"#).unwrap();
    let (names, names_of) = watch::channel(Some(Arc::new(table)));
    let (servers, servers_of) = watch::channel(servers);
    let mut task = JoinSet::new();
    task.spawn(server.serve(DnsSources {
        names: names_of,
        servers: servers_of,
        suffix: Suffix::default(),
        leads: |_| true,
    }));
    Setup {
        port,
        names,
        servers,
        _task: task,
    }
}

fn question(name: &str) -> Vec<u8> {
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

/// The address in an answer, else its code.
fn read(question: &[u8], answer: &[u8]) -> String {
    let packet = Packet::parse(answer).unwrap();
    assert_eq!(answer[..2], question[..2]);
    match packet.answers.first().map(|record| &record.rdata) {
        Some(RData::A(found)) => Ipv4Addr::from(found.address).to_string(),
        _ => format!("{:?}", packet.rcode()),
    }
}

async fn ask(host: &str, port: u16, question: &[u8]) -> String {
    let socket = UdpSocket::bind((host, 0)).await.unwrap();
    socket.connect((host, port)).await.unwrap();
    socket.send(question).await.unwrap();
    let mut buffer = [0; 4096];
    let length = socket.recv(&mut buffer).await.unwrap();
    read(question, &buffer[..length])
}

async fn ask_tcp(port: u16, question: &[u8]) -> String {
    let mut stream = TcpStream::connect((HERE, port)).await.unwrap();
    write_message(&mut stream, question).await.unwrap();
    read(question, &read_message(&mut stream).await.unwrap())
}

/// Behaviour of a server of the machine when it is asked.
#[derive(Clone, Copy)]
enum Manner {
    Says([u8; 4]),
    Refuses,
    SaysNothing,
    /// Says nothing when it is asked for `slow.example`.
    SaysUnlessSlow([u8; 4]),
    KnowsNoName,
}

/// Such a server, over UDP and TCP; whoever asks it is told to `asked` with the question's id.
async fn other(manner: Manner) -> (SocketAddr, mpsc::UnboundedReceiver<(SocketAddr, u16)>) {
    let (tell, asked) = mpsc::unbounded_channel();
    let (udp, tcp) = loop {
        let udp = UdpSocket::bind((HERE, 0)).await.unwrap();
        if let Ok(tcp) = TcpListener::bind(udp.local_addr().unwrap()).await {
            break (udp, tcp);
        }
    };
    let address = udp.local_addr().unwrap();
    let answer = move |packet: &[u8]| {
        let mut packet = Packet::parse(packet).unwrap();
        packet.set_flags(PacketFlag::RESPONSE);
        let slow = packet.questions[0].qname.to_string() == "slow.example";
        match manner {
            Manner::SaysUnlessSlow(_) if slow => return None,
            Manner::Says(address) | Manner::SaysUnlessSlow(address) => {
                let data = RData::A(A {
                    address: Ipv4Addr::from(address).into(),
                });
                let name = packet.questions[0].qname.clone();
                packet
                    .answers
                    .push(ResourceRecord::new(name, CLASS::IN, 60, data));
            }
            Manner::Refuses => *packet.rcode_mut() = RCODE::Refused,
            Manner::KnowsNoName => *packet.rcode_mut() = RCODE::NameError,
            Manner::SaysNothing => return None,
        }
        Some(packet.build_bytes_vec().unwrap())
    };
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok((length, from)) = udp.recv_from(&mut buffer).await {
            let _ = tell.send((from, u16::from_be_bytes([buffer[0], buffer[1]])));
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
    (address, asked)
}

#[tokio::test]
async fn names_of_the_mesh_and_of_the_world_are_answered_however_they_are_asked() {
    let (world, _asked) = other(Manner::Says([192, 0, 2, 1])).await;
    let setup = setup(vec![world]).await;
    for (name, expected) in [
        ("backend.mesh.", "240.0.0.2"),
        ("example.com.", "192.0.2.1"),
    ] {
        let question = question(name);
        assert_eq!(ask(HERE, setup.port, &question).await, expected);
        assert_eq!(ask_tcp(setup.port, &question).await, expected);
        if UdpSocket::bind("[::1]:0").await.is_ok() {
            assert_eq!(ask("::1", setup.port, &question).await, expected);
        }
    }
}

#[tokio::test]
async fn a_server_that_refuses_or_is_silent_is_passed_over() {
    let (refusing, _refused) = other(Manner::Refuses).await;
    let (silent, mut asked) = other(Manner::SaysNothing).await;
    let (world, _asked) = other(Manner::Says([192, 0, 2, 1])).await;
    // Where nobody listens at all.
    let dead = UdpSocket::bind((HERE, 0))
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let setup = setup(vec![dead, refusing, silent, world]).await;
    assert_eq!(
        ask(HERE, setup.port, &question("a.example.")).await,
        "192.0.2.1"
    );
    assert!(asked.try_recv().is_ok());

    setup.servers.send_replace(vec![refusing]);
    let refused = ask(HERE, setup.port, &question("example.com.")).await;
    assert_eq!(refused, "Refused");
    setup.servers.send_replace(vec![dead]);
    let failed = ask(HERE, setup.port, &question("example.com.")).await;
    assert_eq!(failed, "ServerFailure");
    // Whatever becomes of the others.
    assert_eq!(
        ask(HERE, setup.port, &question("backend.mesh.")).await,
        "240.0.0.2"
    );
}

/// Only the first one may know the names of the house: that the second one does not is no answer while the first one lives.
#[tokio::test]
async fn a_server_that_was_slow_once_is_still_the_first() {
    let (house, _asked) = other(Manner::SaysUnlessSlow([10, 0, 0, 1])).await;
    let (world, _asked) = other(Manner::KnowsNoName).await;
    let setup = setup(vec![house, world]).await;
    for (name, expected) in [
        ("slow.example.", "NameError"),
        ("printer.house.", "10.0.0.1"),
    ] {
        assert_eq!(ask(HERE, setup.port, &question(name)).await, expected);
    }
}

#[tokio::test]
async fn a_server_that_is_one_of_the_machines_own_does_not_ask_itself() {
    let (world, mut asked) = other(Manner::Says([192, 0, 2, 1])).await;
    let setup = setup(Vec::new()).await;
    let itself = SocketAddr::from(([127, 0, 0, 1], setup.port));
    setup.servers.send_replace(vec![itself, world]);
    let answer = ask(HERE, setup.port, &question("example.com.")).await;
    assert_eq!(answer, "192.0.2.1");
    assert!(asked.recv().await.is_some());
    assert!(asked.try_recv().is_err(), "it was asked once");
}

#[tokio::test]
async fn names_change_while_it_runs() {
    let (world, _asked) = other(Manner::Says([192, 0, 2, 1])).await;
    let setup = setup(vec![world]).await;
    setup.names.send_replace(None);
    let early = ask(HERE, setup.port, &question("backend.mesh.")).await;
    assert_eq!(early, "ServerFailure");
    let table = DnsTable::parse(br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.9"]}]}"#);
    setup.names.send_replace(Some(Arc::new(table.unwrap())));
    assert_eq!(
        ask(HERE, setup.port, &question("backend.mesh.")).await,
        "240.0.0.9"
    );
}

#[tokio::test]
async fn neither_ids_nor_ports_towards_a_server_can_be_guessed() {
    let (world, mut asked) = other(Manner::Says([192, 0, 2, 1])).await;
    let setup = setup(vec![world]).await;
    let same = question("example.com");
    let mut seen = Vec::new();
    for _ in 0..20 {
        ask(HERE, setup.port, &same).await;
        seen.push(asked.recv().await.unwrap());
    }
    let mut ids: Vec<u16> = seen.iter().map(|(_, id)| *id).collect();
    let mut ports: Vec<u16> = seen.iter().map(|(from, _)| from.port()).collect();
    for numbers in [&mut ids, &mut ports] {
        let follow = numbers
            .windows(2)
            .filter(|two| two[0].abs_diff(two[1]) <= 2)
            .count();
        assert!(follow < 5, "{numbers:?}");
        numbers.sort_unstable();
        numbers.dedup();
        assert!(numbers.len() > 15, "{numbers:?}");
    }
}

#[tokio::test]
async fn a_flood_of_questions_has_a_bounded_number_of_sockets_and_names_go_on() {
    let (silent, mut asked) = other(Manner::SaysNothing).await;
    let setup = setup(vec![silent]).await;
    let flood = UdpSocket::bind((HERE, 0)).await.unwrap();
    flood.connect((HERE, setup.port)).await.unwrap();
    let packet = question("example.com");
    let mut buffer = [0; 512];
    // Until one is told that there are too many.
    let mut sent = 0;
    let refused = loop {
        flood.send(&packet).await.unwrap();
        sent += 1;
        match flood.try_recv(&mut buffer) {
            Ok(length) => break read(&packet, &buffer[..length]),
            Err(_) => tokio::task::yield_now().await,
        }
        assert!(sent < 1_000_000);
    };
    assert_eq!(refused, "ServerFailure");
    assert_eq!(
        ask(HERE, setup.port, &question("backend.mesh.")).await,
        "240.0.0.2"
    );
    let mut sockets = std::collections::HashSet::new();
    while let Ok((from, _)) = asked.try_recv() {
        sockets.insert(from);
    }
    assert!(sockets.len() <= 1024, "{}", sockets.len());
}
