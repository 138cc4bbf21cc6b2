//! Determines the client's address as a filter chain does, and whose forwarded headers count.

use std::net::{IpAddr, SocketAddr};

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

fn last_address(list: &str) -> Option<IpAddr> {
    let entry = list.rsplit(',').next()?.trim();
    match entry.parse::<SocketAddr>() {
        Ok(socket) => Some(socket.ip()),
        Err(_) => entry.trim_matches(['[', ']']).parse().ok(),
    }
}

/// Removes the headers that only a trusted proxy may send, and returns a note for each. The address in
/// a trusted proxy's own header replaces `X-Forwarded-For`.
pub(crate) fn remove_forwarded_headers(
    request: &GatewayRequest,
    chain: &Chain,
    headers: &mut Headers,
) -> Vec<String> {
    let address_header = chain.client.address_header();
    if trusted_hops(request, chain) > 0 {
        if let Some(name) = address_header {
            let stated = last_address(&headers.values(name).join(","));
            headers.remove("x-forwarded-for");
            if let Some(address) = stated {
                headers.set("x-forwarded-for", &address.to_string());
            }
        }
        return Vec::new();
    }
    if chain.tls == DownstreamTls::Mesh {
        return Vec::new();
    }
    let mut notes = Vec::new();
    for name in address_header.into_iter().chain(FORWARDED_HEADERS) {
        if !headers.values(name).is_empty() {
            headers.remove(name);
            notes.push(format!("header {name} is removed, because the client is not a trusted proxy of a ClientTrafficPolicy"));
        }
    }
    notes
}
