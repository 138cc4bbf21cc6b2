//! `torii dp run` with a real Envoy: graceful shutdown and token renewal.

use std::net::SocketAddr;
use std::time::Duration;

use http::Response;
use http::header::CONNECTION;
use torii_local::{HttpProbe, LocalDeployment, route_with_header, wait_until};
use torii_testing::serve_http;

use crate::{DEADLINE, wait_for_change_header, with_envoy};

const HOST: Option<&str> = Some("foo.example.com");
const ZONE: &str = "east";
/// Response delay of `/slow`. Shorter than the client timeout.
const SLOW_DELAY: Duration = Duration::from_secs(3);

/// Starts an application that responds to `/slow` after a delay.
async fn start_application(address: SocketAddr) {
    serve_http(address, |request| async move {
        if request.uri().path() == "/slow" {
            tokio::time::sleep(SLOW_DELAY).await;
        }
        Response::new("east".to_owned())
    })
    .await;
}

/// Number of `Connection: close` responses after which a client stops sending requests.
const LATE_REQUESTS: usize = 20;

/// Sends requests over keep-alive connections, like a load balancer that notices a gateway's
/// shutdown late. Stops after [`LATE_REQUESTS`] responses that close the connection.
async fn run_client(url: String) {
    let probe = HttpProbe::new();
    let mut late = 0;
    while late < LATE_REQUESTS {
        let response = probe
            .get(&url, HOST)
            .await
            .unwrap_or_else(|error| panic!("request failed after {late} late requests: {error}"));
        assert_eq!(
            response.status, 200,
            "after {late} late requests: {}",
            response.body
        );
        if response
            .headers
            .get(CONNECTION)
            .is_some_and(|value| value == "close")
        {
            late += 1;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_shutdown_interrupts_no_requests() {
    let options = with_envoy();
    let mut options = options.nodes(1).zones(&[ZONE]);
    options.apps = false;
    let deployment = LocalDeployment::start(options).await.unwrap();
    let address = deployment.layout().zone_address(0);
    start_application(SocketAddr::from((address, 5000))).await;
    let app = format!(
        "type: Dataplane\nmesh: default\nname: app\nnetworking: {{address: {address}, inbound: [{{port: 5000, tags: \
         {{kuma.io/service: demo-app_kuma-demo_svc_5000, kuma.io/protocol: http}}}}]}}"
    );
    deployment
        .torii_in(ZONE, &["apply", "-f", "-"], &app)
        .await
        .unwrap();
    let gateway = deployment.gateway(ZONE).unwrap();
    // Listeners close after half the drain time and reset connections that are not yet accepted.
    // Clients must have stopped by then.
    gateway.set_flag("--drain-time", "60s");
    gateway.restart().await.unwrap();
    wait_until("the gateway serves requests", DEADLINE, || async {
        let response = deployment.request(ZONE, "/").await?;
        (response.status == 200).then_some(()).ok_or(response.body)
    })
    .await
    .unwrap();

    let url = deployment.layout().gateway_url(0);
    let clients: Vec<_> = (0..4)
        .map(|_| tokio::spawn(run_client(url.clone())))
        .collect();
    let slow: Vec<_> = (0..3)
        .map(|_| {
            let url = format!("{url}/slow");
            tokio::spawn(async move { HttpProbe::new().get(&url, HOST).await })
        })
        .collect();
    wait_until("the slow requests are in flight", DEADLINE, || async {
        let stats = deployment
            .envoy_admin(ZONE, "/stats?filter=upstream_rq_active")
            .await
            .map_err(|error| error.to_string())?;
        let in_flight = stats.lines().any(|line| {
            let count = line
                .rsplit_once(": ")
                .and_then(|(_, count)| count.parse().ok());
            count.is_some_and(|count: u32| count >= 3)
        });
        in_flight.then_some(()).ok_or(stats)
    })
    .await
    .unwrap();
    // Send one signal to the process group, as `dumb-init` does. On a busy host, a separate signal
    // could arrive late and count as a second shutdown request.
    let group = format!("-{}", gateway.id().await.unwrap());
    let mut stop = std::process::Command::new("kill");
    assert!(
        stop.args(["-TERM", "--", &group])
            .status()
            .unwrap()
            .success()
    );
    wait_until("the gateway exits", DEADLINE, || async {
        let has_exited = !gateway.is_running().await;
        has_exited
            .then_some(())
            .ok_or_else(|| "still running".to_owned())
    })
    .await
    .unwrap();

    for response in slow {
        assert_eq!(response.await.unwrap().unwrap().status, 200);
    }
    for client in clients {
        client.await.unwrap();
    }
    let log = std::fs::read_to_string(gateway.log()).unwrap();
    assert!(
        log.contains("draining Envoy") && !log.contains("interrupting in-flight requests"),
        "{log}"
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn renewed_token_is_reloaded_from_file_and_never_given_to_envoy() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let gateway = deployment.gateway(ZONE).unwrap();
    let name = gateway.name().to_owned();
    let document = format!("{name}.yaml");
    let file = format!("{name}.token");
    let document = deployment.layout().file(&document).display().to_string();
    let file = deployment.layout().file(&file);
    let token = async |valid_for: &str| {
        let mut arguments = vec!["generate", "dataplane-token", "--dataplane-file", &document];
        arguments.extend(["--valid-for", valid_for]);
        deployment.torii_in(ZONE, &arguments, "").await.unwrap()
    };
    // Stop first, so that the drain does not use up the token's lifetime.
    gateway.stop().await;
    let short = token("30s").await;
    let expired_at = tokio::time::Instant::now() + Duration::from_secs(31);
    std::fs::write(&file, &short).unwrap();
    gateway.start().await.unwrap();
    deployment
        .apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    wait_for_change_header(&deployment, "the first change is served", "one").await;
    let dump = deployment.envoy_admin(ZONE, "/config_dump").await.unwrap();
    assert!(dump.contains("ads_cluster") && !dump.contains(short.trim()));

    let pid = gateway.id().await;
    std::fs::write(&file, token("720h").await).unwrap();
    tokio::time::sleep_until(expired_at).await;
    // Restart the zone, as in an upgrade, so that every proxy must authenticate again.
    let zone = &deployment.zone(ZONE).unwrap().control_plane;
    zone.restart().await.unwrap();
    deployment.wait_zone_ready(ZONE).await.unwrap();
    deployment
        .apply(&route_with_header("x-change", "two"))
        .await
        .unwrap();
    wait_for_change_header(
        &deployment,
        "a change is served after the old token expires",
        "two",
    )
    .await;
    assert_eq!(gateway.id().await, pid, "the gateway must not restart");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn running_gateway_follows_zone_that_lost_its_disk() {
    let options = with_envoy().nodes(1).zones(&[ZONE]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let layout = deployment.layout();
    let zone = deployment.zone(ZONE).unwrap();
    // This is the gateway's `--ca-cert-file`, which the zone replaces.
    let read_ca = || std::fs::read_to_string(layout.zone_ca(ZONE)).unwrap();
    let old_ca = read_ca();

    zone.control_plane.stop().await;
    std::fs::remove_dir_all(layout.data_dir(ZONE)).unwrap();
    zone.control_plane.start().await.unwrap();
    deployment.wait_zone_ready(ZONE).await.unwrap();
    assert_ne!(read_ca(), old_ca);
    // The gateway's token was signed with a key that the zone has lost.
    let dataplane = layout.file("gateway-east.yaml").display().to_string();
    let generate = [
        "generate",
        "dataplane-token",
        "--dataplane-file",
        &dataplane,
    ];
    let token = deployment.torii(&generate, "").await.unwrap();
    std::fs::write(layout.file("gateway-east.token"), token).unwrap();

    let change = route_with_header("x-change", "new CA");
    deployment.apply(&change).await.unwrap();
    wait_for_change_header(&deployment, "the gateway trusts the new CA", "new CA").await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn agent_uses_no_huge_pages_and_few_threads_and_envoy_may_use_huge_pages() {
    let deployment = LocalDeployment::start(with_envoy().nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let gateway = deployment.gateway(ZONE).unwrap();
    // Tokio takes this variable in place of the number of cores.
    gateway.set_variable("TOKIO_WORKER_THREADS", Some("64"));
    gateway.restart().await.unwrap();
    let ready = || deployment.request(ZONE, "/");
    wait_until("Envoy responds", DEADLINE, ready).await.unwrap();

    let status = |pid: &str, field: &str| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let value = status.lines().find_map(|line| line.strip_prefix(field))?;
        Some(value.trim().to_owned())
    };
    let agent = gateway.id().await.unwrap().to_string();
    let threads: u32 = status(&agent, "Threads:").unwrap().parse().unwrap();
    assert!(threads < 32, "{threads} threads");
    assert_eq!(status(&agent, "THP_enabled:").unwrap(), "0");
    let processes = std::fs::read_dir("/proc").unwrap();
    let envoy = processes
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .find(|pid| status(pid, "PPid:").as_ref() == Some(&agent));
    // The field is always 0 on a kernel without huge pages.
    let supported = std::path::Path::new("/sys/kernel/mm/transparent_hugepage").exists();
    let enabled = status(&envoy.unwrap(), "THP_enabled:").unwrap();
    assert_eq!(enabled == "1", supported);
    deployment.stop().await;
}
