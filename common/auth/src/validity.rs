//! Validity periods of tokens and certificates, and when to warn about their expiry.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use memchr::memmem;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::token;

/// Warnings start at most this long before expiry.
const MAX_WARNING_PERIOD: Duration = Duration::from_secs(30 * 24 * 3600);
/// Warnings start in the last fifth of the lifetime. Timely renewals happen before that.
const WARNING_LIFETIME_DIVISOR: i32 = 5;
/// Maximum length of a subject in a message.
const MAX_SUBJECT_CHARS: usize = 200;

/// The validity period of a token or certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Validity {
    /// End of the period (exclusive).
    pub until: Timestamp,
    /// Start of the period (inclusive).
    pub from: Timestamp,
}

impl Validity {
    /// Returns the validity period of a token. Does not verify the token.
    pub fn from_token(token: &str) -> Option<Self> {
        let until = token::expiry(token)?;
        let from = token::issued_at(token).unwrap_or(until);
        Some(Self { until, from })
    }

    /// Returns the validity period of the first leaf certificate in PEM data, or of the first CA
    /// certificate if there is no leaf. The PEM can be embedded in other bytes, such as an encoded
    /// resource.
    pub fn from_pem(bytes: &[u8]) -> Option<Self> {
        let parsed: Vec<_> = pem_blocks(bytes).filter_map(parse_block).collect();
        let leaf = parsed.iter().find(|(role, _)| *role == ChainPosition::Leaf);
        leaf.or_else(|| parsed.first())
            .map(|(_, validity)| *validity)
    }

    /// Returns the period in which all certificates in PEM data are valid, including intermediate
    /// CAs. Root CAs count only if there is nothing else, because clients use their own copies.
    pub fn common_to_pem(bytes: &[u8]) -> Option<Self> {
        let parsed: Vec<_> = pem_blocks(bytes).filter_map(parse_block).collect();
        let only_roots = parsed.iter().all(|(role, _)| *role == ChainPosition::Root);
        let relevant = parsed
            .into_iter()
            .filter(|(role, _)| only_roots || *role != ChainPosition::Root);
        relevant
            .map(|(_, validity)| validity)
            .reduce(|common, next| Self {
                until: common.until.min(next.until),
                from: common.from.max(next.from),
            })
    }

    /// Returns whether the period has started and not ended.
    pub fn contains(&self, now: Timestamp) -> bool {
        (self.from..self.until).contains(&now)
    }

    /// Returns whether the period has ended.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        now >= self.until
    }

    /// Returns whether at most a fifth of the lifetime, and at most 30 days, remain.
    pub fn expires_soon(&self, now: Timestamp) -> bool {
        now >= self.warning_start()
    }

    /// Returns the time from which it [expires soon](Self::expires_soon).
    pub fn warning_start(&self) -> Timestamp {
        let lifetime = self.until.duration_since(self.from);
        let warning_period = (lifetime / WARNING_LIFETIME_DIVISOR)
            .min(SignedDuration::try_from(MAX_WARNING_PERIOD).unwrap_or(lifetime));
        self.until
            .saturating_sub(warning_period)
            .unwrap_or(self.from)
    }
}

/// Returns the subject of the intermediate CA that ends the validity of a chain in PEM data, or
/// `None` if no intermediate CA expires before the leaf certificate.
pub fn limiting_intermediate(bytes: &[u8]) -> Option<String> {
    let parsed: Vec<_> = pem_blocks(bytes)
        .filter_map(|block| Some((parse_block(block)?, block)))
        .collect();
    let first_to_expire = |position| {
        let matching = parsed.iter().filter(|((role, _), _)| *role == position);
        matching
            .map(|((_, validity), block)| (validity.until, *block))
            .min()
    };
    let (leaf_end, _) = first_to_expire(ChainPosition::Leaf)?;
    let (_, block) =
        first_to_expire(ChainPosition::Intermediate).filter(|(end, _)| *end < leaf_end)?;
    let der = CertificateDer::from_pem_slice(block).ok()?;
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let subject = certificate.subject().to_string();
    Some(subject.chars().take(MAX_SUBJECT_CHARS).collect())
}

/// Returns the PEM certificate blocks embedded in `bytes`. `pem::parse_many` would lose all of them
/// if one block is malformed.
fn pem_blocks(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    const BEGIN: &[u8] = b"-----BEGIN CERTIFICATE-----";
    const END: &[u8] = b"-----END CERTIFICATE-----";
    let mut rest = bytes;
    std::iter::from_fn(move || {
        let from_begin = rest.get(memmem::find(rest, BEGIN)?..)?;
        let (block, after) =
            from_begin.split_at_checked(memmem::find(from_begin, END)? + END.len())?;
        rest = after;
        Some(block)
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ChainPosition {
    Leaf,
    Intermediate,
    Root,
}

fn parse_block(block: &[u8]) -> Option<(ChainPosition, Validity)> {
    let der = CertificateDer::from_pem_slice(block).ok()?;
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let at = |seconds| Timestamp::from_second(seconds).ok();
    let validity = Validity {
        // `not_after` is inclusive.
        until: at(certificate
            .validity()
            .not_after
            .timestamp()
            .saturating_add(1))?,
        from: at(certificate.validity().not_before.timestamp())?,
    };
    let position = if !certificate.is_ca() {
        ChainPosition::Leaf
    } else if certificate.subject() == certificate.issuer() {
        ChainPosition::Root
    } else {
        ChainPosition::Intermediate
    };
    Some((position, validity))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::Ca;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn at(days: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + days * 24 * 3600).unwrap()
    }

    #[test]
    fn warning_starts_in_last_fifth_capped_at_30_days() {
        let valid_for_days = |days| Validity {
            from: at(0),
            until: at(days),
        };
        for (lifetime, day, expected) in [
            (3650, 3619, false),
            (3650, 3620, true),
            (90, 71, false),
            (90, 72, true),
            (10, 7, false),
            (10, 8, true),
        ] {
            assert_eq!(
                valid_for_days(lifetime).expires_soon(at(day)),
                expected,
                "day {day} of {lifetime}"
            );
        }
        assert!(!valid_for_days(10).is_expired(at(9)) && valid_for_days(10).is_expired(at(10)));
    }

    #[test]
    fn embedded_pem_is_found_and_leaf_is_preferred_over_ca() {
        let ca = Ca::generate("test", at(0)).unwrap();
        let issued = ca.issue("a", ["a.test"], 30 * DAY, at(0)).unwrap();
        let chain = format!("{}{}", ca.certificate_pem(), issued.certificate_pem);
        let spec = [b"\x0a\xff\x00".as_slice(), chain.as_bytes(), b"\x12"].concat();
        let leaf = Validity::from_pem(&spec).unwrap();
        assert_eq!(Validity::common_to_pem(&spec), Some(leaf));
        assert!(!leaf.is_expired(at(29)) && leaf.is_expired(at(31)));
        let ca_validity = Validity::from_pem(ca.certificate_pem().as_bytes()).unwrap();
        assert!(!ca_validity.is_expired(at(3600)));
        assert_eq!(Validity::from_pem(b"-----BEGIN CERTIFICATE-----\nx"), None);
    }
}
