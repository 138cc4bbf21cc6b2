//! Decides when to send a checkpoint, and which one.

use torii_resource::KindName;

use crate::sender::type_state::TypeState;
use crate::sender::{Sender, SenderAction, SenderResponse};
use crate::version::{Checkpoint, PROGRESS};

impl Sender {
    /// Sends a checkpoint that reports how far all changes have been sent.
    ///
    /// A Torii peer acknowledges responses only after a checkpoint ends their transaction. Every
    /// response must therefore be followed by a checkpoint, even an unchanged one. Otherwise a type
    /// that waits for its ACK would wait forever.
    pub(super) fn send_checkpoint(&mut self, newest: &Checkpoint, actions: &mut Vec<SenderAction>) {
        let response_due = self.type_states.values().any(TypeState::response_due);
        if !self.progress.subscribed || self.progress.pending.is_some() || response_due {
            return;
        }
        self.advance_covered(newest);
        let Some(checkpoint) = self.covered_checkpoint.clone() else {
            return;
        };
        if !self.progress.has_new_responses && self.progress.last_sent.as_ref() == Some(&checkpoint)
        {
            return;
        }
        let nonce = self.nonces.next_nonce();
        self.progress.pending = Some((nonce.clone(), checkpoint.clone()));
        self.progress.last_sent = Some(checkpoint.clone());
        self.progress.has_new_responses = false;
        actions.push(SenderAction::Send(SenderResponse {
            type_name: KindName::new(PROGRESS),
            nonce,
            entries: Vec::new(),
            removed: Vec::new(),
            checkpoint: Some(checkpoint),
            full: false,
            comparison: None,
        }));
    }

    /// Advances the covered checkpoint to `newest`, or to just before the oldest unsent change.
    fn advance_covered(&mut self, newest: &Checkpoint) {
        let oldest = self
            .type_states
            .values()
            .filter_map(TypeState::oldest_unsent)
            .min_by_key(|checkpoint| (checkpoint.epoch, checkpoint.revision));
        let candidate = match oldest {
            None => newest.clone(),
            Some(since) => {
                let mut before = since.clone();
                before.revision.0 = before.revision.0.saturating_sub(1);
                // The revision before the first one of a new epoch does not exist in that epoch.
                let covered = self.covered_checkpoint.as_ref();
                if covered.is_some_and(|covered| covered.epoch != before.epoch) {
                    return;
                }
                before
            }
        };
        if self
            .covered_checkpoint
            .as_ref()
            .is_none_or(|covered| candidate > *covered)
        {
            self.covered_checkpoint = Some(candidate);
        }
    }
}
