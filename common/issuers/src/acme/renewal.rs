//! Decides whether a new certificate is usable, and when to order again. Pure: no I/O, clock or
//! randomness.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use instant_acme::CertificateIdentifier;
use jiff::{SignedDuration, Timestamp};
use rcgen::KeyPair;
use torii_auth::Validity;
use torii_auth::tls::certificates_from_pem;
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(3600);
/// Stays below the five failed validations per hour that Let's Encrypt allows for a name.
const URGENT_RETRY: Duration = Duration::from_mins(15);
/// The number of failures from which [`retry_delay`] is longest.
pub(super) const LONGEST_BACKOFF: u32 = 6;
const MAX_CHAIN_BYTES: usize = 64 << 10;

/// Returns the delay after `failures` orders in a row have failed. CAs limit failed validations.
pub(super) fn retry_delay(failures: u32) -> Duration {
    let factor = 4_u32.saturating_pow(failures.saturating_sub(1));
    FIRST_RETRY.saturating_mul(factor).min(LAST_RETRY)
}

/// A certificate in a Secret.
#[derive(Debug)]
pub(super) struct IssuedCertificate {
    pub(super) validity: Validity,
    /// Names it to the CA (RFC 9773). `None` if it has no authority key identifier.
    pub(super) id: Option<CertificateIdentifier<'static>>,
    /// In lowercase.
    pub(super) names: BTreeSet<String>,
    stored_at: Timestamp,
}

impl IssuedCertificate {
    pub(super) fn parse(pem: &[u8], stored_at: Timestamp) -> Option<Self> {
        let chain = certificates_from_pem(pem).ok()?;
        let id = CertificateIdentifier::try_from(chain.first()?).ok();
        let (_, leaf) = X509Certificate::from_der(chain.first()?).ok()?;
        let alternatives = leaf.subject_alternative_name().ok().flatten();
        let mut names = BTreeSet::new();
        for name in alternatives.iter().flat_map(|all| &all.value.general_names) {
            if let GeneralName::DNSName(name) = name {
                names.insert(name.to_ascii_lowercase());
            }
        }
        Some(Self {
            names,
            validity: Validity::from_pem(pem)?,
            id: id.map(CertificateIdentifier::into_owned),
            stored_at,
        })
    }

    /// Returns those of `wanted` that the certificate lacks.
    pub(super) fn missing(&self, wanted: &[String]) -> Vec<String> {
        wanted
            .iter()
            .filter(|name| !self.names.contains(*name))
            .cloned()
            .collect()
    }

    /// Returns when `1/divisor` of the lifetime is left.
    fn remaining(&self, divisor: i32) -> Timestamp {
        let Validity { from, until } = self.validity;
        until
            .checked_sub(until.duration_since(from) / divisor)
            .unwrap_or(until)
    }

    /// Returns from when a failed renewal is an error.
    pub(super) fn alarm_time(&self) -> Timestamp {
        self.remaining(5)
    }

    /// Returns from when a name that fails is given up, so that the others do not expire with it.
    fn last_chance(&self) -> Timestamp {
        self.remaining(8)
    }

    /// Returns the first time after `time` that no backoff may pass, because a decision changes, or because
    /// the certificate is about to expire or has expired.
    pub(super) fn next_deadline(&self, time: Timestamp) -> Option<Timestamp> {
        [
            self.renewal_time(None),
            self.alarm_time(),
            self.last_chance(),
        ]
        .into_iter()
        .filter(|deadline| *deadline > time)
        .min()
        .or_else(|| time.checked_add(URGENT_RETRY).ok())
    }

    /// Returns whether to replace the certificate with one that has only the `working` names among the
    /// `wanted` ones. `is_current` says whether it was ordered for the current spec.
    pub(super) fn yields_to(
        &self,
        working: &[String],
        wanted: &[String],
        is_current: bool,
        now: Timestamp,
    ) -> bool {
        // A failure may pass, and until then the name is better off with this certificate.
        if wanted
            .iter()
            .any(|name| self.names.contains(name) && !working.contains(name))
        {
            return now >= self.last_chance();
        }
        !is_current || !self.missing(working).is_empty() || now >= self.renewal_time(None)
    }

    /// Returns when to renew: after two thirds of the lifetime, unless the CA suggests a `window`
    /// that excludes that time.
    pub(super) fn renewal_time(&self, window: Option<&Range<Timestamp>>) -> Timestamp {
        let Validity { from, until } = self.validity;
        let after =
            |start: Timestamp, delay: SignedDuration| start.checked_add(delay).unwrap_or(until);
        let lifetime = until.duration_since(from);
        let usual = after(from, lifetime * 2 / 3);
        let time = match window {
            Some(window) if !window.is_empty() && !window.contains(&usual) => {
                // Spreads the renewals over the window, and gives every leader the same time.
                let serial = self.id.iter().flat_map(|id| id.serial.bytes());
                let part = i32::from(serial.fold(0, u8::wrapping_add));
                after(
                    window.start,
                    window.end.duration_since(window.start) / 256 * part,
                )
            }
            _ => usual,
        };
        // Warnings about the expiry start after four fifths.
        let latest = after(from, lifetime * 3 / 4);
        // A CA that always asks for a renewal must not cause a flood of orders.
        let pause =
            (lifetime / 3).clamp(SignedDuration::from_secs(10), SignedDuration::from_mins(10));
        time.min(latest).max(after(self.stored_at, pause))
    }
}

/// Checks that a chain from the CA is for this key and these names, and has not expired.
pub(super) fn check_chain(
    pem: &str,
    key: &KeyPair,
    names: &[String],
    now: Timestamp,
) -> Result<IssuedCertificate, &'static str> {
    const INVALID: &str = "is not a chain of at most 64 KiB in PEM format";
    if pem.len() > MAX_CHAIN_BYTES {
        return Err(INVALID);
    }
    let issued = IssuedCertificate::parse(pem.as_bytes(), now).ok_or(INVALID)?;
    let chain = certificates_from_pem(pem.as_bytes()).map_err(|_| INVALID)?;
    let (_, leaf) =
        X509Certificate::from_der(chain.first().ok_or(INVALID)?).map_err(|_| INVALID)?;
    if *leaf.public_key().subject_public_key.data != *key.public_key_raw() {
        Err("is for another key")
    } else if !issued.missing(names).is_empty() {
        Err("lacks one of the names")
    } else if issued.validity.is_expired(now) {
        Err("has expired: check the clocks")
    } else {
        Ok(issued)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::CertificateParams;

    use super::*;

    const DAY: i64 = 86_400;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn renewal(lifetime: i64, window: Option<Range<i64>>) -> i64 {
        let issued = IssuedCertificate {
            validity: Validity {
                from: at(0),
                until: at(lifetime),
            },
            id: Some(CertificateIdentifier {
                authority_key_identifier: "a".into(),
                serial: "AQID".into(),
            }),
            names: BTreeSet::new(),
            stored_at: at(0),
        };
        let time = issued.renewal_time(
            window
                .map(|window| at(window.start)..at(window.end))
                .as_ref(),
        );
        assert!(!issued.validity.expires_soon(time));
        time.as_second()
    }

    #[test]
    fn renewal_follows_window_within_limits() {
        assert_eq!(renewal(90 * DAY, None), 60 * DAY);
        assert_eq!(renewal(90 * DAY, Some(59 * DAY..61 * DAY)), 60 * DAY);
        assert!((DAY..2 * DAY).contains(&renewal(90 * DAY, Some(DAY..2 * DAY))));
        assert_eq!(renewal(80 * DAY, Some(79 * DAY..99 * DAY)), 60 * DAY);
        assert_eq!(renewal(90 * DAY, Some(-DAY..0)), 600);
        assert_eq!(renewal(90 * DAY, Some(DAY..DAY)), 60 * DAY);
        // Pebble's window is the whole lifetime of a short certificate.
        assert_eq!(renewal(60, Some(0..59)), 40);
        assert_eq!(renewal(60, Some(-9..-1)), 20);
    }

    #[test]
    fn failing_name_neither_stops_renewal_nor_is_dropped_early() {
        let names = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let stored = IssuedCertificate {
            validity: Validity {
                from: at(0),
                until: at(120 * DAY),
            },
            id: None,
            names: names("a b").into_iter().collect(),
            stored_at: at(0),
        };
        for (working, day, expected) in [
            ("a b", 79, false),
            ("a b", 80, true),
            ("a b c", 1, true),
            ("a", 104, false),
            ("a", 105, true),
        ] {
            let found = stored.yields_to(&names(working), &names("a b c d"), true, at(day * DAY));
            assert_eq!(found, expected, "{working} on day {day}");
        }
        for (day, next) in [
            (0, 80 * DAY),
            (80, 96 * DAY),
            (96, 105 * DAY),
            (130, 130 * DAY + 900),
        ] {
            assert_eq!(stored.next_deadline(at(day * DAY)), Some(at(next)));
        }
    }

    #[test]
    fn retries_back_off_to_one_hour() {
        let delays =
            [1, 2, 3, 5, LONGEST_BACKOFF, u32::MAX].map(|failures| retry_delay(failures).as_secs());
        assert_eq!(delays, [10, 40, 160, 2560, 3600, 3600]);
    }

    #[test]
    fn chain_must_match_order() {
        let key = KeyPair::generate().unwrap();
        let names = ["a.test".to_owned(), "b.test".to_owned()];
        let chain = |key: &KeyPair, names: &[String]| {
            CertificateParams::new(names)
                .unwrap()
                .self_signed(key)
                .unwrap()
                .pem()
        };
        let check = |pem: &str, now| check_chain(pem, &key, &names, now).err().unwrap_or("ok");
        assert_eq!(check(&chain(&key, &names), at(DAY)), "ok");
        assert!(check(&chain(&key, &names), Timestamp::MAX).contains("expired"));
        assert!(check(&chain(&key, &names[..1]), at(DAY)).contains("names"));
        assert!(check(&chain(&KeyPair::generate().unwrap(), &names), at(DAY)).contains("key"));
        assert!(check("<html>", at(DAY)).contains("PEM"));
    }
}
