//! Reads `rules.txt`, whose header describes its format.

use std::collections::BTreeSet;
use std::path::Path;

use http::Method;
use serde_json::json;
use torii_resource::registry::{KINDS, by_name};
use torii_resource::{Access, Descriptor, Scope};

/// The kinds that the role `route-editor` is meant to write.
const ROUTE_KINDS: [&str; 19] = [
    "AuthenticationPolicy",
    "AuthorizationPolicy",
    "BackendTrafficPolicy",
    "BodyLimitPolicy",
    "CORSPolicy",
    "CompressionPolicy",
    "ErrorPagePolicy",
    "GRPCRoute",
    "GlobalTrafficPolicy",
    "HTTPRoute",
    "HTTPRouteFilter",
    "MeshGatewayRoute",
    "MeshHTTPRoute",
    "MeshTCPRoute",
    "RateLimitPolicy",
    "SessionPersistencePolicy",
    "TCPRoute",
    "TLSRoute",
    "UDPRoute",
];

/// Reads a file, given its path relative to this crate.
pub(super) fn read_file(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// A request, and the roles that are served.
pub(super) struct Case {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: String,
    pub(super) roles: BTreeSet<String>,
    /// Whether an admin's response has a marker.
    pub(super) shows_markers: bool,
}

struct Rule {
    /// The only control plane to which the rule applies.
    server: Option<String>,
    /// The method and the path, as in the OpenAPI document.
    operation: String,
    case: Case,
}

pub(super) struct Rules(Vec<Rule>);

impl Rules {
    pub(super) fn parse(text: &str) -> Self {
        let mut rules = Vec::new();
        let mut roles = BTreeSet::new();
        for line in text
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            if let Some(header) = line.strip_prefix('[') {
                roles = header
                    .trim_end_matches(']')
                    .split_whitespace()
                    .map(str::to_owned)
                    .collect();
                assert!(
                    roles
                        .iter()
                        .all(|role| super::ROLES.contains(&role.as_str())),
                    "{line}"
                );
                continue;
            }
            let (flag, request) = line.split_at(2);
            let mut words = request.split(' ').peekable();
            let server = words.next_if(|word| matches!(*word, "global" | "zone"));
            let method = words.next().unwrap();
            let path = words.next().unwrap();
            let template = fill(path.split('?').next().unwrap(), |name, _| {
                format!("{{{name}}}")
            });
            rules.push(Rule {
                server: server.map(str::to_owned),
                operation: format!("{method} {template}"),
                case: Case {
                    method: method.parse().unwrap(),
                    path: path.to_owned(),
                    body: Vec::from_iter(words).join(" "),
                    roles: roles.clone(),
                    shows_markers: flag == "! ",
                },
            });
        }
        Self(rules)
    }

    /// Returns the operations that rules name one by one.
    pub(super) fn operations(&self) -> impl Iterator<Item = &str> {
        let operations = self.0.iter().map(|rule| rule.operation.as_str());
        operations.filter(|operation| !operation.contains('<'))
    }

    /// Returns the requests for an operation. `revision` created the other team's resources.
    pub(super) fn cases(&self, server: &str, operation: &str, revision: u64) -> Vec<Case> {
        let (method, template) = operation.split_once(' ').unwrap();
        let of_kind = kind_of(template);
        let by_class = of_kind.map(|(kind, collection)| {
            let class = match kind.access {
                Access::Admin => "<secrets>",
                _ if ROUTE_KINDS.contains(&kind.name) => "<routes>",
                _ => "<others>",
            };
            format!("{method} {class}{}", &template[collection.len()..])
        });
        let rules = self.0.iter().filter(|rule| {
            rule.server.as_ref().is_none_or(|only| only == server)
                && (rule.operation == operation || Some(&rule.operation) == by_class.as_ref())
        });
        let cases = rules.map(|Rule { case, .. }| {
            let mut path = case.path.clone();
            let mut body = case.body.clone();
            if let Some((kind, _)) = of_kind.filter(|_| path.starts_with('<')) {
                template.clone_into(&mut path);
                // A document must parse before it can be denied.
                let mut document = json!({"type": kind.name, "name": "no-such.other"});
                if kind.scope == Scope::Mesh {
                    document["mesh"] = "default".into();
                }
                if by_name(kind.name).unwrap().has_spec_field() {
                    document["spec"] = json!({});
                }
                body = document.to_string();
            }
            let path = fill(&path, |name, value| match (name, value) {
                (_, Some(value)) => value.to_owned(),
                ("mesh", None) => "default".to_owned(),
                ("name", None) => "no-such.other".to_owned(),
                ("revision" | "revisions", None) => revision.to_string(),
                ("before", None) => (revision - 1).to_string(),
                _ => "1".to_owned(),
            });
            Case {
                method: case.method.clone(),
                path,
                body: if body.is_empty() {
                    "{}".to_owned()
                } else {
                    body
                },
                roles: case.roles.clone(),
                shows_markers: case.shows_markers,
            }
        });
        cases.collect()
    }
}

/// Replaces each `{name}` and `{name=value}` in a path.
fn fill(path: &str, replace: impl Fn(&str, Option<&str>) -> String) -> String {
    let mut parts = path.split('{');
    let mut filled = parts.next().unwrap().to_owned();
    for part in parts {
        let (parameter, rest) = part.split_once('}').unwrap();
        let (name, value) = parameter.split_once('=').unzip();
        filled += &replace(name.unwrap_or(parameter), value);
        filled += rest;
    }
    filled
}

/// Returns the kind and the path of its collection, if `template` is that path or an item's.
fn kind_of(template: &str) -> Option<(&'static Descriptor, &str)> {
    let collection = template.strip_suffix("/{name}").unwrap_or(template);
    let plural = collection
        .strip_prefix("/meshes/{mesh}")
        .unwrap_or(collection);
    let plural = plural.strip_prefix('/')?;
    let mut kinds = KINDS.iter().map(|kind| &kind.descriptor);
    let kind = kinds.find(|kind| kind.plural == plural || kind.aliases.contains(&plural))?;
    Some((kind, collection))
}
