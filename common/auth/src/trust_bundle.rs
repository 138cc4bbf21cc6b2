//! The set of cluster CAs during and after a CA rotation.
//!
//! A zone or CLI context that was configured with any of the cluster's CAs uses the bundle to
//! switch to the current ones.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use crate::tls::{TlsError, encode_pem, fingerprint};

/// The CAs of a cluster whose CA has been rotated at least once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TrustBundle {
    /// PEM certificates of the trusted CAs. The first one issues new certificates.
    pub trusted: Vec<String>,
    /// Fingerprints of retired CAs.
    #[serde(rename = "ended")]
    pub retired: Vec<String>,
}

impl TrustBundle {
    /// Returns the concatenated PEM certificates of all trusted CAs.
    pub fn bundle(&self) -> String {
        self.trusted.concat()
    }

    /// Returns the PEM certificates that a client should trust instead of the manually `configured`
    /// ones.
    ///
    /// Retired CAs are removed and the current CAs are added. If none of the configured
    /// certificates belongs to this cluster, they are returned unchanged.
    ///
    /// # Errors
    /// Fails if a certificate cannot be parsed.
    pub fn resolve(&self, configured: &str) -> Result<String, TlsError> {
        let configured = split_certificates(configured)?;
        let trusted = split_certificates(&self.bundle())?;
        let current: BTreeSet<&str> = trusted
            .iter()
            .map(|(ca_fingerprint, _)| ca_fingerprint.as_str())
            .collect();
        let is_retired = |ca_fingerprint: &String| self.retired.contains(ca_fingerprint);
        let is_cluster_ca = |ca_fingerprint: &String| {
            current.contains(ca_fingerprint.as_str()) || is_retired(ca_fingerprint)
        };
        if !configured
            .iter()
            .any(|(ca_fingerprint, _)| is_cluster_ca(ca_fingerprint))
        {
            return Ok(configured.into_iter().map(|(_, pem)| pem).collect());
        }
        let others = configured
            .iter()
            .filter(|(ca_fingerprint, _)| !is_cluster_ca(ca_fingerprint));
        let all = trusted.iter().chain(others);
        Ok(all.map(|(_, pem)| pem.as_str()).collect())
    }

    /// Returns a short hash that changes when the set of trusted or retired CAs changes. It does
    /// not depend on their order.
    pub fn digest(&self) -> String {
        let all: BTreeSet<&String> = self.trusted.iter().chain(&self.retired).collect();
        let mut hash = Sha256::new();
        for entry in all {
            hash.update(entry);
            hash.update([0]);
        }
        let hash: Vec<String> = hash.finalize()[..8]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        hash.concat()
    }
}

/// Splits PEM data into `(fingerprint, certificate)` pairs.
pub(crate) fn split_certificates(text: &str) -> Result<Vec<(String, String)>, TlsError> {
    let blocks = pem::parse_many(text).map_err(|_| TlsError::NoPem("certificate"))?;
    let mut certificates = Vec::new();
    for block in blocks {
        if block.tag() == "CERTIFICATE" {
            let der = CertificateDer::from(block.contents());
            certificates.push((fingerprint(&der), encode_pem(&block)));
        }
    }
    Ok(certificates)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::tls::Ca;

    fn ca(name: &str) -> (String, String) {
        let ca = Ca::generate(name, Timestamp::from_second(1_800_000_000).unwrap()).unwrap();
        let ca_fingerprint = fingerprint(ca.certificate());
        (ca.certificate_pem().to_owned(), ca_fingerprint)
    }

    fn count_certificates(pem: &str) -> usize {
        pem.matches("-----END CERTIFICATE-----").count()
    }

    #[test]
    fn client_with_old_ca_trusts_both_then_only_new_ca() {
        let [(old, old_fingerprint), (new, _), (other, _)] = ["old", "new", "other"].map(ca);
        let both = TrustBundle {
            trusted: vec![old.clone(), new.clone()],
            retired: Vec::new(),
        };
        assert_eq!(count_certificates(&both.resolve(&old).unwrap()), 2);
        let issuing = TrustBundle {
            trusted: vec![new.clone(), old.clone()],
            retired: Vec::new(),
        };
        assert_eq!(
            both.digest(),
            issuing.digest(),
            "digest must not depend on order"
        );
        let after_rotation = TrustBundle {
            trusted: vec![new.clone()],
            retired: vec![old_fingerprint],
        };
        assert_ne!(both.digest(), after_rotation.digest());
        assert_eq!(after_rotation.resolve(&old).unwrap().trim(), new.trim());
        assert_eq!(after_rotation.resolve(&new).unwrap().trim(), new.trim());
        // A context or zone that now points to a different cluster.
        assert_eq!(after_rotation.resolve(&other).unwrap().trim(), other.trim());
        let merged = after_rotation.resolve(&format!("{other}{old}")).unwrap();
        assert!(count_certificates(&merged) == 2 && merged.contains(other.trim()));
    }
}
