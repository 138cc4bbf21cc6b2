//! Tests for certificates, handshakes with and without client certificates, and key files.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
const NAMES: [&str; 3] = ["localhost", "127.0.0.11", "::1"];

fn ca(name: &str) -> Ca {
    Ca::generate(name, Timestamp::now()).unwrap()
}

fn issue_identity(ca: &Ca, name: &str) -> TlsIdentity {
    TlsIdentity::try_from(&ca.issue(name, NAMES, YEAR, Timestamp::now()).unwrap()).unwrap()
}

/// Performs an in-memory handshake. Returns the number of client certificates that the server
/// received, or the handshake error.
async fn handshake(
    server: Arc<ServerConfig>,
    client: ClientConfig,
    name: &str,
) -> Result<usize, String> {
    let (left, right) = tokio::io::duplex(64 * 1024);
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let accepting = tokio::spawn(async move {
        let mut stream = TlsAcceptor::from(server)
            .accept(left)
            .await
            .map_err(|error| error.to_string())?;
        stream
            .write_all(b"x")
            .await
            .map_err(|error| error.to_string())?;
        Ok::<_, String>(stream.get_ref().1.peer_certificates().map_or(0, <[_]>::len))
    });
    let connected = TlsConnector::from(Arc::new(client))
        .connect(name, right)
        .await;
    let read = match connected {
        // In TLS 1.3, a client learns that its certificate was rejected only on its first read.
        Ok(mut stream) => stream
            .read_u8()
            .await
            .map(drop)
            .map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    let certificate_count = accepting.await.unwrap()?;
    read.map(|()| certificate_count)
}

#[tokio::test]
async fn client_verifies_server_ca_and_name() {
    install_provider();
    let ca = ca("ca");
    let trusted = [ca.certificate().clone()];
    let server = server_config(issue_identity(&ca, "node"), ClientAuth::None).unwrap();
    let client = || client_config(&trusted, None, ALPN_ANY).unwrap();
    for name in NAMES {
        assert_eq!(
            handshake(Arc::clone(&server), client(), name).await,
            Ok(0),
            "{name}"
        );
    }
    let error = handshake(Arc::clone(&server), client(), "127.0.0.12")
        .await
        .unwrap_err();
    assert!(!error.is_empty());
    let other = [self::ca("other").certificate().clone()];
    let untrusting_client = client_config(&other, None, ALPN_ANY).unwrap();
    assert!(
        handshake(server, untrusting_client, "localhost")
            .await
            .is_err()
    );
}

/// Uses a self-signed CA certificate as the server certificate, as Kuma does in Universal mode.
#[tokio::test]
async fn pinned_certificate_is_accepted_for_any_name() {
    install_provider();
    let self_signed_server = |ca: &Ca| {
        let identity =
            TlsIdentity::from_pem(ca.certificate_pem().as_bytes(), ca.key_pem().as_bytes());
        server_config(identity.unwrap(), ClientAuth::None).unwrap()
    };
    let kuma = ca("kuma");
    let trusted = [kuma.certificate().clone()];
    let client = || pinned_client_config(&trusted, ALPN_H2).unwrap();
    assert_eq!(
        handshake(self_signed_server(&kuma), client(), "localhost").await,
        Ok(0)
    );
    let plain = client_config(&trusted, None, ALPN_H2).unwrap();
    assert!(
        handshake(self_signed_server(&kuma), plain, "localhost")
            .await
            .is_err()
    );
    let other = handshake(self_signed_server(&ca("kuma")), client(), "localhost").await;
    assert!(
        other.is_err(),
        "a different certificate with the same name must be rejected"
    );

    // Certificates issued by the pinned CA are verified normally, including the name.
    let issued = server_config(issue_identity(&kuma, "node"), ClientAuth::None).unwrap();
    for (name, accepted) in [("localhost", true), ("127.0.0.99", false)] {
        let result = handshake(Arc::clone(&issued), client(), name).await;
        assert_eq!(result.is_ok(), accepted, "{name}: {result:?}");
    }

    let long_ago = Timestamp::from_second(0).unwrap();
    let old = Ca::generate("old", long_ago).unwrap();
    let expired = old.issue("node", NAMES, YEAR, long_ago).unwrap();
    let trusted = certificates_from_pem(expired.certificate_pem.as_bytes()).unwrap();
    let identity = TlsIdentity::from_pem(
        expired.certificate_pem.as_bytes(),
        expired.key_pem.as_bytes(),
    );
    let server = server_config(identity.unwrap(), ClientAuth::None).unwrap();
    let client = pinned_client_config(&trusted, ALPN_H2).unwrap();
    let error = handshake(server, client, "localhost").await.unwrap_err();
    assert!(!error.is_empty(), "expired");
}

#[tokio::test]
async fn server_accepts_only_client_certificates_from_its_ca() {
    install_provider();
    let ca = ca("ca");
    let trusted = [ca.certificate().clone()];
    let required = server_config(
        issue_identity(&ca, "node-1"),
        ClientAuth::Required(&trusted),
    )
    .unwrap();
    let client_with = |identity| client_config(&trusted, identity, ALPN_H2).unwrap();
    let trusted_client = client_with(Some(issue_identity(&ca, "node-2")));
    assert_eq!(
        handshake(Arc::clone(&required), trusted_client, "localhost").await,
        Ok(1)
    );
    assert!(
        handshake(Arc::clone(&required), client_with(None), "localhost")
            .await
            .is_err()
    );
    let foreign = client_with(Some(issue_identity(&self::ca("ca"), "node-3")));
    assert!(handshake(required, foreign, "localhost").await.is_err());
    let optional = server_config(
        issue_identity(&ca, "node-1"),
        ClientAuth::Optional(&trusted),
    )
    .unwrap();
    assert_eq!(
        handshake(optional, client_with(None), "localhost").await,
        Ok(0)
    );
}

#[test]
fn reloaded_ca_issues_certificates() {
    let first = ca("the CA");
    let reloaded = Ca::from_pem(first.certificate_pem(), &first.key_pem()).unwrap();
    let issued = reloaded
        .issue("node", NAMES, YEAR, Timestamp::now())
        .unwrap();
    let leaf = certificates_from_pem(issued.certificate_pem.as_bytes())
        .unwrap()
        .swap_remove(0);
    let info = CertificateInfo::parse(&leaf).unwrap();
    assert_eq!(info.common_name, "node");
    assert_eq!(info.dns_names, ["localhost"]);
    assert_eq!(info.ip_addresses.len(), 2);
    assert!(
        !info.is_ca
            && info.has_name("node")
            && info.has_name("localhost")
            && !info.has_name("node-2")
    );
    assert!(CertificateInfo::parse(first.certificate()).unwrap().is_ca);
    assert_eq!(
        key_identifiers(&leaf).1,
        key_identifiers(first.certificate()).0,
        "the leaf's authority key ID must match the CA's subject key ID"
    );
    assert!(key_identifiers(&leaf).0.is_some());
    assert_eq!(fingerprint(&leaf).len(), 64);
    assert_ne!(fingerprint(&leaf), fingerprint(first.certificate()));
    assert_eq!(
        format!("{first:?} {issued:?}"),
        "Ca(\"the CA\") IssuedCertificate(…)"
    );
}

/// Returns the subject and authority key identifiers.
fn key_identifiers(certificate: &CertificateDer<'_>) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
    use x509_parser::prelude::{FromDer as _, ParsedExtension, X509Certificate};
    let (_, parsed) = X509Certificate::from_der(certificate).unwrap();
    let mut found = (None, None);
    for extension in parsed.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => found.0 = Some(id.0.to_vec()),
            ParsedExtension::AuthorityKeyIdentifier(id) => {
                found.1 = id.key_identifier.as_ref().map(|id| id.0.to_vec());
            }
            _ => {}
        }
    }
    found
}

#[test]
fn invalid_ca_and_leaf_parameters_are_rejected() {
    let ca = ca("ca");
    let leaf = ca.issue("node", NAMES, YEAR, Timestamp::now()).unwrap();
    assert!(matches!(
        Ca::from_pem(&leaf.certificate_pem, &leaf.key_pem),
        Err(TlsError::NotCa(_))
    ));
    assert!(matches!(
        Ca::from_pem(ca.certificate_pem(), &leaf.key_pem),
        Err(TlsError::KeyMismatch(_))
    ));
    assert!(matches!(
        Ca::from_pem("nothing", &leaf.key_pem),
        Err(TlsError::NoPem(_))
    ));
    assert!(matches!(
        ca.issue("ca", NAMES, YEAR, Timestamp::now()),
        Err(TlsError::SameName(_))
    ));
    for name in ["", "a b", "ünicode", "a/b"] {
        assert!(
            matches!(
                ca.issue("x", [name], YEAR, Timestamp::now()),
                Err(TlsError::Name(_))
            ),
            "{name}"
        );
    }
    let long = Duration::from_secs(u64::MAX);
    assert!(matches!(
        ca.issue("x", NAMES, long, Timestamp::now()),
        Err(TlsError::Validity(_))
    ));
}

#[test]
fn private_file_has_mode_0600_and_is_replaced_atomically() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("key.pem");
    write_private(&path, b"one").unwrap();
    write_private(&path, b"two").unwrap();
    assert_eq!(std::fs::read(&path).unwrap(), b"two");
    assert_eq!(
        std::fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
    let public = dir.path().join("cert.pem");
    write_public(&public, b"three").unwrap();
    assert_eq!(
        std::fs::read_dir(dir.path()).unwrap().count(),
        2,
        "no temporary file should remain"
    );
    let error = write_private(&dir.path().join("none/key.pem"), b"x")
        .unwrap_err()
        .to_string();
    assert!(error.contains("none/key.pem"), "{error}");
}

#[test]
fn csr_is_signed_with_names_chosen_by_ca() {
    let ca = ca("ca");
    let request = CertificateRequest::generate().unwrap();
    let sign = |pem: &str| ca.sign_request(pem, "c", ["c", "10.0.0.3"], YEAR, Timestamp::now());
    let certificate = sign(&request.request_pem).unwrap();
    let identity =
        TlsIdentity::from_pem(certificate.as_bytes(), request.key_pem.as_bytes()).unwrap();
    let info = CertificateInfo::parse(&identity.chain[0]).unwrap();
    assert!(info.has_name("c") && !info.is_ca, "{info:?}");
    assert_eq!(info.dns_names, ["c"]);
    // Fails unless the key matches the certificate.
    server_config(identity, ClientAuth::None).unwrap();
    assert!(matches!(sign("x"), Err(TlsError::Request(_))));
}

#[tokio::test]
async fn provided_certificate_is_served_only_for_names_that_own_lacks() {
    const PUBLIC: &str = "torii.example.com";
    let internal = ca("own");
    let company = ca("company");
    let next = ca("next");
    let trusting = |ca: &Ca| client_config(&[ca.certificate().clone()], None, ALPN_ANY).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let cert_file = dir.path().join("crt");
    let key_file = dir.path().join("key");
    let issue = |ca: &Ca| {
        let names = ["*.example.com", "localhost"];
        ca.issue("api", names, YEAR, Timestamp::now()).unwrap()
    };
    let first = issue(&company);
    let second = issue(&next);
    std::fs::write(&cert_file, first.certificate_pem).unwrap();
    std::fs::write(&key_file, first.key_pem).unwrap();
    let files = CertificateFiles::load(&cert_file, &key_file).unwrap();
    let server = server_config(issue_identity(&internal, "node"), ClientAuth::None).unwrap();
    let server = files.add_to(&server);
    let connect = |ca, name| handshake(Arc::clone(&server), trusting(ca), name);
    for name in NAMES {
        assert_eq!(connect(&internal, name).await, Ok(0), "{name}");
    }
    assert!(!files.reload().unwrap());

    // The two files of a renewal are not written at once.
    std::fs::write(&cert_file, second.certificate_pem).unwrap();
    assert!(files.reload().is_err());
    assert_eq!(connect(&company, PUBLIC).await, Ok(0));
    std::fs::write(&key_file, second.key_pem).unwrap();
    assert!(files.reload().unwrap());
    assert_eq!(connect(&next, PUBLIC).await, Ok(0));
}
