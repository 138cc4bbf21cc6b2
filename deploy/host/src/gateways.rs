//! Follows the gateways of the host's zone, and gives each proxy its files.

use std::collections::BTreeSet;
use std::fs;

use serde_json::json;
use tokio::time::Instant;
use torii_api_types::tokens::TokenList;
use torii_auth::TokenFamily;
use torii_client::RestClient;
use torii_resource::gateway_api::Gateway;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{Dataplane, MeshGateway, Secret};
use torii_resource::{Kind as _, ResourceKey};
use torii_runtime::Backoff;

use crate::data_dir::{PROXIES_DIR, TOKEN_FILE};
use crate::host::{RETRY_DELAY, Topic, is_accepted};
use crate::parts::Part;
use crate::proxy::{DATAPLANE_FILE, GatewayProxy, PortOwners, choose};
use crate::{DataDir, Host, HostError, Level};

/// Holds the [`GatewayProxy`], so that it can start before its zone. It is written last.
const PROXY_FILE: &str = "proxy.json";

/// Returns the proxies of the previous start.
pub(crate) fn saved_proxies(dir: &DataDir) -> BTreeSet<GatewayProxy> {
    let mut proxies = BTreeSet::new();
    for entry in fs::read_dir(dir.file(PROXIES_DIR))
        .into_iter()
        .flatten()
        .flatten()
    {
        let json = fs::read(entry.path().join(PROXY_FILE)).unwrap_or_default();
        proxies.extend(serde_json::from_slice::<GatewayProxy>(&json));
    }
    proxies
}

/// Keeps the wanted proxies up to date.
pub(crate) async fn follow(host: &Host) -> ! {
    let mut backoff = Backoff::new(RETRY_DELAY.0, RETRY_DELAY.1 / 3);
    let mut ports = PortOwners::new();
    loop {
        let started = Instant::now();
        let (zone, revision) = match update(host, &mut ports).await {
            Ok(updated) => updated,
            Err(error) => {
                // The first failure is usually a restart of the zone.
                if backoff.failures() > 0 {
                    let problem = format!("failed to update the proxies: {error}");
                    host.set_problem(Topic::Gateways, Some(problem));
                }
                backoff.wait().await;
                continue;
            }
        };
        host.set_problem(Topic::Gateways, None);
        backoff.reset();
        // A change of keys may end the tokens of the proxies.
        let secrets = Secret::DESCRIPTOR.name;
        let kinds = [
            Gateway::DESCRIPTOR.name,
            MeshGateway::DESCRIPTOR.name,
            secrets,
        ];
        let event = zone.next_event(&kinds, revision, |event| {
            event.changes.iter().any(|change| {
                let key = ResourceKey::new(&change.r#type, &change.mesh, &change.name);
                change.r#type != secrets || TokenFamily::from_resource_key(&key).is_some()
            })
        });
        if event.await.is_err() {
            tokio::time::sleep_until(started + RETRY_DELAY.0).await;
        }
    }
}

/// Returns the zone, and the revision that the proxies now match.
async fn update(host: &Host, ports: &mut PortOwners) -> Result<(RestClient, u64), HostError> {
    let zone = host.zone().await?;
    let (mut gateways, revision) = zone.list_with_revision(&Gateway::DESCRIPTOR).await?;
    gateways.extend(zone.list(&MeshGateway::DESCRIPTOR, None).await?);
    let previous = ports.clone();
    let (chosen, conflicts) = choose(&gateways, ports);
    for (port, gateway) in &*ports {
        if previous.get(port) != Some(gateway) {
            (host.log)(Level::Note, &format!("opening port {port} for {gateway}"));
        }
    }
    let conflicts: Vec<_> = conflicts.into_iter().collect();
    host.set_problem(
        Topic::Ports,
        (!conflicts.is_empty()).then(|| conflicts.join("; ")),
    );

    host.want(|wanted| wanted.proxies.retain(|proxy| chosen.contains(proxy)));
    // A proxy whose tags change has the directory of its predecessor.
    for proxy in saved_proxies(&host.dir).difference(&chosen) {
        remove(host, &zone, proxy).await;
    }
    let mut failure = None;
    let tokens = zone.tokens().await?;
    for proxy in chosen {
        match provide(&host.dir, &zone, &proxy, &tokens).await {
            Ok(()) => host.want(|wanted| wanted.proxies.extend([proxy])),
            Err(error) => failure = Some(HostError::Other(format!("{}: {error}", proxy.name))),
        }
    }
    failure.map_or(Ok((zone, revision)), Err)
}

/// Deletes the files and the Dataplane of a proxy, once it has stopped.
async fn remove(host: &Host, zone: &RestClient, proxy: &GatewayProxy) {
    let part = Part::Proxy(proxy.clone());
    let mut parts = host.parts.subscribe();
    let _ = parts.wait_for(|parts| !parts.contains_key(&part)).await;
    // Status lists a Dataplane that remains, and a remaining directory is only started and stopped once more.
    let _ = zone
        .delete(&Dataplane::DESCRIPTOR, &proxy.mesh, &proxy.name)
        .await;
    let _ = fs::remove_dir_all(host.dir.file(&proxy.file("")));
}

/// Writes what a proxy lacks.
async fn provide(
    dir: &DataDir,
    zone: &RestClient,
    proxy: &GatewayProxy,
    tokens: &TokenList,
) -> Result<(), HostError> {
    let file = proxy.file(TOKEN_FILE);
    let saved = dir.read(&file).unwrap_or_default();
    if !is_accepted(&saved, tokens) {
        let token = zone.issue_dataplane_token(&proxy.token_request()).await?;
        dir.write(&file, token)?;
    }
    dir.write(&proxy.file(DATAPLANE_FILE), proxy.dataplane().to_string())?;
    dir.write(&proxy.file(PROXY_FILE), json!(proxy).to_string())
}
