//! `torii migrate compare`.

use std::collections::{BTreeMap, BTreeSet};

use clap::{ArgGroup, Args};
use futures::{StreamExt as _, stream};
use serde::Serialize;
use serde_json::Value;
use torii_api_types::status::ControlPlaneRole;
use torii_client::context::ConnectionFlags;
use torii_index::Index;
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_resource::http_path::encode_segment;

use super::kuma_api::{KumaApi, KumaApiFlags};
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::migrate::decisions::{self, DecisionDifference, EnvoyConfig, MeshClient};
use crate::migrate::installation::{Installation, KumaProxy};
use crate::migrate::source::KumaDocument;
use crate::offline;
use crate::output::progress::Progress;
use crate::output::table::TextTable;
use crate::output::{OutputFormat, Terminal, print, print_document};

/// Number of config dumps that are requested at once.
const CONCURRENT_DUMPS: usize = 8;

const EXAMPLES: &str = "\
Examples:
  torii migrate compare --from http://localhost:5681     compare all proxies after the import
  torii migrate compare --from http://localhost:6681 --context east-2 --zone east
                                                         compare one Kuma zone with what a Torii zone has imported

Reads the configuration that Kuma gave to each Envoy, and renders what Torii would send to the same proxy from the resources
that Torii holds. Both are evaluated for the same clients, connections and requests. No traffic is sent and nothing is written.

Exit codes:
  0  no blocking difference
  1  error, or a proxy could not be compared
  3  a client would be allowed or denied, a filter would disappear or change, or a backend would change";

/// Compare who may call whom, the filters and the backends of each Kuma proxy with Torii's
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("kuma").required(true).args(["from"]))]
pub(super) struct CompareDecisions {
    #[command(flatten)]
    kuma_api: KumaApiFlags,

    /// Compare only the proxies of this Kuma zone [default: all, or with a zone's context, the zone
    /// with the same name]
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,

    /// Output format. JSON and YAML list every case
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct CompareOutput {
    /// Number of proxies that were compared.
    compared: usize,
    blocking: Vec<ProxyDifference>,
    harmless: Vec<ProxyDifference>,
    /// The reason, by proxy.
    not_compared: BTreeMap<String, String>,
    /// The zones that Torii does not have, whose own resources were read from Kuma.
    zones_from_kuma: Vec<String>,
}

#[derive(Serialize)]
struct ProxyDifference {
    /// `ZONE/MESH/NAME`, with the kind in place of the mesh for an ingress or egress.
    proxy: String,
    #[serde(flatten)]
    difference: DecisionDifference,
}

impl CompareDecisions {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let mut progress = Progress::new(terminal);
        let output = self.compare(terminal, &mut progress).await;
        progress.done();
        let output = output?;
        match self.output {
            OutputFormat::Table => print(&output.render(terminal.color_stdout))?,
            format => print_document(&output, format)?,
        }
        if !output.not_compared.is_empty() {
            let reasons = output.not_compared.iter();
            let reasons: Vec<_> = reasons
                .map(|(proxy, reason)| format!("{proxy}: {reason}"))
                .collect();
            return Err(Failure::Other(format!(
                "these proxies could not be compared:\n  {}",
                reasons.join("\n  ")
            )));
        }
        Ok(if output.blocking.is_empty() {
            Exit::Success
        } else {
            Exit::Differs
        })
    }

    async fn compare(
        &self,
        terminal: Terminal,
        progress: &mut Progress,
    ) -> Result<CompareOutput, Failure> {
        let api = self.kuma_api.client()?;
        let api = api.ok_or_else(|| Failure::Usage("--from is required".to_owned()))?;
        let client = connect(&self.connection, terminal)?;
        progress.set_message("reading the resources");
        let about = api.get::<Value>("/").await?.unwrap_or_default();
        let version = about["version"].as_str().unwrap_or("unknown");
        if !version.starts_with("2.") {
            return Err(Failure::Other(format!(
                "unsupported Kuma version {version}; --from must be the REST API of a Kuma 2.x"
            )));
        }
        let namespace = &self.kuma_api.system_namespace;
        let kuma = api.read_all(namespace).await?;
        let torii = super::list(&client, |_| true).await?.into_values();
        let torii: Vec<_> = torii
            .map(|value| KumaDocument::new(String::new(), value, namespace))
            .collect();

        let status = client.status().await?;
        let mut selected = self.zone.clone();
        let zones: BTreeMap<_, _> = if status.role == ControlPlaneRole::Zone {
            let zone = selected.get_or_insert_with(|| status.name.clone());
            // A zone's own resources need no zone label.
            [status.name, String::new()]
                .map(|name| (name, zone.clone()))
                .into()
        } else {
            let zones = status.zones.into_iter();
            zones.map(|zone| (zone.name.clone(), zone.name)).collect()
        };
        let mut installation = Installation::new(&kuma, &torii, &zones).map_err(Failure::Other)?;
        installation
            .proxies
            .retain(|zone, _| selected.as_ref().is_none_or(|selected| selected == zone));
        let total: usize = installation.proxies.values().map(Vec::len).sum();
        if total == 0 {
            return Err(Failure::Other(
                "found no proxy to compare; check --zone, and that the zone is connected to the control plane in --from".to_owned(),
            ));
        }

        let mut output = CompareOutput::default();
        for (zone, proxies) in &installation.proxies {
            if !zones.values().any(|known| known == zone) {
                output.zones_from_kuma.push(zone.clone());
            }
            let index = offline::index_resources(installation.resources_in(zone), zone);
            let dumps = stream::iter(proxies).map(|proxy| read_dump(&api, proxy));
            let mut dumps = dumps.buffered(CONCURRENT_DUMPS).zip(stream::iter(proxies));
            while let Some((dump, proxy)) = dumps.next().await {
                let name = format!("{zone}/{}/{}", proxy.id.mesh, proxy.id.name);
                let done = output.compared + output.not_compared.len();
                progress.set_message(&format!("comparing {name} ({} of {total})", done + 1));
                let clients = &installation.clients;
                output.add(
                    name,
                    dump.and_then(|dump| compare_proxy(&dump, &index, proxy, zone, clients)),
                );
            }
        }
        Ok(output)
    }
}

async fn read_dump(api: &KumaApi, proxy: &KumaProxy) -> Result<Value, String> {
    let collection = match &proxy.id {
        id if id.is_ingress() => "zoneingresses".to_owned(),
        id if id.is_egress() => "zoneegresses".to_owned(),
        id => format!("meshes/{}/dataplanes", encode_segment(&id.mesh)),
    };
    let name = encode_segment(&proxy.listed_name);
    let dump = api
        .get(&format!("/{collection}/{name}/xds?include_eds=true"))
        .await;
    let dump = dump.map_err(|error| {
        format!("{error}; check that the proxy runs and that its zone is connected to this control plane")
    })?;
    dump.ok_or_else(|| "Kuma has no config dump of it; try again".to_owned())
}

fn compare_proxy(
    dump: &Value,
    index: &Index,
    proxy: &KumaProxy,
    zone: &str,
    clients: &BTreeSet<MeshClient>,
) -> Result<Vec<DecisionDifference>, String> {
    // Kuma asks whichever Envoy listens at the proxy's address and admin port.
    let node = dump["configs"][0]["bootstrap"]["node"]["id"].as_str();
    let node = node.unwrap_or("an unknown proxy");
    if !node.ends_with(&format!(".{}", proxy.id.name)) {
        return Err(format!(
            "Kuma returned the config dump of {node}; give each proxy on a host its own networking.admin.port"
        ));
    }
    let kuma = EnvoyConfig::from_dump(dump, zone)?;
    let rendered = offline::render_proxy(index, &proxy.id);
    let rendered = rendered.ok_or("Torii would not serve it; check that its mesh is imported")?;
    let torii = ConfigDocument::from_snapshot(&rendered.snapshot, RedactionMode::Shown);
    let torii = EnvoyConfig::new(torii.map_err(|error| error.to_string())?, zone);
    decisions::compare(&kuma, &torii, clients, proxy.id.is_zone_proxy())
}

impl CompareOutput {
    fn add(&mut self, proxy: String, result: Result<Vec<DecisionDifference>, String>) {
        let differences = match result {
            Ok(differences) => differences,
            Err(reason) => {
                self.not_compared.insert(proxy, reason);
                return;
            }
        };
        self.compared += 1;
        for difference in differences {
            let list = if difference.is_blocking {
                &mut self.blocking
            } else {
                &mut self.harmless
            };
            list.push(ProxyDifference {
                proxy: proxy.clone(),
                difference,
            });
        }
    }

    fn render(&self, color: bool) -> String {
        let mut sections = Vec::new();
        for (title, rows) in [("HARMLESS", &self.harmless), ("BLOCKING", &self.blocking)] {
            let mut table = TextTable::new(&["PROXY", "LISTENER", "CASE", title], color);
            for ProxyDifference { proxy, difference } in rows {
                let mut case = difference.cases.first().cloned().unwrap_or_default();
                if let more @ 1.. = difference.cases.len().saturating_sub(1) {
                    case = format!("{case} and {more} more");
                }
                table.plain_row(
                    [proxy, &difference.listener, &case, &difference.difference]
                        .map(String::as_str),
                );
            }
            if !table.is_empty() {
                sections.push(table.render());
            }
        }
        if !self.zones_from_kuma.is_empty() {
            sections.push(format!(
                "Torii does not have these zones yet, so what was written in them was read from Kuma: {}",
                self.zones_from_kuma.join(", ")
            ));
        }
        sections.push(format!(
            "compared {} of {} proxies: {} blocking and {} harmless differences",
            self.compared,
            self.compared + self.not_compared.len(),
            self.blocking.len(),
            self.harmless.len()
        ));
        sections.join("\n\n")
    }
}
