//! A real Envoy beside an application, started from the bootstrap that a kuma-dp 2.13.9 gets: Envoy itself probes the application
//! (control-plane-api §13), and answers for names where kuma-dp's CoreDNS asks (names §1).

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::{TcpListener, UdpSocket};
use torii_local::{Playground, wait_until};

use super::{ZONE, fetch_with, request, start};
use crate::DEADLINE;

const NAME: &str = "stock-1";
const APPLICATION: u16 = 5162;
/// Codes of DNS answers.
const NO_ERROR: u8 = 0;
const NO_SUCH_NAME: u8 = 3;

/// Starts one on a site that stands, and has it do both.
pub(super) async fn probes_and_answers_for_names(
    envoy: &Path,
    site: &Playground,
    recording: &[Value],
) {
    let address = site.layout().zone_address(0);
    // These are not at the site's own addresses, so they are the site's own ports.
    let [admin, inbound, outbound, dns] = [1, 2, 3, 4].map(|port| site.layout().admin_port(port));
    let dataplane = json!({
        "type": "Dataplane", "mesh": "default", "name": NAME,
        "networking": {
            "address": address,
            "admin": { "port": admin },
            "transparentProxying": { "redirectPortInbound": inbound, "redirectPortOutbound": outbound },
            "inbound": [{
                "port": 5161, "servicePort": APPLICATION, "serviceAddress": address,
                "serviceProbe": { "tcp": {} },
                "tags": { "kuma.io/service": "stock" },
            }],
        },
    });
    let words = [
        "generate",
        "dataplane-token",
        "--name",
        NAME,
        "--tag",
        "kuma.io/service=stock",
    ];
    let token = site.torii_in(ZONE, &words, "").await.unwrap();
    let mut body = request(recording, site, token.trim());
    body["name"] = NAME.into();
    body["dataplaneResource"] = dataplane.to_string().into();
    body["dnsPort"] = dns.into();
    let (_, document) = fetch_with(recording, site, &body).await;
    let mut running = start(envoy, site, NAME, &document);

    is_ready(site, false).await;
    let _application = TcpListener::bind((address, APPLICATION)).await.unwrap();
    is_ready(site, true).await;

    let addresses = wait_until("its own name is answered", DEADLINE, || async {
        match ask(dns, "stock.mesh").await? {
            (NO_ERROR, addresses) => Ok(addresses),
            other => Err(format!("{other:?}")),
        }
    });
    let [given] = addresses.await.unwrap()[..] else {
        panic!("not one address");
    };
    let told = site.torii_in(ZONE, &["get", "names", "stock.mesh"], "");
    let told = told.await.unwrap();
    let mut words = told.split_whitespace();
    assert!(
        words.any(|word| word.parse() == Ok(given)),
        "{given}: {told}"
    );
    // On this code CoreDNS asks the machine's own servers.
    let unknown = wait_until("an unknown name", DEADLINE, || ask(dns, "nobody.mesh"));
    assert_eq!(unknown.await.unwrap(), (NO_SUCH_NAME, Vec::new()));
    running.kill().await.unwrap();
}

/// Waits until the zone says so of the inbound, in the words of every version of Kuma.
async fn is_ready(site: &Playground, ready: bool) {
    let what = format!("the inbound is ready: {ready}");
    wait_until(&what, DEADLINE, || async {
        let words = ["get", "dataplane", NAME, "-o", "json"];
        let said = site.torii_in(ZONE, &words, "").await;
        let said = said.map_err(|error| error.to_string())?;
        let dataplane: Value = serde_json::from_str(&said).unwrap();
        let inbound = &dataplane["networking"]["inbound"][0];
        let health = inbound
            .get("health")
            .is_none_or(|health| health["ready"] == true);
        let state = inbound["state"] != "NotReady";
        ((health, state) == (ready, ready))
            .then_some(())
            .ok_or(said)
    })
    .await
    .unwrap();
}

/// Asks for the A records of a name. Returns the code of the answer, and their addresses.
async fn ask(port: u16, name: &str) -> Result<(u8, Vec<Ipv4Addr>), String> {
    // An id, the wish for recursion, one question.
    let mut question = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        question.push(label.len().try_into().unwrap());
        question.extend(label.bytes());
    }
    question.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let sent = socket.send_to(&question, (Ipv4Addr::LOCALHOST, port));
    sent.await.unwrap();
    let mut answer = [0; 512];
    let length = tokio::time::timeout(Duration::from_secs(1), socket.recv(&mut answer)).await;
    let length = length.map_err(|_| "no answer")?.unwrap();
    // Records follow the question. All have the same name and so the same length, and end with their address.
    let records = &answer[question.len()..length];
    let each = records.len().checked_div(answer[7].into());
    let records = each.into_iter().flat_map(|each| records.chunks(each));
    let addresses = records.map(|record| Ipv4Addr::from(*record.last_chunk::<4>().unwrap()));
    Ok((answer[3] & 0x0f, addresses.collect()))
}
