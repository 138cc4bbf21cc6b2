use super::*;

fn assert_outcome(policies: &[&str], request: &str, expected: &str) {
    let outcome = summary(&run(policies, request));
    assert!(outcome.starts_with(expected), "{request}: {outcome}");
}

#[test]
fn callback_has_only_restrictions_of_listener() {
    let callback = "https://a.example/oauth2/callback?code=a | from 198.51.100.1";
    let on_route = OFFICE.replace("Gateway", "HTTPRoute");
    let exempt = format!("{OFFICE}, exemptRoutes: [{{kind: HTTPRoute, name: shop}}]");
    assert_outcome(&[LOGIN, OFFICE], callback, "403");
    assert_outcome(&[LOGIN, &on_route], callback, "302");
    assert_outcome(&[LOGIN, &exempt], callback, "302");
}
