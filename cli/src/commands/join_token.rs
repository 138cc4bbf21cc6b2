//! `torii generate join-token`, and the format of its tokens.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use torii_api_types::members::JoinTokenRequest;
use torii_api_types::tokens::{HostJoinRequest, JoinGrant};
use torii_client::RestClient;
use torii_client::context::{ConnectionFlags, Context, ControlPlaneTarget, RedactedString};
use torii_cluster::node_dir::ClusterMember;
use torii_resource::duration::DurationArg;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::hostname;
use torii_runtime::settings::is_loopback;

use super::connect;
use super::generate::zone_token::parse_zone_name;
use super::global::init::parse_member;
use super::run::gateways::{self, GatewayProxy};
use super::run::zone_token_request;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};

const PREFIX: &str = "torii-join-";

const EXAMPLES: &str = "\
Examples:
  torii generate join-token zone west                 a zone, with a proxy for each of its gateways
  torii generate join-token node b=10.0.0.2           a further node of the global control plane
  torii generate join-token proxy edge-2 --gateway shop/edge --context local
                                                      a further proxy of a Gateway, in the zone local

On the new host, run `torii run --join-token TOKEN`. A token works once. It carries the addresses and the CA of the
context, and the new host sends nothing to a server without a certificate from that CA.";

/// What a host becomes by joining.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum JoinRole {
    /// The zone with this name.
    Zone(String),
    /// The global node with this name.
    Node(String),
    /// One proxy.
    Proxy(GatewayProxy),
}

/// Everything that a host needs to join.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct JoinToken {
    pub(super) role: JoinRole,
    /// URLs of the control plane's REST API.
    pub(super) addresses: Vec<String>,
    /// The control plane's CA certificates (PEM).
    pub(super) ca: String,
    /// The token that the control plane has signed.
    pub(super) token: RedactedString,
}

impl JoinToken {
    /// Parses what the command has printed. The error does not contain the text.
    pub(super) fn parse(text: &str) -> Result<Self, Failure> {
        let json = text
            .trim()
            .strip_prefix(PREFIX)
            .and_then(|encoded| URL_SAFE_NO_PAD.decode(encoded).ok());
        let token = json
            .and_then(|json| serde_json::from_slice::<Self>(&json).ok())
            .filter(|token| !token.ca.is_empty() && !token.addresses.is_empty());
        token.ok_or_else(|| {
            Failure::Usage(
                "the join token is incomplete or is not one: copy the whole output of `torii generate join-token`"
                    .to_owned(),
            )
        })
    }

    /// Returns the ID of the signed token.
    pub(super) fn id(&self) -> Option<String> {
        torii_auth::token::id(self.token.expose())
    }

    /// Returns the control plane, with this token as the credential.
    pub(super) fn target(&self) -> Result<ControlPlaneTarget, Failure> {
        let context = Context {
            addresses: self.addresses.clone(),
            ca: Some(self.ca.clone()),
            token: Some(self.token.clone()),
            ..Context::default()
        };
        Ok(ControlPlaneTarget::from_context(&context, "".as_ref())?)
    }
}

/// Issue a token with which `torii run` adds a host: a zone, a proxy or a global node
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct GenerateJoinToken {
    #[command(subcommand)]
    role: RoleArgs,
}

#[derive(Debug, Subcommand)]
enum RoleArgs {
    /// Add a zone, with a proxy for each of its gateways
    #[command(after_help = EXAMPLES)]
    Zone {
        /// Name of the zone
        #[arg(value_name = "NAME", value_parser = parse_zone_name)]
        name: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Add a proxy of a Gateway to the zone of the context
    #[command(after_help = EXAMPLES)]
    Proxy {
        /// Name of the proxy
        #[arg(value_name = "NAME", value_parser = parse_proxy_name)]
        name: String,
        /// The Gateway that it serves
        #[arg(long, value_name = "NAMESPACE/NAME")]
        gateway: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Add a node to the global control plane
    #[command(after_help = EXAMPLES)]
    Node {
        /// Node name and the IP address that it will listen on
        #[arg(value_name = "NAME=ADDRESS", value_parser = parse_member)]
        node: ClusterMember,
        #[command(flatten)]
        common: CommonArgs,
    },
}

fn parse_proxy_name(text: &str) -> Result<String, &'static str> {
    let name = hostname::normalize(text).filter(|name| name == text && !name.starts_with('*'));
    name.ok_or("use only lowercase letters, digits, '-' and '.'")
}

#[derive(Args, Debug)]
struct CommonArgs {
    /// Time within which the host must join
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl GenerateJoinToken {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (RoleArgs::Zone { common, .. }
        | RoleArgs::Proxy { common, .. }
        | RoleArgs::Node { common, .. }) = &self.role;
        let target = ControlPlaneTarget::resolve(&common.connection)?;
        if target.ca.is_empty() {
            return Err(Failure::Usage(
                "the context has no CA to put in the token: pass the control plane's ca.crt with --ca-file"
                    .to_owned(),
            ));
        }
        let client = connect(&common.connection, terminal)?;
        let (role, token) = self.role.issue(&client, common.valid_for.to_go()).await?;
        let mut hosts = target.addresses.iter().filter_map(http::Uri::host);
        if hosts.all(is_loopback) {
            error::warn(
                "the control plane listens on loopback, so the token works only on this host. Restart `torii run` with --address set to an address that the new host reaches, and issue another token",
                terminal,
            );
        }
        let token = JoinToken {
            role,
            addresses: target.addresses.iter().map(ToString::to_string).collect(),
            ca: target.ca,
            token: RedactedString::new(&token),
        };
        let json = serde_json::to_vec(&token).map_err(|error| Failure::Other(error.to_string()))?;
        print(&format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json)))?;
        let valid_for = common.valid_for;
        let note = format!("within {valid_for}, run on the new host: torii run --join-token TOKEN");
        error::note(&note, terminal);
        Ok(Exit::Success)
    }
}

impl RoleArgs {
    /// Returns the role and the token that the control plane has signed for it.
    async fn issue(
        &self,
        client: &RestClient,
        valid_for: String,
    ) -> Result<(JoinRole, String), Failure> {
        let (role, grant) = match self {
            Self::Zone { name, .. } => (
                JoinRole::Zone(name.clone()),
                JoinGrant::Zone(zone_token_request(name)),
            ),
            Self::Proxy { name, gateway, .. } => {
                let gateway = NamespacedName::parse(gateway)
                    .unwrap_or_else(|| NamespacedName::new("default", gateway));
                let proxy = gateways::replica(client, &gateway, name).await?;
                let grant = JoinGrant::Dataplane(proxy.token_request());
                (JoinRole::Proxy(proxy), grant)
            }
            Self::Node { node, .. } => {
                let request = JoinTokenRequest {
                    name: node.name.clone(),
                    address: node.address,
                    valid_for,
                };
                let response = client.issue_join_token(&request).await?;
                return Ok((JoinRole::Node(request.name), response.token));
            }
        };
        let request = HostJoinRequest { grant, valid_for };
        Ok((role, client.issue_host_join_token(&request).await?))
    }
}
