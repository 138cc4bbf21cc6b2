//! Generates random requests for the hosts and paths that the gateways use, in many spellings.

use torii_api_types::explain::GatewayRequest;

use crate::fixture::{Gateway, HEADERS, HTTPS_PORT, METHODS, PARAMETERS, PATHS, VALUES};
use crate::seed::SeededRng;

pub(crate) const HOSTS: [&str; 15] = [
    "h1.org",
    "H2.org",
    "a.com",
    "b.com",
    "y.a.com",
    "x.a.com",
    "z.y.a.com",
    "w.x.a.com",
    "c.com",
    "com",
    "A.COM",
    "localhost",
    "X.a.Com",
    "a.com.",
    "x.a.com.",
];
/// Fragments inserted at a random position in a path. Each has a special meaning to Envoy.
const SPECIAL_FRAGMENTS: [&str; 15] = [
    "/", "//", "/.", "/..", "/./", "/../", "%2F", "%5c", "\\", "%2e", ";v=1", "%41", "%20", "^",
    "%zz",
];
/// Uncommon methods, including some that Envoy does not recognize.
const RARE_METHODS: [&str; 12] = [
    "BREW", "get", "M-SEARCH", "MSEARCH", "UPDATE", "PURGE", "SOURCE", "TRACE", "QUERY", "CONNECT",
    "PROPFIND", "UNLINK",
];
/// Path fragments that Envoy rejects.
const INVALID_FRAGMENTS: [&str; 4] = ["#", "%00", "/a\u{e9}", "\u{7f}"];

/// Returns a random request to one of the gateway's ports.
pub(crate) fn request(rng: &mut SeededRng, gateway: &Gateway) -> GatewayRequest {
    let mut authority = (*rng.pick(&HOSTS)).to_owned();
    if rng.percent(10) {
        authority += *rng.pick(&[":80", ":8080", ":1", ":"]);
    }
    let port = *rng.pick(&gateway.ports);
    let tls = port == HTTPS_PORT;
    let server_name = match rng.below(10) {
        0 => None,
        1..4 => Some((*rng.pick(&HOSTS)).to_owned()),
        _ => Some(authority.split(':').next().unwrap().to_owned()),
    };
    GatewayRequest {
        tls,
        port: Some(port),
        server_name: server_name.filter(|_| tls),
        authority,
        method: method(rng).to_owned(),
        target: path(rng) + &query(rng),
        headers: headers(rng),
        client_ip: None,
    }
}

fn method(rng: &mut SeededRng) -> &'static str {
    match rng.below(20) {
        0 => rng.pick::<&str>(&RARE_METHODS),
        1..8 => rng.pick::<&str>(&METHODS),
        _ => "GET",
    }
}

fn path(rng: &mut SeededRng) -> String {
    let mut path = (*rng.pick(&PATHS)).to_owned();
    if rng.percent(25) {
        path += *rng.pick(&["/", "/x", "/b", "x", "/b/c"]);
    }
    if rng.percent(20) {
        let position = rng.between(1, path.len());
        path.insert_str(position, rng.pick::<&str>(&SPECIAL_FRAGMENTS));
    }
    if rng.percent(1) {
        path += *rng.pick(&INVALID_FRAGMENTS);
    }
    path
}

fn query(rng: &mut SeededRng) -> String {
    if rng.percent(55) {
        return String::new();
    }
    let count = rng.between(0, 3);
    let parameters: Vec<String> = (0..count)
        .map(|_| {
            let name = *rng.pick(&PARAMETERS);
            let value = (*rng.pick(&VALUES))
                .replace(' ', "+")
                .replace('é', "%C3%A9");
            match rng.below(6) {
                0 => name.to_owned(),
                1 => format!("{name}={value}={value}"),
                _ => format!("{name}={value}"),
            }
        })
        .collect();
    format!("?{}", parameters.join("&"))
}

fn headers(rng: &mut SeededRng) -> Vec<(String, String)> {
    let count = rng.below(4);
    let mut headers: Vec<(String, String)> = (0..count)
        .map(|_| {
            let name = *rng.pick(&HEADERS[..6]);
            let name = if rng.percent(20) {
                name.to_ascii_uppercase()
            } else {
                name.to_owned()
            };
            (name, (*rng.pick(&VALUES)).to_owned())
        })
        .collect();
    if rng.percent(1) {
        headers.push(("x_underscore".to_owned(), "1".to_owned()));
    }
    headers
}
