//! Generates random requests for the hosts and paths that the gateways use, in many spellings.

use torii_render::GatewayRequest;

use crate::fixture::{Gateway, HEADERS, HTTPS_PORT, METHODS, PARAMETERS, PATHS, VALUES};
use crate::seed::Seed;

const HOSTS: [&str; 13] = [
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
const SPECIAL_FRAGMENTS: [&str; 14] = [
    "/", "//", "/.", "/..", "/./", "/../", "%2F", "%5c", "\\", "%2e", "%41", "%20", "^", "%zz",
];
/// Uncommon methods, including some that Envoy does not recognize.
const RARE_METHODS: [&str; 12] = [
    "BREW", "get", "M-SEARCH", "MSEARCH", "UPDATE", "PURGE", "SOURCE", "TRACE", "QUERY", "CONNECT",
    "PROPFIND", "UNLINK",
];
/// Path fragments that Envoy rejects.
const INVALID_FRAGMENTS: [&str; 4] = ["#", "%00", "/a\u{e9}", "\u{7f}"];

/// Returns a random request to one of the gateway's ports.
pub(crate) fn request(seed: &mut Seed, gateway: &Gateway) -> GatewayRequest {
    let mut authority = (*seed.pick(&HOSTS)).to_owned();
    if seed.percent(10) {
        authority += *seed.pick(&[":80", ":8080", ":1", ":"]);
    }
    let port = *seed.pick(&gateway.ports);
    let tls = port == HTTPS_PORT;
    let server_name = match seed.below(10) {
        0 => None,
        1..4 => Some((*seed.pick(&HOSTS)).to_owned()),
        _ => Some(authority.split(':').next().unwrap().to_owned()),
    };
    GatewayRequest {
        tls,
        port: Some(port),
        server_name: server_name.filter(|_| tls),
        authority,
        method: method(seed).to_owned(),
        target: path(seed) + &query(seed),
        headers: headers(seed),
    }
}

fn method(seed: &mut Seed) -> &'static str {
    match seed.below(20) {
        0 => seed.pick::<&str>(&RARE_METHODS),
        1..8 => seed.pick::<&str>(&METHODS),
        _ => "GET",
    }
}

fn path(seed: &mut Seed) -> String {
    let mut path = (*seed.pick(&PATHS)).to_owned();
    if seed.percent(25) {
        path += *seed.pick(&["/", "/x", "/b", "x", "/b/c"]);
    }
    if seed.percent(20) {
        let position = seed.between(1, path.len());
        path.insert_str(position, seed.pick::<&str>(&SPECIAL_FRAGMENTS));
    }
    if seed.percent(1) {
        path += *seed.pick(&INVALID_FRAGMENTS);
    }
    path
}

fn query(seed: &mut Seed) -> String {
    if seed.percent(55) {
        return String::new();
    }
    let count = seed.between(0, 3);
    let parameters: Vec<String> = (0..count)
        .map(|_| {
            let name = *seed.pick(&PARAMETERS);
            let value = (*seed.pick(&VALUES))
                .replace(' ', "+")
                .replace('é', "%C3%A9");
            match seed.below(6) {
                0 => name.to_owned(),
                1 => format!("{name}={value}={value}"),
                _ => format!("{name}={value}"),
            }
        })
        .collect();
    format!("?{}", parameters.join("&"))
}

fn headers(seed: &mut Seed) -> Vec<(String, String)> {
    let count = seed.below(4);
    let mut headers: Vec<(String, String)> = (0..count)
        .map(|_| {
            let name = *seed.pick(&HEADERS[..6]);
            let name = if seed.percent(20) {
                name.to_ascii_uppercase()
            } else {
                name.to_owned()
            };
            (name, (*seed.pick(&VALUES)).to_owned())
        })
        .collect();
    if seed.percent(1) {
        headers.push(("x_underscore".to_owned(), "1".to_owned()));
    }
    headers
}
