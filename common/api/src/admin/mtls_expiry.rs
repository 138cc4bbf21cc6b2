//! Shows how long each zone's mTLS traffic lasts without its control plane, which alone renews the
//! certificates of its proxies.

use jiff::Timestamp;

use torii_api_types::status::{NextExpiry, ReportedZone};
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;

/// Returns the earliest expiry of a proxy's certificate in each zone that has one.
///
/// Proxies that the zone reports as disconnected are left out, because one that will never return
/// would hide the time of all others.
pub fn by_zone(zones: &[ReportedZone]) -> impl Iterator<Item = NextExpiry> {
    zones.iter().filter_map(|zone| {
        let proxies = zone.proxies.iter();
        let connected = proxies.filter(|proxy| proxy.disconnected_since_unix_ms == 0);
        let times = connected.map(|proxy| proxy.activity.certificate_expires_at_unix_ms);
        let earliest = times.filter(|time| *time > 0).min()?;
        Some(NextExpiry {
            kind: "proxy certificates, if the zone stops".to_owned(),
            owner: format!("Zone {}", zone.name),
            resource: Some(ResourceKey::of::<Zone>("", &zone.name)),
            expires_at: Timestamp::from_millisecond(earliest.try_into().ok()?).ok()?,
        })
    })
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::ReportedProxy;

    use super::*;

    #[test]
    fn zone_lasts_until_first_certificate_of_connected_proxy_expires() {
        let proxy = |expires_at, disconnected_since_unix_ms| {
            let mut proxy = ReportedProxy {
                disconnected_since_unix_ms,
                ..ReportedProxy::default()
            };
            proxy.activity.certificate_expires_at_unix_ms = expires_at;
            proxy
        };
        let zone = |name: &str, proxies| ReportedZone {
            name: name.to_owned(),
            proxies,
            ..ReportedZone::default()
        };
        let east = vec![proxy(9, 0), proxy(7, 0), proxy(0, 0), proxy(2, 1)];
        let zones = [zone("east", east), zone("west", vec![proxy(0, 0)])];
        let found = by_zone(&zones).map(|next| (next.owner, next.expires_at.as_millisecond()));
        assert_eq!(Vec::from_iter(found), [("Zone east".to_owned(), 7)]);
    }
}
