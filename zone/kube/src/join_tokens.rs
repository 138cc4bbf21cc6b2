//! Nodes of a global in the cluster: who is to be one and is no member yet, or was lost with its data, gets an invitation, in a Secret that its
//! pod reads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde_json::{Value, json};
use tokio::time::Instant;
use torii_runtime::clock;

use crate::api::{ClusterApi, Collection, MANAGER};
use crate::control_plane::{ControlPlaneClient, GlobalMember};

const SECRET: &str = "torii-invitations";
/// Annotation of the Secret with the expiry of its invitations, by node; without those that were used.
const UNTIL: &str = "torii.io/until";
const LIFE: Duration = Duration::from_secs(24 * 3600);
/// Intervals at which the global's members are looked at: while somebody is missing, and else.
const SOON: Duration = Duration::from_secs(5);
const LATER: Duration = Duration::from_secs(20);
/// Name among the members of the first node, which began alone: nobody has invited it.
const FIRST: &str = "global-1";
/// A node that was away for so long may have lost its data. One that has them does not need the invitation.
const LOST: Duration = Duration::from_secs(60);

/// Returns the name that a pod's node has among the members.
fn member(pod: &str) -> &str {
    if pod.ends_with("-0") { FIRST } else { pod }
}

/// The nodes that there shall be, and since when some do not answer.
struct Roll {
    nodes: Vec<String>,
    away: BTreeMap<String, Instant>,
    /// Nodes that were invited in their own place. Any other invitation of a member was used.
    again: BTreeSet<String>,
}

impl Roll {
    fn new(nodes: Vec<String>) -> Self {
        Self {
            nodes,
            away: BTreeMap::new(),
            again: BTreeSet::new(),
        }
    }

    /// Takes how the members are now.
    fn call(&mut self, members: &[GlobalMember], now: Instant) {
        let silent = members.iter().filter(|member| !member.reachable);
        let silent = silent.map(|member| {
            let since = self.away.get(&member.name);
            (member.name.clone(), since.copied().unwrap_or(now))
        });
        self.away = silent.collect();
        self.again
            .retain(|node| self.away.contains_key(member(node)));
    }

    /// Whether a node takes part, or will when it is back.
    fn belongs(&self, node: &str, members: &[GlobalMember], now: Instant) -> bool {
        let name = member(node);
        let is_voter = members.iter().any(|one| one.voter && one.name == name);
        let since = self.away.get(name);
        is_voter && since.is_none_or(|since| now.duration_since(*since) < LOST)
    }
}

/// Sees to it that every node can join. Does not end.
pub(crate) async fn invite(
    api: ClusterApi,
    plane: ControlPlaneClient,
    namespace: String,
    nodes: Vec<String>,
) {
    if nodes.is_empty() {
        return std::future::pending().await;
    }
    let mut roll = Roll::new(nodes);
    loop {
        let pause = match invite_missing(&api, &plane, &namespace, &mut roll).await {
            Ok(true) => LATER,
            Ok(false) => SOON,
            Err(reason) => {
                tracing::warn!(reason, "nodes of the global are not invited: trying again");
                SOON
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Returns whether all are members, and there.
async fn invite_missing(
    api: &ClusterApi,
    plane: &ControlPlaneClient,
    namespace: &str,
    roll: &mut Roll,
) -> Result<bool, String> {
    let members = plane.members().await.map_err(|error| error.to_string())?;
    let asked = Instant::now();
    roll.call(&members, asked);
    let belongs = |node: &str| roll.belongs(node, &members, asked);
    let secrets = Collection::of::<Secret>(Some(namespace));
    let secret: Option<Value> =
        (api.get(&secrets, SECRET).await).map_err(|error| error.to_string())?;
    let known = secret.unwrap_or_default();
    let (mut data, mut until) = (known["data"].clone(), invitations(&known));
    let is_member = |node: &str| {
        let name = member(node);
        members.iter().any(|one| one.voter && one.name == name)
    };
    let is_used = |node: &&String| is_member(node) && !roll.again.contains(*node);
    let used: Vec<String> = until.keys().filter(is_used).cloned().collect();
    for node in &used {
        until.remove(node);
        // Its name stays: by that the first pod knows, without its data, that there are others.
        data[node] = "".into();
    }
    let now = clock::now();
    let node = uninvited(&roll.nodes, (belongs, is_member), &until, now).cloned();
    if let Some(node) = &node {
        let services = Collection::of::<Service>(Some(namespace));
        let service: Option<Value> =
            (api.get(&services, node).await).map_err(|error| error.to_string())?;
        let address = service.unwrap_or_default()["spec"]["clusterIP"].take();
        let address = address.as_str().filter(|address| *address != "None");
        let address = address
            .ok_or_else(|| format!("there is no Service {node} with an address of its own"))?;
        let token = plane.invite(member(node), address, LIFE).await;
        let token = token.map_err(|error| error.to_string())?;
        data[node] = BASE64.encode(token).into();
        let end = now.saturating_add(LIFE).unwrap_or(Timestamp::MAX);
        until.insert(node.clone(), end);
        tracing::info!(node, address, "a node of the global is invited");
        if is_member(node) {
            roll.again.insert(node.clone());
        }
    }
    if node.is_none() && used.is_empty() {
        let is_here = |node: &String| is_member(node) && !roll.away.contains_key(member(node));
        return Ok(roll.nodes.iter().all(is_here));
    }
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {
            "name": SECRET,
            "namespace": namespace,
            "labels": { "app.kubernetes.io/managed-by": MANAGER },
            "annotations": { UNTIL: json!(until).to_string() },
        },
        "data": data,
    });
    let written = api.apply::<Value>(&secrets, SECRET, &secret).await;
    written.map(|_| false).map_err(|error| error.to_string())
}

/// Returns the node to invite, of those that do not belong to the global and have no invitation that is still good.
///
/// Members that are away wait for nobody, and nobody for them: they may be down for days, and never need their invitations. New nodes come one after the
/// other: of two that join at the same time one may be lost.
fn uninvited<'a>(
    nodes: &'a [String],
    (belongs, is_member): (impl Fn(&str) -> bool, impl Fn(&str) -> bool),
    until: &BTreeMap<String, Timestamp>,
    now: Timestamp,
) -> Option<&'a String> {
    let away = nodes
        .iter()
        .filter(|node| is_member(node) && !belongs(node));
    let new = nodes.iter().find(|node| !is_member(node));
    away.chain(new)
        .find(|node| until.get(*node).is_none_or(|until| *until <= now))
}

fn invitations(secret: &Value) -> BTreeMap<String, Timestamp> {
    let noted = secret["metadata"]["annotations"][UNTIL].as_str();
    let noted: Option<BTreeMap<String, String>> =
        noted.and_then(|noted| serde_json::from_str(noted).ok());
    let noted = noted.unwrap_or_default().into_iter();
    noted
        .filter_map(|(node, until)| Some((node, until.parse().ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_invited_one_after_the_other() {
        let nodes = ["a", "b", "c"].map(str::to_owned);
        let notes = r#"{"b":"2026-12-21T12:00:00Z","c":"2026-12-20T12:00:00Z"}"#;
        let secret = json!({ "metadata": { "annotations": { UNTIL: notes } } });
        let until = invitations(&secret);
        let now = "2026-12-21T00:00:00Z".parse().unwrap();
        let next = |voters: &[&str]| {
            let belongs = |node: &str| voters.contains(&node);
            uninvited(&nodes, (belongs, belongs), &until, now).map(String::as_str)
        };
        assert_eq!(next(&[]), Some("a"));
        assert_eq!(next(&["a"]), None, "b has an invitation");
        assert_eq!(next(&["a", "b"]), Some("c"), "that of c has ended");
        assert_eq!(next(&["a", "b", "c"]), None);
    }

    #[test]
    fn a_member_that_is_away_keeps_no_other_from_being_invited() {
        let nodes = ["a", "b", "c", "d", "e"].map(str::to_owned);
        let next = |members: &str, away: &str, invited: &str| {
            let until = invited.chars().map(|node| (node.into(), Timestamp::MAX));
            let is_member = |node: &str| members.contains(node);
            let belongs = |node: &str| is_member(node) && !away.contains(node);
            let now = Timestamp::UNIX_EPOCH;
            uninvited(&nodes, (belongs, is_member), &until.collect(), now).map(String::as_str)
        };
        assert_eq!(next("abcde", "ab", ""), Some("a"));
        assert_eq!(next("abcde", "ab", "a"), Some("b"), "two of five are lost");
        assert_eq!(next("abcde", "ab", "ab"), None);
        assert_eq!(next("abc", "b", "b"), Some("d"), "three are to become five");
        assert_eq!(next("abc", "b", "bd"), None, "e comes after d");
        assert_eq!(next("acde", "c", "b"), Some("c"), "b does not come");
    }

    #[test]
    fn a_node_that_is_away_for_long_may_have_lost_its_data() {
        let began = Instant::now();
        let node = |voter, reachable| GlobalMember {
            name: FIRST.to_owned(),
            voter,
            reachable,
        };
        let mut roll = Roll::new(Vec::new());
        let mut belongs = |voter, reachable, after| {
            let (members, now) = ([node(voter, reachable)], began + after);
            roll.call(&members, now);
            roll.belongs("torii-control-plane-0", &members, now)
        };
        assert!(!belongs(false, true, Duration::ZERO), "it learns");
        assert!(belongs(true, false, SOON));
        assert!(belongs(true, false, LOST));
        assert!(!belongs(true, false, LOST + SOON));
        assert!(belongs(true, true, 2 * LOST));
        assert!(
            belongs(true, false, 2 * LOST + SOON),
            "that was another time"
        );
    }
}
