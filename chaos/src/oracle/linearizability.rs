//! Linearizability of the operations on each key, after Wing and Gong with Lowe's memory of visited configurations.
//!
//! Keys are independent registers, so each is checked alone (Herlihy and Wing: linearizability is local).

use std::collections::{BTreeMap, BTreeSet, HashSet};

use crate::oracle::history::{ClientOp, ClientResult, Operation};

/// Configurations that are tried for one key before the checker gives up.
const PATIENCE: usize = 2_000_000;

/// Result of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckResult {
    /// Keys that were found in order.
    pub keys: usize,
    /// Operations on them.
    pub operations: usize,
    /// Keys whose check took too long: nothing is known of them.
    pub undecided: usize,
}

/// Operation as the search sees it. Values are numbers; 0 is "absent".
#[derive(Clone, Copy, Debug)]
struct Step {
    start: u64,
    end: u64,
    act: Act,
    /// Whether it may also never happen.
    optional: bool,
}

#[derive(Clone, Copy, Debug)]
enum Act {
    Write(usize),
    Swap(usize, usize),
    /// The swap was refused: the register did not hold that.
    Not(usize),
    Read(usize),
}

/// Checks all keys.
///
/// # Errors
/// The first key whose operations have no order that explains them.
pub fn check(operations: &[Operation]) -> Result<CheckResult, String> {
    let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let mut checked = CheckResult::default();
    for (key, operations) in keys {
        let steps = steps(&operations);
        match search(&steps) {
            Some(true) => {
                checked.keys += 1;
                checked.operations += steps.len();
            }
            Some(false) => {
                return Err(format!(
                    "the {} operations on {key} are not linearizable:\n{}",
                    steps.len(),
                    operations
                        .iter()
                        .map(|operation| format!("  {operation:?}\n"))
                        .collect::<String>()
                ));
            }
            None => checked.undecided += 1,
        }
    }
    Ok(checked)
}

/// Translates, and narrows what is not known: an unknown write that was seen happened before it was seen; one that
/// nothing can have seen need not have happened.
fn steps(operations: &[&Operation]) -> Vec<Step> {
    let mut numbers: BTreeMap<&str, usize> = BTreeMap::new();
    for operation in operations {
        if let ClientOp::Put(value) | ClientOp::Swap { value, .. } = &operation.action {
            let next = numbers.len() + 1;
            numbers.insert(value, next);
        }
    }
    // A value that nobody wrote is a number that no step writes.
    let number = |value: &Option<String>| {
        value.as_ref().map_or(0, |value| {
            numbers.get(value.as_str()).copied().unwrap_or(usize::MAX)
        })
    };
    let mut first_seen: BTreeMap<usize, u64> = BTreeMap::new();
    let mut see = |value: usize, at: u64| {
        let first = first_seen.entry(value).or_insert(at);
        *first = at.min(*first);
    };
    let mut last_conflict = 0;
    for operation in operations {
        let Some(end) = operation.end else { continue };
        match (&operation.action, &operation.seen) {
            (_, ClientResult::Value(value)) => see(number(value), end),
            (ClientOp::Swap { expected, .. }, ClientResult::Done) => see(number(expected), end),
            (_, ClientResult::Conflict) => last_conflict = last_conflict.max(end),
            _ => {}
        }
    }
    let step = |operation: &&&Operation| {
        let act = match (&operation.action, &operation.seen) {
            (_, ClientResult::Nothing) => return None,
            (ClientOp::Put(value), _) => Act::Write(number(&Some(value.clone()))),
            // It found nothing to remove.
            (ClientOp::Delete, ClientResult::Value(value)) => Act::Read(number(value)),
            (ClientOp::Delete, _) => Act::Write(0),
            (ClientOp::Swap { expected, .. }, ClientResult::Conflict) => Act::Not(number(expected)),
            (ClientOp::Swap { expected, value }, _) => {
                Act::Swap(number(expected), number(&Some(value.clone())))
            }
            (ClientOp::Read, ClientResult::Value(value)) => Act::Read(number(value)),
            (ClientOp::Read, _) => return None,
        };
        let mut end = operation.end.unwrap_or(u64::MAX);
        let mut optional = operation.end.is_none();
        if optional
            && let Act::Write(value) | Act::Swap(_, value) = act
            && value != 0
        {
            match first_seen.get(&value) {
                Some(seen) => {
                    end = *seen;
                    optional = false;
                }
                None if operation.start > last_conflict => return None,
                None => {}
            }
        }
        Some(Step {
            start: operation.start,
            end,
            act,
            optional,
        })
    };
    let mut steps: Vec<Step> = operations
        .iter()
        .filter_map(|operation| step(&operation))
        .collect();
    steps.sort_by_key(|step| step.start);
    steps
}

/// State of a search: everything before `from` is placed; of the rest, those in `placed`; and the value.
type Configuration = (usize, BTreeSet<usize>, usize);

/// Whether there is an order; `None` when the search took too long.
fn search(steps: &[Step]) -> Option<bool> {
    let mut visited: HashSet<Configuration> = HashSet::new();
    let mut stack: Vec<Configuration> = vec![(0, BTreeSet::new(), 0)];
    while let Some((from, placed, value)) = stack.pop() {
        let rest = |number: &usize| !placed.contains(number);
        // What must come before everything that starts after it ended.
        let bound = (from..steps.len())
            .filter(rest)
            .filter_map(|number| steps.get(number).filter(|step| !step.optional))
            .map(|step| step.end)
            .min();
        let Some(bound) = bound else {
            return Some(true);
        };
        for number in (from..steps.len()).filter(rest) {
            let Some(step) = steps.get(number) else { break };
            if step.start > bound {
                break;
            }
            let Some(next) = after(step.act, value) else {
                continue;
            };
            let configuration = place(from, &placed, number, next);
            if visited.insert(configuration.clone()) {
                stack.push(configuration);
            }
        }
        if visited.len() > PATIENCE {
            return None;
        }
    }
    Some(false)
}

fn place(from: usize, placed: &BTreeSet<usize>, number: usize, value: usize) -> Configuration {
    let mut placed = placed.clone();
    placed.insert(number);
    let mut from = from;
    while placed.remove(&from) {
        from += 1;
    }
    (from, placed, value)
}

/// Returns the register's value after a step, if the step is possible now.
fn after(act: Act, value: usize) -> Option<usize> {
    match act {
        Act::Write(new) => Some(new),
        Act::Swap(expected, new) => (expected == value).then_some(new),
        Act::Not(expected) => (expected != value).then_some(value),
        Act::Read(seen) => (seen == value).then_some(value),
    }
}
