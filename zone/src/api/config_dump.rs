//! Configuration of a connected proxy's Envoy as one document: for `torii inspect proxy`, and `kumactl inspect dataplane`.
//!
//! Reads what the engine has published; generates nothing. Private keys never leave the zone this way.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use torii_api::Problem;
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::ConfigForm;
use torii_render::{ConfigDocument, RedactionMode, TypeUrl};
use torii_runtime::blocking_pool;

use crate::api::proxy_query::ProxyQueryHandler;

const TITLE: &str = "Could not retrieve the configuration of a proxy";

impl ProxyQueryHandler {
    /// Configuration that a connected proxy's Envoy is to have, in one of its forms. Private keys are masked.
    ///
    /// # Errors
    /// 404 when it is not connected to this zone.
    pub(crate) async fn config(
        &self,
        proxy: ProxyId,
        form: ConfigForm,
    ) -> Result<Response, Problem> {
        let document = self.document(proxy).await?;
        Ok(match form {
            ConfigForm::ByName => axum::Json(document).into_response(),
            ConfigForm::ByType => axum::Json(typed(document)).into_response(),
            ConfigForm::Dump => axum::Json(dump(document, false)).into_response(),
            ConfigForm::DumpWithEndpoints => axum::Json(dump(document, true)).into_response(),
        })
    }

    async fn document(&self, id: ProxyId) -> Result<ConfigDocument, Problem> {
        let Some(desired) = self.slots.desired(&id) else {
            return Err(Problem::new(
                StatusCode::NOT_FOUND,
                TITLE,
                format!(
                    "no Envoy of Dataplane {id} is connected to zone {}; `torii status` shows which proxy is where",
                    self.zone
                ),
            ));
        };
        // Thousands of routes take a while, and everybody may ask.
        let document = blocking_pool::run(blocking_pool::SMALL + 1, move || {
            ConfigDocument::of(&desired.parts, RedactionMode::Masked)
        });
        document.await?.map_err(|error| {
            tracing::error!(proxy = %id, %error, "the configuration cannot be written as JSON");
            Problem::internal(TITLE)
        })
    }
}

fn typed(document: ConfigDocument) -> Value {
    let types = [
        (TypeUrl::Cluster, document.clusters),
        (TypeUrl::Endpoint, document.endpoints),
        (TypeUrl::Listener, document.listeners),
        (TypeUrl::Route, document.routes),
        (TypeUrl::Secret, document.secrets),
        (TypeUrl::ScopedRoute, document.scoped_routes),
        (TypeUrl::ExtensionConfig, document.extension_configs),
    ];
    let types = types.into_iter().filter(|(_, all)| !all.is_empty());
    let types: BTreeMap<&str, _> = types.map(|(of, all)| (of.as_str(), all)).collect();
    json!({"xds": types})
}

/// A dump as Envoy has it, of what control planes send.
fn dump(document: ConfigDocument, endpoints: bool) -> Value {
    let part = |dump: &str, list: &str, items: Vec<Value>| {
        let of = format!("type.googleapis.com/envoy.admin.v3.{dump}");
        json!({"@type": of, list: items})
    };
    let each = |of: TypeUrl, all: BTreeMap<String, Value>, show: fn(String, Value) -> Value| {
        let typed = all.into_iter().map(|(name, mut resource)| {
            resource["@type"] = of.as_str().into();
            show(name, resource)
        });
        typed.collect()
    };
    let clusters = each(
        TypeUrl::Cluster,
        document.clusters,
        |_, it| json!({"cluster": it}),
    );
    let listeners = each(
        TypeUrl::Listener,
        document.listeners,
        |name, it| json!({"name": name, "active_state": {"listener": it}}),
    );
    let routes = each(
        TypeUrl::Route,
        document.routes,
        |_, it| json!({"route_config": it}),
    );
    let secrets = each(
        TypeUrl::Secret,
        document.secrets,
        |name, it| json!({"name": name, "secret": it}),
    );
    let mut configs = vec![part(
        "ClustersConfigDump",
        "dynamic_active_clusters",
        clusters,
    )];
    if endpoints {
        let all = each(
            TypeUrl::Endpoint,
            document.endpoints,
            |_, it| json!({"endpoint_config": it}),
        );
        configs.push(part("EndpointsConfigDump", "dynamic_endpoint_configs", all));
    }
    configs.push(part("ListenersConfigDump", "dynamic_listeners", listeners));
    configs.push(part("RoutesConfigDump", "dynamic_route_configs", routes));
    configs.push(part("SecretsConfigDump", "dynamic_active_secrets", secrets));
    if !document.scoped_routes.is_empty() {
        let all: Vec<_> = each(TypeUrl::ScopedRoute, document.scoped_routes, |_, it| it);
        let scopes = vec![json!({"scoped_route_configs": all})];
        configs.push(part(
            "ScopedRoutesConfigDump",
            "dynamic_scoped_route_configs",
            scopes,
        ));
    }
    if !document.extension_configs.is_empty() {
        let all = each(
            TypeUrl::ExtensionConfig,
            document.extension_configs,
            |_, it| json!({"ecds_filter": it}),
        );
        configs.push(part("EcdsConfigDump", "ecds_filters", all));
    }
    json!({"configs": configs})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_has_what_an_envoys_has() {
        let named = |name: &str| [(name.to_owned(), json!({"name": name}))].into();
        let document = || ConfigDocument {
            clusters: named("c"),
            endpoints: named("c"),
            listeners: named("l"),
            scoped_routes: named("h"),
            extension_configs: named("x"),
            ..ConfigDocument::default()
        };
        let short = dump(document(), false);
        let cluster = &short["configs"][0]["dynamic_active_clusters"][0]["cluster"];
        let of = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
        assert_eq!(*cluster, json!({"@type": of, "name": "c"}));
        let listener = &short["configs"][1]["dynamic_listeners"][0];
        assert_eq!(listener["active_state"]["listener"]["name"], "l");
        let configs = short["configs"].as_array().unwrap();
        let [scopes, extensions] = configs.last_chunk().unwrap();
        let scopes = &scopes["dynamic_scoped_route_configs"][0];
        assert_eq!(scopes["scoped_route_configs"][0]["name"], "h");
        assert_eq!(extensions["ecds_filters"][0]["ecds_filter"]["name"], "x");
        let long = dump(document(), true);
        let endpoints = &long["configs"][1]["dynamic_endpoint_configs"][0];
        assert_eq!(endpoints["endpoint_config"]["name"], "c");
    }
}
