//! Two of one name, as after a unit file was copied to a second machine: the one that is there goes on, the other one is refused,
//! and status names both places.

use std::net::Ipv4Addr;
use std::process::Stdio;

use tokio::process::{Child, Command};
use torii_local::{Playground, route_with_header, wait_until};

use crate::{DEADLINE, answers_with, binary, with_envoy};

fn start(arguments: &[&str]) -> Child {
    let mut command = Command::new(binary());
    command.args(arguments).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command.kill_on_drop(true).spawn().unwrap()
}

/// Waits until a line of the global's status has all of these words.
async fn told(site: &Playground, words: &[&str]) {
    wait_until(&format!("status tells {words:?}"), DEADLINE, || async {
        let status = site.torii(&["status"], "").await;
        let status = status.map_err(|error| error.to_string())?;
        let told = |line: &str| words.iter().all(|word| line.contains(word));
        status.lines().any(told).then_some(()).ok_or(status)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_zone_and_a_second_gateway_of_a_name_are_refused_and_the_first_go_on() {
    let Some(options) = with_envoy() else { return };
    let envoy = options.envoy.clone().unwrap();
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let layout = site.layout();
    let here = layout.zone_address(0);
    let [a, b, c, last] = here.octets();
    let (here, there) = (here.to_string(), Ipv4Addr::new(a, b, c, last + 100));
    let there = there.to_string();
    let file = |name: &str| layout.file(name).display().to_string();
    let change = async |value: &str| {
        site.apply_and_wait(&route_with_header("x-change", value))
            .await
            .unwrap();
        answers_with(&site, "a change", value).await;
    };

    let dataplane = std::fs::read_to_string(file("gateway-east.yaml")).unwrap();
    assert!(dataplane.contains(&here));
    std::fs::write(file("copy.yaml"), dataplane.replace(&here, &there)).unwrap();
    let gateway = |dataplane: &str| {
        start(&[
            "dp",
            "run",
            "--dns-enabled=false",
            "--cp-address",
            &format!("https://{here}:5678"),
            "--ca-cert-file",
            &layout.zone_ca("east").display().to_string(),
            "--dataplane-file",
            &file(dataplane),
            "--dataplane-token-file",
            &file("gateway-east.token"),
            "--envoy",
            &envoy.display().to_string(),
            "--work-dir",
            &file(&format!("second-{dataplane}")),
        ])
    };
    let mut copied = gateway("copy.yaml");
    told(&site, &["gateway-east", &here, &there]).await;
    change("beside a second gateway").await;
    copied.kill().await.unwrap();
    // The same file, on the same machine: both would listen on the same ports.
    let mut again = gateway("gateway-east.yaml");
    let first = format!(
        "process {} on",
        site.gateway("east").unwrap().id().await.unwrap()
    );
    let second = format!("process {} on", again.id().unwrap());
    told(&site, &["gateway-east", &first, &second]).await;
    change("beside a second process").await;
    again.kill().await.unwrap();

    let mut zone = start(&[
        "zone",
        "run",
        "--name",
        "east",
        "--address",
        &there,
        "--global-address",
        &format!("grpcs://{}:5685", layout.node_address(0)),
        "--global-ca-file",
        &layout.global_ca().display().to_string(),
        "--token-file",
        &file("east.token"),
        "--data-dir",
        &file("copied-zone"),
        "--context-file",
        &file("copied-context.yaml"),
    ]);
    told(&site, &["zone east", &here, &there]).await;
    change("beside a second zone").await;
    zone.kill().await.unwrap();
    site.stop().await;
}
