//! Draining: an Envoy ends without cutting a request. PURE.
//!
//! First nobody is to send more: the zone takes the proxy out of what others know, and answers close their connections.
//! New ones are still taken meanwhile, since somebody may not know yet: for as long as a balancer needs to notice, if that was told. When
//! nothing comes any more, or half of the time is over, the listeners close; what is open then has the rest of the time.

use std::collections::BTreeMap;
use std::time::Duration;

/// So long nothing must have come or gone on: others hear of a proxy's end within it.
const QUIET: Duration = Duration::from_secs(1);

/// Work that an Envoy has for its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Load {
    /// Requests that are not answered yet, and connections that carry no HTTP.
    pub(crate) open: u64,
    /// Requests and connections since Envoy's start.
    pub(crate) ever: u64,
}

impl Load {
    /// From Envoy's statistics, `name: value` in lines.
    pub(crate) fn read(statistics: &str) -> Self {
        let mut sums: BTreeMap<(bool, &str), u64> = BTreeMap::new();
        for line in statistics.lines() {
            let Some((name, value)) = line.split_once(": ") else {
                continue;
            };
            let Some((place, what)) = name.rsplit_once('.') else {
                continue;
            };
            let of_listener = place.starts_with("listener.");
            let own = matches!(place, "http.admin" | "listener.admin");
            // A listener's numbers are told for each worker as well.
            let again = place.contains(".worker_") || place.ends_with(".main_thread");
            if own || again || !(of_listener || place.starts_with("http.")) {
                continue;
            }
            let value: u64 = value.trim().parse().unwrap_or_default();
            *sums.entry((of_listener, what)).or_default() += value;
        }
        let sum = |of_listener, what| sums.get(&(of_listener, what)).copied().unwrap_or_default();
        let not_http =
            sum(true, "downstream_cx_active").saturating_sub(sum(false, "downstream_cx_active"));
        Self {
            open: sum(false, "downstream_rq_active") + not_http,
            ever: sum(false, "downstream_rq_total") + sum(true, "downstream_cx_total"),
        }
    }
}

/// The next step of a drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DrainStep {
    /// Look again soon.
    Wait,
    /// Take no more connections, and look again.
    CloseListeners,
    /// End Envoy: this many requests are cut, since the time is over.
    End {
        /// Requests and connections that are open.
        cut: u64,
    },
}

/// The end of one Envoy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Drain {
    /// Longest time for all of it.
    limit: Duration,
    /// Least time for which new connections are taken.
    notice: Duration,
    /// Last time at which something was open or had come, counted from the drain's beginning.
    busy: Duration,
    ever: Option<u64>,
    closed: bool,
}

impl Drain {
    pub(crate) fn new(limit: Duration, notice: Duration) -> Self {
        Self {
            limit,
            notice,
            busy: Duration::ZERO,
            ever: None,
            closed: false,
        }
    }

    /// Decides the next step, `passed` after the drain has begun.
    pub(crate) fn step(&mut self, passed: Duration, load: Load) -> DrainStep {
        if load.open > 0 || self.ever != Some(load.ever) {
            self.busy = passed;
        }
        self.ever = Some(load.ever);
        if passed >= self.limit {
            return DrainStep::End { cut: load.open };
        }
        if passed < self.notice {
            return DrainStep::Wait;
        }
        let quiet = passed.saturating_sub(self.busy) >= QUIET;
        if !self.closed && (quiet || passed >= self.limit / 2) {
            self.closed = true;
            return DrainStep::CloseListeners;
        }
        if quiet {
            return DrainStep::End { cut: 0 };
        }
        DrainStep::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATISTICS: &str = "\
http.admin.downstream_cx_active: 1
http.admin.downstream_rq_active: 1
http.edge.downstream_cx_active: 3
http.edge.downstream_rq_active: 2
http.edge.downstream_rq_total: 40
listener.admin.downstream_cx_active: 1
listener.admin.main_thread.downstream_cx_active: 1
listener.127.0.0.1_8080.downstream_cx_active: 3
listener.127.0.0.1_8080.downstream_cx_total: 7
listener.127.0.0.1_8080.worker_0.downstream_cx_active: 3
listener.127.0.0.1_5432.downstream_cx_active: 4
cluster.x.upstream_cx_active: 9
nonsense
";

    #[test]
    fn connections_without_http_count_as_requests() {
        assert_eq!(Load::read(STATISTICS), Load { open: 6, ever: 47 });
        assert_eq!(Load::read(""), Load::default());
    }

    /// The steps of a drain of 10 s, looked at four times a second.
    fn steps(load: impl Fn(Duration) -> Load) -> Vec<(u128, DrainStep)> {
        steps_after(Duration::ZERO, load)
    }

    fn steps_after(notice: Duration, load: impl Fn(Duration) -> Load) -> Vec<(u128, DrainStep)> {
        let mut drain = Drain::new(Duration::from_secs(10), notice);
        let mut seen = Vec::new();
        for quarter in 0..=40 {
            let passed = Duration::from_millis(250) * quarter;
            let step = drain.step(passed, load(passed));
            if step != DrainStep::Wait {
                seen.push((passed.as_millis(), step));
            }
            if matches!(step, DrainStep::End { .. }) {
                break;
            }
        }
        seen
    }

    #[test]
    fn an_idle_proxy_ends_soon() {
        let idle = Load { open: 0, ever: 5 };
        assert_eq!(
            steps(|_| idle),
            [
                (1000, DrainStep::CloseListeners),
                (1250, DrainStep::End { cut: 0 })
            ]
        );
    }

    #[test]
    fn a_balancer_has_the_time_that_it_needs_to_notice() {
        let idle = |_| Load { open: 0, ever: 5 };
        assert_eq!(
            steps_after(Duration::from_secs(6), idle),
            [
                (6000, DrainStep::CloseListeners),
                (6250, DrainStep::End { cut: 0 })
            ]
        );
        let never = steps_after(Duration::from_secs(60), idle);
        assert_eq!(never, [(10_000, DrainStep::End { cut: 0 })]);
    }

    #[test]
    fn a_slow_answer_is_waited_for() {
        let slow = |passed: Duration| Load {
            open: u64::from(passed < Duration::from_secs(7)),
            ever: 5,
        };
        assert_eq!(
            steps(slow),
            [
                (5000, DrainStep::CloseListeners),
                (7750, DrainStep::End { cut: 0 })
            ]
        );
    }

    #[test]
    fn whoever_does_not_stop_sending_finds_closed_listeners_at_half_time_and_the_end_at_the_limit()
    {
        let busy = |passed: Duration| Load {
            open: 2,
            ever: u64::try_from(passed.as_millis()).unwrap(),
        };
        assert_eq!(
            steps(busy),
            [
                (5000, DrainStep::CloseListeners),
                (10_000, DrainStep::End { cut: 2 })
            ]
        );
    }
}
