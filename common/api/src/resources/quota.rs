//! Limits what users other than admins can store in one namespace or mesh.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use torii_auth::Identity;
use torii_resource::labels::Labels;
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::tenancy::Tenancy;
use torii_resource::{Mode, Resource};
use torii_store::{Change, Op, View};

use crate::authn::authz::write::WriteContext;
use crate::resources::ownership::{self, Verb};
use crate::resources::protection::missed_changes;
use crate::server::problem::Problem;

const MAX_RESOURCES: i64 = 10_000;
/// Maximum size of the specs and labels.
const MAX_BYTES: i64 = 32 << 20;

/// An amount of stored data, or a change of one.
#[derive(Clone, Copy, Debug, Default)]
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

/// The usage in one store, which follows the views that writes are planned on. The first write that
/// needs a check adds it up.
#[derive(Debug, Default)]
pub(crate) struct Quotas(Mutex<Totals>);

#[derive(Debug, Default)]
struct Totals {
    /// What has been added up.
    view: Option<View>,
    /// By the displayed [`Tenancy`].
    usage: BTreeMap<String, Usage>,
}

impl Totals {
    fn follow(&mut self, mode: &Mode, view: &View) {
        let known = self.view.clone().map(|old| (old, std::mem::take(self)));
        let (mut totals, changes) = missed_changes(known, Self::default(), kinds(), view);
        let before = totals.view.replace(view.clone());
        for (key, version) in changes {
            if let Some(old) = before.as_ref().and_then(|before| before.get(&key)) {
                totals.record(mode, -1, old);
            }
            if let Some(new) = version {
                totals.record(mode, 1, &new);
            }
        }
        *self = totals;
    }

    fn record(&mut self, mode: &Mode, count: i64, stored: &Resource) {
        // Neither proxies nor another control plane can use up the quota.
        if !kinds().any(|kind| kind == stored.key.kind.as_str())
            || stored.label(label::REGISTERED).is_some()
            || ownership::check_owner(mode, stored, Verb::Put).is_err()
        {
            return;
        }
        let tenancy = Tenancy::of(&stored.key, &stored.labels).to_string();
        let usage = self.usage.entry(tenancy.clone()).or_default();
        usage.record(count, &stored.labels, &stored.spec);
        if usage.resources == 0 {
            self.usage.remove(&tenancy);
        }
    }
}

fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|kind| kind.descriptor.name)
}

/// Checks the requested `changes`. Those that add nothing always pass, so a team that is over its quota can
/// still revoke a key or clean up.
///
/// # Errors
/// Returns 403 with the usage and the limit.
pub(crate) fn check(
    quotas: &Quotas,
    context: WriteContext<'_>,
    changes: &[Change],
) -> Result<(), Problem> {
    let WriteContext {
        mode,
        view,
        policy,
        identity,
    } = context;
    // This includes `torii-kube`, which has an admin token and writes what Kubernetes has already stored.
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
    let mut totals = quotas.0.lock().unwrap_or_else(PoisonError::into_inner);
    totals.follow(mode, view);
    for (tenancy, added) in growth {
        let used = totals
            .usage
            .get(&tenancy.to_string())
            .copied()
            .unwrap_or_default();
        for (unit, added, used, limit) in [
            ("resources", added.resources, used.resources, MAX_RESOURCES),
            ("bytes", added.bytes, used.bytes, MAX_BYTES),
        ] {
            let total = used + added;
            if added > 0 && total > limit {
                return Err(Problem::denied(format!(
                    "quota exceeded: the change adds {added} {unit} to {tenancy}, which would have {total} of at most {limit}. Delete unused resources, or ask an admin, who can write beyond the quota"
                )));
            }
        }
    }
    Ok(())
}
