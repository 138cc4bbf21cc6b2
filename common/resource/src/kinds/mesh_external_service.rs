//! MeshExternalService: a service outside the mesh (targetref §5.2).

mod validate;

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::kinds::mesh_service::check_name;
use crate::kinds::mesh_tls::MeshTlsVersions;
use crate::validation::{check_root, check_spec};
use crate::violation::Violations;

/// The MeshExternalService kind.
#[derive(Debug)]
pub struct MeshExternalService;

impl JsonKind for MeshExternalService {
    type Spec = MeshExternalServiceSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshExternalService",
        "meshexternalservices",
        &["extsvc"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| {
            check_name(context, checker);
            validate::check(spec, &mut checker.at("spec"));
        })
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| validate::check_strict(spec, checker))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| validate::warn(spec, checker))
    }
}

/// A service outside the mesh, with its endpoints and TLS settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshExternalServiceSpec {
    /// How clients address the service. Required.
    pub r#match: ExternalMatch,
    /// A plugin that provides the endpoints. Torii has no such plugins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extension: Option<ExternalExtension>,
    /// The addresses that receive the traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<ExternalAddress>,
    /// TLS origination.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<ExternalTls>,
}

/// How clients address a MeshExternalService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct ExternalMatch {
    /// Where the service's hostnames come from.
    pub r#type: ExternalMatchType,
    /// The port that clients use, from 1 to 65535.
    pub port: u32,
    /// The protocol of the traffic.
    pub protocol: ExternalProtocol,
}

/// The source of a MeshExternalService's hostnames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ExternalMatchType {
    /// The HostnameGenerators that select the service.
    #[default]
    #[serde(alias = "")]
    HostnameGenerator,
}

/// The protocol of a MeshExternalService.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ExternalProtocol {
    /// Opaque bytes.
    #[default]
    Tcp,
    /// gRPC.
    Grpc,
    /// HTTP/1.1.
    Http,
    /// HTTP/2.
    Http2,
}

/// A plugin that provides the endpoints of a MeshExternalService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct ExternalExtension {
    /// Name of the plugin.
    pub r#type: String,
    /// The plugin's configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<serde_json::Value>,
}

/// An endpoint of a MeshExternalService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct ExternalAddress {
    /// An IP address or a DNS name.
    pub address: String,
    /// From 1 to 65535.
    pub port: u32,
    /// From 0, the default, to 128. An endpoint gets traffic when those with lower values are
    /// unhealthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
}

/// TLS from the proxy to a MeshExternalService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ExternalTls {
    /// Whether the proxy originates TLS.
    pub enabled: bool,
    /// The allowed protocol versions. `TLSAuto` means 1.2 for `min` and 1.3 for `max`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<MeshTlsVersions>,
    /// Whether the server may renegotiate the session.
    pub allow_renegotiation: bool,
    /// How the server is verified, and the client's certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verification: Option<ExternalVerification>,
}

/// The certificates of a connection to a MeshExternalService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ExternalVerification {
    /// Which checks are skipped.
    pub mode: ExternalVerificationMode,
    /// The SNI, and a name that the server's certificate may have. Defaults to the address of the
    /// first endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Further names that the server's certificate may have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub subject_alt_names: Vec<ExternalSan>,
    /// The trusted CA certificates. Defaults to the trust store of the proxy's host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_cert: Option<ExternalDataSource>,
    /// The certificate that the proxy presents. Requires `clientKey`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_cert: Option<ExternalDataSource>,
    /// The private key of `clientCert`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<ExternalDataSource>,
}

/// The checks of a server's certificate that are skipped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ExternalVerificationMode {
    /// None.
    #[default]
    #[serde(alias = "")]
    Secured,
    /// The check of its names. `serverName` is ignored.
    #[serde(rename = "SkipSAN")]
    SkipSan,
    /// All, because names mean nothing without a trusted issuer.
    #[serde(rename = "SkipCA")]
    SkipCa,
    /// All. `serverName` and the client certificate are ignored.
    SkipAll,
}

/// A DNS name or IP address that a server's certificate may have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct ExternalSan {
    /// How the value is compared.
    pub r#type: ExternalSanType,
    /// The name, or its prefix.
    pub value: String,
}

/// How an [`ExternalSan`] is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ExternalSanType {
    /// The whole name.
    #[default]
    Exact,
    /// The start of the name.
    Prefix,
}

/// PEM data. The first field that is set is used.
#[derive(Clone, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ExternalDataSource {
    /// The name of a Secret in the same mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The data in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inline: Option<String>,
    /// The data as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inline_string: Option<String>,
}

impl ExternalDataSource {
    /// Converts to the form that other kinds use. It has no type if no field is set or `inline` is
    /// not base64.
    pub fn to_proto(&self) -> DataSource {
        let r#type = match (&self.secret, &self.inline, &self.inline_string) {
            (Some(name), ..) => Some(Type::Secret(name.clone())),
            (_, Some(text), _) => BASE64.decode(text).ok().map(Type::Inline),
            (.., text) => text.clone().map(Type::InlineString),
        };
        DataSource { r#type }
    }
}

impl fmt::Debug for ExternalDataSource {
    /// Omits inline data, which can be a private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("ExternalDataSource");
        fields.field("secret", &self.secret).finish_non_exhaustive()
    }
}
