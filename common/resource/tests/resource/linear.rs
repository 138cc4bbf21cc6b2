//! Cost of parsers: it grows with the length of the input and with nothing else, whatever the input is. Bytes that are
//! allocated are counted, not time: they are the same in every run.

#![allow(clippy::panic, reason = "helpers of tests")]

use allocation_counter::measure;
use proptest::prelude::*;

use torii_resource::format::universal::{from_request, parse};
use torii_resource::format::{FormatError, ParseMode, ReadOptions, entries};
use torii_resource::kinds::{MeshGateway, ProxyTemplate};
use torii_resource::{Mode, ResourceKey, admit, re2};

use torii_complexity::{Bounds, filled, numbered};

/// Most bytes held at a time, and allocated in all, for each byte of input.
const HELD: u64 = 512;
const ALLOCATED: u64 = 4_000;
/// Most bytes of an error.
const WORDS: usize = 256 * 1024;

type Shape = torii_complexity::Shape<String>;

/// Texts that cost more than they are long where a reader is careless.
const SHAPES: &[Shape] = &[
    ("a long key above many items", |length| {
        let key = "K".repeat(length / 2);
        format!("{{\"{key}\":[{}0]}}", filled("0,", length / 2))
    }),
    ("a long key above repeated keys", |length| {
        let key = "K".repeat(length / 2);
        format!(
            "{{\"{key}\":{{{}\"a\":0}}}}",
            filled("\"a\":0,", length / 2)
        )
    }),
    (
        "keys of a kilobyte, one in the other, above repeated keys",
        |length| {
            let key = format!("{{\"{}\":", "K".repeat(1000));
            let inner = filled("\"a\":0,", length.saturating_sub(40_000));
            format!("{}{{{inner}\"a\":0}}{}", key.repeat(40), "}".repeat(40))
        },
    ),
    ("the same in block style", |length| {
        let mut text = String::new();
        for depth in 0..5 {
            text.push_str(&format!("{}{}:\n", " ".repeat(depth), "K".repeat(1000)));
        }
        let item = format!("{}- {{a: 1, a: 2}}\n", " ".repeat(5));
        text + &filled(&item, length.saturating_sub(5_000))
    }),
    ("unknown fields", |length| {
        let fields = numbered(length, |number| format!(",\"lisener{number}\":0"));
        format!("{{\"type\":\"MeshGateway\",\"name\":\"a\"{fields}}}")
    }),
    ("unknown values", |length| {
        let items = filled("{\"protocol\":\"HTTPP\",\"port\":\"x\"},", length);
        format!(
            "{{\"type\":\"MeshGateway\",\"name\":\"a\",\"conf\":{{\"listeners\":[{items}{{}}]}}}}"
        )
    }),
    ("one long unknown value", |length| {
        let value = "X".repeat(length);
        format!(
            "{{\"type\":\"MeshGateway\",\"name\":\"a\",\"conf\":{{\"listeners\":[{{\"protocol\":\"{value}\"}}]}}}}"
        )
    }),
    ("wrong labels", |length| {
        let labels = numbered(length, |number| format!("  ä{number}: [1]\n"));
        format!("type: Mesh\nname: a\nlabels:\n{labels}")
    }),
    ("tags that break rules", |length| {
        let tags = numbered(length, |number| format!("  ä{number}: ß\n"));
        format!("type: MeshGateway\nname: a\ntags:\n{tags}")
    }),
    ("listeners that break rules", |length| {
        let listeners = filled("  - {port: 0, hostname: '*.*', tags: {a: ä}}\n", length);
        format!("type: MeshGateway\nname: a\nselectors: []\nconf:\n  listeners:\n{listeners}")
    }),
    ("inbounds that break rules", |length| {
        let inbounds = filled("  - {port: 1, tags: {kuma.io/service: a}}\n", length);
        format!(
            "type: Dataplane\nname: a\nnetworking:\n  address: 10.0.0.1\n  inbound:\n{inbounds}"
        )
    }),
    ("deep nesting", |length| {
        let nest = format!("{}{}", "[".repeat(50), "]".repeat(50));
        format!("{{\"a\":[{}0]}}", filled(&format!("{nest},"), length))
    }),
    ("lists that never end", |length| "[".repeat(length)),
    ("maps that never end", |length| filled("{a: ", length)),
    ("dashes", |length| filled("- ", length)),
    ("questions", |length| filled("? ", length)),
    ("a text that never ends", |length| {
        format!("a: \"{}", filled("b\n\n", length))
    }),
    ("aliases of one list", |length| {
        let list = filled("x, ", length / 2);
        format!("a: &a [{list}]\nb: [{}]", filled("*a, ", length / 2))
    }),
    ("aliases of aliases", |length| {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x]\n".to_owned();
        for level in 1..9 {
            let below = format!("*a{}, ", level - 1).repeat(9);
            text.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        format!("{text}b: {}", "x".repeat(length))
    }),
    ("merge keys", |length| {
        let mut text = "a0: &a0 {x0: 1}\n".to_owned();
        for level in 1..12 {
            let below = format!("*a{0}, *a{0}", level - 1);
            text.push_str(&format!(
                "a{level}: &a{level} {{<<: [{below}], x{level}: 1}}\n"
            ));
        }
        text + &filled("- x\n", length).replace("- x", "# x")
    }),
    ("templates that are merged often", |length| {
        let fields = numbered(length / 2, |number| format!("f{number}: 1, "));
        let uses = numbered(length / 2, |number| format!("u{number}: {{<<: *t}}\n"));
        format!("t: &t {{{fields}}}\n{uses}")
    }),
    ("one long number", |length| {
        format!("{{\"type\":{}}}", "1".repeat(length))
    }),
    ("one long fraction", |length| {
        format!("{{\"type\":0.{}1}}", "0".repeat(length))
    }),
    ("a long number as text", |length| {
        let number = "1".repeat(length);
        format!("type: MeshGateway\nname: a\nconf: {{listeners: [{{port: {number}}}]}}\n")
    }),
    ("escapes", |length| {
        format!("{{\"type\":\"{}\"}}", filled("\\u0001", length))
    }),
    ("escapes in YAML", |length| {
        format!("type: \"{}\"", filled("\\x01", length))
    }),
    ("a long name", |length| {
        format!("type: Mesh\nname: {}\n", "a".repeat(length))
    }),
    ("a long kind", |length| {
        format!("type: {}\nname: a\n", "a".repeat(length))
    }),
    ("documents", |length| {
        filled("type: Mesh\nname: a\n---\n", length)
    }),
    ("wrong documents", |length| {
        filled("type: MeshGate\nname: a\n---\n", length)
    }),
    ("wrong Kubernetes objects", |length| {
        let object =
            "apiVersion: kuma.io/v1alpha1\nkind: MeshGateway\nmetadata: {nam: a}\nspce: {}\n---\n";
        filled(object, length)
    }),
    ("items of a list", |length| {
        format!(
            "kind: List\nitems:\n{}",
            filled("- {type: Mesh, nam: a}\n", length)
        )
    }),
    ("marks of documents", |length| filled("---\n", length)),
    ("comments", |length| filled("# a\n", length)),
    ("a long duration", |length| {
        let time = filled("1ns", length);
        format!("type: Timeout\nname: a\nconf: {{connectTimeout: {time}}}\n")
    }),
    ("a long secret", |length| {
        format!("type: Secret\nname: a\ndata: {}\n", filled("YWFh", length))
    }),
    ("long regular expressions", |length| {
        let rules = filled(
            "    - matches: [{path: {match: REGEX, value: '/(a|b){3}\\p{Greek}[^/]+'}}]\n",
            length,
        );
        format!("type: MeshGatewayRoute\nname: a\nconf:\n  http:\n    rules:\n{rules}")
    }),
    ("open objects", |length| {
        let fields = numbered(length, |number| format!("k{number}: {{a: [1, b]}}, "));
        format!(
            "type: Mesh\nname: a\nlogging: {{backends: [{{name: a, type: file, conf: {{{fields}}}}}]}}\n"
        )
    }),
];

/// Does everything that happens to a document from outside: it is parsed, checked, and its errors are put into words.
fn read(text: &str) -> usize {
    let options = ReadOptions {
        purpose: ParseMode::Write,
        lines: true,
        ..ReadOptions::default()
    };
    let told = entries(text, "x", &options).map_or_else(|error| error.to_string().len(), |_| 0);
    match parse(text, "x") {
        Ok(documents) => documents
            .iter()
            .map(
                |document| match admit(&document.resource, None, &Mode::Global) {
                    Ok(_) => document.warnings.to_string().len(),
                    Err(violations) => violations.to_string().len(),
                },
            )
            .max()
            .unwrap_or_default()
            .max(told),
        Err(error) => error.to_string().len().max(told),
    }
}

fn body(text: &str) -> usize {
    let url = ResourceKey::of::<MeshGateway>("default", "a");
    match from_request(text.as_bytes(), &url) {
        Ok(_) => 0,
        Err(FormatError::Invalid(refused)) => refused
            .iter()
            .map(|one| one.violations.to_string().len())
            .sum(),
        Err(error) => error.to_string().len(),
    }
}

/// Holds a reader against every shape, and tells all that cost too much.
fn grows_with_the_length_only(name: &str, shapes: &[Shape], read: fn(&str) -> usize) {
    // What is made once for all.
    read("{\"type\": \"MeshGatewayRoute\", \"name\": \"a\", \"conf\": {\"http\": {}}}");
    let bounds = Bounds {
        length: 8 * 1024,
        held: HELD,
        allocated: ALLOCATED,
        words: WORDS,
        // Bytes are the same in every run, and show it for what reads documents.
        time: false,
    };
    bounds.hold(name, shapes, |text| read(text));
}

#[test]
#[ignore = "takes minutes without optimisation"]
fn documents_cost_what_they_are_long() {
    grows_with_the_length_only("documents", SHAPES, read);
}

#[test]
fn bodies_of_requests_cost_what_they_are_long() {
    grows_with_the_length_only("bodies", SHAPES, body);
}

#[test]
#[ignore = "takes minutes without optimisation"]
fn the_values_of_proxy_templates_cost_what_they_are_long() {
    // The value is a text with YAML in it, which is parsed in its turn.
    fn template(text: &str) -> usize {
        let value = serde_json::Value::from(text);
        let json = format!(
            "{{\"type\":\"ProxyTemplate\",\"mesh\":\"default\",\"name\":\"a\",\"selectors\":[{{\"match\":{{\"kuma.io/service\":\"*\"}}}}],\
             \"conf\":{{\"resources\":[{{\"name\":\"a\",\"version\":\"1\",\"resource\":{value}}}]}}}}"
        );
        let url = ResourceKey::of::<ProxyTemplate>("default", "a");
        let document =
            from_request(json.as_bytes(), &url).unwrap_or_else(|error| panic!("{error}"));
        admit(&document.resource, None, &Mode::Global)
            .map_or_else(|violations| violations.to_string().len(), |_| 0)
    }
    grows_with_the_length_only("templates", SHAPES, template);
}

#[test]
#[ignore = "takes minutes without optimisation"]
fn regular_expressions_cost_what_they_are_long() {
    let shapes: &[Shape] = &[
        ("groups", |length| filled("(a|b)", length)),
        ("groups in groups", |length| {
            filled(&format!("{}a{}", "(".repeat(50), ")".repeat(50)), length)
        }),
        ("groups that never end", |length| "(".repeat(length)),
        ("classes", |length| filled("[^a-z\\d]", length)),
        ("classes in classes", |length| "[".repeat(length)),
        ("scripts", |length| filled("\\p{Greek}", length)),
        ("unknown scripts", |length| filled("\\p{Grek}", length)),
        ("repetitions", |length| filled("a{999}", length)),
        ("quoted", |length| filled("\\Q((\\E", length)),
        ("flags", |length| filled("(?i)", length)),
    ];
    // A document has many patterns, of which each is bounded.
    grows_with_the_length_only("patterns", shapes, |text| {
        let whole = re2::check(text).map_or_else(|reason| reason.len(), |()| 0);
        let patterns = text.as_bytes().chunks(4 * 1024);
        patterns
            .map(|pattern| re2::check(&String::from_utf8_lossy(pattern)))
            .map(|checked| checked.map_or_else(|reason| reason.len(), |()| 0))
            .fold(whole, usize::max)
    });
}

/// Pieces of which texts are made that nobody thought of.
fn piece() -> impl Strategy<Value = String> {
    let piece = prop::sample::select(vec![
        "a",
        "\"a\":",
        "\"type\":\"MeshGateway\",",
        "\"conf\":",
        "\"listeners\":",
        "{",
        "}",
        "[",
        "]",
        ",",
        "0",
        "type: Mesh\n",
        "name: a\n",
        "a: ",
        "? ",
        ": ",
        "- ",
        "&a ",
        "*a ",
        "*a, ",
        "<<: *a\n",
        "<<: [*a, *a]\n",
        "\n",
        "  ",
        "---\n",
        "...\n",
        "# ",
        "!!str ",
        "!a ",
        "|\n",
        ">-\n",
        "\"",
        "'",
        "\\x01",
        "\\u0001",
        "%YAML 1.2\n",
        "\t",
        "ä",
    ]);
    (prop::collection::vec(piece, 1..5), 0_u32..13)
        .prop_map(|(pieces, power)| pieces.concat().repeat(1 << power))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_text_of_repeated_pieces_costs_more_than_it_is_long(
        pieces in prop::collection::vec(piece(), 1..7),
    ) {
        let mut text = pieces.concat();
        let end = text.floor_char_boundary(32 * 1024);
        text.truncate(end);
        read("{\"type\": \"Mesh\", \"name\": \"a\"}");
        let mut words = 0;
        let info = measure(|| words = read(&text));
        let length = text.len() as u64 + 4 * 1024;
        prop_assert!(info.bytes_total <= ALLOCATED * length, "{info:?} for {length} bytes");
        prop_assert!(info.bytes_max <= HELD * length, "{info:?} for {length} bytes");
        prop_assert!(words <= WORDS);
    }
}
