//! Explains the answer of a health endpoint (decision 046).

use torii_api_types::explain::{LocalReply, ResponseSource, host_and_port};
use torii_ir::{self as ir, HealthAnswer, HealthCondition};

use crate::headers::Headers;
use crate::observations::Destination;
use crate::query;

/// A request to a health endpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HealthCheck<'a> {
    endpoint: &'a ir::HealthEndpoint,
    condition: &'a HealthCondition,
}

impl<'a> HealthCheck<'a> {
    /// Returns `None` if the request is not one.
    pub(crate) fn of(host: &'a ir::VirtualHost, headers: &Headers) -> Option<Self> {
        let endpoint = host
            .health
            .as_deref()
            .filter(|endpoint| *endpoint.path == *query::without(&headers.path))?;
        let name = host_and_port(&headers.authority).0.to_ascii_lowercase();
        let condition = endpoint.condition(&name)?;
        Some(Self {
            endpoint,
            condition,
        })
    }

    /// Returns the answer. `fails` says whether an endpoint of a service is known to fail.
    pub(crate) fn reply(
        self,
        gateway: &ir::Gateway,
        fails: impl Fn(Destination<'_>, &ir::Endpoint) -> bool,
    ) -> LocalReply {
        let answer = self
            .endpoint
            .answer(self.condition, gateway, |name, endpoint| {
                let cluster = gateway.clusters.get(name);
                cluster
                    .is_some_and(|cluster| fails(Destination::of_cluster(name, cluster), endpoint))
            });
        let (status, cause) = match answer {
            HealthAnswer::Healthy => {
                let paths = self
                    .condition
                    .rules()
                    .iter()
                    .map(|rule| &*rule.path)
                    .collect::<Vec<_>>()
                    .join(" and ");
                (200, format!("this zone can serve {paths}"))
            }
            HealthAnswer::Drained => (503, "the zone is drained".to_owned()),
            HealthAnswer::Unhealthy {
                reason,
                failover_zones,
            } if failover_zones.is_empty() => {
                let configured = self.endpoint.answer(self.condition, gateway, |_, _| false);
                if configured == HealthAnswer::Healthy {
                    (
                        503,
                        format!(
                            "{reason}; the answer can still be 200 if only requests fail or the other zones fail too"
                        ),
                    )
                } else {
                    (503, reason)
                }
            }
            HealthAnswer::Unhealthy {
                reason,
                failover_zones,
            } => {
                let zones = failover_zones.join(", ");
                (503, format!("{reason}; requests fail over to {zones}"))
            }
        };
        self.reply_with(status, &cause)
    }

    /// Returns the answer while all backends are healthy, or `None` if it does not depend on them.
    pub(crate) fn assumed_reply(self) -> Option<LocalReply> {
        let rules = self.condition.rules();
        if self.endpoint.is_drained || rules.iter().all(|rule| rule.clusters.is_empty()) {
            return None;
        }
        let cause = "routes serve the required paths, and their backends are assumed to be healthy";
        Some(self.reply_with(200, cause))
    }

    fn reply_with(self, status: u16, cause: &str) -> LocalReply {
        let policy = &self.endpoint.source.resource;
        let reason =
            format!("the health endpoint of {policy} answers, without any policy: {cause}");
        LocalReply {
            by: ResponseSource::Route,
            ..LocalReply::by_envoy(status, reason)
        }
    }
}
