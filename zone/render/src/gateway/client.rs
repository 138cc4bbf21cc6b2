//! Renders the settings of a ClientTrafficPolicy, and the address rules of TCP chains.

use std::collections::BTreeSet;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use torii_ir::edge::{AddressRule, ClientSettings, FORWARDED_HEADERS, header_alias};
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::listener::v3::ListenerFilter;
use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType;
use torii_proto::envoy::extensions::filters::listener::proxy_protocol::v3::ProxyProtocol;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{ForwardClientCertDetails, SetCurrentClientCertDetails};
use torii_proto::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation as EarlyMutation;
use torii_proto::envoy::google::protobuf::BoolValue;

use super::filter_chain::DownstreamKind;
use crate::{header, wire};

pub(super) fn apply(
    settings: &ClientSettings,
    downstream: DownstreamKind,
    manager: &mut HttpConnectionManager,
) {
    let mut mutations = Vec::new();
    match downstream {
        DownstreamKind::TrustedProxies(hops) if hops > 0 => {
            manager.xff_num_trusted_hops = hops;
            if let Some(name) = settings.address_header() {
                mutations = copy_address(name);
            }
        }
        DownstreamKind::EnvoyOnly => {}
        // A proxy that only speaks the PROXY protocol passes on whatever headers its client sent.
        DownstreamKind::Any | DownstreamKind::TrustedProxies(_) => {
            mutations.extend(FORWARDED_HEADERS.map(remove));
            if let Some(name) = settings.address_header() {
                mutations.push(header::remove_matching(header_alias::pattern(name)));
            }
        }
    }
    if !mutations.is_empty() {
        manager
            .early_header_mutation_extensions
            .push(wire::extension("forwarded", &EarlyMutation { mutations }));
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

fn remove(name: &str) -> HeaderMutation {
    HeaderMutation {
        action: Some(Action::Remove(name.to_owned())),
    }
}

/// Replaces `X-Forwarded-For` with the address in the header `name`. Envoy's extension for such a header
/// cannot be combined with `use_remote_address`.
fn copy_address(name: &str) -> Vec<HeaderMutation> {
    const FORWARDED_FOR: &str = "x-forwarded-for";
    /// The last entry of a list: IPv4 with a port, IPv6 in brackets, or a plain address.
    const LAST_ENTRY: &str = r"(?:^|,) *(?:([0-9.]+):[0-9]+|\[([^,]+)\](?::[0-9]+)?|([^, ]*))$";
    let address =
        format!(r"%CEL(re.extract(request.headers['{name}'], r'{LAST_ENTRY}', r'\1\2\3'))%");
    let copy = HeaderMutation {
        action: Some(Action::Append(header::option(
            FORWARDED_FOR,
            &address,
            HeaderAppendAction::OverwriteIfExistsOrAdd,
        ))),
    };
    if name == FORWARDED_FOR {
        vec![copy]
    } else {
        // An empty value overwrites nothing.
        vec![remove(FORWARDED_FOR), copy]
    }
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
