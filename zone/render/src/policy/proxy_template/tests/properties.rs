//! Whatever a template does: the same bytes each time, and dependencies that are those of the bytes.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::policy::proxy_template::references;

const CHANGES: [&str; 12] = [
    "cluster: {operation: add, value: '{name: red, metadata: {filterMetadata: {b: {y: 1, x: 2}, a: {}}}}'}",
    "cluster: {match: {name: blue}, operation: remove}",
    "cluster: {operation: patch, value: '{connectTimeout: 3s, metadata: {filterMetadata: {c: {}, a: {z: 1}}}}'}",
    "cluster: {match: {name: red}, operation: patch, value: 'name: other'}",
    "listener: {match: {name: inbound}, operation: remove}",
    "listener: {operation: patch, value: '{metadata: {filterMetadata: {n: {q: 1}, m: {}}}}'}",
    "listener: {match: {name: 'edge:HTTP:8080'}, operation: remove}",
    "networkFilter: {operation: addFirst, value: 'name: one'}",
    "networkFilter: {operation: remove}",
    "httpFilter: {match: {name: gzip-compress}, operation: addAfter, value: 'name: two'}",
    "virtualHost: {operation: add, value: '{name: v, domains: [v.com], routes: [{match: {prefix: /}, route: {cluster: local}}], typedPerFilterConfig: {b: {\"@type\": type.googleapis.com/envoy.config.route.v3.FilterConfig}, a: {\"@type\": type.googleapis.com/envoy.config.route.v3.FilterConfig}}}'}",
    "virtualHost: {match: {name: '*'}, operation: remove}",
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_sequence_of_changes_is_deterministic_and_keeps_dependencies_right(
        picks in prop::collection::vec(0..CHANGES.len(), 1..8),
    ) {
        let list: String = picks.iter().map(|pick| format!("  - {}\n", CHANGES[*pick])).collect();
        let template = modifications(&list);
        let mut one = gateway();
        let faults = apply(&mut one, &template);
        let mut other = gateway();
        prop_assert_eq!(&faults, &apply(&mut other, &template));
        for ((of, part), (_, again)) in one.iter().zip(other.iter()) {
            prop_assert_eq!(&part.body, &again.body);
            let uses = references::of(of, &part.body).unwrap();
            let known = uses.of_part(XdsResource::from_body(&part.name, part.body.clone()));
            prop_assert_eq!(&**part, &known);
        }
        prop_assert_eq!(one.len(), other.len());
    }

    #[test]
    fn parts_that_a_template_does_not_mean_stay_the_same(pick in 0..CHANGES.len()) {
        let given = gateway();
        let mut parts = given.clone();
        apply(&mut parts, &modifications(&format!("  - {}\n", CHANGES[pick])));
        for (of, part) in parts.iter() {
            if let Some(before) = given.get(of, &part.name) {
                prop_assert!(Arc::ptr_eq(before, part) || before.version != part.version);
            }
        }
    }
}
