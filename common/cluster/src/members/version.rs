//! Finalizes an upgrade, and rejects nodes that do not support the cluster version (decision 022).

use futures::future::try_join_all;

use torii_store::{ClusterVersion, Node};

use super::rpc::{CHANGE_TIMEOUT, MemberRequest, MemberResponse, MembershipError};
use super::{Members, to_member};

impl Members {
    /// Raises the cluster version to the newest one that this node supports, if all members do. Runs
    /// on the leader. `by` is the audit actor.
    pub(super) async fn finalize_upgrade(
        &self,
        by: &str,
    ) -> Result<MemberResponse, MembershipError> {
        // Keeps an older node from joining between the check and the commit.
        let _guard = self.change_lock.lock().await;
        let nodes = self.membership().nodes;
        let supported = try_join_all(nodes.iter().map(|node| self.query_version(node))).await?;
        let version = ClusterVersion::supported();
        check_uniform(version.number(), &supported)?;
        let raised = self
            .store
            .raise_cluster_version(version, Some(by.to_owned()));
        raised.await?;
        Ok(MemberResponse::Version(version.number()))
    }

    /// Returns the name of `node` and the newest cluster version that it supports.
    async fn query_version<'a>(&self, node: &'a Node) -> Result<(&'a str, u32), MembershipError> {
        let name = node.name.as_str();
        if node.id == self.membership().local_id {
            return Ok((name, ClusterVersion::supported().number()));
        }
        let member = to_member(node);
        let rpc = MemberRequest::Version;
        let reason = match self.send(&member, &rpc, CHANGE_TIMEOUT / 2).await {
            Ok(MemberResponse::Version(supported)) => return Ok((name, supported)),
            Ok(_) => "unexpected response".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(MembershipError::Conflict(format!(
            "failed to read the version of node {name}: {reason}. Upgrade and start it, or remove it with `torii global members remove {name}`"
        )))
    }

    /// Checks that a node that supports versions up to `supported` can apply the log.
    pub(super) fn check_version(&self, name: &str, supported: u32) -> Result<(), MembershipError> {
        let current = self.store.view().cluster_version();
        if supported >= current.number() {
            return Ok(());
        }
        Err(MembershipError::TooOld(format!(
            "node {name} is too old: it supports cluster version {supported}, but the cluster is at version {current}. Run the same version of Torii as the other nodes"
        )))
    }
}

/// Checks that every node supports the same cluster version as the leader. Otherwise the upgrade is
/// still in progress.
fn check_uniform(leader: u32, supported: &[(&str, u32)]) -> Result<(), MembershipError> {
    let versions = supported.iter().map(|(_, version)| *version);
    let newest = versions.fold(leader, u32::max);
    let behind: Vec<&str> = supported
        .iter()
        .filter(|(_, version)| *version < newest)
        .map(|(name, _)| *name)
        .collect();
    if behind.is_empty() {
        return Ok(());
    }
    Err(MembershipError::Conflict(format!(
        "cluster version {newest} is not supported by {}: upgrade all nodes first",
        behind.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finalization_requires_same_version_on_all_nodes() {
        assert_eq!(check_uniform(2, &[("a", 2), ("b", 2)]), Ok(()));
        for leader in [1, 2] {
            let error = check_uniform(leader, &[("a", 1), ("b", 2), ("c", 1)]).unwrap_err();
            assert!(error.to_string().contains("by a, c:"), "{error}");
        }
    }
}
