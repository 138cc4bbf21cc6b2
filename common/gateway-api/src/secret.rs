//! Parses TLSSecrets. All users of a Secret share one copy of its certificate.

use std::sync::Arc;

use torii_ir::tls::ServerCertificate;
use torii_resource::gateway_api as api;
use torii_resource::{JsonKind as _, Resource};

use crate::model::ResolvedCertificate;
use crate::objects::ApiObject;

/// The certificate of a Secret, and that of its last known good version.
#[derive(Clone, Debug)]
pub(crate) struct ParsedCertificate {
    pub(crate) current: Result<Arc<ResolvedCertificate>, String>,
    pub(crate) previous: Option<Arc<ResolvedCertificate>>,
}

/// A Secret, as a server and as a client certificate.
#[derive(Debug)]
pub(crate) struct ParsedSecret {
    pub(crate) server: ParsedCertificate,
    pub(crate) client: ParsedCertificate,
}

impl ParsedSecret {
    pub(crate) fn parse(
        secret: ApiObject<api::TLSSecret>,
        last_known_good: Option<&[u8]>,
    ) -> ApiObject<Self> {
        let previous = last_known_good.and_then(|spec| api::TLSSecret::decode(spec).ok());
        let resolve = |certificate: ServerCertificate| {
            Arc::new(ResolvedCertificate {
                source: secret.field("spec"),
                secret: secret.meta.name.clone(),
                certificate,
                server_name: None,
            })
        };
        let parse_with =
            |parse: fn(&api::TLSSecret) -> Result<ServerCertificate, String>| ParsedCertificate {
                current: parse(&secret.spec).map(resolve),
                previous: previous
                    .as_ref()
                    .and_then(|spec| parse(spec).ok())
                    .map(resolve),
            };
        let mut server = parse_with(server_certificate);
        // A server certificate passes every check of a client certificate.
        let client = if server.current.is_ok() {
            server.clone()
        } else {
            parse_with(client_certificate)
        };
        if let (Ok(current), Some(previous)) = (&server.current, &server.previous)
            && let Err(reason) = current.certificate.check_dates(&previous.certificate)
        {
            server.current = Err(reason);
        }
        ApiObject {
            meta: secret.meta,
            resource: secret.resource,
            spec: Self { server, client },
            unknown: secret.unknown,
        }
    }
}

/// Parses a Secret for a listener.
///
/// # Errors
/// See [`ServerCertificate::parse_pair`].
pub fn server_certificate(secret: &api::TLSSecret) -> Result<ServerCertificate, String> {
    ServerCertificate::parse_pair(secret.certificate.as_bytes(), secret.key.as_bytes())
}

fn client_certificate(secret: &api::TLSSecret) -> Result<ServerCertificate, String> {
    let parsed =
        ServerCertificate::parse_client(secret.certificate.as_bytes(), secret.key.as_bytes());
    parsed.map_err(|(_, reason)| reason)
}

/// Returns whether the `previous` version of a TLSSecret is still served because `current` is
/// invalid (decision 013).
pub fn needs_previous_version(previous: &Resource, current: &Resource) -> bool {
    let validity = |secret: &Resource| {
        let spec = api::TLSSecret::decode(&secret.spec).unwrap_or_default();
        [server_certificate, client_certificate].map(|parse| parse(&spec).is_ok())
    };
    let mut uses = validity(previous).into_iter().zip(validity(current));
    uses.any(|(was_valid, is_valid)| was_valid && !is_valid)
}
