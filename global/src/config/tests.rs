use clap::{Args as _, Command};

use super::GlobalFlags;

#[test]
fn history_age_example_in_help_parses() {
    let command = GlobalFlags::augment_args(Command::new("run"));
    let mut flags = command.get_arguments();
    let flag = flags.find(|flag| flag.get_long() == Some("history-age"));
    let help = flag.unwrap().get_help().unwrap().to_string();
    let example = help
        .split("e.g. ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next());
    let flags = GlobalFlags {
        history_age: example.map(|example| example.parse().unwrap()),
        data_dir: Some("data".into()),
        ..GlobalFlags::default()
    };
    assert!(flags.resolve().unwrap().history.age.is_some());
}

#[test]
fn heartbeat_interval_must_fit_the_election_timeout() {
    let flags = GlobalFlags {
        heartbeat_interval: Some("1s".parse().unwrap()),
        data_dir: Some("data".into()),
        ..GlobalFlags::default()
    };
    let error = flags.resolve().unwrap_err().to_string();
    assert!(
        error.contains("--election-timeout") && error.contains("between 4s"),
        "{error}"
    );
}

/// An invalid SAN would make every certificate renewal fail, and the node would lose contact
/// with its peers a month later.
#[test]
fn invalid_san_is_rejected_at_startup() {
    let resolved = |san: &str| {
        let flags = GlobalFlags {
            san: san.split(',').map(str::to_owned).collect(),
            data_dir: Some("data".into()),
            ..GlobalFlags::default()
        };
        flags.resolve().map_err(|error| error.to_string())
    };
    for invalid in ["https://torii.example.com", "a.test,torii.example.com:5682"] {
        let error = resolved(invalid).unwrap_err();
        assert!(
            error.contains("--san") && error.contains("torii"),
            "{error}"
        );
    }
    // An empty flag means no SANs.
    assert_eq!(resolved("").unwrap().san, Vec::<String>::new());
    assert_eq!(resolved("a.test,10.0.0.1,").unwrap().san.len(), 2);
}

#[test]
fn flag_overrides_file_and_file_overrides_default() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("global.yaml");
    std::fs::write(&path, "kds-port: 7001\napi-port: 7002\ndata-dir: data\n").unwrap();
    let config = GlobalFlags {
        config: Some(path),
        api_port: Some(8002),
        ..GlobalFlags::default()
    }
    .resolve()
    .unwrap();
    assert_eq!(
        (config.kds_port, config.api_port, config.diagnostics_port),
        (7001, 8002, 5680)
    );
}

#[test]
fn unknown_key_error_names_file_and_key() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("global.yaml");
    std::fs::write(&path, "kds-prot: 7001\n").unwrap();
    let error = GlobalFlags {
        config: Some(path),
        ..GlobalFlags::default()
    }
    .resolve()
    .unwrap_err()
    .to_string();
    assert!(
        error.contains("global.yaml") && error.contains("kds-prot"),
        "{error}"
    );
}

#[test]
fn incomplete_backup_schedule_is_rejected() {
    let resolve = |yaml: &str| {
        let flags: GlobalFlags =
            serde_saphyr::from_str(&format!("{{data-dir: d, {yaml}}}")).unwrap();
        flags.resolve().map_err(|error| error.to_string())
    };
    for (yaml, flag) in [
        ("backup-keep: 3", "without --backup-dir"),
        ("backup-dir: b", "set --backup-key-file"),
        ("backup-dir: b, backup-key-file: b/k", "must not be in"),
        (
            "backup-dir: b, backup-key-file: k, backup-interval: 0s",
            "at least 1s",
        ),
    ] {
        let error = resolve(yaml).unwrap_err();
        assert!(error.contains(flag), "{error}");
    }
    let config = resolve("backup-dir: b, backup-key-file: k").unwrap();
    assert_eq!(config.backups.unwrap().keep.get(), 7);
}
