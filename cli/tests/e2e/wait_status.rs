//! `torii status` and `--wait` must not report a change as served when a gateway is down or hung,
//! or its configuration is incomplete or rejected.

use std::collections::BTreeSet;

use torii_api_types::status::WaitRequest;
use torii_local::{
    HttpProbe, LocalDeployment, LocalError, gateway, gateway_dataplane, kuma, route_with_header,
    wait_until,
};

use crate::{DEADLINE, wait_for_change_header, with_envoy, with_mesh_gateway};

/// Asserts that a command exited with `code` and returns its standard error.
#[track_caller]
pub(crate) fn expect_exit_code(code: u8, result: Result<String, LocalError>) -> String {
    match result {
        Err(LocalError::Command { status, stderr, .. })
            if status.ends_with(&format!(" {code}")) =>
        {
            stderr
        }
        other => panic!("expected exit code {code}: {other:?}"),
    }
}

async fn check_status(deployment: &LocalDeployment) -> Result<String, LocalError> {
    deployment.torii(&["status", "--check"], "").await
}

/// Waits until the output of `torii status` contains `expected`.
async fn wait_for_status(deployment: &LocalDeployment, expected: &str) {
    wait_until(expected, DEADLINE, || async {
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        status.contains(expected).then_some(()).ok_or(status)
    })
    .await
    .unwrap();
}

/// Applies a route change with `--wait`.
async fn apply_change(
    deployment: &LocalDeployment,
    value: &str,
    wait: &str,
) -> Result<String, LocalError> {
    let wait = format!("--wait={wait}");
    let route = route_with_header("x-change", value);
    deployment.torii(&["apply", "-f", "-", &wait], &route).await
}

/// Like [`apply_change`], for a MeshGateway. Unlike a Gateway, it needs no proxy in every zone.
async fn apply_kuma_change(
    deployment: &LocalDeployment,
    value: &str,
    wait: &str,
) -> Result<String, LocalError> {
    let wait = format!("--wait={wait}");
    let route = kuma::route_with_header("x-change", value);
    deployment.torii(&["apply", "-f", "-", &wait], &route).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn killed_gateway_is_disconnected_until_its_dataplane_is_deleted() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    let output = apply_kuma_change(&deployment, "before", "60s")
        .await
        .unwrap();
    assert!(output.contains("east default/gateway-east"), "{output}");
    check_status(&deployment).await.unwrap();

    deployment.gateway("west").unwrap().kill9().await;
    let stderr = expect_exit_code(3, apply_kuma_change(&deployment, "one", "15s").await);
    assert!(
        stderr.contains("zone west, default/gateway-west: disconnected"),
        "{stderr}"
    );
    expect_exit_code(3, check_status(&deployment).await);

    // The state survives a restart of both the zone and the global control plane.
    deployment
        .zone("west")
        .unwrap()
        .control_plane
        .restart()
        .await
        .unwrap();
    deployment.global(0).unwrap().restart().await.unwrap();
    deployment.wait_zone_ready("west").await.unwrap();
    deployment.wait_global_ready(0).await.unwrap();
    // `--wait` skips a zone that has not reconnected yet.
    wait_for_status(&deployment, "zone west, default/gateway-west: disconnected").await;
    let stderr = expect_exit_code(3, apply_kuma_change(&deployment, "two", "15s").await);
    assert!(
        stderr.contains("zone west, default/gateway-west: disconnected"),
        "{stderr}"
    );

    let delete = ["delete", "dataplane", "gateway-west"];
    deployment.torii_in("west", &delete, "").await.unwrap();
    let output = apply_kuma_change(&deployment, "three", "60s")
        .await
        .unwrap();
    assert!(!output.contains("gateway-west"), "{output}");
    check_status(&deployment).await.unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn stopped_gateway_is_expected_unless_it_deletes_its_saved_configuration() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east", "west"]))
        .await
        .unwrap();
    let [east, west] = ["east", "west"].map(|zone| deployment.gateway(zone).unwrap());
    // D19: it starts from disk, and cannot reach its zone.
    west.stop().await;
    west.set_variable("TORII_DP_DEREGISTER_ON_STOP", Some("true"));
    west.set_flag("--cp-address", "https://127.0.0.1:1");
    west.start().await.unwrap();
    wait_for_status(&deployment, "Envoy was stopped").await;
    let stderr = expect_exit_code(3, apply_kuma_change(&deployment, "zero", "5s").await);
    assert!(stderr.contains("gateway-west"), "{stderr}");
    expect_exit_code(3, check_status(&deployment).await);

    let address = format!("https://{}:5678", deployment.layout().zone_address(1));
    west.set_flag("--cp-address", &address);
    east.set_variable("TORII_DP_DEREGISTER_ON_STOP", Some("true"));
    for gateway in [east, west] {
        gateway.restart().await.unwrap();
    }
    apply_kuma_change(&deployment, "ready", "60s")
        .await
        .unwrap();
    let has_saved_configuration = || {
        let mut files = std::fs::read_dir(deployment.layout().data_dir(west.name())).unwrap();
        files.any(|file| file.unwrap().path().extension() == Some("config".as_ref()))
    };
    wait_until("the configuration is saved", DEADLINE, || async {
        has_saved_configuration()
            .then_some(())
            .ok_or_else(String::new)
    })
    .await
    .unwrap();
    west.stop().await;
    assert!(!has_saved_configuration());
    let output = apply_kuma_change(&deployment, "one", "60s").await.unwrap();
    assert!(!output.contains("gateway-west"), "{output}");
    check_status(&deployment).await.unwrap();
    east.stop().await;
    wait_for_status(&deployment, "no gateway serves").await;
    let stderr = expect_exit_code(3, apply_kuma_change(&deployment, "two", "5s").await);
    assert!(stderr.contains("no gateway serves"), "{stderr}");
    expect_exit_code(3, check_status(&deployment).await);
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn hung_envoy_fails_wait_until_it_resumes() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let gateway = deployment.gateway("east").unwrap();
    wait_until("the gateway has reported a request", DEADLINE, || async {
        deployment.request("east", "/").await?;
        let top = deployment
            .torii(&["top", "routes"], "")
            .await
            .map_err(|error| error.to_string())?;
        top.contains("web.kuma-demo").then_some(()).ok_or(top)
    })
    .await
    .unwrap();
    gateway.freeze(true).await;
    // The agent keeps running, and must not report a hung Envoy as idle.
    let agent = gateway.id().await.unwrap().to_string();
    let resumed = std::process::Command::new("kill")
        .args(["-CONT", &agent])
        .status();
    assert!(resumed.unwrap().success());
    wait_for_status(&deployment, "its traffic reports have stopped").await;
    let stderr = expect_exit_code(3, apply_change(&deployment, "one", "8s").await);
    assert!(stderr.contains("has not responded"), "{stderr}");
    expect_exit_code(3, check_status(&deployment).await);
    // Without a description of the change, the client sends `GET /torii/propagation/{revision}`.
    let client = deployment.client().unwrap();
    let plain = WaitRequest::default();
    let revision = client.status().await.unwrap().revision;
    let first = client
        .watch_propagation(revision, &plain, DEADLINE, |_| true)
        .await
        .unwrap()
        .unwrap();
    assert!(!first.done && !first.settled, "{first:?}");
    let mut problems = first.problems.iter();
    assert!(
        problems.any(|problem| problem.proxy == "default/gateway-east"),
        "{first:?}"
    );

    gateway.freeze(false).await;
    let last = client
        .watch_propagation(revision, &plain, DEADLINE, |_| false)
        .await
        .unwrap()
        .unwrap();
    assert!(last.done && last.settled, "{last:?}");
    assert_eq!(last.served_by, ["east default/gateway-east"]);
    apply_change(&deployment, "two", "60s").await.unwrap();
    wait_for_change_header(&deployment, "the resumed gateway serves the change", "two").await;
    deployment.stop().await;
}

/// Regression test: an Envoy crash was treated as a graceful stop, so the gateway was not reported.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn crashed_envoy_is_reported_as_disconnected() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let log = std::fs::read_to_string(deployment.gateway("east").unwrap().log()).unwrap();
    let started = log.lines().find(|line| line.contains("started Envoy"));
    let digits = |text: &str| {
        text.chars()
            .filter(char::is_ascii_digit)
            .collect::<String>()
    };
    let (_, pid) = started.unwrap().split_once("pid").unwrap();
    let pid = digits(pid.split(',').next().unwrap());
    let killed = std::process::Command::new("kill")
        .args(["-9", &pid])
        .status();
    assert!(killed.unwrap().success());
    wait_until("status reports the lost connection", DEADLINE, || async {
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let is_reported = status.contains("connection lost: ");
        is_reported.then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn unserved_listener_fails_every_wait() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let secure = format!(
        "{}    - {{port: 8443, protocol: HTTPS, tls: {{mode: TERMINATE, certificates: [{{secret: no-such-secret}}]}}}}\n",
        kuma::gateway()
    );
    for _ in 0..2 {
        let applied = deployment
            .torii(&["apply", "-f", "-", "--wait=30s"], &secure)
            .await;
        let stderr = expect_exit_code(3, applied);
        assert!(stderr.contains("the listener is not served"), "{stderr}");
        assert!(
            stderr.contains("no-such-secret"),
            "the error must name the Secret: {stderr}"
        );
    }
    expect_exit_code(3, check_status(&deployment).await);

    // Deleting the gateway's Dataplane clears its problems.
    deployment.gateway("east").unwrap().kill9().await;
    let delete = ["delete", "dataplane", "gateway-east"];
    deployment.torii_in("east", &delete, "").await.unwrap();
    wait_until("only the missing gateway is reported", DEADLINE, || async {
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        (status.contains("no gateway serves") && !status.contains("no-such-secret"))
            .then_some(())
            .ok_or(status)
    })
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn shadowed_mesh_gateway_is_reported() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let second = kuma::gateway()
        .replace("name: edge-gateway", "name: second")
        .replace("port: 8080", "port: 8090");
    let applied = deployment
        .torii(&["apply", "-f", "-", "--wait=30s"], &second)
        .await;
    let stderr = expect_exit_code(3, applied);
    let expected = "MeshGateway default/edge-gateway: selectors: is shadowed by second";
    assert!(stderr.contains(expected), "{stderr}");
    deployment
        .torii(&["delete", "meshgateway", "second", "--wait"], "")
        .await
        .unwrap();
    check_status(&deployment).await.unwrap();
    deployment.stop().await;
}

/// Both Envoys bind the port, and the kernel distributes connections between them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn port_conflict_is_reported_while_both_gateways_run() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    let other = |text: &str| text.replace("edge", "other").replace("web", "other");
    let resources = route_with_header("x-change", "other");
    let resources = format!("{}---\n{}", other(&gateway()), other(&resources));
    deployment.apply(&resources).await.unwrap();
    let dataplane = other(&gateway_dataplane("gateway-other", address));
    let second = deployment
        .proxy("east", "gateway-other", &dataplane)
        .await
        .unwrap();
    let url = format!("http://{address}:8080/");
    wait_until("both gateways receive requests", DEADLINE, || async {
        let mut markers = BTreeSet::new();
        for _ in 0..20 {
            // Use a new connection for each request.
            let response = HttpProbe::new().get(&url, Some("foo.example.com")).await?;
            markers.insert(response.header("x-change").to_owned());
        }
        (markers.len() == 2)
            .then_some(())
            .ok_or_else(|| format!("{markers:?}"))
    })
    .await
    .unwrap();
    let expected = format!("also listens on port 8080 of {address}");
    wait_until("status reports the port conflict", DEADLINE, || async {
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        status.contains(&expected).then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    expect_exit_code(3, check_status(&deployment).await);

    second.stop().await;
    let delete = ["delete", "dataplane", "gateway-other"];
    deployment.torii_in("east", &delete, "").await.unwrap();
    let delete = ["delete", "-f", "-"];
    deployment.torii(&delete, &resources).await.unwrap();
    wait_until("status --check succeeds", DEADLINE, || async {
        let checked = check_status(&deployment).await;
        checked.map(drop).map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn listener_binds_without_new_change_once_port_is_free() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    let blocker = std::net::TcpListener::bind((address, 8090)).unwrap();
    let conflicting = format!(
        "{}    - {{name: taken, port: 8090, protocol: HTTP}}\n",
        gateway()
    );
    let applied = deployment
        .torii(&["apply", "-f", "-", "--wait=30s"], &conflicting)
        .await;
    let stderr = expect_exit_code(3, applied);
    assert!(stderr.contains("cannot bind"), "{stderr}");
    drop(blocker);
    wait_until(
        "the listener binds and status --check succeeds",
        DEADLINE,
        || async {
            let status = deployment.torii(&["status", "--check"], "").await;
            status.map(|_| ()).map_err(|error| error.to_string())
        },
    )
    .await
    .unwrap();
    std::net::TcpStream::connect((address, 8090)).unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn zone_reports_its_gateways_while_global_is_down() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    deployment.global(0).unwrap().stop().await;
    wait_until(
        "the zone reports that it is disconnected",
        DEADLINE,
        || async {
            let status = deployment
                .torii_in("east", &["status"], "")
                .await
                .map_err(|error| error.to_string())?;
            (status.contains("is not syncing from the global control plane")
                && status.contains("acknowledged"))
            .then_some(())
            .ok_or(status)
        },
    )
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn template_that_removes_listeners_fails_every_check() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let template = "{type: ProxyTemplate, name: all, selectors: [{match: {kuma.io/service: '*'}}], conf: {imports: [default-proxy]}}";
    for _ in 0..2 {
        let stderr = expect_exit_code(3, deployment.apply_and_wait(template).await);
        for expected in [
            "lacks 'gateway-proxy'",
            "ProxyTemplate default/all: conf.imports",
        ] {
            assert!(stderr.contains(expected), "{stderr}");
        }
    }
    expect_exit_code(3, check_status(&deployment).await);
    expect_exit_code(3, apply_change(&deployment, "one", "60s").await);
    let describe = ["describe", "gateway", "edge.kuma-demo"];
    let described = deployment.torii(&describe, "").await.unwrap();
    assert!(
        described.contains("the listener is not served"),
        "{described}"
    );
    let scrape = format!(
        "http://{}:5680/metrics",
        deployment.layout().zone_address(0)
    );
    let metrics = deployment.probe().get(&scrape, None).await.unwrap().body;
    let errors = metrics.lines().filter(|line| {
        line.starts_with("torii_problems{")
            && line.contains("\"error\"")
            && line.contains("\"configuration\"")
    });
    let counts = errors.map(|line| line.rsplit(' ').next().unwrap().parse::<u32>().unwrap());
    assert_eq!(counts.sum::<u32>(), 3, "{metrics}");

    let delete = ["delete", "proxytemplate", "all", "--wait"];
    deployment.torii(&delete, "").await.unwrap();
    check_status(&deployment).await.unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn crashed_sidecar_fails_only_changes_that_select_it() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: worker\nnetworking:\n  address: {address}\n  \
         inbound: [{{port: 7001, servicePort: 7002, tags: {{kuma.io/service: worker}}}}]\n"
    );
    let sidecar = deployment
        .proxy("east", "worker", &dataplane)
        .await
        .unwrap();
    wait_for_status(&deployment, "default/worker").await;
    sidecar.kill9().await;
    wait_for_status(
        &deployment,
        "error: zone east, default/worker: disconnected",
    )
    .await;

    let output = apply_change(&deployment, "one", "60s").await.unwrap();
    assert!(
        output.ends_with("is served by: east default/gateway-east\n"),
        "{output}"
    );
    let timeout = |name: &str, source: &str| {
        format!(
            "{{type: Timeout, name: connect-{name}, sources: [{{match: {{kuma.io/service: {source}}}}}], \
             destinations: [{{match: {{kuma.io/service: '*'}}}}], conf: {{connectTimeout: 3s}}}}"
        )
    };
    deployment
        .apply_and_wait(&timeout("edge", "edge_kuma-demo_gateway"))
        .await
        .unwrap();
    let apply = ["apply", "-f", "-", "--wait=2s"];
    let stderr = expect_exit_code(
        3,
        deployment.torii(&apply, &timeout("worker", "worker")).await,
    );
    assert!(stderr.contains("default/worker: disconnected"), "{stderr}");
    deployment.stop().await;
}
