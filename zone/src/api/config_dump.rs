//! Serves a connected proxy's Envoy configuration for `torii inspect proxy` and
//! `kumactl inspect dataplane`.
//!
//! It reads the snapshot that the engine published and renders nothing. Private keys are redacted.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use torii_api::Problem;
use torii_api_types::proxy_config::{EnvoyConfigDump, ProxyConfig, ProxyConfigByType};
use torii_index::ProxyId;
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_render::{TypeUrl, without_unused_scopes};
use torii_runtime::blocking_pool;
use torii_status_proto::status::v1::ConfigForm;

use crate::api::proxy_query::ProxyQueryHandler;

const TITLE: &str = "Could not retrieve the configuration of a proxy";

impl ProxyQueryHandler {
    /// Returns the desired Envoy configuration of a connected proxy in the requested format, with
    /// private keys redacted.
    ///
    /// # Errors
    /// Returns 404 if the proxy is not connected to this zone.
    pub(crate) async fn config_response(
        &self,
        proxy: ProxyId,
        form: ConfigForm,
    ) -> Result<Response, Problem> {
        let rollout = self.engine.rollout_of(&proxy);
        let document = self.build_document(proxy).await?;
        Ok(match form {
            ConfigForm::ByName => axum::Json(ProxyConfig {
                rollout,
                ..by_name(document)
            })
            .into_response(),
            ConfigForm::ByType => axum::Json(group_by_type(document)).into_response(),
            ConfigForm::Dump => axum::Json(to_config_dump(document, false)).into_response(),
            ConfigForm::DumpWithEndpoints => {
                axum::Json(to_config_dump(document, true)).into_response()
            }
        })
    }

    async fn build_document(&self, id: ProxyId) -> Result<ConfigDocument, Problem> {
        let Some(desired) = self.snapshots.desired(&id) else {
            return Err(Problem::new(
                StatusCode::NOT_FOUND,
                TITLE,
                format!(
                    "Dataplane {id} is not connected to zone {}. Run `torii status` to see which zone it is in",
                    self.zone
                ),
            ));
        };
        // Use the bounded pool, because thousands of routes are slow to serialize and any user can
        // request them.
        let document = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, move || {
            let snapshot = without_unused_scopes(&desired.snapshot);
            ConfigDocument::from_snapshot(&snapshot, RedactionMode::Masked)
        });
        document.await?.map_err(|error| {
            tracing::error!(proxy = %id, %error, "failed to serialize Envoy configuration as JSON");
            Problem::internal(TITLE)
        })
    }
}

fn by_name(document: ConfigDocument) -> ProxyConfig {
    let ConfigDocument {
        listeners,
        routes,
        clusters,
        endpoints,
        secrets,
        runtimes,
        scoped_routes,
        extension_configs,
    } = document;
    ProxyConfig {
        rollout: None,
        listeners,
        routes,
        clusters,
        endpoints,
        secrets,
        runtimes,
        scoped_routes,
        extension_configs,
    }
}

fn group_by_type(document: ConfigDocument) -> ProxyConfigByType {
    let types = [
        (TypeUrl::Cluster, document.clusters),
        (TypeUrl::Endpoint, document.endpoints),
        (TypeUrl::Listener, document.listeners),
        (TypeUrl::Route, document.routes),
        (TypeUrl::Secret, document.secrets),
        (TypeUrl::ScopedRoute, document.scoped_routes),
        (TypeUrl::ExtensionConfig, document.extension_configs),
    ]
    .into_iter()
    .filter(|(_, all)| !all.is_empty())
    .map(|(type_url, all)| (type_url.as_str().to_owned(), all));
    ProxyConfigByType {
        xds: types.collect(),
    }
}

/// Formats the dynamic resources like Envoy's `/config_dump`.
fn to_config_dump(document: ConfigDocument, include_endpoints: bool) -> EnvoyConfigDump {
    let section = |dump: &str, list: &str, items: Vec<Value>| {
        let type_url = format!("type.googleapis.com/envoy.admin.v3.{dump}");
        json!({"@type": type_url, list: items})
    };
    let entries =
        |type_url: TypeUrl, all: BTreeMap<String, Value>, wrap: fn(String, Value) -> Value| {
            let typed = all.into_iter().map(|(name, mut resource)| {
                resource["@type"] = type_url.as_str().into();
                wrap(name, resource)
            });
            typed.collect()
        };
    let clusters = entries(
        TypeUrl::Cluster,
        document.clusters,
        |_, resource| json!({"cluster": resource}),
    );
    let listeners = entries(
        TypeUrl::Listener,
        document.listeners,
        |name, resource| json!({"name": name, "active_state": {"listener": resource}}),
    );
    let routes = entries(
        TypeUrl::Route,
        document.routes,
        |_, resource| json!({"route_config": resource}),
    );
    let secrets = entries(
        TypeUrl::Secret,
        document.secrets,
        |name, resource| json!({"name": name, "secret": resource}),
    );
    let mut configs = vec![section(
        "ClustersConfigDump",
        "dynamic_active_clusters",
        clusters,
    )];
    if include_endpoints {
        let all = entries(
            TypeUrl::Endpoint,
            document.endpoints,
            |_, resource| json!({"endpoint_config": resource}),
        );
        configs.push(section(
            "EndpointsConfigDump",
            "dynamic_endpoint_configs",
            all,
        ));
    }
    configs.push(section(
        "ListenersConfigDump",
        "dynamic_listeners",
        listeners,
    ));
    configs.push(section("RoutesConfigDump", "dynamic_route_configs", routes));
    configs.push(section(
        "SecretsConfigDump",
        "dynamic_active_secrets",
        secrets,
    ));
    if !document.scoped_routes.is_empty() {
        let all: Vec<_> = entries(
            TypeUrl::ScopedRoute,
            document.scoped_routes,
            |_, resource| resource,
        );
        let scopes = vec![json!({"scoped_route_configs": all})];
        configs.push(section(
            "ScopedRoutesConfigDump",
            "dynamic_scoped_route_configs",
            scopes,
        ));
    }
    if !document.extension_configs.is_empty() {
        let all = entries(
            TypeUrl::ExtensionConfig,
            document.extension_configs,
            |_, resource| json!({"ecds_filter": resource}),
        );
        configs.push(section("EcdsConfigDump", "ecds_filters", all));
    }
    EnvoyConfigDump { configs }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dump_matches_envoy_config_dump_layout() {
        let named = |name: &str| [(name.to_owned(), json!({"name": name}))].into();
        let document = || ConfigDocument {
            clusters: named("c"),
            endpoints: named("c"),
            listeners: named("l"),
            scoped_routes: named("h"),
            extension_configs: named("x"),
            ..ConfigDocument::default()
        };
        let without_endpoints = json!(to_config_dump(document(), false));
        let cluster = &without_endpoints["configs"][0]["dynamic_active_clusters"][0]["cluster"];
        let type_url = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
        assert_eq!(*cluster, json!({"@type": type_url, "name": "c"}));
        let listener = &without_endpoints["configs"][1]["dynamic_listeners"][0];
        assert_eq!(listener["active_state"]["listener"]["name"], "l");
        let configs = without_endpoints["configs"].as_array().unwrap();
        let [scopes, extensions] = configs.last_chunk().unwrap();
        let scopes = &scopes["dynamic_scoped_route_configs"][0];
        assert_eq!(scopes["scoped_route_configs"][0]["name"], "h");
        assert_eq!(extensions["ecds_filters"][0]["ecds_filter"]["name"], "x");
        let with_endpoints = json!(to_config_dump(document(), true));
        let endpoints = &with_endpoints["configs"][1]["dynamic_endpoint_configs"][0];
        assert_eq!(endpoints["endpoint_config"]["name"], "c");
    }
}
