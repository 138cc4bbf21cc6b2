//! Keeps the node of a host that holds the store a member.

use std::fs;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use torii_api_types::hosts::{HostList, StoreRole};
use torii_api_types::members::JoinTokenRequest;
use torii_client::ClientError;
use torii_cluster::node_dir::NodeDir;

use super::{Membership, PROBE_TIMEOUT, remember};
use crate::data_dir::{
    CA_FILE, FORMER_DIR, GLOBAL_DIR, NODE_DIR, NODE_TOKEN_FILE, RECOVERY_DIR, Standing, TOKEN_FILE,
};
use crate::host::{Topic, is_accepted, needs_token};
use crate::parts::{NodeStart, Part};
use crate::{HostError, command};

const REMOVED: &str = "this host was removed or replaced. Stop it, or add it again with `torii host invite` and `torii host join`";

/// What a node says about this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Answer {
    epoch: u64,
    role: StoreRole,
    /// Whether its zone is connected.
    is_connected: bool,
}

impl Answer {
    fn new(list: &HostList, name: &str) -> Self {
        let host = list.hosts.iter().find(|host| host.name == name);
        Self {
            epoch: list.epoch,
            role: host.map_or(StoreRole::None, |host| host.store),
            is_connected: host.is_some_and(|host| host.connected),
        }
    }

    fn is_member(self) -> bool {
        matches!(self.role, StoreRole::Learner | StoreRole::Voter)
    }
}

/// The state of the host's own node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LocalNode {
    /// It has no directory.
    Absent,
    /// It has not been started. It was last a member in this epoch, or never with 0.
    Stopped(u64),
    Starting,
    /// It exits. The epoch is that of [`Self::Stopped`].
    Failing(u64),
    Running(Answer),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Run with the data that it has.
    Keep,
    Join,
    /// Set its data aside, and join as a new node.
    StartOver,
}

/// Decides what the node does, given the answer of the other node with the latest epoch.
///
/// After a recovery, the former members could return and elect a leader among themselves, so a node asks before it
/// starts. The later epoch wins. A node that an operator has removed stays out, because the epoch is then the same.
fn decide(local: LocalNode, peer: Option<Answer>) -> Step {
    let Some(peer) = peer.filter(|peer| peer.role != StoreRole::None) else {
        return Step::Keep;
    };
    let epoch = match local {
        LocalNode::Absent => return Step::Join,
        LocalNode::Stopped(epoch) | LocalNode::Failing(epoch) => epoch,
        LocalNode::Running(local) if local.is_member() => local.epoch,
        LocalNode::Running(_) | LocalNode::Starting => return Step::Keep,
    };
    if !peer.is_member() && peer.epoch > epoch {
        Step::StartOver
    } else {
        Step::Keep
    }
}

impl Membership<'_> {
    pub(super) async fn check_node(&mut self) -> Result<(), HostError> {
        let host = self.host;
        let mut peers = self.known_nodes();
        let strangers = self.strangers.borrow().clone();
        for seed in host.saved().seeds.into_iter().chain(strangers) {
            if !peers.contains(&seed) {
                peers.push(seed);
            }
        }
        peers.retain(|peer| *peer != host.address());
        let asked = join_all(peers.iter().map(|peer| self.ask(*peer)));
        let (answers, local) = tokio::join!(asked, self.own_state());
        let mut latest: Option<(IpAddr, Answer)> = None;
        let mut failure = None;
        let mut is_rejected = false;
        for (peer, answer) in peers.into_iter().zip(answers) {
            match answer {
                Ok(answer) if latest.is_none_or(|(_, latest)| answer.epoch > latest.epoch) => {
                    latest = Some((peer, answer));
                }
                Ok(_) => {}
                Err(error) => {
                    is_rejected |=
                        matches!(&error, HostError::Client(cause) if cause.status() == Some(401));
                    failure = Some(error);
                }
            }
        }
        if let LocalNode::Running(local) = local {
            self.follow_own_node(local).await?;
        }
        match (decide(local, latest.map(|(_, answer)| answer)), latest) {
            (step @ (Step::StartOver | Step::Join), Some((peer, answer))) => {
                if step == Step::StartOver {
                    self.set_aside(peer).await?;
                }
                self.list_lost_changes(answer.epoch).await?;
                self.join_store(peer).await
            }
            _ if matches!(local, LocalNode::Stopped(_)) => {
                self.listener = None;
                host.want(|wanted| wanted.node = Some(NodeStart::FromDisk));
                Ok(())
            }
            (_, None) if is_rejected && matches!(local, LocalNode::Failing(_)) => {
                Err(HostError::Other(REMOVED.to_owned()))
            }
            _ if local == LocalNode::Absent => Err(HostError::Other(format!(
                "this host has no copy of the store, and gets none: {}. If the other hosts are lost for good, empty {} and run `torii host recover --backup`",
                failure.map_or_else(
                    || "no other host lists it".to_owned(),
                    |error| error.to_string()
                ),
                host.dir.path().display()
            ))),
            _ => Ok(()),
        }
    }

    async fn ask(&self, node: IpAddr) -> Result<Answer, HostError> {
        let client = self.host.node_at(node)?.with_retry_timeout(Duration::ZERO);
        let answer = tokio::time::timeout(PROBE_TIMEOUT, client.hosts()).await;
        let no_answer = |_| ClientError::Unreachable(vec![format!("{node}: no answer")]);
        let list = answer.map_err(no_answer)??;
        if node == self.host.address() {
            self.strangers.send_replace(list.callers.clone());
        }
        Ok(Answer::new(&list, &self.host.name()))
    }

    async fn own_state(&self) -> LocalNode {
        let host = self.host;
        let start = host.wanted.borrow().node;
        let is_joining = matches!(start, Some(NodeStart::Join(_)));
        let has_failed = host
            .problems
            .borrow()
            .contains_key(&Topic::Part(Part::Global));
        if !NodeDir::exists(&host.dir.file(NODE_DIR)) {
            return if is_joining && !has_failed {
                LocalNode::Starting
            } else {
                LocalNode::Absent
            };
        }
        if matches!(start, None | Some(NodeStart::Later)) {
            return LocalNode::Stopped(host.saved().epoch);
        }
        match self.ask(host.address()).await {
            Ok(answer) => LocalNode::Running(answer),
            // The token is renewed next.
            Err(HostError::Client(ClientError::Rejected(_))) => LocalNode::Running(Answer {
                epoch: 0,
                role: StoreRole::None,
                is_connected: false,
            }),
            Err(_) if has_failed => LocalNode::Failing(host.saved().epoch),
            Err(_) => LocalNode::Starting,
        }
    }

    /// Follows what changes in the store over the years: its epoch, its CA and its signing keys.
    async fn follow_own_node(&mut self, local: Answer) -> Result<(), HostError> {
        let host = self.host;
        if !host
            .parts
            .borrow()
            .get(&Part::Global)
            .is_some_and(|node| node.is_serving)
        {
            return Ok(());
        }
        // It has been restored, and the node no longer writes it.
        let _ = fs::remove_dir_all(host.dir.file(RECOVERY_DIR));
        if local.is_member() {
            host.update(|saved| saved.epoch = local.epoch)?;
        }
        let node = host.node_at(host.address())?;
        if needs_token(&node).await {
            let token = host.request_token(GLOBAL_DIR).await?;
            host.update(|saved| {
                (saved.admin_token, saved.standing) = (Some(token), Standing::Registering)
            })?;
            return self.register().await;
        }
        // Its signing key may have been deleted. Without a quorum, nothing could be done about that.
        if local.is_member()
            && !local.is_connected
            && let Ok(Ok(tokens)) = tokio::time::timeout(PROBE_TIMEOUT, node.tokens()).await
            && !is_accepted(&host.dir.read(TOKEN_FILE)?, &tokens)
        {
            return self.register().await;
        }
        let bundle = node.ping().await?;
        if let Some(digest) = bundle.filter(|digest| Some(digest) != self.confirmed_bundle.as_ref())
        {
            host.dir.write(CA_FILE, host.ca()?)?;
            self.contexts.update(host, &self.known_nodes())?;
            // A rotation waits for every user of the API.
            node.ack_trust_bundle(digest.clone()).await?;
            self.confirmed_bundle = Some(digest);
        }
        Ok(())
    }

    async fn join_store(&mut self, peer: IpAddr) -> Result<(), HostError> {
        let host = self.host;
        let request = JoinTokenRequest {
            name: host.name(),
            address: host.address(),
            valid_for: "1h".to_owned(),
        };
        let issued = host.node_at(peer)?.issue_join_token(&request).await;
        let issued = issued.map_err(|error| {
            HostError::Other(format!(
                "the node of this host cannot join the store: {}",
                error.summary()
            ))
        })?;
        host.dir.write(NODE_TOKEN_FILE, issued.token)?;
        self.listener = None;
        host.want(|wanted| wanted.node = Some(NodeStart::Join(peer)));
        host.update(|saved| saved.epoch = 0)
    }

    /// Returns whether `peer` rejects this host's token, or does not list the host.
    pub(super) async fn is_disowned_by(&self, peer: IpAddr) -> bool {
        match self.ask(peer).await {
            Ok(answer) => answer.role == StoreRole::None,
            Err(error) => matches!(error, HostError::Client(cause) if cause.status() == Some(401)),
        }
    }

    /// Sets the host's node aside if `peer` does not have it as a member. The node may not have noticed its removal.
    pub(super) async fn drop_removed_node(&self, peer: IpAddr) -> Result<(), HostError> {
        if NodeDir::exists(&self.host.dir.file(NODE_DIR))
            && let Ok(answer) = self.ask(peer).await
            && answer.role == StoreRole::Joining
        {
            self.set_aside(peer).await?;
        }
        Ok(())
    }

    async fn stop_node(&self) {
        let host = self.host;
        host.want(|wanted| wanted.node = None);
        let mut parts = host.parts.subscribe();
        let _ = parts
            .wait_for(|parts| !parts.contains_key(&Part::Global))
            .await;
    }

    /// Moves the data of the node, which may have writes that the recovered store lacks.
    async fn set_aside(&self, peer: IpAddr) -> Result<(), HostError> {
        let host = self.host;
        host.update(|saved| remember(&mut saved.seeds, peer))?;
        self.stop_node().await;
        let path = host.dir.file(FORMER_DIR);
        fs::rename(host.dir.file(GLOBAL_DIR), &path)
            .map_err(|source| HostError::Write { path, source })
    }

    /// Makes the host's node the only member of the store.
    pub(super) async fn recover(&mut self) -> Result<(), HostError> {
        let host = self.host;
        let fail = |reason: &str| Err(HostError::Other(reason.to_owned()));
        if !NodeDir::exists(&host.dir.file(NODE_DIR)) {
            return fail(
                "this host has no copy of the store: run the command on one that has, or add --backup",
            );
        }
        // A list of tokens is a linearizable read.
        let probes = self.known_nodes().into_iter().map(async |node| {
            let client = host.node_at(node).ok()?;
            let read = tokio::time::timeout(2 * PROBE_TIMEOUT, client.tokens()).await;
            read.ok()
        });
        for read in join_all(probes).await.into_iter().flatten() {
            match read {
                Ok(_) => {
                    return fail(
                        "the store has a quorum, so nothing was changed. To give up a lost host, run `torii host remove`",
                    );
                }
                Err(error) if error.status() == Some(401) => return fail(REMOVED),
                Err(_) => {}
            }
        }
        self.stop_node().await;
        let wanted = host.wanted.borrow().clone();
        let mut arguments = wanted.global(&host.dir, &host.settings, NodeStart::FromDisk);
        arguments.push("--force-new-cluster".to_owned());
        let result = command::run_once(&host.settings, &arguments).await;
        host.want(|wanted| wanted.node = Some(NodeStart::FromDisk));
        result?;
        self.wait_until_started().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_gives_way_only_to_later_epoch_that_lacks_it() {
        use StoreRole::{Joining, Voter};
        let answer = |epoch, role| Answer {
            epoch,
            role,
            is_connected: false,
        };
        let member = LocalNode::Running(answer(5, Voter));
        for (local, peer, expected) in [
            (LocalNode::Absent, None, Step::Keep),
            (LocalNode::Absent, Some(answer(5, Joining)), Step::Join),
            // Its disk was wiped.
            (LocalNode::Absent, Some(answer(5, Voter)), Step::Join),
            (
                LocalNode::Absent,
                Some(answer(5, StoreRole::None)),
                Step::Keep,
            ),
            // A restore that this node has yet to see.
            (member, Some(answer(9, Voter)), Step::Keep),
            (member, Some(answer(9, Joining)), Step::StartOver),
            (
                LocalNode::Failing(5),
                Some(answer(9, Joining)),
                Step::StartOver,
            ),
            (
                LocalNode::Stopped(5),
                Some(answer(9, Joining)),
                Step::StartOver,
            ),
            (LocalNode::Stopped(5), Some(answer(9, Voter)), Step::Keep),
            (LocalNode::Stopped(5), None, Step::Keep),
            (LocalNode::Starting, Some(answer(9, Joining)), Step::Keep),
            // It is the survivor, and a former member has returned.
            (member, Some(answer(1, Joining)), Step::Keep),
            // An operator has removed it, or the peer lags.
            (LocalNode::Failing(5), Some(answer(5, Joining)), Step::Keep),
            // Its join token has expired before it became a member.
            (
                LocalNode::Failing(0),
                Some(answer(1, Joining)),
                Step::StartOver,
            ),
            (
                LocalNode::Running(answer(0, Joining)),
                Some(answer(1, Joining)),
                Step::Keep,
            ),
        ] {
            assert_eq!(decide(local, peer), expected, "{local:?} {peer:?}");
        }
    }
}
