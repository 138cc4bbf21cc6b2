//! `torii create`, `get`, `edit` and `delete` and their completion, against a real control plane.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tokio::process::Command;
use torii_local::{LocalDeployment, route_with_header};

use crate::wait_status::expect_exit_code;
use crate::{binary, with_envoy, without_envoy};

/// Runs a Bash script in `dir` with `torii` on its path, and returns both of its outputs.
async fn bash(deployment: &LocalDeployment, dir: &Path, script: &str) -> String {
    let programs = binary().parent().unwrap().display().to_string();
    let mut command = Command::new("bash");
    command.args([
        "-ec",
        &format!("PATH={programs}:$PATH; exec 2>&1; {script}"),
    ]);
    command.env("TORII_CONFIG", deployment.layout().global_context());
    let output = command.current_dir(dir).output().await.unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{script}: {text}");
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_secrets_are_created_listed_completed_and_deleted() {
    let options = without_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    for name in ["a", "b"] {
        let pair = rcgen::generate_simple_self_signed(["shop.example.com".to_owned()]).unwrap();
        let both = pair.signing_key.serialize_pem() + &pair.cert.pem();
        fs::write(dir.path().join(format!("{name}.pem")), both).unwrap();
    }
    let run = async |script: &str| bash(&deployment, dir.path(), script).await;
    let create = "torii create secret tls --cert a.pem";

    let error = run(&format!("! {create} shop --key b.pem")).await;
    assert_eq!(error.lines().count(), 1, "{error}");
    for expected in ["a.pem", "b.pem", "does not match", "--key must be"] {
        assert!(error.contains(expected), "{error}");
    }
    run(&format!("! {create} Not_A_Name --key a.pem")).await;
    run(&format!("{create} shop --key a.pem --dry-run")).await;
    let printed = run(&format!("{create} shop --key a.pem --dry-run -o json")).await;
    let printed: Value = serde_json::from_str(&printed).unwrap();
    let certificate = printed["data"]["tls.crt"].as_str().unwrap();
    let certificate = run(&format!("echo {certificate} | base64 -d")).await;
    assert!(!certificate.contains("PRIVATE KEY"));
    assert_eq!(run("torii get tlssecrets -o name").await, "");

    let created = run(&format!("{create} shop --key a.pem -n sales")).await;
    assert!(created.contains("shop.sales created"), "{created}");
    let piped = format!("{create} site --key a.pem --dry-run -o yaml | torii apply -f -");
    assert!(run(&piped).await.contains("site.default created"));

    let listed = run("torii get secrets -n sales").await;
    assert!(listed.contains("run `torii get tlssecrets`"), "{listed}");
    assert!(!listed.contains("opaquesecrets"), "{listed}");

    for (line, expected) in [
        ("get tlssecret s", "shop.sales site.default"),
        ("delete tlssecrets -n sales x s", "shop"),
        ("get meshhttproute s", ""),
        ("get tlss", "tlssecrets"),
        ("get timeo", ""),
    ] {
        let script = format!(
            r#"set +e; source <(torii completions bash)
            COMP_LINE='torii {line}'; COMP_POINT=${{#COMP_LINE}}; COMP_WORDS=($COMP_LINE)
            COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
            _torii_with_names torii "${{COMP_WORDS[-1]}}" "${{COMP_WORDS[-2]}}"; echo "${{COMPREPLY[*]}}""#
        );
        assert_eq!(run(&script).await.trim(), expected, "{line}");
    }

    run("torii delete tlssecrets shop.sales site").await;
    assert_eq!(run("torii get tlssecrets -o name").await, "");

    let kinds = run("torii api-resources | tail -n +2").await;
    assert!(kinds.lines().count() <= 30, "{kinds}");
    assert!(!kinds.contains("TrafficRoute"), "{kinds}");
    run(r"printf 'type: Mesh\nname: second\n' | torii apply -f -").await;
    assert!(run("torii api-resources").await.contains("\nmeshes "));
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn edit_waits_until_change_is_served() {
    let options = with_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let route = route_with_header("x-change", "before");
    deployment.apply_and_wait(&route).await.unwrap();
    let edit = "VISUAL='sed -i s/before/after/' torii edit httproute web.kuma-demo --wait=100s";
    let output = bash(&deployment, Path::new("."), edit).await;
    assert!(output.contains("is served"), "{output}");
    let response = deployment.request("east", "/").await.unwrap();
    assert_eq!(response.header("x-change"), "after");

    let inspect = ["inspect", "proxy", "gateway-east"];
    let config = deployment.torii(&inspect, "").await.unwrap();
    assert!(config.contains("after"), "{config}");
    let other_mesh = [&inspect[..], &["--mesh", "other"]].concat();
    expect_exit_code(1, deployment.torii(&other_mesh, "").await);
    deployment.stop().await;
}
