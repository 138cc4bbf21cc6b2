//! Keeps the choice of canaries across stages and restarts.

use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_resource::kinds::Dataplane;
use torii_rollout::ZoneCanaries;

use super::Attempt;

impl Attempt {
    /// Sets the canaries with which a stage starts, or continues after a restart.
    pub(super) fn carry_choice_over(&mut self) {
        if self.started_stage.is_none()
            && let Some(stored) = &self.stored_choice
        {
            for (dataplane, gateway) in &stored.proxies {
                if let Some(id) = ProxyId::from_key(dataplane) {
                    self.chosen.insert(id, gateway.clone());
                }
            }
            if stored.stage == self.rollout.status.stage {
                return;
            }
        }
        // Only `promote` ends a stage that still misses a canary.
        self.chosen.retain(|id, _| self.replicas.contains_key(id));
    }

    /// Returns the choice to store before its canaries get the candidate, if it is new.
    pub(in crate::rollouts) fn unstored_choice(&self) -> Option<ZoneCanaries> {
        if self.canaries().is_empty() {
            return None;
        }
        let proxies = self.chosen.iter().map(|(id, gateway)| {
            (
                ResourceKey::of::<Dataplane>(&id.mesh, &id.name),
                gateway.clone(),
            )
        });
        let choice = ZoneCanaries {
            rollout: self.rollout.status.name.clone(),
            attempt: self.rollout.status.attempt,
            stage: self.started_stage?,
            proxies: proxies.collect(),
        };
        (self.stored_choice.as_ref() != Some(&choice)).then_some(choice)
    }
}
