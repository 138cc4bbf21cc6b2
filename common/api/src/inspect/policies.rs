//! Policies that govern the proxies of a mesh, and where (control-plane-api §9.1). PURE.
//!
//! Of Kuma's older kinds, by the rules of `torii_resource::policy`. What is only carried governs nothing here.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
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
use super::tables::{PolicyTables, tags_of};

const ANY_HOST: &str = "*";

/// Everything of a mesh that says how its proxies behave.
pub(super) struct Policies<'a> {
    view: &'a View,
    mesh: &'a str,
    gateways: Gateways<'a>,
    tables: PolicyTables,
    routes: Vec<(String, <MeshGatewayRoute as torii_resource::Kind>::Spec)>,
}

impl<'a> Policies<'a> {
    pub(super) fn of(view: &'a View, mesh: &'a str) -> Self {
        let routes = view.list_in(MeshGatewayRoute::DESCRIPTOR.name, mesh);
        let routes = routes.filter_map(|route| {
            let spec = route.decode::<MeshGatewayRoute>().ok()?;
            Some((route.key.name.clone(), spec))
        });
        Self {
            view,
            mesh,
            gateways: Gateways::of(view, mesh),
            tables: PolicyTables::of(view, mesh),
            routes: routes.collect(),
        }
    }

    /// The policies of one proxy.
    pub(super) fn of_proxy(&self, dataplane: &Resource) -> Value {
        let networking = networking(dataplane).unwrap_or_default();
        let Some((gateway, spec)) = self.gateways.used_by(&networking) else {
            let items = self.attachments(&networking, None);
            return json!({"kind": "SidecarDataplane", "total": items.len(), "items": items});
        };
        let mut document = json!({
            "kind": "MeshGatewayDataplane",
            "gateway": {"mesh": self.mesh, "name": gateway.name},
            "listeners": self.listeners(spec, &networking, None),
        });
        let whole = self.whole(&networking);
        if !whole.is_empty() {
            document["policies"] = self.shown(&whole);
        }
        document
    }

    /// The proxies that a policy governs.
    pub(super) fn governed_by(&self, policy: &ResourceKey) -> Value {
        let dataplanes = self.view.list_in(Dataplane::DESCRIPTOR.name, self.mesh);
        let items: Vec<Value> = dataplanes
            .filter_map(|dataplane| {
                let networking = networking(dataplane)?;
                let proxy = json!({"mesh": self.mesh, "name": dataplane.key.name});
                let Some((gateway, spec)) = self.gateways.used_by(&networking) else {
                    let attachments = self.attachments(&networking, Some(policy));
                    return (!attachments.is_empty()).then(|| {
                        json!({"kind": "SidecarDataplane", "dataplane": proxy, "attachments": attachments})
                    });
                };
                let listeners = self.listeners(spec, &networking, Some(policy));
                let whole = self.whole(&networking);
                let governed = !listeners.is_empty() || whole.contains(policy);
                governed.then(|| {
                    json!({
                        "kind": "MeshGatewayDataplane",
                        "dataplane": proxy,
                        "gateway": {"mesh": self.mesh, "name": gateway.name},
                        "listeners": listeners,
                    })
                })
            })
            .collect();
        json!({"total": items.len(), "items": items})
    }

    /// The gateways that serve a MeshGatewayRoute.
    pub(super) fn serving(&self, route: &str) -> Value {
        let dataplanes = self.view.list_in(Dataplane::DESCRIPTOR.name, self.mesh);
        let serving = dataplanes.filter(|dataplane| {
            let networking = networking(dataplane).unwrap_or_default();
            let gateway = self.gateways.used_by(&networking);
            let listeners = gateway.map(|(_, spec)| tagged(spec, &networking));
            listeners.into_iter().flatten().any(|(listener, tags)| {
                self.attached(listener, &tags)
                    .any(|attached| attached.route == route)
            })
        });
        let items: Vec<Value> = serving
            .map(|dataplane| json!({"dataplane": {"mesh": self.mesh, "name": dataplane.key.name}}))
            .collect();
        json!({"total": items.len(), "items": items})
    }

    /// Metadata of policies by kind, of which there is one each.
    fn shown(&self, policies: &[ResourceKey]) -> Value {
        let shown = policies.iter().filter_map(|key| {
            let resource = self.view.get(key)?;
            Some((key.kind.to_string(), metadata(resource)))
        });
        Value::Object(shown.collect())
    }

    /// Metadata of policies by kind, each kind a list, as Kuma has them for proxies beside applications.
    fn listed(&self, policies: &[ResourceKey]) -> Value {
        let mut kinds: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        for key in policies {
            let shown = self.view.get(key).map(|resource| metadata(resource));
            kinds.entry(key.kind.as_str()).or_default().extend(shown);
        }
        json!(kinds)
    }

    /// The policies of a whole gateway.
    fn whole(&self, networking: &Networking) -> Vec<ResourceKey> {
        let tags = tags_of(networking);
        let tags: Vec<&Tags> = tags.iter().collect();
        let whole = [self.tables.log(&tags), self.tables.trace(&tags)];
        whole.into_iter().flatten().cloned().collect()
    }

    /// Listeners with hosts, routes and destinations; of a policy only those that it governs.
    fn listeners(
        &self,
        gateway: &MeshGateway,
        networking: &Networking,
        of: Option<&ResourceKey>,
    ) -> Vec<Value> {
        let listeners = tagged(gateway, networking).into_iter();
        let listeners = listeners.filter_map(|(listener, tags)| {
            let hosts = self.hosts(listener, &tags, of);
            (of.is_none() || !hosts.is_empty()).then(|| {
                json!({"port": listener.port, "protocol": listener.protocol().as_str_name(), "hosts": hosts})
            })
        });
        listeners.collect()
    }

    fn hosts(&self, listener: &Listener, tags: &Tags, of: Option<&ResourceKey>) -> Vec<Value> {
        let mut known: BTreeMap<Tags, Vec<ResourceKey>> = BTreeMap::new();
        let mut hosts: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for attached in self.attached(listener, tags) {
            let destinations: Vec<Value> = attached
                .backends
                .into_iter()
                .filter_map(|backend| {
                    let governs = known
                        .entry(backend.clone())
                        .or_insert_with(|| self.of_backend(tags, backend));
                    match of {
                        None => Some(json!({"tags": backend, "policies": self.shown(governs)})),
                        Some(of) => governs.contains(of).then(|| json!(backend)),
                    }
                })
                .collect();
            if destinations.is_empty() {
                continue;
            }
            for host in attached.hosts {
                let route = json!({"route": attached.route, "destinations": destinations});
                hosts.entry(host).or_default().push(route);
            }
        }
        let hosts = hosts.into_iter();
        hosts
            .map(|(host, routes)| json!({"hostName": host, "routes": routes}))
            .collect()
    }

    /// The routes that a listener with these tags has.
    fn attached<'b>(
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
                backends: backends.into_iter().map(|one| &one.destination).collect(),
            })
        })
    }

    fn of_backend(&self, listener: &Tags, backend: &Tags) -> Vec<ResourceKey> {
        let kinds = self.tables.of_backends();
        let policies = kinds.iter();
        let policies = policies.filter_map(|kind| kind.of_backend(listener, backend));
        policies.cloned().collect()
    }

    /// Places where policies govern a proxy beside an application, each with them; of a policy only its places.
    fn attachments(&self, networking: &Networking, of: Option<&ResourceKey>) -> Vec<Value> {
        let all = attachments(&self.tables, networking).into_iter();
        let wanted = all.filter(|one| of.is_none_or(|of| one.policies.contains(of)));
        let places = wanted.map(|one| {
            let matched = of.is_none().then(|| self.listed(&one.policies));
            let mut place: Map<String, Value> = one.place();
            place.extend(matched.map(|matched| ("matchedPolicies".to_owned(), matched)));
            place.into()
        });
        places.collect()
    }
}

/// A route as a listener has it.
struct AttachedRoute<'a> {
    route: &'a str,
    hosts: BTreeSet<String>,
    /// Tags of its backends.
    backends: BTreeSet<&'a Tags>,
}

/// The listeners of a gateway at one of its proxies, each with the tags by which routes and policies select it.
fn tagged<'a>(gateway: &'a MeshGateway, networking: &Networking) -> Vec<(&'a Listener, Tags)> {
    let mut tags: Tags = tags_of(networking).into_iter().flatten().collect();
    tags.extend(gateway.tags.clone());
    let listeners = gateway.conf.iter().flat_map(|conf| &conf.listeners);
    let listeners = listeners.map(|listener| {
        let mut tags = tags.clone();
        tags.extend(listener.tags.clone());
        (listener, tags)
    });
    listeners.collect()
}

/// The hosts that a listener and a route have in common.
fn common_hosts(listener: &str, route: &[String]) -> BTreeSet<String> {
    let listener = if listener.is_empty() {
        ANY_HOST
    } else {
        listener
    };
    if route.is_empty() {
        return [listener.to_owned()].into();
    }
    let within = |host: &str, wide: &str| {
        host == wide
            || wide
                .strip_prefix(ANY_HOST)
                .is_some_and(|end| host.ends_with(end))
    };
    let common = route.iter().filter_map(|host| match host {
        host if within(host, listener) => Some(host.clone()),
        host if within(listener, host) => Some(listener.to_owned()),
        _ => None,
    });
    common.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_common_when_one_has_the_other() {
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
