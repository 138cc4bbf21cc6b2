//! Applies the resources of `torii run`, and again whenever one of their files is saved.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use inotify::{EventStream, Inotify, WatchMask};
use torii_api_types::status::ProblemCode;
use torii_client::{BatchResponse, ClientError, RestClient};
use torii_global::config::APPLY_ERROR_FILE;
use torii_resource::duration::DurationArg;
use torii_resource::format;

use super::admin::LocalAdmin;
use super::certificates::LocalCertificates;
use super::gateways::WantedProxy;
use super::host::DataDir;
use super::processes::Processes;
use super::site::Site;
use super::writer::Writer;
use super::{failover, ports};
use crate::commands::batch_arg::BatchArgs;
use crate::commands::manifests::{self, Manifests};
use crate::commands::wait::Wait;
use crate::error::Failure;
use crate::output::{Terminal, error, issue, print};

/// The value of `torii.io/owner` on the resources.
pub(super) const OWNER: &str = "torii-run";
/// Time without an event after which the files are read. Saving a file takes several steps.
const SETTLE_TIME: Duration = Duration::from_millis(100);
/// Time after which a failed change is tried again. Its cause need not be in the files.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Time for a new proxy to start and for a certificate to be issued, after which problems are printed.
const SERVING_TIMEOUT: Duration = Duration::from_secs(20);
/// Time after which the errors of a saved change are printed, although the wait goes on.
const FEEDBACK_TIME: Duration = Duration::from_secs(1);

/// What one attempt to apply the resources leaves for the next.
struct ApplyState {
    certificates: LocalCertificates,
    /// The warnings about skipped files, which are printed only when they are new.
    skipped: BTreeSet<String>,
}

/// Where the resources come from.
#[derive(Debug)]
pub(super) enum Source {
    /// `--from` and `--to`.
    Site(Box<Site>),
    /// `-f`.
    Files(PathBuf),
}

impl Source {
    fn batch(&self) -> BatchArgs {
        let files = match self {
            Self::Site(..) => Vec::new(),
            Self::Files(path) => vec![path.clone()],
        };
        BatchArgs::whole_state(files, OWNER.parse().ok())
    }

    fn is_empty_directory(&self) -> bool {
        matches!(self, Self::Files(path) if fs::read_dir(path).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(|entry| is_hidden(&entry)))))
    }

    /// Checks the resources and their ports, and writes nothing.
    pub(super) fn check(&self, address: Option<IpAddr>) -> Result<(), Failure> {
        let manifests = match self {
            _ if self.is_empty_directory() => return Ok(()),
            Self::Site(site) => Manifests::from_text(site.resources()?)?,
            Self::Files(_) => self.batch().read_with(&mut |_| {})?,
        };
        let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        for port in failover::ports(&manifests) {
            let fix = "set spec.failover.port of the GlobalTrafficPolicy in the files of -f";
            ports::check(address, port, "failover", "--gateway-address", fix)?;
        }
        let documents = format::parse_values(&manifests.body, "").unwrap_or_default();
        for wanted in documents
            .iter()
            .filter_map(|(_, document)| WantedProxy::of(document))
        {
            for port in wanted.ports {
                let fix = match self {
                    Self::Site(site) => site.port_fix(port),
                    Self::Files(_) => "change the port of its listener",
                };
                ports::check(address, port, &wanted.gateway, "--gateway-address", fix)?;
            }
        }
        Ok(())
    }

    /// Returns the files' content, to tell whether an event has changed it, and their directories.
    fn snapshot(&self) -> (Vec<String>, BTreeSet<PathBuf>) {
        let paths = match self {
            Self::Site(site) => site.files(),
            Self::Files(path) => vec![path.clone()],
        };
        let mut dirs = BTreeSet::new();
        for path in &paths {
            // The parent has the event when the path, or a link on the way to it, is replaced.
            let absolute = std::path::absolute(path).unwrap_or_default();
            let steps = absolute.ancestors();
            let replaceable = steps.filter(|step| *step == absolute || step.is_symlink());
            dirs.extend(replaceable.filter_map(Path::parent).map(Path::to_owned));
            add_directories(path, &mut dirs);
        }
        let content = match manifests::read_files(&paths, &mut drop) {
            Ok(files) => files
                .into_iter()
                .flat_map(|file| [file.name, file.text])
                .collect(),
            Err(error) => vec![error.to_string()],
        };
        (content, dirs)
    }

    /// Applies the resources now and after every change. A failure leaves the stored ones as they are.
    pub(super) async fn follow(
        &self,
        admin: &LocalAdmin,
        processes: &Processes,
        terminal: Terminal,
    ) -> Result<!, Failure> {
        let mut events = Inotify::init()
            .and_then(|inotify| inotify.into_event_stream(vec![0; 4096]))
            .map_err(|error| watch_failure(&error))?;
        let mut reported = None;
        let mut is_start = true;
        let mut state = ApplyState {
            certificates: LocalCertificates::new(&processes.dir),
            skipped: BTreeSet::new(),
        };
        loop {
            let content = self.watch(&events, terminal);
            let work = async {
                loop {
                    let result = Box::pin(self.apply(admin, processes, &mut state, terminal)).await;
                    record_failure(&processes.dir, result.as_ref().err(), terminal);
                    match result {
                        Ok(Some((client, applied))) => {
                            break self.report(&client, &applied, is_start, terminal).await;
                        }
                        Ok(None) => break,
                        Err(failure) if reported.as_ref() == Some(&failure.to_string()) => {}
                        Err(failure) => {
                            error::report(&failure, terminal);
                            error::note("the previous resources are still served", terminal);
                            reported = Some(failure.to_string());
                        }
                    }
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                std::future::pending::<!>().await
            };
            let changed = async {
                while self.watch(&events, terminal) == content {
                    let event = events.next().await.transpose();
                    event.map_err(|error| watch_failure(&error))?;
                    // A directory that is never quiet must not delay a change for long.
                    let deadline = Instant::now() + 10 * SETTLE_TIME;
                    while Instant::now() < deadline
                        && tokio::time::timeout(SETTLE_TIME, events.next())
                            .await
                            .is_ok()
                    {}
                }
                Ok::<_, Failure>(())
            };
            tokio::select! {
                never = work => match never {},
                changed = changed => changed?,
            }
            reported = None;
            is_start = false;
        }
    }

    /// Watches the directories that exist now, and returns what is in them afterwards.
    fn watch(&self, events: &EventStream<Vec<u8>>, terminal: Terminal) -> Vec<String> {
        let mask = WatchMask::CLOSE_WRITE | WatchMask::CREATE | WatchMask::DELETE | WatchMask::MOVE;
        for dir in self.snapshot().1 {
            if let Err(cause) = events.watches().add(&dir, mask)
                && cause.kind() == io::ErrorKind::StorageFull
            {
                error::warn(&watch_failure(&cause).to_string(), terminal);
            }
        }
        self.snapshot().0
    }

    async fn apply(
        &self,
        admin: &LocalAdmin,
        processes: &Processes,
        state: &mut ApplyState,
        terminal: Terminal,
    ) -> Result<Option<(RestClient, BatchResponse)>, Failure> {
        let batch = self.batch();
        let mut manifests = match self {
            Self::Site(site) => Manifests::from_text(site.resources()?)?,
            // As with `torii apply --prune`, this may be a failed checkout.
            Self::Files(path) if self.is_empty_directory() => {
                let note = format!(
                    "{} is empty; nothing is changed until it has a file",
                    path.display()
                );
                error::note(&note, terminal);
                return Ok(None);
            }
            Self::Files(_) => {
                let known = std::mem::take(&mut state.skipped);
                batch.read_with(&mut |skipped| {
                    let warning = skipped.to_string();
                    if !skipped.is_hidden() && !known.contains(&warning) {
                        error::warn(&warning, terminal);
                    }
                    state.skipped.insert(warning);
                })?
            }
        };
        let client = admin.client().await?;
        let local_certificates = state
            .certificates
            .add_missing(&mut manifests, &client)
            .await?;
        let needs_mtls = failover::needs_mtls(&manifests);
        let writer = Writer {
            batch,
            global: &client,
            local_certificates,
            processes,
            terminal,
        };
        let applied = Box::pin(writer.write(manifests)).await?;
        if needs_mtls {
            failover::enable_mtls(&client, terminal).await?;
        }
        Ok(Some((client, applied)))
    }

    /// Prints whether the resources are served.
    async fn report(
        &self,
        client: &RestClient,
        applied: &BatchResponse,
        is_start: bool,
        terminal: Terminal,
    ) {
        if !is_start {
            let wait = Wait::for_current_version(DurationArg(FEEDBACK_TIME));
            for problem in wait
                .for_batch(client, applied, terminal)
                .await
                .status
                .problems
            {
                if problem.is_error()
                    && matches!(
                        problem.code,
                        ProblemCode::InvalidConfiguration
                            | ProblemCode::ConfigurationRejected
                            | ProblemCode::NoEndpoints
                    )
                {
                    error::print_stderr(&issue::line(&problem, terminal.color_stderr));
                }
            }
        }
        let deadline = Instant::now() + SERVING_TIMEOUT;
        let waited = loop {
            let wait = Wait::for_current_version(DurationArg(SERVING_TIMEOUT));
            let waited = wait.for_batch(client, applied, terminal).await;
            // The wait ends at once while a gateway has no proxy.
            let is_served = waited.status.done && !waited.status.served_by.is_empty();
            if is_served || Instant::now() > deadline {
                break waited;
            }
            tokio::time::sleep(SETTLE_TIME).await;
        };
        if waited.finish(true).is_ok()
            && let Self::Site(site) = self
        {
            let _ = print(&site.summary());
        }
    }
}

/// Tells the global node why the resources are not applied, or that they are, for its status.
pub(super) fn record_failure(dir: &DataDir, failure: Option<&Failure>, terminal: Terminal) {
    let mut text = failure.map(ToString::to_string).unwrap_or_default();
    if let Some(Failure::Client(ClientError::Rejected(problem))) = failure {
        for line in problem.lines() {
            text.push('\n');
            text.push_str(&line);
        }
    }
    let file = format!("global/{APPLY_ERROR_FILE}");
    if fs::read_to_string(dir.file(&file)).unwrap_or_default() != text
        && let Err(cause) = dir.write(&file, &text)
    {
        error::warn(&cause.to_string(), terminal);
    }
}

/// Adds `path` and the directories below it, following symbolic links as `-f` does.
fn add_directories(path: &Path, dirs: &mut BTreeSet<PathBuf>) {
    let Ok(real) = path.canonicalize() else {
        return;
    };
    if !real.is_dir() {
        dirs.extend(real.parent().map(Path::to_owned));
        return;
    }
    dirs.insert(real.clone());
    for entry in fs::read_dir(&real).into_iter().flatten().flatten() {
        let is_new = entry
            .path()
            .canonicalize()
            .is_ok_and(|canonical| !dirs.contains(&canonical));
        if is_new && !is_hidden(&entry) {
            add_directories(&entry.path(), dirs);
        }
    }
}

fn is_hidden(entry: &fs::DirEntry) -> bool {
    entry.file_name().as_encoded_bytes().starts_with(b".")
}

fn watch_failure(error: &io::Error) -> Failure {
    Failure::Other(format!(
        "failed to watch the files: {error}; raise the limits in /proc/sys/fs/inotify"
    ))
}
