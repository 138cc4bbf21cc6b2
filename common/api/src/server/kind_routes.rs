//! The routes of every registered kind, with their OpenAPI descriptions (control-plane-api §5).

use std::sync::Arc;

use axum::Extension;
use axum::response::Response as HttpResponse;
use axum::routing::{MethodRouter, delete, get, put};
use http::Method;
use serde::Deserialize;
use torii_api_types::parameters::{
    ConsistencyParameter, DataplaneParameters, FormatParameter, ListParameters,
    PreconditionHeaders, RevisionParameter, WriteHeaders,
};
use torii_auth::Action;
use torii_resource::kinds::Dataplane;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Descriptor, Kind as _, KindEntry, Mode, Scope};
use utoipa::PartialSchema as _;
use utoipa::openapi::path::{Operation, OperationBuilder};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{
    Content, Deprecated, Header, OneOfBuilder, Ref, RefOr, Required, Response, ResponseBuilder,
    Schema,
};

use crate::api::Api;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::ownership;
use crate::resources::{item, read};
use crate::server::http_errors::{self, RequestRejection};
use crate::server::openapi::parameters;
use crate::server::path::UrlPath;
use crate::server::routes::{RestRoute, Routes};

/// Name of the schema of a resource in Kubernetes format.
pub(super) const KUBERNETES_SCHEMA: &str = "KubernetesObject";

/// Returns the kinds that the REST API serves.
pub(super) fn served_kinds() -> impl Iterator<Item = &'static KindEntry> {
    KINDS
        .iter()
        .filter(|kind| kind.descriptor.access != Access::Internal)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Put,
    Delete,
    Get,
    List,
    /// Lists a mesh-scoped kind in all meshes.
    ListAll,
}

pub(super) fn routes() -> Routes {
    let mut routes = Routes::new();
    for kind in served_kinds().map(|kind| &kind.descriptor) {
        for plural in std::iter::once(&kind.plural).chain(kind.aliases) {
            for verb in [
                Verb::Put,
                Verb::Delete,
                Verb::Get,
                Verb::List,
                Verb::ListAll,
            ] {
                if verb == Verb::ListAll && kind.scope == Scope::Global {
                    continue;
                }
                let (route, handler) = route(kind, plural, verb);
                let describe = move |mode: &Mode| (operation(kind, plural, verb, mode), Vec::new());
                routes = routes.with(route, handler.layer(Extension(kind)), Arc::new(describe));
            }
        }
    }
    routes
}

fn route(kind: &Descriptor, plural: &str, verb: Verb) -> (RestRoute, MethodRouter<Api>) {
    let list = match kind.scope {
        Scope::Mesh if verb != Verb::ListAll => format!("/meshes/{{mesh}}/{plural}"),
        _ => format!("/{plural}"),
    };
    let item = format!("{list}/{{name}}");
    let read = Action::ReadResource(kind.access);
    let write = Action::WriteResource(kind.access);
    let (method, path, action, handler) = match verb {
        Verb::Put => (Method::PUT, item, write, put(handle)),
        Verb::Delete => (Method::DELETE, item, write, delete(handle)),
        Verb::Get => (Method::GET, item, read, get(handle)),
        Verb::List | Verb::ListAll => (Method::GET, list, read, get(handle)),
    };
    (
        RestRoute {
            method,
            path,
            action,
        },
        handler,
    )
}

#[derive(Deserialize)]
struct Target {
    mesh: Option<String>,
    name: Option<String>,
}

async fn handle(
    Extension(kind): Extension<&'static Descriptor>,
    UrlPath(Target { mesh, name }): UrlPath<Target>,
    request: AuthenticatedRequest,
) -> Result<HttpResponse, RequestRejection> {
    http_errors::require_accepts_json(&request.headers)?;
    let Some(name) = name else {
        return Ok(read::list(kind, mesh.as_deref(), &request).await?);
    };
    let mesh = mesh.unwrap_or_default();
    match request.method {
        Method::PUT => item::put(kind, &mesh, &name, &request).await,
        Method::DELETE => item::delete(kind, &mesh, &name, &request).await,
        _ => Ok(read::get(kind, &mesh, &name, &request).await?),
    }
}

/// Describes a route. `plural` is the kind's plural or an alias.
fn operation(kind: &Descriptor, plural: &str, verb: Verb, mode: &Mode) -> Operation {
    let name = kind.name;
    let (prefix, summary, builder) = match verb {
        Verb::Put => (
            "put",
            format!("Creates or replaces one {name}."),
            describe_put(kind),
        ),
        Verb::Delete => ("delete", format!("Deletes one {name}."), describe_delete()),
        Verb::Get => ("get", format!("Returns one {name}."), describe_get(kind)),
        Verb::List => (
            "list",
            format!("Lists {name} resources."),
            describe_list(kind),
        ),
        Verb::ListAll => (
            "listAll",
            format!("Lists the {name} resources of all meshes."),
            describe_list(kind),
        ),
    };
    let mut operation = with_errors(builder, &[404, 406])
        .tag(name)
        .summary(Some(summary))
        .build();
    operation.operation_id = Some(format!("{prefix}{name}"));
    if plural != kind.plural {
        operation.operation_id = Some(format!("{prefix}{name}_{}", plural.replace('-', "_")));
        operation.deprecated = Some(Deprecated::True);
    }
    if matches!(verb, Verb::Put | Verb::Delete) && ownership::check_kind(mode, kind).is_err() {
        let note = "Always fails, because the kind is read-only on this control plane.";
        operation.description = Some(note.to_owned());
        operation
            .responses
            .responses
            .retain(|status, _| !status.starts_with('2'));
    }
    operation
}

fn describe_list(kind: &Descriptor) -> OperationBuilder {
    let list = Ref::from_schema_name(format!("{}List", kind.name));
    let filters = (kind.name == Dataplane::DESCRIPTOR.name).then(parameters::<DataplaneParameters>);
    describe_read()
        .parameters(Some(parameters::<ListParameters>()))
        .parameters(Some(filters.unwrap_or_default()))
        .response("200", success("One page of resources.", list))
}

fn describe_get(kind: &Descriptor) -> OperationBuilder {
    let formats = OneOfBuilder::new()
        .item(Ref::from_schema_name(kind.name))
        .item(Ref::from_schema_name(KUBERNETES_SCHEMA));
    describe_read()
        .parameters(Some(parameters::<FormatParameter>()))
        .response(
            "200",
            with_etag(success("The resource.", Schema::OneOf(formats.build()))),
        )
}

fn describe_read() -> OperationBuilder {
    with_errors(OperationBuilder::new(), &[410])
        .parameters(Some(parameters::<ConsistencyParameter>()))
        .parameters(Some(parameters::<RevisionParameter>()))
}

fn describe_put(kind: &Descriptor) -> OperationBuilder {
    let content = Content::new(Some(Ref::from_schema_name(kind.name)));
    let body = RequestBodyBuilder::new()
        .required(Some(Required::True))
        .content("application/json", content);
    let written =
        |description| with_etag(success(description, Ref::from_schema_name("WriteResponse")));
    with_errors(describe_write(), &[415])
        .request_body(Some(body.build()))
        .response(
            "200",
            written("The resource was replaced, or is unchanged."),
        )
        .response("201", written("The resource was created."))
}

fn describe_delete() -> OperationBuilder {
    let body = Ref::from_schema_name("WriteResponse");
    describe_write().response("200", success("The resource was deleted.", body))
}

fn describe_write() -> OperationBuilder {
    with_errors(OperationBuilder::new(), &[405, 409, 412])
        .parameters(Some(parameters::<PreconditionHeaders>()))
        .parameters(Some(parameters::<WriteHeaders>()))
}

/// Adds errors with their shared descriptions.
fn with_errors(operation: OperationBuilder, statuses: &[u16]) -> OperationBuilder {
    statuses.iter().fold(operation, |operation, status| {
        operation.response(status.to_string(), Response::default())
    })
}

fn success(description: &str, schema: impl Into<RefOr<Schema>>) -> ResponseBuilder {
    ResponseBuilder::new()
        .description(description)
        .header_ref(
            "X-Torii-Revision",
            Ref::new("#/components/headers/X-Torii-Revision"),
        )
        .content("application/json", Content::new(Some(schema)))
}

fn with_etag(response: ResponseBuilder) -> ResponseBuilder {
    response.header_ref("ETag", Ref::new("#/components/headers/ETag"))
}

/// Returns the response headers that these operations refer to.
pub(super) fn headers() -> [(String, RefOr<Header>); 2] {
    let headers = [
        (
            "ETag",
            String::schema(),
            "The quoted revision of the resource's last change.",
        ),
        (
            "X-Torii-Revision",
            u64::schema(),
            "The revision that was read or written.",
        ),
    ];
    headers.map(|(name, schema, description)| {
        let mut header = Header::new(schema);
        header.description = Some(description.to_owned());
        (name.to_owned(), RefOr::T(header))
    })
}
