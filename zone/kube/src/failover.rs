//! `torii-kube failover`: active/standby failover for a zone control plane.
//!
//! Several pods back one zone, and the control plane runs in one of them. If that pod fails,
//! another takes over with the zone's CA and keys, and restores the remaining state from the global
//! control plane.

mod child;
mod dir_watch;
mod fencing;
mod identity_secret;
mod leader_tasks;
mod run;
mod standby_snapshot;

pub(crate) use run::run_failover;

/// Returns the flags of the initial leader, with `dir` as its data directory.
#[cfg(test)]
fn initial_leader_flags(dir: &std::path::Path) -> crate::config::FailoverFlags {
    crate::config::FailoverFlags {
        identity: "pod-0".to_owned(),
        initial_leader: "pod-0".to_owned(),
        app: "torii".to_owned(),
        namespace: "system".to_owned(),
        data_dir: dir.to_owned(),
        leader_address: None,
        diagnostics_address: ([127, 0, 0, 1], 1).into(),
        command: Vec::new(),
    }
}
