//! What a new stream needs to know about all resources, whichever zone it serves. When many zones
//! reconnect, they share one pass over the store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use torii_kds::scope::SyncOrigin;
use torii_resource::{KindName, Resource, gateway_api};
use torii_store::View;

use super::ingress_filter::disabled_zones;
use super::placement_cache::PlacementCache;
use crate::gateway_api::placement::{GatewayPlacement, GatewayZones};

/// How long an index is kept. It holds its view, and with it resources that have been deleted since.
const LIFETIME: Duration = Duration::from_secs(30);

/// The objects of one kind that go with the same Gateways.
pub(super) type ObjectGroup = (Vec<GatewayZones>, Vec<Arc<Resource>>);

/// A view, and what is derived from it on first use.
#[derive(Debug)]
pub(super) struct ViewIndex {
    pub(super) view: View,
    /// The placements of later views.
    pub(super) placements: PlacementCache,
    disabled_zones: OnceLock<BTreeSet<String>>,
    by_zone: OnceLock<BTreeMap<String, Vec<Arc<Resource>>>>,
    placement: OnceLock<Arc<GatewayPlacement>>,
    groups: OnceLock<BTreeMap<KindName, Vec<ObjectGroup>>>,
}

impl ViewIndex {
    pub(super) fn new(view: View) -> Self {
        Self {
            view,
            placements: PlacementCache::default(),
            disabled_zones: OnceLock::new(),
            by_zone: OnceLock::new(),
            placement: OnceLock::new(),
            groups: OnceLock::new(),
        }
    }

    pub(super) fn disabled_zones(&self) -> &BTreeSet<String> {
        self.disabled_zones
            .get_or_init(|| disabled_zones(&self.view))
    }

    /// Returns the resources that came from `zone`, in the order of their keys.
    pub(super) fn owned_by(&self, zone: &str) -> impl Iterator<Item = &Resource> {
        let by_zone = self.by_zone.get_or_init(|| {
            let mut by_zone = BTreeMap::<_, Vec<_>>::new();
            for resource in self.view.iter() {
                if let Some(owner) = SyncOrigin::owning_zone(resource) {
                    by_zone
                        .entry(owner.to_owned())
                        .or_default()
                        .push(Arc::clone(resource));
                }
            }
            by_zone
        });
        by_zone.get(zone).into_iter().flatten().map(Arc::as_ref)
    }

    pub(super) fn placement(&self) -> &Arc<GatewayPlacement> {
        self.placement
            .get_or_init(|| Arc::new(GatewayPlacement::new(&self.view)))
    }

    /// Returns all objects of a Gateway API kind.
    pub(super) fn object_groups(&self, kind: &KindName) -> &[ObjectGroup] {
        let groups = self.groups.get_or_init(|| {
            let mut by_gateways = BTreeMap::<_, ObjectGroup>::new();
            let all = self.view.iter();
            for object in all.filter(|resource| gateway_api::is_kind(resource.key.kind.as_str())) {
                let gateways = self.placement().zones_of(object);
                let addresses: Vec<_> = gateways.iter().copied().map(std::ptr::from_ref).collect();
                let (_, objects) = by_gateways
                    .entry((&object.key.kind, addresses))
                    .or_insert_with(|| (gateways.into_iter().cloned().collect(), Vec::new()));
                objects.push(Arc::clone(object));
            }
            let mut groups = BTreeMap::<_, Vec<_>>::new();
            for ((kind, _), group) in by_gateways {
                groups.entry(kind.clone()).or_default().push(group);
            }
            groups
        });
        groups.get(kind).map_or(&[], Vec::as_slice)
    }
}

/// The index that a stream has last asked for. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewIndexCache {
    latest: Arc<Mutex<Option<Arc<ViewIndex>>>>,
    placements: PlacementCache,
}

impl ViewIndexCache {
    /// Returns the index of exactly this view.
    pub(super) fn get(&self, view: View) -> Arc<ViewIndex> {
        // Nothing panics under the lock, so poisoning can be ignored.
        let mut cached = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        match &*cached {
            Some(index) if index.view.is_same(&view) => return Arc::clone(index),
            Some(_) => {}
            None => drop(tokio::spawn(self.clone().clear_later())),
        }
        let index = ViewIndex {
            placements: self.placements.clone(),
            ..ViewIndex::new(view)
        };
        Arc::clone(cached.insert(Arc::new(index)))
    }

    async fn clear_later(self) {
        tokio::time::sleep(LIFETIME).await;
        *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn index_is_shared_for_one_view_and_then_released() {
        let cache = ViewIndexCache::default();
        let view = View::default();
        let index = cache.get(view.clone());
        assert!(Arc::ptr_eq(&index, &cache.get(view)));
        let other = Arc::downgrade(&cache.get(View::default()));
        assert!(!Arc::ptr_eq(&index, &other.upgrade().unwrap()));
        tokio::time::sleep(LIFETIME * 2).await;
        assert!(other.upgrade().is_none());
    }
}
