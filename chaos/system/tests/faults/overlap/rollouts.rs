//! Staged rollouts that run through the episodes, one after another, and the checks of their results.
//!
//! The route redirects to a hostname with the number of its change, so it needs no backend.

use std::convert::Infallible;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use torii_api_types::rollout::{
    RolloutCommand, RolloutParameters, RolloutPhase, RolloutStatus, RolloutZoneState,
};
use torii_client::{ApplyOptions, ClientError, RestClient};
use torii_local::wait_until;
use torii_resource::Revision;

use super::nemesis::Nemesis;
use super::schedule::{Fault, Scheduled};
use crate::DEADLINE;
use crate::site::{self, ZONES};
use crate::workload::BrokenPromise;

const ROUTE: &str = "staged";
const STORED_NAME: &str = "staged.site";
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);
/// The time from the start of an episode at which its faults are active.
const ABORT_DELAY: Duration = Duration::from_millis(2_500);
/// How the rollouts are meant to end, in turn.
const ENDINGS: [RolloutPhase; 3] = [
    RolloutPhase::Completed,
    RolloutPhase::Aborted,
    RolloutPhase::Failed,
];

/// The number of a change. `None` for a bad change, which loses the route.
type Version = Option<usize>;

/// The clients of the route, and the rollout that changes it.
pub(super) struct Rollouts<'a> {
    nemesis: &'a Nemesis,
    rest: RestClient,
    client: reqwest::Client,
    urls: Vec<String>,
    /// The stored version and the candidate. No gateway may serve another.
    allowed: watch::Sender<[Version; 2]>,
    running: Option<Running>,
    started: usize,
    /// The number of rollouts that ended as they were meant to.
    ended: usize,
    _probers: JoinSet<Infallible>,
}

struct Running {
    /// As of the last convergence.
    status: RolloutStatus,
    started_at: Revision,
}

impl<'a> Rollouts<'a> {
    /// Stores the route and starts its clients.
    pub(super) async fn start(nemesis: &'a Nemesis) -> Self {
        let deployment = &nemesis.site.deployment;
        let strategy = |name: &str, stages: Value| json!({"type": "RolloutStrategy", "name": name, "spec": {"stages": stages, "baseline": "5s", "minRequests": 10}});
        let resources = [
            route(Some(0)),
            strategy(
                "short",
                json!([{"zones": [ZONES[0]], "bake": "5s"}, {"bake": "5s"}]),
            ),
            strategy("long", json!([{"bake": "24h"}])),
        ];
        deployment.apply(&site::yaml(&resources)).await.unwrap();
        nemesis.run(&[]).await.unwrap();
        let client = torii_client::direct_client("").unwrap().timeout(DEADLINE);
        let client = client
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .unwrap();
        let url = |zone| format!("{}/{ROUTE}", deployment.layout().gateway_url(zone));
        let urls = Vec::from_iter((0..ZONES.len()).map(url));
        let (allowed, mut probers) = (watch::Sender::new([Some(0); 2]), JoinSet::new());
        for url in urls.clone() {
            let (client, allowed, report) = (
                client.clone(),
                allowed.subscribe(),
                nemesis.workload.reporter(),
            );
            probers.spawn(async move {
                loop {
                    sleep(REQUEST_INTERVAL).await;
                    let before = *allowed.borrow();
                    // The workload checks which requests may fail.
                    if let Ok(version) = served(&client, &url).await
                        && !before.contains(&version)
                        && !allowed.borrow().contains(&version)
                    {
                        report(
                            BrokenPromise::ReturnedChange,
                            format!("{url} serves {version:?}, not one of {before:?}"),
                        );
                    }
                }
            });
        }
        Self {
            nemesis,
            rest: deployment.client().unwrap(),
            client,
            urls,
            allowed,
            running: None,
            started: 0,
            ended: 0,
            _probers: probers,
        }
    }

    /// Returns whether no rollout runs, and each ending has been checked.
    pub(super) const fn is_done(&self) -> bool {
        self.running.is_none() && self.ended >= ENDINGS.len()
    }

    /// Runs `converge`, which injects the faults of `episode`, during a rollout. Checks the rollout if it has ended by then.
    pub(super) async fn during(
        &mut self,
        episode: &[Scheduled],
        converge: impl Future<Output = ()>,
    ) {
        let ending = ENDINGS[self.ended % ENDINGS.len()];
        let Running { status, started_at } = match self.running.take() {
            Some(running) => running,
            None => self.start_next(ending).await,
        };
        let is_aborted = status.zones.iter().any(|zone| {
            zone.state == RolloutZoneState::Inconclusive
                || ending == RolloutPhase::Aborted && !zone.canaries.is_empty()
        });
        let abort = async {
            if is_aborted {
                sleep(ABORT_DELAY).await;
                repeat(|| {
                    self.rest
                        .command_rollout(&status.name, RolloutCommand::Abort)
                })
                .await;
            }
        };
        tokio::join!(converge, abort);

        let is_restored = episode.iter().any(|own| own.fault == Fault::Restore);
        let status = repeat(|| self.rest.rollout(&status.name)).await;
        println!(
            "rollout {}: {} {}",
            self.started, status.phase, status.message
        );
        if !status.phase.is_finished() {
            assert!(!is_aborted && !is_restored, "it still runs: {status:?}");
            self.running = Some(Running { status, started_at });
            return;
        }
        let may_be_aborted = (is_aborted || is_restored) && status.phase == RolloutPhase::Aborted;
        assert!(
            status.phase == ending || may_be_aborted,
            "expected {ending}: {status:?}"
        );
        self.ended += usize::from(status.phase == ending);

        let [stable, candidate] = *self.allowed.borrow();
        let stored = self.stored().await;
        // A restore can undo a completion.
        if !(is_restored && ending == RolloutPhase::Completed) {
            let is_completed = status.phase == RolloutPhase::Completed;
            assert_eq!(
                stored,
                if is_completed { candidate } else { stable },
                "{status:?}"
            );
            assert_eq!(
                self.revisions(started_at).await,
                status.revision.as_slice(),
                "{status:?}"
            );
        }
        // The rollout may have ended after the convergence.
        self.nemesis.run(&[]).await.unwrap();
        for url in &self.urls {
            assert_eq!(
                served(&self.client, url).await,
                Ok(stored),
                "{url}: {status:?}"
            );
        }
        self.allowed.send_replace([stored; 2]);
    }

    async fn start_next(&mut self, ending: RolloutPhase) -> Running {
        self.started += 1;
        let candidate = (ending != RolloutPhase::Failed).then_some(self.started);
        self.allowed.send_modify(|allowed| allowed[1] = candidate);
        let mut document = route(candidate);
        // The same change would not start again.
        document["metadata"]["labels"] = json!({"rollout": self.started.to_string()});
        let strategy = if ending == RolloutPhase::Completed {
            "short"
        } else {
            "long"
        };
        let parameters = RolloutParameters {
            strategy: Some(strategy.to_owned()),
            // The faults raise these, and a gateway with one replica has no control.
            expect: Some("failed,redirects,slow,silent".to_owned()),
            namespace: None,
        };
        let options = ApplyOptions::default();
        let started = repeat(|| {
            self.rest
                .start_rollout(document.to_string(), &options, &parameters, |_, field| {
                    field.to_owned()
                })
        })
        .await;
        Running {
            status: started.rollout.unwrap(),
            started_at: started.resources.revision,
        }
    }

    async fn stored(&self) -> Version {
        let get = ["get", "httproute", STORED_NAME, "-o", "yaml"];
        version_in(&self.nemesis.site.deployment.torii(&get, "").await.unwrap())
    }

    /// Returns the revisions after `after` that changed the route.
    async fn revisions(&self, mut after: Revision) -> Vec<Revision> {
        let mut revisions = Vec::new();
        loop {
            let page = repeat(|| self.rest.audit(after)).await;
            for record in page.records {
                after = record.revision;
                if record
                    .changes
                    .iter()
                    .any(|change| change.key.name == STORED_NAME)
                {
                    revisions.push(after);
                }
            }
            if !page.more {
                return revisions;
            }
        }
    }
}

/// Repeats a request until it succeeds, which needs a quorum.
async fn repeat<T, F: Future<Output = Result<T, ClientError>>>(send: impl Fn() -> F) -> T {
    let send = || async { send().await.map_err(|error| error.to_string()) };
    wait_until("the request succeeds", DEADLINE, send)
        .await
        .unwrap()
}

pub(super) fn route(version: Version) -> Value {
    let mut route = site::route(ROUTE, ZONES[0]);
    let rule = &mut route["spec"]["rules"][0];
    if let Some(number) = version {
        let redirect = json!({"scheme": "http", "hostname": format!("change-{number}.example.com"), "statusCode": 302});
        *rule = json!({"matches": rule["matches"], "filters": [{"type": "RequestRedirect", "requestRedirect": redirect}]});
    } else {
        rule["matches"][0]["path"]["value"] = "/moved".into();
    }
    route
}

fn version_in(text: &str) -> Version {
    text.split_once("change-")?
        .1
        .split_once('.')?
        .0
        .parse()
        .ok()
}

async fn served(client: &reqwest::Client, url: &str) -> Result<Version, String> {
    let response = client
        .get(url)
        .send()
        .await
        .map_err(|error| error.to_string())?;
    let location = response.headers().get("location");
    Ok(location.and_then(|own| version_in(own.to_str().unwrap())))
}
