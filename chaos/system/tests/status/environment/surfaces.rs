//! Reads each place that displays a status, as a user or a tool would.

use std::time::Duration;

use futures::future::OptionFuture;
use reqwest::RequestBuilder;
use torii_api_types::gateway_api::StatusChange;
use torii_api_types::status::{
    ProblemCategory, ReportedProblem, ResourceStatus, ServedState, Status, WaitRequest,
    original_key,
};
use torii_client::RestClient;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{ApiConditionStatus, SERVED, find};
use torii_system_tests::route_api::RouteApi;
use torii_system_tests::support::DEADLINE;

use super::route::TestRoute;
use super::scenario::RoundFault;
use crate::documents::gateway_name;
use crate::site::{Site, Verdict, ZONE};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Surface {
    GlobalRest,
    ZoneRest,
    Propagation,
    Conditions,
    StatesMetric,
    ProblemsMetric,
    StatusResources,
    StatusCheck,
    ApplyWait,
    Describe,
    Explain,
    Console,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    State(ServedState),
    /// Any state but `Served`, from a surface that does not tell them apart.
    Failure,
    /// The surface did not respond, or has no state.
    Nothing,
}

impl Shown {
    pub(super) const GREEN: Self = Self::State(ServedState::Served);
}

pub(super) struct Reading {
    pub(super) surface: Surface,
    pub(super) shown: Shown,
    pub(super) output: String,
}

impl Reading {
    fn of_state(surface: Surface, state: Option<ServedState>, output: String) -> Self {
        let shown = state.map_or(Shown::Nothing, Shown::State);
        Self {
            surface,
            shown,
            output,
        }
    }

    fn of_errors(surface: Surface, has_errors: Option<bool>, output: String) -> Self {
        let shown = match has_errors {
            Some(true) => Shown::Failure,
            Some(false) => Shown::GREEN,
            None => Shown::Nothing,
        };
        Self {
            surface,
            shown,
            output,
        }
    }

    fn of_exit_code(surface: Surface, verdict: &Verdict) -> Self {
        let code = verdict.exit_code.filter(|code| [0, 3].contains(code));
        Self::of_errors(
            surface,
            code.map(|code| code == 3),
            verdict.transcript.clone(),
        )
    }

    /// Reads the state that follows the first `marker`.
    fn of_text(surface: Surface, text: &str, marker: &str) -> Self {
        let rest = text.split_once(marker).map_or(text, |(_, rest)| rest);
        let state = ServedState::ALL
            .into_iter()
            .find(|state| rest.starts_with(state.as_str()));
        Self::of_state(surface, state, rest.to_owned())
    }
}

pub(super) struct Surfaces<'a> {
    site: &'a Site,
    global: RestClient,
    zone: RestClient,
    metrics: RequestBuilder,
    /// A request for the page of a resource, with a session and without a query.
    console: RequestBuilder,
}

impl<'a> Surfaces<'a> {
    pub(super) async fn connect(site: &'a Site) -> Self {
        let deployment = &site.deployment;
        let node = deployment.layout().node_address(0);
        let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE);
        // The server closes an idle connection after 5 s, which could race with its reuse.
        let http = http
            .pool_max_idle_per_host(0)
            .tls_certs_only([])
            .build()
            .unwrap();
        let generate = [
            "generate",
            "user-token",
            "--name=jo",
            "--group=mesh-system:admin",
        ];
        let token = deployment.torii(&generate, "").await.unwrap();
        let login = http
            .post(format!("http://{node}:5681/gui/login"))
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!("token={}&csrf=", token.trim()));
        let response = login.send().await.unwrap().error_for_status().unwrap();
        let cookie = response.headers()["set-cookie"]
            .to_str()
            .unwrap()
            .to_owned();
        let page = response.text().await.unwrap();
        let (_, csrf) = page.split_once("data-csrf=\"").unwrap();
        Self {
            site,
            global: deployment.client().unwrap(),
            zone: deployment.zone_client(ZONE).unwrap(),
            metrics: http.get(format!("http://{node}:5680/metrics")),
            console: http
                .get(format!("http://{node}:5681/gui/resource"))
                .header("cookie", cookie.split(';').next().unwrap())
                .header("x-csrf-token", csrf.split('"').next().unwrap()),
        }
    }

    /// Reads the surfaces that show all routes at once.
    pub(super) async fn overview(&self) -> Overview {
        let mut conditions = Vec::new();
        let first_event = self.global.watch_gateway_api_status(|event| {
            conditions = event.changes;
            std::future::ready(false)
        });
        let (global, metrics, zone, watched, listed, check) = tokio::join!(
            Box::pin(self.global.resource_statuses(None)),
            text(self.metrics.try_clone().unwrap()),
            Box::pin(self.zone.resource_statuses(None)),
            Box::pin(tokio::time::timeout(DEADLINE, first_event)),
            self.site
                .verdict(&["status", "--resources", "-o", "json"], ""),
            self.site.verdict(&["status", "--check", "-o", "json"], ""),
        );
        watched.unwrap().unwrap();
        let status = serde_json::from_slice::<Status>(&check.stdout);
        let mut errors = status.map_err(|_| &check.transcript).unwrap().problems;
        errors.retain(ReportedProblem::is_error);
        Overview {
            global: global.map_err(|error| error.to_string()),
            zone: zone.map_err(|error| error.to_string()),
            listed: serde_json::from_slice(&listed.stdout).map_err(|_| listed.transcript.clone()),
            conditions,
            metrics,
            check,
            errors,
        }
    }

    /// Reads the surfaces that show one route, which was written in `revision`. Those that wait do so
    /// for at most `timeout`. A command that cannot run during the active `fault` is left out, because
    /// it would retry for 15 s.
    pub(super) async fn details(
        &self,
        route: &TestRoute,
        revision: u64,
        timeout: Duration,
        fault: Option<RoundFault>,
    ) -> Vec<Reading> {
        let key = &route.key;
        let (kind, name) = (key.kind.as_str(), key.name.as_str());
        let (wait, document) = (
            format!("--wait={}s", timeout.as_secs()),
            route.document.to_string(),
        );
        let (lowercase_kind, proxy) = (kind.to_lowercase(), gateway_name(route.scenario.gateway));
        let apply = ["apply", "-f", "-", &wait];
        let describe = ["describe", &lowercase_kind, name];
        let explain = ["explain", &route.url, "--proxy", &proxy];
        let query = [("kind", kind), ("mesh", key.mesh.as_str()), ("name", name)];
        let rerun = WaitRequest {
            after: Some(revision),
            resources: vec![key.clone()],
            ..WaitRequest::default()
        };
        let can_write = fault != Some(RoundFault::GlobalDiskFull);
        let has_zone = !matches!(
            fault,
            Some(RoundFault::ZoneLink(_) | RoundFault::ZoneKilled | RoundFault::ZoneDiskFull)
        );
        let (applied, described, explained, page, propagation) = tokio::join!(
            OptionFuture::from(can_write.then_some(self.site.verdict(&apply, &document))),
            self.site.verdict(&describe, ""),
            OptionFuture::from(has_zone.then_some(self.site.verdict(&explain, ""))),
            text(self.console.try_clone().unwrap().query(&query)),
            Box::pin(
                self.global
                    .watch_propagation(revision, &rerun, timeout, |_| false)
            ),
        );
        let output = format!("{propagation:?}");
        let state = propagation.ok().flatten().map(|status| status.state);
        let mut readings = vec![
            Reading::of_text(Surface::Describe, &described.transcript, "\nState: "),
            Reading::of_text(Surface::Console, &page, "data-state=\""),
            Reading::of_state(Surface::Propagation, state, output),
        ];
        for (surface, verdict) in [(Surface::ApplyWait, applied), (Surface::Explain, explained)] {
            readings.extend(verdict.map(|verdict| Reading::of_exit_code(surface, &verdict)));
        }
        readings
    }
}

async fn text(request: RequestBuilder) -> String {
    request.send().await.unwrap().text().await.unwrap()
}

type Statuses = Result<Vec<ResourceStatus>, String>;

fn status_of<'a>(statuses: &'a Statuses, key: &ResourceKey) -> Option<&'a ResourceStatus> {
    statuses
        .iter()
        .flatten()
        .find(|status| original_key(&status.resource) == *key)
}

/// What the surfaces that show all routes displayed at one time.
pub(super) struct Overview {
    global: Statuses,
    zone: Statuses,
    listed: Statuses,
    conditions: Vec<StatusChange>,
    metrics: String,
    check: Verdict,
    /// The errors that `check` printed.
    errors: Vec<ReportedProblem>,
}

impl Overview {
    /// Returns the status in the REST API of the global control plane.
    pub(super) fn status(&self, key: &ResourceKey) -> Option<&ResourceStatus> {
        status_of(&self.global, key)
    }

    /// Returns the readings of a route, starting with [`Surface::GlobalRest`].
    pub(super) fn of_route(&self, route: &TestRoute) -> Vec<Reading> {
        let lists = [
            (Surface::GlobalRest, &self.global),
            (Surface::ZoneRest, &self.zone),
            (Surface::StatusResources, &self.listed),
        ];
        let mut readings = Vec::from(lists.map(|(surface, statuses)| {
            let status = status_of(statuses, &route.key);
            let error = || statuses.as_ref().err().cloned().unwrap_or_default();
            let output = status.map_or_else(error, ResourceStatus::message);
            Reading::of_state(surface, status.map(|status| status.state), output)
        }));
        if route.scenario.api == RouteApi::HTTPRoute {
            readings.push(self.condition(&route.key));
        }
        // The lack of such an error says nothing, because the error may be about the route's proxy.
        let error = self.errors.iter().find(|error| error.is_about(&route.key));
        readings.extend(
            error.map(|error| {
                Reading::of_errors(Surface::StatusCheck, Some(true), error.to_string())
            }),
        );
        readings
    }

    fn condition(&self, key: &ResourceKey) -> Reading {
        let condition = self
            .conditions
            .iter()
            .find(|object| format!("{}.{}", object.name, object.namespace) == key.name)
            .and_then(|object| object.status.as_ref()?.parents.first())
            .and_then(|parent| find(&parent.conditions, SERVED));
        let state = condition.map(|condition| match condition.status {
            ApiConditionStatus::True => ServedState::Served,
            ApiConditionStatus::False => ServedState::NotServed,
            ApiConditionStatus::Unknown if condition.reason == "Pending" => ServedState::Pending,
            ApiConditionStatus::Unknown => ServedState::Unknown,
        });
        Reading::of_state(Surface::Conditions, state, format!("{condition:?}"))
    }

    /// Returns whether the deployment has any error.
    pub(super) fn of_deployment(&self) -> Vec<Reading> {
        let check = Reading {
            output: self
                .errors
                .iter()
                .map(|error| format!("{error}\n"))
                .collect(),
            ..Reading::of_exit_code(Surface::StatusCheck, &self.check)
        };
        vec![check, self.problems_metric(&["error"])]
    }

    /// Returns whether a control plane has an error.
    pub(super) fn of_control_planes(&self) -> Vec<Reading> {
        let error = self
            .errors
            .iter()
            .find(|error| error.category() == ProblemCategory::ControlPlane);
        vec![
            Reading::of_errors(
                Surface::StatusCheck,
                Some(error.is_some()),
                format!("{error:?}"),
            ),
            self.problems_metric(&["error", "controlPlane"]),
        ]
    }

    /// Describes how the numbers of routes in each state differ between the metrics and REST.
    pub(super) fn metric_mismatch(&self) -> Option<String> {
        for kind in RouteApi::ALL.map(|api| format!("{api:?}")) {
            for state in ServedState::ALL {
                let gauge = self.gauge("torii_resource_states", &[&kind, state.as_str()]);
                let statuses = self.global.iter().flatten();
                let listed = statuses
                    .filter(|status| status.resource.kind.as_str() == kind && status.state == state)
                    .count();
                if gauge != Some(listed) {
                    return Some(format!(
                        "{kind} {state:?}: {gauge:?}, but REST lists {listed}"
                    ));
                }
            }
        }
        None
    }

    fn problems_metric(&self, labels: &[&str]) -> Reading {
        let count = self.gauge("torii_problems", labels);
        let output = format!("{labels:?}: {count:?}");
        Reading::of_errors(
            Surface::ProblemsMetric,
            count.map(|count| count > 0),
            output,
        )
    }

    /// Adds up the series that have all these label values.
    fn gauge(&self, name: &str, labels: &[&str]) -> Option<usize> {
        self.metrics
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix('{')?.rsplit_once(' '))
            .filter(|(series, _)| {
                labels
                    .iter()
                    .all(|label| series.contains(&format!("\"{label}\"")))
            })
            .map(|(_, value)| value.parse::<usize>().unwrap())
            .reduce(|a, b| a + b)
    }
}
