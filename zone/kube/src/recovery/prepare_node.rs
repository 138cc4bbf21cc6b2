//! `torii-kube prepare-node`: decides how a node with an empty volume starts.
//!
//! A node that does not respond may still have data. So each pod declares its empty volume in an
//! annotation, and the first pod creates a cluster only if all others have done so.

use std::fs;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::Patch;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use torii_auth::tls::write_private;

use super::{StateError, StateSecret};
use crate::cluster::{self, ClientPurpose, patch_params};
use crate::config::PrepareFlags;
use crate::run::RunError;
use crate::{join_tokens, telemetry};

const EMPTY_ANNOTATION: &str = "torii.io/empty-volume";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerState {
    Empty,
    Ready,
    Unknown,
}

impl PeerState {
    fn of(pod: Pod) -> Self {
        if pod.annotations().contains_key(EMPTY_ANNOTATION) {
            return Self::Empty;
        }
        let conditions = pod.status.and_then(|status| status.conditions);
        if conditions
            .iter()
            .flatten()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
        {
            Self::Ready
        } else {
            Self::Unknown
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Start<'a> {
    Create,
    Join(&'a str),
    Wait,
}

fn decide<'a>(is_first: bool, has_token: bool, peers: &[(&'a str, PeerState)]) -> Start<'a> {
    if is_first && peers.iter().all(|(_, state)| *state == PeerState::Empty) {
        return Start::Create;
    }
    match peers.iter().find(|(_, state)| *state == PeerState::Ready) {
        Some(&(peer, _)) if has_token => Start::Join(peer),
        _ => Start::Wait,
    }
}

/// Returns when the node can start.
pub(crate) async fn prepare_node(flags: PrepareFlags) -> Result<(), RunError> {
    telemetry::init_logging()?;
    torii_runtime::core_dumps::disable();
    let client = cluster::connect(ClientPurpose::Controllers).await?;
    let mut last_reason = String::new();
    loop {
        let reason = match Box::pin(try_prepare(&client, &flags)).await {
            Ok(true) => return Ok(()),
            Ok(false) => "it needs a join token from a majority of the nodes, or all nodes must be without data".to_owned(),
            Err(error) => error.to_string(),
        };
        if reason != last_reason {
            tracing::info!(reason, "this node has no data, and is waiting");
            last_reason = reason;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether the node can start.
async fn try_prepare(client: &Client, flags: &PrepareFlags) -> Result<bool, StateError> {
    let PrepareFlags {
        namespace,
        identity,
        data_dir,
        ..
    } = flags;
    let nodes = join_tokens::node_names(client, namespace, &flags.stateful_set).await?;
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let mut peers = Vec::new();
    for node in nodes.iter().filter(|node| *node != identity) {
        let state = pods
            .get_opt(node)
            .await?
            .map_or(PeerState::Unknown, PeerState::of);
        peers.push((node.as_str(), state));
    }
    let token = join_tokens::read(client, namespace, identity).await?;
    let start = decide(nodes.first() == Some(identity), !token.is_empty(), &peers);

    // The annotation must be gone before the node gets any data.
    let annotation = (start == Start::Wait).then_some("true");
    let patch =
        Patch::Merge(json!({ "metadata": { "annotations": { EMPTY_ANNOTATION: annotation } } }));
    pods.patch_metadata(identity, &patch_params(), &patch)
        .await?;
    match start {
        Start::Wait => return Ok(false),
        Start::Join(peer) => {
            join_tokens::remove(client, namespace, identity).await?;
            fs::create_dir_all(&flags.join_dir)?;
            write_private(&flags.join_dir.join("token"), &token)?;
            write_private(&flags.join_dir.join("peer"), peer.as_bytes())?;
        }
        Start::Create => {
            join_tokens::clear(client, namespace).await?;
            StateSecret::new(client.clone(), namespace, identity, flags.role, data_dir)
                .restore()
                .await?;
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::PeerState::{Empty, Ready, Unknown};
    use super::{Start, decide};

    #[test]
    fn cluster_is_created_only_if_no_node_can_have_data() {
        assert_eq!(decide(true, false, &[]), Start::Create);
        for (is_first, has_token, peer, expected) in [
            (true, true, Empty, Start::Create),
            (false, true, Empty, Start::Wait),
            (true, true, Unknown, Start::Wait),
            (true, false, Ready, Start::Wait),
            (true, true, Ready, Start::Join("b")),
        ] {
            assert_eq!(
                decide(is_first, has_token, &[("a", Empty), ("b", peer)]),
                expected
            );
        }
    }
}
