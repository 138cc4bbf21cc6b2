//! Derives the faults, their targets and their times from the seed alone.

use std::time::Duration;

use jiff::SignedDuration;
use rand::Rng as _;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use torii_testing::ConnectionFault;

use super::global_traffic::{EAST, WEST};
use crate::links::Link;
use crate::site::{NODES, ProxyRole, SiteProcess, ZONES};
use crate::workload::RequestPath;

const FAULTS_PER_EPISODE: usize = 5;
const PARTITIONS: [ConnectionFault; 5] = [
    ConnectionFault::Cut,
    ConnectionFault::Reset,
    ConnectionFault::Stall,
    ConnectionFault::StallResponses,
    ConnectionFault::CutAfter(10_000),
];
const DELAYS: [ConnectionFault; 3] = [
    ConnectionFault::Delay(Duration::from_millis(40)),
    ConnectionFault::Delay(Duration::from_millis(150)),
    ConnectionFault::Slow(20_000),
];
const CLOCK_OFFSET_SECONDS: [i64; 4] = [-7_200, -30, 30, 7_200];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// SIGKILL. For an agent, also its Envoy.
    Kill(SiteProcess),
    /// SIGSTOP. For an agent, also its Envoy.
    Pause(SiteProcess),
    Network(Connections, ConnectionFault),
    /// Partitions a node from its peers, and then lets a zone reach only that node.
    LaggingReplica {
        zone: usize,
        node: usize,
    },
    FullDisk(SiteProcess),
    /// Steps the wall clock by an offset, and back at the end.
    ClockJump(SiteProcess, SignedDuration),
    /// Restores the backup from the start of the episode.
    Restore,
    /// Restarts the processes of a tier with the new binary, one at a time.
    Upgrade(Tier),
    /// Reloads the gateway of a zone.
    Reload {
        zone: usize,
    },
    /// Rotates the mesh's CA, and resumes that until it is complete.
    RotateMeshCa,
    /// Drains east.
    Drain,
    /// Scales a Service in east to zero, so that it fails over.
    ScaleToZero,
}

/// A group of links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Connections {
    /// Between a global node and its peers.
    Raft { node: usize },
    /// Between a zone and all global nodes.
    Kds { zone: usize },
    /// Between an agent and its zone.
    Xds { zone: usize, role: ProxyRole },
    /// Between the other zone's gateway and a zone's ingress.
    Ingress { zone: usize },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tier {
    Global,
    Zones,
    Agents,
}

/// A fault and its time within the episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Scheduled {
    pub(super) start: Duration,
    /// Ignored for a restore, an upgrade, a reload or a rotation, which take as long as they need.
    pub(super) duration: Duration,
    pub(super) fault: Fault,
}

impl Fault {
    /// Returns the paths on which this fault may fail requests. No fault of a control plane may.
    pub(super) fn disrupted_paths(self) -> Vec<RequestPath> {
        match self {
            Self::Kill(SiteProcess::Agent(zone, role))
            | Self::Pause(SiteProcess::Agent(zone, role)) => {
                RequestPath::through(zone, role).collect()
            }
            Self::Network(Connections::Ingress { zone }, _) => {
                RequestPath::through(zone, ProxyRole::Ingress).collect()
            }
            // Other zones do not use the ingress of a drained zone.
            Self::Drain => RequestPath::through(EAST, ProxyRole::Ingress).collect(),
            // There is no second instance of a proxy to take over.
            Self::Upgrade(Tier::Agents) => (0..ZONES.len())
                .flat_map(|zone| RequestPath::through(zone, ProxyRole::Gateway))
                .collect(),
            _ => Vec::new(),
        }
    }
}

impl Connections {
    pub(super) fn contains(self, link: Link) -> bool {
        match self {
            Self::Raft { node } => {
                matches!(link, Link::Peer { from, to } if from == node || to == node)
            }
            Self::Kds { zone } => {
                matches!(link, Link::ZoneToGlobal { zone: from, .. } if from == zone)
            }
            Self::Xds { zone, role } => link == Link::AgentToZone { zone, role },
            Self::Ingress { zone } => link == Link::ToIngress { zone },
        }
    }
}

impl Tier {
    /// The order of an upgrade.
    const ALL: [Self; 3] = [Self::Global, Self::Zones, Self::Agents];

    pub(super) fn processes(self) -> impl Iterator<Item = SiteProcess> {
        SiteProcess::all().filter(move |process| match process {
            SiteProcess::Global(_) => self == Self::Global,
            SiteProcess::Zone(_) => self == Self::Zones,
            SiteProcess::Agent(..) => self == Self::Agents,
        })
    }
}

/// Returns the episodes of one round, each sorted by start. Every round has every kind of fault.
/// All faults of an episode start before the first one ends.
pub(super) fn round(rng: &mut SmallRng) -> Vec<Vec<Scheduled>> {
    let mut faults = faults(rng);
    faults.shuffle(rng);
    let mut tiers = Tier::ALL.into_iter();
    let episodes = faults.chunks(FAULTS_PER_EPISODE).map(|faults| {
        let mut start = Duration::ZERO;
        let scheduled = faults.iter().map(|fault| {
            start += Duration::from_millis(rng.random_range(50..500));
            Scheduled {
                start,
                duration: Duration::from_millis(rng.random_range(3_000..6_000)),
                fault: match fault {
                    Fault::Upgrade(_) => Fault::Upgrade(tiers.next().unwrap()),
                    other => *other,
                },
            }
        });
        scheduled.collect()
    });
    episodes.collect()
}

/// Returns an episode that few seeds generate: a zone starts, and issues all its certificates, while
/// its clock is ahead.
pub(super) fn zone_restart_with_fast_clock() -> [Scheduled; 2] {
    let zone = SiteProcess::Zone(0);
    let jump = Fault::ClockJump(zone, SignedDuration::from_hours(2));
    [(jump, 4), (Fault::Kill(zone), 1)].map(|(fault, seconds)| Scheduled {
        start: Duration::ZERO,
        duration: Duration::from_secs(seconds),
        fault,
    })
}

/// Returns an episode of maintenance while control planes fail, in which no request may fail. A restore
/// would undo the rotation in one step, so these are not among the faults of a round.
pub(super) fn maintenance(rng: &mut SmallRng) -> Vec<Scheduled> {
    let zone = rng.random_range(0..ZONES.len());
    let faults = [
        Fault::RotateMeshCa,
        Fault::Kill(SiteProcess::Zone(zone)),
        Fault::Kill(SiteProcess::Global(rng.random_range(0..NODES))),
        Fault::Network(Connections::Kds { zone: 1 - zone }, ConnectionFault::Cut),
        Fault::Reload { zone: 1 - zone },
    ];
    overlapping(rng, &faults)
}

/// Returns an episode in which east is drained and fails over while control planes fail. A restore
/// would undo the drain, so these are not among the faults of a round either.
pub(super) fn drain_and_failover(rng: &mut SmallRng) -> Vec<Scheduled> {
    let (zone, node) = (rng.random_range(0..ZONES.len()), rng.random_range(0..NODES));
    let faults = [
        Fault::Drain,
        Fault::ScaleToZero,
        Fault::Kill(SiteProcess::Zone(EAST)),
        Fault::Kill(SiteProcess::Zone(WEST)),
        Fault::Kill(SiteProcess::Global(rng.random_range(0..NODES))),
        Fault::LaggingReplica { zone, node },
    ];
    overlapping(rng, &faults)
}

fn overlapping(rng: &mut SmallRng, faults: &[Fault]) -> Vec<Scheduled> {
    let schedule = |&fault| Scheduled {
        start: Duration::from_millis(rng.random_range(0..2_000)),
        duration: Duration::from_millis(rng.random_range(3_000..6_000)),
        fault,
    };
    faults.iter().map(schedule).collect()
}

/// Returns the faults of one round, with random targets.
fn faults(rng: &mut SmallRng) -> Vec<Fault> {
    use Connections::{Ingress, Kds, Raft, Xds};
    use SiteProcess::{Agent, Global, Zone};

    let node = |rng: &mut SmallRng| rng.random_range(0..NODES);
    let zone = |rng: &mut SmallRng| rng.random_range(0..ZONES.len());
    let role = |rng: &mut SmallRng| *ProxyRole::ALL.choose(rng).unwrap();
    let mut faults = vec![Fault::Restore];
    faults.extend(Tier::ALL.map(Fault::Upgrade));
    for _ in 0..2 {
        faults.extend([Global(node(rng)), Zone(zone(rng))].map(Fault::Kill));
    }
    faults.extend(ProxyRole::ALL.map(|role| Fault::Kill(Agent(zone(rng), role))));
    let agent = Agent(zone(rng), role(rng));
    faults.extend([Global(node(rng)), Zone(zone(rng)), agent].map(Fault::Pause));
    faults.extend([Global(node(rng)), Zone(zone(rng))].map(Fault::FullDisk));
    for process in [
        Global(node(rng)),
        Zone(zone(rng)),
        Agent(zone(rng), role(rng)),
    ] {
        let seconds = *CLOCK_OFFSET_SECONDS.choose(rng).unwrap();
        faults.push(Fault::ClockJump(
            process,
            SignedDuration::from_secs(seconds),
        ));
    }
    for kinds in [&PARTITIONS[..], &DELAYS] {
        let (node, role) = (node(rng), role(rng));
        let xds = Xds {
            zone: zone(rng),
            role,
        };
        for links in [
            Raft { node },
            Kds { zone: zone(rng) },
            xds,
            Ingress { zone: zone(rng) },
        ] {
            faults.push(Fault::Network(links, *kinds.choose(rng).unwrap()));
        }
    }
    let (node, zone) = (node(rng), zone(rng));
    let (role, kind) = (ProxyRole::Gateway, *PARTITIONS.choose(rng).unwrap());
    faults.push(Fault::Network(Xds { zone, role }, kind));
    faults.push(Fault::Network(Kds { zone: 1 - zone }, kind));
    faults.push(Fault::LaggingReplica { zone, node });
    faults
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    fn round_of(seed: u64) -> Vec<Vec<Scheduled>> {
        round(&mut SmallRng::seed_from_u64(seed))
    }

    #[test]
    fn seed_determines_schedule() {
        assert_eq!(round_of(7), round_of(7));
        assert_ne!(round_of(7), round_of(8));
    }

    #[test]
    fn all_faults_of_episode_overlap() {
        for episode in (0..100).flat_map(round_of) {
            assert_eq!(episode.len(), FAULTS_PER_EPISODE);
            let last_start = episode.last().unwrap().start;
            assert!(
                episode
                    .iter()
                    .all(|scheduled| scheduled.start + scheduled.duration > last_start)
            );
        }
    }

    #[test]
    fn tiers_are_upgraded_in_order() {
        for seed in 0..100 {
            let tiers = round_of(seed)
                .concat()
                .into_iter()
                .filter_map(|scheduled| match scheduled.fault {
                    Fault::Upgrade(tier) => Some(tier),
                    _ => None,
                });
            assert_eq!(tiers.collect::<Vec<_>>(), Tier::ALL);
        }
    }
}
