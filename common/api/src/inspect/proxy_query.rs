//! Questions about proxies, which their zone answers: at its own REST API, or at the global, which passes them on. Both planes have
//! these routes.

use axum::Extension;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::{get, post};
use http::Method;
use torii_auth::Action;
use torii_proto::torii::status::v1::question::About;
use torii_proto::torii::status::v1::{ConfigForm, ConfigQuestion};
use torii_resource::Kind;
use torii_resource::kinds::{ZoneEgress, ZoneIngress};

use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;
use crate::server::routes::Routes;

/// Bytes of a question about a request. No Envoy takes one with more than 60 KiB of headers.
const LONGEST: usize = 64 << 10;

/// Source of answers to questions about proxies.
pub trait ProxyQuerySource: Clone + Send + Sync + 'static {
    /// The answer, or why there is none. `zone` says whose proxy is meant, where several zones could have it.
    fn inform(
        &self,
        about: About,
        zone: Option<&str>,
    ) -> impl Future<Output = Result<Response, Problem>> + Send;
}

/// The routes; their handlers need an [`ProxyQuerySource`] of this type.
pub fn routes<I: ProxyQuerySource>() -> Routes {
    let read = || [(Method::GET, Action::ReadProxyConfig)];
    // Headers of a request do not belong in URLs.
    let ask = || [(Method::POST, Action::ReadProxyConfig)];
    Routes::new()
        .at("/torii/explain", ask(), post(gateway_request::<I>))
        .at("/torii/explain/client", ask(), post(client_request::<I>))
        .at(
            "/torii/proxies/{mesh}/{name}/config",
            read(),
            get(by_name::<I>),
        )
        .at(
            "/meshes/{mesh}/dataplanes/{name}/_config",
            read(),
            get(by_type::<I>),
        )
        .at(
            "/meshes/{mesh}/dataplanes/{name}/xds",
            read(),
            get(dump::<I>),
        )
        .at(
            "/zoneingresses/{name}/xds",
            read(),
            get(dump_of_zone::<I, ZoneIngress>),
        )
        .at(
            "/zoneegresses/{name}/xds",
            read(),
            get(dump_of_zone::<I, ZoneEgress>),
        )
}

/// Explains what becomes of a request to a gateway.
async fn gateway_request<I: ProxyQuerySource>(
    informant: Extension<I>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let about = About::GatewayRequest(body(&call)?);
    inform(informant, about, &call).await
}

/// The same of a request that an application makes.
async fn client_request<I: ProxyQuerySource>(
    informant: Extension<I>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let about = About::ClientRequest(body(&call)?);
    inform(informant, about, &call).await
}

/// Configuration that an Envoy is to have, in the form of `torii inspect proxy`.
async fn by_name<I: ProxyQuerySource>(
    informant: Extension<I>,
    proxy: Path<(String, String)>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    inform(informant, config(proxy, ConfigForm::ByName), &call).await
}

/// The same by type and name (control-plane-api §9.3).
async fn by_type<I: ProxyQuerySource>(
    informant: Extension<I>,
    proxy: Path<(String, String)>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    inform(informant, config(proxy, ConfigForm::ByType), &call).await
}

/// The same in the form of Envoy's own `/config_dump` (control-plane-api §9.2), which nobody else on its machine is shown.
async fn dump<I: ProxyQuerySource>(
    informant: Extension<I>,
    proxy: Path<(String, String)>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let form = match call.parameter("include_eds") {
        Some("true") => ConfigForm::DumpWithEndpoints,
        _ => ConfigForm::Dump,
    };
    inform(informant, config(proxy, form), &call).await
}

/// The same of a proxy that belongs to no mesh: it has its kind there.
async fn dump_of_zone<I: ProxyQuerySource, K: Kind>(
    informant: Extension<I>,
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let proxy = (K::DESCRIPTOR.name.to_owned(), name);
    dump(informant, Path(proxy), call).await
}

fn config(Path((mesh, name)): Path<(String, String)>, form: ConfigForm) -> About {
    About::Config(ConfigQuestion {
        mesh,
        name,
        form: form.into(),
    })
}

async fn inform<I: ProxyQuerySource>(
    Extension(informant): Extension<I>,
    about: About,
    call: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadProxyConfig)?;
    informant.inform(about, call.parameter("zone")).await
}

fn body(call: &AuthenticatedRequest) -> Result<Vec<u8>, Problem> {
    match call.body.len() > LONGEST {
        true => Err(Problem::too_large(LONGEST)),
        false => Ok(call.body.to_vec()),
    }
}
