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

#[test]
fn alternatives_select_one_method() {
    let policy = "AuthenticationPolicy any HTTPRoute anyOf: [\
        {oidc: {issuer: 'https://id.example', clientId: a, clientSecretRef: {name: keys}}}, \
        {jwt: {providers: [{issuer: 'https://id.example'}], from: [{header: Authorization}, {query: t}]}}, \
        {apiKey: {secretRef: {name: keys}}}, {sourceIPs: [192.0.2.0/24]}]";
    for (request, expected) in [
        ("/shop", "401"),
        ("/shop | sec-fetch-mode: navigate", "302"),
        ("/shop?t=a&b=c", "forwarded /shop?b=c []"),
        (
            "/shop | authorization: BEARER a | x-api-key: a | x-client: forged",
            "forwarded /shop [authorization]",
        ),
        ("/oauth2/logout | authorization: Bearer a", "302"),
    ] {
        let outside = format!("https://a.example{request} | from 198.51.100.1");
        assert_outcome(&[policy], &outside, expected);
    }
    // Without TLS, only the login admits no client.
    let browser = "/shop | sec-fetch-mode: navigate | from 198.51.100.1";
    assert_outcome(&[policy], browser, "401");
    let office = "/shop | authorization: Bearer a | from 192.0.2.7";
    assert_outcome(&[policy], office, "forwarded /shop []");
}
