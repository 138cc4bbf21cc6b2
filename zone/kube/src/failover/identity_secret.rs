//! Stores the files that identify a zone (its CA, keys and Secrets) in a Kubernetes Secret, so that
//! another pod can take over.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::Path;

use futures::stream::BoxStream;
use http::Uri;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::Patch;
use kube::core::{ObjectMeta, PartialObjectMetaExt as _};
use kube::{Api, Client, ResourceExt as _};
use torii_auth::tls::write_private;

use crate::cluster::{self, ApiError, FIELD_MANAGER, MANAGED_BY_LABEL, patch_params, watch_named};
use crate::control_plane::ControlPlaneClient;

/// Name of the Secret.
const SECRET_NAME: &str = "torii-zone";
/// Annotation with the name of the last leader, the only pod whose store is up to date.
const LAST_LEADER_ANNOTATION: &str = "torii.io/last-leader";
/// The identity files: the zone's CA, its tunnel key, the admin token and the zone's own Secrets.
const IDENTITY_FILES: [&str; 5] = [
    "ca.crt",
    "ca.key",
    "tunnel.pem",
    "admin-token",
    "own.backup",
];
/// Store directory, which is not saved in the Secret.
pub(super) const STORE_DIR: &str = "store";

/// Contents of the identity files, by file name.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct ZoneIdentityFiles(BTreeMap<String, Vec<u8>>);

/// The identity files as stored in the Secret.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ZoneIdentitySecret {
    /// Name of the last leader pod.
    pub(super) leader: String,
    files: ZoneIdentityFiles,
}

/// Error from reading the Secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum IdentitySecretError {
    /// The request failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The Secret was modified. With only some of the files, proxies would see a different zone.
    #[error("Secret {SECRET_NAME} must contain ca.crt, ca.key and own.backup")]
    Incomplete,
}

/// Watches the Secret, which is `None` while it does not exist.
pub(super) fn watch(client: &Client, namespace: &str) -> BoxStream<'static, Option<Secret>> {
    watch_named(Api::namespaced(client.clone(), namespace), SECRET_NAME)
}

/// Returns `true` if the Secret was deleted or modified and must be saved again. Otherwise the next
/// leader would start with an outdated or a new identity.
pub(super) fn needs_save(stored: Option<&Secret>, dir: &Path, pod: &str) -> bool {
    let Some(Ok(stored)) = stored.map(ZoneIdentitySecret::parse) else {
        return true;
    };
    // A successor writes the Secret under its own name, and that must not be overwritten.
    stored.leader == pod
        && ZoneIdentityFiles::load(dir)
            .is_ok_and(|local| local.is_complete() && local != stored.files)
}

/// Records the leader when its files could not be saved, so that other pods treat their stores as
/// stale.
pub(super) async fn record_leader(
    client: &Client,
    namespace: &str,
    leader: &str,
) -> Result<(), ApiError> {
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    let metadata = ObjectMeta {
        annotations: Some([(LAST_LEADER_ANNOTATION.to_owned(), leader.to_owned())].into()),
        ..ObjectMeta::default()
    };
    let patch = Patch::Merge(metadata.into_request_partial::<Secret>());
    let patched = secrets
        .patch_metadata(SECRET_NAME, &patch_params(), &patch)
        .await;
    match patched.map(drop).map_err(ApiError::from) {
        // Without the Secret only the initial leader can start, and it has its own store.
        Err(error) if error.is_not_found() => Ok(()),
        result => result,
    }
}

impl ZoneIdentityFiles {
    /// Reads the identity files from a data directory, skipping missing ones.
    ///
    /// # Errors
    /// Fails if an existing file cannot be read.
    pub(super) fn load(dir: &Path) -> io::Result<Self> {
        let mut files = BTreeMap::new();
        for name in IDENTITY_FILES {
            match fs::read(dir.join(name)) {
                Ok(content) => {
                    files.insert(name.to_owned(), content);
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Self(files))
    }

    /// Returns `true` if the required files exist: the CA certificate, the CA key and `own.backup`.
    pub(super) fn is_complete(&self) -> bool {
        ["ca.crt", "ca.key", "own.backup"]
            .iter()
            .all(|name| self.0.contains_key(*name))
    }

    /// Writes the files to the Secret.
    pub(super) async fn save(
        &self,
        client: &Client,
        namespace: &str,
        leader: &str,
    ) -> Result<(), ApiError> {
        let data = self
            .0
            .iter()
            .map(|(name, content)| (name.clone(), ByteString(content.clone())));
        let secret = Secret {
            metadata: ObjectMeta {
                name: Some(SECRET_NAME.to_owned()),
                namespace: Some(namespace.to_owned()),
                labels: Some([(MANAGED_BY_LABEL.to_owned(), FIELD_MANAGER.to_owned())].into()),
                annotations: Some([(LAST_LEADER_ANNOTATION.to_owned(), leader.to_owned())].into()),
                ..ObjectMeta::default()
            },
            data: Some(data.collect()),
            ..Secret::default()
        };
        cluster::apply(client, &secret).await.map(drop)
    }
}

impl ZoneIdentitySecret {
    /// Reads the Secret. Returns `None` if there has never been a leader.
    pub(super) async fn fetch(
        client: &Client,
        namespace: &str,
    ) -> Result<Option<Self>, IdentitySecretError> {
        let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
        let secret = secrets.get_opt(SECRET_NAME).await.map_err(ApiError::from)?;
        secret.map(|secret| Self::parse(&secret)).transpose()
    }

    /// Returns a client for the zone control plane at `address`, whichever pod it runs in.
    ///
    /// # Errors
    /// Returns a message if the Secret lacks valid credentials.
    pub(super) fn client(&self, address: &Uri) -> Result<ControlPlaneClient, String> {
        let (ca, token) = self.credentials()?;
        ControlPlaneClient::from_url(&address.to_string(), ca, &token)
    }

    /// Returns a client for the control plane in a specific pod. `address` is the URL of the
    /// leader's Service.
    ///
    /// # Errors
    /// Returns a message if the Secret lacks valid credentials.
    pub(super) fn pod_client(
        &self,
        pod: IpAddr,
        address: &Uri,
    ) -> Result<ControlPlaneClient, String> {
        let (ca, token) = self.credentials()?;
        ControlPlaneClient::for_pod(pod, &address.to_string(), ca, &token)
    }

    /// Returns the CA certificate and the admin token.
    fn credentials(&self) -> Result<(&[u8], String), String> {
        let file = |name: &str| self.files.0.get(name).map(Vec::as_slice);
        let token = file("admin-token").and_then(|token| str::from_utf8(token).ok());
        let token =
            token.ok_or_else(|| format!("admin-token not found in Secret {SECRET_NAME}"))?;
        let ca = file("ca.crt").unwrap_or_default();
        Ok((ca, token.trim().to_owned()))
    }

    fn parse(secret: &Secret) -> Result<Self, IdentitySecretError> {
        let file = |name: &str| Some((name.to_owned(), secret.data.as_ref()?.get(name)?.0.clone()));
        let files = ZoneIdentityFiles(IDENTITY_FILES.into_iter().filter_map(file).collect());
        if !files.is_complete() {
            return Err(IdentitySecretError::Incomplete);
        }
        let leader = secret.annotations().get(LAST_LEADER_ANNOTATION);
        Ok(Self {
            leader: leader.cloned().unwrap_or_default(),
            files,
        })
    }

    /// Restores the identity files into a data directory. The store is deleted unless `pod` was the
    /// last leader, because a stale store would resurrect old resources.
    ///
    /// # Errors
    /// Fails if the directory cannot be modified.
    pub(super) fn restore(&self, dir: &Path, pod: &str) -> io::Result<()> {
        let store = dir.join(STORE_DIR);
        if self.leader == pod && store.exists() {
            return Ok(());
        }
        if store.exists() {
            fs::remove_dir_all(&store)?;
        }
        fs::create_dir_all(dir)?;
        for name in IDENTITY_FILES {
            match self.files.0.get(name) {
                Some(content) => write_private(&dir.join(name), content)?,
                None if dir.join(name).exists() => fs::remove_file(dir.join(name))?,
                None => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(secret: Value) -> Result<ZoneIdentitySecret, IdentitySecretError> {
        ZoneIdentitySecret::parse(&serde_json::from_value(secret).unwrap())
    }

    fn write(dir: &Path, files: &[&str], text: &str) {
        fs::create_dir_all(dir.join(STORE_DIR)).unwrap();
        for name in files {
            fs::write(dir.join(name), text).unwrap();
        }
    }

    #[test]
    fn restore_writes_identity_and_deletes_stale_store() {
        let dir = tempfile::tempdir().unwrap();
        let (first, second) = (dir.path().join("0"), dir.path().join("1"));
        write(&first, &["ca.crt", "ca.key"], "first");
        assert!(!ZoneIdentityFiles::load(&first).unwrap().is_complete());
        write(&first, &["own.backup", "admin-token"], "first");
        let stored = ZoneIdentitySecret {
            leader: "pod-0".to_owned(),
            files: ZoneIdentityFiles::load(&first).unwrap(),
        };
        write(&second, &IDENTITY_FILES, "old");
        stored.restore(&second, "pod-1").unwrap();
        assert!(ZoneIdentityFiles::load(&second).unwrap() == stored.files);
        assert!(!second.join(STORE_DIR).exists() && !second.join("tunnel.pem").exists());

        fs::write(first.join("admin-token"), "newer").unwrap();
        stored.restore(&first, "pod-0").unwrap();
        assert_eq!(fs::read(first.join("admin-token")).unwrap(), b"newer");
        assert!(first.join(STORE_DIR).exists());
        // The last leader restarts with an empty volume.
        fs::remove_dir_all(&first).unwrap();
        stored.restore(&first, "pod-0").unwrap();
        assert!(ZoneIdentityFiles::load(&first).unwrap() == stored.files);
    }

    #[test]
    fn incomplete_secret_is_rejected() {
        let secret = |data: Value| json!({ "metadata": { "annotations": { LAST_LEADER_ANNOTATION: "pod-0" } }, "data": data });
        let complete = json!({ "ca.crt": "QQ==", "ca.key": "QQ==", "own.backup": "QQ==" });
        assert_eq!(parse(secret(complete)).ok().unwrap().leader, "pod-0");
        for incomplete in [
            json!({ "ca.crt": "QQ==" }),
            json!({ "ca.crt": "QQ==", "own.backup": "QQ==" }),
            Value::Null,
        ] {
            assert!(parse(secret(incomplete)).is_err());
        }
    }
}
