//! Tries every operation of both OpenAPI documents, and every page of the console, with each shipped
//! role. `roles/rules.txt` says who is served, and an operation without a rule fails the test.
//!
//! The resources of another team contain markers, which no response to a limited user may have.

mod rules;

use std::collections::BTreeSet;

use futures::{StreamExt as _, stream};
use http::Method;
use serde_json::Value;
use torii_local::LocalDeployment;
use torii_system_tests::raw_client::Port;
use torii_system_tests::support::without_envoy;

use super::callers::{ZONE, context_token};
use super::client::{ApiClient, Reply};
use super::endpoints::{ServerPort, Transport};
use super::{CONCURRENCY, Ports, traffic};
use rules::{Case, Rules, read_file};

/// The users, each in the group of the same name. Those who may write come last, so that the others
/// see the same state.
const ROLES: [&str; 6] = ["anonymous", "unbound", "team", "viewer", "editor", "admin"];
/// The roles that may read nothing of the other team.
const LIMITED_ROLES: [&str; 3] = ["anonymous", "unbound", "team"];
/// The other team's names, its hostname, and the other values in its resources.
const MARKERS: [&str; 3] = ["rival", "theirhost", "classified"];
/// The other team's secrets, as text and in base64.
const SECRET_MARKERS: [&str; 2] = ["topsecret", "dG9wc2VjcmV0"];

const GATEWAY: &str = "{type: Dataplane, mesh: default, name: shared-1, networking: {address: 10.0.0.1, \
    gateway: {type: BUILTIN, tags: {torii.io/gateway: infra/shared, kuma.io/service: shared_infra_gateway}}}}";

/// Returns the operations of a control plane's OpenAPI document, such as `GET /meshes/{name}`.
async fn api_operations(admin: &ApiClient) -> BTreeSet<String> {
    let document = admin.get("/torii/openapi.json").await;
    let document: Value = serde_json::from_str(&document.text).unwrap();
    let paths = document["paths"].as_object().unwrap().iter();
    let operations = paths.flat_map(|(path, item)| {
        let operations = item.as_object().unwrap().iter();
        let methods = operations.filter(|(_, operation)| operation["operationId"].is_string());
        methods.map(move |(method, _)| format!("{} {path}", method.to_uppercase()))
    });
    operations.collect()
}

/// Returns the pages and forms of the console, from its source.
fn console_operations() -> BTreeSet<String> {
    let source = read_file("../../common/console/src/pages.rs");
    let routes = source.split(".route(").skip(1).flat_map(|route| {
        let path = route.split('"').nth(1).unwrap();
        let methods = ["get(", "post(", "put(", "delete("]
            .into_iter()
            .filter(move |call| route.contains(call));
        methods.map(move |call| format!("{} {path}", call.trim_end_matches('(').to_uppercase()))
    });
    routes.collect()
}

/// Applies both teams' resources, and waits until every report has the other team's route. Returns
/// the revision that created them.
async fn populate(deployment: &LocalDeployment, ports: &Ports, admins: &[ApiClient; 2]) -> u64 {
    let [global, zone] = admins;
    let mut revision = 0;
    for (client, file) in [(global, "access"), (global, "global"), (zone, "zone")] {
        let documents = read_file(&format!("tests/security/access/roles/{file}.yaml"));
        let documents = documents.replace("SHARED_GATEWAY", GATEWAY);
        let reply = client
            .send(&Method::PUT, "/torii/resources", &documents)
            .await;
        assert_eq!(reply.status, 200, "{file}: {}", reply.text);
        if file == "global" {
            revision = reply.headers["x-torii-revision"]
                .to_str()
                .unwrap()
                .parse()
                .unwrap();
        }
    }
    let routes = zone
        .wait_for("/torii/proxies/default/shared-1/routes", "rival-route")
        .await;
    let routes: Value = serde_json::from_str(&routes).unwrap();
    let generate = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = deployment.torii(&generate, GATEWAY).await.unwrap();
    for route in routes["routes"].as_array().unwrap() {
        let report = traffic::report(route["id"].as_str().unwrap(), "", 1);
        assert_eq!(
            traffic::send(ports, &token, "shared-1", &report).await,
            Some(0)
        );
    }
    for path in ["/torii/traffic?level=route", "/torii/status"] {
        global.wait_for(path, "rival-route").await;
    }
    revision
}

/// Starts a rollout of the other team that does not end, and returns its name once the zone has it.
async fn start_rollout([global, zone]: &[ApiClient; 2]) -> String {
    let strategy = "{type: RolloutStrategy, name: default, spec: {stages: [{pause: true}]}}";
    let reply = global
        .send(&Method::PUT, "/torii/resources", strategy)
        .await;
    assert_eq!(reply.status, 200, "{}", reply.text);
    let documents = read_file("tests/security/access/roles/rollout.yaml");
    let reply = global
        .send(&Method::POST, "/torii/rollouts", &documents)
        .await;
    let started: Value = serde_json::from_str(&reply.text).unwrap();
    let name = started["rollout"]["name"].as_str().unwrap();
    zone.wait_for("/torii/rollouts", name).await;
    name.to_owned()
}

/// One role's clients of one control plane.
struct User {
    role: &'static str,
    api: ApiClient,
    console: ApiClient,
}

impl User {
    async fn connect(role: &'static str, port: &Port, token: Option<&str>) -> Self {
        let console = match token {
            Some(token) => ApiClient::log_in(port, token).await,
            None => ApiClient::connect(port, None).await,
        };
        Self {
            role,
            api: ApiClient::connect(port, token).await,
            console,
        }
    }

    async fn send(&self, case: &Case) -> Reply {
        let Case {
            method, path, body, ..
        } = case;
        if !path.starts_with("/gui") {
            return self.api.send(method, path, body).await;
        }
        if method == Method::GET {
            return self.console.get(path).await;
        }
        let fields = body.split('&').filter_map(|field| field.split_once('='));
        self.console.submit(path, &fields.collect::<Vec<_>>()).await
    }

    /// Returns what is wrong with the response to a case.
    async fn check(&self, case: &Case) -> Vec<String> {
        let reply = self.send(case).await;
        let role = self.role;
        let status = reply.status;
        let mut failures = Vec::new();
        let location = reply.headers.get("location");
        let needs_login = location.is_some_and(|to| to.as_bytes().starts_with(b"/gui/login"));
        let is_expected = match status {
            _ if case.roles.contains(role) => !needs_login && !matches!(status, 401 | 403 | 500..),
            _ if role == "anonymous" => status == 401 || needs_login,
            // This control plane lets no user write the kind.
            405 => case.method != Method::GET,
            _ => status == 403,
        };
        if !is_expected {
            let text: String = reply.text.chars().take(300).collect();
            failures.push(format!("unexpected {status}: {text}"));
        }
        // A response may repeat what the request has.
        let request = format!("{} {}", case.path, case.body);
        let markers = MARKERS.iter().chain(&SECRET_MARKERS);
        let found: Vec<_> = markers
            .filter(|marker| !request.contains(**marker))
            .filter_map(|marker| Some((marker, reply.text.find(marker)?)))
            .collect();
        for (marker, offset) in &found {
            let is_secret = SECRET_MARKERS.contains(marker);
            if LIMITED_ROLES.contains(&role)
                || is_secret && (role != "admin" || case.path.starts_with("/gui"))
            {
                let start = reply.text.floor_char_boundary(offset.saturating_sub(150));
                let text: String = reply.text[start..].chars().take(300).collect();
                failures.push(format!("leaks {marker}: {text}"));
            }
        }
        if case.shows_markers && role == "admin" && found.is_empty() {
            let text: String = reply.text.chars().take(300).collect();
            failures.push(format!(
                "has no marker, so it proves nothing: {status} {text}"
            ));
        }
        let describe = |failure| format!("{} {} as {role}: {failure}", case.method, case.path);
        failures.into_iter().map(describe).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_gets_only_its_operations_and_nothing_of_other_team() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    let ports = Ports::new(&deployment);
    let servers = [
        ("global", ports.port(ServerPort::Global(Transport::Secure))),
        ("zone", ports.port(ServerPort::Zone(Transport::Secure))),
    ];
    let token = context_token(&deployment.layout().global_context());
    let admins = [
        ApiClient::connect(&servers[0].1, Some(&token)).await,
        ApiClient::connect(&servers[1].1, Some(&token)).await,
    ];
    let revision = populate(&deployment, &ports, &admins).await;

    let rules = read_file("tests/security/access/roles/rules.txt");
    let rules = Rules::parse(&rules.replace("ROLLOUT", &start_rollout(&admins).await));
    let mut failures = Vec::new();
    let mut all_operations = BTreeSet::new();
    let mut cases = Vec::new();
    for ((server, _), admin) in servers.iter().zip(&admins) {
        let mut operations = api_operations(admin).await;
        assert!(operations.len() > 300, "{operations:?}");
        operations.extend(console_operations());
        let mut of_server = Vec::new();
        for operation in &operations {
            let found = rules.cases(server, operation, revision);
            if found.is_empty() {
                failures.push(format!("{server}: {operation} has no rule in rules.txt"));
            }
            of_server.extend(found);
        }
        cases.push(of_server);
        all_operations.extend(operations);
    }
    let unused = rules
        .operations()
        .filter(|operation| !all_operations.contains(*operation));
    failures.extend(unused.map(|operation| format!("{operation} has a rule, but does not exist")));

    for role in ROLES {
        let generate = ["generate", "user-token", "--name", role, "--group", role];
        let token = match role {
            "anonymous" => None,
            _ => Some(deployment.torii(&generate, "").await.unwrap()),
        };
        // The zone comes last, because an admin's request there makes it reconnect.
        for ((server, port), cases) in servers.iter().zip(&cases) {
            let user = User::connect(role, port, token.as_deref()).await;
            if (role, *server) == ("team", "global") {
                // That revision also has the other team's routes, so it cannot be confirmed.
                let reply = user
                    .api
                    .get(&format!("/torii/propagation/{revision}?timeout=1s"))
                    .await;
                assert!(reply.text.contains("StatusUnavailable"), "{}", reply.text);
            }
            let checks = stream::iter(cases).map(|case| user.check(case));
            let found = checks.buffered(CONCURRENCY).concat().await;
            failures.extend(found.iter().map(|failure| format!("{server}: {failure}")));
        }
    }
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures.join("\n")
    );
    deployment.stop().await;
}
