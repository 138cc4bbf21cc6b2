//! Two machines in networks of their own, and what runs on them as which user.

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
pub(crate) const HERE: &str = "10.77.0.1";
pub(crate) const WORLD: &str = "10.77.0.2";
pub(crate) const HERE_6: &str = "fd77::1";
pub(crate) const WORLD_6: &str = "fd77::2";

const INSIDE: &str = "TORII_TEST_IN_A_NETWORK";
const LAY: &str = "\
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
/// Nothing here takes as long, unless nobody answers.
const PATIENCE: Duration = Duration::from_secs(3);

/// Runs a test of this name again, in a process that has the machine for itself: everything in it ends with it.
pub(crate) fn in_a_network(name: &str, test: impl FnOnce()) {
    if env::var_os(INSIDE).is_some() {
        test();
        return;
    }
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args([
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
        ]);
        command
    };
    let lay = format!("set -e\n{LAY} >/dev/null\n");
    let tried = unshare().args(["sh", "-c", &lay]).output();
    let tried = tried.map_err(|error| error.to_string()).and_then(|output| {
        let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        output.status.success().then_some(()).ok_or(reason)
    });
    if let Err(reason) = tried {
        torii_testing::skip(
            "nftables",
            format!("there can be no network with rules here: {reason}"),
        );
        return;
    }
    let output = unshare()
        .args(["sh", "-c", &format!("{lay}exec \"$@\"")])
        .arg("sh")
        .arg(env::current_exe().unwrap())
        .args([name, "--exact", "--nocapture"])
        .env(INSIDE, "1")
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && said.contains("1 passed"),
        "{said}"
    );
}

/// Does something as another user; what is opened then is his.
pub(crate) fn as_user<T: Send + 'static>(
    user: u32,
    what: impl FnOnce() -> T + Send + 'static,
) -> T {
    let done = thread::spawn(move || {
        // Of this thread alone, and what the kernel notes of a socket.
        setfsuid(Uid::from_raw(user));
        what()
    });
    done.join().unwrap()
}

/// Does something on the other machine.
pub(crate) fn outside<T: Send + 'static>(what: impl FnOnce() -> T + Send + 'static) -> T {
    inside("world", what)
}

/// Does something in the network of this name.
pub(crate) fn inside<T: Send + 'static>(
    network: &str,
    what: impl FnOnce() -> T + Send + 'static,
) -> T {
    let network = File::open(format!("/run/netns/{network}")).unwrap();
    let done = thread::spawn(move || {
        setns(network, CloneFlags::CLONE_NEWNET).unwrap();
        what()
    });
    done.join().unwrap()
}

/// Answers with a word whoever comes, over TCP and UDP, as the proxy's user where it is the proxy's port.
pub(crate) fn serve(address: &str, word: &'static str) {
    let address: SocketAddr = address.parse().unwrap();
    let open = move || (TcpListener::bind(address), UdpSocket::bind(address));
    let user = if address.port() > 15000 { PROXY } else { 0 };
    let (tcp, udp) = match user {
        0 => open(),
        user => as_user(user, open),
    };
    let (tcp, udp) = (tcp.unwrap(), udp.unwrap());
    thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let _ = stream.write_all(word.as_bytes());
        }
    });
    thread::spawn(move || {
        let mut question = [0; 64];
        while let Ok((_, from)) = udp.recv_from(&mut question) {
            let _ = udp.send_to(word.as_bytes(), from);
        }
    });
}

/// Opens a connection, and returns the name of whoever answers.
pub(crate) fn ask(address: &str) -> String {
    let stream = TcpStream::connect_timeout(&address.parse().unwrap(), PATIENCE);
    let mut stream = match stream {
        Ok(stream) => stream,
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => return "refused".to_owned(),
        Err(error) => return error.to_string(),
    };
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut word = String::new();
    stream.read_to_string(&mut word).unwrap();
    word
}

/// Sends a packet as this user, and returns the name of whoever answers.
pub(crate) fn question(user: u32, address: &str) -> String {
    let address: SocketAddr = address.parse().unwrap();
    as_user(user, move || {
        let host = if address.is_ipv4() {
            "0.0.0.0:0"
        } else {
            "[::]:0"
        };
        let socket = UdpSocket::bind(host).unwrap();
        // Only who was asked may answer.
        socket.connect(address).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket.send(b"?").unwrap();
        let mut word = [0; 64];
        match socket.recv(&mut word) {
            Ok(length) => String::from_utf8_lossy(&word[..length]).into_owned(),
            Err(_) => "nothing".to_owned(),
        }
    })
}
