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
use torii_global::node_dir::NodeDir;

use crate::commands::join_token::{JoinRole, JoinToken};
use crate::error::Failure;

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
    /// A part of the installation whose REST API has these URLs.
    Joined(JoinRole, Vec<String>),
}

impl Role {
    /// Returns the name of the zone whose control plane runs here.
    pub(super) fn zone(&self) -> Option<&str> {
        match self {
            Self::First(zone) | Self::Joined(JoinRole::Zone(zone), _) => Some(zone),
            Self::Joined(JoinRole::Node(_) | JoinRole::Proxy(_), _) => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::First(zone) => write!(f, "an installation with the zone {zone}"),
            Self::Joined(JoinRole::Zone(name), _) => write!(f, "the zone {name}"),
            Self::Joined(JoinRole::Node(name), _) => write!(f, "the global node {name}"),
            Self::Joined(JoinRole::Proxy(proxy), _) => write!(f, "the proxy {}", proxy.name),
        }
    }
}

/// The settings that later starts need not repeat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Host {
    pub(super) role: Role,
    /// The address of the control planes. A node takes it from its join token instead.
    pub(super) address: IpAddr,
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
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(Failure::Read { path, source }),
            Ok(host) => Ok(Some(host)),
        }
    }

    pub(super) fn save(&self, host: &Host) -> Result<(), Failure> {
        let json = serde_json::to_string_pretty(host);
        let json = json.map_err(|error| Failure::Other(error.to_string()))?;
        self.write(HOST_FILE, &json)
    }

    /// Exchanges the join token for the host's own, and saves that. A node does this itself when it starts.
    pub(super) async fn join(&self, host: &Host, token: &JoinToken) -> Result<(), Failure> {
        // Find out whether the directory is writable while the token is still unused.
        self.write(CA_FILE, &token.ca)?;
        let own = async {
            let file = match &token.role {
                JoinRole::Node(_) => return self.write(TOKEN_FILE, token.token.expose()),
                JoinRole::Zone(_) => TOKEN_FILE.to_owned(),
                JoinRole::Proxy(proxy) => proxy.file(TOKEN_FILE),
            };
            // The connections of a zone or proxy do not use an HTTP proxy either.
            let client = RestClient::via(&token.target()?, &ConnectVia::Direct)?;
            self.write(&file, &client.redeem_join_token().await?)
        };
        own.await.inspect_err(|_| self.remove_own_files())?;
        self.save(host)
    }

    /// Forgets a node that has failed to join, so that another token can be used.
    pub(super) fn remove_if_unused(&self, host: &Host) {
        if matches!(host.role, Role::Joined(JoinRole::Node(_), _))
            && !NodeDir::exists(&self.file("global/node"))
        {
            self.remove_own_files();
        }
    }

    fn remove_own_files(&self) {
        // Some do not exist, and the directories may hold files of the user.
        for name in [HOST_FILE, CA_FILE, TOKEN_FILE] {
            let _ = fs::remove_file(self.file(name));
        }
        let _ = fs::remove_dir(self.file("global"));
        let _ = fs::remove_dir(&self.0);
    }
}
