//! Sets up two hosts as network namespaces and runs test code on them as different users.

use std::env;
use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Command;
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, setns};
use nix::unistd::{Uid, setfsuid};

pub(crate) const APPLICATION: u32 = 1000;
pub(crate) const PROXY: u32 = 998;
pub(crate) const LOCAL_IP: &str = "10.77.0.1";
pub(crate) const REMOTE_IP: &str = "10.77.0.2";
pub(crate) const LOCAL_IPV6: &str = "fd77::1";
pub(crate) const REMOTE_IPV6: &str = "fd77::2";

const IN_NAMESPACE_ENV: &str = "TORII_TEST_IN_A_NETWORK";
const SETUP_SCRIPT: &str = "\
mount -t tmpfs tmpfs /run
ip link set lo up
ip netns add world
ip link add eth0 type veth peer name eth0 netns world
ip address add 10.77.0.1/24 dev eth0
ip address add fd77::1/64 dev eth0 nodad
ip link set eth0 up
ip -n world address add 10.77.0.2/24 dev eth0
ip -n world address add fd77::2/64 dev eth0 nodad
ip -n world link set eth0 up
ip route add default via 10.77.0.2
ip -6 route add default via fd77::2
nft list ruleset";
/// Reached only if no server responds.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Re-executes the test `name` in new network, mount and PID namespaces, so that everything it
/// creates is removed when it exits.
pub(crate) fn run_in_namespace(name: &str, test: impl FnOnce()) {
    if env::var_os(IN_NAMESPACE_ENV).is_some() {
        test();
        return;
    }
    for prerequisite in ["root", "nftables", "IPv6"] {
        torii_testing::assert_declared(prerequisite);
    }
    let script = format!("set -e\n{SETUP_SCRIPT} >/dev/null\nexec \"$@\"");
    let output = Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork"])
        .args(["--kill-child", "--mount-proc"])
        .args(["sh", "-c", &script])
        .arg("sh")
        .arg(env::current_exe().unwrap())
        .args([name, "--exact", "--ignored", "--nocapture"])
        .env(IN_NAMESPACE_ENV, "1")
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && log.contains("1 passed"), "{log}");
}

/// Runs `action` as another user, who then owns any sockets that it opens.
pub(crate) fn as_user<T: Send + 'static>(
    user: u32,
    action: impl FnOnce() -> T + Send + 'static,
) -> T {
    let handle = thread::spawn(move || {
        // The filesystem UID is per thread, and the kernel records it as a socket's owner.
        setfsuid(Uid::from_raw(user));
        action()
    });
    handle.join().unwrap()
}

/// Runs `action` on the remote host.
pub(crate) fn on_remote_host<T: Send + 'static>(action: impl FnOnce() -> T + Send + 'static) -> T {
    in_netns("world", action)
}

/// Runs `action` in the named network namespace.
pub(crate) fn in_netns<T: Send + 'static>(
    network: &str,
    action: impl FnOnce() -> T + Send + 'static,
) -> T {
    let network = File::open(format!("/run/netns/{network}")).unwrap();
    let handle = thread::spawn(move || {
        setns(network, CloneFlags::CLONE_NEWNET).unwrap();
        action()
    });
    handle.join().unwrap()
}

/// Responds with `reply` over TCP and UDP. Ports of the sidecar are bound as the sidecar's user.
pub(crate) fn serve(address: &str, reply: &'static str) {
    let address: SocketAddr = address.parse().unwrap();
    let open = move || (TcpListener::bind(address), UdpSocket::bind(address));
    let user = if address.port() > 15000 { PROXY } else { 0 };
    let (tcp, udp) = match user {
        0 => open(),
        user => as_user(user, open),
    };
    let tcp = tcp.unwrap();
    let udp = udp.unwrap();
    thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let _ = stream.write_all(reply.as_bytes());
        }
    });
    thread::spawn(move || {
        let mut buffer = [0; 64];
        while let Ok((_, from)) = udp.recv_from(&mut buffer) {
            let _ = udp.send_to(reply.as_bytes(), from);
        }
    });
}

/// Opens a TCP connection and returns the name of the server that responds.
pub(crate) fn tcp_request(address: &str) -> String {
    let stream = TcpStream::connect_timeout(&address.parse().unwrap(), TIMEOUT);
    let mut stream = match stream {
        Ok(stream) => stream,
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => return "refused".to_owned(),
        Err(error) => return error.to_string(),
    };
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).unwrap();
    reply
}

/// Sends a UDP packet as `user` and returns the name of the server that responds.
pub(crate) fn udp_request(user: u32, address: &str) -> String {
    let address: SocketAddr = address.parse().unwrap();
    as_user(user, move || {
        let host = if address.is_ipv4() {
            "0.0.0.0:0"
        } else {
            "[::]:0"
        };
        let socket = UdpSocket::bind(host).unwrap();
        // A connected socket accepts responses only from the queried address.
        socket.connect(address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket.send(b"?").unwrap();
        let mut reply = [0; 64];
        match socket.recv(&mut reply) {
            Ok(length) => String::from_utf8_lossy(&reply[..length]).into_owned(),
            Err(_) => "nothing".to_owned(),
        }
    })
}
