//! Matches of a route that no request comes to. What other routes take from it is seen where all of them are: in the zones.

use torii_proto::kuma::mesh::v1alpha1::MeshGatewayRoute as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use super::validate::rule_path;
use crate::http_match::{MatchRank, impossible, overshadowed};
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
            matches.map(move |(j, one)| (MatchRank::of(one), i, j, one))
        })
        .collect();
    let field = |i: usize, j: usize| format!("{}.matches[{j}]", rule_path(i));
    for (_, i, j, one) in &matches {
        if let Some(reason) = impossible(one) {
            violations.add(field(*i, *j), format!("can never match: {reason}"));
        }
    }
    matches.sort_by(|one, other| (&one.0, one.1, one.2).cmp(&(&other.0, other.1, other.2)));
    let ranks: Vec<&MatchRank> = matches.iter().map(|(rank, ..)| rank).collect();
    for (later, earlier) in overshadowed(&ranks, |place| Some(matches[place].3)) {
        let (_, i, j, _) = matches[later];
        let (_, rule, number, _) = matches[earlier];
        let why = ranks[later].why_after(ranks[earlier]);
        let reason = format!(
            "can never match: {} takes all its requests, and comes first: {}",
            field(rule, number),
            why.unwrap_or("of equals the first in the document does")
        );
        violations.add(field(i, j), reason);
    }
    violations
}
