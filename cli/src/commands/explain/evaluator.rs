//! Gets explanations from a control plane or from files, and follows a sidecar's request into a
//! cross-mesh gateway, which may run in another zone.

use serde::Serialize;
use torii_api_types::explain::{
    BackendProblem, CrossMeshTrace, ExplainRequest, Explanation, GatewayRequest, GatewaySelector,
    NormalizedRequest, OutboundExplanation, OutboundOutcome, OutboundQuery, RequestOutcome,
};
use torii_client::RestClient;
use torii_resource::gateway_api::{Gateway, original_name};
use torii_resource::kinds::MeshGateway;
use torii_resource::{Descriptor, JsonKind as _, Kind as _, ResourceKey};
use torii_runtime::clock;

use crate::commands::manifests::Manifests;
use crate::error::Failure;

/// What evaluates requests.
pub(super) enum Evaluator {
    ControlPlane(RestClient),
    /// The resources, and the zone that their Dataplanes belong to.
    Files(Manifests, Option<String>),
}

/// The path of an application's request.
#[derive(Serialize)]
pub(super) struct OutboundPath {
    #[serde(flatten)]
    pub(super) sidecar: OutboundExplanation,
    /// The request at each cross-mesh gateway that the sidecar sends it to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) gateways: Vec<Explanation>,
}

impl Evaluator {
    /// Explains a request to a gateway in `zone`, or in any zone.
    pub(super) async fn gateway(
        &self,
        query: &ExplainRequest,
        zone: Option<&str>,
    ) -> Result<Explanation, Failure> {
        match self {
            Self::Files(manifests, zone) => {
                let documents = manifests.documents();
                let zone = zone.as_deref();
                Ok(torii_offline::explain(
                    documents,
                    query,
                    zone,
                    clock::now(),
                )?)
            }
            Self::ControlPlane(client) => match client.explain(query, zone).await {
                // With a proxy or a zone in the query, the error may be about that name.
                Err(error)
                    if error.status() == Some(404)
                        && query.selector.proxy.is_none()
                        && zone.is_none() =>
                {
                    let unserved = explain_unserved(client, query).await;
                    unserved.ok_or_else(|| error.into())
                }
                result => Ok(result?),
            },
        }
    }

    /// Explains an application's request. A backend has a problem if its cross-mesh gateway does not
    /// serve the request.
    pub(super) async fn outbound(&self, query: &OutboundQuery) -> Result<OutboundPath, Failure> {
        let mut sidecar = match self {
            Self::ControlPlane(client) => client.explain_outbound(query).await?,
            Self::Files(manifests, zone) => {
                torii_offline::explain_outbound(manifests.documents(), query, zone.as_deref())?
            }
        };
        let mut gateways = Vec::new();
        if let OutboundOutcome::Sent { backends } = &mut sidecar.outcome {
            for backend in backends.iter_mut().filter(|item| item.problem.is_none()) {
                let Some(target) = &backend.gateway else {
                    continue;
                };
                let zone = Some(&*target.zone).filter(|zone| !zone.is_empty());
                match self.gateway(&gateway_query(target, query), zone).await {
                    Ok(explanation) => {
                        let is_served = self.is_served(&explanation);
                        backend.problem = (!is_served).then(|| gateway_problem(&explanation));
                        gateways.push(explanation);
                    }
                    Err(error) => sidecar.notes.push(format!(
                        "MeshGateway {}/{} may still reject the request, because it could not be evaluated: {error}",
                        target.mesh, target.name
                    )),
                }
            }
        }
        Ok(OutboundPath { sidecar, gateways })
    }

    /// Returns whether a gateway serves the request. Files rarely include the backends' Dataplanes,
    /// so a backend without endpoints is not a failure there.
    pub(super) fn is_served(&self, explanation: &Explanation) -> bool {
        let mut backends = explanation.outcome.backends().iter();
        explanation.outcome.is_served()
            || matches!(self, Self::Files(..)) && backends.any(|backend| backend.endpoints == 0)
    }
}

/// Explains a request to a MeshGateway or Gateway that has no proxy. Returns `None` if there is no
/// such resource either.
async fn explain_unserved(client: &RestClient, query: &ExplainRequest) -> Option<Explanation> {
    let GatewaySelector { mesh, gateway, .. } = &query.selector;
    let find = async |kind: &Descriptor| {
        let declared = client.list(kind, mesh.as_deref()).await;
        declared.ok()?.iter().find_map(|resource| {
            let name = original_name(kind.name, resource["name"].as_str()?);
            let mesh = resource["mesh"].as_str().unwrap_or_default();
            let is_selected = gateway.as_ref().is_none_or(|gateway| gateway == name);
            is_selected.then(|| ResourceKey::new(kind.name, mesh, name))
        })
    };
    let (key, reason) = match find(&MeshGateway::DESCRIPTOR).await {
        Some(key) => (
            key,
            "no connected zone has a proxy that serves this MeshGateway; start a builtin gateway that its selectors match",
        ),
        None => (
            find(&Gateway::DESCRIPTOR).await?,
            "no connected zone has a proxy that serves this Gateway; `torii status` shows why",
        ),
    };
    Some(Explanation {
        gateway: Some(key.to_string()),
        request: NormalizedRequest::from_request(&query.request),
        outcome: RequestOutcome::NotServed {
            reason: reason.to_owned(),
        },
        ..Explanation::default()
    })
}

/// Returns the request as a cross-mesh gateway receives it. The sidecar keeps the Host header.
fn gateway_query(target: &CrossMeshTrace, query: &OutboundQuery) -> ExplainRequest {
    ExplainRequest {
        selector: GatewaySelector {
            mesh: Some(target.mesh.clone()),
            gateway: Some(target.name.clone()),
            proxy: None,
        },
        request: GatewayRequest {
            port: Some(target.port),
            ..query.request.clone()
        },
    }
}

/// Summarizes why a cross-mesh gateway does not serve a request.
fn gateway_problem(explanation: &Explanation) -> BackendProblem {
    let hosts = &explanation.virtual_host;
    let is_wrong_host = hosts.chosen.as_ref().is_none_or(|host| host.name == "*");
    let expected_host = hosts.others.iter().find(|host| host.name != "*");
    let (status, reason) = match (&explanation.outcome, expected_host) {
        (RequestOutcome::Answered(reply), Some(host)) if is_wrong_host => {
            let sent = &explanation.request.host;
            let expected = &host.name;
            let reason = format!("it has no route for Host {sent}; send Host: {expected}");
            (Some(reply.status), reason)
        }
        (RequestOutcome::Answered(reply), _) => (Some(reply.status), reply.reason.clone()),
        (RequestOutcome::Closed { reason } | RequestOutcome::NotServed { reason }, _) => {
            (None, reason.clone())
        }
        _ => (None, "none of its backends can respond".to_owned()),
    };
    BackendProblem {
        status,
        ..BackendProblem::new(format!("the gateway does not serve the request: {reason}"))
    }
}
