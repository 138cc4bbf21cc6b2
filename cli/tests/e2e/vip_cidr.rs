//! Per-zone VIP CIDRs (`--vip-cidr`), tested with an application behind the transparent proxy.

use std::process::Command;

use torii_local::{LocalDeployment, Server, wait_until};

use crate::transparent_proxy::{
    curl, curl_with, rerun_in_namespace, resolve_v4, resolve_v6, run_command, start_proxy,
};
use crate::{DEADLINE, binary, with_envoy};

const ZONE: &str = "east";
const SERVICE: &str = "demo-app_kuma-demo_svc_5000.mesh";
const CLIENT: &str = "\
{type: Dataplane, mesh: default, name: client, networking: {address: LOCAL_IP,
  gateway: {type: DELEGATED, tags: {kuma.io/service: client}},
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: DualStack}}}";
/// Adds an IPv6 address and default route to the namespace.
const IPV6_SETUP: &str =
    "ip address add fd77::1/64 dev eth0 nodad && ip route add default via fd77::2 dev eth0";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, IPv6, curl"]
async fn vips_move_to_configured_cidr() {
    const TEST_NAME: &str = "vip_cidr::vips_move_to_configured_cidr";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_in_namespace().await;
        return;
    }
    let envoy = torii_testing::envoy();
    rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &envoy);
}

/// Runs a shell script in the test's namespace.
fn shell(script: &str) {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).env("TORII", binary());
    run_command(command).unwrap();
}

/// Checks that an IPv6-only application reaches the hostname, and that DNS omits IPv6 VIPs when
/// they are not routable.
async fn check_ipv6(control_plane: &Server) {
    let url = format!("http://{SERVICE}/");
    let ipv6_prefix = "fd00:240::";
    let wait_for_prefix = async |prefix: &str| {
        let description = format!("the hostname resolves to an address starting with {prefix}");
        let waiting = wait_until(&description, DEADLINE, || async {
            let address = resolve_v6(SERVICE);
            let response = curl_with(&["-6", &url]);
            let is_expected =
                address.starts_with(prefix) && response.contains(ZONE) == (prefix == ipv6_prefix);
            is_expected
                .then_some(())
                .ok_or_else(|| format!("{address}: {response}"))
        });
        waiting.await.unwrap();
    };
    let ipv4_mapped = "::ffff:";
    wait_for_prefix(ipv4_mapped).await;
    control_plane.set_flag("--vip-cidr", "240.0.0.0/8,fd00:240::/64");
    control_plane.restart().await.unwrap();
    wait_for_prefix(ipv6_prefix).await;
    for unroutable in ["[fd00:240::f0ff:fffe]", &format!("{SERVICE}:81")] {
        let response = curl_with(&["-6", &format!("http://{unroutable}/")]);
        let failed_fast = response.contains("curl: (") && !response.contains("timed out");
        assert!(failed_fast, "{unroutable}: {response}");
    }

    let install =
        "$TORII install transparent-proxy --user daemon --vip-cidr 240.0.0.0/4,fd00:240::/64";
    for (disable, enable) in [
        (&*format!("{install} --ip-family-mode ipv4"), install),
        (
            "ip -6 route delete default",
            "ip -6 route add default via fd77::2 dev eth0",
        ),
    ] {
        shell(disable);
        wait_for_prefix(ipv4_mapped).await;
        assert!(curl(&url).contains(ZONE), "{disable}");
        shell(enable);
        wait_for_prefix(ipv6_prefix).await;
    }
}

/// The test body. Runs inside the network namespace.
async fn run_in_namespace() {
    shell(IPV6_SETUP);
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let mut install = Command::new(binary());
    install.args(["install", "transparent-proxy", "--user", "daemon"]);
    run_command(install).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let _client = start_proxy(&deployment, dir.path(), CLIENT).await;

    let wait_for_vip = async |network: &str| {
        let description = format!("the hostname is reachable at a VIP starting with {network}");
        let reached = wait_until(&description, DEADLINE, || async {
            let address = resolve_v4(SERVICE);
            let response = curl(&format!("http://{SERVICE}/"));
            (address.starts_with(network) && response.contains(ZONE))
                .then_some(address.clone())
                .ok_or_else(|| format!("{address}: {response}"))
        });
        reached.await.unwrap()
    };
    let global_vip = wait_for_vip("240.").await;
    let control_plane = &deployment.zone(ZONE).unwrap().control_plane;
    control_plane.set_flag("--vip-cidr", "198.18.0.0/15");
    control_plane.restart().await.unwrap();
    let zone_vip = wait_for_vip("198.1").await;
    // The previous VIP keeps working for clients that cached it. An unknown port or VIP fails
    // without timing out.
    for (url, expected) in [
        (format!("http://{global_vip}/"), ZONE),
        (format!("http://{zone_vip}:81/"), "curl: ("),
        ("http://198.19.255.254/".to_owned(), "curl: ("),
    ] {
        let response = curl(&url);
        assert!(
            response.contains(expected) && !response.contains("timed out"),
            "{url}: {response}"
        );
    }

    check_ipv6(control_plane).await;

    let mut overlapping = Command::new(binary());
    let other = dir.path().join("other");
    overlapping.args(["zone", "run", "--name", "other", "--address", "127.0.9.9"]);
    overlapping
        .args(["--vip-cidr", "10.77.0.0/16,2001:4860::/64", "--data-dir"])
        .arg(other);
    let error = run_command(overlapping).unwrap_err();
    assert!(error.contains("local address 10.77.0.1"), "{error}");
    // Only the second CIDR is a public range.
    let warnings = error.matches("is not a private network").count();
    assert!(
        warnings == 1 && error.contains("\"2001:4860::/64\""),
        "{error}"
    );
    deployment.stop().await;
}
