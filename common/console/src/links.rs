//! URLs of the console's pages, and the quoting of CLI commands.

use torii_api_types::gateway_routes::ListedResource;
use torii_api_types::status::{ProblemCategory, ReportedProblem};
use torii_resource::http_path::encode_segment;
use torii_resource::registry;

/// Appends the parameters that are not empty.
pub(crate) fn with_query(path: &str, parameters: &[(&str, &str)]) -> String {
    let present = parameters.iter().filter(|(_, value)| !value.is_empty());
    let pairs =
        present.map(|(name, value)| format!("{}={}", encode_segment(name), encode_segment(value)));
    match pairs.collect::<Vec<_>>().join("&") {
        query if query.is_empty() => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

pub(crate) fn zone(name: &str) -> String {
    with_query("/gui/zone", &[("name", name)])
}

pub(crate) fn proxy(zone: &str, id: &str) -> String {
    with_query("/gui/proxy", &[("zone", zone), ("id", id)])
}

/// An empty `zone` means all zones.
pub(crate) fn gateway(mesh: &str, name: &str, zone: &str) -> String {
    with_query(
        "/gui/gateway",
        &[("mesh", mesh), ("name", name), ("zone", zone)],
    )
}

pub(crate) fn resource(kind: &str, mesh: &str, name: &str) -> String {
    with_query(
        "/gui/resource",
        &[("kind", kind), ("mesh", mesh), ("name", name)],
    )
}

pub(crate) fn listed(listed: &ListedResource) -> String {
    resource(&listed.kind, &listed.mesh, &listed.name)
}

pub(crate) fn rollout(name: &str) -> String {
    with_query("/gui/rollout", &[("name", name)])
}

pub(crate) fn revision(revision: u64) -> String {
    format!("/gui/revision?number={revision}")
}

/// Returns the page on which a problem can be investigated.
pub(crate) fn problem(problem: &ReportedProblem) -> Option<String> {
    let named = problem
        .resource
        .as_ref()
        .filter(|key| registry::by_name(key.kind.as_str()).is_some() && !key.name.is_empty());
    match (problem.category(), named) {
        (ProblemCategory::Proxy, _) => Some(proxy(&problem.zone, &problem.proxy)),
        (ProblemCategory::ControlPlane, _) | (_, None) => {
            (!problem.zone.is_empty()).then(|| zone(&problem.zone))
        }
        (_, Some(key)) => Some(resource(key.kind.as_str(), &key.mesh, &key.name)),
    }
}

/// Joins the words of a command, quoting those that a shell would interpret.
pub(crate) fn command(words: &[&str]) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@,".contains(c);
    let quoted = words.iter().map(|word| {
        if word.chars().all(is_plain) {
            (*word).to_owned()
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    });
    quoted
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_add_parameters_or_commands() {
        assert_eq!(zone("a&b=c"), "/gui/zone?name=a%26b%3Dc");
        assert_eq!(command(&["torii", "", "it's; ls"]), r"torii 'it'\''s; ls'");
    }
}
