//! Converts a proxy's xDS resources into a static bootstrap for a real Envoy.

use std::path::Path;

use serde_json::{Map, Value, json};

use crate::{Bootstrap, Envoy};

/// xDS resources as protobuf JSON, by name.
#[derive(Debug, Default)]
pub struct StaticResources {
    /// Listeners (LDS).
    pub listeners: Map<String, Value>,
    /// Route configurations (RDS).
    pub routes: Map<String, Value>,
    /// Clusters (CDS).
    pub clusters: Map<String, Value>,
    /// Cluster load assignments (EDS).
    pub endpoints: Map<String, Value>,
    /// TLS secrets (SDS).
    pub secrets: Map<String, Value>,
    /// Runtime layers (RTDS).
    pub runtimes: Map<String, Value>,
}

impl StaticResources {
    /// Builds one bootstrap with all dynamically referenced resources inlined.
    pub fn bootstrap(mut self) -> Value {
        let chains = self.listeners.values_mut();
        // A UDP listener has no filter chains.
        let chains = chains.filter_map(|listener| listener.get_mut("filterChains")?.as_array_mut());
        for chain in chains.flatten() {
            // A chain that only closes connections has no filters.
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
            |map: Map<String, Value>| map.into_iter().map(|(_, value)| value).collect::<Vec<_>>();
        let mut bootstrap = json!({
            "node": { "id": "test", "cluster": "test" },
            "staticResources": {
                "listeners": values(self.listeners),
                "clusters": values(self.clusters),
                "secrets": values(self.secrets),
            },
            "layeredRuntime": { "layers": [
                // As in the real bootstrap (gateway-xds §0.5). Without it, Envoy rejects patterns
                // of more than 100 instructions.
                { "name": "kuma", "staticLayer": { "re2.max_program_size.error_level": 4_294_967_295_u32 } },
                { "name": "gateway.listeners", "staticLayer": layer.unwrap_or_else(|| json!({})) },
            ] },
        });
        strip_sds_configs(&mut bootstrap);
        bootstrap
    }
}

/// Inlines the HTTP filter configurations (ECDS) and the scopes (SRDS) that a listener references.
pub fn inline_filters_and_scopes(
    listener: &mut Value,
    extensions: &Map<String, Value>,
    scopes: &Map<String, Value>,
    routes: &Map<String, Value>,
) {
    let configs = items(listener, "filterChains")
        .flat_map(|chain| items(chain, "filters"))
        .filter_map(|filter| filter.get_mut("typedConfig"));
    for config in configs {
        for filter in items(config, "httpFilters") {
            let filter = filter.as_object_mut().unwrap();
            if filter.remove("configDiscovery").is_some() {
                let config = extensions[filter["name"].as_str().unwrap()]["typedConfig"].clone();
                filter.insert("typedConfig".to_owned(), config);
            }
        }
        if let Some(Value::Object(scoped)) = config.get_mut("scopedRoutes") {
            scoped.remove("scopedRds").unwrap();
            scoped.remove("rdsConfigSource").unwrap();
            let all: Vec<_> = scopes
                .values()
                .map(|scope| with_route_config(scope, routes))
                .collect();
            let all = json!({"scopedRouteConfigurations": all});
            scoped.insert("scopedRouteConfigurationsList".to_owned(), all);
        }
    }
}

/// Returns the items of a list field, which protobuf JSON omits if there are none.
fn items<'a>(message: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    message
        .get_mut(field)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}

/// Returns `scope` with its route configuration inlined.
fn with_route_config(scope: &Value, routes: &Map<String, Value>) -> Value {
    let mut scope = scope.clone();
    let fields = scope.as_object_mut().unwrap();
    let name = fields.remove("routeConfigurationName").unwrap();
    let route_config = routes[name.as_str().unwrap()].clone();
    fields.insert("routeConfiguration".to_owned(), route_config);
    scope
}

/// Validates `bootstrap` with Envoy. Returns its error output if it rejects the bootstrap or
/// reports a deprecated field. Secret references resolve to the bootstrap's static secrets.
pub fn validation_error(envoy: &Path, mut bootstrap: Value) -> Option<String> {
    strip_sds_configs(&mut bootstrap);
    match Envoy::validate(envoy, Bootstrap::Json(&bootstrap)) {
        Ok(warnings) => warnings.contains("deprecated").then_some(warnings),
        Err(log) => Some(log),
    }
}

/// Removes every `sdsConfig`, so that secret references resolve to static secrets.
fn strip_sds_configs(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            fields.remove("sdsConfig");
            fields.values_mut().for_each(strip_sds_configs);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_sds_configs),
        _ => {}
    }
}
