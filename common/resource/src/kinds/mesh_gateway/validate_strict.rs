//! Rejects MeshGateways that Kuma accepts but cannot serve (resources §3.12, gateway-xds §1.2
//! "Gaps").

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use torii_proto::kuma::mesh::v1alpha1::MeshGateway as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use super::validate::listener_path;
use crate::validation::CANNOT_BE_EMPTY;
use crate::violation::Violations;

/// Suffixes of PEM block labels.
const CERTIFICATE: &str = "CERTIFICATE";
const PRIVATE_KEY: &str = "PRIVATE KEY";

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let listeners = spec
        .conf
        .as_ref()
        .map_or(&[][..], |conf| conf.listeners.as_slice());
    // Whether the first listener on each port is cross-mesh. Kuma applies that setting to the whole
    // port.
    let mut cross_mesh: BTreeMap<u32, bool> = BTreeMap::new();
    for (index, listener) in listeners.iter().enumerate() {
        check_listener(&listener_path(index), listener, &mut violations);
        if *cross_mesh
            .entry(listener.port)
            .or_insert(listener.cross_mesh)
            != listener.cross_mesh
        {
            violations.add(
                format!("{}.crossMesh", listener_path(index)),
                "must be the same for all listeners on this port: use a separate port for the crossMesh listener",
            );
        }
    }
    violations
}

fn check_listener(path: &str, listener: &Listener, violations: &mut Violations) {
    match Protocol::try_from(listener.protocol) {
        Ok(Protocol::Tcp | Protocol::Tls) if listener.cross_mesh => {
            violations.add(
                format!("{path}.protocol"),
                "only HTTP is supported with crossMesh",
            );
        }
        Ok(Protocol::Tls) if listener.tls.is_none() => {
            violations.add(
                format!("{path}.tls"),
                format!("{CANNOT_BE_EMPTY} with protocol TLS: set mode TERMINATE or PASSTHROUGH"),
            );
        }
        Err(_) => violations.add(
            format!("{path}.protocol"),
            "must be one of HTTP, HTTPS, TCP, TLS",
        ),
        Ok(_) => {}
    }
    let Some(tls) = listener.tls.as_ref().filter(|_| !listener.cross_mesh) else {
        return;
    };
    match Mode::try_from(tls.mode) {
        Ok(Mode::Terminate) => {
            for (index, certificate) in tls.certificates.iter().enumerate() {
                check_certificate(
                    &format!("{path}.tls.certificates[{index}]"),
                    certificate,
                    violations,
                );
            }
            check_duplicates(
                &format!("{path}.tls.certificates"),
                &tls.certificates,
                violations,
            );
        }
        Ok(Mode::None | Mode::Passthrough) => {}
        Err(_) => violations.add(
            format!("{path}.tls.mode"),
            "must be TERMINATE or PASSTHROUGH",
        ),
    }
}

/// Envoy accepts one certificate per key type, so a duplicate makes it reject the listener.
fn check_duplicates(path: &str, certificates: &[DataSource], violations: &mut Violations) {
    for (index, certificate) in certificates.iter().enumerate().skip(1) {
        if certificate.r#type.is_some()
            && certificates
                .iter()
                .take(index)
                .any(|earlier| earlier == certificate)
        {
            violations.add(
                format!("{path}[{index}]"),
                "must differ from the other certificates: use one per key type (RSA and ECDSA)",
            );
        }
    }
}

fn check_certificate(path: &str, source: &DataSource, violations: &mut Violations) {
    match &source.r#type {
        None => violations.add(path, "must have one of secret, inline, inlineString"),
        Some(Type::Secret(name)) if name.is_empty() => {
            violations.add(format!("{path}.secret"), CANNOT_BE_EMPTY)
        }
        Some(Type::Secret(_)) => {}
        Some(Type::File(_)) => violations.add(
            format!("{path}.file"),
            "file sources are not supported for listener certificates: put the certificate and key in a Secret",
        ),
        Some(Type::Inline(pem)) => check_pem(format!("{path}.inline"), pem, violations),
        Some(Type::InlineString(pem)) => {
            check_pem(format!("{path}.inlineString"), pem.as_bytes(), violations)
        }
    }
}

/// Checks for the required PEM blocks and rejects all others (gateway-xds §7.1). Whether the key
/// matches the certificate is checked when they are loaded.
fn check_pem(path: String, pem: &[u8], violations: &mut Violations) {
    let text = String::from_utf8_lossy(pem);
    let labels = match pem_labels(&text) {
        Ok(labels) => labels,
        Err(reason) => {
            violations.add(path, reason);
            return;
        }
    };
    let count = |suffix: &str| {
        labels
            .iter()
            .filter(|label| label.ends_with(suffix))
            .count()
    };
    let (certificates, keys) = (count(CERTIFICATE), count(PRIVATE_KEY));
    if certificates == 0 || keys != 1 {
        violations.add(
            path,
            "must be PEM with at least one certificate (leaf first) and exactly one private key",
        );
    } else if certificates + keys < labels.len() {
        violations.add(
            path,
            "must contain only certificates and one private key: remove other PEM blocks such as EC PARAMETERS",
        );
    }
}

/// Returns the labels of the PEM blocks in order, or why the text is not valid PEM. Text between
/// blocks is ignored.
fn pem_labels(text: &str) -> Result<Vec<&str>, String> {
    let mut labels = Vec::new();
    let mut lines = text.lines().map(str::trim);
    while let Some(line) = lines.next() {
        let Some(name) = boundary(line, "-----BEGIN ") else {
            continue;
        };
        let mut body = String::new();
        let mut end = None;
        for line in lines.by_ref() {
            end = boundary(line, "-----END ");
            if end.is_some() {
                break;
            }
            body.push_str(line);
        }
        if end != Some(name) {
            return Err(format!(
                "the PEM block {name} does not end with -----END {name}-----"
            ));
        }
        if body.is_empty() || STANDARD.decode(&body).is_err() {
            return Err(format!("the PEM block {name} is not base64"));
        }
        labels.push(name);
    }
    Ok(labels)
}

fn boundary<'a>(line: &'a str, marker: &str) -> Option<&'a str> {
    line.strip_prefix(marker)?.strip_suffix("-----")
}
