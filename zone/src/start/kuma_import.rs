//! Holds a zone that replaces a Kuma zone until it has that zone's own resources.
//!
//! Without them, it would send the running proxies a configuration that lacks their endpoints and
//! the zone's Deny rules, and make the global control plane delete the zone's ingresses and services.

use bytes::Bytes;

use torii_api::resources::system_change;
use torii_api_types::adoption::ZoneTakeover;
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_resource::kinds::GlobalSecret;
use torii_resource::meta::label;
use torii_runtime::{Blocker, Readiness, TaskRule, Tasks};
use torii_store::{Error as StoreError, Proposal, View};
use torii_vip::InheritedVips;

use crate::config::ZoneConfig;
use crate::kds_client::{KdsClient, KumaImport};
use crate::storage::replica;

/// Name of the GlobalSecret that is written with the Kuma zone's resources, and ends the hold. As
/// a secret of the zone, it is part of the state that a restored zone gets. Its data
/// is the JSON form of [`InheritedVips`].
pub const KUMA_IMPORT_SECRET: &str = "migrated.kuma-zone";
/// Name of the hold among the reasons why the zone is not ready.
pub(super) const BLOCKER: &str = "Kuma import";
/// Keeps a proposal below the store's size limit.
const MAX_RECORDS_PER_PROPOSAL: usize = 5_000;

/// Returns whether the zone needs an import, regardless of whether it has had one.
pub(super) fn state(config: &ZoneConfig, view: &View) -> KumaImport {
    let takeover = view.get(&ZoneTakeover::key(&config.name));
    if config.kuma_certificate.is_some() {
        KumaImport::Awaited
    } else if takeover.is_some_and(|stored| ZoneTakeover::from_resource(stored).held) {
        KumaImport::LacksCertificate
    } else if replica::has_synced(view) {
        KumaImport::Settled
    } else {
        KumaImport::Unknown
    }
}

/// Starts the hold, if the zone may replace a Kuma zone.
pub(super) fn spawn(tasks: &Tasks, kds_client: &KdsClient, readiness: &Readiness) {
    let import = kds_client.status.borrow().kuma_import;
    if import == KumaImport::Settled {
        return;
    }
    let blocker = readiness.register(BLOCKER);
    // `torii-kube` writes the resources of a cluster, and only to a zone that is ready.
    if import == KumaImport::Awaited && kds_client.config.kuma_token_socket.is_none() {
        blocker.block("the zone is waiting for `torii migrate take-over`");
    } else {
        blocker.clear();
    }
    tasks.spawn(BLOCKER, TaskRule::LOOP, hold(kds_client.clone(), blocker));
}

async fn hold(kds_client: KdsClient, blocker: Blocker) -> Result<(), StoreError> {
    let store = &kds_client.store;
    let key = ResourceKey::of::<GlobalSecret>("", KUMA_IMPORT_SECRET);
    let mut progress = kds_client.engine.progress();
    let mut kds_status = kds_client.status.subscribe();
    loop {
        let is_connected = !kds_status.borrow_and_update().connected_to.is_empty();
        let indexed = progress.borrow_and_update().local_revision;
        let mut import = state(&kds_client.config, &store.view());
        // The engine must have read the import before it renders for the first proxy.
        let is_imported = store
            .view()
            .get(&key)
            .is_some_and(|secret| secret.created.revision <= indexed);
        if import.is_held() && is_imported {
            complete_import(&kds_client).await?;
            blocker.clear();
            import = KumaImport::Settled;
        } else if import == KumaImport::Unknown && is_connected {
            // A Kuma global control plane without meshes leaves no trace of its sync.
            import = KumaImport::Settled;
        }
        kds_client.status.send_if_modified(|status| {
            std::mem::replace(&mut status.kuma_import, import) != import
        });
        if import == KumaImport::Settled {
            break;
        }
        let changed = tokio::select! {
            changed = progress.changed() => changed,
            changed = kds_status.changed() => changed,
        };
        if changed.is_err() {
            break;
        }
    }
    std::future::pending().await
}

/// Writes what the REST API cannot, and waits until the engine has read it.
async fn complete_import(kds_client: &KdsClient) -> Result<(), StoreError> {
    let store = &kds_client.store;
    for plan in [registrations, inherit_vips] {
        // A node that does not lead leaves these to the one that does.
        if let Err(error) = store.update(BLOCKER, |view| (plan(view), ())).await
            && store.is_leader()
        {
            return Err(error);
        }
    }
    let revision = store.view().revision();
    let mut progress = kds_client.engine.progress();
    // Fails only while the zone stops.
    let _ = progress
        .wait_for(|progress| progress.local_revision >= revision)
        .await;
    Ok(())
}

/// Returns the records of the imported proxies that had registered themselves, so that they are
/// deregistered when they stop.
fn registrations(view: &View) -> Vec<Proposal> {
    let registered = view.iter().filter(|resource| {
        resource.label(label::REGISTERED).is_some() && !replica::is_from_global(resource)
    });
    let records: Vec<_> = registered
        .filter_map(|resource| ProxyId::from_key(&resource.key))
        .map(|id| replica::registration_key(&id))
        .filter(|key| view.metadata_value(key).is_none())
        .map(|key| (key, Some(Bytes::from_static(b"0"))))
        .collect();
    let proposals = records
        .chunks(MAX_RECORDS_PER_PROPOSAL)
        .map(|chunk| Proposal {
            metadata: chunk.iter().cloned().collect(),
            ..Proposal::default()
        });
    proposals.collect()
}

/// Returns the proposal that stores Kuma's VIPs, which the REST API cannot write.
fn inherit_vips(view: &View) -> Vec<Proposal> {
    let change = || {
        let secret = view.get(&ResourceKey::of::<GlobalSecret>("", KUMA_IMPORT_SECRET))?;
        let data = secret.decode::<GlobalSecret>().ok()?.data?;
        let vips: InheritedVips = serde_json::from_slice(&data).ok()?;
        let stored = view.get(&InheritedVips::key()).map(|stored| &**stored);
        system_change::copy(vips.to_resource(), stored)
    };
    let proposal = change().map(|change| Proposal {
        changes: vec![change],
        ..Proposal::default()
    });
    proposal.into_iter().collect()
}
