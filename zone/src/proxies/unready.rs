//! PURE: the Dataplane of a proxy that was lost. It stays, for the proxy is missed, but nobody is sent to it until it is back.

use prost::Message as _;
use torii_mesh::{ProxyId, is_ready};
use torii_proto::kuma::mesh::v1alpha1::Dataplane as DataplaneSpec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::{Health, State};
use torii_resource::kinds::Dataplane;
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::proxies::registration::SubmittedDataplane;
use crate::{cross_zone::ingress, storage::replica};

/// Port in the place of the inbounds that a gateway of ours does not have: the index reads from the mark that it is lost.
const GATEWAY: u32 = 0;

/// Takes the inbounds of a lost proxy out of use; nothing when the proxy did not bring its Dataplane, or has none in use.
pub(crate) fn missed(view: &View, id: &ProxyId) -> Option<Proposal> {
    if id.is_ingress() {
        return ingress::missed(view, id);
    }
    if id.is_egress() {
        // The proxies of the zone find out for themselves, and have no other way where it was the only one.
        return None;
    }
    change(view, id, take_out)
}

/// Puts them back into use when it is found again; nothing when it was not missed.
pub(crate) fn found(view: &View, id: &ProxyId) -> Option<Proposal> {
    if id.is_ingress() {
        return ingress::found(view, id);
    }
    if id.is_egress() {
        return None;
    }
    change(view, id, put_back)
}

/// Takes out of use what is in use; whether that is anything.
fn take_out(brought: &mut SubmittedDataplane, networking: &mut Networking) -> bool {
    let known = brought.out.len();
    let gateway = networking.gateway.as_ref();
    if known == 0 && gateway.is_some_and(|gateway| gateway.r#type() == GatewayType::Builtin) {
        brought.out.push(GATEWAY);
    }
    let inbounds = networking.inbound.iter_mut();
    for inbound in inbounds.filter(|inbound| is_ready(inbound)) {
        brought.out.push(inbound.port);
        inbound.state = State::NotReady.into();
        // What earlier versions of Kuma read.
        inbound.health = Some(Health { ready: false });
    }
    // Missed once is enough: it is asked again until there is nothing to do.
    brought.out.len() > known
}

/// Puts back into use what was taken out of it; whether that is anything.
fn put_back(brought: &mut SubmittedDataplane, networking: &mut Networking) -> bool {
    let out = std::mem::take(&mut brought.out);
    let taken =
        |inbound: &&mut Inbound| out.contains(&inbound.port) && inbound.state() == State::NotReady;
    for inbound in networking.inbound.iter_mut().filter(taken) {
        inbound.state = State::Ready.into();
        inbound.health = None;
    }
    !out.is_empty()
}

fn change(
    view: &View,
    id: &ProxyId,
    change: impl FnOnce(&mut SubmittedDataplane, &mut Networking) -> bool,
) -> Option<Proposal> {
    let mark = replica::registration(id);
    let mut brought = SubmittedDataplane::read(view.mark(&mark)?);
    let stored = view.get(&id.key())?;
    let mut spec: DataplaneSpec = stored.decode::<Dataplane>().ok()?;
    change(&mut brought, spec.networking.as_mut()?).then(|| Proposal {
        changes: vec![Change {
            key: stored.key.clone(),
            expect: KeyPrecondition::Modified(stored.modified.revision),
            op: Op::Put {
                labels: stored.labels.clone(),
                spec: spec.encode_to_vec().into(),
                created: None,
            },
        }],
        marks: [(mark, Some(brought.to_mark()))].into(),
        by: format!("dataplane {id}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_in_use_is_in_use_again() {
        let inbound = |port, state: State, ready| Inbound {
            port,
            state: state.into(),
            health: Some(Health { ready }),
            ..Inbound::default()
        };
        let inbounds = [
            inbound(80, State::Ready, true),
            // As earlier versions of Kuma say it.
            inbound(81, State::Ready, false),
            inbound(82, State::NotReady, false),
            inbound(80, State::Ignored, true),
        ];
        let mut networking = Networking {
            inbound: inbounds.to_vec(),
            ..Networking::default()
        };
        let mut brought = SubmittedDataplane::default();
        assert!(take_out(&mut brought, &mut networking));
        assert_eq!(brought.out, [80]);
        assert!(!networking.inbound.iter().any(is_ready));
        assert!(!take_out(&mut brought, &mut networking));

        assert!(put_back(&mut brought, &mut networking));
        assert!(is_ready(&networking.inbound[0]));
        assert_eq!(networking.inbound[1..], inbounds[1..]);
    }
}
