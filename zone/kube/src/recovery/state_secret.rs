//! The Secrets with a control plane's CA and backup.
//!
//! One Secret has each file under its name. A backup that does not fit continues in further Secrets,
//! which the first one lists. They are written before it, under names that it does not list yet, so
//! an interrupted save leaves the previous state intact.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::core::ObjectMeta;
use kube::{Api, Client, ResourceExt as _};
use torii_api_types::maintenance::{AWAITS_CLUSTER_FILE, SAVE_REQUEST_PREFIX};
use torii_api_types::status::ControlPlaneRole;
use torii_auth::tls::write_private;
use torii_resource::meta::label;
use torii_runtime::Backoff;

use super::StateError;
use super::dir_watch::DirWatcher;
use crate::cluster::{self, ApiError, FIELD_MANAGER, MANAGED_BY_LABEL, watch_named};
use crate::control_plane::ControlPlaneClient;

const STATE_LABEL: &str = "torii.io/state";
/// Annotation with the pod that has last saved its files.
const WRITER_ANNOTATION: &str = "torii.io/saved-by";
/// File with the resource version of the Secret that the other files were restored from.
const VERSION_FILE: &str = "secret-version";
/// Key with the names of the further Secrets, one on each line.
const PARTS_KEY: &str = "parts";
/// A Secret holds 1 MiB.
const PART_BYTES: usize = 768 << 10;
/// Average rate of writes, because etcd keeps every version for minutes.
const BYTES_PER_SECOND: usize = 100_000;

/// Contents by file name.
type Files = BTreeMap<String, ByteString>;

struct Layout {
    secret: &'static str,
    backup: &'static str,
    required: &'static [&'static str],
    optional: &'static [&'static str],
}

const GLOBAL: Layout = Layout {
    secret: "torii-global",
    backup: "state.backup",
    required: &["ca.crt", "state.backup"],
    optional: &["admin-token"],
};
const ZONE: Layout = Layout {
    secret: "torii-zone",
    backup: "own.backup",
    required: &["ca.crt", "ca.key", "own.backup"],
    optional: &["tunnel.pem", "admin-token"],
};

impl Layout {
    fn names(&self) -> impl Iterator<Item = &'static str> {
        self.required.iter().chain(self.optional).copied()
    }

    fn missing(&self, files: &Files) -> Option<&'static str> {
        self.required
            .iter()
            .copied()
            .find(|name| !files.contains_key(*name))
    }

    fn incomplete(&self, missing: &str) -> StateError {
        StateError::Incomplete {
            secret: self.secret,
            missing: missing.to_owned(),
        }
    }
}

/// Returns the ID that marks the resources of this cluster: the UID that the control plane's namespace had when the
/// state was first saved. A state that is restored into a new namespace or cluster thus still owns its resources.
pub(crate) async fn cluster_id(client: &Client, namespace: &str) -> Result<String, ApiError> {
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
    for layout in [ZONE, GLOBAL] {
        let found = secrets.get_metadata_opt(layout.secret).await;
        let secret = match found.map_err(ApiError::from) {
            // The check of the permissions reports this, and comes later.
            Err(error) if error.is_forbidden() => None,
            found => found?,
        };
        if let Some(id) =
            secret.and_then(|secret| secret.annotations().get(label::CLUSTER).cloned())
        {
            return Ok(id);
        }
    }
    let namespace = Api::<Namespace>::all(client.clone()).get(namespace).await?;
    Ok(namespace.metadata.uid.unwrap_or_default())
}

/// Copies one control plane's files to its Secrets and back.
pub(crate) struct StateSecret {
    client: Client,
    namespace: String,
    /// The name of this pod.
    identity: String,
    role: ControlPlaneRole,
    layout: Layout,
    dir: PathBuf,
}

impl StateSecret {
    /// A global node must run with `--recovery-dir DATA_DIR/recovery`.
    pub(crate) fn new(
        client: Client,
        namespace: &str,
        identity: &str,
        role: ControlPlaneRole,
        data_dir: &Path,
    ) -> Self {
        let (layout, dir) = match role {
            ControlPlaneRole::Global => (GLOBAL, data_dir.join("recovery")),
            ControlPlaneRole::Zone => (ZONE, data_dir.to_owned()),
        };
        Self {
            client,
            namespace: namespace.to_owned(),
            identity: identity.to_owned(),
            role,
            layout,
            dir,
        }
    }

    /// Saves the files whenever they or the first Secret change. Never returns.
    pub(crate) async fn run(self, node: ControlPlaneClient) {
        let secret = self.layout.secret;
        let mut versions = watch_named(self.api(), secret);
        // Without the directory, the watcher polls.
        let _ = fs::create_dir_all(&self.dir);
        let mut watcher = DirWatcher::new(&self.dir);
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
        let mut reported = None;
        loop {
            // The files of a node that is cut off can be older than the Secret.
            node.wait_for_quorum().await;
            let saved = Box::pin(self.save()).await;
            let failure = match &saved {
                Ok(_) => String::new(),
                Err(error) => format!("failed to write the Secret {secret}: {error}"),
            };
            if reported.as_ref() != Some(&failure) {
                let result = node.put_recovery_failure(&failure).await;
                reported = result.is_ok().then_some(failure);
            }
            match saved {
                Ok(bytes) => {
                    let seconds = 1 + (bytes / BYTES_PER_SECOND) as u64;
                    tokio::time::sleep(Duration::from_secs(seconds)).await;
                    if reported.is_none() {
                        backoff.wait().await;
                        continue;
                    }
                    backoff.reset();
                    tokio::select! {
                        Some(_) = versions.next() => {}
                        () = watcher.changed() => {}
                    }
                }
                Err(error) => {
                    tracing::warn!(secret, %error, "failed to save the control plane's state; newer changes are only in its data directory");
                    backoff.wait().await;
                }
            }
        }
    }

    /// Writes the saved files for a node without data. Returns whether there are any.
    pub(crate) async fn restore(&self) -> Result<bool, StateError> {
        let Some(first) = self.api().get_opt(self.layout.secret).await? else {
            return Ok(false);
        };
        let version = first.resource_version().unwrap_or_default();
        let files = self.assemble(first.data.unwrap_or_default()).await?;
        fs::create_dir_all(&self.dir)?;
        if self.role == ControlPlaneRole::Zone {
            write_private(&self.dir.join(AWAITS_CLUSTER_FILE), &[])?;
        }
        for name in self.layout.names() {
            if let Some(content) = files.get(name) {
                write_private(&self.dir.join(name), &content.0)?;
            }
        }
        fs::write(self.dir.join(VERSION_FILE), version)?;
        tracing::info!(secret = self.layout.secret, "continuing from the Secret");
        Ok(true)
    }

    /// Returns whether another pod has saved its files since this one restored or created its own.
    pub(crate) async fn is_superseded(&self) -> Result<bool, StateError> {
        let Some(secret) = self.api().get_metadata_opt(self.layout.secret).await? else {
            return Ok(false);
        };
        let restored = fs::read_to_string(self.dir.join(VERSION_FILE)).ok();
        let is_own = secret.annotations().get(WRITER_ANNOTATION) == Some(&self.identity);
        Ok(!is_own && secret.resource_version() != restored)
    }

    /// Saves the files if they are complete and differ from the Secrets, and then tells the control plane if it is
    /// waiting for that. Returns the bytes written.
    pub(crate) async fn save(&self) -> Result<usize, StateError> {
        // A request that comes after the files were read waits for the next time.
        let mut requests = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(SAVE_REQUEST_PREFIX)
            {
                requests.push(entry.path());
            }
        }
        let files = self.read_files()?;
        if self.layout.missing(&files).is_some() {
            return Ok(0);
        }
        let bytes = self.write_secrets(files).await?;
        for request in requests {
            fs::remove_file(request)?;
        }
        Ok(bytes)
    }

    async fn write_secrets(&self, mut files: Files) -> Result<usize, StateError> {
        let Layout { secret, backup, .. } = self.layout;
        let first = self.get(secret).await?.unwrap_or_default();
        let uses_a = part_names(&first).contains(&format!("{secret}-a0"));
        let slot = if uses_a { 'b' } else { 'a' };
        if self.assemble(first).await.is_ok_and(|saved| saved == files) {
            return Ok(0);
        }
        let content = files.remove(backup).unwrap_or_default().0;
        let (start, rest) = content.split_at(content.len().min(PART_BYTES));
        let mut names = Vec::new();
        for (index, part) in rest.chunks(PART_BYTES).enumerate() {
            let name = format!("{secret}-{slot}{index}");
            self.put(
                &name,
                [(backup.to_owned(), ByteString(part.to_vec()))].into(),
            )
            .await?;
            names.push(name);
        }
        files.insert(backup.to_owned(), ByteString(start.to_vec()));
        if !names.is_empty() {
            files.insert(
                PARTS_KEY.to_owned(),
                ByteString(names.join("\n").into_bytes()),
            );
        }
        self.put(secret, files).await?;
        Ok(content.len())
    }

    /// Returns the whole files, given the data of the first Secret.
    async fn assemble(&self, mut files: Files) -> Result<Files, StateError> {
        if let Some(name) = self.layout.missing(&files) {
            return Err(self.layout.incomplete(name));
        }
        let backup = self.layout.backup;
        for name in part_names(&files) {
            let mut data = self.get(&name).await?.unwrap_or_default();
            let part = data.remove(backup).ok_or_else(|| {
                self.layout
                    .incomplete(&format!("its part, the Secret {name}"))
            })?;
            files.entry(backup.to_owned()).or_default().0.extend(part.0);
        }
        files.retain(|key, _| self.layout.names().any(|name| name == key.as_str()));
        Ok(files)
    }

    fn read_files(&self) -> io::Result<Files> {
        let mut files = Files::new();
        for name in self.layout.names() {
            match fs::read(self.dir.join(name)) {
                Ok(content) => {
                    files.insert(name.to_owned(), ByteString(content));
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(files)
    }

    fn api(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    async fn get(&self, name: &str) -> Result<Option<Files>, ApiError> {
        let secret = self.api().get_opt(name).await?;
        Ok(secret.map(|secret| secret.data.unwrap_or_default()))
    }

    async fn put(&self, name: &str, data: Files) -> Result<(), ApiError> {
        let labels = [
            (MANAGED_BY_LABEL.to_owned(), FIELD_MANAGER.to_owned()),
            (STATE_LABEL.to_owned(), self.role.as_str().to_owned()),
        ];
        let cluster = cluster_id(&self.client, &self.namespace).await?;
        let annotations = [
            (WRITER_ANNOTATION.to_owned(), self.identity.clone()),
            (label::CLUSTER.to_owned(), cluster),
        ];
        let secret = Secret {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                namespace: Some(self.namespace.clone()),
                labels: Some(labels.into()),
                annotations: Some(annotations.into()),
                ..ObjectMeta::default()
            },
            data: Some(data),
            ..Secret::default()
        };
        cluster::apply(&self.client, &secret).await.map(drop)
    }
}

fn part_names(first: &Files) -> Vec<String> {
    let Some(names) = first.get(PARTS_KEY) else {
        return Vec::new();
    };
    String::from_utf8_lossy(&names.0)
        .lines()
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use axum::Router;
    use http::{Method, StatusCode, Uri};

    use super::*;
    use crate::cluster::stub_client;

    /// Returns a client whose API server stores objects, and fails after this many writes.
    fn failing_after(writes: usize) -> Client {
        let log = Arc::new(Mutex::new(Vec::<(String, String)>::new()));
        let handler = move |method: Method, uri: Uri, body: String| {
            let mut log = log.lock().unwrap();
            if method == Method::PATCH {
                if log.len() == writes {
                    return std::future::ready((StatusCode::FORBIDDEN, String::new()));
                }
                log.push((uri.path().to_owned(), body));
            }
            let stored = log.iter().rfind(|(path, _)| path == uri.path());
            // After each write, the namespace is a new one.
            let other = format!(r#"{{"metadata": {{"uid": "uid-{}"}}}}"#, log.len());
            let object = stored.map_or(other, |(_, object)| object.clone());
            std::future::ready((StatusCode::OK, object))
        };
        stub_client(Router::new().fallback(handler))
    }

    #[tokio::test]
    async fn cluster_id_outlasts_its_namespace() {
        let (client, dir) = (failing_after(2), tempfile::tempdir().unwrap());
        let role = ControlPlaneRole::Zone;
        let secret = StateSecret::new(client.clone(), "system", "pod", role, dir.path());
        let first = cluster_id(&client, "system").await.unwrap();
        for content in ["one", "two"] {
            for name in ZONE.required {
                fs::write(dir.path().join(name), content).unwrap();
            }
            assert_eq!(secret.save().await.unwrap(), content.len());
            assert_eq!(cluster_id(&client, "system").await.unwrap(), first);
        }
    }

    #[tokio::test]
    async fn large_backup_survives_interrupted_save() {
        let client = failing_after(3);
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [lost, new] = dirs.each_ref().map(|dir| {
            StateSecret::new(
                client.clone(),
                "system",
                "pod",
                ControlPlaneRole::Zone,
                dir.path(),
            )
        });
        assert!(matches!(
            new.restore().await,
            Err(StateError::Incomplete { .. })
        ));
        let write_backup =
            |byte: u8| fs::write(lost.dir.join(ZONE.backup), vec![byte; PART_BYTES + 1]).unwrap();
        write_backup(1);
        assert_eq!(lost.save().await.unwrap(), 0, "saved without a CA");
        for name in ["ca.crt", "ca.key"] {
            fs::write(lost.dir.join(name), name).unwrap();
        }
        assert_eq!(lost.save().await.unwrap(), PART_BYTES + 1);
        assert_eq!(lost.save().await.unwrap(), 0, "saved without a change");
        let saved = lost.read_files().unwrap();

        write_backup(2);
        assert!(lost.save().await.is_err());
        new.restore().await.unwrap();
        assert!(new.read_files().unwrap() == saved);
        assert!(new.dir.join(AWAITS_CLUSTER_FILE).exists());
    }
}
