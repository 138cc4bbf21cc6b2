//! "Served" is never said of what is not: status and `--wait` against gateways that are dead, hung, left out or refused.

use std::collections::BTreeSet;

use torii_local::{HttpProbe, Playground, PlaygroundError, gateway, route_with_header, wait_until};

use crate::{DEADLINE, answers_with, with_envoy};

/// Returns the standard error of a command that must have ended with this code.
#[track_caller]
pub(crate) fn ends_with(code: u8, ended: Result<String, PlaygroundError>) -> String {
    match ended {
        Err(PlaygroundError::Command { status, stderr, .. })
            if status.ends_with(&format!(" {code}")) =>
        {
            stderr
        }
        other => panic!("expected exit code {code}: {other:?}"),
    }
}

async fn check(site: &Playground) -> Result<String, PlaygroundError> {
    site.torii(&["status", "--check"], "").await
}

/// A change of the route, with `--wait`.
async fn change(site: &Playground, value: &str, wait: &str) -> Result<String, PlaygroundError> {
    let wait = format!("--wait={wait}");
    let route = route_with_header("x-change", value);
    site.torii(&["apply", "-f", "-", &wait], &route).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_is_killed_is_missed_until_somebody_says_that_it_is_gone_for_good() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    let served = change(&site, "before", "60s").await.unwrap();
    assert!(served.contains("east default/gateway-east"), "{served}");
    check(&site).await.unwrap();

    site.gateway("west").unwrap().kill9().await;
    let said = ends_with(3, change(&site, "one", "15s").await);
    assert!(
        said.contains("missing: zone west, default/gateway-west"),
        "{said}"
    );
    ends_with(3, check(&site).await);

    // Who knew it is restarted, both of them.
    site.zone("west")
        .unwrap()
        .control_plane
        .restart()
        .await
        .unwrap();
    site.global(0).unwrap().restart().await.unwrap();
    site.zone_ready("west").await.unwrap();
    site.global_ready(0).await.unwrap();
    let said = ends_with(3, change(&site, "two", "15s").await);
    assert!(
        said.contains("missing: zone west, default/gateway-west"),
        "{said}"
    );

    let gone = ["delete", "dataplane", "gateway-west"];
    site.torii_in("west", &gone, "").await.unwrap();
    let served = change(&site, "three", "60s").await.unwrap();
    assert!(!served.contains("gateway-west"), "{served}");
    check(&site).await.unwrap();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_is_stopped_in_good_order_is_not_missed() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    site.gateway("west").unwrap().stop().await;
    let served = change(&site, "one", "60s").await.unwrap();
    assert!(!served.contains("gateway-west"), "{served}");
    check(&site).await.unwrap();
    site.gateway("east").unwrap().stop().await;
    let said = ends_with(3, change(&site, "two", "20s").await);
    assert!(said.contains("no gateway serves"), "{said}");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_envoy_that_hangs_does_not_serve_a_change_until_it_goes_on() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let gateway = site.gateway("east").unwrap();
    gateway.freeze(true).await;
    let said = ends_with(3, change(&site, "one", "12s").await);
    assert!(said.contains("has not answered"), "{said}");
    ends_with(3, check(&site).await);
    gateway.freeze(false).await;
    change(&site, "two", "60s").await.unwrap();
    answers_with(&site, "it goes on", "two").await;
    site.stop().await;
}

/// The Envoy was once taken for one that is stopped in good order, and nobody missed it.
#[tokio::test(flavor = "multi_thread")]
async fn an_envoy_that_ends_by_itself_is_missed() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let log = std::fs::read_to_string(site.gateway("east").unwrap().log()).unwrap();
    let started = log.lines().find(|line| line.contains("Envoy is started"));
    let digits = |text: &str| {
        text.chars()
            .filter(char::is_ascii_digit)
            .collect::<String>()
    };
    let (_, id) = started.unwrap().split_once("pid").unwrap();
    let id = digits(id.split(',').next().unwrap());
    let killed = std::process::Command::new("kill")
        .args(["-9", &id])
        .status();
    assert!(killed.unwrap().success());
    wait_until("it is missed, and why", DEADLINE, || async {
        let status = site.torii(&["status"], "").await;
        let status = status.map_err(|error| error.to_string())?;
        let told = status.contains("its connection was lost");
        told.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_that_is_left_out_fails_the_change_each_time() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let secure = format!(
        "{}    - {{port: 8443, protocol: HTTPS, tls: {{mode: TERMINATE, certificates: [{{secret: nobody}}]}}}}\n",
        gateway()
    );
    for _ in 0..2 {
        let applied = site
            .torii(&["apply", "-f", "-", "--wait=30s"], &secure)
            .await;
        let said = ends_with(3, applied);
        assert!(said.contains("the listener is left out"), "{said}");
        assert!(said.contains("nobody"), "the Secret is named: {said}");
    }
    ends_with(3, check(&site).await);

    // What is wrong with a gateway goes with it.
    site.gateway("east").unwrap().kill9().await;
    let gone = ["delete", "dataplane", "gateway-east"];
    site.torii_in("east", &gone, "").await.unwrap();
    wait_until("nothing is wrong any more", DEADLINE, || async {
        let checked = check(&site).await;
        checked.map(drop).map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_gateway_that_another_one_takes_down_is_named() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let second = gateway()
        .replace("name: edge-gateway", "name: second")
        .replace("port: 8080", "port: 8090");
    let applied = site
        .torii(&["apply", "-f", "-", "--wait=30s"], &second)
        .await;
    let said = ends_with(3, applied);
    let expected = "MeshGateway default/edge-gateway: selectors: is not served: second wins";
    assert!(said.contains(expected), "{said}");
    site.torii(&["delete", "meshgateway", "second", "--wait"], "")
        .await
        .unwrap();
    check(&site).await.unwrap();
    site.stop().await;
}

/// Both Envoys listen, and the kernel shares the connections out.
#[tokio::test(flavor = "multi_thread")]
async fn a_port_of_two_gateways_is_named_while_both_are_there() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = site.layout().zone_address(0);
    let other = |text: &str| text.replace("edge-gateway", "other-gateway");
    let resources = route_with_header("x-change", "other");
    let resources = format!("{}---\n{}", other(&gateway()), other(&resources));
    site.apply(&resources).await.unwrap();
    check(&site).await.unwrap();
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: gateway-other\nnetworking:\n  address: {address}\n  gateway:\n    \
         type: BUILTIN\n    tags: {{kuma.io/service: other-gateway}}\n"
    );
    let second = site.proxy("east", "gateway-other", &dataplane).await;
    let second = second.unwrap();
    let url = format!("http://{address}:8080/");
    wait_until("visitors come to both", DEADLINE, || async {
        let mut answers = BTreeSet::new();
        for _ in 0..20 {
            // Another connection each time.
            let answer = HttpProbe::new().get(&url, Some("foo.example.com")).await?;
            answers.insert(answer.header("x-change").to_owned());
        }
        (answers.len() == 2)
            .then_some(())
            .ok_or_else(|| format!("{answers:?}"))
    })
    .await
    .unwrap();
    let named = format!("listens on port 8080 of {address} too");
    wait_until("both are named", DEADLINE, || async {
        let status = site.torii(&["status"], "").await;
        let status = status.map_err(|error| error.to_string())?;
        status.contains(&named).then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    ends_with(3, check(&site).await);

    second.stop().await;
    wait_until("nothing is wrong any more", DEADLINE, || async {
        let checked = check(&site).await;
        checked.map(drop).map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_that_gets_free_is_listened_on_without_a_change() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = site.layout().zone_address(0);
    let holder = std::net::TcpListener::bind((address, 8090)).unwrap();
    let taken = format!("{}    - {{port: 8090, protocol: HTTP}}\n", gateway());
    let applied = site
        .torii(&["apply", "-f", "-", "--wait=30s"], &taken)
        .await;
    let said = ends_with(3, applied);
    assert!(said.contains("cannot bind"), "{said}");
    drop(holder);
    wait_until(
        "the port is listened on, and status is clean",
        DEADLINE,
        || async {
            let status = site.torii(&["status", "--check"], "").await;
            status.map(|_| ()).map_err(|error| error.to_string())
        },
    )
    .await
    .unwrap();
    std::net::TcpStream::connect((address, 8090)).unwrap();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_knows_its_own_gateways_while_the_global_is_away() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    site.global(0).unwrap().stop().await;
    wait_until(
        "the zone knows that the global is away",
        DEADLINE,
        || async {
            let status = site.torii_in("east", &["status"], "").await;
            let status = status.map_err(|error| error.to_string())?;
            (status.contains("does not follow its global") && status.contains("acknowledged"))
                .then_some(())
                .ok_or(status)
        },
    )
    .await
    .unwrap();
    site.stop().await;
}
