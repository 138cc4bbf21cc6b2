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
        watched: crate::config::WatchFlags::default(),
        data_dir: dir.to_owned(),
        leader_address: None,
        diagnostics_address: ([127, 0, 0, 1], 1).into(),
        command: Vec::new(),
    }
}

/// Returns a client that finds the identity Secret of a zone with this CA, and `pod-1` on loopback.
#[cfg(test)]
fn running_zone_client(ca_pem: &str) -> kube::Client {
    use axum::routing::get;
    use axum::{Json, Router};
    use k8s_openapi::ByteString;
    use serde_json::json;

    let [ca, token, other] = [ca_pem, "a.b.c", "x"].map(|text| ByteString(text.into()));
    let data = json!({ "ca.crt": ca, "admin-token": token, "ca.key": other, "own.backup": other });
    let secret = Json(json!({ "data": data }));
    let pod = Json(json!({ "status": { "podIP": "127.0.0.1" } }));
    let router = Router::new()
        .route("/secrets/torii-zone", get(secret))
        .route("/pods/pod-1", get(pod));
    crate::cluster::stub_client(Router::new().nest("/api/v1/namespaces/system", router))
}
