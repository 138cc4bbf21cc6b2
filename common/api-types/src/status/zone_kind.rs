//! Tells Torii zones from Kuma zones.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The product that a zone's control plane runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ZoneKind {
    /// Torii, which reports the state of its proxies.
    Torii,
    /// Kuma, which does not.
    Kuma,
    /// The zone has not connected since the responding node started.
    #[default]
    #[serde(other)]
    Unknown,
}

impl ZoneKind {
    /// Returns the name used in output and between nodes. Empty for `Unknown`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Torii => "torii",
            Self::Kuma => "kuma",
            Self::Unknown => "",
        }
    }

    /// Reverses [`Self::as_str`].
    pub fn from_name(name: &str) -> Self {
        let mut known = [Self::Torii, Self::Kuma].into_iter();
        known.find(|kind| kind.as_str() == name).unwrap_or_default()
    }
}
