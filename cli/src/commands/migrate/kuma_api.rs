//! Reads all resources from the REST API of a running Kuma 2.x.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use reqwest::{Client, StatusCode, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use torii_api_types::resources::ResourceList;
use torii_client::context::RedactedString;
use torii_client::root_cause;
use torii_migrate::check_version;
use torii_migrate::source::KumaDocument;
use torii_resource::format::kubernetes::SYSTEM_NAMESPACE;
use torii_resource::http_path::encode_segment;
use torii_resource::{Access, Scope, registry};
use torii_runtime::settings::is_loopback;

use crate::commands::manifests;
use crate::error::Failure;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The largest page that Kuma serves.
const PAGE_SIZE: usize = 1_000;

/// Selects a running Kuma.
#[derive(Args, Debug)]
pub(crate) struct KumaApiFlags {
    /// URL of Kuma's REST API, e.g. http://localhost:5681. Kuma is only read
    #[arg(long, value_name = "URL")]
    from: Option<Url>,

    /// File with the token of a Kuma admin, which is needed to read secrets from another host
    #[arg(long, value_name = "FILE", requires = "from")]
    from_token_file: Option<PathBuf>,

    /// Certificate of Kuma's REST API or of its CA (PEM) [default: the system's CAs]
    #[arg(long, value_name = "FILE", requires = "from")]
    from_ca_file: Option<PathBuf>,

    /// Kubernetes namespace of Kuma's control plane
    #[arg(long, value_name = "NAMESPACE", default_value = SYSTEM_NAMESPACE)]
    pub(crate) system_namespace: String,
}

impl KumaApiFlags {
    /// Reads all resources, or returns `None` without `--from`.
    pub(crate) async fn read(&self) -> Result<Option<Vec<KumaDocument>>, Failure> {
        let Some(api) = self.client()? else {
            return Ok(None);
        };
        api.read_all(&self.system_namespace).await.map(Some)
    }

    /// Returns `None` without `--from`.
    pub(super) fn client(&self) -> Result<Option<KumaApi>, Failure> {
        let ca = &self.from_ca_file;
        let token = &self.from_token_file;
        let client = |url| KumaApi::new(url, ca.as_deref(), token.as_deref());
        self.from.as_ref().map(client).transpose()
    }
}

/// A client that only reads.
#[derive(Debug)]
pub(super) struct KumaApi {
    client: Client,
    /// Without a trailing slash.
    base: String,
    token: Option<RedactedString>,
}

/// Response to `GET /_resources`.
#[derive(Deserialize)]
struct KindList {
    resources: Vec<KindPath>,
}

#[derive(Deserialize)]
struct KindPath {
    path: String,
    /// `Mesh` or `Global`.
    scope: String,
}

impl KumaApi {
    fn new(url: &Url, ca_file: Option<&Path>, token_file: Option<&Path>) -> Result<Self, Failure> {
        if url.scheme() == "http" && !is_loopback(url.host_str().unwrap_or_default()) {
            return Err(Failure::Usage(format!(
                "invalid URL {url}: private keys would be sent without TLS; use https://, or forward the port to localhost"
            )));
        }
        let client = super::http_client(url, ca_file)?.timeout(REQUEST_TIMEOUT);
        let token = token_file.map(manifests::read).transpose()?;
        Ok(Self {
            client: client.build().map_err(|error| failure(url, &error))?,
            base: url.as_str().trim_end_matches('/').to_owned(),
            token: token.as_deref().map(RedactedString::new),
        })
    }

    /// Returns the resources of every kind that the control plane has, except insights.
    pub(super) async fn read_all(
        &self,
        system_namespace: &str,
    ) -> Result<Vec<KumaDocument>, Failure> {
        let about = self.get::<Value>("/").await?.unwrap_or_default();
        if let Some(version) = about["version"].as_str() {
            check_version(version).map_err(|reason| Failure::Other(format!("--from: {reason}")))?;
        }
        let meshes = self.list("/meshes").await?.ok_or_else(|| {
            Failure::Other(format!(
                "{}/meshes not found; check that this is Kuma's REST API (port 5681 or 5682)",
                self.base
            ))
        })?;
        let listed = self.get::<KindList>("/_resources").await?;
        let is_listed = listed.is_some();
        let mut documents = Vec::new();
        for KindPath { path, scope } in listed.map_or_else(known_kinds, |list| list.resources) {
            if path.ends_with("insights") {
                continue;
            }
            let names = meshes.iter().filter_map(|mesh| mesh["name"].as_str());
            let paths = match scope.as_str() {
                "Mesh" => names
                    .map(|mesh| format!("/meshes/{}/{path}", encode_segment(mesh)))
                    .collect(),
                _ => vec![format!("/{path}")],
            };
            for path in paths {
                let location = format!("{}{path}", self.base);
                let items = self.list(&path).await?;
                if items.is_none() && is_listed {
                    return Err(Failure::Other(format!(
                        "{location} not found; try again when nobody changes Kuma's meshes"
                    )));
                }
                let items = items.into_iter().flatten();
                documents.extend(
                    items.map(|item| KumaDocument::new(location.clone(), item, system_namespace)),
                );
            }
        }
        Ok(documents)
    }

    /// Returns the settings of a zone's control plane, or `null` if Kuma does not have them.
    pub(super) async fn zone_settings(&self, zone: &str) -> Result<Value, Failure> {
        let config = self.get::<Value>("/config").await?.unwrap_or_default();
        if config["mode"] != "global" {
            return Ok(config);
        }
        let path = format!("/zones/{}/_overview", encode_segment(zone));
        let overview = self.get::<Value>(&path).await?.unwrap_or_default();
        let subscriptions = overview["zoneInsight"]["subscriptions"].as_array();
        let latest = subscriptions.and_then(|list| list.last()?["config"].as_str());
        Ok(serde_json::from_str(latest.unwrap_or_default()).unwrap_or_default())
    }

    /// Returns the items of all pages, or `None` if the path does not exist.
    async fn list(&self, path: &str) -> Result<Option<Vec<Value>>, Failure> {
        let mut items = Vec::new();
        loop {
            // The link to the next page may name an address that only Kuma's own host can reach.
            let page = format!("{path}?size={PAGE_SIZE}&offset={}", items.len());
            let Some(page) = self.get::<ResourceList<Value>>(&page).await? else {
                return Ok(None);
            };
            let is_last = page.next.is_none() || page.items.is_empty();
            items.extend(page.items);
            if is_last {
                return Ok(Some(items));
            }
        }
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Failure> {
        let url = format!("{}{path}", self.base);
        let mut request = self.client.get(&url);
        if let Some(token) = &self.token {
            request = request.bearer_auth(token.expose());
        }
        let response = request
            .send()
            .await
            .map_err(|error| failure(&url, &error))?;
        match response.status() {
            StatusCode::OK => response.json().await.map_err(|error| failure(&url, &error)),
            StatusCode::NOT_FOUND => Ok(None),
            status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                Err(Failure::Other(format!(
                    "failed to read {url}: {status}; pass the token of a Kuma admin with --from-token-file"
                )))
            }
            status => Err(Failure::Other(format!("failed to read {url}: {status}"))),
        }
    }
}

/// Returns the kinds to ask for if Kuma is too old to list its own.
fn known_kinds() -> Vec<KindPath> {
    let kinds = registry::kuma_kinds()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access != Access::Internal);
    let paths = kinds.flat_map(|kind| {
        let scope = match kind.scope {
            Scope::Mesh => "Mesh",
            Scope::Global => "Global",
        };
        let paths = kind.aliases.iter().chain([&kind.plural]);
        paths.map(move |path| KindPath {
            path: (*path).to_owned(),
            scope: scope.to_owned(),
        })
    });
    paths.collect()
}

fn failure(url: &impl std::fmt::Display, error: &reqwest::Error) -> Failure {
    Failure::Other(format!("failed to read {url}: {}", root_cause(error)))
}
