//! Keeps some of the failed requests of the last hour, for `torii failures`. Like samples, they are never
//! stored, logged or reported. Pure: the caller passes the time.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use torii_api_types::status::original_key;
use torii_api_types::traffic::{FailureQuery, RequestFailure, route_key};
use torii_index::ProxyId;
use torii_status_proto::traffic::v1::{FailedRequest, FailureCause, ProxySeries};

use super::causes::describe;
use super::samples;
use super::table::CountedGateway;

const RETENTION: SignedDuration = SignedDuration::from_hours(1);
/// Number of requests of a zone. Its queues have equal shares, of at least one.
const MAX_REQUESTS: usize = 5_000;
/// The longest path of a Unix socket, and more than any address or request ID.
const MAX_WORD_BYTES: usize = 108;

/// A gateway, an Envoy route, and whether the requests were refused. Each has its own queue, so that
/// neither another team nor a scanner displaces the failures of a route.
type QueueKey = (CountedGateway, String, bool);

struct KeptRequest {
    time: Timestamp,
    proxy: Arc<ProxyId>,
    port: u32,
    request: FailedRequest,
}

/// The recent failed requests of all gateways. Each queue has the newest first.
#[derive(Default)]
pub(super) struct FailedRequests(BTreeMap<QueueKey, VecDeque<KeptRequest>>);

impl fmt::Debug for FailedRequests {
    /// Omits the requests, whose paths can hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FailedRequests({})", self.0.len())
    }
}

impl FailedRequests {
    /// Takes the failed requests out of a proxy's report, whose names have been checked.
    pub(super) fn record(
        &mut self,
        gateway: &CountedGateway,
        proxy: &ProxyId,
        series: &mut [ProxySeries],
        has_samples: bool,
        now: Timestamp,
    ) {
        let proxy = Arc::new(proxy.clone());
        for series in series {
            for mut request in std::mem::take(&mut series.failed) {
                let is_word = |text: &str| {
                    text.len() <= MAX_WORD_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic())
                };
                let key = (
                    gateway.clone(),
                    series.route.clone(),
                    request.cause().is_refusal(),
                );
                let has_room = self.0.len() < MAX_REQUESTS || self.0.contains_key(&key);
                if !has_room || !is_word(&request.endpoint) || !is_word(&request.request_id) {
                    continue;
                }
                request
                    .request
                    .take_if(|sample| !has_samples || !samples::is_valid(sample));
                let share = self.share();
                let queue = self.0.entry(key).or_default();
                queue.push_front(KeptRequest {
                    time: now,
                    proxy: proxy.clone(),
                    port: series.port,
                    request,
                });
                queue.truncate(share);
            }
        }
    }

    fn share(&self) -> usize {
        MAX_REQUESTS / self.0.len().max(1)
    }

    /// Removes what is too old, and what exceeds the share of its queue.
    pub(super) fn expire(&mut self, now: Timestamp) {
        let share = self.share();
        self.0.retain(|_, queue| {
            let recent = queue.partition_point(|kept| now.duration_since(kept.time) < RETENTION);
            queue.truncate(recent.min(share));
            queue.shrink_to(share);
            !queue.is_empty()
        });
    }

    /// Returns the newest matching requests of each queue, up to the query's limit.
    pub(super) fn find(
        &self,
        query: &FailureQuery,
        zone: &str,
    ) -> Vec<(FailureCause, RequestFailure)> {
        let selects = |wanted: &Option<String>, name: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted == name)
        };
        let mut found = Vec::new();
        for ((gateway, route, is_refused), queue) in &self.0 {
            let route_name = original_key(&route_key(&gateway.mesh, route)).name;
            if !selects(&query.gateway, &gateway.name)
                || !selects(&query.route, &route_name)
                || *is_refused && !query.refused && query.request_id.is_none()
            {
                continue;
            }
            let matching = queue
                .iter()
                .filter(|kept| selects(&query.request_id, &kept.request.request_id));
            for KeptRequest {
                time,
                proxy,
                port,
                request,
            } in matching.take(query.limit())
            {
                let sample = request.request.clone().unwrap_or_default();
                let (cause, advice) = describe(request.cause());
                found.push((
                    request.cause(),
                    RequestFailure {
                        time: *time,
                        request_id: request.request_id.clone(),
                        zone: zone.to_owned(),
                        mesh: gateway.mesh.clone(),
                        gateway: gateway.name.clone(),
                        proxy: proxy.name.clone(),
                        listener: *port,
                        method: sample.method,
                        host: sample.host,
                        path: sample.path,
                        status: request.status,
                        duration_ms: request.duration_ms,
                        route: route.clone(),
                        endpoint: request.endpoint.clone(),
                        policies: Vec::new(),
                        code: request.cause().as_str_name().to_owned(),
                        cause: cause.to_owned(),
                        advice: advice.to_owned(),
                    },
                ));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use torii_status_proto::traffic::v1::RequestSample;

    use super::*;

    fn record(table: &mut FailedRequests, route: &str, cause: FailureCause, path: &str) {
        let gateway = CountedGateway {
            kind: "Gateway",
            mesh: "default".to_owned(),
            name: "edge.ns".to_owned(),
        };
        let request = FailedRequest {
            cause: cause.into(),
            request: Some(RequestSample {
                path: path.to_owned(),
                ..RequestSample::default()
            }),
            ..FailedRequest::default()
        };
        let series = ProxySeries {
            route: route.to_owned(),
            failed: vec![request],
            ..ProxySeries::default()
        };
        table.record(
            &gateway,
            &crate::testing::id("gw"),
            &mut [series],
            true,
            Timestamp::UNIX_EPOCH,
        );
    }

    fn paths(table: &FailedRequests, refused: bool) -> Vec<String> {
        let query = FailureQuery {
            refused,
            limit: Some(u32::MAX),
            ..FailureQuery::default()
        };
        table
            .find(&query, "east")
            .into_iter()
            .map(|(_, request)| request.path)
            .collect()
    }

    #[test]
    fn failure_outlasts_floods_of_refusals_and_of_other_routes_for_an_hour() {
        let mut table = FailedRequests::default();
        record(&mut table, "shop", FailureCause::Reset, "/cart");
        for _ in 0..2 * MAX_REQUESTS {
            record(&mut table, "shop", FailureCause::Unauthenticated, "/scan");
            record(&mut table, "blog", FailureCause::Reset, "/post");
        }
        assert!(paths(&table, true).len() <= MAX_REQUESTS);
        let failed = paths(&table, false);
        assert!(failed.contains(&"/cart".to_owned()) && !failed.contains(&"/scan".to_owned()));
        table.expire(Timestamp::UNIX_EPOCH + RETENTION);
        assert!(table.0.is_empty());
    }

    #[test]
    fn path_with_query_or_control_character_is_left_out() {
        let mut table = FailedRequests::default();
        for path in ["/a?token=1", "/a\u{1b}[2K"] {
            record(&mut table, "shop", FailureCause::Reset, path);
        }
        assert_eq!(paths(&table, false), ["", ""]);
    }
}
