//! Configuration of a gateway as a static bootstrap for the real Envoy, for tests of several crates, which include this file.

use std::path::Path;
use std::process::Command;

use serde_json::{Map, Value, json};

/// Resources in protobuf's JSON, by name.
#[derive(Debug, Default)]
pub struct Static {
    pub listeners: Map<String, Value>,
    pub routes: Map<String, Value>,
    pub clusters: Map<String, Value>,
    pub endpoints: Map<String, Value>,
    pub secrets: Map<String, Value>,
    pub runtimes: Map<String, Value>,
}

impl Static {
    /// Everything in one file: what Envoy would ask for is where it is needed.
    pub fn bootstrap(mut self) -> Value {
        let chains = self.listeners.values_mut();
        // One for datagrams has none.
        let chains = chains.filter_map(|listener| listener.get_mut("filterChains")?.as_array_mut());
        for chain in chains.flatten() {
            // One that only closes connections has none.
            let filters = chain.get_mut("filters").and_then(Value::as_array_mut);
            for filter in filters.into_iter().flatten() {
                let config = filter["typedConfig"].as_object_mut().unwrap();
                if let Some(rds) = config.remove("rds") {
                    let name = rds["routeConfigName"].as_str().unwrap();
                    config.insert("routeConfig".to_owned(), self.routes[name].clone());
                }
            }
        }
        for (name, cluster) in &mut self.clusters {
            let fields = cluster.as_object_mut().unwrap();
            if fields.remove("edsClusterConfig").is_some() {
                fields.insert("type".to_owned(), json!("STATIC"));
                fields.insert("loadAssignment".to_owned(), self.endpoints[name].clone());
            }
        }
        let runtime = self.runtimes.get("gateway.listeners");
        let layer = runtime.and_then(|runtime| runtime.get("layer")).cloned();
        let values =
            |map: Map<String, Value>| map.into_iter().map(|(_, one)| one).collect::<Vec<_>>();
        let mut bootstrap = json!({
            "node": { "id": "test", "cluster": "test" },
            "staticResources": {
                "listeners": values(self.listeners),
                "clusters": values(self.clusters),
                "secrets": values(self.secrets),
            },
            "layeredRuntime": { "layers": [
                // As in the bootstrap (gateway-xds §0.5): without it Envoy refuses patterns of more than 100 instructions.
                { "name": "kuma", "staticLayer": { "re2.max_program_size.error_level": 4_294_967_295_u32 } },
                { "name": "gateway.listeners", "staticLayer": layer.unwrap_or_else(|| json!({})) },
            ] },
        });
        named_only(&mut bootstrap);
        bootstrap
    }
}

/// Words of Envoy when it refuses a bootstrap, or finds something deprecated in it. Secrets that are only named are those of
/// the bootstrap.
pub fn refusal(envoy: &Path, mut bootstrap: Value) -> Option<String> {
    named_only(&mut bootstrap);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("bootstrap.json");
    std::fs::write(&file, bootstrap.to_string()).unwrap();
    let output = Command::new(envoy)
        .args(["--mode", "validate", "--log-level", "warning", "-c"])
        .arg(&file)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    (!output.status.success() || said.contains("deprecated")).then_some(said)
}

/// A secret that is only named is a static one.
fn named_only(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            fields.remove("sdsConfig");
            fields.values_mut().for_each(named_only);
        }
        Value::Array(items) => items.iter_mut().for_each(named_only),
        _ => {}
    }
}
