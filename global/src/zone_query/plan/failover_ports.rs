//! Predicts what the zones would publish about their failover ports after a change.

use std::collections::BTreeMap;

use torii_api::ProposedChange;
use torii_api::resources::system_change;
use torii_api_types::plan::ZonePlan;
use torii_resource::kinds::FailoverPort;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Resource};
use torii_runtime::clock;
use torii_store::{Change, Proposal};

/// Returns `change` with the writes of FailoverPorts that would follow it, or `None` if there are none.
/// `plans` are the answers to `change`, by zone.
pub(super) fn add_to_change(
    mut change: ProposedChange,
    plans: &BTreeMap<String, ZonePlan>,
) -> Option<ProposedChange> {
    let (view, mut batch) = change.after.take()?;
    let ports = view.list(FailoverPort::DESCRIPTOR.name);
    let proposal = Proposal {
        changes: ports
            .filter_map(|stored| planned_write(stored, plans))
            .collect(),
        ..Proposal::default()
    };
    // The preconditions are from this view, so they hold.
    let (after, published) = view.preview(proposal, clock::now()).ok()??;
    batch.revision = published.revision;
    batch.changes.extend(published.changes);
    change.after = Some((after, batch));
    Some(change)
}

fn planned_write(stored: &Resource, plans: &BTreeMap<String, ZonePlan>) -> Option<Change> {
    // A zone cannot speak for another.
    let plan = plans.get(stored.label(label::ZONE)?)?;
    let mut port = FailoverPort::decode(&stored.spec).ok()?;
    let Some(planned) = plan.failover_ports.get(&port.gateway)? else {
        return Some(system_change::remove(stored));
    };
    port.port = planned.port;
    port.services.clone_from(&planned.services);
    let updated = Resource {
        spec: serde_json::to_vec(&port).ok()?.into(),
        ..stored.clone()
    };
    system_change::copy(updated, Some(stored))
}
