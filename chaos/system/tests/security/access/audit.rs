//! Audit events of real processes: every way to a secret leaves a record, and without a record
//! there is no secret.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use http::Method;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use torii_local::{LocalDeployment, wait_until};
use torii_system_tests::raw_client::Port;
use torii_system_tests::support::{DEADLINE, without_envoy};

use super::Ports;
use super::callers::{ZONE, context_token};
use super::client::ApiClient;
use super::endpoints::{ServerPort, Transport};

/// The address of all clients, which differs from those of the servers.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 77);
const SECRET_DATA: &str = "c2VjcmV0LW1hcmtlcg==";
const SECRET_PATH: &str = "/meshes/default/secrets/payments";
/// It is not a PEM block, so only its field shows that it is secret.
const INLINE_KEY: &str = "inline-marker";

fn secret(label: &str) -> String {
    json!({"type": "Secret", "mesh": "default", "name": "payments", "labels": {"step": label}, "data": SECRET_DATA})
        .to_string()
}

fn external_service() -> String {
    let tls =
        json!({"clientKey": {"inlineString": INLINE_KEY}, "clientCert": {"secret": "payments"}});
    json!({"type": "ExternalService", "mesh": "default", "name": "psp", "tags": {"kuma.io/service": "psp"},
        "networking": {"address": "192.0.2.1:443", "tls": tls}})
    .to_string()
}

/// One control plane process and its audit file.
struct Server {
    port: Port,
    file: PathBuf,
}

impl Server {
    fn events(&self) -> Vec<Value> {
        let text = fs::read_to_string(&self.file).unwrap_or_default();
        // The last line may be incomplete.
        let lines = text
            .split_inclusive('\n')
            .filter(|line| line.ends_with('\n'));
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    /// Returns the events that have all of these fields.
    fn find(&self, fields: &Value) -> Vec<Value> {
        let fields = fields.as_object().unwrap();
        let mut events = self.events();
        events.retain(|event| fields.iter().all(|(name, value)| event[name] == *value));
        events
    }

    /// Waits for an event that has all of these fields.
    async fn expect(&self, fields: Value) -> Value {
        let find = || async {
            self.find(&fields)
                .pop()
                .ok_or_else(|| format!("{fields} in {:#?}", self.events()))
        };
        wait_until("the event is written", DEADLINE, find)
            .await
            .unwrap()
    }
}

struct Fixture {
    deployment: LocalDeployment,
    global: Server,
    zone: Server,
    /// The token of the admin `ann`.
    ann: String,
}

impl Fixture {
    async fn start() -> Self {
        let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[ZONE]))
            .await
            .unwrap();
        let ports = Ports::new(&deployment);
        let layout = deployment.layout();
        let server = |port, name: &str| Server {
            port: ports.port(port).with_source(SOURCE),
            file: layout.data_dir(name).join("audit.log"),
        };
        let global = server(ServerPort::Global(Transport::Secure), &layout.node_name(0));
        let zone = server(ServerPort::Zone(Transport::Secure), ZONE);
        let generate = [
            "generate",
            "user-token",
            "--name",
            "ann",
            "--group",
            "mesh-system:admin",
        ];
        let ann = deployment.torii(&generate, "").await.unwrap();
        Self {
            deployment,
            global,
            zone,
            ann,
        }
    }
}

fn token_id(token: &str) -> String {
    torii_auth::token::id(token.trim()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_read_of_secret_is_recorded_before_its_response() {
    let Fixture {
        deployment,
        global,
        zone,
        ann: token,
    } = Fixture::start().await;
    let ann = ApiClient::connect(&global.port, Some(&token)).await;
    let documents = format!("{}\n---\n{}", secret("first"), external_service());
    let applied = ann.send(&Method::PUT, "/torii/resources", &documents).await;
    assert_eq!(applied.status, 200, "{applied:?}");
    let revision: u64 = applied.headers["x-torii-revision"]
        .to_str()
        .unwrap()
        .parse()
        .unwrap();
    let write = global
        .expect(json!({"event": "write", "revision": revision}))
        .await;
    assert_eq!(
        write["resources"][0],
        json!({"type": "Secret", "mesh": "default", "name": "payments", "outcome": "Created"})
    );

    let changes = format!("/torii/changes/{revision}");
    let watch = format!("/torii/watch?after={}", revision - 1);
    let undo = format!("/torii/undo/{revision}?dryRun=true");
    let staged = external_service().replace("192.0.2.1", "192.0.2.2");
    let urgent = ApiClient::connect(&global.port, Some(&token)).await;
    let urgent = urgent.with_emergency("incident 42");
    let started = urgent.send(&Method::POST, "/torii/rollouts", &staged).await;
    let start = json!({"path": "/torii/rollouts", "actor": "user ann", "emergency": "incident 42"});
    assert_eq!(
        global.expect(start).await["resources"][1],
        json!({"type": "ExternalService", "mesh": "default", "name": "psp", "outcome": "Updated"})
    );
    let started: Value = serde_json::from_str(&started.text).unwrap();
    let staged = format!(
        "/torii/rollouts/{}/changes",
        started["rollout"]["name"].as_str().unwrap()
    );
    let both = &["payments", "psp"][..];
    let reads = [
        (Method::GET, SECRET_PATH, &["payments"][..]),
        (
            Method::GET,
            "/meshes/default/secrets/payments?format=k8s",
            &["payments"],
        ),
        (Method::GET, "/secrets", &["payments"]),
        (
            Method::GET,
            "/meshes/default/external-services/psp",
            &["psp"],
        ),
        (Method::GET, "/external-services", &["psp"]),
        (Method::GET, &changes, both),
        (Method::GET, &watch, both),
        // The second watcher must not get an event that was cached for the first.
        (Method::GET, &watch, both),
        (Method::PUT, "/torii/resources?dryRun=true", both),
        (Method::POST, &undo, both),
        (Method::GET, &staged, &["psp"]),
        (Method::GET, "/torii/rollouts", &[]),
        (Method::GET, "/meshes", &[]),
    ];
    let reads_of_ann = json!({"event": "secretRead", "user": "ann", "tokenId": token_id(&token)});
    for (method, path, names) in reads {
        let before = global.find(&reads_of_ann).len();
        let reply = ann.send(&method, path, &documents).await;
        let is_disclosed = reply.text.contains(SECRET_DATA) || reply.text.contains(INLINE_KEY);
        assert_eq!(is_disclosed, !names.is_empty(), "{path}: {reply:?}");
        let events = global.find(&reads_of_ann).split_off(before);
        assert_eq!(events.is_empty(), names.is_empty(), "{path}: {events:?}");
        for name in names {
            let event = &events[0];
            let mut resources = event["resources"].as_array().unwrap().iter();
            assert!(
                resources.any(|resource| resource["name"] == *name),
                "{path}: {event}"
            );
            assert!(
                event["source"].as_str().unwrap().starts_with("127.0.0.77:"),
                "{event}"
            );
            assert_eq!(event["groups"][0], "mesh-system:admin");
        }
    }

    let console = ApiClient::log_in(&global.port, &token).await;
    let page = console
        .get("/gui/resource?kind=Secret&mesh=default&name=payments")
        .await;
    assert_eq!(page.status, 200);
    assert_eq!(ann.get("/torii/snapshot").await.status, 200);
    let in_zone = ApiClient::connect(&zone.port, Some(&token)).await;
    assert_eq!(in_zone.get("/torii/snapshot").await.status, 200);
    let connection = ann.get("/torii/zones/east/connection").await;
    assert_eq!(connection.status, 200);
    for (server, event, via, path) in [
        (&global, "login", "console", "/gui/login"),
        (&global, "secretRead", "console", SECRET_PATH),
        (&global, "backup", "api", "/torii/snapshot"),
        (
            &global,
            "tokenIssued",
            "api",
            "/torii/zones/east/connection",
        ),
        (&zone, "backup", "api", "/torii/snapshot"),
    ] {
        let fields = json!({"event": event, "via": via, "path": path, "user": "ann", "tokenId": token_id(&token)});
        let [event] = &server.find(&fields)[..] else {
            panic!("expected one {fields} in {:#?}", server.events())
        };
        assert!(
            event["source"].as_str().unwrap().starts_with("127.0.0.77:"),
            "{event}"
        );
    }
    global
        .expect(json!({"event": "tokenIssued", "issuedTokenId": token_id(&token)}))
        .await;
    global
        .expect(json!({"event": "connected", "actor": "zone east", "via": "kds"}))
        .await;
    ann.get("/meshes/default/dataplanes/app-east/_config?zone=east")
        .await;
    global
        .expect(json!({"event": "proxyConfigRead", "user": "ann", "zone": "east"}))
        .await;
    let data_dir = global.file.parent().unwrap().to_str().unwrap();
    let recover = ["global", "admin-token", "--data-dir", data_dir];
    deployment.torii(&recover, "").await.unwrap();
    global
        .expect(json!({"event": "tokenIssued", "via": "adminSocket"}))
        .await;

    // Rejections.
    let generate = ["generate", "user-token", "--name", "bob"];
    let bob_token = deployment.torii(&generate, "").await.unwrap();
    for server in [&global, &zone] {
        let bob = ApiClient::connect(&server.port, Some(&bob_token)).await;
        assert_eq!(bob.get("/secrets").await.status, 403);
        let denial = json!({"event": "denied", "user": "bob", "tokenId": token_id(&bob_token), "path": "/secrets"});
        assert!(server.expect(denial).await["reason"].is_string());
    }
    let revoke = json!({"name": "bob"}).to_string();
    assert_eq!(
        ann.send(&Method::POST, "/torii/tokens/revoke", &revoke)
            .await
            .status,
        200
    );
    global
        .expect(json!({"event": "admin", "user": "ann", "path": "/torii/tokens/revoke"}))
        .await;
    let bob = ApiClient::connect(&global.port, Some(&bob_token)).await;
    assert_eq!(bob.get("/meshes").await.status, 401);
    global
        .expect(json!({"event": "authenticationFailed", "tokenId": token_id(&bob_token)}))
        .await;
    let anonymous = ApiClient::connect(&global.port, None).await;
    assert_eq!(
        anonymous
            .submit("/gui/login", &[("token", "guess")])
            .await
            .status,
        401
    );
    for _ in 0..100 {
        anonymous
            .get(&format!("/{0}?token={0}", token.trim()))
            .await;
    }
    // Events are written in order, so the flood is in the file after this one.
    console.submit("/gui/logout", &[]).await;
    global
        .expect(json!({"event": "logout", "user": "ann"}))
        .await;
    let failed_logins = json!({"event": "authenticationFailed", "via": "console"});
    assert_eq!(global.find(&failed_logins).len(), 1);
    // The flood may span two windows.
    let flood = global.find(&json!({"path": "/<masked>"})).len();
    assert!((1..=40).contains(&flood), "{flood}");

    for server in [&global, &zone] {
        let text = fs::read_to_string(&server.file).unwrap();
        for secret in [SECRET_DATA, INLINE_KEY, "eyJ", "PRIVATE KEY"] {
            assert!(!text.contains(secret), "{secret}: {text}");
        }
    }
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unwritable_log_withholds_secrets_but_not_writes_or_sync() {
    let Fixture {
        deployment,
        global,
        zone,
        ann: token,
    } = Fixture::start().await;
    deployment.apply(&secret("first")).await.unwrap();
    let ann = ApiClient::connect(&global.port, Some(&token)).await;
    let watch = ann
        .open(&Method::GET, "/torii/watch?kind=Secret", "", "")
        .await;
    assert_eq!(watch.status(), 200);
    for server in [&global, &zone] {
        // Every write to this device fails as on a full disk.
        let link = server.file.with_extension("full");
        std::os::unix::fs::symlink("/dev/full", &link).unwrap();
        fs::rename(link, &server.file).unwrap();
    }

    let user = json!({"name": "eve", "validFor": "1h"}).to_string();
    for server in [&global, &zone] {
        let client = ApiClient::connect(&server.port, Some(&token)).await;
        for (method, path) in [
            (Method::GET, "/globalsecrets"),
            (Method::GET, "/torii/snapshot"),
            (Method::POST, "/tokens/user"),
        ] {
            let reply = client.send(&method, path, &user).await;
            assert_eq!(reply.status, 503, "{path}: {reply:?}");
            assert!(reply.text.contains("audit log"), "{reply:?}");
        }
        let login = client
            .submit("/gui/login", &[("token", token.trim())])
            .await;
        assert_eq!((login.status, login.headers.get("set-cookie")), (503, None));
        let status = client.get("/torii/status").await;
        assert!(
            status.text.contains("No space left on device"),
            "{status:?}"
        );
    }
    assert_eq!(
        ann.send(&Method::PUT, SECRET_PATH, &secret("second"))
            .await
            .status,
        200
    );
    let mut watch = watch.into_body();
    while let Some(Ok(frame)) = tokio::time::timeout(DEADLINE, watch.frame()).await.unwrap() {
        let line = frame.into_data().unwrap_or_default();
        assert!(!String::from_utf8_lossy(&line).contains(SECRET_DATA));
    }
    deployment
        .apply("{type: Mesh, name: synced}")
        .await
        .unwrap();
    let in_zone = ApiClient::connect(&zone.port, Some(&token)).await;
    in_zone.wait_for("/meshes", "synced").await;

    for server in [&global, &zone] {
        fs::remove_file(&server.file).unwrap();
    }
    let admin = context_token(&deployment.layout().global_context());
    let admin = ApiClient::connect(&global.port, Some(&admin)).await;
    assert!(admin.get(SECRET_PATH).await.text.contains(SECRET_DATA));
    global
        .expect(json!({"event": "write", "user": "ann", "path": SECRET_PATH}))
        .await;
    global
        .expect(json!({"event": "backup", "user": "ann", "status": 503}))
        .await;
    let untrue = json!({"event": "backup", "status": 200});
    assert_eq!(global.find(&untrue), Vec::<Value>::new());
    assert!(!admin.get("/torii/status").await.text.contains("audit log"));
    deployment.stop().await;
}
