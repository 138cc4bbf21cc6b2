//! Tests of the edge policies without a control plane.

use crate::{json, translate_ok};

/// The credentials are given, but not the issuer's keys.
const POLICIES: &str = "
apiVersion: v1
kind: Secret
metadata: {name: keys, namespace: shop, labels: {torii.io/policy-data: 'true'}}
stringData: {shop: hidden-key}
---
apiVersion: torii.io/v1alpha1
kind: AuthenticationPolicy
metadata: {name: keys, namespace: shop}
spec: {targetRefs: [{kind: MeshGatewayRoute, name: all}], apiKey: {secretRef: {name: keys}}}
---
apiVersion: torii.io/v1alpha1
kind: AuthenticationPolicy
metadata: {name: tokens, namespace: shop}
spec: {targetRefs: [{kind: MeshGateway, name: edge}], jwt: {providers: [{issuer: 'https://id.example'}]}, overridable: true}
";

#[test]
fn policies_are_rendered_with_their_credentials_masked() {
    let input = format!("{}\n---{POLICIES}", crate::RESOURCES);
    let arguments = ["-f", "-", "--proxy", crate::PROXY];
    let document = json(&arguments, &input);
    for (section, text) in [
        ("listeners", "torii.policy.authentication"),
        ("routes", "ApiKeyAuth"),
        ("routes", "https://id.example"),
    ] {
        assert!(
            document[section].to_string().contains(text),
            "{section} lack {text}"
        );
    }
    for (flags, is_shown) in [
        (&[][..], false),
        (&["--ir"], false),
        (&["--show-secrets"], true),
    ] {
        let output = translate_ok(&[&arguments[..], flags].concat(), &input);
        assert_eq!(output.contains("hidden-key"), is_shown, "{flags:?}");
    }
}
