//! Three zones and two meshes, of which both have a service of the same name: who loses a way takes another, and nobody ever gets what is
//! another mesh's.

mod drain;

use std::collections::BTreeSet;

use torii_local::{Playground, Server, wait_until};

use crate::returns::{are_back, have_acknowledged};
use crate::{DEADLINE, with_envoy};

const ZONES: [&str; 3] = ["east", "west", "north"];
/// Zones that have the service of the mesh `one`, in the order of their names.
const BOTH: [&str; 2] = ["north", "west"];
/// The services, and the gateway that leads to them.
const MESH: &str = "\
type: Mesh
name: MESH
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
mesh: MESH
name: door
selectors: [{match: {kuma.io/service: door}}]
conf: {listeners: [{port: 8095, protocol: HTTP}]}
---
type: MeshGatewayRoute
mesh: MESH
name: door
selectors: [{match: {kuma.io/service: door}}]
conf:
  http:
    rules:
    - {matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: shelf}}]}
    - {matches: [{path: {match: EXACT, value: /slow}}], backends: [{destination: {kuma.io/service: slow}}]}
";

/// Site with the proxies that run in its zones beside its own.
struct World {
    site: Playground,
    proxies: Vec<Server>,
}

impl World {
    async fn proxy(&mut self, zone: &str, name: &str, document: &str) {
        let index = self.site.zone(zone).unwrap().index;
        let address = self.site.layout().zone_address(index).to_string();
        let document = document.replace("HERE", &address);
        let started = self.site.proxy(zone, name, &document).await;
        self.proxies.push(started.unwrap());
    }

    async fn ingress(&mut self, zone: &str) {
        let networking =
            "{address: HERE, port: 10001, advertisedAddress: HERE, advertisedPort: 10001}";
        let document = format!("type: ZoneIngress\nname: to-{zone}\nnetworking: {networking}\n");
        self.proxy(zone, &format!("to-{zone}"), &document).await;
    }

    /// An instance of the service, whose application says its zone. That of the zone west is one of the service `slow`, too.
    async fn shelf(&mut self, zone: &str, mesh: &str) {
        let inbound = "{port: 5201, servicePort: 5000, serviceAddress: HERE, tags: {kuma.io/service: shelf, kuma.io/protocol: http}}";
        let slow = match zone {
            "west" => {
                "{port: 5202, servicePort: 5001, serviceAddress: HERE, tags: {kuma.io/service: slow, kuma.io/protocol: http}}"
            }
            _ => "",
        };
        let name = format!("shelf-{mesh}-{zone}");
        let document = format!(
            "type: Dataplane\nmesh: {mesh}\nname: {name}\nnetworking: {{address: HERE, inbound: [{inbound}, {slow}]}}\n"
        );
        self.proxy(zone, &name, &document).await;
    }

    async fn door(&mut self, zone: &str, mesh: &str) {
        let gateway = "{type: BUILTIN, tags: {kuma.io/service: door}}";
        let name = format!("door-{mesh}");
        let document = format!(
            "type: Dataplane\nmesh: {mesh}\nname: {name}\nnetworking: {{address: HERE, gateway: {gateway}}}\n"
        );
        self.proxy(zone, &name, &document).await;
    }

    /// Returns who answers behind the gateway of a zone, of so many requests in a row; an error when one has no answer. No answer may
    /// ever be of a zone that has the other mesh's service, also when requests around it fail.
    async fn answers(&self, zone: &str) -> Result<BTreeSet<String>, String> {
        let index = self.site.zone(zone).unwrap().index;
        let url = format!("http://{}:8095/", self.site.layout().zone_address(index));
        let own: &[&str] = if zone == "east" { &BOTH } else { &["east"] };
        let (mut found, mut failed) = (BTreeSet::new(), None);
        for _ in 0..30 {
            match self.site.probe().get(&url, None).await {
                Ok(answer) if answer.status == 200 => {
                    let body = answer.body;
                    assert!(own.contains(&&*body), "another mesh's in {zone}: {body}");
                    found.insert(body);
                }
                Ok(answer) => failed = Some(format!("{}: {}", answer.status, answer.body)),
                Err(error) => failed = Some(error),
            }
        }
        failed.map_or(Ok(found), Err)
    }

    /// Waits until these zones and no others answer.
    async fn answered_by(&self, what: &str, zone: &str, expected: &[&str]) {
        wait_until(what, DEADLINE, || async {
            let found = self.answers(zone).await?;
            let is_so = found.iter().eq(expected);
            is_so.then_some(()).ok_or_else(|| format!("{found:?}"))
        })
        .await
        .unwrap();
    }

    /// Both gateways are answered as ever, at the first attempt.
    async fn nothing_has_changed(&self, what: &str) {
        for (zone, expected) in [("east", &BOTH[..]), ("west", &["east"])] {
            let found = self.answers(zone).await.expect(what);
            assert_eq!(Vec::from_iter(&found), expected, "{what}");
        }
    }

    /// Waits until the global misses the zone north, and the gateway of the zone east has whatever follows from that.
    async fn north_is_missed(&self) {
        wait_until("the zone north is offline", DEADLINE, || async {
            let status = self.site.status().await;
            let status = status.map_err(|error| error.to_string())?;
            let zone = |name| status.zones.iter().find(|zone| zone.name == name).unwrap();
            let (north, east) = (zone("north"), zone("east"));
            if north.connected != Some(false) || !east.has(status.epoch, status.revision) {
                return Err(format!("{status:?}"));
            }
            have_acknowledged(east, &["door-one"])
        })
        .await
        .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_zones_and_two_meshes_lose_ways_and_never_mix() {
    let Some(options) = with_envoy() else { return };
    let mut world = World {
        site: Playground::start(options.nodes(1).zones(&ZONES))
            .await
            .unwrap(),
        proxies: Vec::new(),
    };
    for mesh in ["one", "two"] {
        let resources = MESH.replace("MESH", mesh);
        world.site.apply(&resources).await.unwrap();
    }
    for zone in ZONES {
        world.ingress(zone).await;
    }
    world.shelf("west", "one").await;
    world.shelf("north", "one").await;
    world.door("east", "one").await;
    world.shelf("east", "two").await;
    world.door("west", "two").await;
    world.answered_by("two zones have it", "east", &BOTH).await;
    world
        .answered_by("the other mesh has its own", "west", &["east"])
        .await;

    // The ingress of a zone dies: the others are left.
    let position = world.proxies.iter().position(|one| one.name() == "to-west");
    let ingress = world.proxies.remove(position.unwrap());
    ingress.kill9().await;
    world.answered_by("a way is lost", "east", &["north"]).await;
    ingress.set_flag("--drain-time", "10m");
    ingress.start().await.unwrap();
    world.answered_by("it is back", "east", &BOTH).await;

    drain::no_request_is_cut(&world, &ingress).await;
    ingress.start().await.unwrap();
    world.answered_by("it is back again", "east", &BOTH).await;

    // A zone hears and says nothing any more: what it has goes on.
    let north = &world.site.zone("north").unwrap().control_plane;
    north.freeze(true).await;
    world.north_is_missed().await;
    world.nothing_has_changed("a zone is silent").await;

    // Nor is there a global, and a zone starts anew without one.
    world.site.global(0).unwrap().stop().await;
    let east = &world.site.zone("east").unwrap().control_plane;
    east.restart().await.unwrap();
    let proxies = ["door-one", "to-east", "shelf-two-east"];
    are_back(&world.site, "east", &proxies).await;
    world.nothing_has_changed("without a global").await;
    north.freeze(false).await;
    for proxy in &world.proxies {
        proxy.kill9().await;
    }
    ingress.kill9().await;
    world.site.stop().await;
}
