//! Compares the decision on lost restrictions with what a zone then serves.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

mod bypass;
mod harmless;
mod precedence;
mod zone;

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use torii_protection::{Decision, LossCause};

use zone::{APIS, Zone};

pub(crate) fn with_admin(api: &'static str) -> Zone {
    let mut zone = Zone::new(api);
    assert_eq!(
        causes(&zone.write("route app a.com /; route admin a.com /admin; policy staff admin")),
        []
    );
    zone.expect("a.com/admin 403, a.com/ 200");
    zone
}

pub(crate) fn causes(decision: &Decision) -> Vec<LossCause> {
    assert_eq!(decision.uncompared, [].into());
    decision.losses.iter().map(|loss| loss.cause).collect()
}

#[test]
fn renamed_route_is_never_open_in_any_order() {
    let steps = ["route new a.com /admin", "-route admin", "policy staff new"];
    for api in APIS {
        for order in [
            [0, 1, 2],
            [0, 2, 1],
            [1, 0, 2],
            [1, 2, 0],
            [2, 0, 1],
            [2, 1, 0],
        ] {
            for has_catch_all in [true, false] {
                let mut zone = with_admin(api);
                if !has_catch_all {
                    zone.write("-route app");
                }
                for step in order {
                    zone.write(steps[step]);
                    zone.restart();
                    assert_ne!(zone.status("a.com/admin/x"), 200, "{:#?}", zone.history);
                }
                zone.expect("a.com/admin 403");
            }
        }
        assert_eq!(causes(&with_admin(api).write(&steps.join("; "))), []);
    }
}

#[test]
fn lost_match_is_closed_until_it_returns_or_its_policy_changes() {
    for api in APIS {
        for mistake in [
            "-route admin",
            "route admin a.com /admin/users",
            "route admin b.com /admin",
            "route admin a.com =/admin",
            "-route admin; route new a.com /admin",
        ] {
            for (repair, status) in [
                ("-route new; route admin a.com /admin", 403),
                ("-policy staff", 200),
                ("route other a.com /other; policy staff other", 200),
            ] {
                let mut zone = with_admin(api);
                assert_eq!(causes(&zone.write(mistake)), [LossCause::Fallthrough]);
                zone.now += 100_000;
                assert_eq!(causes(&zone.write("route shop a.com /shop")), []);
                zone.expect("a.com/admin/x 500, a.com/administrator 200, a.com/shop 200");
                zone.write(repair);
                zone.expect(&format!("a.com/admin/x {status}"));
            }
            let mut zone = with_admin(api);
            zone.is_confirmed = true;
            assert_eq!(zone.write(mistake).retained, []);
        }
    }
}

#[test]
fn each_loss_has_its_cause() {
    for api in APIS {
        for (change, expected) in [
            ("route open a.com /admin/login", &[LossCause::Takeover][..]),
            ("route open a.com /admin/login; policy second open", &[]),
            ("route copy a.com /admin", &[]),
            ("-policy staff", &[LossCause::PolicyChange]),
            ("-policy staff; -route admin", &[LossCause::PolicyChange]),
            ("-policy staff; policy all edge app", &[]),
            ("-route admin; -route app", &[]),
        ] {
            assert_eq!(
                causes(&with_admin(api).write(change)),
                expected,
                "{api}: {change}"
            );
        }
        // Kuma's prefixes come before its regular expressions.
        let losses = causes(&with_admin(api).write("route admin a.com ~/admin(/.*)?"));
        assert_eq!(losses.is_empty(), api == "HTTPRoute");
    }
}

#[test]
fn renamed_rule_or_listener_is_closed() {
    let mut zone = with_admin("HTTPRoute");
    zone.write("policy staff admin#main");
    zone.write("route admin a.com /admin backoffice");
    zone.expect("a.com/admin 500, a.com/ 200");
    for api in APIS {
        for changed in ["gateway web=*.com renamed=a.com", "gateway web=*.com"] {
            let mut zone = Zone::new(api);
            zone.write("gateway web=*.com private=a.com; route app * /; policy staff edge#private");
            zone.write(changed);
            zone.expect("a.com/ 500, A.com:80/ 500, b.com/ 200");
            zone.write("gateway web=*.com private=a.com");
            zone.expect("a.com/ 403, b.com/ 200");
        }
    }
}

#[test]
fn exempt_route_does_not_get_requests_of_deleted_one() {
    for api in APIS {
        let mut zone = Zone::new(api);
        zone.write("route app a.com /; route admin a.com /admin; policy all edge app");
        zone.expect("a.com/ 200, a.com/admin 403");
        zone.write("-route admin");
        zone.expect("a.com/ 200, a.com/admin 500");
    }
}

#[test]
fn exemption_is_reported_while_its_route_is_missing() {
    for api in APIS {
        let mut zone = Zone::new(api);
        zone.write("route app a.com /; policy all edge hook");
        assert_eq!(zone.unmatched_fields(), ["spec.exemptRoutes[0]"], "{api}");
        zone.write("route hook a.com /hook");
        assert!(zone.unmatched_fields().is_empty(), "{api}");
    }
}

#[test]
fn closed_requests_never_open_unreported() {
    for api in APIS {
        for (change, expected) in [
            ("route open a.com /admin/x", &[LossCause::Takeover][..]),
            ("-route help; route manual a.com /admin/help", &[]),
            ("-policy staff", &[LossCause::PolicyChange]),
            ("policy staff help", &[LossCause::PolicyChange]),
        ] {
            let mut zone = with_admin(api);
            zone.write("route help a.com /admin/help; -route admin");
            assert_eq!(causes(&zone.write(change)), expected, "{api}: {change}");
        }
    }
}

#[test]
fn closed_requests_follow_their_gateway() {
    for api in APIS {
        let mut zone = with_admin(api);
        zone.write("-route admin");
        let gateway = zone.document("gateway web=*");
        let selectors = r#""selectors":[{"match":{"kuma.io/service":"other"}},"#;
        for (changed, port) in [
            (gateway.replace("80", "81"), 81),
            (gateway.replace(r#""selectors":["#, selectors), 80),
            (gateway, 80),
        ] {
            assert_eq!(causes(&zone.write(&changed)), []);
            zone.expect(&format!("a.com:{port}/admin 500, a.com:{port}/ 200"));
        }
    }
}

#[test]
fn neither_a_redirect_nor_another_policy_hides_a_takeover() {
    let open = "route open a.com /admin/x";
    let redirect = "{type: HTTPRoute, name: open.ns, spec: {parentRefs: [{name: edge}], hostnames: [a.com], rules: [{matches: [{path: {type: PathPrefix, value: /admin/x}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}}";
    let zone = with_admin("HTTPRoute");
    let blocklist = zone
        .document("policy all edge")
        .replace("0.0.0.0/0", "192.0.2.1");
    for first in [redirect, &blocklist] {
        let mut zone = zone.clone();
        assert_eq!(causes(&zone.write(first)), []);
        assert_eq!(causes(&zone.write(open)), [LossCause::Takeover]);
    }
}

#[test]
fn requests_do_not_open_by_way_of_a_redirect() {
    let redirect = |name: &str, path: &str| {
        format!(
            "{{type: HTTPRoute, name: {name}.ns, spec: {{parentRefs: [{{name: edge}}], hostnames: [a.com], rules: [{{matches: [{{path: {path}}}], filters: [{{type: RequestRedirect, requestRedirect: {{scheme: https}}}}]}}]}}}}"
        )
    };
    let mut zone = with_admin("HTTPRoute");
    assert_eq!(
        causes(&zone.write(&redirect("admin", "{type: PathPrefix, value: /admin}"))),
        []
    );
    assert_eq!(
        causes(&zone.write("route open a.com /admin/x")),
        [LossCause::Takeover]
    );
    assert_eq!(
        causes(&zone.write("-route admin")),
        [LossCause::Fallthrough]
    );
    zone.expect("a.com/admin 500");

    let mut zone = with_admin("HTTPRoute");
    zone.write(&redirect(
        "moved",
        "{type: RegularExpression, value: '/admin.*'}",
    ));
    assert_eq!(causes(&zone.write("-route admin")), []);
    assert_eq!(
        causes(&zone.write("-route moved")),
        [LossCause::Fallthrough]
    );
    zone.expect("a.com/admin 500");
}

#[test]
fn route_that_stays_behind_a_renamed_gateway_is_a_loss() {
    let zone = with_admin("HTTPRoute");
    let [gateway, app, admin] = [
        "gateway web=*",
        "route app a.com /",
        "route admin a.com /admin",
    ]
    .map(|text| zone.document(text).replace("edge", "new"));
    let partly = format!("-gateway web=*; {gateway}; {app}");
    let mut closed = zone.clone();
    closed.write("-route admin");
    for mut zone in [zone, closed] {
        assert_eq!(
            causes(&zone.clone().write(&format!("{partly}; {admin}"))),
            []
        );
        assert_eq!(causes(&zone.write(&partly)), [LossCause::Takeover]);
    }
}

#[test]
fn other_selectors_do_not_hide_a_loss() {
    let wider = |zone: &Zone| {
        let selectors = r#""selectors":[{"match":{"kuma.io/service":"other"}},"#;
        zone.document("gateway web=*")
            .replace(r#""selectors":["#, selectors)
    };
    for api in ["MeshGatewayRoute", "MeshHTTPRoute"] {
        let mut zone = with_admin(api);
        let gateway = wider(&zone);
        assert_eq!(causes(&zone.clone().write(&gateway)), []);
        let change = format!("{gateway}; route open a.com /admin/x");
        assert_eq!(causes(&zone.write(&change)), [LossCause::Takeover]);
    }
    let mut zone = Zone::new("MeshGatewayRoute");
    zone.write("route app a.com /; policy all edge");
    let second = wider(&zone).replace(r#""edge""#, r#""second""#);
    assert_eq!(causes(&zone.write(&second)), [LossCause::Takeover]);
}

#[test]
fn renamed_gateway_reports_its_stored_policy() {
    let mut zone = Zone::new("HTTPRoute");
    zone.write("policy all edge");
    let renamed = zone.document("gateway web=*").replace("edge", "new");
    assert_eq!(
        zone.write(&format!("-gateway web=*; {renamed}"))
            .missing_targets
            .len(),
        1
    );
}

#[test]
fn new_virtual_host_of_a_mesh_gateway_is_a_loss() {
    for first in [
        "policy staff app",
        "gateway private=*.com web=*; policy staff edge#private",
    ] {
        let mut zone = Zone::new("MeshGatewayRoute");
        zone.write(&format!("route app * /admin; {first}"));
        zone.expect("a.com/admin 403");
        let causes = causes(&zone.write("route open a.com /"));
        assert!(
            causes.contains(&LossCause::Takeover) || zone.status("a.com/admin") != 200,
            "{first}"
        );
    }
}

#[test]
fn connections_do_not_fall_to_open_route() {
    for (kind, listener, hostnames) in [
        ("TCPRoute", "TCP", ""),
        (
            "TLSRoute",
            "TLS, tls: {mode: Passthrough}",
            "hostnames: [a.com],",
        ),
    ] {
        let route = |name| {
            format!(
                "{{type: {kind}, name: {name}.ns, spec: {{parentRefs: [{{name: edge}}], {hostnames} rules: [{{backendRefs: [{{name: app, port: 80}}]}}]}}}}"
            )
        };
        let mut zone = Zone::new("HTTPRoute");
        zone.write(&format!("{{type: Gateway, name: edge.ns, spec: {{gatewayClassName: torii, listeners: [{{name: a, port: 443, protocol: {listener}}}]}}}}"));
        zone.write(&format!("{{type: AuthorizationPolicy, name: office.ns, spec: {{targetRefs: [{{kind: {kind}, name: old}}], sourceIPs: {{allow: [203.0.113.0/24]}}}}}}"));
        zone.write(&route("old"));
        zone.write(&route("new"));
        zone.expect("https://a.com/ 200");
        zone.write(&format!("-{}", route("old")));
        zone.expect("https://a.com/ 0");
    }
}

#[test]
fn team_cannot_close_requests_that_it_never_had() {
    let route = "{type: HTTPRoute, name: app.guest, spec: {parentRefs: [{name: edge, namespace: ns}], hostnames: [a.com], rules: [{backendRefs: [{name: app, port: 80}]}]}}";
    for allowed in ["All", "Same"] {
        let mut zone = with_admin("HTTPRoute");
        zone.write(&format!("{{type: Gateway, name: edge.ns, spec: {{gatewayClassName: torii, listeners: [{{name: web, port: 80, protocol: HTTP, allowedRoutes: {{namespaces: {{from: {allowed}}}}}}}]}}}}"));
        zone.write("{type: BodyLimitPolicy, name: app.guest, spec: {targetRefs: [{kind: HTTPRoute, name: app}], maxRequestSize: 1}}");
        for change in [route, &format!("-{route}")] {
            zone.write(change);
            zone.expect("a.com/ 200");
        }
    }
}

/// `TORII_PROTECTION_SEEDS` sets the number of histories for each API.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test reads its settings from the environment"
)]
fn no_request_opens_or_closes_unreported() {
    let seeds = std::env::var("TORII_PROTECTION_SEEDS").map_or(4, |text| text.parse().unwrap());
    let urls = ["a.com", "b.com", "c.org"]
        .map(|host| ["/", "/a", "/a/b", "/a/c", "/ab"].map(|path| format!("{host}{path}")))
        .concat();
    let mut closed = 0;
    let mut failures = Vec::new();
    for (api, seed) in APIS
        .into_iter()
        .flat_map(|api| (0..seeds).map(move |seed| (api, seed)))
    {
        let mut zone = Zone::new(api);
        let mut random = SmallRng::seed_from_u64(seed);
        let mut pick = |choices: &'static str| {
            *choices
                .split('|')
                .collect::<Vec<_>>()
                .choose(&mut random)
                .unwrap()
        };
        zone.write(&format!(
            "policy first one; policy second {}",
            pick("two|edge#private|edge three")
        ));
        let mut before: Vec<_> = urls.iter().map(|url| zone.status(url)).collect();
        for _ in 0..12 {
            let change = match pick("route|route|route|route|-route|gateway") {
                "gateway" => format!(
                    "gateway {}",
                    pick(
                        "web=*|web=* private=a.com|private=*|private=*.com web=*|private=* web=a.com"
                    )
                ),
                verb => format!(
                    "{verb} {} {} {}",
                    pick("one|one|two|three|four"),
                    pick("a.com|a.com|*.com|*"),
                    pick("/|/|/a|/a|/a/b|=/a|~/a.*")
                ),
            };
            let mut next = zone.clone();
            let causes = causes(&next.write(&change));
            let after: Vec<_> = urls.iter().map(|url| next.status(url)).collect();
            // A gateway's policy also refuses the requests that match no route.
            zone.write("-policy first; -policy second");
            for (index, url) in urls.iter().enumerate() {
                let is_reported = match (before[index], after[index]) {
                    (403 | 500, 200) => {
                        causes.iter().any(|cause| *cause != LossCause::Fallthrough)
                            || zone.status(url) != 200
                    }
                    // A request whose own route has gone can fall to a match that is closed already.
                    (200, 500) => !causes.is_empty() || before.contains(&500),
                    _ => true,
                };
                if !is_reported {
                    failures.push(format!(
                        "{url}: {} -> {} after {:?}",
                        before[index], after[index], next.history
                    ));
                    break;
                }
            }
            closed += usize::from(after.contains(&500));
            (zone, before) = (next, after);
        }
    }
    failures.sort_by_key(String::len);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(closed > 0);
}

#[test]
fn address_as_alternative_removes_authentication() {
    for api in APIS {
        let mut zone = Zone::new(api);
        zone.write("route app a.com /");
        for (alternative, expected, status) in [
            ("", &[][..], 401),
            (
                ", {sourceIPs: [203.0.113.1]}",
                &[LossCause::PolicyChange][..],
                200,
            ),
            (", {basic: {secretRef: {name: users}}}", &[][..], 401),
        ] {
            let decision = zone.write(&format!("{{type: AuthenticationPolicy, name: a.ns, spec: {{targetRefs: [{{kind: {api}, name: app}}], anyOf: [{{apiKey: {{secretRef: {{name: keys}}}}}}{alternative}]}}}}"));
            assert_eq!(causes(&decision), expected, "{api}{alternative}");
            assert_eq!(zone.status("a.com/"), status, "{api}{alternative}");
        }
    }
}
