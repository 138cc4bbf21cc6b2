//! Golden tests of both stages. Each `tests/golden/<case>.yaml` has two snapshots next to it: its IR
//! in `<case>.ir.snap`, and the xDS resources rendered from that IR in `<case>.snap`.
//!
//! The first lines of an input are its options, for example `# shows: routes notes`. See
//! `docs/internals/rendering.md`.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use torii_index::{Index, ProxyId};
use torii_ir::Diagnostics;
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_render::Rendered;
use torii_resource::registry::KINDS;
use torii_translate::policy::telemetry::ProxyHost;
use torii_translate::{SidecarTranslator, zone_proxy};

use crate::ir::translate_to_json;
use crate::support::{
    changes, golden_index, golden_inputs, golden_option, golden_resources, golden_view,
    parse_resources, problem_lines, render_golden,
};

/// The kinds that do not change a gateway's Envoy configuration. Every other kind needs a golden case.
const KINDS_WITHOUT_EFFECT: &[&str] = &[
    // Only control planes read them.
    "AccessRole",
    "AccessRoleBinding",
    "GlobalSecret",
    "RolloutStrategy",
    "ZoneRollout",
    // They configure sidecars.
    "HostnameGenerator",
    "KubernetesService",
    "MeshPassthrough",
    "TrafficRoute",
    "VirtualOutbound",
    // They are stored for Kuma zones.
    "MeshIdentity",
    "MeshTrust",
    "MeshZoneAddress",
    "Workload",
];

fn shown_sections<'a>(name: &str, input: &'a str) -> &'a str {
    golden_option(input, "shows").unwrap_or_else(|| panic!("{name}: '# shows: …' is missing"))
}

fn snapshot_sections(rendered: &Rendered, shows: &str) -> Value {
    let document =
        ConfigDocument::from_snapshot(&rendered.resources, RedactionMode::Masked).unwrap();
    let mut sections = Map::new();
    for section in shows.split_whitespace() {
        let value = match section {
            "clusters" => json!(document.clusters),
            "endpoints" => json!(document.endpoints),
            "listeners" => json!(document.listeners),
            "routes" => json!(document.routes),
            "tables" => json!({ "routes": document.routes, "scopes": document.scoped_routes }),
            "secrets" => json!(document.secrets),
            "runtimes" => json!(document.runtimes),
            "extensions" => json!(document.extension_configs),
            "errors" => json!(problem_lines(&rendered.errors)),
            "notes" => json!(problem_lines(&rendered.notes)),
            "uses" => dependencies(rendered),
            other => panic!("unknown snapshot section {other}"),
        };
        sections.insert(section.to_owned(), value);
    }
    Value::Object(sections)
}

/// Returns the parts of the IR that the listed xDS sections are rendered from.
fn ir_sections(mut ir: Value, shows: &str) -> Value {
    let pointers = shows.split_whitespace().flat_map(|section| match section {
        "clusters" => &["/gateway/clusters", "/gateway/collector"][..],
        "endpoints" => &["/gateway/endpoints"],
        "listeners" | "runtimes" => &["/gateway/listeners", "/proxy"],
        "routes" => &["/gateway/routeTables"],
        "secrets" => &["/gateway/secrets", "/gateway/onDemandCertificates"],
        _ => &[],
    });
    let sections = pointers.chain(&["/gateway/patches"]).filter_map(|pointer| {
        let value = ir.pointer_mut(pointer)?.take();
        let name = pointer.rsplit('/').next()?;
        (!value.is_null()).then(|| (name.to_owned(), value))
    });
    Value::Object(sections.collect())
}

/// Returns the dependencies of each xDS resource.
fn dependencies(rendered: &Rendered) -> Value {
    let dependencies = rendered.resources.iter().filter_map(|(_, resource)| {
        let mut text = String::new();
        for name in resource
            .clusters
            .iter()
            .chain(&resource.routes)
            .chain(&resource.secrets)
        {
            write!(text, "{name} ").unwrap();
        }
        (!text.is_empty()).then(|| (resource.name.clone(), json!(text.trim_end())))
    });
    Value::Object(dependencies.collect())
}

fn settings(directory: &str) -> insta::Settings {
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path(directory);
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    // Other crates in the workspace may enable the serde_json feature that preserves key order.
    settings.set_sort_maps(true);
    settings
}

#[test]
fn ir_and_rendered_config_match_golden_files() {
    let mut settings = settings("../golden");
    for (name, input) in golden_inputs() {
        let index = golden_index(&input, &golden_resources(&input));
        let rendered = render_golden(&input, &index);
        let shows = shown_sections(&name, &input);
        settings.remove_description();
        let ir = ir_sections(translate_to_json(&golden_view(&index)), shows);
        settings.bind(|| insta::assert_yaml_snapshot!(format!("{name}.ir"), ir));
        settings.set_description(input.clone());
        settings.bind(|| insta::assert_yaml_snapshot!(name, snapshot_sections(&rendered, shows)));
    }
}

/// A case counts for a kind only if its snapshot would differ without that kind.
#[test]
fn every_kind_that_affects_gateways_has_golden_case() {
    let mut missing: BTreeSet<_> = KINDS.iter().map(|kind| kind.descriptor.name).collect();
    for kind in KINDS_WITHOUT_EFFECT {
        assert!(missing.remove(kind), "{kind} is not a kind");
    }
    for (name, input) in golden_inputs() {
        let snapshot = |resources: &[_]| {
            let rendered = render_golden(&input, &golden_index(&input, resources));
            snapshot_sections(&rendered, shown_sections(&name, &input))
        };
        let resources = golden_resources(&input);
        let complete = snapshot(&resources);
        missing.retain(|kind| {
            let mut others = resources.clone();
            // Nothing can be rendered without the gateway's Dataplane.
            others.retain(|other| other.key.kind.as_str() != *kind || &*other.key.name == "gw");
            others.len() == resources.len() || snapshot(&others) == complete
        });
    }
    assert!(
        missing.is_empty(),
        "no golden snapshot depends on the kinds {missing:?}: add a case to tests/golden, or list a \
         kind that cannot affect a gateway in KINDS_WITHOUT_EFFECT"
    );
}

#[test]
fn ir_of_sidecars_and_zone_proxies_matches_golden_files() {
    let (resources, _) = parse_resources(include_str!("../golden/mesh/resources.yaml"));
    let mut index = Index::new("east").with_placeholders();
    index.apply(changes(&resources));
    let report = &mut Diagnostics::default();
    let ids = resources
        .iter()
        .filter_map(|resource| ProxyId::from_key(&resource.key));
    for id in ids {
        let ir = if let Some(view) = index.ingress(&id) {
            json!(zone_proxy::ingress(&view, report))
        } else if let Some(view) = index.egress(&id) {
            json!(zone_proxy::egress(&view, |_| true, None, report))
        } else {
            let view = index.sidecar(&id).unwrap();
            json!(
                SidecarTranslator::new(&view, ProxyHost::ASSUMED, report).translate(false, report)
            )
        };
        settings("../golden/mesh")
            .bind(|| insta::assert_yaml_snapshot!(format!("{}.ir", id.name), ir));
    }
    assert!(report.is_clean(), "{report:?}");
}
