//! The steps of a mesh CA's rotation. They follow from the Secrets alone, so any run can resume it.
//! `torii global mesh-ca --rotate` takes them over REST, and `automatic` on the leader (decision 040).

pub(crate) mod automatic;

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;
use torii_api_types::status::PropagationStatus;
use torii_auth::mesh_ca::{self, MeshCaError};
use torii_resource::mesh_ca::BuiltinCaConfig;

/// A CA as PEM text.
#[derive(Clone, PartialEq, Eq)]
pub struct CaPem {
    /// The first certificate signs, and proxies trust all of them.
    pub certificates: String,
    /// The private key of the first certificate.
    pub key: String,
}

impl fmt::Debug for CaPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CaPem(…)")
    }
}

impl CaPem {
    /// Generates a builtin CA, which can take seconds of CPU time.
    ///
    /// # Errors
    /// See [`mesh_ca::generate`].
    pub fn generate(
        mesh: &str,
        config: BuiltinCaConfig,
        now: Timestamp,
    ) -> Result<Self, MeshCaError> {
        let pair = mesh_ca::generate(mesh, config.bits, config.validity, now)?;
        Ok(Self {
            certificates: pair.certificate_pem,
            key: pair.key_pem,
        })
    }

    /// Returns the certificates that are not those of `next`.
    fn certificates_without(&self, next: &Self) -> String {
        self.certificates.replace(next.certificates.trim(), "")
    }
}

/// Returns whether the next step may follow a write of the CA with this status. Unsettled means that
/// a proxy of another mesh, which may trust this CA, is still pending.
pub fn is_confirmed(status: &PropagationStatus) -> bool {
    status.done && status.settled
}

/// How far a rotation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Phase {
    /// There is no rotation.
    Idle,
    /// Proxies trust both CAs, and the old one signs.
    Trust,
    /// Proxies trust both CAs, and the new one signs.
    Reissue,
    /// Proxies trust only the new CA.
    Retire,
}

impl Phase {
    /// Returns the phase of a mesh that uses `current` and is rotating to `next`.
    pub fn of(current: &CaPem, next: Option<&CaPem>) -> Self {
        match next {
            None => Self::Idle,
            Some(next) if current.key != next.key => Self::Trust,
            Some(next) if current.certificates != next.certificates => Self::Reissue,
            Some(_) => Self::Retire,
        }
    }

    /// Describes the phase for an operator.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Idle => "no rotation is in progress",
            Self::Trust => "phase 1 of 3: proxies learn to trust the new CA",
            Self::Reissue => "phase 2 of 3: proxies get certificates from the new CA",
            Self::Retire => "phase 3 of 3: proxies stop trusting the old CA",
        }
    }
}

/// Returns the mesh's CA after one more step toward `next`, or `None` if it is `next`.
pub fn advance(current: &CaPem, next: &CaPem) -> Option<CaPem> {
    let new = next.certificates.trim();
    let old = current.certificates_without(next);
    let (certificates, key) = if !current.certificates.contains(new) {
        // This is also the way on if somebody has put the old Secrets back.
        (format!("{}\n{new}\n", old.trim()), &current.key)
    } else if current.key != next.key {
        (format!("{new}\n{}\n", old.trim()), &next.key)
    } else {
        return (current != next).then(|| next.clone());
    };
    Some(CaPem {
        certificates,
        key: key.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ca(certificates: &str, key: &str) -> CaPem {
        CaPem {
            certificates: certificates.to_owned(),
            key: key.to_owned(),
        }
    }

    #[test]
    fn every_signer_is_trusted_one_step_before_and_after() {
        let next = ca("new\nroot\n", "new key");
        let steps = std::iter::successors(Some(ca("old\nroot", "old key")), |current| {
            advance(current, &next)
        })
        .skip(1)
        .map(|step| (Phase::of(&step, Some(&next)), step.certificates, step.key));
        let expected = [
            (Phase::Trust, "old\nroot\nnew\nroot\n", "old key"),
            (Phase::Reissue, "new\nroot\nold\nroot\n", "new key"),
            (Phase::Retire, "new\nroot\n", "new key"),
        ]
        .map(|(phase, certificates, key)| (phase, certificates.to_owned(), key.to_owned()));
        assert_eq!(Vec::from_iter(steps), expected);
    }
}
