//! Checks the certificates of a filter chain as a client does. Which CAs the client trusts is
//! unknown, so only hostnames and dates are checked.

use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

use torii_ir::{self as ir, DownstreamTls, SecretContent};

/// Returns why a client that connects to `server_name` rejects the chain's certificate, if it does.
/// `now` is in seconds since the Unix epoch.
pub(crate) fn rejection(
    gateway: &ir::Gateway,
    chain: &ir::Chain,
    server_name: Option<&str>,
    now: Option<i64>,
) -> Option<String> {
    let requested = server_name.unwrap_or_default().to_ascii_lowercase();
    let secrets: Vec<_> = match chain.tls {
        DownstreamTls::OnDemand { port } => vec![gateway.on_demand_certificate(port, &requested)?],
        DownstreamTls::Terminate(_) => {
            let names = match chain.sni_certificates.get(&requested) {
                Some(name) => vec![name.clone()],
                None => chain.default_certificates(),
            };
            if names.is_empty() && !chain.sni_certificates.is_empty() {
                return Some("the gateway closes the connection, because it has no certificate for this server name: see `torii get acmecertificates`".to_owned());
            }
            names
                .iter()
                .filter_map(|name| gateway.secrets.get(name))
                .collect()
        }
        DownstreamTls::None | DownstreamTls::Passthrough | DownstreamTls::Mesh => return None,
    };
    let certificates: Vec<_> = secrets
        .into_iter()
        .filter_map(|secret| parse(secret, now))
        .collect();
    // Envoy presents a certificate for the server name if it has one.
    let mut presented = certificates.iter().filter(|certificate| {
        let mut hosts = certificate.hosts.iter();
        server_name.is_none_or(|name| hosts.any(|host| matches_host(host, name)))
    });
    let (rejected, cause) = match presented.clone().next() {
        Some(_) => presented.find_map(|found| Some((found, found.date_error.clone()?)))?,
        None => {
            let first = certificates.first()?;
            let name = server_name?;
            let hosts = first.hosts.join(", ");
            (
                first,
                format!("it is not valid for {name}, only for [{hosts}]"),
            )
        }
    };
    let ir::Source { resource, field } = rejected.source;
    Some(format!(
        "the client rejects the certificate in {field} of {resource}: {cause}; replace it"
    ))
}

struct ParsedCertificate<'a> {
    source: &'a ir::Source,
    /// The DNS subject alternative names.
    hosts: Vec<String>,
    /// Why the certificate or an intermediate is not valid now.
    date_error: Option<String>,
}

/// Returns `None` for the placeholder of a Secret that is not available offline.
fn parse(secret: &ir::Secret, now: Option<i64>) -> Option<ParsedCertificate<'_>> {
    let SecretContent::Certificate(certificate) = &secret.content else {
        return None;
    };
    let blocks: Vec<Pem> = Pem::iter_from_buffer(certificate.chain.as_bytes())
        .map_while(Result::ok)
        .collect();
    let chain: Vec<_> = blocks
        .iter()
        .filter_map(|block| block.parse_x509().ok())
        .collect();
    let names = chain.first()?.subject_alternative_name().ok().flatten();
    let names = names.iter().flat_map(|names| &names.value.general_names);
    let hosts = names.filter_map(|name| match name {
        GeneralName::DNSName(host) => Some((*host).to_owned()),
        _ => None,
    });
    let date_error = chain.iter().enumerate().find_map(|(index, certificate)| {
        let subject = match index {
            0 => "it".to_owned(),
            _ => format!("its issuer {}", certificate.subject()),
        };
        let start = certificate.validity.not_before;
        let end = certificate.validity.not_after;
        if now? < start.timestamp() {
            Some(format!("{subject} is not valid before {start}"))
        } else {
            (now? > end.timestamp()).then(|| format!("{subject} expired on {end}"))
        }
    });
    Some(ParsedCertificate {
        source: &secret.source,
        hosts: hosts.collect(),
        date_error,
    })
}

/// Matches a subject alternative name. A wildcard stands for exactly one label (RFC 9525 §6.3).
fn matches_host(pattern: &str, name: &str) -> bool {
    let name = name.trim_end_matches('.');
    match (pattern.strip_prefix("*."), name.split_once('.')) {
        (Some(parent), Some((_, rest))) => parent.eq_ignore_ascii_case(rest),
        _ => pattern.eq_ignore_ascii_case(name),
    }
}
