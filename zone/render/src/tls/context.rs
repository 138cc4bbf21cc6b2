//! Builds TLS transport sockets and lists the SDS secrets that each references
//! (gateway-xds §2.4, §2.6, §4.6, §4.7, mesh-traffic §1.7).
//!
//! Mesh listeners never negotiate ALPN. If they negotiated `kuma`, Envoy would rely on it and stop
//! detecting the HTTP/2 preface.

use std::sync::Arc;

use prost::{Message, Name};

use torii_ir::{self as ir, MeshTlsVersion, MeshTlsVersions, SecretName};
use torii_proto::envoy::config::core::v3::TransportSocket;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::transport_socket::ConfigType;
use torii_proto::envoy::extensions::transport_sockets::quic::v3::QuicDownstreamTransport;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::certificate_validation_context::TrustChainVerification;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::common_tls_context::{
    CombinedCertificateValidationContext, ValidationContextType,
};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::subject_alt_name_matcher::SanType;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::tls_parameters::TlsProtocol;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, CommonTlsContext, DownstreamTlsContext, SdsSecretConfig,
    SubjectAltNameMatcher, TlsParameters, UpstreamTlsContext,
};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::tls::{on_demand, secret};
use crate::wire::{self, tag};

/// ALPN protocol that mesh clients offer. Servers use it to tell mesh mTLS from other TLS.
pub const MESH_ALPN: &str = "kuma";

/// Timeout of a downstream TLS handshake, equal to the time that Envoy's TLS inspector waits for
/// the first bytes. Envoy has no default limit, and a TCP proxy holds an upstream connection during
/// the handshake.
pub const HANDSHAKE_TIMEOUT_MILLIS: u32 = 15_000;

/// Envoy's key exchanges, and then the curves that it omits by default. In TLS 1.2, this list also limits the key of
/// a server's certificate.
const BACKEND_CURVES: [&str; 5] = ["X25519MLKEM768", "X25519", "P-256", "P-384", "P-521"];

/// The signatures that Envoy accepts by default, and those of P-521 and Ed25519 keys.
const PEER_SIGNATURES: [&str; 11] = [
    "ecdsa_secp256r1_sha256",
    "rsa_pss_rsae_sha256",
    "rsa_pkcs1_sha256",
    "ecdsa_secp384r1_sha384",
    "rsa_pss_rsae_sha384",
    "rsa_pkcs1_sha384",
    "rsa_pss_rsae_sha512",
    "rsa_pkcs1_sha512",
    "ecdsa_secp521r1_sha512",
    "ed25519",
    "rsa_pkcs1_sha1",
];

/// A transport socket and the SDS secrets that it references, which become dependencies of the
/// resource that contains it.
#[derive(Clone, Debug, PartialEq)]
pub struct TlsSocket {
    /// The transport socket.
    pub socket: TransportSocket,
    /// Secret names, sorted and deduplicated.
    pub secrets: Vec<Arc<str>>,
}

/// Builds the socket that terminates TLS at a gateway, without client authentication
/// (gateway-xds §2.4, §5.3). If `http` is true, it negotiates HTTP/2 or HTTP/1.1 with ALPN.
pub fn downstream(certificates: &[SecretName], http: bool) -> TlsSocket {
    let context = downstream_context(certificates, http);
    socket(&context, certificates.iter().cloned())
}

/// Builds the socket of a gateway's chain that terminates TLS, over TCP or as QUIC.
pub(crate) fn for_chain(
    chain: &ir::Chain,
    certificates: &[SecretName],
    is_quic: bool,
) -> TlsSocket {
    let mut context = downstream_context(
        certificates,
        matches!(chain.traffic, ir::Traffic::Http { .. }),
    );
    if let ir::DownstreamTls::OnDemand { port } = chain.tls {
        on_demand::select_certificates(port, &mut context);
    }
    let common = context.common_tls_context.get_or_insert_default();
    if let Some(validation) = &chain.client_validation {
        let verification = if validation.insecure_fallback {
            TrustChainVerification::AcceptUntrusted
        } else {
            TrustChainVerification::VerifyTrustChain
        };
        let rules = CertificateValidationContext {
            trust_chain_verification: verification as i32,
            ..CertificateValidationContext::default()
        };
        common.validation_context_type = Some(validation_with_sds(rules, &validation.ca));
        context.require_client_certificate = Some(BoolValue {
            value: !validation.insecure_fallback && !validation.is_optional,
        });
    }
    let secrets = certificates.iter().chain(
        chain
            .client_validation
            .iter()
            .map(|validation| &validation.ca),
    );
    if is_quic {
        common.alpn_protocols = vec!["h3".to_owned()];
        let transport = QuicDownstreamTransport {
            downstream_tls_context: Some(context),
            // An attacker can replay early data.
            enable_early_data: Some(BoolValue { value: false }),
            ..QuicDownstreamTransport::default()
        };
        let mut quic = socket(&transport, secrets.cloned());
        "envoy.transport_sockets.quic".clone_into(&mut quic.socket.name);
        return quic;
    }
    let version = |version| match version {
        ir::edge::TlsVersion::Tls12 => TlsProtocol::TlSv12 as i32,
        ir::edge::TlsVersion::Tls13 => TlsProtocol::TlSv13 as i32,
    };
    let parameters = common.tls_params.get_or_insert_default();
    if let Some(min) = chain.client.min_tls {
        parameters.tls_minimum_protocol_version = version(min);
    }
    if let Some(max) = chain.client.max_tls {
        parameters.tls_maximum_protocol_version = version(max);
    }
    if chain.client_validation.is_some() {
        parameters.signature_algorithms = PEER_SIGNATURES.map(str::to_owned).into();
    }
    socket(&context, secrets.cloned())
}

fn downstream_context(certificates: &[SecretName], http: bool) -> DownstreamTlsContext {
    let protocols: &[&str] = if http { &["h2", "http/1.1"] } else { &[] };
    let mut configs: Vec<SdsSecretConfig> = Vec::new();
    for name in certificates {
        if !configs.iter().any(|config| config.name == name.as_str()) {
            configs.push(sds_secret_config(name));
        }
    }
    DownstreamTlsContext {
        common_tls_context: Some(CommonTlsContext {
            tls_params: Some(TlsParameters {
                tls_minimum_protocol_version: TlsProtocol::TlSv12 as i32,
                ..TlsParameters::default()
            }),
            tls_certificate_sds_secret_configs: configs,
            alpn_protocols: protocols.iter().map(|name| (*name).to_owned()).collect(),
            ..CommonTlsContext::default()
        }),
        require_client_certificate: Some(BoolValue { value: false }),
        ..DownstreamTlsContext::default()
    }
}

/// Builds the socket of a cross-mesh gateway listener, which accepts an identity from any mesh
/// (gateway-xds §2.6).
pub fn cross_mesh(mesh: &str) -> TlsSocket {
    mesh_server_socket(mesh, SecretName::ca_of_all_meshes(), Vec::new(), None)
}

/// Builds the socket of a sidecar inbound, which accepts any identity of its mesh
/// (mesh-traffic §1.7).
pub fn downstream_mesh(mesh: &str, limits: Option<&ir::TlsLimits>) -> TlsSocket {
    let prefix = MatchPattern::Prefix(format!("spiffe://{mesh}/"));
    mesh_server_socket(
        mesh,
        SecretName::ca(mesh),
        vec![san_matcher(SanType::Uri, prefix)],
        limits,
    )
}

/// Builds the socket of a failover port. Its secret names the accepted clients.
pub(crate) fn failover_server(mesh: &str, port: &ir::FailoverPort) -> TlsSocket {
    mesh_server_socket(mesh, port.clients.clone(), Vec::new(), port.limits.as_ref())
}

fn mesh_server_socket(
    mesh: &str,
    ca: SecretName,
    peers: Vec<SubjectAltNameMatcher>,
    limits: Option<&ir::TlsLimits>,
) -> TlsSocket {
    let identity = SecretName::identity(mesh);
    let context = DownstreamTlsContext {
        common_tls_context: Some(CommonTlsContext {
            tls_params: limits.map(mesh_parameters),
            ..mesh_context(&identity, &ca, peers)
        }),
        require_client_certificate: Some(BoolValue { value: true }),
        ..DownstreamTlsContext::default()
    };
    socket(&context, [identity, ca])
}

/// Builds the mTLS socket for connections to another proxy (gateway-xds §4.6).
pub fn upstream_mesh(tls: &ir::MeshTls) -> TlsSocket {
    mesh_client_socket(tls, true)
}

/// Builds the socket for connections to a failover port.
///
/// The port closes a connection for which it finds no endpoint. If that happens during the handshake,
/// the request is retried as one that was not sent. Without resumption, the port has a round trip more
/// to find out.
pub(crate) fn failover_client(tls: &ir::MeshTls) -> TlsSocket {
    mesh_client_socket(tls, false)
}

fn mesh_client_socket(tls: &ir::MeshTls, resumes_sessions: bool) -> TlsSocket {
    let identity = SecretName::identity(&tls.own_mesh);
    let ca = SecretName::ca(&tls.peer_mesh);
    let mut common = mesh_context(&identity, &ca, uri_matchers(&tls.peer_ids));
    common.tls_params = tls.limits.as_ref().map(mesh_parameters);
    common.alpn_protocols = vec![MESH_ALPN.to_owned()];
    let context = UpstreamTlsContext {
        common_tls_context: Some(common),
        sni: tls.sni.clone(),
        max_session_keys: if resumes_sessions {
            None
        } else {
            wire::uint32(0)
        },
        ..UpstreamTlsContext::default()
    };
    socket(&context, [identity, ca])
}

fn protocol(version: MeshTlsVersion) -> TlsProtocol {
    match version {
        MeshTlsVersion::Auto => TlsProtocol::TlsAuto,
        MeshTlsVersion::Tls10 => TlsProtocol::TlSv10,
        MeshTlsVersion::Tls11 => TlsProtocol::TlSv11,
        MeshTlsVersion::Tls12 => TlsProtocol::TlSv12,
        MeshTlsVersion::Tls13 => TlsProtocol::TlSv13,
    }
}

fn mesh_parameters(limits: &ir::TlsLimits) -> TlsParameters {
    TlsParameters {
        tls_minimum_protocol_version: protocol(limits.min) as i32,
        tls_maximum_protocol_version: protocol(limits.max) as i32,
        cipher_suites: limits.ciphers.clone(),
        ..TlsParameters::default()
    }
}

/// Builds the socket of a tunnel acceptor, which accepts only the peer with this public key.
/// `spki_hash` is the base64 SHA-256 hash of the key's SPKI.
pub fn tunnel_server(spki_hash: &str) -> TlsSocket {
    let context = DownstreamTlsContext {
        common_tls_context: Some(tunnel_context(spki_hash)),
        require_client_certificate: Some(BoolValue { value: true }),
        ..DownstreamTlsContext::default()
    };
    socket(&context, [SecretName::tunnel()])
}

/// Builds the socket of a tunnel initiator, which sends `id` as the SNI and accepts only the peer
/// with this public key.
pub fn tunnel_client(spki_hash: &str, id: &str) -> TlsSocket {
    let context = UpstreamTlsContext {
        common_tls_context: Some(tunnel_context(spki_hash)),
        sni: id.to_owned(),
        ..UpstreamTlsContext::default()
    };
    socket(&context, [SecretName::tunnel()])
}

/// Pins the peer's public key, because zones share no CA. The keys come from the ZoneIngresses that
/// the global control plane syncs between zones.
fn tunnel_context(spki_hash: &str) -> CommonTlsContext {
    let validation = CertificateValidationContext {
        verify_certificate_spki: vec![spki_hash.to_owned()],
        ..CertificateValidationContext::default()
    };
    CommonTlsContext {
        tls_params: Some(TlsParameters {
            tls_minimum_protocol_version: TlsProtocol::TlSv13 as i32,
            tls_maximum_protocol_version: TlsProtocol::TlSv13 as i32,
            ..TlsParameters::default()
        }),
        tls_certificate_sds_secret_configs: vec![sds_secret_config(&SecretName::tunnel())],
        validation_context_type: Some(ValidationContextType::ValidationContext(validation)),
        ..CommonTlsContext::default()
    }
}

/// Builds a context that presents `identity` and validates peers against the bundle `ca`.
fn mesh_context(
    identity: &SecretName,
    ca: &SecretName,
    peers: Vec<SubjectAltNameMatcher>,
) -> CommonTlsContext {
    let rules = CertificateValidationContext {
        match_typed_subject_alt_names: peers,
        ..CertificateValidationContext::default()
    };
    CommonTlsContext {
        tls_certificate_sds_secret_configs: vec![sds_secret_config(identity)],
        validation_context_type: Some(validation_with_sds(rules, ca)),
        ..CommonTlsContext::default()
    }
}

/// Validates peers by `rules` and against the bundle `ca`, which Envoy gets over SDS.
pub(super) fn validation_with_sds(
    rules: CertificateValidationContext,
    ca: &SecretName,
) -> ValidationContextType {
    ValidationContextType::CombinedValidationContext(CombinedCertificateValidationContext {
        default_validation_context: Some(rules),
        validation_context_sds_secret_config: Some(sds_secret_config(ca)),
        ..CombinedCertificateValidationContext::default()
    })
}

/// Builds the socket for direct TLS to an external service (gateway-xds §4.7). All certificates are
/// inline, because none belongs to the mesh. `system_ca` is the path of the trust store on the proxy's
/// host.
pub fn upstream_external(tls: &ir::OriginateTls, system_ca: &str) -> TransportSocket {
    let validation = tls
        .validation
        .as_ref()
        .map(|validation| validation_context(validation, system_ca));
    let common = CommonTlsContext {
        tls_params: Some(external_versions(tls.versions)),
        tls_certificates: tls
            .client_certificate
            .iter()
            .map(secret::inline_certificate)
            .collect(),
        validation_context_type: validation.map(ValidationContextType::ValidationContext),
        ..CommonTlsContext::default()
    };
    let context = UpstreamTlsContext {
        common_tls_context: Some(common),
        sni: tls.sni.clone(),
        allow_renegotiation: tls.allow_renegotiation,
        ..UpstreamTlsContext::default()
    };
    socket(&context, []).socket
}

/// Returns the TLS parameters for servers outside the mesh. As a client, Envoy offers only TLS 1.2 by
/// default.
pub(crate) fn external_client_parameters() -> TlsParameters {
    TlsParameters {
        tls_maximum_protocol_version: TlsProtocol::TlSv13 as i32,
        ..TlsParameters::default()
    }
}

/// Returns the TLS parameters for the backends of Gateways, which may have any key that other proxies accept.
pub(super) fn backend_parameters() -> TlsParameters {
    TlsParameters {
        ecdh_curves: BACKEND_CURVES.map(str::to_owned).into(),
        signature_algorithms: PEER_SIGNATURES.map(str::to_owned).into(),
        ..external_client_parameters()
    }
}

fn external_versions(versions: MeshTlsVersions) -> TlsParameters {
    let mut parameters = external_client_parameters();
    parameters.tls_minimum_protocol_version = protocol(versions.min) as i32;
    if versions.max != MeshTlsVersion::Auto {
        parameters.tls_maximum_protocol_version = protocol(versions.max) as i32;
    }
    parameters
}

fn validation_context(
    validation: &ir::ServerValidation,
    system_ca: &str,
) -> CertificateValidationContext {
    let trusted_ca = match &validation.ca {
        Some(pem) => Specifier::InlineString(pem.expose().to_owned()),
        None => Specifier::Filename(system_ca.to_owned()),
    };
    let subject = validation.subject_name.clone().map(MatchPattern::Exact);
    let alt_names = validation.alt_names.iter().map(san_pattern);
    let names = subject.into_iter().chain(alt_names).flat_map(|pattern| {
        [SanType::Dns, SanType::IpAddress].map(|san_type| san_matcher(san_type, pattern.clone()))
    });
    CertificateValidationContext {
        trusted_ca: secret::data_source(trusted_ca),
        match_typed_subject_alt_names: names.collect(),
        ..CertificateValidationContext::default()
    }
}

/// Encodes a `Cluster.TransportSocketMatch` that uses `socket` for the endpoints with this encoded
/// metadata (gateway-xds §4.7). It is encoded by hand because the metadata needs a deterministic
/// order (see `wire`).
pub fn socket_match(host: &str, metadata: &[u8], socket: &TransportSocket) -> Vec<u8> {
    let mut body = Vec::new();
    wire::append(
        &mut body,
        tag::transport_socket_match::NAME,
        host.as_bytes(),
    );
    wire::append(&mut body, tag::transport_socket_match::MATCH, metadata);
    wire::append(
        &mut body,
        tag::transport_socket_match::TRANSPORT_SOCKET,
        &socket.encode_to_vec(),
    );
    body
}

pub(super) fn uri_matchers(uris: &[ir::SanMatch]) -> Vec<SubjectAltNameMatcher> {
    let matcher = |uri| san_matcher(SanType::Uri, san_pattern(uri));
    uris.iter().map(matcher).collect()
}

fn san_pattern(name: &ir::SanMatch) -> MatchPattern {
    match name {
        ir::SanMatch::Exact(name) => MatchPattern::Exact(name.clone()),
        ir::SanMatch::Prefix(prefix) => MatchPattern::Prefix(prefix.clone()),
    }
}

pub(super) fn san_matcher(san_type: SanType, pattern: MatchPattern) -> SubjectAltNameMatcher {
    SubjectAltNameMatcher {
        san_type: san_type as i32,
        matcher: Some(StringMatcher {
            match_pattern: Some(pattern),
            ..StringMatcher::default()
        }),
        ..SubjectAltNameMatcher::default()
    }
}

pub(crate) fn sds_secret_config(name: &SecretName) -> SdsSecretConfig {
    SdsSecretConfig {
        name: name.as_str().to_owned(),
        sds_config: Some(wire::ads()),
    }
}

pub(super) fn socket<M: Message + Name>(
    context: &M,
    secrets: impl IntoIterator<Item = SecretName>,
) -> TlsSocket {
    let mut secrets: Vec<Arc<str>> = secrets.into_iter().map(Arc::from).collect();
    secrets.sort_unstable();
    secrets.dedup();
    TlsSocket {
        socket: TransportSocket {
            name: "envoy.transport_sockets.tls".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(context))),
        },
        secrets,
    }
}
