//! Tests policy selection with the examples of policies §1.4, §3 and §9.2.

use proptest::prelude::*;
use torii_proto::kuma::mesh::v1alpha1 as kuma;

use super::*;
use crate::kinds::{ProxyTemplate, RateLimit, Timeout, TrafficPermission};

fn tags(pairs: &[(&str, &str)]) -> Tags {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn selector(pairs: &[(&str, &str)]) -> Selector {
    Selector {
        r#match: tags(pairs),
    }
}

fn service(name: &str) -> Selector {
    selector(&[(SERVICE, name)])
}

fn policy<K: Kind>(name: &str, revision: u64, spec: K::Spec) -> Policy<K> {
    Policy {
        key: ResourceKey::of::<K>("m", name),
        created: Stamp {
            revision: Revision(revision),
            ..Stamp::default()
        },
        spec,
    }
}

fn timeout(name: &str, revision: u64, sources: &[Selector], to: &[Selector]) -> Policy<Timeout> {
    let spec = kuma::Timeout {
        sources: sources.to_vec(),
        destinations: to.to_vec(),
        conf: None,
    };
    policy(name, revision, spec)
}

/// Returns a Timeout from every service to `destination`.
fn timeout_to(name: &str, revision: u64, destination: &str) -> Policy<Timeout> {
    timeout(name, revision, &[service(ANY)], &[service(destination)])
}

fn rate_limit(name: &str, revision: u64, to: &[Selector]) -> Policy<RateLimit> {
    let spec = kuma::RateLimit {
        sources: vec![service(ANY)],
        destinations: to.to_vec(),
        conf: None,
    };
    policy(name, revision, spec)
}

/// Returns the policies that select a listener with these tags, with their ranks.
fn candidates<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    listener: &Tags,
) -> Vec<Candidate<'a, K>> {
    let matching = policies.into_iter().filter_map(|policy| {
        let rank = K::selects(&policy.spec, listener)?;
        Some(Candidate { policy, rank })
    });
    matching.collect()
}

fn name<K: Kind>(policy: Option<&Policy<K>>) -> Option<&str> {
    policy.map(|policy| policy.key.name.as_str())
}

/// Returns the policy selected for each backend, and for the route, on gateway `edge`.
fn choose<'a, K: ConnectionPolicy>(
    policies: &'a [Policy<K>],
    backends: &[Tags],
) -> (Vec<Option<&'a str>>, Option<&'a str>) {
    let candidates = candidates(policies, &tags(&[(SERVICE, "edge"), ("port", "http")]));
    let chosen: Vec<_> = backends
        .iter()
        .map(|backend| for_destination(&candidates, backend))
        .collect();
    let route = for_route(backends.iter().zip(chosen.iter().copied()));
    (
        chosen.into_iter().map(|policy| name(policy)).collect(),
        name(route),
    )
}

fn backends(services: &[&str]) -> Vec<Tags> {
    services
        .iter()
        .map(|name| tags(&[(SERVICE, name)]))
        .collect()
}

#[test]
fn backend_tie_is_broken_by_newest_then_name() {
    let policies = [timeout_to("b", 2, ANY), timeout_to("a", 1, ANY)];
    assert_eq!(
        choose(&policies, &backends(&["x"])),
        (vec![Some("b")], Some("b"))
    );
    // A Kuma global control plane does not send creation stamps.
    let policies = [timeout_to("b", 0, ANY), timeout_to("a", 0, ANY)];
    assert_eq!(choose(&policies, &backends(&["x"])).1, Some("a"));
}

#[test]
fn route_uses_oldest_backend_policy() {
    let policies = [timeout_to("to-a", 2, "a"), timeout_to("to-b", 1, "b")];
    assert_eq!(
        choose(&policies, &backends(&["a", "b"])),
        (vec![Some("to-a"), Some("to-b")], Some("to-b"))
    );
    let policies = [timeout_to("z", 0, "a"), timeout_to("y", 0, "b")];
    assert_eq!(choose(&policies, &backends(&["a", "b"])).1, Some("y"));
}

#[test]
fn route_prefers_wildcard_policy_over_older_ones() {
    let policies = [timeout_to("to-a", 1, "a"), timeout_to("all", 9, ANY)];
    assert_eq!(
        choose(&policies, &backends(&["a", "b"])),
        (vec![Some("to-a"), Some("all")], Some("all"))
    );
    // A policy with both destinations counts as a wildcard policy.
    let both = timeout("both", 9, &[service(ANY)], &[service("a"), service(ANY)]);
    let policies = [both, timeout_to("to-b", 1, "b")];
    assert_eq!(
        choose(&policies, &backends(&["b", "a"])),
        (vec![Some("to-b"), Some("both")], Some("both"))
    );
}

#[test]
fn listener_policy_overrides_gateway_policy() {
    let gateway_policy = timeout("gateway", 9, &[service("edge")], &[service(ANY)]);
    let listener_policy = timeout(
        "listener",
        1,
        &[selector(&[(SERVICE, "edge"), ("port", "http")])],
        &[service(ANY)],
    );
    let other_policy = timeout(
        "other",
        9,
        &[selector(&[(SERVICE, "edge"), ("port", "tcp")])],
        &[service(ANY)],
    );
    let policies = [gateway_policy, listener_policy, other_policy];
    assert_eq!(choose(&policies, &backends(&["a"])).1, Some("listener"));
}

#[test]
fn gateway_ranks_first_matching_source_and_sidecar_ranks_best() {
    let sources = [
        service(ANY),
        selector(&[(SERVICE, "edge"), ("port", "http")]),
    ];
    let policies = [
        timeout("wide-first", 9, &sources, &[service(ANY)]),
        timeout("named", 1, &[service("edge")], &[service(ANY)]),
    ];
    assert_eq!(choose(&policies, &backends(&["a"])).1, Some("named"));
    let proxy = tags(&[(SERVICE, "edge"), ("port", "http")]);
    assert_eq!(
        name(for_outbound(&policies, &[&proxy], "a")),
        Some("wide-first")
    );
}

#[test]
fn destination_without_service_never_applies_to_route() {
    let policies = [rate_limit("v2", 1, &[selector(&[("version", "v2")])])];
    let backend = tags(&[(SERVICE, "a"), ("version", "v2")]);
    assert_eq!(choose(&policies, &[backend]), (vec![Some("v2")], None));
    assert_eq!(choose(&policies, &backends(&["a"])), (vec![None], None));
    assert_eq!(choose::<Timeout>(&[], &[]), (vec![], None));
}

#[test]
fn shared_policy_is_evaluated_for_first_backend_only() {
    let subset = rate_limit(
        "r",
        1,
        &[
            selector(&[("version", "v2")]),
            selector(&[(SERVICE, "b"), ("version", "v2")]),
        ],
    );
    let a = tags(&[(SERVICE, "a"), ("version", "v2")]);
    let b = tags(&[(SERVICE, "b"), ("version", "v2")]);
    let policies = [subset];
    assert_eq!(choose(&policies, &[a.clone(), b.clone()]).1, None);
    assert_eq!(choose(&policies, &[b, a]).1, Some("r"));
}

#[test]
fn proxy_uses_most_specific_template_and_empty_selectors_match_all() {
    let template = |name: &str, revision, selectors: &[Selector]| {
        let spec = kuma::ProxyTemplate {
            selectors: selectors.to_vec(),
            conf: None,
        };
        policy::<ProxyTemplate>(name, revision, spec)
    };
    let policies = [
        template("all", 9, &[]),
        template("edge", 1, &[service("edge")]),
        template(
            "other",
            9,
            &[selector(&[(SERVICE, "other"), ("port", "http")])],
        ),
        template("new-edge", 2, &[service("other"), service("edge")]),
    ];
    let edge = tags(&[(SERVICE, "edge"), ("zone", "east")]);
    assert_eq!(name(for_proxy(&policies, &[&edge])), Some("new-edge"));
    assert_eq!(
        name(for_proxy(&policies, &[&tags(&[(SERVICE, "x")])])),
        Some("all")
    );
    assert_eq!(name(for_proxy(&policies[1..2], &[])), None);
}

#[test]
fn service_specific_policy_does_not_apply_to_passthrough() {
    let policies = [timeout_to("to-a", 9, "a"), timeout_to("all", 1, ANY)];
    let proxy = tags(&[(SERVICE, "edge")]);
    assert_eq!(
        name(for_outbound(&policies, &[&proxy], PASS_THROUGH)),
        Some("all")
    );
    assert_eq!(
        name(for_outbound(&policies[..1], &[&proxy], PASS_THROUGH)),
        None
    );
}

#[test]
fn permission_shadows_less_specific_ones_regardless_of_sources() {
    let permission = |name: &str, from: &str, to: &str| {
        let spec = kuma::TrafficPermission {
            sources: vec![service(from)],
            destinations: vec![service(to)],
        };
        policy::<TrafficPermission>(name, 1, spec)
    };
    let policies = [permission("all", ANY, ANY), permission("one", "web", "ext")];
    let chosen = for_inbound(&policies, &tags(&[(SERVICE, "ext")])).unwrap();
    assert_eq!(chosen.key.name, "one");
    assert!(!has_source(chosen, &[&tags(&[(SERVICE, "edge")])]));
    assert!(has_source(
        chosen,
        &[&tags(&[(SERVICE, "edge")]), &tags(&[(SERVICE, "web")])]
    ));
}

#[test]
fn inbound_policies_sort_by_first_source_then_newest_then_name() {
    let limit = |name: &str, revision: u64, sources: &[Selector], to: &str| {
        let spec = kuma::RateLimit {
            sources: sources.to_vec(),
            destinations: vec![service(to)],
            conf: None,
        };
        policy::<RateLimit>(name, revision, spec)
    };
    let any = [service(ANY)];
    let web = [service("web")];
    let exact_second = [service(ANY), selector(&[(SERVICE, "web"), ("v", "1")])];
    let two_tags = [selector(&[(SERVICE, ANY), ("v", ANY)])];
    let policies = [
        limit("any", 1, &any, ANY),
        limit("b-same", 2, &any, ANY),
        limit("a-same", 2, &any, ANY),
        limit("first-counts", 3, &exact_second, ANY),
        limit("exact", 1, &web, ANY),
        limit("two-tags", 1, &two_tags, ANY),
        limit("elsewhere", 9, &web, "other"),
        limit("none", 9, &[], ANY),
    ];
    let inbound = tags(&[(SERVICE, "backend")]);
    let names: Vec<_> = all_for_inbound(&policies, &inbound)
        .into_iter()
        .map(|policy| policy.key.name.as_str())
        .collect();
    let exact = ["two-tags", "exact"];
    let others = ["first-counts", "a-same", "b-same", "any", "none"];
    assert_eq!(names, [&exact[..], &others].concat());

    let twice = [rate_limit("one", 1, &[service(ANY), service("backend")])];
    assert_eq!(
        all_for_inbound(&twice, &inbound).len(),
        1,
        "the policy must appear once"
    );
}

fn any_selector() -> impl Strategy<Value = Selector> {
    prop::collection::btree_map("[st]", "[ab*]", 0..3).prop_map(|map| Selector {
        r#match: map
            .into_iter()
            .map(|(key, value)| (if key == "s" { SERVICE.to_owned() } else { key }, value))
            .collect(),
    })
}

fn any_policies() -> impl Strategy<Value = Vec<Policy<RateLimit>>> {
    let selectors = || prop::collection::vec(any_selector(), 1..3);
    prop::collection::vec((selectors(), selectors(), 0..3_u64), 0..8).prop_map(|list| {
        list.into_iter()
            .enumerate()
            .map(|(index, (sources, destinations, revision))| {
                let spec = kuma::RateLimit {
                    sources,
                    destinations,
                    conf: None,
                };
                policy(&format!("p{index}"), revision, spec)
            })
            .collect()
    })
}

fn any_tags() -> impl Strategy<Value = Tags> {
    ("[ab]", prop::option::of("[ab]")).prop_map(|(service, t)| {
        let mut tags = tags(&[(SERVICE, &service)]);
        tags.extend(t.map(|value| ("t".to_owned(), value)));
        tags
    })
}

/// Reference implementation of backend selection that sorts all matches.
fn select_by_sorting<'a>(
    policies: &'a [Policy<RateLimit>],
    source: &Tags,
    backend: &Tags,
) -> Option<&'a str> {
    let rank = |selectors: &[Selector], tags: &Tags| {
        selectors
            .iter()
            .find_map(|selector| match_rank(&selector.r#match, tags))
    };
    let mut matching: Vec<_> = policies
        .iter()
        .filter_map(|policy| {
            let from = rank(&policy.spec.sources, source)?;
            let to = rank(&policy.spec.destinations, backend)?;
            let all = from.tags + to.tags;
            let exact = from.exact + to.exact;
            Some((all, exact, policy.created.revision, policy))
        })
        .collect();
    matching.sort_by(|a, b| {
        (b.0, b.1, b.2)
            .cmp(&(a.0, a.1, a.2))
            .then_with(|| a.3.key.name.cmp(&b.3.key.name))
    });
    matching
        .first()
        .map(|(_, _, _, policy)| policy.key.name.as_str())
}

proptest! {
    #[test]
    fn backend_selection_matches_reference_in_any_input_order(
        policies in any_policies(),
        source in any_tags(),
        backend in any_tags(),
    ) {
        let expected = select_by_sorting(&policies, &source, &backend);
        let forward = candidates(&policies, &source);
        prop_assert_eq!(name(for_destination(&forward, &backend)), expected);
        let backward = candidates(policies.iter().rev(), &source);
        prop_assert_eq!(name(for_destination(&backward, &backend)), expected);
    }

    #[test]
    fn route_policy_comes_from_backend_and_names_its_service(
        policies in any_policies(),
        source in any_tags(),
        backends in prop::collection::vec(any_tags(), 0..4),
    ) {
        let candidates = candidates(&policies, &source);
        let chosen: Vec<_> = backends
            .iter()
            .map(|backend| (backend, for_destination(&candidates, backend)))
            .collect();
        let names_all = |policy: &Policy<RateLimit>| policy
            .spec
            .destinations
            .iter()
            .any(|selector| selector.r#match.get(SERVICE).is_some_and(|name| name == ANY));
        match for_route(chosen.iter().copied()) {
            Some(winner) => {
                prop_assert!(chosen.iter().any(|(_, policy)| name(*policy) == Some(&winner.key.name)));
                let served = winner.spec.destinations.iter().any(|selector| {
                    selector.r#match.get(SERVICE).is_some_and(|name| {
                        name == ANY || backends.iter().any(|tags| tags.get(SERVICE) == Some(name))
                    })
                });
                prop_assert!(served);
                let wide = |(_, policy): &(&Tags, Option<&Policy<RateLimit>>)| policy.is_some_and(&names_all);
                prop_assert_eq!(names_all(winner), chosen.iter().any(wide));
            }
            None => prop_assert!(!chosen.iter().any(|(_, policy)| policy.is_some_and(&names_all))),
        }
    }
}
