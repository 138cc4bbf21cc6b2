//! `torii-kube lead`: several pods for one zone, whose control plane runs in one of them. When that pod is gone, another one goes on
//! as the same zone, with its CA and its keys; everything else its global gives back.

mod child;
mod dir_watch;
mod fencing;
mod identity_secret;
mod leader_tasks;
mod run;
mod standby_snapshot;

pub(crate) use run::lead;

/// The pod that begins, with its files in a folder.
#[cfg(test)]
fn first_pod(folder: &std::path::Path) -> crate::config::FailoverFlags {
    crate::config::FailoverFlags {
        identity: "pod-0".to_owned(),
        first: "pod-0".to_owned(),
        app: "torii".to_owned(),
        namespace: "system".to_owned(),
        data_dir: folder.to_owned(),
        leader_address: None,
        diagnostics_address: ([127, 0, 0, 1], 1).into(),
        command: Vec::new(),
    }
}
