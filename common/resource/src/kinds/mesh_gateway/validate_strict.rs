//! Rejects MeshGateways that Kuma accepts but cannot serve (resources §3.12, gateway-xds §1.2
//! "Gaps").

use std::collections::{BTreeMap, BTreeSet};

use pem::PemError;
use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1::MeshGateway as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use crate::validation::FieldChecker;

/// Suffixes of PEM block labels.
const CERTIFICATE: &str = "CERTIFICATE";
const PRIVATE_KEY: &str = "PRIVATE KEY";

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(conf) = &spec.conf else {
        return;
    };
    // Whether the first listener on each port is cross-mesh. Kuma applies that setting to the whole
    // port.
    let mut cross_mesh: BTreeMap<u32, bool> = BTreeMap::new();
    checker.each("conf.listeners", &conf.listeners, |listener, checker| {
        check_listener(listener, checker);
        let first = *cross_mesh.entry(listener.port).or_insert(listener.cross_mesh);
        let reason = "must be the same for all listeners on this port: use a separate port for the crossMesh listener";
        checker.reject_if(first != listener.cross_mesh, "crossMesh", reason);
    });
}

fn check_listener(listener: &Listener, checker: &mut FieldChecker<'_>) {
    match Protocol::try_from(listener.protocol) {
        Ok(Protocol::Tcp | Protocol::Tls) if listener.cross_mesh => {
            checker.reject("protocol", "only HTTP is supported with crossMesh");
        }
        Ok(Protocol::Tls) if listener.tls.is_none() => {
            let reason = "cannot be empty with protocol TLS: set mode TERMINATE or PASSTHROUGH";
            checker.reject("tls", reason);
        }
        Err(_) => checker.reject("protocol", "must be one of HTTP, HTTPS, TCP, TLS"),
        Ok(_) => {}
    }
    if listener.cross_mesh {
        return;
    }
    let Some(tls) = &listener.tls else {
        return;
    };
    match Mode::try_from(tls.mode) {
        Ok(Mode::Terminate) => {
            let mut checker = checker.at("tls.certificates");
            checker.each("", &tls.certificates, check_certificate);
            check_duplicates(&tls.certificates, &mut checker);
        }
        Ok(Mode::None | Mode::Passthrough) => {}
        Err(_) => checker.reject("tls.mode", "must be TERMINATE or PASSTHROUGH"),
    }
}

/// Envoy accepts one certificate per key type, so a duplicate makes it reject the listener.
fn check_duplicates(certificates: &[DataSource], checker: &mut FieldChecker<'_>) {
    if certificates.len() < 2 {
        return;
    }
    let mut seen = BTreeSet::new();
    checker.each("", certificates, |certificate, checker| {
        if certificate.r#type.is_some() && !seen.insert(certificate.encode_to_vec()) {
            let reason =
                "must differ from the other certificates: use one per key type (RSA and ECDSA)";
            checker.reject("", reason);
        }
    });
}

fn check_certificate(source: &DataSource, checker: &mut FieldChecker<'_>) {
    match &source.r#type {
        None => checker.reject("", "must have one of secret, inline, inlineString"),
        Some(Type::Secret(name)) => checker.non_empty("secret", name),
        Some(Type::File(_)) => checker.reject(
            "file",
            "file sources are not supported for listener certificates: put the certificate and key in a Secret",
        ),
        Some(Type::Inline(pem)) => check_pem(pem, &mut checker.at("inline")),
        Some(Type::InlineString(pem)) => check_pem(pem.as_bytes(), &mut checker.at("inlineString")),
    }
}

/// Checks for the required PEM blocks and rejects all others (gateway-xds §7.1). Whether the key
/// matches the certificate is checked when they are loaded.
fn check_pem(pem: &[u8], checker: &mut FieldChecker<'_>) {
    let text = String::from_utf8_lossy(pem);
    let labels = match pem_labels(&text) {
        Ok(labels) => labels,
        Err(reason) => return checker.reject("", reason),
    };
    let count = |suffix: &str| {
        labels
            .iter()
            .filter(|label| label.ends_with(suffix))
            .count()
    };
    let certificates = count(CERTIFICATE);
    let keys = count(PRIVATE_KEY);
    if certificates == 0 || keys != 1 {
        let reason =
            "must be PEM with at least one certificate (leaf first) and exactly one private key";
        checker.reject("", reason);
    } else if certificates + keys < labels.len() {
        let reason = "must contain only certificates and one private key: remove other PEM blocks such as EC PARAMETERS";
        checker.reject("", reason);
    }
}

/// Returns the labels of the PEM blocks in order, or why the text is not valid PEM. Text between
/// blocks is ignored.
fn pem_labels(text: &str) -> Result<Vec<String>, &'static str> {
    const UNTERMINATED: &str = "a PEM block does not end with the END line of its label";
    const NOT_BASE64: &str = "a PEM block is not base64";

    // The library's error can quote the input.
    let blocks = pem::parse_many(text).map_err(|error| match error {
        PemError::InvalidData(_) | PemError::InvalidHeader(_) => NOT_BASE64,
        _ => UNTERMINATED,
    })?;
    // The library ignores a last block that has no end.
    if text.matches("-----BEGIN ").count() != blocks.len() {
        return Err(UNTERMINATED);
    }
    let mut labels = Vec::new();
    for block in blocks {
        if block.contents().is_empty() || block.headers().iter().next().is_some() {
            return Err(NOT_BASE64);
        }
        labels.push(block.tag().to_owned());
    }
    Ok(labels)
}
