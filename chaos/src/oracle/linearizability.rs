//! Per-key linearizability checker, using the Wing and Gong algorithm with Lowe's cache of visited
//! configurations.
//!
//! Keys are independent registers and linearizability is a local property (Herlihy and Wing), so
//! each key is checked separately.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use crate::oracle::history::{ClientOp, ClientResult, Operation};

/// Maximum number of configurations to visit for one key before it is reported as undecided.
const MAX_CONFIGURATIONS: usize = 2_000_000;

/// Result of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckResult {
    /// Number of keys whose operations are linearizable.
    pub keys: usize,
    /// Number of operations on those keys.
    pub operations: usize,
    /// Number of keys for which the search reached its limit without a result.
    pub undecided: usize,
}

/// An operation in the form used by the search. Values are mapped to integers, and 0 means absent.
#[derive(Clone, Copy, Debug)]
struct Step {
    start: u64,
    end: u64,
    op: RegisterOp,
    /// Whether the operation may never have taken effect.
    optional: bool,
}

#[derive(Clone, Copy, Debug)]
enum RegisterOp {
    Write(usize),
    Swap(usize, usize),
    /// A failed compare-and-swap: the register did not have this value.
    FailedSwap(usize),
    Read(usize),
}

/// Checks that the operations on every key are linearizable.
///
/// # Errors
/// Describes the first key whose operations have no valid order.
pub fn check(operations: &[Operation]) -> Result<CheckResult, String> {
    let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let mut result = CheckResult::default();
    for (key, operations) in keys {
        let steps = to_steps(&operations);
        match search(&steps) {
            Some(true) => {
                result.keys += 1;
                result.operations += steps.len();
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
            None => result.undecided += 1,
        }
    }
    Ok(result)
}

/// Converts operations to steps and narrows down unknown outcomes.
///
/// An unknown write whose value was observed must have happened before that observation. An unknown
/// write that no operation could have observed is dropped.
fn to_steps(operations: &[&Operation]) -> Vec<Step> {
    let mut value_ids: BTreeMap<&str, usize> = BTreeMap::new();
    for operation in operations {
        if let ClientOp::Put(value) | ClientOp::Swap { value, .. } = &operation.action {
            let next = value_ids.len() + 1;
            value_ids.insert(value, next);
        }
    }
    // A value that was never written maps to an integer that no step writes.
    let value_id = |value: &Option<String>| {
        value.as_ref().map_or(0, |value| {
            value_ids.get(value.as_str()).copied().unwrap_or(usize::MAX)
        })
    };
    let mut first_seen: BTreeMap<usize, u64> = BTreeMap::new();
    let mut observe = |value: usize, at: u64| {
        let first = first_seen.entry(value).or_insert(at);
        *first = at.min(*first);
    };
    let mut last_conflict = 0;
    for operation in operations {
        let Some(end) = operation.end else { continue };
        match (&operation.action, &operation.result) {
            (_, ClientResult::Value(value)) => observe(value_id(value), end),
            (ClientOp::Swap { expected, .. }, ClientResult::Done) => {
                observe(value_id(expected), end)
            }
            (_, ClientResult::Conflict) => last_conflict = last_conflict.max(end),
            _ => {}
        }
    }
    let step = |operation: &&&Operation| {
        let op = match (&operation.action, &operation.result) {
            (_, ClientResult::NoEffect) => return None,
            (ClientOp::Put(value), _) => RegisterOp::Write(value_id(&Some(value.clone()))),
            // The delete found the key absent.
            (ClientOp::Delete, ClientResult::Value(value)) => RegisterOp::Read(value_id(value)),
            (ClientOp::Delete, _) => RegisterOp::Write(0),
            (ClientOp::Swap { expected, .. }, ClientResult::Conflict) => {
                RegisterOp::FailedSwap(value_id(expected))
            }
            (ClientOp::Swap { expected, value }, _) => {
                RegisterOp::Swap(value_id(expected), value_id(&Some(value.clone())))
            }
            (ClientOp::Read, ClientResult::Value(value)) => RegisterOp::Read(value_id(value)),
            (ClientOp::Read, _) => return None,
        };
        let mut end = operation.end.unwrap_or(u64::MAX);
        let mut optional = operation.end.is_none();
        if optional
            && let RegisterOp::Write(value) | RegisterOp::Swap(_, value) = op
            && value != 0
        {
            match first_seen.get(&value) {
                Some(observed_at) => {
                    end = *observed_at;
                    optional = false;
                }
                None if operation.start > last_conflict => return None,
                None => {}
            }
        }
        Some(Step {
            start: operation.start,
            end,
            op,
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

/// Search state `(from, linearized, value)`: all steps before `from` and those in `linearized` are
/// linearized, and the register has `value`.
type Configuration = (usize, BTreeSet<usize>, usize);

/// Returns whether a valid order exists, or `None` if the search reached its limit.
fn search(steps: &[Step]) -> Option<bool> {
    let mut visited: HashSet<Configuration> = HashSet::new();
    let mut stack: Vec<Configuration> = vec![(0, BTreeSet::new(), 0)];
    while let Some((from, linearized, value)) = stack.pop() {
        let is_remaining = |index: &usize| !linearized.contains(index);
        // The earliest end of a required step. No step that starts later can come next.
        let bound = (from..steps.len())
            .filter(is_remaining)
            .filter_map(|index| steps.get(index).filter(|step| !step.optional))
            .map(|step| step.end)
            .min();
        let Some(bound) = bound else {
            return Some(true);
        };
        for index in (from..steps.len()).filter(is_remaining) {
            let Some(step) = steps.get(index) else { break };
            if step.start > bound {
                break;
            }
            let Some(next) = apply(step.op, value) else {
                continue;
            };
            let configuration = linearize(from, &linearized, index, next);
            if visited.insert(configuration.clone()) {
                stack.push(configuration);
            }
        }
        if visited.len() > MAX_CONFIGURATIONS {
            return None;
        }
    }
    Some(false)
}

fn linearize(
    from: usize,
    linearized: &BTreeSet<usize>,
    index: usize,
    value: usize,
) -> Configuration {
    let mut linearized = linearized.clone();
    linearized.insert(index);
    let mut from = from;
    while linearized.remove(&from) {
        from += 1;
    }
    (from, linearized, value)
}

/// Returns the register's value after a step, or `None` if the step is not possible with the
/// current value.
fn apply(op: RegisterOp, value: usize) -> Option<usize> {
    match op {
        RegisterOp::Write(new) => Some(new),
        RegisterOp::Swap(expected, new) => (expected == value).then_some(new),
        RegisterOp::FailedSwap(expected) => (expected != value).then_some(value),
        RegisterOp::Read(observed) => (observed == value).then_some(value),
    }
}
