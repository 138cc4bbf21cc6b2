//! Context file, which a plane writes into its data folder at first start: it says how to reach it.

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
use crate::http::{Bearer, HttpsClient, certificates, tls};

/// Validity of a new token, as long as that of the first one: ten years.
const LIFE: &str = "87600h";
/// File of a zone with the operator's token. Its next start takes it from there, and so does the pod that stands by.
const ADMIN_TOKEN: &str = "admin-token";

#[derive(Deserialize)]
struct Contexts {
    #[serde(default)]
    current: Option<String>,
    contexts: BTreeMap<String, PlaneContext>,
}

#[derive(Deserialize)]
struct PlaneContext {
    address: String,
    ca: String,
    token: String,
}

/// A plane that has answered.
#[derive(Clone, Debug)]
pub(crate) struct ConnectedControlPlane {
    pub(crate) plane: ControlPlaneClient,
    /// PEM of its CA certificate.
    pub(crate) ca: String,
    /// File of a global's node that `ca` is from, and that follows the authorities of its cluster.
    pub(super) ca_file: Option<PathBuf>,
    /// Status that it answered with first.
    pub(crate) status: ControlPlaneStatus,
}

impl ConnectedControlPlane {
    /// Asks the plane that a context file names.
    ///
    /// # Errors
    /// A sentence that says what is missing.
    pub(crate) async fn at(file: &Path) -> Result<Self, String> {
        let context = read(file).map_err(|reason| format!("{}: {reason}", file.display()))?;
        let (ca_file, ca) = trust_bundle::beside(file).unzip();
        let ca = ca.unwrap_or(context.ca);
        let with = |token| ControlPlaneClient::at(&context.address, ca.as_bytes(), token);
        let mut plane = with(context.token.clone())?;
        let mut status = plane.status().await;
        if status.as_ref().is_err_and(ControlPlaneError::is_of_token) {
            plane = with(renewed(file, &context.token).await?)?;
            status = plane.status().await;
        }
        let status = status.map_err(|error| error.to_string())?;
        Ok(Self {
            plane,
            ca,
            ca_file,
            status,
        })
    }
}

impl ControlPlaneClient {
    /// The plane at an address, with its CA certificate (PEM) and the admin's token.
    ///
    /// # Errors
    /// A sentence that says what cannot be used.
    pub(crate) fn at(place: &str, ca: &[u8], token: String) -> Result<Self, String> {
        let address =
            address(place).map_err(|reason| format!("the address {place:?}: {reason}"))?;
        let trusted = certificates(ca).map_err(|reason| format!("its CA: {reason}"))?;
        let peer = HttpsClient::new(address, tls(trusted, None)?, Bearer::Fixed(token));
        Ok(Self::new(peer))
    }

    /// The same in one of several pods: at the pod's address, and with the name that the plane has at `place`.
    ///
    /// # Errors
    /// A sentence that says what cannot be used.
    pub(crate) fn in_pod(
        pod: IpAddr,
        place: &Uri,
        ca: &[u8],
        token: String,
    ) -> Result<Self, String> {
        let port = place.port_u16().unwrap_or(443);
        let address = format!("https://{}", SocketAddr::new(pod, port));
        let address: Uri = address.parse().map_err(|error| format!("{error}"))?;
        let name = place.host().unwrap_or_default().to_owned();
        let name = ServerName::try_from(name).map_err(|error| format!("{place}: {error}"))?;
        let trusted = certificates(ca).map_err(|reason| format!("its CA: {reason}"))?;
        let tls = tls(trusted, None)?;
        let peer = HttpsClient::named(address, name, tls, Bearer::Fixed(token));
        Ok(Self::new(peer))
    }
}

/// Returns a new token of the admin: the old one was revoked, or the key is gone that has signed it. Whoever may read the file owns the machine, and
/// gets one where the plane has its data. It takes the old one's place there.
async fn renewed(file: &Path, old: &str) -> Result<String, String> {
    let folder = file.parent().unwrap_or_else(|| Path::new(""));
    let new = admin_socket::token(folder, LIFE).await;
    let new = new.map_err(|error| {
        let file = file.display();
        format!("the control plane does not know the token in {file} any more, and gives no other one: {error}")
    })?;
    let kept = || {
        let text = fs::read_to_string(file)?;
        // One without any was written by hand.
        if !old.is_empty() {
            write_private(file, text.replace(old, &new).as_bytes())?;
        }
        let own = folder.join(ADMIN_TOKEN);
        if own.exists() {
            write_private(&own, new.as_bytes())?;
        }
        Ok::<_, std::io::Error>(())
    };
    match kept() {
        Ok(()) => {
            tracing::warn!(file = %file.display(), "the control plane did not know our token any more, and has given a new one")
        }
        Err(error) => {
            tracing::warn!(%error, "the control plane's new token is not kept: the next start asks for another one")
        }
    }
    Ok(new)
}

/// The token is the admin's: it goes over TLS, or nowhere but to this machine.
fn address(text: &str) -> Result<Uri, String> {
    let address: Uri = text.parse().map_err(|error| format!("{error}"))?;
    let is_here = address.host().is_some_and(is_loopback);
    match address.scheme_str() {
        Some("https") => Ok(address),
        Some("http") if is_here => Ok(address),
        _ => Err("the token would go over the network in the clear: use https".to_owned()),
    }
}

fn read(file: &Path) -> Result<PlaneContext, String> {
    let text = fs::read_to_string(file).map_err(|error| error.to_string())?;
    // Without a snippet: it would show the token.
    let options = serde_saphyr::options! { with_snippet: false };
    let mut read: Contexts =
        serde_saphyr::from_str_with_options(&text, options).map_err(|error| error.to_string())?;
    let name = read
        .current
        .or_else(|| read.contexts.keys().next().cloned());
    let context = name.and_then(|name| read.contexts.remove(&name));
    context.ok_or_else(|| "it has no current context".to_owned())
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
    async fn whoever_owns_the_machine_gets_another_token_when_the_old_one_is_worthless() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let answer = |headers: HeaderMap| async move {
            if headers["authorization"] == "Bearer second" {
                return Json(json!({ "role": "zone", "name": "east" })).into_response();
            }
            let problem = json!({ "status": 401, "title": "no" });
            (StatusCode::UNAUTHORIZED, Json(problem)).into_response()
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().fallback(answer);
        tokio::spawn(async move { axum::serve(listener, router).await });

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("context.yaml");
        let ca = torii_auth::tls::Ca::generate("zone", jiff::Timestamp::now()).unwrap();
        let context = json!({ "address": format!("http://{address}"), "ca": ca.certificate_pem(), "token": "first" });
        fs::write(&file, json!({ "contexts": { "a": context } }).to_string()).unwrap();
        fs::write(folder.path().join(ADMIN_TOKEN), "first").unwrap();
        let refused = ConnectedControlPlane::at(&file).await.err().unwrap();
        assert!(refused.contains("gives no other one"), "{refused}");

        let socket = folder.path().join(admin_socket::SOCKET);
        let socket = tokio::net::UnixListener::bind(socket).unwrap();
        let asked = tokio::spawn(async move {
            let (mut stream, _) = socket.accept().await.unwrap();
            let mut question = [0; 64];
            let length = stream.read(&mut question).await.unwrap();
            stream.write_all(br#"{"token": "second"}"#).await.unwrap();
            String::from_utf8_lossy(&question[..length]).into_owned()
        });
        let reached = ConnectedControlPlane::at(&file).await.unwrap();
        assert_eq!(reached.status.name, "east");
        assert_eq!(asked.await.unwrap(), "87600h\n");
        // Nobody is asked again: not by this program, nor by the next pod.
        assert_eq!(read(&file).unwrap().token, "second");
        assert_eq!(
            fs::read(folder.path().join(ADMIN_TOKEN)).unwrap(),
            b"second"
        );
        assert!(ConnectedControlPlane::at(&file).await.is_ok());
    }

    #[test]
    fn the_current_context_is_read_and_errors_show_no_token() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("context.yaml");
        let context = "{ address: https://10.0.0.1:5682, ca: pem, token: hush }";
        fs::write(
            &file,
            format!("current: b\ncontexts:\n  a: {context}\n  b: {context}\n"),
        )
        .unwrap();
        assert_eq!(read(&file).unwrap().address, "https://10.0.0.1:5682");
        fs::write(&file, "contexts:\n  a: { address: x, token: hush }\n").unwrap();
        let error = read(&file).err().unwrap();
        assert!(error.contains("ca") && !error.contains("hush"), "{error}");
    }

    #[tokio::test]
    async fn the_token_leaves_the_machine_over_tls_alone() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("context.yaml");
        for (host, clear) in [("192.0.2.1:1", true), ("127.0.0.1:1", false)] {
            let context = format!("{{ address: 'http://{host}', ca: pem, token: hush }}");
            fs::write(&file, format!("contexts:\n  a: {context}\n")).unwrap();
            let error = ConnectedControlPlane::at(&file).await.err().unwrap();
            assert_eq!(error.contains("in the clear"), clear, "{error}");
        }
    }
}
