//! Shared API state and the extension traits that each control plane implements.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio_util::sync::CancellationToken;

use torii_audit::AuditLog;
use torii_auth::{Identity, Permissions};
use torii_resource::{Mode, Resource, ResourceKey};
use torii_store::{Change, Store, View};

use crate::authn::authz::AccessPolicyCache;
use crate::login::OidcProviders;
use crate::resources::projected_state::ProjectedState;
use crate::resources::protection::Protection;
use crate::resources::quota::Quotas;
use crate::resources::watch::WatchEventCache;
use crate::server::problem::Problem;
use crate::tokens::key_usage::SigningKeyUsers;
use crate::tokens::keys::TokenKeys;
use crate::traffic::FailureSource;
use crate::traffic::ZoneTrafficReports;

/// Server process details returned by `GET /`.
#[derive(Clone, Debug)]
pub struct ServerInfo {
    /// Version that Kuma clients compare with their own. `kumactl` skips its mismatch warning if it
    /// contains `preview` (control-plane-api §16.2).
    pub version: String,
    /// Hostname of the server.
    pub hostname: String,
    /// Process identifier that changes on every restart.
    pub instance_id: String,
}

impl ServerInfo {
    /// The Kuma version whose API is implemented.
    pub const KUMA_VERSION: &str = "2.13.9";

    /// Describes the current process and generates a new instance id.
    pub fn for_current_process(hostname: &str) -> Self {
        let id = uuid::Uuid::new_v4().simple().to_string();
        let suffix = id.get(..4).unwrap_or_default();
        Self {
            version: format!(
                "{}-preview.torii-{}",
                Self::KUMA_VERSION,
                env!("CARGO_PKG_VERSION")
            ),
            hostname: hostname.to_owned(),
            instance_id: format!("{hostname}-{suffix}"),
        }
    }
}

/// A pending write of one resource.
#[derive(Debug)]
pub struct PlannedWrite<'a> {
    /// The resource as it will be stored.
    pub resource: &'a Resource,
    /// The resource being replaced, or `None` on create.
    pub stored: Option<&'a Resource>,
    /// The state after the whole request, including this resource.
    pub after: &'a ProjectedState<'a>,
}

/// Admission logic that spans several resources or applies to only one control plane mode.
///
/// Hooks run while a write is planned, possibly several times for one write. They must not block or
/// keep state.
pub trait AdmissionHooks: Send + Sync {
    /// Returns the changes to commit atomically with a written resource, such as the signing key
    /// and default policies of a new Mesh. Keys that already exist must be omitted.
    ///
    /// # Errors
    /// Returns a [`Problem`] to reject the write.
    fn dependent_changes(&self, write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem>;

    /// Checks whether a resource may be deleted. For example, a connected zone may not.
    ///
    /// # Errors
    /// Returns a [`Problem`] to reject the delete.
    fn before_delete(
        &self,
        _key: &ResourceKey,
        _after: &ProjectedState<'_>,
    ) -> Result<(), Problem> {
        Ok(())
    }

    /// Returns the names of the Kuma zones, connected or not, that sync from this control plane.
    fn kuma_zones(&self, _view: &View) -> Vec<String> {
        Vec::new()
    }

    /// Returns the zones that are hosts of `torii run`, where all gateways share one address.
    fn host_zones(&self, _view: &View) -> Vec<String> {
        Vec::new()
    }

    /// Returns the store metadata to write atomically with a request's changes.
    fn metadata_updates(
        &self,
        _view: &View,
        _changes: &[Change],
    ) -> BTreeMap<String, Option<Bytes>> {
        BTreeMap::new()
    }
}

/// Admission hooks that accept every write and add nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopAdmissionHooks;

impl AdmissionHooks for NoopAdmissionHooks {
    fn dependent_changes(&self, _write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        Ok(Vec::new())
    }
}

/// State shared by all handlers, including those of mode-specific routes. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    /// The store that serves all reads and writes.
    pub store: Store,
    /// Whether this is a global or a zone control plane.
    pub mode: Arc<Mode>,
    /// Keys for signing and verifying tokens.
    pub keys: TokenKeys,
    /// `None` if there are no zones to ask.
    pub(crate) planner: Option<crate::Planner>,
    /// Decides which requests a write to `store` would open, and whether it costs a Gateway too much.
    pub(crate) protection: Arc<Protection>,
    /// What each team has in `store`.
    pub(crate) quotas: Arc<Quotas>,
    /// The roles and bindings in `store`.
    pub(crate) access: Arc<AccessPolicyCache>,
    /// Mode-specific admission hooks.
    pub admission_hooks: Arc<dyn AdmissionHooks>,
    /// Finds who uses a signing key before it is removed. `None` if no client connects to this server.
    pub(crate) key_users: Option<Arc<dyn SigningKeyUsers>>,
    /// Finds recent failed requests. `None` if this server knows no zone.
    pub(crate) failures: Option<Arc<dyn FailureSource>>,
    /// Set if the store is lost with its pod.
    pub state_backup: Option<crate::StateBackup>,
    /// The providers for single sign-on.
    pub(crate) oidc_providers: OidcProviders,
    /// Details returned by `GET /`.
    pub server_info: Arc<ServerInfo>,
    /// URL scheme of links in responses: `https` or `http`.
    pub scheme: &'static str,
    /// Request timeout.
    pub timeout: Duration,
    /// Terminates long-lived responses, such as the watch stream, on shutdown.
    pub stop: CancellationToken,
    /// The latest traffic counters of each zone.
    pub traffic: ZoneTrafficReports,
    /// Receives the audit events of requests.
    pub audit_log: AuditLog,
    /// Recently encoded watch events, shared by all watchers.
    pub(crate) watch_cache: Arc<WatchEventCache>,
}

impl Api {
    /// Maximum request body size in bytes.
    pub const BODY_LIMIT: usize = 10 * 1024 * 1024;

    /// Creates the state of an HTTPS API with no admission hooks and a 30 s request timeout.
    pub fn new(store: Store, mode: Mode, keys: TokenKeys, server_info: ServerInfo) -> Self {
        Self {
            planner: None,
            protection: Arc::new(Protection::new(mode.clone())),
            quotas: Arc::default(),
            access: Arc::new(AccessPolicyCache::new(&store)),
            store,
            mode: Arc::new(mode),
            keys,
            admission_hooks: Arc::new(NoopAdmissionHooks),
            key_users: None,
            failures: None,
            state_backup: None,
            oidc_providers: OidcProviders::default(),
            server_info: Arc::new(server_info),
            scheme: "https",
            timeout: Duration::from_secs(30),
            stop: CancellationToken::new(),
            traffic: ZoneTrafficReports::default(),
            audit_log: AuditLog::default(),
            watch_cache: Arc::default(),
        }
    }

    /// Shares the index of restrictions with another writer of the store.
    #[must_use]
    pub fn with_protection(mut self, protection: Arc<Protection>) -> Self {
        self.protection = protection;
        self
    }

    /// Sets who finds the effects of plans and dry runs.
    #[must_use]
    pub fn with_planner(mut self, planner: crate::Planner) -> Self {
        self.planner = Some(planner);
        self
    }

    /// Returns what a caller may do according to this node's latest state.
    pub fn permissions(&self, identity: &Identity) -> Permissions {
        self.access.permissions(identity)
    }

    /// Sets the token that is canceled on shutdown.
    #[must_use]
    pub fn with_stop(mut self, stop: CancellationToken) -> Self {
        self.stop = stop;
        self
    }

    /// Sets the admission hooks.
    #[must_use]
    pub fn with_admission_hooks(mut self, admission_hooks: Arc<dyn AdmissionHooks>) -> Self {
        self.admission_hooks = admission_hooks;
        self
    }

    /// Makes the removal of a signing key check who is connected with it.
    #[must_use]
    pub fn with_key_users(mut self, key_users: Arc<dyn SigningKeyUsers>) -> Self {
        self.key_users = Some(key_users);
        self
    }

    /// Makes the server list failed requests.
    #[must_use]
    pub fn with_failures(mut self, failures: Arc<dyn FailureSource>) -> Self {
        self.failures = Some(failures);
        self
    }

    /// Sets what outlasts the store, if that is lost with its pod.
    #[must_use]
    pub fn with_state_backup(mut self, state_backup: Option<crate::StateBackup>) -> Self {
        self.state_backup = state_backup;
        self
    }

    /// Enables single sign-on, unless there are no providers.
    #[must_use]
    pub fn with_oidc_providers(mut self, oidc_providers: OidcProviders) -> Self {
        self.oidc_providers = oidc_providers;
        self
    }

    /// Sets the source of the traffic counters.
    #[must_use]
    pub fn with_traffic(mut self, traffic: ZoneTrafficReports) -> Self {
        self.traffic = traffic;
        self
    }

    /// Sets the log that receives the audit events of requests.
    #[must_use]
    pub fn with_audit_log(mut self, audit_log: AuditLog) -> Self {
        self.audit_log = audit_log;
        self
    }

    /// Uses `http` in links, for a listener without TLS.
    #[must_use]
    pub fn without_tls(mut self) -> Self {
        self.scheme = "http";
        self
    }
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Omits the token keys.
        f.debug_struct("Api")
            .field("mode", &self.mode)
            .field("server_info", &self.server_info)
            .field("scheme", &self.scheme)
            .finish_non_exhaustive()
    }
}
