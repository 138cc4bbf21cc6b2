//! The merged picture of all zones, as this node knows it. PURE: reports go in, documents come out.
//!
//! May not guess: a zone that nobody has heard of is unknown, never fine.

use std::collections::BTreeMap;

use jiff::Timestamp;
use torii_api_types::status as document;
use torii_auth::Validity;
use torii_kds::kuma::ZoneInstanceId;
use torii_proto::torii::status::v1::{
    NodeStatus, Problem, ProxyReport, Severity, ZoneReport, ZoneState,
};

/// Whether it is the same zone that comes back: its process, or its folder at the same address. Kuma zones cannot be told
/// apart; theirs is the newer stream.
pub(crate) fn is_same(one: Option<&ZoneInstanceId>, other: Option<&ZoneInstanceId>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => {
            one.instance == other.instance
                || (&one.folder, one.address) == (&other.folder, other.address)
        }
        (None, None) => true,
        _ => false,
    }
}

/// A zone's connection to this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connection {
    /// Tells it from the zone's other connections to this node.
    pub(crate) number: u64,
    /// `torii` or `kuma`.
    pub(crate) kind: &'static str,
    /// The zone's version, as it says.
    pub(crate) version: String,
    /// Whether the zone proved its name.
    pub(crate) authenticated: bool,
    /// Since when, in milliseconds since 1970.
    pub(crate) at_unix_ms: u64,
    /// Process of the zone, if it is Torii's.
    pub(crate) process: Option<ZoneInstanceId>,
    /// Validity of the zone's token.
    pub(crate) token: Option<Validity>,
}

/// The end of a zone's connection, or a refusal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disconnect<'a> {
    pub(crate) reason: &'a str,
    /// In milliseconds since 1970.
    pub(crate) at_unix_ms: u64,
}

/// A zone that connects, or has connected, to this node.
#[derive(Clone, Debug, Default)]
struct OwnZone {
    connection: u64,
    state: ZoneState,
    /// By type: the words with which the zone refused what was sent last.
    refused: BTreeMap<String, String>,
    /// Counts the refusals of other zones with the name.
    rivals: u64,
    /// Value of the counter at the latest change.
    changed: u64,
}

/// Soft state of all zones: of those connected here, and of those that other nodes tell about.
#[derive(Clone, Debug, Default)]
pub(crate) struct StatusAggregate {
    own: BTreeMap<String, OwnZone>,
    /// Grows with every change of `own`.
    counter: u64,
    others: BTreeMap<String, BTreeMap<String, ZoneState>>,
    /// Whether each other node that was ever heard of is heard of now.
    heard: BTreeMap<String, bool>,
}

impl StatusAggregate {
    /// A zone's stream opened here. Returns whether it is the newest: an older one may come here late.
    pub(crate) fn connected(&mut self, zone: &str, connection: Connection) -> bool {
        let known = self.own.get(zone).map(|own| own.connection);
        if known.is_some_and(|newest| newest > connection.number) {
            return false;
        }
        let own = self.change(zone);
        if connection.kind == "kuma" {
            // It tells nothing, and what it told as Torii's is not so any more.
            own.state.report = None;
        }
        own.connection = connection.number;
        connection.kind.clone_into(&mut own.state.kind);
        own.state.connected = true;
        own.state.authenticated = connection.authenticated;
        own.state.connected_at_unix_ms = connection.at_unix_ms;
        own.state.process = connection
            .process
            .map(|process| process.to_string())
            .unwrap_or_default();
        let token = connection.token.as_ref();
        own.state.token_from_unix_s = token.map_or(0, |token| token.from.as_second());
        own.state.token_until_unix_s = token.map_or(0, |token| token.until.as_second());
        own.state.ended.clear();
        // A Torii zone says it in its reports too; a Kuma zone has none.
        own.state.report.get_or_insert_default().version = connection.version;
        // Every stream starts with everything: what was refused before is refused again, or is taken.
        own.refused.clear();
        true
    }

    /// Another zone with the name, at this address, was refused. Returns the number of the refusal, and whether it is news.
    pub(crate) fn rival(&mut self, zone: &str, address: &str) -> (u64, bool) {
        let known = self
            .own
            .get(zone)
            .is_some_and(|own| own.state.rival == address);
        let own = if known {
            self.own.entry(zone.to_owned()).or_default()
        } else {
            self.change(zone)
        };
        own.rivals += 1;
        address.clone_into(&mut own.state.rival);
        (own.rivals, !known)
    }

    /// Nobody with the name was refused since the refusal of this number. Returns whether that changes anything.
    pub(crate) fn no_rival(&mut self, zone: &str, number: u64) -> bool {
        let last = self.own.get(zone).is_some_and(|own| own.rivals == number);
        if last {
            self.change(zone).state.rival.clear();
        }
        last
    }

    /// Another process with the zone's name that is connected to another node, and was so before this one came here. Of two
    /// that came at the same moment one is the first for both nodes.
    pub(crate) fn elsewhere(
        &self,
        zone: &str,
        process: Option<&ZoneInstanceId>,
    ) -> Option<ZoneInstanceId> {
        let place = |state: &ZoneState| (state.connected_at_unix_ms, state.process.clone());
        let here = self.own.get(zone).map(|own| &own.state);
        let here = here.filter(|state| {
            state.connected && is_same(state.process.parse().ok().as_ref(), process)
        });
        let told = self.others.values().filter_map(|zones| zones.get(zone));
        told.filter(|state| state.connected)
            .filter(|state| here.is_none_or(|here| place(state) < place(here)))
            .filter_map(|state| state.process.parse().ok())
            .find(|present| !is_same(Some(present), process))
    }

    /// A zone does not take some resources of a type.
    pub(crate) fn refused(&mut self, zone: &str, type_name: &str, message: &str) {
        let refused = &mut self.change(zone).refused;
        refused.insert(type_name.to_owned(), message.to_owned());
    }

    /// A zone has taken what was sent of a type. Returns whether that changes anything.
    pub(crate) fn taken(&mut self, zone: &str, type_name: &str) -> bool {
        let refused = |own: &OwnZone| own.refused.contains_key(type_name);
        self.own.get(zone).is_some_and(refused)
            && self.change(zone).refused.remove(type_name).is_some()
    }

    /// A connection of a zone ended, and why; what the zone told last stays, marked as not connected, unless it has come back
    /// on a newer one. Returns whether that changes anything.
    pub(crate) fn disconnected(&mut self, zone: &str, number: u64, end: Disconnect<'_>) -> bool {
        let current = |own: &OwnZone| own.connection == number && own.state.connected;
        let ended = self.own.get(zone).is_some_and(current);
        if ended {
            self.change(zone).state.connected = false;
            self.turned_away(zone, end);
        }
        ended
    }

    /// A zone that is known by a token of its own was not let in. Returns whether that changes anything.
    pub(crate) fn turned_away(&mut self, zone: &str, end: Disconnect<'_>) -> bool {
        let known = self.own.get(zone).map(|own| &own.state);
        if known.is_some_and(|state| state.connected || state.ended == end.reason) {
            return false;
        }
        let state = &mut self.change(zone).state;
        end.reason.clone_into(&mut state.ended);
        state.ended_at_unix_ms = end.at_unix_ms;
        true
    }

    /// A zone reports; a partial report changes only what it names.
    pub(crate) fn report(&mut self, zone: &str, report: ZoneReport) {
        let state = &mut self.change(zone).state;
        state.report = Some(merge(state.report.take(), report));
    }

    /// Another node tells of its zones.
    pub(crate) fn peer(&mut self, told: NodeStatus) {
        self.heard.insert(told.node.clone(), true);
        let zones = self.others.entry(told.node).or_default();
        if told.full {
            zones.clear();
        }
        for zone in told.zones {
            zones.insert(zone.zone.clone(), zone);
        }
    }

    /// Another node is not heard of any more: its zones are unknown until somebody tells of them.
    pub(crate) fn peer_lost(&mut self, node: &str) {
        self.others.remove(node);
        self.heard.insert(node.to_owned(), false);
    }

    /// Another node is no member any more, and nothing that it told counts.
    pub(crate) fn forget(&mut self, node: &str) {
        self.others.remove(node);
        self.heard.remove(node);
    }

    /// Whether this node hears of another; `None` = it never did, nor failed to.
    pub(crate) fn hears(&self, node: &str) -> Option<bool> {
        self.heard.get(node).copied()
    }

    /// Returns what this node tells another: those of its own zones that have changed since the counter had this value (0:
    /// all), and its value now.
    pub(crate) fn own_since(&self, counter: u64) -> (u64, Vec<ZoneState>) {
        let changed = self.own.values().filter(|own| own.changed > counter);
        (self.counter, changed.map(OwnZone::told).collect())
    }

    /// Zones by name, each from the node with its newest connection: those that are connected, and those of these names
    /// (of Zone resources), told of or not.
    pub(crate) fn zones<'a>(
        &self,
        this: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Vec<document::ReportedZone> {
        let mut zones: BTreeMap<&str, Option<(&str, ZoneState)>> =
            names.map(|name| (name, None)).collect();
        // Another node may have turned it away since.
        let mut ended: BTreeMap<String, (u64, String)> = BTreeMap::new();
        let own = self.own.iter();
        let own = own.map(|(zone, own)| (this, zone, own.told()));
        let others = self.others.iter().flat_map(|(node, told)| {
            let told = told.iter();
            told.map(|(zone, state)| (node.as_str(), zone, state.clone()))
        });
        for (node, zone, state) in own.chain(others) {
            let end = (state.ended_at_unix_ms, state.ended.clone());
            let latest = ended.entry(zone.clone()).or_default();
            *latest = end.max(std::mem::take(latest));
            let known = zones.get(zone.as_str());
            let newer = match known {
                Some(Some((_, known))) => age(known) < age(&state),
                Some(None) => true,
                // Its Zone resource was deleted.
                None => state.connected,
            };
            if newer {
                zones.insert(zone, Some((node, state)));
            }
        }
        let document = |(name, told): (&str, Option<(&str, ZoneState)>)| match told {
            Some((node, mut state)) => {
                if let Some((at, reason)) = ended.remove(name).filter(|_| !state.connected) {
                    (state.ended_at_unix_ms, state.ended) = (at, reason);
                }
                zone_document(node, state)
            }
            None => unknown_zone(name),
        };
        zones.into_iter().map(document).collect()
    }

    fn change(&mut self, zone: &str) -> &mut OwnZone {
        self.counter += 1;
        let own = self.own.entry(zone.to_owned()).or_default();
        own.changed = self.counter;
        zone.clone_into(&mut own.state.zone);
        own
    }
}

impl OwnZone {
    /// The zone's state, with what it refuses among its problems.
    fn told(&self) -> ZoneState {
        let mut state = self.state.clone();
        if !state.rival.is_empty() {
            let here: Result<ZoneInstanceId, _> = state.process.parse();
            let here = here.map_or_else(
                |_| "elsewhere".to_owned(),
                |it| format!("at {}", it.address),
            );
            let problem = Problem {
                kind: "Zone".to_owned(),
                name: state.zone.clone(),
                reason: format!(
                    "there are two zones of this name: one {here}, which is followed, and one at {}, which is refused; give \
                     each a name and a token of its own",
                    state.rival
                ),
                // Whoever asks at the place of the second one gets what it had before, or nothing.
                severity: Severity::Degraded.into(),
                ..Problem::default()
            };
            state.report.get_or_insert_default().problems.push(problem);
        }
        if !self.refused.is_empty() {
            let refused = self.refused.iter().map(|(type_name, message)| Problem {
                kind: type_name.clone(),
                reason: format!("refused by the zone: {message}"),
                severity: Severity::Degraded.into(),
                ..Problem::default()
            });
            let report = state.report.get_or_insert_default();
            report.problems.extend(refused);
        }
        state
    }
}

/// Connected beats not connected, then the newer connection.
fn age(state: &ZoneState) -> (bool, u64) {
    (state.connected, state.connected_at_unix_ms)
}

fn merge(known: Option<ZoneReport>, mut new: ZoneReport) -> ZoneReport {
    new.proxies.sort_by(|one, other| one.id.cmp(&other.id));
    let Some(known) = known.filter(|_| !new.full) else {
        return new;
    };
    // In place and in order of their ids: most reports name a few of many.
    let mut proxies = known.proxies;
    let find = |proxies: &[ProxyReport], id: &str| {
        proxies.binary_search_by(|proxy| proxy.id.as_str().cmp(id))
    };
    for id in &new.gone {
        if let Ok(at) = find(&proxies, id) {
            proxies.remove(at);
        }
    }
    for proxy in new.proxies {
        match find(&proxies, &proxy.id) {
            Ok(at) => proxies[at] = proxy,
            Err(at) => proxies.insert(at, proxy),
        }
    }
    new.proxies = proxies;
    new.gone = Vec::new();
    new.full = true;
    new
}

fn unknown_zone(name: &str) -> document::ReportedZone {
    document::ReportedZone {
        name: name.to_owned(),
        ..document::ReportedZone::default()
    }
}

fn zone_document(node: &str, state: ZoneState) -> document::ReportedZone {
    let report = state.report.unwrap_or_default();
    document::ReportedZone {
        name: state.zone,
        connected: Some(state.connected),
        authenticated: state.authenticated,
        kind: state.kind,
        version: report.version,
        node: node.to_owned(),
        cluster_id: report.cluster_id,
        epoch: report.epoch,
        revision: report.revision,
        guard: report.guard,
        error: report.error,
        proxies: report
            .proxies
            .into_iter()
            .map(|proxy| document::at_revision(proxy, report.revision))
            .map(|proxy| proxy_document(state.connected, proxy))
            .collect(),
        authorities: report.authorities,
        problems: report
            .problems
            .into_iter()
            .map(document::ReportedProblem::from)
            .collect(),
        token: (state.token_until_unix_s != 0).then(|| Validity {
            from: time(state.token_from_unix_s),
            until: time(state.token_until_unix_s),
        }),
        connected_at_unix_ms: state.connected_at_unix_ms,
        ended_at_unix_ms: if state.connected {
            0
        } else {
            state.ended_at_unix_ms
        },
        ended: if state.connected || state.ended.is_empty() {
            String::new()
        } else {
            let at = i64::try_from(state.ended_at_unix_ms / 1000).unwrap_or_default();
            format!("{}: {}", time(at), state.ended)
        },
    }
}

/// Reads a time that another node says; one that no clock can say is long ago.
fn time(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap_or_default()
}

fn proxy_document(zone_connected: bool, report: ProxyReport) -> document::ReportedProxy {
    let proxy = document::ReportedProxy::from(report);
    let state = if zone_connected {
        proxy.state
    } else {
        document::ProxyState::Unknown
    };
    document::ReportedProxy { state, ..proxy }
}

#[cfg(test)]
mod tests;
