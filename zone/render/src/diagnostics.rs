//! Collects what went wrong while one proxy is generated.

use std::collections::BTreeSet;

use torii_proto::torii::status::v1::Severity;
use torii_resource::ResourceKey;

use crate::resource::XdsResourceError;

/// Errors and notes, each once.
#[derive(Debug, Default)]
pub(crate) struct RenderDiagnostics {
    errors: BTreeSet<XdsResourceError>,
    notes: BTreeSet<XdsResourceError>,
}

/// The resource that a thing comes from, and the listener or route configuration that it goes to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiagnosticLocation<'a> {
    pub(crate) part: &'a str,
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
            part: self.part.to_owned(),
            resource: self.resource.clone(),
            field: field.into(),
            reason: reason.into(),
            severity,
        }
    }
}

impl RenderDiagnostics {
    /// Something is left out.
    pub(crate) fn error(
        &mut self,
        place: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        let error = place.error(Severity::Degraded, field, reason);
        self.errors.insert(error);
    }

    /// A whole listener is left out.
    pub(crate) fn left_out(
        &mut self,
        place: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        let error = place.error(Severity::Outage, field, reason);
        self.errors.insert(error);
    }

    /// Something is served that may surprise.
    pub(crate) fn note(
        &mut self,
        place: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.note_as(Severity::Notice, place, field, reason);
    }

    /// Everything is served as it is written, and that does harm to those who send requests.
    pub(crate) fn note_as(
        &mut self,
        severity: Severity,
        place: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.notes.insert(place.error(severity, field, reason));
    }

    /// Whether nothing is left out.
    pub(crate) fn is_clean(&self) -> bool {
        self.errors.is_empty()
    }

    /// Whether there is nothing to tell.
    pub(crate) fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.notes.is_empty()
    }

    /// Errors that were reported before, elsewhere.
    pub(crate) fn repeat(&mut self, errors: &[XdsResourceError]) {
        self.errors.extend(errors.iter().cloned());
    }

    /// The same for notes.
    pub(crate) fn repeat_notes(&mut self, notes: &[XdsResourceError]) {
        self.notes.extend(notes.iter().cloned());
    }

    /// Errors and notes, sorted.
    pub(crate) fn finish(self) -> (Vec<XdsResourceError>, Vec<XdsResourceError>) {
        (
            self.errors.into_iter().collect(),
            self.notes.into_iter().collect(),
        )
    }
}
