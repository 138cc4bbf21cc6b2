//! The cluster version, and the error for data from a newer version of Torii (decision 022).
//!
//! The cluster version is replicated in the log and never decreases. A node writes only the entry
//! types and the snapshot format of that version, even if it supports later ones. Any node can
//! therefore be rolled back until an operator raises the version.

use std::{fmt, io};

use serde::{Deserialize, Serialize};

use crate::sim::failpoint;

/// A set of log entry types, peer messages and stored formats.
///
/// This is an enum so that a build fails to decode the entry that raises the version beyond its
/// own. It then stops, instead of applying later entries by outdated rules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClusterVersion {
    /// The version of a store that was never raised.
    #[default]
    V1,
    /// Adds the entry that discards an unfinished restore, and snapshot format 5.
    V2,
    /// Allows rollouts, which an earlier leader would not advance. No format changes.
    V3,
    /// Adds signals, ceilings, skipped zones and changed secrets to the records of rollouts.
    V4,
    /// Adds the entry that requires whole kinds to be unchanged.
    V5,
}

impl ClusterVersion {
    /// Returns the newest version that this build supports.
    pub fn supported() -> Self {
        // Lets tests run a node that behaves like an earlier release.
        if failpoint::is_enabled("cluster-version-1") {
            Self::V1
        } else {
            Self::V5
        }
    }

    /// Returns the version with this number, if this build supports it.
    pub fn from_number(number: u32) -> Option<Self> {
        let all = [Self::V1, Self::V2, Self::V3, Self::V4, Self::V5];
        all.into_iter()
            .find(|version| version.number() == number && *version <= Self::supported())
    }

    /// Returns the number that operators and other builds see, starting at 1.
    pub fn number(self) -> u32 {
        self as u32 + 1
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}

/// Data has a format that this build does not know. The data is intact, so callers must not
/// quarantine, overwrite or skip it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data was written by a newer version of Torii than {version} ({0}); run that version or a later one",
    version = env!("CARGO_PKG_VERSION")
)]
pub struct NewerFormat(pub(crate) String);

impl NewerFormat {
    /// Returns the cause of `error` if it is data from a newer version.
    pub fn find(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    /// Checks that `magic` is not a later edition of `latest`. Both end in a format digit.
    pub(crate) fn check_magic(magic: &[u8; 8], latest: &[u8; 8]) -> Result<(), Self> {
        let [name @ .., format] = magic;
        let [latest_name @ .., latest_format] = latest;
        if name == latest_name && format.is_ascii_alphanumeric() && format > latest_format {
            return Err(Self(format!("unknown format {}", magic.escape_ascii())));
        }
        Ok(())
    }
}

impl From<NewerFormat> for io::Error {
    fn from(error: NewerFormat) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

#[cfg(test)]
mod tests;
