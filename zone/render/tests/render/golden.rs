//! Golden tests. Each `tests/golden/<case>.yaml` has its snapshot next to it.
//!
//! The first line of an input lists the sections of the snapshot, for example
//! `# shows: routes notes`.

use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use torii_render::{ConfigDocument, RedactionMode, Rendered};

use crate::support::{golden_inputs, golden_resources, problem_lines, render_gateway_proxy};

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
            "secrets" => json!(document.secrets),
            "runtimes" => json!(document.runtimes),
            "errors" => json!(problem_lines(&rendered.errors)),
            "notes" => json!(problem_lines(&rendered.notes)),
            "uses" => dependencies(rendered),
            other => panic!("unknown snapshot section {other}"),
        };
        sections.insert(section.to_owned(), value);
    }
    Value::Object(sections)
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

#[test]
fn rendered_config_matches_golden_files() {
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path("../golden");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    // Other crates in the workspace may enable the serde_json feature that preserves key order.
    settings.set_sort_maps(true);
    for (name, input) in golden_inputs() {
        let rendered = render_gateway_proxy(&golden_resources(&input), "gw");
        let first = input.lines().next().unwrap();
        let shows = first
            .strip_prefix("# shows: ")
            .unwrap_or_else(|| panic!("{name}: '# shows: …' is missing"));
        settings.set_description(input.clone());
        settings.bind(|| insta::assert_yaml_snapshot!(name, snapshot_sections(&rendered, shows)));
    }
}
