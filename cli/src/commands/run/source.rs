//! Where the resources of `torii run` come from, and when they change.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use inotify::{EventStream, Inotify, WatchMask};
use torii_host::{WantedProxy, check_port};
use torii_resource::format;

use super::failover;
use super::site::Site;
use crate::commands::batch_arg::BatchArgs;
use crate::commands::manifests::{self, Manifests, SkippedPath};
use crate::error::Failure;
use crate::output::{Terminal, error};

/// The value of `torii.io/owner` on the resources.
pub(super) const OWNER: &str = "torii-run";
/// Time without an event after which the files are read. Saving a file takes several steps.
const SETTLE_TIME: Duration = Duration::from_millis(100);
/// Time between two looks at files that the kernel does not watch.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Where the resources come from.
#[derive(Debug)]
pub(super) enum Source {
    /// `--from` and `--to`.
    Site(Box<Site>),
    /// `-f`.
    Files(PathBuf),
    /// The directory `resources` of the service. While it is missing, it counts as empty.
    Default(PathBuf),
}

impl Source {
    pub(super) fn batch(&self) -> BatchArgs {
        let files = match self {
            Self::Site(..) => Vec::new(),
            Self::Files(path) | Self::Default(path) => vec![path.clone()],
        };
        BatchArgs::whole_state(files, OWNER.parse().ok())
    }

    pub(super) fn is_empty_directory(&self) -> bool {
        let (Self::Files(path) | Self::Default(path)) = self else {
            return false;
        };
        match fs::read_dir(path) {
            Ok(mut entries) => entries.all(|entry| entry.is_ok_and(|entry| is_hidden(&entry))),
            Err(error) => {
                error.kind() == io::ErrorKind::NotFound && matches!(self, Self::Default(_))
            }
        }
    }

    /// Reads the resources. An empty directory has none, and an empty file is an error.
    pub(super) fn read(&self, on_skip: &mut dyn FnMut(&SkippedPath)) -> Result<Manifests, Failure> {
        match self {
            _ if self.is_empty_directory() => Ok(Manifests::default()),
            Self::Site(site) => Manifests::from_text(site.resources()?),
            Self::Files(_) | Self::Default(_) => self.batch().read_with(on_skip),
        }
    }

    /// Checks the resources and their ports, and writes nothing.
    pub(super) fn check(&self, address: Option<IpAddr>) -> Result<(), Failure> {
        let manifests = self.read(&mut |_| {})?;
        let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        for port in failover::ports(&manifests) {
            let fix = "set spec.failover.port of the GlobalTrafficPolicy in the files of -f";
            check_port(address, port, "failover", "--gateway-address", fix)?;
        }
        let documents = format::parse_values(&manifests.body, "").unwrap_or_default();
        for wanted in documents
            .iter()
            .filter_map(|(_, document)| WantedProxy::of(document))
        {
            for port in wanted.ports {
                let fix = match self {
                    Self::Site(site) => site.port_fix(port),
                    Self::Files(_) | Self::Default(_) => "change the port of its listener",
                };
                check_port(address, port, &wanted.gateway, "--gateway-address", fix)?;
            }
        }
        Ok(())
    }

    /// Returns the files' content, to tell whether an event has changed it, and their directories.
    fn snapshot(&self) -> (Vec<String>, BTreeSet<PathBuf>) {
        let paths = match self {
            Self::Site(site) => site.files(),
            Self::Files(path) | Self::Default(path) => vec![path.clone()],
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
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Site(_) => f.write_str("the flags of `torii run`"),
            Self::Files(path) | Self::Default(path) => write!(f, "the files in {}", path.display()),
        }
    }
}

/// Notices when the content of a source changes.
pub(super) struct Watcher<'a> {
    source: &'a Source,
    /// `None` once the limits of inotify have been reached.
    events: Option<EventStream<Vec<u8>>>,
    content: Vec<String>,
    terminal: Terminal,
}

impl<'a> Watcher<'a> {
    pub(super) fn new(source: &'a Source, terminal: Terminal) -> Self {
        let events = Inotify::init().and_then(|inotify| inotify.into_event_stream(vec![0; 4096]));
        let mut watcher = Self {
            source,
            events: events
                .inspect_err(|cause| warn_of_polling(cause, terminal))
                .ok(),
            content: Vec::new(),
            terminal,
        };
        watcher.content = watcher.watch();
        watcher
    }

    /// Returns when the content is no longer that of the last return.
    pub(super) async fn changed(&mut self) {
        loop {
            let content = self.watch();
            if content != self.content {
                self.content = content;
                return;
            }
            let Some(events) = &mut self.events else {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            };
            if let Some(Err(cause)) = events.next().await {
                warn_of_polling(&cause, self.terminal);
                self.events = None;
                continue;
            }
            // A directory that is never quiet must not delay a change for long.
            let deadline = Instant::now() + 10 * SETTLE_TIME;
            while Instant::now() < deadline
                && tokio::time::timeout(SETTLE_TIME, events.next())
                    .await
                    .is_ok()
            {}
        }
    }

    /// Watches the directories that exist now, and returns what is in them afterwards.
    fn watch(&mut self) -> Vec<String> {
        let mask = WatchMask::CLOSE_WRITE | WatchMask::CREATE | WatchMask::DELETE | WatchMask::MOVE;
        for dir in self.source.snapshot().1 {
            if let Some(events) = &self.events
                && let Err(cause) = events.watches().add(&dir, mask)
                && cause.kind() == io::ErrorKind::StorageFull
            {
                warn_of_polling(&cause, self.terminal);
                self.events = None;
            }
        }
        self.source.snapshot().0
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

fn warn_of_polling(cause: &io::Error, terminal: Terminal) {
    let warning = format!(
        "failed to watch the files, so they are read every {POLL_INTERVAL:?}: {cause}. Raise the limits in /proc/sys/fs/inotify"
    );
    error::warn(&warning, terminal);
}
