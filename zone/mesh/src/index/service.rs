//! The table of services: from inbounds of Dataplanes to endpoints by service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;

use torii_resource::CompactMap;
use torii_resource::kinds::Dataplane;
use torii_resource::tags::{Tags, match_rank};

use crate::model::{IndexedInbound, Service, address_of};
use crate::protocol::Protocol;

/// An inbound: its service, its Dataplane, and its position there.
type Member = (Arc<str>, Arc<str>, usize);

/// A host as a Dataplane names it. Names come last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Ip(IpAddr),
    Name(Arc<str>),
}

/// Address of an inbound as its Dataplane says, and its owner: host, port, service, Dataplane, position.
type Claim = (Host, u32, Arc<str>, Arc<str>, usize);

/// Inbounds in order of their services. One table of all: most services have a few, and tables of their own would be nearly empty.
#[derive(Debug, Default)]
struct Members(BTreeMap<Member, IndexedInbound>);

impl Members {
    fn of(&self, service: &Arc<str>) -> impl Iterator<Item = &IndexedInbound> + Clone {
        let first = (service.clone(), Arc::default(), 0);
        let members = self.0.range(first..);
        let service = service.clone();
        members
            .take_while(move |((of, ..), _)| *of == service)
            .map(|(_, inbound)| inbound)
    }

    /// Whether any instance has the tags of this one, which may stand for no service at all.
    fn has_tags_of(&self, inbound: &IndexedInbound) -> bool {
        let counts = |one: &IndexedInbound| one.endpoint.port != Dataplane::NO_PORT;
        let same = |one: &IndexedInbound| one.endpoint.tags == inbound.endpoint.tags;
        let mut all = self.of(&inbound.service);
        !counts(inbound) || all.any(|one| counts(one) && same(one))
    }
}

/// Services of one mesh by name.
#[derive(Debug, Default)]
pub(super) struct Services {
    /// Each is made when somebody looks: of many changes in one batch only the last is worth it.
    by_name: BTreeMap<Arc<str>, OnceLock<Arc<Service>>>,
    members: Members,
    claims: BTreeSet<Claim>,
    /// Services as they were when [`Self::settle`] looked.
    settled: OrdMap<Arc<str>, Arc<Service>>,
    /// Services that have changed since.
    unsettled: BTreeSet<Arc<str>>,
}

/// Effects of a Dataplane's new inbounds on services.
#[derive(Debug, Default)]
pub(super) struct ServiceChanges {
    /// The services of which any inbound is not what it was.
    pub(super) services: BTreeSet<Arc<str>>,
    /// Whether an instance has tags that no other one had, or the last one with its tags has gone.
    pub(super) tags: bool,
}

impl Services {
    /// Puts a Dataplane's inbounds in the place of its former ones.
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
            self.claims.remove(&claim(dataplane, index, inbound));
        }
        let claims = after.iter().enumerate();
        self.claims
            .extend(claims.map(|(index, inbound)| claim(dataplane, index, inbound)));
        let names: BTreeSet<Arc<str>> = before
            .iter()
            .chain(after)
            .map(|one| one.service.clone())
            .collect();
        for name in names {
            let of_service = |inbounds: &[IndexedInbound]| -> Vec<(usize, IndexedInbound)> {
                let all = inbounds.iter().cloned().enumerate();
                all.filter(|(_, one)| one.service == name).collect()
            };
            let (was, is) = (of_service(before), of_service(after));
            if was == is {
                continue;
            }
            let members = &mut self.members;
            changes.tags |= is.iter().any(|(_, inbound)| !members.has_tags_of(inbound));
            let member = |index| (name.clone(), dataplane.clone(), index);
            for (i, _) in &was {
                members.0.remove(&member(*i));
            }
            for (i, inbound) in is {
                members.0.insert(member(i), inbound);
            }
            changes.tags |= was.iter().any(|(_, inbound)| !members.has_tags_of(inbound));
            if members.of(&name).next().is_none() {
                self.by_name.remove(&name);
            } else if let Some(built) = self.by_name.get_mut(&name) {
                built.take();
            } else {
                self.by_name.insert(name.clone(), OnceLock::new());
            }
            self.unsettled.insert(name.clone());
            changes.services.insert(name);
        }
        changes
    }

    /// Brings [`Self::settled`] up to date.
    pub(super) fn settle(&mut self) {
        for name in std::mem::take(&mut self.unsettled) {
            match self.get(&name).cloned() {
                Some(service) => self.settled.insert(name, service),
                None => self.settled.remove(&name),
            };
        }
    }

    /// All services as they were after the last batch. Whoever keeps them shares what does not change.
    pub(super) fn settled(&self) -> &OrdMap<Arc<str>, Arc<Service>> {
        &self.settled
    }

    pub(super) fn get(&self, name: &str) -> Option<&Arc<Service>> {
        let (name, built) = self.by_name.get_key_value(name)?;
        Some(built.get_or_init(|| Arc::new(build(name, self.members.of(name)))))
    }

    /// Whether any Dataplane has this service.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// All services, in order.
    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// Whether any inbound of a service has these tags, ready or not.
    pub(super) fn has(&self, service: &str, tags: &Tags) -> bool {
        let known = self.by_name.get_key_value(service).into_iter();
        let mut inbounds = known.flat_map(|(service, _)| self.members.of(service));
        inbounds.any(|inbound| match_rank(tags, &inbound.endpoint.tags).is_some())
    }

    /// Tags and port of each inbound, ready or not.
    pub(super) fn instances(&self) -> impl Iterator<Item = (&CompactMap, u32)> {
        self.members.0.values().map(tags_and_port)
    }

    /// The same of one service.
    pub(super) fn instances_of(&self, service: &str) -> impl Iterator<Item = (&CompactMap, u32)> {
        let known = self.by_name.get_key_value(service).into_iter();
        let inbounds = known.flat_map(|(service, _)| self.members.of(service));
        inbounds.map(tags_and_port)
    }

    /// The services that have an inbound at this address, each with its port.
    pub(super) fn at(&self, ip: IpAddr) -> impl Iterator<Item = (u32, &Arc<str>)> {
        self.claimed(Host::Ip(ip))
    }

    /// The services that have an inbound at this host name, each with its port.
    pub(super) fn at_name(&self, name: &Arc<str>) -> impl Iterator<Item = (u32, &Arc<str>)> {
        self.claimed(Host::Name(name.clone()))
    }

    /// The Dataplane that has a service at this address, if its inbound is ready.
    pub(super) fn ready_at(&self, service: &str, ip: IpAddr, port: u32) -> Option<&Arc<str>> {
        self.ready(service, Host::Ip(ip), port)
    }

    /// The same at a host name.
    pub(super) fn ready_at_name(
        &self,
        service: &str,
        name: &Arc<str>,
        port: u32,
    ) -> Option<&Arc<str>> {
        self.ready(service, Host::Name(name.clone()), port)
    }

    fn ready(&self, service: &str, host: Host, port: u32) -> Option<&Arc<str>> {
        let (service, _) = self.by_name.get_key_value(service)?;
        let first: Claim = (host, port, service.clone(), Arc::from(""), 0);
        let same = |claim: &&Claim| (&claim.0, claim.1, &claim.2) == (&first.0, port, service);
        let mut claims = self.claims.range(first.clone()..).take_while(same);
        let ready = claims.find(|(.., dataplane, index)| {
            let member = (service.clone(), dataplane.clone(), *index);
            let inbound = self.members.0.get(&member);
            inbound.is_some_and(|inbound| inbound.ready)
        });
        ready.map(|(.., dataplane, _)| dataplane)
    }

    /// Whether any inbound is at a host name.
    pub(super) fn are_named(&self) -> bool {
        let last = self.claims.last();
        last.is_some_and(|(host, ..)| matches!(host, Host::Name(_)))
    }

    fn claimed(&self, host: Host) -> impl Iterator<Item = (u32, &Arc<str>)> {
        let first: Claim = (host.clone(), 0, Arc::from(""), Arc::from(""), 0);
        let claims = self.claims.range(first..);
        claims
            .take_while(move |claim| claim.0 == host)
            .map(|(_, port, service, ..)| (*port, service))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}

fn tags_and_port(inbound: &IndexedInbound) -> (&CompactMap, u32) {
    (&inbound.endpoint.tags, inbound.endpoint.port)
}

fn claim(dataplane: &Arc<str>, index: usize, inbound: &IndexedInbound) -> Claim {
    let endpoint = &inbound.endpoint;
    let ip = address_of(&endpoint.address).map(Host::Ip);
    (
        ip.unwrap_or_else(|| Host::Name(Arc::from(endpoint.address.as_str()))),
        endpoint.port,
        inbound.service.clone(),
        dataplane.clone(),
        index,
    )
}

fn build<'a>(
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
        inbounds: members.clone().count(),
        protocol: Protocol::common(members.map(|inbound| inbound.protocol)),
    }
}
