//! `torii install transparent-proxy` and `torii dp run` on a machine of its own: a network namespace, which only root can have.

use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use torii_local::{Playground, wait_until};

use crate::{DEADLINE, binary};
use torii_testing::stub_server::{Fake, StubReply};

/// `daemon`, which has no other work here.
pub(crate) const PROXY: u32 = 1;
/// `nobody`.
const APPLICATION: u32 = 65_534;
/// Address at which a machine with systemd-resolved asks for names.
const LOCAL_SERVER: &str = "127.0.0.53";
const MACHINE: &str = "\
set -eu
ip link set lo up
ip link add eth0 type veth peer name eth1
ip address add 10.77.0.1/24 dev eth0
ip link set eth0 up
ip link set eth1 up
ip route add default via 10.77.0.2
nft list ruleset
";

/// A shell's words on such a machine, with `torii` as `$TORII`.
pub(crate) fn machine(script: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ]);
    command.args(["sh", "-c", &format!("{MACHINE}{script}")]);
    command.env("TORII", binary());
    // Who runs the tests from afar is no part of them.
    command.env_remove("SSH_CONNECTION");
    command
}

/// Returns the output of a command; fails when it fails.
pub(crate) fn said(mut command: Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    let said = said.into_owned();
    if output.status.success() {
        Ok(said)
    } else {
        Err(said)
    }
}

/// Whether there can be such machines here.
pub(crate) fn has_machines() -> bool {
    let tried = said(machine(""));
    if let Err(reason) = &tried {
        torii_testing::skip(
            "nftables",
            format!("there can be no rules here: {}", reason.trim()),
        );
    }
    tried.is_ok()
}

#[test]
fn rules_come_and_go_by_command_and_are_never_half_there() {
    if !has_machines() {
        return;
    }
    let said = said(machine(
        r#"
install="$TORII install transparent-proxy"
nothing() { [ -z "$(nft list tables)" ] && ! ip -6 address show dev lo | grep -q '::6/'; }
$install --user daemon --dry-run | grep '^table inet torii {'
$install --user daemon --dry-run --vip-range fd00:240::/64 | grep -c 'daddr \(240.0.0.0/4\|fd00:240::/64\) reject' | grep 2
nothing
for wrong in '--user nobody-has-this-name' '--user root' '--user daemon --exclude-outbound-ips 240.0.0.0/8' \
    '--user daemon --redirect-dns-port 15001'; do
    if $install $wrong; then exit 1; fi
    nothing
done
if setpriv --reuid 1 --clear-groups $install --user daemon; then exit 1; fi
if PATH=/nowhere $install --user daemon; then exit 1; fi
$install --user daemon --exclude-inbound-ports 9100,9200-9300
rules=$(nft list ruleset)
$install --user daemon --exclude-inbound-ports 9100,9200-9300
[ "$rules" = "$(nft list ruleset)" ]
echo "$rules" | grep 9200-9300
$TORII uninstall transparent-proxy
nothing
$TORII uninstall transparent-proxy
# Others may flush every rule, and their own stay when ours go.
$install --user daemon
nft flush ruleset
nft add table inet others
$TORII uninstall transparent-proxy
[ "$(nft list tables)" = 'table inet others' ]
nft delete table inet others
nothing
ip route delete default
$install --user daemon
"#,
    ))
    .unwrap_or_else(|said| panic!("{said}"));
    for word in [
        "table inet torii {",
        "no user \"nobody-has-this-name\"",
        "must not run as root",
        "--exclude-outbound-ips",
        "must differ",
        "only root",
        "install the package nftables",
        "there was no transparent proxy",
        "no default route",
    ] {
        assert!(said.contains(word), "{word}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unchanged_application_reaches_a_name_of_the_mesh_and_the_world() {
    const NAME: &str =
        "transparent_proxy::an_unchanged_application_reaches_a_name_of_the_mesh_and_the_world";
    const INSIDE: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(INSIDE).is_some() {
        reach_names().await;
        return;
    }
    let Some(envoy) = torii_testing::envoy().filter(|_| has_machines()) else {
        return;
    };
    pass_on_a_machine(NAME, INSIDE, &envoy);
}

/// Runs a test of this program on a machine of its own, where it finds the variable `inside`.
pub(crate) fn pass_on_a_machine(test: &str, inside: &str, envoy: &Path) {
    let folder = tempfile::tempdir().unwrap();
    let resolv_conf = folder.path().join("resolv.conf");
    std::fs::write(&resolv_conf, format!("nameserver {LOCAL_SERVER}\n")).unwrap();
    let mut command = machine(
        "mount --bind \"$RESOLV_CONF\" /etc/resolv.conf\nexec \"$TEST\" \"$@\" --exact --nocapture",
    );
    command.args(["sh", test]);
    command.env("TEST", std::env::current_exe().unwrap());
    command
        .env("RESOLV_CONF", resolv_conf)
        .env("TORII_ENVOY", envoy)
        .env(inside, "1");
    let said = said(command).unwrap_or_else(|said| panic!("{said}"));
    assert!(said.contains("1 passed"), "{said}");
}

/// `torii dp run` as the user whom the machine's rules leave alone. The Envoy under test may be in a folder of root's: whoever runs the
/// proxy here can read everything.
pub(crate) fn proxy() -> Command {
    let mut proxy = Command::new("setpriv");
    proxy.arg(format!("--reuid={PROXY}"));
    proxy.arg(format!("--regid={PROXY}"));
    proxy.args(["--clear-groups", "--inh-caps=+dac_override"]);
    proxy.arg("--ambient-caps=+dac_override");
    proxy
        .arg(binary())
        .args(["dp", "run", "--concurrency", "1"]);
    proxy
}

/// Starts a proxy of a site's first zone, as that user. `HERE` in its document is the zone's address, and its files are in `folder`.
pub(crate) async fn start_proxy(site: &Playground, folder: &Path, document: &str) -> Running {
    std::os::unix::fs::chown(folder, Some(PROXY), Some(PROXY)).unwrap();
    let [file, token_file] = ["proxy.yaml", "token"].map(|name| folder.join(name));
    let layout = site.layout();
    let zone = layout.zone_address(0);
    std::fs::write(&file, document.replace("HERE", &zone.to_string())).unwrap();
    let file_name = file.to_str().unwrap();
    let words = ["generate", "dataplane-token", "--dataplane-file", file_name];
    std::fs::write(&token_file, site.torii(&words, "").await.unwrap()).unwrap();
    let mut proxy = proxy();
    proxy.args(["--cp-address", &format!("https://{zone}:5678")]);
    let ca = layout.zone_ca(&layout.zones[0]);
    proxy.arg("--ca-cert-file").arg(ca);
    proxy.arg("--dataplane-token-file").arg(&token_file);
    proxy.arg("--dataplane-file").arg(&file);
    proxy.arg("--work-dir").arg(folder);
    Running::start(proxy)
}

/// The test itself, on its machine.
async fn reach_names() {
    torii_auth::tls::install_provider();
    answer_every_question();
    let mut application = Command::new(binary());
    application.args(["demo-app", "--address", "127.0.0.1:9000", "--say", "hello"]);
    let _application = Running::start(application);

    let folder = tempfile::tempdir().unwrap();
    let own = |path: &Path| std::os::unix::fs::chown(path, Some(PROXY), Some(PROXY)).unwrap();
    own(folder.path());
    let page = folder
        .path()
        .join("sockets-app-default/kuma-mesh-metric-config.sock");
    let bootstrap = json!({ "bootstrap": STANDARD.encode(bootstrap(&page).to_string()) });
    let zone = Fake::https(&[StubReply::say(200, &bootstrap.to_string())]).await;
    let ca = folder.path().join("ca.crt");
    std::fs::write(&ca, &zone.ca).unwrap();

    let install = |flags: &[&str]| {
        let mut install = Command::new(binary());
        install.args(["install", "transparent-proxy", "--user", "daemon"]);
        install.args(flags);
        said(install).unwrap()
    };
    install(&[]);
    // There is a network before there is a proxy.
    assert_eq!(address("example.com"), "192.0.2.1");
    let mut proxy = proxy();
    proxy.args(["--cp-address", &zone.url()]);
    proxy.arg("--ca-cert-file").arg(&ca);
    proxy.arg("--work-dir").arg(folder.path());
    proxy.args(["--dataplane", DATAPLANE]);
    let log = folder.path().join("log");
    proxy.stderr(std::fs::File::create(&log).unwrap());
    let mut proxy = Running::start(proxy);
    wait_until("the application reaches the name", DEADLINE, || async {
        let answer = reach("http://backend.mesh/");
        answer.contains("hello").then_some(()).ok_or(answer)
    })
    .await
    .unwrap();
    assert_eq!(address("backend.mesh"), "240.0.0.2");
    assert_eq!(address("example.com"), "192.0.2.1");
    let request: Value = serde_json::from_str(&zone.seen()[0].body).unwrap();
    assert!(
        request["features"]
            .to_string()
            .contains("feature-embedded-dns")
    );

    // Whoever loads a firewall anew takes the rules away, and is told.
    let logged = async |words: &str| {
        wait_until(words, DEADLINE, || async {
            let log = std::fs::read_to_string(&log).map_err(|error| error.to_string())?;
            log.contains(words).then_some(()).ok_or(log)
        })
        .await
        .unwrap();
    };
    let mut flush = Command::new("nft");
    flush.args(["flush", "ruleset"]);
    said(flush).unwrap();
    logged("no rules of this machine lead applications").await;
    logged("has to run as the user that they name").await;
    install(&[]);
    logged("rules of this machine lead applications to this proxy").await;

    // Rules that lead to other ports do not take this proxy for theirs. A warning comes after the beat that it is about.
    let alive = || {
        let mut list = Command::new("nft");
        list.args(["list", "set", "inet", "torii", "alive"]);
        said(list).unwrap()
    };
    let [connections, questions] = ["0x00000000", "0x00000001"];
    install(&["--redirect-outbound-port=15002"]);
    logged("connections to port 15002, and this proxy takes them on 15001").await;
    assert!(!alive().contains(connections), "{}", alive());
    assert_eq!(address("backend.mesh"), "240.0.0.2");
    install(&["--redirect-inbound-port=15007"]);
    logged("from outside to port 15007, and this proxy takes it on 15006").await;
    install(&["--redirect-dns-port=15054"]);
    logged("names to port 15054, and this proxy answers on 15053").await;
    assert!(!alive().contains(questions), "{}", alive());
    assert_eq!(address("example.com"), "192.0.2.1");
    assert!(reach("http://240.0.0.2/").contains("hello"));
    install(&[]);
    wait_until("the name is reached again", DEADLINE, || async {
        let answer = reach("http://backend.mesh/");
        answer.contains("hello").then_some(()).ok_or(answer)
    })
    .await
    .unwrap();

    // However it ends, others go on resolving names.
    proxy.0.kill().unwrap();
    proxy.0.wait().unwrap();
    wait_until(
        "names of the world are answered without the proxy",
        DEADLINE,
        || async {
            let address = address("example.com");
            (address == "192.0.2.1").then_some(()).ok_or(address)
        },
    )
    .await
    .unwrap();
}

const DATAPLANE: &str = "\
{type: Dataplane, mesh: default, name: app, networking: {address: 10.77.0.1,
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},
  inbound: [{port: 9000, tags: {kuma.io/service: app}}]}}";

/// Bootstrap that a zone would send this proxy, as far as it matters here.
fn bootstrap(page: &Path) -> Value {
    let kind = |name: &str| format!("type.googleapis.com/envoy.extensions.filters.{name}");
    let names = json!({ "records": [{ "name": "backend.mesh", "ips": ["240.0.0.2"] }], "ttl": 30 });
    let manager = json!({
        "@type": kind("network.http_connection_manager.v3.HttpConnectionManager"),
        "statPrefix": "names",
        "httpFilters": [{ "name": "router", "typedConfig": { "@type": kind("http.router.v3.Router") } }],
        "routeConfig": { "virtualHosts": [{ "name": "names", "domains": ["*"], "routes": [{
            "match": { "path": "/dns" },
            "directResponse": { "status": 200, "body": { "inlineString": names.to_string() } },
        }] }] },
    });
    let to_application = json!({ "@type": kind("network.tcp_proxy.v3.TcpProxy"), "statPrefix": "out", "cluster": "application" });
    let listener = |name: &str, address: Value, filter: Value| json!({ "name": name, "address": address, "filterChains": [{ "filters": [{ "name": name, "typedConfig": filter }] }] });
    let socket =
        |port: u16| json!({ "socketAddress": { "address": "127.0.0.1", "portValue": port } });
    let cluster = |name: &str| {
        let endpoint = json!({ "endpoint": { "address": socket(9000) } });
        json!({ "name": name, "type": "STATIC",
                "loadAssignment": { "clusterName": name, "endpoints": [{ "lbEndpoints": [endpoint] }] } })
    };
    json!({
        "node": { "id": "default.app", "cluster": "app" },
        "staticResources": {
            "listeners": [
                listener("names", json!({ "pipe": { "path": page } }), manager),
                listener("outbound", socket(15001), to_application),
            ],
            "clusters": [cluster("ads_cluster"), cluster("application")],
        },
    })
}

pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(mut command: Command) -> Self {
        Self(command.stdin(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The machine's own server for names: each has the address 192.0.2.1, but there is none with `nobody` in it.
pub(crate) fn answer_every_question() {
    let socket = UdpSocket::bind((LOCAL_SERVER, 53)).unwrap();
    std::thread::spawn(move || {
        let mut packet = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut packet) {
            let name = packet[12..length]
                .iter()
                .position(|byte| *byte == 0)
                .unwrap();
            let end = 12 + name + 5;
            let mut answer = packet[..end].to_vec();
            answer[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);
            let is_unknown = answer.windows(6).any(|word| word == b"nobody");
            if is_unknown {
                answer[3] |= 3;
            }
            // AAAA gets none.
            if packet[end - 3] == 1 && !is_unknown {
                answer[7] = 1;
                answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
                answer.extend(Ipv4Addr::new(192, 0, 2, 1).octets());
            }
            let _ = socket.send_to(&answer, from);
        }
    });
}

/// Resolves a name as an application's C library does.
pub(crate) fn address(name: &str) -> String {
    address_in("ahostsv4", name)
}

/// The same for IPv6: without an address of its own a name has its IPv4 address there, behind `::ffff:`.
pub(crate) fn address_v6(name: &str) -> String {
    address_in("ahostsv6", name)
}

fn address_in(family: &str, name: &str) -> String {
    let mut command = Command::new("getent");
    command.args([family, name]).uid(APPLICATION);
    let said = said(command).unwrap_or_else(|said| said);
    said.split_whitespace()
        .next()
        .unwrap_or("nothing")
        .to_owned()
}

pub(crate) fn reach(url: &str) -> String {
    reach_by(&[url])
}

/// Runs `curl` as an application, and returns its output.
pub(crate) fn reach_by(arguments: &[&str]) -> String {
    let mut command = Command::new("curl");
    command
        .args(["--silent", "--show-error", "--max-time", "5"])
        .args(arguments)
        .uid(APPLICATION);
    said(command).unwrap_or_else(|said| said)
}
