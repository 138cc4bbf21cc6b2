//! System endpoints: index, configuration, resource kinds and `who-am-i` (control-plane-api §3).

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::{Method, StatusCode, header};
use serde::Serialize;
pub use torii_api_types::tokens::WhoAmI;
use torii_auth::Identity;
use torii_resource::kinds::Config;
use torii_resource::registry;
use torii_resource::{Access, Descriptor, Mode, ResourceKey, Scope};
use torii_store::View;
use utoipa::ToSchema;

use crate::api::ServerInfo;
use crate::authn::request::AuthenticatedRequest;
use crate::{resources::kri, server::json};

/// Response to `GET /`. Has both `tagline` and `product`, so that every `kumactl` version
/// recognizes it as Kuma (control-plane-api §16.2).
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RootDocument {
    #[schema(required = false)]
    hostname: String,
    tagline: &'static str,
    product: &'static str,
    version: String,
    #[schema(required = false)]
    instance_id: String,
    #[schema(required = false)]
    cluster_id: String,
    #[schema(required = false)]
    gui: &'static str,
    #[schema(required = false)]
    based_on_kuma: &'static str,
}

/// Identifies the control plane.
///
/// Without a token, the response has only `tagline`, `product` and `version`.
#[utoipa::path(
    get, path = "/", operation_id = "getIndex", tag = "System",
    security((), ("userToken" = [])),
    responses((status = 200, description = "The product and version.", body = RootDocument)),
)]
pub(crate) async fn index(request: AuthenticatedRequest) -> Response {
    let info = &request.api.server_info;
    let document = RootDocument {
        hostname: info.hostname.clone(),
        tagline: "Kuma",
        product: "Kuma",
        version: info.version.clone(),
        instance_id: info.instance_id.clone(),
        cluster_id: cluster_id(&request.api.store.view()),
        gui: "/gui",
        based_on_kuma: ServerInfo::KUMA_VERSION,
    };
    json::response(StatusCode::OK, &document)
}

/// Response to an unauthenticated `GET /`. It is the same on every server, so it reveals nothing
/// about the deployment. `kumactl config control-planes add` needs it because it probes the address
/// before it sends its token.
#[derive(Serialize)]
struct AnonymousIndex {
    tagline: &'static str,
    product: &'static str,
    version: String,
}

/// Responds to `GET /` without a token. Passes all other requests on to authentication.
pub(crate) async fn anonymous_index(request: Request, next: Next) -> Response {
    let is_index = request.method() == Method::GET && request.uri().path() == "/";
    if !is_index || request.headers().contains_key(header::AUTHORIZATION) {
        return next.run(request).await;
    }
    let body = AnonymousIndex {
        tagline: "Kuma",
        product: "Kuma",
        // `kumactl` skips its version check for preview versions.
        version: format!("{}-preview", ServerInfo::KUMA_VERSION),
    };
    json::response(StatusCode::OK, &body)
}

/// Returns the cluster id from the Config that the first leader writes (resources §2.12), or an
/// empty string before that.
fn cluster_id(view: &View) -> String {
    view.get(&ResourceKey::of::<Config>("", "kuma-cluster-id"))
        .and_then(|resource| resource.decode::<Config>().ok())
        .map(|spec| spec.config)
        .unwrap_or_default()
}

/// Response to `GET /config`. Contains only the fields that Kuma clients read, not the process's
/// settings.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Configuration {
    mode: &'static str,
    environment: &'static str,
    store: StoreConfiguration,
    multizone: Multizone,
    api_server: ApiServer,
}

#[derive(Serialize, ToSchema)]
struct StoreConfiguration {
    r#type: &'static str,
}

#[derive(Serialize, ToSchema)]
struct Multizone {
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<ConfiguredZone>,
}

#[derive(Serialize, ToSchema)]
struct ConfiguredZone {
    name: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ApiServer {
    read_only: bool,
}

/// Returns the settings that Kuma clients read.
#[utoipa::path(
    get, path = "/config", operation_id = "getConfiguration", tag = "System",
    responses((status = 200, description = "The settings.", body = Configuration)),
)]
pub(crate) async fn configuration(request: AuthenticatedRequest) -> Response {
    let (mode, zone) = match &*request.api.mode {
        Mode::Global => ("global", None),
        Mode::Zone(name) => ("zone", Some(ConfiguredZone { name: name.clone() })),
    };
    let document = Configuration {
        mode,
        environment: "universal",
        store: StoreConfiguration { r#type: "torii" },
        multizone: Multizone { zone },
        api_server: ApiServer { read_only: false },
    };
    json::response(StatusCode::OK, &document)
}

/// Returns the name and groups of the caller.
#[utoipa::path(
    get, path = "/who-am-i", operation_id = "whoAmI", tag = "System",
    responses((status = 200, description = "The caller.", body = WhoAmI)),
)]
pub(crate) async fn who_am_i(request: AuthenticatedRequest) -> Response {
    let document = match &request.identity {
        Identity::User { name, groups } => WhoAmI {
            name: name.clone(),
            groups: groups.clone(),
        },
        other => WhoAmI {
            name: other.to_string(),
            groups: Vec::new(),
        },
    };
    json::response(StatusCode::OK, &document)
}

/// Response to `GET /_resources` (control-plane-api §3.4).
#[derive(Serialize, ToSchema)]
pub(crate) struct Kinds {
    resources: Vec<KindDocument>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct KindDocument {
    include_in_federation: bool,
    name: &'static str,
    path: &'static str,
    plural_display_name: String,
    read_only: bool,
    scope: &'static str,
    short_name: &'static str,
    singular_display_name: String,
}

/// Lists the resource kinds, except those of Gateway API.
#[utoipa::path(
    get, path = "/_resources", operation_id = "listKinds", tag = "System",
    responses((status = 200, description = "The kinds.", body = Kinds)),
)]
pub(crate) async fn kinds(request: AuthenticatedRequest) -> Response {
    // kumactl and Kuma's GUI read this list, and cannot handle the kinds of Gateway API.
    let served = registry::kuma_kinds().filter(|kind| kind.descriptor.access != Access::Internal);
    let document = Kinds {
        resources: served
            .map(|kind| kind_document(&kind.descriptor, &request.api.mode))
            .collect(),
    };
    json::response(StatusCode::OK, &document)
}

fn kind_document(kind: &Descriptor, mode: &Mode) -> KindDocument {
    let singular = display_name(kind.name);
    KindDocument {
        include_in_federation: kind.sync.provided_by_global && kind.sync.consumed_by_zone,
        name: kind.name,
        path: kind.plural,
        plural_display_name: pluralize(&singular),
        read_only: !kind.sync.writable_in(mode),
        scope: match kind.scope {
            Scope::Mesh => "Mesh",
            Scope::Global => "Global",
        },
        short_name: kri::short_name(kind.name),
        singular_display_name: singular,
    }
}

/// Converts `MeshGateway` to `Mesh Gateway`.
fn display_name(name: &str) -> String {
    let mut display = String::with_capacity(name.len() + 4);
    for character in name.chars() {
        if character.is_ascii_uppercase() && !display.is_empty() {
            display.push(' ');
        }
        display.push(character);
    }
    display
}

fn pluralize(singular: &str) -> String {
    if singular.ends_with("sh") || singular.ends_with('s') || singular.ends_with("ch") {
        format!("{singular}es")
    } else if let Some(stem) = singular.strip_suffix("cy") {
        format!("{stem}cies")
    } else if let Some(stem) = singular.strip_suffix("ry") {
        format!("{stem}ries")
    } else {
        format!("{singular}s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_names_match_kuma() {
        let cases = [
            ("Mesh", "Mesh", "Meshes"),
            (
                "MeshGatewayRoute",
                "Mesh Gateway Route",
                "Mesh Gateway Routes",
            ),
            ("GlobalSecret", "Global Secret", "Global Secrets"),
            ("MeshRetry", "Mesh Retry", "Mesh Retries"),
        ];
        for (name, expected_singular, expected_plural) in cases {
            assert_eq!(display_name(name), expected_singular);
            assert_eq!(pluralize(&display_name(name)), expected_plural);
        }
    }

    #[test]
    fn kind_document_has_path_and_read_only_flag() {
        for kind in registry::kuma_kinds() {
            let document = kind_document(&kind.descriptor, &Mode::Zone("east".into()));
            assert_eq!(document.path, kind.descriptor.plural);
            assert_eq!(
                document.read_only, !kind.descriptor.sync.provided_by_zone,
                "{}",
                document.name
            );
        }
    }
}
