//! Tests how the context file and flags combine.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::flags::default_path;
use super::*;

const TWO_CONTEXTS: &str = "\
current: demo
contexts:
  demo:
    address: https://127.0.0.11:5682
    addresses: [\"https://127.0.0.11:5682\", \"https://127.0.0.12:5682\"]
    ca: |
      -----BEGIN CERTIFICATE-----
      AAAA
      -----END CERTIFICATE-----
    token: top-secret
  east:
    address: https://127.0.0.21:5682
    caFile: ca.crt
    tokenFile: token
";

fn config_dir() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("context.yaml"), TWO_CONTEXTS).unwrap();
    fs::write(dir.path().join("ca.crt"), "east CA").unwrap();
    fs::write(dir.path().join("token"), "east.token.x\n").unwrap();
    dir
}

fn flags(dir: &Path) -> ConnectionFlags {
    ConnectionFlags {
        config_file: Some(dir.join("context.yaml")),
        ..ConnectionFlags::default()
    }
}

#[test]
fn addresses_are_deduplicated() {
    let dir = config_dir();
    let target = ControlPlaneTarget::resolve(&flags(dir.path())).unwrap();
    let addresses: Vec<_> = target.addresses.iter().map(ToString::to_string).collect();
    assert_eq!(
        addresses,
        ["https://127.0.0.11:5682/", "https://127.0.0.12:5682/"]
    );
    assert!(target.ca.starts_with("-----BEGIN"));
    assert_eq!(target.token.unwrap().expose(), "top-secret");
}

#[test]
fn paths_are_relative_to_context_file() {
    let dir = config_dir();
    let flags = ConnectionFlags {
        context: Some("east".to_owned()),
        ..flags(dir.path())
    };
    let target = ControlPlaneTarget::resolve(&flags).unwrap();
    assert_eq!(target.ca, "east CA");
    assert_eq!(target.token.unwrap().expose(), "east.token.x");
}

#[test]
fn flags_override_context_file() {
    let dir = config_dir();
    let flags = ConnectionFlags {
        address: vec!["https://10.0.0.1:5682".to_owned()],
        token: Some("mine".to_owned()),
        ..flags(dir.path())
    };
    let target = ControlPlaneTarget::resolve(&flags).unwrap();
    assert_eq!(target.addresses, ["https://10.0.0.1:5682"]);
    assert_eq!(target.token.unwrap().expose(), "mine");
    assert!(
        target.ca.starts_with("-----BEGIN"),
        "the context's CA is kept"
    );

    let context = Context {
        address: Some("http://127.0.0.1:5681".to_owned()),
        ..Context::default()
    };
    let target = ControlPlaneTarget::from_context(&context, Path::new("/nowhere")).unwrap();
    assert!(target.token.is_none());
}

#[test]
fn errors_name_setting_and_fix() {
    let dir = config_dir();
    let base = flags(dir.path());
    let cases = [
        (
            ConnectionFlags {
                context: Some("west".to_owned()),
                ..base.clone()
            },
            "available contexts: demo, east",
        ),
        (
            ConnectionFlags {
                config_file: Some(dir.path().join("none.yaml")),
                ..base.clone()
            },
            "--ca-file",
        ),
        (
            ConnectionFlags {
                address: vec!["http://10.0.0.1:5681".to_owned()],
                ..base.clone()
            },
            "unencrypted",
        ),
        (
            ConnectionFlags {
                address: vec!["127.0.0.1:5682".to_owned()],
                ..base.clone()
            },
            "e.g. https://127.0.0.1:5682",
        ),
        (
            ConnectionFlags {
                token_file: Some(dir.path().join("none")),
                ..base
            },
            "--token-file",
        ),
    ];
    for (flags, expected) in cases {
        let error = ControlPlaneTarget::resolve(&flags).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn errors_and_debug_output_hide_token() {
    let dir = config_dir();
    let target = ControlPlaneTarget::resolve(&flags(dir.path())).unwrap();
    assert!(!format!("{target:?}").contains("top-secret"));
    let invalid = TWO_CONTEXTS.replace(
        "token: top-secret",
        "token: top-secret\n    tokn: top-secret",
    );
    fs::write(dir.path().join("context.yaml"), invalid).unwrap();
    let error = ControlPlaneTarget::resolve(&flags(dir.path()))
        .unwrap_err()
        .to_string();
    assert!(error.contains("tokn"), "{error}");
    assert!(!error.contains("top-secret"), "{error}");
}

#[test]
fn saved_file_is_private_and_round_trips() {
    let dir = config_dir();
    let path = dir.path().join("deeper/context.yaml");
    let mut file = ContextFile::load(&dir.path().join("context.yaml")).unwrap();
    file.current = Some("east".to_owned());
    file.save(&path).unwrap();
    assert_eq!(ContextFile::load(&path).unwrap(), file);
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
}

#[test]
fn world_readable_file_warns() {
    let dir = config_dir();
    let path = dir.path().join("context.yaml");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    let warnings = ControlPlaneTarget::resolve(&flags(dir.path()))
        .unwrap()
        .warnings;
    assert!(
        warnings.iter().any(|text| text.contains("chmod 600")),
        "{warnings:?}"
    );
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    assert!(
        ControlPlaneTarget::resolve(&flags(dir.path()))
            .unwrap()
            .warnings
            .is_empty()
    );
}

#[test]
fn default_path_prefers_xdg_over_home() {
    let home = || Some(PathBuf::from("/home/jo"));
    assert_eq!(
        default_path(Some("/etc/xdg".into()), home()),
        PathBuf::from("/etc/xdg/torii/context.yaml")
    );
    assert_eq!(
        default_path(Some("relative".into()), home()),
        PathBuf::from("/home/jo/.config/torii/context.yaml")
    );
    assert_eq!(
        default_path(None, home()),
        PathBuf::from("/home/jo/.config/torii/context.yaml")
    );
}
