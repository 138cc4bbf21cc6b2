//! Sends the statuses of global objects from a zone to the global control plane, and from there to
//! its other nodes, as a series of changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::Interner;
use torii_resource::gateway_api::NamespacedName;
use torii_status_proto::status::v1::{GatewayApiObject, GatewayApiReport};

use super::{ApiObjectId, StatusMap, changed_entries};

/// Where a report has the statuses of its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportForm {
    /// In each object, which every peer can read.
    Inline,
    /// In a list to which the objects refer. This is smaller, because few statuses are distinct.
    Shared,
}

/// Returns the report for a peer that has `sent`, or nothing yet, and updates `sent`. Objects that
/// were written in a zone are left out.
///
/// A report ends with the object that takes it over `max_bytes`. It is then marked as continued, and
/// the next call returns more.
pub fn next_report(
    sent: &mut Option<StatusMap>,
    current: &StatusMap,
    max_bytes: usize,
    form: ReportForm,
) -> GatewayApiReport {
    let mut report = GatewayApiReport {
        full: sent.is_none(),
        ..GatewayApiReport::default()
    };
    let before = sent.take().unwrap_or_default();
    let mut reported = Vec::new();
    let mut bytes = 0;
    let mut numbers = BTreeMap::new();
    for (id, status) in changed_entries(&before, current).filter(|(id, _)| id.global) {
        if bytes > max_bytes {
            report.continued = true;
            break;
        }
        reported.push((id, status));
        let mut object = GatewayApiObject {
            kind: String::from(&*id.kind),
            namespace: String::from(&*id.name.namespace),
            name: String::from(&*id.name.name),
            ..GatewayApiObject::default()
        };
        if let Some(status) = status {
            let number = *numbers.entry(Arc::as_ptr(status)).or_insert_with(|| {
                let json = serde_json::to_vec(&**status).unwrap_or_default();
                bytes += json.len();
                report.statuses.push(json);
                report.statuses.len()
            });
            match form {
                ReportForm::Inline => object.status.clone_from(&report.statuses[number - 1]),
                ReportForm::Shared => object.status_number = u32::try_from(number).unwrap_or(0),
            }
        }
        bytes += prost::Message::encoded_len(&object);
        report.objects.push(object);
    }
    if form == ReportForm::Inline {
        report.statuses = Vec::new();
    }
    *sent = Some(if report.continued {
        let mut after = before.clone();
        for (id, status) in reported {
            match status {
                Some(status) => after.insert(id.clone(), Arc::clone(status)),
                None => after.remove(id),
            };
        }
        after
    } else {
        current.clone()
    });
    report
}

/// Returns the status of `report` that an object refers to, as JSON.
pub fn shared_status<'a>(
    report: &'a GatewayApiReport,
    object: &GatewayApiObject,
) -> Option<&'a [u8]> {
    let index = usize::try_from(object.status_number.checked_sub(1)?).ok()?;
    report.statuses.get(index).map(Vec::as_slice)
}

/// The receiving end of [`next_report`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportedObjects {
    /// The status of each global object in the zone.
    pub statuses: StatusMap,
    /// Whether more changes are on their way.
    pub is_incomplete: bool,
}

impl ReportedObjects {
    /// Applies a report. An object whose status cannot be read has none.
    pub fn apply(&mut self, mut report: GatewayApiReport) {
        if report.full {
            self.statuses.clear();
        }
        self.is_incomplete = report.continued;
        let mut names = Interner::<str>::default();
        let mut decoded = BTreeMap::new();
        for mut object in std::mem::take(&mut report.objects) {
            let shared = shared_status(&report, &object);
            // Each status of the report is decoded once, whatever else its objects contain.
            let source = match shared {
                Some(_) => (object.status_number, Vec::new()),
                None => (0, std::mem::take(&mut object.status)),
            };
            let id = ApiObjectId {
                kind: names.intern(object.kind),
                name: NamespacedName {
                    namespace: names.intern(object.namespace),
                    name: object.name.into(),
                },
                global: true,
            };
            let status = decoded.entry(source).or_insert_with_key(|(_, encoded)| {
                serde_json::from_slice(shared.unwrap_or(encoded))
                    .ok()
                    .map(Arc::new)
            });
            match status {
                Some(status) => self.statuses.insert(id, Arc::clone(status)),
                None => self.statuses.remove(&id),
            };
        }
    }
}
