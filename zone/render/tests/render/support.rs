//! From YAML to what is rendered, and from parts to JSON.

use torii_testing::static_envoy;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Map, Value, json};

use torii_mesh::{Index, ProxyId};
use torii_proto::descriptor;
use torii_render::{Rendered, TypeUrl, XdsResourceError, XdsSnapshot, render_gateway};
use torii_resource::format::universal;
use torii_resource::{Resource, ResourceKey, Revision, Stamp};

use static_envoy::Static;
pub(crate) use static_envoy::refusal;
pub(crate) use torii_testing::envoy;

/// The resources of a YAML text in order; documents of kinds that this build does not know are left out and named.
pub(crate) fn resources(yaml: &str) -> (Vec<Arc<Resource>>, Vec<String>) {
    let mut known = Vec::new();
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
            known.push(Arc::new(Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created,
                modified: created,
            }));
        }
    }
    (known, unknown)
}

/// Changes that bring these resources in, in this order.
pub(crate) fn changes(
    resources: &[Arc<Resource>],
) -> impl Iterator<Item = (ResourceKey, Option<Arc<Resource>>)> + use<'_> {
    resources
        .iter()
        .map(|one| (one.key.clone(), Some(one.clone())))
}

/// Renders what a gateway of mesh `default` gets.
pub(crate) fn rendered(resources: &[Arc<Resource>], proxy: &str) -> Rendered {
    let mut index = Index::new("").with_placeholders();
    index.apply(changes(resources));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: proxy.to_owned(),
    };
    render_gateway(&index.view(&id).unwrap())
}

/// All resources of one type by name.
pub(crate) fn of_type(parts: &XdsSnapshot, of: TypeUrl) -> Map<String, Value> {
    let of_type = parts.of_type(of).map(|part| {
        let json = descriptor::to_json(of.as_str(), &part.body).unwrap();
        (part.name.clone(), json)
    });
    of_type.collect()
}

/// Errors or notes, a line each.
pub(crate) fn lines(errors: &[XdsResourceError]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

/// A static bootstrap with the same listeners, routes, clusters, endpoints and secrets.
pub(crate) fn bootstrap(parts: &XdsSnapshot) -> Value {
    let mut secrets = of_type(parts, TypeUrl::Secret);
    secrets.values_mut().for_each(readable);
    let all = Static {
        listeners: of_type(parts, TypeUrl::Listener),
        routes: of_type(parts, TypeUrl::Route),
        clusters: of_type(parts, TypeUrl::Cluster),
        endpoints: of_type(parts, TypeUrl::Endpoint),
        secrets,
        runtimes: of_type(parts, TypeUrl::Runtime),
    };
    all.bootstrap()
}

/// Something that Envoy can read in the place of placeholders: there is no authority here, and not every secret.
fn readable(secret: &mut Value) {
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
        secret["validationContext"] = json!({ "trustedCa": { "inlineString": CERTIFICATE } });
    }
}

/// The inputs of the golden files by name.
pub(crate) fn golden_inputs() -> BTreeMap<String, String> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let mut inputs = BTreeMap::new();
    for entry in std::fs::read_dir(folder).unwrap() {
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

/// The resources of a golden input, with those that all of them have in common.
pub(crate) fn golden_resources(input: &str) -> Vec<Arc<Resource>> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/common");
    let common = std::fs::read_to_string(folder.join("dataplanes.yaml")).unwrap();
    let (mut all, _) = resources(&common);
    all.extend(resources(input).0);
    all
}
