//! Edge policies that are written at the global control plane: where they go, and what `--wait`,
//! `describe` and a zone without the global make of them.

use torii_local::{LocalDeployment, wait_until};

use crate::gateway_api_zones::{gateway, get, route, start_proxy};
use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, with_envoy};

const JWT: &str = "jwt: {providers: [{issuer: 'https://id.example.com', audiences: [api], jwks: {secretRef: {name: keys}}}]}";
const KEY: &str = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE";
const TENANT: &str = "{type: AccessRoleBinding, name: demo, subjects: [{type: User, name: bo}], roles: [route-editor], scope: {namespaces: [kuma-demo], hostnames: ['*']}}";

fn policy(kind: &str, name: &str, target: &str, spec: &str) -> String {
    format!(
        "{{apiVersion: torii.io/v1alpha1, kind: {kind}Policy, metadata: {{name: {name}, namespace: kuma-demo}}, spec: {{targetRefs: [{{kind: {target}}}], {spec}}}}}\n"
    )
}

fn secret() -> String {
    let keys = serde_json::json!({"keys": [{"kty": "oct", "alg": "HS256", "k": KEY}]});
    let secret = serde_json::json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": { "name": "keys", "namespace": "kuma-demo", "labels": { "torii.io/policy-data": "true" } },
        "stringData": { "jwks": keys.to_string() },
    });
    format!("{secret}\n")
}

async fn run(
    deployment: &LocalDeployment,
    zone: Option<&str>,
    command: &str,
    input: &str,
) -> String {
    let arguments: Vec<_> = command.split(' ').collect();
    match zone {
        Some(zone) => deployment.torii_in(zone, &arguments, input).await.unwrap(),
        None => deployment.torii(&arguments, input).await.unwrap(),
    }
}

const APPLY: &str = "apply -f - --wait=100s";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn global_policies_are_enforced_when_the_wait_ends_and_without_the_global() {
    let options = with_envoy()
        .nodes(1)
        .zones(&["east", "west"])
        .without_gateways();
    let deployment = LocalDeployment::start(options).await.unwrap();
    let _proxy = start_proxy(&deployment, "east").await;
    let global = async |command: &str, input: &str| run(&deployment, None, command, input).await;
    let east = async |path: &str| get(&deployment, "east", path).await;
    let to_app = |name| route(name, "{name: edge}", "demo-app");
    global(APPLY, &[gateway("east"), to_app("open")].join("---\n")).await;

    // A policy without its Secret closes only its own route.
    let private = policy("Authentication", "private", "HTTPRoute, name: private", JWT);
    let documents = [to_app("private"), private.clone(), to_app("shop")].join("---\n");
    let arguments: Vec<_> = APPLY.split(' ').collect();
    let stderr = expect_exit_code(3, deployment.torii(&arguments, &documents).await);
    assert!(
        stderr.contains("Secret kuma-demo/keys not found"),
        "{stderr}"
    );
    assert_eq!(
        [east("/private").await, east("/shop").await],
        ["500", "east"]
    );

    global(APPLY, &secret()).await;
    assert_eq!(east("/private").await, "401");
    for kind in ["get opaquesecrets", "get authenticationpolicies"] {
        assert!(
            run(&deployment, Some("east"), kind, "")
                .await
                .contains("kuma-demo"),
            "{kind}"
        );
        assert!(
            !run(&deployment, Some("west"), kind, "")
                .await
                .contains("kuma-demo"),
            "{kind}"
        );
    }
    for (command, expected) in [
        ("get authenticationpolicies", "HTTPRoute/private"),
        ("get opaquesecrets", "east"),
        ("describe opaquesecret keys -n kuma-demo", "<masked>"),
        (
            "describe authenticationpolicy private -n kuma-demo",
            "Programmed=True",
        ),
        (
            "describe httproute private -n kuma-demo",
            "AuthenticationPolicy private",
        ),
        (
            "describe httproute private -n kuma-demo",
            "from AuthenticationPolicy private.kuma-demo",
        ),
        (
            "describe gateway edge -n kuma-demo",
            "AuthenticationPolicy kuma-demo/private",
        ),
    ] {
        let output = global(command, "").await;
        assert!(
            output.contains(expected) && !output.contains(KEY),
            "{command}: {output}"
        );
    }
    global("delete -f - --wait=100s", &private).await;
    assert_eq!(east("/private").await, "east");

    // A tenant's route cannot opt out until the Gateway's policy allows that.
    let on_gateway = |spec: &str| policy("Authentication", "all", "Gateway, name: edge", spec);
    global(APPLY, &format!("{}---\n{TENANT}", on_gateway(JWT))).await;
    let token = global("generate user-token --name bo", "").await;
    let none = |route: &str| {
        policy(
            "Authentication",
            route,
            &format!("HTTPRoute, name: {route}"),
            "none: {}",
        )
    };
    global(&format!("{APPLY} --token {}", token.trim()), &none("open")).await;
    assert_eq!(east("/open").await, "401");
    let of_tenants = global("get authenticationpolicies -l torii.io/tenant=true", "").await;
    assert!(
        of_tenants.contains("HTTPRoute/open") && !of_tenants.contains("Gateway/edge"),
        "{of_tenants}"
    );
    let described = global("describe authenticationpolicy open -n kuma-demo", "").await;
    for expected in ["NotServed", "(Overridden)", "is not overridable"] {
        assert!(described.contains(expected), "{expected}: {described}");
    }
    global(APPLY, &on_gateway(&format!("{JWT}, overridable: true"))).await;
    assert_eq!([east("/open").await, east("/shop").await], ["east", "401"]);

    // Nor can a zone's own route, with or without the global control plane.
    let zone_route = to_app("own").replace(
        "backendRefs: [{name: demo-app, port: 5000}]",
        "filters: [{type: RequestRedirect, requestRedirect: {hostname: example.org}}]",
    );
    global(APPLY, &on_gateway(JWT)).await;
    run(
        &deployment,
        Some("east"),
        APPLY,
        &[zone_route, none("own")].join("---\n"),
    )
    .await;
    assert_eq!(east("/own").await, "401");
    let office = "sourceIPs: {allow: [192.0.2.0/24]}";
    global(
        APPLY,
        &policy("Authorization", "office", "Gateway, name: edge", office),
    )
    .await;
    assert_eq!(east("/own").await, "403");
    deployment.global(0).unwrap().kill9().await;
    deployment
        .zone("east")
        .unwrap()
        .control_plane
        .restart()
        .await
        .unwrap();
    wait_until("the zone confirms the policy", DEADLINE, || async {
        let describe = [
            "describe",
            "authorizationpolicy",
            "office",
            "-n",
            "kuma-demo",
        ];
        let output = deployment
            .torii_in("east", &describe, "")
            .await
            .map_err(|error| error.to_string())?;
        output
            .contains("Programmed=True")
            .then_some(())
            .ok_or(output)
    })
    .await
    .unwrap();
    assert_eq!(east("/own").await, "403");
    deployment.stop().await;
}
