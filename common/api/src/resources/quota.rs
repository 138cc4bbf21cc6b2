//! Limits what users other than admins can store in one namespace or mesh. Pure.

use std::collections::BTreeMap;

use torii_auth::Identity;
use torii_resource::labels::Labels;
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::tenancy::Tenancy;
use torii_store::{Change, Op};

use crate::authn::authz::write::WriteContext;
use crate::resources::ownership::{self, Verb};
use crate::server::problem::Problem;

const MAX_RESOURCES: i64 = 10_000;
/// Maximum size of the specs and labels.
const MAX_BYTES: i64 = 32 << 20;

/// An amount of stored data, or a change of one.
#[derive(Clone, Copy, Default)]
struct Usage {
    resources: i64,
    bytes: i64,
}

impl Usage {
    /// Adds a resource if `count` is 1, and removes it if `count` is -1.
    fn record(&mut self, count: i64, labels: &Labels, spec: &[u8]) {
        let label_bytes: usize = labels
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum();
        self.resources += count;
        self.bytes += count * (label_bytes + spec.len()) as i64;
    }
}

/// Checks the requested `changes`. Those that add nothing always pass, so a team that is over its quota can
/// still revoke a key or clean up.
///
/// # Errors
/// Returns 403 with the usage and the limit.
pub(crate) fn check(context: WriteContext<'_>, changes: &[Change]) -> Result<(), Problem> {
    let WriteContext {
        mode,
        view,
        policy,
        identity,
    } = context;
    if !matches!(identity, Identity::User { .. }) || policy.permissions(identity).is_admin() {
        return Ok(());
    }
    let mut growth = BTreeMap::<Tenancy<'_>, Usage>::new();
    for change in changes {
        if let Some(stored) = view.get(&change.key) {
            let tenancy = Tenancy::of(&stored.key, &stored.labels);
            growth
                .entry(tenancy)
                .or_default()
                .record(-1, &stored.labels, &stored.spec);
        }
        if let Op::Put { labels, spec, .. } = &change.op {
            let tenancy = Tenancy::of(&change.key, labels);
            growth.entry(tenancy).or_default().record(1, labels, spec);
        }
    }
    growth.retain(|_, added| added.resources > 0 || added.bytes > 0);
    if growth.is_empty() {
        return Ok(());
    }
    let mut totals = growth.clone();
    for stored in KINDS
        .iter()
        .flat_map(|kind| view.list(kind.descriptor.name))
    {
        // Neither proxies nor another control plane can use up the quota.
        if let Some(total) = totals.get_mut(&Tenancy::of(&stored.key, &stored.labels))
            && stored.label(label::REGISTERED).is_none()
            && ownership::check_owner(mode, stored, Verb::Put).is_ok()
        {
            total.record(1, &stored.labels, &stored.spec);
        }
    }
    for ((tenancy, total), added) in totals.iter().zip(growth.values()) {
        for (unit, added, total, limit) in [
            ("resources", added.resources, total.resources, MAX_RESOURCES),
            ("bytes", added.bytes, total.bytes, MAX_BYTES),
        ] {
            if added > 0 && total > limit {
                return Err(Problem::denied(format!(
                    "quota exceeded: the change adds {added} {unit} to {tenancy}, which would have {total} of at most {limit}. Delete unused resources, or ask an admin, who can write beyond the quota"
                )));
            }
        }
    }
    Ok(())
}
