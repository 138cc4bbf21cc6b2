//! The process that the operator starts: handles signals, notifies systemd, and replaces its
//! [worker] on a reload (decision 038).
//!
//! It keeps its process ID, as nginx's master process does, so a reload works under any supervisor.
//! During a reload two Envoys listen on the same ports. The old one stops accepting only when the new
//! one is ready, and the new one is stopped if it does not get ready.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use sd_notify::NotifyState;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::Instant;

use torii_runtime::StopSignals;

use crate::reload::{ReloadRequest, ReloadSocket};
use crate::worker::{self, Command, Control, Event, QUEUE_CAPACITY};
use crate::{AgentFlags, CommandLine, DataplaneError};

/// Time for a successor to get ready.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of earlier workers that may wait for long requests. Each has an Envoy, with its memory.
const MAX_EARLIER_WORKERS: usize = 3;

/// A worker's exit code.
type Exit = Result<u8, DataplaneError>;

impl AgentFlags {
    /// Runs Envoy until it exits or a stop signal arrives, and returns its exit code. SIGHUP
    /// replaces the agent and Envoy, and SIGUSR1 reopens Envoy's logs.
    ///
    /// # Errors
    /// Fails if a flag is invalid, the zone provides no bootstrap, or Envoy cannot be started.
    pub async fn run(self) -> Result<u8, DataplaneError> {
        // Envoy needs a file descriptor per connection and does not raise the limit itself.
        torii_runtime::fd_limit::raise_limit();
        torii_runtime::core_dumps::disable();
        let mut stops = StopSignals::listen().map_err(DataplaneError::Run)?;
        // A worker's process also needs these handlers, or the signals would end it.
        let mut hangups = signal(SignalKind::hangup()).map_err(DataplaneError::Run)?;
        let mut rotations = signal(SignalKind::user_defined1()).map_err(DataplaneError::Run)?;
        if let Some(generation) = worker::inherited_generation() {
            return worker::run_spawned(self, generation, stops).await;
        }
        let mut socket = ReloadSocket::listen();
        let (event_sender, mut events) = mpsc::channel(QUEUE_CAPACITY);
        let mut service = Service::new(event_sender);
        service.start_worker(0, |control| self.run_worker(control).boxed_local());
        let mut exit = Ok(0);
        while !service.workers.is_empty() {
            let deadline = service.reload.as_ref().map(|reload| reload.deadline);
            tokio::select! {
                biased;
                Some((generation, event)) = events.recv() => service.on_event(generation, event),
                Some((generation, result)) = service.exits.next() => {
                    while let Ok((generation, event)) = events.try_recv() {
                        service.on_event(generation, event);
                    }
                    exit = service.on_exit(generation, result).unwrap_or(exit);
                }
                name = stops.next() => service.stop(name),
                _ = hangups.recv() => service.start_reload(ReloadRequest::default()),
                request = socket.accept() => service.start_reload(request),
                _ = rotations.recv() => service.send_to_all(Command::ReopenLogs),
                () = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    service.fail_reload(&format!("the new proxy was not ready within {RELOAD_TIMEOUT:?}"));
                }
            }
        }
        exit
    }
}

struct Service {
    /// The command queues of the running workers, by generation.
    workers: BTreeMap<u32, mpsc::Sender<Command>>,
    exits: FuturesUnordered<LocalBoxFuture<'static, (u32, Exit)>>,
    events: mpsc::Sender<(u32, Event)>,
    /// The worker that serves. The others are starting or draining.
    current: u32,
    last_generation: u32,
    /// That of the worker that serves.
    command_line: CommandLine,
    state: State,
    reload: Option<Reload>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Starting,
    Ready,
    Stopping,
}

/// A reload in progress, whose worker has the last generation.
struct Reload {
    request: ReloadRequest,
    deadline: Instant,
}

impl Service {
    fn new(events: mpsc::Sender<(u32, Event)>) -> Self {
        Self {
            workers: BTreeMap::new(),
            exits: FuturesUnordered::new(),
            events,
            current: 0,
            last_generation: 0,
            command_line: CommandLine::of_this_process(),
            state: State::Starting,
            reload: None,
        }
    }

    fn start_worker(
        &mut self,
        generation: u32,
        run: impl FnOnce(Control) -> LocalBoxFuture<'static, Exit>,
    ) {
        let (commands, control) = Control::new(generation, self.events.clone());
        self.last_generation = generation;
        self.workers.insert(generation, commands);
        self.exits.push(
            run(control)
                .map(move |exit| (generation, exit))
                .boxed_local(),
        );
    }

    fn start_reload(&mut self, request: ReloadRequest) {
        let reason = match (self.state, &self.reload) {
            (State::Starting, _) => "it is not ready yet; restart it instead",
            (State::Stopping, _) => "it is stopping",
            (State::Ready, Some(_)) => "another reload is in progress",
            (State::Ready, None) => {
                tracing::info!("reloading");
                self.send(self.current, Command::Pause);
                let generation = self.last_generation + 1;
                let line = request
                    .command_line
                    .as_ref()
                    .unwrap_or(&self.command_line)
                    .clone();
                self.start_worker(generation, |control| {
                    worker::spawn(control, line).boxed_local()
                });
                let deadline = Instant::now() + RELOAD_TIMEOUT;
                self.reload = Some(Reload { request, deadline });
                return;
            }
        };
        tracing::warn!(reason, "failed to reload the proxy");
        request.reply(Err(reason.to_owned()));
    }

    fn fail_reload(&mut self, reason: &str) {
        let Some(reload) = self.reload.take() else {
            return;
        };
        tracing::error!(
            reason,
            "failed to reload the proxy; the running one is unchanged"
        );
        self.send(self.last_generation, Command::HandOver);
        self.send(self.last_generation, Command::Drain);
        self.send(self.current, Command::Resume);
        reload
            .request
            .reply(Err(format!("{reason}. The running proxy is unchanged")));
    }

    fn on_event(&mut self, generation: u32, event: Event) {
        let is_successor = self.reload.is_some() && generation == self.last_generation;
        let is_current = generation == self.current && self.state != State::Stopping;
        match event {
            Event::Ready if is_successor => {
                self.send(self.current, Command::HandOver);
                self.current = generation;
                self.drain_earlier(MAX_EARLIER_WORKERS);
                tracing::info!("reloaded; the previous Envoy finishes its requests");
                if let Some(mut reload) = self.reload.take() {
                    if let Some(line) = reload.request.command_line.take() {
                        self.command_line = line;
                    }
                    reload.request.reply(Ok(()));
                }
            }
            Event::Failed(reason) if is_successor => self.fail_reload(&reason),
            Event::Ready if is_current => {
                self.state = State::Ready;
                notify(NotifyState::Ready);
            }
            Event::Status(text) if is_current => notify(NotifyState::Status(&text)),
            // An earlier Envoy gets no updates, and would serve the next request of each idle connection.
            Event::Changed if is_current => self.drain_earlier(0),
            Event::NeedsReload if is_current && self.reload.is_none() => {
                self.start_reload(ReloadRequest::default())
            }
            Event::Ready
            | Event::Failed(_)
            | Event::Status(_)
            | Event::Changed
            | Event::NeedsReload => {}
        }
    }

    /// Ends the workers before the current one within the drain time, except for the `kept` newest.
    fn drain_earlier(&self, kept: usize) {
        for (generation, _) in self.workers.range(..self.current).rev().skip(kept) {
            self.send(*generation, Command::Drain);
        }
    }

    /// Returns the result if it is that of the whole service.
    fn on_exit(&mut self, generation: u32, result: Exit) -> Option<Exit> {
        self.workers.remove(&generation);
        if generation == self.current {
            if self.state != State::Stopping {
                // Envoy has crashed. A supervisor restarts the service only after it exits.
                self.state = State::Stopping;
                self.fail_reload("the running Envoy exited");
                self.send_to_all(Command::Kill);
            }
            return Some(result);
        }
        if generation == self.last_generation {
            self.fail_reload(&match result {
                Ok(code) => format!("the new proxy exited with code {code}; see the log"),
                Err(error) => error.to_string(),
            });
        }
        None
    }

    fn stop(&mut self, signal: &str) {
        if std::mem::replace(&mut self.state, State::Stopping) == State::Stopping {
            tracing::warn!(signal, "killing Envoy");
            return self.send_to_all(Command::Kill);
        }
        tracing::info!(
            signal,
            "draining Envoy; a second signal stops it immediately"
        );
        notify(NotifyState::Stopping);
        if self.reload.is_some() {
            // The successor may have the proxy's name already, and must then tell the zone that it stops.
            self.send(self.last_generation, Command::Drain);
        }
        self.fail_reload("the proxy is stopping");
        self.send(self.current, Command::Drain);
        self.drain_earlier(0);
    }

    fn send(&self, generation: u32, command: Command) {
        if let Some(commands) = self.workers.get(&generation) {
            // Workers read their commands in every state, so the queue does not fill.
            let _ = commands.try_send(command);
        }
    }

    fn send_to_all(&self, command: Command) {
        for generation in self.workers.keys() {
            self.send(*generation, command);
        }
    }
}

/// Notifies systemd, if it started this process.
fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "failed to notify systemd");
    }
}
