//! A zone that nobody can connect to, through the ingress of another one.

use std::net::SocketAddr;

use tokio::net::TcpStream;
use torii_local::{Playground, wait_until};

use super::end;
use super::reader::Reader;
use crate::{DEADLINE, with_envoy};

const ANSWER: &str = "ledger, from a hidden zone";

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_without_an_open_port_is_reached_and_comes_back_by_itself() {
    let Some(options) = with_envoy() else { return };
    let envoy = options.envoy.clone().unwrap();
    let site = Playground::start(options.nodes(1).without_gateways().zones(&["east", "west"]));
    let site = site.await.unwrap();
    let mut reader = Reader::new(&site, &envoy);
    reader.follow("tunnel").await;
    let hidden = site.layout().zone_address(2);
    let listening = TcpStream::connect((hidden, 10011)).await;
    assert!(listening.is_err(), "the hidden ingress listens somewhere");
    let url = "http://books.example.com:8097/";
    let asked = ["explain", url, "--mesh", "books", "-o", "json"];
    let way = site.torii_in("east", &asked, "").await.unwrap();
    let west = site.layout().zone_address(1);
    assert!(
        way.contains(&format!("\"{west}:9001\"")) && way.contains("\"hidden\""),
        "{way}"
    );

    // The other end is gone: nobody waits, and nobody gets another service's answer. Then both find each other again.
    reader.kill("proxies/hub.yaml").await;
    fails(&site, "the other end is gone").await;
    let run = "torii dp run --ca-cert-file";
    let east = site.layout().zone_address(0);
    let hub = format!(
        "{run} $WEST_CA --cp-address https://{west}:5678 --dataplane-token-file hub.token --dataplane-file \
         deploy/examples/tunnel/proxies/hub.yaml"
    );
    reader.start(&hub).await;
    answers(&site, "the other end is back").await;

    // The hidden end dies and comes back, and all that while there is no global.
    site.global(0).unwrap().stop().await;
    reader.kill("proxies/hidden.yaml").await;
    fails(&site, "the hidden end is gone").await;
    reader
        .start(&format!(
            "{run} hidden/ca.crt --cp-address https://{hidden}:5678 --dataplane-token-file hidden-ingress.token \
             --dataplane-file deploy/examples/tunnel/proxies/hidden.yaml"
        ))
        .await;
    answers(&site, "the hidden end is back").await;
    let gateway = SocketAddr::from((east, 8097));
    for _ in 0..40 {
        assert_eq!(ask(&site, gateway).await.as_deref(), Ok(ANSWER));
    }
    // The gateway keeps its connections, for whose end both would wait.
    reader.kill("proxies/hidden.yaml").await;
    reader.kill("proxies/hub.yaml").await;
    end(site, reader).await;
}

async fn answers(site: &Playground, what: &str) {
    let gateway = SocketAddr::from((site.layout().zone_address(0), 8097));
    wait_until(what, DEADLINE, || async {
        // A worker that has no tunnel yet answers nothing: all have to have one.
        for _ in 0..20 {
            let said = ask(site, gateway).await?;
            assert_eq!(said, ANSWER, "{what}: another's answer");
        }
        Ok(())
    })
    .await
    .unwrap();
}

async fn fails(site: &Playground, what: &str) {
    let gateway = SocketAddr::from((site.layout().zone_address(0), 8097));
    wait_until(what, DEADLINE, || async {
        let said = ask(site, gateway).await;
        said.map_or_else(|_| Ok(()), Err)
    })
    .await
    .unwrap();
}

/// Sends a request through the gateway, and returns the body of the answer if that is 200.
async fn ask(site: &Playground, gateway: SocketAddr) -> Result<String, String> {
    let url = format!("http://{gateway}/");
    let answer = site.probe().get(&url, None).await?;
    match answer.status.as_u16() {
        200 => Ok(answer.body),
        status => Err(format!("{status}: {}", answer.body)),
    }
}
