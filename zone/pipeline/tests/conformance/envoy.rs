//! Runs a real Envoy with the rendered xDS resources of many gateways inlined into one static
//! bootstrap.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use serde_json::{Map, Value, json};

use torii_proto::descriptor;
use torii_render::{TypeUrl, XdsSnapshot};
use torii_testing::Bootstrap;
use torii_testing::static_envoy::inline_filters_and_scopes;

/// A running Envoy process, which is killed on drop.
#[derive(Debug)]
pub(crate) struct Envoy {
    _process: torii_testing::Envoy,
}

impl Envoy {
    /// Starts Envoy and waits until it listens on all `addresses`.
    pub(crate) fn start(binary: &Path, gateways: &[XdsSnapshot], addresses: &[SocketAddr]) -> Self {
        let arguments = ["--disable-hot-restart", "--concurrency", "2", "-l", "error"];
        let mut pending = addresses.iter().peekable();
        let is_listening = || {
            let accepts = |address: &&SocketAddr| TcpStream::connect(address).is_ok();
            while pending.next_if(accepts).is_some() {}
            pending.peek().is_none()
        };
        let bootstrap = Bootstrap::Json(&bootstrap(gateways));
        Self {
            _process: torii_testing::Envoy::start(binary, &arguments, bootstrap, is_listening),
        }
    }
}

/// Builds a static bootstrap with all listeners, routes, clusters and endpoints.
fn bootstrap(gateways: &[XdsSnapshot]) -> Value {
    let mut listeners = Vec::new();
    let mut clusters = Vec::new();
    for snapshot in gateways {
        let routes = resources_as_json(snapshot, TypeUrl::Route);
        let endpoints = resources_as_json(snapshot, TypeUrl::Endpoint);
        let secrets = resources_as_json(snapshot, TypeUrl::Secret);
        let scopes = resources_as_json(snapshot, TypeUrl::ScopedRoute);
        let extensions = resources_as_json(snapshot, TypeUrl::ExtensionConfig);
        listeners.extend(
            resources_as_json(snapshot, TypeUrl::Listener)
                .into_iter()
                .map(|(_, mut item)| {
                    inline_filters_and_scopes(&mut item, &extensions, &scopes, &routes);
                    inline_routes_and_certificates(item, &routes, &secrets)
                }),
        );
        clusters.extend(
            resources_as_json(snapshot, TypeUrl::Cluster)
                .into_iter()
                .map(|(name, mut cluster)| {
                    let fields = cluster.as_object_mut().unwrap();
                    if fields.remove("edsClusterConfig").is_some() {
                        fields.insert("type".to_owned(), json!("STATIC"));
                        fields.insert("loadAssignment".to_owned(), endpoints[&name].clone());
                    }
                    cluster
                }),
        );
    }
    json!({
        "node": { "id": "test", "cluster": "test" },
        "staticResources": { "listeners": listeners, "clusters": clusters },
        // Same as in the data plane bootstrap (gateway-xds §0.5).
        "layeredRuntime": { "layers": [
            { "name": "kuma", "staticLayer": {
                "re2.max_program_size.error_level": 4_294_967_295_u32,
                "envoy.reloadable_features.getaddrinfo_no_ai_flags": true,
            } },
        ] },
    })
}

/// Returns the filters of a chain. One that closes its connections has none.
fn network_filters(chain: &mut Value) -> impl Iterator<Item = &mut Value> {
    let filters = chain.get_mut("filters").and_then(Value::as_array_mut);
    filters.into_iter().flatten()
}

/// Inlines route configurations and certificates where they are referenced.
fn inline_routes_and_certificates(
    mut listener: Value,
    routes: &Map<String, Value>,
    secrets: &Map<String, Value>,
) -> Value {
    for chain in listener["filterChains"].as_array_mut().unwrap() {
        if let Some(socket) = chain.get_mut("transportSocket") {
            let context = socket["typedConfig"]["commonTlsContext"]
                .as_object_mut()
                .unwrap();
            let references = context.remove("tlsCertificateSdsSecretConfigs").unwrap();
            let certificates: Vec<&Value> = references
                .as_array()
                .unwrap()
                .iter()
                .map(|item| &secrets[item["name"].as_str().unwrap()]["tlsCertificate"])
                .collect();
            context.insert("tlsCertificates".to_owned(), json!(certificates));
        }
        for filter in network_filters(chain) {
            let manager = filter["typedConfig"].as_object_mut().unwrap();
            let Some(rds) = manager.remove("rds") else {
                continue;
            };
            let name = rds["routeConfigName"].as_str().unwrap();
            manager.insert("routeConfig".to_owned(), routes[name].clone());
        }
    }
    listener
}

fn resources_as_json(snapshot: &XdsSnapshot, type_url: TypeUrl) -> Map<String, Value> {
    let resources = snapshot.of_type(type_url).map(|resource| {
        let json = descriptor::to_json(type_url.as_str(), &resource.body).unwrap();
        (resource.name.clone(), json)
    });
    resources.collect()
}
