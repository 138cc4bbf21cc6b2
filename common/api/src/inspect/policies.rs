//! Computes which policies apply to the proxies of a mesh, and where (control-plane-api §9.1).
//!
//! Covers Kuma's source/destination policies, matched by `torii_resource::policy`. Opaque kinds
//! apply to nothing.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::inspect::ResourceMetadata;
use torii_api_types::inspect::policies::{
    DataplanePolicies, InspectedDestination, InspectedHost, InspectedListener, InspectedRoute,
    MatchedDataplane, MatchedDataplanes, MeshScopedName, PolicyAttachment,
};
use torii_proto::kuma::mesh::v1alpha1::MeshGateway;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;
use torii_resource::kinds::{Dataplane, MeshGatewayRoute};
use torii_resource::tags::{Tags, match_rank};
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use super::attachments::attachments;
use super::document::metadata;
use super::gateway::Gateways;
use super::proxy::networking;
use super::tables::{PolicyTables, proxy_tags};

const ANY_HOST: &str = "*";

/// The gateways, routes and policies of one mesh.
pub(super) struct Policies<'a> {
    view: &'a View,
    mesh: &'a str,
    gateways: Gateways<'a>,
    tables: PolicyTables,
    routes: Vec<(String, <MeshGatewayRoute as torii_resource::Kind>::Spec)>,
}

impl<'a> Policies<'a> {
    pub(super) fn for_mesh(view: &'a View, mesh: &'a str) -> Self {
        let routes = view.list_in(MeshGatewayRoute::DESCRIPTOR.name, mesh);
        let routes = routes.filter_map(|route| {
            let spec = route.decode::<MeshGatewayRoute>().ok()?;
            Some((route.key.name.clone(), spec))
        });
        Self {
            view,
            mesh,
            gateways: Gateways::for_mesh(view, mesh),
            tables: PolicyTables::for_mesh(view, mesh),
            routes: routes.collect(),
        }
    }

    /// Returns the policies that apply to a proxy.
    pub(super) fn for_proxy(&self, dataplane: &Resource) -> DataplanePolicies {
        let networking = networking(dataplane).unwrap_or_default();
        let Some((gateway, spec)) = self.gateways.select_for_proxy(&networking) else {
            let items = self.attachments(&networking, None);
            return DataplanePolicies::SidecarDataplane {
                total: items.len(),
                items,
            };
        };
        DataplanePolicies::MeshGatewayDataplane {
            gateway: name_of(gateway),
            listeners: self.listeners(spec, &networking, None),
            policies: self.metadata_by_kind(&self.proxy_wide_policies(&networking)),
        }
    }

    /// Returns the proxies that a policy applies to.
    pub(super) fn matched_proxies(&self, policy: &ResourceKey) -> MatchedDataplanes {
        let dataplanes = self.view.list_in(Dataplane::DESCRIPTOR.name, self.mesh);
        dataplanes
            .filter_map(|dataplane| {
                let networking = networking(dataplane)?;
                let Some((gateway, spec)) = self.gateways.select_for_proxy(&networking) else {
                    let attachments = self.attachments(&networking, Some(policy));
                    return (!attachments.is_empty()).then(|| MatchedDataplane {
                        kind: "SidecarDataplane".to_owned(),
                        attachments: Some(attachments),
                        ..matched(&dataplane.key)
                    });
                };
                let listeners = self.listeners(spec, &networking, Some(policy));
                let proxy_wide = self.proxy_wide_policies(&networking);
                let applies = !listeners.is_empty() || proxy_wide.contains(policy);
                applies.then(|| MatchedDataplane {
                    kind: "MeshGatewayDataplane".to_owned(),
                    gateway: Some(name_of(gateway)),
                    listeners: Some(listeners),
                    ..matched(&dataplane.key)
                })
            })
            .collect()
    }

    /// Returns the gateway proxies that serve a MeshGatewayRoute.
    pub(super) fn route_proxies(&self, route: &str) -> MatchedDataplanes {
        let dataplanes = self.view.list_in(Dataplane::DESCRIPTOR.name, self.mesh);
        let serving = dataplanes.filter(|dataplane| {
            let networking = networking(dataplane).unwrap_or_default();
            let gateway = self.gateways.select_for_proxy(&networking);
            let listeners = gateway.map(|(_, spec)| tagged_listeners(spec, &networking));
            listeners.into_iter().flatten().any(|(listener, tags)| {
                self.attached_routes(listener, &tags)
                    .any(|attached| attached.route == route)
            })
        });
        serving.map(|dataplane| matched(&dataplane.key)).collect()
    }

    /// Maps each kind to the metadata of its single policy.
    fn metadata_by_kind(&self, policies: &[ResourceKey]) -> BTreeMap<String, ResourceMetadata> {
        let entries = policies.iter().filter_map(|key| {
            let resource = self.view.get(key)?;
            Some((key.kind.to_string(), metadata(resource)))
        });
        entries.collect()
    }

    /// Maps each kind to a list of policy metadata, which is Kuma's format for sidecars.
    fn metadata_lists_by_kind(
        &self,
        policies: &[ResourceKey],
    ) -> BTreeMap<String, Vec<ResourceMetadata>> {
        let mut kinds: BTreeMap<String, Vec<ResourceMetadata>> = BTreeMap::new();
        for key in policies {
            let entry = self.view.get(key).map(|resource| metadata(resource));
            kinds.entry(key.kind.to_string()).or_default().extend(entry);
        }
        kinds
    }

    /// Returns the policies that apply to a gateway proxy as a whole.
    fn proxy_wide_policies(&self, networking: &Networking) -> Vec<ResourceKey> {
        let tags = proxy_tags(networking);
        let tags: Vec<&Tags> = tags.iter().collect();
        let proxy_wide = [self.tables.log(&tags), self.tables.trace(&tags)];
        proxy_wide.into_iter().flatten().cloned().collect()
    }

    /// Returns the listeners with their hosts, routes and destinations. If `only` is set, returns
    /// just those that this policy applies to.
    fn listeners(
        &self,
        gateway: &MeshGateway,
        networking: &Networking,
        only: Option<&ResourceKey>,
    ) -> Vec<InspectedListener> {
        let listeners = tagged_listeners(gateway, networking).into_iter();
        let listeners = listeners.filter_map(|(listener, tags)| {
            let hosts = self.hosts(listener, &tags, only);
            (only.is_none() || !hosts.is_empty()).then(|| InspectedListener {
                port: listener.port,
                protocol: listener.protocol().as_str_name().to_owned(),
                hosts,
            })
        });
        listeners.collect()
    }

    fn hosts(
        &self,
        listener: &Listener,
        tags: &Tags,
        only: Option<&ResourceKey>,
    ) -> Vec<InspectedHost> {
        let mut cache: BTreeMap<Tags, Vec<ResourceKey>> = BTreeMap::new();
        let mut hosts: BTreeMap<String, Vec<InspectedRoute>> = BTreeMap::new();
        for attached in self.attached_routes(listener, tags) {
            let destinations: Vec<_> = attached
                .backends
                .into_iter()
                .filter_map(|backend| {
                    let policies = cache
                        .entry(backend.clone())
                        .or_insert_with(|| self.backend_policies(tags, backend));
                    match only {
                        None => Some(InspectedDestination::WithPolicies {
                            tags: backend.clone(),
                            policies: self.metadata_by_kind(policies),
                        }),
                        Some(only) => policies
                            .contains(only)
                            .then(|| InspectedDestination::Tags(backend.clone())),
                    }
                })
                .collect();
            if destinations.is_empty() {
                continue;
            }
            for host in attached.hosts {
                let route = InspectedRoute {
                    route: attached.route.to_owned(),
                    destinations: destinations.clone(),
                };
                hosts.entry(host).or_default().push(route);
            }
        }
        let hosts = hosts.into_iter();
        hosts
            .map(|(host_name, routes)| InspectedHost { host_name, routes })
            .collect()
    }

    /// Returns the routes attached to a listener with these tags.
    fn attached_routes<'b>(
        &'b self,
        listener: &'b Listener,
        tags: &'b Tags,
    ) -> impl Iterator<Item = AttachedRoute<'b>> {
        self.routes.iter().filter_map(|(name, route)| {
            let mut selectors = route.selectors.iter();
            selectors.find(|selector| match_rank(&selector.r#match, tags).is_some())?;
            let (hostnames, backends) =
                match (route.conf.as_ref()?.route.as_ref()?, listener.protocol()) {
                    (Route::Http(http), Protocol::Http | Protocol::Https) => {
                        let backends = http.rules.iter().flat_map(|rule| &rule.backends);
                        (http.hostnames.as_slice(), backends.collect::<Vec<_>>())
                    }
                    (Route::Tcp(tcp), Protocol::Tcp | Protocol::Tls) => {
                        let backends = tcp.rules.iter().flat_map(|rule| &rule.backends);
                        (&[][..], backends.collect())
                    }
                    _ => return None,
                };
            let hosts = common_hosts(&listener.hostname, hostnames);
            (!hosts.is_empty()).then(|| AttachedRoute {
                route: name,
                hosts,
                backends: backends
                    .into_iter()
                    .map(|backend| &backend.destination)
                    .collect(),
            })
        })
    }

    fn backend_policies(&self, listener: &Tags, backend: &Tags) -> Vec<ResourceKey> {
        let kinds = self.tables.backend_kinds();
        let policies = kinds.iter();
        let policies = policies.filter_map(|kind| kind.for_backend(listener, backend));
        policies.cloned().collect()
    }

    /// Returns a sidecar's attachment points with their policies. If `only` is set, returns just
    /// the attachment points of this policy.
    fn attachments(
        &self,
        networking: &Networking,
        only: Option<&ResourceKey>,
    ) -> Vec<PolicyAttachment> {
        let all = attachments(&self.tables, networking).into_iter();
        let selected =
            all.filter(|attachment| only.is_none_or(|only| attachment.policies.contains(only)));
        let points = selected.map(|attachment| {
            let matched_policies = only
                .is_none()
                .then(|| self.metadata_lists_by_kind(&attachment.policies));
            PolicyAttachment {
                matched_policies,
                ..attachment.into_point()
            }
        });
        points.collect()
    }
}

/// Returns the list item for a Dataplane, without details.
pub(super) fn matched(dataplane: &ResourceKey) -> MatchedDataplane {
    MatchedDataplane {
        dataplane: name_of(dataplane),
        ..MatchedDataplane::default()
    }
}

fn name_of(key: &ResourceKey) -> MeshScopedName {
    MeshScopedName {
        mesh: key.mesh.clone(),
        name: key.name.clone(),
    }
}

/// A route attached to a listener.
struct AttachedRoute<'a> {
    route: &'a str,
    hosts: BTreeSet<String>,
    /// Tags of its backends.
    backends: BTreeSet<&'a Tags>,
}

/// Returns a gateway's listeners on one proxy, each with the merged tags that routes and policies
/// select on.
fn tagged_listeners<'a>(
    gateway: &'a MeshGateway,
    networking: &Networking,
) -> Vec<(&'a Listener, Tags)> {
    let mut tags: Tags = proxy_tags(networking).into_iter().flatten().collect();
    tags.extend(gateway.tags.clone());
    let listeners = gateway.conf.iter().flat_map(|conf| &conf.listeners);
    let listeners = listeners.map(|listener| {
        let mut tags = tags.clone();
        tags.extend(listener.tags.clone());
        (listener, tags)
    });
    listeners.collect()
}

/// Returns the intersection of a listener's hostname and a route's hostnames.
fn common_hosts(listener: &str, route: &[String]) -> BTreeSet<String> {
    let listener = if listener.is_empty() {
        ANY_HOST
    } else {
        listener
    };
    if route.is_empty() {
        return [listener.to_owned()].into();
    }
    let matches_pattern = |host: &str, pattern: &str| {
        host == pattern
            || pattern
                .strip_prefix(ANY_HOST)
                .is_some_and(|suffix| host.ends_with(suffix))
    };
    let common = route.iter().filter_map(|host| match host {
        host if matches_pattern(host, listener) => Some(host.clone()),
        host if matches_pattern(listener, host) => Some(listener.to_owned()),
        _ => None,
    });
    common.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_hosts_intersects_wildcards() {
        let common = |listener: &str, route: &[&str]| {
            let route: Vec<String> = route.iter().map(|host| (*host).to_owned()).collect();
            Vec::from_iter(common_hosts(listener, &route))
        };
        assert_eq!(common("", &[]), ["*"]);
        assert_eq!(common("a.com", &[]), ["a.com"]);
        assert_eq!(common("", &["a.com", "b.com"]), ["a.com", "b.com"]);
        assert_eq!(common("*.com", &["a.com", "b.org"]), ["a.com"]);
        assert_eq!(common("a.com", &["*.com"]), ["a.com"]);
        assert!(common("a.com", &["b.com"]).is_empty());
    }
}
