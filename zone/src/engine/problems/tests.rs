use torii_index::ShadowedGateway;
use torii_ir::{Category, Diagnostic};
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::Severity;

use super::{ConfigErrors, ProblemSources};
use crate::testing::id;

fn error(xds_resource: &str, severity: Severity) -> Diagnostic {
    Diagnostic {
        category: Category::Configuration,
        xds_name: xds_resource.to_owned(),
        resource: ResourceKey::new("MeshGateway", "default", "edge"),
        field: "conf".to_owned(),
        reason: format!("{severity:?}"),
        severity,
    }
}

#[test]
fn error_shared_by_proxies_is_one_problem() {
    let mut errors = ConfigErrors::default();
    let two_resources = vec![error("one", Severity::Error), error("two", Severity::Error)];
    for name in ["a", "b", "c"] {
        assert!(errors.set(&id(name), two_resources.clone()));
        assert!(!errors.set(&id(name), two_resources.clone()));
    }
    let list = |errors: &ConfigErrors| ProblemSources::default().list(errors);
    let problems = list(&errors);
    assert_eq!(problems.len(), 1);
    assert_eq!(
        (&*problems[0].proxy, problems[0].other_proxies),
        ("default/a", 2)
    );

    assert!(errors.set(&id("a"), Vec::new()));
    assert!(errors.remove(&id("b")));
    assert!(!errors.remove(&id("b")));
    assert_eq!(
        (&*list(&errors)[0].proxy, list(&errors)[0].other_proxies),
        ("default/c", 0)
    );
    assert!(errors.remove(&id("c")));
    assert!(list(&errors).is_empty() && errors.affected.is_empty());
}

#[test]
fn problems_are_sorted_by_severity() {
    let mut errors = ConfigErrors::default();
    let all = [Severity::Warning, Severity::Error].map(|severity| error("one", severity));
    errors.set(&id("a"), all.to_vec());
    let edge = |name: &str| ResourceKey::new("MeshGateway", "default", name);
    let sources = ProblemSources {
        shadowed: vec![ShadowedGateway {
            gateway: edge("edge"),
            shadowed_by: edge("second"),
            proxy: id("a"),
            is_tie: true,
        }],
        ..ProblemSources::default()
    };
    let list = sources.list(&errors);
    let severities: Vec<_> = list.iter().map(|problem| problem.severity()).collect();
    let expected = [Severity::Error, Severity::Error, Severity::Warning];
    assert_eq!(severities, expected);
    assert!(list[0].reason.starts_with("is shadowed by second"));
}

#[test]
fn patch_is_reported_while_it_matches_on_no_proxy() {
    let result = |category, field: &str| Diagnostic {
        category,
        field: field.to_owned(),
        ..error("all", Severity::Warning)
    };
    let fields =
        |errors: &ConfigErrors| Vec::from_iter(errors.problems().map(|problem| problem.field));
    let mut errors = ConfigErrors::default();
    let unmatched = ["one", "two"].map(|field| result(Category::PatchUnmatched, field));
    errors.set(&id("a"), unmatched.to_vec());
    errors.set(&id("b"), vec![result(Category::PatchMatched, "one")]);
    assert_eq!(fields(&errors), ["two"]);
    errors.remove(&id("b"));
    assert_eq!(fields(&errors), ["one", "two"]);
}
