//! Commands in the hands of whoever runs them: he reads no further, presses Ctrl-C, asks what he would talk to.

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
use torii_testing::stub_server::{Fake, StubReply};

/// `torii` as somebody runs it whose home is this folder.
fn torii(home: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(binary());
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("TORII_") {
            command.env_remove(name);
        }
    }
    command.env("XDG_CONFIG_HOME", home).args(words);
    command
}

/// Runs a command at a control plane that is not real. Nobody reads what it prints.
fn unread(home: &Path, plane: &Fake, words: &[&str]) -> Output {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = torii(home, words);
    command.args(["--address", &plane.url(), "--token", "a.b.c"]);
    command
        .stdout(writer)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
        .wait_with_output()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_reader_who_goes_away_nor_what_is_gone_already_stops_a_deletion() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("two.yaml");
    std::fs::write(&file, "type: Zone\nname: a\n---\ntype: Zone\nname: b\n").unwrap();
    let words = ["delete", "-f", file.to_str().unwrap()];
    for (first, code) in [(200, 0), (404, 1)] {
        let replies = [first, 200].map(|status| StubReply::say(status, "{}"));
        let plane = Fake::http(&replies).await;
        let output = unread(home.path(), &plane, &words);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let asked = plane.seen();
        let asked: Vec<_> = asked.iter().map(|one| (&*one.method, &*one.path)).collect();
        assert_eq!(asked, [("DELETE", "/zones/b"), ("DELETE", "/zones/a")]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_altered_trail_is_told_whoever_reads_it() {
    let home = tempfile::tempdir().unwrap();
    let altered = AuditRecord {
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
        records: vec![altered],
        more: false,
    };
    let page = json!(page).to_string();
    let plane = Fake::http(&[StubReply::say(200, &page)]).await;
    let output = unread(home.path(), &plane, &["audit"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("was altered"), "{said}");
}

/// A terminal sends the signal to both, and editors have a use of their own for it.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_pressed_in_an_editor_does_not_end_the_command_that_waits_for_it() {
    let home = tempfile::tempdir().unwrap();
    let resource = json!({ "type": "Zone", "name": "a", "enabled": true }).to_string();
    let plane = Fake::http(&[StubReply::say(200, &resource)]).await;
    let editor = home.path().join("editor.sh");
    let script = "kill -INT $PPID\nkill -QUIT $PPID\nsed -i s/true/false/ \"$1\"\n";
    std::fs::write(&editor, script).unwrap();
    let mut command = torii(home.path(), &["edit", "zone", "a", "--token", "a.b.c"]);
    command.args(["--address", &plane.url()]);
    command.env("VISUAL", format!("sh {}", editor.display()));
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let written = plane.seen().pop().unwrap();
    assert_eq!(written.method, "PUT");
    assert!(written.body.contains("false"), "{}", written.body);
}

#[tokio::test]
async fn a_proxy_that_waits_for_its_file_can_be_stopped() {
    let home = tempfile::tempdir().unwrap();
    let words = [
        "dp",
        "run",
        "--dataplane-file",
        "-",
        "--ca-cert-file",
        "ca.crt",
    ];
    let mut proxy = torii(home.path(), &words);
    let mut proxy = proxy.stdin(Stdio::piped()).spawn().unwrap();
    // From then on the signal does not end the process by itself.
    wait_until("it listens to signals", DEADLINE, || async {
        let status = std::fs::read_to_string(format!("/proc/{}/status", proxy.id()));
        let status = status.map_err(|error| error.to_string())?;
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        let caught = u64::from_str_radix(caught.unwrap_or_default().trim(), 16).unwrap_or(0);
        let terminate = 1 << (15 - 1);
        (caught & terminate != 0).then_some(()).ok_or(status)
    })
    .await
    .unwrap();
    let mut stop = Command::new("kill");
    assert!(stop.arg(proxy.id().to_string()).status().unwrap().success());
    let ended = wait_until("it ends", DEADLINE, || {
        let ended = proxy.try_wait().map_err(|error| error.to_string());
        async move { ended?.ok_or_else(|| "it runs".to_owned()) }
    });
    let ended = ended.await;
    let _ = proxy.kill();
    let ended = ended.unwrap();
    assert_eq!((ended.code(), ended.signal()), (Some(0), None));
}

#[test]
fn the_context_that_is_shown_is_the_one_that_commands_use() {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("torii");
    std::fs::create_dir(&folder).unwrap();
    let contexts = "current: one\ncontexts:\n  one: {address: 'https://a:1', ca: PEM}\n  two: {address: 'https://b:1', ca: PEM}\n";
    let file = folder.join("context.yaml");
    std::fs::write(&file, contexts).unwrap();
    let said = |variable: (&str, &str), words: &[&str]| {
        let mut command = torii(home.path(), words);
        let output = command.env(variable.0, variable.1).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap()
    };
    for (variable, words, shown) in [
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
        let said = said(variable, words);
        assert!(said.contains(shown), "{variable:?} {words:?}: {said}");
    }
}
