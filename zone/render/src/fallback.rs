//! What Envoy gets in place of a resource that it rejects, if no part of it is found to be the cause.

use bytes::Bytes;
use prost::{Message, Name};

use torii_proto::descriptor;
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::route::v3::{RouteConfiguration, VirtualHost};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::Any;

use crate::gateway::route::catch_all_route;
use crate::resource::{TypeUrl, XdsResource, XdsResourceVersion};
use crate::traffic_log::is_traffic_log;
use crate::wire;

/// Returns a copy of a listener or ECDS resource without access logs and tracing, or of a cluster
/// without health check logs. Returns `None` if there is nothing to remove.
///
/// Envoy rejects the whole resource if it cannot open a log file, and a newly started Envoy has no
/// earlier version to keep using.
pub fn without_logs(type_url: TypeUrl, resource: &XdsResource) -> Option<XdsResource> {
    // Status depends on the log from which the agent counts requests, so it goes only if there is no other.
    remove_logs(type_url, resource, is_traffic_log)
        .or_else(|| remove_logs(type_url, resource, |_| false))
}

type KeepLog = fn(&AccessLog) -> bool;

fn remove_logs(type_url: TypeUrl, resource: &XdsResource, keep: KeepLog) -> Option<XdsResource> {
    let message = match type_url {
        TypeUrl::Listener => strip_listener(&resource.body, keep)?,
        TypeUrl::ExtensionConfig => {
            let mut message = TypedExtensionConfig::decode(resource.body.clone()).ok()?;
            let stripped = message
                .typed_config
                .as_mut()
                .is_some_and(|config| strip_filter(config, keep));
            stripped.then(|| message.encode_to_vec())?
        }
        TypeUrl::Cluster => {
            let mut message = Cluster::decode(resource.body.clone()).ok()?;
            let logs = message
                .health_checks
                .iter_mut()
                .map(|check| std::mem::take(&mut check.event_logger).len());
            (logs.sum::<usize>() > 0).then(|| message.encode_to_vec())?
        }
        _ => return None,
    };
    // The parts that stay keep their encoding, so the agent sees that only logs differ.
    let body = Bytes::from(message);
    Some(XdsResource {
        version: XdsResourceVersion::from_body(&body),
        body,
        ..resource.clone()
    })
}

/// Returns a listener without the HTTP filters that use ECDS, or `None` if it has none. Envoy quotes an
/// invalid filter chain before the reason and truncates the result, so a shorter one reveals the reason.
///
/// A filter that does not exist takes their place, so that Envoy can never accept the listener.
pub fn for_error_detail(listener: &XdsResource) -> Option<XdsResource> {
    let shorten = |manager: &mut HttpConnectionManager| {
        let filters = &mut manager.http_filters;
        let removed = filters.extract_if(.., |filter| {
            matches!(filter.config_type, Some(HttpConfigType::ConfigDiscovery(_)))
        });
        let is_shorter = removed.count() > 0;
        filters.insert(
            0,
            HttpFilter {
                name: "unknown".to_owned(),
                ..HttpFilter::default()
            },
        );
        is_shorter
    };
    let mut message = Listener::decode(listener.body.clone()).ok()?;
    let filters = message
        .filter_chains
        .iter_mut()
        .flat_map(|chain| &mut chain.filters);
    let mut is_shorter = false;
    for filter in filters {
        if let Some(ConfigType::TypedConfig(config)) = &mut filter.config_type {
            is_shorter |= strip_typed(config, shorten);
        }
    }
    let body = Bytes::from(is_shorter.then(|| message.encode_to_vec())?);
    Some(XdsResource {
        version: XdsResourceVersion::from_body(&body),
        body,
        ..listener.clone()
    })
}

/// Returns a route table that has only the domains of `table`, and answers 500 for them.
pub fn close_all_hosts(table: &XdsResource) -> Option<XdsResource> {
    let original = RouteConfiguration::decode(&*table.body).ok()?;
    let mut closed = RouteConfiguration {
        name: original.name,
        ignore_port_in_host_matching: true,
        ..RouteConfiguration::default()
    };
    for host in original.virtual_hosts {
        closed.virtual_hosts.push(VirtualHost {
            name: host.name,
            domains: host.domains,
            // It keeps a scoped listener from trying the table of the wildcards.
            metadata: host.metadata,
            routes: vec![catch_all_route("not-enforced", 500, None)],
            ..VirtualHost::default()
        });
    }
    let body = descriptor::canonical(TypeUrl::Route.as_str(), &closed.encode_to_vec()).ok()?;
    Some(XdsResource::from_body(&table.name, body.into()))
}

fn strip_listener(body: &Bytes, keep: KeepLog) -> Option<Vec<u8>> {
    let mut message = Listener::decode(body.clone()).ok()?;
    let mut stripped = strip_logs(&mut message.access_log, keep);
    let chains = message
        .filter_chains
        .iter_mut()
        .chain(&mut message.default_filter_chain);
    for network_filter in chains.flat_map(|chain| &mut chain.filters) {
        if let Some(ConfigType::TypedConfig(config)) = &mut network_filter.config_type {
            stripped |= strip_filter(config, keep);
        }
    }
    stripped.then(|| message.encode_to_vec())
}

/// Removes access logs and tracing from a network filter. Returns whether there were any.
fn strip_filter(config: &mut Any, keep: KeepLog) -> bool {
    let stripped_hcm = strip_typed(config, |manager: &mut HttpConnectionManager| {
        let traced = manager.tracing.take().is_some();
        strip_logs(&mut manager.access_log, keep) || traced
    });
    stripped_hcm
        || strip_typed(config, |proxy: &mut TcpProxy| {
            strip_logs(&mut proxy.access_log, keep)
        })
}

fn strip_logs(logs: &mut Vec<AccessLog>, keep: KeepLog) -> bool {
    let count = logs.len();
    logs.retain(keep);
    logs.len() < count
}

/// Applies `strip` to `config` if it holds a message of type `M`. Returns whether anything was
/// removed.
fn strip_typed<M: Message + Name + Default>(
    config: &mut Any,
    strip: impl Fn(&mut M) -> bool,
) -> bool {
    if config.type_url != M::type_url() {
        return false;
    }
    let Ok(mut message) = M::decode(config.value.as_slice()) else {
        return false;
    };
    let stripped = strip(&mut message);
    if stripped {
        *config = wire::any(&message);
    }
    stripped
}
