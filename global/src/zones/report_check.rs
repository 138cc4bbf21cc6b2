//! Checks the status reports of one stream before they are stored and sent to other nodes. Pure.

use std::collections::BTreeMap;

use torii_api_types::gateway_api::shared_status;
use torii_api_types::status::{ProblemCode, ReportedProxy, is_in_sync, wire_name};
use torii_proto::codec::HasLayout;
use torii_status_proto::status::v1::{Problem, ProxyReport, Severity, ZoneReport};

/// Maximum size of a zone's proxies, and of its Gateway API statuses, over all reports, in MiB.
const MAX_TOTAL_MIB: usize = 32;
/// How many bytes of memory count as one encoded byte. An entry has the larger of the two sizes.
const MEMORY_PER_BYTE: usize = 8;
/// The least size of a value in a JSON status, in encoded bytes.
const MIN_JSON_VALUE_BYTES: usize = 10;
/// How far in the future a proxy's connection time may be, in milliseconds.
const MAX_CLOCK_SKEW_MS: u64 = 24 * 60 * 60 * 1000;

/// The sizes of entries that partial reports add up, in bytes.
#[derive(Debug, Default)]
struct EntrySizes {
    by_name: BTreeMap<Box<str>, usize>,
    total: usize,
}

impl EntrySizes {
    /// Sets the size of an entry, or removes it.
    fn set(&mut self, name: &[&String], size: Option<usize>) {
        // Quoting keeps the parts apart, whatever they contain.
        let name = Box::from(format!("{name:?}").as_str());
        let before = match size {
            Some(size) => self.by_name.insert(name, size),
            None => self.by_name.remove(&name),
        };
        self.total = self.total + size.unwrap_or(0) - before.unwrap_or(0);
    }
}

/// What the earlier reports of a stream have added.
#[derive(Debug, Default)]
pub(super) struct ReportChecker {
    proxies: Option<EntrySizes>,
    objects: Option<EntrySizes>,
    invalid_proxies: BTreeMap<String, Problem>,
}

impl ReportChecker {
    /// Checks a report against the `position` (epoch and revision) and the time of the global control
    /// plane, and removes what cannot be true. Returns why the zone's state is unknown, if it is.
    ///
    /// # Errors
    /// Returns the reason if the report must not be stored. The stream must then end.
    pub(super) fn check(
        &mut self,
        report: &mut ZoneReport,
        position: (u64, u64),
        now_unix_ms: u64,
    ) -> Result<Option<String>, String> {
        self.check_size(report)?;
        if report.full {
            self.invalid_proxies.clear();
        }
        for id in &report.removed {
            self.invalid_proxies.remove(id);
        }
        let is_ahead = (report.epoch, report.revision) > position;
        // The revisions of another epoch cannot be compared.
        let latest = (report.epoch == position.0 && !is_ahead).then_some(position.1);
        for proxy in &mut report.proxies {
            match check_proxy(proxy, latest, now_unix_ms) {
                Some(problem) => self.invalid_proxies.insert(proxy.id.clone(), problem),
                None => self.invalid_proxies.remove(&proxy.id),
            };
        }
        report
            .problems
            .extend(self.invalid_proxies.values().cloned());
        if !is_ahead {
            return Ok(None);
        }
        let reason = format!(
            "it reports revision {} of epoch {}, which this control plane does not have",
            report.revision, report.epoch
        );
        // A fenced zone can be ahead of a restored control plane, and the operator needs to see that.
        if report.fence_reason.is_empty() {
            (report.epoch, report.revision) = (0, 0);
        }
        Ok(Some(reason))
    }

    fn check_size(&mut self, report: &mut ZoneReport) -> Result<(), String> {
        let proxies = continue_or_restart(&mut self.proxies, &mut report.full);
        for id in &report.removed {
            proxies.set(&[id], None);
        }
        for proxy in &report.proxies {
            proxies.set(&[&proxy.id], Some(entry_size(proxy)));
        }
        // The next report replaces its other lists, so they do not add up.
        let mut largest = proxies.total;
        if let Some(changes) = &mut report.gateway_api {
            let objects = continue_or_restart(&mut self.objects, &mut changes.full);
            let mut shared_sizes = BTreeMap::new();
            for object in &changes.objects {
                // A shared status counts for each object, because other nodes get a copy for each.
                let shared = *shared_sizes
                    .entry(object.status_number)
                    .or_insert_with(|| shared_status(changes, object).map_or(0, status_size));
                let has_status = shared > 0 || !object.status.is_empty();
                let size = has_status
                    .then(|| entry_size(object).max(status_size(&object.status)) + shared);
                objects.set(&[&object.kind, &object.namespace, &object.name], size);
            }
            largest = largest.max(objects.total);
        }
        if largest > MAX_TOTAL_MIB << 20 {
            return Err(format!(
                "the reports add up to more than {MAX_TOTAL_MIB} MiB, or to more than {} MiB when decoded: split the zone",
                MAX_TOTAL_MIB * MEMORY_PER_BYTE
            ));
        }
        Ok(())
    }
}

/// Returns the size of an entry, in encoded bytes.
fn entry_size<T: HasLayout>(entry: &T) -> usize {
    let encoded = entry.encode_to_vec();
    // What was just encoded is not malformed.
    let heap = T::layout().decoded_bytes(&encoded).unwrap_or_default();
    encoded.len().max((size_of::<T>() + heap) / MEMORY_PER_BYTE)
}

/// Returns the size of a JSON status, which the codec sees only as bytes.
fn status_size(json: &[u8]) -> usize {
    let values = json.iter().filter(|byte| matches!(byte, b'{' | b','));
    json.len().max(values.count() * MIN_JSON_VALUE_BYTES)
}

/// Returns the sizes that a report adds to. The first report of a stream is made `full`, so that
/// entries cannot add up across streams.
fn continue_or_restart<'a>(
    sizes: &'a mut Option<EntrySizes>,
    full: &mut bool,
) -> &'a mut EntrySizes {
    *full |= sizes.is_none();
    if *full {
        *sizes = None;
    }
    sizes.get_or_insert_default()
}

/// Returns the problem of an impossible entry, and removes its revisions and times.
fn check_proxy(proxy: &mut ProxyReport, latest: Option<u64>, now_unix_ms: u64) -> Option<Problem> {
    // A proxy keeps these times after a clock is corrected, so they say nothing about its state.
    for time in [
        &mut proxy.connected_since_unix_ms,
        &mut proxy.disconnected_since_unix_ms,
    ] {
        if *time > now_unix_ms + MAX_CLOCK_SKEW_MS {
            *time = 0;
        }
    }
    // A proxy that is in sync has the revision of its zone.
    let has_own_revision = proxy.connected && !is_in_sync(proxy);
    if !has_own_revision || latest.is_none_or(|latest| proxy.acknowledged <= latest) {
        return None;
    }
    let cause = "a revision that does not exist. Restart the zone control plane";
    (proxy.sent, proxy.acknowledged, proxy.pending) = (0, 0, true);
    (
        proxy.connected_since_unix_ms,
        proxy.disconnected_since_unix_ms,
    ) = (0, 0);
    Some(Problem {
        code: ProblemCode::ReportInvalid.into(),
        resource: Some(wire_name(&ReportedProxy::from(proxy.clone()).key())),
        proxy: proxy.id.clone(),
        reason: format!("its state is unknown, because its zone reports {cause}"),
        severity: Severity::Error.into(),
        ..Problem::default()
    })
}

#[cfg(test)]
mod tests {
    use torii_status_proto::status::v1::{GatewayApiObject, GatewayApiReport};

    use super::*;

    #[test]
    fn time_from_fast_clock_is_dropped_without_problem() {
        let mut proxy = ProxyReport {
            connected: true,
            connected_since_unix_ms: u64::MAX,
            ..ProxyReport::default()
        };
        assert_eq!(check_proxy(&mut proxy, Some(1), 1), None);
        assert_eq!(proxy.connected_since_unix_ms, 0);
    }

    #[test]
    fn shared_status_counts_for_each_object() {
        let accepted = [MAX_TOTAL_MIB - 1, MAX_TOTAL_MIB].map(|count| {
            let objects = (0..count).map(|name| GatewayApiObject {
                name: name.to_string(),
                status_number: 1,
                ..GatewayApiObject::default()
            });
            let mut report = ZoneReport {
                gateway_api: Some(GatewayApiReport {
                    objects: objects.collect(),
                    statuses: vec![vec![b' '; 1 << 20]],
                    ..GatewayApiReport::default()
                }),
                ..ZoneReport::default()
            };
            ReportChecker::default()
                .check(&mut report, (1, 1), 0)
                .is_ok()
        });
        assert_eq!(accepted, [true, false]);
    }

    /// Returns a list that counts as three quarters of the allowed memory, but is short when encoded.
    fn empty_entries<T: Clone + Default>() -> Vec<T> {
        vec![T::default(); (64 << 20) / size_of::<T>()]
    }

    #[test]
    fn empty_entries_add_up_over_partial_reports() {
        let edits: [fn(&mut ZoneReport, &str); 2] = [
            |report, name| {
                report.proxies.push(ProxyReport {
                    id: name.to_owned(),
                    rejections: empty_entries(),
                    ..ProxyReport::default()
                });
            },
            |report, name| {
                let changes = report.gateway_api.get_or_insert_default();
                let addresses = vec!["{}"; 1 << 20].join(",");
                changes.objects.push(GatewayApiObject {
                    name: name.to_owned(),
                    status: format!(r#"{{"addresses":[{addresses}]}}"#).into_bytes(),
                    ..GatewayApiObject::default()
                });
            },
        ];
        for edit in edits {
            let mut checker = ReportChecker::default();
            let accepted = ["a", "b"].map(|name| {
                let mut report = ZoneReport::default();
                edit(&mut report, name);
                checker.check(&mut report, (1, 1), 0).is_ok()
            });
            assert_eq!(accepted, [true, false]);
        }
    }

    #[test]
    fn partial_reports_cannot_add_up_beyond_limit() {
        let mut checker = ReportChecker::default();
        let accepted = ["a", "b", "c", "c", "d"].map(|id| {
            let mut report = ZoneReport::default();
            report.proxies.push(ProxyReport {
                id: id.to_owned(),
                reason: "x".repeat(9 << 20),
                ..ProxyReport::default()
            });
            checker.check(&mut report, (1, 1), 0).is_ok()
        });
        assert_eq!(accepted, [true, true, true, true, false]);
    }
}
