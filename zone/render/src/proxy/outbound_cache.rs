//! Memory of the outbounds of a proxy, to make a few of them anew.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::diagnostics::RenderDiagnostics;
use crate::resource::{TypeUrl, XdsResource, XdsResourceError, XdsSnapshot};

/// An outbound of a proxy. In the order in which they are rendered: of parts with the same name the last one counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OutboundKey {
    /// The outbound of this position in the document.
    Written(usize),
    /// The outbound of a name of the mesh.
    Named {
        /// The first of its names.
        name: Arc<str>,
        /// Position among the addresses of the name.
        address: usize,
        port: u16,
    },
}

/// Parts that one outbound adds to what its proxy gets.
#[derive(Debug, Default)]
pub(crate) struct RenderedOutbound {
    /// The clusters with their endpoints, then the listener; a cluster may be there more than once.
    pub(crate) parts: Vec<(TypeUrl, XdsResource)>,
    /// The services that it leads to.
    pub(crate) services: BTreeSet<Arc<str>>,
    pub(crate) report: RenderDiagnostics,
}

impl RenderedOutbound {
    /// Whether the same parts are there, and need the same others: then nothing around them changes.
    pub(crate) fn has_places_of(&self, other: &Self) -> bool {
        fn needs(part: &XdsResource) -> [&[Arc<str>]; 4] {
            [
                &part.clusters,
                &part.routes,
                &part.extensions,
                &part.secrets,
            ]
        }
        let mut both = self.parts.iter().zip(&other.parts);
        self.parts.len() == other.parts.len()
            && both.all(|((of, one), (other_of, other))| {
                (of, &one.name, needs(one)) == (other_of, &other.name, needs(other))
            })
    }
}

impl RenderedOutbound {
    /// Secrets and clusters that its parts ask for and do not bring along. Each is there only because somebody asks for it.
    fn needs(&self) -> BTreeSet<Need> {
        let own = |name: &str| {
            let mut parts = self.parts.iter();
            parts.any(|(of, part)| *of == TypeUrl::Cluster && part.name == name)
        };
        let parts = self.parts.iter().map(|(_, part)| part);
        let needs = parts.flat_map(|part| {
            let secrets = part.secrets.iter().map(|name| (TypeUrl::Secret, name));
            let clusters = part.clusters.iter().filter(|name| !own(name));
            secrets.chain(clusters.map(|name| (TypeUrl::Cluster, name)))
        });
        needs.map(|(of, name)| (of, name.clone())).collect()
    }
}

/// A secret or a cluster that is not an outbound's own.
type Need = (TypeUrl, Arc<str>);

/// Errors and notes.
type Faults = (Vec<XdsResourceError>, Vec<XdsResourceError>);

/// All outbounds of a proxy.
#[derive(Debug, Default)]
pub(crate) struct OutboundCache {
    many: usize,
    /// Outbounds by the service that they lead to; sorted when all are there.
    leading: Vec<(Arc<str>, OutboundKey)>,
    /// Owners of the parts that several outbounds have, or had.
    shared: BTreeMap<(TypeUrl, String), OutboundKey>,
    /// Number of outbounds that need the same.
    needs: BTreeMap<Need, usize>,
    /// Of those with whom anything is wrong.
    faults: BTreeMap<OutboundKey, Faults>,
}

impl OutboundCache {
    /// Adds what one of them adds. They come in order.
    pub(crate) fn put(
        &mut self,
        place: OutboundKey,
        made: RenderedOutbound,
        parts: &mut XdsSnapshot,
    ) {
        self.many += 1;
        for need in made.needs() {
            *self.needs.entry(need).or_default() += 1;
        }
        self.note(&place, made.report);
        let services = made.services.into_iter();
        self.leading
            .extend(services.map(|service| (service, place.clone())));
        for (of, part) in made.parts {
            if let Some(before) = parts.insert(of, part) {
                self.shared.insert((of, before.name.clone()), place.clone());
            }
        }
    }

    /// Counts one more outbound, whose parts are not in [`Self::shared`] yet. False when something has to be there because of
    /// it that is not there for anybody else.
    pub(crate) fn join(&mut self, place: &OutboundKey, made: &RenderedOutbound) -> bool {
        self.many += 1;
        for service in &made.services {
            let entry = (service.clone(), place.clone());
            if let Err(at) = self.leading.binary_search(&entry) {
                self.leading.insert(at, entry);
            }
        }
        made.needs().into_iter().all(|need| {
            let many = self.needs.entry(need).or_default();
            *many += 1;
            *many > 1
        })
    }

    /// Forgets an outbound that is gone, whose parts may still be in [`Self::shared`]. False when something was there
    /// because of it alone.
    pub(crate) fn leave(&mut self, place: &OutboundKey, made: &RenderedOutbound) -> bool {
        self.many -= 1;
        self.faults.remove(place);
        for service in &made.services {
            let entry = (service.clone(), place.clone());
            if let Ok(at) = self.leading.binary_search(&entry) {
                self.leading.remove(at);
            }
        }
        made.needs().into_iter().all(|need| {
            let many = self.needs.entry(need).or_default();
            *many = many.saturating_sub(1);
            *many > 0
        })
    }

    /// Owner of a part that several have, or had; none: only one ever had it, or nobody has.
    pub(crate) fn owner(&self, of: TypeUrl, name: &str) -> Option<&OutboundKey> {
        self.shared.get(&(of, name.to_owned()))
    }

    /// Says whose a part is; none: nobody has it any more.
    pub(crate) fn own(&mut self, of: TypeUrl, name: &str, owner: Option<OutboundKey>) {
        let key = (of, name.to_owned());
        match owner {
            Some(owner) => self.shared.insert(key, owner),
            None => self.shared.remove(&key),
        };
    }

    /// All are there.
    pub(crate) fn finish(&mut self) {
        self.leading.sort_unstable();
        self.leading.shrink_to_fit();
    }

    /// Takes what is wrong with an outbound.
    pub(crate) fn note(&mut self, place: &OutboundKey, report: RenderDiagnostics) {
        let faults = report.finish();
        if faults == Faults::default() {
            self.faults.remove(place);
        } else {
            self.faults.insert(place.clone(), faults);
        }
    }

    /// Whether anything is to be told of one of them.
    pub(crate) fn has_faults(&self, place: &OutboundKey) -> bool {
        self.faults.contains_key(place)
    }

    /// Tells what is wrong with them.
    pub(crate) fn repeat(&self, report: &mut RenderDiagnostics) {
        for (errors, notes) in self.faults.values() {
            report.repeat(errors);
            report.repeat_notes(notes);
        }
    }

    /// Outbounds that lead to any of these services; none when they are so many that making all anew is less work.
    pub(crate) fn leading_to(
        &self,
        services: &BTreeSet<Arc<str>>,
    ) -> Option<BTreeSet<OutboundKey>> {
        let places = services.iter().flat_map(|service| {
            let first = self.leading.partition_point(|(other, _)| other < service);
            let others = self.leading[first..].iter();
            others.take_while(move |(other, _)| other == service)
        });
        let places: BTreeSet<_> = places.map(|(_, place)| place.clone()).collect();
        self.are_few(places.len()).then_some(places)
    }

    /// Whether making so many anew is less work than making all.
    pub(crate) fn are_few(&self, places: usize) -> bool {
        places <= self.many.div_ceil(2)
    }

    /// Whether a part that an outbound has is the one that the proxy gets.
    pub(crate) fn is_of(&self, place: &OutboundKey, of: TypeUrl, name: &str) -> bool {
        let owner = self.owner(of, name);
        owner.is_none_or(|owner| owner == place)
    }
}
