//! Collects the errors and warnings that occur while a proxy is translated and rendered.

use std::collections::BTreeSet;

use torii_core::ResourceKey;
use torii_status_proto::status::v1::Severity;

/// What a diagnostic is about. The zone reports each category under its own problem code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Category {
    /// A resource is invalid, or is not served as written.
    Configuration,
    /// A route selects a gateway, but no listener of that gateway can serve it.
    NoEffect,
    /// An edge policy has no effect on a listener or route that it targets.
    NotApplied,
    /// Envoy rejects a part of a resource, which is therefore withheld.
    Rejected,
    /// A backend has no ready endpoint.
    Endpoints,
    /// A TCP listener has no route.
    NoRoutes,
    /// The hostname of a route waits for its certificate.
    CertificatePending,
    /// A patch for proxies of many shapes matches nothing on this one. That is a problem unless another
    /// proxy has [`Self::PatchMatched`].
    PatchUnmatched,
    /// Such a patch matches something.
    PatchMatched,
}

/// A problem in a proxy's input resources. The rest of its configuration is still served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{xds_name}: {resource}: {field}: {reason}")]
pub struct Diagnostic {
    /// Name of the affected listener or route configuration.
    pub xds_name: String,
    /// The resource that causes the problem.
    pub resource: ResourceKey,
    /// Path of the field in that resource, for example `conf.listeners[0].protocol`.
    pub field: String,
    /// The cause and the fix.
    pub reason: String,
    /// Impact on traffic.
    pub severity: Severity,
    /// What the problem is about.
    pub category: Category,
}

impl Diagnostic {
    /// Returns whether `torii status` lists the problem as an error.
    pub fn is_error(&self) -> bool {
        self.severity == Severity::Error
    }
}

/// Deduplicated errors and warnings (notes).
#[derive(Debug, Default)]
pub struct Diagnostics {
    errors: BTreeSet<Diagnostic>,
    notes: BTreeSet<Diagnostic>,
}

/// The resource that causes a diagnostic, and the name of the affected listener or route
/// configuration.
#[derive(Clone, Copy, Debug)]
pub struct DiagnosticLocation<'a> {
    /// Name of the affected xDS resource.
    pub xds_name: &'a str,
    /// The resource to correct.
    pub resource: &'a ResourceKey,
}

impl DiagnosticLocation<'_> {
    fn error(
        self,
        severity: Severity,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) -> Diagnostic {
        Diagnostic {
            xds_name: self.xds_name.to_owned(),
            resource: self.resource.clone(),
            field: field.into(),
            reason: reason.into(),
            severity,
            category: Category::Configuration,
        }
    }
}

impl Diagnostics {
    /// Reports that part of the configuration is not served.
    pub fn error(
        &mut self,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        let error = location.error(Severity::Error, field, reason);
        self.errors.insert(error);
    }

    /// Warns about configuration that is served but may not do what the user expects.
    pub fn note(
        &mut self,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.note_as(Severity::Warning, location, field, reason);
    }

    /// Warns, with the given severity, about configuration that is served as written but harms
    /// traffic.
    pub fn note_as(
        &mut self,
        severity: Severity,
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.notes.insert(location.error(severity, field, reason));
    }

    /// Like [`Self::note_as`], for a problem that is not of the category `Configuration`.
    pub fn note_in(
        &mut self,
        (category, severity): (Category, Severity),
        location: DiagnosticLocation<'_>,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.notes.insert(Diagnostic {
            category,
            ..location.error(severity, field, reason)
        });
    }

    /// Returns whether there are no errors.
    pub fn is_clean(&self) -> bool {
        self.errors.is_empty()
    }

    /// Returns whether there are neither errors nor warnings.
    pub fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.notes.is_empty()
    }

    /// Adds previously collected errors.
    pub fn extend_errors(&mut self, errors: &[Diagnostic]) {
        self.errors.extend(errors.iter().cloned());
    }

    /// Adds previously collected warnings.
    pub fn extend_notes(&mut self, notes: &[Diagnostic]) {
        self.notes.extend(notes.iter().cloned());
    }

    /// Returns the errors and the warnings, each sorted.
    pub fn finish(self) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
        (
            self.errors.into_iter().collect(),
            self.notes.into_iter().collect(),
        )
    }
}
