//! Connects to a control plane using the context file that it writes to its data directory on first
//! start.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use http::Uri;
use rustls::pki_types::ServerName;
use serde::Deserialize;
use torii_auth::tls::write_private;
use torii_runtime::settings::is_loopback;

use super::{
    ControlPlaneClient, ControlPlaneError, ControlPlaneStatus, admin_socket, trust_bundle,
};
use crate::http::{Bearer, HttpsClient, parse_certificates, tls_config};

/// Lifetime of a reissued admin token: ten years, like the initial one.
const ADMIN_TOKEN_TTL: &str = "87600h";
/// File with a zone's admin token. The zone reads it on startup, and the standby pod gets a copy.
const ADMIN_TOKEN_FILE: &str = "admin-token";

#[derive(Deserialize)]
struct Contexts {
    #[serde(default)]
    current: Option<String>,
    contexts: BTreeMap<String, ContextEntry>,
}

#[derive(Deserialize)]
struct ContextEntry {
    address: String,
    ca: String,
    token: String,
}

/// A control plane that has responded to a request.
#[derive(Clone, Debug)]
pub(crate) struct ConnectedControlPlane {
    pub(crate) client: ControlPlaneClient,
    /// PEM-encoded CA certificate of the control plane.
    pub(crate) ca: String,
    /// Trust bundle file of the global node that `ca` was read from. The node updates it during CA
    /// rotation.
    pub(super) ca_file: Option<PathBuf>,
    /// Status at the time of connecting.
    pub(crate) status: ControlPlaneStatus,
}

impl ConnectedControlPlane {
    /// Connects to the control plane in a context file. Reissues the admin token if it is rejected.
    ///
    /// # Errors
    /// Returns a message if the file is invalid or the control plane does not respond.
    pub(crate) async fn connect(file: &Path) -> Result<Self, String> {
        let context =
            read_context(file).map_err(|reason| format!("{}: {reason}", file.display()))?;
        let (ca_file, ca) = trust_bundle::node_trust_bundle(file).unzip();
        let ca = ca.unwrap_or(context.ca);
        let with_token =
            |token| ControlPlaneClient::from_url(&context.address, ca.as_bytes(), token);
        let mut client = with_token(context.token.clone())?;
        let mut status = client.status().await;
        if status
            .as_ref()
            .is_err_and(ControlPlaneError::is_unauthenticated)
        {
            client = with_token(reissue_token(file, &context.token).await?)?;
            status = client.status().await;
        }
        let status = status.map_err(|error| error.to_string())?;
        Ok(Self {
            client,
            ca,
            ca_file,
            status,
        })
    }
}

impl ControlPlaneClient {
    /// Creates a client from a URL, a PEM CA certificate and an admin token.
    ///
    /// # Errors
    /// Returns a message if the URL or the CA certificate is invalid.
    pub(crate) fn from_url(url: &str, ca: &[u8], token: String) -> Result<Self, String> {
        let address = parse_address(url)
            .map_err(|reason| format!("invalid control plane address {url:?}: {reason}"))?;
        let roots = parse_certificates(ca)
            .map_err(|reason| format!("invalid control plane CA certificate: {reason}"))?;
        let http = HttpsClient::new(address, tls_config(roots, None)?, Bearer::Fixed(token));
        Ok(Self::new(http))
    }

    /// Creates a client that connects to a pod's IP and verifies the certificate against the host
    /// in `url`.
    ///
    /// # Errors
    /// Returns a message if the URL or the CA certificate is invalid.
    pub(crate) fn for_pod(
        pod: IpAddr,
        url: &Uri,
        ca: &[u8],
        token: String,
    ) -> Result<Self, String> {
        let port = url.port_u16().unwrap_or(443);
        let address = format!("https://{}", SocketAddr::new(pod, port));
        let address: Uri = address.parse().map_err(|error| format!("{error}"))?;
        let name = url.host().unwrap_or_default().to_owned();
        let name = ServerName::try_from(name).map_err(|error| format!("{url}: {error}"))?;
        let roots = parse_certificates(ca)
            .map_err(|reason| format!("invalid control plane CA certificate: {reason}"))?;
        let tls = tls_config(roots, None)?;
        let http = HttpsClient::with_server_name(address, name, tls, Bearer::Fixed(token));
        Ok(Self::new(http))
    }
}

/// Gets a new admin token from the admin socket and replaces the old one on disk. Used when the old
/// token was revoked or its signing key was deleted. Access to the data directory already implies
/// admin access.
async fn reissue_token(file: &Path, old_token: &str) -> Result<String, String> {
    let dir = file.parent().unwrap_or_else(|| Path::new(""));
    let new_token = admin_socket::request_token(dir, ADMIN_TOKEN_TTL).await;
    let new_token = new_token.map_err(|error| {
        let file = file.display();
        format!(
            "the control plane rejected the token in {file}, and issuing a new one failed: {error}"
        )
    })?;
    let save = || {
        let text = fs::read_to_string(file)?;
        // A context without a token was written by hand and is left unchanged.
        if !old_token.is_empty() {
            write_private(file, text.replace(old_token, &new_token).as_bytes())?;
        }
        let token_file = dir.join(ADMIN_TOKEN_FILE);
        if token_file.exists() {
            write_private(&token_file, new_token.as_bytes())?;
        }
        Ok::<_, std::io::Error>(())
    };
    match save() {
        Ok(()) => {
            tracing::warn!(file = %file.display(), "control plane rejected the admin token; issued a new one")
        }
        Err(error) => {
            tracing::warn!(%error, "failed to save the new admin token; the next start will request another")
        }
    }
    Ok(new_token)
}

/// Parses a control plane URL. Requires HTTPS except on loopback, because requests carry the admin
/// token.
fn parse_address(text: &str) -> Result<Uri, String> {
    let address: Uri = text.parse().map_err(|error| format!("{error}"))?;
    let is_local = address.host().is_some_and(is_loopback);
    match address.scheme_str() {
        Some("https") => Ok(address),
        Some("http") if is_local => Ok(address),
        _ => Err("the token would be sent unencrypted. Use https".to_owned()),
    }
}

fn read_context(file: &Path) -> Result<ContextEntry, String> {
    let text = fs::read_to_string(file).map_err(|error| error.to_string())?;
    // Disable source snippets in errors, because they could contain the token.
    let options = serde_saphyr::options! { with_snippet: false };
    let mut parsed: Contexts =
        serde_saphyr::from_str_with_options(&text, options).map_err(|error| error.to_string())?;
    let name = parsed
        .current
        .or_else(|| parsed.contexts.keys().next().cloned());
    let context = name.and_then(|name| parsed.contexts.remove(&name));
    context.ok_or_else(|| "no current context".to_owned())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;
    use axum::response::IntoResponse as _;
    use axum::{Json, Router};
    use http::StatusCode;
    use serde_json::json;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn rejected_token_is_reissued_through_admin_socket() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let handler = |headers: HeaderMap| async move {
            if headers["authorization"] == "Bearer second" {
                return Json(json!({ "role": "zone", "name": "east" })).into_response();
            }
            let problem = json!({ "status": 401, "title": "no" });
            (StatusCode::UNAUTHORIZED, Json(problem)).into_response()
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().fallback(handler);
        tokio::spawn(async move { axum::serve(listener, router).await });

        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("context.yaml");
        let ca = torii_auth::tls::Ca::generate("zone", jiff::Timestamp::now()).unwrap();
        let context = json!({ "address": format!("http://{address}"), "ca": ca.certificate_pem(), "token": "first" });
        fs::write(&file, json!({ "contexts": { "a": context } }).to_string()).unwrap();
        fs::write(dir.path().join(ADMIN_TOKEN_FILE), "first").unwrap();
        let error = ConnectedControlPlane::connect(&file).await.err().unwrap();
        assert!(error.contains("issuing a new one failed"), "{error}");

        let socket = dir.path().join(admin_socket::SOCKET_FILE);
        let socket = tokio::net::UnixListener::bind(socket).unwrap();
        let server = tokio::spawn(async move {
            let (mut stream, _) = socket.accept().await.unwrap();
            let mut request = [0; 64];
            let length = stream.read(&mut request).await.unwrap();
            stream.write_all(br#"{"token": "second"}"#).await.unwrap();
            String::from_utf8_lossy(&request[..length]).into_owned()
        });
        let connected = ConnectedControlPlane::connect(&file).await.unwrap();
        assert_eq!(connected.status.name, "east");
        assert_eq!(server.await.unwrap(), "87600h\n");
        // The new token is saved, so neither this process nor the next pod uses the socket again.
        assert_eq!(read_context(&file).unwrap().token, "second");
        assert_eq!(
            fs::read(dir.path().join(ADMIN_TOKEN_FILE)).unwrap(),
            b"second"
        );
        assert!(ConnectedControlPlane::connect(&file).await.is_ok());
    }

    #[test]
    fn current_context_is_read_and_errors_omit_token() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("context.yaml");
        let context = "{ address: https://10.0.0.1:5682, ca: pem, token: hush }";
        fs::write(
            &file,
            format!("current: b\ncontexts:\n  a: {context}\n  b: {context}\n"),
        )
        .unwrap();
        assert_eq!(
            read_context(&file).unwrap().address,
            "https://10.0.0.1:5682"
        );
        fs::write(&file, "contexts:\n  a: { address: x, token: hush }\n").unwrap();
        let error = read_context(&file).err().unwrap();
        assert!(error.contains("ca") && !error.contains("hush"), "{error}");
    }

    #[tokio::test]
    async fn plain_http_is_rejected_except_on_loopback() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("context.yaml");
        for (host, unencrypted) in [("192.0.2.1:1", true), ("127.0.0.1:1", false)] {
            let context = format!("{{ address: 'http://{host}', ca: pem, token: hush }}");
            fs::write(&file, format!("contexts:\n  a: {context}\n")).unwrap();
            let error = ConnectedControlPlane::connect(&file).await.err().unwrap();
            assert_eq!(error.contains("sent unencrypted"), unencrypted, "{error}");
        }
    }
}
