//! The name server of the gateways.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::Record;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

/// Addresses by fully qualified name.
type Records = Arc<Mutex<BTreeMap<String, Option<Ipv4Addr>>>>;

pub(super) struct NameServer {
    address: Ipv4Addr,
    records: Records,
    _server: JoinSet<()>,
}

impl NameServer {
    pub(super) async fn start(address: Ipv4Addr) -> Self {
        let socket = UdpSocket::bind((address, 53)).await.unwrap();
        let (records, mut server) = (Records::default(), JoinSet::new());
        server.spawn(serve(socket, records.clone()));
        Self {
            address,
            records,
            _server: server,
        }
    }

    /// Sets or removes an A record.
    pub(super) fn set(&self, name: &str, address: Option<Ipv4Addr>) {
        self.records
            .lock()
            .unwrap()
            .insert(format!("{name}."), address);
    }

    /// Writes a script to `dir` that runs Envoy with this name server, in its own mount namespace.
    pub(super) fn wrap_envoy(&self, dir: &Path) -> PathBuf {
        let (config, script) = (dir.join("resolv.conf"), dir.join("envoy"));
        fs::write(&config, format!("nameserver {}\n", self.address)).unwrap();
        let text = format!(
            r#"#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$0" /etc/resolv.conf && exec "$@"' '{}' '{}' "$@"
"#,
            config.display(),
            torii_testing::envoy().display()
        );
        fs::write(&script, text).unwrap();
        fs::set_permissions(&script, Permissions::from_mode(0o755)).unwrap();
        script
    }
}

async fn serve(socket: UdpSocket, records: Records) {
    let mut packet = vec![0; 1500];
    loop {
        let (length, client) = socket.recv_from(&mut packet).await.unwrap();
        let query = Message::from_vec(&packet[..length]).unwrap();
        let name = query.queries[0].name().clone();
        let key = name.to_ascii().to_lowercase();
        let address = records.lock().unwrap().get(&key).copied().flatten();
        let code = address.map_or(ResponseCode::NXDomain, |_| ResponseCode::NoError);
        let mut answer = Message::error_msg(query.metadata.id, query.metadata.op_code, code);
        answer.metadata.recursion_available = true;
        answer.queries = query.queries;
        if let Some(address) = address {
            answer.add_answer(Record::from_rdata(name, 0, IpAddr::V4(address).into()));
        }
        let answer = answer.to_vec().unwrap();
        socket.send_to(&answer, client).await.unwrap();
    }
}
