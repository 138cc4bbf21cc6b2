//! Finds the policies of a route that Envoy applies only to requests for a backend.

use std::collections::BTreeMap;

use torii_gateway_api::edge::AttachedPolicy;
use torii_ir::{Action, Category, DiagnosticLocation, Diagnostics, Source};
use torii_status_proto::status::v1::Severity;

/// Whether each such policy has a rule that does not answer itself.
#[derive(Default)]
pub(super) struct ForwardingPolicies(BTreeMap<Source, bool>);

impl ForwardingPolicies {
    /// Records the policies that one rule adds to those of its listener.
    pub(super) fn add(&mut self, policies: &[AttachedPolicy], action: &Action) {
        for policy in policies.iter().map(|attached| &attached.policy) {
            if matches!(
                policy.kind,
                "BackendTrafficPolicy" | "CORSPolicy" | "RateLimitPolicy"
            ) {
                let is_used = self.0.entry(policy.source.clone()).or_default();
                *is_used |= !matches!(action, Action::Redirect(_) | Action::Respond(_));
            }
        }
    }

    pub(super) fn report(self, table: &str, report: &mut Diagnostics) {
        for (policy, is_used) in self.0 {
            if !is_used {
                let cause = "does not apply to a redirect or direct response: target rules that have backends";
                let location = DiagnosticLocation {
                    xds_name: table,
                    resource: &policy.resource.key(),
                };
                report.note_in(
                    (Category::NotApplied, Severity::Error),
                    location,
                    &*policy.field,
                    cause,
                );
            }
        }
    }
}
