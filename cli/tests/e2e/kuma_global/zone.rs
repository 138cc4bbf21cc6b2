//! A Torii zone process that connects to the fake Kuma global control plane.

use std::path::PathBuf;
use std::process::{Output, Stdio};

use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use torii_api_types::status::Status;
use torii_client::RestClient;
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_local::{LocalDeployment, wait_until};
use torii_resource::registry;

use super::ZONE;
use super::fake_global::FakeKumaGlobal;
use crate::{DEADLINE, binary};

/// A running zone, which is killed on drop.
pub(crate) struct ZoneProcess {
    child: Child,
    context: PathBuf,
    log: PathBuf,
}

fn command(context: &PathBuf) -> Command {
    let mut command = Command::new(binary());
    for (key, _) in std::env::vars_os() {
        let name = key.to_string_lossy().into_owned();
        if name.starts_with("TORII_") && name != "TORII_LOG" {
            command.env_remove(key);
        }
    }
    command
        .env("TORII_CONFIG", context)
        .stdin(Stdio::piped())
        .kill_on_drop(true);
    command
}

impl ZoneProcess {
    /// Starts a zone in the deployment's directory, on the address reserved for its first zone.
    pub(crate) async fn start(deployment: &LocalDeployment, global: &FakeKumaGlobal) -> Self {
        let layout = deployment.layout();
        let data = layout.data_dir(ZONE);
        let log = layout.log(ZONE);
        let context = data.join("context.yaml");
        let address = layout.zone_address(0);
        let out = std::fs::File::create(&log).unwrap();
        let mut zone = command(&layout.file("zone-context.yaml"));
        zone.args(["zone", "run", "--name", ZONE])
            .args(["--address", &address.to_string()])
            .args(["--global-address", &format!("grpcs://{}", global.address)])
            .arg("--global-ca-file")
            .arg(&global.ca)
            .arg("--data-dir")
            .arg(&data)
            .stdin(Stdio::null())
            .stdout(out.try_clone().unwrap())
            .stderr(out);
        let started = Self {
            child: zone.spawn().unwrap(),
            context,
            log,
        };
        wait_until("the zone's REST API responds", DEADLINE, || async {
            started.client().map(drop)?;
            started.status().await.map(drop)
        })
        .await
        .unwrap();
        started
    }

    fn client(&self) -> Result<RestClient, String> {
        let flags = ConnectionFlags {
            config_file: Some(self.context.clone()),
            ..ConnectionFlags::default()
        };
        let target = ControlPlaneTarget::resolve(&flags).map_err(|error| error.to_string())?;
        RestClient::new(&target).map_err(|error| error.to_string())
    }

    /// Returns the zone's own status.
    pub(crate) async fn status(&self) -> Result<Status, String> {
        let status = self.client()?.status().await;
        status.map_err(|error| error.to_string())
    }

    /// Lists the resources of a kind in the default mesh.
    pub(crate) async fn list(&self, plural: &str) -> Result<Vec<Value>, String> {
        let kind = &registry::by_plural(plural).unwrap().descriptor;
        let listed = self.client()?.list(kind, Some("default")).await;
        listed.map_err(|error| error.to_string())
    }

    /// Waits until the zone has exactly these resources of a kind.
    pub(crate) async fn wait_for_resources(&self, plural: &str, names: &[&str]) {
        let description = format!("the zone has {plural} {names:?}");
        wait_until(&description, DEADLINE, || async {
            let items = self.list(plural).await?;
            let found: Vec<_> = items
                .iter()
                .map(|item| item["name"].as_str().unwrap())
                .collect();
            (found == names)
                .then_some(())
                .ok_or_else(|| format!("{found:?}"))
        })
        .await
        .unwrap();
    }

    /// Runs a `torii` command with the zone's admin context.
    pub(crate) async fn torii(&self, arguments: &[&str], input: &str) -> String {
        let mut child = command(&self.context)
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        // The write fails if the command exits without reading its input.
        let _ = stdin.write_all(input.as_bytes()).await;
        drop(stdin);
        let Output {
            status,
            stdout,
            stderr,
        } = child.wait_with_output().await.unwrap();
        assert!(
            status.success(),
            "{arguments:?}: {}",
            String::from_utf8_lossy(&stderr)
        );
        String::from_utf8(stdout).unwrap()
    }
}

impl Drop for ZoneProcess {
    fn drop(&mut self) {
        let _ = self.child.start_kill();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            eprintln!("zone log:\n{log}");
        }
    }
}
