//! `torii plan`, with the requests of real Envoys in two zones. The cases share one deployment.

use std::fs;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use torii_api_types::plan::{PlanEffects, Replay};
use torii_api_types::traffic::TrafficQuery;
use torii_local::kuma::{gateway, gateway_dataplane};
use torii_local::{LocalDeployment, wait_until};
use torii_system_tests::route_api::{RouteApi, RouteSpec, external_service, selector};
use torii_testing::{Client, serve_http};

use super::{Output, torii};
use crate::kuma_fixtures::load_fixture;
use crate::kuma_zone::FakeKumaZone;
use crate::recorded::{message, messages};
use crate::{DEADLINE, with_mesh_gateway};

/// The Kuma zone is `east`.
const ZONES: [&str; 2] = ["north", "west"];
const HOST: &str = "foo.example.com";
const SERVICE: &str = "demo-app_kuma-demo_svc_5000";
/// In the query, a cookie and `authorization` of every request.
const TOKEN: &str = "hunter2";
const PLAN: &str = "plan -f change.yaml";

fn rule(prefix: &str, service: &str) -> Value {
    json!({"matches": [{"path": {"match": "PREFIX", "value": prefix}}],
        "filters": [{"rewrite": {"replacePrefixMatch": "/rewritten"}},
            {"requestHeader": {"set": [{"name": "Host", "value": "rewritten.internal"}]}}],
        "backends": [{"destination": {"kuma.io/service": service}}]})
}

fn route(name: &str, rules: &[Value]) -> Value {
    json!({"type": "MeshGatewayRoute", "mesh": "default", "name": name,
        "selectors": selector("edge-gateway"), "conf": {"http": {"rules": rules}}})
}

fn routes(names: &[&str]) -> Vec<Value> {
    let routes = names
        .iter()
        .map(|name| route(name, &[rule(&format!("/{name}"), SERVICE)]));
    routes.collect()
}

fn join(documents: &[Value]) -> String {
    documents
        .iter()
        .map(Value::to_string)
        .collect::<Vec<_>>()
        .join("\n---\n")
}

struct Fixture {
    deployment: LocalDeployment,
    dir: TempDir,
}

impl Fixture {
    /// Runs a command with `documents` in `change.yaml`, in a zone or at the global control plane.
    async fn run_in(&self, zone: Option<&str>, line: &str, documents: &[Value]) -> Output {
        fs::write(self.dir.path().join("change.yaml"), join(documents)).unwrap();
        let layout = self.deployment.layout();
        let context =
            zone.map_or_else(|| layout.global_context(), |name| layout.zone_context(name));
        let output = torii(self.dir.path(), &context, line).await;
        assert!(!format!("{output:?}").contains(TOKEN), "{output:?}");
        output
    }

    async fn run(&self, line: &str, documents: &[Value]) -> Output {
        self.run_in(None, line, documents).await
    }

    async fn effects(&self, flags: &str, documents: &[Value]) -> PlanEffects {
        let line = format!("{PLAN} -o json {flags}");
        let output = self.run(&line, documents).await;
        let plan: Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
        serde_json::from_value(plan["effects"].clone()).unwrap()
    }

    async fn replay(&self, flags: &str, documents: &[Value]) -> Replay {
        self.effects(flags, documents).await.replay.unwrap()
    }

    /// Waits until a plan prints `part`.
    async fn wait_for(&self, documents: &[Value], part: &str) {
        let check = || async {
            let output = self.run(PLAN, documents).await;
            let is_printed = output.stdout.contains(part);
            is_printed
                .then_some(())
                .ok_or_else(|| format!("{output:?}"))
        };
        wait_until(part, DEADLINE, check).await.unwrap();
    }

    async fn send(&self, zone: usize, paths: impl IntoIterator<Item = String>) {
        let address = (self.deployment.layout().zone_address(zone), 8080);
        let mut client = Client::connect(address.into()).await.unwrap();
        for path in paths {
            let request = http::Request::get(format!("{path}?token={TOKEN}"))
                .header("host", HOST)
                .header("cookie", format!("session={TOKEN}"))
                .header("authorization", format!("Bearer {TOKEN}"));
            assert_eq!(client.send(request, "").await.unwrap().status, 200);
        }
    }

    /// Returns the revision, and the number of xDS updates that each Envoy has received.
    async fn versions(&self) -> (Value, Vec<String>) {
        let mut updates = Vec::new();
        for zone in ZONES {
            let stats = self
                .deployment
                .envoy_admin(zone, "/stats?filter=ds.*update_success");
            updates.push(stats.await.unwrap());
        }
        assert!(updates[0].contains("lds.update_success"), "{updates:?}");
        let diff = self
            .run("diff -f change.yaml -o json", &routes(&["web"]))
            .await;
        let diff: Value = serde_json::from_str(&diff.stdout).unwrap();
        (diff["revision"].clone(), updates)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn plan_shows_effects_on_gateways_and_real_requests() {
    let mut options = with_mesh_gateway().nodes(1).zones(&ZONES);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), "east".to_owned()];
    let fixture = Fixture {
        deployment: LocalDeployment::start(options).await.unwrap(),
        dir: tempfile::tempdir().unwrap(),
    };
    let delete = "delete meshgatewayroute edge-gateway-route";
    fixture.run(delete, &[]).await.expect(0, &[]);
    let apply = "apply -f change.yaml --owner shop --wait";
    let all = routes(&["cart", "rare", "web"]);
    fixture.run(apply, &all).await.expect(0, &[]);
    fixture.send(0, ["/rare/once".to_owned()]).await;
    for zone in 0..2 {
        let web = (0..440).map(|number| format!("/web/{number}"));
        let cart = (0..60).map(|number| format!("/cart/{zone}-{number}"));
        fixture.send(zone, web.chain(cart)).await;
    }
    wait_until("the zones have all samples", DEADLINE, || async {
        let replay = fixture
            .replay("--prune --owner shop", &routes(&["new"]))
            .await;
        let is_complete = replay.breaking == 1001;
        is_complete
            .then_some(())
            .ok_or_else(|| format!("{replay:?}"))
    })
    .await
    .unwrap();

    let before = fixture.versions().await;
    deleted_route_breaks_its_share(&fixture).await;
    single_request_is_listed(&fixture).await;
    inserted_rule_changes_no_request(&fixture).await;
    saved_tests_pass(&fixture).await;
    assert_eq!(fixture.versions().await, before);

    pipe_has_no_credentials(&fixture).await;
    grpc_error_is_not_success(&fixture).await;
    all_route_apis_are_planned_without_secrets(&fixture).await;
    roles_limit_plans(&fixture).await;
    missing_evidence_is_unknown(&fixture).await;
    fixture.deployment.stop().await;
}

async fn deleted_route_breaks_its_share(fixture: &Fixture) {
    let prune = "--prune --owner shop";
    let kept = routes(&["rare", "web"]);
    let effects = fixture.effects(prune, &kept).await;
    let replay = effects.replay.as_ref().unwrap();
    let ([group], [gateway]) = (&replay.groups[..], &effects.gateways[..]) else {
        panic!("{effects:?}");
    };
    assert!(
        (10..14).contains(&(100 * group.requests / replay.requests)),
        "{replay:?}"
    );
    assert_eq!(
        (group.requests, &*group.change.after),
        (120, "404 (no route)")
    );
    // The sample is the request before the route rewrote it.
    assert_eq!([&group.host, &group.path], [HOST, "/cart/*"]);
    assert_eq!([&group.zones, &gateway.zones], [&ZONES; 2]);
    assert!(
        gateway.drains.is_empty() && effects.unknown.is_empty(),
        "{effects:?}"
    );

    let run = async |flags| fixture.run(&format!("{PLAN} {prune} {flags}"), &kept).await;
    let line = format!("GET {HOST}/cart/*  {SERVICE} -> 404 (no route)  (north, west)");
    let parts = ["MeshGatewayRoute default/cart deleted", &line];
    run("").await.expect(3, &parts);
    run("--allow-breaking -o markdown")
        .await
        .expect(0, &["```diff", &line]);
    let detailed = run("--allow-breaking --detailed-exit-code --xds").await;
    detailed.expect(4, &["route configuration ", "default/cart/rule/0/match/0"]);
}

async fn single_request_is_listed(fixture: &Fixture) {
    let mistyped = [route("rare", &[rule("/rare", "mistyped")])];
    let parts = [
        &format!("{HOST}/rare/once  {SERVICE} -> mistyped (fails with 503)  (north)")[..],
        "New problems\n  error: MeshGatewayRoute default/rare: ",
    ];
    fixture.run(PLAN, &mistyped).await.expect(3, &parts);
    let problems = fixture.effects("", &mistyped).await.problems;
    for line in ["apply -f change.yaml --dry-run", "diff -f change.yaml"] {
        let output = fixture.run(line, &mistyped).await;
        for problem in &problems {
            assert!(
                output.stderr.contains(&problem.reason),
                "{problem:?}: {output:?}"
            );
        }
    }
    // A zone plans its own resources.
    let app = json!({"type": "Dataplane", "mesh": "default", "name": "app-north", "networking":
        {"address": "192.0.2.1", "inbound": [{"port": 80, "tags": {"kuma.io/service": "renamed"}}]}});
    let planned = fixture.run_in(Some("north"), PLAN, &[app]).await;
    let failing = format!("{SERVICE} -> {SERVICE} (fails with 503)  (north)");
    planned.expect(3, &[&failing, "default/edge-gateway in north: changes"]);
}

async fn inserted_rule_changes_no_request(fixture: &Fixture) {
    let inserted = [route(
        "web",
        &[rule("/new", SERVICE), rule("/web", SERVICE)],
    )];
    let parts = [
        "in north, west: changes",
        "No request of the last 10 minutes changes",
    ];
    fixture.run(PLAN, &inserted).await.expect(0, &parts);
    let line = format!("{PLAN} --detailed-exit-code");
    let same = fixture.run(&line, &routes(&["web"])).await;
    same.expect(
        0,
        &["No resource changes", "No gateway changes in north, west"],
    );
}

async fn saved_tests_pass(fixture: &Fixture) {
    let all = routes(&["cart", "rare", "web"]);
    let saved = fixture
        .run(&format!("{PLAN} --save-tests tests.yaml"), &all)
        .await;
    saved.expect(0, &["wrote 3 tests"]);
    let own_input = format!("{PLAN} --save-tests change.yaml");
    let refused = fixture.run(&own_input, &all).await;
    refused.expect(1, &["needs a new file"]);
    let tests = fs::read_to_string(fixture.dir.path().join("tests.yaml")).unwrap();
    assert!(!tests.contains(TOKEN), "{tests}");
    fs::write(fixture.dir.path().join("gateway.yaml"), gateway()).unwrap();
    let test = "test -f gateway.yaml -f change.yaml tests.yaml --require-all-rules";
    fixture.run(test, &all).await.expect(0, &["3 passed"]);
    fixture.run(test, &all[1..]).await.expect(3, &["1 failed"]);
}

/// Reads the pipe in place of the agent, which is stopped meanwhile.
async fn pipe_has_no_credentials(fixture: &Fixture) {
    let dump = fixture
        .deployment
        .envoy_admin("north", "/config_dump")
        .await
        .unwrap();
    let path = dump.split('"').find(|text| text.ends_with("/traffic.pipe"));
    let pipe = tokio::net::unix::pipe::OpenOptions::new().open_receiver(path.unwrap());
    let agent = fixture.deployment.gateway("north").unwrap().id().await;
    let signal = |name: &str| {
        let command = format!("kill -{name} {}", agent.unwrap());
        let status = std::process::Command::new("sh")
            .args(["-c", &command])
            .status();
        assert!(status.unwrap().success());
    };
    signal("STOP");
    fixture.send(0, ["/web/in-pipe".to_owned()]).await;
    let mut lines = BufReader::new(pipe.unwrap()).lines();
    let line = tokio::time::timeout(DEADLINE, lines.next_line()).await;
    signal("CONT");
    let line = line.unwrap().unwrap().unwrap();
    assert!(
        line.contains(&format!("/match/0\t-\tGET\t{HOST}\t/web/in-pipe\r")),
        "{line}"
    );
    assert!(!line.contains(TOKEN), "{line}");
}

async fn grpc_error_is_not_success(fixture: &Fixture) {
    let respond = |_| async {
        let response = http::Response::builder().header("content-type", "application/grpc");
        response
            .header("grpc-status", "13")
            .body(String::new())
            .unwrap()
    };
    let backend = serve_http(([127, 0, 0, 1], 0), respond).await;
    let documents = [
        external_service("rpc", &backend.to_string()),
        route("rpc", &[rule("/rpc", "rpc")]),
    ];
    let applied = fixture.run("apply -f change.yaml --wait", &documents).await;
    applied.expect(0, &[]);
    let address = (fixture.deployment.layout().zone_address(0), 8080);
    let mut client = Client::connect(address.into()).await.unwrap();
    let request = http::Request::post("/rpc").header("host", HOST);
    let request = request.header("content-type", "application/grpc");
    assert_eq!(client.send(request, "").await.unwrap().status, 200);
    let rest = fixture.deployment.zone_client("north").unwrap();
    wait_until("the error is counted", DEADLINE, || async {
        let rows = rest.traffic(&TrafficQuery::default()).await.unwrap().rows;
        let errors: u64 = rows.iter().map(|row| row.total.server_error).sum();
        (errors == 1)
            .then_some(())
            .ok_or_else(|| format!("{rows:?}"))
    })
    .await
    .unwrap();
}

async fn all_route_apis_are_planned_without_secrets(fixture: &Fixture) {
    let certified = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
    let key = certified.signing_key.serialize_pem();
    let pem = certified.cert.pem() + &key;
    let encoded = [&key, &pem].map(|text| BASE64_STANDARD.encode(text));
    let secrets = [key.lines().nth(1).unwrap(), &encoded[0], &encoded[1]];
    for (api, name) in RouteApi::ALL.into_iter().zip(["one", "two", "three"]) {
        let route = |prefix| {
            api.route(&RouteSpec {
                name,
                gateway: name,
                hostname: HOST,
                prefix,
                backend: "rpc",
            })
        };
        let apply = "apply -f change.yaml";
        let proxy = api.dataplane(name, [192, 0, 2, 1].into());
        fixture
            .run_in(Some("north"), apply, &[proxy])
            .await
            .expect(0, &[]);
        let stored = [api.gateway(name, false), route("/a")];
        fixture.run(apply, &stored).await.expect(0, &[]);
        let changed = [route("/b")];
        fixture.wait_for(&changed, " route configuration").await;
        let unknown = format!("requests to default/{name} in zone north: it is not connected");
        fixture.run(PLAN, &changed).await.expect(0, &[&unknown]);

        let secure = [api.gateway(name, true), api.secret(name, &pem)];
        for format in ["text", "json"] {
            let planned = fixture
                .run(&format!("{PLAN} --xds -o {format}"), &secure)
                .await;
            planned.expect(0, &["secret", "8443"]);
            for part in &secrets {
                assert!(!planned.stdout.contains(part), "{}", planned.stdout);
            }
        }
        let moved = api.gateway(name, false).to_string().replace("8080", "8081");
        let planned = fixture.run(PLAN, &[moved.parse().unwrap()]).await;
        planned.expect(0, &["drains the connections of listener"]);
    }
}

async fn roles_limit_plans(fixture: &Fixture) {
    let binding = |name: &str, role: &str, scope: Value| {
        json!({"type": "AccessRoleBinding", "name": name, "roles": [role], "scope": scope,
            "subjects": [{"type": "User", "name": name}]})
    };
    let bindings = [
        binding("default", "viewer", json!({})),
        binding(
            "tenant",
            "route-editor",
            json!({"namespaces": ["shop"], "hostnames": [HOST]}),
        ),
        binding("reader", "viewer", json!({"namespaces": ["shop"]})),
    ];
    fixture
        .run("apply -f change.yaml", &bindings)
        .await
        .expect(0, &[]);
    let tenant_routes = [RouteApi::HTTPRoute.route(&RouteSpec {
        name: "own",
        gateway: "three",
        hostname: HOST,
        prefix: "/own",
        backend: "mistyped",
    })];
    let others = routes(&["new"]);
    for (user, flags, documents, code, part) in [
        (
            "default",
            "",
            &tenant_routes[..],
            1,
            "not allowed to read samples",
        ),
        (
            "default",
            "--no-replay --save-tests t.yaml",
            &tenant_routes,
            1,
            "not allowed to read samples",
        ),
        (
            "default",
            "--no-replay --xds",
            &tenant_routes,
            1,
            "not allowed to plan",
        ),
        (
            "default",
            "--no-replay",
            &others,
            0,
            "Requests were not replayed",
        ),
        ("tenant", "", &tenant_routes, 1, "--no-replay"),
        (
            "tenant",
            "--no-replay --xds",
            &tenant_routes,
            1,
            "not allowed to see the Envoy",
        ),
        ("tenant", "--no-replay", &others, 1, "not allowed"),
        (
            "tenant",
            "--no-replay",
            &tenant_routes,
            3,
            "error: HTTPRoute own.shop",
        ),
        (
            "reader",
            "--no-replay",
            &tenant_routes,
            1,
            "not allowed to plan",
        ),
    ] {
        let token = fixture
            .run(&format!("generate user-token --name {user}"), &[])
            .await;
        let line = format!("{PLAN} {flags} --token {}", token.stdout);
        let planned = fixture.run(&line, documents).await;
        planned.expect(code, &[part]);
        assert!(!planned.stdout.contains("/cart/"), "{planned:?}");
    }
}

async fn missing_evidence_is_unknown(fixture: &Fixture) {
    let deployment = &fixture.deployment;
    let mut for_staff = rule("/web", "rpc");
    for_staff["matches"][0]["headers"] =
        json!([{"match": "EXACT", "name": "x-staff", "value": "1"}]);
    let change = [route("web", &[for_staff, rule("/web", SERVICE)])];

    let document = gateway_dataplane("uncounted", deployment.layout().zone_address(2));
    let proxy = deployment
        .stopped_proxy("north", "uncounted", &document)
        .await
        .unwrap();
    proxy.set_variable("TORII_DP_TRAFFIC_COUNTERS", Some("false"));
    proxy.start().await.unwrap();
    let west = &deployment.zone("west").unwrap().control_plane;
    west.set_variable("TORII_ZONE_TRAFFIC_SAMPLES", Some("false"));
    west.restart().await.unwrap();
    for part in [
        "default/uncounted in zone north: it has no traffic counters",
        "in zone west: its zone runs with --traffic-samples=false",
    ] {
        fixture.wait_for(&change, part).await;
    }
    wait_until("Envoy writes no paths", DEADLINE, || async {
        let active = "/config_dump?resource=dynamic_listeners&mask=active_state";
        let dump = deployment.envoy_admin("west", active).await.unwrap();
        let is_off = dump.contains("%GRPC_STATUS_NUMBER%") && !dump.contains("ORIG_OR_PATH");
        is_off.then_some(()).ok_or(dump)
    })
    .await
    .unwrap();

    west.stop().await;
    let kds = load_fixture("kds", "connect");
    let subscriptions =
        Vec::from_iter(messages(&kds, "GlobalToZoneSync", "client->server").map(message));
    let _kuma = FakeKumaZone::join(deployment, &subscriptions).await;
    fixture.wait_for(&change, "zone east: it runs Kuma").await;
    let parts = [
        &format!("{SERVICE} -> rpc; ")[..],
        "depends on the header x-staff  (north)",
        "zone west: it is not connected",
    ];
    fixture.run(PLAN, &change).await.expect(3, &parts);
    let accepted = fixture
        .run(&format!("{PLAN} --allow-unknown-zones"), &change)
        .await;
    accepted.expect(0, &parts);
}
