//! Cross-zone failover with three zones and two meshes that each have a service of the same name.
//!
//! When one path fails, traffic moves to another. Requests must never reach the other mesh's
//! service.

mod drain;
mod partition;

use std::collections::BTreeSet;

use torii_local::{LocalDeployment, Server, wait_until};

use crate::reconnect::{check_acknowledged, wait_for_reconnect};
use crate::{DEADLINE, with_mesh_gateway};

const ZONES: [&str; 3] = ["east", "west", "north"];
/// The zones that run the service of mesh `one`, sorted by name.
const REMOTE_ZONES: [&str; 2] = ["north", "west"];
/// Template for a mesh with a gateway and routes to its services.
const MESH_TEMPLATE: &str = "\
type: Mesh
name: MESH
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
mesh: MESH
name: gateway
selectors: [{match: {kuma.io/service: gateway}}]
conf: {listeners: [{port: 8095, protocol: HTTP}]}
---
type: MeshGatewayRoute
mesh: MESH
name: gateway
selectors: [{match: {kuma.io/service: gateway}}]
conf:
  http:
    rules:
    - {matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: shelf}}]}
    - {matches: [{path: {match: EXACT, value: /slow}}], backends: [{destination: {kuma.io/service: slow}}]}
";

/// A deployment and the additional proxies started in its zones.
struct MultiZoneFixture {
    deployment: LocalDeployment,
    proxies: Vec<Server>,
}

impl MultiZoneFixture {
    async fn start_proxy(&mut self, zone: &str, name: &str, document: &str) {
        let index = self.deployment.zone(zone).unwrap().index;
        let address = self.deployment.layout().zone_address(index).to_string();
        let document = document.replace("LOCAL_IP", &address);
        let started = self.deployment.proxy(zone, name, &document).await;
        self.proxies.push(started.unwrap());
    }

    async fn start_ingress(&mut self, zone: &str) {
        let networking =
            "{address: LOCAL_IP, port: 10001, advertisedAddress: LOCAL_IP, advertisedPort: 10001}";
        let document = format!("type: ZoneIngress\nname: to-{zone}\nnetworking: {networking}\n");
        self.start_proxy(zone, &format!("to-{zone}"), &document)
            .await;
    }

    /// Starts a sidecar for the service `shelf`, whose application responds with the zone's name.
    /// In zone west it also serves `slow`.
    async fn start_sidecar(&mut self, zone: &str, mesh: &str) {
        let inbound = "{port: 5201, servicePort: 5000, serviceAddress: LOCAL_IP, tags: {kuma.io/service: shelf, kuma.io/protocol: http}}";
        let slow = match zone {
            "west" => {
                "{port: 5202, servicePort: 5001, serviceAddress: LOCAL_IP, tags: {kuma.io/service: slow, kuma.io/protocol: http}}"
            }
            _ => "",
        };
        let name = format!("shelf-{mesh}-{zone}");
        let document = format!(
            "type: Dataplane\nmesh: {mesh}\nname: {name}\nnetworking: {{address: LOCAL_IP, inbound: [{inbound}, {slow}]}}\n"
        );
        self.start_proxy(zone, &name, &document).await;
    }

    async fn start_gateway(&mut self, zone: &str, mesh: &str) {
        let gateway = "{type: BUILTIN, tags: {kuma.io/service: gateway}}";
        let name = format!("gateway-{mesh}");
        let document = format!(
            "type: Dataplane\nmesh: {mesh}\nname: {name}\nnetworking: {{address: LOCAL_IP, gateway: {gateway}}}\n"
        );
        self.start_proxy(zone, &name, &document).await;
    }

    /// Sends 30 requests through the gateway in `zone` and returns the zones that responded, or an
    /// error if any request failed.
    ///
    /// Panics if a response comes from the other mesh's service, even if other requests fail.
    async fn responding_zones(&self, zone: &str) -> Result<BTreeSet<String>, String> {
        let index = self.deployment.zone(zone).unwrap().index;
        let url = format!(
            "http://{}:8095/",
            self.deployment.layout().zone_address(index)
        );
        let allowed: &[&str] = if zone == "east" {
            &REMOTE_ZONES
        } else {
            &["east"]
        };
        let mut found = BTreeSet::new();
        let mut failed = None;
        for _ in 0..30 {
            match self.deployment.probe().get(&url, None).await {
                Ok(response) if response.status == 200 => {
                    let body = response.body;
                    assert!(
                        allowed.contains(&&*body),
                        "the gateway in zone {zone} reached the other mesh: {body}"
                    );
                    found.insert(body);
                }
                Ok(response) => failed = Some(format!("{}: {}", response.status, response.body)),
                Err(error) => failed = Some(error),
            }
        }
        failed.map_or(Ok(found), Err)
    }

    /// Waits until responses come from exactly the `expected` zones.
    async fn wait_for_zones(&self, description: &str, zone: &str, expected: &[&str]) {
        wait_until(description, DEADLINE, || async {
            let found = self.responding_zones(zone).await?;
            let matches = found.iter().eq(expected);
            matches.then_some(()).ok_or_else(|| format!("{found:?}"))
        })
        .await
        .unwrap();
    }

    /// Asserts without retrying that both gateways reach their usual zones.
    async fn assert_traffic_unchanged(&self, description: &str) {
        for (zone, expected) in [("east", &REMOTE_ZONES[..]), ("west", &["east"])] {
            let found = self.responding_zones(zone).await.expect(description);
            assert_eq!(Vec::from_iter(&found), expected, "{description}");
        }
    }

    /// Waits until the global control plane reports zone north as disconnected, and the gateway in
    /// zone east has acknowledged any resulting change.
    async fn wait_for_north_disconnected(&self) {
        wait_until("zone north is disconnected", DEADLINE, || async {
            let status = self
                .deployment
                .status()
                .await
                .map_err(|error| error.to_string())?;
            let zone = |name| status.zones.iter().find(|zone| zone.name == name).unwrap();
            let north = zone("north");
            let east = zone("east");
            if north.connected != Some(false) || !east.has_revision(status.epoch, status.revision) {
                return Err(format!("{status:?}"));
            }
            check_acknowledged(east, &["gateway-one"])
        })
        .await
        .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn cross_zone_traffic_fails_over_and_stays_within_mesh() {
    let options = with_mesh_gateway();
    let mut fixture = MultiZoneFixture {
        deployment: LocalDeployment::start(options.nodes(1).zones(&ZONES))
            .await
            .unwrap(),
        proxies: Vec::new(),
    };
    for mesh in ["one", "two"] {
        let resources = MESH_TEMPLATE.replace("MESH", mesh);
        fixture.deployment.apply(&resources).await.unwrap();
    }
    for zone in ZONES {
        fixture.start_ingress(zone).await;
    }
    fixture.start_sidecar("west", "one").await;
    fixture.start_sidecar("north", "one").await;
    fixture.start_gateway("east", "one").await;
    fixture.start_sidecar("east", "two").await;
    fixture.start_gateway("west", "two").await;
    fixture
        .wait_for_zones("both remote zones respond", "east", &REMOTE_ZONES)
        .await;
    fixture
        .wait_for_zones("the second mesh reaches its own service", "west", &["east"])
        .await;

    // Kill one zone's ingress. Traffic fails over to the remaining zone.
    let position = fixture
        .proxies
        .iter()
        .position(|proxy| proxy.name() == "to-west");
    let ingress = fixture.proxies.remove(position.unwrap());
    ingress.kill9().await;
    fixture
        .wait_for_zones("traffic fails over to zone north", "east", &["north"])
        .await;
    ingress.set_flag("--drain-time", "10m");
    ingress.start().await.unwrap();
    fixture
        .wait_for_zones(
            "zone west responds after its ingress restarts",
            "east",
            &REMOTE_ZONES,
        )
        .await;

    drain::check_ingress_drain_interrupts_no_requests(&fixture, &ingress).await;
    ingress.start().await.unwrap();
    fixture
        .wait_for_zones(
            "zone west responds after the drained ingress restarts",
            "east",
            &REMOTE_ZONES,
        )
        .await;

    partition::check_disconnected_proxy_serves_last(&fixture).await;

    // Freeze a zone control plane. Its proxies keep serving.
    let north = &fixture.deployment.zone("north").unwrap().control_plane;
    north.freeze(true).await;
    fixture.wait_for_north_disconnected().await;
    fixture
        .assert_traffic_unchanged("with a frozen zone control plane")
        .await;

    // Also stop the global control plane, and restart a zone without it.
    fixture.deployment.global(0).unwrap().stop().await;
    let east = &fixture.deployment.zone("east").unwrap().control_plane;
    east.restart().await.unwrap();
    let proxies = ["gateway-one", "to-east", "shelf-two-east"];
    wait_for_reconnect(&fixture.deployment, "east", &proxies).await;
    fixture
        .assert_traffic_unchanged("without the global control plane")
        .await;
    north.freeze(false).await;
    for proxy in &fixture.proxies {
        proxy.kill9().await;
    }
    ingress.kill9().await;
    fixture.deployment.stop().await;
}
