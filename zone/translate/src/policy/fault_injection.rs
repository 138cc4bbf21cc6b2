//! Decides the faults that are injected into requests. As in Kuma, MeshFaultInjections override all
//! FaultInjections on a gateway.

pub mod legacy;
pub mod mesh;

use torii_index::ListenerPolicies;
use torii_ir::{self as ir, Diagnostics};
use torii_resource::kinds::FaultInjection;
use torii_resource::policy::{self, Policy};
use torii_resource::tags::{PROTOCOL, Tags};

use crate::policy::context::{PolicyContext, PolicyScope, PolicyTarget};
use crate::policy::inbound::InboundContext;
use crate::policy::translate_or_report;

/// Returns the faults of an inbound. As in Kuma, a sidecar ignores the MeshFaultInjections of an
/// inbound that has a FaultInjection, and a zone egress applies both kinds.
pub(super) fn for_inbound(
    context: &InboundContext<'_>,
    report: &mut Diagnostics,
) -> Vec<ir::ForClients<ir::FaultInjection>> {
    let policies = context.select::<FaultInjection>();
    let mut all = context.translate_all(&policies, legacy::translate, report);
    if context.is_external || policies.is_empty() {
        for entry in mesh::inbound(context.matched, context.xds_name, report) {
            let clients = ir::Clients::Matching {
                client: entry.client,
                except: entry.except,
            };
            all.extend(entry.faults.into_iter().map(|value| ir::ForClients {
                clients: clients.clone(),
                value,
            }));
        }
    }
    all
}

/// Returns the faults of a gateway's route. Those of MeshFaultInjections belong to the virtual host
/// instead. A sidecar's requests get their faults at their destination.
pub(super) fn for_route(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> Option<ir::FaultInjection> {
    let PolicyScope::Listener { policies, .. } = context.scope else {
        return None;
    };
    let policy = select_legacy(policies, context.backends)?;
    if mesh::listener(&policies.matched, context.xds_name, report).is_some() {
        return None;
    }
    translate_or_report(policy, legacy::translate, context.xds_name, report)
}

/// Returns the FaultInjection that applies to a route.
///
/// Its destination selector must include the protocol tag, which routes rarely set, so the
/// backend's protocol is added before matching (policies §4.3).
fn select_legacy<'a>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Option<&'a Policy<FaultInjection>> {
    let candidates = policies.of_kind::<FaultInjection>();
    if candidates.is_empty() {
        return None;
    }
    let destinations: Vec<Tags> = backends
        .iter()
        .map(|backend| {
            let mut tags = backend.destination.clone();
            tags.entry(PROTOCOL.to_owned())
                .or_insert_with(|| backend.protocol.as_str().to_owned());
            tags
        })
        .collect();
    policy::for_route(
        destinations
            .iter()
            .map(|tags| (tags, policy::for_destination(&candidates, tags))),
    )
}
