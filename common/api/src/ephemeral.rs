//! Keeps a control plane without a volume from acknowledging a write that its successor would lack (decision 019).
//!
//! Resources come from the objects of its Kubernetes cluster, so users cannot write them. Keys, revocations and
//! roles have no such objects. A change to those is acknowledged once `torii-kube` has it in the state Secret.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use torii_api_types::maintenance::SAVE_REQUEST_PREFIX;
use torii_auth::Principal;
use torii_resource::edge::OnUnprotected;
use torii_resource::kinds::{GlobalSecret, RolloutStrategy, Secret, access_role};
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Kind as _, Revision};
use torii_store::View;

use crate::api::Api;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::server::problem::Problem;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Less than the timeout of a request, so that the client learns the cause.
const SAVE_TIMEOUT: Duration = Duration::from_secs(25);

/// The backup file that `torii-kube` copies to a Secret.
#[derive(Clone, Debug)]
pub struct StateBackup {
    /// The directory of the file.
    pub dir: PathBuf,
    /// The file has every change up to this revision that it is meant to have.
    pub revision: watch::Receiver<Revision>,
}

impl StateBackup {
    async fn wait_until_saved(mut self, revision: Revision) -> io::Result<()> {
        let written = self.revision.wait_for(|written| *written >= revision).await;
        written.map(drop).map_err(io::Error::other)?;
        let name = format!("{SAVE_REQUEST_PREFIX}{}", revision.0);
        let request = self.dir.join(name);
        std::fs::write(&request, [])?;
        while request.exists() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Returns the backup that must keep this caller's writes. `None` if there is a volume, or the caller is
/// `torii-kube`, which only copies what Kubernetes has stored.
fn backup_for<'a>(api: &'a Api, principal: &Principal) -> Option<&'a StateBackup> {
    let is_from_cluster = principal.on_unprotected() == OnUnprotected::Close
        && api.permissions(principal.identity()).is_admin();
    if is_from_cluster {
        return None;
    }
    api.state_backup.as_ref()
}

/// Refuses the writes that belong in the cluster.
///
/// # Errors
/// Returns 405 with the `kubectl` command to use instead.
pub(crate) fn check_write(
    api: &Api,
    principal: &Principal,
    intents: &[WriteIntent],
) -> Result<(), Problem> {
    match refusal(api, principal, intents) {
        Some(reason) => Err(Problem::not_allowed(reason)),
        None => Ok(()),
    }
}

/// Returns the warning of a dry run whose write [`check_write`] would refuse. It is no error, because a dry
/// run also checks files that `kubectl` will apply.
pub(crate) fn warning(api: &Api, principal: &Principal, intents: &[WriteIntent]) -> Option<String> {
    refusal(api, principal, intents).map(|reason| format!("the write would be refused: {reason}"))
}

fn refusal(api: &Api, principal: &Principal, intents: &[WriteIntent]) -> Option<String> {
    backup_for(api, principal)?;
    let view = api.store.view();
    intents.iter().find_map(|intent| {
        let advice = kubectl_advice(&view, intent)?;
        Some(format!(
            "{}: this control plane has no volume, and takes its configuration from its Kubernetes cluster. Nothing was changed. {advice}",
            intent.key()
        ))
    })
}

fn kubectl_advice(view: &View, intent: &WriteIntent) -> Option<&'static str> {
    let kind = intent.key().kind.as_str();
    let is_saved_kind = access_role::is_kind(kind)
        || [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name].contains(&kind)
        || kind == RolloutStrategy::DESCRIPTOR.name;
    let stored = view.get(intent.key());
    let has_object = stored.is_some_and(|stored| stored.label(label::CLUSTER).is_some());
    match intent.op {
        WriteOp::Put(_) if has_object || !is_saved_kind => Some(
            "Write it as a Kubernetes object, with `kubectl apply -f FILE`. For rollouts and undo, install a control plane with mode=global",
        ),
        WriteOp::Delete(_) if has_object => {
            Some("Delete its object, with `kubectl delete KIND NAME`")
        }
        _ => None,
    }
}

/// Returns when the successor of this control plane would have what the caller has written so far.
///
/// # Errors
/// Returns 504 if that takes too long.
pub(crate) async fn wait_until_saved(api: &Api, principal: &Principal) -> Result<(), Problem> {
    let Some(backup) = backup_for(api, principal) else {
        return Ok(());
    };
    let saved = backup.clone().wait_until_saved(api.store.view().revision());
    let cause = match tokio::time::timeout(SAVE_TIMEOUT, saved).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "torii-kube has not written the state Secret".to_owned(),
    };
    Err(Problem::unknown_outcome(format!(
        "the change is in force, but would be lost with this pod, which has no volume: {cause}. See `torii status`, and the log of the container `kube`"
    )))
}
