//! Checks that the table is complete, and generates the feature matrix from it.

use torii_resource::edge::policy_kind;
use torii_resource::registry::KINDS;
use torii_testing::reference_page;

use super::table::{Row, Table};
use crate::traffic::table_forms::Api;

const INTRODUCTION: &str = "\
This page compares the three kinds of route that a gateway can have. A test checks each row for each kind, and for each
form of route table: plain tables, tables per host or path, and matcher trees. The forms never
differ. On a TCP listener, the last two kinds stand for MeshTCPRoute and TCPRoute.

The last column says what the test looks at: requests to a real Envoy, Envoy's configuration, or the errors and warnings of
`torii status` and the conditions of routes. [Defaults](defaults.md) gives the reason for each default, and how to change it.";

/// Returns each row of the tables in `defaults.md` as `HEADING: FIRST CELL`.
fn documented_defaults() -> Vec<String> {
    let path = reference_page::root().join("docs/reference/defaults.md");
    let page = std::fs::read_to_string(path).unwrap();
    let mut defaults = Vec::new();
    for section in page.split("\n## ") {
        let heading = section.lines().next().unwrap();
        for table in section.split("\n\n").filter(|block| block.starts_with('|')) {
            let cells = table
                .lines()
                .skip(2)
                .map(|row| row.split('|').nth(1).unwrap());
            defaults.extend(cells.map(|cell| format!("{heading}: {}", cell.trim())));
        }
    }
    defaults
}

/// Returns the default whose name is `start`, or else the only one whose name starts with it.
fn find_default<'a>(defaults: &'a [String], start: &str) -> &'a str {
    if let Some(name) = defaults.iter().find(|name| *name == start) {
        return name;
    }
    let found: Vec<_> = defaults
        .iter()
        .filter(|name| name.starts_with(start))
        .collect();
    assert_eq!(
        found.len(),
        1,
        "{start:?} must name one row of defaults.md: {found:?}"
    );
    found[0]
}

#[test]
fn table_has_every_default() {
    let table = Table::read();
    let defaults = documented_defaults();
    let named: Vec<_> = table
        .rows()
        .flat_map(|row| &row.defaults)
        .chain(table.not_compared.keys())
        .map(|start| find_default(&defaults, start))
        .collect();
    let missing: Vec<_> = defaults
        .iter()
        .filter(|name| !named.contains(&name.as_str()))
        .collect();
    assert!(missing.is_empty(), "add to parity/table.yaml: {missing:#?}");
}

#[test]
fn table_has_every_policy() {
    let table = Table::read();
    let resources = table.rows().flat_map(|row| &row.given.resources);
    let mut used: Vec<_> = resources
        .filter_map(|fields| fields["type"].as_str())
        .collect();
    // These are the routes of the second column.
    used.extend(["MeshHTTPRoute", "MeshTCPRoute"]);
    let missing: Vec<_> = KINDS
        .iter()
        .filter(|kind| {
            kind.policy.is_some()
                || kind.is_target_ref_policy()
                || policy_kind(kind.descriptor.name).is_some()
        })
        .map(|kind| kind.descriptor.name)
        .filter(|kind| !used.contains(kind))
        .collect();
    assert!(missing.is_empty(), "add to parity/table.yaml: {missing:?}");
}

fn cells(row: &Row) -> [String; 5] {
    let [first, second, third] = Api::ALL.map(|api| match row.differs.get(&api) {
        None => "Yes".to_owned(),
        Some(difference) if row.applies_to(api) => format!("**No.** {}", difference.reason),
        Some(difference) => format!("Not available. {}", difference.reason),
    });
    let expected = &row.expect;
    let checks: Vec<_> = [
        (!expected.requests.is_empty()).then_some("requests"),
        (!expected.config.is_empty() || expected.same_listeners).then_some("configuration"),
        (!expected.reports.is_empty()).then_some("status"),
    ]
    .into_iter()
    .flatten()
    .collect();
    assert!(!checks.is_empty(), "{} expects nothing", row.name);
    [row.name.clone(), first, second, third, checks.join(", ")]
}

#[test]
fn feature_matrix_is_up_to_date() {
    let table = Table::read();
    let defaults = documented_defaults();
    let mut blocks = vec!["# Feature matrix".to_owned(), INTRODUCTION.to_owned()];
    for section in &table.sections {
        let header = [
            "Behavior",
            "MeshGatewayRoute",
            "MeshHTTPRoute",
            "HTTPRoute",
            "Checked in",
        ];
        blocks.push(format!("## {}", section.title));
        blocks.push(reference_page::table(
            header,
            section.rows.iter().map(cells),
        ));
    }
    let others = table
        .not_compared
        .iter()
        .map(|(start, reason)| [find_default(&defaults, start).to_owned(), reason.clone()]);
    blocks.push("## Defaults that are not compared".to_owned());
    blocks.push(reference_page::table(["Default", "Reason"], others));
    reference_page::check("feature-matrix.md", &blocks);
}
