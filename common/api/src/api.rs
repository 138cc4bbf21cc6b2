//! Interface between the API and the plane that serves it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use torii_resource::{Mode, Resource, ResourceKey, Revision};
use torii_store::{Change, Store, View};

use crate::resources::projected_state::ProjectedState;
use crate::resources::watch::WatchEventCache;
use crate::server::problem::Problem;
use crate::tokens::keys::TokenKeys;

/// Facts about the process that answers, for the index.
#[derive(Clone, Debug)]
pub struct ServerInfo {
    /// Version as clients of Kuma compare it. With `preview` in it no `kumactl` warns (control-plane-api §16.2).
    pub version: String,
    /// Host name.
    pub hostname: String,
    /// Changes at each start.
    pub instance_id: String,
}

impl ServerInfo {
    /// The version of Kuma whose API this is.
    pub const KUMA: &str = "2.13.9";

    /// Of a process that starts now on the host of this name.
    pub fn this_process(hostname: &str) -> Self {
        let id = uuid::Uuid::new_v4().simple().to_string();
        let suffix = id.get(..4).unwrap_or_default();
        Self {
            version: format!("{}-preview.torii-{}", Self::KUMA, env!("CARGO_PKG_VERSION")),
            hostname: hostname.to_owned(),
            instance_id: format!("{hostname}-{suffix}"),
        }
    }
}

/// A resource that is about to be written.
#[derive(Debug)]
pub struct PlannedWrite<'a> {
    /// Resource as it will be stored.
    pub resource: &'a Resource,
    /// Stored resource that it replaces; `None`: it is created.
    pub stored: Option<&'a Resource>,
    /// The state as it will be with the whole request, this resource included.
    pub after: &'a ProjectedState<'a>,
}

/// Additions of one plane to writes: decisions that need more than one resource, or that the other plane does not make.
///
/// Called while a write is planned, possibly several times for one write; must not wait and must not remember.
pub trait AdmissionHooks: Send + Sync {
    /// Changes that are committed together with a resource that is written, e.g. the signing key and the default
    /// policies of a new Mesh. Keys that exist already must be left out.
    ///
    /// # Errors
    /// A [`Problem`] refuses the write.
    fn companions(&self, write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem>;

    /// A last word before a resource is removed, e.g. "the zone is still connected".
    ///
    /// # Errors
    /// A [`Problem`] refuses the removal.
    fn before_delete(
        &self,
        _key: &ResourceKey,
        _after: &ProjectedState<'_>,
    ) -> Result<(), Problem> {
        Ok(())
    }

    /// Marks of the store that are written together with all changes of a request to this state.
    fn marks(&self, _view: &View, _changes: &[Change]) -> BTreeMap<String, Option<Bytes>> {
        BTreeMap::new()
    }
}

/// Adds nothing and refuses nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopAdmissionHooks;

impl AdmissionHooks for NoopAdmissionHooks {
    fn companions(&self, _write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        Ok(Vec::new())
    }
}

/// Other machines for what is written to a store that is on one.
pub trait ReplicationBarrier: Send + Sync {
    /// Waits, for a short time at most, until another machine has these resources as they were at their revisions as well. Returns what the
    /// writer is to be told when none has them.
    fn made(&self, written: Vec<(ResourceKey, Revision)>) -> BoxFuture<'_, Option<String>>;
}

/// The API's parts; cheap to clone. Handlers of a plane's own routes get it as their state.
#[derive(Clone)]
pub struct Api {
    /// Store from which everything is read and to which everything is written.
    pub store: Store,
    /// Global or zone.
    pub mode: Arc<Mode>,
    /// Keys that tokens are verified and signed with.
    pub keys: TokenKeys,
    /// Additions of the plane to writes.
    pub companions: Arc<dyn AdmissionHooks>,
    /// Other machines that have what is written here; `None`: the store itself is on several.
    pub second_copy: Option<Arc<dyn ReplicationBarrier>>,
    /// Contents of the index (`GET /`).
    pub about: Arc<ServerInfo>,
    /// `https` or `http`: how links in answers start.
    pub scheme: &'static str,
    /// Time after which a request is given up.
    pub timeout: Duration,
    /// Ends answers that have no end of their own, such as the change feed.
    pub stop: CancellationToken,
    /// The change feed's newest lines, for all who read it.
    pub(crate) lines: Arc<WatchEventCache>,
}

impl Api {
    /// Largest body that is taken, in bytes.
    pub const BODY_LIMIT: usize = 10 * 1024 * 1024;

    /// An API over HTTPS without companions, that gives a request up after 30 s.
    pub fn new(store: Store, mode: Mode, keys: TokenKeys, about: ServerInfo) -> Self {
        Self {
            store,
            mode: Arc::new(mode),
            keys,
            companions: Arc::new(NoopAdmissionHooks),
            second_copy: None,
            about: Arc::new(about),
            scheme: "https",
            timeout: Duration::from_secs(30),
            stop: CancellationToken::new(),
            lines: Arc::default(),
        }
    }

    /// With the token that is cancelled when the process is asked to stop.
    #[must_use]
    pub fn with_stop(mut self, stop: CancellationToken) -> Self {
        self.stop = stop;
        self
    }

    /// With what the plane adds.
    #[must_use]
    pub fn with_companions(mut self, companions: Arc<dyn AdmissionHooks>) -> Self {
        self.companions = companions;
        self
    }

    /// Adds the other machines that have what is written here.
    #[must_use]
    pub fn with_second_copy(mut self, second_copy: Arc<dyn ReplicationBarrier>) -> Self {
        self.second_copy = Some(second_copy);
        self
    }

    /// For a listener without TLS.
    #[must_use]
    pub fn over_plain_http(mut self) -> Self {
        self.scheme = "http";
        self
    }
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // No keys.
        f.debug_struct("Api")
            .field("mode", &self.mode)
            .field("about", &self.about)
            .field("scheme", &self.scheme)
            .finish_non_exhaustive()
    }
}
