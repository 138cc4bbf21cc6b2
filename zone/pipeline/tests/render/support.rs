//! Test helpers that render YAML documents and convert xDS resources to JSON.

use torii_testing::static_envoy;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Map, Value, json};

use torii_index::{GatewayView, Index, ProxyId};
use torii_ir::Diagnostic;
use torii_pipeline::render_gateway;
use torii_proto::descriptor;
use torii_render::{Rendered, TypeUrl, XdsSnapshot};
use torii_resource::format::universal;
use torii_resource::{Resource, ResourceKey, Revision, Stamp};

use crate::traffic::table_forms::{self, Form};
use static_envoy::StaticResources;
pub(crate) use static_envoy::validation_error;
pub(crate) use torii_testing::envoy;

/// Parses the documents in `yaml` in order. Returns the resources, and the kinds of the documents
/// that were skipped as unknown.
pub(crate) fn parse_resources(yaml: &str) -> (Vec<Arc<Resource>>, Vec<String>) {
    let mut parsed = Vec::new();
    let mut unknown = Vec::new();
    for (i, text) in yaml.split("\n---\n").enumerate() {
        let kind = text
            .lines()
            .find_map(|line| line.strip_prefix("type: "))
            .unwrap_or("nothing");
        if torii_resource::registry::by_name(kind).is_none() {
            unknown.push(kind.to_owned());
            continue;
        }
        for document in universal::parse(text, "input").unwrap() {
            let created = Stamp {
                revision: Revision(i as u64 + 1),
                time: Timestamp::UNIX_EPOCH,
            };
            parsed.push(Arc::new(Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created,
                modified: created,
            }));
        }
    }
    (parsed, unknown)
}

/// Returns the changes that create these resources in order.
pub(crate) fn changes(
    resources: &[Arc<Resource>],
) -> impl Iterator<Item = (ResourceKey, Option<Arc<Resource>>)> + use<'_> {
    resources
        .iter()
        .map(|one| (one.key.clone(), Some(one.clone())))
}

/// Renders the configuration of a gateway in mesh `default`.
pub(crate) fn render_gateway_proxy(resources: &[Arc<Resource>], proxy: &str) -> Rendered {
    render_gateway(&gateway_view(resources, proxy))
}

/// Returns the view of a gateway in mesh `default`.
pub(crate) fn gateway_view(resources: &[Arc<Resource>], proxy: &str) -> GatewayView {
    let mut index = Index::new("").with_placeholders();
    index.apply(changes(resources));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: proxy.to_owned(),
    };
    index.view(&id).unwrap()
}

/// Returns the resources of one type as JSON, by name.
pub(crate) fn resources_as_json(snapshot: &XdsSnapshot, type_url: TypeUrl) -> Map<String, Value> {
    let entries = snapshot.of_type(type_url).map(|resource| {
        let json = descriptor::to_json(type_url.as_str(), &resource.body).unwrap();
        (resource.name.clone(), json)
    });
    entries.collect()
}

/// Formats each error or note as one line.
pub(crate) fn problem_lines(errors: &[Diagnostic]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

/// Builds a static bootstrap with the same listeners, routes, clusters, endpoints and secrets.
pub(crate) fn bootstrap(snapshot: &XdsSnapshot) -> Value {
    let mut secrets = resources_as_json(snapshot, TypeUrl::Secret);
    secrets.values_mut().for_each(replace_placeholders);
    let mut all = StaticResources {
        listeners: resources_as_json(snapshot, TypeUrl::Listener),
        routes: resources_as_json(snapshot, TypeUrl::Route),
        clusters: resources_as_json(snapshot, TypeUrl::Cluster),
        endpoints: resources_as_json(snapshot, TypeUrl::Endpoint),
        secrets,
        runtimes: resources_as_json(snapshot, TypeUrl::Runtime),
    };
    let extensions = resources_as_json(snapshot, TypeUrl::ExtensionConfig);
    let scopes = resources_as_json(snapshot, TypeUrl::ScopedRoute);
    for listener in all.listeners.values_mut() {
        static_envoy::inline_filters_and_scopes(listener, &extensions, &scopes, &all.routes);
    }
    all.bootstrap()
}

/// Replaces placeholders with certificates that Envoy can load, because the tests have no CA and
/// lack some secrets.
fn replace_placeholders(secret: &mut Value) {
    const CERTIFICATE: &str = include_str!("../tls/rsa-2048.crt");
    const KEY: &str = include_str!("../tls/rsa-2048.key");
    let name = secret["name"].as_str().unwrap();
    let chain = secret["tlsCertificate"]["certificateChain"]["inlineString"].as_str();
    let placeholder = chain.is_some_and(|text| text.starts_with("<certificates"));
    if placeholder || name.starts_with("identity_cert:") {
        secret["tlsCertificate"] = json!({
            "certificateChain": { "inlineString": CERTIFICATE },
            "privateKey": { "inlineString": KEY },
        });
    } else if name.starts_with("mesh_ca:") {
        secret["validationContext"]["trustedCa"] = json!({ "inlineString": CERTIFICATE });
    }
}

/// Returns the golden inputs by name.
pub(crate) fn golden_inputs() -> BTreeMap<String, String> {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let mut inputs = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path
            .extension()
            .is_some_and(|extension| extension == "yaml")
        {
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            inputs.insert(name, std::fs::read_to_string(&path).unwrap());
        }
    }
    inputs
}

/// Returns the value of the line `# NAME: VALUE` at the top of a golden input.
pub(crate) fn golden_option<'a>(input: &'a str, name: &str) -> Option<&'a str> {
    let prefix = format!("# {name}: ");
    let mut header = input.lines().take_while(|line| line.starts_with('#'));
    header.find_map(|line| line.strip_prefix(&prefix))
}

/// Returns the resources of a golden input, preceded by those common to all inputs and those that it
/// includes.
pub(crate) fn golden_resources(input: &str) -> Vec<Arc<Resource>> {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/common");
    let includes = golden_option(input, "includes").unwrap_or_default();
    let mut all = Vec::new();
    for name in std::iter::once("dataplanes").chain(includes.split_whitespace()) {
        let common = std::fs::read_to_string(dir.join(format!("{name}.yaml"))).unwrap();
        all.extend(parse_resources(&common).0);
    }
    all.extend(parse_resources(input).0);
    all
}

/// Returns the index of the zone that a golden input names, with these resources.
pub(crate) fn golden_index(input: &str, resources: &[Arc<Resource>]) -> Index {
    let zone = golden_option(input, "zone").unwrap_or_default();
    let mut index = Index::new(zone).with_placeholders();
    index.apply(changes(resources));
    index
}

/// Returns the view of the gateway that golden inputs configure.
pub(crate) fn golden_view(index: &Index) -> GatewayView {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    index.view(&id).unwrap()
}

/// Renders the gateway of a golden input, in the form of route table that the input names.
pub(crate) fn render_golden(input: &str, index: &Index) -> Rendered {
    match golden_option(input, "form") {
        Some(name) => table_forms::render(index, Form::named(name)),
        None => render_gateway(&golden_view(index)),
    }
}
