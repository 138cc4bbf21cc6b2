//! Stops one of three global nodes with SIGSTOP, and checks that clients move to another node.

use std::time::Duration;

use tokio::sync::mpsc;
use torii_api_types::tokens::UserTokenRequest;
use torii_api_types::watch::WatchChange;
use torii_client::{ClientError, RestClient};
use torii_local::{LocalDeployment, wait_until};
use torii_resource::registry;

use crate::leader::route_document;
use crate::{DEADLINE, without_envoy};

/// Below the 30 s after which timeouts would move a client on without hang detection, and far above
/// the 2 s that detection takes.
const BEFORE_TIMEOUTS: Duration = Duration::from_secs(25);

async fn before_timeouts<T>(step: &str, future: impl Future<Output = T>) -> T {
    let started = std::time::Instant::now();
    let output = tokio::time::timeout(BEFORE_TIMEOUTS, Box::pin(future)).await;
    println!("{step} took {:?}", started.elapsed());
    output.unwrap_or_else(|_| panic!("{step} waited for the stopped node"))
}

/// Returns a new client with an open connection to the first node.
async fn connected_client(deployment: &LocalDeployment) -> RestClient {
    wait_until("the first node responds", DEADLINE, || async {
        let client = deployment.client().unwrap();
        let status = client.status().await.map_err(|error| error.to_string())?;
        let is_first = status.name == deployment.global(0).unwrap().name();
        is_first.then_some(client).ok_or(status.name)
    })
    .await
    .unwrap()
}

async fn make_leader(deployment: &LocalDeployment, node: usize) {
    let name = deployment.global(node).unwrap().name();
    wait_until("leadership is transferred", DEADLINE, || async {
        if deployment.leader().await.unwrap() == node {
            return Ok(());
        }
        let transferred = deployment.client().unwrap().transfer_leadership(name).await;
        Err(format!("{transferred:?}"))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_leave_stopped_follower_and_stopped_leader() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let kind = &registry::by_name("MeshGatewayRoute").unwrap().descriptor;
    let first = deployment.global(0).unwrap();
    let cache = deployment.layout().global_context().with_file_name("cache");
    for (role, leader) in [("follower", 1), ("leader", 0)] {
        make_leader(&deployment, leader).await;
        let [reader, writer, issuer, watcher] = [(); 4].map(|()| connected_client(&deployment));
        let (reader, writer, issuer, watcher) = tokio::join!(reader, writer, issuer, watcher);
        let (sender, mut changes) = mpsc::unbounded_channel();
        let after = watcher.revision().await.unwrap();
        let watch = tokio::spawn(async move {
            let on_change = |_, change: WatchChange| {
                sender.send(change.name).unwrap();
                Ok::<_, ClientError>(())
            };
            watcher.watch(&[kind], after, on_change).await
        });
        let apply = async |name: &str| {
            let document = route_document(&format!("{role}-{name}"), 1);
            writer.apply(document, |_, _| String::new()).await.unwrap()
        };
        apply("before").await;
        assert_eq!(changes.recv().await.unwrap(), format!("{role}-before"));
        let _ = std::fs::remove_dir_all(&cache);

        first.freeze(true).await;
        let user = UserTokenRequest {
            name: "jo".to_owned(),
            groups: None,
            valid_for: "1h".to_owned(),
        };
        let (_, listed, token, meshes, change) = tokio::join!(
            before_timeouts("apply", apply("after")),
            before_timeouts("list", reader.list(kind, None)),
            before_timeouts("token", issuer.issue_user_token(&user)),
            before_timeouts("torii get", deployment.torii(&["get", "meshes"], "")),
            before_timeouts("watch", changes.recv()),
        );
        assert!(!listed.unwrap().is_empty());
        token.unwrap();
        assert!(meshes.unwrap().contains("default"));
        assert_eq!(change.unwrap(), format!("{role}-after"));

        // The next command starts with the node that answered.
        let mut files = std::fs::read_dir(cache.join("torii/nodes")).unwrap();
        let cached = std::fs::read_to_string(files.next().unwrap().unwrap().path()).unwrap();
        let url = |node| format!("https://{}:5682", deployment.layout().node_address(node));
        assert!([url(1), url(2)].contains(&cached), "{cached}");
        let document = route_document(&format!("{role}-cli"), 1);
        let applied = before_timeouts("torii apply", deployment.apply(&document)).await;
        applied.unwrap();

        watch.abort();
        first.freeze(false).await;
    }
}
