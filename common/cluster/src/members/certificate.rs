//! Renews this node's certificate.
//!
//! A node certificate is valid for weeks. Long before it expires, the node generates a new key and
//! asks the leader to sign it, authenticating with the current key. Servers and clients switch to
//! the new certificate without a restart.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;

use torii_api::admin::expiry;
use torii_auth::tls::{CertificateInfo, CertificateRequest, TlsError, TlsIdentity};
use torii_runtime::{Backoff, clock};
use torii_store::Proposal;

use super::rpc::{MemberRequest, MemberResponse, MembershipError, not_a_member};
use super::{Members, credentials};
use crate::init::CERTIFICATE_VALIDITY;
use crate::members::peer_authz::PeerCaller;
use crate::node_dir::{NodeDir, NodeDirError};

/// How far a certificate's lifetime may exceed the standard one before it is renewed early. Older
/// versions issued ten-year certificates.
const LIFETIME_TOLERANCE: Duration = Duration::from_secs(24 * 3600);
/// Maximum time between clock checks. The clock may be adjusted, and a suspended host may resume
/// weeks later.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// An error renewing the certificate. The node keeps using its current one.
#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    NodeDir(#[from] NodeDirError),
    #[error(transparent)]
    Rejected(#[from] MembershipError),
}

/// The names and addresses that a node's certificate must cover.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeSans<'a> {
    /// Current address of the node.
    pub(super) address: IpAddr,
    /// Additional names and addresses from `--san`.
    pub(super) extra: &'a [String],
}

/// Returns the time at which to renew a certificate, normally after two thirds of its lifetime.
///
/// Returns a time in the past if the certificate is not valid at `now`, lacks a SAN, has an
/// unusually long lifetime, or was not issued by `issuer`. `issuer` is `None` if the CA has never
/// been rotated.
pub(super) fn renew_at(
    info: &CertificateInfo,
    sans: NodeSans<'_>,
    issuer: Option<&str>,
    now: Timestamp,
) -> Timestamp {
    let lifetime = info.not_after.saturating_sub(info.not_before);
    let max_lifetime = (CERTIFICATE_VALIDITY + LIFETIME_TOLERANCE).as_secs();
    let is_current = is_valid_at(info, now)
        && info.ip_addresses.contains(&sans.address)
        && sans.extra.iter().all(|name| has_san(info, name))
        && lifetime.unsigned_abs() <= max_lifetime
        && issuer.is_none_or(|issuer| info.issuer == issuer);
    let due = if is_current {
        info.not_after - lifetime / 3
    } else {
        0
    };
    Timestamp::from_second(due).unwrap_or(Timestamp::MIN)
}

/// Returns whether `now` is in the certificate's validity period. The period starts in the future if
/// the certificate was issued while a clock was ahead.
fn is_valid_at(info: &CertificateInfo, now: Timestamp) -> bool {
    (info.not_before..info.not_after).contains(&now.as_second())
}

/// Returns whether the certificate covers a DNS name or IP address.
fn has_san(info: &CertificateInfo, name: &str) -> bool {
    match name.parse::<IpAddr>() {
        Ok(address) => info.ip_addresses.contains(&address),
        Err(_) => info
            .dns_names
            .iter()
            .any(|dns_name| dns_name.eq_ignore_ascii_case(name)),
    }
}

/// Returns the SANs for the next certificate: the current ones, plus any that are missing. A
/// changed node address replaces the old IP addresses.
fn next_sans(info: &CertificateInfo, sans: NodeSans<'_>) -> Vec<String> {
    let mut names = info.dns_names.clone();
    if info.ip_addresses.contains(&sans.address) {
        names.extend(info.ip_addresses.iter().map(IpAddr::to_string));
    } else {
        names.push(sans.address.to_string());
    }
    let extra = sans.extra.iter().filter(|name| !has_san(info, name));
    names.extend(extra.cloned());
    names
}

/// Renews the node's certificate whenever it is due. Never returns.
pub async fn renew_periodically(members: Members, dir: PathBuf) {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));
    let mut applied = members.trust.subscribe();
    loop {
        let issuer = applied.borrow_and_update().clone();
        let issuer = issuer.as_ref().map(|applied| applied.issuer.as_str());
        let info = members.certificate.info();
        metrics::gauge!(expiry::METRIC, "kind" => "node certificate").set(info.not_after as f64);
        let due = renew_at(&info, members.sans(), issuer, clock::now());
        if let Ok(remaining) = Duration::try_from(due.duration_since(clock::now()))
            && !remaining.is_zero()
        {
            tokio::select! {
                () = tokio::time::sleep(remaining.min(CLOCK_CHECK_INTERVAL)) => {}
                // The node holds the sender, so the channel stays open.
                Ok(()) = applied.changed() => {}
            }
            continue;
        }
        match members.renew(&info, &dir).await {
            Ok(()) => {
                members.trust.notify_renewed();
                // A leader that has not seen the CA rotation yet signs with the old CA. Back off in
                // that case.
                let now = clock::now();
                if renew_at(&members.certificate.info(), members.sans(), issuer, now) > now {
                    backoff.reset();
                } else {
                    backoff.wait().await;
                }
            }
            Err(error) => {
                let expires = Timestamp::from_second(info.not_after).unwrap_or_default();
                tracing::warn!(%error, %expires, "failed to renew node certificate; retrying");
                // The node cannot reach the leader with a certificate that is not valid now.
                members.reissue_if_invalid(&dir);
                backoff.wait().await;
            }
        }
    }
}

impl Members {
    /// Generates a new key and has the leader sign it.
    async fn renew(&self, info: &CertificateInfo, dir: &Path) -> Result<(), RenewalError> {
        let request = CertificateRequest::generate()?;
        let rpc = MemberRequest::Renew {
            request: request.request_pem.clone(),
            names: next_sans(info, self.sans()),
        };
        let MemberResponse::Certificate(certificate) = self.send_to_leader(rpc).await? else {
            return Err(MembershipError::Unavailable(
                "the leader did not return a certificate".to_owned(),
            )
            .into());
        };
        self.install_certificate(&certificate, &request.key_pem, dir)?;
        tracing::info!("renewed node certificate");
        Ok(())
    }

    /// Reissues the certificate locally if it has expired or is not valid yet. This works because
    /// every member has the cluster CA key.
    ///
    /// The node key is reused because peers identify the node by it. A later regular renewal
    /// replaces the key.
    pub fn reissue_if_invalid(&self, dir: &Path) {
        let info = self.certificate.info();
        if is_valid_at(&info, clock::now()) {
            return;
        }
        let reissue = || -> Result<(), String> {
            let node_dir = NodeDir::read(dir).map_err(|error| error.to_string())?;
            let request = CertificateRequest::for_key(&node_dir.key_pem.0)
                .map_err(|error| error.to_string())?;
            let names = next_sans(&info, self.sans());
            let certificate = self
                .sign_certificate_request(&request.request_pem, &info.common_name, &names)
                .map_err(|error| error.to_string())?;
            let installed = self.install_certificate(&certificate, &node_dir.key_pem.0, dir);
            installed.map_err(|error| error.to_string())
        };
        match tokio::task::block_in_place(reissue) {
            Ok(()) => tracing::warn!(
                "node certificate had expired or was not valid yet; reissued it locally"
            ),
            Err(error) => tracing::error!(
                %error,
                "node certificate has expired or is not valid yet, and cannot be reissued from local data. Check this host's clock. If it is right, run `torii {} members add` for this node's name on another node, delete this node's directory, and start it with --join and the token",
                self.kind()
            ),
        }
    }

    fn install_certificate(
        &self,
        certificate: &str,
        key: &str,
        dir: &Path,
    ) -> Result<(), RenewalError> {
        let identity = TlsIdentity::from_pem(certificate.as_bytes(), key.as_bytes())?;
        // Persist first, so that the node never restarts with a key that its peers no longer
        // accept.
        tokio::task::block_in_place(|| NodeDir::replace_certificate(dir, certificate, key))?;
        self.certificate.replace(identity)?;
        self.store.reconnect();
        Ok(())
    }

    /// Signs a member's next key. Runs on the leader. The current key stays valid until the node
    /// has switched.
    pub(super) async fn sign_renewal(
        &self,
        caller: &PeerCaller,
        request: &str,
        names: &[String],
    ) -> Result<MemberResponse, MembershipError> {
        if !self.authorizer.is_authorized(caller) {
            return Err(not_a_member(&caller.name));
        }
        let certificate = self
            .sign_certificate_request(request, &caller.name, names)
            .map_err(|problem| MembershipError::Conflict(problem.detail))?;
        let next = super::key_fingerprint(&certificate)
            .map_err(|error| MembershipError::Conflict(error.to_string()))?;
        // A concurrent membership change for this node must not overwrite the new key.
        let _guard = self.change_lock.lock().await;
        let entries = credentials::set_node_keys(&caller.name, &[&next, &caller.key]);
        let proposal = Proposal {
            metadata: entries,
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
    use crate::ca_state::CA_KEY;
    use crate::ca_state::CurrentTrust;
    use crate::dial::Dialer;
    use crate::init::{init, init_single_node};
    use crate::node_dir::ClusterMember;

    fn member(node_dir: &NodeDir, store: &Store) -> (Members, ReloadableCert) {
        let presented = node_dir.certificate().unwrap();
        let trust = CurrentTrust::new(node_dir.trust_store().unwrap());
        let dialer = Dialer::new(&trust.trust_store, &presented).unwrap();
        let keys = TokenKeys::new(store);
        let store = store.clone();
        let members = Members::new(store, keys, node_dir, dialer, presented.clone(), trust);
        (members, presented)
    }

    /// Directories from `torii global init` may sit unused for longer than a certificate's
    /// lifetime.
    #[tokio::test(flavor = "multi_thread")]
    async fn node_starts_with_expired_certificate() {
        let temp_dir = tempfile::tempdir().unwrap();
        let address = |last| ClusterMember {
            name: format!("n{last}"),
            address: IpAddr::from([127, 0, 0, last]),
        };
        let long_ago = clock::now() - 2 * CERTIFICATE_VALIDITY;
        init(temp_dir.path(), &[address(1), address(2)], long_ago).unwrap();
        let path = temp_dir.path().join("n1");
        let node_dir = NodeDir::read(&path).unwrap();
        let store = Store::open(
            StoreConfig::single("n1", temp_dir.path().join("store")),
            None,
        )
        .await
        .unwrap();
        let (members, presented) = member(&node_dir, &store);
        members.reissue_if_invalid(&path);
        assert!(presented.info().not_after > clock::now().as_second());
        store.shutdown().await;
    }

    /// Nodes that were all suspended together have no leader to renew their certificates.
    #[tokio::test(flavor = "multi_thread")]
    async fn certificate_expiring_at_runtime_is_reissued_without_leader() {
        let temp_dir = tempfile::tempdir().unwrap();
        let path = temp_dir.path().join("node");
        let long_ago = clock::now() - 2 * CERTIFICATE_VALIDITY;
        let address = IpAddr::from([127, 0, 0, 1]);
        let (node_dir, _) = init_single_node(&path, None, address, &[], long_ago, false).unwrap();
        let name = &node_dir.cluster.name;
        let store = Store::open(
            StoreConfig::single(name, temp_dir.path().join("store")),
            None,
        )
        .await
        .unwrap();
        let key = ResourceKey::of::<GlobalSecret>("", CA_KEY);
        let secrets = node_dir.bootstrap_secrets.as_ref().unwrap();
        let proposal = Proposal {
            changes: vec![create_secret(key, &secrets.ca_key)],
            // Record a different key, so that the leader (this node) rejects the renewal.
            metadata: credentials::set_node_keys(name, &["another-key"]),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();

        let (members, presented) = member(&node_dir, &store);
        let reissued = torii_testing::eventually("the certificate is reissued", async || {
            presented.info().not_after >= clock::now().as_second()
        });
        tokio::select! {
            () = renew_periodically(members, path) => unreachable!("the renewal loop never returns"),
            () = reissued => {}
        }
        store.shutdown().await;
    }

    #[test]
    fn renewal_is_due_before_expiry_or_immediately_on_mismatch() {
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let ca = Ca::generate("ca", now).unwrap();
        let sans = |last: u8| NodeSans {
            address: IpAddr::from([127, 0, 0, last]),
            extra: &[],
        };
        let original = sans(13);
        let info = |validity: Duration| {
            let issued = ca.issue("c", ["c", "localhost", "127.0.0.13"], validity, now);
            let pem = issued.unwrap().certificate_pem;
            CertificateInfo::parse(&certificates_from_pem(pem.as_bytes()).unwrap()[0]).unwrap()
        };
        let standard = info(CERTIFICATE_VALIDITY);
        let due = renew_at(&standard, original, None, now);
        assert!(due > now + CERTIFICATE_VALIDITY / 2 && due < now + CERTIFICATE_VALIDITY * 3 / 4);
        assert!(
            renew_at(&info(CERTIFICATE_VALIDITY * 120), original, None, now) < now,
            "ten-year certificate"
        );
        let corrected = now - CERTIFICATE_VALIDITY / 2;
        assert!(
            renew_at(&standard, original, None, corrected) < corrected,
            "not valid yet"
        );
        let relocated = sans(14);
        assert!(renew_at(&standard, relocated, None, now) < now);
        assert_eq!(renew_at(&standard, original, Some("ca"), now), due);
        assert!(renew_at(&standard, original, Some("next-ca"), now) < now);
        assert_eq!(
            next_sans(&standard, relocated),
            ["c", "localhost", "127.0.0.14"]
        );
        let extra = ["LocalHost", "c.example.com", "10.0.0.1", "127.0.0.13"].map(str::to_owned);
        let with_extra = |count: usize| NodeSans {
            extra: &extra[..count],
            ..original
        };
        assert_eq!(renew_at(&standard, with_extra(1), None, now), due);
        assert!(
            renew_at(&standard, with_extra(2), None, now) < now,
            "missing SAN"
        );
        assert_eq!(
            next_sans(&standard, with_extra(4)),
            ["c", "localhost", "127.0.0.13", "c.example.com", "10.0.0.1"]
        );
    }
}
