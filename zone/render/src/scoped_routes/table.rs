//! A route configuration, divided by its virtual hosts without being decoded.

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
use crate::scoped_routes::{ANY, CASE, COMMON, PLACE, key};
use crate::{filter_config, wire};

/// `RouteConfiguration.name`
const NAME: u32 = 1;
/// `VirtualHost.domains`
const DOMAINS: u32 = 2;

/// Result of dividing a route configuration.
#[derive(Debug, Default)]
pub(super) struct SplitRouteTable {
    /// Everything but its name and hosts.
    head: Bytes,
    /// By the first of their domains; those of all others together by `*`.
    tables: BTreeMap<String, Table>,
}

/// A route configuration with the scopes that lead there.
#[derive(Debug)]
struct Table {
    /// The virtual hosts as they were given.
    hosts: Vec<Bytes>,
    scopes: Vec<Arc<XdsResource>>,
    part: Arc<XdsResource>,
}

impl SplitRouteTable {
    /// Makes the tables those of a route configuration.
    pub(super) fn update(&mut self, whole: &XdsResource) {
        let (head, hosts) = split(&whole.body);
        let same_head = self.head == head;
        let mut known = std::mem::take(&mut self.tables);
        let mut common = Vec::new();
        let mut left: BTreeSet<&Arc<str>> = whole.clusters.iter().collect();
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
            let kept = known.remove(first);
            let kept = kept.filter(|table| same_head && table.hosts == [host.clone()]);
            let table =
                kept.unwrap_or_else(|| Table::of_host(whole, &head, host, (first, &domains)));
            left.retain(|cluster| table.part.clusters.binary_search(cluster).is_err());
            self.tables.insert(first.clone(), table);
        }
        let clusters = common.iter().flat_map(|host| clusters(host, whole));
        // What no host names is anybody's.
        let clusters: BTreeSet<Arc<str>> = clusters.chain(left.into_iter().cloned()).collect();
        let kept = known.remove(ANY).filter(|table| {
            same_head && table.hosts == common && table.part.clusters.iter().eq(&clusters)
        });
        let table = kept.unwrap_or_else(|| Table::common(whole, &head, common, clusters));
        self.tables.insert(ANY.to_owned(), table);
        self.head = head;
    }

    /// The route configurations, each with the scopes that lead there.
    pub(super) fn tables(&self) -> impl Iterator<Item = (&[Arc<XdsResource>], &Arc<XdsResource>)> {
        let tables = self.tables.values();
        tables.map(|table| (&*table.scopes, &table.part))
    }
}

impl Table {
    /// The table of one virtual host.
    fn of_host(
        whole: &XdsResource,
        head: &Bytes,
        host: Bytes,
        (first, domains): (&str, &[String]),
    ) -> Self {
        let name = format!("{}:{first}", whole.name);
        let end = end_of_host();
        let rest = RouteConfiguration {
            name: name.clone(),
            request_headers_to_remove: vec![PLACE.to_owned()],
            typed_per_filter_config: [(COMMON.to_owned(), filter_config::off())].into(),
            ..RouteConfiguration::default()
        };
        let mut body = Vec::with_capacity(head.len() + host.len() + end.len() + 256);
        body.extend_from_slice(head);
        wire::open(&mut body, VIRTUAL_HOSTS, host.len() + end.len());
        body.extend_from_slice(&host);
        body.extend_from_slice(&end);
        body.extend_from_slice(&rest.encode_to_vec());
        let part = XdsResource::from_body(name, Bytes::from(body))
            .with_clusters(clusters(&host, whole))
            .with_extensions(whole.extensions.iter().cloned());
        Self {
            scopes: scopes(whole, &part.name, domains),
            hosts: vec![host],
            part: Arc::new(part),
        }
    }

    /// The table of all hosts that have none of their own.
    fn common(
        whole: &XdsResource,
        head: &Bytes,
        hosts: Vec<Bytes>,
        clusters: BTreeSet<Arc<str>>,
    ) -> Self {
        let rest = RouteConfiguration {
            name: whole.name.clone(),
            request_headers_to_remove: vec![PLACE.to_owned()],
            ..RouteConfiguration::default()
        };
        let mut body = head.to_vec();
        for host in &hosts {
            wire::append(&mut body, VIRTUAL_HOSTS, host);
        }
        body.extend_from_slice(&rest.encode_to_vec());
        let part = XdsResource::from_body(whole.name.clone(), Bytes::from(body))
            .with_clusters(clusters)
            .with_extensions(whole.extensions.iter().cloned());
        Self {
            scopes: scopes(whole, &part.name, &[ANY.to_owned()]),
            hosts,
            part: Arc::new(part),
        }
    }
}

/// End that is added to a virtual host with its own table. Without any route, the common table would be looked at; and the
/// filter that writes hosts in small letters has to see that it found the table.
fn end_of_host() -> Vec<u8> {
    let nothing = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status: 404,
            ..DirectResponseAction::default()
        })),
        // As where no route is found.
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
        routes: vec![nothing],
        metadata: Some(Metadata {
            filter_metadata: [(CASE.to_owned(), found)].into(),
            ..Metadata::default()
        }),
        ..VirtualHost::default()
    }
    .encode_to_vec()
}

fn scopes(whole: &XdsResource, table: &str, hosts: &[String]) -> Vec<Arc<XdsResource>> {
    let scopes = hosts.iter().map(|host| {
        let key = key(&whole.name, &host.to_ascii_lowercase());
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

/// Whether a domain is the name of one host, as the header of a request has it without its port.
fn is_exact(domain: &str) -> bool {
    !domain.contains(['*', ':', '['])
}

/// Everything but its name and hosts, and the hosts.
fn split(configuration: &Bytes) -> (Bytes, Vec<Bytes>) {
    let (mut head, mut hosts) = (Vec::new(), Vec::new());
    for field in wire::fields(configuration) {
        match field.tag {
            NAME => {}
            VIRTUAL_HOSTS => hosts.push(field.content),
            _ => head.extend_from_slice(&field.whole),
        }
    }
    (Bytes::from(head), hosts)
}

fn domains(host: &Bytes) -> Vec<String> {
    let domains = wire::fields(host).filter(|field| field.tag == DOMAINS);
    let texts = domains.map(|field| String::from_utf8_lossy(&field.content).into_owned());
    texts.collect()
}

/// The clusters of the whole configuration that this host sends to.
fn clusters(host: &Bytes, whole: &XdsResource) -> Vec<Arc<str>> {
    let Ok(host) = VirtualHost::decode(host.clone()) else {
        return whole.clusters.clone();
    };
    let mut named: BTreeSet<&str> = BTreeSet::new();
    let mirrors = host.request_mirror_policies.iter();
    named.extend(mirrors.map(|mirror| mirror.cluster.as_str()));
    for route in &host.routes {
        let Some(Action::Route(action)) = &route.action else {
            continue;
        };
        let mirrors = action.request_mirror_policies.iter();
        named.extend(mirrors.map(|mirror| mirror.cluster.as_str()));
        match &action.cluster_specifier {
            Some(ClusterSpecifier::Cluster(name)) => {
                named.insert(name);
            }
            Some(ClusterSpecifier::WeightedClusters(all)) => {
                named.extend(all.clusters.iter().map(|one| one.name.as_str()));
            }
            _ => {}
        }
    }
    let known = whole.clusters.iter();
    known
        .filter(|cluster| named.contains(cluster.as_ref()))
        .cloned()
        .collect()
}
