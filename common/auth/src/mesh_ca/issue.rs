//! Issues workload certificates for proxies (mesh-traffic §1.4).
//!
//! Unlike Kuma, which uses RSA 2048, Torii uses ECDSA P-256 keys. Every Envoy version accepts them,
//! and generating one takes 0.05 ms of CPU time instead of 100 ms. Each proxy needs a new key
//! several times a day.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use pem::{EncodeConfig, LineEnding, Pem};
use rcgen::string::Ia5String;
use rcgen::{
    CertificateParams, DistinguishedName, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod,
    KeyUsagePurpose, SanType, date_time_ymd,
};

use super::sign::{PlaceholderSigner, sign};
use super::{MeshCa, MeshCaError};

/// Certificates are backdated by this much to tolerate clock skew.
const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(10);
/// Keeps the expiry well before the year 9999, the latest that X.509 can represent.
const MAX_LIFETIME: Duration = Duration::from_secs(1000 * 365 * 24 * 3600);

/// Parameters of a workload certificate.
#[derive(Clone, Copy, Debug)]
pub struct ProxyCertificateRequest<'a> {
    /// URI SANs, in order.
    pub uris: &'a [String],
    /// How long the certificate is valid, starting at `now`.
    pub lifetime: Duration,
    /// The current time.
    pub now: Timestamp,
}

/// A workload certificate with its private key. Its `Debug` output omits the key.
#[derive(Clone, PartialEq, Eq)]
pub struct WorkloadCertificate {
    /// The leaf certificate in PEM. The CA is omitted because proxies already have it
    /// (mesh-traffic §1.3).
    pub chain_pem: String,
    /// The private key in PKCS#8 PEM.
    pub key_pem: String,
    /// When the certificate expires.
    pub not_after: Timestamp,
}

impl fmt::Debug for WorkloadCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkloadCertificate")
            .field("not_after", &self.not_after)
            .finish_non_exhaustive()
    }
}

impl MeshCa {
    /// Generates a key and issues a certificate for it. This takes 1-2 ms of CPU time, so do not
    /// issue large batches on an async worker.
    ///
    /// # Errors
    /// Fails if a URI cannot be encoded in a certificate.
    pub fn issue(
        &self,
        request: ProxyCertificateRequest<'_>,
    ) -> Result<WorkloadCertificate, MeshCaError> {
        let key = crate::tls::generate_key().map_err(generate_error)?;
        // `sign` fills in the issuer name.
        let mut ca_params = CertificateParams::default();
        if let Some(key_id) = &self.key_id {
            ca_params.key_identifier_method = KeyIdMethod::PreSpecified(key_id.clone());
        }
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.subject_alt_names = request.uris.iter().map(uri_san).collect::<Result<_, _>>()?;
        set_validity(&mut params, request.now, request.lifetime)?;
        // The key is new, so an early start grants nothing. It makes the certificate valid for peers
        // however far this host's clock is ahead.
        let ca_start = date_time_ymd(1970, 1, 1) + Duration::from_secs(self.not_before);
        params.not_before = params.not_before.min(ca_start);
        params.is_ca = IsCa::ExplicitNoCa;
        // The extension can only refer to a CA that has a subject key identifier.
        params.use_authority_key_identifier_extension = self.key_id.is_some();
        params.key_usages = vec![
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::KeyEncipherment,
            KeyUsagePurpose::KeyAgreement,
        ];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let issuer = Issuer::from_params(&ca_params, PlaceholderSigner(&self.key));
        let unsigned = params.signed_by(&key, &issuer).map_err(generate_error)?;
        let certificate = sign(unsigned.der(), &self.subject, &self.key)
            .ok_or_else(|| generate_error("signing with the CA key failed"))?;
        Ok(WorkloadCertificate {
            chain_pem: encode_pem(&certificate),
            key_pem: key.serialize_pem(),
            not_after: expiry(request.now, request.lifetime)?,
        })
    }
}

/// Encodes a DER certificate as PEM.
fn encode_pem(certificate: &[u8]) -> String {
    pem::encode_config(
        &Pem::new("CERTIFICATE", certificate),
        EncodeConfig::new().set_line_ending(LineEnding::LF),
    )
}

fn uri_san(text: &String) -> Result<SanType, MeshCaError> {
    Ia5String::try_from(text.as_str())
        .map(SanType::URI)
        .map_err(|_| MeshCaError::Generate(format!("URI `{text}` contains non-ASCII characters")))
}

/// Sets the validity period from slightly before `now` to `now + lifetime`.
pub(super) fn set_validity(
    params: &mut CertificateParams,
    now: Timestamp,
    lifetime: Duration,
) -> Result<(), MeshCaError> {
    let unix_seconds = u64::try_from(now.as_second()).map_err(generate_error)?;
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(unix_seconds);
    if lifetime > MAX_LIFETIME {
        return Err(generate_error("lifetime exceeds 1000 years"));
    }
    params.not_before = now - CLOCK_SKEW_ALLOWANCE;
    params.not_after = now + lifetime;
    Ok(())
}

fn expiry(now: Timestamp, lifetime: Duration) -> Result<Timestamp, MeshCaError> {
    now.checked_add(lifetime).map_err(generate_error)
}

fn generate_error(error: impl fmt::Display) -> MeshCaError {
    MeshCaError::Generate(error.to_string())
}
