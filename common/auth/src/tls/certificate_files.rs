//! A certificate that an operator provides in files, served next to the control plane's own or in
//! place of it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use pem::{EncodeConfig, LineEnding, Pem};
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::cert_resolver::ReloadableCert;
use super::certificate::CertificateInfo;
use super::config::{ClientAuth, reloadable_server_config};
use super::error::TlsError;
use super::identity::TlsIdentity;

/// A certificate chain and its key in two PEM files.
#[derive(Debug)]
pub struct CertificateFiles {
    cert_file: PathBuf,
    key_file: PathBuf,
    needs_dns_name: bool,
    certificate: ReloadableCert,
}

impl CertificateFiles {
    /// Reads the files, for [`Self::add_to`].
    ///
    /// # Errors
    /// Fails if a file cannot be read, the key does not match, or the certificate has no DNS name.
    pub fn load(cert_file: &Path, key_file: &Path) -> Result<Self, TlsError> {
        Self::open(cert_file, key_file, true)
    }

    /// Reads the files, for [`Self::server_config`]. The certificate needs no DNS name.
    ///
    /// # Errors
    /// Fails if a file cannot be read, or the key does not match.
    pub fn load_for_all_names(cert_file: &Path, key_file: &Path) -> Result<Self, TlsError> {
        Self::open(cert_file, key_file, false)
    }

    fn open(cert_file: &Path, key_file: &Path, needs_dns_name: bool) -> Result<Self, TlsError> {
        Ok(Self {
            certificate: ReloadableCert::new(read_identity(cert_file, key_file, needs_dns_name)?)?,
            needs_dns_name,
            cert_file: cert_file.to_owned(),
            key_file: key_file.to_owned(),
        })
    }

    /// Reads the files again, and returns whether the chain has changed.
    ///
    /// # Errors
    /// Fails in the same cases as loading, and keeps the current certificate.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let identity = read_identity(&self.cert_file, &self.key_file, self.needs_dns_name)?;
        if identity.chain == self.certificate.certified().cert {
            return Ok(false);
        }
        self.certificate.replace(identity).map(|()| true)
    }

    /// Returns the fields of the current certificate.
    pub fn info(&self) -> Arc<CertificateInfo> {
        self.certificate.info()
    }

    /// Returns the current chain as PEM. Unlike its file, that never contains the key.
    pub fn chain_pem(&self) -> String {
        let certified = self.certificate.certified();
        let chain: Vec<_> = certified
            .cert
            .iter()
            .map(|der| Pem::new("CERTIFICATE", der.to_vec()))
            .collect();
        pem::encode_many_config(&chain, EncodeConfig::new().set_line_ending(LineEnding::LF))
    }

    /// Returns a configuration that presents the current certificate to every client.
    ///
    /// # Errors
    /// Fails if the crypto provider supports none of the TLS versions.
    pub fn server_config(&self) -> Result<Arc<ServerConfig>, TlsError> {
        reloadable_server_config(self.certificate.clone(), ClientAuth::None)
    }

    /// Returns whether the current certificate is valid for a hostname.
    pub fn is_valid_for(&self, name: &str) -> bool {
        is_valid_for(&self.certificate.certified(), name)
    }

    /// Returns a copy of `config` that presents this certificate for the server names (SNI) that only
    /// it is valid for. A client that trusts the CA of `config` therefore works as before.
    pub fn add_to(&self, config: &ServerConfig) -> Arc<ServerConfig> {
        let mut config = config.clone();
        config.cert_resolver = Arc::new(ByServerName {
            own: config.cert_resolver,
            provided: self.certificate.clone(),
        });
        Arc::new(config)
    }
}

fn read_identity(
    cert_file: &Path,
    key_file: &Path,
    needs_dns_name: bool,
) -> Result<TlsIdentity, TlsError> {
    let read = |path: &Path| {
        fs::read(path).map_err(|source| TlsError::Read {
            path: path.to_owned(),
            source,
        })
    };
    let identity = TlsIdentity::from_pem(&read(cert_file)?, &read(key_file)?)?;
    let leaf = identity.chain.first();
    let info = CertificateInfo::parse(leaf.ok_or(TlsError::NoPem("certificate"))?)?;
    if needs_dns_name && info.dns_names.is_empty() {
        return Err(TlsError::NoDnsName(info.common_name));
    }
    Ok(identity)
}

fn is_valid_for(certificate: &CertifiedKey, name: &str) -> bool {
    let leaf = certificate.cert.first().map(ParsedCertificate::try_from);
    let (Some(Ok(leaf)), Ok(name)) = (leaf, ServerName::try_from(name)) else {
        return false;
    };
    verify_server_name(&leaf, &name).is_ok()
}

#[derive(Debug)]
struct ByServerName {
    own: Arc<dyn ResolvesServerCert>,
    provided: ReloadableCert,
}

impl ResolvesServerCert for ByServerName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().map(str::to_owned);
        let issued = self.own.resolve(hello)?;
        let provided = self.provided.certified();
        match name {
            Some(name) if is_valid_for(&provided, &name) && !is_valid_for(&issued, &name) => {
                Some(provided)
            }
            _ => Some(issued),
        }
    }
}
