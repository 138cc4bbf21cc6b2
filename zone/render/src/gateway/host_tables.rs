//! Encodes the hosts of a route table that changed, and hands them to `scoped_routes`, which builds their
//! tables (decision 011). The whole table is never encoded, nor are the headers that only a patch could
//! need.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::ordmap::DiffItem;

use torii_ir as ir;

use crate::gateway::MIN_KEPT_ROUTES;
use crate::gateway::route_table::EncodedTable;
use crate::resource::XdsSnapshot;
use crate::scoped_routes;
use crate::slot::SlotFilters;

/// The most recently encoded version of one route table.
#[derive(Clone, Debug, Default)]
pub(super) struct HostTables {
    tags_header: Arc<str>,
    exact: ir::ExactHosts,
    wildcards: Option<Arc<ir::RouteTable>>,
    encoded_wildcards: Option<EncodedTable>,
    /// The exact hosts with many routes, by domain.
    encoded_hosts: BTreeMap<Arc<str>, EncodedTable>,
    /// The filters of the slot that each part configures, by domain. Has no empty sets.
    slot_filters: BTreeMap<Arc<str>, SlotFilters>,
}

impl HostTables {
    /// Updates the parts of the table `name` in `snapshot`.
    pub(super) fn update(
        &mut self,
        name: &str,
        table: &ir::RouteTable,
        exact: &ir::ExactHosts,
        snapshot: &mut XdsSnapshot,
    ) {
        if self.tags_header != table.tags_header {
            std::mem::take(self).remove_from(name, snapshot);
            self.tags_header = table.tags_header.clone();
        }
        let part = |hosts| {
            Arc::new(ir::RouteTable {
                tags_header: table.tags_header.clone(),
                hosts,
                exact_hosts: None,
            })
        };
        let mut set_filters = |domain: &str, filters| match filters {
            SlotFilters::NONE => self.slot_filters.remove(domain),
            filters => self.slot_filters.insert(domain.into(), filters),
        };
        for change in self.exact.diff(exact) {
            match change {
                DiffItem::Add(domain, host)
                | DiffItem::Update {
                    new: (domain, host),
                    ..
                } => {
                    let mut kept = self
                        .encoded_hosts
                        .remove(domain)
                        .unwrap_or_else(EncodedTable::unpatched);
                    if let Some(encoded) = kept.update(name, &part(vec![host.clone()])) {
                        set_filters(domain, encoded.filters);
                        scoped_routes::insert_part(&encoded, domain, snapshot);
                    }
                    if host.routes.len() >= MIN_KEPT_ROUTES {
                        self.encoded_hosts.insert(domain.clone(), kept);
                    }
                }
                DiffItem::Remove(domain, _) => {
                    self.encoded_hosts.remove(domain);
                    set_filters(domain, SlotFilters::NONE);
                    scoped_routes::remove_part(name, domain, snapshot);
                }
            }
        }
        self.exact = exact.clone();
        let is_current = |last: &Arc<ir::RouteTable>| {
            let mut pairs = last.hosts.iter().zip(&table.hosts);
            last.hosts.len() == table.hosts.len() && pairs.all(|(old, new)| Arc::ptr_eq(old, new))
        };
        let wildcards = self
            .wildcards
            .take()
            .filter(is_current)
            .unwrap_or_else(|| part(table.hosts.clone()));
        let encoded = self
            .encoded_wildcards
            .get_or_insert_with(EncodedTable::unpatched);
        if let Some(encoded) = encoded.update(name, &wildcards) {
            set_filters(ir::name::ANY_HOST, encoded.filters);
            scoped_routes::insert_part(&encoded, ir::name::ANY_HOST, snapshot);
        }
        self.wildcards = Some(wildcards);
    }

    /// Returns the filters of the slot that any part configures.
    pub(super) fn slot_filters(&self) -> SlotFilters {
        self.slot_filters.values().copied().collect()
    }

    /// Removes all parts of the table `name` from `snapshot`.
    pub(super) fn remove_from(self, name: &str, snapshot: &mut XdsSnapshot) {
        let domains = self.exact.keys().map(|domain| &**domain);
        for domain in domains.chain([ir::name::ANY_HOST]) {
            scoped_routes::remove_part(name, domain, snapshot);
        }
    }
}
