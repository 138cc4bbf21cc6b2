//! The CA that a process keeps in a folder of its own: made at first start, kept for good.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::tls::{Ca, IssuedCertificate, TlsError, write_private, write_public};

/// File of the CA's certificate: what clients and proxies are given.
pub const CA_CERTIFICATE: &str = "ca.crt";
const CA_KEY: &str = "ca.key";

/// A CA folder that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LocalCaError {
    /// A file cannot be read or written.
    #[error("cannot {what} {path}: {source}")]
    File {
        /// `read` or `write`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// Certificate or key without the other.
    #[error(
        "{0} is missing beside its counterpart: restore it, or remove both to make a new CA (then every client needs the new {CA_CERTIFICATE})"
    )]
    Half(PathBuf),
    /// The files are not a CA, or no CA can be made.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Whether a folder has a CA with its key.
pub fn exists(folder: &Path) -> bool {
    folder.join(CA_CERTIFICATE).exists() && folder.join(CA_KEY).exists()
}

/// Path of the file with the key of a folder's CA.
pub fn key_file(folder: &Path) -> PathBuf {
    folder.join(CA_KEY)
}

/// The CA of a folder; made, with the folder, when neither of its files is there.
///
/// # Errors
/// When files cannot be read or written, or are not a CA. A broken CA is never replaced silently.
pub fn load_or_create(
    folder: &Path,
    common_name: &str,
    now: Timestamp,
) -> Result<Ca, LocalCaError> {
    let certificate = folder.join(CA_CERTIFICATE);
    let key = folder.join(CA_KEY);
    match (certificate.exists(), key.exists()) {
        (true, true) => Ok(Ca::from_pem(&read(&certificate)?, &read(&key)?)?),
        (false, false) => {
            fs::create_dir_all(folder).map_err(|source| LocalCaError::File {
                what: "write",
                path: folder.to_owned(),
                source,
            })?;
            let ca = Ca::generate(common_name, now)?;
            save(&ca, folder)?;
            Ok(ca)
        }
        (true, false) => Err(LocalCaError::Half(key)),
        (false, true) => Err(LocalCaError::Half(certificate)),
    }
}

/// Writes a CA into a folder: first the key, so that a certificate without its key is never left behind.
///
/// # Errors
/// When a file cannot be written.
pub fn save(ca: &Ca, folder: &Path) -> Result<(), LocalCaError> {
    let key = folder.join(CA_KEY);
    let certificate = folder.join(CA_CERTIFICATE);
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| LocalCaError::File {
            what: "write",
            path,
            source,
        }
    };
    write_private(&key, ca.key_pem().as_bytes()).map_err(failed(&key))?;
    write_public(&certificate, ca.certificate_pem().as_bytes()).map_err(failed(&certificate))
}

/// A certificate with its key that a process keeps in one file; made when there is none.
///
/// # Errors
/// When the file cannot be read or written, or `make` fails.
pub fn kept(
    path: &Path,
    make: impl FnOnce() -> Result<IssuedCertificate, TlsError>,
) -> Result<IssuedCertificate, LocalCaError> {
    if path.exists() {
        return Ok(IssuedCertificate::from_pem(&read(path)?)?);
    }
    let issued = make()?;
    let text = format!("{}{}", issued.certificate_pem, issued.key_pem);
    write_private(path, text.as_bytes()).map_err(|source| LocalCaError::File {
        what: "write",
        path: path.to_owned(),
        source,
    })?;
    Ok(issued)
}

fn read(path: &Path) -> Result<String, LocalCaError> {
    fs::read_to_string(path).map_err(|source| LocalCaError::File {
        what: "read",
        path: path.to_owned(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ca_is_made_once_and_kept() {
        let folder = tempfile::tempdir().unwrap();
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let first = load_or_create(folder.path(), "ca", now).unwrap();
        let second = load_or_create(folder.path(), "ca", now).unwrap();
        assert_eq!(first.certificate_pem(), second.certificate_pem());
    }

    #[test]
    fn a_certificate_is_made_once_and_its_key_stays() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("own.pem");
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let ca = Ca::generate("ca", now).unwrap();
        let make = || ca.issue("own", [], std::time::Duration::from_secs(60), now);
        let made = kept(&path, make).unwrap();
        let read = kept(&path, || unreachable!()).unwrap();
        assert_eq!(
            (&read.certificate_pem, &read.key_pem),
            (&made.certificate_pem, &made.key_pem)
        );
        assert_eq!(read.key_pin().unwrap(), made.key_pin().unwrap());
        assert_ne!(made.key_pin().unwrap(), make().unwrap().key_pin().unwrap());
        fs::write(&path, "-").unwrap();
        assert!(kept(&path, make).is_err(), "nothing is replaced silently");
    }

    #[test]
    fn a_ca_without_its_key_is_not_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        load_or_create(folder.path(), "ca", now).unwrap();
        fs::remove_file(folder.path().join(CA_KEY)).unwrap();
        assert!(matches!(
            load_or_create(folder.path(), "ca", now),
            Err(LocalCaError::Half(_))
        ));
    }
}
