//! Generates the OpenAPI 3.1 document from the route table, and serves it.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use axum::Extension;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use http::{Method, header};
use serde_json::{Map, Value, json};
use torii_api_types::inspect::OVERVIEW_KINDS;
use torii_api_types::parameters::{
    ConsistencyParameter, DataplaneParameters, FormatParameter, ListParameters,
    PreconditionHeaders, RevisionParameter, WriteHeaders,
};
use torii_api_types::problem::ProblemDocument;
use torii_api_types::resources::{RESOURCE_SCHEMA, ResourceList, WriteResponse};
use torii_resource::Mode;
use torii_resource::schema::{self, SchemaDialect};
use torii_runtime::blocking_pool;
use utoipa::openapi::path::{HttpMethod, Operation, Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{Components, Content, OpenApi, Ref, RefOr, Required, Response};
use utoipa::{IntoParams, OpenApi as _, PartialSchema as _};

use crate::login;
use crate::server::kind_routes::{self, KUBERNETES_SCHEMA, served_kinds};
use crate::server::problem::Problem;
use crate::server::routes::{Describe, RestRoute};

const JSON: &str = "application/json";

/// Errors that many operations share: the status, the component name and the description.
const ERRORS: [(u16, &str, &str); 13] = [
    (400, "BadRequest", "The request is invalid."),
    (
        401,
        "Unauthorized",
        "The token is missing, invalid, expired or revoked.",
    ),
    (
        403,
        "Forbidden",
        "The caller lacks the required permission.",
    ),
    (404, "NotFound", "The resource or its mesh does not exist."),
    (
        405,
        "ReadOnly",
        "The resource cannot be changed on this control plane.",
    ),
    (406, "NotAcceptable", "The `Accept` header excludes JSON."),
    (
        409,
        "Conflict",
        "The request conflicts with the current state or a concurrent write.",
    ),
    (
        410,
        "Gone",
        "The revision is no longer retained, or does not exist yet.",
    ),
    (
        412,
        "PreconditionFailed",
        "The resource does not meet the precondition.",
    ),
    (413, "ContentTooLarge", "The request body is too large."),
    (
        415,
        "UnsupportedMediaType",
        "The `Content-Type` is not supported.",
    ),
    (
        503,
        "Unavailable",
        "Nothing was changed. Retry on the same or another node.",
    ),
    (
        504,
        "OutcomeUnknown",
        "The write may or may not have been committed.",
    ),
];

#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        description = "Torii implements Kuma's REST API and extends it under `/torii`.\n\n\
            Resource schemas describe structure, so a write can still fail validation. Resource \
            fields also accept their protobuf names, such as `num_retries` for `numRetries`.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    security(("userToken" = [])),
    components(schemas(ProblemDocument, WriteResponse)),
)]
struct Base;

/// The serialized document of a control plane, generated on first use.
#[derive(Clone)]
pub(super) struct ServedDocument(Arc<LazyLock<Bytes, Box<dyn FnOnce() -> Bytes + Send>>>);

impl ServedDocument {
    pub(super) fn new(routes: Vec<(RestRoute, Describe)>, mode: Arc<Mode>) -> Self {
        let generate = move || Bytes::from(document(&routes, &mode).to_string());
        Self(Arc::new(LazyLock::new(Box::new(generate))))
    }
}

/// Returns the OpenAPI document of this control plane.
#[utoipa::path(
    get, path = "/torii/openapi.json", operation_id = "getOpenApiDocument", tag = "System",
    responses((status = 200, description = "An OpenAPI 3.1 document.", body = Object)),
)]
pub(super) async fn serve(
    Extension(document): Extension<ServedDocument>,
) -> Result<HttpResponse, Problem> {
    let body = move || Bytes::clone(&document.0);
    let body = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, body).await?;
    Ok(([(header::CONTENT_TYPE, JSON)], body).into_response())
}

/// Generates the document of these routes.
pub(super) fn document(routes: &[(RestRoute, Describe)], mode: &Mode) -> Value {
    let mut api: OpenApi = Base::openapi();
    api.info.title = String::from(match mode {
        Mode::Global => "Torii global control plane",
        Mode::Zone(_) => "Torii zone control plane",
    });
    api.merge(login::openapi());
    let paths = api.paths.paths.values_mut();
    for operation in paths.filter_map(|path| path.post.as_mut()) {
        complete_errors(operation, &Method::POST);
    }
    let mut components = shared_components(api.components.take().unwrap_or_default());
    for (route, describe) in routes {
        let (mut operation, schemas) = describe(mode);
        components.schemas.extend(schemas);
        complete_parameters(&mut operation, &route.path, &components.parameters);
        complete_errors(&mut operation, &route.method);
        let method = match route.method {
            Method::PUT => HttpMethod::Put,
            Method::POST => HttpMethod::Post,
            Method::DELETE => HttpMethod::Delete,
            _ => HttpMethod::Get,
        };
        api.paths
            .add_path_operation(&route.path, vec![method], operation);
    }
    api.components = Some(components);
    // The resource schemas are added as JSON, because utoipa cannot represent `patternProperties`.
    let mut document = json!(api);
    if let Some(schemas) = document["components"]["schemas"].as_object_mut() {
        schemas.extend(resource_schemas());
    }
    document
}

/// Adds the parameters, error responses and security schemes that operations refer to.
fn shared_components(mut components: Components) -> Components {
    let path = [
        ("mesh", "Name of the mesh."),
        ("name", "Name of the resource."),
    ]
    .map(|(name, description)| {
        let parameter = ParameterBuilder::new()
            .name(name)
            .parameter_in(ParameterIn::Path)
            .required(Required::True);
        parameter
            .description(Some(description))
            .schema(Some(String::schema()))
            .build()
    });
    let groups = [
        path.to_vec(),
        parameters::<ConsistencyParameter>(),
        parameters::<DataplaneParameters>(),
        parameters::<FormatParameter>(),
        parameters::<ListParameters>(),
        parameters::<PreconditionHeaders>(),
        parameters::<RevisionParameter>(),
        parameters::<WriteHeaders>(),
    ];
    for parameter in groups.into_iter().flatten() {
        let name = match parameter.parameter_in {
            ParameterIn::Path => format!("{}InPath", parameter.name),
            _ => parameter.name.clone(),
        };
        components.parameters.insert(name, RefOr::T(parameter));
    }
    components.headers.extend(kind_routes::headers());
    for (status, name, description) in ERRORS {
        let mut response = Response::new(description);
        add_error_body(status, &mut response);
        components
            .responses
            .insert(name.to_owned(), RefOr::T(response));
    }
    for (name, description) in [
        ("userToken", "A token from `torii generate user-token`."),
        ("joinToken", "A token from `POST /torii/members`."),
    ] {
        let scheme = HttpBuilder::new()
            .scheme(HttpAuthScheme::Bearer)
            .bearer_format("JWT")
            .description(Some(description));
        components.add_security_scheme(name, SecurityScheme::Http(scheme.build()));
    }
    components
}

/// Returns the parameters that `T` describes.
pub(super) fn parameters<T: IntoParams>() -> Vec<Parameter> {
    T::into_params(|| None)
}

/// Declares the remaining parameters of the path, and replaces shared parameters with references.
fn complete_parameters(
    operation: &mut Operation,
    path: &str,
    shared: &BTreeMap<String, RefOr<Parameter>>,
) {
    let reference = |name: &str| RefOr::Ref(Ref::new(format!("#/components/parameters/{name}")));
    let declared = operation.parameters.take().unwrap_or_default();
    let is_declared = |name: &str| {
        declared.iter().any(|parameter| {
            matches!(parameter, RefOr::T(p) if p.name == name && p.parameter_in == ParameterIn::Path)
        })
    };
    let in_path = path
        .split('/')
        .filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let undeclared = in_path.filter(|name| !is_declared(name));
    let mut all: Vec<_> = undeclared
        .map(|name| reference(&format!("{name}InPath")))
        .collect();
    all.extend(declared.into_iter().map(|parameter| {
        let shared = shared.iter().find(|(_, shared)| **shared == parameter);
        shared.map_or(parameter, |(name, _)| reference(name))
    }));
    operation.parameters = Some(all).filter(|all| !all.is_empty());
}

/// Adds the errors that any request can get, and the body of each error. An error without a
/// description becomes a reference to the shared one.
fn complete_errors(operation: &mut Operation, method: &Method) {
    let with_body = operation.request_body.is_some().then_some(413);
    let of_write = (method != Method::GET).then_some(504);
    let responses = &mut operation.responses.responses;
    for status in [400, 401, 403, 503]
        .into_iter()
        .chain(with_body)
        .chain(of_write)
    {
        responses
            .entry(status.to_string())
            .or_insert_with(|| RefOr::T(Response::default()));
    }
    for (status, entry) in responses {
        let (Ok(status @ 400..), RefOr::T(response)) = (status.parse::<u16>(), &mut *entry) else {
            continue;
        };
        match ERRORS.iter().find(|(shared, ..)| *shared == status) {
            Some((_, name, _)) if response.description.is_empty() => {
                *entry = RefOr::Ref(Ref::from_response_name(*name));
            }
            _ if response.content.is_empty() => add_error_body(status, response),
            _ => {}
        }
    }
}

fn add_error_body(status: u16, response: &mut Response) {
    // Content negotiation fails with plain text (control-plane-api §2).
    let (media_type, schema) = match status {
        406 | 415 => ("text/plain", String::schema()),
        _ => (JSON, Ref::from_schema_name("ProblemDocument").into()),
    };
    response
        .content
        .insert(media_type.to_owned(), RefOr::T(Content::new(Some(schema))));
}

/// Returns the schemas of each kind, of its list, and of a resource of any kind.
fn resource_schemas() -> Map<String, Value> {
    let reference = |name: &str| json!(Ref::from_schema_name(name));
    let mut schemas = Map::new();
    for kind in served_kinds() {
        let name = kind.descriptor.name;
        schemas.insert(name.to_owned(), schema::universal(kind));
        let mut list = json!(ResourceList::<Value>::schema());
        list["properties"]["items"]["items"] = reference(name);
        schemas.insert(format!("{name}List"), list);
        if OVERVIEW_KINDS.contains(&name) {
            schemas.insert(
                format!("{name}Spec"),
                schema::spec(kind, SchemaDialect::JsonSchema),
            );
        }
    }
    let kinds: Vec<_> = served_kinds()
        .map(|kind| reference(kind.descriptor.name))
        .collect();
    let any = json!({"oneOf": kinds, "discriminator": {"propertyName": "type"}});
    schemas.insert(RESOURCE_SCHEMA.to_owned(), any);
    schemas.insert(KUBERNETES_SCHEMA.to_owned(), kubernetes_object());
    schemas
}

fn kubernetes_object() -> Value {
    json!({
        "type": "object",
        "description": "A resource as a Kubernetes object: a custom resource, or a core Secret.",
        "required": ["apiVersion", "kind", "metadata"],
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "mesh": {"type": "string"},
            "spec": {"type": "object"},
            "type": {"type": "string"},
            "data": {"type": "object", "additionalProperties": {"type": "string"}},
        },
    })
}
