//! Authorities (CAs) that a cluster proves itself by, once the first one is succeeded by another. PURE.
//!
//! Whoever was given the certificate of one of them trusts the others in its place: zones, and contexts of users.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::tls::{TlsError, certificates_from_pem, fingerprint};

/// Last line of a certificate in PEM.
const END: &str = "-----END CERTIFICATE-----";

/// The authorities of a cluster that has had more than one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TrustBundle {
    /// PEM of those that nodes may show a certificate of; the first issues.
    pub trusted: Vec<String>,
    /// Fingerprints of those that are over.
    pub ended: Vec<String>,
}

impl TrustBundle {
    /// PEM of all that are to be trusted.
    pub fn bundle(&self) -> String {
        self.trusted.concat()
    }

    /// Certificates (PEM) to trust for somebody who was `given` these by hand: the same without those that are over, and with
    /// the present ones. Certificates of which none is this cluster's are left as they are: they are another's.
    ///
    /// # Errors
    /// When a certificate does not parse.
    pub fn instead_of(&self, given: &str) -> Result<String, TlsError> {
        let given = blocks(given)?;
        let trusted = blocks(&self.bundle())?;
        let present: BTreeSet<&str> = trusted.iter().map(|(print, _)| print.as_str()).collect();
        let is_over = |print: &String| self.ended.contains(print);
        let ours = |print: &String| present.contains(print.as_str()) || is_over(print);
        if !given.iter().any(|(print, _)| ours(print)) {
            return Ok(given.into_iter().map(|(_, pem)| pem).collect());
        }
        let others = given.iter().filter(|(print, _)| !ours(print));
        let all = trusted.iter().chain(others);
        Ok(all.map(|(_, pem)| pem.as_str()).collect())
    }

    /// A short text that is another one when there are others to trust.
    pub fn digest(&self) -> String {
        let all: BTreeSet<&String> = self.trusted.iter().chain(&self.ended).collect();
        let mut hash = Sha256::new();
        for one in all {
            hash.update(one);
            hash.update([0]);
        }
        let hash: Vec<String> = hash.finalize()[..8]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        hash.concat()
    }
}

/// The certificates of a PEM text, each with its fingerprint.
fn blocks(pem: &str) -> Result<Vec<(String, String)>, TlsError> {
    let blocks = pem
        .split_inclusive(END)
        .filter(|block| block.ends_with(END));
    let read = |block: &str| {
        let certificate = certificates_from_pem(block.as_bytes())?;
        let print = certificate.first().map(fingerprint).unwrap_or_default();
        Ok((print, format!("{}\n", block.trim())))
    };
    blocks.map(read).collect()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::tls::Ca;

    fn ca(name: &str) -> (String, String) {
        let ca = Ca::generate(name, Timestamp::from_second(1_800_000_000).unwrap()).unwrap();
        let print = fingerprint(ca.certificate());
        (ca.certificate_pem().to_owned(), print)
    }

    fn names(pem: &str) -> usize {
        pem.matches(END).count()
    }

    #[test]
    fn who_was_given_the_old_one_trusts_both_and_then_the_new_one_alone() {
        let [(old, old_print), (new, _), (other, _)] = ["old", "new", "other"].map(ca);
        let both = TrustBundle {
            trusted: vec![old.clone(), new.clone()],
            ended: Vec::new(),
        };
        assert_eq!(names(&both.instead_of(&old).unwrap()), 2);
        let issuing = TrustBundle {
            trusted: vec![new.clone(), old.clone()],
            ended: Vec::new(),
        };
        assert_eq!(both.digest(), issuing.digest(), "nothing new to learn");
        let over = TrustBundle {
            trusted: vec![new.clone()],
            ended: vec![old_print],
        };
        assert_ne!(both.digest(), over.digest());
        assert_eq!(over.instead_of(&old).unwrap().trim(), new.trim());
        assert_eq!(over.instead_of(&new).unwrap().trim(), new.trim());
        // Of a context or zone that was sent to another cluster since.
        assert_eq!(over.instead_of(&other).unwrap().trim(), other.trim());
        let more = over.instead_of(&format!("{other}{old}")).unwrap();
        assert!(names(&more) == 2 && more.contains(other.trim()));
    }
}
