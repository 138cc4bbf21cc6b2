//! Resolves hostnames that Dataplanes, ZoneIngresses and FailoverPorts use as addresses, because EDS
//! accepts only IP addresses (mesh-traffic §0.3).
//!
//! DNS has no change notifications, so hostnames are polled while any exist. The last results are
//! saved as store metadata, so that proxies keep their endpoints if the zone restarts during a DNS
//! outage.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use tokio::time::Instant;

use torii_index::{HostAddresses, parse_ip};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{
    Dataplane, ExternalService, FailoverPort, MeshExternalService, ZoneIngress,
};
use torii_resource::{Kind, Resource, ResourceKey};
use torii_rollout::{Record as _, RunningRollout, is_record_kind};
use torii_store::{Proposal, Store, StoreEvent, View, Watch};

use crate::engine::EngineHandle;

/// Interval between resolutions.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of one DNS lookup.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after which finished lookups are published without waiting for the rest.
const PARTIAL_RESULT_DELAY: Duration = Duration::from_millis(200);
/// Interval at which changed addresses are persisted. Some hostnames resolve differently on every
/// lookup.
const PERSIST_INTERVAL: Duration = Duration::from_secs(600);
/// Prefix of the metadata keys.
const PREFIX: &str = "host/";
/// Maximum number of concurrent lookups.
const MAX_CONCURRENT_LOOKUPS: usize = 16;

/// A hostname and the reason to resolve it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Lookup {
    /// An endpoint address that is passed to Envoy.
    Endpoint(Arc<str>),
    /// Only checked for resolving to a loopback or unspecified address. Envoy resolves it itself.
    LoopbackCheck(Arc<str>),
}

impl Lookup {
    fn endpoint(&self) -> Option<Arc<str>> {
        match self {
            Self::Endpoint(host) => Some(host.clone()),
            Self::LoopbackCheck(_) => None,
        }
    }
}

/// Hostnames by the resource that uses them.
#[derive(Debug, Default)]
struct LookupSet(BTreeMap<ResourceKey, BTreeSet<Lookup>>);

impl LookupSet {
    /// Updates the hostnames of a resource. Returns whether it gained one.
    fn update(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        self.set(key, resource.map(lookups_for).unwrap_or_default())
    }

    /// Like [`Self::update`], for the candidates of the running rollouts.
    fn update_candidates(&mut self, view: &View) -> bool {
        let documents = RunningRollout::in_zone(view).flat_map(|rollout| rollout.documents);
        let candidates =
            documents.filter_map(|document| Some(document.candidate?.to_resource(&document.key)));
        let names = candidates.flat_map(|resource| lookups_for(&resource));
        self.set(&RunningRollout::key(""), names.collect())
    }

    fn set(&mut self, key: &ResourceKey, names: BTreeSet<Lookup>) -> bool {
        let before = self.0.remove(key).unwrap_or_default();
        let new = !names.is_subset(&before);
        if !names.is_empty() {
            self.0.insert(key.clone(), names);
        }
        new
    }

    fn all(&self) -> BTreeSet<Lookup> {
        let mut all: BTreeSet<_> = self.0.values().flatten().cloned().collect();
        // An endpoint lookup supersedes a loopback check of the same host.
        let endpoints: BTreeSet<_> = all.iter().filter_map(Lookup::endpoint).collect();
        all.retain(|name| match name {
            Lookup::Endpoint(_) => true,
            Lookup::LoopbackCheck(host) => !endpoints.contains(host),
        });
        all
    }
}

/// Returns the hostnames that a resource uses as addresses.
fn lookups_for(resource: &Resource) -> BTreeSet<Lookup> {
    let kind = resource.key.kind.as_str();
    let mut addresses = Vec::new();
    if kind == ExternalService::DESCRIPTOR.name {
        let spec = resource.decode::<ExternalService>().ok();
        let address = spec
            .and_then(|spec| spec.networking)
            .map(|networking| networking.address);
        let host = address
            .as_deref()
            .and_then(|address| address.rsplit_once(':'));
        // Skip hosts that resolve without DNS.
        let host = host.filter(|(host, _)| !host.is_empty() && parse_ip(host).is_none());
        return host
            .map(|(host, _)| Lookup::LoopbackCheck(Arc::from(host)))
            .into_iter()
            .collect();
    }
    if kind == MeshExternalService::DESCRIPTOR.name {
        let spec = MeshExternalService::decode(&resource.spec).unwrap_or_default();
        let hosts = spec
            .endpoints
            .into_iter()
            .map(|endpoint| endpoint.address)
            .filter(|host| !host.is_empty() && parse_ip(host).is_none());
        return hosts
            .map(|host| Lookup::LoopbackCheck(host.into()))
            .collect();
    }
    if kind == Dataplane::DESCRIPTOR.name {
        let networking = resource
            .decode::<Dataplane>()
            .ok()
            .and_then(|spec| spec.networking)
            .unwrap_or_default();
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
    } else if kind == FailoverPort::DESCRIPTOR.name {
        let spec = FailoverPort::decode(&resource.spec).unwrap_or_default();
        addresses.extend(spec.addresses);
    }
    let names = addresses.into_iter().filter(|address| {
        let is_set = !address.is_empty();
        is_set && address.parse::<IpAddr>().is_err()
    });
    names
        .map(|name| Lookup::Endpoint(Arc::from(name)))
        .collect()
}

/// Resolves hostnames and sends the results to the engine until the store stops.
pub(crate) async fn run(store: Store, engine: EngineHandle) {
    let view = store.view();
    let mut watch = store.watch(view.revision());
    let mut names = LookupSet::default();
    for resource in view.iter() {
        names.update(&resource.key, Some(resource));
    }
    names.update_candidates(&view);
    // The engine starts from the same stored addresses.
    let mut cached = stored_addresses(&view);
    drop(view);
    let mut last_persist = Instant::now();
    loop {
        let resolved = resolve(names.all(), &cached, |partial| {
            engine.set_host_addresses(partial.clone())
        })
        .await;
        if resolved != cached {
            cached = resolved;
            engine.set_host_addresses(cached.clone());
        }
        let full = last_persist.elapsed() >= PERSIST_INTERVAL;
        if full {
            last_persist = Instant::now();
        }
        persist(&store, &cached, full).await;
        if !wait_for_work(&store, &mut watch, &mut names).await {
            return;
        }
    }
}

/// Waits for a new hostname or the next refresh. Returns false if the store has stopped.
async fn wait_for_work(store: &Store, watch: &mut Watch, names: &mut LookupSet) -> bool {
    let refresh = tokio::time::sleep(REFRESH_INTERVAL);
    tokio::pin!(refresh);
    loop {
        let event = tokio::select! {
            event = watch.next() => event,
            () = &mut refresh, if !names.0.is_empty() => return true,
        };
        let new = match event {
            None => return false,
            Some(StoreEvent::Batch(batch)) => {
                let new = batch.changes.iter().filter(|change| {
                    // Do not short-circuit: every change must be recorded.
                    names.update(&change.key, change.after.as_deref())
                });
                let has_new = new.count() > 0;
                let mut kinds = batch.changes.iter().map(|change| change.key.kind.as_str());
                kinds.any(is_record_kind) && names.update_candidates(&store.view()) || has_new
            }
            Some(StoreEvent::Snapshot(view)) => {
                *names = LookupSet::default();
                let new = view
                    .iter()
                    .filter(|resource| names.update(&resource.key, Some(resource)));
                let has_new = new.count() > 0;
                names.update_candidates(&view) || has_new
            }
        };
        if new {
            return true;
        }
    }
}

/// Returns the persisted addresses.
pub(crate) fn stored_addresses(view: &View) -> HostAddresses {
    let entries = view.metadata_from(PREFIX).map_while(|(name, list)| {
        let host = name.strip_prefix(PREFIX)?;
        let list = std::str::from_utf8(list);
        let addresses = list.unwrap_or_default().split(',');
        Some(addresses.filter_map(move |address| Some((host, address.parse().ok()?))))
    });
    entries.flatten().collect()
}

/// Persists the addresses of new hostnames. If `full` is set, also updates changed addresses and
/// removes unused ones.
async fn persist(store: &Store, cached: &HostAddresses, full: bool) {
    let before = stored_addresses(&store.view());
    let new = cached
        .iter()
        .filter(|(host, addresses)| {
            let before = before.get(host);
            before.is_none() || full && before != Some(addresses)
        })
        .map(|(host, _)| {
            let list = Bytes::from(cached.resolve(host).join(","));
            (format!("{PREFIX}{host}"), Some(list))
        });
    let hosts = before.iter().map(|(host, _)| host);
    let removed = hosts
        .filter(|host| full && cached.get(host).is_none())
        .map(|host| (format!("{PREFIX}{host}"), None));
    let proposal = Proposal {
        metadata: new.chain(removed).collect(),
        by: "DNS resolver".to_owned(),
        ..Proposal::default()
    };
    if !proposal.metadata.is_empty()
        && let Err(error) = store.propose(proposal).await
    {
        tracing::debug!(%error, "failed to persist resolved addresses");
    }
}

/// Resolves all hostnames. A failed lookup keeps the cached address. If lookups are slow,
/// `on_partial` is called once with the results so far.
///
/// A loopback check keeps only loopback and unspecified addresses, because the other addresses of a
/// large service change constantly.
async fn resolve(
    names: BTreeSet<Lookup>,
    cached: &HostAddresses,
    mut on_partial: impl FnMut(&HostAddresses),
) -> HostAddresses {
    let hosts = names.iter().map(|name| match name {
        Lookup::Endpoint(host) | Lookup::LoopbackCheck(host) => host,
    });
    let mut resolved = HostAddresses::default();
    for host in hosts {
        resolved.set(host.clone(), cached.get(host).cloned().unwrap_or_default());
    }
    let lookups = futures::stream::iter(names).map(|name| async move {
        let (Lookup::Endpoint(host) | Lookup::LoopbackCheck(host)) = &name;
        let lookup = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((&**host, 0)));
        let all = lookup
            .await
            .ok()
            .and_then(Result::ok)?
            .map(|address| address.ip().to_canonical());
        let loopback_only = matches!(name, Lookup::LoopbackCheck(_));
        let candidates = all.filter(|ip| !loopback_only || ip.is_loopback() || ip.is_unspecified());
        Some((host.clone(), preferred_addresses(candidates)))
    });
    let mut results = pin!(lookups.buffer_unordered(MAX_CONCURRENT_LOOKUPS));
    let mut partial_delay = pin!(tokio::time::sleep(PARTIAL_RESULT_DELAY));
    let mut sent_partial = false;
    loop {
        let result = tokio::select! {
            result = results.next() => result,
            () = &mut partial_delay, if !sent_partial => {
                sent_partial = true;
                on_partial(&resolved);
                continue;
            }
        };
        match result {
            None => return resolved,
            // The lookup failed or timed out.
            Some(None) => {}
            Some(Some((host, addresses))) => resolved.set(host, addresses),
        }
    }
}

/// Returns the IPv4 addresses, which are reachable from every zone, or else the IPv6 addresses.
fn preferred_addresses(addresses: impl Iterator<Item = IpAddr>) -> BTreeSet<IpAddr> {
    let (v4, v6): (BTreeSet<_>, _) = addresses.partition(IpAddr::is_ipv4);
    if v4.is_empty() { v6 } else { v4 }
}

#[cfg(test)]
mod tests {
    use tokio_util::sync::CancellationToken;
    use torii_api::resources::system_change::create;
    use torii_index::Index;
    use torii_proto::kuma::mesh::v1alpha1 as kuma;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_runtime::clock;

    use super::*;
    use crate::engine::Engine;
    use crate::engine::snapshot_cache::SnapshotCache;
    use crate::health::endpoint_health::EndpointHealthTracker;
    use crate::pki::certificates::ProxyCertificates;
    use crate::testing::{TestZone, gateway, id, resource};

    fn dataplane_at(address: &str) -> Resource {
        let spec = kuma::Dataplane {
            networking: Some(Networking {
                address: address.to_owned(),
                ..Networking::default()
            }),
            ..kuma::Dataplane::default()
        };
        Resource::new::<Dataplane>("default", "d", &spec)
    }

    /// Returns `host` with the comma-separated addresses.
    fn records(host: &str, list: &str) -> HostAddresses {
        let addresses = list.split(',');
        addresses.map(|ip| (host, ip.parse().unwrap())).collect()
    }

    #[test]
    fn all_addresses_of_preferred_family_are_kept() {
        let preferred = |list: &str| {
            let all = preferred_addresses(list.split(',').map(|ip| ip.parse().unwrap()));
            all.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(
            preferred("2600:1f18::5,100.0.0.1,34.0.0.2"),
            ["34.0.0.2", "100.0.0.1"]
        );
        assert_eq!(preferred("fd00::2,fd00::1"), ["fd00::1", "fd00::2"]);
    }

    #[test]
    fn hostname_is_reported_as_new_once() {
        let mut names = LookupSet::default();
        let mut put = |resource: Option<&Resource>| names.update(&dataplane_at("x").key, resource);
        assert!(!put(Some(&dataplane_at("10.0.0.1"))));
        assert!(put(Some(&dataplane_at("web.internal"))));
        assert!(!put(Some(&dataplane_at("web.internal"))));
        assert!(!put(None));
        assert!(names.all().is_empty());
    }

    #[tokio::test]
    async fn failed_lookup_keeps_cached_address() {
        let cached = records("gone.invalid", "10.0.0.9");
        let names = ["gone.invalid", "never.invalid", "localhost"]
            .map(|name| Lookup::Endpoint(Arc::from(name)));
        let resolved = resolve(names.into(), &cached, |_| ()).await;
        assert_eq!(resolved.resolve("gone.invalid"), ["10.0.0.9"]);
        assert_eq!(resolved.get("never.invalid"), None);
        let localhost = resolved.get("localhost").unwrap();
        assert!(localhost.iter().all(IpAddr::is_loopback));
        // A loopback check ignores ordinary addresses.
        let names = ["10.0.0.9", "127.0.0.1"].map(|name| Lookup::LoopbackCheck(Arc::from(name)));
        let resolved = resolve(names.into(), &HostAddresses::default(), |_| ()).await;
        assert_eq!(resolved, records("127.0.0.1", "127.0.0.1"));
    }

    /// Otherwise the zone's proxies would lose these endpoints.
    #[tokio::test]
    async fn restart_during_dns_outage_uses_persisted_addresses() {
        let zone = TestZone::synced().await;
        zone.commit(vec![create(resource(&gateway("gw", "edge")))], None)
            .await;
        let addresses = |first: &str| records("west.invalid", &format!("{first},10.0.0.10"));
        persist(&zone.store, &addresses("10.0.0.8"), false).await;
        persist(&zone.store, &addresses("10.0.0.9"), false).await;
        assert_eq!(
            stored_addresses(&zone.store.view()),
            addresses("10.0.0.8"),
            "a changed address is persisted only in a full update"
        );
        persist(&zone.store, &addresses("10.0.0.9"), true).await;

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
        let hosts = |index: &Index| index.view(&id("gw")).unwrap().group.upstreams.hosts.clone();
        assert_eq!(*handle.query(hosts).await.unwrap(), addresses("10.0.0.9"));
        stop.cancel();
        persist(&zone.store, &HostAddresses::default(), true).await;
        assert_eq!(
            stored_addresses(&zone.store.view()),
            HostAddresses::default()
        );
        zone.shutdown().await;
    }
}
