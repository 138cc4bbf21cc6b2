//! Issues the certificates of listeners and backends, from a CA that the test's client trusts.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

use crate::model::{Certificate, HOSTNAME, Hostname};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Remaining lifetime of [`Certificate::ExpiresWhileServed`].
pub(crate) const SHORT_LIFETIME: Duration = Duration::from_secs(4);

/// The contents of a Secret.
#[derive(Clone)]
pub(crate) struct Issued {
    pub(crate) pem: String,
    /// The certificate that a client receives once the Secret is in effect.
    pub(crate) leaf: CertificateDer<'static>,
}

impl Issued {
    /// Returns a TLS server that presents the certificate.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        let chain = CertificateDer::pem_slice_iter(self.pem.as_bytes()).map(Result::unwrap);
        let key = PrivateKeyDer::from_pem_slice(self.pem.as_bytes()).unwrap();
        let builder = ServerConfig::builder().with_no_client_auth();
        Arc::new(builder.with_single_cert(chain.collect(), key).unwrap()).into()
    }
}

pub(crate) struct Ca(CertifiedIssuer<'static, KeyPair>);

impl Ca {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::self_signed(ca_params("root"), key).unwrap())
    }

    pub(crate) fn root(&self) -> CertificateDer<'static> {
        self.0.der().clone()
    }

    pub(crate) fn root_pem(&self) -> String {
        self.0.pem()
    }

    /// Issues a certificate through a new intermediate CA.
    pub(crate) fn issue(&self, kind: Certificate, hostname: Hostname) -> Issued {
        let now = date_time_ymd(1970, 1, 1) + SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let mut intermediate = ca_params("intermediate");
        if kind == Certificate::ExpiredIntermediate {
            intermediate.not_after = now - DAY;
        }
        let intermediate_key = KeyPair::generate().unwrap();
        let intermediate = CertifiedIssuer::signed_by(intermediate, intermediate_key, &self.0);
        let intermediate = intermediate.unwrap();

        let name = match (kind, hostname) {
            (Certificate::WrongHostname, _) => "shop.example.org",
            (_, Hostname::WildcardOnListeners) => "*.example.com",
            _ => HOSTNAME,
        };
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        (params.not_before, params.not_after) = match kind {
            Certificate::ExpiresTomorrow => (now - DAY * 89, now + DAY),
            Certificate::ExpiresWhileServed => (now - DAY * 90, now + SHORT_LIFETIME),
            Certificate::Expired => (now - DAY * 91, now - DAY),
            Certificate::NotYetValid => (now + DAY * 10, now + DAY * 100),
            _ => (now - DAY, now + DAY * 89),
        };
        let key = KeyPair::generate().unwrap();
        let leaf = params.signed_by(&key, &intermediate).unwrap();
        let key = match kind {
            Certificate::MissingKey => String::new(),
            Certificate::MismatchedKey => KeyPair::generate().unwrap().serialize_pem(),
            _ => key.serialize_pem(),
        };
        Issued {
            pem: format!("{}{}{key}", leaf.pem(), intermediate.pem()),
            leaf: leaf.der().clone(),
        }
    }
}

fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}
