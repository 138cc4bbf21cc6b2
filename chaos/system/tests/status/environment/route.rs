//! The routes of a scenario, and their requests.

use std::time::Duration;

use serde_json::Value;
use torii_resource::ResourceKey;
use torii_system_tests::route_api::{HTTP_PORT, HTTPS_PORT, NAMESPACE, RouteApi, RouteSpec};

use super::scenario::{RouteFault, Scenario};
use super::workload::Workload;
use crate::application::{Extent, MISSING_PAGE, SIBLING_PREFIX};
use crate::client::Client;
use crate::documents::gateway_name;
use crate::model::HOSTNAME;

const REQUEST_PERIOD: Duration = Duration::from_millis(333);

pub(super) struct TestRoute {
    pub(super) scenario: Scenario,
    pub(super) key: ResourceKey,
    pub(super) document: Value,
    pub(super) url: String,
    pub(super) requests: Workload,
    client: Client,
}

impl TestRoute {
    /// Returns the scenario's route, and the healthy route with which it shares its backend, if any.
    pub(super) fn all_of(scenario: Scenario, client: &Client) -> Vec<Self> {
        let mut routes = vec![Self::new(scenario, "/route", client)];
        if matches!(scenario.fault, RouteFault::Backend(_, Extent::OneRoute)) {
            let healthy = Scenario {
                fault: RouteFault::None,
                ..scenario
            };
            routes.push(Self::new(healthy, SIBLING_PREFIX, client));
        }
        routes
    }

    fn new(scenario: Scenario, prefix: &str, client: &Client) -> Self {
        let prefix = format!("{prefix}-{}", scenario.seed);
        let (name, kind) = (&prefix[1..], format!("{:?}", scenario.api));
        let (scheme, port) = if scenario.client_uses_tls {
            ("https", HTTPS_PORT)
        } else {
            ("http", HTTP_PORT)
        };
        Self {
            scenario,
            key: match scenario.api {
                RouteApi::HTTPRoute => ResourceKey::new(&kind, "", &format!("{name}.{NAMESPACE}")),
                _ => ResourceKey::new(&kind, "default", name),
            },
            document: scenario.api.route(&RouteSpec {
                name,
                gateway: &gateway_name(scenario.gateway),
                hostname: HOSTNAME,
                prefix: &prefix,
                backend: &scenario.backend(),
            }),
            url: format!("{scheme}://{HOSTNAME}:{port}{prefix}"),
            requests: Workload::default(),
            client: client.clone(),
        }
    }

    /// Fails unless the route and its policy are in effect.
    pub(super) async fn check_ready(&self) -> Result<(), String> {
        let is_limited = self.scenario.fault == RouteFault::RateLimited;
        match (self.client.status(&self.url).await?, is_limited) {
            (200, false) | (429, true) => Ok(()),
            (status, _) => Err(format!("status {status}")),
        }
    }

    pub(super) fn start_requests(&mut self) {
        let (client, url, fault) = (self.client.clone(), self.url.clone(), self.scenario.fault);
        self.requests = Workload::start(REQUEST_PERIOD, move |number| {
            let (suffix, intended) = match (fault, number % 5) {
                (RouteFault::Scanner, 1 | 2) => (MISSING_PAGE, 404),
                (RouteFault::Scanner, 3 | 4) => ("-without-route", 404),
                (RouteFault::RateLimited, _) => ("", 429),
                _ => ("", 200),
            };
            let (client, url) = (client.clone(), format!("{url}{suffix}?n={number}"));
            async move {
                let status = client.status(&url).await;
                status.is_ok_and(|status| status == 200 || status == intended)
            }
        });
    }
}
