//! Routes of the product, read from its sources: so that nothing new is forgotten in the table.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Crates that have routes.
const CRATES: [&str; 4] = ["common/api", "common/telemetry", "global", "zone"];

/// Every route that is written out: `.route("/torii/status", …)`. Those of the kinds are made from the registry.
pub(crate) fn routes() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for name in CRATES {
        read(&root.join(name).join("src"), &mut found);
    }
    found
}

fn read(folder: &Path, found: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            read(&path, found);
        } else {
            let text = fs::read_to_string(&path).unwrap();
            let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            found.extend(written(product));
        }
    }
}

fn written(text: &str) -> impl Iterator<Item = String> {
    let calls = [".route(", ".at("].map(|call| text.split(call).skip(1));
    calls.into_iter().flatten().filter_map(|call| {
        let literal = call.trim_start().strip_prefix('"')?;
        Some(literal.split('"').next()?.to_owned())
    })
}

/// Ports on which somebody listens at this address, from the system's own table.
pub(crate) fn listening(at: std::net::Ipv4Addr) -> BTreeSet<u16> {
    const LISTEN: &str = "0A";
    let at = format!("{:08X}", u32::from_le_bytes(at.octets()));
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let sockets = table.lines().skip(1).filter_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let (address, port) = fields.next()?.split_once(':')?;
        let state = fields.nth(1)?;
        (address == at && state == LISTEN).then(|| u16::from_str_radix(port, 16).unwrap())
    });
    sockets.collect()
}

#[test]
fn routes_are_found_in_the_form_that_rustfmt_gives_them() {
    let text =
        ".route(\"/a\", get(b))\n.route(\n    \"/c/{d}\",\n    any(e),\n).route(&format!(\"/f\"))";
    assert_eq!(written(text).collect::<Vec<_>>(), ["/a", "/c/{d}"]);
}
