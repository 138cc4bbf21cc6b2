//! Simulates a global control plane and its zones under partitions, restores and leader changes.
//! Checks that a VIP is never returned for one hostname while clients may have it cached for
//! another.

use std::sync::LazyLock;

use proptest::prelude::*;

use super::*;

const ZONES: usize = 3;
/// Upper bound on the length of a partition. A disconnected zone keeps resolving hostnames that the
/// global control plane considers unused.
const MAX_PARTITION_HOURS: i64 = 5 * 24;

/// Hostnames with the same first candidate VIP. A sample of 20,000 contains enough collisions.
static COLLIDING_NAMES: LazyLock<Vec<Arc<str>>> = LazyLock::new(|| {
    let mut by_address: BTreeMap<Ipv4Addr, Vec<Arc<str>>> = BTreeMap::new();
    for number in 0..20_000 {
        let name = format!("service-{number}.mesh");
        let first = VipAllocator::Global.candidates(&name).next().unwrap();
        by_address.entry(first).or_default().push(Arc::from(name));
    }
    let colliding = by_address.into_values().filter(|names| names.len() > 1);
    let colliding: Vec<_> = colliding.take(4).flatten().collect();
    assert!(colliding.len() >= 8, "too few names collide");
    colliding
});

#[derive(Clone, Debug)]
enum Event {
    AddName(usize, usize),
    RemoveName(usize, usize),
    Partition(usize),
    Reconnect(usize),
    AdvanceHours(i64),
    Backup,
    Restore,
    /// The next global reconcile is preceded by a proposal from a deposed leader with stale state.
    Depose,
}

type Hostnames = BTreeSet<Arc<str>>;

#[derive(Default)]
struct Zone {
    used: Hostnames,
    /// Hostnames in use in any zone, as last received from the global control plane.
    global_names: Hostnames,
    /// Copies of the global leases, and the zone's own leases.
    leases: VipLeases,
    partitioned_since: Option<Timestamp>,
    /// The hostname that each VIP was last returned for, and when.
    last_resolved: BTreeMap<Ipv4Addr, (Arc<str>, Timestamp)>,
}

struct Simulation {
    now: Timestamp,
    leases: VipLeases,
    used: [Hostnames; ZONES],
    zones: [Zone; ZONES],
    backup: Option<(VipLeases, [Hostnames; ZONES])>,
    /// The leases as the deposed leader saw them.
    stale: Option<VipLeases>,
}

impl Simulation {
    fn new() -> Self {
        Self {
            now: Timestamp::from_second(1_800_000_000).unwrap(),
            leases: VipLeases::default(),
            used: Default::default(),
            zones: Default::default(),
            backup: None,
            stale: None,
        }
    }

    fn apply(&mut self, event: &Event) {
        let before = self.leases.clone();
        match *event {
            Event::AddName(zone, name) => {
                let name = COLLIDING_NAMES[name % COLLIDING_NAMES.len()].clone();
                self.zones[zone].used.insert(name);
            }
            Event::RemoveName(zone, name) => {
                self.zones[zone]
                    .used
                    .remove(&COLLIDING_NAMES[name % COLLIDING_NAMES.len()]);
            }
            Event::Partition(zone) => {
                self.zones[zone].partitioned_since.get_or_insert(self.now);
            }
            Event::Reconnect(zone) => self.zones[zone].partitioned_since = None,
            Event::AdvanceHours(hours) => self.now += SignedDuration::from_hours(hours),
            Event::Backup => self.backup = Some((self.leases.clone(), self.used.clone())),
            Event::Restore => self.restore(),
            Event::Depose => self.stale = Some(before),
        }
        let max_partition = SignedDuration::from_hours(MAX_PARTITION_HOURS);
        for zone in &mut self.zones {
            let is_over = |since: &mut Timestamp| self.now.duration_since(*since) >= max_partition;
            zone.partitioned_since.take_if(is_over);
        }
        self.reconcile();
    }

    /// Restores the backup. Current leases are kept, and leases that exist only in the backup are
    /// added.
    fn restore(&mut self) {
        let Some((leases, used)) = self.backup.clone() else {
            return;
        };
        let current = std::mem::replace(&mut self.leases, leases);
        for (address, lease) in current.iter() {
            self.leases.put(address, Some(lease.clone()));
        }
        self.used = used;
    }

    fn reconcile(&mut self) {
        for (zone, used) in self.zones.iter().zip(&mut self.used) {
            if zone.partitioned_since.is_none() {
                used.clone_from(&zone.used);
            }
        }
        let all: Hostnames = self.used.iter().flatten().cloned().collect();
        // A deposed leader proposes a plan from its stale state before the current leader does.
        for observed in self.stale.take().into_iter().chain([self.leases.clone()]) {
            let plan = observed.plan(VipAllocator::Global, &all, self.now);
            self.commit(&observed, plan);
        }
        let plan = self.leases.plan(VipAllocator::Global, &all, self.now);
        self.commit(&self.leases.clone(), plan);
        for zone in &mut self.zones {
            if zone.partitioned_since.is_none() {
                zone.sync_from(&self.leases, &all);
            }
            zone.reconcile(self.now);
        }
    }

    /// Commits like the store does: atomically, and only if no affected lease differs from
    /// `observed`.
    fn commit(&mut self, observed: &VipLeases, plan: VipAllocationPlan) {
        let is_unchanged =
            |address| observed.by_address.get(address) == self.leases.by_address.get(address);
        if plan.changes.keys().all(is_unchanged) {
            for (address, lease) in plan.changes {
                self.leases.put(address, lease);
            }
        }
    }
}

impl Zone {
    fn sync_from(&mut self, global: &VipLeases, global_names: &Hostnames) {
        let copies = self
            .leases
            .iter()
            .map(|(address, _)| address)
            .filter(|address| VipAllocator::Global.can_allocate(*address));
        for address in copies.collect::<Vec<_>>() {
            self.leases.put(address, None);
        }
        for (address, lease) in global.iter() {
            self.leases.put(address, Some(lease.clone()));
        }
        self.global_names.clone_from(global_names);
    }

    /// Allocates the VIPs that the global control plane has not, then resolves every hostname.
    fn reconcile(&mut self, now: Timestamp) {
        let names: Hostnames = self.global_names.union(&self.used).cloned().collect();
        let zone_only = names
            .iter()
            .filter(|name| !self.leases.is_served_by_global(name))
            .cloned()
            .collect();
        for (address, lease) in self
            .leases
            .plan(VipAllocator::ZONE_FALLBACK, &zone_only, now)
            .changes
        {
            self.leases.put(address, lease);
        }
        for name in names {
            let address = self.leases.addresses(&name).next();
            let address = address.unwrap_or_else(|| panic!("{name} has no VIP"));
            if let Some((before, when)) = self.last_resolved.insert(address, (name.clone(), now))
                && before != name
            {
                let max_partition = SignedDuration::from_hours(MAX_PARTITION_HOURS);
                let since = now.duration_since(when);
                assert!(
                    since >= RETENTION_PERIOD - max_partition,
                    "{address} was returned for {before} {since:#} ago and is now returned for {name}"
                );
            }
        }
    }
}

fn event() -> impl Strategy<Value = Event> {
    let zone = 0..ZONES;
    let name = 0..8_usize;
    prop_oneof![
        6 => (zone.clone(), name.clone()).prop_map(|(zone, name)| Event::AddName(zone, name)),
        5 => (zone.clone(), name).prop_map(|(zone, name)| Event::RemoveName(zone, name)),
        2 => zone.clone().prop_map(Event::Partition),
        2 => zone.prop_map(Event::Reconnect),
        4 => prop_oneof![Just(1), Just(24), Just(29 * 24), Just(31 * 24)].prop_map(Event::AdvanceHours),
        1 => Just(Event::Backup),
        1 => Just(Event::Restore),
        1 => Just(Event::Depose),
    ]
}

#[test]
fn partitioned_zone_does_not_reuse_expiring_vip() {
    let mut simulation = Simulation::new();
    for event in [
        Event::AddName(0, 6),
        Event::RemoveName(0, 6),
        Event::AdvanceHours(29 * 24),
        Event::Partition(2),
        Event::AddName(2, 6),
        Event::AddName(2, 7),
        Event::AdvanceHours(24),
        Event::Reconnect(2),
    ] {
        simulation.apply(&event);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 120, ..ProptestConfig::default() })]

    #[test]
    fn vip_is_not_reassigned_while_clients_may_cache_it(
        events in proptest::collection::vec(event(), 1..80)
    ) {
        let mut simulation = Simulation::new();
        for event in &events {
            simulation.apply(event);
        }
        // Once all zones reconnect, they agree on the VIP of every hostname.
        for zone in 0..ZONES {
            simulation.apply(&Event::Reconnect(zone));
        }
        for name in simulation.used.iter().flatten() {
            let global = simulation.leases.addresses(name).next();
            for zone in &simulation.zones {
                prop_assert_eq!(zone.leases.addresses(name).next(), global);
            }
        }
    }
}
