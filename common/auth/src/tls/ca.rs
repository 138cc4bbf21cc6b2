//! A certificate authority that issues certificates for nodes and servers.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use jiff::Timestamp;
use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData as _,
    SanType, date_time_ymd,
};
use rustls::pki_types::CertificateDer;

use super::certificate::CertificateInfo;
use super::crypto::generate_key;
use super::error::TlsError;
use super::pem::{certificates_from_pem, encode_pem};

/// Lifetime of a certificate that nothing renews, such as a CA that clients keep in a file. Its expiry
/// could only cause an outage. It is also backdated to 2020, so that it is valid even if the clock
/// was wrong when it was issued.
pub const PERMANENT: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// Certificates are backdated by this much to tolerate clock skew.
const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(3600);

/// A CA with its private key. Its `Debug` output omits the key.
pub struct Ca {
    common_name: String,
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate with its private key.
#[derive(Clone)]
pub struct IssuedCertificate {
    /// The certificate in PEM, without the CA certificate.
    pub certificate_pem: String,
    /// The private key in PKCS#8 PEM.
    pub key_pem: String,
}

impl IssuedCertificate {
    /// Parses PEM data that contains a certificate followed by its key.
    pub fn from_pem(text: &str) -> Result<Self, TlsError> {
        let blocks = pem::parse_many(text).map_err(|_| TlsError::NoPem("certificate"))?;
        let key = blocks
            .iter()
            .position(|block| block.tag() == "PRIVATE KEY")
            .ok_or(TlsError::NoPem("private key"))?;
        let certificate_pem: String = blocks[..key].iter().map(encode_pem).collect();
        certificates_from_pem(certificate_pem.as_bytes())?;
        Ok(Self {
            certificate_pem,
            key_pem: encode_pem(&blocks[key]),
        })
    }

    /// Returns the SHA-256 hash of the public key in unpadded URL-safe base64.
    ///
    /// # Errors
    /// Fails if the certificate cannot be parsed.
    pub fn key_pin(&self) -> Result<String, TlsError> {
        let certificate = certificates_from_pem(self.certificate_pem.as_bytes())?.swap_remove(0);
        Ok(CertificateInfo::parse(&certificate)?.key_pin())
    }
}

/// A private key and a certificate signing request (CSR) for [`Ca::sign_request`].
pub struct CertificateRequest {
    /// The CSR in PEM.
    pub request_pem: String,
    /// The private key in PKCS#8 PEM. It is never sent to the CA.
    pub key_pem: String,
}

impl CertificateRequest {
    /// Generates a key and a CSR for it.
    ///
    /// # Errors
    /// Fails if the system random number generator fails.
    pub fn generate() -> Result<Self, TlsError> {
        Self::from_key_pair(&generate_key().map_err(generate_error)?)
    }

    /// Creates a CSR for an existing key, to renew its certificate.
    ///
    /// # Errors
    /// Fails if `key_pem` is not a valid private key.
    pub fn for_key(key_pem: &str) -> Result<Self, TlsError> {
        Self::from_key_pair(
            &KeyPair::from_pem(key_pem).map_err(|_| TlsError::NoPem("private key"))?,
        )
    }

    fn from_key_pair(key: &KeyPair) -> Result<Self, TlsError> {
        let request = CertificateParams::default()
            .serialize_request(key)
            .map_err(generate_error)?;
        Ok(Self {
            request_pem: request.pem().map_err(generate_error)?,
            key_pem: key.serialize_pem(),
        })
    }
}

impl fmt::Debug for CertificateRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CertificateRequest(…)")
    }
}

impl Ca {
    /// Generates an ECDSA P-256 CA with the lifetime [`PERMANENT`].
    ///
    /// # Errors
    /// Fails if the system random number generator fails or the name cannot be encoded.
    pub fn generate(common_name: &str, now: Timestamp) -> Result<Self, TlsError> {
        let key = generate_key().map_err(generate_error)?;
        let mut params = base_params(common_name, now, PERMANENT)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(generate_error)?;
        Ok(Self {
            common_name: common_name.to_owned(),
            certificate: certificate.der().clone(),
            certificate_pem: certificate.pem(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Loads a CA from its PEM certificate and key.
    ///
    /// # Errors
    /// Fails if either cannot be parsed, the certificate is not a CA certificate, or the key does
    /// not match it.
    pub fn from_pem(certificate_pem: &str, key_pem: &str) -> Result<Self, TlsError> {
        let certificate = certificates_from_pem(certificate_pem.as_bytes())?.swap_remove(0);
        let info = CertificateInfo::parse(&certificate)?;
        if !info.is_ca {
            return Err(TlsError::NotCa(info.common_name));
        }
        let key = KeyPair::from_pem(key_pem).map_err(|_| TlsError::NoPem("CA private key"))?;
        if key.subject_public_key_info() != info.public_key {
            return Err(TlsError::KeyMismatch(info.common_name));
        }
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(generate_error)?;
        Ok(Self {
            common_name: info.common_name,
            certificate,
            certificate_pem: certificate_pem.to_owned(),
            issuer,
        })
    }

    /// Generates a key and issues a certificate for both server and client authentication. `names`
    /// lists the DNS and IP SANs.
    ///
    /// # Errors
    /// Fails if a name is invalid or `common_name` equals the CA's common name.
    pub fn issue<'a>(
        &self,
        common_name: &str,
        names: impl IntoIterator<Item = &'a str>,
        validity: Duration,
        now: Timestamp,
    ) -> Result<IssuedCertificate, TlsError> {
        let key = generate_key().map_err(generate_error)?;
        let params = self.leaf_params(common_name, names, validity, now)?;
        let certificate = params
            .signed_by(&key, &self.issuer)
            .map_err(generate_error)?;
        Ok(IssuedCertificate {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
        })
    }

    /// Like [`Ca::issue`], but for the public key in `request`, the PEM of a
    /// [`CertificateRequest`]. All other fields of the CSR are ignored.
    ///
    /// # Errors
    /// Fails if the CSR is malformed or its signature is invalid, and in the same cases as
    /// [`Ca::issue`].
    pub fn sign_request<'a>(
        &self,
        request: &str,
        common_name: &str,
        names: impl IntoIterator<Item = &'a str>,
        validity: Duration,
        now: Timestamp,
    ) -> Result<String, TlsError> {
        let mut request = CertificateSigningRequestParams::from_pem(request)
            .map_err(|error| TlsError::Request(error.to_string()))?;
        request.params = self.leaf_params(common_name, names, validity, now)?;
        let certificate = request.signed_by(&self.issuer).map_err(generate_error)?;
        Ok(certificate.pem())
    }

    fn leaf_params<'a>(
        &self,
        common_name: &str,
        names: impl IntoIterator<Item = &'a str>,
        validity: Duration,
        now: Timestamp,
    ) -> Result<CertificateParams, TlsError> {
        if common_name == self.common_name {
            return Err(TlsError::SameName(common_name.to_owned()));
        }
        let mut params = base_params(common_name, now, validity)?;
        // rcgen writes a subject key identifier only if this is explicit.
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.subject_alt_names = names.into_iter().map(parse_san).collect::<Result<_, _>>()?;
        Ok(params)
    }

    /// Returns the CA certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Returns the CA certificate in PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the CA's private key in PKCS#8 PEM. Store it only in a file that other users cannot
    /// read.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }
}

impl fmt::Debug for Ca {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ca").field(&self.common_name).finish()
    }
}

impl fmt::Debug for IssuedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IssuedCertificate(…)")
    }
}

fn base_params(
    common_name: &str,
    now: Timestamp,
    validity: Duration,
) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "Torii");
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    let unix_seconds = u64::try_from(now.as_second()).map_err(|_| TlsError::Validity(validity))?;
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(unix_seconds);
    // X.509 dates end at the year 9999, and a century is enough.
    if validity > PERMANENT {
        return Err(TlsError::Validity(validity));
    }
    params.not_before = now - CLOCK_SKEW_ALLOWANCE;
    if validity == PERMANENT {
        params.not_before = params.not_before.min(date_time_ymd(2020, 1, 1));
    }
    params.not_after = now + validity;
    Ok(params)
}

/// Checks that `name` is a valid DNS or IP subject alternative name.
///
/// # Errors
/// Returns [`TlsError::Name`] otherwise.
pub fn check_name(name: &str) -> Result<(), TlsError> {
    parse_san(name).map(drop)
}

fn parse_san(name: &str) -> Result<SanType, TlsError> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok(SanType::IpAddress(address));
    }
    let is_valid = !name.is_empty()
        && name.len() <= 253
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '*'));
    match Ia5String::try_from(name) {
        Ok(dns) if is_valid => Ok(SanType::DnsName(dns)),
        _ => Err(TlsError::Name(name.to_owned())),
    }
}

fn generate_error(error: rcgen::Error) -> TlsError {
    TlsError::Generate(error.to_string())
}
