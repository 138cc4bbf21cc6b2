//! The HTTP client for issuers and CAs, with limits on time, size and a tenant's destinations.

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use http::header::{ACCEPT, HOST};
use http_body_util::{BodyExt as _, Limited};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Certificate, Client, Request, redirect};
use serde::de::DeserializeOwned;
use serde_json::Value;
use torii_auth::tls::{certificates_from_pem, install_provider};
use torii_resource::edge::values::secure_url;
use torii_runtime::rejection_log::untrusted_message;
use torii_runtime::settings::is_loopback;
use url::{Host, Url};

use crate::TenantNetworks;

/// Timeout of a whole request. A login makes up to four within the timeout of the REST API.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Does not name the address, which would tell a tenant what an internal name resolves to.
#[derive(Debug, thiserror::Error)]
#[error(
    "not a public address: use a public server, or ask an administrator to add its network to --tenant-networks (controlPlane.tenantNetworks in Helm)"
)]
pub(crate) struct PrivateAddress;

/// A failed request, with its URL. For a tenant, it quotes no response.
#[derive(Debug, thiserror::Error)]
#[error("{url}: {cause}")]
pub struct HttpError {
    url: String,
    cause: String,
    /// Whether a tenant may not reach the address.
    pub(crate) is_forbidden: bool,
}

impl HttpError {
    fn new(url: &impl ToString, error: &(dyn Error + 'static)) -> Self {
        let cause = root_cause(error);
        Self {
            is_forbidden: cause.is::<PrivateAddress>(),
            ..Self::with_message(url, &cause)
        }
    }

    pub(crate) fn with_message(url: &impl ToString, cause: &impl ToString) -> Self {
        Self {
            url: untrusted_message(&url.to_string()).to_string(),
            cause: cause.to_string(),
            is_forbidden: false,
        }
    }
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.last().unwrap_or(error)
}

/// Returns the URL `server` with the path and query of `text`, or `None` if that is not an HTTP URL.
pub(crate) fn with_origin(text: &str, server: &str) -> Option<Url> {
    let published = Url::parse(text).ok()?;
    let mut url = Url::parse(server).ok()?;
    url.set_path(published.path());
    url.set_query(published.query());
    matches!(published.scheme(), "http" | "https").then_some(url)
}

/// Sends requests over HTTPS, or over HTTP to loopback, and follows no redirects. Clones share
/// their connections.
#[derive(Clone, Debug)]
pub struct HttpClient {
    /// The only server of a client that has fixed endpoints.
    backend: Option<Url>,
    client: Client,
    tenant: Option<TenantNetworks>,
}

impl HttpClient {
    /// Creates a client for `server` and the URLs that it names. It trusts the certificates in
    /// `ca_pem`, or else the system's CAs, and honors `HTTPS_PROXY`.
    ///
    /// With `tenant`, it uses only HTTPS and no proxy, and connects only to public addresses and
    /// those networks.
    ///
    /// # Errors
    /// Returns why the CA certificates cannot be loaded.
    pub fn new(
        server: &Url,
        ca_pem: Option<&[u8]>,
        tenant: Option<TenantNetworks>,
    ) -> Result<Self, String> {
        Self::with_endpoints(server, ca_pem, tenant, None).map_err(|error| error.cause)
    }

    /// With `endpoints`, creates a client that sends every request to them, with the scheme and authority of
    /// `server`, which must have a DNS name. The caller decides whether a tenant may reach them.
    pub(crate) fn with_endpoints(
        server: &Url,
        ca_pem: Option<&[u8]>,
        tenant: Option<TenantNetworks>,
        endpoints: Option<&[SocketAddr]>,
    ) -> Result<Self, HttpError> {
        install_provider();
        let mut builder = Client::builder()
            .user_agent(concat!("torii/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .timeout(REQUEST_TIMEOUT);
        let mut backend = None;
        if let Some(endpoints) = endpoints {
            backend = Some(server.clone());
            // The endpoints share this time, so one that is silent does not use it up.
            builder = builder
                .no_proxy()
                .http1_only()
                .connect_timeout(REQUEST_TIMEOUT)
                .resolve_to_addrs(server.domain().unwrap_or_default(), endpoints);
        } else if let Some(networks) = &tenant {
            builder = builder
                .no_proxy()
                .dns_resolver(TenantResolver(networks.clone()));
        } else if server.host_str().is_some_and(is_loopback) {
            builder = builder.no_proxy();
        }
        let build = || -> Result<Client, Box<dyn Error>> {
            if let Some(pem) = ca_pem {
                let cas = certificates_from_pem(pem)?;
                let cas = cas.iter().map(|ca| Certificate::from_der(ca));
                builder = builder.tls_certs_only(cas.collect::<Result<Vec<_>, _>>()?);
            } else if server.scheme() == "http" {
                // The host may have no CAs.
                builder = builder.tls_certs_only([]);
            }
            Ok(builder.build()?)
        };
        let client = build().map_err(|error| {
            let cause = format!(
                "failed to load the CA certificates: {}",
                root_cause(&*error)
            );
            HttpError::with_message(server, &cause)
        })?;
        Ok(Self {
            backend,
            client,
            tenant,
        })
    }

    /// Fetches the OpenID Connect discovery document of `issuer`.
    ///
    /// # Errors
    /// Also fails unless the document names exactly this issuer.
    pub async fn discover<T: DeserializeOwned>(&self, issuer: &str) -> Result<T, HttpError> {
        let base = issuer.strip_suffix('/').unwrap_or(issuer);
        let url = self.check_url(&format!("{base}/.well-known/openid-configuration"))?;
        let document: Value = self.get(&url, None).await?;
        let found = document["issuer"].as_str().unwrap_or_default();
        if found != issuer {
            let may_quote =
                self.tenant.is_none() || found.strip_suffix('/').unwrap_or(found) == base;
            let cause = if may_quote {
                format!(
                    "its issuer is \"{}\", but {issuer:?} is configured",
                    untrusted_message(found)
                )
            } else {
                format!("its issuer is not {issuer:?}")
            };
            return Err(HttpError::with_message(&url, &cause));
        }
        serde_json::from_value(document).map_err(|error| self.invalid_response(&url, &error))
    }

    /// Fetches a JSON document.
    ///
    /// # Errors
    /// Also fails if the status is not a success, or the document is not a `T`.
    pub async fn get<T: DeserializeOwned>(
        &self,
        url: &Url,
        bearer_token: Option<&str>,
    ) -> Result<T, HttpError> {
        let mut request = self
            .client
            .get(url.clone())
            .header(ACCEPT, "application/json, */*");
        if let Some(backend) = &self.backend {
            request = request.header(HOST, backend.authority());
        }
        if let Some(token) = bearer_token {
            request = request.bearer_auth(token);
        }
        let request = request
            .build()
            .map_err(|error| HttpError::new(url, &error))?;
        let response = self.execute(request).await?;
        if !response.status().is_success() {
            return Err(HttpError::with_message(url, &response.status()));
        }
        serde_json::from_slice(response.body()).map_err(|error| self.invalid_response(url, &error))
    }

    /// Sends a request, and returns the response with any status.
    ///
    /// # Errors
    /// Fails if the URL is not allowed, or the response does not arrive in 5 s or is above 1 MiB.
    pub async fn send(
        &self,
        request: http::Request<Vec<u8>>,
    ) -> Result<http::Response<Vec<u8>>, HttpError> {
        self.send_within(request, REQUEST_TIMEOUT).await
    }

    /// Like [`Self::send`], with another timeout.
    pub(crate) async fn send_within(
        &self,
        request: http::Request<Vec<u8>>,
        timeout: Duration,
    ) -> Result<http::Response<Vec<u8>>, HttpError> {
        let uri = request.uri().clone();
        let mut request =
            Request::try_from(request).map_err(|error| HttpError::new(&uri, &error))?;
        *request.timeout_mut() = Some(timeout);
        self.execute(request).await
    }

    async fn execute(&self, mut request: Request) -> Result<http::Response<Vec<u8>>, HttpError> {
        let url = self.check_url(request.url().as_str())?;
        request.url_mut().clone_from(&url);
        let response = self
            .client
            .execute(request)
            .await
            .map_err(|error| HttpError::new(&url, &error))?;
        let (head, body) = http::Response::<reqwest::Body>::from(response).into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES)
            .collect()
            .await
            .map_err(|error| HttpError::new(&url, &*error))?;
        Ok(http::Response::from_parts(head, body.to_bytes().to_vec()))
    }

    /// Parses a URL, and checks all that needs no DNS. IP addresses do not pass through the resolver.
    /// A client with fixed endpoints keeps only the path and query.
    pub(crate) fn check_url(&self, text: &str) -> Result<Url, HttpError> {
        if let Some(backend) = &self.backend {
            let invalid = || HttpError::with_message(&text, &"must be an http:// or https:// URL");
            let mut url = with_origin(text, backend.as_str()).ok_or_else(invalid)?;
            // A port in the URL would replace that of the endpoints.
            url.set_port(None).map_err(|()| invalid())?;
            return Ok(url);
        }
        let url = secure_url(text).map_err(|cause| HttpError::with_message(&text, &cause))?;
        let Some(networks) = &self.tenant else {
            return Ok(url);
        };
        let address = match url.host() {
            Some(Host::Ipv4(address)) => Some(IpAddr::from(address)),
            Some(Host::Ipv6(address)) => Some(address.into()),
            _ => None,
        };
        if address.is_some_and(|address| !networks.allows(address)) {
            Err(HttpError::new(&url, &PrivateAddress))
        } else if url.scheme() == "https" {
            Ok(url)
        } else {
            Err(HttpError::with_message(&url, &"must be an https:// URL"))
        }
    }

    /// Checks a URL that another program will call. That may choose any address of the host.
    pub(crate) async fn check_destination(&self, text: &str) -> Result<(), HttpError> {
        let url = self.check_url(text)?;
        let (Some(networks), Some(host)) = (&self.tenant, url.domain()) else {
            return Ok(());
        };
        let mut found = tokio::time::timeout(REQUEST_TIMEOUT, tokio::net::lookup_host((host, 0)))
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| HttpError::new(&url, &error))?;
        if found.all(|address| networks.allows(address.ip())) {
            Ok(())
        } else {
            Err(HttpError::new(&url, &PrivateAddress))
        }
    }

    fn invalid_response(&self, url: &Url, error: &serde_json::Error) -> HttpError {
        // The parser's message can quote the document.
        let cause = match self.tenant {
            Some(_) => "invalid response: not the expected JSON document".to_owned(),
            None => format!(
                "invalid response: {}",
                untrusted_message(&error.to_string())
            ),
        };
        HttpError::with_message(url, &cause)
    }
}

/// Gives a connection only the addresses that a tenant may reach. An earlier lookup could have had
/// another answer.
struct TenantResolver(TenantNetworks);

impl Resolve for TenantResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let networks = self.0.clone();
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let allowed: Vec<SocketAddr> =
                found.filter(|found| networks.allows(found.ip())).collect();
            if allowed.is_empty() {
                return Err(PrivateAddress.into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant_client(networks: &[String]) -> HttpClient {
        let server = "http://localhost".parse().unwrap();
        HttpClient::new(
            &server,
            None,
            Some(TenantNetworks::parse(networks).unwrap()),
        )
        .unwrap()
    }

    #[tokio::test]
    async fn tenant_connects_only_to_allowed_addresses() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        let client = tenant_client(&[]);
        for host in ["localhost", "127.0.0.1", "[::ffff:127.0.0.1]", "0.0.0.0"] {
            let url = format!("https://{host}:{port}/");
            let error = client
                .get::<Value>(&url.parse().unwrap(), None)
                .await
                .unwrap_err();
            assert!(error.is_forbidden, "{error}");
            assert!(
                client
                    .check_destination(&url)
                    .await
                    .unwrap_err()
                    .is_forbidden,
                "{url}"
            );
        }
        assert!(listener.accept().is_err());

        let client = tenant_client(&["127.0.0.0/8".into(), "::1".into()]);
        let url = format!("https://localhost:{port}/");
        client.check_destination(&url).await.unwrap();
        assert!(client.check_url(&url.replace("https", "http")).is_err());
        let url = url.parse().unwrap();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        tokio::select! {
            accepted = listener.accept() => drop(accepted.unwrap()),
            result = client.get::<Value>(&url, None) => panic!("did not connect: {result:?}"),
        }
    }
}
