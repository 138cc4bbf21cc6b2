//! Starts, signals and reaps the parts, as [`plan`] decides.
//!
//! A reload executes the new binary in the same process, which keeps its children. They are therefore known by
//! their process IDs, and are started by the main thread: the parent-death signal follows the thread.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::TcpListener;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, waitpid};
use serde::{Deserialize, Serialize};
use tokio::net::UnixDatagram;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use torii_agent::{CommandLine, START_FROM_SAVED_ENV_VAR};
use torii_runtime::Backoff;
use torii_runtime::process::Launcher;

use crate::Host;
use crate::command::{ERROR_PREFIX, NOTIFY_VARIABLE, program, variables};
use crate::host::{PartStatus, RETRY_DELAY, Topic};
use crate::parts::{Arguments, NodeStart, Part};
use crate::plan::{self, Action, State};

/// Time for a graceful stop, which includes draining a gateway.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// A part that survives a reload. Two versions exchange this, so its fields must stay readable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HandedOver {
    part: Part,
    pid: u32,
    is_ready: bool,
    socket: PathBuf,
}

/// What a task has found out about the process with an ID.
#[derive(Debug)]
pub(crate) enum Event {
    Ready,
    Reloaded(Result<(), String>),
    /// The last line that it has sent for `systemctl status`. A failing command sends its error.
    Status(String),
}

struct Process {
    pid: u32,
    started_at: Instant,
    /// Where it sends what it would send to systemd.
    socket: PathBuf,
    last_status: String,
    tasks: Vec<AbortOnDropHandle<()>>,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.socket);
    }
}

pub(crate) struct Processes<'a> {
    host: &'a Host,
    has_ipv6: bool,
    states: BTreeMap<Part, State>,
    running: BTreeMap<Part, Process>,
    backoffs: BTreeMap<Part, Backoff>,
    events: mpsc::Sender<(u32, Event)>,
    /// Once set, no part is wanted.
    pub(crate) is_stopping: bool,
}

impl<'a> Processes<'a> {
    pub(crate) fn new(
        host: &'a Host,
        events: mpsc::Sender<(u32, Event)>,
        adopted: Vec<HandedOver>,
    ) -> Self {
        let mut processes = Self {
            host,
            has_ipv6: TcpListener::bind("[::]:0").is_ok(),
            states: BTreeMap::new(),
            running: BTreeMap::new(),
            backoffs: BTreeMap::new(),
            events,
            is_stopping: false,
        };
        for HandedOver {
            part,
            pid,
            is_ready,
            socket,
        } in adopted
        {
            let notifications = bind(&socket).ok();
            processes.track(part.clone(), pid, socket, notifications);
            let arguments = None;
            processes.states.insert(
                part,
                State::Running {
                    arguments,
                    is_ready,
                },
            );
        }
        processes
    }

    pub(crate) fn hand_over(&self) -> Vec<HandedOver> {
        let parts = self.running.iter().map(|(part, process)| HandedOver {
            part: part.clone(),
            pid: process.pid,
            is_ready: matches!(
                self.states.get(part),
                Some(State::Running { is_ready: true, .. } | State::Reloading { .. })
            ),
            socket: process.socket.clone(),
        });
        parts.collect()
    }

    fn wanted(&self) -> BTreeMap<Part, Arguments> {
        if self.is_stopping {
            return BTreeMap::new();
        }
        let host = self.host;
        host.wanted
            .borrow()
            .parts(&host.dir, &host.settings, self.has_ipv6)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// Returns the wanted parts that do not serve with their arguments.
    pub(crate) fn pending(&self) -> Vec<Part> {
        let mut wanted = self.wanted();
        wanted.retain(|part, arguments| {
            !self
                .states
                .get(part)
                .is_some_and(|state| state.is_serving(arguments))
        });
        let mut pending: Vec<_> = wanted.into_keys().collect();
        if self.host.wanted.borrow().node == Some(NodeStart::Later) {
            pending.push(Part::Global);
        }
        pending
    }

    /// Returns when [`Self::update`] has something to do without an event.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let now = Instant::now();
        let deadlines = self.states.values().filter_map(State::deadline);
        deadlines.filter(|deadline| *deadline > now).min()
    }

    /// Notices the processes that have exited, and carries out the plan.
    pub(crate) fn update(&mut self) {
        self.reap();
        let wanted = self.wanted();
        loop {
            let actions = plan::decide(&wanted, &self.states, Instant::now());
            if actions.is_empty() {
                break;
            }
            for (part, action) in actions {
                let arguments = wanted.get(&part).cloned().unwrap_or_default();
                self.act(part, action, arguments);
            }
        }
        let mut statuses = BTreeMap::new();
        for (part, state) in &self.states {
            let status = PartStatus {
                pid: self.running.get(part).map(|process| process.pid),
                is_serving: wanted
                    .get(part)
                    .is_some_and(|arguments| state.is_serving(arguments)),
            };
            statuses.insert(part.clone(), status);
        }
        self.host
            .parts
            .send_if_modified(|known| std::mem::replace(known, statuses) != *known);
    }

    fn act(&mut self, part: Part, action: Action, arguments: Arguments) {
        let state = match action {
            Action::Forget => {
                self.states.remove(&part);
                self.host.set_problem(Topic::Reload(part.clone()), None);
                return self.host.set_problem(Topic::Part(part), None);
            }
            Action::Start => match self.start(&part, &arguments) {
                Ok(is_ready) => State::Running {
                    arguments: Some(arguments),
                    is_ready,
                },
                Err(error) => self.fail(&part, Some(arguments), &error.to_string()),
            },
            Action::Reload => {
                self.reload(&part, &arguments);
                State::Reloading { arguments }
            }
            Action::Stop => {
                self.signal(&part, kill_process, Signal::TERM);
                State::Stopping {
                    kill_at: Some(Instant::now() + STOP_TIMEOUT),
                }
            }
            Action::Kill => {
                // Envoy ends with its agent.
                self.signal(&part, kill_process_group, Signal::KILL);
                State::Stopping { kill_at: None }
            }
        };
        self.states.insert(part, state);
    }

    pub(crate) fn kill_all(&mut self) {
        for part in self.running.keys().cloned().collect::<Vec<_>>() {
            self.act(part, Action::Kill, Arguments::new());
        }
    }

    /// Makes the proxies open their access logs again.
    pub(crate) fn reopen_logs(&self) {
        for (part, state) in &self.states {
            // One that is starting may not handle the signal yet.
            if part.is_proxy()
                && !matches!(
                    state,
                    State::Running {
                        is_ready: false,
                        ..
                    }
                )
            {
                self.signal(part, kill_process, Signal::USR1);
            }
        }
    }

    fn signal(&self, part: &Part, send: fn(Pid, Signal) -> rustix::io::Result<()>, signal: Signal) {
        // The process has not been reaped, so its ID is still its own. An error means that it has just exited.
        if let Some(pid) = self
            .running
            .get(part)
            .and_then(|process| to_pid(process.pid))
        {
            let _ = send(pid, signal);
        }
    }

    /// Returns whether the part counts as ready at once, because it has no way to say so.
    fn start(&mut self, part: &Part, arguments: &Arguments) -> io::Result<bool> {
        let settings = &self.host.settings;
        let mut command = Launcher::from_current_exe().command(Path::new(&program()));
        command
            .args(arguments)
            .stdin(Stdio::null())
            .process_group(0);
        command
            .env_clear()
            .envs(variables(settings, *part == Part::Zone));
        let zone = self.states.get(&Part::Zone);
        if part.is_proxy() && !matches!(zone, Some(State::Running { is_ready: true, .. })) {
            // A starting zone accepts connections long before it can configure a large gateway.
            command.env(START_FROM_SAVED_ENV_VAR, "true");
        }
        let dir = settings.file.variable("TORII_DP_WORK_DIR");
        let dir = dir.map_or_else(std::env::temp_dir, PathBuf::from);
        let socket = dir.join(format!("torii-run-{}", uuid::Uuid::new_v4().simple()));
        let notifications = bind(&socket).ok();
        let is_silent = notifications.is_none();
        if !is_silent {
            command.env(NOTIFY_VARIABLE, &socket);
        }
        let pid = command.spawn()?.id();
        self.track(part.clone(), pid, socket, notifications);
        let diagnostics = match part {
            Part::Proxy(_) => return Ok(is_silent),
            Part::Global => settings.ports.global_diagnostics,
            Part::Zone => settings.ports.zone_diagnostics,
        };
        let url = format!(
            "http://{}/ready",
            diagnostics.destination(self.host.address())
        );
        self.spawn_task(part, async move {
            wait_until_ready(&url).await;
            Event::Ready
        });
        Ok(false)
    }

    fn track(
        &mut self,
        part: Part,
        pid: u32,
        socket: PathBuf,
        notifications: Option<UnixDatagram>,
    ) {
        let events = self.events.clone();
        let tasks = notifications.map(|socket| tokio::spawn(forward(socket, pid, events)));
        let process = Process {
            pid,
            started_at: Instant::now(),
            socket,
            last_status: String::new(),
            tasks: tasks.into_iter().map(AbortOnDropHandle::new).collect(),
        };
        self.running.insert(part, process);
    }

    fn reload(&mut self, part: &Part, arguments: &Arguments) {
        let line = CommandLine {
            arguments: [program()]
                .into_iter()
                .chain(arguments.iter().map(OsString::from))
                .collect(),
            variables: variables(&self.host.settings, false).into_iter().collect(),
        };
        let pid = self.running.get(part).map_or(0, |process| process.pid);
        self.spawn_task(part, async move {
            let result = torii_agent::request_reload(pid, Some(&line)).await;
            Event::Reloaded(result.map_err(|error| error.to_string()))
        });
    }

    /// Runs a task until it has its event, or the part's process has exited.
    fn spawn_task(&mut self, part: &Part, task: impl Future<Output = Event> + Send + 'static) {
        let events = self.events.clone();
        if let Some(process) = self.running.get_mut(part) {
            let pid = process.pid;
            let task = tokio::spawn(async move { drop(events.send((pid, task.await)).await) });
            process.tasks.retain(|task| !task.is_finished());
            process.tasks.push(AbortOnDropHandle::new(task));
        }
    }

    pub(crate) fn on_event(&mut self, pid: u32, event: Event) {
        let Some((part, process)) = self
            .running
            .iter_mut()
            .find(|(_, process)| process.pid == pid)
        else {
            return;
        };
        match (event, self.states.get_mut(part)) {
            (Event::Status(text), _) => process.last_status = text,
            (Event::Ready, Some(State::Running { is_ready, .. })) => {
                *is_ready = true;
                self.host.set_problem(Topic::Part(part.clone()), None);
                self.host.set_problem(Topic::Reload(part.clone()), None);
            }
            (Event::Reloaded(result), Some(state)) => {
                let State::Reloading { arguments } = state else {
                    return;
                };
                // After a failure, only the next change or reload tries again.
                let arguments = Some(std::mem::take(arguments));
                *state = State::Running {
                    arguments,
                    is_ready: true,
                };
                let problem = result.err().map(|reason| {
                    format!("{part} has its previous binaries and settings: {reason}. Correct that, and reload again")
                });
                self.host.set_problem(Topic::Reload(part.clone()), problem);
            }
            _ => {}
        }
    }

    fn reap(&mut self) {
        let mut exited = Vec::new();
        for (part, process) in &self.running {
            match waitpid(to_pid(process.pid), WaitOptions::NOHANG) {
                Ok(None) | Err(rustix::io::Errno::INTR) => {}
                Ok(Some((_, status))) => {
                    exited.push((part.clone(), ExitStatus::from_raw(status.as_raw())))
                }
                Err(_) => exited.push((part.clone(), ExitStatus::default())),
            }
        }
        for (part, status) in exited {
            let (Some(process), Some(state)) =
                (self.running.remove(&part), self.states.remove(&part))
            else {
                continue;
            };
            let arguments = match state {
                State::Running { arguments, .. } => arguments,
                State::Reloading { arguments } => Some(arguments),
                State::Stopping { .. } | State::Failed { .. } => {
                    self.host.set_problem(Topic::Reload(part.clone()), None);
                    self.host.set_problem(Topic::Part(part), None);
                    continue;
                }
            };
            if process.started_at.elapsed() > RETRY_DELAY.1 {
                self.backoffs.remove(&part);
            }
            let cause = match process.last_status.strip_prefix(ERROR_PREFIX) {
                Some(error) => error.to_owned(),
                None => status.to_string(),
            };
            let state = self.fail(&part, arguments, &cause);
            self.states.insert(part, state);
        }
    }

    fn fail(&mut self, part: &Part, arguments: Option<Arguments>, cause: &str) -> State {
        let problem = format!("{part} has exited, and is started again: {cause}");
        self.host
            .set_problem(Topic::Part(part.clone()), Some(problem));
        let backoff = self.backoffs.entry(part.clone());
        let backoff = backoff.or_insert_with(|| Backoff::new(RETRY_DELAY.0, RETRY_DELAY.1));
        State::Failed {
            arguments,
            restart_at: Instant::now() + backoff.next_delay(),
        }
    }
}

fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(pid.try_into().ok()?)
}

fn bind(path: &Path) -> io::Result<UnixDatagram> {
    let _ = std::fs::remove_file(path);
    UnixDatagram::bind(path)
}

/// Turns the messages of `sd_notify` into events.
async fn forward(socket: UnixDatagram, pid: u32, events: mpsc::Sender<(u32, Event)>) {
    let mut buffer = vec![0; 4096];
    while let Ok(length) = socket.recv(&mut buffer).await {
        for line in String::from_utf8_lossy(&buffer[..length]).lines() {
            let event = match line.split_once('=') {
                Some(("READY", _)) => Event::Ready,
                Some(("STATUS", text)) => Event::Status(text.to_owned()),
                _ => continue,
            };
            let _ = events.send((pid, event)).await;
        }
    }
}

/// A node waits for a majority, however long that takes.
async fn wait_until_ready(url: &str) {
    let client = torii_client::direct_client("").ok();
    let client = client.and_then(|builder| builder.timeout(RETRY_DELAY.1).build().ok());
    let started = Instant::now();
    while let Some(client) = &client {
        let response = client.get(url).send().await;
        if response.is_ok_and(|response| response.status().is_success()) {
            return;
        }
        let delay =
            (started.elapsed() / 20).clamp(Duration::from_millis(5), Duration::from_secs(1));
        tokio::time::sleep(delay).await;
    }
}
