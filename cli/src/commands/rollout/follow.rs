//! Follows a rollout until it ends, on whichever node of the control plane answers.

use std::collections::BTreeMap;
use std::future::ready;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use torii_api_types::rollout::{RolloutList, RolloutPhase, RolloutStatus, RolloutZoneState};
use torii_client::{ClientError, RestClient};
use torii_resource::duration::DurationArg;

use crate::error::Failure;
use crate::output::Terminal;
use crate::output::progress::Progress;
use crate::output::rollout::{headline, zone_headline};

/// How long the control plane may be unavailable before the wait ends.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(300);
/// Lifetime of one watch. A node that is cut off from its peers keeps a watch open, without changes.
const WATCH_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Time without progress that ends a wait without a limit: for a paused rollout, and for any other. A pause
/// for a zone that elects a leader ends sooner.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(30);
const STALL_TIMEOUT: Duration = Duration::from_secs(3600);

/// Updates `rollout` and prints its progress until it is finished.
///
/// # Errors
/// Fails if `limit` passes first, or the rollout can no longer be read. Without a limit, fails if it
/// stays paused or makes no progress.
pub(crate) async fn follow(
    client: &RestClient,
    rollout: &mut RolloutStatus,
    limit: Option<DurationArg>,
    terminal: Terminal,
) -> Result<(), Failure> {
    let mut follower = Follower {
        rollout,
        progress: Progress::new(terminal),
        updated_at: Instant::now(),
        has_limit: limit.is_some(),
        position: (0, 0, 0),
        advanced_at: Instant::now(),
        headline: String::new(),
        zones: BTreeMap::new(),
    };
    let limit = limit.unwrap_or(DurationArg(Duration::MAX));
    let result = timeout(limit.0, Box::pin(follower.run(client))).await;
    follower.progress.done();
    let cause = match result {
        Ok(Ok(())) if rollout.phase.is_finished() => return Ok(()),
        Ok(Ok(())) if rollout.phase == RolloutPhase::Paused => {
            "the rollout is paused, and its change is not stored yet".to_owned()
        }
        Ok(Ok(())) => "the rollout has made no progress for an hour, but continues".to_owned(),
        Ok(Err(error)) => format!("the state of the rollout is unknown: {}", error.summary()),
        Err(_) => format!("stopped waiting after {limit}, but the rollout continues"),
    };
    let hint = format!("run `torii rollout status {} --wait`", rollout.name);
    Err(Failure::RolloutUnfinished(format!("{cause}; {hint}")))
}

/// Checks that a finished rollout has stored its change.
///
/// # Errors
/// Fails if it was rolled back, or has a phase of a later version.
pub(crate) fn require_completed(rollout: &RolloutStatus) -> Result<(), Failure> {
    let cause = match rollout.phase {
        RolloutPhase::Completed => return Ok(()),
        RolloutPhase::Unknown => "has a phase that this version of the CLI does not know",
        _ => "was rolled back, and its change is not stored",
    };
    let name = &rollout.name;
    Err(Failure::NotRolledOut(format!("rollout {name} {cause}")))
}

struct Follower<'a> {
    rollout: &'a mut RolloutStatus,
    progress: Progress,
    updated_at: Instant,
    has_limit: bool,
    /// The furthest attempt, stage and total bake time so far, and when the rollout got there.
    position: (u32, usize, u64),
    advanced_at: Instant,
    /// What was last printed about the rollout, and about each zone.
    headline: String,
    zones: BTreeMap<String, RolloutZoneState>,
}

impl Follower<'_> {
    async fn run(&mut self, client: &RestClient) -> Result<(), ClientError> {
        while !self.rollout.phase.is_finished() {
            if let Err(error) = self.watch(client).await {
                let is_outage = matches!(error, ClientError::Unreachable(_))
                    || matches!(error.status(), Some(503 | 504));
                if !is_outage || self.updated_at.elapsed() > OUTAGE_TIMEOUT {
                    return Err(error);
                }
                self.print_headline("waiting for the control plane".to_owned());
                sleep(RETRY_DELAY).await;
            } else if self.time_left().is_zero() {
                break;
            }
        }
        Ok(())
    }

    /// Returns how much longer to wait for progress.
    fn time_left(&self) -> Duration {
        let allowed = match self.rollout.phase {
            _ if self.has_limit => Duration::MAX,
            RolloutPhase::Paused => PAUSE_TIMEOUT,
            _ => STALL_TIMEOUT,
        };
        allowed.saturating_sub(self.advanced_at.elapsed())
    }

    /// Follows one stream. If that does not show the end, reads the rollout, which fails if it is gone.
    async fn watch(&mut self, client: &RestClient) -> Result<(), ClientError> {
        let name = self.rollout.name.clone();
        let lifetime = WATCH_TIMEOUT.min(self.time_left());
        let watch = client.watch_rollouts(|list: RolloutList| {
            if let Some(next) = list.items.into_iter().find(|rollout| rollout.name == name) {
                self.update(next);
            }
            ready(!self.rollout.phase.is_finished())
        });
        timeout(lifetime, watch).await.unwrap_or(Ok(()))?;
        if !self.rollout.phase.is_finished() {
            sleep(RETRY_DELAY).await;
            self.update(client.rollout(&name).await?);
        }
        Ok(())
    }

    fn update(&mut self, next: RolloutStatus) {
        self.updated_at = Instant::now();
        // A node that is behind can still have the end of an earlier attempt.
        if next.attempt < self.rollout.attempt {
            return;
        }
        let baked = next.zones.iter().map(|zone| zone.baked_seconds);
        let position = (next.attempt, next.stage, baked.fold(0, u64::saturating_add));
        if next.phase == RolloutPhase::Progressing && position > self.position {
            self.position = position;
            self.advanced_at = self.updated_at;
        }
        // The caller prints the end.
        if !next.phase.is_finished() {
            self.print_headline(headline(&next));
        }
        let mut message = format!("stage {}", next.stage_number(next.stage));
        for zone in &next.zones {
            if self.zones.insert(zone.zone.clone(), zone.state) != Some(zone.state) {
                self.progress.line(&format!("  {}", zone_headline(zone)));
            }
            if zone.state == RolloutZoneState::Baking {
                let baked = zone.baked_seconds;
                let bake = zone.bake_seconds;
                message.push_str(&format!(", {} {baked}s/{bake}s", zone.zone));
            }
        }
        self.progress.set_message(&message);
        *self.rollout = next;
    }

    fn print_headline(&mut self, text: String) {
        if text != self.headline {
            self.progress.line(&text);
            self.headline = text;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_client::context::ControlPlaneTarget;
    use torii_testing::stub_server::{StubReply, StubServer};

    use super::*;

    fn list(attempt: u32, phase: &str) -> StubReply {
        let list = json!({"items": [{"name": "a", "attempt": attempt, "phase": phase}]});
        StubReply::respond(200, &format!("{list}\n"))
    }

    async fn phase_after(replies: &[StubReply]) -> RolloutPhase {
        let node = StubServer::http(replies).await;
        let client = RestClient::new(&ControlPlaneTarget {
            addresses: vec![node.url().parse().unwrap()],
            ca: String::new(),
            token: None,
            warnings: Vec::new(),
            origin: None,
        })
        .unwrap()
        .with_retry_timeout(Duration::ZERO);
        let mut rollout = RolloutStatus {
            name: "a".to_owned(),
            attempt: 2,
            phase: RolloutPhase::Queued,
            ..RolloutStatus::default()
        };
        let result = follow(&client, &mut rollout, None, Terminal::detect()).await;
        assert_eq!(result.is_ok(), rollout.phase.is_finished());
        rollout.phase
    }

    #[tokio::test]
    async fn wait_outlasts_outage_and_ignores_earlier_attempt() {
        let replies = [
            list(1, "Failed"),
            StubReply::respond(503, ""),
            list(2, "Completed"),
        ];
        assert_eq!(phase_after(&replies).await, RolloutPhase::Completed);
    }

    #[tokio::test]
    async fn wait_ends_if_rollout_is_gone() {
        let replies = [list(2, "Paused"), StubReply::respond(404, "")];
        assert_eq!(phase_after(&replies).await, RolloutPhase::Paused);
    }
}
