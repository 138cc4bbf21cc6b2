//! Configuration that a proxy's Envoy would get for given documents, without a server.
//!
//! PURE: documents in, parts out, through the very rules and generators that the planes run. Reads no file, asks
//! nobody, prints nothing.

mod admission;
mod defaults;
mod error;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use torii_ads::access_log_path;
use torii_mesh::{GatewayView, Index, ProxyId};
use torii_render::{
    DataplaneFeatures, ExplainRequest, Explanation, GroupRenderer, OutboundExplanation,
    OutboundQuery, PerProxyInput, PerProxyRenderer, ProxyIdentity, Rendered, XdsResourceError,
    XdsSnapshot, render_egress, render_ingress, render_sidecar,
};
use torii_resource::Document;

pub use error::{FieldViolation, OfflineError};

/// Configuration that a proxy would get.
#[derive(Clone, Debug)]
pub struct Translated {
    /// Resources for Envoy, by type and name.
    pub parts: XdsSnapshot,
    /// Warnings about what is left out or may surprise, with resource and field; in a fixed order.
    pub warnings: Vec<XdsResourceError>,
}

/// Renders the configuration of `proxy` in a site where these documents were written in their order, one after another; a later
/// document of the same key is an update of the earlier. Without `zone` there are no zones: no Dataplane gets a zone's tag.
///
/// # Errors
/// When a document would be refused, or the proxy is none of the documents.
pub fn translate(
    documents: &[Document],
    proxy: &ProxyId,
    zone: Option<&str>,
) -> Result<Translated, OfflineError> {
    let index = index(documents, zone)?;
    let rendered = if let Some(view) = index.view(proxy) {
        gateway(&view)
    } else if let Some(view) = index.sidecar(proxy) {
        let id = &view.proxy.id;
        let program = DataplaneFeatures {
            log_pipe: Some(access_log_path("", &id.name, &id.mesh).into()),
            ..DataplaneFeatures::default()
        };
        render_sidecar(&view, None, &program)
    } else if let Some(view) = index.ingress(proxy) {
        render_ingress(&view, Some(&ProxyIdentity::placeholder()))
    } else if let Some(view) = index.egress(proxy) {
        render_egress(&view, &BTreeMap::new())
    } else {
        return Err(OfflineError::NoDataplane(proxy.clone()));
    };
    let mut warnings = rendered.errors;
    warnings.extend(rendered.notes);
    Ok(Translated {
        parts: rendered.parts,
        warnings,
    })
}

/// Explains what a gateway of such a site would do with a request.
///
/// # Errors
/// When a document would be refused, or it is not clear which gateway is meant.
pub fn explain(
    documents: &[Document],
    question: &ExplainRequest,
    zone: Option<&str>,
) -> Result<Explanation, OfflineError> {
    let view = question.which.view(&index(documents, zone)?)?;
    Ok(torii_render::explain(&view, &question.request))
}

/// Explains what would become of a request that an application beside a proxy of such a site makes.
///
/// # Errors
/// When a document would be refused, or there is no such proxy.
pub fn explain_client(
    documents: &[Document],
    question: &OutboundQuery,
    zone: Option<&str>,
) -> Result<OutboundExplanation, OfflineError> {
    let scene = question.scene(&index(documents, zone)?)?;
    Ok(torii_render::explain_client(&scene, question))
}

/// The mesh after all documents were written.
fn index(documents: &[Document], zone: Option<&str>) -> Result<Index, OfflineError> {
    let resources = admission::resources(documents, zone)?;
    let mut index = Index::new(zone.unwrap_or_default()).with_placeholders();
    let changes = resources.into_iter();
    index.apply(changes.map(|resource| (resource.key.clone(), Some(resource))));
    Ok(index)
}

/// Renders the configuration of a builtin gateway. Its data plane is one that reads access logs, and has no folder of its own.
fn gateway(view: &GatewayView) -> Rendered {
    let id = &view.proxy.id;
    let own = PerProxyInput {
        log_pipe: Some(access_log_path("", &id.name, &id.mesh).into()),
        ..PerProxyInput::new(view.proxy.clone())
    };
    let shared = GroupRenderer::default().render(&view.shape);
    PerProxyRenderer::default().render(&shared, &own)
}
