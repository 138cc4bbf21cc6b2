//! `PUT /torii/resources`: atomicity, dry runs and error reporting.

use std::sync::Arc;

use serde_json::json;
use torii_api::{AdmissionHooks, PlannedWrite, Problem};
use torii_resource::Kind as _;
use torii_resource::kinds::{Mesh, Secret};
use torii_store::{Change, KeyPrecondition, Op};

use crate::fixture::{Fixture, TestResponse, empty_resource, request};

pub(crate) const PATH: &str = "/torii/resources";

async fn apply(fixture: &Fixture, yaml: &str) -> TestResponse {
    apply_with(fixture, "", yaml).await
}

pub(crate) async fn apply_with(fixture: &Fixture, query: &str, yaml: &str) -> TestResponse {
    fixture
        .send(request(
            "PUT",
            &format!("{PATH}{query}"),
            Some(yaml),
            &[("content-type", "application/yaml")],
        ))
        .await
}

const VALID_BATCH: &str = "\
type: MeshGateway
mesh: demo
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: Mesh
name: demo
---
type: Secret
mesh: demo
name: s
data: YQ==
";

#[tokio::test]
async fn batch_with_new_mesh_is_one_revision() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    let response = apply(&fixture, VALID_BATCH).await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(fixture.revision(), before + 1);
    assert_eq!(
        response.header("x-torii-revision"),
        Some((before + 1).to_string().as_str())
    );
    assert_eq!(
        response.json(),
        json!({"revision": before + 1, "documents": [
            {"document": 0, "type": "MeshGateway", "mesh": "demo", "name": "edge", "outcome": "Created"},
            {"document": 1, "type": "Mesh", "name": "demo", "outcome": "Created"},
            {"document": 2, "type": "Secret", "mesh": "demo", "name": "s", "outcome": "Created"},
        ]})
    );
    let again = apply(&fixture, &VALID_BATCH.replace("8080", "8081"))
        .await
        .json();
    let outcomes: Vec<_> = (0..3)
        .map(|index| again["documents"][index]["outcome"].clone())
        .collect();
    assert_eq!(outcomes, ["Updated", "Unchanged", "Unchanged"]);
}

#[tokio::test]
async fn several_deletes_are_one_revision_or_none() {
    let fixture = Fixture::global().await;
    assert_eq!(apply(&fixture, VALID_BATCH).await.status, 200);
    let before = fixture.revision();
    let key = |kind, mesh, name| json!({"kind": kind, "mesh": mesh, "name": name});
    let mut keys = vec![
        key("Secret", "demo", "s"),
        key("Secret", "demo", "absent"),
        key("Mesh", "", "demo"),
        key("MeshGateway", "demo", "edge"),
        key("HostFiles", "", "edge-1"),
    ];
    for (status, revisions) in [(400, 0), (200, 1), (200, 1)] {
        let body = json!(keys).to_string();
        let headers = [("content-type", "application/json")];
        let delete = request("POST", "/torii/delete", Some(&body), &headers);
        let response = fixture.send(delete).await;
        assert_eq!(response.status, status, "{}", response.text());
        assert_eq!(fixture.revision(), before + revisions);
        keys.truncate(4);
    }
    assert!(fixture.stored("MeshGateway", "demo", "edge").is_none());
}

#[tokio::test]
async fn dry_run_reports_outcomes_without_writing() {
    let fixture = Fixture::global().await;
    apply(&fixture, VALID_BATCH).await;
    let before = fixture.revision();
    let headers = [("content-type", "application/yaml")];
    let text = format!(
        "{}---\ntype: Mesh\nname: new\n",
        VALID_BATCH.replace("8080", "8081")
    );
    let dry_run = format!("{PATH}?dryRun=true");
    let response = fixture
        .send(request("PUT", &dry_run, Some(&text), &headers))
        .await
        .json();
    let outcomes: Vec<_> = (0..4)
        .map(|index| response["documents"][index]["outcome"].clone())
        .collect();
    assert_eq!(outcomes, ["Updated", "Unchanged", "Unchanged", "Created"]);
    let port =
        |which: &str| response["documents"][0][which]["conf"]["listeners"][0]["port"].clone();
    assert_eq!((port("before"), port("after")), (json!(8080), json!(8081)));
    assert_eq!(response["documents"][3]["before"], json!(null));
    assert_eq!(fixture.revision(), before);
    let invalid = format!("{PATH}?dryRun=perhaps");
    let response = fixture
        .send(request("PUT", &invalid, Some(VALID_BATCH), &headers))
        .await;
    assert_eq!(
        (response.status.as_u16(), fixture.revision()),
        (400, before)
    );
}

#[tokio::test]
async fn invalid_document_rejects_batch_and_all_errors_are_listed() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    let text = format!(
        "{VALID_BATCH}---\ntype: MeshGateway\nname: x\nnope: 1\n---\n{}---\ntype: Dataplane\nname: d\nnetworking: {{}}\n",
        "type: MeshGateway\nname: y\nselectors: []\nconf: {listeners: [{port: 0, protocol: HTTP}]}\n"
    );
    let response = apply(&fixture, &text).await;
    assert_eq!(response.status, 400, "{}", response.text());
    assert_eq!(fixture.revision(), before);
    let reported: Vec<_> = response.json()["invalid_parameters"]
        .as_array()
        .unwrap()
        .iter()
        .map(|parameter| {
            (
                parameter["document"].as_u64().unwrap(),
                parameter["resource"].as_str().unwrap().to_owned(),
                parameter["field"].as_str().unwrap().to_owned(),
            )
        })
        .collect();
    let expected = [
        (3, "MeshGateway x", "nope"),
        (4, "MeshGateway default/y", "selectors"),
        (4, "MeshGateway default/y", "conf.listeners[0].port"),
        (5, "Dataplane default/d", ""),
    ];
    for (document, resource, field) in expected {
        let entry = (document, resource.to_owned(), field.to_owned());
        assert!(
            reported.contains(&entry),
            "{entry:?} is not in {reported:?}"
        );
    }
    assert!(
        response.json()["detail"]
            .as_str()
            .unwrap()
            .contains("3 of 6"),
        "{}",
        response.text()
    );
}

#[tokio::test]
async fn malformed_empty_or_duplicate_input_returns_400() {
    let fixture = Fixture::global().await;
    for text in ["a: [", "", "# nothing\n"] {
        assert_eq!(apply(&fixture, text).await.status, 400, "{text:?}");
    }
    let mut twice = "type: Mesh\nname: m\n---\n".repeat(2);
    assert_eq!(apply(&fixture, &twice).await.status, 400);
    twice.truncate(twice.len() / 2);
    assert_eq!(apply(&fixture, &twice).await.status, 200);
}

#[tokio::test]
async fn duplicate_key_warns_and_keeps_last_value() {
    let fixture = Fixture::global().await;
    let yaml = "type: Zone\nname: z\nenabled: true\nenabled: false\n";
    let response = apply(&fixture, yaml).await;
    assert_eq!(response.status, 200, "{}", response.text());
    let warning = "enabled: duplicate key \"enabled\": the last value is used";
    assert_eq!(
        response.json()["warnings"],
        json!([format!("Zone z: {warning}")])
    );
    let json = r#"{"type":"Zone","name":"z","enabled":true,"enabled":false}"#;
    let response = fixture.put("/zones/z", json).await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(response.json(), json!({"warnings": [warning]}));
    let once = r#"{"type":"Zone","name":"z","enabled":false}"#;
    assert_eq!(fixture.put("/zones/z", once).await.json(), json!({}));
}

/// Adds a secret to each new mesh, as the global control plane adds a signing key.
struct AddSecretHook;

impl AdmissionHooks for AddSecretHook {
    fn dependent_changes(&self, write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        if write.resource.key.kind.as_str() != Mesh::DESCRIPTOR.name {
            return Ok(Vec::new());
        }
        let secret = empty_resource::<Secret>(&write.resource.key.name, "key");
        if write.after.get(&secret.key).is_some() {
            return Ok(Vec::new());
        }
        Ok(vec![Change {
            key: secret.key,
            expect: KeyPrecondition::Absent,
            op: Op::Put {
                labels: secret.labels,
                spec: secret.spec,
                created: None,
            },
        }])
    }
}

#[tokio::test]
async fn dependent_changes_share_revision_with_new_mesh() {
    let fixture = Fixture::with_admission_hooks(Arc::new(AddSecretHook)).await;
    let before = fixture.revision();
    let mesh = r#"{"type":"Mesh","name":"demo"}"#;
    assert_eq!(fixture.put("/meshes/demo", mesh).await.status, 201);
    assert_eq!(fixture.revision(), before + 1);
    let key = fixture.stored("Secret", "demo", "key").unwrap();
    let mesh = fixture.stored("Mesh", "", "demo").unwrap();
    assert_eq!(key.created.revision, mesh.created.revision);
}

#[tokio::test]
async fn kubernetes_objects_are_accepted() {
    let fixture = Fixture::global().await;
    let text = "\
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: {name: edge}
spec:
  selectors: [{match: {kuma.io/service: edge}}]
  conf: {listeners: [{port: 8080, protocol: HTTP}]}
";
    let response = apply(&fixture, text).await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert!(fixture.stored("MeshGateway", "default", "edge").is_some());
}

#[tokio::test]
async fn first_probe_on_stored_dataplane_warns_about_restart() {
    let fixture = Fixture::zone().await;
    fixture.store(empty_resource::<Mesh>("", "demo"), &[]).await;
    let dataplane = |probe: bool| {
        let mut inbound = json!({"port": 80, "servicePort": 81, "tags": {"kuma.io/service": "a"}});
        if probe {
            inbound["serviceProbe"] = json!({"tcp": {}});
        }
        let networking = json!({"address": "10.0.0.1", "inbound": [inbound]});
        json!({"type": "Dataplane", "mesh": "demo", "name": "a", "networking": networking})
            .to_string()
    };
    let warns = |response: TestResponse| {
        assert!(response.status.is_success(), "{}", response.text());
        response.text().contains("until it is restarted")
    };
    for (probe, warned) in [(true, false), (false, false), (true, true), (true, false)] {
        assert_eq!(warns(apply(&fixture, &dataplane(probe)).await), warned);
    }
    for probe in [false, true] {
        let response = fixture
            .put("/meshes/demo/dataplanes/a", &dataplane(probe))
            .await;
        assert_eq!(warns(response), probe);
    }
}

#[tokio::test]
async fn every_write_path_warns_about_effect_on_stored_gateway() {
    let fixture = Fixture::global().await;
    assert_eq!(apply(&fixture, VALID_BATCH).await.status, 200);
    let log = json!({
        "type": "TrafficLog", "mesh": "demo", "name": "log",
        "sources": [{"match": {"kuma.io/service": "edge"}}],
        "destinations": [{"match": {"kuma.io/service": "app"}}],
    })
    .to_string();
    for path in [
        "/torii/resources?dryRun=true",
        PATH,
        "/meshes/demo/traffic-logs/log",
    ] {
        let response = fixture.put(path, &log).await.json();
        let warning = response["warnings"][0].as_str().unwrap_or_default();
        let expected = "TrafficLog demo/log: destinations: has no effect on MeshGateway demo/edge";
        assert!(warning.starts_with(expected), "{path}: {response}");
    }
    let unrelated = log.replace("\"log\"", "\"all\"").replace("app", "*");
    let response = fixture.put(PATH, &unrelated).await;
    assert_eq!(response.status, 200);
    assert!(
        !response.text().contains("no effect"),
        "{}",
        response.text()
    );
}

#[tokio::test]
async fn dataplane_that_mesh_excludes_is_not_created_or_updated() {
    let fixture = Fixture::zone().await;
    let mesh = "{type: Mesh, name: default, constraints: {dataplaneProxy: \
                {requirements: [{tags: {kuma.io/zone: east}}], restrictions: [{tags: {team: b}}]}}}";
    let mesh = torii_resource::format::universal::parse(mesh, "test").unwrap();
    let mut constrained = empty_resource::<Mesh>("", "default");
    constrained.spec = mesh[0].resource.spec.clone();
    fixture
        .store(constrained, &[("kuma.io/origin", "global")])
        .await;
    let dataplane = |name: &str, team: &str| {
        let inbound = json!({"port": 80, "tags": {"kuma.io/service": "web", "team": team}});
        let networking = json!({"address": "10.0.0.1", "inbound": [inbound]});
        json!({"type": "Dataplane", "mesh": "default", "name": name, "networking": networking})
            .to_string()
    };
    assert_eq!(apply(&fixture, &dataplane("old", "a")).await.status, 200);
    let revision = fixture.revision();
    for name in ["old", "new"] {
        let path = format!("/meshes/default/dataplanes/{name}");
        let body = dataplane(name, "b");
        for response in [
            fixture.put(&path, &body).await,
            apply(&fixture, &body).await,
        ] {
            let text = response.text();
            assert_eq!(response.status, 400, "{text}");
            assert!(
                text.contains("constraints.dataplaneProxy.restrictions[0]"),
                "{text}"
            );
        }
    }
    assert_eq!(fixture.revision(), revision);
}
