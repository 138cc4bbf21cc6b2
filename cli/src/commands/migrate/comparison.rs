//! Reads the resources and the config dumps of an installation, and compares its proxies.

use std::collections::BTreeMap;

use clap::Args;
use futures::{StreamExt as _, stream};
use serde_json::Value;
use torii_api_types::status::{ControlPlaneRole, Status, ZoneKind};
use torii_client::RestClient;
use torii_index::Index;
use torii_migrate::check_version;
use torii_migrate::comparison::{self, ConfigError, Differences, EnvoyConfig};
use torii_migrate::findings::{Findings, FindingsBuilder};
use torii_migrate::installation::{self, Installation, KumaProxy};
use torii_migrate::options::ZoneRename;
use torii_migrate::settings::ChangedSettings;
use torii_migrate::source::KumaDocument;
use torii_resource::http_path::encode_segment;

use super::kuma_api::KumaApi;
use crate::error::Failure;
use crate::output::progress::Progress;
use crate::output::{Terminal, error};

/// Number of config dumps that are requested at once.
const CONCURRENT_DUMPS: usize = 8;

/// The differences that an operator accepts.
#[derive(Args, Debug)]
pub(super) struct AcceptFlags {
    /// Accept the blocking difference with this ID (repeatable). Everything else is still compared
    #[arg(long = "accept", value_name = "ID", value_delimiter = ',')]
    ids: Vec<String>,
}

/// What the two products hold.
pub(super) struct Comparison<'a> {
    client: &'a RestClient,
    status: Status,
    /// Without it, the proxies and their dumps come through Torii's global control plane.
    api: Option<(&'a KumaApi, Vec<KumaDocument>)>,
    torii: Vec<KumaDocument>,
    /// The Kuma zone for each zone whose own resources are in `torii`.
    zones: BTreeMap<String, String>,
    namespace: &'a str,
}

impl<'a> Comparison<'a> {
    pub(super) async fn read(
        client: &'a RestClient,
        api: Option<&'a KumaApi>,
        namespace: &'a str,
    ) -> Result<Self, Failure> {
        let api = match api {
            Some(api) => Some((api, api.read_all(namespace).await?)),
            None => None,
        };
        let status = client.status().await?;
        let zones = match status.role {
            ControlPlaneRole::Global => status.zones.as_slice(),
            ControlPlaneRole::Zone if api.is_some() => &[],
            ControlPlaneRole::Zone => {
                return Err(Failure::Usage(format!(
                    "the context is that of zone {}; select the global control plane with --context",
                    status.name
                )));
            }
        };
        let names = zones.iter().map(|zone| zone.name.clone());
        Ok(Self {
            zones: names.map(|name| (name.clone(), name)).collect(),
            torii: super::list_documents(client, namespace).await?,
            client,
            status,
            api,
            namespace,
        })
    }

    /// Returns the name of the Torii zone, if that is what was read.
    pub(super) fn local_zone(&self) -> Option<&str> {
        (self.status.role == ControlPlaneRole::Zone).then_some(self.status.name.as_str())
    }

    /// Returns the resources that Torii holds.
    pub(super) fn documents(&self) -> &[KumaDocument] {
        &self.torii
    }

    /// Assumes that the Torii zone `successor` replaces the Kuma zone `zone`, and gets `imported`.
    pub(super) fn replace_zone(&mut self, zone: &str, successor: &str, imported: Vec<Value>) {
        self.torii
            .retain(|document| !installation::is_lost_with(document, zone, successor));
        torii_migrate::takeover::adjust_copies(&mut self.torii, zone, &imported);
        let document = |value| KumaDocument::new(String::new(), value, self.namespace);
        // The proxies and their generated services are read from Kuma, and must not count twice.
        let documents = imported.into_iter().map(document);
        self.torii
            .extend(documents.filter(|document| !installation::is_reported(document)));
        // A zone's own resources need no zone label.
        for name in [zone, successor, ""] {
            self.zones.insert(name.to_owned(), zone.to_owned());
        }
    }

    /// Compares the proxies of Kuma, or only those in the zone `selected`. With `rename`, also
    /// compares what the proxies of both products decide before and after it.
    pub(super) async fn run(
        &self,
        selected: Option<&str>,
        rename: Option<ZoneRename<'_>>,
        accept: &AcceptFlags,
        terminal: Terminal,
    ) -> Result<Findings, Failure> {
        let mut progress = Progress::new(terminal);
        let collected = Box::pin(self.compare(selected, rename, &mut progress)).await;
        progress.done();
        let findings = collected?.finish(&accept.ids);
        for id in &findings.unused_accepts {
            let message =
                format!("--accept {id} matches nothing; the difference has changed or is gone");
            error::warn(&message, terminal);
        }
        Ok(findings)
    }

    async fn compare(
        &self,
        selected: Option<&str>,
        rename: Option<ZoneRename<'_>>,
        progress: &mut Progress,
    ) -> Result<FindingsBuilder, Failure> {
        let kuma = self.api.as_ref().map_or(&self.torii, |(_, kuma)| kuma);
        let install = |torii: &[KumaDocument]| {
            Installation::new(kuma, torii, &self.zones).map_err(Failure::Other)
        };
        let mut installation = install(&self.torii)?;
        let renamed = rename
            .map(|rename| install(&installation::renamed(&self.torii, rename)))
            .transpose()?;
        installation.proxies.retain(|zone, _| {
            selected.is_none_or(|selected| selected == zone)
                && rename.map_or_else(|| self.runs_kuma(zone), |rename| rename.new != zone)
        });
        let total: usize = installation.proxies.values().map(Vec::len).sum();
        let mut findings = FindingsBuilder::default();
        if total == 0 || rename.is_some_and(|rename| !installation.proxies.contains_key(rename.old))
        {
            let source = match self.api {
                Some(_) => "the control plane in --from",
                None => "Torii's global control plane",
            };
            let reason = format!(
                "found no proxy of Kuma; check the name of the zone, and that it is connected to {source}"
            );
            let Some(zone) = rename.map(|rename| rename.old).or(selected) else {
                return Err(Failure::Other(reason));
            };
            findings.add_unreadable_zone(zone, "proxies", &reason);
        }

        let mut started = 0;
        for (zone, proxies) in &installation.proxies {
            if !self.zones.values().any(|known| known == zone) {
                findings.add_zone_from_kuma(zone);
            }
            let reported = self
                .status
                .zones
                .iter()
                .find(|known| known.name == *zone && self.api.is_none());
            if let Some(reported) = reported.filter(|known| known.kind == ZoneKind::Kuma) {
                check_version(&reported.version)
                    .map_err(|reason| Failure::Other(format!("zone {zone}: {reason}")))?;
            }
            if self.runs_kuma(zone) && rename.is_none_or(|rename| rename.old == zone) {
                match self.read_settings(zone).await {
                    Ok(settings) => findings.add_settings(zone, settings),
                    Err(failure) => {
                        findings.add_unreadable_zone(zone, "settings", &failure.to_string())
                    }
                }
            }
            let index =
                |of: &Installation| torii_offline::index_resources(of.resources_in(zone), zone);
            let (index, renamed) = (index(&installation), renamed.as_ref().map(index));
            let dumps = stream::iter(proxies).map(|proxy| self.read_dump(zone, proxy));
            let mut dumps = dumps.buffered(CONCURRENT_DUMPS).zip(stream::iter(proxies));
            while let Some((dump, proxy)) = dumps.next().await {
                let name = format!("{zone}/{}/{}", proxy.id.mesh, proxy.id.name);
                started += 1;
                progress.set_message(&format!("comparing {name} ({started} of {total})"));
                let rename = rename.zip(renamed.as_ref());
                let result = dump.and_then(|dump| {
                    compare_proxy(&installation, &index, rename, zone, proxy, dump.as_ref())
                        .map_err(|error| error.to_string())
                });
                match result {
                    Ok(found) => {
                        for backend in found.old_backends {
                            findings.add_dependent(backend, &name);
                        }
                        findings.add_proxy(&name, found.differences);
                    }
                    Err(reason) => findings.add_unreadable_proxy(&name, &reason),
                }
            }
        }
        Ok(findings)
    }

    async fn read_settings(&self, zone: &str) -> Result<ChangedSettings, Failure> {
        let config = match &self.api {
            Some((api, _)) => api.zone_settings(zone).await?,
            None => self.client.kuma_settings(zone).await?,
        };
        ChangedSettings::new(&config).map_err(|error| Failure::Other(error.to_string()))
    }

    fn runs_kuma(&self, zone: &str) -> bool {
        let mut zones = self.status.zones.iter();
        self.api.is_some()
            || !zones.any(|status| status.name == zone && status.kind == ZoneKind::Torii)
    }

    /// Returns what Kuma gave to a proxy, or `None` in a zone of Torii.
    async fn read_dump(&self, zone: &str, proxy: &KumaProxy) -> Result<Option<Value>, String> {
        if !self.runs_kuma(zone) {
            return Ok(None);
        }
        let id = &proxy.id;
        let name = &proxy.listed_name;
        let dump: Result<Option<Value>, _> = match &self.api {
            Some((api, _)) => {
                let collection = match id {
                    _ if id.is_ingress() => "zoneingresses".to_owned(),
                    _ if id.is_egress() => "zoneegresses".to_owned(),
                    _ => format!("meshes/{}/dataplanes", encode_segment(&id.mesh)),
                };
                let name = encode_segment(name);
                api.get(&format!("/{collection}/{name}/xds?include_eds=true"))
                    .await
            }
            None => {
                let parameters = [("include_eds", "true")];
                let text = self
                    .client
                    .envoy_admin(&id.mesh, name, "xds", &parameters)
                    .await
                    .map_err(Failure::from);
                text.map(|text| serde_json::from_str(&text).ok())
            }
        };
        let dump = dump.map_err(|error| {
            format!("{error}; check that the proxy runs and that its zone is connected to this control plane")
        })?;
        let dump = dump.ok_or("Kuma has no config dump of it; try again")?;
        // Kuma asks whichever Envoy listens at the proxy's address and admin port.
        let node = dump["configs"][0]["bootstrap"]["node"]["id"]
            .as_str()
            .unwrap_or("an unknown proxy");
        if !node.ends_with(&format!(".{}", id.name)) {
            return Err(format!(
                "Kuma returned the config dump of {node}; give each proxy on a host its own networking.admin.port"
            ));
        }
        Ok(Some(dump))
    }
}

#[derive(Default)]
struct ProxyFindings {
    differences: Differences,
    /// The backends that only the zone with the old name serves.
    old_backends: Vec<String>,
}

/// `index` has the resources of `zone`. The one next to a rename has them as they act after it.
fn compare_proxy(
    installation: &Installation,
    index: &Index,
    rename: Option<(ZoneRename<'_>, &Index)>,
    zone: &str,
    proxy: &KumaProxy,
    dump: Option<&Value>,
) -> Result<ProxyFindings, ConfigError> {
    let peers = &installation.peers;
    let features = dump.map(comparison::agent_features).transpose()?;
    let torii = EnvoyConfig::render(index, &proxy.id, zone, features.as_ref())?;
    let kuma = dump
        .map(|dump| EnvoyConfig::from_dump(dump, &proxy.id, zone))
        .transpose()?;
    let mut found = ProxyFindings::default();
    if let Some(kuma) = &kuma {
        let new_zone = rename.map(|(rename, _)| rename.new);
        found.differences = comparison::compare(kuma, &torii, peers, new_zone)?;
    }
    if let Some((rename, index)) = rename {
        let renamed = EnvoyConfig::render(index, &proxy.id, zone, features.as_ref())?;
        let caused = comparison::compare_renamed(&torii, &renamed, peers, rename)?;
        found.differences.blocking.extend(caused);
        if zone != rename.old && !proxy.id.is_zone_proxy() {
            found.old_backends = kuma.unwrap_or(torii).clusters_only_in(rename.old);
        }
    }
    Ok(found)
}
