//! The commands of the README, run as a new user would: in their order, with an empty home.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::{Child, Command};
use torii_local::{HttpProbe, wait_until};

use crate::{DEADLINE, binary, with_envoy};

/// Beginnings of commands that stay, and where they say that they are ready. The longer beginning first.
const SERVERS: [(&str, &str); 6] = [
    (
        "torii global run --dir cluster/",
        "http://127.0.0.11:5680/ready",
    ),
    ("torii global run --join", "http://127.0.0.14:5680/ready"),
    ("torii global run", "http://127.0.0.1:5680/ready"),
    ("torii zone run --name east", "http://127.0.0.21:5680/ready"),
    ("torii zone run --name west", "http://127.0.0.22:5680/ready"),
    ("torii demo-app", "http://127.0.0.21:5000/"),
];
/// Line that stands for three commands.
const FIRST_OF_THREE: &str = "torii global run --dir cluster/a        # and b, and c";

/// The commands of all blocks below "By hand", continuation lines joined.
fn commands(readme: &str) -> Vec<String> {
    let (_, section) = readme.split_once("## By hand").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let blocks: String = section.split("```").skip(1).step_by(2).collect();
    let blocks = blocks.replace("\\\n", " ");
    let lines = blocks.lines().map(str::trim);
    let lines = lines.filter(|line| line.starts_with("torii ") || line.starts_with("curl "));
    let all = lines.flat_map(|line| match line {
        FIRST_OF_THREE => ["a", "b", "c"]
            .map(|node| format!("torii global run --dir cluster/{node}"))
            .into(),
        one => vec![one.to_owned()],
    });
    all.collect()
}

fn shell(command: &str, home: &Path, envoy: &Path) -> Command {
    let path = std::env::var("PATH").unwrap_or_default();
    let mut shell = Command::new("sh");
    shell
        .args(["-c", command])
        .current_dir(home)
        .env("HOME", home)
        .env("PATH", format!("{}:{path}", home.join("bin").display()))
        .env("TORII_ENVOY", envoy)
        .env_remove("XDG_CONFIG_HOME")
        .env_remove("XDG_DATA_HOME")
        .env_remove("TORII_CONFIG")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    shell
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readmes_commands_work_as_they_stand() {
    let Some(options) = with_envoy() else { return };
    let envoy: PathBuf = options.envoy.unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join("bin")).unwrap();
    std::os::unix::fs::symlink(binary(), home.path().join("bin/torii")).unwrap();
    std::os::unix::fs::symlink(root.join("deploy"), home.path().join("deploy")).unwrap();
    let commands = commands(&std::fs::read_to_string(root.join("README.md")).unwrap());
    assert!(commands.len() >= 18, "{commands:?}");

    let probe = HttpProbe::new();
    let stays = |command: &str| command.starts_with("torii dp run");
    let mut servers: Vec<Child> = Vec::new();
    for command in commands {
        if let Some((_, ready)) = SERVERS.iter().find(|(start, _)| command.starts_with(start)) {
            let mut server = shell(&format!("exec {command}"), home.path(), &envoy);
            servers.push(
                server
                    .stdout(Stdio::null())
                    .stderr(Stdio::null())
                    .spawn()
                    .unwrap(),
            );
            if command.ends_with("cluster/a") || command.ends_with("cluster/b") {
                // One of three alone is never ready.
                continue;
            }
            wait_until(&command, DEADLINE, || async {
                let answer = probe.get(ready, None).await?;
                answer.status.is_success().then_some(()).ok_or(answer.body)
            })
            .await
            .unwrap();
            continue;
        }
        if stays(&command) {
            let mut server = shell(&format!("exec {command}"), home.path(), &envoy);
            let server = server.stdout(Stdio::null()).stderr(Stdio::null());
            servers.push(server.spawn().unwrap());
            wait_until("the gateway is with its zone", DEADLINE, || async {
                let mut status = shell("torii status --context east", home.path(), &envoy);
                let status = status.output().await.unwrap();
                let text = String::from_utf8_lossy(&status.stdout).into_owned();
                let there = text.contains("gateway-instance-1");
                there.then_some(()).ok_or(text)
            })
            .await
            .unwrap();
            continue;
        }
        let done = shell(&command, home.path(), &envoy).output().await.unwrap();
        let (out, err) = (
            String::from_utf8_lossy(&done.stdout),
            String::from_utf8_lossy(&done.stderr),
        );
        assert!(done.status.success(), "{command}: {out}{err}");
        if command.starts_with("curl ") {
            assert!(out.contains("hello"), "{command}: {out}");
        }
        if command.starts_with("torii global members  ") {
            assert!(out.contains("127.0.0.14"), "{command}: {out}");
        }
    }
    for server in servers.iter_mut().rev() {
        let id = server.id().unwrap();
        Command::new("kill")
            .arg(id.to_string())
            .status()
            .await
            .unwrap();
        server.wait().await.unwrap();
    }
}
