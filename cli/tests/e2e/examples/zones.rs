//! Services of other zones, through their ingresses.

use std::net::SocketAddr;

use torii_local::{Playground, wait_until};

use super::end;
use super::reader::Reader;
use crate::returns::are_back;
use crate::{DEADLINE, with_envoy};

/// Two zones, and somebody who has done what the example says.
async fn two_zones() -> Option<(Playground, Reader)> {
    let options = with_envoy()?;
    let envoy = options.envoy.clone().unwrap();
    let site = Playground::start(options.nodes(1).without_gateways().zones(&["east", "west"]));
    let site = site.await.unwrap();
    let mut reader = Reader::new(&site, &envoy);
    reader.follow("zones").await;
    Some((site, reader))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_of_another_zone_answers_as_long_as_a_way_leads_to_it() {
    let Some((site, mut reader)) = two_zones().await else {
        return;
    };
    the_own_zone_comes_first(&site, &mut reader).await;
    one_of_two_ingresses_dies(&site, &mut reader).await;
    there_is_one_way_out(&site, &mut reader).await;
    the_global_is_gone(&site).await;
    end(site, reader).await;
}

/// East gets an instance of its own, and loses it again.
async fn the_own_zone_comes_first(site: &Playground, reader: &mut Reader) {
    let [east, west] = [0, 1].map(|zone| site.layout().zone_address(zone));
    let app = format!("torii demo-app --say east --address {east}:5142");
    reader.start(&app).await;
    let proxies = "deploy/examples/zones/proxies";
    reader
        .run(&format!(
            "sed 's/{west}/{east}/; s/orders-west/orders-east/' {proxies}/orders.yaml > east.yaml"
        ))
        .await;
    reader
        .run("torii generate dataplane-token --dataplane-file east.yaml > east.token")
        .await;
    run(site, reader, "east", "east.yaml", "east.token").await;
    says(site, "the instance of the own zone answers", "east").await;
    for _ in 0..20 {
        assert_eq!(
            ask(site).await.unwrap(),
            "east",
            "nobody goes to the other zone"
        );
    }
    reader.kill("--dataplane-file east.yaml").await;
    says(site, "the other zone answers", "orders from west").await;
}

async fn one_of_two_ingresses_dies(site: &Playground, reader: &mut Reader) {
    let proxies = "deploy/examples/zones/proxies";
    reader
        .run(&format!(
            "sed 's/10001/10003/; s/west-ingress/second/' {proxies}/ingress.yaml > second.yaml"
        ))
        .await;
    run(site, reader, "west", "second.yaml", "ingress.token").await;
    announces(site, "second", true).await;
    reader.kill("proxies/ingress.yaml").await;
    for _ in 0..50 {
        assert_eq!(ask(site).await.unwrap(), "orders from west");
    }
    announces(site, "west-ingress", false).await;
}

/// The mesh wants an egress: without one nobody leaves the zone.
async fn there_is_one_way_out(site: &Playground, reader: &mut Reader) {
    let mesh = reader.file("deploy/examples/zones/mesh.yaml");
    let mesh = std::fs::read_to_string(mesh).unwrap();
    let mesh = mesh.replace("routing:\n", "routing:\n  zoneEgress: true\n");
    site.apply(&mesh).await.unwrap();
    wait_until("there is no way out", DEADLINE, || async {
        let answer = ask(site).await;
        answer.map_or_else(|_| Ok(()), Err)
    })
    .await
    .unwrap();
    let east = site.layout().zone_address(0);
    let egress =
        format!("{{type: ZoneEgress, name: out, networking: {{address: {east}, port: 10002}}}}");
    std::fs::write(reader.file("egress.yaml"), egress).unwrap();
    reader
        .run("torii generate zone-token --zone east --scope egress > egress.token")
        .await;
    run(site, reader, "east", "egress.yaml", "egress.token").await;
    says(
        site,
        "the way out leads to the other zone",
        "orders from west",
    )
    .await;
}

async fn the_global_is_gone(site: &Playground) {
    site.global(0).unwrap().stop().await;
    let zone = &site.zone("east").unwrap().control_plane;
    zone.stop().await;
    zone.start().await.unwrap();
    are_back(site, "east", &["stock-gateway-east", "out"]).await;
    for _ in 0..20 {
        assert_eq!(ask(site).await.unwrap(), "orders from west");
    }
}

/// Starts a proxy of a zone.
async fn run(site: &Playground, reader: &mut Reader, zone: &str, file: &str, token: &str) {
    let index = site.zone(zone).unwrap().index;
    let address = site.layout().zone_address(index);
    let ca = site.layout().zone_ca(zone);
    reader
        .start(&format!(
            "torii dp run --cp-address https://{address}:5678 --ca-cert-file {} --dataplane-token-file {token} \
             --dataplane-file {file}",
            ca.display()
        ))
        .await;
}

/// Waits until an ingress of the zone west says that it leads to something, or to nothing.
async fn announces(site: &Playground, name: &str, anything: bool) {
    let what = format!("ingress {name} leads somewhere: {anything}");
    wait_until(&what, DEADLINE, || async {
        let asked = ["get", "zoneingress", name, "-o", "json"];
        let said = site.torii_in("west", &asked, "").await;
        let said = said.map_err(|error| error.to_string())?;
        (said.contains("\"orders\"") == anything)
            .then_some(())
            .ok_or(said)
    })
    .await
    .unwrap();
}

async fn says(site: &Playground, what: &str, expected: &str) {
    wait_until(what, DEADLINE, || async {
        let said = ask(site).await?;
        (said == expected).then_some(()).ok_or(said)
    })
    .await
    .unwrap();
}

/// A request through the gateway of the zone east, which must be answered 200: what is said.
async fn ask(site: &Playground) -> Result<String, String> {
    let gateway = SocketAddr::from((site.layout().zone_address(0), 8095));
    let answer = site
        .probe()
        .get(&format!("http://{gateway}/"), None)
        .await?;
    match answer.status.as_u16() {
        200 => Ok(answer.body),
        status => Err(format!("{status}: {}", answer.body)),
    }
}
