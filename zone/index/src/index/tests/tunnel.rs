//! Tests that the ends of a reverse tunnel are paired by zone, address and port, regardless of
//! their resource names.

use std::collections::BTreeSet;

use super::dependencies::resource;
use crate::{AffectedProxies, Index, IngressTunnels, ProxyId};

const KEY: &str = "sha256.qC_WFuzY5bzXV_8BZhmXLDVh4ybkCx6HWmp_jLY3fWs";

/// Returns an ingress with one tunnel label and the given advertised address.
fn ingress(name: &str, zone: &str, label: &str, advertised: (&str, u32)) -> String {
    let (address, port) = advertised;
    format!(
        "type: ZoneIngress\nname: {name}\nzone: {zone}\nlabels: {{{label}, torii.io/tunnel-key: {KEY}, kuma.io/display-name: in}}\n\
         networking: {{address: 10.0.0.1, port: 1, advertisedAddress: {address}, advertisedPort: {port}}}\n"
    )
}

fn apply(index: &mut Index, yaml: &str) -> AffectedProxies {
    let resource = resource(yaml);
    index.apply([(resource.key.clone(), Some(resource.into()))])
}

fn tunnels(index: &Index) -> Option<IngressTunnels> {
    index.ingress(&ProxyId::ingress("in")).unwrap().tunnels
}

const ACCEPTOR_LABEL: &str = "torii.io/tunnel-port: '9000'";
const INITIATOR_LABEL: &str = "torii.io/tunnel-target-zone: west";

#[test]
fn acceptor_has_one_port_per_initiator() {
    let mut index = Index::new("west");
    let acceptor = ("192.0.2.1", 443);
    apply(&mut index, &ingress("in", "west", ACCEPTOR_LABEL, acceptor));
    let ports = |index: &Index| match tunnels(index) {
        Some(IngressTunnels::Acceptor {
            port: 9000,
            initiators,
        }) => {
            let ids: BTreeSet<_> = initiators
                .iter()
                .map(|initiator| initiator.id.clone())
                .collect();
            assert_eq!(ids.len(), initiators.len(), "initiator ids must be unique");
            initiators
                .into_iter()
                .map(|initiator| initiator.port)
                .collect::<Vec<_>>()
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(ports(&index), [0; 0]);

    let local = BTreeSet::from([ProxyId::ingress("in")]);
    let initiator = ingress("in-x1", "a", INITIATOR_LABEL, ("192.0.2.1", 9002));
    assert_eq!(apply(&mut index, &initiator).sidecars, local);
    assert!(
        apply(&mut index, &initiator).is_empty(),
        "an identical write is not a change"
    );
    apply(
        &mut index,
        &ingress("in-x2", "b", INITIATOR_LABEL, ("192.0.2.1", 9001)),
    );
    assert_eq!(ports(&index), [9001, 9002]);
    // Ignored: another acceptor's address, a port out of range, another target zone, and a port
    // that is taken.
    for (name, label, advertised) in [
        ("in-x3", INITIATOR_LABEL, ("192.0.2.2", 9003)),
        ("in-x4", INITIATOR_LABEL, ("192.0.2.1", 9100)),
        (
            "in-x5",
            "torii.io/tunnel-target-zone: north",
            ("192.0.2.1", 9003),
        ),
        ("in-x6", INITIATOR_LABEL, ("192.0.2.1", 9002)),
    ] {
        let affected = apply(&mut index, &ingress(name, "c", label, advertised));
        assert!(affected.is_empty(), "{name}: {affected:?}");
    }
    assert_eq!(ports(&index), [9001, 9002]);
}

#[test]
fn initiator_finds_acceptor_by_advertised_address() {
    let mut index = Index::new("hidden");
    let local = |port| ingress("in", "hidden", INITIATOR_LABEL, ("192.0.2.1", port));
    apply(&mut index, &local(9001));
    let acceptor = |index: &Index| match tunnels(index) {
        Some(IngressTunnels::Initiator {
            acceptor,
            target_zone,
            ..
        }) => {
            assert_eq!(target_zone, "west");
            acceptor.map(|acceptor| (acceptor.address.to_string(), acceptor.port))
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(acceptor(&index), None);
    apply(
        &mut index,
        &ingress("x", "north", ACCEPTOR_LABEL, ("192.0.2.1", 443)),
    );
    assert_eq!(
        acceptor(&index),
        None,
        "the acceptor is not in the target zone"
    );
    apply(
        &mut index,
        &ingress("in-x", "west", ACCEPTOR_LABEL, ("192.0.2.1", 443)),
    );
    assert_eq!(acceptor(&index), Some(("192.0.2.1".to_owned(), 9000)));
    apply(&mut index, &local(9100));
    assert_eq!(
        acceptor(&index),
        None,
        "the port is outside the acceptor's range"
    );
}
