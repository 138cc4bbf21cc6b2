//! Certificates for proxies (mesh-traffic §1.4).
//!
//! DEVIATE: their keys are ECDSA P-256, where Kuma makes RSA 2048 keys. Every Envoy takes them, and one is made in a
//! twentieth of a millisecond instead of a tenth of a second of CPU time, for each proxy and several times a day.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use rcgen::string::Ia5String;
use rcgen::{
    CertificateParams, DistinguishedName, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod,
    KeyPair, KeyUsagePurpose, SanType, date_time_ymd,
};

use super::sign::{Unsigned, sign};
use super::{MeshCa, MeshCaError};

/// Time by which certificates are dated back, for clocks that differ.
const SLACK: Duration = Duration::from_secs(10);
/// The end of what X.509 can say is the year 9999.
const LONGEST: Duration = Duration::from_secs(1000 * 365 * 24 * 3600);

/// Identity that a proxy needs a certificate for.
#[derive(Clone, Copy, Debug)]
pub struct ProxyCertificateRequest<'a> {
    /// URIs that it is to prove, in order.
    pub uris: &'a [String],
    /// Validity of the certificate, from now on.
    pub lifetime: Duration,
    /// The time now.
    pub now: Timestamp,
}

/// A certificate with its private key. Shows nothing of the key.
#[derive(Clone, PartialEq, Eq)]
pub struct WorkloadCertificate {
    /// PEM of the certificate alone: proxies know the authority (mesh-traffic §1.3).
    pub chain_pem: String,
    /// PEM (PKCS#8) of the private key.
    pub key_pem: String,
    /// End of the validity.
    pub not_after: Timestamp,
}

impl fmt::Debug for WorkloadCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IssuedToProxy")
            .field("not_after", &self.not_after)
            .finish_non_exhaustive()
    }
}

impl MeshCa {
    /// A new key and its certificate. Takes a millisecond or two of CPU time: many of them not on an async worker.
    ///
    /// # Errors
    /// When a URI cannot be in a certificate.
    pub fn issue(
        &self,
        request: ProxyCertificateRequest<'_>,
    ) -> Result<WorkloadCertificate, MeshCaError> {
        let key = KeyPair::generate().map_err(make)?;
        // Its name is put in when it signs.
        let mut authority = CertificateParams::default();
        if let Some(key_id) = &self.key_id {
            authority.key_identifier_method = KeyIdMethod::PreSpecified(key_id.clone());
        }
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.subject_alt_names = request.uris.iter().map(uri).collect::<Result<_, _>>()?;
        set_validity(&mut params, request.now, request.lifetime)?;
        params.is_ca = IsCa::ExplicitNoCa;
        // Only an authority with an identifier can be named by it.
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
        let issuer = Issuer::from_params(&authority, Unsigned(&self.key));
        let unsigned = params.signed_by(&key, &issuer).map_err(make)?;
        let certificate = sign(unsigned.der(), &self.subject, &self.key)
            .ok_or_else(|| make("the authority's key does not sign"))?;
        Ok(WorkloadCertificate {
            chain_pem: pem(&certificate),
            key_pem: key.serialize_pem(),
            not_after: end(request.now, request.lifetime)?,
        })
    }
}

/// PEM of a certificate.
fn pem(certificate: &[u8]) -> String {
    let mut pem = "-----BEGIN CERTIFICATE-----\n".to_owned();
    for (index, letter) in STANDARD.encode(certificate).chars().enumerate() {
        if index > 0 && index % 64 == 0 {
            pem.push('\n');
        }
        pem.push(letter);
    }
    pem + "\n-----END CERTIFICATE-----\n"
}

fn uri(text: &String) -> Result<SanType, MeshCaError> {
    Ia5String::try_from(text.as_str())
        .map(SanType::URI)
        .map_err(|_| MeshCaError::Make(format!("`{text}` cannot be in a certificate: not ASCII")))
}

/// Writes a validity from a little before `now` until `lifetime` after it.
pub(super) fn set_validity(
    params: &mut CertificateParams,
    now: Timestamp,
    lifetime: Duration,
) -> Result<(), MeshCaError> {
    let since_1970 = u64::try_from(now.as_second()).map_err(make)?;
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(since_1970);
    if lifetime > LONGEST {
        return Err(make("a validity of more than a thousand years"));
    }
    params.not_before = now - SLACK;
    params.not_after = now + lifetime;
    Ok(())
}

fn end(now: Timestamp, lifetime: Duration) -> Result<Timestamp, MeshCaError> {
    now.checked_add(lifetime).map_err(make)
}

fn make(error: impl fmt::Display) -> MeshCaError {
    MeshCaError::Make(error.to_string())
}
