//! The expiry of the tokens that proxies use, and of the originals in token files.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use torii_api_types::status::{ReportedProxy, ReportedZone};
use torii_auth::Validity;
use torii_resource::ResourceKey;

use super::{CredentialKind, ExpiringCredential};

/// Returns how long a host that loses its successor can enroll again with the `original` token.
pub fn token_file(
    owner: String,
    resource: ResourceKey,
    original: Validity,
    grace_period: Duration,
) -> ExpiringCredential {
    ExpiringCredential {
        kind: CredentialKind::TokenFile,
        resource: Some(resource),
        validity: extended(original, grace_period),
        remedy: format!(
            "{owner} cannot enroll after that if it is rebuilt, because the token in its file is valid only until {:.0}. Raise --token-grace-period, or restart it with a new token in the file",
            original.until
        ),
        owner,
    }
}

fn extended(validity: Validity, period: Duration) -> Validity {
    Validity {
        until: validity.until.checked_add(period).unwrap_or(Timestamp::MAX),
        ..validity
    }
}

/// Returns the token and the token file of a zone's proxies that expire first, and all that expire
/// soon. Proxies that share a token are listed once. The zone's report must be current.
pub fn proxy_tokens(
    zone: &ReportedZone,
    grace_period: Duration,
    now: Timestamp,
) -> Vec<ExpiringCredential> {
    let mut credentials = Vec::new();
    for (validity, owner, key) in holders(zone, token_in_use, Duration::ZERO, now) {
        credentials.push(ExpiringCredential {
            kind: CredentialKind::ProxyToken,
            resource: Some(key),
            validity,
            remedy: format!(
                "it has not been renewed. Write a new token to the token file of {owner}, and restart a `kuma-dp`. The log of `torii dp run` says why a renewal fails"
            ),
            owner,
        });
    }
    for (validity, owner, key) in holders(zone, original_token, grace_period, now) {
        credentials.push(token_file(owner, key, validity, grace_period));
    }
    credentials
}

fn token_in_use(proxy: &ReportedProxy) -> Option<Validity> {
    ending_at(proxy, proxy.activity.token_until_unix_s)
}

fn original_token(proxy: &ReportedProxy) -> Option<Validity> {
    ending_at(proxy, proxy.activity.original_token_until_unix_s)
}

/// Returns one lifetime of the proxy's token, which a renewal keeps. A time of 0 is unknown.
fn ending_at(proxy: &ReportedProxy, until_unix_s: i64) -> Option<Validity> {
    if until_unix_s == 0 {
        return None;
    }
    let activity = &proxy.activity;
    let lifetime = activity
        .token_until_unix_s
        .checked_sub(activity.token_from_unix_s)?;
    Some(Validity {
        from: Timestamp::from_second(until_unix_s.checked_sub(lifetime)?).ok()?,
        until: Timestamp::from_second(until_unix_s).ok()?,
    })
}

/// Returns each token to report, with a description of its holders and the key of the first one.
fn holders(
    zone: &ReportedZone,
    validity_of: fn(&ReportedProxy) -> Option<Validity>,
    grace_period: Duration,
    now: Timestamp,
) -> Vec<(Validity, String, ResourceKey)> {
    let earliest = zone.proxies.iter().filter_map(validity_of).min();
    let mut groups: BTreeMap<Validity, (&ReportedProxy, usize)> = BTreeMap::new();
    for proxy in &zone.proxies {
        if let Some(validity) = validity_of(proxy)
            && (Some(validity) == earliest || extended(validity, grace_period).expires_soon(now))
        {
            groups.entry(validity).or_insert((proxy, 0)).1 += 1;
        }
    }
    let mut holders = Vec::new();
    for (validity, (proxy, count)) in groups {
        let key = proxy.key();
        let owner = match count {
            1 => format!("{key} in zone {}", zone.name),
            _ => format!("{key} and {} more in zone {}", count - 1, zone.name),
        };
        holders.push((validity, owner, key));
    }
    holders
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::ProblemCode;

    use super::*;
    use crate::admin::expiry::report;

    #[test]
    fn disconnected_zone_warns_about_tokens_and_token_files() {
        let mut proxy = ReportedProxy::default();
        let activity = &mut proxy.activity;
        activity.original_token_until_unix_s = 1000;
        activity.token_from_unix_s = 5000;
        activity.token_until_unix_s = 6000;
        let zone = ReportedZone {
            connected: Some(false),
            proxies: vec![proxy],
            ..ReportedZone::default()
        };
        for (grace, second, expected) in [
            (50_000, 5100, None),
            (50_000, 5900, Some("the proxy token expires in 100 s")),
            (4200, 5100, Some("token file expires in 100 s")),
            (4000, 5100, Some("token file expired 100 s ago")),
        ] {
            let now = Timestamp::from_second(second).unwrap();
            let (rows, problems) =
                report(&proxy_tokens(&zone, Duration::from_secs(grace), now), now);
            assert_eq!(rows.len(), 2);
            assert_eq!(problems.len(), usize::from(expected.is_some()));
            if let Some(text) = expected {
                assert!(problems[0].reason.contains(text), "{problems:?}");
                assert_eq!(problems[0].code, ProblemCode::CredentialExpiring);
            }
        }
    }
}
