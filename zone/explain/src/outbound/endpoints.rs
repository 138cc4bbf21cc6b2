//! Traces the endpoints of one destination of an outbound request.

use torii_api_types::explain::{BackendProblem, BackendTrace};
use torii_index::SidecarView;
use torii_ir::{self as ir, Diagnostics, Endpoint, Endpoints, ResourceRef};
use torii_resource::kinds;
use torii_resource::tags::SERVICE;
use torii_translate::outbound::{OutboundResolver, WeightedDestination};
use torii_translate::upstream::backend::UpstreamKind;
use torii_translate::upstream::resolve;

use super::{OutboundContext, access};
use crate::backend;
use crate::observations::{Destination, Observations};

/// One of the destinations of a request.
#[derive(Clone, Copy)]
pub(super) struct TracedDestination<'a> {
    pub(super) share: &'a WeightedDestination,
    /// `None` if it is not served.
    pub(super) cluster: Option<&'a ir::OutboundCluster>,
    /// The IP and port, if the destination is a single pod.
    pub(super) pod: Option<(&'a str, u32)>,
    pub(super) http: bool,
}

/// Adds a destination's endpoints to its trace, and the reason if the request would fail.
pub(super) fn trace_endpoints(
    context: &OutboundContext,
    observed: &Observations<'_>,
    client: &OutboundResolver<'_>,
    destination: TracedDestination<'_>,
    trace: BackendTrace,
    notes: &mut Vec<String>,
    report: &mut Diagnostics,
) -> BackendTrace {
    let TracedDestination {
        share,
        cluster,
        pod,
        http,
    } = destination;
    let other_tags = share.destination.iter().filter(|(key, _)| *key != SERVICE);
    let tags = other_tags.map(|(key, value)| format!("{key}={value}"));
    let mesh = share.mesh.iter().map(|mesh| format!("kuma.io/mesh={mesh}"));
    let problem = |reason: String| BackendProblem {
        status: http.then_some(503),
        reason,
        response_edits: Vec::new(),
    };
    let trace = BackendTrace {
        service: share.service().to_owned(),
        tags: tags.chain(mesh).collect(),
        ..trace
    };
    let Some((upstreams, info)) = client.destination_info(share) else {
        let reason = "no outbound refers to that mesh, so its gateways are unknown".to_owned();
        return BackendTrace {
            problem: Some(problem(reason)),
            ..trace
        };
    };
    let Some(ir::OutboundCluster {
        cluster,
        endpoints: in_mesh,
        ..
    }) = cluster
    else {
        let reason = "the cluster is not served because of an error; see the notes".to_owned();
        return BackendTrace {
            problem: Some(problem(reason)),
            ..trace
        };
    };
    let pod = pod.map(|(ip, port)| {
        let ready = resolve::addresses(
            upstreams,
            &share.cluster,
            &share.destination,
            info.kind,
            report,
        );
        pod_endpoint(&context.view, ready, ip, port, share)
    });
    let in_mesh = pod.as_ref().or(in_mesh.as_ref());
    let endpoints: Vec<_> = backend::endpoints(cluster, in_mesh).collect();
    let empty_reason = in_mesh.and_then(|endpoints| endpoints.no_endpoints);
    let reason = match (empty_reason, &share.mesh) {
        (Some(_), Some(mesh)) => Some(format!(
            "mesh {mesh} has no ready gateway with this service and a crossMesh listener with these tags"
        )),
        (Some(empty_reason), None) => Some(empty_reason.to_string()),
        (None, _) => None,
    };
    // The caller checks the permission of a cross-mesh gateway, and external services have no
    // sidecar to enforce one.
    let is_authorized =
        reason.is_none() && share.mesh.is_none() && info.kind != UpstreamKind::External;
    let verdict = is_authorized
        .then(|| access::verdict(context, upstreams, &endpoints, http))
        .flatten();
    let denial = verdict.and_then(|verdict| verdict.map(|note| notes.push(note)).err());
    let to = Destination {
        service: share.service(),
        cluster: None,
    };
    let failure = || observed.backend_failure(to, endpoints.iter().copied());
    let problem = reason
        .map(problem)
        .or(denial)
        .or_else(|| failure().map(BackendProblem::new));
    let zones = endpoints
        .iter()
        .map(|endpoint| endpoint.zone().unwrap_or(&upstreams.zone));
    let zone = zones.min_by_key(|zone| **zone != *upstreams.zone);
    let gateway = share.mesh.as_deref().zip(zone);
    BackendTrace {
        gateway: gateway
            .and_then(|(mesh, zone)| context.cross_mesh_listener(mesh, zone, &share.destination)),
        endpoints: endpoints.len(),
        addresses: endpoints
            .into_iter()
            .map(|endpoint| backend::endpoint_trace(endpoint, &upstreams.zone))
            .collect(),
        problem,
        ..trace
    }
}

/// Returns the only endpoint of a pod's address. The sidecar connects to it even if it is not among
/// the `ready` endpoints of its service, in which case only its service tag is known.
fn pod_endpoint(
    view: &SidecarView,
    ready: Vec<Endpoint>,
    ip: &str,
    port: u32,
    share: &WeightedDestination,
) -> Endpoints {
    let known = ready.into_iter().find(|endpoint| endpoint.host == ip);
    let (tags, source) = known.map(|known| (known.tags, known.source)).unzip();
    let mesh = || ResourceRef::of::<kinds::Mesh>("", view.mesh.name.clone()).field("");
    Endpoints {
        endpoints: vec![Endpoint {
            host: ip.to_owned(),
            port,
            weight: 1,
            tags: tags.unwrap_or_else(|| (&share.destination).into()),
            source: source.unwrap_or_else(mesh),
        }],
        ..Endpoints::default()
    }
}
