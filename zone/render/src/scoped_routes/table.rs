//! Splits an encoded route configuration by virtual host without re-encoding the hosts.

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
use crate::gateway::route::{self, FILTER_CONFIG_FIELD, ROUTES, VIRTUAL_HOSTS};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::scoped_routes::host_routes::HostRoutes;
use crate::scoped_routes::{
    ANY_HOST, FALLBACK_FILTER, PATH_FILTER, PathSplit, SCOPE_KEY_HEADER, scope_key,
};
use crate::slot::{self, SlotFilters};
use crate::{filter_config, wire};

/// Number of virtual hosts with exact domains from which a listener uses the split form.
const SPLIT_HOSTS: usize = 50;
/// Number of such hosts below which it returns to the whole form. Each switch drains the listener,
/// so adding and removing a few hosts must not repeat it.
const MERGE_HOSTS: usize = 25;

/// Field number of `RouteConfiguration.name`.
const NAME_FIELD: u32 = 1;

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

impl SplitRouteTable {
    /// Returns whether the listener should use the split form.
    pub(super) fn is_preferred(&self) -> bool {
        (self.has_many_hosts || self.has_large_host) && self.is_equivalent
    }

    /// Splits `original` and updates its parts in `output`. Decodes only the hosts that changed.
    pub(super) fn update(
        &mut self,
        original: &XdsResource,
        limits: PathSplit,
        output: &mut XdsSnapshot,
    ) {
        let (head, hosts) = split(&original.body);
        let same_head = self.head == head;
        let mut previous = std::mem::take(&mut self.hosts);
        let (mut common_hosts, mut common_clusters) = (Vec::new(), Vec::new());
        let reuse = |encoded| same_head.then(|| previous.remove(encoded)).flatten();
        let reused = Vec::from_iter(hosts.iter().map(reuse));
        let mut known: KnownRoutes = previous
            .values_mut()
            .filter_map(|host| Some((host.domains.clone(), host.routes.take()?)))
            .collect();
        for (encoded, reused) in hosts.iter().zip(reused) {
            let host = reused.unwrap_or_else(|| Host::new(original, &head, encoded, &mut known));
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
    fn new(original: &XdsResource, head: &[u8], encoded: &[u8], known: &mut KnownRoutes) -> Self {
        // A copy, because the kept routes of each host would hold another version of the whole body.
        let fields = HostFields::new(&Bytes::copy_from_slice(encoded));
        let host = fields.decode_settings();
        let domains = Vec::from_iter(host.domains.iter().map(|name| name.to_ascii_lowercase()));
        let mut routes = Arc::unwrap_or_clone(known.remove(&domains).unwrap_or_default());
        routes.update(fields.routes);
        let mirrors = host.request_mirror_policies.iter();
        let mut clusters = BTreeSet::from_iter(routes.clusters().into_iter().cloned());
        clusters.extend(mirrors.map(|mirror| Arc::from(&*mirror.cluster)));
        if SlotFilters::named_in(encoded).restricts() {
            // Finding these in the filters' configuration would be slow, and a superset only waits longer.
            let of_policies = original
                .clusters
                .iter()
                .filter(|cluster| cluster.starts_with(name::POLICY_PREFIX));
            clusters.extend(of_policies.cloned());
        }
        Self {
            table: Table::of_host(original, head, encoded, &domains, clusters.iter().cloned()),
            can_split: can_split_host(&host, &routes),
            route_count: routes.list.len(),
            routes: (routes.list.len() >= MIN_KEPT_ROUTES).then(|| Arc::new(routes)),
            domains,
            clusters,
        }
    }
}

impl Table {
    /// Builds the part of `original` for one encoded virtual host, unless a domain is not exact.
    fn of_host(
        original: &XdsResource,
        head: &[u8],
        host: &[u8],
        domains: &[String],
        clusters: impl IntoIterator<Item = Arc<str>>,
    ) -> Option<Self> {
        if domains.is_empty() || domains.iter().any(|name| name.contains(['*', ':', '['])) {
            return None;
        }
        let (mut header, marker) = (Vec::new(), found_marker());
        wire::append_header(&mut header, VIRTUAL_HOSTS, host.len() + marker.len());
        // The listener enables all filters for the requests that need a second lookup. Other requests pay
        // only for those that their route or virtual host configures.
        let used = SlotFilters::named_in(host);
        let slots = slot::names(&original.name);
        let disabled: Vec<_> = [FALLBACK_FILTER, PATH_FILTER]
            .map(str::to_owned)
            .into_iter()
            .chain(filters::disabled_by_default())
            .chain(slots.filter(|name| (SlotFilters::of_slot(name) & used).is_empty()))
            .collect();
        let config = filter_config::disabled().encode_to_vec();
        let configs = disabled.iter().map(|name| (name.as_str(), config.clone()));
        let configs = wire::encode_map(FILTER_CONFIG_FIELD, configs);
        let fields = [head, &header, host, &marker, &configs];
        Some(Self::new(original, domains, &fields, clusters))
    }

    /// Builds the part of `original` for the hosts that have none of their own.
    fn common(
        original: &XdsResource,
        head: &[u8],
        hosts: &[u8],
        clusters: impl IntoIterator<Item = Arc<str>>,
    ) -> Self {
        let domains = [ANY_HOST.to_owned()];
        Self::new(original, &domains, &[head, hosts], clusters)
    }

    /// Builds the part of `original` for `domains`, from its encoded fields other than the name.
    fn new(
        original: &XdsResource,
        domains: &[String],
        fields: &[&[u8]],
        clusters: impl IntoIterator<Item = Arc<str>>,
    ) -> Self {
        let first = domains.first().map_or(ANY_HOST, String::as_str);
        let name = name::host_route_table(&original.name, first);
        let extra_fields = RouteConfiguration {
            name: name.clone(),
            request_headers_to_remove: vec![SCOPE_KEY_HEADER.to_owned()],
            ..RouteConfiguration::default()
        };
        let extra_fields = extra_fields.encode_to_vec();
        let body = [fields, &[&*extra_fields]].concat().concat();
        let scopes = domains.iter().map(|host| scope_key(&original.name, host));
        let scopes = scopes.map(|key| scope(&key, &key, &name)).collect();
        let resource = XdsResource::from_body(name, Bytes::from(body))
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
pub(crate) fn insert_host(part: &XdsResource, domain: &str, output: &mut XdsSnapshot) {
    let (head, hosts) = split(&part.body);
    let domains = [domain.to_ascii_lowercase()];
    for host in &hosts {
        let clusters = part.clusters.iter().cloned();
        if let Some(table) = Table::of_host(part, &head, host, &domains, clusters) {
            table.insert_into(output);
        }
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
    let mut hosts = wire::fields(configuration).filter(|field| field.tag == VIRTUAL_HOSTS);
    hosts.any(|host| HostFields::new(&host.content).routes.len() >= routes)
}

/// The fields of an encoded virtual host.
pub(super) struct HostFields {
    pub(super) routes: Vec<Bytes>,
    /// All other fields.
    pub(super) settings: Bytes,
}

impl HostFields {
    pub(super) fn new(host: &Bytes) -> Self {
        let (mut routes, mut settings) = (Vec::new(), Vec::new());
        for field in wire::fields(host) {
            match field.tag {
                ROUTES => routes.push(field.content),
                _ => settings.extend_from_slice(field.raw),
            }
        }
        let settings = Bytes::from(settings);
        Self { routes, settings }
    }

    pub(super) fn decode_settings(&self) -> VirtualHost {
        VirtualHost::decode(&*self.settings).unwrap_or_default()
    }
}

/// Splits an encoded route configuration into its virtual hosts and all other fields except the
/// name.
pub(super) fn split(configuration: &Bytes) -> (Vec<u8>, Vec<Bytes>) {
    let (mut head, mut hosts) = (Vec::new(), Vec::new());
    for field in wire::fields(configuration) {
        match field.tag {
            NAME_FIELD => {}
            VIRTUAL_HOSTS => hosts.push(field.content),
            _ => head.extend_from_slice(field.raw),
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

/// Like [`can_split_head`], for a virtual host. The first route lookup does not find it if
/// [`FALLBACK_FILTER`] is needed.
fn can_split_host(host: &VirtualHost, routes: &HostRoutes) -> bool {
    let mut filters = host.typed_per_filter_config.iter();
    host.matcher.is_none()
        && filters.all(|(name, config)| is_configured_by_routes(name, config))
        && routes.list.iter().all(|route| route.can_split)
}
