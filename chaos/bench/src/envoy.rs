//! Runs an Envoy without the agent, as a baseline.

use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// An Envoy process with one worker. Killed on drop.
#[derive(Debug)]
pub struct Envoy {
    pub child: Child,
    _dir: tempfile::TempDir,
}

impl Envoy {
    /// Starts the Envoy at `binary` and points it at `server`.
    ///
    /// # Errors
    /// Fails if the bootstrap file cannot be written or the process cannot be spawned.
    pub fn start(binary: &Path, server: SocketAddr) -> Result<Self, Box<dyn Error>> {
        Self::with_bootstrap(binary, &bootstrap(server))
    }

    /// Starts the Envoy at `binary` with this bootstrap.
    ///
    /// # Errors
    /// See [`start`](Self::start).
    pub fn with_bootstrap(
        binary: &Path,
        bootstrap: &serde_json::Value,
    ) -> Result<Self, Box<dyn Error>> {
        let dir = tempfile::tempdir()?;
        let file = dir.path().join("bootstrap.json");
        std::fs::write(&file, bootstrap.to_string())?;
        let child = Command::new(binary)
            .arg("-c")
            .arg(&file)
            .args([
                "--disable-hot-restart",
                "--concurrency",
                "1",
                "--log-level",
                "error",
            ])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { child, _dir: dir })
    }
}

impl Drop for Envoy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn bootstrap(server: SocketAddr) -> serde_json::Value {
    let ads =
        serde_json::json!({"ads": {}, "resourceApiVersion": "V3", "initialFetchTimeout": "0s"});
    serde_json::json!({
        "node": {"id": "default.floor", "cluster": "floor"},
        "dynamicResources": {
            "adsConfig": {
                "apiType": "DELTA_GRPC",
                "transportApiVersion": "V3",
                "grpcServices": [{"envoyGrpc": {"clusterName": "ads"}}],
            },
            "cdsConfig": ads,
            "ldsConfig": ads,
        },
        "staticResources": {"clusters": [{
            "name": "ads",
            "type": "STATIC",
            "connectTimeout": "1s",
            "typedExtensionProtocolOptions": {
                "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
                    "@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
                    "explicitHttpConfig": {"http2ProtocolOptions": {}},
                },
            },
            "loadAssignment": {"clusterName": "ads", "endpoints": [{"lbEndpoints": [{"endpoint": {"address":
                {"socketAddress": {"address": server.ip().to_string(), "portValue": server.port()}}}}]}]},
        }]},
    })
}
