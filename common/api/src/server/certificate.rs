//! The certificates that an operator provides in files, such as the one for the REST port.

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

/// What the certificate in a pair of files is for.
#[derive(Clone, Copy, Debug)]
pub enum CertificateRole {
    /// The REST port.
    Rest,
    /// The data plane port of a zone that has replaced a Kuma zone.
    Kuma,
}

impl CertificateRole {
    const fn flag(self) -> &'static str {
        match self {
            Self::Rest => "--api-cert-file",
            Self::Kuma => "--kuma-cert-file",
        }
    }

    const fn kind(self) -> CredentialKind {
        match self {
            Self::Rest => CredentialKind::RestCertificate,
            Self::Kuma => CredentialKind::KumaCertificate,
        }
    }

    /// Returns the expiry of the certificate that is served now.
    pub fn expiry_of(self, files: &CertificateFiles) -> ExpiringCredential {
        let info = files.info();
        let remedy = match self {
            Self::Rest => "replace the files of --api-cert-file and --api-key-file",
            Self::Kuma => {
                "renew the files of --kuma-cert-file and --kuma-key-file from the same CA, or restart each proxy with the zone's CA and remove both flags"
            }
        };
        ExpiringCredential {
            kind: self.kind(),
            owner: self.flag().to_owned(),
            resource: None,
            validity: Validity {
                from: Timestamp::from_second(info.not_before).unwrap_or(Timestamp::UNIX_EPOCH),
                until: Timestamp::from_second(info.not_after).unwrap_or(Timestamp::MAX),
            },
            remedy: remedy.to_owned(),
        }
    }

    /// Spawns the task that serves a renewed certificate.
    pub fn spawn_reload(self, tasks: &Tasks, files: Arc<CertificateFiles>) {
        tasks.spawn_loop(self.kind().as_str(), self.reload(files));
    }

    async fn reload(self, files: Arc<CertificateFiles>) {
        let flag = self.flag();
        let mut last_error = None;
        loop {
            expiry::record_metrics(&[self.expiry_of(&files)]);
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let files = Arc::clone(&files);
            let Ok(reloaded) = tokio::task::spawn_blocking(move || files.reload()).await else {
                return;
            };
            if matches!(reloaded, Ok(true)) {
                tracing::info!("reloaded {flag}");
            }
            let error = reloaded.err().map(|error| error.to_string());
            if error != last_error
                && let Some(error) = &error
            {
                tracing::warn!(%error, "failed to reload {flag}; keeping the previous certificate");
            }
            last_error = error;
        }
    }
}
