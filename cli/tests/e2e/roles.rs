//! Roles in a zone that is cut off from the global control plane.

use torii_local::{LocalDeployment, wait_until};

use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, without_envoy};

const BINDINGS: &str = include_str!("../../../deploy/examples/roles/bindings.yaml");
const PRIVATE: &str = include_str!("../../../deploy/examples/roles/private.yaml");
const ROUTE: &str = include_str!("../../../deploy/examples/roles/blog-route.yaml");

#[tokio::test(flavor = "multi_thread")]
async fn restarted_zone_enforces_roles_without_global() {
    let options = without_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let issue = async |name, group| {
        let generate = ["generate", "user-token", "--name", name, "--group", group];
        deployment.torii(&generate, "").await.unwrap()
    };
    let bo = issue("bo", "team-blog").await;
    let sam = issue("sam", "team-shop").await;
    let in_east = async |token: &str, command: &str, input: &str| {
        let arguments: Vec<_> = command
            .split(' ')
            .chain(["--token", token.trim()])
            .collect();
        deployment.torii_in("east", &arguments, input).await
    };
    deployment
        .apply(&format!("{BINDINGS}---\n{PRIVATE}"))
        .await
        .unwrap();
    let can_create = "auth can-i create httproutes -n blog --hostname blog.example.com";
    wait_until("the zone has the bindings", DEADLINE, || async {
        in_east(&bo, can_create, "")
            .await
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();

    deployment.global(0).unwrap().kill9().await;
    let east = &deployment.zone("east").unwrap().control_plane;
    east.restart().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();

    in_east(&bo, "apply -f -", ROUTE).await.unwrap();
    expect_exit_code(3, in_east(&sam, can_create, "").await);
    let taken = ROUTE.replace("namespace: blog", "namespace: shop");
    let denied = expect_exit_code(1, in_east(&sam, "apply -f -", &taken).await);
    assert!(denied.contains("user sam is not allowed"), "{denied}");
    assert!(
        in_east(&bo, "get httproutes", "")
            .await
            .unwrap()
            .contains("www")
    );
    for command in ["get httproutes", "status -o json"] {
        let output = in_east(&sam, command, "").await.unwrap();
        assert!(
            !output.contains("www") && !output.contains("app-east"),
            "{output}"
        );
    }
    expect_exit_code(1, in_east(&sam, "get meshes", "").await);

    // The zone's own admin cannot grant anything.
    let written = deployment
        .torii_in("east", &["apply", "-f", "-"], BINDINGS)
        .await;
    let refused = expect_exit_code(1, written);
    assert!(refused.contains("global control plane"), "{refused}");
    deployment.stop().await;
}
