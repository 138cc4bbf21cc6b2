//! Why the last report of a connected zone is no evidence of its state.

use super::StatusAggregate;

/// A stream on which a zone reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReportStream {
    Status,
    Traffic,
}

impl StatusAggregate {
    /// Sets or clears the error of the stream with this sequence `number`, unless a newer stream has
    /// reported. Returns whether the state changed.
    pub(crate) fn set_report_error(
        &mut self,
        zone: &str,
        stream: ReportStream,
        number: u64,
        error: Option<String>,
    ) -> bool {
        // A report can arrive before the zone's KDS stream.
        if error.is_some() && !self.local.contains_key(zone) {
            self.zone_mut(zone);
        }
        let Some(local) = self.local.get_mut(zone) else {
            return false;
        };
        let latest = local.report_errors.entry(stream).or_default();
        if latest.0 <= number {
            *latest = (number, error);
        }
        let first = local
            .report_errors
            .values()
            .find_map(|(_, error)| error.clone())
            .unwrap_or_default();
        let changed = local.state.report_error != first;
        if changed {
            self.zone_mut(zone).state.report_error = first;
        }
        changed
    }
}
