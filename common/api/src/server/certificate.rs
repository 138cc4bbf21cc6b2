//! The operator's certificate for the REST port, from `--api-cert-file` and `--api-key-file`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use torii_auth::Validity;
use torii_auth::tls::{CertificateFiles, TlsError};
use torii_runtime::Tasks;

use crate::admin::expiry::{self, CredentialKind, ExpiringCredential};

/// How often the files are read. A watch would have to follow the symbolic links with which
/// Kubernetes and certbot replace them.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// An invalid certificate for the REST port.
#[derive(Debug, thiserror::Error)]
pub enum RestCertificateError {
    /// Only one of the files is set.
    #[error("--api-cert-file and --api-key-file must be set together")]
    Incomplete,
    /// The files cannot be used.
    #[error("--api-cert-file and --api-key-file: {0}")]
    Files(#[from] TlsError),
}

/// Loads the certificate, if there is one. `own_names` are the SANs of the control plane's own.
///
/// # Errors
/// Fails if only one file is set, or the files cannot be used.
pub fn load(
    cert_file: Option<&Path>,
    key_file: Option<&Path>,
    own_names: &[String],
) -> Result<Option<Arc<CertificateFiles>>, RestCertificateError> {
    let files = match (cert_file, key_file) {
        (Some(cert_file), Some(key_file)) => CertificateFiles::load(cert_file, key_file)?,
        (None, None) => return Ok(None),
        _ => return Err(RestCertificateError::Incomplete),
    };
    for name in own_names.iter().filter(|name| files.is_valid_for(name)) {
        tracing::warn!(
            name,
            "--api-cert-file is not served for a name that is also in --san, because clients of that name trust the control plane's CA"
        );
    }
    Ok(Some(Arc::new(files)))
}

/// Returns the expiry of the certificate that is served now.
pub fn expiry_of(files: &CertificateFiles) -> ExpiringCredential {
    let info = files.info();
    ExpiringCredential {
        kind: CredentialKind::RestCertificate,
        owner: "--api-cert-file".to_owned(),
        resource: None,
        validity: Validity {
            from: Timestamp::from_second(info.not_before).unwrap_or(Timestamp::UNIX_EPOCH),
            until: Timestamp::from_second(info.not_after).unwrap_or(Timestamp::MAX),
        },
        remedy: "replace the files of --api-cert-file and --api-key-file".to_owned(),
    }
}

/// Spawns the task that serves a renewed certificate.
pub fn spawn_reload(tasks: &Tasks, files: Arc<CertificateFiles>) {
    tasks.spawn_loop("REST certificate", reload(files));
}

async fn reload(files: Arc<CertificateFiles>) {
    let mut last_error = None;
    loop {
        expiry::record_metrics(&[expiry_of(&files)]);
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let files = Arc::clone(&files);
        let Ok(reloaded) = tokio::task::spawn_blocking(move || files.reload()).await else {
            return;
        };
        if matches!(reloaded, Ok(true)) {
            tracing::info!("reloaded --api-cert-file");
        }
        let error = reloaded.err().map(|error| error.to_string());
        if let Some(error) = error.as_ref().filter(|_| error != last_error) {
            tracing::warn!(%error, "failed to reload --api-cert-file; keeping the previous certificate");
        }
        last_error = error;
    }
}
