//! `torii install transparent-proxy` and `torii dp run` in a dedicated network namespace, which
//! requires root.

use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, binary};
use torii_testing::stub_server::{StubReply, StubServer};

/// UID of `daemon`, which runs nothing else in these tests.
pub(crate) const PROXY_UID: u32 = 1;
/// UID of the unprivileged user that runs applications.
const APPLICATION_UID: u32 = 65_534;
/// Address of the systemd-resolved stub resolver.
const RESOLVER_ADDRESS: &str = "127.0.0.53";
const NETWORK_SETUP: &str = "\
set -eu
ip link set lo up
ip link add eth0 type veth peer name eth1
ip address add 10.77.0.1/24 dev eth0
ip link set eth0 up
ip link set eth1 up
ip route add default via 10.77.0.2
nft list ruleset
";

/// Returns a command that runs a shell script in new network, mount and PID namespaces. `$TORII` is
/// the binary under test.
pub(crate) fn in_namespace(script: &str) -> Command {
    torii_testing::assert_declared("root");
    torii_testing::assert_declared("nftables");
    let mut command = Command::new("unshare");
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ]);
    command.args(["sh", "-c", &format!("{NETWORK_SETUP}{script}")]);
    command.env("TORII", binary());
    // An SSH session of the user who runs the tests must not affect the installer's checks.
    command.env_remove("SSH_CONNECTION");
    command
}

/// Runs a command and returns its standard output and standard error, as `Err` if it fails.
pub(crate) fn run_command(mut command: Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    let text = text.into_owned();
    if output.status.success() {
        Ok(text)
    } else {
        Err(text)
    }
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn install_and_uninstall_are_atomic_and_idempotent() {
    let output = run_command(in_namespace(
        r#"
install="$TORII install transparent-proxy"
assert_not_installed() { [ -z "$(nft list tables)" ] && ! ip -6 address show dev lo | grep -q '::6/'; }
$install --user daemon --dry-run | grep '^table inet torii {'
$install --user daemon --dry-run --vip-cidr fd00:240::/64 | grep -c 'daddr \(240.0.0.0/4\|fd00:240::/64\) reject' | grep 2
assert_not_installed
for invalid in '--user no-such-user' '--user root' '--user daemon --exclude-outbound-ips 240.0.0.0/8' \
    '--user daemon --redirect-dns-port 15001'; do
    if $install $invalid; then exit 1; fi
    assert_not_installed
done
if setpriv --reuid 1 --clear-groups $install --user daemon; then exit 1; fi
if PATH=/nowhere $install --user daemon; then exit 1; fi
$install --user daemon --exclude-inbound-ports 9100,9200-9300
rules=$(nft list ruleset)
$install --user daemon --exclude-inbound-ports 9100,9200-9300
[ "$rules" = "$(nft list ruleset)" ]
echo "$rules" | grep 9200-9300
$TORII uninstall transparent-proxy
assert_not_installed
$TORII uninstall transparent-proxy
# Uninstalling works after a ruleset flush and leaves other tables alone.
$install --user daemon
nft flush ruleset
nft add table inet others
$TORII uninstall transparent-proxy
[ "$(nft list tables)" = 'table inet others' ]
nft delete table inet others
assert_not_installed
ip route delete default
$install --user daemon
"#,
    ))
    .unwrap_or_else(|output| panic!("{output}"));
    for expected in [
        "table inet torii {",
        "user \"no-such-user\" not found",
        "must not run as root",
        "--exclude-outbound-ips",
        "must be different",
        "permission denied while changing nftables rules",
        "install the nftables package",
        "no transparent proxy was installed",
        "no default route",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, IPv6, curl"]
async fn unmodified_application_resolves_mesh_and_external_hostnames() {
    const TEST_NAME: &str =
        "transparent_proxy::unmodified_application_resolves_mesh_and_external_hostnames";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_in_namespace().await;
        return;
    }
    let envoy = torii_testing::envoy();
    rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &envoy);
}

/// Reruns the test named `test` in new namespaces with the environment variable `marker` set, and
/// asserts that it passes.
pub(crate) fn rerun_in_namespace(test: &str, marker: &str, envoy: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let resolv_conf = dir.path().join("resolv.conf");
    std::fs::write(&resolv_conf, format!("nameserver {RESOLVER_ADDRESS}\n")).unwrap();
    let mut command = in_namespace(
        "mount --bind \"$RESOLV_CONF\" /etc/resolv.conf\nexec \"$TEST\" \"$@\" --exact --ignored --nocapture",
    );
    command.args(["sh", test]);
    command.env("TEST", std::env::current_exe().unwrap());
    command
        .env("RESOLV_CONF", resolv_conf)
        .env("TORII_ENVOY", envoy)
        .env(marker, "1");
    let output = run_command(command).unwrap_or_else(|output| panic!("{output}"));
    assert!(output.contains("1 passed"), "{output}");
}

/// Returns a command for the user that is excluded from redirection. It keeps `CAP_DAC_OVERRIDE`,
/// because the Envoy binary may be in a directory that only root can read.
pub(crate) fn as_proxy_user(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.arg(format!("--reuid={PROXY_UID}"));
    command.arg(format!("--regid={PROXY_UID}"));
    command.args(["--clear-groups", "--inh-caps=+dac_override"]);
    command.arg("--ambient-caps=+dac_override").arg(program);
    command
}

/// Returns a `torii dp run` command for that user.
pub(crate) fn proxy_command() -> Command {
    let mut proxy = as_proxy_user(&binary());
    proxy.args(["dp", "run", "--concurrency", "1"]);
    proxy
}

/// Starts a sidecar in the first zone as the proxy user, with its files in `dir`. `LOCAL_IP` in
/// `document` is replaced with the zone's address.
pub(crate) async fn start_proxy(
    deployment: &LocalDeployment,
    dir: &Path,
    document: &str,
) -> ChildGuard {
    std::os::unix::fs::chown(dir, Some(PROXY_UID), Some(PROXY_UID)).unwrap();
    let [file, token_file] = ["proxy.yaml", "token"].map(|name| dir.join(name));
    let layout = deployment.layout();
    let zone = layout.zone_address(0);
    std::fs::write(&file, document.replace("LOCAL_IP", &zone.to_string())).unwrap();
    let file_name = file.to_str().unwrap();
    let arguments = ["generate", "dataplane-token", "--dataplane-file", file_name];
    std::fs::write(&token_file, deployment.torii(&arguments, "").await.unwrap()).unwrap();
    let mut proxy = proxy_command();
    proxy.args(["--cp-address", &format!("https://{zone}:5678")]);
    let ca = layout.zone_ca(&layout.zones[0]);
    proxy.arg("--ca-cert-file").arg(ca);
    proxy.arg("--dataplane-token-file").arg(&token_file);
    proxy.arg("--dataplane-file").arg(&file);
    proxy.arg("--work-dir").arg(dir);
    ChildGuard::start(proxy)
}

/// The test body. Runs inside the network namespace.
async fn run_in_namespace() {
    torii_auth::tls::install_provider();
    start_fake_resolver();
    let mut application = Command::new(binary());
    application.args([
        "demo-app",
        "--address",
        "127.0.0.1:9000",
        "--message",
        "hello",
    ]);
    let _application = ChildGuard::start(application);

    let dir = tempfile::tempdir().unwrap();
    let chown =
        |path: &Path| std::os::unix::fs::chown(path, Some(PROXY_UID), Some(PROXY_UID)).unwrap();
    chown(dir.path());
    let dns_socket = dir
        .path()
        .join("sockets-app-default/kuma-mesh-metric-config.sock");
    let bootstrap = json!({ "bootstrap": STANDARD.encode(bootstrap(&dns_socket).to_string()) });
    let zone = StubServer::https(&[StubReply::respond(200, &bootstrap.to_string())]).await;
    let ca = dir.path().join("ca.crt");
    std::fs::write(&ca, &zone.ca_pem).unwrap();

    let install = |flags: &[&str]| {
        let mut install = Command::new(binary());
        install.args(["install", "transparent-proxy", "--user", "daemon"]);
        install.args(flags);
        run_command(install).unwrap()
    };
    install(&[]);
    // DNS works before the proxy has started.
    assert_eq!(resolve_v4("example.com"), "192.0.2.1");
    let mut proxy = proxy_command();
    proxy.args(["--cp-address", &zone.url()]);
    proxy.arg("--ca-cert-file").arg(&ca);
    proxy.arg("--work-dir").arg(dir.path());
    proxy.args(["--dataplane", DATAPLANE]);
    let log = dir.path().join("log");
    proxy.stderr(std::fs::File::create(&log).unwrap());
    let mut proxy = ChildGuard::start(proxy);
    wait_until(
        "the application reaches the mesh hostname",
        DEADLINE,
        || async {
            let response = curl("http://backend.mesh/");
            response.contains("hello").then_some(()).ok_or(response)
        },
    )
    .await
    .unwrap();
    assert_eq!(resolve_v4("backend.mesh"), "240.0.0.2");
    assert_eq!(resolve_v4("example.com"), "192.0.2.1");
    let request: Value = serde_json::from_str(&zone.requests()[0].body).unwrap();
    assert!(
        request["features"]
            .to_string()
            .contains("feature-embedded-dns")
    );

    // Reloading a firewall can flush the rules. The proxy must log a warning.
    let wait_for_log = async |expected: &str| {
        wait_until(expected, DEADLINE, || async {
            let log = std::fs::read_to_string(&log).map_err(|error| error.to_string())?;
            log.contains(expected).then_some(()).ok_or(log)
        })
        .await
        .unwrap();
    };
    let mut flush = Command::new("nft");
    flush.args(["flush", "ruleset"]);
    run_command(flush).unwrap();
    wait_for_log("no transparent proxy rules are installed for this user").await;
    wait_for_log("start the proxy as that user").await;
    install(&[]);
    wait_for_log("transparent proxy rules redirect traffic to this proxy").await;

    // The proxy sends no heartbeat for rules that redirect to other ports. Each warning is logged
    // after the corresponding heartbeat.
    let heartbeats = || {
        let mut list = Command::new("nft");
        list.args(["list", "set", "inet", "torii", "alive"]);
        run_command(list).unwrap()
    };
    let [outbound_heartbeat, dns_heartbeat] = ["0x00000000", "0x00000001"];
    install(&["--redirect-outbound-port=15002"]);
    wait_for_log("connections to port 15002, but this proxy listens on 15001").await;
    assert!(
        !heartbeats().contains(outbound_heartbeat),
        "{}",
        heartbeats()
    );
    assert_eq!(resolve_v4("backend.mesh"), "240.0.0.2");
    install(&["--redirect-inbound-port=15007"]);
    wait_for_log("inbound traffic to port 15007, but this proxy listens on 15006").await;
    install(&["--redirect-dns-port=15054"]);
    wait_for_log("DNS queries to port 15054, but this proxy listens on 15053").await;
    assert!(!heartbeats().contains(dns_heartbeat), "{}", heartbeats());
    assert_eq!(resolve_v4("example.com"), "192.0.2.1");
    assert!(curl("http://240.0.0.2/").contains("hello"));
    install(&[]);
    wait_until("the mesh hostname is reachable again", DEADLINE, || async {
        let response = curl("http://backend.mesh/");
        response.contains("hello").then_some(()).ok_or(response)
    })
    .await
    .unwrap();

    // DNS fails open even if the proxy is killed.
    proxy.0.kill().unwrap();
    proxy.0.wait().unwrap();
    wait_until(
        "external hostnames resolve without the proxy",
        DEADLINE,
        || async {
            let address = resolve_v4("example.com");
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

/// Returns a minimal version of the bootstrap that a zone would send.
fn bootstrap(dns_socket: &Path) -> Value {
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
                listener("names", json!({ "pipe": { "path": dns_socket } }), manager),
                listener("outbound", socket(15001), to_application),
            ],
            "clusters": [cluster("ads_cluster"), cluster("application")],
        },
    })
}

pub(crate) struct ChildGuard(Child);

impl ChildGuard {
    pub(crate) fn start(mut command: Command) -> Self {
        Self(command.stdin(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a fake upstream resolver. It returns NXDOMAIN for names that contain `unknown`, and
/// 192.0.2.1 for all others.
pub(crate) fn start_fake_resolver() {
    let socket = UdpSocket::bind((RESOLVER_ADDRESS, 53)).unwrap();
    std::thread::spawn(move || {
        let mut packet = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut packet) {
            let name_length = packet[12..length]
                .iter()
                .position(|byte| *byte == 0)
                .unwrap();
            let end = 12 + name_length + 5;
            let mut response = packet[..end].to_vec();
            response[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);
            let is_unknown = response.windows(7).any(|window| window == b"unknown");
            if is_unknown {
                response[3] |= 3;
            }
            // Only A queries get an answer record.
            if packet[end - 3] == 1 && !is_unknown {
                response[7] = 1;
                response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
                response.extend(Ipv4Addr::new(192, 0, 2, 1).octets());
            }
            let _ = socket.send_to(&response, from);
        }
    });
}

/// Resolves `name` to an IPv4 address through libc, as an application would.
pub(crate) fn resolve_v4(name: &str) -> String {
    getent("ahostsv4", name)
}

/// Resolves `name` to an IPv6 address. A name without one resolves to its IPv4-mapped address
/// (`::ffff:` prefix).
pub(crate) fn resolve_v6(name: &str) -> String {
    getent("ahostsv6", name)
}

fn getent(family: &str, name: &str) -> String {
    let mut command = Command::new("getent");
    command.args([family, name]).uid(APPLICATION_UID);
    let output = run_command(command).unwrap_or_else(|output| output);
    output
        .split_whitespace()
        .next()
        .unwrap_or("unresolved")
        .to_owned()
}

pub(crate) fn curl(url: &str) -> String {
    curl_with(&[url])
}

/// Runs `curl` as the application user and returns its output, including errors.
pub(crate) fn curl_with(arguments: &[&str]) -> String {
    let mut command = Command::new("curl");
    command
        .args(["--silent", "--show-error", "--max-time", "5"])
        .args(arguments)
        .uid(APPLICATION_UID);
    run_command(command).unwrap_or_else(|output| output)
}
