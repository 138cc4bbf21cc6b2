//! Runs schemathesis against a live zone and a live global control plane, each with the OpenAPI
//! document that it serves. `openapi/hooks.py` directs the requests at real resources.
//!
//! | Variable | Meaning |
//! | --- | --- |
//! | `TORII_OPENAPI_EXAMPLES` | Random requests per operation |
//! | `TORII_OPENAPI_PHASES` | Phases to run. Add `coverage` for the boundary values of every field. |
//! | `TORII_OPENAPI_SEED` | Seed of the random requests |

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;
use tokio::process::Command;
use torii_local::{LocalDeployment, LocalError, wait_until};
use torii_resource::registry::KINDS;

use crate::examples::runner::repository_root;
use crate::{DEADLINE, with_mesh_gateway};

/// The version of Hypothesis determines the requests that a seed generates.
const PACKAGES: [&str; 2] = ["schemathesis==4.32.5", "hypothesis==6.179.0"];

/// Operations that would break later requests, so they run last, in this order.
const DISRUPTIVE_ON_GLOBAL: [&str; 4] = [
    "undoChanges|compactHistory",
    "restoreBackup",
    "transferLeader|removeMember",
    "rotateCa",
];
/// Makes the zone reconnect, so it must not run while the global control plane queries the zone.
const ACCEPT_GLOBAL: &str = "acceptGlobal";

/// Operations without a checked successful response. Schemathesis skips the path of the document
/// itself, and the deployment has no zone ingress, zone egress, OIDC provider or closed requests.
const NEVER_SUCCEED: [&str; 12] = [
    "getIssuerMetadata",
    "getOpenApiDocument",
    "getRetainedMatches",
    "getZoneEgressClusters",
    "getZoneEgressConfigDump",
    "getZoneEgressStats",
    "getZoneIngressClusters",
    "getZoneIngressConfigDump",
    "getZoneIngressStats",
    "logIn",
    "startBrowserLogin",
    "startDeviceLogin",
];
/// A zone does not receive the signing key of zone tokens, and this one runs without `--raft`.
const NEVER_SUCCEED_ON_ZONE: [&str; 6] = [
    "issueJoinToken",
    "issueZoneToken",
    "joinCluster",
    "listMembers",
    "removeMember",
    "transferLeader",
];
/// BackendServices and KubernetesServices stay in their zone. Only a new node can join, which
/// `members.rs` tests. Only a connected Kuma zone sends settings. `make test-hosts` has the hosts.
const NEVER_SUCCEED_ON_GLOBAL: [&str; 7] = [
    "getBackendService",
    "getKubernetesService",
    "getKumaZoneSettings",
    "joinCluster",
    "joinHost",
    "putHost",
    "removeHost",
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-openapi`"]
async fn control_planes_conform_to_their_documents() {
    let options = with_mesh_gateway();
    let program = install().await;
    let deployment = LocalDeployment::start(options.zones(&["east"]))
        .await
        .unwrap();
    seed(&deployment).await;
    let layout = deployment.layout();
    let target = async |context: &str, address| {
        let arguments = [
            "generate",
            "user-token",
            "--name",
            "schemathesis",
            "--group",
            "mesh-system:admin",
        ];
        let token = torii(&deployment, context, &arguments).await.unwrap();
        Target {
            program: program.clone(),
            url: format!("https://{address}:5682"),
            token: token.trim().to_owned(),
            successes: layout.file(&format!("{context}.successes")),
        }
    };
    let zone = target("east", layout.zone_address(0)).await;
    let global = target("global", layout.node_address(0)).await;

    let phases = variable("TORII_OPENAPI_PHASES", "examples,fuzzing");
    let only = "--include-operation-id-regex";
    let except = "--exclude-operation-id-regex";
    let disruptive = DISRUPTIVE_ON_GLOBAL.join("|");
    let zone_last = format!("{}|{ACCEPT_GLOBAL}", DISRUPTIVE_ON_GLOBAL[0]);
    let passed = tokio::join!(
        zone.run(except, &zone_last, &phases),
        global.run(except, &disruptive, &phases),
    );
    let mut passed = Vec::from(<[bool; 2]>::from(passed));
    passed.push(zone.run(only, DISRUPTIVE_ON_GLOBAL[0], &phases).await);
    deployment.check().await.unwrap();
    passed.push(zone.run(only, ACCEPT_GLOBAL, &phases).await);
    for operations in DISRUPTIVE_ON_GLOBAL {
        passed.push(global.run(only, operations, &phases).await);
    }

    let untested = [
        global.operations_without_success(&torii_global::openapi()),
        zone.operations_without_success(&torii_zone::openapi()),
    ];
    deployment.stop().await;
    assert!(
        !passed.contains(&false),
        "schemathesis failed; see its output above. Never succeeded: {untested:?}"
    );
    let expected = [&NEVER_SUCCEED_ON_GLOBAL[..], &NEVER_SUCCEED_ON_ZONE[..]].map(|specific| {
        let mut all = [&NEVER_SUCCEED[..], specific].concat();
        all.sort_unstable();
        all
    });
    assert_eq!(
        untested, expected,
        "add a valid request for each new operation to openapi/hooks.py"
    );
}

/// A control plane under test.
struct Target {
    program: PathBuf,
    url: String,
    token: String,
    /// File to which the hooks append the id of each operation that succeeds.
    successes: PathBuf,
}

impl Target {
    /// Tests the operations that `filter` selects, and returns whether all checks passed.
    async fn run(&self, filter: &str, operations: &str, phases: &str) -> bool {
        let output = Command::new(&self.program)
            .arg("--config-file")
            .arg(file("schemathesis.toml"))
            .args([
                "run",
                &format!("{}/torii/openapi.json", self.url),
                "--url",
                &self.url,
            ])
            .args([filter, &format!("^({operations})$"), "--phases", phases])
            .args(["--max-examples", &variable("TORII_OPENAPI_EXAMPLES", "10")])
            .args(["--seed", &variable("TORII_OPENAPI_SEED", "1")])
            .env("SCHEMATHESIS_HOOKS", file("hooks.py"))
            .env("TORII_URL", &self.url)
            .env("TORII_TOKEN", &self.token)
            .env("TORII_SUCCESSES", &self.successes)
            .env("NO_PROXY", "*")
            .env("PYTHONHASHSEED", "0")
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .current_dir(self.successes.parent().unwrap())
            .kill_on_drop(true)
            .output()
            .await
            .unwrap();
        println!("{}", String::from_utf8_lossy(&output.stdout));
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        output.status.success()
    }

    /// Returns the operations that document a successful response and never returned one.
    fn operations_without_success(&self, document: &Value) -> Vec<String> {
        let successes = fs::read_to_string(&self.successes).unwrap_or_default();
        let successes: BTreeSet<&str> = successes.lines().collect();
        let operations = document["paths"]
            .as_object()
            .unwrap()
            .values()
            .flat_map(|path| path.as_object().unwrap().values());
        let can_succeed = |operation: &&Value| {
            operation["responses"]
                .as_object()
                .unwrap()
                .keys()
                .any(|status| status.starts_with('2'))
        };
        let ids: BTreeSet<&str> = operations
            .filter(can_succeed)
            .map(|operation| operation["operationId"].as_str().unwrap())
            .collect();
        ids.difference(&successes)
            .map(|id| (*id).to_owned())
            .collect()
    }
}

/// Runs the CLI against the global control plane or a zone.
async fn torii(
    deployment: &LocalDeployment,
    context: &str,
    arguments: &[&str],
) -> Result<String, LocalError> {
    match context {
        "global" => deployment.torii(arguments, "").await,
        zone => deployment.torii_in(zone, arguments, "").await,
    }
}

fn file(name: &str) -> PathBuf {
    repository_root().join("cli/tests/e2e/openapi").join(name)
}

fn variable(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}

/// Installs schemathesis under `target` unless it is there, and returns its path.
async fn install() -> PathBuf {
    let venv = Path::new(env!("CARGO_TARGET_TMPDIR")).join("schemathesis");
    let pip = venv.join("bin/pip");
    if !pip.exists() {
        let status = Command::new("python3")
            .args(["-m", "venv"])
            .arg(&venv)
            .status()
            .await;
        assert!(status.expect("this suite needs python3").success());
    }
    let install = ["install", "--quiet", "--disable-pip-version-check"];
    let status = Command::new(pip)
        .args(install)
        .args(PACKAGES)
        .status()
        .await;
    assert!(status.unwrap().success(), "failed to install {PACKAGES:?}");
    venv.join("bin/schemathesis")
}

/// Creates at least one resource of every kind, and waits until both control planes have them.
async fn seed(deployment: &LocalDeployment) {
    let examples = repository_root().join("deploy/examples/policies");
    deployment
        .torii(&["apply", "-f", examples.to_str().unwrap()], "")
        .await
        .unwrap();
    let mut on_global = fs::read_to_string(file("global.yaml")).unwrap();
    for kind in KINDS.iter().filter(|kind| kind.is_target_ref_policy()) {
        let kind = kind.descriptor.name;
        // Most kinds need no more than a target.
        if !on_global.contains(&format!("type: {kind},")) {
            on_global += &format!(
                "---\n{{type: {kind}, name: example, spec: {{targetRef: {{kind: Mesh}}}}}}\n"
            );
        }
    }
    let on_both = format!(
        "---\n{}",
        fs::read_to_string(file("gateway-api.yaml")).unwrap()
    );
    deployment.apply(&(on_global + &on_both)).await.unwrap();
    let on_zone = fs::read_to_string(file("zone.yaml")).unwrap() + &on_both;
    deployment
        .torii_in("east", &["apply", "-f", "-"], &on_zone)
        .await
        .unwrap();
    for (context, kind) in [("east", "meshtraces"), ("global", "workloads")] {
        wait_until("the resources are synced", DEADLINE, || async {
            let listed = torii(deployment, context, &["get", kind])
                .await
                .map_err(|error| error.to_string())?;
            listed.contains("example").then_some(()).ok_or(listed)
        })
        .await
        .unwrap();
    }
}
