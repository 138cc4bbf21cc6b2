//! Runs an Envoy without the agent, as a baseline.

use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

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
    pub fn with_bootstrap(binary: &Path, bootstrap: &Value) -> Result<Self, Box<dyn Error>> {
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

fn bootstrap(server: SocketAddr) -> Value {
    let ads = json!({"ads": {}, "resourceApiVersion": "V3", "initialFetchTimeout": "0s"});
    json!({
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

/// Returns a bootstrap with one route to `app` and Envoy's defaults for everything else.
pub fn minimal_bootstrap(listener: SocketAddr, app: SocketAddr) -> Value {
    const FILTERS: &str = "type.googleapis.com/envoy.extensions.filters";
    let socket = |address: SocketAddr| json!({"socketAddress": {"address": address.ip(), "portValue": address.port()}});
    let manager = json!({
        "@type": format!("{FILTERS}.network.http_connection_manager.v3.HttpConnectionManager"),
        "statPrefix": "minimal",
        "httpFilters": [{"name": "router", "typedConfig": {"@type": format!("{FILTERS}.http.router.v3.Router")}}],
        "routeConfig": {"virtualHosts": [{
            "name": "all",
            "domains": ["*"],
            "routes": [{"match": {"prefix": "/"}, "route": {"cluster": "app"}}],
        }]},
    });
    let endpoints = json!([{"lbEndpoints": [{"endpoint": {"address": socket(app)}}]}]);
    json!({"staticResources": {
        "listeners": [{
            "address": socket(listener),
            "filterChains": [{"filters": [{"name": "http", "typedConfig": manager}]}],
        }],
        "clusters": [{"name": "app", "loadAssignment": {"clusterName": "app", "endpoints": endpoints}}],
    }})
}
