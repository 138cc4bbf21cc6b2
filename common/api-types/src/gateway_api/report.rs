//! Sends the statuses of global objects from a zone to the global control plane, and from there to
//! its other nodes, as a series of changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_proto::torii::status::v1::{GatewayApiObject, GatewayApiReport};
use torii_resource::Interner;
use torii_resource::gateway_api::NamespacedName;

use super::{ApiObjectId, StatusMap, changed_entries};

/// Returns the report for a peer that has `sent`, or nothing yet, and updates `sent`. Objects that
/// were written in a zone are left out.
///
/// A report ends with the object that takes it over `max_bytes`. It is then marked as continued, and
/// the next call returns more.
pub fn next_report(
    sent: &mut Option<StatusMap>,
    current: &StatusMap,
    max_bytes: usize,
) -> GatewayApiReport {
    let mut report = GatewayApiReport {
        full: sent.is_none(),
        ..GatewayApiReport::default()
    };
    let before = sent.take().unwrap_or_default();
    let (mut reported, mut bytes) = (Vec::new(), 0);
    // Most objects share their status with others.
    let mut encoded = BTreeMap::new();
    for (id, status) in changed_entries(&before, current).filter(|(id, _)| id.global) {
        if bytes > max_bytes {
            report.continued = true;
            break;
        }
        reported.push((id, status));
        let json = status.map(|status| {
            let encode = || serde_json::to_vec(&**status).unwrap_or_default();
            let json = encoded.entry(Arc::as_ptr(status)).or_insert_with(encode);
            json.clone()
        });
        let object = GatewayApiObject {
            kind: id.kind.to_string(),
            namespace: id.name.namespace.to_string(),
            name: id.name.name.to_string(),
            status: json.unwrap_or_default(),
            status_number: 0,
        };
        bytes += prost::Message::encoded_len(&object);
        report.objects.push(object);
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

/// Lists each distinct status of a report once, and makes the objects refer to it.
pub fn share_statuses(report: &mut GatewayApiReport) {
    let mut numbers = BTreeMap::new();
    for object in report
        .objects
        .iter_mut()
        .filter(|own| !own.status.is_empty())
    {
        let number = numbers.entry(std::mem::take(&mut object.status));
        object.status_number = *number.or_insert_with_key(|status| {
            report.statuses.push(status.clone());
            u32::try_from(report.statuses.len()).unwrap_or(u32::MAX)
        });
    }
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
        let (mut names, mut decoded) = (Interner::<str>::default(), BTreeMap::new());
        for mut object in std::mem::take(&mut report.objects) {
            let shared = shared_status(&report, &object);
            let source = (object.status_number, std::mem::take(&mut object.status));
            let id = ApiObjectId {
                kind: names.intern(object.kind),
                name: NamespacedName {
                    namespace: names.intern(object.namespace),
                    name: object.name.into(),
                },
                global: true,
            };
            let status = decoded.entry(source).or_insert_with_key(|(_, own)| {
                serde_json::from_slice(shared.unwrap_or(own))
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
