//! Decides which process starts, stops or reloads next. Pure.
//!
//! The gateways come first: a proxy starts without waiting for anything, is replaced without closing its ports,
//! and stops before its zone.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::parts::{Arguments, Part};

/// What a part is doing. `arguments` is `None` for a process from before the last reload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Running {
        arguments: Option<Arguments>,
        is_ready: bool,
    },
    /// A proxy is starting its successor.
    Reloading { arguments: Arguments },
    /// `kill_at` is `None` once it has been killed.
    Stopping { kill_at: Option<Instant> },
    Failed {
        arguments: Option<Arguments>,
        restart_at: Instant,
    },
}

impl State {
    /// Returns whether it is ready, and has these arguments.
    pub(crate) fn is_serving(&self, wanted: &Arguments) -> bool {
        matches!(self, Self::Running { arguments: Some(arguments), is_ready: true } if arguments == wanted)
    }

    /// Returns when the decision about it changes by itself.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Stopping { kill_at } => *kill_at,
            Self::Failed { restart_at, .. } => Some(*restart_at),
            Self::Running { .. } | Self::Reloading { .. } => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Start,
    /// Replace a proxy without refusing a connection.
    Reload,
    Stop,
    Kill,
    /// Drop the record of a part that has failed and is no longer wanted.
    Forget,
}

/// Returns the actions that bring `actual` closer to `wanted`.
pub(crate) fn decide(
    wanted: &BTreeMap<Part, Arguments>,
    actual: &BTreeMap<Part, State>,
    now: Instant,
) -> Vec<(Part, Action)> {
    let is_leaving = |part: &Part| actual.contains_key(part) && !wanted.contains_key(part);
    let has_leaving_proxy = actual
        .keys()
        .any(|part| part.is_proxy() && is_leaving(part));
    let zone = actual.get(&Part::Zone).zip(wanted.get(&Part::Zone));
    let has_current_zone = zone.is_some_and(|(state, arguments)| state.is_serving(arguments));

    let mut actions = Vec::new();
    for (part, state) in actual {
        let action = match (state, wanted.get(part)) {
            (State::Stopping { kill_at }, _) if kill_at.is_some_and(|at| at <= now) => Action::Kill,
            (State::Failed { .. }, None) => Action::Forget,
            (State::Running { .. } | State::Reloading { .. }, None) => match part {
                // Each reports its end to the next.
                Part::Zone if has_leaving_proxy => continue,
                Part::Global if is_leaving(&Part::Zone) => continue,
                _ => Action::Stop,
            },
            (
                State::Running {
                    arguments,
                    is_ready,
                },
                Some(wanted),
            ) if arguments.as_ref() != Some(wanted) => {
                if !part.is_proxy() || !is_ready {
                    Action::Stop
                } else if has_current_zone {
                    // A change by the new zone after the reload would end the old Envoy's open streams.
                    Action::Reload
                } else {
                    continue;
                }
            }
            _ => continue,
        };
        actions.push((part.clone(), action));
    }
    for (part, wanted) in wanted {
        let is_due = match actual.get(part) {
            None => true,
            Some(State::Failed {
                arguments,
                restart_at,
            }) => *restart_at <= now || arguments.as_ref() != Some(wanted),
            Some(_) => false,
        };
        // Two Envoys on one port would get each other's connections.
        if is_due && !(part.is_proxy() && has_leaving_proxy) {
            actions.push((part.clone(), Action::Start));
        }
    }
    actions
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn part(name: &str) -> Part {
        match name {
            "global" => Part::Global,
            "zone" => Part::Zone,
            name => {
                let proxy = serde_json::json!({"name": name, "mesh": "default", "tags": {}});
                Part::Proxy(serde_json::from_value(proxy).unwrap())
            }
        }
    }

    /// `actual` has words such as `zone:old`. Returns the actions in the same form.
    fn actions(wanted: &str, actual: &str) -> String {
        let now = Instant::now();
        let current = || Some(Arguments::new());
        let running = |arguments, is_ready| State::Running {
            arguments,
            is_ready,
        };
        let state = |name| match name {
            "ready" => running(current(), true),
            "starting" => running(current(), false),
            "old" => running(None, true),
            "old-starting" => running(None, false),
            "stopping" => State::Stopping { kill_at: None },
            "overdue" => State::Stopping { kill_at: Some(now) },
            _ => State::Failed {
                arguments: current().filter(|_| name != "failed-old"),
                restart_at: now + Duration::from_secs((name != "failed-due").into()),
            },
        };
        let wanted = wanted
            .split_whitespace()
            .map(|name| (part(name), Arguments::new()));
        let actual = actual.split_whitespace().map(|word| {
            let (name, state_name) = word.split_once(':').unwrap();
            (part(name), state(state_name))
        });
        let decided = decide(&wanted.collect(), &actual.collect(), now);
        let words = decided.iter().map(|(part, action)| {
            let text = part.to_string().replace(" node", "");
            format!("{}:{action:?}", text.rsplit(' ').next().unwrap())
        });
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn gateways_start_first_reload_last_and_stop_first() {
        let all = "a global zone";
        for (wanted, actual, expected) in [
            (all, "", "a:Start global:Start zone:Start"),
            (all, "a:ready global:starting zone:ready", ""),
            // A reload.
            (all, "a:old global:old zone:old", "global:Stop zone:Stop"),
            (all, "a:old global:stopping zone:starting", ""),
            (all, "a:old global:starting zone:ready", "a:Reload"),
            (all, "a:old global:ready zone:failed", ""),
            (all, "a:old-starting global:ready zone:failed", "a:Stop"),
            // Failures.
            (
                all,
                "a:failed-due global:failed zone:failed-old",
                "a:Start zone:Start",
            ),
            ("zone", "a:failed zone:ready", "a:Forget"),
            ("b zone", "a:ready zone:ready", "a:Stop"),
            ("b zone", "a:overdue zone:ready", "a:Kill"),
            // The node stops alone for a recovery.
            ("a zone", "a:ready global:ready zone:ready", "global:Stop"),
            ("", "a:ready global:ready zone:ready", "a:Stop"),
            ("", "global:ready zone:ready", "zone:Stop"),
            ("", "global:ready", "global:Stop"),
        ] {
            assert_eq!(actions(wanted, actual), expected, "{wanted} / {actual}");
        }
    }
}
