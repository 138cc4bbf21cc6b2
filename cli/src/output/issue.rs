//! Formats the problems of a status, one per line.

use torii_api_types::status::{ReportedProblem, Severity, Status};
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, ResourceKey};

use super::terminal::TextStyle;

/// Formats a problem as a line that starts with `error:` or `warning:`, without a final newline.
pub(crate) fn line(problem: &ReportedProblem, color: bool) -> String {
    let style = match problem.severity {
        Severity::Error => TextStyle::Bad,
        Severity::Warning => TextStyle::Warning,
    };
    let label = style.apply(&format!("{}:", problem.severity.as_str()), color);
    // The reason can come from a proxy. Indenting it keeps it from imitating other lines.
    format!("{label} {problem}").replace('\n', "\n    ")
}

/// Lists the problems of one resource without repeating its name. For a zone, this lists all
/// problems in it.
pub(crate) fn for_resource(status: &Status, key: &ResourceKey) -> Vec<String> {
    let is_zone = key.kind.as_str() == Zone::DESCRIPTOR.name;
    let problems = status
        .problems
        .iter()
        .filter(|problem| is_zone && problem.zone == key.name || problem.involves(key));
    without_name(problems, key)
}

/// Formats problems, without the name of the resource `key`.
pub(crate) fn without_name<'a>(
    problems: impl IntoIterator<Item = &'a ReportedProblem>,
    key: &ResourceKey,
) -> Vec<String> {
    let format = |problem: &ReportedProblem| {
        let mut problem = problem.clone();
        if problem.is_about(key) {
            problem.resource = None;
            problem.subject.clear();
        }
        line(&problem, false)
    };
    problems.into_iter().map(format).collect()
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::{ProxyState, ReportedProxy, ReportedZone};
    use torii_resource::kinds::{Dataplane, MeshGateway};

    use super::*;

    #[test]
    fn resource_issues_combine_global_and_zone_reports() {
        let problem = |resource: &ResourceKey, reason: &str| ReportedProblem {
            resource: Some(resource.clone()),
            reason: reason.to_owned(),
            ..ReportedProblem::default()
        };
        let edge = &ResourceKey::of::<MeshGateway>("default", "edge");
        let status = Status {
            problems: vec![
                problem(edge, "filtered"),
                problem(&ResourceKey::of::<Zone>("", "east"), "disconnected"),
            ],
            zones: vec![ReportedZone {
                name: "east".to_owned(),
                connected: Some(true),
                fence_reason: "another global".to_owned(),
                proxies: vec![ReportedProxy {
                    id: "default/edge-1".to_owned(),
                    state: ProxyState::Disconnected,
                    reason: "killed".to_owned(),
                    services: vec!["edge".to_owned()],
                    ..ReportedProxy::default()
                }],
                problems: vec![problem(edge, "no certificate")],
                ..ReportedZone::default()
            }],
            ..Status::default()
        };
        let status = status.collect_problems();
        let lines = |key: ResourceKey| for_resource(&status, &key);
        assert_eq!(
            lines(ResourceKey::of::<MeshGateway>("default", "edge")),
            ["warning: filtered", "warning: zone east: no certificate"]
        );
        let disconnected = "error: zone east, default/edge-1: disconnected: killed";
        assert_eq!(
            lines(ResourceKey::of::<Dataplane>("default", "edge-1")),
            [disconnected]
        );
        let zone = lines(ResourceKey::of::<Zone>("", "east"));
        assert!(
            zone.contains(&"error: zone east: fenced: another global".to_owned()),
            "{zone:?}"
        );
        assert!(zone.contains(&disconnected.to_owned()), "{zone:?}");
    }
}
