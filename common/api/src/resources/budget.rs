//! Refuses a write that takes a namespace over its budget on a Gateway.

use std::sync::{Mutex, PoisonError};

use torii_auth::Principal;
use torii_protection::budget::BudgetIndex;
use torii_resource::edge::OnUnprotected;
use torii_resource::{Mode, Stamp};
use torii_runtime::clock;
use torii_store::{Change, View};

use crate::api::Api;
use crate::resources::protection::{missed_changes, written};
use crate::server::problem::Problem;

/// The index of one store, which follows the views that writes are planned on. The first write that can
/// count toward a budget creates it.
#[derive(Debug, Default)]
pub(crate) struct Budgets(Mutex<Option<(View, BudgetIndex)>>);

impl Budgets {
    fn index(&self, mode: &Mode, view: &View) -> BudgetIndex {
        let mut indexed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let empty = BudgetIndex::new(mode);
        let (mut index, changes) =
            missed_changes(indexed.take(), empty, BudgetIndex::kinds(), view);
        index.update(&changes);
        *indexed = Some((view.clone(), index.clone()));
        index
    }
}

/// Checks a write, a dry run or a plan. Concurrent writes can each pass, and the zones then reject the newer.
///
/// # Errors
/// Returns 409 with the cost, the limit and who can raise it.
pub(crate) fn enforce(
    api: &Api,
    principal: &Principal,
    view: &View,
    changes: &[Change],
) -> Result<(), Problem> {
    let permissions = || api.access.at(view).permissions(principal.identity());
    // Kubernetes has already stored what `torii-kube` writes, and only a stored object gets a status.
    if principal.on_unprotected() == OnUnprotected::Close && permissions().is_admin() {
        return Ok(());
    }
    let stamp = Stamp {
        revision: view.revision().next(),
        time: clock::now(),
    };
    let mut versions = Vec::new();
    let mut may_charge = false;
    for change in changes {
        if !BudgetIndex::kinds().any(|kind| kind == change.key.kind.as_str()) {
            continue;
        }
        let version = written(view, change, stamp);
        if let Some(new) = &version {
            let stored = view.get(&change.key);
            if stored.is_some_and(|old| old.spec == new.spec && old.labels == new.labels) {
                continue;
            }
            may_charge = may_charge || BudgetIndex::may_charge(new);
        }
        versions.push((change.key.clone(), version));
    }
    if !may_charge {
        return Ok(());
    }
    let Some((key, cause)) = api.budgets.index(&api.mode, view).check_write(&versions) else {
        return Ok(());
    };
    let object = if view
        .get(&key)
        .is_none_or(|stored| permissions().can_read(stored))
    {
        key.to_string()
    } else {
        "an object that you may not read".to_owned()
    };
    Err(Problem::conflict(format!(
        "the change leaves no room for {object}: {cause}. Nothing was stored"
    )))
}
