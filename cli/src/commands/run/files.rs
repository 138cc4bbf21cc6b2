//! Applies the resources of `torii run`, and again whenever one of their files is saved.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use inotify::{EventStream, Inotify, WatchMask};
use torii_client::{BatchResponse, RestClient};
use torii_resource::duration::DurationArg;
use torii_resource::format;

use super::admin::LocalAdmin;
use super::gateways::WantedProxy;
use super::host::DataDir;
use super::ports;
use super::site::Site;
use crate::commands::apply;
use crate::commands::batch_arg::BatchArgs;
use crate::commands::manifests::{self, Manifests};
use crate::commands::wait::Wait;
use crate::error::Failure;
use crate::output::{Terminal, error, print};

/// The value of `torii.io/owner` on the resources.
const OWNER: &str = "torii-run";
/// Time without an event after which the files are read. Saving a file takes several steps.
const SETTLE_TIME: Duration = Duration::from_millis(100);
/// Time after which a failed change is tried again. Its cause need not be in the files.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Time for a new proxy to start and for a certificate to be issued, after which problems are printed.
const SERVING_TIMEOUT: Duration = Duration::from_secs(20);

/// Where the resources come from.
#[derive(Debug)]
pub(super) enum Source {
    /// `--from` and `--to`, and the directory for the local CA.
    Site(Site, DataDir),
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
        matches!(self, Self::Files(path) if fs::read_dir(path).is_ok_and(|mut own| own.all(|entry| entry.is_ok_and(|entry| is_hidden(&entry)))))
    }

    /// Checks the resources and their ports, and writes nothing.
    pub(super) fn check(&self, address: Option<IpAddr>, terminal: Terminal) -> Result<(), Failure> {
        let manifests = match self {
            _ if self.is_empty_directory() => return Ok(()),
            Self::Site(site, _) => Manifests::from_text(site.checked()?)?,
            Self::Files(_) => self.batch().read(terminal)?,
        };
        let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let documents = format::parse_values(&manifests.body, "").unwrap_or_default();
        for wanted in documents.iter().filter_map(|(_, own)| WantedProxy::of(own)) {
            for port in wanted.ports {
                let fix = match self {
                    Self::Site(site, _) => site.port_fix(port),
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
            Self::Site(site, _) => site.files(),
            Self::Files(path) => vec![path.clone()],
        };
        let mut dirs = BTreeSet::new();
        for path in &paths {
            // The parent has the event when the path, or a link on the way to it, is replaced.
            let absolute = std::path::absolute(path).unwrap_or_default();
            let steps = absolute.ancestors();
            let replaceable = steps.filter(|own| *own == absolute || own.is_symlink());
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
        terminal: Terminal,
    ) -> Result<Infallible, Failure> {
        let events = Inotify::init().and_then(|inotify| inotify.into_event_stream(vec![0; 4096]));
        let mut events = events.map_err(|error| watch_failure(&error))?;
        let mut reported = None;
        loop {
            let content = self.watch(&events, terminal);
            let work = async {
                loop {
                    match self.apply(admin, terminal).await {
                        Ok(Some((client, applied))) => {
                            break self.report(&client, &applied, terminal).await;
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
                std::future::pending::<Infallible>().await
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
        terminal: Terminal,
    ) -> Result<Option<(RestClient, BatchResponse)>, Failure> {
        let batch = self.batch();
        let manifests = match self {
            Self::Site(site, dir) => Manifests::from_text(site.resources(dir)?)?,
            // As with `torii apply --prune`, this may be a failed checkout.
            Self::Files(path) if self.is_empty_directory() => {
                let note = format!(
                    "{} is empty; nothing is changed until it has a file",
                    path.display()
                );
                error::note(&note, terminal);
                return Ok(None);
            }
            Self::Files(_) => batch.read(terminal)?,
        };
        let client = admin.client().await?;
        let applied = batch.send(&client, &manifests, false, terminal).await?;
        Ok(Some((client, applied)))
    }

    /// Prints the changes, and then whether they are served.
    async fn report(&self, client: &RestClient, applied: &BatchResponse, terminal: Terminal) {
        // Serving goes on if nobody reads the output.
        let _ = print(&apply::render(applied, false));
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
            && let Self::Site(site, dir) = self
        {
            let _ = print(&site.summary(dir));
        }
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
            .is_ok_and(|own| !dirs.contains(&own));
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
