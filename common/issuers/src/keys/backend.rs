//! Finds the endpoints of an issuer's `backendRef`. They are read for each fetch, so that the changes of other
//! Services cost nothing.

use std::net::SocketAddr;

use torii_resource::edge::{IssuerRequest, KeyServer, values};
use torii_resource::gateway_api::{BackendService, NamespacedName, ReferenceGrant, SourceMeta};
use torii_resource::{JsonKind as _, Resource};
use torii_store::View;
use url::Url;

use crate::context::read;
use crate::{HttpClient, HttpError, IssuerContext};

/// Maximum number of endpoints that one fetch tries.
const MAX_ENDPOINTS: usize = 4;

#[derive(Debug, thiserror::Error)]
enum BackendError {
    #[error("Service {0} not found in this zone: create it")]
    NoService(NamespacedName),
    #[error("Service {0} has no ready endpoint for TCP port {1}: check the port and the pods")]
    NoEndpoints(NamespacedName, u16),
    #[error(
        "the Service has only loopback or link-local endpoints: ask an administrator to add them to --tenant-networks"
    )]
    Forbidden,
    #[error("failed to resolve the Host: {0}")]
    Lookup(#[from] std::io::Error),
}

/// Returns whether `policy` may have the zone send `request`. The resolver reports why not.
pub(super) fn is_permitted(view: &View, policy: &Resource, request: &IssuerRequest) -> bool {
    match &request.server {
        Some(KeyServer::Service {
            namespace, name, ..
        }) if *namespace != request.namespace => {
            let from = SourceMeta::of(policy);
            view.list(ReferenceGrant::DESCRIPTOR.name).any(|grant| {
                let meta = SourceMeta::of(grant);
                *meta.name.namespace == **namespace
                    && (from.is_global || !meta.is_global)
                    && ReferenceGrant::decode(&grant.spec)
                        .is_ok_and(|spec| spec.allows(&from, "", "Service", name))
            })
        }
        Some(KeyServer::Host(..)) => !request.is_tenant,
        _ => true,
    }
}

/// Returns a client that sends `request` to the current endpoints of `server`.
pub(super) async fn client(
    context: &IssuerContext,
    request: &IssuerRequest,
    server: &KeyServer,
    ca: Option<&str>,
) -> Result<HttpClient, HttpError> {
    let text = request.key_set_url.as_deref().unwrap_or(&request.issuer);
    let url = server_url(request).ok_or_else(|| HttpError::with_message(&text, &"invalid URL"))?;
    let mut found = endpoints(context, server)
        .await
        .map_err(|error| HttpError::with_message(&text, &error))?;
    let tenant = request.is_tenant.then(|| context.tenant_networks.clone());
    if let Some(networks) = &tenant {
        found.retain(|endpoint| networks.allows_endpoint(endpoint.ip()));
        if found.is_empty() {
            return Err(HttpError::with_message(&text, &BackendError::Forbidden));
        }
    }
    found.truncate(MAX_ENDPOINTS);
    HttpClient::with_endpoints(&url, ca.map(str::as_bytes), tenant, Some(found.as_slice()))
}

/// A login keeps the issuer's port, because providers build their public URLs from the Host header.
fn server_url(request: &IssuerRequest) -> Option<Url> {
    if let Some(text) = &request.key_set_url {
        return values::backend_url(text);
    }
    let mut url = values::secure_url(&request.issuer).ok()?;
    let scheme = if request.is_plaintext {
        "http"
    } else {
        "https"
    };
    url.set_scheme(scheme).ok()?;
    url.domain().is_some().then_some(url)
}

async fn endpoints(
    context: &IssuerContext,
    server: &KeyServer,
) -> Result<Vec<SocketAddr>, BackendError> {
    match server {
        KeyServer::Host(host, port) => Ok(tokio::net::lookup_host((host.as_str(), *port))
            .await?
            .collect()),
        KeyServer::Service {
            namespace,
            name,
            port,
        } => service_endpoints(
            &context.store.view(),
            NamespacedName::new(namespace, name),
            *port,
        ),
    }
}

fn service_endpoints(
    view: &View,
    name: NamespacedName,
    number: u16,
) -> Result<Vec<SocketAddr>, BackendError> {
    let Some(service) = read::<BackendService>(view, &name, false) else {
        return Err(BackendError::NoService(name));
    };
    let mut found = Vec::new();
    for port in service.ports {
        if port.port != u32::from(number) || port.protocol.as_deref().unwrap_or("TCP") != "TCP" {
            continue;
        }
        for endpoint in port.endpoints {
            if !endpoint.is_terminating
                && let Ok(target @ 1..) = u16::try_from(endpoint.port)
            {
                found.push(SocketAddr::new(endpoint.address, target));
            }
        }
    }
    if found.is_empty() {
        return Err(BackendError::NoEndpoints(name, number));
    }
    Ok(found)
}
