//! State machine for draining Envoy without interrupting requests. Pure: no I/O, clock or
//! randomness.
//!
//! First, the zone removes the proxy from other proxies' endpoints, and Envoy closes connections
//! after each response. Envoy still accepts new connections for at least the minimum drain time,
//! because clients and load balancers may not have noticed yet. The listeners close once traffic
//! stops or half of the drain time has elapsed. Open requests get the remaining time.

use std::collections::BTreeMap;
use std::time::Duration;

/// Idle time after which the proxy counts as drained. Other proxies learn of a shutdown within this
/// time.
const IDLE_PERIOD: Duration = Duration::from_secs(1);

/// Envoy's downstream request and connection counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DownstreamLoad {
    /// Active HTTP requests plus active non-HTTP connections.
    pub(crate) active: u64,
    /// Total requests, connections and datagrams since Envoy started.
    pub(crate) total: u64,
}

impl DownstreamLoad {
    /// Parses Envoy's `name: value` statistics.
    pub(crate) fn parse(statistics: &str) -> Self {
        let sums = Sums::parse(statistics);
        Self {
            active: sums.http("downstream_rq_active") + sums.not_http(),
            total: sums.http("downstream_rq_total")
                + sums.listeners("downstream_cx_total")
                + sums.datagrams,
        }
    }
}

/// The connections of an Envoy that it cannot ask to reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenConnections {
    /// Upgraded HTTP connections.
    pub web_sockets: u64,
    /// Connections to TCP and TLS listeners.
    pub tcp: u64,
}

impl OpenConnections {
    /// Selects the statistics that [`Self::parse`] needs.
    pub const FILTER: &str = "downstream_cx_(upgrades_)?active$";

    /// Parses Envoy's `name: value` statistics.
    pub fn parse(statistics: &str) -> Self {
        let sums = Sums::parse(statistics);
        Self {
            web_sockets: sums.http("downstream_cx_upgrades_active"),
            tcp: sums.not_http(),
        }
    }
}

/// Statistics, summed over all listeners or all HTTP connection managers except those of the admin API.
#[derive(Default)]
struct Sums<'a> {
    /// By whether it is that of listeners, and its name.
    values: BTreeMap<(bool, &'a str), u64>,
    /// A UDP session lasts until it times out, so only datagrams count.
    datagrams: u64,
}

impl<'a> Sums<'a> {
    fn parse(statistics: &'a str) -> Self {
        let mut sums = Self::default();
        for line in statistics.lines() {
            let Some((name, value)) = line.split_once(": ") else {
                continue;
            };
            let Some((scope, stat)) = name.rsplit_once('.') else {
                continue;
            };
            let is_listener = scope.starts_with("listener.");
            let is_admin = matches!(scope, "http.admin" | "listener.admin");
            // Listener statistics are repeated per worker.
            let is_per_thread = scope.contains(".worker_") || scope.ends_with(".main_thread");
            let value: u64 = value.trim().parse().unwrap_or_default();
            if stat == "downstream_sess_rx_datagrams" {
                sums.datagrams += value;
            }
            if is_admin || is_per_thread || !(is_listener || scope.starts_with("http.")) {
                continue;
            }
            *sums.values.entry((is_listener, stat)).or_default() += value;
        }
        sums
    }

    fn http(&self, stat: &'a str) -> u64 {
        self.values.get(&(false, stat)).copied().unwrap_or_default()
    }

    fn listeners(&self, stat: &'a str) -> u64 {
        self.values.get(&(true, stat)).copied().unwrap_or_default()
    }

    fn not_http(&self) -> u64 {
        let all = self.listeners("downstream_cx_active");
        all.saturating_sub(self.http("downstream_cx_active"))
    }
}

/// The next action of a drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DrainStep {
    /// Poll again.
    Wait,
    /// Close the listeners, then poll again.
    CloseListeners,
    /// Stop Envoy.
    Stop {
        /// Requests and connections that are interrupted because the drain timed out.
        interrupted: u64,
    },
}

/// The state of one Envoy's drain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Drain {
    /// Maximum duration of the drain.
    timeout: Duration,
    /// Minimum time to keep accepting connections.
    min_drain_time: Duration,
    /// Time of the last activity, measured from the start of the drain.
    last_activity: Duration,
    last_total: Option<u64>,
    listeners_closed: bool,
}

impl Drain {
    pub(crate) fn new(timeout: Duration, min_drain_time: Duration) -> Self {
        Self {
            timeout,
            min_drain_time,
            last_activity: Duration::ZERO,
            last_total: None,
            listeners_closed: false,
        }
    }

    /// Starts the drain of an Envoy whose listeners are closed, because another one has its ports.
    pub(crate) fn with_closed_listeners(timeout: Duration) -> Self {
        Self {
            listeners_closed: true,
            ..Self::new(timeout, Duration::ZERO)
        }
    }

    /// Shortens the drain, so that it ends at the latest this long after its start.
    pub(crate) fn end_by(&mut self, elapsed: Duration) {
        self.timeout = self.timeout.min(elapsed);
    }

    /// Returns the next action, given the time since the drain started.
    pub(crate) fn step(&mut self, elapsed: Duration, load: DownstreamLoad) -> DrainStep {
        if load.active > 0 || self.last_total != Some(load.total) {
            self.last_activity = elapsed;
        }
        self.last_total = Some(load.total);
        if elapsed >= self.timeout {
            return DrainStep::Stop {
                interrupted: load.active,
            };
        }
        if elapsed < self.min_drain_time {
            return DrainStep::Wait;
        }
        let idle = elapsed.saturating_sub(self.last_activity) >= IDLE_PERIOD;
        if !self.listeners_closed && (idle || elapsed >= self.timeout / 2) {
            self.listeners_closed = true;
            return DrainStep::CloseListeners;
        }
        if idle {
            return DrainStep::Stop { interrupted: 0 };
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
http.edge.downstream_cx_upgrades_active: 1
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
    fn datagrams_count_as_activity_but_not_as_active() {
        let load = DownstreamLoad::parse("udp.edge.downstream_sess_rx_datagrams: 5\n");
        assert_eq!((load.active, load.total), (0, 5));
    }

    #[test]
    fn non_http_connections_count_as_active() {
        assert_eq!(
            DownstreamLoad::parse(STATISTICS),
            DownstreamLoad {
                active: 6,
                total: 47
            }
        );
        let open = OpenConnections::parse(STATISTICS);
        assert_eq!((open.web_sockets, open.tcp), (1, 4));
        assert_eq!(DownstreamLoad::parse(""), DownstreamLoad::default());
    }

    /// Returns the actions of a 10 s drain that is polled every 250 ms.
    fn steps(load: impl Fn(Duration) -> DownstreamLoad) -> Vec<(u128, DrainStep)> {
        steps_with_min_drain(Duration::ZERO, load)
    }

    fn steps_with_min_drain(
        min_drain_time: Duration,
        load: impl Fn(Duration) -> DownstreamLoad,
    ) -> Vec<(u128, DrainStep)> {
        let mut drain = Drain::new(Duration::from_secs(10), min_drain_time);
        let mut actions = Vec::new();
        for quarter in 0..=40 {
            let elapsed = Duration::from_millis(250) * quarter;
            let step = drain.step(elapsed, load(elapsed));
            if step != DrainStep::Wait {
                actions.push((elapsed.as_millis(), step));
            }
            if matches!(step, DrainStep::Stop { .. }) {
                break;
            }
        }
        actions
    }

    #[test]
    fn idle_proxy_stops_quickly() {
        let idle = DownstreamLoad {
            active: 0,
            total: 5,
        };
        assert_eq!(
            steps(|_| idle),
            [
                (1000, DrainStep::CloseListeners),
                (1250, DrainStep::Stop { interrupted: 0 })
            ]
        );
    }

    #[test]
    fn listeners_stay_open_for_min_drain_time() {
        let idle = |_| DownstreamLoad {
            active: 0,
            total: 5,
        };
        assert_eq!(
            steps_with_min_drain(Duration::from_secs(6), idle),
            [
                (6000, DrainStep::CloseListeners),
                (6250, DrainStep::Stop { interrupted: 0 })
            ]
        );
        let timed_out = steps_with_min_drain(Duration::from_secs(60), idle);
        assert_eq!(timed_out, [(10_000, DrainStep::Stop { interrupted: 0 })]);
    }

    #[test]
    fn drain_waits_for_slow_request() {
        let slow = |elapsed: Duration| DownstreamLoad {
            active: u64::from(elapsed < Duration::from_secs(7)),
            total: 5,
        };
        assert_eq!(
            steps(slow),
            [
                (5000, DrainStep::CloseListeners),
                (7750, DrainStep::Stop { interrupted: 0 })
            ]
        );
    }

    #[test]
    fn busy_proxy_closes_listeners_at_half_time_and_stops_at_timeout() {
        let busy = |elapsed: Duration| DownstreamLoad {
            active: 2,
            total: u64::try_from(elapsed.as_millis()).unwrap(),
        };
        assert_eq!(
            steps(busy),
            [
                (5000, DrainStep::CloseListeners),
                (10_000, DrainStep::Stop { interrupted: 2 })
            ]
        );
    }
}
