//! Kuma's validation rules for an ExternalService (policies §4.2), and strict rules for settings
//! that Kuma stores but never uses.

use torii_proto::kuma::mesh::v1alpha1::ExternalService as Spec;
use torii_proto::kuma::mesh::v1alpha1::external_service::Networking;
use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, TagRules, is_host, split_host_port};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let (networking, reason) = (spec.networking.as_ref(), "should have networking");
    checker.required("networking", networking, reason, check_networking);
    checker.tags("tags", &spec.tags, TagRules::SERVICE_TAGS);
    checker.protocol_tag("tags", &spec.tags);
}

fn check_networking(networking: &Networking, checker: &mut FieldChecker<'_>) {
    check_address(&networking.address, &mut checker.at("address"));
    checker.optional("tls", networking.tls.as_ref(), check_tls);
}

/// Host and port are checked separately, so one invalid address can produce several violations.
fn check_address(address: &str, checker: &mut FieldChecker<'_>) {
    if address.is_empty() {
        return checker.reject("", "address can't be empty");
    }
    if address.contains("://") {
        return checker.reject(
            "",
            "use HOST:PORT, not a URL: remove the scheme, such as http://, and any path. For HTTPS, set networking.tls.enabled",
        );
    }
    let host_port = split_host_port(address);
    if host_port.is_none() {
        checker.reject("", "unable to parse address: use HOST:PORT");
    }
    let (host, number) = host_port.unwrap_or_default();
    if host.contains('*') {
        checker.reject(
            "",
            "address has to be valid IP address or domain name. Wildcards are not supported: create an ExternalService for each \
             hostname, or allow traffic to leave the mesh with the Mesh's networking.outbound.passthrough",
        );
    } else if !is_host(host) {
        checker.reject("", "address has to be valid IP address or domain name");
    }
    let number = number
        .bytes()
        .all(|b| b.is_ascii_digit())
        .then(|| number.parse().ok())
        .flatten();
    checker.reject_if(number.is_none(), "", "unable to parse port in address");
    checker.port("", number.unwrap_or(0));
}

fn check_tls(tls: &Tls, checker: &mut FieldChecker<'_>) {
    if let Some(name) = &tls.server_name {
        checker.non_empty("serverName", name);
    }
    for (field, source) in sources(tls) {
        checker.optional(field, source, check_source);
    }
}

fn sources(tls: &Tls) -> [(&'static str, Option<&DataSource>); 3] {
    [
        ("caCert", tls.ca_cert.as_ref()),
        ("clientCert", tls.client_cert.as_ref()),
        ("clientKey", tls.client_key.as_ref()),
    ]
}

fn check_source(source: &DataSource, checker: &mut FieldChecker<'_>) {
    match &source.r#type {
        None => checker.reject(
            "",
            "data source has to be chosen. Available sources: secret, file, inline, inlineString",
        ),
        Some(Type::Secret(name)) => checker.non_empty("secret", name),
        Some(Type::File(name)) => checker.non_empty("file", name),
        Some(Type::Inline(bytes)) => checker.reject_if(bytes.is_empty(), "inline", CANNOT_BE_EMPTY),
        Some(Type::InlineString(text)) => checker.non_empty("inlineString", text),
    }
}

/// Rejects a client certificate without its key (and vice versa), and file sources, which are never
/// read.
pub(super) fn check_strict(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(Networking { tls: Some(tls), .. }) = &spec.networking else {
        return;
    };
    let mut checker = checker.at("networking.tls");
    for (field, source) in sources(tls) {
        if source.is_some_and(|source| matches!(source.r#type, Some(Type::File(_)))) {
            let reason = "file sources are not supported for external services: put the certificate or key in a Secret";
            checker.at(field).reject("file", reason);
        }
    }
    match (&tls.client_cert, &tls.client_key) {
        (Some(_), None) => checker.reject("clientKey", "cannot be empty with a clientCert"),
        (None, Some(_)) => checker.reject("clientCert", "cannot be empty with a clientKey"),
        _ => {}
    }
}
