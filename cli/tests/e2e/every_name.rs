//! Every kind of name, asked for by every kind of client, on a machine whose traffic goes through the proxy: what it leads to is in other
//! zones, and in another mesh. Names do not need a control plane that runs.

use std::process::Command;

use tempfile::TempDir;
use torii_local::{Playground, Server, wait_until};

use crate::returns::are_back;
use crate::transparent_proxy::{
    Running, answer_every_question, has_machines, pass_on_a_machine, reach, said, start_proxy,
};
use crate::{DEADLINE, binary, names, with_envoy};

/// Zones: applications are in the first; a gateway that is open to all meshes, and services, in the others.
const ZONES: [&str; 3] = ["east", "west", "north"];
/// Mesh with names that people have made up for a service: their own, and the one that Kuma gives a MeshService.
const MESH: &str = "\
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: VirtualOutbound
mesh: default
name: own
selectors: [{match: {kuma.io/service: backend}}]
conf: {host: '{{.name}}.virtual', port: '81', parameters: [{name: name, tagKey: kuma.io/service}]}
---
type: VirtualOutbound
mesh: default
name: as-kuma
selectors: [{match: {kuma.io/service: backend}}]
conf: {host: '{{.name}}.svc.mesh.local', port: '10080', parameters: [{name: name, tagKey: kuma.io/service}]}
";
/// Gateway of the other mesh that would like to have the name of a service.
const ENVIOUS: &str = "\
type: MeshGateway
mesh: other
name: envious
selectors: [{match: {kuma.io/service: envious}}]
conf: {listeners: [{port: 80, protocol: HTTP, crossMesh: true, hostname: backend.mesh}]}
";
const SERVICES: &str = "\
type: Dataplane
mesh: default
name: services
networking:
  address: HERE
  inbound:
  - {port: 5201, servicePort: 5000, serviceAddress: HERE, tags: {kuma.io/service: backend, kuma.io/protocol: http}}
  - {port: 5202, servicePort: 5000, serviceAddress: HERE, tags: {kuma.io/service: echo_default_svc_80, kuma.io/protocol: http}}
";
/// Kinds of clients: beside an application; and beside an API gateway, which calls services and is none.
const CLIENTS: [&str; 2] = [
    "inbound: [{port: 5301, tags: {kuma.io/service: visitor}}]",
    "gateway: {type: DELEGATED, tags: {kuma.io/service: visitor}}",
];
/// Names of the mesh, each with the zone that answers.
const OF_THE_MESH: [(&str, &str); 5] = [
    ("backend.mesh", "north"),
    ("echo.default.svc.80.mesh", "north"),
    ("echo_default_svc_80.mesh", "north"),
    ("backend.virtual:81", "north"),
    ("backend.svc.mesh.local:10080", "north"),
];
const OF_ALL_MESHES: [(&str, &str); 2] = [
    ("default.mesh:8090", "west"),
    ("internal.xgw.other.mesh:8091", "west"),
];

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_client_reaches_every_kind_of_name() {
    const NAME: &str = "every_name::every_kind_of_client_reaches_every_kind_of_name";
    const INSIDE: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(INSIDE).is_some() {
        ask_for_all().await;
        return;
    }
    let Some(envoy) = torii_testing::envoy().filter(|_| has_machines()) else {
        return;
    };
    pass_on_a_machine(NAME, INSIDE, &envoy);
}

/// Starts a proxy that no application of this machine goes through.
async fn elsewhere(site: &Playground, zone: &str, name: &str, document: &str) -> Server {
    let index = site.zone(zone).unwrap().index;
    let address = site.layout().zone_address(index).to_string();
    let document = document.replace("HERE", &address);
    site.proxy(zone, name, &document).await.unwrap()
}

/// Runs the test itself, on its machine.
async fn ask_for_all() {
    answer_every_question();
    let options = with_envoy().unwrap().nodes(1).zones(&ZONES);
    let site = Playground::start(options.without_gateways()).await.unwrap();
    let west = site.layout().zone_address(1).to_string();
    let other = names::OTHER.replace("APP", &west);
    site.apply(&format!("{MESH}---\n{other}---\n{ENVIOUS}"))
        .await
        .unwrap();
    let mut servers = Vec::new();
    for zone in ["west", "north"] {
        let name = format!("to-{zone}");
        let document = format!(
            "type: ZoneIngress\nname: {name}\nnetworking: {{address: HERE, port: 10001, advertisedAddress: HERE, advertisedPort: 10001}}\n"
        );
        servers.push(elsewhere(&site, zone, &name, &document).await);
    }
    servers.push(elsewhere(&site, "north", "services", SERVICES).await);
    let gateway = "type: Dataplane\nmesh: other\nname: xgw\nnetworking: {address: HERE, gateway: {type: BUILTIN, tags: {kuma.io/service: xgw}}}\n";
    servers.push(elsewhere(&site, "west", "xgw", gateway).await);

    let mut install = Command::new(binary());
    install.args(["install", "transparent-proxy", "--user", "daemon"]);
    said(install).unwrap();
    let of_default = OF_THE_MESH.iter().chain(&OF_ALL_MESHES);
    let of_default: Vec<_> = of_default.copied().collect();
    ask(&site, "default", CLIENTS[1], &of_default).await;
    let told = site.torii_in("east", &["get", "names", "backend.mesh"], "");
    let told = told.await.unwrap();
    let lost = told.split("NOT GIVEN").nth(1).unwrap_or_default();
    assert!(lost.contains("envious"), "{told}");
    let of = async |mesh| {
        site.torii_in("east", &["get", "names", "-m", mesh], "")
            .await
    };
    assert!(of("default").await.unwrap().contains("service backend"));
    assert!(!of("other").await.unwrap().contains("service backend"));
    let error = of("nosuch").await.unwrap_err().to_string();
    assert!(error.contains("`torii get meshes`"), "{error}");
    // The gateway's own mesh has its names, too, and none of the other's services.
    ask(&site, "other", CLIENTS[0], &OF_ALL_MESHES).await;
    let proxy = ask(&site, "default", CLIENTS[0], &of_default).await;
    ask_without_control_planes(&site, &of_default).await;
    drop(proxy);
    for server in &servers {
        server.kill9().await;
    }
    site.stop().await;
}

/// Stops the global, the zone of the services and that of the application, and starts the last one again. Each name is reached at
/// the first attempt.
async fn ask_without_control_planes(site: &Playground, names: &[(&str, &str)]) {
    let all_are_reached = |when: &str| {
        for (name, zone) in names {
            let answer = reach(&format!("http://{name}/"));
            assert_eq!(answer.trim(), *zone, "{name} {when}");
        }
    };
    let [east, north] = ["east", "north"].map(|zone| &site.zone(zone).unwrap().control_plane);
    for plane in [site.global(0).unwrap(), north, east] {
        plane.stop().await;
        all_are_reached(&format!("without {}", plane.name()));
    }
    east.start().await.unwrap();
    are_back(site, "east", &["default/visitor"]).await;
    all_are_reached("from a zone that has started without the global");
}

/// Asks as an application beside a proxy of this kind. Returns the proxy, which runs while it is kept, with its folder.
async fn ask(
    site: &Playground,
    mesh: &str,
    client: &str,
    names: &[(&str, &str)],
) -> (Running, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let document = format!(
        "type: Dataplane\nmesh: {mesh}\nname: visitor\nnetworking:\n  address: HERE\n  {client}\n  transparentProxying: \
         {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}\n"
    );
    let proxy = start_proxy(site, folder.path(), &document).await;
    for (name, zone) in names {
        let what = format!("{name} is reached from the mesh {mesh}, {client}");
        wait_until(&what, DEADLINE, || async {
            let answer = reach(&format!("http://{name}/"));
            (answer.trim() == *zone).then_some(()).ok_or(answer)
        })
        .await
        .unwrap();
    }
    let nowhere = ["nobody.mesh", "default.mesh:82", "240.9.9.9"];
    let foreign = OF_THE_MESH.map(|(name, _)| name);
    let foreign = foreign.iter().filter(|_| mesh == "other");
    for name in nowhere.iter().chain(foreign) {
        let answer = reach(&format!("http://{name}/"));
        let at_once = answer.contains("curl: (") && !answer.contains("timed out");
        assert!(at_once, "{name} from the mesh {mesh}: {answer}");
    }
    (proxy, folder)
}
