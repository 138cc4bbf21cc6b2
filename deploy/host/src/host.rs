//! The state that the tasks of a host share.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::{Mutex, mpsc, watch};
use torii_api::admin::admin_socket;
use torii_api_types::hosts::HostProblem;
use torii_api_types::status::ProblemCode;
use torii_api_types::tokens::TokenList;
use torii_auth::Validity;
use torii_auth::token::TEN_YEARS;
use torii_client::RestClient;
use torii_client::context::{ContextFile, RedactedString};
use torii_runtime::{Backoff, clock};
use torii_zone::config::GLOBAL_TRUST_BUNDLE_FILE;

use crate::control::Responder;
use crate::data_dir::{CA_FILE, HostFile, NODE_DIR, Standing, ZONE_DIR};
use crate::parts::{Part, Wanted};
use crate::{DataDir, HostError, Settings, network};

/// First and longest delay before something is tried again.
pub(crate) const RETRY_DELAY: (Duration, Duration) =
    (Duration::from_millis(500), Duration::from_secs(30));

/// How important a line of the log is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Progress.
    Note,
    /// Something is wrong.
    Warning,
}

/// What a problem is about. Each has at most one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Settings,
    Listen,
    Address,
    Membership,
    LostChanges,
    Part(Part),
    Reload(Part),
    Gateways,
    Ports,
    Files,
}

/// What the other tasks know about a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartStatus {
    /// `None` after a failure.
    pub(crate) pid: Option<u32>,
    /// Whether it is ready, and has the wanted arguments.
    pub(crate) is_serving: bool,
}

/// A running host.
#[derive(Debug)]
pub struct Host {
    pub(crate) dir: DataDir,
    pub(crate) settings: Settings,
    /// The context file of the user's commands.
    pub(crate) context_file: PathBuf,
    pub(crate) log: fn(Level, &str),
    pub(crate) wanted: watch::Sender<Wanted>,
    pub(crate) parts: watch::Sender<BTreeMap<Part, PartStatus>>,
    pub(crate) problems: watch::Sender<BTreeMap<Topic, String>>,
    /// Whether the user's contexts have been written since the start.
    pub(crate) has_contexts: watch::Sender<bool>,
    /// Whether the resources have been served, or have failed, since the start.
    pub(crate) has_started: watch::Sender<bool>,
    pub(crate) apply_requests: Mutex<mpsc::Receiver<Responder>>,
    /// The zone's admin token, which is kept here in case that its file cannot be written.
    pub(crate) zone_token: watch::Sender<Option<RedactedString>>,
}

impl Host {
    /// Returns the name of the host, its zone and its node.
    pub fn name(&self) -> String {
        self.wanted.borrow().host.name.clone()
    }

    /// Returns the data directory.
    pub fn dir(&self) -> &DataDir {
        &self.dir
    }

    /// Returns the context file of the user's commands.
    pub fn context_file(&self) -> &std::path::Path {
        &self.context_file
    }

    /// Returns whether the host's node serves the console on loopback.
    pub fn has_console(&self) -> bool {
        self.settings.ports.has_http
    }

    /// Waits until the host belongs to an installation, and returns whether it holds the store.
    pub async fn holds_store(&self) -> bool {
        // The senders of these channels live as long as `self`.
        let _ = self.has_contexts.subscribe().wait_for(|done| *done).await;
        self.wanted.borrow().host.holds_store
    }

    /// Waits until the host's node is ready, and returns an administrator's client. Keep it only briefly, because
    /// the CA and the token can change.
    ///
    /// # Errors
    /// Fails if the CA cannot be read.
    pub async fn global(&self) -> Result<RestClient, HostError> {
        let mut wanted = self.wanted.subscribe();
        let _ = wanted
            .wait_for(|wanted| wanted.host.standing == Standing::Member)
            .await;
        self.wait_for(&Part::Global).await;
        self.node_at(self.address())
    }

    /// Like [`Self::global`], for the zone.
    ///
    /// # Errors
    /// Fails if the zone's files cannot be read.
    pub async fn zone(&self) -> Result<RestClient, HostError> {
        self.wait_for(&Part::Zone).await;
        self.zone_now().await
    }

    /// Tells status why the files differ from the store, or with `None` that they do not.
    pub fn report_files(&self, problem: Option<String>) {
        self.set_problem(Topic::Files, problem);
    }

    /// Says that the resources are served or have failed, so that the service can report readiness.
    pub fn set_started(&self) {
        self.has_started.send_replace(true);
    }

    /// Returns the next client of `torii host apply-files`. Cancel safe.
    pub async fn next_apply_request(&self) -> Responder {
        match self.apply_requests.lock().await.recv().await {
            Some(responder) => responder,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.wanted.borrow().address
    }

    pub(crate) fn saved(&self) -> HostFile {
        self.wanted.borrow().host.clone()
    }

    /// Changes what the host remembers. The change takes effect even if it cannot be saved.
    pub(crate) fn update(&self, change: impl FnOnce(&mut HostFile)) -> Result<(), HostError> {
        let mut host = self.saved();
        change(&mut host);
        let saved = match host.standing {
            Standing::Waiting => Ok(()),
            _ => self.dir.save(&host),
        };
        self.want(|wanted| wanted.host = host);
        saved
    }

    pub(crate) fn want(&self, change: impl FnOnce(&mut Wanted)) {
        self.wanted.send_if_modified(|wanted| {
            let before = wanted.clone();
            change(wanted);
            *wanted != before
        });
    }

    /// Waits until a part is ready, and has the wanted arguments.
    pub(crate) async fn wait_for(&self, part: &Part) {
        let mut parts = self.parts.subscribe();
        let serving = parts.wait_for(|parts| parts.get(part).is_some_and(|part| part.is_serving));
        let _ = serving.await;
    }

    /// Records or clears a problem, and logs a new one. The client that applies the files logs its own.
    pub(crate) fn set_problem(&self, topic: Topic, problem: Option<String>) {
        self.problems.send_if_modified(|problems| {
            if problems.get(&topic) == problem.as_ref() {
                return false;
            }
            let Some(problem) = problem else {
                return problems.remove(&topic).is_some();
            };
            if topic != Topic::Files {
                (self.log)(Level::Warning, &problem);
            }
            problems.insert(topic, problem);
            true
        });
    }

    /// Returns the CA certificates of the global control plane. The files of the node and the zone follow a rotation.
    pub(crate) fn ca(&self) -> Result<String, HostError> {
        self.dir
            .read(&format!("{NODE_DIR}/ca.crt"))
            .or_else(|_| {
                self.dir
                    .read(&format!("{ZONE_DIR}/{GLOBAL_TRUST_BUNDLE_FILE}"))
            })
            .or_else(|_| self.dir.read(CA_FILE))
    }

    /// Returns a client for the node of any host, with this host's token.
    pub(crate) fn node_at(&self, address: IpAddr) -> Result<RestClient, HostError> {
        let address = SocketAddr::new(address, self.settings.ports.global_api);
        Ok(network::client(
            address,
            self.ca()?,
            self.saved().admin_token,
        )?)
    }

    /// Returns a client for a zone at `address` that has the identity of this host's.
    pub(crate) fn zone_at(&self, address: IpAddr) -> Result<RestClient, HostError> {
        if self.zone_token.borrow().is_none() {
            self.zone_token.send_replace(self.first_token(ZONE_DIR));
        }
        let address = SocketAddr::new(address, self.settings.ports.zone_api);
        let ca = self.dir.read(&format!("{ZONE_DIR}/ca.crt"))?;
        Ok(network::client(
            address,
            ca,
            self.zone_token.borrow().clone(),
        )?)
    }

    /// Returns a client for the zone, whether or not it is ready. Replaces a token that is no longer good.
    async fn zone_now(&self) -> Result<RestClient, HostError> {
        let client = self.zone_at(self.address())?;
        if !needs_token(&client).await {
            return Ok(client);
        }
        let token = self.request_token(ZONE_DIR).await?;
        // The next start asks for another one.
        let _ = ContextFile::set_token(&self.dir.file(ZONE_DIR).join("context.yaml"), None, &token);
        self.zone_token.send_replace(Some(token.clone()));
        Ok(client.with_token(&token))
    }

    /// Returns the admin token that the control plane in the directory `part` wrote at its first start.
    pub(crate) fn first_token(&self, part: &str) -> Option<RedactedString> {
        let path = self.dir.file(part).join("context.yaml");
        let file = ContextFile::load(&path).ok()?;
        file.select(None, &path).ok()?.1.token.clone()
    }

    /// Gets an admin token from the socket of the control plane in the directory `part`.
    pub(crate) async fn request_token(&self, part: &str) -> Result<RedactedString, HostError> {
        let lifetime = format!("{}s", TEN_YEARS.as_secs());
        let dir = self.dir.file(part);
        let cause = match admin_socket::request_token(&dir, &lifetime).await {
            Ok(response) if response.error.is_empty() => {
                return Ok(RedactedString::new(&response.token));
            }
            Ok(response) => response.error,
            Err(error) => error.to_string(),
        };
        Err(HostError::Other(format!(
            "failed to get an admin token in {}: {cause}",
            dir.display()
        )))
    }

    /// Sends the problems to the zone whenever they change, and to each new process of the zone.
    pub(crate) async fn report_problems(&self) -> ! {
        let mut problems = self.problems.subscribe();
        let mut parts = self.parts.subscribe();
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));
        let mut reported = None;
        loop {
            let mut report = Vec::new();
            for (topic, reason) in problems.borrow_and_update().iter() {
                let code = match topic {
                    Topic::Files => ProblemCode::FilesNotApplied,
                    Topic::Ports => ProblemCode::PortConflict,
                    _ => ProblemCode::HostFailing,
                };
                let reason = reason.clone();
                report.push(HostProblem { code, reason });
            }
            let zone = parts.borrow_and_update().get(&Part::Zone).copied();
            let current = Some((zone, report));
            let mut is_due = zone.is_some_and(|zone| zone.pid.is_some()) && reported != current;
            if is_due && let Some((_, report)) = &current {
                // Until this succeeds, the zone says that it has no report, or status that it has no zone.
                if let Ok(zone) = self.zone_now().await
                    && zone.put_host_problems(report).await.is_ok()
                {
                    (reported, is_due) = (current, false);
                    backoff.reset();
                }
            }
            tokio::select! {
                _ = problems.changed() => {}
                _ = parts.changed() => {}
                () = backoff.wait(), if is_due => {}
            }
        }
    }
}

/// Returns whether the control plane that has issued a token of a zone or a proxy still accepts it.
pub(crate) fn is_accepted(token: &str, list: &TokenList) -> bool {
    let id = torii_auth::token::id(token);
    let mut records = list.tokens.iter();
    records.any(|record| Some(&record.id) == id.as_ref() && !record.revoked)
}

/// Returns whether a client's token expires soon, or is rejected.
pub(crate) async fn needs_token(client: &RestClient) -> bool {
    let token = client.token();
    let validity = token.and_then(|token| Validity::from_token(token.expose()));
    validity.is_none_or(|validity| validity.expires_soon(clock::now()))
        || client
            .ping()
            .await
            .is_err_and(|error| error.status() == Some(401))
}
