//! Reads and writes the Secrets of a mesh's CA and of its rotation.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use torii_client::RestClient;
use torii_global::mesh_ca_rotation::CaPem;
use torii_resource::format::universal;
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::mesh_ca::{self, BuiltinCaConfig, CaDataSource};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey, Stamp};

use crate::error::Failure;

/// The Secrets of a mesh's enabled CA.
pub(super) struct CaSecrets {
    /// Set if the control plane generated the CA.
    pub(super) builtin: Option<BuiltinCaConfig>,
    /// The certificates and the key.
    pub(super) current: [ResourceKey; 2],
    /// Those of the new CA. They exist only during a rotation, and no zone receives them.
    next: [ResourceKey; 2],
}

impl CaSecrets {
    /// Finds the Secrets that the Mesh names.
    pub(super) async fn find(client: &RestClient, mesh: &str) -> Result<Self, Failure> {
        let fail = |reason: &str| Failure::Other(format!("Mesh {mesh}: {reason}"));
        let stored = match client.get(&Mesh::DESCRIPTOR, "", mesh).await {
            Err(error) if error.status() == Some(404) => {
                return Err(fail("not found; see `torii get meshes`"));
            }
            stored => stored?.to_string(),
        };
        let documents =
            universal::parse(&stored, "response").map_err(|error| fail(&error.to_string()))?;
        let spec = documents.into_iter().find_map(|document| {
            let resource = Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            resource.decode::<Mesh>().ok()
        });
        let backend = spec
            .as_ref()
            .and_then(mesh_ca::enabled_backend)
            .ok_or_else(|| fail("mtls.enabledBackend is not set, so it has no CA"))?;
        let ca =
            mesh_ca::parse_backend(mesh, 0, backend).map_err(|error| fail(&error.to_string()))?;
        match (ca.certificate, ca.key) {
            (CaDataSource::Secret(certificates), CaDataSource::Secret(key))
                if certificates != key =>
            {
                let current = [certificates, key];
                Ok(Self {
                    builtin: ca.builtin,
                    next: current.each_ref().map(mesh_ca::next_secret),
                    current,
                })
            }
            _ => Err(fail(
                "mtls.backends[].conf: put the CA's certificates and its key in two Secrets, and refer to them with `secret`",
            )),
        }
    }

    /// Returns the CA in use, and the new one if a rotation is in progress.
    pub(super) async fn read(
        &self,
        client: &RestClient,
    ) -> Result<(CaPem, Option<CaPem>), Failure> {
        let current = read_pair(client, &self.current).await?;
        match read_pair(client, &self.next).await {
            Err(Failure::Client(error)) if error.status() == Some(404) => Ok((current, None)),
            next => Ok((current, Some(next?))),
        }
    }

    /// Replaces the CA in use, and stores `next` if it is given, in one revision. Returns the warnings.
    pub(super) async fn write(
        &self,
        client: &RestClient,
        current: &CaPem,
        next: Option<&CaPem>,
    ) -> Result<Vec<String>, Failure> {
        let mut documents = Vec::new();
        for (key, text) in self
            .current
            .iter()
            .zip([&current.certificates, &current.key])
        {
            let stored = client
                .get(&Secret::DESCRIPTOR, &key.mesh, &key.name)
                .await?;
            documents.push(document(
                key,
                text,
                stored.get("labels").unwrap_or(&json!({})),
            ));
        }
        let texts = next
            .into_iter()
            .flat_map(|next| [&next.certificates, &next.key]);
        let labels = json!({ label::KDS_SYNC: "disabled" });
        documents.extend(
            self.next
                .iter()
                .zip(texts)
                .map(|(key, text)| document(key, text, &labels)),
        );
        let applied = client
            .apply(documents.concat(), |_, field| field.to_owned())
            .await?;
        Ok(applied.warnings)
    }

    /// Ends the rotation. The key goes first, because that alone must not stay behind.
    pub(super) async fn delete_next(&self, client: &RestClient) -> Result<(), Failure> {
        for key in self.next.iter().rev() {
            client
                .delete(&Secret::DESCRIPTOR, &key.mesh, &key.name)
                .await?;
        }
        Ok(())
    }
}

fn document(key: &ResourceKey, text: &str, labels: &Value) -> String {
    let data = STANDARD.encode(text);
    let secret = json!({ "type": "Secret", "mesh": key.mesh, "name": key.name, "labels": labels, "data": data });
    format!("---\n{secret}\n")
}

async fn read_pair(
    client: &RestClient,
    [certificates, key]: &[ResourceKey; 2],
) -> Result<CaPem, Failure> {
    let read = async |key: &ResourceKey| {
        let secret = client
            .get(&Secret::DESCRIPTOR, &key.mesh, &key.name)
            .await?;
        let data = secret["data"]
            .as_str()
            .and_then(|data| STANDARD.decode(data).ok());
        let text = data.and_then(|data| String::from_utf8(data).ok());
        text.ok_or_else(|| Failure::Other(format!("{key}: data is not PEM text")))
    };
    Ok(CaPem {
        certificates: read(certificates).await?,
        key: read(key).await?,
    })
}
