//! Names the SDS secrets of listener certificates (gateway-xds §7.1).

use std::fmt;

use sha2::{Digest as _, Sha256};

use torii_ir::SecretName;

use crate::tls::ServerCertificate;

/// The `DataSource` kind of a listener certificate and the value that identifies it.
#[derive(Clone, Copy, Debug)]
pub enum CertificateSource<'a> {
    /// Name of a Secret in the gateway's mesh.
    Secret(&'a str),
    /// Path of a file on the control plane.
    File(&'a str),
    /// Inline bytes, identified by the hostnames that the certificate is served for.
    Inline(&'a [&'a str]),
    /// An inline string, identified in the same way.
    InlineString(&'a [&'a str]),
}

/// Returns the name of a listener certificate: `cert.<rsa|ecdsa>:<kind>:<id>`.
pub fn secret_name(source: &CertificateSource<'_>, certificate: &ServerCertificate) -> SecretName {
    let key_type = certificate.key_type.as_str();
    SecretName::new(match source {
        CertificateSource::Secret(name) => format!("cert.{key_type}:secret:{name}"),
        CertificateSource::File(path) => format!("cert.{key_type}:file:{path}"),
        CertificateSource::Inline(hostnames) => {
            inline_name(key_type, "inline", hostnames, certificate)
        }
        CertificateSource::InlineString(hostnames) => {
            inline_name(key_type, "inlineString", hostnames, certificate)
        }
    })
}

/// Returns the name of an inline certificate. It includes a hash of the chain, because two ports
/// can serve the same hostname with different certificates (DO, gateway-xds §7.1).
fn inline_name(
    key_type: &str,
    kind: &str,
    hostnames: &[&str],
    certificate: &ServerCertificate,
) -> String {
    use fmt::Write as _;

    let mut name = format!("cert.{key_type}:{kind}:{}:", hostnames.join(":"));
    for byte in &Sha256::digest(&certificate.chain)[..8] {
        // Writing to a `String` cannot fail.
        let _ = write!(name, "{byte:02x}");
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixture;

    const RSA: &str = fixture!("rsa-2048.crt");
    const RSA_KEY: &str = fixture!("rsa-2048.key");
    const P256: &str = fixture!("prime256v1.crt");
    const P256_KEY: &str = fixture!("prime256v1.key");

    fn certificate(certificate: &str, key: &str) -> ServerCertificate {
        ServerCertificate::parse(format!("{certificate}{key}").as_bytes()).unwrap()
    }

    #[test]
    fn secret_name_includes_key_type_and_source() {
        let rsa = certificate(RSA, RSA_KEY);
        let ecdsa = certificate(P256, P256_KEY);
        let name = |source| secret_name(&source, &rsa).to_string();
        assert_eq!(
            name(CertificateSource::Secret("echo-example-com-server-cert")),
            "cert.rsa:secret:echo-example-com-server-cert"
        );
        assert_eq!(
            name(CertificateSource::File("/certs/server.pem")),
            "cert.rsa:file:/certs/server.pem"
        );
        let hosts = CertificateSource::Inline(&["a.com", "*.b.com"]);
        let inline = name(hosts);
        let hash = inline
            .strip_prefix("cert.rsa:inline:a.com:*.b.com:")
            .unwrap();
        assert_eq!(hash.len(), 16);
        assert_eq!(
            name(CertificateSource::InlineString(&["a.com"])),
            format!("cert.rsa:inlineString:a.com:{hash}")
        );
        assert!(
            secret_name(&hosts, &ecdsa)
                .as_str()
                .starts_with("cert.ecdsa:inline:a.com:")
        );
    }

    #[test]
    fn different_inline_certificates_get_different_names() {
        let hosts = CertificateSource::Inline(&["a.com"]);
        let first = secret_name(&hosts, &certificate(RSA, RSA_KEY));
        let other = certificate(fixture!("rsa-signs-certificates-only.crt"), RSA_KEY);
        assert_ne!(first, secret_name(&hosts, &other));
        assert_eq!(first, secret_name(&hosts, &certificate(RSA, RSA_KEY)));
    }
}
