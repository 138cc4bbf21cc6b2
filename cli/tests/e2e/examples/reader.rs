//! Somebody who reads an example's README and types in what it says.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use torii_local::{Layout, Playground, wait_until};

use crate::{DEADLINE, binary};

/// A home with `torii` on the path and `deploy/examples` in it, and what was started from there.
#[derive(Debug)]
pub(super) struct Reader {
    home: TempDir,
    variables: Vec<(&'static str, PathBuf)>,
    /// With their commands.
    started: Vec<(String, Child)>,
    /// Number of those that ever were.
    logs: usize,
}

impl Reader {
    /// The examples have the demo's addresses, which become the site's.
    pub(super) fn new(site: &Playground, envoy: &Path) -> Self {
        let home = tempfile::tempdir().unwrap();
        for folder in ["bin", "tmp"] {
            fs::create_dir(home.path().join(folder)).unwrap();
        }
        std::os::unix::fs::symlink(binary(), home.path().join("bin/torii")).unwrap();
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
        copy(
            &examples,
            &home.path().join("deploy/examples"),
            site.layout(),
        );
        let variables = vec![
            ("HOME", home.path().to_owned()),
            // What a killed proxy leaves goes with everything else.
            ("TMPDIR", home.path().join("tmp")),
            ("TORII_CONFIG", site.layout().global_context()),
            ("TORII_ENVOY", envoy.to_owned()),
            ("EAST_CA", site.layout().zone_ca("east")),
            ("WEST_CA", site.layout().zone_ca("west")),
            ("GLOBAL_CA", site.layout().global_ca()),
        ];
        Self {
            home,
            variables,
            started: Vec::new(),
            logs: 0,
        }
    }

    /// Does what an example's README says, command by command. Each must succeed, and say what is below it.
    pub(super) async fn follow(&mut self, example: &str) {
        let readme = self.file(&format!("deploy/examples/{example}/README.md"));
        self.obey(example, &fs::read_to_string(&readme).unwrap())
            .await;
    }

    /// Does the same with a page of `docs`.
    pub(super) async fn study(&mut self, page: &str, layout: &Layout) {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
        let text = fs::read_to_string(docs.join(page)).unwrap();
        self.obey(page, &of_site(&text, layout)).await;
    }

    async fn obey(&mut self, example: &str, text: &str) {
        for step in steps(text) {
            if let Some(server) = step.command.strip_suffix(" &") {
                self.start(server).await;
                continue;
            }
            let said = self.run(&step.command).await;
            let said: Vec<_> = said.lines().map(str::trim).collect();
            assert!(
                step.said.is_empty() || step.said == said,
                "{example}: {}\nsaid {said:#?}\ninstead of {:#?}",
                step.command,
                step.said
            );
        }
    }

    /// A command's standard output.
    pub(super) async fn run(&self, command: &str) -> String {
        let output = tokio::time::timeout(DEADLINE, self.shell(command).output());
        let output = output.await.expect(command).unwrap();
        let (out, err) = (
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr),
        );
        assert!(output.status.success(), "{command}: {out}{err}");
        out.into_owned()
    }

    /// Lets the reader become others, as on his own machine: `sudo` is not where tests run, but they run as root. Whoever he becomes
    /// can read everything, for the binary and the Envoy under test may be in folders of root's.
    pub(super) fn can_become_others(&self) {
        let sudo = self.file("bin/sudo");
        let script = "#!/bin/sh\n[ \"$1\" = -u ] || exec \"$@\"\nuser=$2\nshift 2\nexec setpriv --reuid \"$user\" --regid \"$user\" \
                      --clear-groups --inh-caps=+dac_override --ambient-caps=+dac_override \"$@\"\n";
        fs::write(&sudo, script).unwrap();
        fs::set_permissions(&sudo, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// A file of the home.
    pub(super) fn file(&self, path: &str) -> PathBuf {
        self.home.path().join(path)
    }

    /// Kills the server that was started with this word in its command, and all that it has started.
    pub(super) async fn kill(&mut self, word: &str) {
        let found = self
            .started
            .iter()
            .position(|(command, _)| command.contains(word));
        let (_, mut child) = self.started.remove(found.expect(word));
        child.kill().await.unwrap();
    }

    /// Ends what was started, the last one first.
    pub(super) async fn stop(mut self) {
        for (_, mut child) in self.started.drain(..).rev() {
            let id = child.id().unwrap();
            Command::new("kill")
                .arg(id.to_string())
                .status()
                .await
                .unwrap();
            child.wait().await.unwrap();
        }
    }

    /// Starts a server, and waits until somebody listens at the first address that its command names.
    pub(super) async fn start(&mut self, command: &str) {
        let log = fs::File::create(self.file(&format!("{}.log", self.logs))).unwrap();
        self.logs += 1;
        let mut shell = self.shell(&format!("exec {command}"));
        let copy = log.try_clone().unwrap();
        let child = shell.stdout(copy).stderr(log).spawn().unwrap();
        self.started.push((command.to_owned(), child));
        let words = command.split([' ', '/']);
        let address = words
            .filter_map(|word| word.parse::<std::net::SocketAddr>().ok())
            .next()
            .unwrap();
        wait_until(command, DEADLINE, || async {
            let connected = TcpStream::connect(address).await;
            connected.map(drop).map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }

    fn shell(&self, command: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = Command::new("sh");
        shell
            .args(["-c", command])
            .current_dir(self.home.path())
            .env("PATH", format!("{}:{path}", self.file("bin").display()))
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .env_remove("XDG_CONFIG_HOME")
            .env_remove("XDG_DATA_HOME")
            .stdin(Stdio::null())
            .kill_on_drop(true);
        shell
    }
}

/// A command of a README, and what it says.
#[derive(Debug, Default)]
struct Step {
    command: String,
    said: Vec<String>,
}

/// Reads the blocks of kind `console`: commands after `$`, and their output.
fn steps(readme: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in readme.split("```console\n").skip(1) {
        let block = block.split("```").next().unwrap();
        for line in block.lines() {
            if let Some(command) = line.strip_prefix("$ ") {
                steps.push(Step {
                    command: command.to_owned(),
                    said: Vec::new(),
                });
            } else {
                let step = steps.last_mut().unwrap();
                step.said.push(line.trim().to_owned());
            }
        }
    }
    assert!(!steps.is_empty(), "a README without commands");
    steps
}

fn copy(from: &Path, to: &Path, layout: &Layout) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let copied = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &copied, layout);
        } else {
            let text = fs::read_to_string(&path).unwrap();
            fs::write(copied, of_site(&text, layout)).unwrap();
        }
    }
}

/// The addresses of the demo's first node and of its zones, and the one port that is not at such an address, are the site's.
fn of_site(text: &str, layout: &Layout) -> String {
    let port = 15_000 + u16::from(layout.net);
    text.replace("127.0.0.11", &layout.node_address(0).to_string())
        .replace("127.0.0.21", &layout.zone_address(0).to_string())
        .replace("127.0.0.22", &layout.zone_address(1).to_string())
        .replace("127.0.0.23", &layout.zone_address(2).to_string())
        .replace("15105", &port.to_string())
}

#[test]
fn a_readmes_commands_are_read_with_their_output() {
    let steps = steps("x\n```console\n$ a b\nc\n d\n$ e\n```\n```\n$ not this\n```\n");
    let read: Vec<_> = steps
        .iter()
        .map(|step| (step.command.as_str(), step.said.len()))
        .collect();
    assert_eq!(read, [("a b", 2), ("e", 0)]);
}
