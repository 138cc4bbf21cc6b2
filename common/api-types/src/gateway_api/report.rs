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
    pub fn apply(&mut self, report: GatewayApiReport) {
        if report.full {
            self.statuses.clear();
        }
        self.is_incomplete = report.continued;
        let (mut names, mut decoded) = (Interner::<str>::default(), BTreeMap::new());
        for object in report.objects {
            let id = ApiObjectId {
                kind: names.intern(object.kind),
                name: NamespacedName {
                    namespace: names.intern(object.namespace),
                    name: object.name.into(),
                },
                global: true,
            };
            let status = decoded
                .entry(object.status)
                .or_insert_with_key(|json| serde_json::from_slice(json).ok().map(Arc::new));
            match status {
                Some(status) => self.statuses.insert(id, Arc::clone(status)),
                None => self.statuses.remove(&id),
            };
        }
    }
}
