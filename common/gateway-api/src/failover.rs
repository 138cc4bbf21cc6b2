//! Decides which Services fail over to which zones (decision 047).
//!
//! A zone knows of the others only what their FailoverPorts say. The policy decides which of those
//! count.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_ir::Source;
use torii_resource::edge::ZoneList;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::kinds::{FailoverPort, OfferedService};
use torii_resource::{ResourceKey, hostname};

use crate::backend::RouteBackends;
use crate::dependencies::ResolverInput;
use crate::edge::table::EdgePolicyTable;
use crate::edge::{AttachedPolicy, GlobalTraffic, PolicyLevel};
use crate::model::{BackendUse, ResolvedGateway, ResolvedService, ServicePortUse};
use crate::objects::ApiObjects;

/// The failover of a global Gateway, as far as it concerns this zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedFailover {
    /// The policy's `spec.failover`.
    pub source: Source,
    /// The failover port, from 1 to 65535.
    pub port: u32,
    /// The other zones to which this one may send.
    pub targets: ZoneList,
    /// The other zones that may send to this one. None if the port is in use.
    pub clients: ZoneList,
    /// What else has the port.
    pub(crate) conflict: Option<String>,
    pub(crate) mesh: Arc<str>,
}

impl ResolvedFailover {
    /// Returns whether this zone may send to any other.
    pub fn sends(&self) -> bool {
        self.targets != ZoneList::NONE
    }

    /// Returns whether any other zone may send to this one.
    pub fn receives(&self) -> bool {
        self.clients != ZoneList::NONE
    }

    /// Returns the zones that may serve a Service port, or `None` if there are none.
    pub fn targets_in(&self, scope: &FailoverScope) -> Option<ZoneList> {
        let zones = match scope {
            FailoverScope::Gateway => self.targets.clone(),
            FailoverScope::Route(zones) => zones.within(&self.targets),
            FailoverScope::Excluded => ZoneList::NONE,
        };
        (zones != ZoneList::NONE).then_some(zones)
    }
}

/// Whose policy limits the failover of a Service port. Each value has its own cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailoverScope {
    /// Only the Gateway's, if it has one.
    #[default]
    Gateway,
    /// Also that of a route, which lists these zones.
    Route(Arc<ZoneList>),
    /// The port is the backend of a zone's own route, or the authorization service of a policy. It
    /// neither fails over nor is offered.
    Excluded,
}

/// Where the traffic of a Service port goes while no local endpoint works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceZones {
    /// The zones that the policies allow. Not empty.
    pub allowed: ZoneList,
    /// Those that have a ready endpoint and are not drained.
    pub ready: Vec<RemoteZone>,
}

/// The failover port of another zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteZone {
    /// Name of the zone.
    pub zone: Arc<str>,
    /// From 1, without gaps. Lower values are preferred.
    pub priority: u32,
    /// IP addresses or DNS names. Not empty.
    pub addresses: Arc<[String]>,
    /// From 1 to 65535.
    pub port: u32,
}

impl ResolvedGateway {
    /// Returns what the zone publishes about its failover port, without the addresses. Returns `None` if
    /// no other zone may send to it.
    pub fn failover_port(&self) -> Option<FailoverPort> {
        let failover = self
            .failover
            .as_deref()
            .filter(|policy| policy.receives())?;
        let mut offers = BTreeMap::new();
        for (used, service) in self.services.iter().chain(&self.staged_offers) {
            // Zones that published what they have retired would keep it alive for each other.
            if service.is_offered && !service.is_retired {
                offers
                    .entry((&used.service, used.port))
                    .or_insert_with(|| OfferedService {
                        name: used.service.to_string(),
                        port: used.port,
                        // Only the proxies know whether a host works.
                        ready: used.is_host()
                            || service
                                .endpoints
                                .iter()
                                .any(|endpoint| !endpoint.is_terminating),
                        http2: service.is_http2,
                    });
            }
        }
        Some(FailoverPort {
            gateway: self.meta.name.to_string(),
            addresses: Vec::new(),
            port: failover.port.try_into().ok()?,
            services: offers.into_values().collect(),
        })
    }

    /// Returns the Service ports that other `versions` of the Gateway offer, and this one does not.
    pub fn missing_offers<'a>(
        &self,
        versions: impl Iterator<Item = &'a Arc<Self>>,
    ) -> OrdMap<ServicePortUse, Arc<ResolvedService>> {
        let mut missing = ServicePorts::new();
        if !self
            .failover
            .as_deref()
            .is_some_and(ResolvedFailover::receives)
        {
            return missing;
        }
        for version in versions {
            for change in self.services.diff(&version.services) {
                let (used, service) = match change {
                    DiffItem::Add(used, service) => (used, service),
                    DiffItem::Update { old, new } if !old.1.is_offered => new,
                    _ => continue,
                };
                if service.is_offered {
                    missing.insert(used.clone(), service.clone());
                }
            }
        }
        missing
    }
}

type ServicePorts = OrdMap<ServicePortUse, Arc<ResolvedService>>;

/// The FailoverPort of another zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemotePort {
    pub(crate) gateway: NamespacedName,
    pub(crate) zone: Arc<str>,
    pub(crate) mesh: Arc<str>,
    pub(crate) addresses: Arc<[String]>,
    /// The published addresses at which every host reaches itself. They are not in `addresses`.
    pub(crate) unusable: Vec<String>,
    pub(crate) port: u32,
    pub(crate) services: BTreeMap<(NamespacedName, u32), OfferedService>,
}

impl RemotePort {
    /// Another zone wrote `spec`, so whatever cannot be used is skipped.
    pub(crate) fn new(spec: FailoverPort, zone: &str, mesh: &str) -> Option<Self> {
        let is_host =
            |host: &String| host.parse::<IpAddr>().is_ok() || hostname::normalize(host).is_some();
        let hosts = spec.addresses.into_iter().filter(is_host);
        let (unusable, addresses): (Vec<_>, Vec<_>) = hosts.partition(|host| is_localhost(host));
        let services = spec.services.into_iter();
        if spec.port == 0 {
            return None;
        }
        Some(Self {
            gateway: NamespacedName::parse(&spec.gateway)?,
            zone: zone.into(),
            mesh: mesh.into(),
            addresses: addresses.into(),
            unusable,
            port: spec.port.into(),
            services: services
                .map(|offer| {
                    let name = NamespacedName::parse(&offer.name)
                        .unwrap_or_else(|| NamespacedName::new("", &offer.name));
                    ((name, offer.port), offer)
                })
                .collect(),
        })
    }
}

/// The rest of 127.0.0.0/8 does not count, because zones that share a host use it.
fn is_localhost(host: &str) -> bool {
    match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) => ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST || ip.is_unspecified(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}

/// The failover of each Gateway, and the failover ports of the other zones.
#[derive(Clone, Debug, Default)]
pub(crate) struct FailoverTable {
    /// The name of this zone. Empty if there are no zones.
    pub(crate) zone: Arc<str>,
    pub(crate) drained: BTreeSet<Arc<str>>,
    pub(crate) gateways: BTreeMap<NamespacedName, Arc<ResolvedFailover>>,
    pub(crate) ports: BTreeMap<ResourceKey, Arc<RemotePort>>,
    /// See [`ResolvedGateway::staged_offers`]. No entry is empty.
    pub(crate) staged: BTreeMap<NamespacedName, ServicePorts>,
}

impl FailoverTable {
    pub(crate) fn staged_offers(&self, gateway: &NamespacedName) -> ServicePorts {
        self.staged.get(gateway).cloned().unwrap_or_default()
    }

    /// Returns the ports of a Gateway in `zones`, the preferred one first.
    pub(crate) fn ports_in(&self, gateway: &NamespacedName, zones: &ZoneList) -> Vec<&RemotePort> {
        let mesh = self.gateways.get(gateway).map(|failover| &failover.mesh);
        let mut ports: Vec<_> = self
            .ports
            .values()
            .map(Arc::as_ref)
            .filter(|port| {
                port.gateway == *gateway && Some(&port.mesh) == mesh && zones.contains(&port.zone)
            })
            .collect();
        if let ZoneList::Named(names) = zones {
            ports.sort_by_key(|port| names.iter().position(|name| **name == *port.zone));
        }
        ports
    }

    /// Returns the zones that may serve a Service port of a Gateway, and what each says about it.
    fn offers(
        &self,
        gateway: &NamespacedName,
        used: &ServicePortUse,
    ) -> Option<(ZoneList, Vec<(&RemotePort, &OfferedService)>)> {
        let allowed = self.gateways.get(gateway)?.targets_in(&used.scope)?;
        let key = (used.service.clone(), used.port);
        let ports = self.ports_in(gateway, &allowed).into_iter();
        let offers = ports.filter_map(|port| Some((port, port.services.get(&key)?)));
        Some((allowed, offers.collect()))
    }

    /// Adds failover to a Service port of a Gateway. `local` is `None` if this zone lacks the Service.
    pub(crate) fn complete(
        &self,
        gateway: &NamespacedName,
        used: &ServicePortUse,
        local: Option<ResolvedService>,
    ) -> Option<ResolvedService> {
        let failover = self.gateways.get(gateway)?;
        let offers = self.offers(gateway, used);
        let mut service = match local {
            Some(local) => ResolvedService {
                is_offered: failover.receives(),
                ..local
            },
            None => ResolvedService {
                source: failover.source.clone(),
                is_http2: offers.as_ref()?.1.first()?.1.http2,
                tls: None,
                endpoints: Vec::new(),
                hosts: Vec::new(),
                ignored: Vec::new(),
                gateway_zones: BTreeMap::new(),
                is_offered: false,
                is_retired: false,
                failover: None,
            },
        };
        service.failover = offers.map(|(allowed, offers)| {
            let usable = offers.into_iter().filter(|(port, offer)| {
                offer.ready && !port.addresses.is_empty() && !self.drained.contains(&port.zone)
            });
            let ready = usable
                .zip(1..)
                .map(|((port, _), rank)| RemoteZone {
                    zone: port.zone.clone(),
                    priority: if allowed == ZoneList::Any { 1 } else { rank },
                    addresses: port.addresses.clone(),
                    port: port.port,
                })
                .collect();
            Box::new(ServiceZones { allowed, ready })
        });
        Some(service)
    }
}

/// Returns why a Service port or host cannot fail over, as the end of a sentence about it.
pub(crate) fn why_unsupported(used: &ServicePortUse, objects: &ApiObjects) -> Option<&'static str> {
    let service = objects.services.find(&used.service, false);
    if used.scope == FailoverScope::Excluded {
        Some("is not used by a global route")
    } else if used.usage == BackendUse::Udp {
        Some("is used by a UDPRoute")
    } else if service.is_some_and(|service| service.spec.external_name.is_some()) {
        Some("is outside the zones")
    } else {
        None
    }
}

impl EdgePolicyTable {
    /// Like [`Self::attach`], for the GlobalTrafficPolicies, which are needed before backends are resolved.
    pub(crate) fn traffic_policies(
        &self,
        object: &ResourceKey,
        section: Option<&str>,
        levels: [PolicyLevel; 2],
    ) -> Vec<AttachedPolicy> {
        let all = self.levels(object, section, levels);
        let traffic_policies =
            all.filter(|(policy, _)| policy.resolved.kind == GlobalTraffic::KIND);
        let attached = traffic_policies.map(|(policy, level)| AttachedPolicy {
            policy: policy.resolved.clone(),
            level,
            backend: None,
        });
        attached.collect()
    }
}

impl RouteBackends<'_, '_> {
    fn failovers(&self) -> impl Iterator<Item = &ResolvedFailover> {
        let gateways = &self.reader.objects.failover.gateways;
        let parents = self.parents.iter();
        parents.filter_map(|parent| gateways.get(&parent.gateway).map(Arc::as_ref))
    }

    /// Makes the following references those of the rule with this name.
    pub(crate) fn enter_rule(&mut self, name: Option<&str>) {
        self.scope = self.route_scope();
        if !self.route.is_global || !self.failovers().any(ResolvedFailover::sends) {
            return;
        }
        let levels = [PolicyLevel::Route, PolicyLevel::Rule];
        let attached = self.edge.traffic_policies(&self.route.key, name, levels);
        if let Some(policy) = GlobalTraffic::of_rule(&attached) {
            // An invalid policy may be meant to keep requests in their zone.
            let zone = &self.reader.objects.failover.zone;
            let zones = GlobalTraffic::of(policy)
                .map_or(ZoneList::NONE, |traffic| traffic.zones_from(zone));
            if zones != ZoneList::Any {
                self.scope = FailoverScope::Route(Arc::new(zones));
            }
        }
    }

    /// Returns the scope of the route's backends without its policies. Other zones lack a zone's own route,
    /// and so the authentication that it has or leaves out.
    pub(crate) fn route_scope(&self) -> FailoverScope {
        if self.route.is_global {
            FailoverScope::Gateway
        } else {
            self.policy_scope()
        }
    }

    /// Returns the scope of an authorization service.
    pub(crate) fn policy_scope(&self) -> FailoverScope {
        match self.failovers().next() {
            Some(_) => FailoverScope::Excluded,
            None => FailoverScope::Gateway,
        }
    }

    /// Returns whether other zones have a Service port that this one lacks, for all of the route's
    /// Gateways.
    pub(crate) fn is_in_other_zones(&mut self, used: &ServicePortUse) -> bool {
        if self.failovers().next().is_none() {
            return false;
        }
        let inputs = [ResolverInput::Offers, ResolverInput::BackendTls]
            .map(|input| input(used.service.clone()));
        self.reader.inputs.extend(inputs);
        let objects = self.reader.objects;
        why_unsupported(used, objects).is_none()
            && self.parents.iter().all(|parent| {
                let offers = objects.failover.offers(&parent.gateway, used);
                offers.is_some_and(|(_, offers)| !offers.is_empty())
            })
    }
}
