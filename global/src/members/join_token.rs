//! Invitations: the token of a machine that may become a node, and what it gets for it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;

use torii_api::Problem;
use torii_auth::tls::Ca;
use torii_auth::{NodeClaims, duration, token};
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, ResourceKey};
use torii_runtime::clock;
use torii_store::{AdminOperation, Error, IdempotencyKey, Member as Peer, Outcome, Proposal, View};

use super::api_types::{
    self, JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse, MemberInfo, MemberList,
};
use super::credentials::{self, JoinTokenState as Used};
use super::{Members, key_of, member, plan};
use crate::ca_state;
use crate::cluster::CA_KEY;
use crate::init::{CERTIFICATE_VALIDITY, certified_names};
use crate::node_dir::ClusterMember;
use crate::peers::{listed, peer_address};

impl Members {
    /// Every member, with what it says of itself now.
    pub(super) async fn list(&self) -> MemberList {
        let now = self.now();
        let own = self.store.applied(0, Duration::ZERO).await;
        let this = now.this;
        let asked = now.nodes.iter().map(|node| async move {
            if node.id == this {
                Some(own)
            } else {
                self.applied_by(&member(node)).await
            }
        });
        let applied = join_all(asked).await;
        let newest = applied.iter().flatten().copied().max().unwrap_or(own);
        let members = now
            .nodes
            .iter()
            .zip(applied)
            .map(|(node, applied)| MemberInfo {
                name: node.name.clone(),
                address: node.address.clone(),
                voter: node.voter,
                leader: now.leader == Some(node.id),
                reachable: applied.is_some(),
                behind: applied.map(|applied| newest.saturating_sub(applied)),
            });
        let mut members: Vec<MemberInfo> = members.collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        MemberList { members }
    }

    /// A token for a machine that is to become a node, new or in the place of a dead one.
    pub(super) async fn invite(
        &self,
        invite: &JoinTokenRequest,
    ) -> Result<JoinTokenResponse, Problem> {
        let this = self.address();
        if this.is_loopback() && !invite.address.is_loopback() {
            return Err(Problem::conflict(format!(
                "this node listens on {this}, where no other machine can reach it: restart it with --address and an \
                 address of this machine, then add nodes"
            )));
        }
        let valid_for = duration::parse(&invite.valid_for).map_err(|error| {
            Problem::invalid_field("Invalid request", "validFor", error.to_string())
        })?;
        if valid_for.is_zero() {
            let reason = "must be longer than nothing, e.g. 1h";
            return Err(Problem::invalid_field(
                "Invalid request",
                "validFor",
                reason,
            ));
        }
        self.check(&invite.name, invite.address).await?;
        let claims = NodeClaims {
            node: invite.name.clone(),
            address: invite.address,
            ca: self.certificates(),
        };
        let token = self.keys.load().issue(&claims, clock::now(), valid_for);
        let token = token.map_err(|error| Problem::conflict(error.to_string()))?;
        Ok(JoinTokenResponse { token, at: this })
    }

    /// Certifies the key of an invited machine, and returns what its folder needs.
    pub(super) async fn admit(
        &self,
        name: &str,
        address: IpAddr,
        application: &JoinRequest,
        token: &str,
    ) -> Result<JoinResponse, Problem> {
        // A token that was used is no use while its node lives.
        self.check(name, address).await?;
        let names = certified_names(name, address);
        let certificate = self.certify(&application.certificate_request, name, &names)?;
        let key = key_of(&certificate).map_err(|error| Problem::bad_request(error.to_string()))?;
        self.spend(token, name, &key).await?;
        let mut members = listed(&self.now());
        members.retain(|member| member.name != name);
        members.push(ClusterMember {
            name: name.to_owned(),
            address,
        });
        tracing::info!(node = name, %address, "an invited machine got its certificate");
        Ok(JoinResponse {
            cluster_id: self.folder.cluster.cluster_id.clone(),
            certificate,
            authorities: self.certificates(),
            members,
            store_keys: self.folder.store_keys.to_text(),
        })
    }

    /// An invitation is good for one certificate. The same machine may ask again: the answer may have been lost.
    async fn spend(&self, token: &str, node: &str, key: &str) -> Result<(), Problem> {
        let spent = || {
            Problem::conflict(format!(
                "the token has brought another machine a certificate already: if that was not you, remove {node}; make a new \
                 token with `torii global members add`"
            ))
        };
        let (Some(id), Some(ends)) = (
            token::id(token),
            token::expiry(token).map(|end| end.as_second()),
        ) else {
            return Err(Problem::bad_request("the token has no id"));
        };
        let view = self.store.linearizable().await?;
        match credentials::invitation(&view, &id, key) {
            Used::Used => return Ok(()),
            Used::Spent => return Err(spent()),
            Used::Open => {}
        }
        let by = format!("the invited node {node}");
        let proposal = Proposal {
            marks: credentials::used(&view, &id, key, ends, clock::now()),
            by: by.clone(),
            ..Proposal::default()
        };
        // Of two machines that come at the same time, one is refused.
        let once = IdempotencyKey::new(&format!("invitation {id}"), &[key.as_bytes()])?;
        match self.store.propose_once(&once, proposal).await {
            Err(Error::Refused(_)) => return Err(spent()),
            written => written?,
        };
        let deed = AdminOperation::new(by, api_types::CERTIFICATE, node, Outcome::Created);
        Ok(self.store.note(deed).await?)
    }

    /// A certificate (PEM) of the cluster's CA for the key of a request.
    pub(super) fn certify(
        &self,
        request: &str,
        node: &str,
        names: &[String],
    ) -> Result<String, Problem> {
        let names = names.iter().map(String::as_str);
        let certificate =
            self.authority()?
                .certify(request, node, names, CERTIFICATE_VALIDITY, clock::now());
        certificate.map_err(|error| Problem::bad_request(error.to_string()))
    }

    async fn check(&self, name: &str, address: IpAddr) -> Result<(), Problem> {
        self.store.linearizable().await?;
        let now = self.now();
        let alive: BTreeSet<u64> = self.alive(&now).await;
        let invited = Peer::new(name, &peer_address(address));
        Ok(plan::may_invite(&now.nodes, &alive, &invited)?)
    }

    /// PEM of the authority that issues, as of this state.
    pub(crate) fn issuing(&self, view: &View) -> String {
        let succession = ca_state::of(view);
        let first = succession.and_then(|it| it.authorities.trusted.into_iter().next());
        first.unwrap_or_else(|| self.folder.ca_pem.clone())
    }

    /// The authority that issues, with its key.
    fn authority(&self) -> Result<Ca, Problem> {
        let key = ResourceKey::of::<GlobalSecret>("", CA_KEY);
        // Both of one state: they change together.
        let view = self.store.view();
        let certificate = self.issuing(&view);
        let secret = view.get(&key).cloned();
        let secret = secret.and_then(|secret| secret.decode::<GlobalSecret>().ok());
        let key = secret.and_then(|Secret { data }| String::from_utf8(data?).ok());
        // Before the first start the seed alone has it.
        let seed = self.folder.seed.as_ref().map(|seed| seed.ca_key.clone());
        let key = key.or(seed).unwrap_or_default();
        Ca::from_pem(&certificate, &key).map_err(|error| {
            Problem::conflict(format!(
                "the {} {CA_KEY} is not the key of the cluster's CA ({error}): `torii global authority --rotate` makes another CA",
                GlobalSecret::DESCRIPTOR.name
            ))
        })
    }
}
