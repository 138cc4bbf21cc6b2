//! Follows a Torii zone that takes the name of a Kuma zone, until it has all of that zone's proxies
//! (decision 056).
//!
//! Zones receive the [`ZoneTakeover`]. The list of missing proxies stays here.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use torii_api::resources::system_change;
use torii_api_types::adoption::{ForgetProxiesRequest, ZoneTakeover};
use torii_api_types::status::{
    ProblemCode, ProxyState, ReportedProblem, ReportedProxy, ReportedZone,
};
use torii_kds::insights::InsightKind;
use torii_resource::kinds::Zone;
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey, Stamp};
use torii_store::{Change, Error as StoreError, Proposal, Store, View};

use super::kuma_proxies::proxy_id;
use super::{kuma_settings, recovery};
use crate::status::gossip::SharedStatus;

/// Kind of the lists. It is not in the kind registry, so no zone receives them.
const RECORD_KIND: &str = "MissingKumaProxies";
/// Pause after each update, so that proxies that come back together share a write.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// A proxy of the Kuma zone that has not acknowledged a configuration from Torii.
#[derive(Serialize, Deserialize)]
struct MissingProxy {
    /// The key of its resource in the zone.
    key: ResourceKey,
    /// When its certificate from Kuma expires, if Kuma has reported one.
    expires: Option<Timestamp>,
}

/// The stored state of one takeover.
struct Record {
    takeover: ZoneTakeover,
    /// By proxy ID.
    missing: BTreeMap<String, MissingProxy>,
    /// Whether the stored list cannot be decoded. `missing` is then empty, but any proxy may be missing.
    is_unreadable: bool,
}

fn list_key(zone: &str) -> ResourceKey {
    ResourceKey::new(RECORD_KIND, "", zone)
}

impl Record {
    fn load(view: &View, zone: &str) -> Option<Self> {
        let list = view.get(&list_key(zone))?;
        let missing = serde_json::from_slice::<BTreeMap<String, MissingProxy>>(&list.spec);
        Some(Self {
            is_unreadable: missing.is_err(),
            missing: missing.unwrap_or_default(),
            takeover: ZoneTakeover::from_resource(view.get(&ZoneTakeover::key(zone))?),
        })
    }

    fn is_complete(&self) -> bool {
        self.missing.is_empty() && !self.is_unreadable
    }

    /// Returns the writes that store the record. The hold ends once the zone has sent its resources,
    /// which it does only after the import, or once no proxy is left to take over.
    fn save(mut self, view: &View, zone: &str) -> Vec<Change> {
        if self.is_complete() || recovery::is_sent_by_torii(view, zone) {
            self.takeover.held = false;
        }
        let list = Resource {
            key: list_key(zone),
            labels: [].into(),
            spec: serde_json::json!(self.missing).to_string().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let mut changes = Vec::new();
        for resource in [list, self.takeover.to_resource(zone)] {
            if self.is_unreadable && resource.key == list_key(zone) {
                continue;
            }
            let stored = view.get(&resource.key).map(|stored| &**stored);
            changes.extend(system_change::copy(resource, stored));
        }
        changes
    }
}

/// Returns the keys of all records. Restoring an older backup must not drop them.
pub(crate) fn keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(RECORD_KIND)
        .flat_map(|list| [list.key.clone(), ZoneTakeover::key(&list.key.name)])
}

/// Returns the writes that start a takeover, or none unless a Kuma zone has left proxies under this
/// name. `insights` are the last that it reported.
pub(super) fn begin(
    view: &View,
    zone: &str,
    insights: &[ReportedProxy],
    now: Timestamp,
) -> Vec<Change> {
    if recovery::is_sent_by_torii(view, zone) {
        return Vec::new();
    }
    let mut expirations = BTreeMap::new();
    for insight in insights {
        if let Ok(unix_ms @ 1..) = i64::try_from(insight.activity.certificate_expires_at_unix_ms)
            && let Ok(time) = Timestamp::from_millisecond(unix_ms)
        {
            expirations.insert(insight.id.as_str(), time);
        }
    }
    let mut missing = BTreeMap::new();
    for kind in InsightKind::ALL {
        for copy in view.list(kind.proxy_kind) {
            if copy.label(label::ZONE) == Some(zone) {
                let key = ResourceKey::new(kind.proxy_kind, &copy.key.mesh, &name_in_kuma(copy));
                let expires = expirations.get(proxy_id(&copy.key).as_str()).copied();
                missing.insert(proxy_id(&key), MissingProxy { key, expires });
            }
        }
    }
    if missing.is_empty() {
        return Vec::new();
    }
    let takeover = ZoneTakeover {
        since: now,
        held: true,
    };
    let record = Record {
        takeover,
        missing,
        is_unreadable: false,
    };
    record.save(view, zone)
}

/// Returns the name with which a proxy connects. Kuma puts a pod's namespace into the hash of the
/// copy's name.
fn name_in_kuma(copy: &Resource) -> String {
    match copy.label(label::NAMESPACE) {
        Some(namespace) if copy.label(label::ENV) != Some("universal") => {
            format!("{}.{namespace}", copy.display_name())
        }
        _ => copy.display_name().to_owned(),
    }
}

/// Returns the writes that delete the record of a zone.
fn delete(view: &View, zone: &str) -> Vec<Change> {
    let mut changes = Vec::new();
    for key in [list_key(zone), ZoneTakeover::key(zone)] {
        changes.extend(view.get(&key).map(|stored| system_change::remove(stored)));
    }
    changes
}

fn proposals(changes: Vec<Change>) -> Vec<Proposal> {
    vec![Proposal {
        changes,
        ..Proposal::default()
    }]
}

/// Ends the takeover of a zone that runs Kuma again.
///
/// # Errors
/// Fails if the change cannot be committed.
pub(super) async fn cancel(store: &Store, zone: &str) -> Result<(), StoreError> {
    let by = format!("zone {zone}");
    store
        .update(&by, |view| (proposals(delete(view, zone)), ()))
        .await
        .map(drop)
}

/// Drops proxies from the record on behalf of the operator `by`. Returns those that were in it.
///
/// # Errors
/// Fails if the change cannot be committed.
pub(crate) async fn forget(
    store: &Store,
    zone: &str,
    request: &ForgetProxiesRequest,
    by: &str,
) -> Result<Vec<String>, StoreError> {
    let updated = store.update(by, |view| {
        let Some(mut record) = Record::load(view, zone) else {
            return (Vec::new(), Vec::new());
        };
        let mut forgotten: Vec<String> = if request.all {
            record.is_unreadable = false;
            record.missing.keys().cloned().collect()
        } else {
            request.proxies.clone()
        };
        forgotten.retain(|id| record.missing.remove(id).is_some());
        (proposals(record.save(view, zone)), forgotten)
    });
    Ok(updated.await?.1)
}

/// Returns the writes that drop the proxies that have acknowledged, and the records of deleted zones.
/// `reports` is called only if a proxy is missing.
pub(super) fn advance(view: &View, reports: impl Fn() -> Vec<ReportedZone>) -> Vec<Change> {
    let mut changes = kuma_settings::delete_orphans(view);
    for list in view.list(RECORD_KIND) {
        let zone = &list.key.name;
        if view.get(&ResourceKey::of::<Zone>("", zone)).is_none() {
            changes.extend(delete(view, zone));
        } else if let Some(mut record) = Record::load(view, zone)
            && !record.is_complete()
            && let Some(report) = reports().into_iter().find(|report| report.name == *zone)
        {
            drop_acknowledged(&mut record, &report);
            changes.extend(record.save(view, zone));
        }
    }
    changes
}

fn drop_acknowledged(record: &mut Record, zone: &ReportedZone) {
    for proxy in &zone.proxies {
        if proxy.state == ProxyState::Acknowledged {
            record.missing.remove(&proxy.id);
        }
    }
}

/// Keeps the records up to date, until the store stops. Every node does, and the first write wins.
pub(crate) async fn run(store: Store, shared: SharedStatus) {
    let mut reports = shared.subscribe();
    loop {
        let updated = store.update("takeover", |view| {
            let changes = advance(view, || shared.zones(std::iter::empty()));
            (proposals(changes), view.revision())
        });
        let result = updated.await;
        tokio::time::sleep(UPDATE_INTERVAL).await;
        let mut watch = match result {
            Ok((_, revision)) => store.watch(revision),
            Err(error) => {
                tracing::warn!(%error, "failed to record the progress of a takeover");
                continue;
            }
        };
        tokio::select! {
            Ok(()) = reports.changed() => {}
            event = watch.next() => if event.is_none() {
                return;
            }
        }
    }
}

/// Adds an error for each missing proxy of a zone. It replaces the zone's own report of a rejection.
pub(crate) fn report(view: &View, zone: &mut ReportedZone, now: Timestamp) {
    let Some(mut record) = Record::load(view, &zone.name) else {
        return;
    };
    if record.is_unreadable {
        let reason = format!(
            "the list of Kuma's proxies cannot be read, so some may not have moved. Check them, and then run `torii migrate forget {} --all`",
            zone.name
        );
        let key = ResourceKey::of::<Zone>("", &zone.name);
        zone.problems
            .push(ReportedProblem::error(ProblemCode::ProxyNotMoved, reason).about(&key));
        return;
    }
    drop_acknowledged(&mut record, zone);
    let mut causes = BTreeMap::new();
    for proxy in &zone.proxies {
        if record.missing.contains_key(&proxy.id) {
            causes.insert(proxy.id.clone(), cause(proxy));
        }
    }
    zone.problems.retain(|problem| {
        if problem.code == ProblemCode::ProxyRejected
            && let Some(id) = problem.resource.as_ref().map(proxy_id)
            && record.missing.contains_key(&id)
        {
            causes.insert(id, problem.reason.clone());
            return false;
        }
        true
    });
    for (id, proxy) in &record.missing {
        let cause = match causes.get(id) {
            _ if !zone.reports_proxies() => "its zone does not report",
            _ if record.takeover.held => "its zone waits for `torii migrate take-over`",
            Some(cause) => cause.as_str(),
            None => "it has not connected, or its log says why it cannot",
        };
        let reason = format!(
            "has not moved from Kuma: {cause}. {}. If it is gone for good, run `torii migrate forget {} {id}`",
            time_left(proxy.expires, now),
            zone.name
        );
        zone.problems
            .push(ReportedProblem::error(ProblemCode::ProxyNotMoved, reason).about(&proxy.key));
    }
}

fn cause(proxy: &ReportedProxy) -> String {
    match proxy.state {
        ProxyState::Rejected => "Envoy rejects its configuration".to_owned(),
        _ if proxy.reason.is_empty() => "it has yet to acknowledge its configuration".to_owned(),
        _ => proxy.reason.clone(),
    }
}

fn time_left(expires: Option<Timestamp>, now: Timestamp) -> String {
    match expires {
        None => "It has no certificate from Kuma, or the expiry is unknown".to_owned(),
        Some(time) if time <= now => format!("Its certificate expired at {time:.0}"),
        Some(time) => {
            let minutes = time.duration_since(now).as_mins();
            format!(
                "Its mesh traffic stops in {}h {}m, when its certificate expires",
                minutes / 60,
                minutes % 60
            )
        }
    }
}
