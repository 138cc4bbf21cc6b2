//! The settings that must not depend on which node leads: how to reach the global control plane, and
//! the VIP CIDRs.
//!
//! The store has one value of each. A node replaces it when its own setting changes, so neither the
//! defaults of a new node nor a forgotten token file take effect in a failover.

use std::fs;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use torii_auth::tls::write_private;
use torii_auth::token;
use torii_runtime::clock;
use torii_store::{Proposal, Store, View};
use torii_transparent_proxy::HostInfo;

use crate::config::{ZoneConfig, parse_global_address};
use crate::cross_zone::vip_cidr::{self, ZoneVipCidrError};

/// The settings whose names are also those of their copies in the node directory.
const TOKEN: &str = "zone.token";
const GLOBAL_CA: &str = "global-ca.crt";
const GLOBAL_ADDRESS: &str = "global-address";
const GLOBAL_SAN: &str = "global-san";
const VIP_CIDR: &str = "vip-cidr";
/// The operator's files may be replaced through symbolic links, as in a pod, so they are polled.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps a node's settings and the zone's in sync. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct SharedSettings {
    local: Arc<ZoneConfig>,
    store: Store,
    /// Held while the copies are written.
    files: Arc<Mutex<()>>,
}

impl SharedSettings {
    pub(super) fn new(local: Arc<ZoneConfig>, store: Store) -> Self {
        Self {
            local,
            store,
            files: Arc::default(),
        }
    }

    /// Runs until this node's `--vip-cidr` turns out to be invalid.
    pub(crate) async fn run(self) -> Result<(), ZoneVipCidrError> {
        loop {
            match self.publish().await {
                Err(ZoneVipCidrError::Store(error)) => {
                    tracing::debug!(%error, "failed to store changed settings; retrying")
                }
                result => result?,
            }
            self.write_files();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Stores the settings of this node that have changed.
    pub(crate) async fn publish(&self) -> Result<(), ZoneVipCidrError> {
        let node = self.store.members().borrow().local_id;
        let values = local_values(&self.local);
        if plan(&self.store.view(), node, &values).metadata.is_empty() {
            return Ok(());
        }
        let proposal = plan(&self.store.linearizable().await?, node, &values);
        if proposal.metadata.contains_key(&shared_key(VIP_CIDR)) {
            let networks = HostInfo::detect_networks();
            vip_cidr::apply(&self.local, &self.store, &networks, false, clock::now()).await?;
        }
        if !proposal.metadata.is_empty() {
            self.store.propose(proposal).await?;
        }
        Ok(())
    }

    /// Returns this node's configuration with the zone's settings. The files in it stay up to date.
    pub(crate) fn effective(&self) -> ZoneConfig {
        self.write_files();
        let view = self.store.view();
        let copy = |name: &str| shared(&view, name).map(|_| self.local.node_dir().join(name));
        let mut config = ZoneConfig::clone(&self.local);
        config.token_file = copy(TOKEN).or(config.token_file);
        config.global_ca_file = copy(GLOBAL_CA).or(config.global_ca_file);
        config.global_san = shared(&view, GLOBAL_SAN).map(str::to_owned);
        if let Some(urls) = shared(&view, GLOBAL_ADDRESS) {
            config.globals = urls
                .split(',')
                .filter_map(|url| parse_global_address(url).ok())
                .collect();
        }
        config
    }

    fn write_files(&self) {
        let _guard = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        let view = self.store.view();
        for name in [TOKEN, GLOBAL_CA] {
            let path = self.local.node_dir().join(name);
            if let Some(value) = shared(&view, name)
                && fs::read_to_string(&path).unwrap_or_default() != value
                && let Err(error) = write_private(&path, value.as_bytes())
            {
                tracing::warn!(%error, file = %path.display(), "failed to save a setting of the zone");
            }
        }
    }
}

fn shared_key(name: &str) -> String {
    format!("cluster/settings/{name}")
}

fn shared<'a>(view: &'a View, name: &str) -> Option<&'a str> {
    str::from_utf8(view.metadata_value(&shared_key(name))?).ok()
}

/// Returns the value of each setting on this node. It is empty if it is not set or cannot be read.
fn local_values(config: &ZoneConfig) -> [(&'static str, String); 5] {
    let token = config
        .token_file
        .as_ref()
        .and_then(|file| token::from_file(file).ok());
    let ca = config
        .global_ca_file
        .as_ref()
        .and_then(|file| fs::read_to_string(file).ok());
    let globals: Vec<_> = config.globals.iter().map(ToString::to_string).collect();
    [
        (TOKEN, token.unwrap_or_default()),
        (GLOBAL_CA, ca.unwrap_or_default()),
        (GLOBAL_ADDRESS, globals.join(",")),
        (GLOBAL_SAN, config.global_san.clone().unwrap_or_default()),
        (VIP_CIDR, config.vip_cidrs.to_string()),
    ]
}

/// Returns the write that records a node's values, and shares those that it has changed or that the
/// zone lacks.
fn plan(view: &View, node: u64, values: &[(&str, String)]) -> Proposal {
    let mut proposal = Proposal::default();
    for (name, value) in values {
        let record_key = format!("cluster/node-settings/{node}/{name}");
        let digest = Bytes::copy_from_slice(blake3::hash(value.as_bytes()).as_bytes());
        let recorded = view.metadata_value(&record_key);
        if recorded.is_some_and(|recorded| value.is_empty() || *recorded == digest) {
            continue;
        }
        if !value.is_empty() && (recorded.is_some() || shared(view, name).is_none()) {
            proposal
                .metadata
                .insert(shared_key(name), Some(value.clone().into()));
        }
        proposal.metadata.insert(record_key, Some(digest));
    }
    proposal
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestZone;

    #[tokio::test]
    async fn only_changed_setting_replaces_that_of_zone() {
        let zone = TestZone::new().await;
        for (node, value, expected) in [
            (1, "first", "first"),
            (2, "default", "first"),
            (3, "", "first"),
            (3, "second", "second"),
            (1, "", "second"),
            (1, "first", "second"),
            (2, "third", "third"),
        ] {
            let values = [(TOKEN, value.to_owned())];
            let update = zone
                .store
                .update("test", |view| (vec![plan(view, node, &values)], ()));
            update.await.unwrap();
            assert_eq!(shared(&zone.store.view(), TOKEN), Some(expected));
        }
        zone.shutdown().await;
    }
}
