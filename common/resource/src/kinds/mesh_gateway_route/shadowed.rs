//! Warns about unreachable matches within one route. Shadowing by other routes is detected in the
//! zones, which see all routes.

use torii_proto::kuma::mesh::v1alpha1::MeshGatewayRoute as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use super::validate::rule_path;
use crate::http_match::{MatchRank, find_shadowed, unsatisfiable_reason};
use crate::violation::Violations;

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some(Route::Http(http)) = spec.conf.as_ref().and_then(|conf| conf.route.as_ref()) else {
        return violations;
    };
    let rules = http.rules.iter().enumerate();
    let mut matches: Vec<_> = rules
        .flat_map(|(i, rule)| {
            let matches = rule.matches.iter().enumerate();
            matches.map(move |(j, route_match)| (MatchRank::new(route_match), i, j, route_match))
        })
        .collect();
    let field = |i: usize, j: usize| format!("{}.matches[{j}]", rule_path(i));
    for (_, i, j, route_match) in &matches {
        if let Some(reason) = unsatisfiable_reason(route_match) {
            violations.add(field(*i, *j), format!("can never match: {reason}"));
        }
    }
    matches.sort_by(|left, right| (&left.0, left.1, left.2).cmp(&(&right.0, right.1, right.2)));
    let ranks: Vec<&MatchRank> = matches.iter().map(|(rank, ..)| rank).collect();
    for (later, earlier) in find_shadowed(&ranks, |index| Some(matches[index].3)) {
        let (_, i, j, _) = matches[later];
        let (_, earlier_rule, earlier_match, _) = matches[earlier];
        let explanation = ranks[later].explain_order(ranks[earlier]);
        let reason = format!(
            "can never match: it is shadowed by {}, which takes precedence: {}",
            field(earlier_rule, earlier_match),
            explanation.unwrap_or("equal matches keep their document order")
        );
        violations.add(field(i, j), reason);
    }
    violations
}
