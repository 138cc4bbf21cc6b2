//! A node's certificate lives for weeks and is renewed by the node itself, long before its end: a new key, which the leader
//! certifies for whoever proves itself by the present one. Servers and clients show the new one without a restart.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;

use torii_auth::tls::{CertificateInfo, CertificateRequest, TlsError, TlsIdentity};
use torii_runtime::{Backoff, clock};
use torii_store::Proposal;

use super::rpc::{MemberRequest, MemberResponse, MembershipError, no_member};
use super::{Members, credentials};
use crate::init::CERTIFICATE_VALIDITY;
use crate::members::peer_authz::PeerCaller;
use crate::metrics;
use crate::node_dir::{NodeDir, NodeDirError};

/// Time that a certificate may live longer than the usual one: those that earlier builds made live for ten years.
const SLACK: Duration = Duration::from_secs(24 * 3600);
/// The clock is looked at again after so long, at most: it may be set, and a machine that wakes up may have slept for weeks.
const LOOK: Duration = Duration::from_secs(60);

/// Why a node goes on with the certificate that it has.
#[derive(Debug, thiserror::Error)]
enum NotRenewed {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Folder(#[from] NodeDirError),
    #[error(transparent)]
    Refused(#[from] MembershipError),
}

/// Names and addresses that clients reach a node by.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeSans<'a> {
    /// Address of the node now.
    pub(super) address: IpAddr,
    /// Names and addresses that its operator gives beside that (`--san`).
    pub(super) more: &'a [String],
}

/// Returns when a certificate is to be renewed: after two thirds of its life, and at once when it is not for all that the node
/// is reached by, lives longer than certificates do, or is of another authority than the one that issues, if that has ever
/// changed. PURE.
pub(super) fn renew_at(
    info: &CertificateInfo,
    reached: NodeSans<'_>,
    issuer: Option<&str>,
) -> Timestamp {
    let life = info.not_after.saturating_sub(info.not_before);
    let usual = (CERTIFICATE_VALIDITY + SLACK).as_secs();
    let fits = info.ip_addresses.contains(&reached.address)
        && reached.more.iter().all(|name| is_for(info, name))
        && life.unsigned_abs() <= usual
        && issuer.is_none_or(|issuer| info.issuer == issuer);
    let due = if fits { info.not_after - life / 3 } else { 0 };
    Timestamp::from_second(due).unwrap_or(Timestamp::MIN)
}

/// Whether a certificate is for a DNS name or an IP address.
fn is_for(info: &CertificateInfo, name: &str) -> bool {
    match name.parse::<IpAddr>() {
        Ok(address) => info.ip_addresses.contains(&address),
        Err(_) => info
            .dns_names
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name)),
    }
}

/// Returns what the next certificate is to be valid for: the same names, and what else the node is reached by now.
fn names(info: &CertificateInfo, reached: NodeSans<'_>) -> Vec<String> {
    let mut names = info.dns_names.clone();
    if info.ip_addresses.contains(&reached.address) {
        names.extend(info.ip_addresses.iter().map(IpAddr::to_string));
    } else {
        names.push(reached.address.to_string());
    }
    let more = reached.more.iter().filter(|name| !is_for(info, name));
    names.extend(more.cloned());
    names
}

/// Keeps the node's certificate new, for as long as the node runs.
pub(crate) async fn keep(this: Members, folder: PathBuf) {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));
    let mut taken = this.present.taken();
    loop {
        let issuer = taken.borrow_and_update().clone();
        let issuer = issuer.as_ref().map(|taken| taken.issuer.as_str());
        let info = this.shown.info();
        metrics::certificate_ends(&info);
        let due = renew_at(&info, this.reached(), issuer);
        if let Ok(left) = Duration::try_from(due.duration_since(clock::now()))
            && !left.is_zero()
        {
            tokio::select! {
                () = tokio::time::sleep(left.min(LOOK)) => {}
                // The node has the other end.
                Ok(()) = taken.changed() => {}
            }
            continue;
        }
        match this.renew(&info, &folder).await {
            Ok(()) => {
                this.present.renewed();
                // A leader that does not know of another authority yet has certified by the former one.
                if renew_at(&this.shown.info(), this.reached(), issuer) > clock::now() {
                    backoff.reset();
                } else {
                    backoff.wait().await;
                }
            }
            Err(error) => {
                let ends = Timestamp::from_second(info.not_after).unwrap_or_default();
                tracing::warn!(%error, %ends, "this node's certificate is not renewed yet");
                // With one that has ended it would not reach the leader any more.
                this.revive(&folder);
                backoff.wait().await;
            }
        }
    }
}

impl Members {
    /// A new key and a new certificate, from the leader.
    async fn renew(&self, info: &CertificateInfo, folder: &Path) -> Result<(), NotRenewed> {
        let request = CertificateRequest::generate()?;
        let question = MemberRequest::Renew {
            request: request.request_pem.clone(),
            names: names(info, self.reached()),
        };
        let MemberResponse::Certificate(certificate) = self.at_leader(question).await? else {
            return Err(MembershipError::Later("the leader sent no certificate".to_owned()).into());
        };
        self.show(&certificate, &request.key_pem, folder)?;
        tracing::info!("this node has a new certificate");
        Ok(())
    }

    /// Replaces a certificate that has ended, if it has: every member has the key of the cluster's CA. The
    /// node's own key stays, by which the others know it; then it gets a new one in the usual way.
    pub(crate) fn revive(&self, folder: &Path) {
        let info = self.shown.info();
        let now = clock::now();
        if info.not_after > now.as_second() {
            return;
        }
        let revived = || -> Result<(), String> {
            let read = NodeDir::read(folder).map_err(|error| error.to_string())?;
            let request = CertificateRequest::for_key(&read.key_pem.0);
            let request = request.map_err(|error| error.to_string())?;
            let names = names(&info, self.reached());
            let certificate = self.certify(&request.request_pem, &info.common_name, &names);
            let certificate = certificate.map_err(|error| error.to_string())?;
            let shown = self.show(&certificate, &read.key_pem.0, folder);
            shown.map_err(|error| error.to_string())
        };
        match tokio::task::block_in_place(revived) {
            Ok(()) => tracing::warn!("the certificate of this node had ended: it has a new one"),
            Err(error) => tracing::error!(
                %error,
                "the certificate of this node has ended, and it has no data to make another: on another node run \
                 `torii global members add` for its name, remove its folder, and start it with --join and the token"
            ),
        }
    }

    fn show(&self, certificate: &str, key: &str, folder: &Path) -> Result<(), NotRenewed> {
        let identity = TlsIdentity::from_pem(certificate.as_bytes(), key.as_bytes())?;
        // First the disk: after a restart the node must not come with a key that the others have forgotten.
        tokio::task::block_in_place(|| NodeDir::replace_certificate(folder, certificate, key))?;
        self.shown.replace(identity)?;
        self.store.reconnect();
        Ok(())
    }

    /// At the leader: certifies a member's next key. The present one stays good until the node has changed to it.
    pub(super) async fn certify_next(
        &self,
        caller: &PeerCaller,
        request: &str,
        names: &[String],
    ) -> Result<MemberResponse, MembershipError> {
        if !self.gate.admits(caller) {
            return Err(no_member(&caller.name));
        }
        let certificate = self
            .certify(request, &caller.name, names)
            .map_err(|problem| MembershipError::Conflict(problem.detail))?;
        let next = super::key_of(&certificate)
            .map_err(|error| MembershipError::Conflict(error.to_string()))?;
        // A node that gets its place at this moment must not lose the new one.
        let _alone = self.changing.lock().await;
        let marks = credentials::with_keys(&caller.name, &[&next, &caller.key]);
        let proposal = Proposal {
            marks,
            ..Proposal::default()
        };
        self.store.propose(proposal).await?;
        Ok(MemberResponse::Certificate(certificate))
    }
}

#[cfg(test)]
mod tests {
    use torii_api::TokenKeys;
    use torii_api::resources::system_change::create_secret;
    use torii_auth::tls::{Ca, ReloadableCert, certificates_from_pem};
    use torii_resource::ResourceKey;
    use torii_resource::kinds::GlobalSecret;
    use torii_store::{Store, StoreConfig};

    use super::*;
    use crate::ca_state::CurrentTrust;
    use crate::cluster::CA_KEY;
    use crate::dial::Dialer;
    use crate::init::{init, single};
    use crate::node_dir::ClusterMember;

    fn member(folder: &NodeDir, store: &Store) -> (Members, ReloadableCert) {
        let (shown, present) = (
            folder.shown().unwrap(),
            CurrentTrust::new(folder.trusted().unwrap()),
        );
        let dialer = Dialer::new(&present.trusted, &shown).unwrap();
        let keys = TokenKeys::of(store);
        let store = store.clone();
        let members = Members::new(store, keys, folder, dialer, shown.clone(), present);
        (members, shown)
    }

    /// Folders that `torii global init` made may wait for their machines.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_cluster_starts_from_folders_whose_certificates_have_ended() {
        let place = tempfile::tempdir().unwrap();
        let address = |last| ClusterMember {
            name: format!("n{last}"),
            address: IpAddr::from([127, 0, 0, last]),
        };
        let long_ago = clock::now() - 2 * CERTIFICATE_VALIDITY;
        init(place.path(), &[address(1), address(2)], long_ago).unwrap();
        let path = place.path().join("n1");
        let folder = NodeDir::read(&path).unwrap();
        let store = Store::open(StoreConfig::single("n1", place.path().join("store")), None);
        let store = store.await.unwrap();
        let (members, shown) = member(&folder, &store);
        members.revive(&path);
        assert!(shown.info().not_after > clock::now().as_second());
        store.shutdown().await;
    }

    /// Machines that were asleep together have no leader who could renew anything.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_certificate_that_ends_while_the_node_runs_is_replaced_without_a_leader() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("node");
        let long_ago = clock::now() - 2 * CERTIFICATE_VALIDITY;
        let address = IpAddr::from([127, 0, 0, 1]);
        let (folder, _) = single(&path, address, &[], long_ago, false).unwrap();
        let name = &folder.cluster.name;
        let store = Store::open(StoreConfig::single(name, place.path().join("store")), None);
        let store = store.await.unwrap();
        let key = ResourceKey::of::<GlobalSecret>("", CA_KEY);
        let seed = folder.seed.as_ref().unwrap();
        let proposal = Proposal {
            changes: vec![create_secret(key, &seed.ca_key)],
            // So that the leader, which is this node too, refuses it.
            marks: credentials::with_keys(name, &["of another node"]),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();

        let (members, shown) = member(&folder, &store);
        let good = async {
            while shown.info().not_after < clock::now().as_second() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            () = keep(members, path) => unreachable!("it has no end"),
            good = tokio::time::timeout(Duration::from_secs(30), good) => {
                good.expect("the node stays cut off");
            }
        }
        store.shutdown().await;
    }

    #[test]
    fn a_certificate_is_renewed_well_before_its_end_and_at_once_when_it_does_not_fit() {
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let ca = Ca::generate("ca", now).unwrap();
        let reached = |last: u8| NodeSans {
            address: IpAddr::from([127, 0, 0, last]),
            more: &[],
        };
        let here = reached(13);
        let info = |validity: Duration| {
            let issued = ca.issue("c", ["c", "localhost", "127.0.0.13"], validity, now);
            let pem = issued.unwrap().certificate_pem;
            CertificateInfo::read(&certificates_from_pem(pem.as_bytes()).unwrap()[0]).unwrap()
        };
        let usual = info(CERTIFICATE_VALIDITY);
        let due = renew_at(&usual, here, None);
        assert!(due > now + CERTIFICATE_VALIDITY / 2 && due < now + CERTIFICATE_VALIDITY * 3 / 4);
        assert!(
            renew_at(&info(CERTIFICATE_VALIDITY * 120), here, None) < now,
            "of ten years"
        );
        let elsewhere = reached(14);
        assert!(renew_at(&usual, elsewhere, None) < now);
        assert_eq!(renew_at(&usual, here, Some("ca")), due);
        assert!(renew_at(&usual, here, Some("its successor")) < now);
        assert_eq!(names(&usual, elsewhere), ["c", "localhost", "127.0.0.14"]);
        let more = ["LocalHost", "c.example.com", "10.0.0.1", "127.0.0.13"].map(str::to_owned);
        let named = |count: usize| NodeSans {
            more: &more[..count],
            ..here
        };
        assert_eq!(renew_at(&usual, named(1), None), due);
        assert!(renew_at(&usual, named(2), None) < now, "by another name");
        assert_eq!(
            names(&usual, named(4)),
            ["c", "localhost", "127.0.0.13", "c.example.com", "10.0.0.1"]
        );
    }
}
