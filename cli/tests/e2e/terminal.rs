//! CLI behavior in a terminal: closed pipes, signals and context selection.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::json;
use torii_api::admin::audit::AuditPage;
use torii_local::wait_until;
use torii_resource::{ResourceKey, Revision};
use torii_store::state::audit::{AuditEntry, AuditRecord};
use torii_store::{Digest, Outcome};

use crate::{DEADLINE, binary};
use torii_testing::stub_server::{StubReply, StubServer};

/// Returns a `torii` command that uses `home` as its configuration directory and inherits no
/// `TORII_*` variables.
fn torii(home: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("TORII_") {
            command.env_remove(name);
        }
    }
    command.env("XDG_CONFIG_HOME", home).args(arguments);
    command
}

/// Runs a command against a stub control plane, with its standard output connected to a closed
/// pipe.
fn run_with_closed_stdout(home: &Path, server: &StubServer, arguments: &[&str]) -> Output {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = torii(home, arguments);
    command.args(["--address", &server.url(), "--token", "a.b.c"]);
    command
        .stdout(writer)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
        .wait_with_output()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn delete_reports_missing_resource_despite_broken_pipe() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("two.yaml");
    std::fs::write(&file, "type: Zone\nname: a\n---\ntype: Zone\nname: b\n").unwrap();
    let arguments = ["delete", "-f", file.to_str().unwrap()];
    for (deleted, code) in [(["a", "b"].as_slice(), 0), (&["a"], 1)] {
        let document =
            |name| json!({"document": 0, "type": "Zone", "name": name, "outcome": "Deleted"});
        let documents: Vec<_> = deleted.iter().map(document).collect();
        let body = json!({"revision": 2, "documents": documents, "warnings": []});
        let server = StubServer::http(&[StubReply::respond(200, &body.to_string())]).await;
        let output = run_with_closed_stdout(home.path(), &server, &arguments);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let [request] = &server.requests()[..] else {
            panic!("expected one request");
        };
        assert_eq!(request.path, "/torii/delete");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_reports_tampering_despite_broken_pipe() {
    let home = tempfile::tempdir().unwrap();
    let tampered = AuditRecord {
        revision: Revision(7),
        time: "2027-02-28T12:00:00Z".parse().unwrap(),
        by: "user eve".to_owned(),
        node: 1,
        changes: vec![AuditEntry {
            key: ResourceKey::new("Zone", "", "a"),
            outcome: Outcome::Deleted,
            content: None,
        }],
        note: String::new(),
        chain: Digest::default(),
    };
    let page = AuditPage {
        before: Digest::default(),
        records: vec![tampered],
        more: false,
    };
    let page = json!(page).to_string();
    let server = StubServer::http(&[StubReply::respond(200, &page)]).await;
    let output = run_with_closed_stdout(home.path(), &server, &["audit"]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("was tampered with"), "{stderr}");
}

/// A terminal sends these signals to both processes, and editors handle them themselves.
#[tokio::test(flavor = "multi_thread")]
async fn edit_ignores_sigint_and_sigquit_while_editor_runs() {
    let home = tempfile::tempdir().unwrap();
    let resource = json!({ "type": "Zone", "name": "a", "enabled": true }).to_string();
    let server = StubServer::http(&[StubReply::respond(200, &resource)]).await;
    let editor = home.path().join("editor.sh");
    let script = "kill -INT $PPID\nkill -QUIT $PPID\nsed -i s/true/false/ \"$1\"\n";
    std::fs::write(&editor, script).unwrap();
    let mut command = torii(home.path(), &["edit", "zone", "a", "--token", "a.b.c"]);
    command.args(["--address", &server.url()]);
    command.env("VISUAL", format!("sh {}", editor.display()));
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let written = server.requests().pop().unwrap();
    assert_eq!(written.method, "PUT");
    assert!(written.body.contains("false"), "{}", written.body);
}

#[tokio::test]
async fn dp_run_stops_on_sigterm_while_reading_stdin() {
    let home = tempfile::tempdir().unwrap();
    let arguments = [
        "dp",
        "run",
        "--dataplane-file",
        "-",
        "--ca-cert-file",
        "ca.crt",
    ];
    let mut proxy = torii(home.path(), &arguments);
    let mut proxy = proxy.stdin(Stdio::piped()).spawn().unwrap();
    // Wait for the handler, because until then the signal would simply kill the process.
    wait_until("the SIGTERM handler is installed", DEADLINE, || async {
        let status = std::fs::read_to_string(format!("/proc/{}/status", proxy.id()))
            .map_err(|error| error.to_string())?;
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        let caught = u64::from_str_radix(caught.unwrap_or_default().trim(), 16).unwrap_or(0);
        let sigterm_mask = 1 << (15 - 1);
        (caught & sigterm_mask != 0).then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    let mut stop = Command::new("kill");
    assert!(stop.arg(proxy.id().to_string()).status().unwrap().success());
    let exit_status = wait_until("the process exits", DEADLINE, || {
        let exit_status = proxy.try_wait().map_err(|error| error.to_string());
        async move { exit_status?.ok_or_else(|| "still running".to_owned()) }
    })
    .await;
    let _ = proxy.kill();
    let exit_status = exit_status.unwrap();
    assert_eq!((exit_status.code(), exit_status.signal()), (Some(0), None));
}

#[test]
fn context_show_prints_effective_context() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("torii");
    std::fs::create_dir(&dir).unwrap();
    let contexts = "current: one\ncontexts:\n  one: {address: 'https://a:1', ca: PEM}\n  two: {address: 'https://b:1', ca: PEM}\n";
    let file = dir.join("context.yaml");
    std::fs::write(&file, contexts).unwrap();
    let run = |variable: (&str, &str), arguments: &[&str]| {
        let mut command = torii(home.path(), arguments);
        let output = command.env(variable.0, variable.1).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap()
    };
    for (variable, arguments, expected) in [
        (("NONE", ""), &["context", "show"][..], "https://a:1"),
        (("TORII_CONTEXT", ""), &["context", "show"], "https://a:1"),
        (
            ("TORII_CONTEXT", "two"),
            &["context", "show"],
            "https://b:1",
        ),
        (
            ("TORII_CONTEXT", "two"),
            &["context", "show", "one"],
            "https://a:1",
        ),
        (
            ("TORII_ADDRESS", "https://c:1"),
            &["context", "show"],
            "https://c:1",
        ),
        (
            ("TORII_ADDRESS", "https://c:1"),
            &["context", "show", "two"],
            "https://b:1",
        ),
        (
            ("TORII_CONTEXT", "two"),
            &["context", "use", "one"],
            "TORII_CONTEXT",
        ),
    ] {
        let output = run(variable, arguments);
        assert!(
            output.contains(expected),
            "{variable:?} {arguments:?}: {output}"
        );
    }
}
