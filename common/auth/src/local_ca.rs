//! A self-signed CA that is generated on first start and persisted in a local directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::tls::{Ca, IssuedCertificate, TlsError, write_private, write_public};
use crate::trust_bundle::split_certificates;

/// File name of the CA certificate, which is distributed to clients and proxies.
pub const CA_CERTIFICATE: &str = "ca.crt";
const CA_KEY: &str = "ca.key";

/// An error loading or saving a local CA.
#[derive(Debug, thiserror::Error)]
pub enum LocalCaError {
    /// A file could not be read or written.
    #[error("failed to {operation} {path}: {source}")]
    File {
        /// The failed operation: `read` or `write`.
        operation: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Only one of the certificate and the key exists. Contains the path of the missing file.
    #[error(
        "incomplete CA: {0} is missing. Restore it, or delete both ca.crt and ca.key to generate a new CA (all clients will need the new {CA_CERTIFICATE})"
    )]
    Incomplete(PathBuf),
    /// The files do not contain a valid CA, or generating one failed.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Returns whether `dir` contains both a CA certificate and its key.
pub fn exists(dir: &Path) -> bool {
    dir.join(CA_CERTIFICATE).exists() && dir.join(CA_KEY).exists()
}

/// Returns the path of the CA's private key in `dir`.
pub fn key_file(dir: &Path) -> PathBuf {
    dir.join(CA_KEY)
}

/// Loads the CA from `dir`. If neither of its files exists, creates the directory and generates a
/// CA.
///
/// # Errors
/// Fails if the files cannot be read or written, or do not contain a valid CA. A corrupt CA is
/// never replaced.
pub fn load_or_create(dir: &Path, common_name: &str, now: Timestamp) -> Result<Ca, LocalCaError> {
    let certificate = dir.join(CA_CERTIFICATE);
    let key = dir.join(CA_KEY);
    match (certificate.exists(), key.exists()) {
        (true, true) => Ok(find_in_bundle(&read(&certificate)?, &read(&key)?)?),
        (false, false) => {
            fs::create_dir_all(dir).map_err(|source| LocalCaError::File {
                operation: "write",
                path: dir.to_owned(),
                source,
            })?;
            let ca = Ca::generate(common_name, now)?;
            save(&ca, dir)?;
            Ok(ca)
        }
        (true, false) => Err(LocalCaError::Incomplete(key)),
        (false, true) => Err(LocalCaError::Incomplete(certificate)),
    }
}

/// Returns the CA that has this key. During a rotation, the certificate file has two.
fn find_in_bundle(bundle: &str, key: &str) -> Result<Ca, TlsError> {
    for (_, certificate) in split_certificates(bundle)? {
        if let Ok(ca) = Ca::from_pem(&certificate, key) {
            return Ok(ca);
        }
    }
    // This says what is wrong.
    Ca::from_pem(bundle, key)
}

/// Writes a CA to `dir`. The key is written first so that a crash never leaves a certificate
/// without its key.
///
/// # Errors
/// Fails if a file cannot be written.
pub fn save(ca: &Ca, dir: &Path) -> Result<(), LocalCaError> {
    let key = dir.join(CA_KEY);
    let certificate = dir.join(CA_CERTIFICATE);
    let write_error = |path: &Path| {
        let path = path.to_owned();
        move |source| LocalCaError::File {
            operation: "write",
            path,
            source,
        }
    };
    write_private(&key, ca.key_pem().as_bytes()).map_err(write_error(&key))?;
    write_public(&certificate, ca.certificate_pem().as_bytes()).map_err(write_error(&certificate))
}

/// Loads a certificate and its key from a single PEM file. If the file does not exist, calls
/// `issue` and saves the result.
///
/// # Errors
/// Fails if the file cannot be read or written, or if `issue` fails.
pub fn load_or_issue(
    path: &Path,
    issue: impl FnOnce() -> Result<IssuedCertificate, TlsError>,
) -> Result<IssuedCertificate, LocalCaError> {
    if path.exists() {
        return Ok(IssuedCertificate::from_pem(&read(path)?)?);
    }
    let issued = issue()?;
    let pem = format!("{}{}", issued.certificate_pem, issued.key_pem);
    write_private(path, pem.as_bytes()).map_err(|source| LocalCaError::File {
        operation: "write",
        path: path.to_owned(),
        source,
    })?;
    Ok(issued)
}

fn read(path: &Path) -> Result<String, LocalCaError> {
    fs::read_to_string(path).map_err(|source| LocalCaError::File {
        operation: "read",
        path: path.to_owned(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_is_generated_once_and_reloaded() {
        let dir = tempfile::tempdir().unwrap();
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let first = load_or_create(dir.path(), "ca", now).unwrap();
        let second = load_or_create(dir.path(), "ca", now).unwrap();
        assert_eq!(first.certificate_pem(), second.certificate_pem());
    }

    #[test]
    fn certificate_is_issued_once_and_keeps_its_key() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("own.pem");
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let ca = Ca::generate("ca", now).unwrap();
        let issue = || ca.issue("own", [], std::time::Duration::from_secs(60), now);
        let issued = load_or_issue(&path, issue).unwrap();
        let loaded = load_or_issue(&path, || unreachable!()).unwrap();
        assert_eq!(
            (&loaded.certificate_pem, &loaded.key_pem),
            (&issued.certificate_pem, &issued.key_pem)
        );
        assert_eq!(loaded.key_pin().unwrap(), issued.key_pin().unwrap());
        assert_ne!(
            issued.key_pin().unwrap(),
            issue().unwrap().key_pin().unwrap()
        );
        fs::write(&path, "-").unwrap();
        assert!(
            load_or_issue(&path, issue).is_err(),
            "a corrupt file must not be replaced"
        );
    }

    #[test]
    fn ca_with_missing_key_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        load_or_create(dir.path(), "ca", now).unwrap();
        fs::remove_file(dir.path().join(CA_KEY)).unwrap();
        assert!(matches!(
            load_or_create(dir.path(), "ca", now),
            Err(LocalCaError::Incomplete(_))
        ));
    }
}
