//! Issues join tokens for control plane nodes that are not members yet or may have lost
//! their data. The tokens are stored in a Secret that the nodes' pods read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::api::Patch;
use kube::core::ObjectMeta;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use tokio::time::Instant;
use torii_api_types::members::MemberInfo;
use torii_runtime::clock;

use crate::cluster::{self, ApiError, FIELD_MANAGER, MANAGED_BY_LABEL};
use crate::control_plane::ControlPlaneClient;

const SECRET_NAME: &str = "torii-join-tokens";
/// Annotation on the Secret with the expiry time of each node's unused join token.
const EXPIRES_AT_ANNOTATION: &str = "torii.io/expires-at";
const TOKEN_TTL: Duration = Duration::from_secs(24 * 3600);
/// Intervals for polling the cluster's members: while a node is missing, and otherwise.
const FAST_POLL_INTERVAL: Duration = Duration::from_secs(5);
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(20);
/// A node that is unreachable for this long may have lost its data. If it still has the data, it
/// ignores the join token.
const MEMBER_LOST_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the names of the StatefulSet's pods, which are also those of their Services and members.
pub(crate) async fn node_names(
    client: &Client,
    namespace: &str,
    stateful_set: &str,
) -> Result<Vec<String>, ApiError> {
    let api = Api::<StatefulSet>::namespaced(client.clone(), namespace);
    let scale = api.get_scale(stateful_set).await?;
    let replicas = scale
        .spec
        .and_then(|spec| spec.replicas)
        .unwrap_or_default();
    Ok((0..replicas)
        .map(|ordinal| format!("{stateful_set}-{ordinal}"))
        .collect())
}

/// Returns a pod's join token, which is empty if it has none.
pub(crate) async fn read(client: &Client, namespace: &str, pod: &str) -> Result<Vec<u8>, ApiError> {
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    let secret = secrets.get_opt(SECRET_NAME).await?;
    Ok(secret
        .and_then(|secret| secret.data?.remove(pod))
        .unwrap_or_default()
        .0)
}

/// Removes the token that a pod is about to use, so that it gets another one if its join fails. A token
/// is valid for one key, and each attempt has a new key.
pub(crate) async fn remove(client: &Client, namespace: &str, pod: &str) -> Result<(), ApiError> {
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    let patch = Patch::Merge(json!({ "data": { pod: null } }));
    secrets
        .patch(SECRET_NAME, &cluster::patch_params(), &patch)
        .await?;
    Ok(())
}

/// Discards the tokens of a cluster that no longer exists.
pub(crate) async fn clear(client: &Client, namespace: &str) -> Result<(), ApiError> {
    write(client, namespace, BTreeMap::new(), "{}".to_owned()).await
}

/// The time since which each unreachable member has been unreachable.
#[derive(Default)]
struct NodeTracker {
    unreachable_since: BTreeMap<String, Instant>,
    /// Members that were issued a token to rejoin. Any other member's token has been used.
    rejoining: BTreeSet<String>,
}

impl NodeTracker {
    /// Records the current reachability of the members.
    fn update(&mut self, members: &[MemberInfo], now: Instant) {
        let unreachable = members
            .iter()
            .filter(|member| !member.reachable)
            .map(|member| {
                let since = self.unreachable_since.get(&member.name);
                (member.name.clone(), since.copied().unwrap_or(now))
            });
        self.unreachable_since = unreachable.collect();
        self.rejoining
            .retain(|node| self.unreachable_since.contains_key(node));
    }

    /// Returns `true` if the node has joined, and has not been unreachable for too long.
    fn is_healthy(&self, node: &str, members: &[MemberInfo], now: Instant) -> bool {
        let since = self.unreachable_since.get(node);
        has_joined(members, node)
            && since.is_none_or(|since| now.duration_since(*since) < MEMBER_LOST_TIMEOUT)
    }
}

/// Keeps a join token available for every node that needs one. Never returns.
pub(crate) async fn run(
    client: Client,
    control_plane: ControlPlaneClient,
    namespace: String,
    stateful_set: String,
) {
    let mut tracker = NodeTracker::default();
    loop {
        let interval = match reconcile(
            &client,
            &control_plane,
            &namespace,
            &stateful_set,
            &mut tracker,
        )
        .await
        {
            Ok(true) => SLOW_POLL_INTERVAL,
            Ok(false) => FAST_POLL_INTERVAL,
            Err(reason) => {
                tracing::warn!(reason, "failed to issue join tokens; retrying");
                FAST_POLL_INTERVAL
            }
        };
        tokio::time::sleep(interval).await;
    }
}

/// Clears used tokens and issues at most one new token. Returns `true` if all nodes are reachable
/// members.
async fn reconcile(
    client: &Client,
    control_plane: &ControlPlaneClient,
    namespace: &str,
    stateful_set: &str,
    tracker: &mut NodeTracker,
) -> Result<bool, String> {
    let nodes = node_names(client, namespace, stateful_set)
        .await
        .map_err(|error| error.to_string())?;
    if nodes.len() < 2 {
        return Ok(true);
    }
    let members = control_plane
        .members()
        .await
        .map_err(|error| error.to_string())?;
    let polled_at = Instant::now();
    tracker.update(&members, polled_at);
    let is_healthy = |node: &str| tracker.is_healthy(node, &members, polled_at);
    let to_message = |error| ApiError::from(error).to_string();
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    let current = secrets
        .get_opt(SECRET_NAME)
        .await
        .map_err(to_message)?
        .unwrap_or_default();
    let mut expirations = token_expirations(&current);
    let mut data = current.data.unwrap_or_default();
    expirations.retain(|node, _| data.contains_key(node));
    let is_member = |node: &str| has_joined(&members, node);
    let is_used = |node: &&String| is_member(node) && !tracker.rejoining.contains(*node);
    let used: Vec<String> = expirations.keys().filter(is_used).cloned().collect();
    for node in &used {
        expirations.remove(node);
        data.remove(node);
    }
    let now = clock::now();
    let node = next_without_token(&nodes, is_healthy, is_member, &expirations, now).cloned();
    if let Some(node) = &node {
        let services = Api::<Service>::namespaced(client.clone(), namespace);
        let service = services.get_opt(node).await.map_err(to_message)?;
        let address = service.and_then(|service| service.spec?.cluster_ip);
        let address = address
            .as_deref()
            .filter(|address| *address != "None")
            .ok_or_else(|| format!("Service {node} not found, or it has no cluster IP"))?;
        let token = control_plane
            .issue_join_token(node, address, TOKEN_TTL)
            .await
            .map_err(|error| error.to_string())?;
        data.insert(node.clone(), ByteString(token.into_bytes()));
        let expires_at = now.saturating_add(TOKEN_TTL).unwrap_or(Timestamp::MAX);
        expirations.insert(node.clone(), expires_at);
        tracing::info!(node, address, "issued join token");
        if is_member(node) {
            tracker.rejoining.insert(node.clone());
        }
    }
    if node.is_none() && used.is_empty() {
        let is_reachable =
            |node: &String| is_member(node) && !tracker.unreachable_since.contains_key(node);
        return Ok(nodes.iter().all(is_reachable));
    }
    let expirations = serde_json::to_string(&expirations).map_err(|error| error.to_string())?;
    let written = write(client, namespace, data, expirations).await;
    written.map(|()| false).map_err(|error| error.to_string())
}

/// The second node of a global control plane remains a learner until the third has joined.
fn has_joined(members: &[MemberInfo], node: &str) -> bool {
    let mut own_entries = members.iter().filter(|member| member.name == node);
    own_entries.any(|member| member.voter || members.len() == 2)
}

async fn write(
    client: &Client,
    namespace: &str,
    data: BTreeMap<String, ByteString>,
    expirations: String,
) -> Result<(), ApiError> {
    let secret = Secret {
        metadata: ObjectMeta {
            name: Some(SECRET_NAME.to_owned()),
            namespace: Some(namespace.to_owned()),
            labels: Some([(MANAGED_BY_LABEL.to_owned(), FIELD_MANAGER.to_owned())].into()),
            annotations: Some([(EXPIRES_AT_ANNOTATION.to_owned(), expirations)].into()),
            ..ObjectMeta::default()
        },
        data: Some(data),
        ..Secret::default()
    };
    cluster::apply(client, &secret).await.map(drop)
}

/// Returns the next node that needs a join token and has no valid one.
///
/// Unreachable members never block other nodes, because they can be down for days and never use
/// their tokens. New nodes get tokens one at a time, because one of two concurrent joins can be
/// lost.
fn next_without_token<'a>(
    nodes: &'a [String],
    is_healthy: impl Fn(&str) -> bool,
    is_member: impl Fn(&str) -> bool,
    expirations: &BTreeMap<String, Timestamp>,
    now: Timestamp,
) -> Option<&'a String> {
    let unhealthy = nodes
        .iter()
        .filter(|node| is_member(node) && !is_healthy(node));
    let new = nodes.iter().find(|node| !is_member(node));
    unhealthy.chain(new).find(|node| {
        expirations
            .get(*node)
            .is_none_or(|expires_at| *expires_at <= now)
    })
}

fn token_expirations(secret: &Secret) -> BTreeMap<String, Timestamp> {
    let entries: Option<BTreeMap<String, String>> = secret
        .annotations()
        .get(EXPIRES_AT_ANNOTATION)
        .and_then(|entries| serde_json::from_str(entries).ok());
    entries
        .unwrap_or_default()
        .into_iter()
        .filter_map(|(node, expires_at)| Some((node, expires_at.parse().ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_nodes_get_tokens_one_at_a_time() {
        let nodes = ["a", "b", "c"].map(str::to_owned);
        let annotation = r#"{"b":"2026-12-21T12:00:00Z","c":"2026-12-20T12:00:00Z"}"#;
        let mut secret = Secret::default();
        secret
            .annotations_mut()
            .insert(EXPIRES_AT_ANNOTATION.to_owned(), annotation.to_owned());
        let expirations = token_expirations(&secret);
        let now = "2026-12-21T00:00:00Z".parse().unwrap();
        let next = |voters: &[&str]| {
            let is_healthy = |node: &str| voters.contains(&node);
            next_without_token(&nodes, is_healthy, is_healthy, &expirations, now)
                .map(String::as_str)
        };
        assert_eq!(next(&[]), Some("a"));
        assert_eq!(next(&["a"]), None, "b already has a token");
        assert_eq!(next(&["a", "b"]), Some("c"), "the token of c has expired");
        assert_eq!(next(&["a", "b", "c"]), None);
    }

    #[test]
    fn unreachable_member_does_not_block_other_tokens() {
        let nodes = ["a", "b", "c", "d", "e"].map(str::to_owned);
        let next = |members: &str, unhealthy: &str, has_token: &str| {
            let expirations = has_token.chars().map(|node| (node.into(), Timestamp::MAX));
            let is_member = |node: &str| members.contains(node);
            let is_healthy = |node: &str| is_member(node) && !unhealthy.contains(node);
            let now = Timestamp::UNIX_EPOCH;
            next_without_token(&nodes, is_healthy, is_member, &expirations.collect(), now)
                .map(String::as_str)
        };
        assert_eq!(next("abcde", "ab", ""), Some("a"));
        assert_eq!(
            next("abcde", "ab", "a"),
            Some("b"),
            "two of five members are unreachable"
        );
        assert_eq!(next("abcde", "ab", "ab"), None);
        assert_eq!(
            next("abc", "b", "b"),
            Some("d"),
            "scaling from three nodes to five"
        );
        assert_eq!(next("abc", "b", "bd"), None, "e waits for d to join");
        assert_eq!(
            next("acde", "c", "b"),
            Some("c"),
            "new node b has not joined"
        );
    }

    #[test]
    fn third_node_gets_token_while_second_is_learner() {
        let nodes = ["a", "b", "c"].map(str::to_owned);
        let members = [("a", true), ("b", false)].map(|(name, voter)| MemberInfo {
            name: name.to_owned(),
            voter,
            ..MemberInfo::default()
        });
        let is_member = |node: &str| has_joined(&members, node);
        let none = BTreeMap::new();
        let next = next_without_token(&nodes, is_member, is_member, &none, clock::now());
        assert_eq!(next, Some(&nodes[2]));
    }

    #[test]
    fn member_is_presumed_lost_after_timeout() {
        let started = Instant::now();
        let node = |voter, reachable| MemberInfo {
            name: "torii-control-plane-0".to_owned(),
            voter,
            reachable,
            ..MemberInfo::default()
        };
        let mut tracker = NodeTracker::default();
        let mut is_healthy = |voter, reachable, after| {
            let members = [node(voter, reachable)];
            let now = started + after;
            tracker.update(&members, now);
            tracker.is_healthy("torii-control-plane-0", &members, now)
        };
        assert!(
            !is_healthy(false, true, Duration::ZERO),
            "a learner is not a voter"
        );
        assert!(is_healthy(true, false, FAST_POLL_INTERVAL));
        assert!(is_healthy(true, false, MEMBER_LOST_TIMEOUT));
        assert!(!is_healthy(
            true,
            false,
            MEMBER_LOST_TIMEOUT + FAST_POLL_INTERVAL
        ));
        assert!(is_healthy(true, true, 2 * MEMBER_LOST_TIMEOUT));
        assert!(
            is_healthy(true, false, 2 * MEMBER_LOST_TIMEOUT + FAST_POLL_INTERVAL),
            "the timer should restart for a new outage"
        );
    }
}
