//! Translates a zone egress. It passes connections to the ingresses of other zones, or terminates mesh
//! mTLS and applies the mesh's policies for an external service.

use torii_index::{
    EgressMesh, EgressView, MissingSecretPolicy, OutboundView, Protocol, SidecarView, UpstreamView,
};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_resource::ResourceKey;
use torii_resource::kinds::{Mesh, MeshLoadBalancingStrategy, ZoneEgress};
use torii_resource::tags::{SERVICE, Tags, ZONE};
use torii_resource::targetref::{Destination, MatchedPolicies};

use super::sni_route::ServerNames;
use crate::policy::enforcement::select_for_external;
use crate::policy::inbound::InboundContext;
use crate::policy::load_balancer::{self, locality::apply_localities_at_egress};
use crate::policy::permission::Authorizer;
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::PolicySource;
use crate::upstream::{resolve, system_ca};

/// Translates an egress. `has_identity` says whether it has a certificate for a mesh, and
/// `system_ca` is the path of the trust store on its host. Reports an error and returns `None` if it
/// cannot listen.
pub fn egress(
    view: &EgressView,
    has_identity: impl Fn(&str) -> bool,
    system_ca: Option<&str>,
    report: &mut Diagnostics,
) -> Option<ir::ZoneProxy> {
    let mut proxy = super::without_routes::<ZoneEgress>(&view.proxy);
    let xds_name = &*proxy.name;
    let resource = &view.proxy.id.key();
    let mut names = ServerNames::new(DiagnosticLocation { xds_name, resource });
    for mesh in &view.meshes {
        let Some(client) = &mesh.sidecar.outbound else {
            continue;
        };
        let mesh_name = &mesh.sidecar.mesh.name;
        let upstreams = &client.upstreams;
        // A listener waits for all of its certificates, and this listener serves all meshes, so one
        // missing certificate would block them all.
        let has_certificate = mesh.sidecar.missing_secrets == MissingSecretPolicy::Placeholder
            || has_identity(mesh_name) && mesh.sidecar.ca.is_some();
        for service in &mesh.services {
            let name = &service.name;
            let backend = upstreams.backends.get(&service.name);
            for tags in &service.subsets {
                let assigned =
                    names.register(mesh_name, name, backend.map(AsRef::as_ref), tags, report);
                let Some((server_name, cluster)) = assigned else {
                    continue;
                };
                let mut destination = tags.clone();
                destination.insert(SERVICE.to_owned(), name.to_string());
                let target = if backend.is_none() && upstreams.remote_services.contains_key(name) {
                    Some(other_zones(client, &cluster, &destination, report))
                } else if has_certificate {
                    external(
                        &mesh.sidecar,
                        xds_name,
                        &cluster,
                        &destination,
                        system_ca,
                        report,
                    )
                } else {
                    if let Some(reason) = missing_certificate_reason(mesh, upstreams, name) {
                        let resource = &ResourceKey::of::<Mesh>("", mesh_name);
                        report.error(
                            DiagnosticLocation { xds_name, resource },
                            "mtls.backends",
                            reason,
                        );
                    }
                    None
                };
                proxy.routes.extend(target.map(|target| ir::SniRoute {
                    server_names: vec![server_name],
                    cluster,
                    target,
                }));
            }
        }
    }
    super::check_address(proxy, report)
}

fn other_zones(
    client: &OutboundView,
    cluster: &str,
    destination: &Tags,
    report: &mut Diagnostics,
) -> ir::SniTarget {
    let mut endpoints = ir::Endpoints {
        endpoints: resolve::addresses(
            &client.upstreams,
            cluster,
            destination,
            UpstreamKind::Mesh,
            report,
        ),
        ..ir::Endpoints::default()
    };
    apply_localities_at_egress(&mut endpoints, client, destination);
    ir::SniTarget::Proxies(endpoints)
}

/// Translates the route to the ExternalServices with the tags `destination`. Returns `None` if none
/// has these tags, or if none can be reached as configured, which is reported.
fn external(
    view: &SidecarView,
    xds_name: &str,
    cluster: &str,
    destination: &Tags,
    system_ca: Option<&str>,
    report: &mut Diagnostics,
) -> Option<ir::SniTarget> {
    let client = view.outbound.as_ref()?;
    let matched =
        ServiceInfo::lookup(&client.upstreams, destination).matching_externals(destination);
    let tags = &Tags::from(&matched.first()?.tags);
    let protocol = backend::external_protocol(&matched).unwrap_or(Protocol::Tcp);
    let service = destination.get(SERVICE)?;
    let spec = ClusterSpec {
        name: cluster,
        destination,
        info: DestinationInfo {
            kind: UpstreamKind::External,
            protocol,
        },
        http: protocol.is_http(),
        policy_source: PolicySource::Egress(client),
    };
    let (translated, _) = cluster::translate(&client.upstreams, spec, report)?;
    // As in Kuma, MeshRateLimits and MeshFaultInjections do not select a MeshExternalService.
    let selected = if client.upstreams.backends.contains_key(service.as_str()) {
        MatchedPolicies::default()
    } else {
        select_for_external(&view.matched, tags)
    };
    let context = InboundContext {
        view,
        tags,
        matched: &selected,
        is_external: true,
        xds_name,
    };
    let mut chain = context.chain(service, cluster, protocol, report);
    // Of the policies for clients, only the hash policies of a MeshExternalService apply here.
    if let stored @ Destination::Resource { .. } = client.upstreams.destination(destination) {
        let strategy = client.matched.to::<MeshLoadBalancingStrategy>(stored, &[]);
        chain.requests.hash = strategy
            .as_ref()
            .and_then(load_balancer::mesh::request_hash);
    }
    // Every matching ExternalService must allow the client, because the load balancer may pick any
    // of them.
    let authorizer = Authorizer::new(&view.mesh, &view.access, view.policies());
    let mut problems = Vec::new();
    for external in &matched {
        let tags = Tags::from(&external.tags);
        let authorization =
            authorizer.external(&client.upstreams, &tags, &view.matched, &mut problems);
        require(authorization.into(), &mut chain);
    }
    for problem in problems {
        problem.report(xds_name, report);
    }
    system_ca::check(cluster, &translated, system_ca, report).then(|| ir::SniTarget::External {
        chain: Box::new(chain),
        cluster: Box::new(translated),
    })
}

/// Adds a permission that the clients of `chain` must pass. Only the first rules can answer with 403;
/// other permissions close the connection.
fn require(permission: ir::Permission, chain: &mut ir::InboundChain) {
    if let ir::Permission::Rules(current) = &permission
        && chain.is_http()
    {
        chain.authorizes_requests = true;
        let first = chain
            .request_permission
            .get_or_insert_with(|| permission.clone());
        let decision = |rule: &ir::AccessRule| (rule.action, rule.client.clone());
        let decisions = current.rules.iter().map(decision);
        if matches!(first, ir::Permission::Rules(first) if decisions.eq(first.rules.iter().map(decision)))
        {
            return;
        }
    }
    if permission != ir::Permission::Open {
        chain.connection_permissions.push(permission);
    }
}

/// Returns the diagnostic for an ExternalService that is unreachable because the egress has no
/// certificate for the mesh. Returns `None` if no traffic for the service would use this egress.
fn missing_certificate_reason(
    mesh: &EgressMesh,
    upstream: &UpstreamView,
    service: &str,
) -> Option<String> {
    if mesh.has_proxies {
        let reason = "the ZoneEgress has no certificate for this mesh yet, so ExternalServices are unreachable until one is issued";
        return Some(reason.to_owned());
    }
    // Other zones use this egress for ExternalServices that are tagged with this zone.
    let tagged = upstream
        .externals
        .get(service)?
        .services
        .iter()
        .find(|external| external.tags.get(ZONE).is_some())?;
    Some(format!(
        "{} is tagged with this zone but is unreachable: the ZoneEgress has no certificate for the mesh, because the mesh's CA key is sent only to zones that run its proxies. Run a proxy of the mesh in this zone, or list this zone and all other zones of the mesh in its torii.io/zones label",
        tagged.key
    ))
}
