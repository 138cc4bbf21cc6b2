//! The machine: when a transaction is complete, when it is acknowledged, what is held.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::KindName;

use crate::fencing::{GlobalFence, InitialSync, awaited};
use crate::key::WireKey;
use crate::kuma::own_kind;
use crate::receiver::batch::{Ack, Batch};
use crate::receiver::{
    Incoming, InvalidResource, Item, ReceiverAction, ReceiverConfig, ReceiverError, ReceiverEvent,
    ReceiverRequest, Transaction, TypeChange,
};
use crate::version::{Checkpoint, MORE, PROGRESS};

/// Number of refused resources that a NACK names; more only fill logs.
const NAMED: usize = 10;

/// In how many responses a set may come: more than any store has, and an end for who never ends.
const MAX_PARTS: usize = 1024;

/// Kind of the peer, by how it closes a transaction. Decided by its first response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Peer {
    /// By `torii.Progress`.
    Torii,
    /// By silence.
    Foreign,
}

/// The receiving machine of one stream.
#[derive(Debug)]
pub struct Receiver {
    types: Vec<KindName>,
    /// Keys from this peer by type, what is about to be stored included.
    known: BTreeMap<KindName, BTreeSet<WireKey>>,
    guard: GlobalFence,
    peer: Option<Peer>,
    answered: BTreeSet<KindName>,
    open: Batch,
    ready: Batch,
    committing: Option<(Vec<Ack>, Transaction)>,
    /// Sets of which more is to come.
    parts: BTreeMap<KindName, (usize, Incoming)>,
    /// The first set as far as it has arrived; none when it is judged.
    first: Option<InitialSync>,
    /// Types that the first set has to have before it is judged: those of which something would be lost.
    awaited: BTreeSet<KindName>,
    /// Everything since the first set, when that is held.
    held: Option<Batch>,
    last_nonces: BTreeMap<KindName, String>,
    refused: BTreeMap<KindName, BTreeSet<WireKey>>,
    /// Something was to be asked for again while an answer of its type was not stored yet.
    postponed: bool,
    ended: bool,
}

impl Receiver {
    /// A machine for a stream that is about to open.
    pub fn new(config: ReceiverConfig) -> Self {
        let first = config.guard.judges_sets().then(InitialSync::default);
        let awaited = match &first {
            Some(_) => awaited(&config.held, &config.types),
            None => BTreeSet::new(),
        };
        Self {
            types: config.types,
            known: config.held,
            guard: config.guard,
            peer: None,
            answered: BTreeSet::new(),
            open: Batch::default(),
            ready: Batch::default(),
            committing: None,
            parts: BTreeMap::new(),
            first,
            awaited,
            held: None,
            last_nonces: BTreeMap::new(),
            refused: BTreeMap::new(),
            postponed: false,
            ended: false,
        }
    }

    /// Takes an event and says what to do. After [`ReceiverAction::End`] nothing happens any more.
    pub fn handle(&mut self, event: ReceiverEvent) -> Vec<ReceiverAction> {
        let mut actions = Vec::new();
        if self.ended {
            return actions;
        }
        let result = match event {
            ReceiverEvent::Start => {
                actions.extend(
                    self.types
                        .iter()
                        .map(|name| ReceiverAction::Send(subscription(name))),
                );
                Ok(())
            }
            ReceiverEvent::Response(incoming) => self.response(incoming, &mut actions),
            ReceiverEvent::Idle => {
                self.idle();
                Ok(())
            }
            ReceiverEvent::Committed => {
                self.committed(&mut actions);
                Ok(())
            }
            ReceiverEvent::Failed(reason) => Err(ReceiverError::Store(reason)),
            ReceiverEvent::Accepted => {
                self.accepted();
                Ok(())
            }
            ReceiverEvent::Retry => {
                self.retry(&mut actions);
                Ok(())
            }
            ReceiverEvent::Again(keys) => {
                for (type_name, key) in keys {
                    self.refused.entry(type_name).or_default().insert(key);
                }
                self.retry(&mut actions);
                Ok(())
            }
        };
        match result {
            Ok(()) => self.commit(&mut actions),
            Err(ending) => {
                self.ended = true;
                actions.push(ReceiverAction::End(ending));
            }
        }
        actions
    }

    /// Whether a transaction is being stored.
    pub fn committing(&self) -> bool {
        self.committing.is_some()
    }

    fn response(
        &mut self,
        incoming: Incoming,
        actions: &mut Vec<ReceiverAction>,
    ) -> Result<(), ReceiverError> {
        if !self.types.contains(&incoming.type_name) && own_kind(&incoming.type_name).is_none() {
            return Ok(()); // nobody asked; kds §9.2
        }
        self.recognise(incoming.mark.as_ref())?;
        self.guard.judge(incoming.mark.as_ref())?;
        self.last_nonces
            .insert(incoming.type_name.clone(), incoming.nonce.clone());
        if incoming.type_name.as_str() == PROGRESS {
            self.progress(incoming, actions);
            return Ok(());
        }
        let Some(incoming) = self.complete(incoming)? else {
            return Ok(());
        };
        self.take(incoming);
        if self.peer == Some(Peer::Foreign) && self.awaited.is_empty() {
            self.judge_first(actions);
        }
        Ok(())
    }

    /// The set that a response ends, with its earlier parts; nothing while more is to come.
    fn complete(&mut self, incoming: Incoming) -> Result<Option<Incoming>, ReceiverError> {
        let (count, whole) = match self.parts.remove(&incoming.type_name) {
            None => (1, incoming),
            Some((count, mut earlier)) => {
                earlier.items.extend(incoming.items);
                earlier.removed.extend(incoming.removed);
                earlier.nonce = incoming.nonce;
                (count + 1, earlier)
            }
        };
        if !whole.nonce.ends_with(MORE) {
            return Ok(Some(whole));
        }
        if count == MAX_PARTS {
            return Err(ReceiverError::Protocol("a set in too many parts"));
        }
        self.parts.insert(whole.type_name.clone(), (count, whole));
        Ok(None)
    }

    /// Holds everything that came so far if the first set does what an operator has to see.
    fn judge_first(&mut self, actions: &mut Vec<ReceiverAction>) {
        let Some(first) = self.first.take() else {
            return;
        };
        let foreign = self.peer == Some(Peer::Foreign);
        if let Err(hold) = self.guard.judge_first(first, foreign) {
            self.held = Some(std::mem::take(&mut self.open));
            actions.push(ReceiverAction::Held(hold));
        }
    }

    /// The peer says marks always or never.
    fn recognise(&mut self, mark: Option<&Checkpoint>) -> Result<(), ReceiverError> {
        let follows_marks = self.types.iter().any(|name| name.as_str() == PROGRESS);
        let peer = match mark {
            Some(_) if follows_marks => Peer::Torii,
            _ => Peer::Foreign,
        };
        match *self.peer.get_or_insert(peer) {
            known if known == peer => Ok(()),
            Peer::Torii => Err(ReceiverError::Protocol(
                "a response without a mark after some with one",
            )),
            Peer::Foreign => Err(ReceiverError::Protocol(
                "a response with a mark after some without one",
            )),
        }
    }

    /// Everything up to the mark was sent before this.
    fn progress(&mut self, incoming: Incoming, actions: &mut Vec<ReceiverAction>) {
        self.open.acks.push(Ack {
            type_name: incoming.type_name,
            nonce: incoming.nonce,
            error: None,
        });
        // A foreign peer answers an unknown type with an empty response: nothing more than that.
        let Some(mark) = incoming.mark.filter(|_| self.peer == Some(Peer::Torii)) else {
            return;
        };
        self.open.mark = Some(mark);
        self.judge_first(actions);
        let complete = std::mem::take(&mut self.open);
        self.held
            .as_mut()
            .unwrap_or(&mut self.ready)
            .append(complete);
    }

    /// Takes a response into the open batch.
    fn take(&mut self, incoming: Incoming) {
        let type_name = incoming.type_name;
        let first = self.answered.insert(type_name.clone());
        let known = self.known.entry(type_name.clone()).or_default();
        let mut change = TypeChange {
            full: first,
            ..TypeChange::default()
        };
        let mut refused = Vec::new();
        let mut present = BTreeSet::new();
        for item in incoming.items {
            match item {
                Item::Good(key, resource) => {
                    present.insert(key.clone());
                    change.upserts.insert(key, *resource);
                }
                Item::Bad { key, reason } => {
                    present.extend(key.clone());
                    refused.push(InvalidResource {
                        type_name: type_name.clone(),
                        key,
                        reason,
                    });
                }
            }
        }
        // A resource without a readable name may be any of those that seem to be missing: then none is.
        let nameless = refused.iter().any(|refused| refused.key.is_none());
        if first && !nameless {
            change.removals.extend(known.difference(&present).cloned());
        }
        // A key in both lists counts as an update (kds §1.6); one that is not held needs no removal.
        change.removals.extend(
            incoming
                .removed
                .into_iter()
                .filter(|key| known.contains(key) && !present.contains(key)),
        );

        if let (true, Some(set)) = (first, &mut self.first) {
            let removed = change.removals.len();
            let brought = &change.upserts;
            self.guard
                .look_at(set, &type_name, known.len(), removed, brought);
            self.awaited.remove(&type_name);
        }
        for key in &change.removals {
            known.remove(key);
        }
        known.extend(change.upserts.keys().cloned());
        self.note_refused(&type_name, &change, &refused);

        self.open.acks.push(Ack {
            error: nack_text(&refused),
            type_name: type_name.clone(),
            nonce: incoming.nonce,
        });
        self.open.refused.extend(refused);
        self.open.add(&type_name, change);
    }

    fn note_refused(
        &mut self,
        type_name: &KindName,
        change: &TypeChange,
        refused: &[InvalidResource],
    ) {
        let keys = self.refused.entry(type_name.clone()).or_default();
        keys.retain(|key| !change.upserts.contains_key(key) && !change.removals.contains(key));
        keys.extend(refused.iter().filter_map(|refused| refused.key.clone()));
    }

    /// A foreign peer has nothing more to say for now.
    fn idle(&mut self) {
        if self.peer != Some(Peer::Foreign) || self.committing.is_some() {
            return;
        }
        // Until the first set is judged nothing of it is stored.
        if self.awaited.is_empty() {
            let complete = std::mem::take(&mut self.open);
            self.held
                .as_mut()
                .unwrap_or(&mut self.ready)
                .append(complete);
        }
    }

    fn accepted(&mut self) {
        self.guard.accept();
        self.first = None;
        self.awaited.clear();
        if let Some(held) = self.held.take() {
            self.ready.append(held);
        }
    }

    /// Asks for the transaction to be stored, or acknowledges at once when there is nothing to store.
    fn commit(&mut self, actions: &mut Vec<ReceiverAction>) {
        if self.committing.is_some() || self.ready.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.ready);
        let reached = batch.mark.is_none() || batch.mark == self.guard.memory().mark;
        if batch.writes_nothing() && batch.refused.is_empty() && reached {
            actions.extend(
                batch
                    .acks
                    .into_iter()
                    .map(|ack| ReceiverAction::Send(ack.into())),
            );
            return;
        }
        let transaction = Transaction {
            memory: self.guard.remember(batch.mark.as_ref()),
            types: batch.types,
            mark: batch.mark,
            refused: batch.refused,
        };
        let told = Transaction {
            types: BTreeMap::new(),
            refused: Vec::new(),
            ..transaction.clone()
        };
        self.committing = Some((batch.acks, told));
        actions.push(ReceiverAction::Commit(transaction));
    }

    fn committed(&mut self, actions: &mut Vec<ReceiverAction>) {
        let Some((acks, transaction)) = self.committing.take() else {
            return;
        };
        self.guard.committed(transaction.memory);
        actions.extend(acks.into_iter().map(|ack| ReceiverAction::Send(ack.into())));
        if std::mem::take(&mut self.postponed) {
            self.retry(actions);
        }
    }

    /// The resend trick (kds §1.6). It acknowledges, so a type whose answer is not stored yet is left alone.
    fn retry(&mut self, actions: &mut Vec<ReceiverAction>) {
        let committing = self.committing.iter().flat_map(|(acks, _)| acks);
        let unanswered: BTreeSet<&KindName> = committing
            .chain(&self.open.acks)
            .chain(&self.ready.acks)
            .chain(self.held.iter().flat_map(|held| &held.acks))
            .map(|ack| &ack.type_name)
            .collect();
        let mut postponed = false;
        for (type_name, keys) in &self.refused {
            let Some(nonce) = self.last_nonces.get(type_name).filter(|_| !keys.is_empty()) else {
                continue;
            };
            if unanswered.contains(type_name) {
                postponed = true;
                continue;
            }
            let names: Vec<String> = keys.iter().map(ToString::to_string).collect();
            actions.push(ReceiverAction::Send(ReceiverRequest {
                type_name: type_name.clone(),
                nonce: nonce.clone(),
                subscribe: names.clone(),
                unsubscribe: names,
                error: None,
            }));
        }
        self.postponed = postponed;
    }
}

fn subscription(type_name: &KindName) -> ReceiverRequest {
    ReceiverRequest {
        type_name: type_name.clone(),
        nonce: String::new(),
        subscribe: vec!["*".to_owned()],
        unsubscribe: Vec::new(),
        error: None,
    }
}

/// Writes the text of a NACK about resources that were not taken; the others of the response are stored (kds §6.4, 2.10).
/// `None`: all were taken.
fn nack_text(refused: &[InvalidResource]) -> Option<String> {
    if refused.is_empty() {
        return None;
    }
    let named: Vec<String> = refused
        .iter()
        .take(NAMED)
        .map(ToString::to_string)
        .collect();
    let more = refused.len().saturating_sub(NAMED);
    let more = if more > 0 {
        format!("; and {more} more")
    } else {
        String::new()
    };
    Some(format!(
        "user error: {} not stored, all others are: {}{more}",
        refused.len(),
        named.join("; ")
    ))
}
