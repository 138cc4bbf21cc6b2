//! Connection to the API server, as the service account of our pod or as the user of a kubeconfig.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kube::Config;
use kube::config::{AuthInfo, InferConfigError};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use secrecy::ExposeSecret as _;

use super::ClusterApi;
use crate::http::{Bearer, HttpsClient, certificates, tls};

/// Why the API server cannot be asked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    /// Neither a service account nor a usable kubeconfig.
    #[error(
        "no Kubernetes cluster is known: {0}; run it in a pod with a service account, or set KUBECONFIG"
    )]
    Unknown(#[from] InferConfigError),
    /// The kubeconfig asks for something that this program does not do.
    #[error("the kubeconfig cannot be used: {0}")]
    Kubeconfig(String),
}

/// The API server of the pod's cluster, or of the kubeconfig.
pub(crate) async fn connect() -> Result<ClusterApi, ConnectError> {
    let config = Config::infer().await?;
    let bad = ConnectError::Kubeconfig;
    if config.accept_invalid_certs {
        return Err(bad(
            "insecure-skip-tls-verify: name the cluster's certificate-authority instead".to_owned(),
        ));
    }
    let auth = &config.auth_info;
    if auth.exec.is_some() || auth.auth_provider.is_some() {
        return Err(bad(
            "its user is proved by a program (exec): use a token or a client certificate"
                .to_owned(),
        ));
    }
    let trusted = match (&config.root_cert_file, &config.root_cert) {
        (Some(path), _) => {
            let pem = std::fs::read(path)
                .map_err(|error| bad(format!("cannot read {}: {error}", path.display())))?;
            certificates(&pem).map_err(|reason| bad(format!("{}: {reason}", path.display())))?
        }
        (None, Some(certificates)) => certificates
            .iter()
            .cloned()
            .map(CertificateDer::from)
            .collect(),
        (None, None) => Vec::new(),
    };
    let tls = tls(trusted, identity(auth).map_err(bad)?).map_err(bad)?;
    let bearer = match (&auth.token, &auth.token_file) {
        (Some(token), _) => Bearer::Fixed(token.expose_secret().to_owned()),
        (None, Some(path)) => Bearer::File(path.into()),
        (None, None) => Bearer::None,
    };
    Ok(ClusterApi::of(HttpsClient::new(
        config.cluster_url,
        tls,
        bearer,
    )))
}

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

fn identity(auth: &AuthInfo) -> Result<Option<Identity>, String> {
    let chain = pem(
        auth.client_certificate_data.as_deref(),
        auth.client_certificate.as_deref(),
    )?;
    let key = auth.client_key_data.as_ref().map(|key| key.expose_secret());
    let key = pem(key, auth.client_key.as_deref())?;
    let (Some(chain), Some(key)) = (chain, key) else {
        return Ok(None);
    };
    let key = PrivateKeyDer::from_pem_slice(&key)
        .map_err(|error| format!("the client's key is no PEM: {error}"))?;
    let chain =
        certificates(&chain).map_err(|reason| format!("the client's certificate: {reason}"))?;
    Ok(Some((chain, key)))
}

/// Data in base64, else the file.
fn pem(data: Option<&str>, file: Option<&str>) -> Result<Option<Vec<u8>>, String> {
    match (data, file) {
        (Some(data), _) => BASE64
            .decode(data)
            .map(Some)
            .map_err(|error| format!("client data is no base64: {error}")),
        (None, Some(path)) => std::fs::read(path)
            .map(Some)
            .map_err(|error| format!("cannot read {path}: {error}")),
        (None, None) => Ok(None),
    }
}
