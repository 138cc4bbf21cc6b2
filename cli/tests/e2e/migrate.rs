//! `torii migrate` with a handwritten export. `kuma_programs::migration` uses a real Kuma.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use torii_auth::keys::SigningKey;
use torii_auth::token::{UserClaims, issue};
use torii_local::{LocalDeployment, wait_until};
use torii_resource::Outcome;

use crate::examples::runner::ExampleRunner;
use crate::examples::stop_deployment;
use crate::{DEADLINE, without_envoy};

const ROUTES: usize = 1_100;
const GATEWAY: &str = "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}], \
    conf: {listeners: [{port: 8080, protocol: HTTP}]}}";

/// Equal to the default of Torii's that the first MeshMultiZoneService deletes.
const KUMA_DEFAULT_ROUTE: &str = "{type: TrafficRoute, mesh: default, name: route-all-default, \
    sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: '*'}}], \
    conf: {loadBalancer: {roundRobin: {}}, destination: {kuma.io/service: '*'}}}";

fn route(index: usize) -> String {
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: r{index}, selectors: [{{match: {{kuma.io/service: edge}}}}], conf: {{http: \
         {{rules: [{{matches: [{{path: {{match: EXACT, value: /{index}}}}}], backends: [{{destination: {{kuma.io/service: web}}}}]}}]}}}}}}"
    )
}

/// Returns an export whose last resource only the control plane can find to be invalid.
fn export() -> String {
    let key = STANDARD.encode(torii_testing::RSA_KEY);
    let mut documents = vec![
        "{type: Mesh, name: default}".to_owned(),
        GATEWAY.to_owned(),
        KUMA_DEFAULT_ROUTE.to_owned(),
        format!("{{type: GlobalSecret, name: user-token-signing-key-1, data: '{key}'}}"),
        format!("{{type: GlobalSecret, name: zone-token-signing-key-1, data: '{key}'}}"),
        format!("{{type: Secret, name: dataplane-token-signing-key-default-1, data: '{key}'}}"),
    ];
    documents.extend((0..ROUTES).map(route));
    documents.push(route(0).replace("mesh: default", "mesh: gone"));
    documents.join("\n---\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn import_is_atomic_and_keeps_tokens_of_both_products() {
    let options = without_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let runner = ExampleRunner::new(&deployment, Path::new("envoy"));
    std::fs::write(runner.file("e.yaml"), export()).unwrap();
    let claims = UserClaims {
        name: "jo".to_owned(),
        groups: Vec::new(),
    };
    let key = SigningKey::from_bytes(torii_testing::RSA_KEY).unwrap();
    let token = issue(
        &claims,
        &key,
        1,
        jiff::Timestamp::now(),
        Duration::from_secs(3600),
    );
    std::fs::write(runner.file("kuma.token"), token.unwrap()).unwrap();
    runner
        .run("torii generate user-token --name old > torii.token")
        .await;
    let client = deployment.client().unwrap();
    let count = async |kind| {
        let kind = &torii_resource::registry::by_name(kind).unwrap().descriptor;
        client.list(kind, None).await.unwrap().len()
    };

    let table = runner.run("torii migrate -f e.yaml; test $? = 1").await;
    let is_named = |row: &str| row.starts_with("invalid") && row.contains("gone/r0");
    assert!(table.lines().any(is_named), "{table}");
    assert_eq!((count("MeshGateway").await, count("Timeout").await), (0, 1));

    let output = runner.run("torii migrate -f e.yaml --skip-invalid -o json");
    let output: Value = serde_json::from_str(&output.await).unwrap();
    let changes = client
        .changes(&output["revision"].to_string())
        .await
        .unwrap()
        .outcomes;
    let routes = changes
        .iter()
        .filter(|change| change.kind == "MeshGatewayRoute");
    assert_eq!(routes.count(), ROUTES);
    let removed = output["report"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|row| row["status"] == "removed")
        .count();
    let deleted = changes
        .iter()
        .filter(|change| change.outcome == Outcome::Deleted)
        .count();
    assert_eq!(removed, deleted);
    assert_eq!(count("TrafficPermission").await + count("Timeout").await, 0);

    let service = "{type: MeshMultiZoneService, name: a, spec: {selector: {meshService: {matchLabels: {a: b}}}, ports: [{port: 80}]}}";
    deployment.apply(service).await.unwrap();
    assert_eq!(count("TrafficRoute").await, 1);

    let zone = deployment.layout().zone_context("east");
    let zone = format!("--config-file {}", zone.display());
    // The zone gets the keys over a stream that Torii's previous zone key authenticates.
    let in_zone = format!("torii get meshes {zone} --token-file kuma.token 2>&1 || true");
    wait_until("the zone accepts Kuma's token", DEADLINE, || async {
        let output = runner.run(&in_zone).await;
        output.starts_with("NAME").then_some(()).ok_or(output)
    })
    .await
    .unwrap();
    for context in ["", &zone] {
        for file in ["kuma.token", "torii.token"] {
            let command = format!("torii get meshes {context} --token-file {file}");
            runner.run(&command).await;
        }
    }

    // A zone with the name of Kuma's is no reason to import without a comparison.
    let import = format!("echo '{{type: Mesh, name: default}}' | torii migrate -f - {zone}");
    let output = runner.run(&format!("{import} 2>&1; test $? = 2")).await;
    assert!(output.contains("--global-context"), "{output}");
    stop_deployment(deployment, runner).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_lists_differences_and_sets_exit_code() {
    use torii_local::demo_app::{Responder, serve};

    let mut urls = Vec::new();
    for message in ["old", "old", "new"] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        urls.push(format!("http://{}", listener.local_addr().unwrap()));
        let responder = Responder {
            message: message.into(),
            echo: false,
        };
        tokio::spawn(serve(listener, responder));
    }
    let runner = ExampleRunner::without_deployment(Path::new("envoy"));
    // Neither host may be connected to.
    let log = r#"{"method": "GET", "path": "/a", "authority": "shop.invalid"}
{"method": "GET", "path": "/b", "authority": "127.0.0.2:1"}"#;
    std::fs::write(runner.file("log"), log).unwrap();
    let verify = async |new: &str, code: u8| {
        let flags = "--access-log log --rate 1000 --timeout 50s";
        let command = format!("torii migrate verify {} {new} {flags}", urls[0]);
        runner.run(&format!("{command}; test $? = {code}")).await
    };
    let same = "0 of 2 answers differ\nthe same, with status 200: 2\n";
    assert_eq!(verify(&urls[1], 0).await, same);
    let different = verify(&urls[2], 3).await;
    assert!(different.contains("GET shop.invalid/a"), "{different}");
    assert!(different.contains("2 of 2 answers differ"), "{different}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_kuma_version_stops_the_import() {
    use torii_local::demo_app::{Responder, serve};

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let from = format!("--from http://{}", listener.local_addr().unwrap());
    let responder = Responder {
        message: r#"{"product": "Kuma", "version": "3.0.0"}"#.into(),
        echo: false,
    };
    tokio::spawn(serve(listener, responder));
    let runner = ExampleRunner::without_deployment(Path::new("envoy"));
    let export = format!("# Product: Kuma, Version: 3.0.0, Hostname: a\n---\n{GATEWAY}");
    std::fs::write(runner.file("e.yaml"), export).unwrap();
    for arguments in [
        from.as_str(),
        "-f e.yaml",
        "take-over east -f e.yaml --check",
    ] {
        let command = format!("torii migrate {arguments} 2>&1; test $? = 1");
        let output = runner.run(&command).await;
        let reason = r#"unsupported Kuma version "3.0.0""#;
        assert!(output.contains(reason), "{arguments}: {output}");
    }
}
