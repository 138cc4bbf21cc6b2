//! Asks every zone what a change would do, and combines the answers (decision 048).

mod failover_ports;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::{BoxFuture, join_all};
use prost::Message as _;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use torii_api::{PlanSource, Problem, ProposedChange};
use torii_api_types::plan::{PlanEffects, PlanParameters, UnknownEffect, ZonePlan};
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_runtime::blocking_pool;
use torii_status_proto::status::v1::PlanQuery;
use torii_status_proto::status::v1::query::Subject;

use super::select_zone::new_query;
use super::{MAX_CONCURRENT_ZONES, QUERY_TIMEOUT, ZoneQueryRouter};
use crate::gateway_api::added_problems;
use crate::zones::{ZonePreview, preview};

/// Maximum size of a query in bytes. A zone closes its query stream on a message above 4 MiB.
const MAX_QUERY_BYTES: usize = (4 << 20) - 1024;

impl PlanSource for ZoneQueryRouter {
    fn effects(
        &self,
        change: ProposedChange,
        parameters: PlanParameters,
    ) -> BoxFuture<'_, Result<PlanEffects, Problem>> {
        Box::pin(async move {
            let ProposedChange { before, after, .. } = change.clone();
            let find = move || after.map(|(after, batch)| added_problems(&before, &after, &batch));
            let added = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, find);
            let (added, mut effects) =
                tokio::join!(added, self.plan_in_all_zones(change, parameters));
            effects.problems.extend(added?.into_iter().flatten());
            Ok(effects)
        })
    }
}

impl ZoneQueryRouter {
    /// Queries all zones. If the change alters what they offer each other, queries them again with that.
    async fn plan_in_all_zones(
        &self,
        change: ProposedChange,
        parameters: PlanParameters,
    ) -> PlanEffects {
        let mut all = PlanEffects::default();
        let mut zones = self.zones();
        let mut plans = self
            .plan_in_each(&zones, &change, parameters, &mut all.unknown)
            .await;
        if let Some(change) = failover_ports::add_to_change(change, &plans) {
            zones.retain(|zone| plans.contains_key(&zone.name));
            plans = self
                .plan_in_each(&zones, &change, parameters, &mut all.unknown)
                .await;
        }
        for plan in plans.into_values() {
            all.merge(plan.effects);
        }
        all
    }

    /// Returns the answers that arrive within one [`QUERY_TIMEOUT`], by zone. Adds the other zones to `unknown`.
    async fn plan_in_each(
        &self,
        zones: &[ReportedZone],
        change: &ProposedChange,
        parameters: PlanParameters,
        unknown: &mut Vec<UnknownEffect>,
    ) -> BTreeMap<String, ZonePlan> {
        let change = &Arc::new(change.clone());
        let permits = &Semaphore::new(MAX_CONCURRENT_ZONES);
        let deadline = Instant::now() + QUERY_TIMEOUT;
        let mut queries = Vec::new();
        for zone in zones {
            queries.push(async move {
                let _permit = permits.acquire().await;
                let answer = timeout_at(deadline, self.plan_in(zone, change.clone(), parameters));
                let timed_out = |_| Err("it did not answer in time".to_owned());
                (zone.name.clone(), answer.await.unwrap_or_else(timed_out))
            });
        }
        let mut plans = BTreeMap::new();
        for (zone, answer) in join_all(queries).await {
            match answer {
                Ok(plan) => {
                    plans.insert(zone, plan);
                }
                Err(reason) => unknown.push(UnknownEffect {
                    zone,
                    proxy: String::new(),
                    reason,
                }),
            }
        }
        plans
    }

    /// Returns the effects in one zone, or why they are unknown.
    async fn plan_in(
        &self,
        zone: &ReportedZone,
        change: Arc<ProposedChange>,
        parameters: PlanParameters,
    ) -> Result<ZonePlan, String> {
        let zone = self.after_reconnect(zone).await;
        if zone.connected != Some(true) {
            return Err("it is not connected to the global control plane".to_owned());
        }
        if zone.kind != ZoneKind::Torii {
            return Err("it runs Kuma, which cannot evaluate a plan".to_owned());
        }
        let name = zone.name.clone();
        let can_write = change.can_write;
        let can_read_secrets = change.can_read_secrets;
        let filter = move || match &change.after {
            Some((after, batch)) => preview(&name, &change.before, after, batch),
            None => ZonePreview::default(),
        };
        let received = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, filter)
            .await
            .map_err(|error| error.to_string())?;
        if received.has_stored_resources && !can_write {
            return Err("the change sends it stored resources that it does not have, such as a Secret, which requires permission to write the change".to_owned());
        }
        let query = PlanQuery {
            changes: received.changes,
            replay: parameters.replay,
            tests: parameters.tests,
            xds: parameters.xds,
            can_read_secrets,
        };
        if query.encoded_len() > MAX_QUERY_BYTES {
            return Err("it would receive more than 4 MiB; plan the change in parts".to_owned());
        }
        let result = self
            .query_zone(&zone, new_query(Subject::Plan(query)))
            .await
            .map_err(|problem| problem.detail)?;
        let invalid = |_| "its answer is invalid".to_owned();
        if result.status == 200 {
            return serde_json::from_slice(&result.body).map_err(invalid);
        }
        let error: Value = serde_json::from_slice(&result.body).map_err(invalid)?;
        Err(error["detail"].as_str().unwrap_or_default().to_owned())
    }
}
