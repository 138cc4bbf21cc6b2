//! The main loop of a host: its signals, its requests, its readiness and its reloads.

use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::pin::pin;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, OptionFuture};
use nix::sys::signal::{SIGHUP, SIGINT, SIGTERM, SIGUSR1, SigSet};
use sd_notify::NotifyState;
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::Signals;
use crate::command::{HANDOVER_VARIABLE, program, run_to_end};
use crate::control::{HostStatus, MembershipRequest, Request, Responder};
use crate::data_dir::Standing;
use crate::host::Topic;
use crate::parts::Part;
use crate::processes::{Event, Processes};
use crate::{Host, HostError, Level};

/// Time after which the service is ready if its gateways are, although a control plane is not.
const CONTROL_PLANE_WAIT: Duration = Duration::from_secs(15);
/// Time after which it is ready anyway, because systemd would stop it.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which a reload reports the parts that are not ready. They keep trying.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// A reload has the new binary check the settings. It then becomes that binary, which replaces the parts.
pub(super) enum Reload {
    Checking(LocalBoxFuture<'static, Result<(), HostError>>, Responder),
    Replacing(Responder),
}

pub(super) struct Service<'a> {
    pub(super) host: &'a Host,
    pub(super) processes: Processes<'a>,
    pub(super) events: mpsc::Receiver<(u32, Event)>,
    pub(super) requests: mpsc::Receiver<(Request, Responder)>,
    pub(super) membership_requests: mpsc::Sender<(MembershipRequest, Responder)>,
    pub(super) apply_requests: mpsc::Sender<Responder>,
    pub(super) reload: Option<Reload>,
    pub(super) started_at: Instant,
    /// Whether systemd has been told so.
    pub(super) is_ready: bool,
    /// Whether the data directory was empty.
    pub(super) is_new: bool,
}

impl Service<'_> {
    pub(super) async fn run(
        &mut self,
        signals: &mut Signals,
        tasks: impl Future<Output = HostError>,
    ) -> Result<(), HostError> {
        let host = self.host;
        let mut tasks = pin!(tasks);
        let mut wanted = host.wanted.subscribe();
        let mut problems = host.problems.subscribe();
        let mut has_started = host.has_started.subscribe();
        loop {
            // A process sends its error just before it exits.
            while let Ok((pid, event)) = self.events.try_recv() {
                self.processes.on_event(pid, event);
            }
            self.processes.update();
            self.check_first_start()?;
            self.report_progress();
            let now = Instant::now();
            let waits = [CONTROL_PLANE_WAIT, START_TIMEOUT, RELOAD_TIMEOUT]
                .map(|wait| self.started_at + wait);
            let deadline = waits
                .into_iter()
                .filter(|at| *at > now)
                .chain(self.processes.deadline())
                .min();
            let check = match &mut self.reload {
                Some(Reload::Checking(check, _)) => Some(check),
                _ => None,
            };
            tokio::select! {
                biased;
                _ = signals.stop.next() => return Ok(()),
                // Before the tasks, so that none sees a part as serving after it has asked for a change.
                _ = wanted.changed() => {}
                Some((pid, event)) = self.events.recv() => self.processes.on_event(pid, event),
                _ = signals.child.recv() => tokio::time::sleep(Duration::from_millis(1)).await,
                _ = signals.hangup.recv() => self.start_reload(Responder(None)),
                _ = signals.reopen.recv() => self.processes.reopen_logs(),
                Some(result) = OptionFuture::from(check) => self.finish_check(result),
                Some((request, responder)) = self.requests.recv() => self.answer(request, responder),
                _ = problems.changed() => {
                    let first = problems.borrow().values().next().map(|text| text.replace('\n', " "));
                    notify(NotifyState::Status(&first.unwrap_or_default()));
                }
                _ = has_started.changed() => {}
                Some(()) = OptionFuture::from(deadline.map(sleep_until)) => {}
                error = &mut tasks => return Err(error),
            }
        }
    }

    /// Fails if a part of a new installation does, because somebody is waiting for the result.
    fn check_first_start(&self) -> Result<(), HostError> {
        if !self.is_new || self.host.wanted.borrow().host.standing != Standing::Founding {
            return Ok(());
        }
        let problems = self.host.problems.borrow();
        match problems
            .keys()
            .find(|topic| matches!(topic, Topic::Part(_)))
        {
            Some(Topic::Part(part)) => Err(HostError::Other(format!(
                "{part} has exited; the cause is above"
            ))),
            _ => Ok(()),
        }
    }

    /// Reports readiness and the end of a reload, and remembers settings that work.
    fn report_progress(&mut self) {
        let host = self.host;
        let pending = self.processes.pending();
        let elapsed = self.started_at.elapsed();
        if pending.is_empty() {
            host.set_problem(Topic::Listen, None);
        }
        let problems = host.problems.borrow().clone();
        if pending.is_empty()
            && !problems.contains_key(&Topic::Settings)
            && !problems
                .keys()
                .any(|topic| matches!(topic, Topic::Reload(_)))
            && host.wanted.borrow().host.settings != host.settings.file.text
        {
            // The next start falls back to older settings.
            let _ = host.update(|saved| saved.settings.clone_from(&host.settings.file.text));
        }
        let is_waiting = host.wanted.borrow().host.standing == Standing::Waiting;
        if !self.is_ready
            && (pending.is_empty() && *host.has_started.borrow()
                || is_waiting && !problems.is_empty()
                || elapsed >= CONTROL_PLANE_WAIT && !pending.iter().any(Part::is_proxy)
                || elapsed >= START_TIMEOUT)
        {
            self.is_ready = true;
            notify(NotifyState::Ready);
        }
        let mut failures = problems.iter();
        let failure = failures.find(|(topic, _)| {
            matches!(topic, Topic::Part(_) | Topic::Reload(_) | Topic::Settings)
        });
        let result = match (failure, pending.first()) {
            // Status reports a node that fails, and the gateways must still be replaced.
            (Some((Topic::Part(Part::Global), _)), Some(Part::Proxy(_)))
                if elapsed < RELOAD_TIMEOUT =>
            {
                return;
            }
            (Some((_, reason)), _) => Err(reason.clone()),
            (None, None)
                if *host.has_started.borrow() || is_waiting || elapsed >= RELOAD_TIMEOUT =>
            {
                Ok(())
            }
            (None, Some(part)) if elapsed >= RELOAD_TIMEOUT => Err(format!(
                "{part} is not ready after {RELOAD_TIMEOUT:?}: `torii status` may say why"
            )),
            (None, _) => return,
        };
        if let Some(Reload::Replacing(client)) = self
            .reload
            .take_if(|reload| matches!(reload, Reload::Replacing(_)))
        {
            if result.is_ok() {
                (host.log)(Level::Note, "reloaded");
            }
            client.reply(result);
        }
    }

    fn answer(&mut self, request: Request, responder: Responder) {
        let refused = match request {
            Request::Status => {
                let problems = self.host.problems.borrow().values().cloned().collect();
                return responder.reply(Ok::<_, String>(HostStatus { problems }));
            }
            Request::Reload => return self.start_reload(responder),
            Request::ApplyFiles => self
                .apply_requests
                .try_send(responder)
                .err()
                .map(|error| error.into_inner()),
            Request::Membership(request) => {
                let sent = self.membership_requests.try_send((request, responder));
                sent.err().map(|error| error.into_inner().1)
            }
        };
        if let Some(responder) = refused {
            responder.reply(Err::<(), _>("too many requests are waiting"));
        }
    }

    fn start_reload(&mut self, client: Responder) {
        if self.reload.is_some() {
            let reason = "another reload is in progress";
            (self.host.log)(Level::Warning, &format!("failed to reload: {reason}"));
            return client.reply(Err::<(), _>(reason));
        }
        (self.host.log)(Level::Note, "reloading");
        let mut command = self.successor();
        command.arg("--validate").env_remove("NOTIFY_SOCKET");
        let check = async {
            let checked = tokio::time::timeout(START_TIMEOUT, run_to_end(command)).await;
            checked.unwrap_or_else(|_| Err(HostError::Other("the new binary hangs".to_owned())))
        };
        self.reload = Some(Reload::Checking(check.boxed_local(), client));
    }

    fn successor(&self) -> Command {
        let mut command = Command::new(program());
        // Serializing strings and numbers cannot fail.
        let parts = serde_json::to_string(&self.processes.hand_over()).unwrap_or_default();
        command
            .args(std::env::args_os().skip(1))
            .env(HANDOVER_VARIABLE, parts);
        command
    }

    /// Becomes the new binary, unless the check has failed.
    fn finish_check(&mut self, result: Result<(), HostError>) {
        let Some(Reload::Checking(_, client)) = self.reload.take() else {
            return;
        };
        let cause = match result {
            Err(error) => error.to_string(),
            Ok(()) => {
                // Standard input is the only descriptor that safe code can pick up again.
                let stream = client
                    .0
                    .as_ref()
                    .and_then(|stream| stream.as_fd().try_clone_to_owned().ok());
                set_signals_blocked(true);
                let error = self
                    .successor()
                    .stdin(stream.map_or_else(Stdio::null, Stdio::from))
                    .exec();
                set_signals_blocked(false);
                format!("failed to run the new binary: {error}")
            }
        };
        let problem = format!("the reload has failed, and nothing was replaced: {cause}");
        self.host
            .set_problem(Topic::Settings, Some(problem.clone()));
        client.reply(Err::<(), _>(problem));
    }

    /// Stops the parts in order. A second signal kills them.
    pub(super) async fn stop(&mut self, signals: &mut Signals) {
        notify(NotifyState::Stopping);
        self.processes.is_stopping = true;
        loop {
            self.processes.update();
            if self.processes.is_empty() {
                return;
            }
            tokio::select! {
                _ = signals.child.recv() => {}
                _ = signals.stop.next() => self.processes.kill_all(),
                Some(()) = OptionFuture::from(self.processes.deadline().map(sleep_until)) => {}
            }
        }
    }
}

/// Holds signals back while a reload replaces this program. They would end the successor until it handles them.
pub(super) fn set_signals_blocked(is_blocked: bool) {
    let signals = SigSet::from_iter([SIGHUP, SIGINT, SIGTERM, SIGUSR1]);
    // These fail only for an invalid argument.
    let _ = if is_blocked {
        signals.thread_block()
    } else {
        signals.thread_unblock()
    };
}

/// Returns the client that has asked the predecessor of this process to reload.
pub(super) fn inherited_client() -> Responder {
    let adopt = || {
        let descriptor = io::stdin().as_fd().try_clone_to_owned()?;
        let stream = std::os::unix::net::UnixStream::from(descriptor);
        // This fails for /dev/null, which stands for a signal.
        stream.local_addr()?;
        stream.set_nonblocking(true)?;
        UnixStream::from_std(stream)
    };
    Responder(adopt().ok())
}

/// Notifies systemd, if it has started this process. Nobody else would learn of a failure.
fn notify(state: NotifyState<'_>) {
    let _ = sd_notify::notify(&[state]);
}
