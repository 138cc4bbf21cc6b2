//! What a refusal shows, and what a confirmation covers.

use super::protection::{protected, route};
use super::{User, detail};

const APPLY: &str = "/torii/resources";

#[tokio::test]
async fn confirmation_of_one_path_opens_no_other() {
    let fixture = protected("HTTPRoute").await;
    let admin = User::admin(&fixture);
    let docs = route("HTTPRoute", "docs", "/admin/docs");
    let with_typo = format!("{docs}\n---\n{}", route("HTTPRoute", "admin", "/admn"));
    let choice = "allow office.blog:/admin/docs";
    let refused = admin.choosing(choice, "PUT", APPLY, Some(&with_typo)).await;
    assert_eq!(refused.status, 409);
    let needed = "--allow-unprotected=office.blog:/admin,office.blog:/admin/docs ";
    assert!(detail(&refused).contains(needed), "{}", refused.text());
    admin.stores(choice, "PUT", APPLY, Some(&docs)).await;
}

#[tokio::test]
async fn refusal_has_request_rule_and_fix() {
    let fixture = protected("HTTPRoute").await;
    let exact = route("HTTPRoute", "admin", "/admin").replace("PathPrefix", "Exact");
    let refused = User::admin(&fixture).call("PUT", APPLY, Some(&exact)).await;
    let expected = "For example, GET http://blog.example.com/admin/page1 would go to spec.rules[0] of HTTPRoute www.blog. \
        To keep the check, keep a protected match for the request, or add that route to the targetRefs of AuthorizationPolicy office.blog.";
    assert!(detail(&refused).contains(expected), "{}", refused.text());
}

#[tokio::test]
async fn review_closes_what_it_can_and_refuses_the_rest() {
    let fixture = protected("HTTPRoute").await;
    let admin = User::admin(&fixture);
    for (change, status, text) in [
        (route("HTTPRoute", "docs", "/admin/docs"), 409, "removes"),
        (
            route("HTTPRoute", "admin", "/moved"),
            200,
            "closes blog.example.com:80/admin",
        ),
    ] {
        let response = admin.choosing("review", "PUT", APPLY, Some(&change)).await;
        assert_eq!(response.status, status);
        assert!(response.text().contains(text), "{}", response.text());
    }
}

#[tokio::test]
async fn expired_certificate_replaces_a_valid_one_only_if_confirmed() {
    let fixture = protected("HTTPRoute").await;
    let admin = User::admin(&fixture);
    let day = std::time::Duration::from_secs(86_400);
    let start = jiff::Timestamp::now() - 40 * day;
    let ca = torii_auth::tls::Ca::generate("test", start).unwrap();
    let [expired, valid] = [20, 60].map(|days| {
        let issued = ca.issue("a", ["a.test"], days * day, start).unwrap();
        let spec =
            serde_json::json!({"certificate": issued.certificate_pem, "key": issued.key_pem});
        serde_json::json!({"type": "TLSSecret", "name": "site.blog", "spec": spec}).to_string()
    });
    admin.applies(&expired).await;
    admin.applies(&valid).await;
    let refused = admin.call("PUT", APPLY, Some(&expired)).await;
    assert!(
        detail(&refused).contains("with an expired one"),
        "{}",
        refused.text()
    );
    admin
        .stores("allow site.blog", "PUT", APPLY, Some(&expired))
        .await;
}

#[tokio::test]
async fn inline_certificate_that_is_not_valid_replaces_no_valid_one() {
    let fixture = protected("HTTPRoute").await;
    let admin = User::admin(&fixture);
    let day = std::time::Duration::from_secs(86_400);
    let start = jiff::Timestamp::now() - 40 * day;
    let ca = torii_auth::tls::Ca::generate("test", start).unwrap();
    let [expired, valid, future] = [0, 30, 50].map(|days| {
        let issued = ca
            .issue("a", ["a.test"], 20 * day, start + days * day)
            .unwrap();
        let text = issued.certificate_pem + &issued.key_pem;
        let tls =
            serde_json::json!({"mode": "TERMINATE", "certificates": [{"inlineString": text}]});
        let gateway = serde_json::json!({
            "type": "MeshGateway", "mesh": "default", "name": "inline",
            "selectors": [{"match": {"kuma.io/service": "inline"}}],
            "conf": {"listeners": [{"port": 8443, "protocol": "HTTPS", "tls": tls}]},
        });
        gateway.to_string()
    });
    admin.applies(&valid).await;
    for (document, text) in [(expired, "an expired one"), (future, "not valid yet")] {
        let refused = admin.call("PUT", APPLY, Some(&document)).await;
        assert!(detail(&refused).contains(text), "{}", refused.text());
    }
}
