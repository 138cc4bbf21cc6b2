//! Keeps a Service at the failover port after its last route is gone, for the zones that lag behind.
//!
//! One change moves the routes of all zones, in no fixed order, and a zone that is cut off does not get it at
//! all. Only the name is kept: endpoints and clients are always the current ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;
use tokio::time::Instant;

use torii_gateway_api::{ResolvedGateway, ServicePortUse};
use torii_resource::gateway_api::{NamespacedName, SourceMeta};
use torii_store::Batch;

use super::recent_subsets::RETENTION;

/// How long a Service is kept while the routes of another zone still name it.
const MAX_RETENTION: Duration = Duration::from_hours(24);
/// Bounds the clusters that no budget counts.
const MAX_OFFERS: usize = 256;

type Gateways = OrdMap<NamespacedName, Arc<ResolvedGateway>>;
/// A Service port, and the Gateway that offers it.
type Offer = (ServicePortUse, NamespacedName);

/// The Service ports that the failover ports offered for an earlier version.
#[derive(Debug, Default)]
pub(super) struct RetiredOffers {
    /// Those of the last [`Self::update`].
    versions: Vec<Gateways>,
    offers: BTreeMap<Offer, Retirement>,
}

#[derive(Debug)]
struct Retirement {
    /// When the Service lost its last route in this zone.
    since: Instant,
    /// Whether another zone offered it at the last update.
    is_offered_elsewhere: bool,
    expiry: Instant,
}

impl RetiredOffers {
    /// Forgets the offers whose permission a batch may withdraw. Call it before the batch is applied.
    pub(super) fn record_batch(&mut self, batch: &Batch) {
        for change in &batch.changes {
            let Some(before) = &change.before else {
                continue;
            };
            // A host has no namespace.
            let forget_namespace = |offers: &mut BTreeMap<Offer, _>, namespace: &str| {
                offers.retain(|(used, _), _| ![namespace, ""].contains(&&*used.service.namespace));
            };
            match change.key.kind.as_str() {
                "GatewayClass" => self.offers.clear(),
                "Gateway" => {
                    let changed = SourceMeta::of(before).name;
                    self.offers.retain(|(_, gateway), _| *gateway != changed);
                }
                "KubernetesNamespace" => {
                    forget_namespace(&mut self.offers, &SourceMeta::of(before).name.name)
                }
                "BackendTLSPolicy" | "ListenerSet" | "ReferenceGrant" => {
                    forget_namespace(&mut self.offers, &SourceMeta::of(before).name.namespace);
                }
                _ => continue,
            }
            // What loses its route through this batch may have lost its permission.
            self.versions.clear();
        }
    }

    /// Records the current `versions`, of which the first is the stable one. Returns the offers to keep.
    pub(super) fn update(
        &mut self,
        versions: &[Gateways],
        is_offered_elsewhere: impl Fn(&Offer) -> bool,
        now: Instant,
    ) -> Vec<Offer> {
        for (name, gateway) in versions.first().into_iter().flatten() {
            let earlier = self.versions.iter().filter_map(|version| version.get(name));
            for (used, _) in gateway.missing_offers(earlier) {
                if self.offers.len() < MAX_OFFERS {
                    let retirement = Retirement {
                        since: now,
                        is_offered_elsewhere: false,
                        expiry: now + RETENTION,
                    };
                    self.offers.insert((used, name.clone()), retirement);
                }
            }
        }
        self.versions = versions.to_vec();
        for (offer, retirement) in &mut self.offers {
            retirement.update(is_offered_elsewhere(offer), now);
        }
        self.offers.retain(|_, retirement| now < retirement.expiry);
        self.offers.keys().cloned().collect()
    }

    /// Returns when an [update](Self::update) may next drop an offer by its age alone.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.offers
            .values()
            .map(|retirement| retirement.expiry)
            .min()
    }
}

impl Retirement {
    fn update(&mut self, is_offered_elsewhere: bool, now: Instant) {
        if is_offered_elsewhere {
            self.expiry = self.since + MAX_RETENTION;
        } else if self.is_offered_elsewhere {
            // That zone says so before its proxies have the change.
            self.expiry = self.expiry.min(now + RETENTION);
        }
        self.is_offered_elsewhere = is_offered_elsewhere;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offer_outlasts_the_last_zone_that_lists_it() {
        let since = Instant::now();
        let mut retirement = Retirement {
            since,
            is_offered_elsewhere: false,
            expiry: since + RETENTION,
        };
        retirement.update(true, since);
        assert_eq!(retirement.expiry, since + MAX_RETENTION);
        let caught_up = since + 10 * RETENTION;
        retirement.update(false, caught_up);
        retirement.update(false, caught_up + RETENTION / 2);
        assert_eq!(retirement.expiry, caught_up + RETENTION);
    }
}
