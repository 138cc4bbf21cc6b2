//! Finds MeshGateways that select a proxy but lose to another MeshGateway.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::ShadowedGateway;
use crate::index::mesh::MeshIndex;

impl MeshIndex {
    /// Returns, sorted by name, the MeshGateways that lost a proxy only by creation time or name,
    /// and those that select proxies in this zone but are used by none.
    pub(in crate::index) fn shadowed_gateways(&self) -> &[ShadowedGateway] {
        self.shadowed.get_or_init(|| self.find_shadowed())
    }

    fn find_shadowed(&self) -> Vec<ShadowedGateway> {
        let mut used = BTreeSet::new();
        let mut shadowed: BTreeMap<_, ShadowedGateway> = BTreeMap::new();
        for group in self.groups.values() {
            let Some(winner) = group.gateway() else {
                continue;
            };
            used.insert(&winner.key);
            let Some(proxy) = group.members().next() else {
                continue;
            };
            for (loser, is_tie) in self.tables.gateways.shadowed(group.tags(), winner) {
                let entry = shadowed
                    .entry(&loser.key)
                    .or_insert_with(|| ShadowedGateway {
                        gateway: loser.key.clone(),
                        shadowed_by: winner.key.clone(),
                        proxy: proxy.id.clone(),
                        is_tie,
                    });
                if is_tie && !entry.is_tie {
                    entry.shadowed_by = winner.key.clone();
                    entry.proxy = proxy.id.clone();
                    entry.is_tie = true;
                }
            }
        }
        shadowed
            .into_values()
            .filter(|entry| entry.is_tie || !used.contains(&entry.gateway))
            .collect()
    }
}
