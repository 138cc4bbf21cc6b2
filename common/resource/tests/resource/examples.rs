//! Checks that every policy kind has an example in the repository, and that each example is
//! admitted and round-trips through every format.

use std::collections::BTreeSet;

use torii_resource::format::{ReadOptions, any, from_json, kubernetes, universal};
use torii_resource::registry::KINDS;
use torii_resource::{Mode, Resource, Stamp, admit};

use crate::shared;

#[test]
fn every_policy_has_valid_example_that_round_trips() {
    let mut found = BTreeSet::new();
    for (path, parsed) in shared::policies::repository_examples() {
        let admitted = admit(&parsed, None, &Mode::Global)
            .unwrap_or_else(|violations| panic!("{}: {violations}", path.display()));
        assert_eq!(
            admitted.spec, parsed.spec,
            "admission must not add defaults"
        );
        let resource = Resource {
            key: parsed.key.clone(),
            labels: parsed.labels.clone(),
            spec: admitted.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let json = universal::to_json(&resource).unwrap();
        let object = kubernetes::to_object(&resource, kubernetes::SYSTEM_NAMESPACE).unwrap();
        for document in [json, object] {
            let text = document.to_string();
            let decoded = from_json(text.as_bytes(), "again", &ReadOptions::default()).unwrap();
            assert_eq!(decoded.resource.key, parsed.key);
            assert_eq!(decoded.resource.spec, parsed.spec, "{text}");
        }
        let body =
            any::to_kuma_resource(&resource, &parsed.key.name, (&resource.labels).into()).unwrap();
        let received = any::from_kuma_resource(parsed.key.kind.as_str(), body).unwrap();
        assert_eq!(received.spec, parsed.spec, "{}", parsed.key);
        found.insert(parsed.key.kind.to_string());
    }
    let policies = KINDS.iter().filter(|kind| kind.policy.is_some());
    let names = policies.map(|kind| kind.descriptor.name.to_owned());
    // ExternalService is not a policy, but Kuma lists it as one.
    let expected: BTreeSet<String> = names.chain(["ExternalService".to_owned()]).collect();
    assert_eq!(found, expected);
}
