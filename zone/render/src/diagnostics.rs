//! Collects the errors and warnings that occur while a proxy is rendered.

use std::collections::BTreeSet;

use torii_proto::torii::status::v1::Severity;
use torii_resource::ResourceKey;

use crate::resource::XdsResourceError;

/// Deduplicated errors and warnings (notes).
#[derive(Debug, Default)]
pub(crate) struct RenderDiagnostics {
    errors: BTreeSet<XdsResourceError>,
    notes: BTreeSet<XdsResourceError>,
}

/// The Kuma resource that causes a diagnostic, and the name of the affected listener or route
/// configuration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiagnosticLocation<'a> {
    pub(crate) xds_name: &'a str,
    pub(crate) resource: &'a ResourceKey,
}

impl DiagnosticLocation<'_> {
    fn error(
        self,
        severity: Severity,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) -> XdsResourceError {
        XdsResourceError {
            xds_name: self.xds_name.to_owned(),
            resource: self.resource.clone(),
            field: field.into(),
            reason: reason.into(),
            severity,
        }
    }
}

impl RenderDiagnostics {
    /// Reports that part of the configuration is not served.
    pub(crate) fn error(
        &mut self,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        let error = location.error(Severity::Degraded, field, reason);
        self.errors.insert(error);
    }

    /// Reports that a whole listener is not served.
    pub(crate) fn outage(
        &mut self,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        let error = location.error(Severity::Outage, field, reason);
        self.errors.insert(error);
    }

    /// Warns about configuration that is served but may not do what the user expects.
    pub(crate) fn note(
        &mut self,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.note_as(Severity::Notice, location, field, reason);
    }

    /// Warns, with the given severity, about configuration that is served as written but harms
    /// traffic.
    pub(crate) fn note_as(
        &mut self,
        severity: Severity,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.notes.insert(location.error(severity, field, reason));
    }

    /// Returns whether there are no errors.
    pub(crate) fn is_clean(&self) -> bool {
        self.errors.is_empty()
    }

    /// Returns whether there are neither errors nor warnings.
    pub(crate) fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.notes.is_empty()
    }

    /// Adds previously collected errors.
    pub(crate) fn extend_errors(&mut self, errors: &[XdsResourceError]) {
        self.errors.extend(errors.iter().cloned());
    }

    /// Adds previously collected warnings.
    pub(crate) fn extend_notes(&mut self, notes: &[XdsResourceError]) {
        self.notes.extend(notes.iter().cloned());
    }

    /// Returns the errors and the warnings, each sorted.
    pub(crate) fn finish(self) -> (Vec<XdsResourceError>, Vec<XdsResourceError>) {
        (
            self.errors.into_iter().collect(),
            self.notes.into_iter().collect(),
        )
    }
}
