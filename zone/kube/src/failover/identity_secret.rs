//! Files that make a control plane this zone and no other: some of its data folder. A Secret has them for the next pod.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::Uri;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use torii_auth::tls::write_private;

use crate::api::{ApiError, ClusterApi, Collection, MANAGER, WatchTarget, WatcherEvent};
use crate::control_plane::ControlPlaneClient;

/// The Secret.
const NAME: &str = "torii-zone";
/// Says which pod had them last: it alone has a store that is not behind.
const LEADER: &str = "torii.io/leader";
/// Names of the files: the zone's CA, the key of its tunnels, the operator's token, and its own Secrets.
const FILES: [&str; 5] = [
    "ca.crt",
    "ca.key",
    "tunnel.pem",
    "admin-token",
    "own.backup",
];
/// The folder of the store, which is no part of it.
const STORE: &str = "store";

/// Contents of these files, by their names.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct ZoneIdentityFiles(BTreeMap<String, Vec<u8>>);

/// The files as the cluster has them.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ZoneIdentitySecret {
    /// The pod that led last.
    pub(super) leader: String,
    files: ZoneIdentityFiles,
}

/// The Secret, whatever becomes of it.
pub(super) fn followed(namespace: &str) -> WatchTarget {
    WatchTarget {
        fields: format!("metadata.name={NAME}"),
        ..WatchTarget::all(Collection::of::<Secret>(Some(namespace)))
    }
}

/// Whether the cluster does not have this pod's zone any more: deleted, or changed by hand. Whoever comes next would be the zone that it was
/// long ago, or another one.
pub(super) fn is_lost(seen: &WatcherEvent<Value>, folder: &Path, pod: &str) -> bool {
    let kept = match seen {
        WatcherEvent::All(secrets) => secrets.first(),
        WatcherEvent::Now(secret) => Some(secret),
        WatcherEvent::Gone(_) => None,
    };
    let Some(Ok(kept)) = kept.map(ZoneIdentitySecret::read) else {
        return true;
    };
    // Whoever leads after this pod has written its own, under its name.
    kept.leader == pod
        && ZoneIdentityFiles::of(folder).is_ok_and(|own| own.is_whole() && own != kept.files)
}

/// Says who leads although the cluster has not taken its files: what others have stored is behind from now on.
pub(super) async fn name_leader(
    api: &ClusterApi,
    namespace: &str,
    leader: &str,
) -> Result<(), ApiError> {
    let secrets = Collection::of::<Secret>(Some(namespace));
    let leader = BTreeMap::from([(LEADER.to_owned(), leader.to_owned())]);
    match api.annotate(&secrets, NAME, &leader).await {
        // Then only the first pod begins, and has its own store.
        Err(error) if error.is_absent() => Ok(()),
        named => named,
    }
}

impl ZoneIdentityFiles {
    /// Reads the files of a folder; one that is missing is left out.
    ///
    /// # Errors
    /// What the file system says.
    pub(super) fn of(folder: &Path) -> io::Result<Self> {
        let mut files = BTreeMap::new();
        for name in FILES {
            match fs::read(folder.join(name)) {
                Ok(content) => {
                    files.insert(name.to_owned(), content);
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Self(files))
    }

    /// Whether a zone has begun to be one: its CA is there, and what it has of its own.
    pub(super) fn is_whole(&self) -> bool {
        ["ca.crt", "ca.key", "own.backup"]
            .iter()
            .all(|name| self.0.contains_key(*name))
    }

    /// Writes them into the cluster.
    pub(super) async fn save(
        &self,
        api: &ClusterApi,
        namespace: &str,
        leader: &str,
    ) -> Result<(), ApiError> {
        let data = self.0.iter();
        let data: BTreeMap<_, _> = data
            .map(|(name, content)| (name, BASE64.encode(content)))
            .collect();
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {
                "name": NAME,
                "namespace": namespace,
                "labels": { "app.kubernetes.io/managed-by": MANAGER },
                "annotations": { LEADER: leader },
            },
            "data": data,
        });
        let secrets = Collection::of::<Secret>(Some(namespace));
        api.apply::<Value>(&secrets, NAME, &secret).await.map(drop)
    }
}

impl ZoneIdentitySecret {
    /// Reads what the cluster has of the zone; `None`: no pod has led yet.
    pub(super) async fn find(api: &ClusterApi, namespace: &str) -> Result<Option<Self>, ApiError> {
        let secrets = Collection::of::<Secret>(Some(namespace));
        let found: Option<Value> = api.get(&secrets, NAME).await?;
        found.map(|secret| Self::read(&secret)).transpose()
    }

    /// Returns the zone's control plane, in whichever pod that runs.
    ///
    /// # Errors
    /// A sentence that says what is missing.
    pub(super) fn plane(&self, address: &Uri) -> Result<ControlPlaneClient, String> {
        let (ca, token) = self.way_in()?;
        ControlPlaneClient::at(&address.to_string(), ca, token)
    }

    /// The same in one pod; `address` is that of whichever leads.
    ///
    /// # Errors
    /// A sentence that says what is missing.
    pub(super) fn plane_in(
        &self,
        pod: IpAddr,
        address: &Uri,
    ) -> Result<ControlPlaneClient, String> {
        let (ca, token) = self.way_in()?;
        ControlPlaneClient::in_pod(pod, address, ca, token)
    }

    /// The CA certificate of its ports, and the admin's token.
    fn way_in(&self) -> Result<(&[u8], String), String> {
        let file = |name: &str| self.files.0.get(name).map(Vec::as_slice);
        let token = file("admin-token").and_then(|token| str::from_utf8(token).ok());
        let token = token.ok_or_else(|| format!("the Secret {NAME} has no admin-token"))?;
        let ca = file("ca.crt").unwrap_or_default();
        Ok((ca, token.trim().to_owned()))
    }

    fn read(secret: &Value) -> Result<Self, ApiError> {
        let strange =
            |name: &str| ApiError::Strange(format!("the Secret {NAME} has no good {name}"));
        let mut files = BTreeMap::new();
        for name in FILES {
            if let Some(data) = secret["data"][name].as_str() {
                let content = BASE64.decode(data).map_err(|_| strange(name))?;
                files.insert(name.to_owned(), content);
            }
        }
        let files = ZoneIdentityFiles(files);
        if !files.is_whole() {
            // Somebody has been at it: with half of it the zone would be another one for its proxies.
            return Err(strange("ca.crt, ca.key and own.backup"));
        }
        let leader = secret["metadata"]["annotations"][LEADER].as_str();
        Ok(Self {
            leader: leader.unwrap_or_default().to_owned(),
            files,
        })
    }

    /// Makes a folder that of this zone. Only the store of whoever led last stays: others are behind, and what they have would come
    /// back.
    ///
    /// # Errors
    /// What the file system says.
    pub(super) fn settle(&self, folder: &Path, pod: &str) -> io::Result<()> {
        let store = folder.join(STORE);
        if self.leader == pod && store.exists() {
            return Ok(());
        }
        if store.exists() {
            fs::remove_dir_all(&store)?;
        }
        fs::create_dir_all(folder)?;
        for name in FILES {
            match self.files.0.get(name) {
                Some(content) => write_private(&folder.join(name), content)?,
                None if folder.join(name).exists() => fs::remove_file(folder.join(name))?,
                None => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(folder: &Path, files: &[&str], text: &str) {
        fs::create_dir_all(folder.join(STORE)).unwrap();
        for name in files {
            fs::write(folder.join(name), text).unwrap();
        }
    }

    #[test]
    fn another_pod_becomes_the_same_zone_and_forgets_what_it_had_before() {
        let folder = tempfile::tempdir().unwrap();
        let (first, second) = (folder.path().join("0"), folder.path().join("1"));
        write(&first, &["ca.crt", "ca.key"], "first");
        assert!(!ZoneIdentityFiles::of(&first).unwrap().is_whole());
        write(&first, &["own.backup", "admin-token"], "first");
        let kept = ZoneIdentitySecret {
            leader: "pod-0".to_owned(),
            files: ZoneIdentityFiles::of(&first).unwrap(),
        };
        write(&second, &FILES, "old");
        kept.settle(&second, "pod-1").unwrap();
        assert!(ZoneIdentityFiles::of(&second).unwrap() == kept.files);
        assert!(!second.join(STORE).exists() && !second.join("tunnel.pem").exists());

        fs::write(first.join("admin-token"), "newer").unwrap();
        kept.settle(&first, "pod-0").unwrap();
        assert_eq!(fs::read(first.join("admin-token")).unwrap(), b"newer");
        assert!(first.join(STORE).exists());
        // Its volume is a new one.
        fs::remove_dir_all(&first).unwrap();
        kept.settle(&first, "pod-0").unwrap();
        assert!(ZoneIdentityFiles::of(&first).unwrap() == kept.files);
    }

    #[test]
    fn half_a_zone_is_none() {
        let secret = |data: Value| json!({ "metadata": { "annotations": { LEADER: "pod-0" } }, "data": data });
        let whole = json!({ "ca.crt": "QQ==", "ca.key": "QQ==", "own.backup": "QQ==" });
        assert_eq!(
            ZoneIdentitySecret::read(&secret(whole))
                .ok()
                .unwrap()
                .leader,
            "pod-0"
        );
        for half in [
            json!({ "ca.crt": "QQ==" }),
            json!({ "ca.crt": "QQ==", "ca.key": "?", "own.backup": "QQ==" }),
            Value::Null,
        ] {
            assert!(ZoneIdentitySecret::read(&secret(half)).is_err());
        }
    }
}
