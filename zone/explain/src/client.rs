//! Determines the client's address as a filter chain does, and whose forwarded headers count.

use std::net::IpAddr;

use torii_api_types::explain::GatewayRequest;
use torii_ir::edge::FORWARDED_HEADERS;
use torii_ir::{Chain, DownstreamTls};

use crate::headers::Headers;

/// Returns the number of trusted proxies that the request came through and that append to
/// `X-Forwarded-For`. A client with an unknown address is not one.
fn trusted_hops(request: &GatewayRequest, chain: &Chain) -> usize {
    let trusted = chain.client.trusted_proxies.as_ref().filter(|proxies| {
        let is_listed = |peer: IpAddr| {
            proxies
                .sources
                .iter()
                .any(|range| range.contains(&peer.to_canonical()))
        };
        proxies.proxy_protocol || request.client_ip.is_some_and(is_listed)
    });
    trusted.map_or(0, |proxies| proxies.hops as usize)
}

/// Returns the address that policies see. If `X-Forwarded-For` is too short or has no plain address,
/// it is that of the proxy.
pub(crate) fn address(
    request: &GatewayRequest,
    chain: &Chain,
    headers: &Headers,
) -> Option<IpAddr> {
    let forwarded = headers.values("x-forwarded-for").join(",");
    let stated = trusted_hops(request, chain)
        .checked_sub(1)
        .and_then(|skipped| forwarded.rsplit(',').nth(skipped)?.trim().parse().ok());
    stated.or(request.client_ip)
}

/// Removes the headers that only a trusted proxy may send, and returns a note for each.
pub(crate) fn remove_forwarded_headers(
    request: &GatewayRequest,
    chain: &Chain,
    headers: &mut Headers,
) -> Vec<String> {
    if chain.tls == DownstreamTls::Mesh || trusted_hops(request, chain) > 0 {
        return Vec::new();
    }
    let mut notes = Vec::new();
    for name in FORWARDED_HEADERS {
        if !headers.values(name).is_empty() {
            headers.remove(name);
            notes.push(format!("header {name} is removed, because the client is not a trusted proxy of a ClientTrafficPolicy"));
        }
    }
    notes
}
