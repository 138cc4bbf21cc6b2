//! Tests the rules of policies §4.9.

use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

fn conf(conf: &str) -> String {
    format!(
        "type: TrafficRoute\nname: r\nsources: [{{match: {{kuma.io/service: '*'}}}}]
destinations: [{{match: {{kuma.io/service: '*'}}}}]\n{conf}"
    )
}

/// Returns a route with one HTTP item that has a typical destination.
fn http(item: &str) -> String {
    conf(&format!(
        "conf: {{destination: {{kuma.io/service: a}}, http: [{{destination: {{kuma.io/service: b}}, {item}}}]}}"
    ))
}

#[test]
fn complete_routes_are_valid() {
    for valid in [
        "conf: {destination: {kuma.io/service: '*'}, loadBalancer: {roundRobin: {}}}",
        "conf: {split: [{weight: 90, destination: {kuma.io/service: a, v: '1'}}, {weight: 0, destination: {kuma.io/service: b}}], \
         loadBalancer: {ringHash: {hashFunction: XX_HASH, minRingSize: 1, maxRingSize: '18446744073709551615'}}}",
    ] {
        assert!(kuma_violations(&conf(valid)).is_empty(), "{valid}");
        assert!(strict_violations(&conf(valid)).is_empty(), "{valid}");
    }
    let yaml = http(
        "match: {method: {exact: ''}, path: {prefix: /a}, headers: {x: {regex: 'a+'}}}, \
         modify: {path: {rewritePrefix: /b}, host: {fromPath: {pattern: 'a', substitution: b}}, \
         requestHeaders: {add: [{name: x, value: y, append: true}], remove: [{name: z}]}, responseHeaders: {}}",
    );
    assert!(
        kuma_violations(&yaml).is_empty(),
        "{:?}",
        kuma_violations(&yaml)
    );
    assert!(strict_violations(&yaml).is_empty());
}

#[test]
fn exactly_one_valid_target_is_required() {
    assert_eq!(kuma_violations(&conf("")), ["conf: cannot be empty"]);
    assert_eq!(kuma_fields(&conf("conf: {}")), ["conf"]);
    assert_eq!(
        kuma_fields(&conf(
            "conf: {destination: {kuma.io/service: a}, split: [{weight: 1, destination: {kuma.io/service: a}}]}"
        )),
        ["conf"]
    );
    assert_eq!(
        kuma_fields(&conf(
            "conf: {split: [{weight: 0, destination: {kuma.io/service: a}}, {destination: {v: '1'}}]}"
        )),
        [
            "conf.split[1].weight",
            "conf.split[1].destination",
            "conf.split"
        ]
    );
    assert_eq!(
        kuma_fields(&conf(
            "conf: {destination: {v: '1'}, loadBalancer: {ringHash: {}}}"
        )),
        [
            "conf.destination",
            "conf.loadBalancer.ringHash.hashFunction"
        ]
    );
}

#[test]
fn http_items_are_checked() {
    for (item, fields) in [
        ("match: {}", &["match"][..]),
        (
            "match: {method: {}, path: {prefix: ''}, headers: {x: {regex: ''}}}",
            &[
                "match.method",
                "match.path.prefix",
                "match.headers[\"x\"].regex",
            ],
        ),
        ("match: {headers: {'': {exact: a}}}", &["match.headers"]),
        (
            "match: {path: {exact: /}}, modify: {path: {rewritePrefix: /b}, host: {}}",
            &["modify.path.rewritePrefix", "modify.host"],
        ),
        (
            "match: {path: {prefix: /}}, modify: {path: {}, host: {value: ''}}",
            &["modify.path", "modify.host.value"],
        ),
        (
            "match: {path: {prefix: /}}, modify: {path: {regex: {}}, host: {fromPath: {}}}",
            &[
                "modify.path.regex.pattern",
                "modify.path.regex.substitution",
                "modify.host.fromPath.pattern",
                "modify.host.fromPath.substitution",
            ],
        ),
        (
            "match: {path: {prefix: /}}, modify: {requestHeaders: {add: [{name: ':path'}, {value: a}], remove: [{name: Host}]}}",
            &[
                "modify.requestHeaders.add[0].name",
                "modify.requestHeaders.add[0].value",
                "modify.requestHeaders.add[1].name",
                "modify.requestHeaders.remove[0].name",
            ],
        ),
    ] {
        let expected: Vec<_> = fields
            .iter()
            .map(|field| format!("conf.http[0].{field}"))
            .collect();
        assert_eq!(kuma_fields(&http(item)), expected, "{item}");
    }
}

#[test]
fn values_invalid_for_envoy_fail_only_strict_validation() {
    for (item, field) in [
        ("match: {path: {regex: '('}}", "match.path.regex"),
        (
            "match: {path: {exact: a}}, modify: {path: {regex: {pattern: '(', substitution: a}}}",
            "modify.path.regex.pattern",
        ),
        (
            "match: {path: {exact: a}}, modify: {responseHeaders: {remove: [{name: HOST}]}}",
            "modify.responseHeaders.remove[0].name",
        ),
    ] {
        assert!(kuma_violations(&http(item)).is_empty(), "{item}");
        assert_eq!(
            strict_fields(&http(item)),
            [format!("conf.http[0].{field}")],
            "{item}"
        );
    }
    assert_eq!(
        strict_fields(&conf(
            "conf: {split: [{weight: 4294967295, destination: {kuma.io/service: a}}, {weight: 1, destination: {kuma.io/service: b}}]}"
        )),
        ["conf.split"]
    );
}
