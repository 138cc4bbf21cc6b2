//! MeshGateways that select proxies and are not served by them, because another one is.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::ShadowedGateway;
use crate::index::mesh::MeshIndex;

impl MeshIndex {
    /// MeshGateways that lost a proxy by age or name alone, and those that no proxy of the zone uses though some have their
    /// tags; in order of name.
    pub(in crate::index) fn overshadowed(&self) -> &[ShadowedGateway] {
        self.overshadowed.get_or_init(|| self.find_overshadowed())
    }

    fn find_overshadowed(&self) -> Vec<ShadowedGateway> {
        let mut used = BTreeSet::new();
        let mut lost: BTreeMap<_, ShadowedGateway> = BTreeMap::new();
        for class in self.classes.values() {
            let Some(winner) = class.gateway() else {
                continue;
            };
            used.insert(&winner.key);
            let Some(proxy) = class.members().next() else {
                continue;
            };
            for (loser, by_chance) in self.tables.gateways.overshadowed(class.tags(), winner) {
                let found = lost.entry(&loser.key).or_insert_with(|| ShadowedGateway {
                    gateway: loser.key.clone(),
                    by: winner.key.clone(),
                    proxy: proxy.id.clone(),
                    by_chance,
                });
                if by_chance && !found.by_chance {
                    found.by = winner.key.clone();
                    found.proxy = proxy.id.clone();
                    found.by_chance = true;
                }
            }
        }
        lost.into_values()
            .filter(|found| found.by_chance || !used.contains(&found.gateway))
            .collect()
    }
}
