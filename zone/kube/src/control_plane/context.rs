//! Connects to a control plane using the context file that it writes to its data directory on first
//! start.

use std::fs;
use std::path::{Path, PathBuf};

use torii_api_types::status::{ControlPlaneRole, Status};
use torii_auth::local_ca::CA_CERTIFICATE;
use torii_auth::tls::write_private;
use torii_client::context::{ContextError, ContextFile, ControlPlaneTarget, RedactedString};
use torii_resource::Mode;

use super::{ControlPlaneClient, ControlPlaneError, admin_socket};

/// Lifetime of a reissued admin token: ten years, like the initial one.
const ADMIN_TOKEN_TTL: &str = "87600h";
/// File with the admin token that a successor gets from the state Secret.
const ADMIN_TOKEN_FILE: &str = "admin-token";

/// A control plane that has responded to a request.
#[derive(Clone, Debug)]
pub(crate) struct ConnectedControlPlane {
    pub(crate) client: ControlPlaneClient,
    /// PEM-encoded CA certificate of the control plane.
    pub(crate) ca: String,
    /// Trust bundle file of the node that `ca` was read from. The node updates it during CA
    /// rotation.
    pub(super) ca_file: Option<PathBuf>,
    /// Directory of the context file.
    pub(crate) data_dir: PathBuf,
    /// Status at the time of connecting.
    pub(crate) status: Status,
}

impl ConnectedControlPlane {
    /// Returns the control plane's mode, which determines the kinds that it accepts.
    pub(crate) fn mode(&self) -> Mode {
        if self.status.role == ControlPlaneRole::Zone {
            Mode::Zone(self.status.name.clone())
        } else {
            Mode::Global
        }
    }

    /// Connects to the control plane in a context file. Reissues the admin token if it is rejected.
    ///
    /// # Errors
    /// Returns a message if the file is invalid or the control plane does not respond.
    pub(crate) async fn connect(file: &Path) -> Result<Self, String> {
        let mut target = read_context(file).map_err(|error| error.to_string())?;
        let (ca_file, ca) = node_trust_bundle(file).unzip();
        target.ca = ca.unwrap_or(target.ca);
        let mut client = ControlPlaneClient::new(&target)?;
        let mut status = client.status().await;
        if status
            .as_ref()
            .is_err_and(ControlPlaneError::is_unauthenticated)
        {
            let old_token = target.token.as_ref().map_or("", RedactedString::expose);
            target.token = Some(RedactedString::new(&reissue_token(file, old_token).await?));
            client = ControlPlaneClient::new(&target)?;
            status = client.status().await;
        }
        let status = status.map_err(|error| error.to_string())?;
        Ok(Self {
            client,
            ca: target.ca,
            ca_file,
            data_dir: file.with_file_name("."),
            status,
        })
    }
}

/// Gets a new admin token from the admin socket and replaces the old one on disk. Used when the old
/// token was revoked or its signing key was deleted. Access to the data directory already implies
/// admin access.
async fn reissue_token(file: &Path, old_token: &str) -> Result<String, String> {
    let dir = file.parent().unwrap_or_else(|| Path::new(""));
    let new_token = admin_socket::request_token(dir, ADMIN_TOKEN_TTL).await.map_err(|error| {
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
        for dir in [dir, &dir.join("recovery")] {
            let token_file = dir.join(ADMIN_TOKEN_FILE);
            if token_file.exists() {
                write_private(&token_file, new_token.as_bytes())?;
            }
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

/// Reads the current context. Unlike the CLI, the controllers never write a trust bundle to it.
fn read_context(file: &Path) -> Result<ControlPlaneTarget, ContextError> {
    let contexts = ContextFile::load(file).map_err(|error| match error {
        // The CLI's advice about flags does not apply.
        ContextError::NotConfigured(path) => ContextError::Read {
            path,
            source: std::io::ErrorKind::NotFound.into(),
        },
        error => error,
    })?;
    let (_, context) = contexts.select(None, file)?;
    ControlPlaneTarget::from_context(context, file.parent().unwrap_or_else(|| Path::new("")))
}

/// Returns the path and PEM contents of the trust bundle of the node next to a context file.
/// A zone without a peer port has no node directory.
pub(super) fn node_trust_bundle(context: &Path) -> Option<(PathBuf, String)> {
    let in_node_dir = context.with_file_name("node").join(CA_CERTIFICATE);
    for file in [in_node_dir, context.with_file_name(CA_CERTIFICATE)] {
        if let Ok(pem) = fs::read_to_string(&file) {
            return Some((file, pem));
        }
    }
    None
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
        torii_auth::tls::install_provider();
        let handler = |headers: HeaderMap| async move {
            if headers["authorization"] == "Bearer second" {
                return Json(Status {
                    name: "east".to_owned(),
                    ..Status::default()
                })
                .into_response();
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
        assert_eq!(
            read_context(&file).unwrap().token.unwrap().expose(),
            "second"
        );
        assert_eq!(
            fs::read(dir.path().join(ADMIN_TOKEN_FILE)).unwrap(),
            b"second"
        );
        assert!(ConnectedControlPlane::connect(&file).await.is_ok());
    }

    #[tokio::test]
    async fn plain_http_is_rejected_except_on_loopback() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("context.yaml");
        for (host, unencrypted) in [("192.0.2.1:1", true), ("127.0.0.1:1", false)] {
            let context = format!("{{ address: 'http://{host}', ca: pem, token: hush }}");
            fs::write(&file, format!("contexts:\n  a: {context}\n")).unwrap();
            let error = ConnectedControlPlane::connect(&file).await.err().unwrap();
            assert_eq!(error.contains("unencrypted"), unencrypted, "{error}");
        }
    }
}
