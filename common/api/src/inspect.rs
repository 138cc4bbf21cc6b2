//! `kumactl inspect` endpoints: resources together with their connection state
//! (control-plane-api §6).
//!
//! Reports the same data as `torii status` in Kuma's format. Unknown values are omitted, and a
//! proxy or zone without a status report is offline.

pub mod adoption;
mod attachments;
mod document;
mod envoy_admin;
mod gateway;
pub mod hostnames;
mod mesh;
mod overview_routes;
mod policies;
mod policy_routes;
mod policy_values;
mod proxy;
pub mod proxy_query;
mod service;
mod tables;
mod target_refs;
mod zone;

use std::fmt;
use std::sync::Arc;

use torii_api_types::status;
use torii_resource::Mode;
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::current_view;
use crate::server::problem::Problem;
use crate::server::routes::Routes;

/// Provides a control plane's current view of its zones.
pub trait InsightSnapshot: Send + Sync {
    /// Returns all zones with their proxies.
    fn zones(&self) -> Vec<status::ReportedZone>;
}

/// Request extension through which handlers get zone status.
#[derive(Clone)]
pub struct InsightSource(pub Arc<dyn InsightSnapshot>);

impl fmt::Debug for InsightSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InsightSource")
    }
}

/// Returns the inspect routes. Their handlers require an [`InsightSource`] extension.
pub fn routes() -> Routes {
    overview_routes::routes().merge(policy_routes::routes())
}

/// The store view and zone status from which a response is built.
struct InspectContext {
    view: View,
    zones: Vec<status::ReportedZone>,
    /// Name of the local zone. Empty on the global control plane.
    local_zone: String,
}

impl InspectContext {
    async fn load(request: &AuthenticatedRequest, source: &InsightSource) -> Result<Self, Problem> {
        Ok(Self {
            view: current_view(request).await?,
            zones: source.0.zones(),
            local_zone: local_zone(request),
        })
    }
}

/// Returns the name of the local zone, or an empty string on the global control plane.
pub(crate) fn local_zone(request: &AuthenticatedRequest) -> String {
    match &*request.api.mode {
        Mode::Global => String::new(),
        Mode::Zone(name) => name.clone(),
    }
}
