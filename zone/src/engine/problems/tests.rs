use torii_mesh::ShadowedGateway;
use torii_proto::torii::status::v1::Severity;
use torii_render::XdsResourceError;
use torii_resource::ResourceKey;

use super::{ConfigErrors, ProblemSources};
use crate::testing::id;

fn fault(part: &str, severity: Severity) -> XdsResourceError {
    XdsResourceError {
        part: part.to_owned(),
        resource: ResourceKey::new("MeshGateway", "default", "edge"),
        field: "conf".to_owned(),
        reason: format!("{severity:?}"),
        severity,
    }
}

#[test]
fn a_fault_that_many_proxies_have_is_one_problem() {
    let mut faults = ConfigErrors::default();
    let two_parts = vec![
        fault("one", Severity::Degraded),
        fault("two", Severity::Degraded),
    ];
    for name in ["a", "b", "c"] {
        assert!(faults.put(&id(name), two_parts.clone()));
        assert!(!faults.put(&id(name), two_parts.clone()));
    }
    let list = |faults: &ConfigErrors| ProblemSources::default().list(faults);
    let problems = list(&faults);
    assert_eq!(problems.len(), 1);
    assert_eq!((&*problems[0].proxy, problems[0].others), ("default/a", 2));

    assert!(faults.put(&id("a"), Vec::new()));
    assert!(faults.forget(&id("b")));
    assert!(!faults.forget(&id("b")));
    assert_eq!(
        (&*list(&faults)[0].proxy, list(&faults)[0].others),
        ("default/c", 0)
    );
    assert!(faults.forget(&id("c")));
    assert!(list(&faults).is_empty() && faults.concerned.is_empty());
}

#[test]
fn what_matters_most_comes_first() {
    let mut faults = ConfigErrors::default();
    let all = [Severity::Notice, Severity::Degraded].map(|severity| fault("one", severity));
    faults.put(&id("a"), all.to_vec());
    let edge = |name: &str| ResourceKey::new("MeshGateway", "default", name);
    let sources = ProblemSources {
        overshadowed: vec![ShadowedGateway {
            gateway: edge("edge"),
            by: edge("second"),
            proxy: id("a"),
            by_chance: true,
        }],
        ..ProblemSources::default()
    };
    let list = sources.list(&faults);
    let severities: Vec<_> = list.iter().map(|problem| problem.severity()).collect();
    let expected = [Severity::Outage, Severity::Degraded, Severity::Notice];
    assert_eq!(severities, expected);
    assert!(list[0].reason.starts_with("is not served: second wins"));
}
