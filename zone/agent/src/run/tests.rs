//! A zone and an Envoy that are not real, and a bootstrap that is written down.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use serde_json::Value;

use crate::variable;
use torii_testing::stub_server::{Fake, StubReply};

use super::*;

#[derive(Debug, Parser)]
struct Line {
    #[command(flatten)]
    run: AgentFlags,
}

const DATAPLANE: &str = "\
type: Dataplane
mesh: default
name: {{ name }}
networking:
  address: 127.0.0.1
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge-gateway
";

const ENVOY: &str = "#!/bin/sh
echo 'envoy  version: x/1.40.0/Clean/RELEASE/BoringSSL'
";

fn write(folder: &Path, name: &str, text: &str, mode: u32) -> String {
    let path = folder.join(name);
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    path.display().to_string()
}

fn line(folder: &Path, zone: &Fake, more: &[&str]) -> AgentFlags {
    let dataplane = write(folder, "dp.yaml", DATAPLANE, 0o600);
    let token = write(folder, "dp.token", "aa.bb.cc\n", 0o600);
    let ca = write(folder, "ca.crt", &zone.ca, 0o644);
    let envoy = write(folder, "envoy", ENVOY, 0o755);
    let url = zone.url();
    let mut words = vec!["run", "--cp-address", &url, "--ca-cert-file", &ca];
    words.extend([
        "--dataplane-file",
        &dataplane,
        "--dataplane-token-file",
        &token,
    ]);
    words.extend(["--envoy", &envoy]);
    words.extend(more);
    Line::try_parse_from(words).unwrap().run
}

#[tokio::test]
async fn the_bootstrap_is_private_and_the_request_says_who_we_are() {
    let document = "{staticResources: {clusters: [{name: ads_cluster}]}}";
    let answer = serde_json::json!({ "bootstrap": STANDARD.encode(document) });
    let zone = Fake::https(&[StubReply::say(200, &answer.to_string())]).await;
    let folder = tempfile::tempdir().unwrap();
    let run = line(folder.path(), &zone, &["--dataplane-var", "name=gw-1"]);
    let prepared = run.prepare().await.unwrap();

    let written = fs::read_to_string(&prepared.bootstrap).unwrap();
    assert!(
        written.contains("admin.sock") && written.contains("zone.sock"),
        "{written}"
    );
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&prepared.bootstrap), 0o600);
    assert_eq!(mode(prepared.folder.path()), 0o700);

    let seen = zone.seen();
    let body: Value = serde_json::from_str(&seen[0].body).unwrap();
    assert_eq!(
        (&body["mesh"], &body["name"]),
        (&"default".into(), &"gw-1".into())
    );
    assert_eq!(body["dataplaneToken"], "aa.bb.cc");
    assert_eq!(body["caCert"], zone.ca);
    assert_eq!(body["version"]["envoy"]["version"], "1.40.0");
    let resource: Value =
        serde_json::from_str(body["dataplaneResource"].as_str().unwrap()).unwrap();
    assert_eq!(resource["networking"]["gateway"]["type"], "BUILTIN");
    let path = body["dataplaneTokenPath"].as_str().unwrap();
    assert!(Path::new(path).is_absolute(), "{path}");
    let pipe = body["accessLogSocketPath"].as_str().unwrap();
    assert!(
        pipe.ends_with("/kuma-al-gw-1-default.sock")
            && Path::new(pipe).starts_with(prepared.folder.path()),
        "{pipe}"
    );
    assert_eq!(mode(Path::new(pipe)), 0o600);

    let temporary = prepared.folder.path().to_owned();
    drop(prepared);
    assert!(
        !temporary.exists(),
        "the folder has a token in it and must not stay"
    );
}

#[tokio::test]
async fn proxies_that_share_a_folder_have_no_file_in_common() {
    let document = "{staticResources: {clusters: [{name: ads_cluster}]}}";
    let answer = serde_json::json!({ "bootstrap": STANDARD.encode(document) });
    let zone = Fake::https(&[StubReply::say(200, &answer.to_string())]).await;
    let folder = tempfile::tempdir().unwrap();
    let work_dir = folder.path().join("work").display().to_string();
    let prepare = async |name: String| {
        let variable = format!("name={name}");
        let more = ["--work-dir", &work_dir, "-v", &variable];
        line(folder.path(), &zone, &more).prepare().await.unwrap()
    };
    for name in ["gw-", &"x".repeat(100)] {
        let one = prepare(format!("{name}1")).await;
        let before = fs::read_to_string(&one.bootstrap).unwrap();
        let other = prepare(format!("{name}2")).await;
        let pipes = [&one, &other].map(|prepared| prepared.access_logs.as_ref().unwrap().path());
        assert_ne!(pipes[0], pipes[1]);
        assert_ne!(one.bootstrap, other.bootstrap);
        assert_eq!(fs::read_to_string(&one.bootstrap).unwrap(), before);
    }
}

#[tokio::test]
async fn what_is_wrong_on_the_command_line_is_said_before_the_zone_is_asked() {
    let zone = Fake::https(&[StubReply::say(200, "{}")]).await;
    let folder = tempfile::tempdir().unwrap();
    let http = zone.url().replace("https", "http");
    let cases: [(&[&str], &str); 4] = [
        (&[], "--dataplane-var name=VALUE"),
        (
            &["-v", "name=a", "--envoy", "/nowhere/envoy"],
            "/nowhere/envoy",
        ),
        (
            &["-v", "name=a", "--ca-cert-file", "/nowhere/ca"],
            "--ca-cert-file",
        ),
        (&["-v", "name=a", "--cp-address", &http], "--cp-address"),
    ];
    for (more, words) in cases {
        let run = line(folder.path(), &zone, &[]);
        let run = with(run, more);
        let error = run
            .prepare()
            .await
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        assert!(error.contains(words), "{words}: {error}");
    }
    assert!(zone.seen().is_empty());
}

#[tokio::test]
async fn the_zone_does_not_hear_of_an_ingress_or_egress_that_cannot_listen() {
    let document = "{staticResources: {clusters: [{name: ads_cluster}]}}";
    let answer = serde_json::json!({ "bootstrap": STANDARD.encode(document) });
    let zone = Fake::https(&[StubReply::say(200, &answer.to_string())]).await;
    let folder = tempfile::tempdir().unwrap();
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = other.local_addr().unwrap().port();
    let prepare = async |head: &str, address: &str, more: &[&str]| {
        let run = line(folder.path(), &zone, more);
        let text =
            format!("{{type: {head}, name: x, networking: {{address: {address}, port: {port}}}}}");
        write(folder.path(), "dp.yaml", &text, 0o600);
        run.prepare()
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    };
    let at_once = ["--drain-time", "0s", "--stop-time", "0s"];
    for kind in ["ZoneEgress", "ZoneIngress"] {
        for (address, words) in [("203.0.113.99", "no such address"), ("127.0.0.1", "in use")] {
            let error = prepare(kind, address, &at_once).await.unwrap_err();
            assert!(error.contains(words), "{kind}: {error}");
        }
    }
    assert!(zone.seen().is_empty());
    let hidden = "ZoneIngress, labels: {torii.io/tunnel-to: west}";
    prepare(hidden, "203.0.113.99", &[]).await.unwrap();
    prepare("ZoneEgress", "127.0.0.1", &["--replace"])
        .await
        .unwrap();
}

fn with(mut run: AgentFlags, more: &[&str]) -> AgentFlags {
    for pair in more.chunks(2) {
        match pair {
            ["-v", value] => run.variables.push(variable(value).unwrap()),
            ["--envoy", path] => run.envoy = Some(path.into()),
            ["--ca-cert-file", path] => run.ca_cert_file = path.into(),
            ["--cp-address", url] => run.cp_address = url.parse().unwrap(),
            other => panic!("{other:?}"),
        }
    }
    run
}

#[test]
fn kuma_dps_command_line_is_taken() {
    let words = "run --cp-address https://127.0.0.1:5678 --ca-cert-file ca --dns-enabled=false --dataplane-token-file t \
                 --dataplane-file f --binary-path /usr/bin/envoy --concurrency 2 --config-dir /tmp/x";
    let run = Line::try_parse_from(words.split_whitespace()).unwrap().run;
    assert_eq!(run.dns_enabled, Some(false));
    assert_eq!(run.envoy, Some(PathBuf::from("/usr/bin/envoy")));
    assert_eq!(run.work_dir, Some(PathBuf::from("/tmp/x")));
}
