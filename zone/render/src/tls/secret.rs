//! Renders SDS secrets (gateway-xds §7, mesh-traffic §1.6).

use torii_ir::{Certificate, SanMatch, SecretContent, SecretName, SecretString};
use torii_proto::envoy::config::core::v3::DataSource;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::secret::Type;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, GenericSecret, Secret, TlsCertificate,
};

use crate::resource::XdsResource;
use crate::tls::context;

/// Builds a listener certificate, a CA bundle or the secret of a filter.
pub fn render(name: &SecretName, content: &SecretContent) -> XdsResource {
    match content {
        SecretContent::Certificate(certificate) => {
            to_resource(name, Type::TlsCertificate(inline_certificate(certificate)))
        }
        SecretContent::TrustBundle(pem) => trust_bundle(name, pem.expose()),
        SecretContent::PeerTrust(pem, uris) => peer_trust(name, pem.expose(), uris),
        SecretContent::Generic(value) => {
            let secret = GenericSecret {
                secret: crate::wire::inline(value.expose()),
                ..GenericSecret::default()
            };
            to_resource(name, Type::GenericSecret(secret))
        }
    }
}

pub(super) fn inline_certificate(certificate: &Certificate) -> TlsCertificate {
    let text = |text: &str| data_source(Specifier::InlineString(text.to_owned()));
    TlsCertificate {
        certificate_chain: text(&certificate.chain),
        private_key: text(certificate.key.expose()),
        ..TlsCertificate::default()
    }
}

/// Builds the secret of the proxy's identity certificate and chain in `mesh`.
pub fn identity(mesh: &str, chain: &str, key: &SecretString) -> XdsResource {
    certificate_secret(&SecretName::identity(mesh), chain, key)
}

/// Builds the secret of the certificate that an ingress presents to its tunnel peer.
pub fn tunnel(chain: &str, key: &SecretString) -> XdsResource {
    certificate_secret(&SecretName::tunnel(), chain, key)
}

fn certificate_secret(name: &SecretName, chain: &str, key: &SecretString) -> XdsResource {
    let bytes = |text: &str| data_source(Specifier::InlineBytes(text.as_bytes().to_vec()));
    to_resource(
        name,
        Type::TlsCertificate(TlsCertificate {
            certificate_chain: bytes(chain),
            private_key: bytes(key.expose()),
            ..TlsCertificate::default()
        }),
    )
}

/// Builds the secret of a CA bundle in PEM format.
pub fn trust_bundle(name: &SecretName, pem: &str) -> XdsResource {
    peer_trust(name, pem, &[])
}

fn peer_trust(name: &SecretName, pem: &str, uris: &[SanMatch]) -> XdsResource {
    to_resource(
        name,
        Type::ValidationContext(CertificateValidationContext {
            trusted_ca: data_source(Specifier::InlineBytes(pem.into())),
            match_typed_subject_alt_names: context::uri_matchers(uris),
            ..CertificateValidationContext::default()
        }),
    )
}

/// Builds an inline data source.
pub(super) fn data_source(specifier: Specifier) -> Option<DataSource> {
    Some(DataSource {
        specifier: Some(specifier),
        ..DataSource::default()
    })
}

fn to_resource(name: &SecretName, content: Type) -> XdsResource {
    let secret = Secret {
        name: name.as_str().to_owned(),
        r#type: Some(content),
    };
    XdsResource::new(name.as_str(), &secret)
}
