//! PURE: a backup replaces the state, in steps: parts are laid aside first, then all of them become the state at once.

use std::sync::Arc;

use imbl::OrdMap;
use torii_resource::{ResourceKey, Revision};

use super::{AppliedCommand, Effect, done};
use crate::error::Error;
use crate::state::audit::AuditRecord;
use crate::state::command::{LogCommand, RestoreStep};
use crate::state::digest::Digest;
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
            let staged = staged(state.staged.clone(), *restore, *part)?;
            state.staged = Some(match staged {
                // Sent again.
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
                // Another restore may have begun in between: that one is not touched.
                staged.restore == *restore && staged.parts == *parts
            });
            let Some(staged) = staged else {
                return Err(Error::Refused(
                    "the backup has not arrived whole, or another one is being restored".into(),
                ));
            };
            if *epoch <= state.epoch {
                return Err(Error::Refused(format!(
                    "a restore needs an epoch after {}, not {epoch}",
                    state.epoch
                )));
            }
            state.staged = None;
            state.epoch = *epoch;
            state.revision = Revision(state.revision.0.max(after.0)).next();
            let kept = keep.iter().map(|key| (key, state.resources.get(key)));
            let mut resources = staged.resources;
            for (key, kept) in kept {
                match kept {
                    Some(kept) => resources.insert(key.clone(), Arc::clone(kept)),
                    None => resources.remove(key),
                };
            }
            replace(state, resources);
            state.trail.append(AuditRecord {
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
    Ok(done(state, effect))
}

fn replace(state: &mut State, resources: OrdMap<ResourceKey, Arc<torii_resource::Resource>>) {
    state.resources = ResourceSet::default();
    for (_, resource) in resources {
        state.resources.put(resource);
    }
}

/// Returns the parts that have arrived before this one; part 0 of a new restore begins anew.
fn staged(before: Option<Staged>, restore: u64, part: u32) -> Result<Staged, Error> {
    match before {
        Some(staged) if staged.restore == restore && staged.parts >= part => Ok(staged),
        _ if part == 0 => Ok(Staged {
            restore,
            parts: 0,
            resources: OrdMap::new(),
        }),
        _ => Err(Error::Refused(format!(
            "part {part} of the backup came before others, or another one is being restored: begin anew"
        ))),
    }
}

#[cfg(test)]
mod tests {

    use jiff::Timestamp;
    use torii_resource::{Resource, Stamp};

    use super::*;
    use crate::state::apply::tests::{After, apply};
    use crate::state::command::Task;

    fn resource(name: &str) -> Resource {
        Resource {
            key: ResourceKey::new("Mesh", "", name),
            labels: [].into(),
            spec: name.to_owned().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }

    fn run(state: &State, step: RestoreStep) -> Result<After, Error> {
        let command = LogCommand {
            time: Timestamp::UNIX_EPOCH,
            node: 1,
            task: Task::Restore(step),
            once: None,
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
    fn a_backup_becomes_the_state_at_once_with_a_new_epoch() {
        let mut state = State::default();
        state.resources.put(Arc::new(resource("old")));
        state.revision = Revision(5);
        let before = state.digest();
        for step in [stage(1, 0, "a"), stage(1, 0, "a"), stage(1, 1, "b")] {
            let applied = run(&state, step).unwrap();
            assert_eq!(applied.effect, Effect::None);
            state = applied.state;
            assert_eq!(state.digest(), before, "nobody sees what is laid aside");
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
        let record = applied.state.trail.records().next_back().unwrap();
        assert_eq!(
            (record.by.as_str(), record.note.as_str()),
            ("ann", "from a backup")
        );
    }

    #[test]
    fn a_part_that_is_missing_or_of_another_restore_is_refused() {
        let state = run(&State::default(), stage(1, 0, "a")).unwrap().state;
        assert!(run(&state, stage(1, 2, "c")).is_err());
        assert!(run(&state, stage(2, 1, "c")).is_err());
        let state = run(&state, stage(2, 0, "c")).unwrap().state;
        assert!(run(&state, install(1, 1, 2)).is_err());
        assert!(run(&state, install(2, 1, 2)).is_ok());
    }
}
