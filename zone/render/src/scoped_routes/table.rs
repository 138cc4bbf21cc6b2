//! Splits an encoded route configuration by virtual host without re-encoding the hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_ir::name;
use torii_proto::envoy::config::core::v3::Metadata;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::Key;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::Fragment;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::fragment::Type;
use torii_proto::envoy::config::route::v3::{
    RouteAction, RouteConfiguration, ScopedRouteConfiguration, VirtualHost,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Struct, Value};

use crate::filters::{is_configured_by_routes, rate_limit};
use crate::gateway::route::{self, VIRTUAL_HOSTS};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::scoped_routes::{ANY_HOST, FALLBACK_FILTER, SCOPE_KEY_HEADER, scope_key};
use crate::slot::SlotFilters;
use crate::{filter_config, wire};

/// Number of virtual hosts with exact domains from which a listener uses the split form.
const SPLIT_HOSTS: usize = 50;
/// Number of such hosts below which it returns to the whole form. Each switch drains the listener,
/// so adding and removing a few hosts must not repeat it.
const MERGE_HOSTS: usize = 25;

/// Field number of `RouteConfiguration.name`.
const NAME_FIELD: u32 = 1;
/// Field number of `RouteConfiguration.typed_per_filter_config`.
const FILTER_CONFIG_FIELD: u32 = 16;

/// The result of splitting a route configuration.
#[derive(Debug, Default)]
pub(super) struct SplitRouteTable {
    /// All encoded fields except the name and the virtual hosts.
    head: Vec<u8>,
    /// Keyed by the encoded virtual host.
    hosts: BTreeMap<Bytes, Host>,
    common: Option<Table>,
    has_many_hosts: bool,
    /// Whether both forms route all requests the same way.
    is_equivalent: bool,
}

/// A virtual host of the input.
#[derive(Debug)]
struct Host {
    /// In lowercase.
    domains: Vec<String>,
    clusters: BTreeSet<Arc<str>>,
    /// Whether the host has no settings that need the whole form.
    can_split: bool,
    /// `None` if the host is in the common route configuration.
    table: Option<Table>,
}

/// A route configuration and the scopes that select it.
#[derive(Debug)]
struct Table {
    scopes: Vec<Arc<XdsResource>>,
    resource: Arc<XdsResource>,
}

impl SplitRouteTable {
    /// Returns whether the listener should use the split form.
    pub(super) fn is_preferred(&self) -> bool {
        self.has_many_hosts && self.is_equivalent
    }

    /// Splits `original` and updates its parts in `output`. Decodes only the hosts that changed.
    pub(super) fn update(&mut self, original: &XdsResource, output: &mut XdsSnapshot) {
        let (head, hosts) = split(&original.body);
        let same_head = self.head == head;
        let mut previous = std::mem::take(&mut self.hosts);
        let (mut common_hosts, mut common_clusters) = (Vec::new(), Vec::new());
        for encoded in &hosts {
            let reused = same_head.then(|| previous.remove(encoded)).flatten();
            let host = reused.unwrap_or_else(|| Host::new(original, &head, encoded));
            if host.table.is_none() {
                wire::append(&mut common_hosts, VIRTUAL_HOSTS, encoded);
                common_clusters.extend(host.clusters.iter().cloned());
            }
            // The old key would keep the whole previous body in memory.
            self.hosts.insert(encoded.clone(), host);
        }
        self.common = Some(Table::common(
            original,
            &head,
            &common_hosts,
            common_clusters,
        ));
        for table in previous.values().filter_map(|host| host.table.as_ref()) {
            table.remove_from(output);
        }
        for table in self.tables() {
            table.insert_into(output);
        }
        let exact = self.hosts.values().filter(|host| host.table.is_some());
        let threshold = if self.has_many_hosts {
            MERGE_HOSTS
        } else {
            SPLIT_HOSTS
        };
        self.has_many_hosts = exact.count() >= threshold;
        // Envoy rejects duplicate domains, which it would not see in separate tables.
        let mut seen = BTreeSet::new();
        let mut domains = self.hosts.values().flat_map(|host| &host.domains);
        self.is_equivalent = self.hosts.len() == hosts.len()
            && domains.all(|domain| seen.insert(domain))
            && self.hosts.values().all(|host| host.can_split)
            && route::decode_config_head(&original.body).is_some_and(|head| can_split_head(&head));
        self.head = head;
    }

    /// Removes all parts from `output`.
    pub(super) fn remove_from(&self, output: &mut XdsSnapshot) {
        self.tables().for_each(|table| table.remove_from(output));
    }

    fn tables(&self) -> impl Iterator<Item = &Table> {
        let own = self.hosts.values().filter_map(|host| host.table.as_ref());
        own.chain(&self.common)
    }
}

impl Host {
    fn new(original: &XdsResource, head: &[u8], encoded: &Bytes) -> Self {
        let host = VirtualHost::decode(encoded.clone()).unwrap_or_default();
        let domains: Vec<_> = host
            .domains
            .iter()
            .map(|name| name.to_ascii_lowercase())
            .collect();
        let mut clusters = referenced_clusters(&host);
        if SlotFilters::named_in(encoded).restricts() {
            // Finding these in the filters' configuration would be slow, and a superset only waits longer.
            let of_policies = original
                .clusters
                .iter()
                .filter(|cluster| cluster.starts_with(name::POLICY_PREFIX));
            clusters.extend(of_policies.cloned());
        }
        let is_exact = |domain: &String| !domain.contains(['*', ':', '[']);
        let table = (!domains.is_empty() && domains.iter().all(is_exact)).then(|| {
            let mut fields = head.to_vec();
            let marked = [&**encoded, &found_marker()].concat();
            wire::append(&mut fields, VIRTUAL_HOSTS, &marked);
            // Only the requests that need a second lookup pay for these filters.
            let disabled: Vec<_> = [FALLBACK_FILTER.to_owned()]
                .into_iter()
                .chain(rate_limit::ecds_filter_names())
                .collect();
            let config = filter_config::disabled().encode_to_vec();
            let configs = disabled.iter().map(|name| (name.as_str(), config.clone()));
            fields.extend(wire::encode_map(FILTER_CONFIG_FIELD, configs));
            Table::new(original, &domains, fields, clusters.iter().cloned())
        });
        Self {
            can_split: can_split_host(&host),
            domains,
            clusters,
            table,
        }
    }
}

impl Table {
    /// Builds the part of `original` for the hosts that have none of their own.
    fn common(
        original: &XdsResource,
        head: &[u8],
        hosts: &[u8],
        clusters: impl IntoIterator<Item = Arc<str>>,
    ) -> Self {
        let domains = [ANY_HOST.to_owned()];
        Self::new(original, &domains, [head, hosts].concat(), clusters)
    }

    /// Builds the part of `original` for `domains`, from its encoded fields other than the name.
    fn new(
        original: &XdsResource,
        domains: &[String],
        mut fields: Vec<u8>,
        clusters: impl IntoIterator<Item = Arc<str>>,
    ) -> Self {
        let first = domains.first().map_or(ANY_HOST, String::as_str);
        let name = name::host_route_table(&original.name, first);
        let extra_fields = RouteConfiguration {
            name: name.clone(),
            request_headers_to_remove: vec![SCOPE_KEY_HEADER.to_owned()],
            ..RouteConfiguration::default()
        };
        fields.extend(extra_fields.encode_to_vec());
        let scopes = domains
            .iter()
            .map(|host| scope(&original.name, host, &name));
        let scopes = scopes.collect();
        let resource = XdsResource::from_body(name, Bytes::from(fields.into_boxed_slice()))
            .with_clusters(clusters)
            .with_extensions(original.extensions.iter().cloned());
        Self {
            scopes,
            resource: Arc::new(resource),
        }
    }

    fn insert_into(&self, output: &mut XdsSnapshot) {
        output.upsert(TypeUrl::Route, self.resource.clone());
        for scope in &self.scopes {
            output.upsert(TypeUrl::ScopedRoute, scope.clone());
        }
    }

    fn remove_from(&self, output: &mut XdsSnapshot) {
        output.remove(TypeUrl::Route, &self.resource.name);
        for scope in &self.scopes {
            output.remove(TypeUrl::ScopedRoute, &scope.name);
        }
    }
}

/// Inserts the route configuration and the scope of one exact host. `part` is a route configuration
/// with only that host, and has the name of the whole.
pub(crate) fn insert_host(part: &XdsResource, output: &mut XdsSnapshot) {
    let (head, hosts) = split(&part.body);
    let tables = hosts
        .iter()
        .filter_map(|host| Host::new(part, &head, host).table);
    for mut table in tables {
        // Includes the Services that policies call.
        Arc::make_mut(&mut table.resource)
            .clusters
            .clone_from(&part.clusters);
        table.insert_into(output);
    }
}

/// Like [`insert_host`], for a `part` with all hosts that have a wildcard.
pub(crate) fn insert_common(part: &XdsResource, output: &mut XdsSnapshot) {
    let (head, hosts) = split(&part.body);
    let mut fields = Vec::new();
    for host in &hosts {
        wire::append(&mut fields, VIRTUAL_HOSTS, host);
    }
    Table::common(part, &head, &fields, part.clusters.iter().cloned()).insert_into(output);
}

/// Removes what was inserted for one domain of the route configuration `whole`.
pub(crate) fn remove_part(whole: &str, domain: &str, output: &mut XdsSnapshot) {
    output.remove(TypeUrl::Route, &name::host_route_table(whole, domain));
    output.remove(TypeUrl::ScopedRoute, &scope_key(whole, domain));
}

/// Returns the encoded field to append to a virtual host that has its own route configuration. It
/// shows the fallback filter that a lookup found the host, even if no route matched.
fn found_marker() -> Vec<u8> {
    let found = Value {
        kind: Some(Kind::BoolValue(true)),
    };
    let found = Struct {
        fields: [("found".to_owned(), found)].into(),
    };
    VirtualHost {
        metadata: Some(Metadata {
            filter_metadata: [(FALLBACK_FILTER.to_owned(), found)].into(),
            ..Metadata::default()
        }),
        ..VirtualHost::default()
    }
    .encode_to_vec()
}

/// Builds the scope that selects `table`, a part of `original`, for `host`.
fn scope(original: &str, host: &str, table: &str) -> Arc<XdsResource> {
    let key = scope_key(original, host);
    let scope = ScopedRouteConfiguration {
        name: key.clone(),
        route_configuration_name: table.to_owned(),
        key: Some(Key {
            fragments: vec![Fragment {
                r#type: Some(Type::StringKey(key.clone())),
            }],
        }),
        ..ScopedRouteConfiguration::default()
    };
    Arc::new(XdsResource::new(key, &scope).with_routes([Arc::from(table)]))
}

/// Splits an encoded route configuration into its virtual hosts and all other fields except the
/// name.
fn split(configuration: &Bytes) -> (Vec<u8>, Vec<Bytes>) {
    let (mut head, mut hosts) = (Vec::new(), Vec::new());
    for field in wire::fields(configuration) {
        match field.tag {
            NAME_FIELD => {}
            VIRTUAL_HOSTS => hosts.push(field.content),
            _ => head.extend_from_slice(&field.raw),
        }
    }
    (head, hosts)
}

/// Returns whether a route configuration lacks the settings that need the whole form. Only a
/// ProxyTemplate adds them.
fn can_split_head(head: &RouteConfiguration) -> bool {
    head.vhost_header.is_empty()
        && head.vhds.is_none()
        // Envoy removes these before the scope key exists.
        && head.internal_only_headers.is_empty()
        && head.typed_per_filter_config.is_empty()
        && head.request_mirror_policies.is_empty()
}

/// Like [`can_split_head`], for a virtual host. An internal redirect looks up a route after the
/// scope key has been removed.
///
/// Envoy decides which filters and upgrades are enabled from the first route lookup, which finds no
/// route if [`FALLBACK_FILTER`] is needed. Routes may therefore enable or disable no upgrades, and
/// only the filters that can run for every request.
fn can_split_host(host: &VirtualHost) -> bool {
    let filters = host
        .routes
        .iter()
        .flat_map(|route| &route.typed_per_filter_config);
    let mut filters = filters.chain(&host.typed_per_filter_config);
    host.matcher.is_none()
        && filters.all(|(name, config)| is_configured_by_routes(name, config))
        && actions(host).all(|action| {
            action.internal_redirect_policy.is_none() && action.upgrade_configs.is_empty()
        })
}

fn actions(host: &VirtualHost) -> impl Iterator<Item = &RouteAction> {
    host.routes.iter().filter_map(|route| match &route.action {
        Some(Action::Route(action)) => Some(action),
        _ => None,
    })
}

/// Returns the clusters of a virtual host's backends and mirrors.
fn referenced_clusters(host: &VirtualHost) -> BTreeSet<Arc<str>> {
    let mirrors = actions(host).flat_map(|action| &action.request_mirror_policies);
    let mirrors = mirrors.chain(&host.request_mirror_policies);
    let mut names: BTreeSet<&str> = mirrors.map(|mirror| &*mirror.cluster).collect();
    for action in actions(host) {
        match &action.cluster_specifier {
            Some(ClusterSpecifier::Cluster(name)) => names.extend([&**name]),
            Some(ClusterSpecifier::WeightedClusters(weighted)) => {
                names.extend(weighted.clusters.iter().map(|cluster| &*cluster.name));
            }
            _ => {}
        }
    }
    names.into_iter().map(Arc::from).collect()
}
