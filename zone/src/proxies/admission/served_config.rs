//! Keeps a proxy from going back to an older configuration, and reports those that are left with theirs.

use http::request::Parts;
use tonic::Status;

use torii_api_types::agent::ServedConfig;
use torii_api_types::status::ProblemCode;
use torii_auth::TokenError;
use torii_auth::token::{self, DataplaneClaims};
use torii_index::ProxyId;
use torii_kds::Checkpoint;
use torii_runtime::clock;
use torii_store::View;

use super::ProxyAdmission;
use crate::storage::replica;

const MAX_HEADER_BYTES: usize = 512;

/// Returns what an agent says that its proxy serves.
pub(super) fn served_config(head: &Parts) -> Option<ServedConfig> {
    let value = head
        .headers
        .get(ServedConfig::HEADER)
        .filter(|value| value.len() <= MAX_HEADER_BYTES)?;
    serde_json::from_slice(value.as_bytes()).ok()
}

/// Returns `REWIND@CHECKPOINT`, or nothing before the first sync. It is the stored checkpoint, because a
/// zone that restarts does not have a later one. A cluster appends `#REVISION`, that of its own store.
pub(super) fn version(view: &View) -> String {
    let checkpoint = replica::fence_state(view)
        .ok()
        .and_then(|state| state.checkpoint);
    let rewind = view
        .metadata_value(replica::REWIND_KEY)
        .map_or_else(|| "0".into(), |bytes| String::from_utf8_lossy(bytes));
    let local = crate::cluster::id(view)
        .map(|_| format!("#{}", view.revision().0))
        .unwrap_or_default();
    checkpoint
        .map(|checkpoint| format!("{rewind}@{checkpoint}{local}"))
        .unwrap_or_default()
}

/// Checks the [`version`] of this zone against that of a proxy. A restore has a later epoch, and so is newer.
///
/// # Errors
/// Returns `Unavailable` if it is older, so that the agent tries the zone's other addresses.
pub(super) fn check_version(current: &str, served: &str) -> Result<(), Status> {
    let parse = |text: &str| {
        let (rewind, checkpoint) = text.split('#').next()?.split_once('@')?;
        Some((
            rewind.parse::<i64>().ok()?,
            Checkpoint::try_from(checkpoint.to_owned()).ok()?,
        ))
    };
    match parse(current).zip(parse(served)) {
        Some(((own_rewind, current), (rewind, served)))
            if current < served && own_rewind <= rewind =>
        {
            Err(Status::unavailable(format!(
                "the proxy has revision {} of the global control plane, and this control plane only has {}: connect it to the global control plane",
                served.revision, current.revision
            )))
        }
        _ => Ok(()),
    }
}

/// Checks that a replica has the zone's own writes that a proxy has.
fn check_replica(revision: u64, served: &str) -> Result<(), Status> {
    let served = served
        .split_once('#')
        .and_then(|(_, local)| local.parse::<u64>().ok());
    match served {
        Some(served) if served > revision => Err(Status::unavailable(format!(
            "the proxy has revision {served} of the zone, and this node only has {revision}: connect it to the zone's other nodes"
        ))),
        _ => Ok(()),
    }
}

impl ProxyAdmission {
    /// Checks that this node would not take a proxy back from the version that it serves.
    pub(super) fn check_served(&self, served: &str) -> Result<(), Status> {
        // Each replica without a volume counts its own revisions, and serves only once it has the cluster's objects.
        if self.api.state_backup.is_some() {
            return Ok(());
        }
        let view = self.store.view();
        // What the leader lacks is lost, so waiting for it would lock the proxy out.
        if !self.store.is_leader() {
            check_replica(view.revision().0, served)?;
        }
        check_version(&version(&view), served)
    }

    /// Reports a proxy whose token was once valid. Anybody can send the others.
    pub(super) fn report_token(&self, token: &str, error: &TokenError, head: &Parts) {
        if !matches!(
            error,
            TokenError::Expired { .. } | TokenError::Revoked { .. }
        ) {
            return;
        }
        let Some(DataplaneClaims { mesh, mut name, .. }) = token::read_claims(token) else {
            return;
        };
        let served = served_config(head);
        if name.is_empty()
            && let Some(served) = &served
        {
            name = served.name.escape_debug().to_string();
        }
        if !mesh.is_empty() && !name.is_empty() {
            self.report_rejection(&ProxyId { mesh, name }, &error.to_string(), served.as_ref());
        }
    }

    /// Shows a rejection in status, with the age of what the proxy still serves.
    pub(super) fn report_rejection(
        &self,
        id: &ProxyId,
        reason: &str,
        served: Option<&ServedConfig>,
    ) {
        let Some(ServedConfig { current_at, .. }) = served else {
            self.report_kuma_rejection(id, reason);
            return self.record_rejection(id, reason);
        };
        let age = match clock::now().duration_since(*current_at).as_hours() {
            ..2 => "less than 2 hours".to_owned(),
            hours @ 2..48 => format!("{hours} hours"),
            hours => format!("{} days", hours / 24),
        };
        let reason = format!("{reason}. Its configuration is from {current_at:.0}, {age} ago");
        if self.view().get(&id.key()).is_some() {
            self.record_rejection(id, &reason);
        } else {
            self.rejections.record(
                id,
                ProblemCode::ProxyRejected,
                &format!("the zone rejects this proxy: {reason}"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{check_replica, check_version};

    #[test]
    fn replica_that_lacks_write_to_zone_refuses_proxy() {
        assert!(check_replica(8, "0@a/2/7#9").is_err());
        assert!(check_replica(9, "0@a/2/7#9").is_ok());
        assert!(check_replica(8, "0@a/2/7").is_ok());
        assert!(check_version("0@a/2/6#9", "0@a/2/7#9").is_err());
    }

    #[test]
    fn only_restore_or_approval_takes_proxy_back() {
        for (zone, is_accepted) in [
            ("0@a/2/7", true),
            ("0@a/2/6", false),
            ("0@a/1/9", false),
            ("0@a/3/1", true),
            ("5@a/2/6", true),
            ("0@b/1/1", true),
        ] {
            assert_eq!(
                check_version(zone, "0@a/2/7").is_ok(),
                is_accepted,
                "{zone}"
            );
            assert!(check_version(zone, "").is_ok());
        }
    }
}
