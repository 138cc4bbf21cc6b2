use super::{GlobalAddress, ZoneConfigError, ZoneFlags};

fn flags_with_name(name: &str) -> ZoneFlags {
    ZoneFlags {
        name: Some(name.to_owned()),
        data_dir: Some("data".into()),
        ..ZoneFlags::default()
    }
}

#[test]
fn zone_name_is_required() {
    assert!(matches!(
        ZoneFlags::default().resolve(),
        Err(ZoneConfigError::MissingName)
    ));
}

#[test]
fn global_address_must_be_grpc_url_with_port() {
    let mut flags = flags_with_name("east");
    flags.global_address = vec!["grpcs://[::1]:5685".to_owned()];
    let expected = GlobalAddress {
        host: "::1".to_owned(),
        port: 5685,
        tls: true,
    };
    assert_eq!(expected.to_string(), flags.global_address[0]);
    assert_eq!(flags.clone().resolve().unwrap().globals, [expected]);
    for local in [
        "grpc://127.0.0.11:5685",
        "grpc://localhost:5685",
        "grpc://[::1]:5685",
    ] {
        flags.global_address = vec![local.to_owned()];
        assert!(flags.clone().resolve().is_ok(), "{local}");
    }
    for remote in ["grpc://10.0.0.1:5685", "grpc://global:5685"] {
        flags.global_address = vec![remote.to_owned()];
        let result = flags.clone().resolve();
        assert!(
            matches!(result, Err(ZoneConfigError::PlaintextGlobalAddress(_))),
            "{remote}"
        );
    }
    flags.global_address = vec!["https://global".to_owned()];
    assert!(matches!(
        flags.resolve(),
        Err(ZoneConfigError::InvalidGlobalAddress(_))
    ));
}

#[test]
fn zone_name_must_be_dns_label() {
    for name in ["", "East", "-east", "a.b", &"x".repeat(64)] {
        assert!(
            matches!(
                flags_with_name(name).resolve(),
                Err(ZoneConfigError::InvalidName(_))
            ),
            "{name}"
        );
    }
}
