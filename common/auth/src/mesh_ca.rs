//! Mesh CAs. The global control plane generates them, and zones use them to issue workload
//! certificates (mesh-traffic §1.2-§1.4).
//!
//! The CA settings of a Mesh are parsed in `torii_resource::mesh_ca`. This module reads no
//! resources and stores nothing.

mod builtin;
mod issue;
mod key;
mod sign;

use std::fmt;

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer as _, X509Certificate};

pub use builtin::{CaKeyPair, generate};
pub use issue::{ProxyCertificateRequest, WorkloadCertificate};

use crate::tls::{certificates_from_pem, key_from_pem};
use key::CaKey;

/// An error loading, generating or using a mesh CA.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MeshCaError {
    /// The PEM data contains no certificate.
    #[error("no certificate found in PEM data")]
    NoCertificate,
    /// The PEM data contains no private key, or the key type is unsupported.
    #[error("{0}")]
    Key(String),
    /// A certificate in the chain is not a valid CA certificate.
    #[error("invalid certificate at index {index} of the chain: {reason}")]
    Chain {
        /// Zero-based index of the certificate.
        index: usize,
        /// Why the certificate is invalid.
        reason: String,
    },
    /// The private key does not match the certificate.
    #[error("private key does not match the first certificate")]
    Mismatch,
    /// A certificate could not be generated.
    #[error("failed to generate certificate: {0}")]
    Generate(String),
}

/// A mesh CA with its private key. Its `Debug` output is redacted.
pub struct MeshCa {
    key: CaKey,
    /// DER-encoded subject of the signing certificate.
    subject: Vec<u8>,
    /// Subject key identifier of the signing certificate, if it has one.
    key_id: Option<Vec<u8>>,
    /// Start of the signing certificate's validity, in Unix seconds.
    not_before: u64,
    chain_pem: Vec<u8>,
}

impl MeshCa {
    /// Loads a CA from a PEM certificate chain and private key. The first certificate signs, and
    /// proxies trust all of them (mesh-traffic §1.3).
    ///
    /// # Errors
    /// Returns the first error that [`problems`] would report.
    pub fn from_pem(chain_pem: &[u8], key_pem: &[u8]) -> Result<Self, MeshCaError> {
        let (chain, key) = parse_pem(chain_pem, key_pem)?;
        if let Some(problem) = validate_chain(&chain, &key).into_iter().next() {
            return Err(problem);
        }
        let signing = chain.first().ok_or(MeshCaError::NoCertificate)?;
        let signing = parse_certificate(0, signing)?;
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
            not_before: u64::try_from(signing.validity().not_before.timestamp())
                .unwrap_or_default(),
            key,
            chain_pem: chain_pem.to_vec(),
        })
    }

    /// Returns the certificates that proxies trust, exactly as they were provided.
    pub fn chain_pem(&self) -> &[u8] {
        &self.chain_pem
    }
}

impl fmt::Debug for MeshCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MeshCa(…)")
    }
}

/// Validates a certificate chain and its key, and returns all errors in chain order
/// (resources §3.4, second stage).
pub fn problems(chain_pem: &[u8], key_pem: &[u8]) -> Vec<MeshCaError> {
    match parse_pem(chain_pem, key_pem) {
        Ok((chain, key)) => validate_chain(&chain, &key),
        Err(error) => vec![error],
    }
}

/// Checks that proxies would accept at `now` what this chain signs. Kuma does not check this, so it
/// is not among the [`problems`].
///
/// # Errors
/// Fails if a certificate is not valid at `now`, or constrains URIs. A proxy's certificate has one for
/// each of its tags.
pub fn check_usable(chain_pem: &[u8], now: jiff::Timestamp) -> Result<(), MeshCaError> {
    let chain = certificates_from_pem(chain_pem).map_err(|_| MeshCaError::NoCertificate)?;
    for (index, certificate) in chain.iter().enumerate() {
        let certificate = parse_certificate(index, certificate)?;
        let from = certificate.validity().not_before;
        let until = certificate.validity().not_after;
        let constraints = certificate.name_constraints().ok().flatten();
        let mut subtrees = constraints
            .iter()
            .flat_map(|constraints| {
                [
                    &constraints.value.permitted_subtrees,
                    &constraints.value.excluded_subtrees,
                ]
            })
            .flatten()
            .flatten();
        let reason = if !(from.timestamp()..until.timestamp()).contains(&now.as_second()) {
            format!("it is valid only from {from} to {until}")
        } else if subtrees.any(|subtree| matches!(subtree.base, GeneralName::URI(_))) {
            "name constraints on URIs are not supported".to_owned()
        } else {
            continue;
        };
        return Err(MeshCaError::Chain { index, reason });
    }
    Ok(())
}

fn parse_pem(
    chain_pem: &[u8],
    key_pem: &[u8],
) -> Result<(Vec<CertificateDer<'static>>, CaKey), MeshCaError> {
    let chain = certificates_from_pem(chain_pem).map_err(|_| MeshCaError::NoCertificate)?;
    let key = key_from_pem(key_pem)
        .map_err(|_| MeshCaError::Key("no private key found in PEM data".to_owned()))?;
    Ok((chain, CaKey::new(&key)?))
}

fn validate_chain(chain: &[CertificateDer<'_>], key: &CaKey) -> Vec<MeshCaError> {
    let mut problems = Vec::new();
    for (index, certificate) in chain.iter().enumerate() {
        match parse_certificate(index, certificate) {
            Ok(certificate) => problems.extend(validate_usages(index, &certificate)),
            Err(error) => {
                problems.push(error);
                return problems;
            }
        }
        if index == 0 && !key.matches_certificate(certificate) {
            return vec![MeshCaError::Mismatch];
        }
    }
    problems
}

fn parse_certificate<'a>(
    index: usize,
    certificate: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, MeshCaError> {
    X509Certificate::from_der(certificate)
        .map(|(_, certificate)| certificate)
        .map_err(|error| MeshCaError::Chain {
            index,
            reason: format!("failed to parse certificate: {error}"),
        })
}

/// Checks the basic constraints and key usages of a CA certificate (mesh-traffic §1.3).
fn validate_usages(index: usize, certificate: &X509Certificate<'_>) -> Vec<MeshCaError> {
    let usage = certificate.key_usage().ok().flatten();
    let has_usage = |flag: fn(&x509_parser::extensions::KeyUsage) -> bool| {
        usage.as_ref().is_some_and(|usage| flag(usage.value))
    };
    let rules = [
        (
            !certificate.is_ca(),
            "basic constraint 'CA' must be set to 'true' (see X509-SVID: 4.1. Basic Constraints)",
        ),
        (
            !has_usage(x509_parser::extensions::KeyUsage::key_cert_sign),
            "key usage extension 'keyCertSign' must be set (see X509-SVID: 4.3. Key Usage)",
        ),
        (
            has_usage(x509_parser::extensions::KeyUsage::key_agreement),
            "key usage extension 'keyAgreement' must NOT be set (see X509-SVID: Appendix A. X.509 Field Reference)",
        ),
    ];
    rules
        .into_iter()
        .filter(|(violated, _)| *violated)
        .map(|(_, reason)| MeshCaError::Chain {
            index,
            reason: reason.to_owned(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
