//! Host names in the place of addresses: a Dataplane, or an ingress of another zone, may have one, and Envoy takes IP
//! addresses alone where endpoints change (mesh-traffic §0.3).
//!
//! DNS tells nobody about changes, so names are asked for again and again, but only while there are any. Its last answers are marks of the
//! zone's store: proxies that serve must not lose the way because their zone has started again while DNS is away.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use tokio::time::Instant;

use torii_mesh::{HostAddresses, address_of};
use torii_resource::kinds::{Dataplane, ExternalService, ZoneIngress};
use torii_resource::{Kind, Resource, ResourceKey};
use torii_store::{Proposal, Store, StoreEvent, View, Watch};

use crate::engine::EngineHandle;

/// Time for which an answer counts.
const REFRESH: Duration = Duration::from_secs(10);
/// Time that an answer is waited for.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time after which those that were answered need not wait for the others.
const SOON: Duration = Duration::from_millis(200);
/// Interval at which other answers than the first are stored: some names have another address each time.
const STORED: Duration = Duration::from_secs(600);
/// Beginning of the marks' names.
const PREFIX: &str = "host/";
/// Questions that are asked at once.
const AT_ONCE: usize = 16;

/// A host name, and what its address is wanted for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum WantedHostName {
    /// To connect to it: Envoy gets the address.
    Endpoint(Arc<str>),
    /// To know whether it means whichever machine dials it. Envoy asks DNS itself.
    Guarded(Arc<str>),
}

impl WantedHostName {
    fn endpoint(&self) -> Option<Arc<str>> {
        match self {
            Self::Endpoint(host) => Some(host.clone()),
            Self::Guarded(_) => None,
        }
    }
}

/// Names by the resource that has them.
#[derive(Debug, Default)]
struct WantedHostNames(BTreeMap<ResourceKey, BTreeSet<WantedHostName>>);

impl WantedHostNames {
    /// Takes note of a resource; whether it has a name that it had not.
    fn put(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        let names = resource.map(names).unwrap_or_default();
        let before = self.0.remove(key).unwrap_or_default();
        let new = !names.is_subset(&before);
        if !names.is_empty() {
            self.0.insert(key.clone(), names);
        }
        new
    }

    fn all(&self) -> BTreeSet<WantedHostName> {
        let mut all: BTreeSet<_> = self.0.values().flatten().cloned().collect();
        // To connect to it more has to be known.
        let endpoints: BTreeSet<_> = all.iter().filter_map(WantedHostName::endpoint).collect();
        all.retain(|name| match name {
            WantedHostName::Endpoint(_) => true,
            WantedHostName::Guarded(host) => !endpoints.contains(host),
        });
        all
    }
}

/// Host names that others are to connect to.
fn names(resource: &Resource) -> BTreeSet<WantedHostName> {
    let kind = resource.key.kind.as_str();
    let mut addresses = Vec::new();
    if kind == ExternalService::DESCRIPTOR.name {
        let spec = resource.decode::<ExternalService>().ok();
        let address = spec.and_then(|spec| spec.networking);
        let address = address.map(|networking| networking.address);
        let host = address
            .as_deref()
            .and_then(|address| address.rsplit_once(':'));
        // What needs no DNS is known without it.
        let host = host.filter(|(host, _)| !host.is_empty() && address_of(host).is_none());
        return host
            .map(|(host, _)| WantedHostName::Guarded(Arc::from(host)))
            .into_iter()
            .collect();
    }
    if kind == Dataplane::DESCRIPTOR.name {
        let networking = resource.decode::<Dataplane>().ok();
        let networking = networking.and_then(|spec| spec.networking);
        let networking = networking.unwrap_or_default();
        addresses.extend(
            networking
                .inbound
                .into_iter()
                .map(|inbound| inbound.address),
        );
        addresses.extend([networking.address, networking.advertised_address]);
    } else if kind == ZoneIngress::DESCRIPTOR.name {
        let spec = resource.decode::<ZoneIngress>().ok();
        let networking = spec.and_then(|spec| spec.networking);
        addresses.extend(networking.map(|networking| networking.advertised_address));
    }
    let names = addresses.into_iter().filter(|address| {
        let given = !address.is_empty();
        given && address.parse::<IpAddr>().is_err()
    });
    names
        .map(|name| WantedHostName::Endpoint(Arc::from(name)))
        .collect()
}

/// Keeps the engine informed until the store stops.
pub(crate) async fn follow(store: Store, engine: EngineHandle) {
    let view = store.view();
    let mut feed = store.watch(view.revision());
    let mut names = WantedHostNames::default();
    for resource in view.iter() {
        names.put(&resource.key, Some(resource));
    }
    // The engine begins with the same.
    let mut known = stored(&view);
    drop(view);
    let mut kept = Instant::now();
    loop {
        let found = resolve(names.all(), &known, |some| engine.resolved(some.clone())).await;
        if found != known {
            known = found;
            engine.resolved(known.clone());
        }
        let is_time = kept.elapsed() >= STORED;
        if is_time {
            kept = Instant::now();
        }
        keep(&store, &known, is_time).await;
        if !something_to_do(&mut feed, &mut names).await {
            return;
        }
    }
}

/// Returns when there is a new name, or when answers have become old. False: the store has stopped.
async fn something_to_do(feed: &mut Watch, names: &mut WantedHostNames) -> bool {
    let old = tokio::time::sleep(REFRESH);
    tokio::pin!(old);
    loop {
        let event = tokio::select! {
            event = feed.next() => event,
            () = &mut old, if !names.0.is_empty() => return true,
        };
        let new = match event {
            None => return false,
            Some(StoreEvent::Batch(batch)) => {
                let new = batch.changes.iter().filter(|change| {
                    // Every one has to be taken note of.
                    names.put(&change.key, change.after.as_deref())
                });
                new.count() > 0
            }
            Some(StoreEvent::Snapshot(view)) => {
                *names = WantedHostNames::default();
                let all = view.iter();
                let new = all.filter(|resource| names.put(&resource.key, Some(resource)));
                new.count() > 0
            }
        };
        if new {
            return true;
        }
    }
}

/// Last answers of DNS that a state has.
pub(crate) fn stored(view: &View) -> HostAddresses {
    let marks = view.marks_from(PREFIX).map_while(|(name, address)| {
        let address = std::str::from_utf8(address).unwrap_or_default();
        Some((name.strip_prefix(PREFIX)?.into(), address.into()))
    });
    marks.collect()
}

/// Stores the answers for names that have none yet; the others and those that nobody needs any more when it `is_time`.
async fn keep(store: &Store, known: &HostAddresses, is_time: bool) {
    let before = stored(&store.view());
    let new = known.iter().filter(|(host, address)| {
        let before = before.get(*host);
        before.is_none() || is_time && before != Some(address)
    });
    let new = new.map(|(host, address)| {
        let address = Bytes::copy_from_slice(address.as_bytes());
        (format!("{PREFIX}{host}"), Some(address))
    });
    let gone = before
        .keys()
        .filter(|host| is_time && !known.contains_key(*host));
    let gone = gone.map(|host| (format!("{PREFIX}{host}"), None));
    let proposal = Proposal {
        marks: new.chain(gone).collect(),
        by: "the answers of DNS".to_owned(),
        ..Proposal::default()
    };
    if !proposal.marks.is_empty()
        && let Err(error) = store.propose(proposal).await
    {
        tracing::debug!(%error, "addresses of host names are not stored");
    }
}

/// The address of each name. One that DNS does not tell now is as it was; after a moment `tell` hears of those that have been answered.
/// Of a guarded name only a loopback or unspecified address is of interest: the others of a big service change all the time.
async fn resolve(
    names: BTreeSet<WantedHostName>,
    known: &HostAddresses,
    mut tell: impl FnMut(&HostAddresses),
) -> HostAddresses {
    let hosts = names.iter().map(|name| match name {
        WantedHostName::Endpoint(host) | WantedHostName::Guarded(host) => host,
    });
    let mut found: HostAddresses = hosts
        .filter_map(|host| Some((host.clone(), known.get(host)?.clone())))
        .collect();
    let questions = futures::stream::iter(names).map(|name| async move {
        let (WantedHostName::Endpoint(host) | WantedHostName::Guarded(host)) = &name;
        let asked = tokio::time::timeout(PATIENCE, tokio::net::lookup_host((&**host, 0)));
        let all = asked.await.ok().and_then(Result::ok)?;
        let all = all.map(|address| address.ip().to_canonical());
        let guarded = matches!(name, WantedHostName::Guarded(_));
        let wanted = all.filter(|ip| !guarded || ip.is_loopback() || ip.is_unspecified());
        Some((host.clone(), first(wanted)))
    });
    let mut answers = pin!(questions.buffer_unordered(AT_ONCE));
    let mut soon = pin!(tokio::time::sleep(SOON));
    let mut is_told = false;
    loop {
        let answer = tokio::select! {
            answer = answers.next() => answer,
            () = &mut soon, if !is_told => {
                is_told = true;
                tell(&found);
                continue;
            }
        };
        match answer {
            None => return found,
            // Nobody has answered.
            Some(None) => {}
            Some(Some((host, Some(address)))) => {
                found.insert(host, address);
            }
            Some(Some((host, None))) => {
                found.remove(&host);
            }
        }
    }
}

/// The first in order, those of IPv4 before all others: every site can reach them.
fn first(addresses: impl Iterator<Item = IpAddr>) -> Option<Arc<str>> {
    addresses.min().map(|ip| Arc::from(ip.to_string()))
}

#[cfg(test)]
mod tests {
    use tokio_util::sync::CancellationToken;
    use torii_api::resources::system_change::create;
    use torii_mesh::Index;
    use torii_proto::kuma::mesh::v1alpha1 as kuma;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_runtime::clock;

    use super::*;
    use crate::engine::Engine;
    use crate::engine::snapshot_cache::SnapshotCache;
    use crate::health::endpoint_health::EndpointHealthTracker;
    use crate::pki::certificates::ProxyCertificates;
    use crate::testing::{TestZone, gateway, id, resource};

    fn at(address: &str) -> Resource {
        let spec = kuma::Dataplane {
            networking: Some(Networking {
                address: address.to_owned(),
                ..Networking::default()
            }),
            ..kuma::Dataplane::default()
        };
        Resource::new::<Dataplane>("default", "d", &spec)
    }

    #[test]
    fn of_several_addresses_one_that_every_site_reaches_is_taken() {
        let all = ["2600:1f18::5", "34.0.0.2", "100.0.0.1"].map(|ip| ip.parse().unwrap());
        assert_eq!(first(all.into_iter()).as_deref(), Some("34.0.0.2"));
    }

    #[test]
    fn a_name_is_new_once() {
        let mut names = WantedHostNames::default();
        let mut put = |resource: Option<&Resource>| names.put(&at("x").key, resource);
        assert!(!put(Some(&at("10.0.0.1"))));
        assert!(put(Some(&at("web.internal"))));
        assert!(!put(Some(&at("web.internal"))));
        assert!(!put(None));
        assert!(names.all().is_empty());
    }

    #[tokio::test]
    async fn a_name_that_is_not_told_any_more_stays_as_it_was() {
        let known = HostAddresses::from([(Arc::from("gone.invalid"), Arc::from("10.0.0.9"))]);
        let names = ["gone.invalid", "never.invalid", "localhost"];
        let names = names.map(|name| WantedHostName::Endpoint(Arc::from(name)));
        let found = resolve(names.into(), &known, |_| ()).await;
        assert_eq!(&*found["gone.invalid"], "10.0.0.9");
        assert!(!found.contains_key("never.invalid"));
        assert!(found["localhost"].parse::<IpAddr>().unwrap().is_loopback());
        // An address as any other is of no interest where Envoy asks itself.
        let names = ["10.0.0.9", "127.0.0.1"].map(|name| WantedHostName::Guarded(Arc::from(name)));
        let found = resolve(names.into(), &HostAddresses::new(), |_| ()).await;
        assert_eq!(
            found.keys().map(|name| &**name).collect::<Vec<_>>(),
            ["127.0.0.1"]
        );
    }

    /// The zone's proxies have them, and would lose them.
    #[tokio::test]
    async fn a_zone_that_starts_again_while_dns_is_away_knows_the_addresses_of_before() {
        let zone = TestZone::following().await;
        zone.commit(vec![create(resource(&gateway("gw", "edge")))], None)
            .await;
        let at = |address: &str| HostAddresses::from([("west.invalid".into(), address.into())]);
        keep(&zone.store, &at("10.0.0.8"), false).await;
        keep(&zone.store, &at("10.0.0.9"), false).await;
        assert_eq!(stored(&zone.store.view()), at("10.0.0.8"), "it is early");
        keep(&zone.store, &at("10.0.0.9"), true).await;

        let certificates = ProxyCertificates::new(clock::now);
        let store = zone.store.clone();
        let (engine, handle) = Engine::new(
            "east",
            store,
            SnapshotCache::default(),
            certificates,
            EndpointHealthTracker::default(),
        );
        let stop = CancellationToken::new();
        tokio::spawn(engine.run(stop.clone()));
        let hosts = |index: &Index| index.view(&id("gw")).unwrap().shape.reach.hosts.clone();
        assert_eq!(*handle.look(hosts).await.unwrap(), at("10.0.0.9"));
        stop.cancel();
        keep(&zone.store, &HostAddresses::new(), true).await;
        assert!(stored(&zone.store.view()).is_empty());
        zone.end().await;
    }
}
