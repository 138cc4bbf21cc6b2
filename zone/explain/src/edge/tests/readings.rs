//! A path is refused only if another reading of it is more protected.

use super::{run, summary};

const REDIRECT: &str = "filters: [{type: RequestRedirect, requestRedirect: {hostname: b.example}}]";
const FORWARD: &str = "backendRefs: [{name: shop, port: 80}]";
const EDIT: &str = "backendRefs: [{name: shop, port: 80}], filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [a]}}]";

/// A path is a prefix unless it starts with `=` or `~`.
fn route(name: &str, path: &str, action: &str) -> String {
    let (kind, value) = match path.split_at(1) {
        ("=", path) => ("Exact", path),
        ("~", pattern) => ("RegularExpression", pattern),
        _ => ("PathPrefix", path),
    };
    format!(
        "{{type: HTTPRoute, name: {name}.ns, spec: {{parentRefs: [{{name: edge}}], rules: [{{matches: [{{path: {{type: {kind}, value: '{value}'}}}}], {action}}}]}}}}"
    )
}

/// Returns routes for `paths`, and one policy that denies their requests.
fn protected(paths: &[&str]) -> Vec<String> {
    let mut documents = Vec::new();
    let mut targets = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        documents.push(route(&format!("r{index}"), path, FORWARD));
        targets.push(format!("{{kind: HTTPRoute, name: r{index}}}"));
    }
    let targets = targets.join(", ");
    documents.push(format!(
        "{{type: AuthorizationPolicy, name: nobody.ns, spec: {{targetRefs: [{targets}], sourceIPs: {{deny: [0.0.0.0/0]}}}}}}"
    ));
    documents
}

/// Checks pairs of a path and a status, on a host that also has an open route for all paths.
#[track_caller]
fn expect(documents: &[String], pairs: &str) {
    let site = route("site", "/", FORWARD);
    let mut all: Vec<&str> = documents.iter().map(String::as_str).collect();
    all.push(&site);
    for pair in pairs.split(", ") {
        let (path, status) = pair.split_once(' ').unwrap();
        let found = summary(&run(&all, &format!("{path} | from 192.0.2.1")));
        let expected = if status == "200" { "forwarded" } else { status };
        assert!(found.starts_with(expected), "{path}: {found}");
    }
}

#[test]
fn other_letter_case_of_protected_path_is_refused() {
    expect(
        &protected(&["/admin", "/api/keys"]),
        "/admin/Users 403, /Admin/users 400, /ADMIN 400, /Admin?/admin 400, /api/Keys/1 400, /API/users 200, /Administrator 200",
    );
    expect(
        &protected(&["=/login"]),
        "/login?a 403, /Login 400, /login/ 400, /login;a 400, /Login/help 200",
    );
    expect(
        &protected(&[r"~/.*\.php"]),
        "/a.php 403, /a.PHP 400, /a.PHP?.php 400, /A.html 200",
    );
    expect(
        &protected(&["~/[ab]dmin/[^A-Z]+"]),
        "/admin/users 403, /Admin/users 400, /admin/Users 400, /cdmin/users 200",
    );
    expect(
        &protected(&[r"~/[ab]dmin/[^A-Z/]+$\b"]),
        "/admin/users 403, /admin/Users 400, /admin/users/ 400, /cdmin/users 200",
    );
}

/// Adds a condition to the match of the first route.
fn with_condition(mut documents: Vec<String>, condition: &str) -> Vec<String> {
    documents[0] = documents[0].replace("{path: ", &format!("{{{condition}, path: "));
    documents
}

#[test]
fn other_spelling_of_protected_query_is_refused() {
    let exact = "queryParams: [{name: a, value: del}]";
    for path in ["/", "/admin", "=/admin", "~/adm.n"] {
        expect(
            &with_condition(protected(&[path]), exact),
            "/admin?a=del 403, /admin?a=%64el 400, /admin?%61=de%6C 400, /admin?a=x&a=del 400, /admin?b=1;a=del 400, /admin?a=view%20all&b=del 200, /admin?a=delay 200, /admin?aa=del 200",
        );
    }
    expect(
        &with_condition(protected(&["~/adm.n"]), exact),
        "/ADMIN?a=%64el 400, /other?a=%64el 200",
    );
    expect(
        &with_condition(
            protected(&["/admin"]),
            "queryParams: [{name: a, type: RegularExpression, value: '^del.*$'}, {name: b, value: x%20y}]",
        ),
        "/admin?a=delete&b=x%20y 403, /admin?a=delete&b=x+y 400, /admin?a=%64el&b=x%20y 400, /admin?a=1&a=del&b=x%20y 400, /admin?a=view&b=x+y 200, /admin?a=v%20&b=x+y 200",
    );
    expect(
        &with_condition(
            protected(&["/admin"]),
            r"queryParams: [{name: a, type: RegularExpression, value: '.+\Q.pdf\E'}]",
        ),
        "/admin?a=x.pdf 403, /admin?a=x%2epdf 400, /admin?a=view&f=x.pdf 200, /admin?a=x-pdf 200",
    );
    expect(
        &with_condition(
            protected(&["/admin"]),
            "queryParams: [{name: a, type: RegularExpression, value: 'd.l.{0,255}'}]",
        ),
        "/admin?a=d%C3%A9l 400, /admin?a=view 200",
    );
}

#[test]
fn expression_for_query_protects_the_decoded_values() {
    for (pattern, refused, passed) in [
        ("d%65l", "del", "dal"),
        (".*%2F.*", "x/y", "x-y"),
        ("(?i)x%2fy", "X/Y", "view"),
        ("x(%2)[fF]y", "x/y", "view"),
        ("x%[0-9A-F]{2}", "x/", "view"),
        (r"x(%20|\+)y", "%78+y", "x-y"),
        (r"[a-z0-9%]+\.pdf", "a/b.pdf", "a/b.txt"),
        ("x[%+]2F", "x/", "view"),
        ("[%a-z0-9]+2Fx", "a/x", "a/y"),
        ("[%a-z0-9]+Fx", "a/x", "a/y"),
        ("x[%a-z0-9]+(2F|5C)y", "x/y", "view"),
        ("x[%0-9A-F]{3}-y", "x/-y", "x/-z"),
        ("x(?:2F[%a-z]){2}2F", "x2F/a2F", "view"),
        ("(?:2Fa[%a-z]){2}-y", "2Fa/ab-y", "2Fa/ab-z"),
        ("x(?:F%2){2}F", "xF//", "view"),
        (r"[a-z0-9%]+(\.pdf|\.doc)", "a/b.doc", "a/b.txt"),
        (".*del", "x%64el", "camel"),
        ("(?i)é", "%C3%89", "%C3%A8"),
        ("é+", "%C3%A9%C3%A9", "%C3%A8"),
        ("[α-ω]x", "%CE%B2x", "bx"),
        (r"\xc3\xa9", "%C3%A9", "%C3%A8"),
        ("削除|消去", "%E5%89%8A%E9%99%A4", "%E8%A1%A8%E7%A4%BA"),
        ("(?i)del", "%44el", "%E8%A1%A8"),
    ] {
        let condition =
            format!("queryParams: [{{name: a, type: RegularExpression, value: '{pattern}'}}]");
        expect(
            &with_condition(protected(&["/admin"]), &condition),
            &format!("/admin?a={refused} 400, /admin?a={passed} 200"),
        );
    }
}

#[test]
fn escaped_flag_is_refused_and_not_served() {
    let any = "queryParams: [{name: a, type: RegularExpression, value: '.*'}]";
    let mut documents = with_condition(protected(&["/admin"]), any);
    expect(&documents, "/admin?a 403, /admin?%61 400, /admin?b 200");
    documents.push(route("site", "/", FORWARD));
    let documents: Vec<_> = documents.iter().map(String::as_str).collect();
    let explanation = run(&documents, "/admin?%61= | from 192.0.2.1");
    assert!(!explanation.outcome.is_served());
    assert!(summary(&explanation).starts_with("400 the request is ambiguous"));
}

#[test]
fn repeated_parameter_does_not_choose_open_rule_with_precedence() {
    let mut documents = with_condition(
        protected(&["/admin"]),
        "queryParams: [{name: a, value: del}]",
    );
    for value in ["view", "de", "delay"] {
        documents.extend(with_condition(
            vec![route(&format!("open-{value}"), "/admin", FORWARD)],
            &format!("queryParams: [{{name: a, value: {value}}}]"),
        ));
    }
    expect(
        &documents,
        "/admin?a=del 403, /admin?a=view 200, /admin?a=view&a=del 400, /admin?a=de&a=%64el 400, /admin?a=delay&a=del 400, /admin?a=view&b=1&b=2 200",
    );
}

#[test]
fn open_rule_with_precedence_does_not_get_another_spelling() {
    let open = vec![route("a-open", "/admin", FORWARD)];
    let mut documents = with_condition(open, "method: GET, queryParams: [{name: a, value: x+%79}]");
    documents.extend(with_condition(
        protected(&["/admin"]),
        "queryParams: [{name: a, value: x%20y}]",
    ));
    expect(&documents, "/admin?a=x%20y 403, /admin?a=x+%79 400");
}

#[test]
fn repeated_parameter_does_not_choose_exception_from_protected_path() {
    let login = vec![route("login", "/admin", FORWARD)];
    let mut documents = with_condition(login, "queryParams: [{name: a, value: login}]");
    documents.extend(protected(&["/admin"]));
    documents[2] = documents[2].replace(
        "sourceIPs",
        "exemptRoutes: [{kind: HTTPRoute, name: login}], sourceIPs",
    );
    expect(
        &documents,
        "/admin 403, /admin?a=login 200, /admin?a=login&%61=del 400",
    );
}

#[test]
fn reading_with_same_protection_is_not_refused() {
    expect(
        &protected(&["/admin", "/admin/keys"]),
        "/admin/KEYS 403, /admin//keys 403, /ADMIN/keys 400",
    );
}

#[test]
fn ambiguous_path_of_another_route_passes() {
    expect(
        &protected(&["/-/user"]),
        "/@scope%2fpkg 200, /a;b//c 200, /-%2Fuser 400, /.;a/-;b/user 400",
    );
    expect(
        &[route("dav", "=/.well-known/caldav", REDIRECT)],
        "/cool/https%3A%2F%2Fa%2Fb/ws 200, /app/login;a=1 200, /.well-known//caldav 400, /.well-known/CalDAV 200",
    );
    expect(
        &[
            route("api", "/api", EDIT),
            route("css", r"~.*\.css", FORWARD),
        ],
        "/api/projects/a%2Fb 200, /page;a=1 200, //api 400",
    );
}

#[test]
fn rule_without_backend_causes_no_refusal() {
    let documents = [route("images", r"~.*\.png", "backendRefs: []")];
    expect(&documents, "/a.png 500, /a.PNG 200, /a%2Fb 200");
}

#[test]
fn open_expression_makes_all_segments_of_protected_path_count() {
    let mut documents = protected(&["/admin"]);
    documents.push(route("css", r"~/admin/.*\.css", FORWARD));
    expect(
        &documents,
        "/admin/a.css 200, /admin/a;b.css 400, /files/a;b 200",
    );
}

#[test]
fn many_protected_paths_are_all_guarded() {
    let mut documents = Vec::new();
    for index in 0..200 {
        let limit = "{type: ExtensionRef, extensionRef: {group: torii.io, kind: BodyLimitPolicy, name: small}}";
        let action = format!("{FORWARD}, filters: [{limit}]");
        documents.push(route(
            &format!("r{index}"),
            &format!("/team/{index}/admin"),
            &action,
        ));
    }
    documents.push("{type: BodyLimitPolicy, name: small.ns, spec: {maxRequestSize: 1}}".to_owned());
    expect(
        &documents,
        "/team/0/Admin 400, /team/99/Admin 400, /team/99/admin 200, /team/99/Help 200",
    );
}
