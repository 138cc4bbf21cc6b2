//! Resources that come from the other side, as they are taken in.

use torii_proto::kuma::mesh::v1alpha1::dataplane::{Networking, networking};
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::meta::label::{ORIGIN, ZONE as ZONE_LABEL};
use torii_resource::tags;

use super::*;

#[test]
fn the_global_files_a_zones_resources_under_the_authenticated_name() {
    let origin = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix: false,
    };
    let tags = || [(tags::ZONE.to_owned(), "west".to_owned())].into();
    let dataplane = Dataplane {
        networking: Some(Networking {
            inbound: vec![networking::Inbound {
                tags: tags(),
                ..networking::Inbound::default()
            }],
            gateway: Some(networking::Gateway {
                tags: tags(),
                ..networking::Gateway::default()
            }),
            ..Networking::default()
        }),
        ..Dataplane::default()
    };
    let mut sent = resource(
        "Dataplane",
        "m",
        "dp",
        &[(ORIGIN, "global"), (ZONE_LABEL, "west")],
    );
    sent.spec = dataplane.encode_to_vec().into();
    let stored = origin.adopt(sent).unwrap();
    assert_eq!(stored.label(ORIGIN), Some("zone"));
    assert_eq!(stored.label(ZONE_LABEL), Some("east"));
    let networking = Dataplane::decode(stored.spec.clone())
        .unwrap()
        .networking
        .unwrap();
    assert_eq!(networking.inbound[0].tags[tags::ZONE], "east");
    assert_eq!(networking.gateway.unwrap().tags[tags::ZONE], "east");
    assert!(origin.owns(&stored));
    let other = SyncOrigin::Zone {
        zone: Arc::from("west"),
        prefix: false,
    };
    assert!(!other.owns(&stored));
}

#[test]
fn a_zone_proxy_is_of_the_zone_that_sent_it_and_comes_down_to_others_but_does_not_go_up_again() {
    let origin = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix: false,
    };
    let mut ingress = resource("ZoneIngress", "", "i", &[]);
    let service = |zone: Option<&str>| AvailableService {
        tags: zone
            .map(|zone| (tags::ZONE.to_owned(), zone.to_owned()))
            .into_iter()
            .collect(),
        ..AvailableService::default()
    };
    let spec = ZoneIngress {
        available_services: vec![service(Some("west")), service(None)],
        ..ZoneIngress::default()
    };
    ingress.spec = spec.encode_to_vec().into();
    let stored = origin.adopt(ingress).unwrap();
    let spec = ZoneIngress::decode(stored.spec).unwrap();
    assert_eq!(spec.zone, "east");
    assert_eq!(spec.available_services[0].tags[tags::ZONE], "east");
    assert!(spec.available_services[1].tags.is_empty());

    let mut egress = resource("ZoneEgress", "", "e", &[]);
    egress.spec = ZoneEgress {
        zone: "lies".to_owned(),
        ..ZoneEgress::default()
    }
    .encode_to_vec()
    .into();
    let egress = origin.adopt(egress).unwrap();
    let spec = ZoneEgress::decode(egress.spec.clone()).unwrap();
    assert_eq!(spec.zone, "east");

    let stored = resource(
        "ZoneIngress",
        "",
        "i",
        &[(ORIGIN, "zone"), (ZONE_LABEL, "east")],
    );
    let forwarded = TORII.entry(&stored).unwrap();
    assert_eq!(forwarded.zone.as_deref(), Some("east"));
    assert!(
        forwarded.key.name.starts_with("i-"),
        "others may have an `i`: {}",
        forwarded.key
    );
    let forwarded = resource("ZoneIngress", "", "i", &[(ZONE_LABEL, "east")]);
    let copy = SyncOrigin::Global.adopt(forwarded).unwrap();
    let up = SyncScope::ToGlobal {
        zone: Arc::from("west"),
        variant: Variant::Torii,
    };
    assert!(!up.concerns(&copy));
    assert!(up.concerns(&resource("ZoneIngress", "", "own", &[])));
    assert!(SyncOrigin::Global.adopt(egress).is_err(), "an egress stays");
}

#[test]
fn kinds_that_do_not_travel_that_way_are_refused() {
    let zone = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix: false,
    };
    for (kind, mesh) in [
        ("Mesh", ""),
        ("Secret", "m"),
        ("GlobalSecret", ""),
        ("Zone", ""),
        ("Nope", "m"),
    ] {
        assert!(
            zone.adopt(resource(kind, mesh, "x", &[])).is_err(),
            "{kind} from a zone"
        );
    }
    for (kind, mesh) in [
        ("Dataplane", "m"),
        ("Zone", ""),
        ("MeshGateway", ""),
        ("Mesh", "m"),
    ] {
        assert!(
            SyncOrigin::Global
                .adopt(resource(kind, mesh, "x", &[]))
                .is_err(),
            "{kind} from the global"
        );
    }
    assert!(
        SyncOrigin::Global
            .adopt(resource("Mesh", "", "", &[]))
            .is_err()
    );
    let adopted = SyncOrigin::Global
        .adopt(resource("Secret", "m", "s", &[]))
        .unwrap();
    assert!(
        SyncOrigin::Global.owns(&adopted),
        "a missing label does not make it local"
    );
}

#[test]
fn names_of_old_zones_get_a_prefix_and_lose_it_again() {
    let old = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix: true,
    };
    let stored = old.adopt(resource("Dataplane", "m", "dp.x", &[])).unwrap();
    assert_eq!(stored.key.name, "east.dp.x");
    assert_eq!(old.wire_key(&stored.key), WireKey::new("m", "dp.x"));
    let held = held(&old, [&stored, &resource("Dataplane", "m", "other", &[])]);
    assert_eq!(
        held[&KindName::new("Dataplane")],
        BTreeSet::from([WireKey::new("m", "dp.x")])
    );
}
