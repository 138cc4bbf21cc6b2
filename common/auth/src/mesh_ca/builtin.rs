//! Generates a builtin mesh CA with the same certificate profile as Kuma (mesh-traffic §1.2).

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

/// The certificate and key of a new CA, in the format stored in its two Secrets.
#[derive(Clone)]
pub struct CaKeyPair {
    /// PEM `CERTIFICATE`.
    pub certificate_pem: String,
    /// PEM `RSA PRIVATE KEY`.
    pub key_pem: String,
}

impl fmt::Debug for CaKeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CaKeyPair(…)")
    }
}

/// Generates a CA for `mesh`. A large key takes seconds of CPU time, so do not call this on an
/// async worker.
///
/// # Errors
/// Fails if the system random number generator fails or the mesh name cannot be encoded in a
/// certificate.
pub fn generate(
    mesh: &str,
    bits: u32,
    lifetime: Duration,
    now: Timestamp,
) -> Result<CaKeyPair, MeshCaError> {
    let bits = usize::try_from(bits).map_err(generate_error)?;
    let private = rsa::PrivateKey::new(&mut SysRng, bits).map_err(generate_error)?;
    let key_pem = private
        .to_pkcs1_pem(LineEnding::LF)
        .map_err(generate_error)?
        .to_string();
    let key = CaKey::new(&key_from_pem(key_pem.as_bytes()).map_err(generate_error)?)?;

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
    let uri = Ia5String::try_from(format!("spiffe://{mesh}")).map_err(generate_error)?;
    params.subject_alt_names = vec![SanType::URI(uri)];
    set_validity(&mut params, now, lifetime)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let certificate = params.self_signed(&key).map_err(generate_error)?;
    Ok(CaKeyPair {
        certificate_pem: certificate.pem(),
        key_pem,
    })
}

fn generate_error(error: impl fmt::Display) -> MeshCaError {
    MeshCaError::Generate(error.to_string())
}
