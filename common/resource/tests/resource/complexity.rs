//! Checks that parser cost is linear in the input size for any input. Measures allocated bytes
//! instead of time where possible, because they are deterministic.

#![allow(clippy::panic, reason = "test helpers")]

use allocation_counter::measure;
use proptest::prelude::*;

use torii_resource::format::universal::{from_request, parse};
use torii_resource::format::{FormatError, ParseMode, ReadOptions, parse_documents};
use torii_resource::kinds::{MeshGateway, ProxyTemplate};
use torii_resource::{AdmissionContext, Mode, ResourceKey, admit, re2, registry};

use torii_complexity::{Bounds, filled, numbered};

/// Maximum peak memory and total allocation per input byte, in bytes.
const MAX_PEAK_PER_BYTE: u64 = 512;
const MAX_ALLOCATED_PER_BYTE: u64 = 4_000;
/// Maximum length of an error message, in bytes.
const MAX_ERROR_BYTES: usize = 256 * 1024;

type Shape = torii_complexity::Shape<String>;

/// Inputs that have superlinear cost in a naive parser.
const SHAPES: &[Shape] = &[
    ("long key with many items", |length| {
        let key = "K".repeat(length / 2);
        format!("{{\"{key}\":[{}0]}}", filled("0,", length / 2))
    }),
    ("long key with duplicate keys", |length| {
        let key = "K".repeat(length / 2);
        format!(
            "{{\"{key}\":{{{}\"a\":0}}}}",
            filled("\"a\":0,", length / 2)
        )
    }),
    ("nested 1 KB keys with duplicate keys", |length| {
        let key = format!("{{\"{}\":", "K".repeat(1000));
        let inner = filled("\"a\":0,", length.saturating_sub(40_000));
        format!("{}{{{inner}\"a\":0}}{}", key.repeat(40), "}".repeat(40))
    }),
    ("nested 1 KB keys in block style", |length| {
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
    ("invalid labels", |length| {
        let labels = numbered(length, |number| format!("  ä{number}: [1]\n"));
        format!("type: Mesh\nname: a\nlabels:\n{labels}")
    }),
    ("invalid tags", |length| {
        let tags = numbered(length, |number| format!("  ä{number}: ß\n"));
        format!("type: MeshGateway\nname: a\ntags:\n{tags}")
    }),
    ("invalid listeners", |length| {
        let listeners = filled("  - {port: 0, hostname: '*.*', tags: {a: ä}}\n", length);
        format!("type: MeshGateway\nname: a\nselectors: []\nconf:\n  listeners:\n{listeners}")
    }),
    ("invalid inbounds", |length| {
        let inbounds = filled("  - {port: 1, tags: {kuma.io/service: a}}\n", length);
        format!(
            "type: Dataplane\nname: a\nnetworking:\n  address: 10.0.0.1\n  inbound:\n{inbounds}"
        )
    }),
    ("deep nesting", |length| {
        let nest = format!("{}{}", "[".repeat(50), "]".repeat(50));
        format!("{{\"a\":[{}0]}}", filled(&format!("{nest},"), length))
    }),
    ("unterminated lists", |length| "[".repeat(length)),
    ("unterminated maps", |length| filled("{a: ", length)),
    ("dashes", |length| filled("- ", length)),
    ("explicit key indicators", |length| filled("? ", length)),
    ("unterminated string", |length| {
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
    ("frequently merged template", |length| {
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
    ("long number in YAML", |length| {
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
    ("invalid documents", |length| {
        filled("type: MeshGate\nname: a\n---\n", length)
    }),
    ("invalid Kubernetes objects", |length| {
        let object =
            "apiVersion: kuma.io/v1alpha1\nkind: MeshGateway\nmetadata: {nam: a}\nspce: {}\n---\n";
        filled(object, length)
    }),
    ("list items", |length| {
        format!(
            "kind: List\nitems:\n{}",
            filled("- {type: Mesh, nam: a}\n", length)
        )
    }),
    ("document separators", |length| filled("---\n", length)),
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
    ("Struct values", |length| {
        let fields = numbered(length, |number| format!("k{number}: {{a: [1, b]}}, "));
        format!(
            "type: Mesh\nname: a\nlogging: {{backends: [{{name: a, type: file, conf: {{{fields}}}}}]}}\n"
        )
    }),
];

/// Runs the whole pipeline for untrusted input: parsing, admission and error formatting. Returns
/// the length of the longest message.
fn read(text: &str) -> usize {
    let options = ReadOptions {
        mode: ParseMode::Write,
        lines: true,
        ..ReadOptions::default()
    };
    let parse_error_bytes =
        parse_documents(text, "x", &options).map_or_else(|error| error.to_string().len(), |_| 0);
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
            .max(parse_error_bytes),
        Err(error) => error.to_string().len().max(parse_error_bytes),
    }
}

fn parse_request_body(text: &str) -> usize {
    let url = ResourceKey::of::<MeshGateway>("default", "a");
    match from_request(text.as_bytes(), &url) {
        Ok(_) => 0,
        Err(FormatError::Invalid(invalid)) => invalid
            .iter()
            .map(|document| document.violations.to_string().len())
            .sum(),
        Err(error) => error.to_string().len(),
    }
}

/// Asserts that `read` has linear cost for every shape.
fn assert_linear_cost(name: &str, shapes: &[Shape], read: fn(&str) -> usize) {
    // Warm up, so that one-time initialization is not measured.
    read("{\"type\": \"MeshGatewayRoute\", \"name\": \"a\", \"conf\": {\"http\": {}}}");
    let bounds = Bounds {
        length: 8 * 1024,
        peak_per_byte: MAX_PEAK_PER_BYTE,
        allocated_per_byte: MAX_ALLOCATED_PER_BYTE,
        max_error_bytes: MAX_ERROR_BYTES,
        // Allocated bytes are deterministic, and they are sufficient for document parsers.
        measure_time: false,
    };
    bounds.assert_linear(name, shapes, |text| read(text));
}

#[test]
#[ignore = "run by `make test-complexity`"]
fn document_parsing_cost_is_linear() {
    assert_linear_cost("documents", SHAPES, read);
}

#[test]
fn request_body_parsing_cost_is_linear() {
    assert_linear_cost("bodies", SHAPES, parse_request_body);
}

#[test]
#[ignore = "run by `make test-complexity`"]
fn proxy_template_value_parsing_cost_is_linear() {
    // The value is a string that contains YAML, which is parsed separately.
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
    assert_linear_cost("templates", SHAPES, template);
}

#[test]
#[ignore = "run by `make test-complexity`"]
fn regex_validation_cost_is_linear() {
    let shapes: &[Shape] = &[
        ("groups", |length| filled("(a|b)", length)),
        ("nested groups", |length| {
            filled(&format!("{}a{}", "(".repeat(50), ")".repeat(50)), length)
        }),
        ("unterminated groups", |length| "(".repeat(length)),
        ("classes", |length| filled("[^a-z\\d]", length)),
        ("nested classes", |length| "[".repeat(length)),
        ("scripts", |length| filled("\\p{Greek}", length)),
        ("unknown scripts", |length| filled("\\p{Grek}", length)),
        ("repetitions", |length| filled("a{999}", length)),
        ("quoted", |length| filled("\\Q((\\E", length)),
        ("flags", |length| filled("(?i)", length)),
    ];
    // A document can have many patterns, each of bounded length.
    assert_linear_cost("patterns", shapes, |text| {
        let whole = re2::check(text).map_or_else(|reason| reason.len(), |()| 0);
        let patterns = text.as_bytes().chunks(4 * 1024);
        patterns
            .map(|pattern| re2::check(&String::from_utf8_lossy(pattern)))
            .map(|checked| checked.map_or_else(|reason| reason.len(), |()| 0))
            .fold(whole, usize::max)
    });
}

/// Returns the encoded spec of a resource with these fields.
fn encoded_spec(kind: &str, fields: &str) -> Vec<u8> {
    let text = format!(r#"{{"type":"{kind}","mesh":"default","name":"a",{fields}}}"#);
    let documents = parse(&text, "x").unwrap_or_else(|error| panic!("{error}"));
    documents[0].resource.spec.to_vec()
}

/// Asserts that validation takes linear time. Comparing all pairs of a list allocates nothing.
fn assert_linear_validation(kind: &str, shapes: &[torii_complexity::Shape<Vec<u8>>]) {
    let entry = registry::by_name(kind).unwrap_or_else(|| panic!("unknown kind {kind}"));
    let context = AdmissionContext {
        mode: &Mode::Global,
        mesh: "default",
        name: "a",
        create: true,
    };
    let bounds = Bounds {
        length: 32 * 1024,
        peak_per_byte: MAX_PEAK_PER_BYTE,
        allocated_per_byte: MAX_ALLOCATED_PER_BYTE,
        max_error_bytes: MAX_ERROR_BYTES,
        measure_time: true,
    };
    bounds.assert_linear(kind, shapes, |spec| {
        let validated = entry
            .validate(spec, &context)
            .unwrap_or_else(|error| panic!("{error}"));
        validated.violations.to_string().len()
    });
}

#[test]
#[ignore = "run by `make test-complexity`"]
fn gateway_validation_time_is_linear() {
    fn gateway(listeners: &str) -> Vec<u8> {
        encoded_spec(
            "MeshGateway",
            &format!(r#""conf":{{"listeners":[{listeners}]}}"#),
        )
    }
    fn listeners_on_one_port(length: usize) -> Vec<u8> {
        let listeners = numbered(length, |n| format!(r#"{{"hostname":"h{n}"}},"#));
        gateway(&format!("{listeners}{{}}"))
    }
    fn certificates(length: usize) -> Vec<u8> {
        let sources = numbered(length, |n| format!(r#"{{"secret":"s{n}"}},"#));
        gateway(&format!(
            r#"{{"tls":{{"mode":"TERMINATE","certificates":[{sources}{{}}]}}}}"#
        ))
    }
    assert_linear_validation(
        "MeshGateway",
        &[
            ("listeners on one port", listeners_on_one_port),
            ("certificates", certificates),
        ],
    );
}

#[test]
#[ignore = "run by `make test-complexity`"]
fn route_validation_time_is_linear() {
    fn gateway_route(length: usize) -> Vec<u8> {
        let matches = filled(r#"{"path":{"value":"/"}},"#, length);
        let filters = filled(r#"{"rewrite":{"replacePrefixMatch":"/"}},"#, length);
        let rule = format!(r#"{{"matches":[{matches}{{}}],"filters":[{filters}{{}}]}}"#);
        encoded_spec(
            "MeshGatewayRoute",
            &format!(r#""conf":{{"http":{{"rules":[{rule}]}}}}"#),
        )
    }
    assert_linear_validation("MeshGatewayRoute", &[("prefix rewrites", gateway_route)]);
}

/// Generates repeated syntax fragments, to find inputs that the fixed shapes miss.
fn fragment() -> impl Strategy<Value = String> {
    let fragment = prop::sample::select(vec![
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
    (prop::collection::vec(fragment, 1..5), 0_u32..13)
        .prop_map(|(fragments, power)| fragments.concat().repeat(1 << power))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn cost_is_linear_for_repeated_fragments(
        fragments in prop::collection::vec(fragment(), 1..7),
    ) {
        let mut text = fragments.concat();
        let end = text.floor_char_boundary(32 * 1024);
        text.truncate(end);
        read("{\"type\": \"Mesh\", \"name\": \"a\"}");
        let mut error_bytes = 0;
        let info = measure(|| error_bytes = read(&text));
        let length = text.len() as u64 + 4 * 1024;
        prop_assert!(info.bytes_total <= MAX_ALLOCATED_PER_BYTE * length, "{info:?} for {length} bytes");
        prop_assert!(info.bytes_max <= MAX_PEAK_PER_BYTE * length, "{info:?} for {length} bytes");
        prop_assert!(error_bytes <= MAX_ERROR_BYTES);
    }
}
