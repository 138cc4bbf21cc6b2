//! A listener some of whose filters get their configurations by themselves: those that count, and those that send bytes on.
//!
//! Envoy replaces a listener that differs in anything, and ends its connections after a while. What comes by itself is for new
//! connections, and the others keep what they have.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::{Message as _, Name as _};

use torii_proto::envoy::config::core::v3::{ExtensionConfigSource, TypedExtensionConfig};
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

use crate::ecds::rate_limit;
use crate::policy::rate_limit::FILTER;
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::upstream::name;
use crate::wire;

/// `Listener.filter_chains` and `Listener.default_filter_chain`
const CHAINS: [u32; 2] = [3, 25];
/// `FilterChain.filter_chain_match`
const MATCH: u32 = 1;
/// `FilterChain.filters`
const FILTERS: u32 = 3;
/// `HttpConnectionManager.http_filters`
const HTTP_FILTERS: u32 = 5;

/// A listener with what its filters ask for.
#[derive(Debug)]
pub(super) struct EcdsListener {
    pub(super) listener: Arc<XdsResource>,
    /// Configurations of the filters that send bytes on: they say where the connections of its chains go.
    pub(super) targets: Vec<Arc<XdsResource>>,
    /// Whether it has filters that count.
    pub(super) counts: bool,
}

impl EcdsListener {
    /// The same listener.
    pub(super) fn new(whole: &Arc<XdsResource>) -> Self {
        let mut targets: Vec<Arc<XdsResource>> = Vec::new();
        let mut counts = false;
        let body = filters_changed(whole, |target, config| {
            if config.type_url == HttpConnectionManager::type_url() {
                let config = counting(config)?;
                counts = true;
                return Some(ConfigType::TypedConfig(config));
            }
            // Chains that only a template can tell apart stay as they are.
            let known = targets.iter().any(|known| known.name == target);
            if config.type_url != TcpProxy::type_url() || known {
                return None;
            }
            targets.push(Arc::new(sending(target, config, &whole.clusters)));
            let source = by_itself(TcpProxy::type_url());
            Some(ConfigType::ConfigDiscovery(source))
        });
        let listener = match body {
            None => whole.clone(),
            Some(body) => {
                let counters = rate_limit::filter_names().filter(|_| counts);
                let extensions = whole.extensions.iter().cloned();
                let extensions = extensions
                    .chain(counters.map(Arc::from))
                    .chain(targets.iter().map(|target| Arc::from(&*target.name)));
                let listener = rest(whole, body, &targets);
                Arc::new(listener.with_extensions(extensions))
            }
        };
        Self {
            listener,
            targets,
            counts,
        }
    }
}

/// A listener with other configurations for those of its filters for which `change` has one; none when it has none. It is told
/// a name that only chains for the same hosts have in common.
pub(super) fn filters_changed(
    whole: &XdsResource,
    mut change: impl FnMut(&str, Any) -> Option<ConfigType>,
) -> Option<Bytes> {
    let body = wire::edited(&whole.body, &CHAINS, |chain| {
        let name = format!("{}:{}", whole.name, hostname(chain));
        wire::edited(chain, &[FILTERS], |filter| {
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

/// The listener with this body: others send to the clusters that these parts name.
pub(super) fn rest(
    whole: &XdsResource,
    body: Bytes,
    elsewhere: &[Arc<XdsResource>],
) -> XdsResource {
    let elsewhere: BTreeSet<&Arc<str>> = elsewhere.iter().flat_map(|part| &part.clusters).collect();
    let clusters = whole.clusters.iter();
    let clusters = clusters.filter(|cluster| !elsewhere.contains(cluster));
    let listener = XdsResource {
        version: XdsResourceVersion::of(&body),
        body,
        ..whole.clone()
    };
    listener.with_clusters(clusters.cloned())
}

/// The server names that choose a chain, or `*`.
fn hostname(chain: &Bytes) -> String {
    let matching = wire::fields(chain).find(|field| field.tag == MATCH);
    let matching = matching.and_then(|field| FilterChainMatch::decode(field.content).ok());
    match matching.map(|matching| matching.server_names) {
        Some(names) if !names.is_empty() => names.join(","),
        _ => name::ANY_HOST.to_owned(),
    }
}

/// A connection manager with the filters that count, each switched off until a route wants it; none when a template has taken
/// away the one after which they come.
fn counting(config: Any) -> Option<Any> {
    let mut value = Vec::with_capacity(config.value.len());
    let mut counts = false;
    for field in wire::fields(&Bytes::from(config.value)) {
        value.extend_from_slice(&field.whole);
        if counts
            || field.tag != HTTP_FILTERS
            || HttpFilter::decode(field.content).ok()?.name != FILTER
        {
            continue;
        }
        counts = true;
        for name in rate_limit::filter_names() {
            let source = by_itself(LocalRateLimit::type_url());
            let filter = HttpFilter {
                name,
                disabled: true,
                config_type: Some(HttpConfigType::ConfigDiscovery(source)),
                ..HttpFilter::default()
            };
            wire::append(&mut value, HTTP_FILTERS, &filter.encode_to_vec());
        }
    }
    counts.then_some(Any {
        type_url: config.type_url,
        value,
    })
}

/// The configuration of a filter that sends bytes to some of these clusters.
pub(super) fn sending(name: &str, config: Any, clusters: &[Arc<str>]) -> XdsResource {
    let proxy = TcpProxy::decode(&*config.value).unwrap_or_default();
    let named: BTreeSet<String> = match proxy.cluster_specifier {
        Some(ClusterSpecifier::Cluster(name)) => [name].into(),
        Some(ClusterSpecifier::WeightedClusters(all)) => {
            all.clusters.into_iter().map(|one| one.name).collect()
        }
        None => BTreeSet::new(),
    };
    let clusters = clusters
        .iter()
        .filter(|cluster| named.contains(&***cluster));
    let target = TypedExtensionConfig {
        name: name.to_owned(),
        typed_config: Some(config),
    };
    XdsResource::new(name, &target).with_clusters(clusters.cloned())
}

/// A filter's configuration of this type comes over the same ADS stream.
pub(super) fn by_itself(type_url: String) -> ExtensionConfigSource {
    ExtensionConfigSource {
        config_source: Some(wire::ads()),
        type_urls: vec![type_url],
        ..ExtensionConfigSource::default()
    }
}
