//! The control plane that all scenarios share, and its CLI.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use torii_local::{LocalDeployment, LocalOptions};
use torii_system_tests::support::{binary, with_envoy};

use crate::certificates::Ca;
use crate::documents::UNRELATED_MESH;

pub(crate) const ZONE: &str = "east";
/// How often Envoys report their request counters.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Site {
    pub(crate) deployment: LocalDeployment,
    pub(crate) ca: Ca,
    /// Number of scenarios that run at a time.
    pub(crate) meshes: u8,
}

/// The result of a `torii` command that gives a verdict.
pub(crate) struct Verdict {
    pub(crate) exit_code: Option<i32>,
    /// The command line and the output.
    pub(crate) transcript: String,
    pub(crate) stdout: Vec<u8>,
}

impl Site {
    pub(crate) async fn start(meshes: u8) -> Self {
        assert!((1..=32).contains(&meshes), "use 1 to 32 meshes");
        let mut options = with_envoy();
        options.zone_arguments = vec![
            format!("--load-report-interval={}s", REPORT_INTERVAL.as_secs()),
            "--deregistration-delay=2s".to_owned(),
        ];
        Self::with_options(options, meshes).await
    }

    /// Starts one global node and one zone, without proxies.
    pub(crate) async fn with_options(options: LocalOptions, meshes: u8) -> Self {
        let mut options = options.nodes(1).zones(&[ZONE]).without_gateways();
        options.apps = false;
        let site = Self {
            deployment: LocalDeployment::start(options).await.unwrap(),
            ca: Ca::new(),
            meshes,
        };
        let mesh = json!({"type": "Mesh", "name": UNRELATED_MESH});
        site.deployment.apply(&yaml(&[mesh])).await.unwrap();
        site
    }

    /// Runs `torii` against the global control plane.
    pub(crate) async fn verdict(&self, arguments: &[&str], input: &str) -> Verdict {
        let context = self.deployment.layout().global_context();
        let mut child = tokio::process::Command::new(binary())
            .args(arguments)
            .env_clear()
            .env("TORII_CONFIG", &context)
            .env("XDG_CACHE_HOME", context.with_file_name("cache"))
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::piped())
            .stderr(std::process::Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let stdin = child.stdin.as_mut().unwrap();
        stdin.write_all(input.as_bytes()).await.unwrap();
        let output = child.wait_with_output().await.unwrap();
        Verdict {
            exit_code: output.status.code(),
            transcript: format!(
                "$ torii {}\n{}{}{}",
                arguments.join(" "),
                String::from_utf8_lossy(&output.stdout),
                String::from_utf8_lossy(&output.stderr),
                output.status
            ),
            stdout: output.stdout,
        }
    }
}

/// Returns resources as a YAML stream.
pub(crate) fn yaml(resources: &[Value]) -> String {
    resources
        .iter()
        .map(|resource| format!("---\n{resource}\n"))
        .collect()
}
