//! Tests for matching claims against zones and proxies.

use std::collections::{BTreeMap, BTreeSet};

use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::{
    Gateway, Inbound, gateway::GatewayType,
};

use super::*;

#[test]
fn zone_token_is_limited_to_its_zone_and_scopes() {
    let east = ZoneClaims::control_plane("east");
    let error = east.check("west", ZoneScope::ControlPlane).unwrap_err();
    assert!(matches!(error, TokenError::WrongZone { .. }) && error.is_forbidden());
    let error = east.check("east", ZoneScope::Ingress).unwrap_err();
    assert!(matches!(error, TokenError::WrongScope { .. }) && error.is_forbidden());
    assert!(error.to_string().contains("--scope ingress"), "{error}");
    let any_zone = ZoneClaims {
        zone: String::new(),
        scope: vec!["ingress".to_owned(), "cp".to_owned()],
    };
    assert_eq!(any_zone.check("east", ZoneScope::Ingress), Ok(()));
    assert!(any_zone.check("east", ZoneScope::ControlPlane).is_err());
}

fn tags<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

fn dataplane() -> Dataplane {
    let inbound = |value| Inbound {
        tags: tags([("kuma.io/service", value), ("version", "1")]),
        ..Inbound::default()
    };
    Dataplane {
        networking: Some(Networking {
            inbound: vec![inbound("web"), inbound("api")],
            ..Networking::default()
        }),
        ..Dataplane::default()
    }
}

fn with_tag(tag: &str, values: &[&str]) -> DataplaneClaims {
    let values: BTreeSet<String> = values.iter().map(|value| (*value).to_owned()).collect();
    DataplaneClaims {
        tags: BTreeMap::from([(tag.to_owned(), values)]),
        ..DataplaneClaims::default()
    }
}

#[test]
fn all_proxy_tag_values_must_be_allowed() {
    let check = |claims: &DataplaneClaims| {
        claims.check("default", "web-1", &CompactMap::default(), &dataplane())
    };
    assert_eq!(check(&DataplaneClaims::default()), Ok(()));
    assert_eq!(
        check(&with_tag("kuma.io/service", &["web", "api", "more"])),
        Ok(())
    );
    assert_eq!(
        check(&with_tag("kuma.io/service", &["web"])),
        Err(TokenError::WrongTags {
            tag: "kuma.io/service".to_owned(),
            allowed: vec!["web".to_owned()],
            found: vec!["api".to_owned(), "web".to_owned()],
        })
    );
    assert!(matches!(
        check(&with_tag("team", &["a"])),
        Err(TokenError::WrongTags { .. })
    ));
}

#[test]
fn self_registration_requires_service_tag() {
    let by_name = DataplaneClaims {
        name: "web-1".to_owned(),
        ..DataplaneClaims::default()
    };
    for claims in [by_name, with_tag("version", &["1"]), with_tag(SERVICE, &[])] {
        let error = claims.check_self_registration(&dataplane()).unwrap_err();
        assert!(error.is_forbidden());
        assert!(error.to_string().contains("[\"api\", \"web\"]"), "{error}");
        assert_eq!(
            claims.check_self_registration(&Dataplane::default()),
            Ok(())
        );
    }
    let with_services = with_tag(SERVICE, &["web", "api"]);
    assert_eq!(with_services.check_self_registration(&dataplane()), Ok(()));
}

#[test]
fn gateway_tags_are_checked() {
    let gateway = Dataplane {
        networking: Some(Networking {
            gateway: Some(Gateway {
                tags: tags([("kuma.io/service", "edge")]),
                ..Gateway::default()
            }),
            ..Networking::default()
        }),
        ..Dataplane::default()
    };
    let check =
        |claims: DataplaneClaims| claims.check("default", "gw", &CompactMap::default(), &gateway);
    assert_eq!(check(with_tag("kuma.io/service", &["edge"])), Ok(()));
    assert!(check(with_tag("kuma.io/service", &["web"])).is_err());
}

#[test]
fn name_mesh_type_and_workload_must_match_when_set() {
    let base = DataplaneClaims::default();
    let labels = CompactMap::from_iter([("kuma.io/workload", "shop")]);
    let check = |claims: &DataplaneClaims| {
        claims
            .check("default", "web-1", &labels, &dataplane())
            .unwrap_err()
    };
    let name = DataplaneClaims {
        name: "web-2".to_owned(),
        ..base.clone()
    };
    assert!(matches!(check(&name), TokenError::WrongName { .. }));
    let mesh = DataplaneClaims {
        mesh: "other".to_owned(),
        ..base.clone()
    };
    assert!(matches!(check(&mesh), TokenError::WrongMesh { .. }));
    let kind = DataplaneClaims {
        proxy_type: "ingress".to_owned(),
        ..base.clone()
    };
    assert!(matches!(check(&kind), TokenError::WrongType { .. }));
    let workload = DataplaneClaims {
        workload: "bank".to_owned(),
        ..base.clone()
    };
    assert!(matches!(check(&workload), TokenError::WrongWorkload { .. }));
    let matching = DataplaneClaims {
        name: "web-1".to_owned(),
        mesh: "default".to_owned(),
        proxy_type: "dataplane".to_owned(),
        workload: "shop".to_owned(),
        ..base
    };
    assert_eq!(
        matching.check("default", "web-1", &labels, &dataplane()),
        Ok(())
    );
}

#[test]
fn typed_token_matches_only_its_proxy_type() {
    let gateway = |r#type: GatewayType| Dataplane {
        networking: Some(Networking {
            gateway: Some(Gateway {
                r#type: r#type.into(),
                ..Gateway::default()
            }),
            ..Networking::default()
        }),
        ..Dataplane::default()
    };
    let proxies = [
        dataplane(),
        gateway(GatewayType::Delegated),
        gateway(GatewayType::Builtin),
    ];
    for (issued_for, role) in DataplaneRole::ALL.into_iter().enumerate() {
        let claims = DataplaneClaims {
            proxy_type: role.to_string(),
            ..DataplaneClaims::default()
        };
        for (index, proxy) in proxies.iter().enumerate() {
            let result = claims.check("default", "a", &CompactMap::default(), proxy);
            assert_eq!(result.is_ok(), index == issued_for, "{role} {proxy:?}");
        }
    }
}

#[test]
fn token_must_list_every_tag_or_name_its_proxy() {
    let mut claims = with_tag(SERVICE, &["web", "api"]);
    let tag = "version".to_owned();
    assert_eq!(
        claims.check_least_privilege(&dataplane()),
        Err(TokenError::UnlistedTag { tag })
    );
    claims.tags.extend(with_tag("version", &["1"]).tags);
    assert_eq!(claims.check_least_privilege(&dataplane()), Ok(()));
    for mut claims in [DataplaneClaims::default(), with_tag("version", &["1"])] {
        let result = claims.check_least_privilege(&dataplane());
        assert_eq!(result, Err(TokenError::NoSubject));
        claims.name = "web-1".to_owned();
        assert_eq!(claims.check_least_privilege(&dataplane()), Ok(()));
    }
}
