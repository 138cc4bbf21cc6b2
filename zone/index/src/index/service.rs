//! The table of services, which groups Dataplane inbounds into endpoints by service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;

use torii_resource::CompactMap;
use torii_resource::kinds::Dataplane;
use torii_resource::tags::{Tags, match_rank};

use crate::model::{IndexedInbound, Service, parse_ip};
use crate::protocol::Protocol;

/// Key of an inbound: service, Dataplane, and index in the Dataplane.
type InboundKey = (Arc<str>, Arc<str>, usize);

/// The address of a Dataplane. DNS names sort after IP addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Ip(IpAddr),
    Name(Arc<str>),
}

/// Key of an inbound by address: host, port, service, Dataplane, and index in the Dataplane.
type AddressKey = (Host, u32, Arc<str>, Arc<str>, usize);

/// All inbounds, sorted by service. A single map is used because most services have few inbounds,
/// so per-service maps would be nearly empty.
#[derive(Clone, Debug, Default)]
struct InboundsByService(BTreeMap<InboundKey, IndexedInbound>);

impl InboundsByService {
    fn for_service(&self, service: &Arc<str>) -> impl Iterator<Item = &IndexedInbound> + Clone {
        let first = (service.clone(), Arc::default(), 0);
        let members = self.0.range(first..);
        let service = service.clone();
        members
            .take_while(move |((member_service, ..), _)| *member_service == service)
            .map(|(_, inbound)| inbound)
    }

    /// Returns whether an instance of the service has the same tags as `inbound`. Always true for a
    /// serviceless inbound.
    fn has_tags_of(&self, inbound: &IndexedInbound) -> bool {
        let has_service =
            |member: &IndexedInbound| member.endpoint.port != Dataplane::SERVICELESS_PORT;
        let same = |member: &IndexedInbound| member.endpoint.tags == inbound.endpoint.tags;
        let mut all = self.for_service(&inbound.service);
        !has_service(inbound) || all.any(|member| has_service(member) && same(member))
    }
}

/// Services of one mesh by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Services {
    /// Services are built lazily, because only the last of many changes in a batch matters.
    by_name: BTreeMap<Arc<str>, OnceLock<Arc<Service>>>,
    inbounds: InboundsByService,
    by_address: BTreeSet<AddressKey>,
    /// The services as of the last [`Self::update_snapshot`].
    snapshot: OrdMap<Arc<str>, Arc<Service>>,
    /// Services that changed since the last snapshot.
    dirty: BTreeSet<Arc<str>>,
}

/// The effect of a Dataplane change on services.
#[derive(Debug, Default)]
pub(super) struct ServiceChanges {
    /// The services with a changed inbound.
    pub(super) services: BTreeSet<Arc<str>>,
    /// Whether a new tag set appeared, or the last instance with some tag set was removed.
    pub(super) tag_sets_changed: bool,
}

impl Services {
    /// Returns whether an inbound, ready or not, matches `selector`. If given, only those of
    /// `service` are compared.
    pub(super) fn has_inbound(&self, service: Option<&str>, selector: &Tags) -> bool {
        let matches = |one: &IndexedInbound| match_rank(selector, &one.endpoint.tags).is_some();
        match service {
            Some(service) => self.inbounds.for_service(&Arc::from(service)).any(matches),
            None => self.inbounds.0.values().any(matches),
        }
    }

    /// Replaces the inbounds of a Dataplane.
    pub(super) fn put(
        &mut self,
        dataplane: &Arc<str>,
        before: &[IndexedInbound],
        after: &[IndexedInbound],
    ) -> ServiceChanges {
        let mut changes = ServiceChanges::default();
        if before == after {
            return changes;
        }
        for (index, inbound) in before.iter().enumerate() {
            self.by_address
                .remove(&address_key(dataplane, index, inbound));
        }
        let entries = after.iter().enumerate();
        self.by_address
            .extend(entries.map(|(index, inbound)| address_key(dataplane, index, inbound)));
        let names: BTreeSet<Arc<str>> = before
            .iter()
            .chain(after)
            .map(|inbound| inbound.service.clone())
            .collect();
        for name in names {
            let service_inbounds = |inbounds: &[IndexedInbound]| -> Vec<(usize, IndexedInbound)> {
                let all = inbounds.iter().cloned().enumerate();
                all.filter(|(_, inbound)| inbound.service == name).collect()
            };
            let old = service_inbounds(before);
            let new = service_inbounds(after);
            if old == new {
                continue;
            }
            let members = &mut self.inbounds;
            changes.tag_sets_changed |=
                new.iter().any(|(_, inbound)| !members.has_tags_of(inbound));
            let member = |index| (name.clone(), dataplane.clone(), index);
            for (i, _) in &old {
                members.0.remove(&member(*i));
            }
            for (i, inbound) in new {
                members.0.insert(member(i), inbound);
            }
            changes.tag_sets_changed |=
                old.iter().any(|(_, inbound)| !members.has_tags_of(inbound));
            if members.for_service(&name).next().is_none() {
                self.by_name.remove(&name);
            } else if let Some(built) = self.by_name.get_mut(&name) {
                built.take();
            } else {
                self.by_name.insert(name.clone(), OnceLock::new());
            }
            self.dirty.insert(name.clone());
            changes.services.insert(name);
        }
        changes
    }

    /// Brings [`Self::snapshot`] up to date.
    pub(super) fn update_snapshot(&mut self) {
        for name in std::mem::take(&mut self.dirty) {
            match self.get(&name).cloned() {
                Some(service) => self.snapshot.insert(name, service),
                None => self.snapshot.remove(&name),
            };
        }
    }

    /// Returns all services as of the last batch. Clones of the map share the unchanged entries.
    pub(super) fn snapshot(&self) -> &OrdMap<Arc<str>, Arc<Service>> {
        &self.snapshot
    }

    pub(super) fn get(&self, name: &str) -> Option<&Arc<Service>> {
        let (name, built) = self.by_name.get_key_value(name)?;
        Some(built.get_or_init(|| Arc::new(build_service(name, self.inbounds.for_service(name)))))
    }

    /// Returns whether any Dataplane has an inbound of this service.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns the service names, sorted.
    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// Returns whether any inbound of `service`, ready or not, matches `tags`.
    pub(super) fn has_matching(&self, service: &str, tags: &Tags) -> bool {
        let mut inbounds = self
            .by_name
            .get_key_value(service)
            .into_iter()
            .flat_map(|(service, _)| self.inbounds.for_service(service));
        inbounds.any(|inbound| match_rank(tags, &inbound.endpoint.tags).is_some())
    }

    /// Returns the tags and port of each inbound, ready or not.
    pub(super) fn instances(&self) -> impl Iterator<Item = (&CompactMap, u32)> {
        self.inbounds.0.values().map(tags_and_port)
    }

    /// Like [`Self::instances`], for one service.
    pub(super) fn instances_of(&self, service: &str) -> impl Iterator<Item = (&CompactMap, u32)> {
        let inbounds = self
            .by_name
            .get_key_value(service)
            .into_iter()
            .flat_map(|(service, _)| self.inbounds.for_service(service));
        inbounds.map(tags_and_port)
    }

    /// Returns the port and service of each inbound at this IP address.
    pub(super) fn at_ip(&self, ip: IpAddr) -> impl Iterator<Item = (u32, &Arc<str>)> {
        self.at_host(Host::Ip(ip))
    }

    /// Returns the port and service of each inbound at this DNS name.
    pub(super) fn at_name(&self, name: &Arc<str>) -> impl Iterator<Item = (u32, &Arc<str>)> {
        self.at_host(Host::Name(name.clone()))
    }

    /// Returns the Dataplane that has a ready inbound of `service` at this address.
    pub(super) fn ready_at(&self, service: &str, ip: IpAddr, port: u32) -> Option<&Arc<str>> {
        self.find_ready_dataplane(service, Host::Ip(ip), port)
    }

    /// Like [`Self::ready_at`], for a DNS name.
    pub(super) fn ready_at_name(
        &self,
        service: &str,
        name: &Arc<str>,
        port: u32,
    ) -> Option<&Arc<str>> {
        self.find_ready_dataplane(service, Host::Name(name.clone()), port)
    }

    fn find_ready_dataplane(&self, service: &str, host: Host, port: u32) -> Option<&Arc<str>> {
        let (service, _) = self.by_name.get_key_value(service)?;
        let first: AddressKey = (host, port, service.clone(), Arc::from(""), 0);
        let same = |key: &&AddressKey| (&key.0, key.1, &key.2) == (&first.0, port, service);
        let mut entries = self.by_address.range(first.clone()..).take_while(same);
        let ready = entries.find(|(.., dataplane, index)| {
            let member = (service.clone(), dataplane.clone(), *index);
            let inbound = self.inbounds.0.get(&member);
            inbound.is_some_and(|inbound| inbound.ready)
        });
        ready.map(|(.., dataplane, _)| dataplane)
    }

    /// Returns whether any inbound is addressed by DNS name.
    pub(super) fn has_dns_addresses(&self) -> bool {
        let last = self.by_address.last();
        last.is_some_and(|(host, ..)| matches!(host, Host::Name(_)))
    }

    fn at_host(&self, host: Host) -> impl Iterator<Item = (u32, &Arc<str>)> {
        let first: AddressKey = (host.clone(), 0, Arc::from(""), Arc::from(""), 0);
        let entries = self.by_address.range(first..);
        entries
            .take_while(move |key| key.0 == host)
            .map(|(_, port, service, ..)| (*port, service))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}

fn tags_and_port(inbound: &IndexedInbound) -> (&CompactMap, u32) {
    (&inbound.endpoint.tags, inbound.endpoint.port)
}

fn address_key(dataplane: &Arc<str>, index: usize, inbound: &IndexedInbound) -> AddressKey {
    let endpoint = &inbound.endpoint;
    let ip = parse_ip(&endpoint.address).map(Host::Ip);
    (
        ip.unwrap_or_else(|| Host::Name(Arc::from(endpoint.address.as_str()))),
        endpoint.port,
        inbound.service.clone(),
        dataplane.clone(),
        index,
    )
}

fn build_service<'a>(
    name: &Arc<str>,
    members: impl Iterator<Item = &'a IndexedInbound> + Clone,
) -> Service {
    let mut endpoints: Vec<_> = members
        .clone()
        .filter(|inbound| inbound.ready)
        .map(|inbound| inbound.endpoint.clone())
        .collect();
    endpoints.sort();
    endpoints.shrink_to_fit();
    Service {
        name: name.clone(),
        endpoints,
        inbound_count: members.clone().count(),
        protocol: Protocol::common(members.map(|inbound| inbound.protocol)),
    }
}
