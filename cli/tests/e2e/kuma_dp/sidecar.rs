//! Runs a real Envoy sidecar with the bootstrap that kuma-dp 2.13.9 receives.
//!
//! Envoy probes the application (control-plane-api §13) and answers the DNS queries that kuma-dp's
//! CoreDNS would forward to it (names §1).

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::{TcpListener, UdpSocket};
use torii_local::{LocalDeployment, wait_until};

use super::{ZONE, bootstrap_request, fetch_bootstrap_with, start_envoy};
use crate::DEADLINE;

const NAME: &str = "stock-1";
const APPLICATION_PORT: u16 = 5162;
/// DNS response codes.
const NO_ERROR: u8 = 0;
const NXDOMAIN: u8 = 3;

/// Starts a sidecar in a running deployment and checks its service probe and DNS filter.
pub(super) async fn check_service_probe_and_dns(
    envoy: &Path,
    deployment: &LocalDeployment,
    recording: &[Value],
) {
    let address = deployment.layout().zone_address(0);
    // These ports are not bound to the deployment's addresses, so their numbers must be unique to
    // it.
    let [admin, inbound, outbound, dns] =
        [1, 2, 3, 4].map(|port| deployment.layout().admin_port(port));
    let dataplane = json!({
        "type": "Dataplane", "mesh": "default", "name": NAME,
        "networking": {
            "address": address,
            "admin": { "port": admin },
            "transparentProxying": { "redirectPortInbound": inbound, "redirectPortOutbound": outbound },
            "inbound": [{
                "port": 5161, "servicePort": APPLICATION_PORT, "serviceAddress": address,
                "serviceProbe": { "tcp": {} },
                "tags": { "kuma.io/service": "stock" },
            }],
        },
    });
    let arguments = [
        "generate",
        "dataplane-token",
        "--name",
        NAME,
        "--tag",
        "kuma.io/service=stock",
    ];
    let token = deployment.torii_in(ZONE, &arguments, "").await.unwrap();
    let mut body = bootstrap_request(recording, deployment, token.trim());
    body["name"] = NAME.into();
    body["dataplaneResource"] = dataplane.to_string().into();
    body["dnsPort"] = dns.into();
    let (_, document) = fetch_bootstrap_with(recording, deployment, &body).await;
    let _envoy = start_envoy(envoy, &document);

    wait_for_readiness(deployment, false).await;
    let _application = TcpListener::bind((address, APPLICATION_PORT))
        .await
        .unwrap();
    wait_for_readiness(deployment, true).await;

    let addresses = wait_until(
        "the sidecar resolves its own hostname",
        DEADLINE,
        || async {
            match query_dns(dns, "stock.mesh").await? {
                (NO_ERROR, addresses) => Ok(addresses),
                other => Err(format!("{other:?}")),
            }
        },
    );
    let [vip] = addresses.await.unwrap()[..] else {
        panic!("expected exactly one address");
    };
    let output = deployment
        .torii_in(ZONE, &["get", "hostnames", "stock.mesh"], "")
        .await
        .unwrap();
    let mut fields = output.split_whitespace();
    assert!(
        fields.any(|field| field.parse() == Ok(vip)),
        "{vip}: {output}"
    );
    // On NXDOMAIN, CoreDNS falls back to the upstream resolvers.
    let unknown = wait_until(
        "the sidecar responds to a query for an unknown hostname",
        DEADLINE,
        || query_dns(dns, "unknown.mesh"),
    );
    assert_eq!(unknown.await.unwrap(), (NXDOMAIN, Vec::new()));
}

/// Waits until both readiness fields of the inbound match `ready`. Older Kuma versions read
/// `health`, and newer ones `state`.
pub(super) async fn wait_for_readiness(deployment: &LocalDeployment, ready: bool) {
    let description = format!("the inbound's readiness is {ready}");
    wait_until(&description, DEADLINE, || async {
        let get = ["get", "dataplane", NAME, "-o", "json"];
        let output = deployment
            .torii_in(ZONE, &get, "")
            .await
            .map_err(|error| error.to_string())?;
        let dataplane: Value = serde_json::from_str(&output).unwrap();
        let inbound = &dataplane["networking"]["inbound"][0];
        let health = inbound
            .get("health")
            .is_none_or(|health| health["ready"] == true);
        let state = inbound["state"] != "NotReady";
        ((health, state) == (ready, ready))
            .then_some(())
            .ok_or(output)
    })
    .await
    .unwrap();
}

/// Queries the A records of `name`. Returns the response code and the addresses.
async fn query_dns(port: u16, name: &str) -> Result<(u8, Vec<Ipv4Addr>), String> {
    // Header: an ID, the recursion desired flag and one question.
    let mut query = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(label.len().try_into().unwrap());
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let sent = socket.send_to(&query, (Ipv4Addr::LOCALHOST, port));
    sent.await.unwrap();
    let mut response = [0; 512];
    let length = tokio::time::timeout(Duration::from_secs(1), socket.recv(&mut response))
        .await
        .map_err(|_| "the DNS query timed out")?
        .unwrap();
    // The records follow the question section. They share one name, so they have equal lengths, and
    // each ends with its address.
    let records = &response[query.len()..length];
    let record_length = records.len().checked_div(response[7].into());
    let records = record_length
        .into_iter()
        .flat_map(|record_length| records.chunks(record_length));
    let addresses = records.map(|record| Ipv4Addr::from(*record.last_chunk::<4>().unwrap()));
    Ok((response[3] & 0x0f, addresses.collect()))
}
