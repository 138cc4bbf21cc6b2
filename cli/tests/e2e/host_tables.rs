//! `torii zone run --host-tables`: a site whose gateways have a route table for each host answers as any other. `clients`
//! asks such a site everything in its long form.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::JoinHandle;
use torii_local::{Playground, wait_until};

use crate::{DEADLINE, with_envoy};

const GATEWAY: &str = "{type: MeshGateway, mesh: default, name: edge-gateway, selectors: [{match: {kuma.io/service: edge-gateway}}], \
                       conf: {listeners: [{port: 8080, protocol: HTTP}]}}\n---\n";
/// Mark of answers where there is no route.
const NOTHING: &str = "404";

/// A route for some hosts, which marks its answers. That of a single host is for its front page alone: of two routes for the
/// same paths the older one comes first, also if it is for a wildcard.
fn route(name: &str, hostnames: &str, mark: &str) -> String {
    let kind = if hostnames.contains(['*', ',']) {
        "PREFIX"
    } else {
        "EXACT"
    };
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: {name}, selectors: [{{match: {{kuma.io/service: edge-gateway}}}}], conf: \
         {{http: {{hostnames: [{hostnames}], rules: [{{matches: [{{path: {{match: {kind}, value: /}}}}], filters: [{{responseHeader: \
         {{set: [{{name: x-mark, value: {mark}}}]}}}}], backends: [{{destination: {{kuma.io/service: \
         demo-app_kuma-demo_svc_5000}}}}]}}]}}}}}}\n---\n"
    )
}

/// The mark of a host's answer.
async fn ask(site: &Playground, host: &str) -> Result<String, String> {
    let url = site.layout().gateway_url(0);
    let answer = site.probe().get(&url, Some(host)).await?;
    Ok(match answer.status.as_u16() {
        200 => answer.header("x-mark").to_owned(),
        status => status.to_string(),
    })
}

/// Waits until each host, in every spelling that clients have for it, is answered by its own route.
async fn answers(site: &Playground, when: &str, hosts: &[(&str, &str)]) {
    let port = ["", ":8080"];
    let capitals = |host: &str| host[..1].to_uppercase() + &host[1..].replace(".e", ".E");
    for (host, mark) in hosts {
        let spellings = [(*host).to_owned(), capitals(host), host.to_uppercase()];
        let dot = format!("{host}.");
        for host in spellings.iter().chain([&dot]) {
            for port in port {
                let host = format!("{host}{port}");
                wait_until(&format!("{when}: {host} gets {mark}"), DEADLINE, || async {
                    let got = ask(site, &host).await?;
                    (got == *mark).then_some(()).ok_or(got)
                })
                .await
                .unwrap();
            }
        }
    }
}

/// Asks for a host that nothing changes for, all the time.
struct Visitor {
    stop: Arc<AtomicBool>,
    /// Number of answers, and those that were wrong.
    asking: JoinHandle<(usize, Vec<String>)>,
}

impl Visitor {
    fn start(site: &Arc<Playground>, host: &'static str, mark: &'static str) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let (site, stopped) = (site.clone(), stop.clone());
        let asking = tokio::spawn(async move {
            let (mut all, mut wrong) = (0, Vec::new());
            while !stopped.load(Ordering::Relaxed) {
                all += 1;
                match ask(&site, host).await {
                    Ok(got) if got == mark => {}
                    Ok(other) | Err(other) => wrong.push(other),
                }
                tokio::task::yield_now().await;
            }
            (all, wrong)
        });
        Self { stop, asking }
    }

    async fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        let (all, wrong) = self.asking.await.unwrap();
        assert!(
            all > 0 && wrong.is_empty(),
            "{} of {all}: {wrong:?}",
            wrong.len()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hosts_with_tables_of_their_own_come_change_and_go() {
    let Some(mut options) = with_envoy() else {
        return;
    };
    options.zone_arguments = vec!["--host-tables".to_owned()];
    let site = Arc::new(
        Playground::start(options.nodes(1).zones(&["east"]))
            .await
            .unwrap(),
    );
    let delete = async |name: &str| {
        let command = ["delete", "meshgatewayroute", name, "--wait=60s"];
        site.torii(&command, "").await.unwrap();
    };
    delete("edge-gateway-route").await;
    let first = [
        GATEWAY.to_owned(),
        route("one", "one.example.com", "first"),
        route("wild", "'*.example.com'", "wild"),
        route("many", "two.example.org, three.example.org", "many"),
    ];
    site.apply_and_wait(&first.concat()).await.unwrap();
    let all = [
        ("one.example.com", "first"),
        ("other.example.com", "wild"),
        ("a.one.example.com", "wild"),
        ("two.example.org", "many"),
        ("three.example.org", "many"),
        ("four.example.org", NOTHING),
        ("example.com", NOTHING),
    ];
    answers(&site, "at first", &all).await;
    let tables = site.envoy("east", "/config_dump").await.unwrap();
    for table in ["/*", "/one.example.com", "/two.example.org"] {
        let scope = format!("\"edge-gateway/HTTP/8080{table}\"");
        assert!(tables.contains(&scope), "{scope}: {tables}");
    }

    let visitors = [
        Visitor::start(&site, "other.example.com", "wild"),
        Visitor::start(&site, "Three.Example.org:8080", "many"),
    ];
    let changed = route("one", "one.example.com", "second");
    site.apply_and_wait(&changed).await.unwrap();
    answers(&site, "changed", &[("one.example.com", "second")]).await;
    delete("one").await;
    answers(&site, "removed", &[("one.example.com", "wild")]).await;

    // The zone forgets which tables its gateways have, and says all of it again.
    let zone = &site.zone("east").unwrap().control_plane;
    zone.kill9().await;
    zone.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    let more = [
        route("one", "one.example.com", "third"),
        route("four", "four.example.org", "fourth"),
    ];
    site.apply_and_wait(&more.concat()).await.unwrap();
    let now = [
        ("one.example.com", "third"),
        ("other.example.com", "wild"),
        ("three.example.org", "many"),
        ("four.example.org", "fourth"),
        ("five.example.org", NOTHING),
    ];
    answers(&site, "after the zone's restart", &now).await;
    for visitor in visitors {
        visitor.end().await;
    }

    site.gateway("east").unwrap().restart().await.unwrap();
    answers(&site, "after the gateway's restart", &now).await;
    let site = Arc::into_inner(site).unwrap();
    site.stop().await;
}
