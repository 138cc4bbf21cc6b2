//! Rest: everything happens that can, and then both ends are equal. What a mark may claim on the way.

use std::collections::BTreeMap;

use torii_kds::Checkpoint;

use super::{KINDS, WireName, World, mark};
use crate::model::Op;

impl World {
    /// Everything up to the mark is in the copy, or something later.
    pub(super) fn judge(&self, mark: &Checkpoint) {
        assert!(
            self.memory
                .mark
                .as_ref()
                .is_none_or(|before| mark.covers(before))
        );
        let claimed = &self.history[mark.revision.0 as usize];
        for key in (0..KINDS.len()).flat_map(|kind| (0..4).map(move |name| (kind, name))) {
            let name = self.wire_name(key);
            if self.spoiled.contains(&name) {
                continue;
            }
            let (has, should) = (self.copy.get(&name), claimed.get(&key));
            let later = match has {
                Some(value) => *value > mark.revision.0,
                None => self
                    .deleted
                    .get(&name)
                    .is_some_and(|all| all.iter().any(|at| *at > mark.revision.0)),
            };
            assert!(
                has == should || later,
                "at {mark}: {name:?} is {has:?} instead of {should:?}"
            );
        }
    }

    /// Lets everything happen that can, without a cut.
    pub(super) fn settle(&mut self) {
        for round in 0.. {
            assert!(round < 10_000, "the link never comes to rest");
            let Some(link) = &self.link else {
                return;
            };
            let op = if !link.feed.is_empty() {
                Op::Feed
            } else if !link.up.is_empty() {
                Op::ToSender
            } else if !link.down.is_empty() {
                Op::ToReceiver
            } else if link.storing.is_some() {
                Op::Store
            } else {
                self.step(Op::Idle);
                let Some(link) = &self.link else {
                    return;
                };
                if link.storing.is_none() && link.up.is_empty() {
                    if !link.sender.holding() {
                        return;
                    }
                    // A foreign receiver acknowledges nothing before its first set is complete.
                    let waits = link.impostor || !self.torii;
                    assert!(waits, "Mesh is answered, nothing waits for it");
                    self.step(Op::Release);
                }
                continue;
            };
            self.step(op);
        }
    }

    pub(super) fn assert_equal(&self, when: &str) {
        let source: BTreeMap<WireName, u64> = self
            .state()
            .iter()
            .map(|(key, value)| (self.wire_name(*key), *value))
            .collect();
        assert_eq!(self.copy, source, "{when}");
        if self.torii {
            assert_eq!(self.memory.mark, Some(mark("c", self.revision())), "{when}");
        }
    }
}
