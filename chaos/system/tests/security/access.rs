//! Access control matrix: calls every port, route and RPC with every kind of caller.
//!
//! The tests fail if the product has an endpoint that is missing from the [table](endpoints). A
//! rejected call must not change any state, and its response must not reveal which resources exist.

mod audit;
mod callers;
mod client;
mod endpoints;
mod expectations;
mod requests;
mod revocation;
mod roles;
mod secrets;
mod sources;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use http::Method;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use torii_api::Routes;
use torii_api_types::status::Status;
use torii_auth::Action;
use torii_auth::tls::TlsIdentity;
use torii_local::LocalDeployment;

pub(crate) use callers::context_token;
use callers::{Caller, Callers, PROXY, ZONE};
use endpoints::{
    ADS, HDS, LRS, NODE_PORTS, OTHER_ROUTES, ROUTES, SERVICES, ServerPort, Transport, ZONE_PORTS,
    kind_routes,
};
use expectations::Outcome;
use requests::{AccessRequest, Operation, all_requests, first_message};
use torii_system_tests::raw_client::{Port, RawResponse, full_body, grpc_frame};
use torii_system_tests::support::{DEADLINE, without_envoy};

/// Number of concurrent requests. Some served requests are streams that never end, so they wait
/// concurrently.
const CONCURRENCY: usize = 16;
/// One caller of each kind.
const CALLER_KINDS: [Caller; 5] = [
    Caller::Anonymous,
    Caller::User,
    Caller::Admin,
    Caller::ZoneAdmin,
    Caller::Zone,
];

#[test]
fn table_lists_every_route_and_service() {
    let listed: BTreeSet<String> = ROUTES
        .iter()
        .map(|(_, _, route, _)| *route)
        .chain(OTHER_ROUTES.iter().copied())
        .map(str::to_owned)
        .collect();
    assert_eq!(
        sources::routes(),
        listed,
        "left: routes in the product; right: routes in chaos/system/tests/security/access/endpoints.rs"
    );
    let routes = ROUTES
        .iter()
        .map(|(_, method, route, action)| (method.clone(), (*route).to_owned(), *action));
    let listed: Vec<_> = routes.chain(kind_routes()).collect();
    for route in torii_api::routes(Routes::new()).list() {
        assert!(
            listed.contains(&(route.method.clone(), route.path.clone(), route.action)),
            "{route:?} is missing from chaos/system/tests/security/access/endpoints.rs, or is listed with another permission"
        );
    }
    for service in requests::torii_services() {
        let name = service.full_name();
        assert!(
            SERVICES.iter().any(|(listed, _)| *listed == name),
            "service {name} is missing from chaos/system/tests/security/access/endpoints.rs"
        );
    }
}

/// The ports of a deployment.
struct Ports {
    node: Ipv4Addr,
    zone: Ipv4Addr,
    global_ca: std::path::PathBuf,
    zone_ca: std::path::PathBuf,
}

impl Ports {
    fn new(deployment: &LocalDeployment) -> Self {
        let layout = deployment.layout();
        Self {
            node: layout.node_address(0),
            zone: layout.zone_address(0),
            global_ca: layout.global_ca(),
            zone_ca: layout.zone_ca(ZONE),
        }
    }

    fn port(&self, server_port: ServerPort) -> Port {
        let node = |port| Port::secure(SocketAddr::from((self.node, port)), &self.global_ca, None);
        let zone = |port| Port::secure(SocketAddr::from((self.zone, port)), &self.zone_ca, None);
        let plain = |address: Ipv4Addr, port| Port::plain(SocketAddr::from((address, port)));
        match server_port {
            ServerPort::Global(Transport::Secure) => node(5682),
            ServerPort::Global(Transport::Plain) => plain(self.node, 5681),
            ServerPort::Zone(Transport::Secure) => zone(5682),
            ServerPort::Zone(Transport::Plain) => plain(self.zone, 5681),
            ServerPort::Kds => node(5685),
            ServerPort::Peers => node(5686),
            ServerPort::ZonePeers => zone(5696),
            ServerPort::Xds => zone(5678),
            ServerPort::Diagnostics => plain(self.node, 5680),
        }
    }
}

/// Sends one request as each of the callers, over one connection.
async fn send_as(
    port: &Port,
    case: &AccessRequest,
    callers: &[(Caller, Option<&str>)],
) -> BTreeMap<Caller, Result<RawResponse, String>> {
    let connection = match port.connect().await {
        Ok(connection) => connection,
        Err(error) => {
            return callers
                .iter()
                .map(|(caller, _)| (*caller, Err(error.clone())))
                .collect();
        }
    };
    let mut responses = BTreeMap::new();
    for (caller, token) in callers {
        let mut request = match &case.operation {
            Operation::Rest(method, path) => connection
                .request(method, path)
                .header("content-type", "application/json"),
            Operation::Rpc(path, _) => connection.grpc_request(path).header("client-id", ZONE),
            Operation::Bootstrap => connection.request(&Method::POST, "/bootstrap"),
        };
        match (token, case.port, &case.operation) {
            (None, ..) | (_, _, Operation::Bootstrap) => {}
            // Envoy sends the token exactly as it appears in the bootstrap.
            (Some(token), ServerPort::Xds, _) => request = request.header("authorization", *token),
            (Some(token), ..) => {
                request = request.header("authorization", format!("Bearer {token}"));
            }
        }
        let body = match &case.operation {
            Operation::Rest(..) => full_body("{}"),
            Operation::Rpc(_, first) => full_body(grpc_frame(first, first.len())),
            Operation::Bootstrap => full_body(bootstrap_body(PROXY, *token)),
        };
        // Some answers take seconds on a busy host. The first request generates the OpenAPI document.
        let response = connection.round_trip_within(DEADLINE, request.body(body).unwrap());
        responses.insert(*caller, response.await);
    }
    responses
}

fn bootstrap_body(name: &str, token: Option<&str>) -> String {
    let token = token.unwrap_or_default();
    json!({"mesh": "default", "name": name, "dataplaneToken": token}).to_string()
}

/// Classifies a response as served, unauthenticated or denied.
fn classify(
    case: &AccessRequest,
    response: &Result<RawResponse, String>,
) -> Result<Outcome, String> {
    let response = response.as_ref().map_err(Clone::clone)?;
    Ok(match (&case.operation, response.status, response.grpc) {
        (Operation::Rest(..), 401, _) | (Operation::Rpc(..), _, Some(16)) => {
            Outcome::Unauthenticated
        }
        (Operation::Rest(..), 403, _) | (Operation::Rpc(..), _, Some(7)) => Outcome::Denied,
        // `kuma-dp` stops retrying only on 403 or 422.
        (Operation::Bootstrap, 403 | 422, _) => Outcome::Unauthenticated,
        (Operation::Rest(..) | Operation::Bootstrap, 500.., _) => {
            return Err(format!("{response:?}"));
        }
        _ => Outcome::Served,
    })
}

/// The requests, the ports to send them to, and the callers that send them.
struct Table {
    ports: Ports,
    callers: Callers,
    requests: Vec<AccessRequest>,
}

impl Table {
    /// Sends every request as the callers that should be served (if `served`) or as all other
    /// callers. Returns the mismatches.
    async fn find_mismatches(self: &Arc<Self>, served: bool) -> Vec<String> {
        let permits = Arc::new(Semaphore::new(CONCURRENCY));
        let mut tasks = JoinSet::new();
        for index in 0..self.requests.len() {
            let table = Arc::clone(self);
            let permits = Arc::clone(&permits);
            tasks.spawn(async move {
                let _permit = permits.acquire().await.unwrap();
                table.check_request(&table.requests[index], served).await
            });
        }
        tasks.join_all().await.concat()
    }

    async fn check_request(&self, case: &AccessRequest, served: bool) -> Vec<String> {
        let expected = |caller| case.expected_outcome(caller);
        let callers: Vec<_> = self
            .callers
            .iter()
            .filter(|(caller, _)| case.all_callers || CALLER_KINDS.contains(caller))
            .filter(|(caller, _)| (expected(*caller) == Outcome::Served) == served)
            .collect();
        if callers.is_empty() {
            return Vec::new();
        }
        let responses = send_as(&self.ports.port(case.port), case, &callers).await;
        let mismatches = responses.into_iter().filter(|(caller, response)| {
            let actual = classify(case, response);
            match case.port {
                // Without a node certificate, the connection must fail regardless of the token.
                ServerPort::Peers | ServerPort::ZonePeers => actual.is_ok(),
                _ => actual != Ok(expected(*caller)),
            }
        });
        mismatches
            .map(|(caller, response)| {
                let expected = expected(caller);
                format!("{case} as {caller:?}: expected {expected:?}, got {response:?}")
            })
            .collect()
    }
}

/// Returns the state that rejected calls must not change.
async fn state(deployment: &LocalDeployment) -> (Status, Status) {
    let zone = deployment.zone_client(ZONE).unwrap();
    (
        deployment.status().await.unwrap(),
        zone.status().await.unwrap(),
    )
}

/// Sends unauthenticated requests for an existing and a missing resource, and returns the cases
/// whose responses differ.
async fn existence_leaks(ports: &Ports) -> Vec<String> {
    let rest = |path: &str| Operation::Rest(Method::GET, path.to_owned());
    let rpc = |path: String, name| {
        let first = first_message(&path, name);
        Operation::Rpc(path, first)
    };
    let ads = |name| rpc(format!("/{ADS}/DeltaAggregatedResources"), name);
    let loads = |name| rpc(format!("/{LRS}/StreamLoadStats"), name);
    let probes = |name| rpc(format!("/{HDS}/StreamHealthCheck"), name);
    let pairs = [
        (
            ServerPort::Global(Transport::Secure),
            rest("/meshes/default"),
            rest("/meshes/no-such"),
        ),
        (
            ServerPort::Zone(Transport::Secure),
            rest("/meshes/default/dataplanes/app-east"),
            rest("/meshes/default/dataplanes/no-such"),
        ),
        (ServerPort::Xds, ads(PROXY), ads("no-such")),
        (ServerPort::Xds, loads(PROXY), loads("no-such")),
        (ServerPort::Xds, probes(PROXY), probes("no-such")),
    ];
    let mut leaks = Vec::new();
    for (server_port, existing, missing) in pairs {
        let mut responses = Vec::new();
        for operation in [existing, missing] {
            let case = AccessRequest {
                port: server_port,
                action: Action::ReadIndex,
                operation,
                all_callers: true,
            };
            for token in [None, Some("nonsense")] {
                let callers = [(Caller::Anonymous, token)];
                let response = send_as(&ports.port(server_port), &case, &callers).await;
                // A response may echo the name from the request.
                let response = format!("{response:?}").replace(PROXY, "no-such");
                responses.push(response);
            }
        }
        if responses[..2] != responses[2..] {
            leaks.push(format!("{server_port:?}: {responses:#?}"));
        }
    }
    let mut responses = Vec::new();
    for (mesh, name) in [
        ("default", PROXY),
        ("default", "no-such"),
        ("no-such", "no-such"),
    ] {
        let connection = ports.port(ServerPort::Xds).connect().await.unwrap();
        let body = json!({"mesh": mesh, "name": name, "dataplaneToken": "nonsense"});
        let request = connection.request(&Method::POST, "/bootstrap");
        let request = request.body(full_body(body.to_string())).unwrap();
        let response = format!("{:?}", connection.round_trip(request).await);
        responses.push(
            response
                .replace(PROXY, "no-such")
                .replace("default", "no-such"),
        );
    }
    if responses.iter().any(|response| *response != responses[0]) {
        leaks.push(format!("POST /bootstrap: {responses:#?}"));
    }
    leaks
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn unauthorized_calls_are_rejected_without_side_effects_or_leaks() {
    let mut options = without_envoy().nodes(1).zones(&[ZONE]);
    options.global_arguments.push("--http".to_owned());
    options.zone_arguments.push("--http".to_owned());
    options.zone_arguments.push("--raft".to_owned());
    let deployment = LocalDeployment::start(options).await.unwrap();
    let ports = Ports::new(&deployment);
    assert_eq!(
        sources::listening_ports(ports.node),
        BTreeSet::from(NODE_PORTS)
    );
    let app_port = deployment.layout().app_address(0).1;
    let mut zone_ports = sources::listening_ports(ports.zone);
    zone_ports.remove(&app_port);
    assert_eq!(zone_ports, BTreeSet::from(ZONE_PORTS));

    let global = ports.port(ServerPort::Global(Transport::Secure));
    let callers = Callers::issue(&deployment, &global).await;
    let table = Arc::new(Table {
        ports,
        callers,
        requests: all_requests(),
    });
    // The zone's report of the last write would otherwise count as a change.
    deployment.wait_for_proxies().await.unwrap();
    let before = state(&deployment).await;
    let rejected = table.find_mismatches(false).await;
    let leaks = existence_leaks(&table.ports).await;
    let after = state(&deployment).await;
    let served = table.find_mismatches(true).await;
    let failures = [rejected, served, leaks].concat();
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures.join("\n")
    );
    assert_eq!(before, after, "rejected calls changed the state");
    let layout = deployment.layout();
    let global_dir = layout.cluster_dir().join(layout.node_name(0));
    let global_peer = SocketAddr::from((table.ports.node, 5686));
    assert!(accepts_node(global_peer, &table.ports.global_ca, &global_dir).await);
    let zone_dir = layout.data_dir(ZONE).join("node");
    let zone_peer = SocketAddr::from((table.ports.zone, 5696));
    assert!(accepts_node(zone_peer, &table.ports.zone_ca, &zone_dir).await);
    deployment.stop().await;
}

/// Returns whether a peer port accepts the node certificate in `dir`. It accepts no other caller.
async fn accepts_node(address: SocketAddr, ca: &Path, dir: &Path) -> bool {
    let read = |name: &str| std::fs::read(dir.join(name)).unwrap();
    let identity = TlsIdentity::from_pem(&read("node.crt"), &read("node.key")).unwrap();
    let port = Port::secure(address, ca, Some(identity));
    let connection = port.connect().await.unwrap();
    let request = connection.grpc_request("/torii.peer.v1.RaftPeer/Call");
    let response = connection.round_trip(request.body(full_body(grpc_frame(&[], 0))).unwrap());
    response
        .await
        .is_ok_and(|response| response.grpc != Some(16))
}
