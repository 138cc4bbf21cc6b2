use crate::kinds::test_util::{kuma_violations, warned_fields};

fn document(spec: &str) -> String {
    format!("type: MeshTimeout\nmesh: default\nname: t\nspec: {spec}")
}

#[test]
fn invalid_policy_is_rejected_with_field_path() {
    for (spec, expected) in [
        (
            "{}",
            &["spec: at least one of 'from', 'to' or 'rules' has to be defined"][..],
        ),
        (
            "{to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 0s, http: {requestTimeout: 0s}}}]}",
            &[],
        ),
        (
            "{to: [{targetRef: {kind: Mesh}}], rules: [{default: {connectionTimeout: 0s, idleTimeout: -1s}}]}",
            &[
                "spec: fields 'to' and 'from' must be empty when 'rules' is defined",
                "spec.to[0].default: at least one timeout should be configured",
                "spec.rules[0].default.connectionTimeout: must be greater than zero when defined",
                "spec.rules[0].default.idleTimeout: must not be negative when defined",
            ],
        ),
        (
            "{rules: [{default: {http: {requestHeadersTimeout: 1s}}}]}",
            &[
                "spec.rules[0].default.http: at least one timeout in this section should be configured",
            ],
        ),
        (
            "{targetRef: {kind: MeshGateway, name: g}, from: [{targetRef: {kind: Mesh}}], \
             to: [{targetRef: {kind: MeshService, name: a}, default: {idleTimeout: 1s}}]}",
            &[
                "spec.from: must not be defined",
                "spec.to[0].targetRef.kind: value 'MeshService' is not supported",
            ],
        ),
        (
            "{targetRef: {kind: MeshHTTPRoute, name: r}, to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1s}}]}",
            &[
                "spec.to[0].default.idleTimeout: can't be specified when top-level TargetRef is referencing MeshHTTPRoute",
            ],
        ),
        (
            "{rules: [{matches: [{}, {spiffeID: {type: Exact, value: 'spiffe://m/a'}}], default: {idleTimeout: 1s}}]}",
            &[
                "spec.rules[0].matches[0]: must specify at least one of 'spiffeID' or 'sni'",
                "spec.rules[0].default.idleTimeout: can't be specified when matches contain spiffeID because this field cannot be conditioned on source identity",
            ],
        ),
    ] {
        assert_eq!(kuma_violations(&document(spec)), expected, "{spec}");
    }
}

#[test]
fn deprecated_and_ineffective_fields_cause_warnings() {
    let from = "{from: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1s}}]}";
    assert_eq!(warned_fields(&document(from)), ["spec.from"]);
    let route = "{targetRef: {kind: MeshHTTPRoute, name: r}, to: [{targetRef: {kind: Mesh}, default: {http: {requestTimeout: 1s}}}]}";
    assert!(warned_fields(&document(route)).is_empty());
    let sni =
        "{rules: [{matches: [{sni: {type: Exact, value: a.b}}], default: {idleTimeout: 1s}}]}";
    assert_eq!(
        warned_fields(&document(sni)),
        ["spec.rules[0].matches[0].sni"]
    );
}
