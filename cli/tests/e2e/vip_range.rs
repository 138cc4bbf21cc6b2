//! Names that have their addresses where a zone's operator wants them, for applications that the machine's rules lead to their proxy.

use std::process::Command;

use torii_local::{Playground, Server, wait_until};

use crate::transparent_proxy::{
    address, address_v6, has_machines, pass_on_a_machine, reach, reach_by, said, start_proxy,
};
use crate::{DEADLINE, binary, with_envoy};

const ZONE: &str = "east";
const SERVICE: &str = "demo-app_kuma-demo_svc_5000.mesh";
const CLIENT: &str = "\
{type: Dataplane, mesh: default, name: client, networking: {address: HERE,
  gateway: {type: DELEGATED, tags: {kuma.io/service: client}},
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: DualStack}}}";
/// The machine speaks IPv6, too.
const IPV6: &str =
    "ip address add fd77::1/64 dev eth0 nodad && ip route add default via fd77::2 dev eth0";

#[tokio::test(flavor = "multi_thread")]
async fn names_move_to_the_network_of_the_operators_choice() {
    const NAME: &str = "vip_range::names_move_to_the_network_of_the_operators_choice";
    const INSIDE: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(INSIDE).is_some() {
        move_names().await;
        return;
    }
    let Some(envoy) = torii_testing::envoy().filter(|_| has_machines()) else {
        return;
    };
    pass_on_a_machine(NAME, INSIDE, &envoy);
}

/// Changes the machine.
fn shell(script: &str) {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).env("TORII", binary());
    said(command).unwrap();
}

/// An application that speaks only IPv6 gets to the name, and others are not told of what leads nowhere.
async fn speak_ipv6(plane: &Server) {
    let url = format!("http://{SERVICE}/");
    let own = "fd00:240::";
    let told = async |start: &str| {
        let what = format!("an address that begins with {start}");
        let asked = wait_until(&what, DEADLINE, || async {
            let (address, answer) = (address_v6(SERVICE), reach_by(&["-6", &url]));
            let is_good = address.starts_with(start) && answer.contains(ZONE) == (start == own);
            is_good
                .then_some(())
                .ok_or_else(|| format!("{address}: {answer}"))
        });
        asked.await.unwrap();
    };
    let nothing = "::ffff:";
    told(nothing).await;
    plane.set_flag("--vip-range", "240.0.0.0/8,fd00:240::/64");
    plane.restart().await.unwrap();
    told(own).await;
    for nowhere in ["[fd00:240::f0ff:fffe]", &format!("{SERVICE}:81")] {
        let answer = reach_by(&["-6", &format!("http://{nowhere}/")]);
        let refused = answer.contains("curl: (") && !answer.contains("timed out");
        assert!(refused, "{nowhere}: {answer}");
    }

    let install =
        "$TORII install transparent-proxy --user daemon --vip-range 240.0.0.0/4,fd00:240::/64";
    for (without, with) in [
        (&*format!("{install} --ip-family-mode ipv4"), install),
        (
            "ip -6 route delete default",
            "ip -6 route add default via fd77::2 dev eth0",
        ),
    ] {
        shell(without);
        told(nothing).await;
        assert!(reach(&url).contains(ZONE), "{without}");
        shell(with);
        told(own).await;
    }
}

/// The test itself, on its machine.
async fn move_names() {
    shell(IPV6);
    let options = with_envoy().unwrap();
    let site = Playground::start(options.nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let mut install = Command::new(binary());
    install.args(["install", "transparent-proxy", "--user", "daemon"]);
    said(install).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let _client = start_proxy(&site, folder.path(), CLIENT).await;

    let reaches = async |network: &str| {
        let what = format!("the application reaches the name in {network}");
        let reached = wait_until(&what, DEADLINE, || async {
            let (address, answer) = (address(SERVICE), reach(&format!("http://{SERVICE}/")));
            (address.starts_with(network) && answer.contains(ZONE))
                .then_some(address.clone())
                .ok_or_else(|| format!("{address}: {answer}"))
        });
        reached.await.unwrap()
    };
    let shared = reaches("240.").await;
    let plane = &site.zone(ZONE).unwrap().control_plane;
    plane.set_flag("--vip-range", "198.18.0.0/15");
    plane.restart().await.unwrap();
    let own = reaches("198.1").await;
    // Whoever remembers the former address gets there too, and nobody waits for what leads nowhere.
    for (url, word) in [
        (format!("http://{shared}/"), ZONE),
        (format!("http://{own}:81/"), "curl: ("),
        ("http://198.19.255.254/".to_owned(), "curl: ("),
    ] {
        let answer = reach(&url);
        assert!(
            answer.contains(word) && !answer.contains("timed out"),
            "{url}: {answer}"
        );
    }

    speak_ipv6(plane).await;

    let mut taken = Command::new(binary());
    let other = folder.path().join("other");
    taken.args(["zone", "run", "--name", "other", "--address", "127.0.9.9"]);
    taken
        .args(["--vip-range", "10.77.0.0/16,2001:4860::/64", "--data-dir"])
        .arg(other);
    let refused = said(taken).unwrap_err();
    assert!(refused.contains("own address 10.77.0.1"), "{refused}");
    // The second network alone is somebody's on the internet.
    let warnings = refused.matches("is not a private network").count();
    assert!(
        warnings == 1 && refused.contains("\"2001:4860::/64\""),
        "{refused}"
    );
    site.stop().await;
}
