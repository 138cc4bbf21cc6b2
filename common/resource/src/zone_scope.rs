//! Zones that a Mesh, or a Secret alone, is for: all, or those that its label names. PURE.
//!
//! Whoever is not named gets nothing of it: for that zone it does not exist.

use std::collections::BTreeSet;

use crate::kind::{Descriptor, Kind as _, Mode};
use crate::kinds::{Mesh, Secret};
use crate::labels::Labels;
use crate::meta::label;
use crate::name;

/// The zones that something is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ZoneSelection {
    /// Every zone that there is and will be.
    #[default]
    All,
    /// Zones of these names.
    Named(BTreeSet<String>),
}

impl ZoneSelection {
    /// Reads the labels of a Mesh or a Secret.
    pub fn of(labels: &Labels) -> Self {
        labels
            .get(label::ZONES)
            .map_or(Self::All, |value| Self::Named(names(value).collect()))
    }

    /// Whether the zone is among them.
    pub fn has(&self, zone: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(zones) => zones.contains(zone),
        }
    }
}

fn names(value: &str) -> impl Iterator<Item = String> {
    value.split(',').map(|name| name.trim().to_owned())
}

/// Why the label cannot have this value, or cannot be there.
pub(crate) fn check(descriptor: &Descriptor, mode: &Mode, value: &str) -> Result<(), &'static str> {
    let scoped = [Mesh::DESCRIPTOR.name, Secret::DESCRIPTOR.name];
    if !scoped.contains(&descriptor.name) {
        return Err(
            "says for which zones a Mesh or a Secret is, and has no effect on other kinds: label the Mesh",
        );
    }
    if *mode != Mode::Global {
        return Err("has an effect at the global only: what is written in a zone stays there");
    }
    if names(value).all(|name| name::is_subdomain(&name)) {
        Ok(())
    } else {
        Err("must be names of zones with commas between them, e.g. 'east,west'")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_the_label_it_is_for_all_and_with_it_for_those_named() {
        assert!(ZoneSelection::of(&Labels::default()).has("anywhere"));
        let labels = [(label::ZONES.to_owned(), "east, us.west-1".to_owned())];
        let audience = ZoneSelection::of(&labels.into());
        assert!(audience.has("east") && audience.has("us.west-1"));
        assert!(!audience.has("west") && !audience.has(""));
    }

    #[test]
    fn a_label_that_would_not_do_what_its_writer_expects_is_refused() {
        let check = |descriptor, value| check(descriptor, &Mode::Global, value).is_ok();
        for (value, good) in [
            ("east", true),
            ("east,west", true),
            ("", false),
            ("east,", false),
            ("east;west", false),
            ("*", false),
        ] {
            assert_eq!(check(&Mesh::DESCRIPTOR, value), good, "{value:?}");
        }
        assert!(check(&Secret::DESCRIPTOR, "east"));
        assert!(!check(&crate::kinds::MeshGateway::DESCRIPTOR, "east"));
        let zone = Mode::Zone("east".to_owned());
        assert!(super::check(&Secret::DESCRIPTOR, &zone, "east").is_err());
    }
}
