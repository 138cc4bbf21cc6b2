//! Renders a proxy's Envoy configuration from resource documents, without a control plane.
//!
//! Uses the same validation and renderers as the control planes. Pure: no I/O, clock or randomness.

mod admission;
mod defaults;
mod error;
mod gateway_api;
mod gateways;
mod services;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use torii_ads::access_log_path;
use torii_api_types::explain::{ExplainRequest, Explanation, OutboundExplanation, OutboundQuery};
use torii_explain::Observations;
use torii_index::{GatewayView, Index, ProxyId};
use torii_ir::{self as ir, Diagnostic, Diagnostics};
use torii_pipeline::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, render_egress, render_ingress, render_sidecar,
};
use torii_render::{
    AgentTelemetry, DEFAULT_SYSTEM_CA, DataplaneFeatures, ProxyIdentity, Rendered, XdsSnapshot,
};
use torii_resource::gateway_api::NamespacedName;
use torii_resource::{Document, Resource};
use torii_translate::policy::telemetry::ProxyHost;
use torii_translate::{SidecarTranslator, Translator, zone_proxy};

pub use error::{FieldViolation, OfflineError};
pub use gateways::Gateways;
pub use services::ServiceManifests;

/// The configuration rendered for a proxy.
#[derive(Clone, Debug)]
pub struct Translated {
    /// xDS resources by type and name.
    pub snapshot: XdsSnapshot,
    /// Warnings about omitted or surprising configuration, with resource and field, in a stable
    /// order.
    pub warnings: Vec<Diagnostic>,
}

/// The intermediate representation of a proxy.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProxyIr {
    /// For a builtin gateway, what all of its proxies share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<ir::Gateway>,
    /// For a builtin gateway, the settings of the selected proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ir::Proxy>,
    /// Set for a sidecar or delegated gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sidecar: Option<ir::Sidecar>,
    /// Set for a zone ingress or egress that can listen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_proxy: Option<ir::ZoneProxy>,
    /// Warnings about omitted or surprising configuration, in a stable order.
    #[serde(skip)]
    pub warnings: Vec<Diagnostic>,
}

/// Like [`translate`], but stops at the intermediate representation.
///
/// # Errors
/// Fails if a document would be rejected or the proxy is not among the documents.
pub fn translate_to_ir(
    documents: &[Document],
    id: &ProxyId,
    zone: Option<&str>,
) -> Result<ProxyIr, OfflineError> {
    let index = build_index(documents, zone)?;
    let log_pipe = access_log_path("", &id.name, &id.mesh);
    let host = ProxyHost {
        log_pipe: Some(&log_pipe),
        system_ca: Some(DEFAULT_SYSTEM_CA),
        ..ProxyHost::ASSUMED
    };
    let mut ir = ProxyIr::default();
    let mut report = Diagnostics::default();
    if let Some(view) = index.view(id) {
        let translation = Translator::default().translate(&view.group);
        report.extend_errors(&translation.errors);
        report.extend_notes(&translation.notes);
        ir.proxy = Some(
            translation
                .proxies
                .translate(&view.proxy, &[], host, &mut report),
        );
        ir.gateway = Some(translation.gateway);
        ir.warnings = gateway_api::problems(&index);
    } else if let Some(view) = index.sidecar(id) {
        let sidecar = SidecarTranslator::new(&view, host, &mut report);
        ir.sidecar = Some(sidecar.translate(DataplaneFeatures::default().ipv6, &mut report));
    } else if let Some(view) = index.ingress(id) {
        ir.zone_proxy = zone_proxy::ingress(&view, &mut report);
    } else if let Some(view) = index.egress(id) {
        ir.zone_proxy = zone_proxy::egress(&view, |_| false, host.system_ca, &mut report);
    } else {
        return Err(OfflineError::DataplaneNotFound(id.clone()));
    }
    let (errors, notes) = report.finish();
    ir.warnings.extend(errors.into_iter().chain(notes));
    Ok(ir)
}

/// Renders the configuration of `proxy` as if `documents` were applied in order. A later document
/// with the same key updates the earlier one. Without `zone`, Dataplanes get no zone tag.
///
/// # Errors
/// Fails if a document would be rejected or the proxy is not among the documents.
pub fn translate(
    documents: &[Document],
    proxy: &ProxyId,
    zone: Option<&str>,
) -> Result<Translated, OfflineError> {
    render_proxy(&build_index(documents, zone)?, proxy, None)
        .ok_or_else(|| OfflineError::DataplaneNotFound(proxy.clone()))
}

/// Renders the configuration of `proxy`, or returns `None` if the index does not have it.
/// `features` are those of its running agent, if there is one.
pub fn render_proxy(
    index: &Index,
    proxy: &ProxyId,
    features: Option<&DataplaneFeatures>,
) -> Option<Translated> {
    let assumed = assumed_features(proxy);
    let features = features.unwrap_or(&assumed);
    let mut warnings = Vec::new();
    let rendered = if let Some(view) = index.view(proxy) {
        warnings.extend(gateway_api::problems(index));
        render_gateway_for(&view, features)
    } else if let Some(view) = index.sidecar(proxy) {
        render_sidecar(&view, None, features)
    } else if let Some(view) = index.ingress(proxy) {
        render_ingress(&view, Some(&ProxyIdentity::placeholder()))
    } else {
        let view = index.egress(proxy)?;
        render_egress(&view, &BTreeMap::new(), features.system_ca.as_deref())
    };
    warnings.extend(rendered.errors);
    warnings.extend(rendered.notes);
    Some(Translated {
        snapshot: rendered.resources,
        warnings,
    })
}

/// Explains how a gateway in `documents` would handle a request.
///
/// # Errors
/// Fails if a document would be rejected or the gateway is ambiguous.
pub fn explain(
    documents: &[Document],
    query: &ExplainRequest,
    zone: Option<&str>,
    now: jiff::Timestamp,
) -> Result<Explanation, OfflineError> {
    let index = build_index(documents, zone)?;
    let found = torii_explain::matching_gateways(&index, &query.selector, |_| true);
    let view = torii_explain::select_gateway(found, &query.selector, &query.request)?;
    let observed = assumed_observations(&view, now);
    Ok(torii_explain::explain_observed(
        &view,
        &query.request,
        &observed,
    ))
}

/// Explains how a sidecar in `documents` would handle an outbound request.
///
/// # Errors
/// Fails if a document would be rejected or the sidecar does not exist.
pub fn explain_outbound(
    documents: &[Document],
    query: &OutboundQuery,
    zone: Option<&str>,
) -> Result<OutboundExplanation, OfflineError> {
    let view = torii_explain::OutboundContext::new(&build_index(documents, zone)?, query)?;
    Ok(torii_explain::explain_outbound(
        &view,
        query,
        &Observations::default(),
    ))
}

/// Returns a proxy of a Gateway in `documents`. One is generated if the documents have none.
///
/// # Errors
/// Fails if a document would be rejected or the Gateway is not among the documents.
pub fn gateway_proxy(
    documents: &[Document],
    gateway: &NamespacedName,
    zone: Option<&str>,
) -> Result<ProxyId, OfflineError> {
    let proxy = gateway_api::proxies(&build_resources(documents, zone)?).remove(gateway);
    proxy.ok_or_else(|| OfflineError::GatewayNotFound(gateway.clone()))
}

fn build_resources(
    documents: &[Document],
    zone: Option<&str>,
) -> Result<Vec<Arc<Resource>>, OfflineError> {
    let mut resources = admission::admit_documents(documents, zone)?;
    gateway_api::complete(&mut resources, zone);
    Ok(resources)
}

/// Builds the index that results from applying all documents.
fn build_index(documents: &[Document], zone: Option<&str>) -> Result<Index, OfflineError> {
    let resources = build_resources(documents, zone)?;
    Ok(index_resources(resources, zone.unwrap_or_default()))
}

/// Builds the index of a zone that stores these resources.
pub fn index_resources(resources: Vec<Arc<Resource>>, zone: &str) -> Index {
    let mut index = Index::new(zone).with_placeholders();
    let changes = resources.into_iter();
    index.apply(changes.map(|resource| (resource.key.clone(), Some(resource))));
    index
}

/// Assumes an agent that reads access logs and has no working directory.
fn assumed_features(id: &ProxyId) -> DataplaneFeatures {
    DataplaneFeatures {
        log_pipe: Some(access_log_path("", &id.name, &id.mesh).into()),
        system_ca: Some(DEFAULT_SYSTEM_CA.into()),
        telemetry: AgentTelemetry::ASSUMED,
        ..DataplaneFeatures::default()
    }
}

/// Returns what a zone would observe of a gateway whose backends all have endpoints.
fn assumed_observations(view: &GatewayView, now: jiff::Timestamp) -> Observations<'static> {
    let rendered = render_gateway_for(view, &assumed_features(&view.proxy.id));
    Observations {
        now: Some(now.as_second()),
        assumes_endpoints: true,
        diagnostics: rendered.errors.into_iter().chain(rendered.notes).collect(),
        ..Observations::default()
    }
}

fn render_gateway_for(view: &GatewayView, features: &DataplaneFeatures) -> Rendered {
    let input = PerProxyInput {
        log_pipe: features.log_pipe.clone(),
        extra_addresses: Arc::clone(&features.extra_listen_addresses),
        host_addresses: Arc::clone(&features.host_addresses),
        system_ca: features.system_ca.clone(),
        telemetry: features.telemetry.clone(),
        ..PerProxyInput::new(view.proxy.clone())
    };
    let shared = GroupRenderer::default().render(&view.group);
    PerProxyRenderer::default().render(&shared, &input)
}
