//! The statuses that zones give Gateway API objects. There can be thousands in each zone, so they
//! are kept apart from the zone's state, which is copied and sent to other nodes as a whole.

use std::collections::BTreeMap;

use torii_api_types::gateway_api::{ReportForm, StatusMap, next_report};
use torii_api_types::status::ZoneKind;
use torii_status_proto::status::v1::GatewayApiReport;

use super::{StatusAggregate, precedence};
use crate::gateway_api::{ZoneLink, ZoneObjects};

/// The statuses that a peer has been sent, by zone.
pub(crate) type SentStatuses = BTreeMap<String, Option<StatusMap>>;

impl StatusAggregate {
    /// Returns what a zone has reported on its newest connection to any node.
    pub(crate) fn zone_objects(&self, zone: &str) -> ZoneObjects {
        let local = self
            .local
            .get(zone)
            .map(|local| (&local.state, local.objects.as_ref()));
        let remote = self.remote.iter().filter_map(|(node, zones)| {
            let objects = self
                .remote_objects
                .get(node)
                .and_then(|zones| zones.get(zone));
            Some((zones.get(zone)?, objects))
        });
        let newest = remote
            .chain(local)
            .max_by_key(|(report, _)| precedence(report));
        let Some((state, objects)) = newest else {
            return ZoneObjects::default();
        };
        let report = state.report.as_ref().filter(|report| report.sequence > 0);
        let link = match (report, objects) {
            _ if ZoneKind::from_name(&state.kind) == ZoneKind::Kuma => {
                ZoneLink::Unsupported("is a Kuma zone and does not receive Gateway API objects")
            }
            (None, _) => ZoneLink::Silent,
            (_, None) => ZoneLink::Unsupported("runs a version of Torii without Gateway API"),
            _ if state.connected && state.report_error.is_empty() => ZoneLink::Connected,
            _ => ZoneLink::Disconnected,
        };
        ZoneObjects {
            link,
            position: report.map_or((0, 0), |report| (report.epoch, report.revision)),
            objects: objects.cloned().unwrap_or_default(),
            // The report on an order of the global control plane may be older than its end.
            is_drained: report
                .and_then(|report| report.hostnames.as_ref()?.drain.as_ref())
                .is_some_and(|drain| drain.local),
        }
    }

    /// Returns the changes of a local zone for a peer, or `None` if the zone reports no objects.
    pub(crate) fn object_changes(
        &self,
        zone: &str,
        sent: &mut SentStatuses,
    ) -> Option<GatewayApiReport> {
        let Some(objects) = self
            .local
            .get(zone)
            .and_then(|local| local.objects.as_ref())
        else {
            sent.remove(zone);
            return None;
        };
        let sent = sent.entry(zone.to_owned()).or_default();
        Some(GatewayApiReport {
            continued: objects.is_incomplete,
            ..next_report(sent, &objects.statuses, usize::MAX, ReportForm::Inline)
        })
    }
}
