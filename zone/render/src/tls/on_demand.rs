//! The parts of a filter chain that loads its certificates from the data plane agent (decision 054).

use torii_ir::name::{CERTIFICATE_CLUSTER, PORT_METADATA};
use torii_proto::envoy::config::core::v3::api_config_source::ApiType;
use torii_proto::envoy::config::core::v3::config_source::ConfigSourceSpecifier;
use torii_proto::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use torii_proto::envoy::config::core::v3::{
    ApiConfigSource, ApiVersion, ConfigSource, GrpcService, HeaderValue,
};
use torii_proto::envoy::extensions::filters::http::lua::v3::Lua;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::transport_sockets::tls::cert_mappers::sni::v3::Sni;
use torii_proto::envoy::extensions::transport_sockets::tls::cert_selectors::on_demand_secret::v3::Config;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::DownstreamTlsContext;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::downstream_tls_context::SessionTicketKeysType;

use crate::resource::XdsResource;
use crate::{filters, slot, wire};

/// What Envoy requests for a client without SNI. It is no hostname, so the handshake fails.
const NO_SERVER_NAME: &str = "-";

/// Renders the cluster of an agent that listens on `socket`. Each loaded certificate keeps a request
/// open, so there is no limit on them.
pub fn cluster(socket: &str) -> XdsResource {
    slot::socket_cluster(CERTIFICATE_CLUSTER, socket, u32::MAX)
}

/// Makes `context` request the certificate of each server name on `port`.
pub(super) fn select_certificates(port: u32, context: &mut DownstreamTlsContext) {
    let mapper = Sni {
        default_value: NO_SERVER_NAME.to_owned(),
    };
    let selector = Config {
        config_source: Some(agent_source(port)),
        certificate_mapper: Some(wire::extension(
            "envoy.tls.certificate_mappers.sni",
            &mapper,
        )),
        prefetch_secret_names: Vec::new(),
    };
    let common = context.common_tls_context.get_or_insert_default();
    common.custom_tls_certificate_selector = Some(wire::extension(
        "envoy.tls.certificate_selectors.on_demand_secret",
        &selector,
    ));
    // Envoy rejects the selector with either kind of resumption.
    context.disable_stateful_session_resumption = true;
    context.session_ticket_keys_type = Some(
        SessionTicketKeysType::DisableStatelessSessionResumption(true),
    );
}

/// The ADS stream would not do, because it is down while the zone is.
fn agent_source(port: u32) -> ConfigSource {
    let service = GrpcService {
        target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
            cluster_name: CERTIFICATE_CLUSTER.to_owned(),
            ..EnvoyGrpc::default()
        })),
        initial_metadata: vec![HeaderValue {
            key: PORT_METADATA.to_owned(),
            value: port.to_string(),
            ..HeaderValue::default()
        }],
        ..GrpcService::default()
    };
    ConfigSource {
        resource_api_version: ApiVersion::V3 as i32,
        config_source_specifier: Some(ConfigSourceSpecifier::ApiConfigSource(ApiConfigSource {
            api_type: ApiType::DeltaGrpc as i32,
            transport_api_version: ApiVersion::V3 as i32,
            grpc_services: vec![service],
            set_node_on_first_message_only: true,
            ..ApiConfigSource::default()
        })),
        ..ConfigSource::default()
    }
}

/// Builds the filter that answers 421 unless the host is the server name, which Envoy has in lowercase.
/// Only a whole route table needs it: scoped routes select the table by the server name instead.
pub(crate) fn server_name_filter() -> HttpFilter {
    let script = "function envoy_on_request(r) \
         local host = (r:headers():get(':authority') or ''):lower():match('^[^:]*') \
         if host ~= r:streamInfo():requestedServerName() then r:respond({[':status'] = '421'}) end \
         end";
    let lua = Lua {
        default_source_code: wire::inline(script),
        ..Lua::default()
    };
    filters::enabled_filter("server-name", wire::any(&lua))
}
