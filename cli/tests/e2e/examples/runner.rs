//! Runs the commands in an example's README and checks their output.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use torii_local::{Layout, Playground, wait_until};

use crate::{DEADLINE, binary};

/// A temporary home directory with `torii` on `PATH` and a copy of `deploy/examples`, plus the
/// processes started from it.
#[derive(Debug)]
pub(super) struct ExampleRunner {
    home: TempDir,
    environment: Vec<(&'static str, PathBuf)>,
    /// Background processes and their commands.
    processes: Vec<(String, Child)>,
    /// Number of processes started so far, used to name log files.
    log_count: usize,
}

impl ExampleRunner {
    /// Creates the home directory, replacing the demo's addresses in the examples with those of
    /// `site`.
    pub(super) fn new(site: &Playground, envoy: &Path) -> Self {
        let home = tempfile::tempdir().unwrap();
        for dir in ["bin", "tmp"] {
            fs::create_dir(home.path().join(dir)).unwrap();
        }
        std::os::unix::fs::symlink(binary(), home.path().join("bin/torii")).unwrap();
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
        copy_examples(
            &examples,
            &home.path().join("deploy/examples"),
            site.layout(),
        );
        let environment = vec![
            ("HOME", home.path().to_owned()),
            // Keep temporary files of killed proxies inside the home directory, so that they are
            // cleaned up.
            ("TMPDIR", home.path().join("tmp")),
            ("TORII_CONFIG", site.layout().global_context()),
            ("TORII_ENVOY", envoy.to_owned()),
            ("EAST_CA", site.layout().zone_ca("east")),
            ("WEST_CA", site.layout().zone_ca("west")),
            ("GLOBAL_CA", site.layout().global_ca()),
        ];
        Self {
            home,
            environment,
            processes: Vec::new(),
            log_count: 0,
        }
    }

    /// Runs each command in the example's README. Every command must succeed and print the output
    /// shown below it.
    pub(super) async fn run_example(&mut self, example: &str) {
        let readme = self.file(&format!("deploy/examples/{example}/README.md"));
        self.run_steps(example, &fs::read_to_string(&readme).unwrap())
            .await;
    }

    /// Like [`Self::run_example`], but for a page in `docs`.
    pub(super) async fn run_docs_page(&mut self, page: &str, layout: &Layout) {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
        let text = fs::read_to_string(docs.join(page)).unwrap();
        self.run_steps(page, &substitute_addresses(&text, layout))
            .await;
    }

    async fn run_steps(&mut self, example: &str, text: &str) {
        for step in parse_steps(text) {
            if let Some(server) = step.command.strip_suffix(" &") {
                self.start(server).await;
                continue;
            }
            let output = self.run(&step.command).await;
            let output: Vec<_> = output.lines().map(str::trim).collect();
            assert!(
                step.expected.is_empty() || step.expected == output,
                "{example}: {}\nactual: {output:#?}\nexpected: {:#?}",
                step.command,
                step.expected
            );
        }
    }

    /// Runs a shell command and returns its standard output. Panics if it fails.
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

    /// Installs a `sudo` replacement, because the test environment runs as root and has no `sudo`.
    /// The target user keeps `CAP_DAC_OVERRIDE`, because the `torii` and Envoy binaries may be in
    /// directories that only root can read.
    pub(super) fn install_fake_sudo(&self) {
        let sudo = self.file("bin/sudo");
        let script = "#!/bin/sh\n[ \"$1\" = -u ] || exec \"$@\"\nuser=$2\nshift 2\nexec setpriv --reuid \"$user\" --regid \"$user\" \
                      --clear-groups --inh-caps=+dac_override --ambient-caps=+dac_override \"$@\"\n";
        fs::write(&sudo, script).unwrap();
        fs::set_permissions(&sudo, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Resolves `path` relative to the home directory.
    pub(super) fn file(&self, path: &str) -> PathBuf {
        self.home.path().join(path)
    }

    /// Kills the background process whose command contains `pattern`, along with its children.
    pub(super) async fn kill(&mut self, pattern: &str) {
        let found = self
            .processes
            .iter()
            .position(|(command, _)| command.contains(pattern));
        let (_, mut child) = self.processes.remove(found.expect(pattern));
        child.kill().await.unwrap();
    }

    /// Stops the background processes in reverse order.
    pub(super) async fn stop(mut self) {
        for (_, mut child) in self.processes.drain(..).rev() {
            let id = child.id().unwrap();
            Command::new("kill")
                .arg(id.to_string())
                .status()
                .await
                .unwrap();
            child.wait().await.unwrap();
        }
    }

    /// Starts a background process and waits until the first socket address in its command accepts
    /// connections.
    pub(super) async fn start(&mut self, command: &str) {
        let log = fs::File::create(self.file(&format!("{}.log", self.log_count))).unwrap();
        self.log_count += 1;
        let mut shell = self.shell(&format!("exec {command}"));
        let stdout = log.try_clone().unwrap();
        let child = shell.stdout(stdout).stderr(log).spawn().unwrap();
        self.processes.push((command.to_owned(), child));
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
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .env_remove("XDG_CONFIG_HOME")
            .env_remove("XDG_DATA_HOME")
            .stdin(Stdio::null())
            .kill_on_drop(true);
        shell
    }
}

/// A README command and its expected output.
#[derive(Debug, Default)]
struct Step {
    command: String,
    expected: Vec<String>,
}

/// Parses the `console` code blocks: commands prefixed with `$`, each followed by its output.
fn parse_steps(readme: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in readme.split("```console\n").skip(1) {
        let block = block.split("```").next().unwrap();
        for line in block.lines() {
            if let Some(command) = line.strip_prefix("$ ") {
                steps.push(Step {
                    command: command.to_owned(),
                    expected: Vec::new(),
                });
            } else {
                let step = steps.last_mut().unwrap();
                step.expected.push(line.trim().to_owned());
            }
        }
    }
    assert!(!steps.is_empty(), "the README contains no commands");
    steps
}

fn copy_examples(from: &Path, to: &Path, layout: &Layout) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let copied = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy_examples(&path, &copied, layout);
        } else {
            let text = fs::read_to_string(&path).unwrap();
            fs::write(copied, substitute_addresses(&text, layout)).unwrap();
        }
    }
}

/// Replaces the addresses of the demo's first node and zones with those in `layout`. Also replaces
/// the one port that is not bound to such an address.
fn substitute_addresses(text: &str, layout: &Layout) -> String {
    let port = 15_000 + u16::from(layout.net);
    text.replace("127.0.0.11", &layout.node_address(0).to_string())
        .replace("127.0.0.21", &layout.zone_address(0).to_string())
        .replace("127.0.0.22", &layout.zone_address(1).to_string())
        .replace("127.0.0.23", &layout.zone_address(2).to_string())
        .replace("15105", &port.to_string())
}

#[test]
fn parse_steps_reads_commands_and_output() {
    let steps = parse_steps("x\n```console\n$ a b\nc\n d\n$ e\n```\n```\n$ not this\n```\n");
    let parsed: Vec<_> = steps
        .iter()
        .map(|step| (step.command.as_str(), step.expected.len()))
        .collect();
    assert_eq!(parsed, [("a b", 2), ("e", 0)]);
}
