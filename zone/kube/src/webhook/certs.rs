//! By what the API server knows the webhook: an authority of its own, which all replicas share.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::core::v1::Secret;
use rustls::ServerConfig;
use serde_json::Value;
use torii_auth::tls::{Ca, ClientAuth, TlsError, TlsIdentity, server_config};
use torii_auth::token::TEN_YEARS;
use torii_runtime::clock;

use crate::api::{ApiError, ClusterApi, Collection};

/// The Secret with the authority, in the namespace of the control plane.
const SECRET: &str = "torii-kube-webhook";
const CERTIFICATE: &str = "ca.crt";
const KEY: &str = "ca.key";

/// Why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WebhookCertError {
    /// The Secret.
    #[error("the Secret {SECRET} of the webhook's authority: {0}")]
    Secret(#[from] ApiError),
    /// Authority that cannot be read from it, or certificate that cannot be made with it.
    #[error("the webhook's authority: {0}; delete the Secret {SECRET} for a new one")]
    Tls(#[from] TlsError),
    /// Entry that the Secret does not have.
    #[error("the Secret {SECRET} has no {0}: delete it, and a new one is made")]
    Half(&'static str),
}

impl WebhookCertError {
    /// Whether another try may go better.
    pub(crate) fn may_pass(&self) -> bool {
        match self {
            Self::Secret(error @ (ApiError::Refused(_) | ApiError::Peer(_))) => !error.is_final(),
            _ => false,
        }
    }
}

/// The authority, and a certificate of this replica's.
pub(crate) struct WebhookCerts {
    /// PEM of the authority's certificate.
    pub(crate) authority: String,
    /// TLS of the port.
    pub(crate) tls: Arc<ServerConfig>,
}

impl WebhookCerts {
    /// Reads the authority of the cluster; the first replica makes it.
    pub(crate) async fn establish(
        api: &ClusterApi,
        namespace: &str,
        service: &str,
    ) -> Result<Self, WebhookCertError> {
        let secrets = Collection::of::<Secret>(Some(namespace));
        let secret = match api.get::<Secret>(&secrets, SECRET).await? {
            Some(secret) => secret,
            None => match api
                .put::<Secret>(&secrets, SECRET, &made(namespace)?, false)
                .await
            {
                // Another replica was faster.
                Err(error) if error.is_conflict() => api
                    .get(&secrets, SECRET)
                    .await?
                    .ok_or(WebhookCertError::Half(CERTIFICATE))?,
                made => made?,
            },
        };
        let text = |key: &'static str| {
            let data = secret.data.as_ref().and_then(|data| data.get(key));
            let text = data.and_then(|data| String::from_utf8(data.0.clone()).ok());
            text.ok_or(WebhookCertError::Half(key))
        };
        let ca = Ca::from_pem(&text(CERTIFICATE)?, &text(KEY)?)?;
        let names = [
            format!("{service}.{namespace}.svc"),
            format!("{service}.{namespace}"),
            service.to_owned(),
        ];
        let issued = ca.issue(
            "Torii webhook",
            names.iter().map(String::as_str),
            TEN_YEARS,
            clock::now(),
        )?;
        let identity =
            TlsIdentity::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes())?;
        Ok(Self {
            authority: ca.certificate_pem().to_owned(),
            tls: server_config(identity, ClientAuth::None)?,
        })
    }
}

fn made(namespace: &str) -> Result<Secret, TlsError> {
    let ca = Ca::generate("Torii webhook CA", clock::now())?;
    let data = [
        (CERTIFICATE, ca.certificate_pem().to_owned()),
        (KEY, ca.key_pem()),
    ];
    let mut secret = Secret {
        data: Some(
            data.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())))
                .into(),
        ),
        ..Secret::default()
    };
    secret.metadata.name = Some(SECRET.to_owned());
    secret.metadata.namespace = Some(namespace.to_owned());
    Ok(secret)
}

/// Tells the API server whom to trust as the webhook, if it does not know yet: in both sorts of configurations of this name.
pub(crate) async fn announce(
    api: &ClusterApi,
    name: &str,
    authority: &str,
) -> Result<(), ApiError> {
    let judging = Collection::of::<ValidatingWebhookConfiguration>(None);
    let changing = Collection::of::<MutatingWebhookConfiguration>(None);
    for collection in [judging, changing] {
        let Some(configuration) = api.get::<Value>(&collection, name).await? else {
            tracing::debug!(
                ?collection,
                name,
                "there is no such configuration: nobody asks the webhook for it"
            );
            continue;
        };
        if let Some(news) = trusting(&configuration, authority) {
            api.put::<Value>(&collection, name, &news, true).await?;
            tracing::info!(?collection, name, "the API server knows the webhook");
        }
    }
    Ok(())
}

/// The configuration with this authority in each of its webhooks; `None`: it is there.
fn trusting(configuration: &Value, authority: &str) -> Option<Value> {
    let mut news = configuration.clone();
    let bundle = Value::from(BASE64.encode(authority));
    let webhooks = news.get_mut("webhooks").and_then(Value::as_array_mut);
    for webhook in webhooks.into_iter().flatten() {
        webhook["clientConfig"]["caBundle"] = bundle.clone();
    }
    (news != *configuration).then_some(news)
}

#[cfg(test)]
mod tests {
    use kube::core::response::Status;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_api_server_that_fails_for_a_moment_is_asked_again() {
        let refused = |code| {
            let status = Status::failure("no", "").with_code(code);
            WebhookCertError::Secret(ApiError::Refused(Box::new(status)))
        };
        assert!(refused(500).may_pass());
        assert!(!refused(403).may_pass(), "who has no right gets none so");
        assert!(!WebhookCertError::Half(KEY).may_pass());
    }

    #[test]
    fn a_configuration_is_written_only_when_it_trusts_somebody_else() {
        let webhooks = |bundle: &str| json!({ "webhooks": [{ "name": "a", "clientConfig": { "caBundle": bundle, "url": "x" } }] });
        let news = trusting(&webhooks(""), "pem").unwrap();
        assert_eq!(news, webhooks("cGVt"));
        assert_eq!(trusting(&news, "pem"), None);
        assert_eq!(trusting(&json!({}), "pem"), None);
    }
}
