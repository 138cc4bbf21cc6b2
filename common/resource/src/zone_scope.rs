//! Zone scope of a Mesh or an individual Secret: all zones, or the zones listed in its
//! `torii.io/zones` label.
//!
//! Zones outside the scope never receive the resource.

use std::collections::BTreeSet;

use crate::kind::{Descriptor, Kind as _, Mode};
use crate::kinds::{Mesh, Secret};
use crate::labels::Labels;
use crate::meta::label;
use crate::{gateway_api, name};

/// The zones that receive a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ZoneSelection {
    /// All current and future zones.
    #[default]
    All,
    /// Only the listed zones.
    Named(BTreeSet<String>),
}

impl ZoneSelection {
    /// Reads the selection from the labels of a Mesh or a Secret.
    pub fn from_labels(labels: &Labels) -> Self {
        labels.get(label::ZONES).map_or(Self::All, |value| {
            Self::Named(parse_zone_names(value).collect())
        })
    }

    /// Returns whether `zone` is selected.
    pub fn contains(&self, zone: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(zones) => zones.contains(zone),
        }
    }
}

fn parse_zone_names(value: &str) -> impl Iterator<Item = String> {
    value.split(',').map(|name| name.trim().to_owned())
}

/// Validates the label's value, and that the label is allowed on this kind and control plane.
pub(crate) fn check(descriptor: &Descriptor, mode: &Mode, value: &str) -> Result<(), &'static str> {
    let scoped = [Mesh::DESCRIPTOR.name, Secret::DESCRIPTOR.name, "Gateway"];
    if !scoped.contains(&descriptor.name) {
        if gateway_api::is_kind(descriptor.name) {
            return Err(
                "has no effect on this kind, which goes to the zones of its Gateways. Set it on the Gateway instead",
            );
        }
        return Err(
            "limits a Mesh, a Secret or a Gateway to certain zones and has no effect on other kinds. Label the Mesh instead",
        );
    }
    if *mode != Mode::Global {
        return Err(
            "only has an effect on the global control plane, because resources written in a zone stay in that zone",
        );
    }
    if parse_zone_names(value).all(|name| name::is_subdomain(&name)) {
        Ok(())
    } else {
        Err("must be a comma-separated list of zone names, e.g. 'east,west'")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_defaults_to_all_zones_and_honors_label() {
        assert!(ZoneSelection::from_labels(&Labels::default()).contains("anywhere"));
        let labels = [(label::ZONES.to_owned(), "east, us.west-1".to_owned())];
        let selection = ZoneSelection::from_labels(&labels.into());
        assert!(selection.contains("east") && selection.contains("us.west-1"));
        assert!(!selection.contains("west") && !selection.contains(""));
    }

    #[test]
    fn invalid_or_ineffective_label_is_rejected() {
        let check = |descriptor, value| check(descriptor, &Mode::Global, value).is_ok();
        for (value, valid) in [
            ("east", true),
            ("east,west", true),
            ("", false),
            ("east,", false),
            ("east;west", false),
            ("*", false),
        ] {
            assert_eq!(check(&Mesh::DESCRIPTOR, value), valid, "{value:?}");
        }
        assert!(check(&Secret::DESCRIPTOR, "east"));
        assert!(!check(&crate::kinds::MeshGateway::DESCRIPTOR, "east"));
        let zone = Mode::Zone("east".to_owned());
        assert!(super::check(&Secret::DESCRIPTOR, &zone, "east").is_err());
    }
}
