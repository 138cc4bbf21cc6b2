//! Splits an encoded route configuration by virtual host without re-encoding the hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::core::v3::Metadata;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::Key;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::Fragment;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::fragment::Type;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, Route, RouteConfiguration, RouteMatch, ScopedRouteConfiguration,
    VirtualHost,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Struct, Value};

use crate::gateway::route::VIRTUAL_HOSTS;
use crate::resource::XdsResource;
use crate::scoped_routes::{
    ANY_HOST, FALLBACK_FILTER, LOWERCASE_FILTER, SCOPE_KEY_HEADER, scope_key,
};
use crate::{filter_config, wire};

/// Field number of `RouteConfiguration.name`.
const NAME_FIELD: u32 = 1;
/// Field number of `VirtualHost.domains`.
const DOMAINS_FIELD: u32 = 2;

/// The result of splitting a route configuration.
#[derive(Debug, Default)]
pub(super) struct SplitRouteTable {
    /// All encoded fields except the name and the virtual hosts.
    head: Bytes,
    /// Per-host route configurations by first domain, and the common one under `*`.
    tables: BTreeMap<String, Table>,
}

/// A route configuration and the scopes that select it.
#[derive(Debug)]
struct Table {
    /// The encoded virtual hosts as they were in the input.
    hosts: Vec<Bytes>,
    scopes: Vec<Arc<XdsResource>>,
    resource: Arc<XdsResource>,
}

impl SplitRouteTable {
    /// Splits `original`, reusing the route configurations whose input has not changed.
    pub(super) fn update(&mut self, original: &XdsResource) {
        let (head, hosts) = split(&original.body);
        let same_head = self.head == head;
        let mut previous = std::mem::take(&mut self.tables);
        let mut common = Vec::new();
        let mut unclaimed: BTreeSet<&Arc<str>> = original.clusters.iter().collect();
        for host in hosts {
            let domains = domains(&host);
            let [first, ..] = &domains[..] else {
                common.push(host);
                continue;
            };
            if domains.iter().any(|domain| !is_exact(domain)) {
                common.push(host);
                continue;
            }
            let reused = previous.remove(first);
            let reused = reused.filter(|table| same_head && table.hosts == [host.clone()]);
            let table =
                reused.unwrap_or_else(|| Table::for_host(original, &head, host, (first, &domains)));
            unclaimed.retain(|cluster| table.resource.clusters.binary_search(cluster).is_err());
            self.tables.insert(first.clone(), table);
        }
        let clusters = common
            .iter()
            .flat_map(|host| referenced_clusters(host, original));
        // Clusters that no host refers to are attributed to the common route configuration.
        let clusters: BTreeSet<Arc<str>> = clusters.chain(unclaimed.into_iter().cloned()).collect();
        let reused = previous.remove(ANY_HOST).filter(|table| {
            same_head && table.hosts == common && table.resource.clusters.iter().eq(&clusters)
        });
        let table = reused.unwrap_or_else(|| Table::common(original, &head, common, clusters));
        self.tables.insert(ANY_HOST.to_owned(), table);
        self.head = head;
    }

    /// Returns each route configuration with the scopes that select it.
    pub(super) fn tables(&self) -> impl Iterator<Item = (&[Arc<XdsResource>], &Arc<XdsResource>)> {
        let tables = self.tables.values();
        tables.map(|table| (&*table.scopes, &table.resource))
    }
}

impl Table {
    /// Builds the route configuration of a single virtual host.
    fn for_host(
        original: &XdsResource,
        head: &Bytes,
        host: Bytes,
        (first, domains): (&str, &[String]),
    ) -> Self {
        let name = format!("{}:{first}", original.name);
        let suffix = virtual_host_suffix();
        let extra_fields = RouteConfiguration {
            name: name.clone(),
            request_headers_to_remove: vec![SCOPE_KEY_HEADER.to_owned()],
            typed_per_filter_config: [(FALLBACK_FILTER.to_owned(), filter_config::disabled())]
                .into(),
            ..RouteConfiguration::default()
        };
        let mut body = Vec::with_capacity(head.len() + host.len() + suffix.len() + 256);
        body.extend_from_slice(head);
        wire::append_header(&mut body, VIRTUAL_HOSTS, host.len() + suffix.len());
        body.extend_from_slice(&host);
        body.extend_from_slice(&suffix);
        body.extend_from_slice(&extra_fields.encode_to_vec());
        let resource = XdsResource::from_body(name, Bytes::from(body))
            .with_clusters(referenced_clusters(&host, original))
            .with_extensions(original.extensions.iter().cloned());
        Self {
            scopes: build_scopes(original, &resource.name, domains),
            hosts: vec![host],
            resource: Arc::new(resource),
        }
    }

    /// Builds the common route configuration for all hosts without their own.
    fn common(
        original: &XdsResource,
        head: &Bytes,
        hosts: Vec<Bytes>,
        clusters: BTreeSet<Arc<str>>,
    ) -> Self {
        let extra_fields = RouteConfiguration {
            name: original.name.clone(),
            request_headers_to_remove: vec![SCOPE_KEY_HEADER.to_owned()],
            ..RouteConfiguration::default()
        };
        let mut body = head.to_vec();
        for host in &hosts {
            wire::append(&mut body, VIRTUAL_HOSTS, host);
        }
        body.extend_from_slice(&extra_fields.encode_to_vec());
        let resource = XdsResource::from_body(original.name.clone(), Bytes::from(body))
            .with_clusters(clusters)
            .with_extensions(original.extensions.iter().cloned());
        Self {
            scopes: build_scopes(original, &resource.name, &[ANY_HOST.to_owned()]),
            hosts,
            resource: Arc::new(resource),
        }
    }
}

/// Returns the encoded fields to append to a virtual host that has its own route configuration. The
/// catch-all 404 route prevents a fallback to the common route configuration, and the metadata
/// marker shows the lowercase filter that its lookup succeeded.
fn virtual_host_suffix() -> Vec<u8> {
    let not_found = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status: 404,
            ..DirectResponseAction::default()
        })),
        // Matches Envoy's response when no route is found, which has no such header.
        response_headers_to_remove: vec!["Strict-Transport-Security".to_owned()],
        ..Route::default()
    };
    let found = Value {
        kind: Some(Kind::BoolValue(true)),
    };
    let found = Struct {
        fields: [("found".to_owned(), found)].into(),
    };
    VirtualHost {
        routes: vec![not_found],
        metadata: Some(Metadata {
            filter_metadata: [(LOWERCASE_FILTER.to_owned(), found)].into(),
            ..Metadata::default()
        }),
        ..VirtualHost::default()
    }
    .encode_to_vec()
}

fn build_scopes(original: &XdsResource, table: &str, hosts: &[String]) -> Vec<Arc<XdsResource>> {
    let scopes = hosts.iter().map(|host| {
        let key = scope_key(&original.name, &host.to_ascii_lowercase());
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
    });
    scopes.collect()
}

/// Returns whether a domain is a single hostname without a wildcard or port.
fn is_exact(domain: &str) -> bool {
    !domain.contains(['*', ':', '['])
}

/// Splits an encoded route configuration into its virtual hosts and all other fields except the
/// name.
fn split(configuration: &Bytes) -> (Bytes, Vec<Bytes>) {
    let (mut head, mut hosts) = (Vec::new(), Vec::new());
    for field in wire::fields(configuration) {
        match field.tag {
            NAME_FIELD => {}
            VIRTUAL_HOSTS => hosts.push(field.content),
            _ => head.extend_from_slice(&field.raw),
        }
    }
    (Bytes::from(head), hosts)
}

fn domains(host: &Bytes) -> Vec<String> {
    let domains = wire::fields(host).filter(|field| field.tag == DOMAINS_FIELD);
    let decoded = domains.map(|field| String::from_utf8_lossy(&field.content).into_owned());
    decoded.collect()
}

/// Returns the clusters of `original` that this virtual host refers to.
fn referenced_clusters(host: &Bytes, original: &XdsResource) -> Vec<Arc<str>> {
    let Ok(host) = VirtualHost::decode(host.clone()) else {
        return original.clusters.clone();
    };
    let mut referenced: BTreeSet<&str> = BTreeSet::new();
    let mirrors = host.request_mirror_policies.iter();
    referenced.extend(mirrors.map(|mirror| mirror.cluster.as_str()));
    for route in &host.routes {
        let Some(Action::Route(action)) = &route.action else {
            continue;
        };
        let mirrors = action.request_mirror_policies.iter();
        referenced.extend(mirrors.map(|mirror| mirror.cluster.as_str()));
        match &action.cluster_specifier {
            Some(ClusterSpecifier::Cluster(name)) => {
                referenced.insert(name);
            }
            Some(ClusterSpecifier::WeightedClusters(weighted)) => {
                referenced.extend(
                    weighted
                        .clusters
                        .iter()
                        .map(|cluster| cluster.name.as_str()),
                );
            }
            _ => {}
        }
    }
    let candidates = original.clusters.iter();
    candidates
        .filter(|cluster| referenced.contains(cluster.as_ref()))
        .cloned()
        .collect()
}
