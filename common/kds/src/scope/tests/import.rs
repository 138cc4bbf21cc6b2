//! Tests for importing received resources.

use torii_proto::kuma::mesh::v1alpha1::dataplane::{Networking, networking};
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::meta::label::{ORIGIN, ZONE as ZONE_LABEL};
use torii_resource::tags;

use super::*;

#[test]
fn import_sets_authenticated_zone() {
    let origin = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix_names: false,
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
    let stored = origin.import(sent).unwrap();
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
        prefix_names: false,
    };
    assert!(!other.owns(&stored));
}

#[test]
fn zone_ingress_is_forwarded_to_other_zones_but_not_synced_back() {
    let origin = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix_names: false,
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
    let stored = origin.import(ingress).unwrap();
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
    let egress = origin.import(egress).unwrap();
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
        "name needs a hash suffix to be unique across zones: {}",
        forwarded.key
    );
    let forwarded = resource("ZoneIngress", "", "i", &[(ZONE_LABEL, "east")]);
    let copy = SyncOrigin::Global.import(forwarded).unwrap();
    let to_global_scope = SyncScope::ToGlobal {
        zone: Arc::from("west"),
        variant: Variant::Torii,
    };
    assert!(!to_global_scope.includes(&copy));
    assert!(to_global_scope.includes(&resource("ZoneIngress", "", "own", &[])));
    assert!(
        SyncOrigin::Global.import(egress).is_err(),
        "a ZoneEgress must not be forwarded"
    );
}

#[test]
fn kinds_not_synced_in_this_direction_are_rejected() {
    let zone = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix_names: false,
    };
    for (kind, mesh) in [
        ("Mesh", ""),
        ("Secret", "m"),
        ("GlobalSecret", ""),
        ("Zone", ""),
        ("Nope", "m"),
    ] {
        assert!(
            zone.import(resource(kind, mesh, "x", &[])).is_err(),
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
                .import(resource(kind, mesh, "x", &[]))
                .is_err(),
            "{kind} from the global"
        );
    }
    assert!(
        SyncOrigin::Global
            .import(resource("Mesh", "", "", &[]))
            .is_err()
    );
    let imported = SyncOrigin::Global
        .import(resource("Secret", "m", "s", &[]))
        .unwrap();
    assert!(
        SyncOrigin::Global.owns(&imported),
        "an imported resource without an origin label must be owned by the global"
    );
}

#[test]
fn legacy_zone_name_prefix_round_trips() {
    let legacy = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix_names: true,
    };
    let stored = legacy
        .import(resource("Dataplane", "m", "dp.x", &[]))
        .unwrap();
    assert_eq!(stored.key.name, "east.dp.x");
    assert_eq!(legacy.wire_key(&stored.key), WireKey::new("m", "dp.x"));
    let keys = stored_keys(
        &legacy,
        [&stored, &resource("Dataplane", "m", "other", &[])],
    );
    assert_eq!(
        keys[&KindName::new("Dataplane")],
        BTreeSet::from([WireKey::new("m", "dp.x")])
    );
}

#[test]
fn only_producer_policies_are_forwarded_to_other_zones() {
    let to_service = r#"{"targetRef":{"kind":"Mesh"},"to":[{"targetRef":{"kind":"MeshService","name":"shop"}}]}"#;
    let mesh_wide = r#"{"targetRef":{"kind":"Mesh"},"to":[{"targetRef":{"kind":"Mesh"}}]}"#;
    for (role, spec, variant, forwarded) in [
        ("producer", to_service, Variant::Torii, true),
        ("producer", to_service, Variant::Hashed, true),
        ("producer", to_service, Variant::HashedTargeted, false),
        ("producer", mesh_wide, Variant::Torii, false),
        ("system", to_service, Variant::Torii, false),
    ] {
        let labels = [
            (ORIGIN, "zone"),
            (ZONE_LABEL, "east"),
            (label::NAMESPACE, "sales"),
            (label::POLICY_ROLE, role),
        ];
        let mut policy = resource("MeshTimeout", "m", "t", &labels);
        policy.spec = spec.into();
        let scope = SyncScope::ToZone {
            variant,
            public_key: |_| None,
        };
        let source = scope.entry(&policy).map(|entry| entry.zone);
        assert_eq!(
            source,
            forwarded.then(|| Some("east".into())),
            "{role} {spec} {variant:?}"
        );
    }
}

#[test]
fn failover_port_travels_only_between_torii_peers_under_its_authenticated_zone() {
    let sent = resource("FailoverPort", "m", "edge.shop", &[(ZONE_LABEL, "west")]);
    assert!(to_global(Variant::Torii).includes(&sent));
    assert!(!to_global(Variant::Hashed).includes(&sent));
    let origin = SyncOrigin::Zone {
        zone: Arc::from("east"),
        prefix_names: false,
    };
    let stored = origin.import(sent).unwrap();
    assert!(labels(&TORII.entry(&stored).unwrap()).contains("zone=east"));
    assert!(!KUMA.includes(&stored) && !LEGACY_KUMA.includes(&stored));
}
