//! Tests `torii dp run` against a stub zone and a stub Envoy.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use serde_json::Value;

use crate::parse_variable;
use torii_testing::stub_server::{StubReply, StubServer};

use super::*;

#[derive(Debug, Parser)]
struct TestCli {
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

fn write(dir: &Path, name: &str, text: &str, mode: u32) -> String {
    let path = dir.join(name);
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    path.display().to_string()
}

fn parse_flags(dir: &Path, zone: &StubServer, extra: &[&str]) -> AgentFlags {
    let dataplane = write(dir, "dp.yaml", DATAPLANE, 0o600);
    let token = write(dir, "dp.token", "aa.bb.cc\n", 0o600);
    let ca = write(dir, "ca.crt", &zone.ca_pem, 0o644);
    let envoy = write(dir, "envoy", ENVOY, 0o755);
    let url = zone.url();
    let mut args = vec!["run", "--cp-address", &url, "--ca-cert-file", &ca];
    args.extend([
        "--dataplane-file",
        &dataplane,
        "--dataplane-token-file",
        &token,
    ]);
    args.extend(["--envoy", &envoy]);
    args.extend(extra);
    TestCli::try_parse_from(args).unwrap().run
}

#[tokio::test]
async fn bootstrap_is_private_and_request_identifies_proxy() {
    let document = "{staticResources: {clusters: [{name: ads_cluster}]}}";
    let response = serde_json::json!({ "bootstrap": STANDARD.encode(document) });
    let zone = StubServer::https(&[StubReply::respond(200, &response.to_string())]).await;
    let dir = tempfile::tempdir().unwrap();
    let run = parse_flags(dir.path(), &zone, &["--dataplane-var", "name=gw-1"]);
    let prepared = run.prepare(0).await.unwrap();

    let written = fs::read_to_string(&prepared.bootstrap).unwrap();
    assert!(
        written.contains("admin.sock") && written.contains("zone.sock"),
        "{written}"
    );
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&prepared.bootstrap), 0o600);
    assert_eq!(mode(prepared.work_dir.path()), 0o700);

    let requests = zone.requests();
    let body: Value = serde_json::from_str(&requests[0].body).unwrap();
    assert_eq!(
        (&body["mesh"], &body["name"]),
        (&"default".into(), &"gw-1".into())
    );
    assert_eq!(body["dataplaneToken"], "aa.bb.cc");
    assert_eq!(body["caCert"], zone.ca_pem);
    assert_eq!(body["version"]["envoy"]["version"], "1.40.0");
    let resource: Value =
        serde_json::from_str(body["dataplaneResource"].as_str().unwrap()).unwrap();
    assert_eq!(resource["networking"]["gateway"]["type"], "BUILTIN");
    let path = body["dataplaneTokenPath"].as_str().unwrap();
    assert!(Path::new(path).is_absolute(), "{path}");
    let pipe = body["accessLogSocketPath"].as_str().unwrap();
    assert!(
        pipe.ends_with("/kuma-al-gw-1-default.sock")
            && Path::new(pipe).starts_with(prepared.work_dir.path()),
        "{pipe}"
    );
    assert_eq!(mode(Path::new(pipe)), 0o600);

    let temporary = prepared.work_dir.path().to_owned();
    drop(prepared);
    assert!(
        !temporary.exists(),
        "the directory contains a token and must be removed"
    );
}

#[tokio::test]
async fn proxies_sharing_work_dir_use_distinct_files() {
    let document = "{staticResources: {clusters: [{name: ads_cluster}]}}";
    let response = serde_json::json!({ "bootstrap": STANDARD.encode(document) });
    let zone = StubServer::https(&[StubReply::respond(200, &response.to_string())]).await;
    let dir = tempfile::tempdir().unwrap();
    let work_dir = dir.path().join("work").display().to_string();
    let prepare = async |name: String| {
        let variable = format!("name={name}");
        let extra = ["--work-dir", &work_dir, "-v", &variable];
        parse_flags(dir.path(), &zone, &extra)
            .prepare(0)
            .await
            .unwrap()
    };
    for name in ["gw-", &"x".repeat(100)] {
        let first = prepare(format!("{name}1")).await;
        let before = fs::read_to_string(&first.bootstrap).unwrap();
        let second = prepare(format!("{name}2")).await;
        let pipes = [&first, &second].map(|prepared| prepared.access_logs.as_ref().unwrap().path());
        assert_ne!(pipes[0], pipes[1]);
        assert_ne!(first.bootstrap, second.bootstrap);
        assert_eq!(fs::read_to_string(&first.bootstrap).unwrap(), before);
    }
}

#[tokio::test]
async fn invalid_flags_fail_before_contacting_zone() {
    let zone = StubServer::https(&[StubReply::respond(200, "{}")]).await;
    let dir = tempfile::tempdir().unwrap();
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
    for (extra, expected) in cases {
        let run = parse_flags(dir.path(), &zone, &[]);
        let run = with_overrides(run, extra);
        let error = run
            .prepare(0)
            .await
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        assert!(error.contains(expected), "{expected}: {error}");
    }
    assert!(zone.requests().is_empty());
}

#[tokio::test]
async fn ingress_or_egress_that_cannot_bind_does_not_contact_zone() {
    let document = "{staticResources: {clusters: [{name: ads_cluster}]}}";
    let response = serde_json::json!({ "bootstrap": STANDARD.encode(document) });
    let zone = StubServer::https(&[StubReply::respond(200, &response.to_string())]).await;
    let dir = tempfile::tempdir().unwrap();
    let occupant = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = occupant.local_addr().unwrap().port();
    let prepare = async |head: &str, address: &str, extra: &[&str]| {
        let run = parse_flags(dir.path(), &zone, extra);
        let text =
            format!("{{type: {head}, name: x, networking: {{address: {address}, port: {port}}}}}");
        write(dir.path(), "dp.yaml", &text, 0o600);
        run.prepare(0)
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    };
    let no_delay = ["--drain-time", "0s", "--stop-timeout", "0s"];
    for kind in ["ZoneEgress", "ZoneIngress"] {
        for (address, expected) in [("203.0.113.99", "no such address"), ("127.0.0.1", "in use")] {
            let error = prepare(kind, address, &no_delay).await.unwrap_err();
            assert!(error.contains(expected), "{kind}: {error}");
        }
    }
    assert!(zone.requests().is_empty());
    let tunneled = "ZoneIngress, labels: {torii.io/tunnel-target-zone: west}";
    prepare(tunneled, "203.0.113.99", &[]).await.unwrap();
    prepare("ZoneEgress", "127.0.0.1", &["--replace"])
        .await
        .unwrap();
}

fn with_overrides(mut run: AgentFlags, extra: &[&str]) -> AgentFlags {
    for pair in extra.chunks(2) {
        match pair {
            ["-v", value] => run.variables.push(parse_variable(value).unwrap()),
            ["--envoy", path] => run.envoy = Some(path.into()),
            ["--ca-cert-file", path] => run.ca_cert_file = path.into(),
            ["--cp-address", url] => run.cp_address = vec![url.parse().unwrap()],
            other => panic!("{other:?}"),
        }
    }
    run
}

#[test]
fn accepts_kuma_dp_command_line() {
    let args = "run --cp-address https://127.0.0.1:5678 --ca-cert-file ca --dns-enabled=false --dataplane-token-file t \
                 --dataplane-file f --binary-path /usr/bin/envoy --concurrency 2 --config-dir /tmp/x";
    let run = TestCli::try_parse_from(args.split_whitespace())
        .unwrap()
        .run;
    assert_eq!(run.dns_enabled, Some(false));
    assert_eq!(run.envoy, Some(PathBuf::from("/usr/bin/envoy")));
    assert_eq!(run.work_dir, Some(PathBuf::from("/tmp/x")));
}
