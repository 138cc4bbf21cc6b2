//! Property tests: every template produces deterministic bytes, and dependencies that match those
//! bytes.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::patch::references;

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
    fn modifications_are_deterministic_and_keep_dependencies_correct(
        picks in prop::collection::vec(0..CHANGES.len(), 1..8),
    ) {
        let list: String = picks.iter().map(|pick| format!("  - {}\n", CHANGES[*pick])).collect();
        let template = modifications(&list);
        let mut first = gateway();
        let outcome = apply(&mut first, &template);
        let mut second = gateway();
        prop_assert_eq!(&outcome, &apply(&mut second, &template));
        for ((type_url, resource), (_, repeated)) in first.iter().zip(second.iter()) {
            prop_assert_eq!(&resource.body, &repeated.body);
            let dependencies = references::find(type_url, &resource.body).unwrap();
            let rebuilt = dependencies.attach_to(XdsResource::from_body(&resource.name, resource.body.clone()));
            prop_assert_eq!(&**resource, &rebuilt);
        }
        prop_assert_eq!(first.len(), second.len());
    }

    #[test]
    fn unchanged_resources_stay_shared(pick in 0..CHANGES.len()) {
        let original = gateway();
        let mut snapshot = original.clone();
        apply(&mut snapshot, &modifications(&format!("  - {}\n", CHANGES[pick])));
        for (type_url, resource) in snapshot.iter() {
            if let Some(before) = original.get(type_url, &resource.name) {
                prop_assert!(Arc::ptr_eq(before, resource) || before.version != resource.version);
            }
        }
    }
}
