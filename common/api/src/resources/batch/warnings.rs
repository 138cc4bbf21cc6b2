//! Warns about what a batch does besides storing its documents.

use std::collections::BTreeSet;

use torii_resource::kinds::TrafficPermission;
use torii_resource::{Kind as _, defaults};
use torii_store::View;

use super::{ParsedBatch, truncate_warnings};
use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::{edge_policies, gateway_warnings, probe_warning};
use crate::server::problem::Problem;
use crate::tokens::key_usage;

impl ParsedBatch {
    pub(super) async fn add_intent_warnings(
        &mut self,
        request: &AuthenticatedRequest,
    ) -> Result<(), Problem> {
        let intents = &self.intents;
        let warnings = &mut self.warnings;
        warnings.extend(probe_warnings(request, intents));
        warnings.extend(default_permission_warnings(request, intents));
        warnings.extend(authz::write::warnings(&request.api.store.view(), intents));
        for intent in intents {
            let warning = match &intent.op {
                WriteOp::Put(written) => {
                    key_usage::replacement_warning(&request.api, written, intents).await
                }
                WriteOp::Delete(key) => key_usage::check_delete(request, key).await?,
            };
            warnings.extend(warning.map(|warning| format!("{}: {warning}", intent.key())));
        }
        Ok(())
    }

    pub(super) async fn add_gateway_warnings(
        &mut self,
        request: &AuthenticatedRequest,
        before: &View,
        is_dry_run: bool,
    ) {
        let mut warnings = crate::resources::kuma_zones::warnings(request, &self.intents).await;
        warnings.extend(gateway_warnings::for_intents(request, &self.intents).await);
        warnings.extend(edge_policies::warnings(
            request,
            before,
            &self.intents,
            is_dry_run,
        ));
        truncate_warnings(&mut warnings);
        self.warnings.extend(warnings);
    }
}

/// Returns a warning for each mesh that loses its default TrafficPermission.
fn default_permission_warnings(
    request: &AuthenticatedRequest,
    intents: &[WriteIntent],
) -> BTreeSet<String> {
    let view = request.api.store.view();
    let superseded = intents.iter().flat_map(|intent| match &intent.op {
        WriteOp::Put(put) => {
            let stored = view.get(&put.key).map(|stored| &**stored);
            defaults::superseded_policies(&put.key, &put.labels, &put.spec, stored)
        }
        WriteOp::Delete(_) => Vec::new(),
    });
    let written: BTreeSet<_> = intents.iter().map(WriteIntent::key).collect();
    let removed = superseded.filter(|(key, spec)| {
        key.kind.as_str() == TrafficPermission::DESCRIPTOR.name
            && !written.contains(key)
            && view.get(key).is_some_and(|stored| {
                defaults::is_unmodified(stored, spec) && request.permissions().can_read(stored)
            })
    });
    let warnings = removed.map(|(key, _)| {
        format!("{key}: this default no longer applies, as in Kuma. With mTLS, a service now accepts only the clients that a MeshTrafficPermission allows")
    });
    warnings.collect()
}

/// Returns a warning for each Dataplane that is getting its first `serviceProbe`.
fn probe_warnings(request: &AuthenticatedRequest, intents: &[WriteIntent]) -> Vec<String> {
    let view = request.api.store.view();
    let mut warnings = intents
        .iter()
        .filter_map(|intent| match &intent.op {
            WriteOp::Put(resource) => Some(format!(
                "{}: {}",
                resource.key,
                probe_warning::for_first_probe(&view, resource)?
            )),
            WriteOp::Delete(_) => None,
        })
        .collect();
    truncate_warnings(&mut warnings);
    warnings
}
