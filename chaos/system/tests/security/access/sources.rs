//! Finds the product's routes in its source code, so that a new route cannot be left out of the
//! access table.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Crates that define routes.
const CRATES: [&str; 5] = [
    "common/api",
    "common/cluster",
    "common/telemetry",
    "global",
    "zone",
];

/// Returns every route that is registered with a literal path, such as
/// `path = "/torii/status"`. The per-kind routes are generated from the registry and are not
/// included.
pub(crate) fn routes() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for name in CRATES {
        scan_dir(&root.join(name).join("src"), &mut found);
    }
    found
}

fn scan_dir(dir: &Path, found: &mut BTreeSet<String>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            scan_dir(&path, found);
        } else {
            let text = fs::read_to_string(&path).unwrap();
            let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            found.extend(literal_routes(product));
        }
    }
}

fn literal_routes(text: &str) -> impl Iterator<Item = String> {
    let calls = [".route(", ".also_at(", " path ="]
        .into_iter()
        .flat_map(move |start| text.split(start).skip(1));
    calls.filter_map(|call| {
        let literal = call.trim_start().strip_prefix("\"/")?;
        Some(format!("/{}", literal.split('"').next()?))
    })
}

/// Returns the listening TCP ports on an address, from `/proc/net/tcp`.
pub(crate) fn listening_ports(ip: std::net::Ipv4Addr) -> BTreeSet<u16> {
    const LISTEN: &str = "0A";
    let ip = format!("{:08X}", u32::from_le_bytes(ip.octets()));
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let sockets = table.lines().skip(1).filter_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let (address, port) = fields.next()?.split_once(':')?;
        let state = fields.nth(1)?;
        (address == ip && state == LISTEN).then(|| u16::from_str_radix(port, 16).unwrap())
    });
    sockets.collect()
}

#[test]
fn literal_routes_are_found_across_line_breaks() {
    let text =
        ".route(\"/a\", get(b))\n.route(\n    \"/c/{d}\",\n    any(e),\n).route(&format!(\"/f\"))";
    assert_eq!(literal_routes(text).collect::<Vec<_>>(), ["/a", "/c/{d}"]);
}
