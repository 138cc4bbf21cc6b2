//! Chooses the global node to connect to, among the configured ones and those that the global has
//! reported. The latter are kept in a file, because the configured nodes may be gone after a restart.

use std::net::IpAddr;

use torii_auth::tls::write_public;

use crate::config::{
    GLOBAL_NODES_FILE as FILE, GLOBAL_TRUST_BUNDLE_FILE, GlobalAddress, ZoneConfig,
};

/// Saves the addresses that the global has reported. An empty list means that they have not changed.
pub(super) async fn save(config: &ZoneConfig, nodes: &[String]) {
    write(config, FILE, nodes.join("\n")).await;
}

/// Saves the CA certificates of the global nodes, with which `torii run` verifies them.
pub(super) async fn save_trust_bundle(config: &ZoneConfig, pem: String) {
    write(config, GLOBAL_TRUST_BUNDLE_FILE, pem).await;
}

async fn write(config: &ZoneConfig, file: &str, text: String) {
    if text.is_empty() || !config.discover_global_nodes {
        return;
    }
    let path = config.data_dir.join(file);
    let written = tokio::task::spawn_blocking(move || write_public(&path, text.as_bytes()));
    if let Ok(Err(error)) = written.await {
        tracing::warn!(file, %error, "failed to save what is known about the global nodes");
    }
}

/// Returns the configured nodes, and then the reported ones.
pub(super) async fn all(config: &ZoneConfig) -> Vec<GlobalAddress> {
    let mut nodes = config.globals.clone();
    let Some(port) = nodes.first().map(|first| first.port) else {
        return nodes;
    };
    if config.discover_global_nodes {
        // The file is missing until the first connection.
        let saved = tokio::fs::read_to_string(config.data_dir.join(FILE)).await;
        for line in saved.unwrap_or_default().lines() {
            if line.parse::<IpAddr>().is_ok() && nodes.iter().all(|node| node.host != line) {
                let host = line.to_owned();
                let tls = true;
                nodes.push(GlobalAddress { host, port, tls });
            }
        }
    }
    nodes
}

/// Returns the node for a connection attempt. The first one depends on the zone name, which spreads
/// zones across nodes.
pub(super) async fn pick(config: &ZoneConfig, attempt: usize) -> Option<GlobalAddress> {
    let mut nodes = all(config).await;
    let name = config.name.bytes();
    let first = name.fold(0, |sum, byte| (sum * 31 + usize::from(byte)) % 65_521);
    let index = (first + attempt).checked_rem(nodes.len())?;
    Some(nodes.swap_remove(index))
}
