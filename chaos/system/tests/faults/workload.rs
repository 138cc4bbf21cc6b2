//! Writes and requests against a [`TwoZoneSite`], and the checks of their results.
//!
//! No check measures time. A slow host only makes the workload observe fewer states.

mod oracle;
mod register;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinSet;
use torii_local::{LocalError, wait_until};

use crate::DEADLINE;
use crate::run::EventTimeline;
use crate::site::{TwoZoneSite, ZONES};
use oracle::{BrokenPromise, ChangeHistory, RequestPath};
use register::{CHANGE_HEADER, CHANGING_ROUTE, Register, service_of_change};

/// Short, so that a node with a fault does not keep writes from the others.
const GLOBAL_WRITE_TIMEOUT: Duration = Duration::from_millis(700);
/// Longer than a zone waits for the global control plane to store a write (decision 019).
const ZONE_WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The running probers, and the resources that [`write`](Self::write) changes.
pub(crate) struct SiteWorkload {
    /// The changing route, at the global control plane.
    route: Register,
    /// One Dataplane per zone, at its zone.
    dataplanes: Vec<Register>,
    observations: Arc<Observations>,
    _probers: JoinSet<!>,
}

struct Observations {
    timeline: EventTimeline,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The first violation of each promise.
    violations: BTreeMap<BrokenPromise, String>,
    /// Requests may fail until the first convergence.
    has_converged: bool,
    probes: BTreeMap<Probe, ProbeState>,
}

/// A route of one gateway that receives sequential requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Probe {
    Fixed(RequestPath),
    Changing { gateway: usize },
}

#[derive(Default)]
struct ProbeState {
    history: ChangeHistory,
    /// The change that the last successful response came from.
    change: u64,
    /// Number of successes since the last failure or the start of the last convergence.
    consecutive_successes: u64,
    successes: u64,
    last_failure: String,
}

/// A response with status 200.
struct Success {
    body: String,
    change: u64,
}

impl SiteWorkload {
    /// Starts the probers, each of which pauses for `interval` between requests, and waits until
    /// the deployment has converged.
    pub(crate) async fn start(
        site: &TwoZoneSite,
        timeline: EventTimeline,
        interval: Duration,
    ) -> Self {
        let observations = Arc::new(Observations {
            timeline,
            state: Mutex::default(),
        });
        let changing = (0..ZONES.len()).map(|gateway| Probe::Changing { gateway });
        let mut probers = JoinSet::new();
        for probe in RequestPath::all().map(Probe::Fixed).chain(changing) {
            let (gateway, route) = match probe {
                Probe::Fixed(path) => (path.gateway, ZONES[path.backend]),
                Probe::Changing { gateway } => (gateway, CHANGING_ROUTE),
            };
            let url = format!("{}/{route}", site.deployment.layout().gateway_url(gateway));
            let state = ProbeState::default();
            observations.lock().probes.insert(probe, state);
            probers.spawn(Arc::clone(&observations).probe(probe, url, interval));
        }
        let dataplanes = (0..ZONES.len()).map(|zone| Register::dataplane(site, zone));
        let workload = Self {
            route: Register::route(site),
            dataplanes: dataplanes.collect(),
            observations,
            _probers: probers,
        };
        workload.converge(site, DEADLINE).await.unwrap();
        workload
    }

    /// Writes to the global control plane every `interval`, and half as often to each zone, until
    /// it is dropped.
    pub(crate) async fn write(&self, interval: Duration) -> ! {
        let zones = self
            .dataplanes
            .iter()
            .map(|zone| (zone, 2 * interval, ZONE_WRITE_TIMEOUT));
        let registers = zones.chain([(&self.route, interval, GLOBAL_WRITE_TIMEOUT)]);
        let writers = registers.map(|(register, interval, timeout)| async move {
            loop {
                // Writes may fail during faults.
                let _ = tokio::time::timeout(timeout, register.write(&self.observations)).await;
                tokio::time::sleep(interval).await;
            }
        });
        join_all(writers).await.remove(0)
    }

    /// Waits until the deployment is in sync, a new write to each zone has reached the global
    /// control plane, and a later write to that has reached every gateway. Changes that the faults
    /// caused precede those writes, so from then on no request may fail.
    ///
    /// Must not run concurrently with [`write`](Self::write). `timeout` applies to each step.
    pub(crate) async fn converge(
        &self,
        site: &TwoZoneSite,
        timeout: Duration,
    ) -> Result<(), LocalError> {
        let in_sync = || {
            wait_until("all processes are in sync", timeout, || {
                site.check_in_sync()
            })
        };
        let acknowledged = async |register: &Register| {
            let write = || register.write(&self.observations);
            wait_until("a write is acknowledged", timeout, write).await
        };
        in_sync().await?;
        for dataplane in &self.dataplanes {
            let change = acknowledged(dataplane).await?;
            let is_synced = || dataplane.check_global_copy(site, change);
            wait_until("every global node has the zone's write", timeout, is_synced).await?;
        }
        let change = acknowledged(&self.route).await?;
        in_sync().await?;
        for state in self.observations.lock().probes.values_mut() {
            state.consecutive_successes = 0;
        }
        let is_served = || async { self.observations.lock().check_served(change) };
        wait_until("every gateway serves the last write", timeout, is_served).await?;
        self.observations.lock().has_converged = true;
        Ok(())
    }

    /// Returns the first violation of each promise.
    pub(crate) fn violations(&self) -> BTreeMap<BrokenPromise, String> {
        self.observations.lock().violations.clone()
    }

    /// Returns the numbers of acknowledged writes and successful requests so far.
    pub(crate) fn summary(&self) -> String {
        let registers = self.dataplanes.iter().chain([&self.route]);
        let writes: u64 = registers.map(Register::acknowledged).sum();
        let state = self.observations.lock();
        let requests: u64 = state.probes.values().map(|probe| probe.successes).sum();
        format!("{writes} acknowledged writes, {requests} successful requests")
    }
}

impl Observations {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn report(&self, promise: BrokenPromise, message: String) {
        self.lock().violations.entry(promise).or_insert_with(|| {
            self.timeline
                .record(format!("VIOLATION {promise:?}: {message}"));
            message
        });
    }

    async fn probe(self: Arc<Self>, probe: Probe, url: String, interval: Duration) -> ! {
        let client = torii_client::direct_client("").unwrap();
        let client = client.timeout(DEADLINE).build().unwrap();
        loop {
            tokio::time::sleep(interval).await;
            let result = request(&client, &url).await;
            let checked = self.lock().check(probe, result);
            if let Err((promise, message)) = checked {
                self.report(promise, format!("{url}: {message}"));
            }
        }
    }
}

async fn request(client: &reqwest::Client, url: &str) -> Result<Success, String> {
    let cause = |error: reqwest::Error| torii_client::root_cause(&error);
    let response = client.get(url).send().await.map_err(cause)?;
    let change = response
        .headers()
        .get(CHANGE_HEADER)
        .map_or(0, |value| value.to_str().unwrap().parse().unwrap());
    let status = response.status();
    let body = response.text().await.map_err(cause)?;
    match status.as_u16() {
        200 => Ok(Success { body, change }),
        _ => Err(format!("{status}: {body}")),
    }
}

impl State {
    /// Records the result of a request, and returns the promise that it breaks.
    fn check(
        &mut self,
        probe: Probe,
        result: Result<Success, String>,
    ) -> Result<(), (BrokenPromise, String)> {
        let state = self.probes.get_mut(&probe).unwrap();
        let Success { body, change } = match result {
            Ok(success) => success,
            Err(failure) => {
                state.consecutive_successes = 0;
                state.last_failure.clone_from(&failure);
                if self.has_converged {
                    return Err((BrokenPromise::FailedRequest, failure));
                }
                return Ok(());
            }
        };
        state.change = change;
        state.successes += 1;
        state.consecutive_successes += 1;
        let service = match probe {
            Probe::Fixed(path) => ZONES[path.backend],
            Probe::Changing { .. } => service_of_change(change),
        };
        if body != service {
            let message = format!("service {body} responded instead of {service}");
            return Err((BrokenPromise::WrongBackend, message));
        }
        let observed = state.history.observe(change);
        observed.map_err(|message| (BrokenPromise::OlderRevision, message))
    }

    fn check_served(&self, change: u64) -> Result<(), String> {
        for (probe, state) in &self.probes {
            // The first response may belong to a request that was sent before the convergence.
            if state.consecutive_successes < 3 {
                return Err(format!("{probe:?}: {}", state.last_failure));
            }
            if matches!(probe, Probe::Changing { .. }) && state.change != change {
                return Err(format!("{probe:?} is at {}, not {change}", state.change));
            }
        }
        Ok(())
    }
}
