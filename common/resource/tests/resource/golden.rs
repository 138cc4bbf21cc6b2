//! Checks that the inputs of the golden gateway cases pass Kuma's rules, and that only the listed
//! ones fail strict validation.

use torii_resource::format::universal;
use torii_resource::{AdmissionContext, Mode};

/// Cases that strict validation deliberately rejects, with the first rejected field.
const REJECTED: [(&str, &str); 0] = [];

#[test]
#[ignore = "needs Kuma recordings"]
fn golden_inputs_are_valid_and_admitted() {
    let dir = torii_testing::shared();
    let mut count = 0;
    let mut rejected = Vec::new();
    for kind in std::fs::read_dir(dir.join("golden/gateway")).unwrap() {
        let mut cases: Vec<_> = std::fs::read_dir(kind.unwrap().path())
            .unwrap()
            .map(|case| case.unwrap().path())
            .collect();
        cases.sort();
        for case in cases {
            let text = std::fs::read_to_string(case.join("inputs.yaml")).unwrap();
            let name = case.file_name().unwrap().to_string_lossy().into_owned();
            // The files also contain kinds that are not supported yet.
            for document in text.split("\n---\n") {
                let Ok(documents) = universal::parse(document, &name) else {
                    continue;
                };
                for document in documents {
                    let resource = document.resource;
                    let context = AdmissionContext {
                        mode: &Mode::Global,
                        mesh: &resource.key.mesh,
                        name: &resource.key.name,
                        create: true,
                    };
                    let validated = resource.kind.validate(&resource.spec, &context).unwrap();
                    assert!(
                        validated.violations.is_empty(),
                        "{name}: {}: {}",
                        resource.key,
                        validated.violations
                    );
                    let strict = validated.strict_violations;
                    rejected.extend(
                        strict
                            .iter()
                            .map(|violation| (name.clone(), violation.to_owned())),
                    );
                    count += 1;
                }
            }
        }
    }
    assert!(count > 50, "only {count} documents found");
    let rejected: Vec<_> = rejected
        .iter()
        .map(|(name, violation)| (name.as_str(), violation.field.as_str()))
        .collect();
    assert_eq!(rejected, REJECTED);
}
