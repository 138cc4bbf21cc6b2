//! Makes random changes to fields of the imported copy, each of which `torii migrate compare` must find.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use torii_client::RestClient;
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_index::{Index, ProxyId};
use torii_migrate::comparison::{self, EnvoyConfig, Peers};
use torii_migrate::installation::Installation;
use torii_migrate::source::{KumaDocument, parse_export};
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_resource::{Access, registry};

use super::site::KumaSite;
use super::traffic::record_results;

const CHANGES: usize = 200;
/// Many changes are invalid, or do not reach Envoy.
const MAX_ATTEMPTS: usize = 5_000;
/// The command takes a CPU-second, so it runs only for one in this many changes. For the others, the
/// test calls the command's comparison with config dumps that it has read once.
const COMMAND_INTERVAL: usize = 20;
const NAMESPACE: &str = "kuma-system";

/// Changes the global resources in `resources`, one field at a time, and compares each time.
pub(super) async fn assert_none_missed(site: &KumaSite, resources: &str, compare: &str) {
    let global = resources
        .split("---\n")
        .filter(|text| !text.contains("Written in"));
    let originals: Vec<Value> = global
        .map(|text| serde_saphyr::from_str(text).unwrap())
        .collect();
    let baseline = Baseline::read(site, &originals).await;
    let mut fields = Vec::new();
    for (index, resource) in originals.iter().enumerate() {
        fields.extend(
            leaves(resource, "")
                .into_iter()
                .map(|pointer| (index, pointer)),
        );
    }
    fields.retain(|(_, pointer)| !["/type", "/mesh", "/name"].contains(&pointer.as_str()));

    let mut rng = StdRng::seed_from_u64(73);
    let mut tried = BTreeSet::new();
    let mut planted = 0;
    let mut missed = Vec::new();
    for _ in 0..MAX_ATTEMPTS {
        let (index, pointer) = fields.choose(&mut rng).unwrap();
        let mut changed = originals.clone();
        change(&mut changed[*index], pointer, &mut rng);
        let document = changed[*index].to_string();
        if !tried.insert(document.clone()) {
            continue;
        }
        let Some(blocks) = baseline.blocks(&changed) else {
            continue;
        };
        site.write("planted.json", &document);
        let validate = "torii apply -f planted.json --dry-run >&2; echo $?";
        if site.runner.run(validate).await.trim() != "0" {
            continue;
        }
        if !blocks {
            missed.push(format!("{pointer} in {document}"));
        } else if planted % COMMAND_INTERVAL == 0 {
            site.runner.run("torii apply -f planted.json").await;
            site.fails(compare, 3, "BLOCKING").await;
            site.write("original.json", &originals[*index].to_string());
            site.runner.run("torii apply -f original.json").await;
            // Otherwise one change that stays would count for all later ones.
            site.runner.run(compare).await;
        }
        planted += 1;
        if planted == CHANGES {
            break;
        }
    }
    record_results(&[
        ("planted_differences", planted),
        ("planted_differences_missed", missed.len()),
    ]);
    assert!(missed.is_empty(), "{missed:#?}");
    assert_eq!(planted, CHANGES);
}

/// Both products before any change.
struct Baseline {
    kuma: Vec<KumaDocument>,
    /// The imported resources that the test does not change.
    fixed: Vec<Value>,
    /// By zone.
    proxies: BTreeMap<String, Vec<RunningProxy>>,
}

impl Baseline {
    async fn read(site: &KumaSite, originals: &[Value]) -> Self {
        let export = site
            .runner
            .run("kumactl export --profile all --format universal")
            .await;
        let mut fixed = list_imported(site).await;
        fixed.retain(|stored| {
            !originals
                .iter()
                .any(|other| other["type"] == stored["type"] && other["name"] == stored["name"])
        });
        let mut baseline = Self {
            kuma: parse_export("export", &export, NAMESPACE).unwrap(),
            fixed,
            proxies: BTreeMap::new(),
        };
        let installation = baseline.install(originals).unwrap();
        for (zone, proxies) in &installation.proxies {
            let index = torii_offline::index_resources(installation.resources_in(zone), zone);
            for proxy in proxies {
                let collection = match &proxy.id {
                    id if id.is_ingress() => "zoneingresses",
                    id if id.is_egress() => "zoneegresses",
                    _ => "meshes/default/dataplanes",
                };
                let request = format!(
                    "curl -sf 'localhost:5681/{collection}/{}/xds?include_eds=true'",
                    proxy.listed_name
                );
                let dump: Value = serde_json::from_str(&site.runner.run(&request).await).unwrap();
                let running = RunningProxy {
                    id: proxy.id.clone(),
                    from_kuma: EnvoyConfig::from_dump(&dump, &proxy.id, zone).unwrap(),
                    from_torii: render(&index, &proxy.id).unwrap(),
                    dump,
                };
                assert!(
                    !running.blocks(&index, zone, &installation.peers),
                    "{:?}",
                    proxy.id
                );
                baseline
                    .proxies
                    .entry(zone.clone())
                    .or_default()
                    .push(running);
            }
        }
        baseline
    }

    fn install(&self, resources: &[Value]) -> Option<Installation> {
        let document = |value: &Value| KumaDocument::new(String::new(), value.clone(), NAMESPACE);
        let torii: Vec<_> = self.fixed.iter().chain(resources).map(document).collect();
        Installation::new(&self.kuma, &torii, &BTreeMap::new()).ok()
    }

    /// Returns whether the comparison blocks, or `None` if a resource is malformed or no Envoy would
    /// get another configuration.
    fn blocks(&self, resources: &[Value]) -> Option<bool> {
        let installation = self.install(resources)?;
        let mut verdict = None;
        for (zone, proxies) in &self.proxies {
            let index = torii_offline::index_resources(installation.resources_in(zone), zone);
            for proxy in proxies {
                if render(&index, &proxy.id)? == proxy.from_torii {
                    continue;
                }
                if proxy.blocks(&index, zone, &installation.peers) {
                    return Some(true);
                }
                verdict = Some(false);
            }
        }
        verdict
    }
}

struct RunningProxy {
    id: ProxyId,
    dump: Value,
    from_kuma: EnvoyConfig,
    from_torii: ConfigDocument,
}

impl RunningProxy {
    fn blocks(&self, index: &Index, zone: &str, peers: &Peers) -> bool {
        let features = comparison::agent_features(&self.dump).unwrap();
        EnvoyConfig::render(index, &self.id, zone, Some(&features))
            .and_then(|torii| comparison::compare(&self.from_kuma, &torii, peers, None))
            .is_ok_and(|found| !found.blocking.is_empty())
    }
}

async fn list_imported(site: &KumaSite) -> Vec<Value> {
    let flags = ConnectionFlags {
        config_file: Some(site.runner.file(".config/torii/context.yaml")),
        ..ConnectionFlags::default()
    };
    let client = RestClient::new(&ControlPlaneTarget::resolve(&flags).unwrap()).unwrap();
    let mut resources = Vec::new();
    for kind in registry::kuma_kinds() {
        if kind.descriptor.access != Access::Internal {
            resources.extend(client.list(&kind.descriptor, None).await.unwrap());
        }
    }
    resources
}

/// Returns what Envoy would get, untouched by the comparison.
fn render(index: &Index, id: &ProxyId) -> Option<ConfigDocument> {
    let snapshot = torii_offline::render_proxy(index, id, None)?.snapshot;
    Some(ConfigDocument::from_snapshot(&snapshot, RedactionMode::Shown).unwrap())
}

/// Returns the JSON pointers of all scalars.
fn leaves(value: &Value, pointer: &str) -> Vec<String> {
    let below =
        |key: &str, child: &Value| leaves(child, &format!("{pointer}/{}", key.replace('/', "~1")));
    match value {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(key, child)| below(key, child))
            .collect(),
        Value::Array(list) => list
            .iter()
            .enumerate()
            .flat_map(|(index, child)| below(&index.to_string(), child))
            .collect(),
        _ => vec![pointer.to_owned()],
    }
}

/// Deletes a field, or gives it another value of the same form.
fn change(resource: &mut Value, pointer: &str, rng: &mut StdRng) {
    let (parent, key) = pointer.rsplit_once('/').unwrap();
    if rng.random_bool(0.25)
        && let Some(Value::Object(fields)) = resource.pointer_mut(parent)
    {
        fields.remove(&key.replace("~1", "/"));
        return;
    }
    let field = resource.pointer_mut(pointer).unwrap();
    let digit = rng.random_range(1..=9_u64);
    *field = match field.take() {
        Value::Bool(flag) => json!(!flag),
        Value::String(mut text) => {
            let digits: Vec<_> = text
                .match_indices(char::is_numeric)
                .map(|(at, _)| at)
                .collect();
            match digits.choose(rng) {
                Some(&at) => text.replace_range(at..=at, &digit.to_string()),
                None => text.push('x'),
            }
            json!(text)
        }
        number => json!(number.as_u64().unwrap() + digit),
    };
}
