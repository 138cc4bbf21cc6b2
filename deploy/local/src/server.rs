//! A process of a local deployment.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::PoisonError;
use std::time::Duration;

use tokio::sync::Mutex;

use torii_runtime::process::{Child, Launcher};

use super::LocalError;

/// Time allowed for a graceful stop, which includes draining a gateway.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);
/// Number of trailing log lines included in errors.
const LOG_TAIL_LINES: usize = 15;

#[derive(Clone, Debug)]
struct Invocation {
    program: PathBuf,
    args: Vec<String>,
    environment: BTreeMap<String, String>,
}

/// A process that can be stopped and restarted.
#[derive(Debug)]
pub struct Server {
    name: String,
    launcher: Launcher,
    /// Binary, arguments and additional environment variables for the next start.
    invocation: std::sync::Mutex<Invocation>,
    log: PathBuf,
    context: PathBuf,
    child: Mutex<Option<Child>>,
}

impl Server {
    /// Creates a stopped process that uses the given context file.
    pub(super) fn new(
        name: &str,
        launcher: Launcher,
        program: &Path,
        arguments: Vec<String>,
        log: PathBuf,
        context: PathBuf,
    ) -> Self {
        Self {
            name: name.to_owned(),
            launcher,
            invocation: std::sync::Mutex::new(Invocation {
                program: program.to_owned(),
                args: arguments,
                environment: BTreeMap::new(),
            }),
            log,
            context,
            child: Mutex::new(None),
        }
    }

    /// Returns a stopped process with the same command line, and its own name and log.
    #[must_use]
    pub fn copy(&self, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            launcher: self.launcher.clone(),
            invocation: std::sync::Mutex::new(self.lock_invocation().clone()),
            log: self.log.with_file_name(format!("{name}.log")),
            context: self.context.clone(),
            child: Mutex::new(None),
        }
    }

    /// Returns the process name, such as `global-1`, `east`, `gateway-east` or `app-east`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the path of the log, which collects standard output and standard error across
    /// restarts.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Returns the process ID while running. For a gateway, this is the ID of `torii dp run`.
    pub async fn id(&self) -> Option<u32> {
        self.child.lock().await.as_ref().and_then(Child::id)
    }

    /// Selects another `torii` binary, effective from the next start.
    pub fn set_binary(&self, binary: &Path) {
        binary.clone_into(&mut self.lock_invocation().program);
    }

    /// Sets or adds a flag, effective from the next start.
    pub fn set_flag(&self, flag: &str, value: &str) {
        let args = &mut self.lock_invocation().args;
        let index = args.iter().position(|arg| arg == flag);
        match index.and_then(|index| args.get_mut(index + 1)) {
            Some(current) => value.clone_into(current),
            None => args.extend([flag.to_owned(), value.to_owned()]),
        }
    }

    /// Sets or removes an environment variable, effective from the next start.
    pub fn set_variable(&self, name: &str, value: Option<&str>) {
        let environment = &mut self.lock_invocation().environment;
        match value {
            Some(value) => environment.insert(name.to_owned(), value.to_owned()),
            None => environment.remove(name),
        };
    }

    fn lock_invocation(&self) -> std::sync::MutexGuard<'_, Invocation> {
        // Poisoning is harmless because values are only ever replaced as a whole.
        let invocation = self.invocation.lock();
        invocation.unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the process unless it is already running.
    ///
    /// # Errors
    /// Fails if the binary cannot be run or the log cannot be opened.
    pub async fn start(&self) -> Result<(), LocalError> {
        let mut child = self.child.lock().await;
        if child
            .as_mut()
            .is_some_and(|child| child.exit_status().is_none())
        {
            return Ok(());
        }
        let start_error = |reason: String| LocalError::Start {
            process: self.name.clone(),
            reason,
        };
        let invocation = self.lock_invocation().clone();
        let mut command = self.launcher.command(&invocation.program);
        command.args(invocation.args).stdin(Stdio::null());
        let path = &self.log;
        let open = || {
            let log = fs::OpenOptions::new().create(true).append(true).open(path);
            log.map_err(|error| start_error(format!("{}: {error}", path.display())))
        };
        command.stdout(open()?).stderr(open()?);
        clear_torii_env(&mut command);
        // Control planes add themselves to the context file, so use the deployment's instead of the
        // user's.
        command.env("TORII_CONFIG", &self.context);
        command.envs(invocation.environment);
        *child = Some(
            Child::spawn(command)
                .await
                .map_err(|error| start_error(error.to_string()))?,
        );
        Ok(())
    }

    /// Sends SIGTERM and waits for the process to exit, killing it after 40 s.
    pub async fn stop(&self) {
        if let Some(mut child) = self.child.lock().await.take() {
            // An error only means that the exit status is unavailable.
            let _ = child.stop(STOP_TIMEOUT).await;
        }
    }

    /// Waits for the process to exit, and returns its status. Returns `None` if it was not started.
    /// The other asynchronous methods wait until this one has ended or is canceled.
    pub async fn wait(&self) -> Option<ExitStatus> {
        self.child.lock().await.as_mut()?.wait().await.ok()
    }

    /// Sends SIGKILL to the process and its children and waits for it to exit.
    pub async fn kill9(&self) {
        if let Some(mut child) = self.child.lock().await.take() {
            child.kill();
            let _ = child.wait().await;
        }
    }

    /// Pauses (SIGSTOP) or resumes (SIGCONT) the process and its children. A pause waits until
    /// every thread of the process has stopped, but does not wait for its children.
    pub async fn freeze(&self, frozen: bool) {
        if let Some(child) = self.child.lock().await.as_ref() {
            child.set_frozen(frozen);
            // Linux gives SIGSTOP to one thread. The others keep working until that one has run.
            while frozen && child.id().is_some_and(has_active_thread) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    }

    /// [Stops](Self::stop) and then [starts](Self::start) the process.
    ///
    /// # Errors
    /// See [`start`](Self::start).
    pub async fn restart(&self) -> Result<(), LocalError> {
        self.stop().await;
        self.start().await
    }

    /// Returns whether the process is running.
    pub async fn is_running(&self) -> bool {
        let mut child = self.child.lock().await;
        child
            .as_mut()
            .is_some_and(|child| child.exit_status().is_none())
    }

    /// Succeeds if the process is running or was stopped deliberately.
    ///
    /// # Errors
    /// Fails if the process exited by itself. The error includes the end of its log.
    pub async fn check(&self) -> Result<(), LocalError> {
        let status = self
            .child
            .lock()
            .await
            .as_mut()
            .and_then(Child::exit_status);
        match status {
            None => Ok(()),
            Some(status) => Err(LocalError::Exited {
                process: self.name.clone(),
                status: status.to_string(),
                log: self.log().to_owned(),
                tail: read_log_tail(self.log()),
            }),
        }
    }
}

/// Removes the inherited `TORII_*` variables, except `TORII_LOG`, so that the caller's environment
/// cannot affect the deployment.
pub(super) fn clear_torii_env(command: &mut Command) {
    for (key, _) in std::env::vars_os() {
        let name = key.to_string_lossy();
        if name.starts_with("TORII_") && name != "TORII_LOG" {
            command.env_remove(&key);
        }
    }
}

fn read_log_tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}

/// Returns whether a process has a thread that is running, sleeping or waiting for I/O.
fn has_active_thread(pid: u32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else {
        return false;
    };
    for thread in threads.flatten() {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        // The state follows the command name, which can contain any character.
        if let Some((_, fields)) = stat.rsplit_once(") ")
            && fields.starts_with(['R', 'S', 'D'])
        {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait_until;

    fn server(dir: &Path, script: &str) -> Server {
        let arguments = vec!["-c".to_owned(), script.to_owned()];
        Server::new(
            "test",
            Launcher::Direct,
            Path::new("sh"),
            arguments,
            dir.join("test.log"),
            dir.join("context.yaml"),
        )
    }

    async fn wait_for_log(server: &Server, expected: &str) {
        wait_until(expected, Duration::from_secs(60), || async {
            let text = fs::read_to_string(server.log()).unwrap_or_default();
            if text.contains(expected) {
                Ok(())
            } else {
                Err(text)
            }
        })
        .await
        .unwrap();
    }

    #[tokio::test]
    async fn restart_appends_to_same_log() {
        let dir = tempfile::tempdir().unwrap();
        let server = server(dir.path(), "echo started $$; exec sleep 600");
        server.start().await.unwrap();
        let first = server.id().await.unwrap();
        wait_for_log(&server, &format!("started {first}")).await;
        server.restart().await.unwrap();
        let second = server.id().await.unwrap();
        wait_for_log(&server, &format!("started {second}")).await;
        wait_for_log(&server, &format!("started {first}")).await;
        server.kill9().await;
        assert!(!server.is_running().await);
        server.check().await.unwrap();
    }

    #[tokio::test]
    async fn unexpected_exit_error_includes_log_tail() {
        let dir = tempfile::tempdir().unwrap();
        let server = server(dir.path(), "echo port taken >&2; exit 4");
        server.start().await.unwrap();
        let error = wait_until("the process exits", Duration::from_secs(60), || async {
            match server.check().await {
                Ok(()) => Err("still running".to_owned()),
                Err(error) => Ok(error.to_string()),
            }
        })
        .await
        .unwrap();
        assert!(
            error.contains("port taken") && error.contains('4'),
            "{error}"
        );
    }

    #[tokio::test]
    async fn freeze_returns_once_process_has_stopped() {
        let dir = tempfile::tempdir().unwrap();
        let server = server(dir.path(), "exec sleep 600");
        server.start().await.unwrap();
        let id = server.id().await.unwrap();
        for _ in 0..50 {
            server.freeze(true).await;
            let stat = fs::read_to_string(format!("/proc/{id}/stat")).unwrap();
            assert!(stat.contains(") T "), "{stat}");
            server.freeze(false).await;
        }
    }

    #[tokio::test]
    async fn drop_kills_process() {
        let dir = tempfile::tempdir().unwrap();
        let server = server(dir.path(), "exec sleep 600");
        server.start().await.unwrap();
        let id = server.id().await.unwrap();
        drop(server);
        assert!(!Path::new(&format!("/proc/{id}")).exists());
    }
}
