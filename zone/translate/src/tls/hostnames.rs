//! Finds the hostnames of listeners and routes that no certificate of the listener matches.

use std::collections::BTreeSet;

use torii_gateway_api::ResolvedListener;
use torii_ir::tls::covers_hostname;

/// Returns a warning if no certificate for the `certified` hosts matches a listener's hostname.
pub(crate) fn hostname_mismatch(certified: &[String], hostname: &str) -> Option<String> {
    if covers_hostname(certified, hostname) {
        return None;
    }
    let hosts: BTreeSet<&str> = certified.iter().map(String::as_str).collect();
    let covered = if hosts.is_empty() {
        "none (no subject alternative names)".to_owned()
    } else {
        hosts.into_iter().collect::<Vec<_>>().join(", ")
    };
    Some(format!(
        "no certificate matches {hostname}, so clients will reject the connection; certificate hostnames: {covered}"
    ))
}

/// Returns a warning if no certificate for the `certified` hosts matches the hostname of a route on
/// a wildcard listener.
pub(crate) fn route_mismatch(certified: &[String], hostname: &str, port: u32) -> Option<String> {
    (!covers_hostname(certified, hostname)).then(|| {
        format!(
            "no certificate on port {port} matches {hostname}, so clients will reject the connection: add the hostname to the certificate, or add a listener for it"
        )
    })
}

/// Returns the hosts of the certificates of a Gateway's listener, except those ordered for its routes.
/// Returns `None` if it does not terminate TLS.
pub(crate) fn certified_hosts(listener: &ResolvedListener) -> Option<Vec<String>> {
    let certificates = &listener.certificates;
    let hosts = certificates
        .iter()
        .filter(|resolved| resolved.server_name.is_none())
        .flat_map(|resolved| &resolved.certificate.hosts);
    (!certificates.is_empty()).then(|| hosts.cloned().collect())
}

/// Returns a warning if a Gateway's listener terminates TLS and no certificate matches its hostname.
pub fn listener_mismatch(listener: &ResolvedListener) -> Option<String> {
    if listener
        .certificates
        .iter()
        .any(|resolved| resolved.server_name.is_some())
    {
        return None;
    }
    hostname_mismatch(&certified_hosts(listener)?, &listener.hostname)
}
