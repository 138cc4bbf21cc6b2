//! `torii dp run` beside its Envoy: its end, its token, its sockets.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use http::header::CONNECTION;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use torii_local::{HttpProbe, Playground, route_with_header, wait_until};

use crate::{DEADLINE, answers_with, with_envoy};

const HOST: Option<&str> = Some("foo.example.com");
const ZONE: &str = "east";
/// Time that the application takes for `/slow`: less than a client waits.
const SLOW: Duration = Duration::from_secs(3);

/// An application that takes its time for `/slow`.
async fn application(address: SocketAddr) {
    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let answer = service_fn(|request: Request<Incoming>| async move {
                if request.uri().path() == "/slow" {
                    tokio::time::sleep(SLOW).await;
                }
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(b"east"))))
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), answer));
        }
    });
}

/// Number of times that a visitor comes back after it has been told to go elsewhere.
const LATE: usize = 20;

/// Asks again and again over kept-alive connections, also when answers already close them: others hear of a gateway's end
/// a moment later. Then it stays away, as whatever shares out requests does.
async fn visitor(url: String) {
    let probe = HttpProbe::new();
    let mut late = 0;
    while late < LATE {
        let answer = probe.get(&url, HOST).await;
        let answer = answer.unwrap_or_else(|error| panic!("cut, {late} times late: {error}"));
        assert_eq!(answer.status, 200, "{late} times late: {}", answer.body);
        if answer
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
async fn a_gateway_that_is_asked_to_stop_cuts_no_request() {
    let Some(options) = with_envoy() else { return };
    let mut options = options.nodes(1).zones(&[ZONE]);
    options.apps = false;
    let site = Playground::start(options).await.unwrap();
    let address = site.layout().zone_address(0);
    application(SocketAddr::from((address, 5000))).await;
    let app = format!(
        "type: Dataplane\nmesh: default\nname: app\nnetworking: {{address: {address}, inbound: [{{port: 5000, tags: \
         {{kuma.io/service: demo-app_kuma-demo_svc_5000, kuma.io/protocol: http}}}}]}}"
    );
    site.torii_in(ZONE, &["apply", "-f", "-"], &app)
        .await
        .unwrap();
    let gateway = site.gateway(ZONE).unwrap();
    // Half of it is more than a visitor needs to stay away: listeners close then, and reset whoever waits to be taken.
    gateway.set_flag("--drain-time", "60s");
    gateway.restart().await.unwrap();
    wait_until("the gateway serves", DEADLINE, || async {
        let answer = site.ask(ZONE, "/").await?;
        (answer.status == 200).then_some(()).ok_or(answer.body)
    })
    .await
    .unwrap();

    let url = site.layout().gateway_url(0);
    let visitors: Vec<_> = (0..4).map(|_| tokio::spawn(visitor(url.clone()))).collect();
    let slow: Vec<_> = (0..3)
        .map(|_| {
            let url = format!("{url}/slow");
            tokio::spawn(async move { HttpProbe::new().get(&url, HOST).await })
        })
        .collect();
    wait_until("the slow requests are open", DEADLINE, || async {
        let all = site.envoy(ZONE, "/stats?filter=upstream_rq_active").await;
        let all = all.map_err(|error| error.to_string())?;
        let open = all.lines().any(|line| {
            let count = line
                .rsplit_once(": ")
                .and_then(|(_, count)| count.parse().ok());
            count.is_some_and(|count: u32| count >= 3)
        });
        open.then_some(()).ok_or(all)
    })
    .await
    .unwrap();
    // As `dumb-init` does it: one signal for the group. A second one that a busy machine delays would be a second wish.
    let group = format!("-{}", gateway.id().await.unwrap());
    let mut stop = std::process::Command::new("kill");
    assert!(
        stop.args(["-TERM", "--", &group])
            .status()
            .unwrap()
            .success()
    );
    wait_until("the gateway ends", DEADLINE, || async {
        let has_ended = !gateway.is_running().await;
        has_ended.then_some(()).ok_or_else(|| "it runs".to_owned())
    })
    .await
    .unwrap();

    for answer in slow {
        assert_eq!(answer.await.unwrap().unwrap().status, 200);
    }
    for visitor in visitors {
        visitor.await.unwrap();
    }
    let log = std::fs::read_to_string(gateway.log()).unwrap();
    assert!(
        log.contains("takes leave") && !log.contains("is cut"),
        "{log}"
    );
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_token_is_taken_from_its_file_and_envoy_never_has_one() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let gateway = site.gateway(ZONE).unwrap();
    let name = gateway.name().to_owned();
    let (document, file) = (format!("{name}.yaml"), format!("{name}.token"));
    let document = site.layout().file(&document).display().to_string();
    let file = site.layout().file(&file);
    let token = async |valid_for: &str| {
        let mut words = vec!["generate", "dataplane-token", "--dataplane-file", &document];
        words.extend(["--valid-for", valid_for]);
        site.torii_in(ZONE, &words, "").await.unwrap()
    };
    let short = token("15s").await;
    std::fs::write(&file, &short).unwrap();
    gateway.restart().await.unwrap();
    site.apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    answers_with(&site, "the first change", "one").await;
    let dump = site.envoy(ZONE, "/config_dump").await.unwrap();
    assert!(dump.contains("ads_cluster") && !dump.contains(short.trim()));

    let process = gateway.id().await;
    std::fs::write(&file, token("720h").await).unwrap();
    tokio::time::sleep(Duration::from_secs(16)).await;
    // An upgrade: every proxy has to prove itself anew.
    let zone = &site.zone(ZONE).unwrap().control_plane;
    zone.restart().await.unwrap();
    site.zone_ready(ZONE).await.unwrap();
    site.apply(&route_with_header("x-change", "two"))
        .await
        .unwrap();
    answers_with(&site, "the change after the old token's end", "two").await;
    assert_eq!(gateway.id().await, process, "it was not started anew");
    site.stop().await;
}
