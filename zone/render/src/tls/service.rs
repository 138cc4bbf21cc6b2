//! Builds the transport sockets of the cluster of a Kubernetes Service.

use std::net::IpAddr;
use std::sync::Arc;

use torii_ir as ir;
use torii_proto::envoy::config::cluster::v3::cluster::TransportSocketMatch;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::common_tls_context::ValidationContextType;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::subject_alt_name_matcher::SanType;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, CommonTlsContext, UpstreamTlsContext,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Struct, Value};
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::tls::context::{self, TlsSocket};
use crate::tls::secret;

/// Builds the socket of a BackendTLSPolicy. `system_ca` is the path of the trust store on the proxy's
/// host. Without ALPN, Envoy offers the cluster's HTTP version.
pub(crate) fn upstream(tls: &ir::ServiceTls, system_ca: &str) -> TlsSocket {
    let is_address = |name: &str| name.parse::<IpAddr>().is_ok();
    let dns_names = tls.dns_names.iter().map(|name| {
        let kind = if is_address(name) {
            SanType::IpAddress
        } else {
            SanType::Dns
        };
        (kind, name)
    });
    let names = dns_names
        .chain(tls.uris.iter().map(|uri| (SanType::Uri, uri)))
        .map(|(san_type, name)| context::san_matcher(san_type, MatchPattern::Exact(name.clone())));
    let rules = CertificateValidationContext {
        match_typed_subject_alt_names: names.collect(),
        ..CertificateValidationContext::default()
    };
    let validation = match &tls.ca {
        Some(ca) => context::validation_with_sds(rules, ca),
        None => ValidationContextType::ValidationContext(CertificateValidationContext {
            trusted_ca: secret::data_source(Specifier::Filename(system_ca.to_owned())),
            ..rules
        }),
    };
    let certificates = tls.client_certificate.iter();
    let message = UpstreamTlsContext {
        common_tls_context: Some(CommonTlsContext {
            alpn_protocols: tls
                .offers_http2
                .then(|| "h2".to_owned())
                .into_iter()
                .collect(),
            tls_params: Some(context::backend_parameters()),
            tls_certificate_sds_secret_configs: certificates
                .map(context::sds_secret_config)
                .collect(),
            validation_context_type: (!tls.skips_verification).then_some(validation),
            ..CommonTlsContext::default()
        }),
        // An address is no server name (RFC 6066 §3).
        sni: if is_address(&tls.sni) {
            String::new()
        } else {
            tls.sni.clone()
        },
        ..UpstreamTlsContext::default()
    };
    let secrets = tls.ca.iter().chain(&tls.client_certificate);
    context::socket(&message, secrets.cloned())
}

/// Builds the match that selects mTLS for the endpoints with a sidecar. Also returns its secrets.
pub(crate) fn sidecar_match(tls: &ir::MeshTls) -> (TransportSocketMatch, Vec<Arc<str>>) {
    let socket = context::upstream_mesh(tls);
    tag_match("sidecar", ir::Endpoint::SIDECAR_TAG, socket)
}

/// Like [`sidecar_match`], for the failover ports of other zones.
pub(crate) fn failover_match(tls: &ir::MeshTls) -> (TransportSocketMatch, Vec<Arc<str>>) {
    let socket = context::failover_client(tls);
    tag_match("failover", ir::Endpoint::FAILOVER_TAG, socket)
}

fn tag_match(name: &str, tag: &str, tls: TlsSocket) -> (TransportSocketMatch, Vec<Arc<str>>) {
    let TlsSocket { socket, secrets } = tls;
    let value = Value {
        kind: Some(Kind::StringValue("true".to_owned())),
    };
    let socket_match = TransportSocketMatch {
        name: name.to_owned(),
        r#match: Some(Struct {
            fields: [(tag.to_owned(), value)].into(),
        }),
        transport_socket: Some(socket),
    };
    (socket_match, secrets)
}
