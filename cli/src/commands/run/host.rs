//! What a host is, and the directory that holds its state.

use std::fmt;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use torii_auth::tls::write_private;
use torii_client::{ConnectVia, RestClient};
use torii_cluster::node_dir::NodeDir;

use crate::commands::join_token::{JoinRole, JoinToken};
use crate::error::Failure;

/// What a first start creates, besides the context file.
const OWN_FILES: [&str; 7] = [
    HOST_FILE, CA_FILE, TOKEN_FILE, "global", "zone", "proxies", "local-ca",
];
const HOST_FILE: &str = "host.json";
/// The CA of the control plane that the host has joined.
pub(super) const CA_FILE: &str = "ca.crt";
/// The zone's token, or a node's join token.
pub(super) const TOKEN_FILE: &str = "token";

/// What runs on a host. It is fixed by the first start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Role {
    /// The first global node, and the zone with this name.
    First(String),
    /// A part of another host's installation.
    Joined(JoinRole),
}

impl Role {
    /// Returns the name of the zone whose control plane runs here.
    pub(super) fn zone(&self) -> Option<&str> {
        match self {
            Self::First(zone) | Self::Joined(JoinRole::Zone(zone)) => Some(zone),
            Self::Joined(JoinRole::Node(_) | JoinRole::Proxy(_)) => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::First(zone) => write!(f, "an installation with the zone {zone}"),
            Self::Joined(JoinRole::Zone(name)) => write!(f, "the zone {name}"),
            Self::Joined(JoinRole::Node(name)) => write!(f, "the global node {name}"),
            Self::Joined(JoinRole::Proxy(proxy)) => write!(f, "the proxy {}", proxy.name),
        }
    }
}

/// The settings that later starts need not repeat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Host {
    pub(super) role: Role,
    /// The address of the control planes. A node takes it from its join token instead.
    pub(super) address: IpAddr,
    /// The URLs of the control plane that the host has joined.
    pub(super) joined: Vec<String>,
    /// The ID of the join token that it has used last.
    pub(super) join_token_id: Option<String>,
}

/// The data directory, as an absolute path.
#[derive(Clone, Debug)]
pub(super) struct DataDir(PathBuf);

impl DataDir {
    pub(super) fn new(path: &Path) -> Result<Self, Failure> {
        let absolute = std::path::absolute(path).map(Self);
        absolute.map_err(|error| Failure::Usage(format!("--data-dir: {error}")))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Writes a file that only its owner can read, and creates its directories.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.file(name);
        let mut builder = fs::DirBuilder::new();
        let created = builder.recursive(true).mode(0o700);
        let created = created.create(path.parent().unwrap_or(&self.0));
        let written = created.and_then(|()| write_private(&path, text.as_bytes()));
        written.map_err(|error| {
            let path = path.display();
            Failure::Other(format!(
                "failed to write {path}: {error}; choose another --data-dir"
            ))
        })
    }

    /// Returns the settings of the previous start, if there was one.
    pub(super) fn load(&self) -> Result<Option<Host>, Failure> {
        let path = self.file(HOST_FILE);
        let host = fs::read(&path).and_then(|json| Ok(serde_json::from_slice(&json)?));
        match host {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                match OWN_FILES.iter().find(|name| self.file(name).exists()) {
                    Some(name) => Err(Failure::Usage(format!(
                        "{} exists, but not from `torii run`: choose another --data-dir",
                        self.file(name).display()
                    ))),
                    None => Ok(None),
                }
            }
            Err(source) => Err(Failure::Read { path, source }),
            Ok(host) => Ok(Some(host)),
        }
    }

    pub(super) fn save(&self, host: &Host) -> Result<(), Failure> {
        let json = serde_json::to_string_pretty(host)
            .map_err(|error| Failure::Other(error.to_string()))?;
        self.write(HOST_FILE, &json)
    }

    /// Exchanges the join token for the host's own, and saves that. A node does this itself when it starts.
    pub(super) async fn join(&self, host: &mut Host, token: &JoinToken) -> Result<(), Failure> {
        // Find out whether the directory is writable while the token is still unused.
        self.save(host)?;
        // The connections of a zone or proxy do not use an HTTP proxy either.
        let client = RestClient::via(&token.target()?, &ConnectVia::Direct)?;
        match &token.role {
            JoinRole::Node(_) => self.write(TOKEN_FILE, token.token.expose())?,
            JoinRole::Zone(_) => self.write(TOKEN_FILE, &client.redeem_join_token().await?)?,
            JoinRole::Proxy(proxy) => {
                self.write(&proxy.file(TOKEN_FILE), &client.redeem_join_token().await?)?;
            }
        }
        self.write(CA_FILE, &token.ca)?;
        (host.joined, host.join_token_id) = (token.addresses.clone(), token.id());
        self.save(host)
    }

    /// Undoes a first start that has failed before the host could hold anything of value.
    pub(super) fn remove_if_unused(&self, host: &Host) {
        let is_used = match host.role {
            // The zone gets its token from the first write to the global node.
            Role::First(_) => self.file(TOKEN_FILE).exists(),
            Role::Joined(JoinRole::Node(_)) => NodeDir::exists(&self.file("global/node")),
            Role::Joined(JoinRole::Zone(_) | JoinRole::Proxy(_)) => host.join_token_id.is_some(),
        };
        if is_used {
            return;
        }
        // Some do not exist, and the directory may hold files of the user.
        for path in OWN_FILES.map(|name| self.file(name)) {
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
        }
        let _ = fs::remove_dir(&self.0);
    }
}
