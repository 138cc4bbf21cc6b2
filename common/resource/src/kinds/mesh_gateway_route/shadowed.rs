//! Warns about unreachable matches within one route. Shadowing by other routes is detected in the
//! zones, which see all routes.

use torii_proto::kuma::mesh::v1alpha1::MeshGatewayRoute as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use super::validate::HTTP_RULES;
use crate::http_match::{HttpMatch, MatchRank, find_shadowed, unsatisfiable_reason};
use crate::validation::FieldChecker;

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(Route::Http(http)) = spec.conf.as_ref().and_then(|conf| conf.route.as_ref()) else {
        return;
    };
    let rules = http.rules.iter().enumerate();
    let mut matches: Vec<_> = rules
        .flat_map(|(i, rule)| {
            let matches = rule.matches.iter().enumerate();
            matches.map(move |(j, route_match)| (HttpMatch::from(route_match), i, j))
        })
        .collect();
    let mut warn = |rule: usize, position: usize, reason: String| {
        checker
            .at_index(HTTP_RULES, rule)
            .at_index("matches", position)
            .reject("", reason);
    };
    for (route_match, i, j) in &matches {
        if let Some(reason) = unsatisfiable_reason(route_match) {
            warn(*i, *j, format!("can never match: {reason}"));
        }
    }
    matches.sort_by(|left, right| left.0.rank().cmp(&right.0.rank()));
    let ranks: Vec<MatchRank<'_>> = matches
        .iter()
        .map(|(route_match, ..)| route_match.rank())
        .collect();
    for (later, earlier) in find_shadowed(&ranks, |index| &matches[index].0) {
        let (_, i, j) = matches[later];
        let (_, earlier_rule, earlier_match) = matches[earlier];
        let explanation = ranks[later].explain_order(&ranks[earlier]);
        let reason = format!(
            "can never match: it is shadowed by {HTTP_RULES}[{earlier_rule}].matches[{earlier_match}], which takes precedence: {}",
            explanation.unwrap_or("equal matches keep their document order")
        );
        warn(i, j, reason);
    }
}
