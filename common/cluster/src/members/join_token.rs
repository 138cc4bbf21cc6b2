//! Issues and redeems join tokens, and lists members.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;

use torii_api::tokens::hosts;
use torii_api::tokens::join::{self, JoinTokenState};
use torii_api::{AuthenticatedRequest, Problem};
use torii_auth::tls::Ca;
use torii_auth::{NodeClaims, duration};
use torii_resource::Kind as _;
use torii_resource::kinds::GlobalSecret;
use torii_runtime::clock;
use torii_store::{AdminOperation, Member as Peer, Outcome, View};

use super::api_types::{
    self, JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse, MemberInfo, MemberList,
};
use super::{Members, key_fingerprint, plan, to_member};
use crate::ClusterKind;
use crate::ca_state::{self, CA_KEY, ZONE_CA_KEY};
use crate::init::{CERTIFICATE_VALIDITY, node_sans};
use crate::node_dir::ClusterMember;
use crate::peers::member_list;
use crate::status::raft_timing;

/// A join token yields all keys of the cluster.
const MAX_LIFETIME: Duration = Duration::from_hours(24);

impl Members {
    /// Lists all members with their current replication progress.
    pub(super) async fn list(&self) -> MemberList {
        let membership = self.membership();
        let local_applied = self.store.durable_entries();
        let local_id = membership.local_id;
        let queries = membership.nodes.iter().map(|node| async move {
            if node.id == local_id {
                Some(local_applied)
            } else {
                self.query_applied(&to_member(node)).await
            }
        });
        let applied = join_all(queries).await;
        let newest = applied
            .iter()
            .flatten()
            .copied()
            .max()
            .unwrap_or(local_applied);
        let mut round_trips = raft_timing(&self.store).round_trip_ms;
        let mut members: Vec<MemberInfo> = membership
            .nodes
            .iter()
            .zip(applied)
            .map(|(node, applied)| MemberInfo {
                name: node.name.clone(),
                address: node.address.clone(),
                voter: node.voter,
                leader: membership.leader == Some(node.id),
                reachable: applied.is_some(),
                lag: applied.map(|applied| newest.saturating_sub(applied)),
                round_trip_ms: round_trips.remove(&node.name),
            })
            .collect();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        MemberList { members }
    }

    /// Issues a join token for a new node, or for the replacement of a failed one.
    pub(super) async fn issue_join_token(
        &self,
        caller: &AuthenticatedRequest,
        request: &JoinTokenRequest,
    ) -> Result<JoinTokenResponse, Problem> {
        let local_address = self.address();
        if local_address.is_loopback() && !request.address.is_loopback() {
            return Err(Problem::conflict(format!(
                "this node listens on {local_address}, which other hosts cannot reach. Restart it with --address set to an address of this host, then add nodes"
            )));
        }
        let valid_for = duration::parse(&request.valid_for).map_err(|error| {
            Problem::invalid_field("Invalid request", "validFor", error.to_string())
        })?;
        if valid_for.is_zero() || valid_for > MAX_LIFETIME {
            let reason = "must be greater than zero and at most 24h, e.g. 1h";
            return Err(Problem::invalid_field(
                "Invalid request",
                "validFor",
                reason,
            ));
        }
        self.check_can_join(&request.name, request.address).await?;
        let claims = NodeClaims {
            node: request.name.clone(),
            address: request.address,
            ca: self.trust_bundle_pem(),
        };
        Ok(JoinTokenResponse {
            token: hosts::node_token(caller, &claims, valid_for).await?,
            at: local_address,
        })
    }

    /// Signs the key of a joining node and returns the contents of its node directory.
    pub(super) async fn accept_join(
        &self,
        name: &str,
        address: IpAddr,
        request: &JoinRequest,
        token: &str,
    ) -> Result<JoinResponse, Problem> {
        // This also rejects a used token while its node is running.
        self.check_can_join(name, address).await?;
        let names = node_sans(name, address);
        let certificate =
            self.sign_certificate_request(&request.certificate_request, name, &names)?;
        let key = key_fingerprint(&certificate)
            .map_err(|error| Problem::bad_request(error.to_string()))?;
        self.redeem_join_token(token, name, &key).await?;
        let mut members = member_list(&self.membership());
        members.retain(|member| member.name != name);
        members.push(ClusterMember {
            name: name.to_owned(),
            address,
        });
        tracing::info!(node = name, %address, "issued certificate to joining node");
        Ok(JoinResponse {
            cluster_id: self.node_dir.cluster.cluster_id.clone(),
            certificate,
            trust_bundle: self.trust_bundle_pem(),
            members,
            store_keys: self.node_dir.store_keys.to_text(),
        })
    }

    /// Redeems a join token, which is valid for one key.
    async fn redeem_join_token(&self, token: &str, node: &str, key: &str) -> Result<(), Problem> {
        let by = format!("joining node {node}");
        match join::redeem(&self.store, token, key, &by).await? {
            JoinTokenState::Redeemed => Ok(()),
            JoinTokenState::Consumed => Err(Problem::conflict(format!(
                "the join token was already used by another host. If you did not expect this, remove member {node}. Issue a new token with `torii {} members add`",
                self.kind()
            ))),
            JoinTokenState::Unused => {
                let operation =
                    AdminOperation::new(by, api_types::CERTIFICATE_KIND, node, Outcome::Created);
                Ok(self.store.record_audit(operation).await?)
            }
        }
    }

    /// Signs a certificate request with the cluster CA and returns the certificate (PEM).
    pub(super) fn sign_certificate_request(
        &self,
        request: &str,
        node: &str,
        names: &[String],
    ) -> Result<String, Problem> {
        let names = names.iter().map(String::as_str);
        let certificate = self.issuing_ca()?.sign_request(
            request,
            node,
            names,
            CERTIFICATE_VALIDITY,
            clock::now(),
        );
        certificate.map_err(|error| Problem::bad_request(error.to_string()))
    }

    async fn check_can_join(&self, name: &str, address: IpAddr) -> Result<(), Problem> {
        self.store.linearizable().await?;
        let membership = self.membership();
        let reachable: BTreeSet<u64> = self.reachable_members(&membership).await;
        let candidate = Peer::new(name, &self.kind().peer_address(address));
        Ok(plan::check_can_join(
            &membership.nodes,
            &reachable,
            &candidate,
        )?)
    }

    /// Returns the certificate (PEM) of the issuing CA in `view`.
    pub fn issuing_ca_pem(&self, view: &View) -> String {
        ca_state::issuing_ca_pem(view, self.kind(), self.initial_ca_pem())
    }

    /// Loads the issuing CA and its key.
    fn issuing_ca(&self) -> Result<Ca, Problem> {
        // Read the certificate and the key from the same view, because they change together.
        let view = self.store.view();
        let certificate = self.issuing_ca_pem(&view);
        let initial_key = match self.kind() {
            // Before bootstrap, only the bootstrap secrets hold the key.
            ClusterKind::Global => {
                let secrets = self.node_dir.bootstrap_secrets.as_ref();
                secrets.map(|secrets| secrets.ca_key.clone())
            }
            ClusterKind::Zone => {
                let pem = view.metadata_value(ZONE_CA_KEY);
                pem.map(|pem| String::from_utf8_lossy(pem).into_owned())
            }
        };
        let key = ca_state::secret_text(&view, CA_KEY).or(initial_key);
        let key = key.unwrap_or_default();
        Ca::from_pem(&certificate, &key).map_err(|error| {
            Problem::conflict(format!(
                "{} {CA_KEY} does not hold the key of the cluster CA: {error}. Run `torii {} ca --rotate` to generate a new CA",
                GlobalSecret::DESCRIPTOR.name,
                self.kind()
            ))
        })
    }
}
