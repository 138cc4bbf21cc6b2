//! A global and its zones in simulation: whatever is cut off, restored or raced for, nobody is sent to an address that he may
//! still remember as another name's.

use std::sync::LazyLock;

use proptest::prelude::*;

use super::*;

const ZONES: usize = 3;
/// Zones are cut off for less than this: what a zone goes on answering, the global counts as unused.
const LONGEST_CUT_HOURS: i64 = 5 * 24;

/// Names that want the same address: of 20,000 there are some.
static RIVALS: LazyLock<Vec<Arc<str>>> = LazyLock::new(|| {
    let mut by_address: BTreeMap<Ipv4Addr, Vec<Arc<str>>> = BTreeMap::new();
    for number in 0..20_000 {
        let name = format!("service-{number}.mesh");
        let first = VipAllocator::Global.candidates(&name).next().unwrap();
        by_address.entry(first).or_default().push(Arc::from(name));
    }
    let rivals = by_address.into_values().filter(|names| names.len() > 1);
    let rivals: Vec<_> = rivals.take(4).flatten().collect();
    assert!(rivals.len() >= 8, "too few names collide");
    rivals
});

#[derive(Clone, Debug)]
enum Event {
    Begin(usize, usize),
    End(usize, usize),
    Cut(usize),
    Join(usize),
    Pass(i64),
    Backup,
    Restore,
    /// The next thing that the global does is done by a leader that has seen no more than the one before.
    Depose,
}

type Used = BTreeSet<Arc<str>>;

#[derive(Default)]
struct Zone {
    used: Used,
    /// Of all zones, as the global told last.
    known: Used,
    /// Copies of the global's leases and its own.
    leases: VipLeases,
    cut_since: Option<Timestamp>,
    /// To whom an address was said to lead last, and when.
    told: BTreeMap<Ipv4Addr, (Arc<str>, Timestamp)>,
}

struct World {
    now: Timestamp,
    leases: VipLeases,
    used: [Used; ZONES],
    zones: [Zone; ZONES],
    backup: Option<(VipLeases, [Used; ZONES])>,
    /// Leases that the leader before saw.
    stale: Option<VipLeases>,
}

impl World {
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
            Event::Begin(zone, name) => {
                let name = RIVALS[name % RIVALS.len()].clone();
                self.zones[zone].used.insert(name);
            }
            Event::End(zone, name) => {
                self.zones[zone].used.remove(&RIVALS[name % RIVALS.len()]);
            }
            Event::Cut(zone) => {
                self.zones[zone].cut_since.get_or_insert(self.now);
            }
            Event::Join(zone) => self.zones[zone].cut_since = None,
            Event::Pass(hours) => self.now += SignedDuration::from_hours(hours),
            Event::Backup => self.backup = Some((self.leases.clone(), self.used.clone())),
            Event::Restore => self.restore(),
            Event::Depose => self.stale = Some(before),
        }
        let longest = SignedDuration::from_hours(LONGEST_CUT_HOURS);
        for zone in &mut self.zones {
            let over = |since: &mut Timestamp| self.now.duration_since(*since) >= longest;
            zone.cut_since.take_if(over);
        }
        self.settle();
    }

    /// Resources are what they were; what is known of addresses stays, and what is not comes back.
    fn restore(&mut self) {
        let Some((leases, used)) = self.backup.clone() else {
            return;
        };
        let kept = std::mem::replace(&mut self.leases, leases);
        for (address, lease) in kept.iter() {
            self.leases.put(address, Some(lease.clone()));
        }
        self.used = used;
    }

    fn settle(&mut self) {
        for (zone, used) in self.zones.iter().zip(&mut self.used) {
            if zone.cut_since.is_none() {
                used.clone_from(&zone.used);
            }
        }
        let all: Used = self.used.iter().flatten().cloned().collect();
        // A deposed leader proposes what follows from what it saw; then the present one does.
        for seen in self.stale.take().into_iter().chain([self.leases.clone()]) {
            let settlement = seen.settle(VipAllocator::Global, &all, self.now);
            self.commit(&seen, settlement);
        }
        let settlement = self.leases.settle(VipAllocator::Global, &all, self.now);
        self.commit(&self.leases.clone(), settlement);
        for zone in &mut self.zones {
            if zone.cut_since.is_none() {
                zone.follow(&self.leases, &all);
            }
            zone.settle(self.now);
        }
    }

    /// Commits as the store does: whole, and only if nothing that it changes is another than was seen.
    fn commit(&mut self, seen: &VipLeases, settlement: VipAllocationPlan) {
        let same = |address| seen.by_address.get(address) == self.leases.by_address.get(address);
        if settlement.changes.keys().all(same) {
            for (address, lease) in settlement.changes {
                self.leases.put(address, lease);
            }
        }
    }
}

impl Zone {
    fn follow(&mut self, global: &VipLeases, known: &Used) {
        let copies = self.leases.iter().map(|(address, _)| address);
        let copies = copies.filter(|address| VipAllocator::Global.gives(*address));
        for address in copies.collect::<Vec<_>>() {
            self.leases.put(address, None);
        }
        for (address, lease) in global.iter() {
            self.leases.put(address, Some(lease.clone()));
        }
        self.known.clone_from(known);
    }

    /// Gives what the global has not, and answers every question.
    fn settle(&mut self, now: Timestamp) {
        let names: Used = self.known.union(&self.used).cloned().collect();
        let alone = names
            .iter()
            .filter(|name| !self.leases.is_served_by_global(name));
        let alone = alone.cloned().collect();
        for (address, lease) in self.leases.settle(VipAllocator::ALONE, &alone, now).changes {
            self.leases.put(address, lease);
        }
        for name in names {
            let address = self.leases.addresses(&name).next();
            let address = address.unwrap_or_else(|| panic!("{name} has no address"));
            if let Some((before, when)) = self.told.insert(address, (name.clone(), now))
                && before != name
            {
                let cut = SignedDuration::from_hours(LONGEST_CUT_HOURS);
                let since = now.duration_since(when);
                assert!(
                    since >= RETENTION - cut,
                    "{address} was {before}'s {since:#} ago, and is {name}'s"
                );
            }
        }
    }
}

fn event() -> impl Strategy<Value = Event> {
    let (zone, name) = (0..ZONES, 0..8_usize);
    prop_oneof![
        6 => (zone.clone(), name.clone()).prop_map(|(zone, name)| Event::Begin(zone, name)),
        5 => (zone.clone(), name).prop_map(|(zone, name)| Event::End(zone, name)),
        2 => zone.clone().prop_map(Event::Cut),
        2 => zone.prop_map(Event::Join),
        4 => prop_oneof![Just(1), Just(24), Just(29 * 24), Just(31 * 24)].prop_map(Event::Pass),
        1 => Just(Event::Backup),
        1 => Just(Event::Restore),
        1 => Just(Event::Depose),
    ]
}

#[test]
fn a_name_that_comes_back_where_the_global_is_away_does_not_take_an_address_that_is_about_to_be_free()
 {
    let mut world = World::new();
    for event in [
        Event::Begin(0, 6),
        Event::End(0, 6),
        Event::Pass(29 * 24),
        Event::Cut(2),
        Event::Begin(2, 6),
        Event::Begin(2, 7),
        Event::Pass(24),
        Event::Join(2),
    ] {
        world.apply(&event);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 120, ..ProptestConfig::default() })]

    #[test]
    fn no_address_leads_to_two_names_that_somebody_may_remember(
        events in proptest::collection::vec(event(), 1..80)
    ) {
        let mut world = World::new();
        for event in &events {
            world.apply(event);
        }
        // Everybody who is joined again has the same address for a name.
        for zone in 0..ZONES {
            world.apply(&Event::Join(zone));
        }
        for name in world.used.iter().flatten() {
            let global = world.leases.addresses(name).next();
            for zone in &world.zones {
                prop_assert_eq!(zone.leases.addresses(name).next(), global);
            }
        }
    }
}
