//! The certificate authority of a Mesh: made by the global, loaded by zones, which issue certificates to proxies with it
//! (mesh-traffic §1.2-§1.4).
//!
//! What a Mesh says about it is in `torii_resource::mesh_ca`; this reads no Mesh and stores nothing.

mod builtin;
mod issue;
mod key;
mod sign;

use std::fmt;

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::{FromDer as _, X509Certificate};

pub use builtin::{CaKeyPair, make};
pub use issue::{ProxyCertificateRequest, WorkloadCertificate};

use crate::tls::{certificates_from_pem, key_from_pem};
use key::CaKey;

/// Why a certificate and a key are no authority of a mesh, or one could not be made or used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MeshCaError {
    /// No certificate in the PEM text.
    #[error("there is no certificate in the PEM text")]
    NoCertificate,
    /// No private key in the PEM text, or none of a kind that can sign here.
    #[error("{0}")]
    Key(String),
    /// A certificate of the chain, counted from 0, may not be there.
    #[error("certificate {index} of the chain: {reason}")]
    Chain {
        /// Index of the certificate.
        index: usize,
        /// Why.
        reason: String,
    },
    /// Certificate and key are of different pairs.
    #[error("the private key does not belong to the first certificate")]
    Mismatch,
    /// A certificate could not be made.
    #[error("cannot make a certificate: {0}")]
    Make(String),
}

/// The authority of a mesh with its private key. Shows nothing of the key.
pub struct MeshCa {
    key: CaKey,
    /// DER of the signing certificate's subject.
    subject: Vec<u8>,
    /// Subject key identifier of the signing certificate, if it has one.
    key_id: Option<Vec<u8>>,
    chain_pem: Vec<u8>,
}

impl MeshCa {
    /// Reads an authority from the PEM of its certificates and of its key. The first certificate signs; proxies trust
    /// all of them (mesh-traffic §1.3).
    ///
    /// # Errors
    /// The first of what [`problems`] finds.
    pub fn from_pem(chain_pem: &[u8], key_pem: &[u8]) -> Result<Self, MeshCaError> {
        let (chain, key) = read(chain_pem, key_pem)?;
        if let Some(problem) = judge(&chain, &key).into_iter().next() {
            return Err(problem);
        }
        let signing = chain.first().ok_or(MeshCaError::NoCertificate)?;
        let signing = parse(0, signing)?;
        let key_id =
            signing
                .iter_extensions()
                .find_map(|extension| match extension.parsed_extension() {
                    ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
                    _ => None,
                });
        Ok(Self {
            subject: signing.subject().as_raw().to_vec(),
            key_id,
            key,
            chain_pem: chain_pem.to_vec(),
        })
    }

    /// Certificates that proxies trust: the PEM as it was given.
    pub fn chain_pem(&self) -> &[u8] {
        &self.chain_pem
    }
}

impl fmt::Debug for MeshCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MeshCa(…)")
    }
}

/// Problems of a certificate chain and its key, all of them, in order of the chain (resources §3.4, second stage).
pub fn problems(chain_pem: &[u8], key_pem: &[u8]) -> Vec<MeshCaError> {
    match read(chain_pem, key_pem) {
        Ok((chain, key)) => judge(&chain, &key),
        Err(error) => vec![error],
    }
}

fn read(
    chain_pem: &[u8],
    key_pem: &[u8],
) -> Result<(Vec<CertificateDer<'static>>, CaKey), MeshCaError> {
    let chain = certificates_from_pem(chain_pem).map_err(|_| MeshCaError::NoCertificate)?;
    let key = key_from_pem(key_pem)
        .map_err(|_| MeshCaError::Key("there is no private key in the PEM text".to_owned()))?;
    Ok((chain, CaKey::new(&key)?))
}

fn judge(chain: &[CertificateDer<'_>], key: &CaKey) -> Vec<MeshCaError> {
    let mut problems = Vec::new();
    for (index, certificate) in chain.iter().enumerate() {
        match parse(index, certificate) {
            Ok(certificate) => problems.extend(usages(index, &certificate)),
            Err(error) => {
                problems.push(error);
                return problems;
            }
        }
        if index == 0 && !key.is_of(certificate) {
            return vec![MeshCaError::Mismatch];
        }
    }
    problems
}

fn parse<'a>(
    index: usize,
    certificate: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, MeshCaError> {
    X509Certificate::from_der(certificate)
        .map(|(_, certificate)| certificate)
        .map_err(|error| MeshCaError::Chain {
            index,
            reason: format!("it does not parse: {error}"),
        })
}

/// Faults in the usages of a certificate that is to sign others (mesh-traffic §1.3).
fn usages(index: usize, certificate: &X509Certificate<'_>) -> Vec<MeshCaError> {
    let usage = certificate.key_usage().ok().flatten();
    let has = |wanted: fn(&x509_parser::extensions::KeyUsage) -> bool| {
        usage.as_ref().is_some_and(|usage| wanted(usage.value))
    };
    let rules = [
        (
            !certificate.is_ca(),
            "basic constraint 'CA' must be set to 'true' (see X509-SVID: 4.1. Basic Constraints)",
        ),
        (
            !has(x509_parser::extensions::KeyUsage::key_cert_sign),
            "key usage extension 'keyCertSign' must be set (see X509-SVID: 4.3. Key Usage)",
        ),
        (
            has(x509_parser::extensions::KeyUsage::key_agreement),
            "key usage extension 'keyAgreement' must NOT be set (see X509-SVID: Appendix A. X.509 Field Reference)",
        ),
    ];
    rules
        .into_iter()
        .filter(|(broken, _)| *broken)
        .map(|(_, reason)| MeshCaError::Chain {
            index,
            reason: reason.to_owned(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
