//! Restores a backup in steps: its parts are staged first, then installed atomically as the new
//! state.

use std::sync::Arc;

use imbl::OrdMap;
use torii_core::{ResourceKey, Revision};

use super::{AppliedCommand, Effect, applied_command};
use crate::error::Error;
use crate::state::audit::AuditRecord;
use crate::state::command::{LogCommand, RestoreStep};
use crate::state::digest::Digest;
use crate::state::idempotency::IdempotencyCache;
use crate::state::resources::ResourceSet;
use crate::state::{Staged, State};

pub(super) fn apply(
    state: &mut State,
    command: &LogCommand,
    step: &RestoreStep,
) -> Result<AppliedCommand, Error> {
    let effect = match step {
        RestoreStep::Stage {
            restore,
            part,
            resources,
        } => {
            let staged = staged_before(state.staged.clone(), *restore, *part)?;
            state.staged = Some(match staged {
                // Duplicate of a part that is already staged.
                Staged { parts, .. } if parts > *part => staged,
                mut staged => {
                    for resource in resources {
                        let key: ResourceKey = resource.key.clone();
                        staged.resources.insert(key, Arc::new(resource.clone()));
                    }
                    staged.parts += 1;
                    staged
                }
            });
            Effect::None
        }
        RestoreStep::Install {
            restore,
            parts,
            epoch,
            after,
            keep,
            by,
            note,
        } => {
            let staged = state.staged.clone().filter(|staged| {
                // Another restore may have started in the meantime. Leave that one alone.
                staged.restore == *restore && staged.parts == *parts
            });
            let Some(staged) = staged else {
                return Err(Error::Rejected(
                    "the backup upload is incomplete, or another restore is in progress".into(),
                ));
            };
            if *epoch <= state.epoch {
                return Err(Error::Rejected(format!(
                    "invalid restore epoch: must be greater than {}, got {epoch}",
                    state.epoch
                )));
            }
            state.staged = None;
            // The restore discards these writes, so a retry must apply them again.
            state.idempotency_cache = IdempotencyCache::default();
            state.epoch = *epoch;
            state.revision = Revision(state.revision.0.max(after.0)).next();
            let preserved = keep.iter().map(|key| (key, state.resources.get(key)));
            let mut resources = staged.resources;
            for (key, preserved) in preserved {
                match preserved {
                    Some(preserved) => resources.insert(key.clone(), Arc::clone(preserved)),
                    None => resources.remove(key),
                };
            }
            replace_resources(state, resources);
            state.audit_log.append(AuditRecord {
                revision: state.revision,
                time: command.time,
                by: by.clone(),
                node: command.node,
                changes: Vec::new(),
                note: note.clone(),
                chain: Digest::default(),
            });
            Effect::Replaced
        }
    };
    Ok(applied_command(state, effect))
}

fn replace_resources(state: &mut State, resources: OrdMap<ResourceKey, Arc<torii_core::Resource>>) {
    state.resources = ResourceSet::default();
    for (_, resource) in resources {
        state.resources.put(resource);
    }
}

/// Returns the staged parts that precede `part`. Part 0 of a new restore starts from scratch.
fn staged_before(before: Option<Staged>, restore: u64, part: u32) -> Result<Staged, Error> {
    match before {
        Some(staged) if staged.restore == restore && staged.parts >= part => Ok(staged),
        _ if part == 0 => Ok(Staged {
            restore,
            parts: 0,
            resources: OrdMap::new(),
        }),
        _ => Err(Error::Rejected(format!(
            "backup part {part} arrived out of order, or another restore is in progress: restart the restore"
        ))),
    }
}

#[cfg(test)]
mod tests {

    use jiff::Timestamp;
    use torii_core::{Resource, Stamp};

    use super::*;
    use crate::state::apply::tests::{ApplyResult, apply};
    use crate::state::command::IdempotencyKey;
    use crate::state::command::{Committed, Task};

    fn resource(name: &str) -> Resource {
        Resource {
            key: ResourceKey::new("Mesh", "", name),
            labels: [].into(),
            spec: name.to_owned().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }

    fn run(state: &State, step: RestoreStep) -> Result<ApplyResult, Error> {
        let command = LogCommand {
            time: Timestamp::UNIX_EPOCH,
            node: 1,
            task: Task::Restore(step),
            idempotency_key: None,
        };
        apply(state, &command)
    }

    fn stage(restore: u64, part: u32, name: &str) -> RestoreStep {
        RestoreStep::Stage {
            restore,
            part,
            resources: vec![resource(name)],
        }
    }

    fn install(restore: u64, parts: u32, epoch: u64) -> RestoreStep {
        RestoreStep::Install {
            restore,
            parts,
            epoch,
            after: Revision(70),
            keep: vec![ResourceKey::new("Mesh", "", "old")],
            by: "ann".into(),
            note: "from a backup".into(),
        }
    }

    #[test]
    fn install_replaces_state_atomically_with_new_epoch() {
        let mut state = State::default();
        state.resources.put(Arc::new(resource("old")));
        state.revision = Revision(5);
        let before = state.digest();
        for step in [stage(1, 0, "a"), stage(1, 0, "a"), stage(1, 1, "b")] {
            let applied = run(&state, step).unwrap();
            assert_eq!(applied.effect, Effect::None);
            state = applied.state;
            assert_eq!(state.digest(), before, "staged parts must not be visible");
        }
        assert!(run(&state, install(1, 3, 2)).is_err());
        assert!(run(&state, install(1, 2, 1)).is_err());
        let applied = run(&state, install(1, 2, 2)).unwrap();
        assert_eq!(applied.effect, Effect::Replaced);
        assert_eq!(applied.committed.revision, Revision(71));
        let names: Vec<&str> = applied
            .state
            .resources
            .iter()
            .map(|resource| resource.key.name.as_str())
            .collect();
        assert_eq!(names, ["a", "b", "old"]);
        assert_eq!((applied.state.epoch, &applied.state.staged), (2, &None));
        let record = applied.state.audit_log.records().next_back().unwrap();
        assert_eq!(
            (record.by.as_str(), record.note.as_str()),
            ("ann", "from a backup")
        );
    }

    #[test]
    fn rejects_missing_part_or_part_of_other_restore() {
        let state = run(&State::default(), stage(1, 0, "a")).unwrap().state;
        assert!(run(&state, stage(1, 2, "c")).is_err());
        assert!(run(&state, stage(2, 1, "c")).is_err());
        let state = run(&state, stage(2, 0, "c")).unwrap().state;
        assert!(run(&state, install(1, 1, 2)).is_err());
        assert!(run(&state, install(2, 1, 2)).is_ok());
    }

    #[test]
    fn install_forgets_results_of_discarded_writes() {
        let key = IdempotencyKey::new("once", &[b"put"]).unwrap();
        let committed = Committed {
            revision: Revision(5),
            outcomes: Vec::new(),
        };
        let mut state = State::default();
        state.idempotency_cache.insert(&key, &committed);
        let staged = run(&state, stage(1, 0, "a")).unwrap().state;
        assert_eq!(staged.idempotency_cache.find(&key), Ok(Some(committed)));
        let restored = run(&staged, install(1, 1, 2)).unwrap().state;
        assert_eq!(restored.idempotency_cache.find(&key), Ok(None));
    }
}
