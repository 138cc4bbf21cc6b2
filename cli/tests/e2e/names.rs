//! Names of the mesh, from an application whose connections the kernel leads to its proxy. The kernel's rules are for a network
//! that the test has to itself, which takes root.

use std::net::Ipv4Addr;
use std::process::Stdio;

use serde_json::Value;
use tokio::net::{TcpListener, UdpSocket};
use tokio::process::{Child, Command};
use torii_local::{HttpProbe, Playground, ProbeResponse, wait_until};

use crate::{DEADLINE, binary, with_envoy};

const ZONE: &str = "east";
/// A way out, without which the kernel refuses connections before it asks its rules; and the rules: virtual addresses lead to the
/// proxy. It sends from there to real ones, so it needs no exception.
const NETWORK: &str = "set -e
ip link set lo up
ip link add out type veth peer name far
ip address add 10.77.0.1/24 dev out
ip link set out up
ip link set far up
ip route add default via 10.77.0.2
nft 'table inet test { chain out { type nat hook output priority -105; ip daddr 240.0.0.0/4 meta l4proto tcp redirect to :15001; }; }'
";

/// Mesh with one of everything that is open to other meshes, in front of the site's application.
pub(crate) const OTHER: &str = "type: Mesh
name: other
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: ExternalService
mesh: other
name: app
tags: {kuma.io/service: app, kuma.io/protocol: http}
networking: {address: 'APP:5000'}
---
type: MeshGateway
mesh: other
name: xgw
selectors: [{match: {kuma.io/service: xgw}}]
conf:
  listeners:
  - {port: 8090, protocol: HTTP, crossMesh: true, hostname: default.mesh, tags: {port: one}}
  - {port: 8091, protocol: HTTP, crossMesh: true, tags: {port: two}}
---
type: MeshGatewayRoute
mesh: other
name: xgw
selectors: [{match: {kuma.io/service: xgw}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      filters: [{responseHeader: {set: [{name: x-by, value: xgw}]}}]
      backends: [{destination: {kuma.io/service: app}}]
";

#[tokio::test]
async fn applications_reach_what_they_name() {
    if with_envoy().is_none() {
        return;
    }
    let network = |then: &str| {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", &format!("{NETWORK}{then}")]);
        command
    };
    match network("").output().await {
        Ok(tried) if tried.status.success() => {}
        Ok(tried) => {
            let why = String::from_utf8_lossy(&tried.stderr).trim().to_owned();
            return torii_testing::skip(
                "nftables",
                format!("it cannot have a network of its own: {why}"),
            );
        }
        Err(error) => return torii_testing::skip("nftables", format!("unshare: {error}")),
    }
    let inside = network("exec \"$0\" names::inside --exact --ignored --nocapture");
    let mut inside = inside;
    let ended = inside.arg(std::env::current_exe().unwrap()).output().await;
    let ended = ended.unwrap();
    let said = [ended.stdout, ended.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    assert!(
        ended.status.success() && said.contains("1 passed"),
        "{said}"
    );
}

/// A proxy beside the site's own.
async fn proxy(site: &Playground, name: &str, document: &str) -> Child {
    let (file, token) = (
        site.layout().file(name),
        site.layout().file(&format!("{name}.token")),
    );
    std::fs::write(&file, document).unwrap();
    let [file, token_file] = [&file, &token].map(|path| path.display().to_string());
    let words = ["generate", "dataplane-token", "--dataplane-file", &file];
    std::fs::write(&token, site.torii(&words, "").await.unwrap()).unwrap();
    let log = std::fs::File::create(site.layout().log(name)).unwrap();
    let zone = site.layout().zone_address(0);
    let mut command = Command::new(binary());
    command
        .args(["dp", "run", "--cp-address", &format!("https://{zone}:5678")])
        .args([
            "--dataplane-token-file",
            &token_file,
            "--dataplane-file",
            &file,
        ])
        // Nobody else is asked for a name that is not known yet.
        .args(["--dns-own-suffix", "mesh"])
        .arg("--ca-cert-file")
        .arg(site.layout().zone_ca(ZONE))
        .arg("--work-dir")
        .arg(site.layout().data_dir(name))
        .stdout(Stdio::from(log.try_clone().unwrap()))
        .stderr(Stdio::from(log))
        .kill_on_drop(true);
    command.spawn().unwrap()
}

/// The address that a plane tells for a name.
async fn address(site: &Playground, zone: Option<&str>, name: &str) -> Result<Ipv4Addr, String> {
    let words = ["get", "names", name, "-o", "json"];
    let told = match zone {
        Some(zone) => site.torii_in(zone, &words, "").await,
        None => site.torii(&words, "").await,
    };
    let told: Value = serde_json::from_str(&told.map_err(|error| error.to_string())?).unwrap();
    let address = told["names"][0]["addresses"][0].as_str();
    let address = address.ok_or_else(|| format!("no address: {told}"))?;
    Ok(address.parse().unwrap())
}

/// Asks as an application does that DNS has told the address.
async fn ask(site: &Playground, name: &str, port: u16) -> Result<ProbeResponse, String> {
    let address = address(site, Some(ZONE), name).await?;
    let host = format!("{name}:{port}");
    // Another connection each time: an old one may lead to where the name led before.
    let answer = HttpProbe::new()
        .get(&format!("http://{address}:{port}/"), Some(&host))
        .await?;
    (answer.status == 200)
        .then_some(answer.clone())
        .ok_or(answer.body)
}

async fn reaches(site: &Playground, name: &str, port: u16) -> ProbeResponse {
    let what = format!("an application reaches {name}:{port}");
    let reached = wait_until(&what, DEADLINE, || ask(site, name, port)).await;
    reached.unwrap()
}

/// The address that the proxy's DNS tells for a name.
async fn resolved(name: &str) -> Result<Ipv4Addr, String> {
    let mut question = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        question.push(u8::try_from(label.len()).unwrap());
        question.extend(label.bytes());
    }
    question.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(&question, "127.0.0.1:15053").await.unwrap();
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer).await.unwrap();
    // One answer, whose last four bytes are the address.
    let address = answer[..length].last_chunk::<4>().copied();
    let address = address.filter(|_| answer[6..8] == [0, 1]);
    address
        .map(Ipv4Addr::from)
        .ok_or_else(|| "no address".to_owned())
}

/// A service whose cluster takes more than a second to get warm, for its instance does not answer the first check.
async fn a_name_is_told_when_its_listener_is_open(site: &Playground, zone: Ipv4Addr) {
    let check = "{type: HealthCheck, mesh: default, name: mute, sources: [{match: {kuma.io/service: '*'}}], \
                 destinations: [{match: {kuma.io/service: mute}}], conf: {interval: 10s, timeout: 1500ms, unhealthyThreshold: 1, \
                 healthyThreshold: 1, failTrafficOnPanic: true, http: {path: /}}}";
    site.apply_and_wait(check).await.unwrap();
    let instance = TcpListener::bind((zone, 0)).await.unwrap();
    let port = instance.local_addr().unwrap().port();
    let mute = format!(
        "{{type: Dataplane, mesh: default, name: mute, networking: {{address: {zone}, \
         inbound: [{{port: {port}, tags: {{kuma.io/service: mute, kuma.io/protocol: http}}}}]}}}}"
    );
    let client = site.zone_client(ZONE).unwrap();
    client.apply(mute, |n, _| n.to_string()).await.unwrap();
    let told = wait_until("mute.mesh is told", DEADLINE, || resolved("mute.mesh")).await;
    let url = format!("http://{}/", told.unwrap());
    let answer = HttpProbe::new().get(&url, None).await;
    assert_eq!(answer.map(|answer| answer.status.as_u16()), Ok(503));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `applications_reach_what_they_name`, in a network of its own"]
async fn inside() {
    let options = with_envoy().unwrap();
    let site = Playground::start(options.nodes(1).zones(&[ZONE, "west"]))
        .await
        .unwrap();
    let zone = site.layout().zone_address(0);
    let client = format!(
        "type: Dataplane\nmesh: default\nname: client\nnetworking:\n  address: {zone}\n  \
         gateway: {{type: DELEGATED, tags: {{kuma.io/service: client}}}}\n  \
         transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}\n"
    );
    let _client = proxy(&site, "client", &client).await;

    // A service by both of its names, at the same address in all zones.
    let service = "demo-app_kuma-demo_svc_5000.mesh";
    reaches(&site, service, 80).await;
    reaches(&site, "demo-app.kuma-demo.svc.5000.mesh", 80).await;
    let told = address(&site, None, service).await.unwrap();
    assert_eq!(told.octets()[0], 240);
    for zone in [ZONE, "west"] {
        let same = async || {
            address(&site, Some(zone), service).await.and_then(|here| {
                (here == told)
                    .then_some(())
                    .ok_or_else(|| format!("{here} in {zone}"))
            })
        };
        wait_until("zones agree", DEADLINE, same).await.unwrap();
    }

    // By a name that people have made up for all services, and which way that is.
    let outbound = "{type: VirtualOutbound, mesh: default, name: own, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: \
                    '{{.name}}.virtual', port: '81', parameters: [{name: name, tagKey: kuma.io/service}]}}";
    site.apply(outbound).await.unwrap();
    reaches(&site, "demo-app_kuma-demo_svc_5000.virtual", 81).await;
    let url = format!("http://{service}/");
    let explain = ["explain", &url, "--from", "client"];
    let way = site.torii_in(ZONE, &explain, "").await.unwrap();
    assert!(
        way.contains(&format!("{told}:80")) && way.contains("sent"),
        "{way}"
    );

    // A port that the name has not, and an address that nobody has: refused at once. A machine that stands still for some seconds
    // lets one question wait, not all.
    for nowhere in [format!("http://{told}:81/"), "http://240.9.9.9/".to_owned()] {
        let refused = async || match HttpProbe::new().get(&nowhere, None).await {
            Ok(answer) => Err(format!("answered with {}", answer.status)),
            Err(error) if error.contains("no answer within") => Err(error),
            Err(_) => Ok(()),
        };
        let what = format!("{nowhere} is refused");
        wait_until(&what, DEADLINE, refused).await.unwrap();
    }

    a_name_is_told_when_its_listener_is_open(&site, zone).await;

    // A gateway of another mesh, by the name that it has and by the one that it is given.
    let mtls = "type: Mesh\nname: default\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}\n";
    let other = OTHER.replace("APP", &zone.to_string());
    site.apply(&format!("{mtls}---\n{other}")).await.unwrap();
    let gateway = format!(
        "type: Dataplane\nmesh: other\nname: xgw\nnetworking: {{address: {zone}, gateway: {{type: BUILTIN, tags: \
         {{kuma.io/service: xgw}}}}}}\n"
    );
    let mesh_there = async || {
        let meshes = site.torii_in(ZONE, &["get", "mesh", "other"], "").await;
        meshes.map_err(|error| error.to_string())
    };
    wait_until("the zone has the mesh", DEADLINE, mesh_there)
        .await
        .unwrap();
    let _gateway = proxy(&site, "xgw", &gateway).await;
    for (name, port) in [("default.mesh", 8090), ("internal.xgw.other.mesh", 8091)] {
        let answer = reaches(&site, name, port).await;
        assert_eq!(answer.header("x-by"), "xgw", "{name}");
    }
    site.stop().await;
}
