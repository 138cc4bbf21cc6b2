//! The IDs of the user tokens that logins issue.
//!
//! Each logout adds an ID to the revocation list. These IDs contain the token's expiry, so the list
//! can drop them afterward and does not grow without bound.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

const PREFIX: &str = "login-";
/// How long an ID stays revoked after its token has expired, for hosts whose clocks are behind.
const REVOCATION_MARGIN: Duration = Duration::from_secs(3600);

/// The ID of a token from a login, displayed as `login-EXPIRY-RANDOM`. The expiry is in Unix seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoginId {
    expires: Timestamp,
    random: Uuid,
}

impl LoginId {
    /// Generates the ID of a token that expires at `expires`.
    pub fn generate(expires: Timestamp) -> Self {
        let random = Uuid::new_v4();
        Self { expires, random }
    }

    /// Returns an ID by which [`Self::has_same_credential`] recognizes the logins with `credential`.
    /// It does not reveal the credential.
    pub fn for_credential(expires: Timestamp, credential: &str) -> Self {
        let mut bytes = [0; 16];
        for (byte, hashed) in bytes.iter_mut().zip(Sha256::digest(credential)) {
            *byte = hashed;
        }
        let random = Uuid::from_bytes(bytes);
        Self { expires, random }
    }

    /// Returns whether both IDs are [for the same credential](Self::for_credential).
    pub fn has_same_credential(self, other: Self) -> bool {
        self.random == other.random
    }

    /// Returns `None` for the ID of any other token.
    pub fn parse(id: &str) -> Option<Self> {
        let (expires, random) = id.strip_prefix(PREFIX)?.split_once('-')?;
        Some(Self {
            expires: Timestamp::from_second(expires.parse().ok()?).ok()?,
            random: random.parse().ok()?,
        })
    }

    /// Returns when the token expires.
    pub fn expires(self) -> Timestamp {
        self.expires
    }

    /// Returns whether the token expired so long ago that a revocation list can drop its ID.
    pub fn is_obsolete(self, now: Timestamp) -> bool {
        self.expires < now - REVOCATION_MARGIN
    }
}

impl fmt::Display for LoginId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let expires = self.expires.as_second();
        let random = self.random.simple();
        write!(f, "{PREFIX}{expires}-{random}")
    }
}
