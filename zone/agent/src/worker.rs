//! A worker runs one Envoy for the [service](crate::service). The first one is part of the service's
//! own process. Each reload starts another in a new process, from the binary that is installed then.
//!
//! The two exchange JSON lines on the new process's standard input, which is a socket. They can be
//! different versions, so each ignores messages that it does not know.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;

use torii_runtime::StopSignals;
use torii_runtime::process::{Child, Launcher};

use crate::{AgentFlags, CommandLine, DataplaneError};

/// Environment variable with the number of the reload that started a process.
const GENERATION_VARIABLE: &str = "TORII_RELOAD_GENERATION";
/// Capacity of the queues of commands and events.
pub(crate) const QUEUE_CAPACITY: usize = 16;

/// What the service asks of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    /// Open no new streams to the zone, because a successor is starting.
    Pause,
    /// The successor has failed.
    Resume,
    /// Reopen Envoy's log files.
    ReopenLogs,
    /// Leave the ports and the proxy's name to another worker, finish the open requests and exit.
    HandOver,
    /// Tell the zone, drain and exit. After `HandOver`, exit within the drain time.
    Drain,
    /// Exit at once.
    Kill,
}

/// What a worker tells the service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Event {
    /// Envoy serves its listeners.
    Ready,
    /// The worker cannot become ready, for this reason.
    Failed(String),
    /// A line for `systemctl status`. Sent only after `Ready`.
    Status(String),
    /// The configuration is no longer that of the predecessor. Sent once, and only after `Ready`.
    Changed,
    /// A change of listeners would cut open requests. It waits for a successor, or for `Resume`.
    NeedsReload,
}

/// A worker's end of its connection to the service.
#[derive(Debug)]
pub(crate) struct Control {
    /// 0 for the first worker, and then the number of the reload.
    pub(crate) generation: u32,
    pub(crate) commands: mpsc::Receiver<Command>,
    pub(crate) events: Events,
}

/// Sends the events of one worker.
#[derive(Clone, Debug)]
pub(crate) struct Events(u32, mpsc::Sender<(u32, Event)>);

impl Events {
    pub(crate) async fn send(&self, event: Event) {
        // Without a service, this process is about to be killed.
        let _ = self.1.send((self.0, event)).await;
    }
}

impl Control {
    /// Returns the sender of a worker's commands, and the worker's end.
    pub(crate) fn new(
        generation: u32,
        events: mpsc::Sender<(u32, Event)>,
    ) -> (mpsc::Sender<Command>, Self) {
        let (sender, commands) = mpsc::channel(QUEUE_CAPACITY);
        let control = Self {
            generation,
            commands,
            events: Events(generation, events),
        };
        (sender, control)
    }
}

/// Returns the next command, or never if the service is gone. Cancel safe.
pub(crate) async fn next_command(commands: &mut mpsc::Receiver<Command>) -> Command {
    match commands.recv().await {
        Some(command) => command,
        None => std::future::pending().await,
    }
}

/// Returns the number of the reload that started this process, if one did.
pub(crate) fn inherited_generation() -> Option<u32> {
    std::env::var(GENERATION_VARIABLE).ok()?.parse().ok()
}

/// Runs a worker in a new process and returns its exit code.
///
/// # Errors
/// Fails if the process cannot be started.
pub(crate) async fn spawn(mut control: Control, line: CommandLine) -> Result<u8, DataplaneError> {
    let run = async {
        let (own_end, child_end) = StdUnixStream::pair()?;
        let mut arguments = line.arguments.into_iter();
        let program = PathBuf::from(arguments.next().unwrap_or_default());
        let mut command = Launcher::from_current_exe().command(&program);
        command
            .args(arguments)
            .env_clear()
            .envs(line.variables)
            // Its failure is not that of the service.
            .env_remove("NOTIFY_SOCKET")
            .env(GENERATION_VARIABLE, control.generation.to_string())
            .stdin(OwnedFd::from(child_end));
        let mut child = Child::spawn(command).await?;
        let mut socket = JsonLines::new(own_end)?;
        loop {
            tokio::select! {
                biased;
                // Before the exit, so that the reason for it arrives first.
                event = socket.receive() => control.events.send(event).await,
                status = child.wait() => return status.map(crate::supervisor::exit_code),
                command = next_command(&mut control.commands) => match command {
                    Command::Kill => child.kill(),
                    _ => socket.send(&command).await,
                },
            }
        }
    };
    run.await.map_err(DataplaneError::Run)
}

/// Runs the worker of a process that [`spawn`] started.
///
/// # Errors
/// Fails as [`AgentFlags::run`] does.
pub(crate) async fn run_spawned(
    flags: AgentFlags,
    generation: u32,
    mut signals: StopSignals,
) -> Result<u8, DataplaneError> {
    let stdin = io::stdin().as_fd().try_clone_to_owned();
    let mut socket = stdin
        .and_then(|stdin| JsonLines::new(stdin.into()))
        .map_err(DataplaneError::Run)?;
    let (event_sender, mut events) = mpsc::channel(QUEUE_CAPACITY);
    let (commands, control) = Control::new(generation, event_sender);
    let mut worker = Box::pin(flags.run_worker(control));
    let result = loop {
        let command = tokio::select! {
            result = &mut worker => break result,
            Some((_, event)) = events.recv() => {
                socket.send(&event).await;
                continue;
            }
            command = socket.receive() => command,
            _ = signals.next() => Command::Drain,
        };
        // The queue is full only if the worker hangs, and the service can then kill this process.
        let _ = commands.try_send(command);
    };
    if let Err(error) = &result {
        socket.send(&Event::Failed(error.to_string())).await;
    }
    result
}

/// One end of the socket between the service and a worker's process.
struct JsonLines {
    lines: Lines<BufReader<OwnedReadHalf>>,
    writer: OwnedWriteHalf,
}

impl JsonLines {
    fn new(socket: StdUnixStream) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let (reader, writer) = UnixStream::from_std(socket)?.into_split();
        let lines = BufReader::new(reader).lines();
        Ok(Self { lines, writer })
    }

    /// Sends a message. It is lost only if the other process has exited, which the caller sees.
    async fn send(&mut self, message: &impl Serialize) {
        let line = serde_json::to_string(message).unwrap_or_default() + "\n";
        let _ = self.writer.write_all(line.as_bytes()).await;
    }

    /// Returns the next known message, or never if the other process has exited. Cancel safe.
    async fn receive<T: DeserializeOwned>(&mut self) -> T {
        while let Ok(Some(line)) = self.lines.next_line().await {
            if let Ok(message) = serde_json::from_str(&line) {
                return message;
            }
        }
        std::future::pending().await
    }
}
