//! Rendering one proxy beside an application again and again: what a changed service costs does not grow with the number of
//! services that the proxy knows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{SidecarView, UpstreamView};

use crate::dp_features::DataplaneFeatures;
use crate::ecds::{divided, lasting_sidecar};
use crate::interner::XdsInterner;
use crate::proxy::outbound;
use crate::proxy::outbound_cache::{OutboundKey, RenderedOutbound};
use crate::proxy::renderer::ProxyIdentity;
use crate::proxy::sidecar::WholeSidecar;
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsSnapshot};

/// Renders what one proxy beside an application gets, in a form that keeps connections, and makes anew only the outbounds that
/// lead to services with other instances than the last time. Whatever else is new: everything.
#[derive(Debug, Default)]
pub struct SidecarRenderer {
    last: Option<Box<Last>>,
    interner: XdsInterner,
}

#[derive(Debug)]
struct Last {
    view: SidecarView,
    identity: Option<Arc<ProxyIdentity>>,
    program: DataplaneFeatures,
    /// Configuration of the proxy, whose parts are in the lasting form.
    whole: WholeSidecar,
    interner: XdsInterner,
}

impl SidecarRenderer {
    /// The same; what other proxies have alike is kept once.
    pub fn sharing(&mut self, interner: &XdsInterner) -> &mut Self {
        self.interner = interner.clone();
        self
    }

    /// The same as [`lasting_sidecar`] of [`render_sidecar`].
    ///
    /// [`render_sidecar`]: crate::render_sidecar
    pub fn render(
        &mut self,
        view: SidecarView,
        identity: Option<Arc<ProxyIdentity>>,
        program: DataplaneFeatures,
    ) -> Rendered {
        let known = self.last.take().and_then(|mut last| {
            let same = last.identity == identity && last.program == program;
            (same && last.follow(&view)).then_some(last)
        });
        let last = match known {
            Some(mut last) => {
                last.view = view;
                last
            }
            None => {
                let mut whole = WholeSidecar::new(&view, identity.as_deref(), &program);
                whole.parts = self.interner.all(&lasting_sidecar(&whole.parts));
                Box::new(Last {
                    view,
                    identity,
                    program,
                    whole,
                    interner: self.interner.clone(),
                })
            }
        };
        let (errors, notes) = last.whole.faults();
        let rendered = Rendered {
            parts: last.whole.parts.clone(),
            errors,
            notes,
        };
        self.last = Some(last).filter(|last| last.whole.complete);
        rendered
    }
}

impl Last {
    /// Makes those outbounds anew that differ; false when that is not enough, and this is of no use any more.
    fn follow(&mut self, view: &SidecarView) -> bool {
        let Some(changes) = view.changes_since(&self.view) else {
            return false;
        };
        let gone = outbound::places(&self.view, &changes.names);
        let new = outbound::places(view, &changes.names);
        let outbounds = &self.whole.outbounds;
        let Some(mut places) = outbounds
            .leading_to(&changes.services)
            .filter(|places| outbounds.are_few(places.len() + gone.len() + new.len()))
        else {
            return false;
        };
        places.retain(|place| !gone.contains(place));
        let others_only =
            changes.names.is_empty() && have_other_instances(&self.view, view, &changes.services);
        if others_only && self.follow_instances(view, &places) {
            return true;
        }
        // What they were is not kept: a few are made quickly.
        let before = outbound::made(&self.view, &self.program, &places);
        let now = outbound::made(view, &self.program, &places);
        let mut all = places.into_iter().zip(before.into_iter().zip(now));
        let replaced = all.all(|(place, (before, now))| {
            let fits = now.has_places_of(&before);
            if fits {
                self.replace(&place, before, now);
            }
            fits
        });
        replaced && (changes.names.is_empty() || self.follow_names(view, &gone, &new))
    }

    /// Makes only the assignments of these outbounds anew; false when that is not all there is to say of them.
    fn follow_instances(&mut self, view: &SidecarView, places: &Places) -> bool {
        let WholeSidecar {
            parts, outbounds, ..
        } = &mut self.whole;
        if places.iter().any(|place| outbounds.has_faults(place)) {
            return false;
        }
        let Some(made) = outbound::assignments(view, &self.program, places) else {
            return false;
        };
        let of = TypeUrl::Endpoint;
        for (place, now) in made {
            let known = parts.get(of, &now.name);
            if outbounds.is_of(place, of, &now.name) && known.is_none_or(|known| **known != now) {
                parts.insert(of, self.interner.one(of, Arc::new(now)));
            }
        }
        true
    }

    fn replace(&mut self, place: &OutboundKey, before: RenderedOutbound, now: RenderedOutbound) {
        let interner = &self.interner;
        let WholeSidecar {
            parts, outbounds, ..
        } = &mut self.whole;
        outbounds.note(place, now.report);
        for ((of, before), (_, now)) in before.parts.into_iter().zip(now.parts) {
            if before == now || !outbounds.is_of(place, of, &now.name) {
                continue;
            }
            if of == TypeUrl::Listener {
                replace_listener((&mut *parts, interner), Some(before), Some(now));
            } else {
                parts.insert(of, interner.one(of, Arc::new(now)));
            }
        }
    }

    /// Takes the outbounds of names out that are not there any more, and puts new ones in. False as above.
    fn follow_names(&mut self, view: &SidecarView, gone: &Places, new: &Places) -> bool {
        let before = outbound::made(&self.view, &self.program, gone);
        let now = outbound::made(view, &self.program, new);
        let outbounds = &mut self.whole.outbounds;
        let mut leaving = gone.iter().zip(&before);
        if !leaving.all(|(place, made)| outbounds.leave(place, made)) {
            return false;
        }
        let mut all = before.into_iter();
        if !all.all(|made| self.take_out(view, made)) {
            return false;
        }
        let mut all = new.iter().zip(now);
        if !all.all(|(place, made)| self.put_in(view, place, made)) {
            return false;
        }
        let [before, now] = [&self.view, view].map(|view| outbound::resolver(view, &self.program));
        replace_listener((&mut self.whole.parts, &self.interner), before, now);
        true
    }

    /// Takes out what an outbound had that is not there any more. Of what others have too, the last one's counts.
    fn take_out(&mut self, view: &SidecarView, made: RenderedOutbound) -> bool {
        let mut others = None;
        for ((of, name), part) in by_name(made.parts) {
            let WholeSidecar {
                parts, outbounds, ..
            } = &mut self.whole;
            if outbounds.owner(of, &name).is_none() {
                if of == TypeUrl::Listener {
                    replace_listener((parts, &self.interner), Some(part), None);
                } else {
                    parts.remove(of, &name);
                }
                continue;
            }
            if of == TypeUrl::Listener {
                return false;
            }
            let others = match &mut others {
                Some(others) => others,
                None => {
                    let Some(places) = outbounds.leading_to(&made.services) else {
                        return false;
                    };
                    let others_made = outbound::made(view, &self.program, &places);
                    others.insert(having(places, others_made))
                }
            };
            let owners = others.remove(&(of, name.clone())).unwrap_or_default();
            match owners.into_iter().next_back() {
                Some((owner, part)) => {
                    // Also of one that is left alone with it: another one that goes now had it too, and must not take it along.
                    outbounds.own(of, &name, Some(owner));
                    parts.insert(of, self.interner.one(of, Arc::new(part)));
                }
                None => {
                    outbounds.own(of, &name, None);
                    parts.remove(of, &name);
                }
            }
        }
        true
    }

    /// Puts in what a new outbound has.
    fn put_in(&mut self, view: &SidecarView, place: &OutboundKey, made: RenderedOutbound) -> bool {
        let outbounds = &mut self.whole.outbounds;
        let Some(places) = outbounds.leading_to(&made.services) else {
            return false;
        };
        if !outbounds.join(place, &made) {
            return false;
        }
        let mut others = None;
        outbounds.note(place, made.report);
        for ((of, name), part) in by_name(made.parts) {
            let WholeSidecar {
                parts, outbounds, ..
            } = &mut self.whole;
            if parts.get(of, &name).is_none() {
                if of == TypeUrl::Listener {
                    replace_listener((parts, &self.interner), None, Some(part));
                } else {
                    parts.insert(of, self.interner.one(of, Arc::new(part)));
                }
                continue;
            }
            let others = others.get_or_insert_with(|| {
                let others = outbound::made(view, &self.program, &places);
                having(places.clone(), others)
            });
            let owners = others.remove(&(of, name.clone())).unwrap_or_default();
            // What is there for another reason is told apart from what outbounds have in common by whoever makes everything.
            let Some((owner, _)) = owners.into_iter().next_back() else {
                return false;
            };
            if of == TypeUrl::Listener {
                return false;
            }
            if owner < *place {
                parts.insert(of, self.interner.one(of, Arc::new(part)));
            }
            outbounds.own(of, &name, Some(owner.max(place.clone())));
        }
        true
    }
}

/// Whether each of these services has instances as before, and nothing but those may be others: listeners and clusters depend on what
/// they speak, and on where there are any.
fn have_other_instances(
    before: &SidecarView,
    now: &SidecarView,
    services: &BTreeSet<Arc<str>>,
) -> bool {
    let (Some(before), Some(now)) = (&before.client, &now.client) else {
        return false;
    };
    let apart = before.across.is_empty() && now.across.is_empty();
    let (before, now) = (&before.reach, &now.reach);
    let spoken = |reach: &UpstreamView, name: &str| {
        let service = reach.services.get(name)?;
        (!service.endpoints.is_empty()).then_some(service.protocol)
    };
    apart
        && services.iter().all(|name| {
            spoken(now, name).is_some()
                && spoken(before, name) == spoken(now, name)
                && before.departed.get(name) == now.departed.get(name)
                && before.elsewhere.get(name) == now.elsewhere.get(name)
                && before.externals.get(name) == now.externals.get(name)
        })
}

type Places = BTreeSet<OutboundKey>;
type PartKey = (TypeUrl, String);

/// The parts of an outbound: of several with one name the last one counts.
fn by_name(parts: Vec<(TypeUrl, XdsResource)>) -> BTreeMap<PartKey, XdsResource> {
    let named = parts.into_iter();
    named
        .map(|(of, part)| ((of, part.name.clone()), part))
        .collect()
}

/// Outbounds that have each part, and as what.
fn having(
    places: Places,
    made: Vec<RenderedOutbound>,
) -> BTreeMap<PartKey, BTreeMap<OutboundKey, XdsResource>> {
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (place, made) in places.into_iter().zip(made) {
        for (key, part) in by_name(made.parts) {
            all.entry(key).or_default().insert(place.clone(), part);
        }
    }
    all
}

/// Puts what a listener has become into the place of what the former one had. What is the same stays.
fn replace_listener(
    (parts, interner): (&mut XdsSnapshot, &XdsInterner),
    before: Option<XdsResource>,
    now: Option<XdsResource>,
) {
    let lasting = |whole: Option<XdsResource>| {
        let Some(whole) = whole else {
            return Vec::new();
        };
        let made = divided(&whole);
        made.unwrap_or_else(|| vec![(TypeUrl::Listener, Arc::new(whole))])
    };
    let (before, now) = (lasting(before), lasting(now));
    for (of, part) in &before {
        let mut others = now.iter();
        if !others.any(|(other, now)| (other, &now.name) == (of, &part.name)) {
            parts.remove(*of, &part.name);
        }
    }
    for new in now {
        if !before.contains(&new) {
            parts.insert(new.0, interner.one(new.0, new.1));
        }
    }
}
