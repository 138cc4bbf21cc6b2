//! A builtin authority is made (mesh-traffic §1.2): the same certificate that Kuma makes.

use std::fmt;
use std::time::Duration;

use getrandom::SysRng;
use jiff::Timestamp;
use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, KeyUsagePurpose, SanType,
    SerialNumber,
};
use rsa::pkcs1::EncodeRsaPrivateKey as _;
use rsa::pkcs8::LineEnding;

use super::MeshCaError;
use super::issue::set_validity;
use super::key::CaKey;
use crate::tls::key_from_pem;

/// Certificate and key of a new authority, as its two Secrets hold them.
#[derive(Clone)]
pub struct CaKeyPair {
    /// PEM `CERTIFICATE`.
    pub certificate_pem: String,
    /// PEM `RSA PRIVATE KEY`.
    pub key_pem: String,
}

impl fmt::Debug for CaKeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pair(…)")
    }
}

/// A new authority for `mesh`. Takes up to seconds of CPU time for a long key: not on an async worker.
///
/// # Errors
/// When the system has no randomness, or the name of the mesh cannot be in a certificate.
pub fn make(
    mesh: &str,
    bits: u32,
    lifetime: Duration,
    now: Timestamp,
) -> Result<CaKeyPair, MeshCaError> {
    let bits = usize::try_from(bits).map_err(make_error)?;
    let private = rsa::PrivateKey::new(&mut SysRng, bits).map_err(make_error)?;
    let key_pem = private
        .to_pkcs1_pem(LineEnding::LF)
        .map_err(make_error)?
        .to_string();
    let key = CaKey::new(&key_from_pem(key_pem.as_bytes()).map_err(make_error)?)?;

    let mut params = CertificateParams::default();
    params.serial_number = Some(SerialNumber::from_slice(&[0]));
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "Kuma");
    params
        .distinguished_name
        .push(DnType::OrganizationalUnitName, "Mesh");
    params.distinguished_name.push(DnType::CommonName, mesh);
    let uri = Ia5String::try_from(format!("spiffe://{mesh}")).map_err(make_error)?;
    params.subject_alt_names = vec![SanType::URI(uri)];
    set_validity(&mut params, now, lifetime)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let certificate = params.self_signed(&key).map_err(make_error)?;
    Ok(CaKeyPair {
        certificate_pem: certificate.pem(),
        key_pem,
    })
}

fn make_error(error: impl fmt::Display) -> MeshCaError {
    MeshCaError::Make(error.to_string())
}
