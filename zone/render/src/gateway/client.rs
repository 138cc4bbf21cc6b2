//! Renders the settings of a ClientTrafficPolicy, and the address rules of TCP chains.

use std::collections::BTreeSet;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use torii_ir::edge::{AddressRule, ClientSettings, FORWARDED_HEADERS};
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use torii_proto::envoy::config::listener::v3::ListenerFilter;
use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType;
use torii_proto::envoy::extensions::filters::listener::proxy_protocol::v3::ProxyProtocol;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{ForwardClientCertDetails, SetCurrentClientCertDetails};
use torii_proto::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation as EarlyMutation;
use torii_proto::envoy::google::protobuf::BoolValue;

use super::filter_chain::DownstreamKind;
use crate::wire;

pub(super) fn apply(
    settings: &ClientSettings,
    downstream: DownstreamKind,
    manager: &mut HttpConnectionManager,
) {
    match downstream {
        DownstreamKind::TrustedProxies(hops) if hops > 0 => manager.xff_num_trusted_hops = hops,
        DownstreamKind::EnvoyOnly => {}
        // A proxy that only speaks the PROXY protocol passes on whatever headers its client sent.
        DownstreamKind::Any | DownstreamKind::TrustedProxies(_) => {
            let removals = FORWARDED_HEADERS.map(|name| HeaderMutation {
                action: Some(Action::Remove(name.to_owned())),
            });
            let removals = EarlyMutation {
                mutations: removals.into(),
            };
            manager
                .early_header_mutation_extensions
                .push(wire::extension("forwarded", &removals));
        }
    }
    if settings.forwards_certificate {
        manager.set_forward_client_cert_details(ForwardClientCertDetails::SanitizeSet);
        manager.set_current_client_cert_details = Some(SetCurrentClientCertDetails {
            subject: Some(BoolValue { value: true }),
            cert: true,
            dns: true,
            uri: true,
            ..SetCurrentClientCertDetails::default()
        });
    }
    manager.max_request_headers_kb = settings.max_header_kib.and_then(wire::uint32);
}

/// Builds the listener filter that reads the PROXY protocol, and resets a connection without it.
pub(super) fn proxy_protocol() -> ListenerFilter {
    ListenerFilter {
        name: "envoy.filters.listener.proxy_protocol".to_owned(),
        config_type: Some(ConfigType::TypedConfig(
            wire::any(&ProxyProtocol::default()),
        )),
        ..ListenerFilter::default()
    }
}

/// Divides all addresses into the ranges that pass `rules` and those that do not. The longest range
/// that has an address decides, as when Envoy selects a filter chain.
pub(super) fn partition(rules: &[AddressRule]) -> (Vec<IpNet>, Vec<IpNet>) {
    let all = [
        IpNet::from(Ipv4Net::default()),
        IpNet::from(Ipv6Net::default()),
    ];
    let listed = rules
        .iter()
        .flat_map(|rule| rule.allow.iter().chain(&rule.deny))
        .copied();
    let ranges: BTreeSet<_> = listed.chain(all).collect();
    ranges
        .into_iter()
        .partition(|range| rules.iter().all(|rule| rule.admits_rest_of(*range)))
}
