//! Tests of the admission of MeshHTTPRoutes and MeshTCPRoutes.

use crate::kinds::test_util::{kuma_violations, strict_fields, warned_fields};

const GATEWAY: &str = "targetRef: {kind: MeshGateway, name: edge}, to: [{targetRef: {kind: Mesh}";
const SIDECAR: &str = "to: [{targetRef: {kind: MeshService, name: a}";
const BACKEND: &str = "backendRefs: [{kind: MeshService, name: a}]";
const RULE: &str = "spec.to[0].rules[0]";

fn route(kind: &str, target: &str, rules: &str) -> String {
    format!("{{type: {kind}, name: r, spec: {{{target}, rules: [{rules}]}}]}}}}")
}

fn http(target: &str, criteria: &str, conf: &str) -> String {
    let rule = format!("{{matches: [{{{criteria}}}], default: {{{conf}}}}}");
    route("MeshHTTPRoute", target, &rule)
}

fn filter(target: &str, filters: &str) -> String {
    http(target, "", &format!("{BACKEND}, filters: [{filters}]"))
}

#[test]
fn invalid_rules_have_kumas_fields_and_messages() {
    let matching = |criteria| http(GATEWAY, criteria, BACKEND);
    let rewrite = |spec| format!("{{type: URLRewrite, urlRewrite: {{{spec}}}}}");
    for (document, expected) in [
        (
            matching("path: {type: Exact, value: a}"),
            "matches[0].path.value: must be an absolute path",
        ),
        (
            matching("path: {type: PathPrefix, value: /a/}"),
            "matches[0].path.value: does not need a trailing slash",
        ),
        (
            matching("headers: [{type: Absent, name: a, value: b}]"),
            "matches[0].headers[0].value: must not be defined",
        ),
        (
            matching("headers: [{name: X-A, value: b}]"),
            "matches[0].headers[0].name: in body should match",
        ),
        (
            matching(
                "queryParams: [{type: Exact, name: a, value: b}, {type: Exact, name: a, value: c}]",
            ),
            "matches[0].queryParams[1].name: multiple entries for name a",
        ),
        (
            http(GATEWAY, "", ""),
            "default.backendRefs: must not be empty",
        ),
        (
            http(
                SIDECAR,
                "",
                "backendRefs: [{kind: MeshMultiZoneService, name: a}]",
            ),
            "default.backendRefs[0].port: must be defined with kind MeshMultiZoneService",
        ),
        (
            filter(GATEWAY, "{type: RequestMirror}"),
            "default.filters[0].requestMirror: must be defined",
        ),
        (
            filter(
                GATEWAY,
                "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: b}], remove: [a]}}",
            ),
            "default.filters[0].requestHeaderModifier.remove[0].name: duplicate header name",
        ),
        (
            filter(
                GATEWAY,
                "{type: RequestRedirect, requestRedirect: {statusCode: 304}}",
            ),
            "default.filters[0].requestRedirect.statusCode: in body should be one of",
        ),
        (
            filter(GATEWAY, &rewrite("hostname: 10.0.0.1")),
            "default.filters[0].urlRewrite.hostname: cannot be an IP address",
        ),
        (
            filter(
                GATEWAY,
                &rewrite("path: {type: ReplacePrefixMatch, replacePrefixMatch: /}"),
            ),
            "default.filters[0].urlRewrite.path.replacePrefixMatch: can only appear if all matches match a path prefix",
        ),
        (
            filter(SIDECAR, &rewrite("hostToBackendHostname: true")),
            "default.filters[0].urlRewrite.hostToBackendHostname: can only be set with MeshGateway",
        ),
        (
            route("MeshTCPRoute", SIDECAR, "{default: {}}"),
            "default.backendRefs: must be defined",
        ),
    ] {
        let found = kuma_violations(&document);
        let expected = format!("{RULE}.{expected}");
        assert!(
            found.len() == 1 && found[0].starts_with(&expected),
            "{document}: {found:?}"
        );
    }
}

#[test]
fn destination_kind_and_hostnames_depend_on_top_level_kind() {
    let target = "to: [{targetRef: {kind: Mesh}, hostnames: [a.com]";
    let expected = [
        "spec.to[0].targetRef.kind: value 'Mesh' is not supported",
        "spec.to[0].hostnames: must not be defined",
    ];
    assert_eq!(kuma_violations(&http(target, "", "")), expected);
}

#[test]
fn what_kuma_accepts_but_cannot_serve_is_rejected_only_by_strict_rules() {
    let redirect = "{type: RequestRedirect, requestRedirect: {}}";
    for (document, field) in [
        (
            http(SIDECAR, "path: {type: RegularExpression, value: '('}", ""),
            ".matches[0].path.value",
        ),
        (
            http(SIDECAR, "headers: [{type: Prefix, name: a}]", ""),
            ".matches[0].headers[0].value",
        ),
        (
            http(
                SIDECAR,
                "",
                "backendRefs: [{kind: MeshService, labels: {a: b}}]",
            ),
            ".default.backendRefs[0].port",
        ),
        (
            filter(
                GATEWAY,
                "{type: RequestHeaderModifier, requestHeaderModifier: {remove: [':path']}}",
            ),
            ".default.filters[0].requestHeaderModifier.remove[0]",
        ),
        (
            filter(
                GATEWAY,
                "{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath}}}",
            ),
            ".default.filters[0].urlRewrite.path.replaceFullPath",
        ),
        (
            filter(
                GATEWAY,
                &format!("{redirect}, {{type: URLRewrite, urlRewrite: {{}}}}"),
            ),
            ".default.filters[1].urlRewrite",
        ),
    ] {
        assert_eq!(kuma_violations(&document), [""; 0], "{document}");
        assert_eq!(strict_fields(&document), [format!("{RULE}{field}")]);
    }
    assert_eq!(
        strict_fields(&route("MeshTCPRoute", GATEWAY, "")),
        ["spec.to[0].rules"]
    );
    assert_eq!(strict_fields(&route("MeshTCPRoute", SIDECAR, "")), [""; 0]);
    assert_eq!(
        warned_fields(&filter(GATEWAY, redirect)),
        [format!("{RULE}.default.backendRefs")]
    );
}
