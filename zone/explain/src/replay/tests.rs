use torii_index::{Index, ProxyId};
use torii_translate::Translator;

use super::*;
use crate::tests::resource;

const BASE: [&str; 4] = [
    "{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}}",
    "{type: Dataplane, name: app, networking: {address: 127.0.1.1, inbound: [\
        {port: 80, tags: {kuma.io/service: blue}}, {port: 81, tags: {kuma.io/service: green}}]}}",
    "{type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [{port: 80, protocol: HTTP}]}}",
    "{type: MeshGatewayRoute, name: other, selectors: [{match: {kuma.io/service: gw}}], conf: {http: {rules: [\
        {matches: [{path: {match: REGEX, value: '/other/[0-9]+'}}], backends: [{destination: {kuma.io/service: green}}]}]}}}",
];

/// Returns a route from rules of the form `PREFIX SERVICE [HEADER=VALUE]`.
fn route(rules: &[&str]) -> String {
    let rules = rules.iter().map(|rule| {
        let words: Vec<_> = rule.split([' ', '=']).collect();
        let header = match words[2..] {
            [name, value] => format!("{{match: EXACT, name: {name}, value: {value}}}"),
            _ => String::new(),
        };
        format!(
            "{{matches: [{{path: {{match: PREFIX, value: {}}}, headers: [{header}]}}], backends: [{{destination: {{kuma.io/service: {}}}}}]}}",
            words[0], words[1]
        )
    });
    format!(
        "{{type: MeshGatewayRoute, name: shop, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{http: {{rules: [{}]}}}}}}",
        Vec::from_iter(rules).join(", ")
    )
}

/// Replays a request for `/a/1` that matched rule `rule` of `before`, after `change` is applied.
fn replayed(before: &str, rule: usize, change: &str) -> String {
    let mut index = Index::new("");
    let mut translator = Translator::default();
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let mut translate = |documents: &[&str]| {
        let resources = documents.iter().map(|text| resource(text));
        index.apply(resources.map(|resource| (resource.key.clone(), Some(resource))));
        translator
            .translate(&index.view(&id).unwrap().group)
            .gateway
    };
    translate(&BASE);
    let before = translate(&[before]);
    let after = translate(&[change]);
    let name = format!("MeshGatewayRoute/default/shop/rule/{rule}/match/0");
    let sample = Sample {
        port: 80,
        route: &name,
        method: "GET",
        host: "shop.example.com",
        path: "/a/1",
        requests: 7,
        first_second: 0,
        last_second: 0,
    };
    let result = replay(&before, &after, &[sample], 0, 1);
    let lines = result.groups.iter().map(|group| {
        let change = &group.change;
        let breaking = if change.breaking { "breaking" } else { "" };
        let differences = change.differences.join("+");
        let depends_on = change.depends_on.join("+");
        let mut parts = vec![&*change.after, &differences, &depends_on, breaking];
        parts.retain(|part| !part.is_empty());
        parts.join("; ")
    });
    lines.collect()
}

#[test]
fn chain_lookups_agree_with_explain() {
    let mut index = Index::new("");
    for text in BASE {
        let stored = resource(text);
        index.apply([(stored.key.clone(), Some(stored))]);
    }
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let gateway = Translator::default()
        .translate(&index.view(&id).unwrap().group)
        .gateway;
    let all = ["*", "*.test", "*.b.test", "a.b.test"].map(|name| ir::Chain {
        server_name: name.to_owned(),
        ..gateway.listeners[0].chains[0].clone()
    });
    for chains in [&all[..], &all[1..]] {
        for name in [
            "",
            "test",
            ".test",
            "b.test",
            "A.b.test.",
            "x.a.b.test",
            "é.test",
        ] {
            let request = GatewayRequest {
                tls: true,
                port: None,
                server_name: Some(name.to_owned()),
                authority: name.to_owned(),
                method: "GET".to_owned(),
                target: "/".to_owned(),
                headers: Vec::new(),
                client_ip: None,
            };
            let expected = select::chain(&request, chains).value;
            assert_eq!(select::find_chain(&request, chains), expected, "{name}");
            assert_eq!(
                select::ChainIndex::new(chains).find(&request),
                expected,
                "{name}"
            );
        }
    }
}

#[test]
fn conditions_of_matched_route_hold_and_others_are_open() {
    let plain = &["/a blue"][..];
    let split = &["/a green x=on", "/a blue"][..];
    for (before, rule, after, expected) in [
        (plain, 0, &["/b green", "/a blue"][..], ""),
        (plain, 0, &["/a green"], "green"),
        (plain, 0, &["/b blue"], "404 (no route); breaking"),
        (plain, 0, &["/a gone"], "gone (fails with 503); breaking"),
        (&["/a gone"], 0, &["/b blue"], "404 (no route)"),
        (plain, 0, split, "green; the header x"),
        (plain, 0, &["/a blue x=on", "/a blue"], ""),
        (
            plain,
            0,
            &["/a blue x=on"],
            "404 (no route); the header x; breaking",
        ),
        (split, 0, &["/b blue", "/a green x=on", "/a blue"], ""),
        (split, 1, &["/b blue", "/a green x=on", "/a blue"], ""),
        (
            plain,
            0,
            &["/a green x=on", "/a gone y=on", "/a blue"],
            "gone (fails with 503); the header x+the header y; breaking",
        ),
        (split, 0, plain, "blue"),
        (split, 1, plain, ""),
        (split, 0, &["/a green x=off", "/a blue"], "blue"),
        (
            split,
            1,
            &["/a green x=off", "/a blue"],
            "green; the header x",
        ),
        (split, 0, &["/a green x=on"], ""),
    ] {
        let actual = replayed(&route(before), rule, &route(after));
        assert_eq!(actual, expected, "rule {rule} of {before:?} to {after:?}");
    }
}

#[test]
fn change_outside_match_is_found() {
    let before = route(&["/a blue"]);
    let filtered =
        |filter: &str| before.replace("backends:", &format!("filters: [{filter}], backends:"));
    let policy = |kind: &str, conf: &str| {
        format!(
            "{{type: {kind}, name: p, sources: [{{match: {{kuma.io/service: gw}}}}], destinations: [{{match: {{kuma.io/service: '*'}}}}], conf: {conf}}}"
        )
    };
    for (change, expected) in [
        (
            filtered("{rewrite: {replacePrefixMatch: /b}}"),
            "blue; path",
        ),
        (
            filtered("{requestHeader: {remove: [x]}}"),
            "blue; request headers",
        ),
        (
            policy("Timeout", "{http: {requestTimeout: 1s}}"),
            "blue; request timeout",
        ),
        (
            policy("CircuitBreaker", "{thresholds: {maxConnections: 1}}"),
            "blue; backend settings",
        ),
        (
            policy("RateLimit", "{http: {requests: 1, interval: 60s}}"),
            "mostly refused (over the limit of RateLimit default/p); rate limit; breaking",
        ),
        (
            BASE[1].replace("blue", "red"),
            "blue (fails with 503); breaking",
        ),
        (BASE[1].replace("127.0.1.1", "127.0.1.2"), ""),
        (
            BASE[2].replace("port: 80", "port: 81"),
            "connection closed; breaking",
        ),
        (
            BASE[2].replace("HTTP}", "HTTP, hostname: a.com}"),
            "404 (no route); breaking",
        ),
        (
            BASE[2].replace("HTTP}", "HTTP, hostname: shop.example.com}"),
            "",
        ),
    ] {
        assert_eq!(replayed(&before, 0, &change), expected, "{change}");
    }
}

fn with_policies(policies: &[&str]) -> ir::Gateway {
    let view = crate::edge::tests::view(policies);
    Translator::default().translate(&view.group).gateway
}

/// Returns how many of the 2,000 requests of 100 s would fail.
fn failing(before: &ir::Gateway, after: &ir::Gateway) -> u64 {
    let sample = Sample {
        port: 80,
        route: "HTTPRoute/shop.ns/rule/0/match/0",
        method: "GET",
        host: "a.example",
        path: "/shop",
        requests: 2000,
        first_second: 1,
        last_second: 100,
    };
    replay(before, after, &[sample], 0, 2).breaking
}

#[test]
fn address_rules_that_admit_nobody_break_http_and_tcp_routes() {
    let outer = "AuthorizationPolicy outer Gateway sourceIPs: {allow: [10.0.0.0/8]}";
    for (others, ranges, is_closed) in [
        (&[][..], "deny: [0.0.0.0/0, '::/0']", true),
        (&[], "deny: [0.0.0.0/1, 128.0.0.0/1]", true),
        (&[], "deny: [0.0.0.0/1, '::/0']", false),
        (&[], "allow: ['2001:db8::/32']", false),
        (&[outer], "allow: [192.0.2.0/24]", true),
        (&[outer], "deny: [10.0.0.0/9, 10.128.0.0/9]", true),
        (&[outer], "allow: [10.1.2.3]", false),
    ] {
        let policy = format!("AuthorizationPolicy inner Gateway sourceIPs: {{{ranges}}}");
        let mut policies = others.to_vec();
        policies.push(&policy);
        let before = with_policies(others);
        let after = with_policies(&policies);
        assert_eq!(failing(&before, &after) > 0, is_closed, "{ranges}");
        let effects = lockouts(&before, &after);
        for route in ["HTTPRoute shop.ns", "TCPRoute shop.ns"] {
            let is_listed = effects
                .iter()
                .any(|effect| effect.message.starts_with(route));
            assert_eq!(is_listed, is_closed, "{ranges}: {effects:?}");
        }
        assert!(lockouts(&after, &after).is_empty());
    }
}

#[test]
fn only_lowered_limit_far_below_rate_breaks_requests() {
    let limited =
        |fields: &str| with_policies(&[&format!("RateLimitPolicy limit HTTPRoute {fields}")]);
    let open = with_policies(&[]);
    let hourly = limited("requests: 1, interval: 1h");
    let low = limited("requests: 5, interval: 1s");
    assert_eq!(failing(&open, &hourly), 2000);
    assert_eq!(failing(&open, &low), 1495);
    assert_eq!(failing(&hourly, &low), 0);
    assert_eq!(failing(&open, &limited("requests: 15, interval: 1s")), 0);
    let per_client = limited("requests: 1, interval: 1h, key: [{header: x-user}]");
    assert_eq!(failing(&open, &per_client), 0);
}

#[test]
fn switch_of_proxy_protocol_breaks_port() {
    let plain = with_policies(&[]);
    let proxied = with_policies(&[
        "ClientTrafficPolicy lb Gateway clientAddress: {trustedSources: [10.0.0.0/8], proxyProtocol: true}",
    ]);
    assert!(
        lockouts(&plain, &proxied)[0]
            .message
            .contains("would require")
    );
    assert!(lockouts(&proxied, &plain)[0].message.contains("would stop"));
    assert!(lockouts(&proxied, &proxied).is_empty());
}
