//! Counts requests, probes of health endpoints and TLS connections by hostname, for the health gate.

use std::collections::{BTreeMap, HashMap};

use torii_api_types::traffic::count_request;
use torii_status_proto::traffic::v1::{Counts, HostEvent, HostSeries, Outcome};

use super::entry::{TrafficEntry, split_series};

/// Number of series in a report that any name may take. Clients choose the names.
const SHARED_SERIES: usize = 2_000;
/// Further series for each route and outcome, so that invented names compete only where they match.
const RESERVED_SERIES: usize = 32;
/// Maximum number of series in a report.
const MAX_SERIES: usize = 10_000;

/// The [`HostEntry::route`] of a connection without a filter chain.
const NO_CHAIN: &str = "no chain";

/// One request, probe or TLS connection.
#[derive(Debug)]
pub(super) struct HostEntry<'a> {
    port: u32,
    event: HostEvent,
    host: &'a str,
    /// The [`TrafficEntry::series`] of a request. For a connection, whether it has a filter chain.
    route: &'a str,
    outcome: Outcome,
    duration_us: Option<u64>,
}

impl<'a> HostEntry<'a> {
    /// Returns `None` for a TCP connection, and if samples are off.
    pub(super) fn of_request(entry: &TrafficEntry<'a>) -> Option<Self> {
        Some(Self {
            host: entry.sample.split('\t').nth(1)?,
            route: entry.series,
            port: split_series(entry.series).0,
            event: if entry.is_health_check() {
                HostEvent::Probe
            } else {
                HostEvent::Request
            },
            outcome: entry.outcome,
            duration_us: entry.duration_us,
        })
    }

    /// Parses the fields of a TLS connection: bytes received, version, flags, port and server name.
    /// Returns `None` if the client never began a handshake, as in the TCP check of a balancer.
    pub(super) fn of_connection(line: &'a str) -> Option<Self> {
        let mut fields = line.strip_suffix('\n')?.splitn(5, '\t');
        let received: u64 = fields.next()?.parse().ok()?;
        let has_version = fields.next()? != "-";
        let has_no_chain = fields.next()?.split(',').any(|flag| flag == "NR");
        // Many clients check the certificate only after the handshake, and then just close.
        let outcome = if received > 0 {
            Outcome::Success
        } else if has_version || has_no_chain {
            Outcome::Failed
        } else {
            return None;
        };
        Some(Self {
            port: fields.next()?.parse().ok()?,
            event: HostEvent::Handshake,
            host: fields.next()?,
            route: if has_no_chain { NO_CHAIN } else { "chain" },
            outcome,
            duration_us: None,
        })
    }

    /// Returns the port and the server name of a connection that names a host and matches no listener.
    pub(super) fn unmatched(&self) -> Option<(u32, &'a str)> {
        (self.route == NO_CHAIN && self.host != "-").then_some((self.port, self.host))
    }
}

/// The counts since the last report.
#[derive(Debug, Default)]
pub(super) struct HostCounts {
    by_port: BTreeMap<(u32, HostEvent), HashMap<String, Counts>>,
    len: usize,
    /// The reserved series in use, by port, outcome and route.
    reserved: BTreeMap<(u32, Outcome, String), usize>,
}

impl HostCounts {
    pub(super) fn count(&mut self, entry: &HostEntry<'_>) {
        let hosts = self.by_port.entry((entry.port, entry.event)).or_default();
        if let Some(counts) = hosts.get_mut(entry.host) {
            count_request(counts, entry.outcome, entry.duration_us);
        } else if self.len < MAX_SERIES {
            if self.len >= SHARED_SERIES {
                let key = (entry.port, entry.outcome, entry.route.to_owned());
                let used = self.reserved.entry(key).or_default();
                if *used == RESERVED_SERIES {
                    return;
                }
                *used += 1;
            }
            self.len += 1;
            let counts = hosts.entry(entry.host.to_owned()).or_default();
            count_request(counts, entry.outcome, entry.duration_us);
        }
    }

    pub(super) fn into_series(self) -> Vec<HostSeries> {
        let mut series = Vec::with_capacity(self.len);
        for ((port, event), hosts) in self.by_port {
            series.extend(hosts.into_iter().map(|(host, counts)| HostSeries {
                port,
                event: event.into(),
                host,
                counts: Some(counts),
            }));
        }
        series
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_fails_if_client_leaves_after_its_hello() {
        for (fields, outcome) in [
            ("70 TLSv1.3 - 443 a.test", Some(Outcome::Success)),
            ("0 TLSv1.3 - 443 a.test", Some(Outcome::Failed)),
            ("0 - NR 443 b.test", Some(Outcome::Failed)),
            ("0 - - 443 -", None),
        ] {
            let line = fields.replace(' ', "\t") + "\n";
            let entry = HostEntry::of_connection(&line);
            assert_eq!(entry.map(|entry| entry.outcome), outcome, "{fields}");
        }
    }

    #[test]
    fn unknown_names_leave_room_for_served_ones() {
        let mut counts = HostCounts::default();
        for index in 0..MAX_SERIES {
            let line = format!("0\t-\tNR\t443\t{index}.test\n");
            counts.count(&HostEntry::of_connection(&line).unwrap());
        }
        counts.count(&HostEntry::of_connection("0\tTLSv1.3\t-\t443\tshop.test\n").unwrap());
        let all = counts.into_series();
        assert_eq!(all.len(), SHARED_SERIES + RESERVED_SERIES + 1);
        assert!(all.iter().any(|series| series.host == "shop.test"));
    }
}
