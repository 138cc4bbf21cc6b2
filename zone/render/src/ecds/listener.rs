//! Converts a listener so that its rate limit filters and TCP proxies get their configuration over
//! ECDS.
//!
//! Envoy replaces a listener on any change and drains its connections. An ECDS update applies only
//! to new connections and leaves existing ones open.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::{Message as _, Name as _};

use torii_ir::name::ANY_HOST;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChainMatch};
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::google::protobuf::Any;

use crate::filters::rate_limit::{FILTER, ecds_filter_names};
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::wire::view;
use crate::wire::{self, ecds_source, tag};

const CHAIN_FIELDS: [u32; 2] = [
    tag::listener::FILTER_CHAINS,
    tag::listener::DEFAULT_FILTER_CHAIN,
];

/// A converted listener and the ECDS resources that it references.
#[derive(Debug)]
pub(super) struct EcdsListener {
    pub(super) listener: Arc<XdsResource>,
    /// TCP proxy configurations, which name the upstream clusters of the filter chains.
    pub(super) tcp_proxies: Vec<Arc<XdsResource>>,
    /// Whether the listener has ECDS rate limit filters.
    pub(super) has_rate_limits: bool,
}

impl EcdsListener {
    /// Converts a listener that has inline filter configuration.
    pub(super) fn new(original: &Arc<XdsResource>) -> Self {
        let mut tcp_proxies: Vec<Arc<XdsResource>> = Vec::new();
        let mut has_rate_limits = false;
        let body = rewrite_filters(original, |target, config| {
            if config.type_url == HttpConnectionManager::type_url() {
                let config = with_rate_limit_filters(config)?;
                has_rate_limits = true;
                return Some(ConfigType::TypedConfig(config));
            }
            // Chains that differ only by a ProxyTemplate's changes would get the same name, so the
            // later ones stay inline.
            let is_duplicate = tcp_proxies
                .iter()
                .any(|is_duplicate| is_duplicate.name == target);
            if config.type_url != TcpProxy::type_url() || is_duplicate {
                return None;
            }
            tcp_proxies.push(Arc::new(tcp_proxy_resource(
                target,
                config,
                &original.clusters,
            )));
            let source = ecds_source(TcpProxy::type_url());
            Some(ConfigType::ConfigDiscovery(source))
        });
        let listener = match body {
            None => original.clone(),
            Some(body) => {
                let mut extensions = original.extensions.clone();
                if has_rate_limits {
                    extensions.extend(ecds_filter_names().map(Arc::from));
                }
                extensions.extend(tcp_proxies.iter().map(|target| Arc::from(&*target.name)));
                let listener = with_body(original, body, &tcp_proxies);
                Arc::new(listener.with_extensions(extensions))
            }
        };
        Self {
            listener,
            tcp_proxies,
            has_rate_limits,
        }
    }
}

/// Returns the listener's body with each network filter configuration replaced by the result of
/// `change`, or `None` if nothing was replaced. `change` receives a name that is unique to the
/// listener and the chain's server names.
pub(crate) fn rewrite_filters(
    original: &XdsResource,
    mut change: impl FnMut(&str, Any) -> Option<ConfigType>,
) -> Option<Bytes> {
    let body = wire::rewrite_fields(&original.body, &CHAIN_FIELDS, |chain| {
        let name = format!("{}:{}", original.name, chain_server_names(chain));
        wire::rewrite_fields(chain, &[tag::filter_chain::FILTERS], |filter| {
            let mut filter = Filter::decode(filter.clone()).ok()?;
            let Some(ConfigType::TypedConfig(config)) = filter.config_type.take() else {
                return None;
            };
            let config = change(&name, config)?;
            if matches!(config, ConfigType::ConfigDiscovery(_)) {
                filter.name.clone_from(&name);
            }
            filter.config_type = Some(config);
            Some(filter.encode_to_vec())
        })
    });
    body.map(Bytes::from)
}

/// Returns the listener with a new body and without the cluster references that `extracted` now
/// holds.
pub(crate) fn with_body(
    original: &XdsResource,
    body: Bytes,
    extracted: &[Arc<XdsResource>],
) -> XdsResource {
    let extracted: BTreeSet<&Arc<str>> = extracted
        .iter()
        .flat_map(|resource| &resource.clusters)
        .collect();
    let clusters = original
        .clusters
        .iter()
        .filter(|cluster| !extracted.contains(cluster));
    let listener = XdsResource {
        version: XdsResourceVersion::from_body(&body),
        body,
        ..original.clone()
    };
    listener.with_clusters(clusters.cloned())
}

/// Returns the server names that a filter chain matches, or `*`.
fn chain_server_names(chain: &Bytes) -> String {
    let chain_match =
        FilterChainMatch::decode(view::value(chain, tag::filter_chain::FILTER_CHAIN_MATCH)).ok();
    match chain_match.map(|chain_match| chain_match.server_names) {
        Some(names) if !names.is_empty() => names.join(","),
        _ => ANY_HOST.to_owned(),
    }
}

/// Inserts the ECDS rate limit filters into an HTTP connection manager, after the inline one. Like
/// it, they are disabled until a route enables them, unless a patch may change the route. Returns
/// `None` if a ProxyTemplate removed the inline filter.
fn with_rate_limit_filters(config: Any) -> Option<Any> {
    let value = view::splice(&config.value, tag::manager::HTTP_FILTERS, |encoded| {
        let inline = HttpFilter::decode(encoded).ok()?;
        if inline.name != FILTER {
            return None;
        }
        let mut value = Vec::new();
        wire::append(&mut value, tag::manager::HTTP_FILTERS, encoded);
        for name in ecds_filter_names() {
            let source = ecds_source(LocalRateLimit::type_url());
            let filter = HttpFilter {
                name,
                disabled: inline.disabled,
                config_type: Some(HttpConfigType::ConfigDiscovery(source)),
                ..HttpFilter::default()
            };
            wire::append(
                &mut value,
                tag::manager::HTTP_FILTERS,
                &filter.encode_to_vec(),
            );
        }
        Some(value)
    })?;
    Some(Any {
        type_url: config.type_url,
        value,
    })
}

/// Builds the ECDS resource of a TCP proxy, with references to those of `clusters` that it uses.
pub(super) fn tcp_proxy_resource(name: &str, config: Any, clusters: &[Arc<str>]) -> XdsResource {
    let proxy = TcpProxy::decode(&*config.value).unwrap_or_default();
    let used: BTreeSet<String> = match proxy.cluster_specifier {
        Some(ClusterSpecifier::Cluster(name)) => [name].into(),
        Some(ClusterSpecifier::WeightedClusters(weighted)) => weighted
            .clusters
            .into_iter()
            .map(|cluster| cluster.name)
            .collect(),
        None => BTreeSet::new(),
    };
    let clusters = clusters.iter().filter(|cluster| used.contains(&***cluster));
    let target = TypedExtensionConfig {
        name: name.to_owned(),
        typed_config: Some(config),
    };
    XdsResource::new(name, &target).with_clusters(clusters.cloned())
}
