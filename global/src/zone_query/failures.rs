//! Asks every zone for its recent failed requests.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use torii_api::traffic::FailureSource;
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_api_types::traffic::{FailureList, FailureQuery};
use torii_status_proto::status::v1::query::Subject;

use super::select_zone::new_query;
use super::{MAX_CONCURRENT_ZONES, ZoneQueryRouter};

/// How long to wait for one zone. The list is needed most while a zone is in trouble.
const TIMEOUT: Duration = Duration::from_secs(5);

impl FailureSource for ZoneQueryRouter {
    fn failures<'a>(&'a self, query: &'a FailureQuery) -> BoxFuture<'a, FailureList> {
        Box::pin(async move {
            let mut all = FailureList::default();
            let mut zones = self.zones();
            if let Some(name) = &query.zone {
                zones.retain(|zone| zone.name == *name);
                all.unknown_zones
                    .extend(zones.is_empty().then(|| name.clone()));
            }
            let mut answers = futures::stream::iter(zones)
                .map(|zone| async move { (self.failures_in(&zone, query).await, zone.name) })
                .buffered(MAX_CONCURRENT_ZONES);
            while let Some((answer, zone)) = answers.next().await {
                let Some(list) = answer else {
                    all.unknown_zones.push(zone);
                    continue;
                };
                for mut request in list.requests {
                    // One zone must not speak for another.
                    request.zone.clone_from(&zone);
                    all.requests.push(request);
                }
            }
            all
        })
    }
}

impl ZoneQueryRouter {
    /// Returns `None` if the zone does not tell.
    async fn failures_in(&self, zone: &ReportedZone, query: &FailureQuery) -> Option<FailureList> {
        if zone.kind != ZoneKind::Torii {
            return None;
        }
        let query = new_query(Subject::Failures(serde_json::to_vec(query).ok()?));
        let result = tokio::time::timeout(TIMEOUT, self.query_zone(zone, query)).await;
        serde_json::from_slice(&result.ok()?.ok()?.body).ok()
    }
}
