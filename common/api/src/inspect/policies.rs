//! Computes which policies apply to the proxies of a mesh, and where (control-plane-api §9.1).
//!
//! Source/destination policies are matched by `torii_resource::policy`, and targetRef policies by
//! `torii_resource::targetref`.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::inspect::ResourceMetadata;
use torii_api_types::inspect::policies::{
    DataplanePolicies, InspectedDestination, InspectedHost, InspectedListener, InspectedRoute,
    MatchedDataplane, MatchedDataplanes, MeshScopedName, PolicyAttachment, PolicyValue,
};
use torii_proto::kuma::mesh::v1alpha1::MeshGateway;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;
use torii_resource::kinds::{Dataplane, MeshGatewayRoute};
use torii_resource::tags::{Tags, match_rank};
use torii_resource::targetref::MatchedPolicies;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use super::attachments::attachments;
use super::document::metadata;
use super::gateway::Gateways;
use super::policy_values::PolicyValueCollector;
use super::proxy::{is_builtin_gateway, networking};
use super::tables::{PolicyTables, proxy_tags};
use super::target_refs::{self, TargetRefs};

const ANY_HOST: &str = "*";

/// The gateways, routes and policies of one mesh.
pub(super) struct Policies<'a> {
    view: &'a View,
    mesh: &'a str,
    gateways: Gateways<'a>,
    tables: PolicyTables,
    target_refs: TargetRefs<'a>,
    routes: Vec<(
        ResourceKey,
        <MeshGatewayRoute as torii_resource::Kind>::Spec,
    )>,
}

impl<'a> Policies<'a> {
    /// `local_zone` is empty on the global control plane.
    pub(super) fn for_mesh(view: &'a View, mesh: &'a str, local_zone: &'a str) -> Self {
        let routes = view
            .list_in(MeshGatewayRoute::DESCRIPTOR.name, mesh)
            .filter_map(|route| {
                let spec = route.decode::<MeshGatewayRoute>().ok()?;
                Some((route.key.clone(), spec))
            });
        Self {
            view,
            mesh,
            gateways: Gateways::for_mesh(view, mesh),
            tables: PolicyTables::for_mesh(view, mesh),
            target_refs: TargetRefs::for_mesh(view, mesh, local_zone),
            routes: routes.collect(),
        }
    }

    /// Returns the MeshGateway of a builtin gateway, and its listeners on that proxy.
    fn gateway(
        &self,
        dataplane: &Resource,
        networking: &Networking,
    ) -> Option<(&ResourceKey, Vec<ProxyListener<'_>>)> {
        let (gateway, spec) = self.gateways.select_for_proxy(dataplane, networking)?;
        let listeners = tagged_listeners(spec, networking)
            .into_iter()
            .map(|(spec, tags)| ProxyListener {
                matched: self
                    .target_refs
                    .for_listener(dataplane, gateway.display_name(), &tags),
                spec,
                tags,
            });
        Some((&gateway.key, listeners.collect()))
    }

    /// Returns the policies that apply to a proxy. Kuma's format has room for one policy of each
    /// kind for a gateway, which is the strongest of its last listener.
    pub(super) fn for_proxy(&self, dataplane: &Resource) -> DataplanePolicies {
        let networking = networking(dataplane).unwrap_or_default();
        let Some((gateway, listeners)) = self.gateway(dataplane, &networking) else {
            let items = self.attachments(dataplane, &networking, None);
            return DataplanePolicies::SidecarDataplane {
                total: items.len(),
                items,
            };
        };
        let mut policies = self.proxy_wide_policies(&networking);
        let matched = listeners
            .iter()
            .flat_map(|listener| listener.matched.iter());
        policies.extend(
            matched
                .filter(|policy| !policy.is_route())
                .map(|policy| policy.key.clone()),
        );
        DataplanePolicies::MeshGatewayDataplane {
            gateway: name_of(gateway),
            listeners: self.listeners(&listeners, None),
            policies: self.metadata_by_kind(&policies),
        }
    }

    /// Returns the values that targetRef policies give a proxy.
    pub(super) fn values(&self, dataplane: &Resource) -> Vec<PolicyValue> {
        let networking = networking(dataplane).unwrap_or_default();
        let zone = self.target_refs.zone_of(dataplane);
        let mut collector = PolicyValueCollector::new(self.view, self.mesh, zone);
        if let Some((_, listeners)) = self.gateway(dataplane, &networking) {
            for ProxyListener { spec, matched, .. } in listeners {
                let part = format!("listener {}:{}", spec.hostname, spec.port);
                collector.add_inbound(&part, &matched);
                collector.add_outbound(&part, &matched);
            }
        } else if is_builtin_gateway(&networking) {
            let matched = self.target_refs.for_api_gateway(dataplane, &networking);
            let routes = self
                .target_refs
                .for_api_routes(self.view, dataplane, &networking);
            collector.add_api_gateway(&matched, &routes);
        } else {
            let (whole, inbounds) = self.target_refs.for_sidecar(dataplane, &networking);
            for (inbound, matched) in networking.inbound.iter().zip(&inbounds) {
                collector.add_inbound(&format!("inbound :{}", inbound.port), matched);
            }
            collector.add_outbound("proxy", &whole);
        }
        collector.values
    }

    /// Returns the ports of a builtin gateway that no route is attached to.
    pub(super) fn ports_without_routes(&self, dataplane: &Resource) -> BTreeSet<u32> {
        let gateway = self.gateway(dataplane, &networking(dataplane).unwrap_or_default());
        let listeners = gateway.into_iter().flat_map(|(_, listeners)| listeners);
        let unrouted = listeners.filter(|listener| self.attached_routes(listener).is_empty());
        unrouted.map(|listener| listener.spec.port).collect()
    }

    /// Returns the proxies that a policy or route applies to.
    pub(super) fn matched_proxies(&self, policy: &ResourceKey) -> MatchedDataplanes {
        let dataplanes = self.view.list_in(Dataplane::DESCRIPTOR.name, self.mesh);
        dataplanes
            .filter_map(|dataplane| {
                let networking = networking(dataplane)?;
                let Some((gateway, listeners)) = self.gateway(dataplane, &networking) else {
                    let attachments = self.attachments(dataplane, &networking, Some(policy));
                    return (!attachments.is_empty()).then(|| MatchedDataplane {
                        kind: "SidecarDataplane".to_owned(),
                        attachments: Some(attachments),
                        ..matched(&dataplane.key)
                    });
                };
                if policy.kind.as_str() == MeshGatewayRoute::DESCRIPTOR.name {
                    let mut routes = listeners
                        .iter()
                        .flat_map(|listener| self.attached_routes(listener));
                    let is_served = routes.any(|attached| attached.route == policy);
                    return is_served.then(|| matched(&dataplane.key));
                }
                let listeners = self.listeners(&listeners, Some(policy));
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
        listeners: &[ProxyListener<'_>],
        only: Option<&ResourceKey>,
    ) -> Vec<InspectedListener> {
        let listeners = listeners.iter().filter_map(|listener| {
            let hosts = self.hosts(listener, only);
            // A route applies only where it is attached, which `hosts` shows.
            let mut policies = listener.matched.iter().filter(|policy| !policy.is_route());
            let is_selected = only.is_none_or(|only| policies.any(|policy| policy.key == *only));
            (is_selected || !hosts.is_empty()).then(|| InspectedListener {
                port: listener.spec.port,
                protocol: listener.spec.protocol().as_str_name().to_owned(),
                hosts,
            })
        });
        listeners.collect()
    }

    fn hosts(
        &self,
        listener: &ProxyListener<'_>,
        only: Option<&ResourceKey>,
    ) -> Vec<InspectedHost> {
        let tags = &listener.tags;
        let mut cache: BTreeMap<Tags, Vec<ResourceKey>> = BTreeMap::new();
        let mut hosts: BTreeMap<String, Vec<InspectedRoute>> = BTreeMap::new();
        for attached in self.attached_routes(listener) {
            let is_requested = only == Some(attached.route);
            let destinations: Vec<_> = attached
                .backends
                .iter()
                .filter_map(|backend| {
                    let policies = cache
                        .entry(backend.clone())
                        .or_insert_with(|| self.backend_policies(tags, backend));
                    match only {
                        None => Some(InspectedDestination::WithPolicies {
                            tags: backend.clone(),
                            policies: self.metadata_by_kind(policies),
                        }),
                        Some(only) => (is_requested || policies.contains(only))
                            .then(|| InspectedDestination::Tags(backend.clone())),
                    }
                })
                .collect();
            if destinations.is_empty() && !is_requested {
                continue;
            }
            for host in attached.hosts {
                let route = InspectedRoute {
                    route: attached.route.name.clone(),
                    destinations: destinations.clone(),
                };
                hosts.entry(host).or_default().push(route);
            }
        }
        hosts
            .into_iter()
            .map(|(host_name, routes)| InspectedHost { host_name, routes })
            .collect()
    }

    /// Returns the routes of a listener. MeshHTTPRoutes and MeshTCPRoutes replace MeshGatewayRoutes.
    fn attached_routes<'b>(&'b self, listener: &'b ProxyListener<'_>) -> Vec<AttachedRoute<'b>> {
        let routes = listener.matched.named(match listener.spec.protocol() {
            Protocol::Http | Protocol::Https => "MeshHTTPRoute",
            _ => "MeshTCPRoute",
        });
        let mut routes: Vec<_> = routes
            .iter()
            .map(|route| {
                let hostnames = target_refs::route_hostnames(self.view, route);
                AttachedRoute {
                    route: &route.key,
                    hosts: common_hosts(&listener.spec.hostname, &hostnames),
                    backends: target_refs::route_backends(route).collect(),
                }
            })
            .filter(|route| !route.hosts.is_empty())
            .collect();
        if routes.is_empty() {
            routes.extend(self.gateway_routes(listener.spec, &listener.tags));
        }
        routes
    }

    /// Returns the MeshGatewayRoutes that select a listener with these tags.
    fn gateway_routes<'b>(
        &'b self,
        listener: &'b Listener,
        tags: &'b Tags,
    ) -> impl Iterator<Item = AttachedRoute<'b>> {
        self.routes.iter().filter_map(|(name, route)| {
            route
                .selectors
                .iter()
                .find(|selector| match_rank(&selector.r#match, tags).is_some())?;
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
                    .map(|backend| backend.destination.clone())
                    .collect(),
            })
        })
    }

    fn backend_policies(&self, listener: &Tags, backend: &Tags) -> Vec<ResourceKey> {
        let kinds = self.tables.backend_kinds();
        let policies = kinds
            .iter()
            .filter_map(|kind| kind.for_backend(listener, backend));
        policies.cloned().collect()
    }

    /// Returns a sidecar's attachment points with their policies. If `only` is set, returns just
    /// the attachment points of this policy.
    fn attachments(
        &self,
        dataplane: &Resource,
        networking: &Networking,
        only: Option<&ResourceKey>,
    ) -> Vec<PolicyAttachment> {
        let matched = if is_builtin_gateway(networking) {
            (
                self.target_refs.for_api_gateway(dataplane, networking),
                Vec::new(),
            )
        } else {
            self.target_refs.for_sidecar(dataplane, networking)
        };
        let for_routes = self
            .target_refs
            .for_api_routes(self.view, dataplane, networking);
        let matched = (matched.0.with(for_routes.into_iter().cloned()), matched.1);
        let selected = attachments(&self.tables, networking, &matched)
            .into_iter()
            .filter(|attachment| only.is_none_or(|only| attachment.policies.contains(only)));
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
    route: &'a ResourceKey,
    hosts: BTreeSet<String>,
    /// Tags of its backends.
    backends: BTreeSet<Tags>,
}

/// A listener of a MeshGateway on one proxy.
struct ProxyListener<'a> {
    spec: &'a Listener,
    /// The merged tags of the proxy, the MeshGateway and the listener.
    tags: Tags,
    matched: MatchedPolicies,
}

/// Returns a gateway's listeners on one proxy, each with the merged tags that routes and policies
/// select on.
fn tagged_listeners<'a>(
    gateway: &'a MeshGateway,
    networking: &Networking,
) -> Vec<(&'a Listener, Tags)> {
    let mut tags: Tags = proxy_tags(networking).into_iter().flatten().collect();
    tags.extend(gateway.tags.clone());
    let listeners = gateway
        .conf
        .iter()
        .flat_map(|conf| &conf.listeners)
        .map(|listener| {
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
