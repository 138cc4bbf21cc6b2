//! Splits an encoded route configuration by virtual host without re-encoding the hosts.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_ir::name;
use torii_proto::envoy::config::core::v3::Metadata;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::Key;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::Fragment;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::fragment::Type;
use torii_proto::envoy::config::route::v3::{
    RouteConfiguration, ScopedRouteConfiguration, VirtualHost,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Struct, Value};

use crate::filters::{self, is_configured_by_routes};
use crate::gateway::MIN_KEPT_ROUTES;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::scoped_routes::host_routes::HostRoutes;
use crate::scoped_routes::{
    ANY_HOST, FALLBACK_FILTER, PATH_FILTER, PathSplit, SCOPE_KEY_HEADER, scope_key,
};
use crate::slot::{self, SlotFilters};
use crate::wire::tag;
use crate::wire::view::{self, HostView, Node, TableView};
use crate::{filter_config, wire};

/// Number of virtual hosts with exact domains from which a listener uses the split form.
const SPLIT_HOSTS: usize = 50;
/// Number of such hosts below which it returns to the whole form. Each switch drains the listener,
/// so adding and removing a few hosts must not repeat it.
const MERGE_HOSTS: usize = 25;

/// The result of splitting a route configuration.
#[derive(Clone, Debug, Default)]
pub(super) struct SplitRouteTable {
    /// All encoded fields except the name and the virtual hosts.
    head: Vec<u8>,
    /// Keyed by the encoded virtual host.
    hosts: BTreeMap<Bytes, Host>,
    common: Option<Table>,
    has_many_hosts: bool,
    has_large_host: bool,
    /// Whether both forms route all requests the same way.
    is_equivalent: bool,
}

/// A virtual host of the input.
#[derive(Clone, Debug)]
struct Host {
    /// In lowercase.
    domains: Vec<String>,
    clusters: BTreeSet<Arc<str>>,
    filters: SlotFilters,
    route_count: usize,
    /// `None` if the host has few routes.
    routes: Option<Arc<HostRoutes>>,
    /// Whether the host has no settings that need the whole form.
    can_split: bool,
    /// `None` if the host is in the common route configuration.
    table: Option<Table>,
}

/// The previous routes of the hosts that have changed, by their domains.
type KnownRoutes = BTreeMap<Vec<String>, Arc<HostRoutes>>;

/// A route configuration and the scopes that select it.
#[derive(Clone, Debug)]
struct Table {
    scopes: Vec<Arc<XdsResource>>,
    resource: Arc<XdsResource>,
}

/// The encoded virtual hosts of a [`Table`], and what they need.
#[derive(Default)]
struct Content<'a> {
    hosts: Vec<&'a [u8]>,
    clusters: Vec<Arc<str>>,
    filters: SlotFilters,
}

impl SplitRouteTable {
    /// Returns whether the split form is worth its second lookup.
    pub(super) fn is_large(&self) -> bool {
        self.has_many_hosts || self.has_large_host
    }

    /// Returns whether both forms route all requests the same way.
    pub(super) fn is_equivalent(&self) -> bool {
        self.is_equivalent
    }

    /// Splits `original` and updates its parts in `output`. Decodes only the hosts that changed.
    pub(super) fn update(
        &mut self,
        original: &XdsResource,
        limits: PathSplit,
        output: &mut XdsSnapshot,
    ) {
        let TableView { head, hosts } = TableView::new(&original.body);
        let same_head = self.head == head;
        let mut previous = std::mem::take(&mut self.hosts);
        let mut common = Content::default();
        let reuse = |encoded| same_head.then(|| previous.remove(encoded)).flatten();
        let reused: Vec<_> = hosts.iter().map(reuse).collect();
        let mut known: KnownRoutes = previous
            .values_mut()
            .filter_map(|host| Some((host.domains.clone(), host.routes.take()?)))
            .collect();
        for (encoded, reused) in hosts.iter().zip(reused) {
            let host = reused.unwrap_or_else(|| Host::new(original, &head, encoded, &mut known));
            if host.table.is_none() {
                common.hosts.push(encoded);
                common.clusters.extend(host.clusters.iter().cloned());
                common.filters = common.filters | host.filters;
            }
            // The old key would keep the whole previous body in memory.
            self.hosts.insert(encoded.clone(), host);
        }
        self.common = Some(Table::new(original, &head, &[ANY_HOST.to_owned()], common));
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
        self.has_many_hosts = serves_any_host(&original.name) && exact.count() >= threshold;
        let threshold = limits.host_routes / if self.has_large_host { 2 } else { 1 };
        let mut sizes = self.hosts.values().map(|host| host.route_count);
        self.has_large_host = sizes.any(|routes| routes >= threshold);
        // Envoy rejects duplicate domains, which it would not see in separate tables.
        let mut seen = BTreeSet::new();
        let mut domains = self.hosts.values().flat_map(|host| &host.domains);
        self.is_equivalent = self.hosts.len() == hosts.len()
            && domains.all(|domain| seen.insert(domain))
            && self.hosts.values().all(|host| host.can_split)
            && view::decode_config_head(&original.body).is_some_and(|head| can_split_head(&head));
        self.head = head;
    }

    /// Removes all parts from `output`.
    pub(super) fn remove_from(&self, output: &mut XdsSnapshot) {
        self.tables().for_each(|table| table.remove_from(output));
    }

    fn tables(&self) -> impl Iterator<Item = &Table> {
        let per_host = self.hosts.values().filter_map(|host| host.table.as_ref());
        per_host.chain(&self.common)
    }
}

impl Host {
    fn new(original: &XdsResource, head: &[u8], encoded: &[u8], known: &mut KnownRoutes) -> Self {
        // A copy, because the kept routes of each host would hold another version of the whole body.
        let fields = HostView::new(&Bytes::copy_from_slice(encoded));
        let host = fields.decode_settings();
        let domains: Vec<_> = host
            .domains
            .iter()
            .map(|name| name.to_ascii_lowercase())
            .collect();
        let mut routes = Arc::unwrap_or_clone(known.remove(&domains).unwrap_or_default());
        routes.update(fields.routes);
        let mirrors = host.request_mirror_policies.iter();
        let mut clusters: BTreeSet<_> = routes.clusters().into_iter().cloned().collect();
        clusters.extend(mirrors.map(|mirror| Arc::from(&*mirror.cluster)));
        let filters = SlotFilters::configured_by(Node::Host, &fields.settings)
            | routes.list.iter().map(|route| route.slot_filters).collect();
        if !filters.is_empty() {
            // Finding these in the filters' configuration would be slow, and a superset only waits longer.
            let of_policies = original
                .clusters
                .iter()
                .filter(|cluster| cluster.starts_with(name::POLICY_PREFIX));
            clusters.extend(of_policies.cloned());
        }
        let content = Content {
            hosts: vec![encoded],
            clusters: clusters.iter().cloned().collect(),
            filters,
        };
        Self {
            table: are_exact(&domains).then(|| Table::new(original, head, &domains, content)),
            filters,
            can_split: can_split_host(&host, &routes),
            route_count: routes.list.len(),
            routes: (routes.list.len() >= MIN_KEPT_ROUTES).then(|| Arc::new(routes)),
            domains,
            clusters,
        }
    }
}

impl Table {
    /// Builds the part of `original` for the exact `domains` of one host, or for [`ANY_HOST`]. All tables
    /// per host are built here.
    fn new(original: &XdsResource, head: &[u8], domains: &[String], content: Content<'_>) -> Self {
        let is_exact = are_exact(domains);
        let marker = if is_exact { found_marker() } else { Vec::new() };
        let mut fields = vec![Cow::from(head)];
        for host in content.hosts {
            let mut header = Vec::new();
            wire::append_header(
                &mut header,
                tag::table::VIRTUAL_HOSTS,
                host.len() + marker.len(),
            );
            fields.extend([Cow::from(header), Cow::from(host), Cow::from(&marker)]);
        }
        if is_exact {
            fields.push(disable_unused_filters(&original.name, content.filters).into());
        }
        let first = domains.first().map_or(ANY_HOST, String::as_str);
        let name = name::host_route_table(&original.name, first);
        let extra_fields = RouteConfiguration {
            name: name.clone(),
            request_headers_to_remove: vec![SCOPE_KEY_HEADER.to_owned()],
            ..RouteConfiguration::default()
        };
        fields.push(extra_fields.encode_to_vec().into());
        let scopes = domains
            .iter()
            .map(|host| scope_key(&original.name, host))
            .map(|key| scope(&key, &key, &name))
            .collect();
        let resource = XdsResource::from_body(name, Bytes::from(fields.concat()))
            .with_filters(content.filters)
            .with_clusters(content.clusters)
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

fn are_exact(domains: &[String]) -> bool {
    !domains.is_empty() && !domains.iter().any(|name| name.contains(['*', ':', '[']))
}

/// Encodes the filter configurations of an exact host's table. The listener enables all filters for the
/// requests that need a second lookup. Other requests pay only for those that their route or virtual
/// host configures.
fn disable_unused_filters(whole: &str, used: SlotFilters) -> Vec<u8> {
    let disabled: Vec<_> = [FALLBACK_FILTER, PATH_FILTER]
        .map(str::to_owned)
        .into_iter()
        .chain(filters::disabled_by_default())
        .chain(slot::names(whole).filter(|name| (SlotFilters::of_slot(name) & used).is_empty()))
        .collect();
    let config = filter_config::disabled().encode_to_vec();
    let configs = disabled.iter().map(|name| (name.as_str(), config.clone()));
    wire::encode_map(tag::table::TYPED_PER_FILTER_CONFIG, configs)
}

/// Inserts the route configuration and the scope of an exact host, or of all others if `domain` is
/// [`ANY_HOST`]. `part` has only those hosts, and the name of the whole.
pub(crate) fn insert_part(part: &XdsResource, domain: &str, output: &mut XdsSnapshot) {
    let TableView { head, hosts } = TableView::new(&part.body);
    let content = Content {
        hosts: hosts.iter().map(|host| &**host).collect(),
        clusters: part.clusters.clone(),
        filters: part.filters,
    };
    Table::new(part, &head, &[domain.to_ascii_lowercase()], content).insert_into(output);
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

/// Builds the scope `name`, which selects `table` for `key`.
pub(super) fn scope(name: &str, key: &str, table: &str) -> Arc<XdsResource> {
    let scope = ScopedRouteConfiguration {
        name: name.to_owned(),
        route_configuration_name: table.to_owned(),
        key: Some(Key {
            fragments: vec![Fragment {
                r#type: Some(Type::StringKey(key.to_owned())),
            }],
        }),
        ..ScopedRouteConfiguration::default()
    };
    Arc::new(XdsResource::new(name, &scope).with_routes([Arc::from(table)]))
}

/// Returns whether a whole route configuration is that of a listener without a hostname.
pub(super) fn serves_any_host(name: &str) -> bool {
    name.ends_with(":*")
}

/// Returns whether a route configuration is one that a scope selects.
pub(super) fn is_part(head: &RouteConfiguration) -> bool {
    let mut removed = head.request_headers_to_remove.iter();
    removed.any(|name| name == SCOPE_KEY_HEADER)
}

/// Returns whether a virtual host of an encoded route configuration has at least `routes` routes.
pub(super) fn has_host_with(configuration: &Bytes, routes: usize) -> bool {
    view::values(configuration, tag::table::VIRTUAL_HOSTS)
        .any(|host| view::values(host, tag::host::ROUTES).count() >= routes)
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

/// Like [`can_split_head`], for a virtual host. The first route lookup does not find it if
/// [`FALLBACK_FILTER`] is needed.
fn can_split_host(host: &VirtualHost, routes: &HostRoutes) -> bool {
    let mut filters = host.typed_per_filter_config.iter();
    host.matcher.is_none()
        && filters.all(|(name, config)| is_configured_by_routes(name, config))
        && routes.list.iter().all(|route| route.can_split)
}
