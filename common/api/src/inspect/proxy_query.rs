//! Config dump and explain endpoints for proxies.
//!
//! The proxy's zone computes the response. The global control plane serves the same routes and
//! forwards each query to the zone.

use axum::Extension;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::{get, post};
use http::Method;
use torii_auth::Action;
use torii_proto::torii::status::v1::query::Subject;
use torii_proto::torii::status::v1::{ConfigForm, ConfigQuery};
use torii_resource::Kind;
use torii_resource::kinds::{ZoneEgress, ZoneIngress};

use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;
use crate::server::routes::Routes;

/// Maximum size of an explain request in bytes. Envoy rejects requests with more than 60 KiB of
/// headers.
const MAX_BODY_BYTES: usize = 64 << 10;

/// Handles proxy queries, either locally or by forwarding them.
pub trait ProxyQuerySource: Clone + Send + Sync + 'static {
    /// Runs a query. `zone` selects the zone if several could have the proxy.
    fn query(
        &self,
        subject: Subject,
        zone: Option<&str>,
    ) -> impl Future<Output = Result<Response, Problem>> + Send;
}

/// Returns the routes. Their handlers require a [`ProxyQuerySource`] extension of type `I`.
pub fn routes<I: ProxyQuerySource>() -> Routes {
    let read = || [(Method::GET, Action::ReadProxyConfig)];
    // POST, because the headers of the request to explain must not appear in a URL.
    let explain = || [(Method::POST, Action::ReadProxyConfig)];
    Routes::new()
        .route(
            "/torii/explain",
            explain(),
            post(explain_gateway_request::<I>),
        )
        .route(
            "/torii/explain/client",
            explain(),
            post(explain_client_request::<I>),
        )
        .route(
            "/torii/proxies/{mesh}/{name}/config",
            read(),
            get(config_by_name::<I>),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/_config",
            read(),
            get(config_by_type::<I>),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/xds",
            read(),
            get(config_dump::<I>),
        )
        .route(
            "/zoneingresses/{name}/xds",
            read(),
            get(zone_proxy_config_dump::<I, ZoneIngress>),
        )
        .route(
            "/zoneegresses/{name}/xds",
            read(),
            get(zone_proxy_config_dump::<I, ZoneEgress>),
        )
}

/// Explains how a gateway would handle a request.
async fn explain_gateway_request<I: ProxyQuerySource>(
    source: Extension<I>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let subject = Subject::GatewayRequest(limited_body(&request)?);
    run_query(source, subject, &request).await
}

/// Explains how a sidecar would handle an application's outbound request.
async fn explain_client_request<I: ProxyQuerySource>(
    source: Extension<I>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let subject = Subject::ClientRequest(limited_body(&request)?);
    run_query(source, subject, &request).await
}

/// Returns a proxy's desired Envoy configuration in the format of `torii inspect proxy`.
async fn config_by_name<I: ProxyQuerySource>(
    source: Extension<I>,
    proxy: Path<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    run_query(source, config_subject(proxy, ConfigForm::ByName), &request).await
}

/// Returns the desired configuration keyed by type and name (control-plane-api §9.3).
async fn config_by_type<I: ProxyQuerySource>(
    source: Extension<I>,
    proxy: Path<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    run_query(source, config_subject(proxy, ConfigForm::ByType), &request).await
}

/// Returns the desired configuration in the format of Envoy's `/config_dump`
/// (control-plane-api §9.2). It stands in for Envoy's admin API, which other users on the proxy's
/// host cannot access.
async fn config_dump<I: ProxyQuerySource>(
    source: Extension<I>,
    proxy: Path<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let form = match request.parameter("include_eds") {
        Some("true") => ConfigForm::DumpWithEndpoints,
        _ => ConfigForm::Dump,
    };
    run_query(source, config_subject(proxy, form), &request).await
}

/// Returns the config dump of a zone ingress or egress, which uses its kind in place of the mesh.
async fn zone_proxy_config_dump<I: ProxyQuerySource, K: Kind>(
    source: Extension<I>,
    Path(name): Path<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let proxy = (K::DESCRIPTOR.name.to_owned(), name);
    config_dump(source, Path(proxy), request).await
}

fn config_subject(Path((mesh, name)): Path<(String, String)>, form: ConfigForm) -> Subject {
    Subject::Config(ConfigQuery {
        mesh,
        name,
        form: form.into(),
    })
}

async fn run_query<I: ProxyQuerySource>(
    Extension(source): Extension<I>,
    subject: Subject,
    request: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadProxyConfig)?;
    source.query(subject, request.parameter("zone")).await
}

fn limited_body(request: &AuthenticatedRequest) -> Result<Vec<u8>, Problem> {
    match request.body.len() > MAX_BODY_BYTES {
        true => Err(Problem::too_large(MAX_BODY_BYTES)),
        false => Ok(request.body.to_vec()),
    }
}
