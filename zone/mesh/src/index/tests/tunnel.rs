//! Both ends of a tunnel find each other by zone, address and port, whatever their resources are called.

use std::collections::BTreeSet;

use super::around::resource;
use crate::{AffectedProxies, Index, IngressTunnels, ProxyId};

const KEY: &str = "sha256.qC_WFuzY5bzXV_8BZhmXLDVh4ybkCx6HWmp_jLY3fWs";

/// An ingress with one label, at this address towards others.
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

const AT: &str = "torii.io/tunnels-at: '9000'";
const TO: &str = "torii.io/tunnel-to: west";

#[test]
fn an_ingress_that_takes_tunnels_has_a_port_for_each_hidden_one_behind_it() {
    let mut index = Index::new("west");
    let hub = ("192.0.2.1", 443);
    apply(&mut index, &ingress("in", "west", AT, hub));
    let ports = |index: &Index| match tunnels(index) {
        Some(IngressTunnels::Hub { port: 9000, hidden }) => {
            let ids: BTreeSet<_> = hidden.iter().map(|one| one.id.clone()).collect();
            assert_eq!(ids.len(), hidden.len(), "each has a name of its own");
            hidden.into_iter().map(|one| one.port).collect::<Vec<_>>()
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(ports(&index), [0; 0]);

    let own = BTreeSet::from([ProxyId::ingress("in")]);
    let one = ingress("in-x1", "a", TO, ("192.0.2.1", 9002));
    assert_eq!(apply(&mut index, &one).sidecars, own);
    assert!(apply(&mut index, &one).is_empty(), "the same again");
    apply(&mut index, &ingress("in-x2", "b", TO, ("192.0.2.1", 9001)));
    assert_eq!(ports(&index), [9001, 9002]);
    // Behind another ingress, at a port that is not for that, of another zone's, and at a port that is taken.
    for (name, label, at) in [
        ("in-x3", TO, ("192.0.2.2", 9003)),
        ("in-x4", TO, ("192.0.2.1", 9100)),
        ("in-x5", "torii.io/tunnel-to: north", ("192.0.2.1", 9003)),
        ("in-x6", TO, ("192.0.2.1", 9002)),
    ] {
        let touched = apply(&mut index, &ingress(name, "c", label, at));
        assert!(touched.is_empty(), "{name}: {touched:?}");
    }
    assert_eq!(ports(&index), [9001, 9002]);
}

#[test]
fn a_hidden_ingress_finds_the_other_end_where_it_says_that_others_reach_it() {
    let mut index = Index::new("hidden");
    let own = |port| ingress("in", "hidden", TO, ("192.0.2.1", port));
    apply(&mut index, &own(9001));
    let hub = |index: &Index| match tunnels(index) {
        Some(IngressTunnels::Hidden { hub, through, .. }) => {
            assert_eq!(through, "west");
            hub.map(|hub| (hub.address.to_string(), hub.port))
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(hub(&index), None);
    apply(&mut index, &ingress("x", "north", AT, ("192.0.2.1", 443)));
    assert_eq!(hub(&index), None, "it is not of that zone");
    apply(&mut index, &ingress("in-x", "west", AT, ("192.0.2.1", 443)));
    assert_eq!(hub(&index), Some(("192.0.2.1".to_owned(), 9000)));
    apply(&mut index, &own(9100));
    assert_eq!(hub(&index), None, "no port of that one's leads here");
}
