//! A real Envoy with the configuration of many gateways: every part as it was rendered, put into one bootstrap.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::{Map, Value, json};

use torii_proto::descriptor;
use torii_render::{TypeUrl, XdsSnapshot};

/// A running Envoy; it ends with this.
#[derive(Debug)]
pub(crate) struct Envoy {
    child: Child,
    _folder: tempfile::TempDir,
}

impl Drop for Envoy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Envoy {
    /// Starts one and waits until it listens on these addresses.
    pub(crate) fn start(binary: &Path, gateways: &[XdsSnapshot], listens: &[SocketAddr]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("bootstrap.json");
        std::fs::write(&file, bootstrap(gateways).to_string()).unwrap();
        let log = folder.path().join("log");
        let child = Command::new(binary)
            .args([
                "--disable-hot-restart",
                "--concurrency",
                "2",
                "--log-level",
                "error",
                "-c",
            ])
            .arg(&file)
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let mut envoy = Self {
            child,
            _folder: folder,
        };
        for address in listens {
            while TcpStream::connect(address).is_err() {
                if let Some(status) = envoy.child.try_wait().unwrap() {
                    let said = std::fs::read_to_string(&log).unwrap();
                    panic!("Envoy ends with {status}: {said}");
                }
                thread::sleep(Duration::from_millis(20));
            }
        }
        envoy
    }
}

/// A static bootstrap with all listeners, routes, clusters and endpoints.
fn bootstrap(gateways: &[XdsSnapshot]) -> Value {
    let mut listeners = Vec::new();
    let mut clusters = Vec::new();
    for parts in gateways {
        let routes = of_type(parts, TypeUrl::Route);
        let endpoints = of_type(parts, TypeUrl::Endpoint);
        let secrets = of_type(parts, TypeUrl::Secret);
        let scopes = of_type(parts, TypeUrl::ScopedRoute);
        let extensions = of_type(parts, TypeUrl::ExtensionConfig);
        listeners.extend(
            of_type(parts, TypeUrl::Listener)
                .into_iter()
                .map(|(_, one)| with_extensions(one, &extensions))
                .map(|one| inline(one, &routes, &scopes, &secrets)),
        );
        clusters.extend(
            of_type(parts, TypeUrl::Cluster)
                .into_iter()
                .map(|(name, mut cluster)| {
                    let fields = cluster.as_object_mut().unwrap();
                    fields.remove("edsClusterConfig").unwrap();
                    fields.insert("type".to_owned(), json!("STATIC"));
                    fields.insert("loadAssignment".to_owned(), endpoints[&name].clone());
                    cluster
                }),
        );
    }
    json!({
        "node": { "id": "test", "cluster": "test" },
        "staticResources": { "listeners": listeners, "clusters": clusters },
        // As in the bootstrap of a data plane (gateway-xds §0.5).
        "layeredRuntime": { "layers": [
            { "name": "kuma", "staticLayer": { "re2.max_program_size.error_level": 4_294_967_295_u32 } },
        ] },
    })
}

/// HTTP filters have the configurations that they would ask for.
fn with_extensions(mut listener: Value, extensions: &Map<String, Value>) -> Value {
    let chains = listener["filterChains"].as_array_mut().unwrap().iter_mut();
    let filters = chains.flat_map(|chain| chain["filters"].as_array_mut().unwrap());
    let filters = filters.flat_map(|filter| {
        let filters = &mut filter["typedConfig"]["httpFilters"];
        filters.as_array_mut().unwrap()
    });
    for filter in filters {
        let filter = filter.as_object_mut().unwrap();
        if filter.remove("configDiscovery").is_some() {
            let config = extensions[filter["name"].as_str().unwrap()]["typedConfig"].clone();
            filter.insert("typedConfig".to_owned(), config);
        }
    }
    listener
}

/// Route configurations and certificates stand where they are asked for.
fn inline(
    mut listener: Value,
    routes: &Map<String, Value>,
    scopes: &Map<String, Value>,
    secrets: &Map<String, Value>,
) -> Value {
    for chain in listener["filterChains"].as_array_mut().unwrap() {
        if let Some(socket) = chain.get_mut("transportSocket") {
            let context = socket["typedConfig"]["commonTlsContext"]
                .as_object_mut()
                .unwrap();
            let wanted = context.remove("tlsCertificateSdsSecretConfigs").unwrap();
            let wanted = wanted.as_array().unwrap().iter();
            let found = wanted.map(|one| &secrets[one["name"].as_str().unwrap()]["tlsCertificate"]);
            let found: Vec<&Value> = found.collect();
            context.insert("tlsCertificates".to_owned(), json!(found));
        }
        for filter in chain["filters"].as_array_mut().unwrap() {
            let manager = filter["typedConfig"].as_object_mut().unwrap();
            if let Some(scoped) = manager.get_mut("scopedRoutes") {
                let scoped = scoped.as_object_mut().unwrap();
                scoped.remove("scopedRds").unwrap();
                scoped.remove("rdsConfigSource").unwrap();
                let all: Vec<Value> = scopes.values().map(|one| with_table(one, routes)).collect();
                let all = json!({"scopedRouteConfigurations": all});
                scoped.insert("scopedRouteConfigurationsList".to_owned(), all);
                continue;
            }
            let rds = manager.remove("rds").unwrap();
            let name = rds["routeConfigName"].as_str().unwrap();
            manager.insert("routeConfig".to_owned(), routes[name].clone());
        }
    }
    listener
}

/// A scope that has its route configuration in it.
fn with_table(scope: &Value, routes: &Map<String, Value>) -> Value {
    let mut scope = scope.clone();
    let fields = scope.as_object_mut().unwrap();
    let name = fields.remove("routeConfigurationName").unwrap();
    let table = routes[name.as_str().unwrap()].clone();
    fields.insert("routeConfiguration".to_owned(), table);
    scope
}

fn of_type(parts: &XdsSnapshot, of: TypeUrl) -> Map<String, Value> {
    let of_type = parts.of_type(of).map(|part| {
        let json = descriptor::to_json(of.as_str(), &part.body).unwrap();
        (part.name.clone(), json)
    });
    of_type.collect()
}
