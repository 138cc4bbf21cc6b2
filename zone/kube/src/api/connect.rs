//! Builds the API client from the pod's service account or from a kubeconfig.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kube::Config;
use kube::config::{AuthInfo, InferConfigError};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use secrecy::ExposeSecret as _;

use super::ClusterApi;
use crate::http::{Bearer, HttpsClient, parse_certificates, tls_config};

/// Error from building the API client.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    /// There is no service account and no usable kubeconfig.
    #[error(
        "failed to load Kubernetes client configuration: {0}. Run in a pod with a service account, or set KUBECONFIG"
    )]
    InferConfig(#[from] InferConfigError),
    /// The kubeconfig is invalid or uses an unsupported feature.
    #[error("invalid kubeconfig: {0}")]
    Kubeconfig(String),
}

/// Returns a client for the API server of the in-cluster configuration or the kubeconfig.
pub(crate) async fn connect() -> Result<ClusterApi, ConnectError> {
    let config = Config::infer().await?;
    let invalid = ConnectError::Kubeconfig;
    if config.accept_invalid_certs {
        return Err(invalid(
            "insecure-skip-tls-verify is not supported. Set the cluster's certificate-authority instead".to_owned(),
        ));
    }
    let auth = &config.auth_info;
    if auth.exec.is_some() || auth.auth_provider.is_some() {
        return Err(invalid(
            "exec and auth-provider credential plugins are not supported. Use a token or a client certificate"
                .to_owned(),
        ));
    }
    let roots = match (&config.root_cert_file, &config.root_cert) {
        (Some(path), _) => {
            let pem = std::fs::read(path)
                .map_err(|error| invalid(format!("failed to read {}: {error}", path.display())))?;
            parse_certificates(&pem)
                .map_err(|reason| invalid(format!("{}: {reason}", path.display())))?
        }
        (None, Some(certificates)) => certificates
            .iter()
            .cloned()
            .map(CertificateDer::from)
            .collect(),
        (None, None) => Vec::new(),
    };
    let tls = tls_config(roots, client_identity(auth).map_err(invalid)?).map_err(invalid)?;
    let bearer = match (&auth.token, &auth.token_file) {
        (Some(token), _) => Bearer::Fixed(token.expose_secret().to_owned()),
        (None, Some(path)) => Bearer::File(path.into()),
        (None, None) => Bearer::None,
    };
    Ok(ClusterApi::new(HttpsClient::new(
        config.cluster_url,
        tls,
        bearer,
    )))
}

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

fn client_identity(auth: &AuthInfo) -> Result<Option<Identity>, String> {
    let chain = load_pem(
        auth.client_certificate_data.as_deref(),
        auth.client_certificate.as_deref(),
    )?;
    let key = auth.client_key_data.as_ref().map(|key| key.expose_secret());
    let key = load_pem(key, auth.client_key.as_deref())?;
    let (Some(chain), Some(key)) = (chain, key) else {
        return Ok(None);
    };
    let key = PrivateKeyDer::from_pem_slice(&key)
        .map_err(|error| format!("failed to parse client key as PEM: {error}"))?;
    let chain =
        parse_certificates(&chain).map_err(|reason| format!("client certificate: {reason}"))?;
    Ok(Some((chain, key)))
}

/// Returns the base64-decoded inline `data` if it is set, and the contents of `file` otherwise.
fn load_pem(data: Option<&str>, file: Option<&str>) -> Result<Option<Vec<u8>>, String> {
    match (data, file) {
        (Some(data), _) => BASE64
            .decode(data)
            .map(Some)
            .map_err(|error| format!("failed to decode client credentials as base64: {error}")),
        (None, Some(path)) => std::fs::read(path)
            .map(Some)
            .map_err(|error| format!("failed to read {path}: {error}")),
        (None, None) => Ok(None),
    }
}
