//! Runs the commands in the `console` blocks of a Markdown file and checks their output.
//!
//! A command starts with `$ ` and continues on the next line after a `\`. It must succeed and print
//! the lines shown below it, if there are any. A command that ends in ` &` runs in the background.
//! One that ends in `<<'YAML'` includes the following lines, up to the line `YAML`.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tempfile::TempDir;
use tokio::net::TcpStream;
use torii_local::{Layout, LocalDeployment, wait_until};
use torii_runtime::process::{Child, Launcher};

use crate::{DEADLINE, binary};

/// Number of trailing lines of each background process's log to show when a command fails.
const LOG_TAIL_LINES: usize = 10;

/// A temporary home directory with `torii` on `PATH` and a copy of `deploy/examples`, plus the
/// processes started from it. Dropping it kills the processes.
#[derive(Debug)]
pub(crate) struct ExampleRunner {
    /// Declared before `home`, so that they exit before their files are removed.
    processes: Vec<BackgroundProcess>,
    home: TempDir,
    environment: Vec<(&'static str, PathBuf)>,
    /// Pairs of a string in the documentation and its replacement.
    substitutions: Vec<(String, String)>,
    /// Number of processes started so far, used to name log files.
    log_count: usize,
}

#[derive(Debug)]
struct BackgroundProcess {
    command: String,
    log: PathBuf,
    child: Child,
}

impl ExampleRunner {
    /// Creates a runner that uses `deployment` in place of the demo deployment.
    pub(crate) fn new(deployment: &LocalDeployment, envoy: &Path) -> Self {
        let layout = deployment.layout();
        let mut runner = Self::with_substitutions(envoy, demo_substitutions(layout));
        runner.environment.extend([
            ("TORII_CONFIG", layout.global_context()),
            ("EAST_CA", layout.zone_ca("east")),
            ("WEST_CA", layout.zone_ca("west")),
            ("GLOBAL_CA", layout.global_ca()),
        ]);
        runner
    }

    /// Creates a runner for a user who has no deployment yet. Addresses are used as written.
    pub(crate) fn without_deployment(envoy: &Path) -> Self {
        Self::with_substitutions(envoy, Vec::new())
    }

    fn with_substitutions(envoy: &Path, substitutions: Vec<(String, String)>) -> Self {
        let home = tempfile::tempdir().unwrap();
        for dir in ["bin", "tmp"] {
            fs::create_dir(home.path().join(dir)).unwrap();
        }
        std::os::unix::fs::symlink(binary(), home.path().join("bin/torii")).unwrap();
        let environment = vec![
            ("HOME", home.path().to_owned()),
            // Keep temporary files of killed proxies inside the home directory, so that they are
            // cleaned up.
            ("TMPDIR", home.path().join("tmp")),
            ("TORII_ENVOY", envoy.to_owned()),
        ];
        let runner = Self {
            processes: Vec::new(),
            home,
            environment,
            substitutions,
            log_count: 0,
        };
        let examples = "deploy/examples";
        runner.copy_dir(&repository_root().join(examples), &runner.file(examples));
        runner
    }

    /// Runs the README of a directory in `deploy/examples`.
    pub(crate) async fn run_example(&mut self, example: &str) {
        let readme = self.file(&format!("deploy/examples/{example}/README.md"));
        self.run_markdown(example, &fs::read_to_string(&readme).unwrap())
            .await;
    }

    /// Runs a Markdown file, given its path in the repository.
    pub(crate) async fn run_page(&mut self, page: &str) {
        let text = self.read_substituted(&repository_root().join(page));
        self.run_markdown(page, &text).await;
    }

    /// Runs the section of a Markdown file that has the second-level heading `title`.
    pub(crate) async fn run_section(&mut self, page: &str, title: &str) {
        let text = self.read_substituted(&repository_root().join(page));
        let section = text.split("\n## ").find(|part| part.starts_with(title));
        self.run_markdown(page, section.expect(title)).await;
    }

    /// Runs the `console` blocks of `text`.
    pub(crate) async fn run_markdown(&mut self, name: &str, text: &str) {
        let steps = parse_steps(text);
        assert!(!steps.is_empty(), "{name} contains no commands");
        for Step { command, expected } in steps {
            // The test harness shows this only if the test fails.
            println!("{name}: {command}");
            if let Some(server) = command.strip_suffix(" &") {
                self.start(server).await;
                continue;
            }
            let output = self.run(&command).await;
            let output: Vec<_> = output.lines().map(str::trim).collect();
            assert!(
                expected.is_empty() || expected == output,
                "{name}: {command}\nactual: {output:#?}\nexpected: {expected:#?}{}",
                self.log_tails()
            );
        }
        self.assert_no_process_failed();
    }

    /// Runs a shell command and returns its standard output. Panics if it fails or times out.
    pub(crate) async fn run(&self, command: &str) -> String {
        let [stdout, stderr] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        let mut child = self
            .spawn(command, stdout.reopen().unwrap(), stderr.reopen().unwrap())
            .await;
        let status = tokio::time::timeout(DEADLINE, child.wait()).await;
        let stdout = read_lossy(stdout.path());
        let stderr = read_lossy(stderr.path());
        let failure = match status.map(Result::unwrap) {
            Ok(status) if status.success() => return stdout,
            Ok(status) => status.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        panic!("{command}: {failure}\n{stdout}{stderr}{}", self.log_tails());
    }

    /// Panics if a background process has exited with an error.
    pub(crate) fn assert_no_process_failed(&mut self) {
        for process in &mut self.processes {
            let status = process.child.exit_status();
            if let Some(status) = status.filter(|status| !status.success()) {
                let log = read_lossy(&process.log);
                // A guide may remove a node that it has added, which makes the node exit.
                let was_removed = process.command.contains("--join")
                    && log.contains(crate::members::REMOVED_MESSAGE);
                assert!(was_removed, "{}: {status}\n{log}", process.command);
            }
        }
    }

    /// Installs a `sudo` replacement, because the test environment runs as root and has no `sudo`.
    /// The target user keeps `CAP_DAC_OVERRIDE`, because the `torii` and Envoy binaries may be in
    /// directories that only root can read.
    pub(crate) fn install_fake_sudo(&self) {
        let sudo = self.file("bin/sudo");
        let script = "#!/bin/sh\n[ \"$1\" = -u ] || exec \"$@\"\nuser=$2\nshift 2\nexec setpriv --reuid \"$user\" --regid \"$user\" \
                      --clear-groups --inh-caps=+dac_override --ambient-caps=+dac_override \"$@\"\n";
        fs::write(&sudo, script).unwrap();
        fs::set_permissions(&sudo, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Resolves `path` relative to the home directory.
    pub(crate) fn file(&self, path: &str) -> PathBuf {
        self.home.path().join(path)
    }

    /// Kills the background process whose command contains `pattern`, along with its children.
    pub(crate) async fn kill(&mut self, pattern: &str) {
        let mut child = self.remove(pattern);
        child.kill();
        child.wait().await.unwrap();
    }

    /// Stops the background process whose command contains `pattern` gracefully.
    pub(crate) async fn terminate(&mut self, pattern: &str) {
        self.remove(pattern).stop(DEADLINE).await.unwrap();
    }

    fn remove(&mut self, pattern: &str) -> Child {
        let found = self
            .processes
            .iter()
            .position(|process| process.command.contains(pattern));
        self.processes.remove(found.expect(pattern)).child
    }

    /// Stops the background processes in reverse order.
    pub(crate) async fn stop(mut self) {
        while let Some(mut process) = self.processes.pop() {
            process.child.stop(DEADLINE).await.unwrap();
        }
    }

    /// Starts a background process. If its command contains socket addresses, waits until the first
    /// one accepts connections.
    pub(crate) async fn start(&mut self, command: &str) {
        let log = self.file(&format!("{}.log", self.log_count));
        self.log_count += 1;
        let output = File::create(&log).unwrap();
        let script = format!("exec {command}");
        let child = self
            .spawn(&script, output.try_clone().unwrap(), output)
            .await;
        self.processes.push(BackgroundProcess {
            command: command.to_owned(),
            log,
            child,
        });
        let mut words = command.split([' ', '/', ',']);
        let Some(address) = words.find_map(|word| word.parse::<SocketAddr>().ok()) else {
            return;
        };
        wait_until(command, DEADLINE, || async {
            let connected = TcpStream::connect(address).await;
            connected.map(drop).map_err(|error| error.to_string())
        })
        .await
        .unwrap_or_else(|error| panic!("{error}{}", self.log_tails()));
    }

    async fn spawn(&self, script: &str, stdout: File, stderr: File) -> Child {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = Launcher::from_binary(&binary()).command(Path::new("sh"));
        shell
            .args(["-c", script])
            .current_dir(self.home.path())
            .env_remove("XDG_CONFIG_HOME")
            .env_remove("XDG_DATA_HOME")
            .env_remove("TORII_CONFIG")
            .env("PATH", format!("{}:{path}", self.file("bin").display()))
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(stderr);
        Child::spawn(shell).await.unwrap()
    }

    /// Returns the end of each background process's log, for a failure message.
    pub(crate) fn log_tails(&self) -> String {
        let mut text = String::new();
        for process in &self.processes {
            let log = read_lossy(&process.log);
            let lines: Vec<_> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n");
            write!(text, "\n\nlog of `{}`:\n{tail}", process.command).unwrap();
        }
        text
    }

    fn copy_dir(&self, from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let path = entry.unwrap().path();
            let copy = to.join(path.file_name().unwrap());
            if path.is_dir() {
                self.copy_dir(&path, &copy);
            } else {
                fs::write(copy, self.read_substituted(&path)).unwrap();
            }
        }
    }

    fn read_substituted(&self, path: &Path) -> String {
        let text = fs::read_to_string(path).unwrap();
        self.substitutions
            .iter()
            .fold(text, |text, (from, to)| text.replace(from, to))
    }
}

/// Maps the demo's addresses, and the one port and one file that deployments would otherwise share,
/// to those of `layout`.
fn demo_substitutions(layout: &Layout) -> Vec<(String, String)> {
    let nodes = (0..4).map(|index| (11 + index, layout.node_address(index)));
    let zones = (0..3).map(|index| (21 + index, layout.zone_address(index)));
    let addresses = nodes
        .chain(zones)
        .map(|(host, address)| (format!("127.0.0.{host}"), address.to_string()));
    let port = 15_000 + u16::from(layout.net);
    let access_log = layout.file("access.log").display().to_string();
    addresses
        .chain([
            ("15105".to_owned(), port.to_string()),
            ("/tmp/torii-access.log".to_owned(), access_log),
        ])
        .collect()
}

/// A command and its expected output.
#[derive(Debug)]
struct Step {
    command: String,
    expected: Vec<String>,
}

/// Parses the `console` code blocks: commands prefixed with `$`, each followed by its output.
fn parse_steps(markdown: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in markdown.split("```console\n").skip(1) {
        let block = block.split("```").next().unwrap().replace("\\\n", "");
        let mut lines = block.trim_end().lines();
        while let Some(line) = lines.next().map(str::trim) {
            if let Some(command) = line.strip_prefix("$ ") {
                let mut command = command.to_owned();
                if command.ends_with("<<'YAML'") {
                    while !command.ends_with("\nYAML") {
                        command.push('\n');
                        command.push_str(lines.next().expect("the line YAML is missing"));
                    }
                }
                steps.push(Step {
                    command,
                    expected: Vec::new(),
                });
            } else {
                let step = steps.last_mut().unwrap();
                step.expected.push(line.to_owned());
            }
        }
    }
    steps
}

pub(crate) fn repository_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Returns the paths of all files under `dir` that have the given extension.
pub(crate) fn find_files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(find_files(&path, extension));
        } else if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
    files
}

fn read_lossy(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()
}

#[test]
fn parse_steps_reads_commands_and_output() {
    let steps =
        parse_steps("x\n```console\n$ a b\nc\n d\n$ e \\\nf &\n```\n```\n$ not this\n```\n");
    let parsed: Vec<_> = steps
        .iter()
        .map(|step| (step.command.as_str(), step.expected.len()))
        .collect();
    assert_eq!(parsed, [("a b", 2), ("e f &", 0)]);
}

#[test]
fn parse_steps_keeps_a_here_document_in_its_command() {
    let steps = parse_steps("```console\n$ cat <<'YAML'\na:\n  b: c\nYAML\nd\n```\n");
    assert_eq!(steps[0].command, "cat <<'YAML'\na:\n  b: c\nYAML");
    assert_eq!(steps[0].expected, ["d"]);
}

#[tokio::test]
#[should_panic(expected = "expected: [")]
#[ignore = "needs curl"]
async fn unexpected_output_fails_the_page() {
    let mut runner = ExampleRunner::without_deployment(Path::new("envoy"));
    let page = "```console\n$ echo east\nwest\n```\n";
    runner.run_markdown("page", page).await;
}
