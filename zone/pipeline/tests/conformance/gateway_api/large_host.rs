//! Hosts that are split into a table per path prefix (decision 044).

use torii_render::TypeUrl;

use super::fixture::{HTTP, ServedGateway, gateway, prefix, route, rule};
use super::routing::{certificate, https};

#[test]
#[ignore = "needs Envoy"]
fn large_host_keeps_precedence_and_falls_back_to_shorter_prefixes() {
    let hostnames = "a.com, '*.b.com'";
    let listeners = format!("{HTTP}, {}", https("secure", ", hostname: a.com"));
    let canary = "{path: {value: /api/v1/svc-712}, headers: [{name: x-canary, value: '1'}]}";
    let others = [
        prefix("/api", "v2"),
        prefix("/api/v1/svc-712/admin", "v3"),
        rule(canary, "", "v3"),
        rule(
            "{path: {type: RegularExpression, value: '.*[.]png'}}",
            "",
            "v3",
        ),
        rule(
            "{path: {value: /api/v1/svc-713}, queryParams: [{name: q, value: '1'}]}",
            "",
            "v3",
        ),
    ];
    let mut documents = vec![
        certificate(),
        gateway(&listeners),
        route("others", hostnames, &others),
    ];
    documents.extend((0..20).map(|number| {
        let services = 50 * number..50 * (number + 1);
        let matches = services.map(|n| format!("{{path: {{value: /api/v1/svc-{n}}}}}"));
        let rules = [rule(&Vec::from_iter(matches).join(", "), "", "v1")];
        route(&format!("services-{number}"), hostnames, &rules)
    }));
    let mut served = ServedGateway::start(&documents);
    let tables = served.sent.of_type(TypeUrl::Route);
    let indexes = Vec::from_iter(tables.filter(|table| table.routes.len() >= 10));
    assert_eq!(indexes.len(), 3, "{indexes:?}");
    let other = indexes[0].routes[0].replace(':', "/");

    let upgrade = "connection=upgrade upgrade";
    for origin in [
        "http://a.com",
        "http://A.com:8080",
        "http://x.b.com",
        "https://a.com",
    ] {
        for (target, expected) in [
            ("/api/v1/svc-7", "v1"),
            ("/api/v1/svc-712/x?y=/z", "v1"),
            ("/api/v1/svc-712 x-canary=1", "v3"),
            ("/api/v1/svc-712/admin/x", "v3"),
            ("/api/v1/svc-713?q=1", "v3"),
            ("/api/v1/svc-713/logo.png", "v3"),
            ("/api/v1/svc-7120", "v2"),
            ("/api/v1/SVC-712", "v2"),
            ("/api/v2", "v2"),
            ("/apis", "404"),
            ("/api/v1/svc-1/../svc-712/admin", "v3 /api/v1/svc-712/admin"),
            ("/api/v1/%73vc-712//a%2Fb", "v1 /api/v1/svc-712//a%2Fb"),
            ("/api/v1/svc-1/..%2Fsvc-712/admin", "400"),
            ("/api/v1%2Fsvc-712", "v2"),
            (&format!("/api/v1/svc-712 x-torii-table=#{other}"), "v1"),
            (&format!("/api/v1/svc-712 {upgrade}=websocket"), "v1"),
            (&format!("/api/v1/svc-712 {upgrade}=foo"), "403"),
            (&format!("/apis {upgrade}=foo"), "404"),
            (&format!("/apis {upgrade}=websocket"), "404"),
        ] {
            served.check(&[(&format!("{origin}{target}"), expected)]);
        }
    }
    served.check(&[
        ("http://X.b.com/api/v1/svc-712/admin", "v3"),
        ("http://c.com/api/v1/svc-712", "404"),
    ]);
}
