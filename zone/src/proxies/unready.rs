//! Records in a proxy's resource that it is disconnected, and reverts that when it reconnects
//! (decision 009). The resource is kept, so that status reports the proxy as disconnected.
//!
//! A proxy whose connection is lost gets a label, and stays an endpoint behind the connected ones.
//! The inbounds of a proxy that has stopped or whose access was revoked are marked not ready.

use prost::Message as _;
use torii_api::resources::system_change;
use torii_index::{ProxyConnection, ProxyId, is_ready};
use torii_proto::kuma::mesh::v1alpha1::Dataplane as DataplaneSpec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::{Health, State};
use torii_resource::CompactMap;
use torii_resource::kinds::Dataplane;
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::proxies::registration::SubmittedDataplane;
use crate::{cross_zone::ingress, storage::replica};

/// Placeholder port recorded for a builtin gateway, which has no inbounds. The index reads it from
/// the metadata to see that the gateway must get no traffic.
const GATEWAY_PLACEHOLDER_PORT: u32 = 0;

/// Returns the proposal that puts a proxy behind the connected ones, or `None` if it is already
/// there or gets no traffic.
pub(crate) fn mark_lost(view: &View, id: &ProxyId) -> Option<Proposal> {
    let stored = view.get(&id.key())?;
    let is_in_use = ProxyConnection::of(&stored.labels) == ProxyConnection::Connected
        && !replica::is_unready(view, id);
    // Proxies detect a failed egress themselves.
    if !is_in_use || id.is_egress() {
        return None;
    }
    set_connection(view, id, ProxyConnection::Lost)
}

/// Returns the proposal that labels a proxy's resource, or `None` if it has that label.
fn set_connection(view: &View, id: &ProxyId, connection: ProxyConnection) -> Option<Proposal> {
    let stored = view.get(&id.key())?;
    if ProxyConnection::of(&stored.labels) == connection {
        return None;
    }
    let mut labeled = (**stored).clone();
    connection.write_to(&mut labeled.labels);
    Some(Proposal {
        changes: vec![system_change::copy(labeled, Some(stored))?],
        ..Proposal::default()
    })
}

/// Returns the proposal that marks a proxy's inbounds not ready, or `None` if it did not
/// self-register or has no ready inbounds.
pub(crate) fn mark_unready(view: &View, id: &ProxyId) -> Option<Proposal> {
    if id.is_ingress() {
        return ingress::mark_unready(view, id);
    }
    if id.is_egress() {
        return set_connection(view, id, ProxyConnection::Closed);
    }
    update_dataplane(view, id, |submitted, networking, _| {
        disable_inbounds(submitted, networking)
    })
}

/// Returns the proposal that restores a reconnected proxy, or `None` if it was not marked.
pub(crate) fn mark_ready(view: &View, id: &ProxyId) -> Option<Proposal> {
    if id.is_ingress() {
        return ingress::mark_ready(view, id);
    }
    if id.is_egress() {
        return set_connection(view, id, ProxyConnection::Connected);
    }
    update_dataplane(view, id, |submitted, networking, labels| {
        let was_lost = ProxyConnection::of(labels) != ProxyConnection::Connected;
        ProxyConnection::Connected.write_to(labels);
        restore_inbounds(submitted, networking) || was_lost
    })
}

/// Marks ready inbounds not ready and records their ports. Returns whether anything changed.
fn disable_inbounds(submitted: &mut SubmittedDataplane, networking: &mut Networking) -> bool {
    let recorded = submitted.unready_ports.len();
    let gateway = networking.gateway.as_ref();
    if recorded == 0 && gateway.is_some_and(|gateway| gateway.r#type() == GatewayType::Builtin) {
        submitted.unready_ports.push(GATEWAY_PLACEHOLDER_PORT);
    }
    for inbound in networking
        .inbound
        .iter_mut()
        .filter(|inbound| is_ready(inbound))
    {
        submitted.unready_ports.push(inbound.port);
        inbound.state = State::NotReady.into();
        // The field that older Kuma versions read.
        inbound.health = Some(Health { ready: false });
    }
    // Must be idempotent, because the reconciler calls this until nothing changes.
    submitted.unready_ports.len() > recorded
}

/// Restores the recorded inbounds. Returns whether there were any.
fn restore_inbounds(submitted: &mut SubmittedDataplane, networking: &mut Networking) -> bool {
    let ports = std::mem::take(&mut submitted.unready_ports);
    let was_disabled = |inbound: &&mut Inbound| {
        ports.contains(&inbound.port) && inbound.state() == State::NotReady
    };
    for inbound in networking.inbound.iter_mut().filter(was_disabled) {
        inbound.state = State::Ready.into();
        inbound.health = None;
    }
    !ports.is_empty()
}

fn update_dataplane(
    view: &View,
    id: &ProxyId,
    update: impl FnOnce(&mut SubmittedDataplane, &mut Networking, &mut CompactMap) -> bool,
) -> Option<Proposal> {
    let metadata_key = replica::registration_key(id);
    let mut submitted = SubmittedDataplane::from_bytes(view.metadata_value(&metadata_key)?);
    let stored = view.get(&id.key())?;
    let mut spec: DataplaneSpec = stored.decode::<Dataplane>().ok()?;
    let mut labels = stored.labels.clone();
    update(&mut submitted, spec.networking.as_mut()?, &mut labels).then(|| Proposal {
        changes: vec![Change {
            key: stored.key.clone(),
            expect: KeyPrecondition::Modified(stored.modified.revision),
            op: Op::Put {
                labels,
                spec: spec.encode_to_vec().into(),
                created: None,
            },
        }],
        metadata: [(metadata_key, Some(submitted.to_bytes()))].into(),
        by: format!("dataplane {id}"),
        unchanged: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_previously_ready_inbounds_are_restored() {
        let inbound = |port, state: State, ready| Inbound {
            port,
            state: state.into(),
            health: Some(Health { ready }),
            ..Inbound::default()
        };
        let inbounds = [
            inbound(80, State::Ready, true),
            // Not ready in the format of older Kuma versions.
            inbound(81, State::Ready, false),
            inbound(82, State::NotReady, false),
            inbound(80, State::Ignored, true),
        ];
        let mut networking = Networking {
            inbound: inbounds.to_vec(),
            ..Networking::default()
        };
        let mut submitted = SubmittedDataplane::default();
        assert!(disable_inbounds(&mut submitted, &mut networking));
        assert_eq!(submitted.unready_ports, [80]);
        assert!(!networking.inbound.iter().any(is_ready));
        assert!(!disable_inbounds(&mut submitted, &mut networking));

        assert!(restore_inbounds(&mut submitted, &mut networking));
        assert!(is_ready(&networking.inbound[0]));
        assert_eq!(networking.inbound[1..], inbounds[1..]);
    }
}
