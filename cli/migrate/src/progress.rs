//! Derives where a migration stands, and its next step, from the status of the global control plane.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};
use torii_api_types::status::{
    ProblemCode, ProxyState, ReportedProxy, ReportedZone, Status, ZoneKind, product_version,
};
use torii_client::sanitize;
use torii_client::table::TextTable;
use torii_client::terminal::TextStyle;
use torii_index::ProxyId;

use super::{check_version, single_zone};

const IMPORT: &str = "import Kuma's resources with `torii migrate --from URL`";
const CONNECT: &str = "allow each Kuma zone with --kds-unauthenticated-zone, set its KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS to this control plane, and restart it";
const START_ZONE: &str = "start a Torii zone with `torii zone run`";
const SINGLE_ZONE_DONE: &str =
    "move the load balancer to Torii's gateways, and then stop Kuma's proxies and control plane";
const DONE: &str = "stop Kuma's global control plane, and remove --kds-unauthenticated-zone once you no longer need the way back";

/// The state of a migration.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MigrationProgress {
    /// Whether the global control plane has a mesh from Kuma.
    imported: bool,
    zones: Vec<ZoneProgress>,
    /// The services of a single-zone Kuma that have no proxy in Torii, as `MESH/SERVICE`.
    missing_services: BTreeSet<String>,
    /// Whether every zone runs Torii and serves its proxies. They may still run under `kuma-dp`.
    pub complete: bool,
    next: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ZoneProgress {
    name: String,
    product: ZoneKind,
    version: String,
    stage: Stage,
    /// The proxies that run under `kuma-dp`. `None` if the zone does not report its proxies.
    kuma_dp: Option<Vec<String>>,
    /// The proxies that have not acknowledged their configuration.
    waiting: Vec<String>,
    /// The proxies of the Kuma zone that have not moved, each with the reason and the time left.
    missing: BTreeMap<String, String>,
    /// Why the zone is at this stage. Empty if there is nothing to add.
    reason: String,
}

/// The stage of a zone. The first one needs attention first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Stage {
    /// A second control plane claims the name, and is rejected.
    Contested,
    /// Runs a version of Kuma that Torii does not know.
    Unsupported,
    /// Runs Torii, which waits for the resources of the Kuma zone.
    Importing,
    /// Is not connected.
    Disconnected,
    /// Runs Kuma, and receives no changes until it is adopted.
    Held,
    /// Runs Torii, and a proxy has yet to acknowledge its configuration.
    Reconnecting,
    /// Runs Kuma, and syncs from Torii.
    Adopted,
    /// Runs Torii, which has no proxy at all, or none for a service of a single-zone Kuma.
    Incomplete,
    /// Runs Torii, and serves its proxies.
    Moved,
}

impl MigrationProgress {
    /// `meshes` are in Universal format. `services` are those that the import of a single zone recorded.
    pub fn new(status: &Status, meshes: &[Value], services: BTreeSet<String>) -> Self {
        // The import gives each mesh this setting.
        let imported = meshes
            .iter()
            .any(|mesh| mesh["skipCreatingInitialPolicies"] == json!(["*"]));
        let is_single_zone = !services.is_empty();
        let missing_services = single_zone::missing(services, status);
        let has_proxies = status.zones.iter().any(|zone| !zone.proxies.is_empty());
        let mut zones: Vec<_> = status.zones.iter().map(ZoneProgress::new).collect();
        for zone in &mut zones {
            if zone.stage == Stage::Moved && (!has_proxies || !missing_services.is_empty()) {
                zone.stage = Stage::Incomplete;
            }
        }
        let first = zones.iter().min_by_key(|zone| zone.stage);
        let next = match first {
            None if is_single_zone => START_ZONE.to_owned(),
            Some(zone) if is_single_zone && zone.stage == Stage::Moved => {
                SINGLE_ZONE_DONE.to_owned()
            }
            Some(zone) if is_single_zone => next_step(zone, &zones),
            None if imported => CONNECT.to_owned(),
            None => IMPORT.to_owned(),
            Some(zone) if matches!(zone.stage, Stage::Held | Stage::Incomplete) && !imported => {
                IMPORT.to_owned()
            }
            Some(zone) => next_step(zone, &zones),
        };
        Self {
            imported,
            complete: first.is_some_and(|zone| zone.stage == Stage::Moved),
            next,
            missing_services,
            zones,
        }
    }

    /// Renders the table of zones and the next step.
    pub fn render(&self, color: bool) -> String {
        let headers = ["ZONE", "PRODUCT", "VERSION", "STAGE", "KUMA-DP", "REASON"];
        let mut table = TextTable::new(&headers, color);
        let mut missing = TextTable::new(&["MISSING", "ZONE", "REASON"], color);
        for zone in &self.zones {
            for (proxy, reason) in &zone.missing {
                missing.plain_row([proxy, &zone.name, reason].map(String::as_str));
            }
            let on_kuma_dp = match (&zone.kuma_dp, zone.product) {
                (Some(proxies), _) => proxies.len().to_string(),
                (None, ZoneKind::Kuma) => "all".to_owned(),
                (None, _) => String::new(),
            };
            let style = match zone.stage {
                Stage::Moved => TextStyle::Good,
                Stage::Contested | Stage::Unsupported | Stage::Disconnected => TextStyle::Bad,
                _ => TextStyle::Warning,
            };
            let stage = format!("{:?}", zone.stage).to_lowercase();
            table.row([
                (zone.name.as_str(), None),
                (zone.product.as_str(), None),
                (zone.version.as_str(), None),
                (stage.as_str(), Some(style)),
                (on_kuma_dp.as_str(), None),
                (zone.reason.as_str(), None),
            ]);
        }
        for service in &self.missing_services {
            missing.plain_row([
                service.as_str(),
                "",
                "this service of Kuma has no proxy in Torii",
            ]);
        }
        let global = if self.imported {
            "has Kuma's resources"
        } else {
            "has no mesh from Kuma"
        };
        let zones = if table.is_empty() {
            "No zone has connected.".to_owned()
        } else {
            format!("{}\n{}", table.render(), missing.render_unless_empty())
        };
        format!(
            "The global control plane {global}.\n\n{}\n\nNext: {}",
            zones.trim_end(),
            sanitize::single_line(&self.next)
        )
    }
}

impl ZoneProgress {
    fn new(zone: &ReportedZone) -> Self {
        let ids = |is_listed: fn(&ReportedProxy) -> bool| -> Vec<_> {
            let proxies = zone.proxies.iter().filter(|proxy| is_listed(proxy));
            proxies.map(|proxy| proxy.id.clone()).collect()
        };
        let has = |code: ProblemCode| zone.problems.iter().find(|problem| problem.code == code);
        let waiting = ids(|proxy| proxy.state != ProxyState::Acknowledged);
        let mut missing = BTreeMap::new();
        for problem in &zone.problems {
            if problem.code == ProblemCode::ProxyNotMoved
                && let Some(id) = problem.resource.as_ref().and_then(ProxyId::from_key)
            {
                missing.insert(id.to_string(), problem.reason.clone());
            }
        }
        let is_kuma = zone.kind == ZoneKind::Kuma;
        let (stage, reason) = if zone.connected != Some(true) {
            (Stage::Disconnected, zone.disconnect_reason.clone())
        } else if let Some(problem) = has(ProblemCode::DuplicateZoneName) {
            (Stage::Contested, problem.reason.clone())
        } else if is_kuma {
            match check_version(&zone.version) {
                Err(reason) => (Stage::Unsupported, reason),
                Ok(()) if zone.fence_reason.is_empty() => (Stage::Adopted, String::new()),
                Ok(()) => (Stage::Held, String::new()),
            }
        } else if let Some(problem) = has(ProblemCode::KumaCertificateMissing) {
            (Stage::Importing, problem.reason.clone())
        } else if has(ProblemCode::TakeoverPending).is_some() {
            (Stage::Importing, String::new())
        } else if !missing.is_empty() {
            let reason = format!("waits for {} of Kuma's proxies", missing.len());
            (Stage::Reconnecting, reason)
        } else if let Some(problem) = has(ProblemCode::ProxyNotMoved) {
            (Stage::Reconnecting, problem.reason.clone())
        } else if let Some(first) = waiting.first() {
            let count = waiting.len();
            let total = zone.proxies.len();
            let reason = format!("{count} of {total} proxies are not in sync, such as {first}");
            (Stage::Reconnecting, reason)
        } else if zone.revision == 0 {
            let reason = "the zone has not reported yet".to_owned();
            (Stage::Reconnecting, reason)
        } else {
            (Stage::Moved, String::new())
        };
        let kuma_dp = ids(|proxy| proxy.agent_version.starts_with("kuma-dp "));
        Self {
            name: zone.name.clone(),
            product: zone.kind,
            version: product_version(&zone.version).to_owned(),
            stage,
            kuma_dp: zone.reports_proxies().then_some(kuma_dp),
            waiting,
            missing,
            reason,
        }
    }
}

/// Returns what to do about `zone`, which is the first of `zones` to need attention.
fn next_step(zone: &ZoneProgress, zones: &[ZoneProgress]) -> String {
    let name = &zone.name;
    match zone.stage {
        Stage::Contested => format!(
            "two control planes claim the name {name}; stop every instance of the one that you are replacing"
        ),
        Stage::Unsupported => format!("run Kuma 2.x in zone {name}"),
        Stage::Importing if !zone.reason.is_empty() => zone.reason.clone(),
        Stage::Importing => {
            format!("run `torii migrate take-over {name} -f {name}.yaml --context {name}`")
        }
        Stage::Disconnected if zone.product == ZoneKind::Kuma => format!(
            "start Torii in place of Kuma with `torii zone run --name {name} --kuma-cert-file FILE --kuma-key-file FILE` or, on Kubernetes, the chart's controlPlane.replaceKuma, or start kuma-cp again. If a zone with another name has replaced it, run `torii delete zone {name}`"
        ),
        Stage::Disconnected => format!(
            "start the control plane of zone {name}. To go back to Kuma, first run `torii migrate accept-kuma-zone {name}`"
        ),
        Stage::Held => {
            let held: Vec<_> = zones
                .iter()
                .filter(|zone| zone.stage == Stage::Held)
                .map(|zone| zone.name.as_str())
                .collect();
            format!(
                "once every Kuma zone is listed, run `torii migrate adopt-zone {} --from URL --accept`",
                held.join(" ")
            )
        }
        Stage::Reconnecting => format!(
            "wait for the proxies of zone {name}, which try to connect every 30 seconds, and keep Kuma for the way back; `torii status` has the reason for each"
        ),
        Stage::Adopted => format!(
            "export zone {name} with `{} > {name}.yaml` or, on Kubernetes, with `kubectl get` as the guide shows, and run `torii migrate take-over {name} -f {name}.yaml --check`. If that passes, stop its kuma-cp",
            super::takeover::EXPORT
        ),
        Stage::Incomplete => format!(
            "run `torii migrate --from URL --context {name} --zone KUMA_ZONE` if you have not, and start a proxy for each of Kuma's services and gateways in zone {name}"
        ),
        Stage::Moved => {
            let left = zones.iter().filter_map(|zone| zone.kuma_dp.as_ref());
            match left.map(Vec::len).sum::<usize>() {
                0 => DONE.to_owned(),
                count => format!(
                    "{DONE}. You can replace the remaining kuma-dp processes ({count}) with `torii dp run` at any time"
                ),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::ReportedProblem;

    use super::*;

    fn zone(name: &str, kind: ZoneKind, change: impl FnOnce(&mut ReportedZone)) -> ReportedZone {
        let mut zone = ReportedZone {
            name: name.to_owned(),
            connected: Some(true),
            kind,
            version: "2.14.3".to_owned(),
            revision: 1,
            ..ReportedZone::default()
        };
        change(&mut zone);
        zone
    }

    fn progress(is_imported: bool, zones: Vec<ReportedZone>) -> MigrationProgress {
        let mesh = json!({"skipCreatingInitialPolicies": is_imported.then_some(["*"])});
        let status = Status {
            zones,
            ..Status::default()
        };
        MigrationProgress::new(&status, &[mesh], BTreeSet::new())
    }

    #[test]
    fn global_steps_come_before_those_of_the_zones() {
        let held = |name| zone(name, ZoneKind::Kuma, |zone| zone.fence_reason.push('!'));
        assert_eq!(progress(false, Vec::new()).next, IMPORT);
        assert_eq!(progress(false, vec![held("east")]).next, IMPORT);
        let imported = progress(true, Vec::new());
        assert_eq!((&*imported.next, imported.complete), (CONNECT, false));
        let next = progress(true, vec![held("east"), held("west")]).next;
        assert!(next.contains("adopt-zone east west --from"), "{next}");
    }

    #[test]
    fn zone_in_the_middle_of_a_step_comes_before_the_others() {
        let problem = |code| {
            move |zone: &mut ReportedZone| zone.problems = vec![ReportedProblem::error(code, "")]
        };
        let stop = |zone: &mut ReportedZone| zone.connected = Some(false);
        let kuma = ZoneKind::Kuma;
        let torii = ZoneKind::Torii;
        for (west, expected) in [
            (zone("west", kuma, |_| ()), "export zone east"),
            (zone("west", torii, |_| ()), "export zone east"),
            (
                zone("west", kuma, problem(ProblemCode::DuplicateZoneName)),
                "claim the name west",
            ),
            (
                zone("west", kuma, |zone| zone.version.insert(0, '1')),
                "run Kuma 2.x in zone west",
            ),
            (zone("west", kuma, stop), "zone run --name west"),
            (zone("west", torii, stop), "accept-kuma-zone west"),
            (
                zone("west", torii, problem(ProblemCode::TakeoverPending)),
                "--context west",
            ),
            (
                zone("west", torii, |zone| zone.revision = 0),
                "wait for the proxies",
            ),
            (
                zone("west", torii, |zone| {
                    zone.proxies.push(ReportedProxy::default());
                }),
                "wait for the proxies",
            ),
        ] {
            let progress = progress(true, vec![zone("east", kuma, |_| ()), west]);
            assert!(progress.next.contains(expected), "{progress:#?}");
            assert!(!progress.complete);
        }
    }

    #[test]
    fn migration_is_complete_while_proxies_still_run_under_kuma_dp() {
        let proxies = ["kuma-dp 2.14.3", "0.1.0"].map(|version| ReportedProxy {
            state: ProxyState::Acknowledged,
            agent_version: version.to_owned(),
            ..ReportedProxy::default()
        });
        let east = zone("east", ZoneKind::Torii, |zone| {
            zone.proxies = proxies.into()
        });
        let progress = progress(true, vec![east]);
        assert!(progress.complete);
        assert!(progress.next.contains("processes (1)"), "{progress:#?}");
    }

    #[test]
    fn zone_has_not_moved_while_a_proxy_of_kuma_is_missing() {
        let key = ProxyId::ingress("in").key();
        let problem = ReportedProblem::error(ProblemCode::ProxyNotMoved, "wrong token").about(&key);
        let east = zone("east", ZoneKind::Torii, |zone| zone.problems.push(problem));
        let progress = progress(true, vec![east]);
        assert_eq!(progress.zones[0].stage, Stage::Reconnecting);
        let table = progress.render(false);
        assert!(
            table.contains("ZoneIngress/in  east  wrong token"),
            "{table}"
        );
    }

    #[test]
    fn zone_has_not_moved_while_missing_proxies_are_unknown() {
        let problem = ReportedProblem::error(ProblemCode::ProxyNotMoved, "unreadable");
        let east = zone("east", ZoneKind::Torii, |zone| zone.problems.push(problem));
        assert_eq!(
            progress(true, vec![east]).zones[0].stage,
            Stage::Reconnecting
        );
    }

    #[test]
    fn single_zone_has_moved_once_each_service_has_a_proxy() {
        let east = zone("east", ZoneKind::Torii, |_| ());
        assert!(!progress(true, vec![east.clone()]).complete);
        let services = BTreeSet::from(["m/edge", "m/web"].map(str::to_owned));
        let check = |status: &Status| MigrationProgress::new(status, &[], services.clone());
        let mut status = Status::default();
        assert_eq!(check(&status).next, START_ZONE);
        status.zones.push(east);
        for service in ["edge", "web"] {
            assert_eq!(check(&status).zones[0].stage, Stage::Incomplete);
            status.zones[0].proxies.push(ReportedProxy {
                id: format!("m/{service}-1"),
                state: ProxyState::Acknowledged,
                services: vec![service.to_owned()],
                ..ReportedProxy::default()
            });
        }
        assert!(check(&status).complete);
        assert_eq!(check(&status).next, SINGLE_ZONE_DONE);
    }
}
