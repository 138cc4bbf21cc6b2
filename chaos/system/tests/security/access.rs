//! Access: every port, route and RPC, asked by everybody.
//!
//! What is new in the product and not in the [table](places) fails here. A refused call leaves nothing behind, and its
//! answer does not tell what exists.

mod callers;
mod ends;
mod places;
mod questions;
mod sources;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use http::Method;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use torii_api::Routes;
use torii_api_types::status::Status;
use torii_auth::Action;
use torii_auth::tls::TlsIdentity;
use torii_local::Playground;
use torii_proto::descriptor;

pub(crate) use callers::token_of;
use callers::{Caller, Callers, PROXY, ZONE};
use places::{
    ADS, LOADS, NODE_PORTS, OTHER_ROUTES, PROBES, Place, ROUTES, SERVICES, Transport, ZONE_PORTS,
    kinds,
};
use questions::{Question, What, hello, questions};
use torii_system_tests::support::without_envoy;
use torii_system_tests::visitor::{Answer, Port, message, whole};
use verdict::Verdict;

/// Questions at a time. Some of what is served has no end: they wait together.
const AT_A_TIME: usize = 16;
/// Callers, one of each sort.
const SORTS: [Caller; 5] = [
    Caller::Nobody,
    Caller::User,
    Caller::Admin,
    Caller::ZoneAdmin,
    Caller::Zone,
];

#[test]
fn every_route_and_service_of_the_product_is_in_the_table() {
    let known: BTreeSet<String> = ROUTES
        .iter()
        .map(|(_, _, route, _)| *route)
        .chain(OTHER_ROUTES.iter().copied())
        .map(str::to_owned)
        .collect();
    assert_eq!(
        sources::routes(),
        known,
        "left: the product's routes; right: those of cli/tests/hostile/access/places.rs"
    );
    let own = ROUTES.iter();
    let own = own.map(|(_, method, route, action)| (method.clone(), (*route).to_owned(), *action));
    let known: Vec<_> = own.chain(kinds()).collect();
    for route in torii_api::routes(Routes::new()).list() {
        assert!(
            known.contains(&(route.method.clone(), route.path.clone(), route.action)),
            "{route:?} is not in cli/tests/hostile/access/places.rs, or needs another right there"
        );
    }
    for service in descriptor::kuma().services() {
        let name = service.full_name();
        assert!(
            SERVICES.iter().any(|(known, _)| *known == name),
            "the service {name} has no line in cli/tests/hostile/access/places.rs"
        );
    }
}

/// The ports of a site.
struct Ports {
    node: Ipv4Addr,
    zone: Ipv4Addr,
    global_ca: std::path::PathBuf,
    zone_ca: std::path::PathBuf,
}

impl Ports {
    fn of(site: &Playground) -> Self {
        let layout = site.layout();
        Self {
            node: layout.node_address(0),
            zone: layout.zone_address(0),
            global_ca: layout.global_ca(),
            zone_ca: layout.zone_ca(ZONE),
        }
    }

    fn at(&self, place: Place) -> Port {
        let node = |port| Port::secure(SocketAddr::from((self.node, port)), &self.global_ca, None);
        let zone = |port| Port::secure(SocketAddr::from((self.zone, port)), &self.zone_ca, None);
        let plain = |address: Ipv4Addr, port| Port::plain(SocketAddr::from((address, port)));
        match place {
            Place::Global(Transport::Secure) => node(5682),
            Place::Global(Transport::Plain) => plain(self.node, 5681),
            Place::Zone(Transport::Secure) => zone(5682),
            Place::Zone(Transport::Plain) => plain(self.zone, 5681),
            Place::Kds => node(5685),
            Place::Peers => node(5686),
            Place::Proxies => zone(5678),
            Place::Diagnostics => plain(self.node, 5680),
        }
    }
}

/// Asks one question of all these callers, on one connection.
async fn ask(
    port: &Port,
    question: &Question,
    callers: &[(Caller, Option<&str>)],
) -> BTreeMap<Caller, Result<Answer, String>> {
    let visit = match port.enter().await {
        Ok(visit) => visit,
        Err(error) => {
            let refused = callers.iter();
            return refused
                .map(|(caller, _)| (*caller, Err(error.clone())))
                .collect();
        }
    };
    let mut answers = BTreeMap::new();
    for (caller, token) in callers {
        let mut request = match &question.what {
            What::Rest(method, path) => visit
                .request(method, path)
                .header("content-type", "application/json"),
            What::Rpc(path, _) => visit.call(path).header("client-id", ZONE),
            What::Bootstrap => visit.request(&Method::POST, "/bootstrap"),
        };
        match (token, question.place, &question.what) {
            (None, ..) | (_, _, What::Bootstrap) => {}
            // Envoy sends it as it is in the bootstrap.
            (Some(token), Place::Proxies, _) => request = request.header("authorization", *token),
            (Some(token), ..) => {
                request = request.header("authorization", format!("Bearer {token}"));
            }
        }
        let body = match &question.what {
            What::Rest(..) => whole("{}"),
            What::Rpc(_, first) => whole(message(first, first.len())),
            What::Bootstrap => whole(bootstrap(PROXY, *token)),
        };
        answers.insert(*caller, visit.ask(request.body(body).unwrap()).await);
    }
    answers
}

fn bootstrap(name: &str, token: Option<&str>) -> String {
    let token = token.unwrap_or_default();
    json!({"mesh": "default", "name": name, "dataplaneToken": token}).to_string()
}

/// Reads from an answer what became of its caller.
fn judged(question: &Question, answer: &Result<Answer, String>) -> Result<Verdict, String> {
    let answer = answer.as_ref().map_err(Clone::clone)?;
    Ok(match (&question.what, answer.status, answer.grpc) {
        (What::Rest(..), 401, _) | (What::Rpc(..), _, Some(16)) => Verdict::Unproven,
        (What::Rest(..), 403, _) | (What::Rpc(..), _, Some(7)) => Verdict::Denied,
        // `kuma-dp` gives up at a 403 or 422 only, and at nothing else.
        (What::Bootstrap, 403 | 422, _) => Verdict::Unproven,
        (What::Rest(..) | What::Bootstrap, 500.., _) => return Err(format!("{answer:?}")),
        _ => Verdict::Served,
    })
}

/// Questions, with the ports to ask and the callers who ask.
struct Table {
    ports: Ports,
    callers: Callers,
    questions: Vec<Question>,
}

impl Table {
    /// Asks everything of everybody who is to be served, or of everybody else. Gives what went otherwise.
    async fn wrong(self: &Arc<Self>, served: bool) -> Vec<String> {
        let places = Arc::new(Semaphore::new(AT_A_TIME));
        let mut tasks = JoinSet::new();
        for index in 0..self.questions.len() {
            let (table, places) = (Arc::clone(self), Arc::clone(&places));
            tasks.spawn(async move {
                let _place = places.acquire().await.unwrap();
                table.ask(&table.questions[index], served).await
            });
        }
        tasks.join_all().await.concat()
    }

    async fn ask(&self, question: &Question, served: bool) -> Vec<String> {
        let expected = |caller| question.verdict(caller);
        let asked: Vec<_> = self
            .callers
            .iter()
            .filter(|(caller, _)| question.all || SORTS.contains(caller))
            .filter(|(caller, _)| (expected(*caller) == Verdict::Served) == served)
            .collect();
        if asked.is_empty() {
            return Vec::new();
        }
        let answers = ask(&self.ports.at(question.place), question, &asked).await;
        let wrong = answers.into_iter().filter(|(caller, answer)| {
            let judged = judged(question, answer);
            match question.place {
                // Without a node's certificate there is no connection, whatever token comes with it.
                Place::Peers => judged.is_ok(),
                _ => judged != Ok(expected(*caller)),
            }
        });
        wrong
            .map(|(caller, answer)| {
                let expected = expected(caller);
                format!("{question} by {caller:?}: {expected:?}, but: {answer:?}")
            })
            .collect()
    }
}

/// State that a refused call must leave as it was.
async fn state(site: &Playground) -> (Status, Status) {
    let zone = site.zone_client(ZONE).unwrap();
    (site.status().await.unwrap(), zone.status().await.unwrap())
}

/// Two questions that differ in whether what they name exists. A stranger gets the same answer.
async fn told(ports: &Ports) -> Vec<String> {
    let rest = |path: &str| What::Rest(Method::GET, path.to_owned());
    let rpc = |path: String, name| {
        let first = hello(&path, name);
        What::Rpc(path, first)
    };
    let ads = |name| rpc(format!("/{ADS}/DeltaAggregatedResources"), name);
    let loads = |name| rpc(format!("/{LOADS}/StreamLoadStats"), name);
    let probes = |name| rpc(format!("/{PROBES}/StreamHealthCheck"), name);
    let pairs = [
        (
            Place::Global(Transport::Secure),
            rest("/meshes/default"),
            rest("/meshes/no-such"),
        ),
        (
            Place::Zone(Transport::Secure),
            rest("/meshes/default/dataplanes/app-east"),
            rest("/meshes/default/dataplanes/no-such"),
        ),
        (Place::Proxies, ads(PROXY), ads("no-such")),
        (Place::Proxies, loads(PROXY), loads("no-such")),
        (Place::Proxies, probes(PROXY), probes("no-such")),
    ];
    let mut differ = Vec::new();
    for (place, known, unknown) in pairs {
        let mut answers = Vec::new();
        for what in [known, unknown] {
            let question = Question {
                place,
                action: Action::ReadIndex,
                what,
                all: true,
            };
            for token in [None, Some("nonsense")] {
                let callers = [(Caller::Nobody, token)];
                let answer = ask(&ports.at(place), &question, &callers).await;
                // Its own words may come back to the caller.
                let answer = format!("{answer:?}").replace(PROXY, "no-such");
                answers.push(answer);
            }
        }
        if answers[..2] != answers[2..] {
            differ.push(format!("{place:?}: {answers:#?}"));
        }
    }
    let mut answers = Vec::new();
    for (mesh, name) in [
        ("default", PROXY),
        ("default", "no-such"),
        ("no-such", "no-such"),
    ] {
        let visit = ports.at(Place::Proxies).enter().await.unwrap();
        let body = json!({"mesh": mesh, "name": name, "dataplaneToken": "nonsense"});
        let request = visit.request(&Method::POST, "/bootstrap");
        let request = request.body(whole(body.to_string())).unwrap();
        let answer = format!("{:?}", visit.ask(request).await);
        answers.push(
            answer
                .replace(PROXY, "no-such")
                .replace("default", "no-such"),
        );
    }
    if answers.iter().any(|answer| *answer != answers[0]) {
        differ.push(format!("POST /bootstrap: {answers:#?}"));
    }
    differ
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_gets_in_who_should_not_leaves_a_trace_or_learns_a_name() {
    let mut options = without_envoy().nodes(1).zones(&[ZONE]);
    options.global_arguments.push("--http".to_owned());
    options.zone_arguments.push("--http".to_owned());
    let site = Playground::start(options).await.unwrap();
    let ports = Ports::of(&site);
    assert_eq!(sources::listening(ports.node), BTreeSet::from(NODE_PORTS));
    let of_the_app = site.layout().app(0).1;
    let mut of_the_zone = sources::listening(ports.zone);
    of_the_zone.remove(&of_the_app);
    assert_eq!(of_the_zone, BTreeSet::from(ZONE_PORTS));

    let global = ports.at(Place::Global(Transport::Secure));
    let callers = Callers::make(&site, &global).await;
    let table = Arc::new(Table {
        ports,
        callers,
        questions: questions(),
    });
    let before = state(&site).await;
    let refused = table.wrong(false).await;
    let learnt = told(&table.ports).await;
    let after = state(&site).await;
    let served = table.wrong(true).await;
    let all = [refused, served, learnt].concat();
    assert!(
        all.is_empty(),
        "{} are wrong:\n{}",
        all.len(),
        all.join("\n")
    );
    assert_eq!(before, after, "refused calls have left something");
    assert!(a_node_is_known_by_its_certificate(&site, &table.ports).await);
    site.stop().await;
}

/// Whether a node's certificate gets an answer at the port for peers, which nobody else does.
async fn a_node_is_known_by_its_certificate(site: &Playground, ports: &Ports) -> bool {
    let folder = site.layout().cluster_dir().join(site.layout().node_name(0));
    let read = |name: &str| std::fs::read(folder.join(name)).unwrap();
    let identity = TlsIdentity::from_pem(&read("node.crt"), &read("node.key")).unwrap();
    let address = SocketAddr::from((ports.node, 5686));
    let port = Port::secure(address, &ports.global_ca, Some(identity));
    let visit = port.enter().await.unwrap();
    let request = visit.call("/torii.peer.v1.RaftPeer/Ask");
    let answer = visit.ask(request.body(whole(message(&[], 0))).unwrap());
    answer.await.is_ok_and(|answer| answer.grpc != Some(16))
}
