//! PURE: who serves a resource, from what the plane tells of its proxies.

use std::collections::BTreeSet;

use torii_resource::ResourceKey;

use crate::conditions::{ConditionStatus, StatusCondition};
use crate::control_plane::{ControlPlaneStatus, ProblemInfo, ProxyInfo};

pub(super) const SERVED: &str = "Served";
/// Proxies and problems that are named in a message.
const NAMED: usize = 5;

/// Returns the condition `Served` of an object that the door refuses: what proxies have is not this.
pub(super) fn unserved(reason: &'static str) -> StatusCondition {
    let message = "it is not accepted; proxies have what was accepted before, if anything";
    StatusCondition::new(SERVED, ConditionStatus::False, reason, message)
}

/// Returns the problems that keep a resource from being served, wholly or in part.
pub(super) fn problems<'a>(
    plane: &'a ControlPlaneStatus,
    key: &ResourceKey,
) -> impl Iterator<Item = &'a ProblemInfo> {
    let name = key.to_string();
    let problems = plane.zones.iter().flat_map(|zone| &zone.problems);
    problems.filter(move |problem| problem.resource == name && problem.severity != "notice")
}

/// Counts the proxies of the mesh that have the resource at this revision, e.g. `2/3`, and says what is in the way of the
/// others.
pub(super) fn served(
    plane: &ControlPlaneStatus,
    key: &ResourceKey,
    revision: u64,
) -> (String, StatusCondition) {
    let say = |truth, reason, message: String| StatusCondition::new(SERVED, truth, reason, message);
    let prefix = format!("{}/", key.mesh);
    let proxies = plane.zones.iter().flat_map(|zone| &zone.proxies);
    let proxies: Vec<_> = proxies
        .filter(|proxy| proxy.id.starts_with(&prefix))
        .collect();
    // What a zone tells of its proxies are revisions of its global, not those of its own store: there the state says it.
    let least = if plane.role == "zone" { 0 } else { revision };
    let (have, others): (Vec<&ProxyInfo>, Vec<&ProxyInfo>) = proxies
        .iter()
        .copied()
        .partition(|proxy| proxy.state == "acknowledged" && proxy.acknowledged >= least);
    let count = format!("{}/{}", have.len(), proxies.len());
    let refused = others
        .iter()
        .find_map(|proxy| Some((&proxy.id, proxy.rejections.first()?)));
    let said = |problem: &ProblemInfo| {
        let colon = if problem.field.is_empty() { "" } else { ": " };
        format!("{}{colon}{}", problem.field, problem.reason)
    };
    let problems: BTreeSet<String> = problems(plane, key).map(said).collect();
    let finding = if let Some((proxy, refusal)) = refused {
        say(
            ConditionStatus::False,
            "Rejected",
            format!("{proxy}: Envoy says: {}", refusal.message),
        )
    } else if !problems.is_empty() {
        let first: Vec<String> = problems.into_iter().take(NAMED).collect();
        say(ConditionStatus::False, "NotServed", first.join("; "))
    } else if proxies.is_empty() {
        say(
            ConditionStatus::Unknown,
            "NoProxies",
            format!("mesh {} has no proxy", key.mesh),
        )
    } else if others.is_empty() {
        say(
            ConditionStatus::True,
            SERVED,
            format!("every proxy has revision {revision}"),
        )
    } else {
        let missing = others.iter().any(|proxy| proxy.state == "missing");
        let (truth, reason) = if missing {
            (ConditionStatus::False, "Missing")
        } else {
            (ConditionStatus::Unknown, "Pending")
        };
        let mut names: Vec<_> = others
            .iter()
            .take(NAMED)
            .map(|proxy| proxy.id.as_str())
            .collect();
        if others.len() > NAMED {
            names.push("others");
        }
        say(truth, reason, format!("not yet: {}", names.join(", ")))
    };
    (count, finding)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn said(
        proxies: serde_json::Value,
        problems: serde_json::Value,
    ) -> (String, &'static str, String) {
        let zones = json!([{ "name": "east", "proxies": proxies, "problems": problems }]);
        let plane = serde_json::from_value(json!({ "role": "global", "zones": zones })).unwrap();
        let key = ResourceKey::new("MeshGateway", "default", "edge");
        let (count, finding) = served(&plane, &key, 7);
        (count, finding.reason, finding.message)
    }

    #[test]
    fn served_is_said_when_every_proxy_of_the_mesh_has_the_revision() {
        let proxy = |id: &str, state: &str, revision| json!({ "id": id, "state": state, "acknowledged": revision });
        let other = proxy("other/a", "missing", 0);
        let rows = [
            (json!([other]), ("0/0", "NoProxies")),
            (
                json!([other, proxy("default/a", "acknowledged", 7)]),
                ("1/1", "Served"),
            ),
            (
                json!([
                    proxy("default/a", "acknowledged", 7),
                    proxy("default/b", "acknowledged", 6)
                ]),
                ("1/2", "Pending"),
            ),
            (
                json!([proxy("default/a", "missing", 7)]),
                ("0/1", "Missing"),
            ),
        ];
        for (proxies, expected) in rows {
            let (count, reason, message) = said(proxies, json!([]));
            assert_eq!((count.as_str(), reason), expected, "{message}");
        }
    }

    #[test]
    fn envoys_own_words_come_first() {
        let rejected = json!([{ "id": "default/a", "state": "rejected", "rejections": [{ "message": "bad regex" }] }]);
        let problem = json!([{ "severity": "outage", "resource": "MeshGateway default/edge", "field": "conf", "reason": "no" }]);
        assert_eq!(
            said(rejected, problem.clone()).2,
            "default/a: Envoy says: bad regex"
        );
        assert_eq!(said(json!([]), problem).2, "conf: no");
    }
}
