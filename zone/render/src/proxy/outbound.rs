//! The proxy beside an application as a client: which parts its outbounds have.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Arc;

use torii_mesh::{OutboundView, Protocol, SidecarView, UpstreamView, VipOutbound};
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::kinds::{RateLimit, Retry, Timeout, TrafficLog, TrafficRoute};
use torii_resource::policy::Policy;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::dp_features::DataplaneFeatures;
use crate::outbound::dns_table::Records;
use crate::outbound::listener::Traffic;
use crate::outbound::model::ServedOutbound;
use crate::outbound::target::{OutboundTarget, WeightedDestination};
use crate::outbound::{dns_table, http, listener, model, passthrough};
use crate::policy::timeout::Timeouts;
use crate::policy::tracing::{Tracer, TracingSettings};
use crate::policy::{access_log, rate_limit};
use crate::proxy::outbound_cache::{OutboundCache, OutboundKey, RenderedOutbound};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterResources, ClusterSpec};
use crate::upstream::format;
use crate::upstream::policies::{PolicySource, SidecarPolicies};

/// Facts that all outbounds of a proxy have in common.
pub(crate) struct OutboundParams<'a> {
    view: &'a SidecarView,
    client: &'a OutboundView,
    policies: SidecarPolicies<'a>,
    /// The proxy's own service.
    service: &'a str,
    /// Value of the header that says who the proxy is.
    tags: String,
    tracer: Option<Tracer<'a>>,
    program: &'a DataplaneFeatures,
    dataplane: &'a ResourceKey,
}

/// Adds a listener for each outbound, and the clusters of its destinations. What is wrong with one is in the answer, with what
/// else there is to be known of them.
pub(super) fn put(
    view: &SidecarView,
    (tracer, program): (Option<Tracer<'_>>, &DataplaneFeatures),
    dataplane: &ResourceKey,
    parts: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) -> OutboundCache {
    let mut all = OutboundCache::default();
    let tag_sets = view.proxy.tag_sets();
    let Some(client) = OutboundParams::of(view, &tag_sets, (tracer, program), dataplane) else {
        return all;
    };
    let written = model::outbounds(&view.proxy, dataplane, report).into_iter();
    let written = written.filter_map(|outbound| Some(OutboundKey::Written(outbound.index?)));
    for place in written.chain(client.named()) {
        let made = client.made_at(&place);
        all.put(place, made, parts);
    }
    all.finish();
    all
}

/// Makes what some of the outbounds add, in their order.
pub(super) fn made(
    view: &SidecarView,
    program: &DataplaneFeatures,
    places: &BTreeSet<OutboundKey>,
) -> Vec<RenderedOutbound> {
    let dataplane = dataplane(view);
    let tag_sets = view.proxy.tag_sets();
    let client = OutboundParams::of(view, &tag_sets, (Tracer::of(view), program), &dataplane);
    let client = client.iter();
    client
        .flat_map(|client| places.iter().map(|place| client.made_at(place)))
        .collect()
}

/// The assignments of some of the outbounds, each with the place of its outbound; none when there is more to say of any of them.
pub(super) fn assignments<'a>(
    view: &SidecarView,
    program: &DataplaneFeatures,
    places: &'a BTreeSet<OutboundKey>,
) -> Option<Vec<(&'a OutboundKey, XdsResource)>> {
    let dataplane = dataplane(view);
    let tag_sets = view.proxy.tag_sets();
    let client = OutboundParams::of(view, &tag_sets, (None, program), &dataplane)?;
    let mut all = Vec::new();
    for place in places {
        let parts = client.assignments_at(place)?.into_iter();
        all.extend(parts.map(|part| (place, part)));
    }
    Some(all)
}

/// The outbounds that the proxy has for these names of the mesh.
pub(super) fn places(view: &SidecarView, names: &BTreeSet<Arc<str>>) -> BTreeSet<OutboundKey> {
    let client = view.client.as_ref();
    let Some(client) = client.filter(|_| view.proxy.redirection().is_some()) else {
        return BTreeSet::new();
    };
    let known = names
        .iter()
        .filter_map(|name| client.names.get_key_value(name));
    known
        .flat_map(|(name, named)| places_of(name, named))
        .collect()
}

/// An outbound for each port of each address.
fn places_of(name: &Arc<str>, named: &VipOutbound) -> impl Iterator<Item = OutboundKey> {
    (0..named.addresses.len()).flat_map(move |address| {
        let ports = named.ports.iter();
        ports.map(move |(port, _)| OutboundKey::Named {
            name: name.clone(),
            address,
            port: *port,
        })
    })
}

/// The part that tells whoever answers questions which name has which address.
pub(super) fn resolver(view: &SidecarView, program: &DataplaneFeatures) -> Option<XdsResource> {
    let redirection = view.proxy.redirection()?;
    let client = view.client.as_ref()?;
    let resolver = program.resolver.as_ref()?;
    let ipv6 = passthrough::is_dual(redirection);
    let mut records = Records::new();
    for named in client.names.values() {
        let Some(v4) = named.addresses.first() else {
            continue;
        };
        // Without one of its own a name has its IPv4 address in another form.
        let own = view.ranges.told_v6_of(*v4);
        let v6 = ipv6.then(|| own.unwrap_or_else(|| v4.to_ipv6_mapped()));
        let names = named.names.iter().map(|name| &**name);
        records.extend(names.map(|name| (name, (*v4, v6))));
    }
    Some(dns_table::part(resolver, &records))
}

/// The Dataplane of a proxy.
pub(super) fn dataplane(view: &SidecarView) -> ResourceKey {
    ResourceKey::of::<kinds::Dataplane>(&view.proxy.id.mesh, &view.proxy.id.name)
}

impl<'a> OutboundParams<'a> {
    /// Of a proxy with these tag sets; none when nothing of it leads anywhere.
    pub(crate) fn of(
        view: &'a SidecarView,
        tag_sets: &'a [&'a Tags],
        (tracer, program): (Option<Tracer<'a>>, &'a DataplaneFeatures),
        dataplane: &'a ResourceKey,
    ) -> Option<Self> {
        let client = view.client.as_ref()?;
        let services = tag_sets.iter().filter_map(|tags| tags.get(SERVICE));
        Some(Self {
            policies: SidecarPolicies {
                client,
                proxy: tag_sets,
            },
            service: services.min().map_or("", String::as_str),
            tags: header(tag_sets),
            view,
            client,
            tracer,
            program,
            dataplane,
        })
    }

    /// An outbound for each port of each virtual address.
    fn named(&self) -> impl Iterator<Item = OutboundKey> {
        let redirected = self.view.proxy.redirection().is_some();
        let names = self.client.names.iter().filter(move |_| redirected);
        names.flat_map(|(name, named)| places_of(name, named))
    }

    /// Makes what the outbound of a place adds. Of all that is behind services, it depends on what is behind those that it
    /// leads to.
    fn made_at(&self, place: &OutboundKey) -> RenderedOutbound {
        let mut made = RenderedOutbound::default();
        self.each_at(place, |outbound| self.make(outbound, &mut made));
        made
    }

    /// The assignments of the clusters that the outbound of a place has; none when anything is wrong with it, or nobody behind it.
    fn assignments_at(&self, place: &OutboundKey) -> Option<Vec<XdsResource>> {
        let (mut parts, mut report, mut all_there) =
            (Vec::new(), RenderDiagnostics::default(), true);
        self.each_at(place, |outbound| {
            let target = self.target(outbound, &mut report);
            for share in target.iter().flat_map(OutboundTarget::shares) {
                let Some((reach, facts)) = self.facts(share) else {
                    continue;
                };
                // What is outside is in the cluster itself.
                if facts.way != UpstreamKind::External {
                    let place = (&*share.cluster, &share.destination);
                    let (part, nobody) = cluster::assignment(reach, place, facts.way, &mut report);
                    all_there &= nobody.is_none();
                    parts.push(part);
                }
            }
        });
        (all_there && report.is_empty()).then_some(parts)
    }

    /// Passes on what the outbound of a place is to Envoy: one for each family of addresses.
    fn each_at(&self, place: &OutboundKey, mut served: impl FnMut(ServedOutbound<'_>)) {
        match place {
            OutboundKey::Written(index) => {
                if let Some(outbound) = ServedOutbound::written(&self.view.proxy, *index) {
                    served(outbound);
                }
            }
            OutboundKey::Named {
                name,
                address,
                port,
            } => {
                let named = self.client.names.get(name);
                let found = named.and_then(|named| {
                    let address = named.addresses.get(*address)?;
                    Some((*address, named.target(*port)?.tags()))
                });
                if let Some((address, tags)) = found {
                    let redirection = self.view.proxy.redirection();
                    let ipv6 = redirection.is_some_and(passthrough::is_dual);
                    let v6 = self.view.ranges.v6_of(address).filter(|_| ipv6);
                    // Envoy refuses to give an address to a listener that is there: each has its own.
                    for address in [IpAddr::V4(address)].into_iter().chain(v6.map(IpAddr::V6)) {
                        let address = address.to_string();
                        served(ServedOutbound::named(&address, *port, &tags));
                    }
                }
            }
        }
    }

    /// The TrafficRoute that says where connections for a service go.
    pub(crate) fn route(&self, service: &str) -> Option<&'a Policy<TrafficRoute>> {
        self.policies.by(service)
    }

    /// Finds where an outbound leads; none when its TrafficRoute leads nowhere. What is wrong with that is reported.
    pub(crate) fn target(
        &self,
        outbound: ServedOutbound<'_>,
        report: &mut RenderDiagnostics,
    ) -> Option<OutboundTarget<'a>> {
        let route = self.route(outbound.service);
        let mut target = OutboundTarget::of(route.map(|route| &route.spec), outbound.tags);
        let name = outbound.listener();
        if let Some(route) = route {
            let place = DiagnosticLocation {
                part: &name,
                resource: &route.key,
            };
            target.rules.retain(|(index, rule, shares)| {
                let empty = || {
                    (
                        "split".to_owned(),
                        "no destination has any weight".to_owned(),
                    )
                };
                let fault = http::fault(rule).or_else(|| shares.is_empty().then(empty));
                let Some((field, reason)) = fault else {
                    return true;
                };
                report.error(place, format!("conf.http[{index}].{field}"), reason);
                false
            });
            if target.rest.is_empty() {
                report.error(place, "conf.split", "no destination has any weight");
                return None;
            }
        }
        Some(target)
    }

    fn make(&self, outbound: ServedOutbound<'_>, made: &mut RenderedOutbound) {
        let Some(target) = self.target(outbound, &mut made.report) else {
            return;
        };
        let services = target.shares().map(WeightedDestination::service);
        made.services = services.map(Arc::from).collect();
        let protocol = self.protocol(&target);
        let mut external = false;
        for share in target.shares() {
            let Some((reach, facts)) = self.facts(share) else {
                continue;
            };
            external |= facts.way == UpstreamKind::External;
            let governing = PolicySource::Outbound {
                policies: self.policies,
                service: outbound.service,
                balancer: target.balancer,
            };
            let wanted = ClusterSpec {
                name: &share.cluster,
                destination: &share.destination,
                facts,
                http: protocol.is_http(),
                governing,
            };
            if let Some(built) = cluster::build(reach, wanted, &mut made.report) {
                self.put_cluster(built, share, outbound, made);
            }
        }
        let limited = external && protocol.is_http();
        let timeouts = self.policies.layers::<Timeout>(outbound.service);
        let traffic = Traffic {
            protocol,
            times: Timeouts::beside_application(&timeouts, protocol),
            retries: self.policies.layers::<Retry>(outbound.service),
            limit: limited
                .then(|| self.limit(outbound, &mut made.report))
                .flatten(),
            log: self.log(outbound, protocol, &mut made.report),
            traced: protocol.is_http().then(|| self.traced(outbound)).flatten(),
            tags: &self.tags,
            external,
        };
        let part = listener::part(outbound, &target, &traffic);
        made.parts.push((TypeUrl::Listener, part));
    }

    fn put_cluster(
        &self,
        built: ClusterResources,
        share: &WeightedDestination,
        outbound: ServedOutbound<'_>,
        made: &mut RenderedOutbound,
    ) {
        made.parts.push((TypeUrl::Cluster, built.cluster));
        let endpoints = built.endpoints.into_iter();
        made.parts
            .extend(endpoints.map(|part| (TypeUrl::Endpoint, part)));
        // Nobody asked for all the names of a mesh: one that leads nowhere says so to who calls it.
        let (Some(nobody), Some(index)) = (built.nobody, outbound.index) else {
            return;
        };
        let place = DiagnosticLocation {
            part: &outbound.listener(),
            resource: self.dataplane,
        };
        let service = share.service();
        let reason = match &share.mesh {
            Some(mesh) => format!(
                "no gateway '{service}' of mesh {mesh} has a crossMesh listener with these tags: nobody answers"
            ),
            None => format!("service '{service}': {nobody}; nobody answers"),
        };
        let field = format!("networking.outbound[{index}].tags");
        made.report.note(place, field, reason);
    }

    /// Reach of a destination, and the facts that are to be known of it; none for a mesh that no outbound names.
    pub(crate) fn facts(
        &self,
        share: &WeightedDestination,
    ) -> Option<(&'a UpstreamView, DestinationInfo)> {
        let reach = match &share.mesh {
            None => &self.client.reach,
            // A TrafficRoute may name a mesh that no outbound does; nobody knows its gateways then.
            Some(mesh) => &self.client.across.get(mesh.as_str())?.reach,
        };
        Some((reach, backend::facts(reach, &share.destination)))
    }

    /// Protocol that all destinations have in common: bytes when anything is not known. One that has no instances yet changes
    /// nothing for the others, and one that has none any more speaks as it did. What gateways of other meshes speak is not
    /// known here, and the client's TLS hides it from nobody but the proxy (mesh-traffic §2.3, §5.5).
    pub(crate) fn protocol(&self, target: &OutboundTarget<'_>) -> Protocol {
        let protocols = target.shares().flat_map(|share| match share.mesh {
            Some(_) => vec![None],
            None => {
                ServiceInfo::of(&self.client.reach, &share.destination).spoken(&share.destination)
            }
        });
        Protocol::common(protocols).unwrap_or(Protocol::Tcp)
    }

    /// Requests that leave the mesh are counted here, others where they arrive (policies §4.6).
    fn limit(&self, outbound: ServedOutbound<'_>, report: &mut RenderDiagnostics) -> Option<Any> {
        let policy = self.policies.by::<RateLimit>(outbound.service)?;
        let limit = rate_limit::per_route(&policy.spec);
        limit.unwrap_or_else(|reason| {
            let place = DiagnosticLocation {
                part: &outbound.listener(),
                resource: &policy.key,
            };
            report.error(place, "conf", reason);
            None
        })
    }

    fn traced(&self, outbound: ServedOutbound<'_>) -> Option<TracingSettings> {
        let direction = format!("OUTBOUND_{}", outbound.service);
        self.tracer?.traced(self.service, &direction)
    }

    fn log(
        &self,
        outbound: ServedOutbound<'_>,
        protocol: Protocol,
        report: &mut RenderDiagnostics,
    ) -> Option<AccessLog> {
        let mesh = &self.view.mesh;
        let log = self.policies.by::<TrafficLog>(outbound.service)?;
        let backend = access_log::backend(&log.spec, mesh)?;
        let networking = self.view.proxy.spec.networking.as_ref();
        let origin = access_log::LogOrigin {
            mesh: &mesh.name,
            service: self.service,
            address: networking.map_or("", |networking| &networking.address),
            destination: outbound.service,
            direction: "OUTBOUND",
            pipe: self.program.log_pipe.as_deref(),
        };
        let made = if access_log::leads_back(backend, &self.view.proxy.home()) {
            Err(access_log::led_back())
        } else if protocol.is_http() {
            access_log::http(backend, &origin)
        } else {
            access_log::tcp(backend, &origin)
        };
        made.inspect_err(|reason| {
            let place = DiagnosticLocation {
                part: "all outbounds",
                resource: &ResourceKey::of::<kinds::Mesh>("", &mesh.name),
            };
            let field = format!("logging.backends[{}]", backend.name);
            report.error(place, field, reason.as_str());
        })
        .ok()
    }
}

/// All values of each tag as other proxies read them: `&key=value,value&` one after the other, keys ascending.
fn header(tag_sets: &[&Tags]) -> String {
    let mut all: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (key, value) in tag_sets.iter().copied().flatten() {
        all.entry(key).or_default().insert(value);
    }
    let mut text = String::new();
    for (key, values) in all {
        let values: Vec<_> = values.into_iter().collect();
        // Writing to a string cannot fail.
        let _ = write!(text, "&{key}={}&", values.join(","));
    }
    format::literal(&text)
}
