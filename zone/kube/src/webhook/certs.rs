//! Webhook CA and serving certificate. All replicas share the CA, which the API server trusts
//! through `caBundle`.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::core::v1::Secret;
use kube::core::{ApiResource, DynamicObject};
use kube::{Api, Client};
use rustls::ServerConfig;
use serde_json::Value;
use torii_auth::tls::{Ca, ClientAuth, PERMANENT, TlsError, TlsIdentity, server_config};
use torii_runtime::clock;

use crate::cluster::{ApiError, post_params};

/// Secret with the webhook CA, in the control plane's namespace.
const SECRET_NAME: &str = "torii-kube-webhook";
const CA_CERT_KEY: &str = "ca.crt";
const CA_PRIVATE_KEY: &str = "ca.key";

/// Error from setting up the webhook's certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WebhookCertError {
    /// The CA Secret cannot be read or created.
    #[error("failed to get or create webhook CA Secret {SECRET_NAME}: {0}")]
    Secret(#[from] ApiError),
    /// The CA is invalid, or cannot issue a certificate.
    #[error("invalid webhook CA: {0}. Delete Secret {SECRET_NAME} to generate a new one")]
    Tls(#[from] TlsError),
    /// The Secret lacks this key.
    #[error("{0} not found in Secret {SECRET_NAME}. Delete the Secret to generate a new one")]
    MissingKey(&'static str),
}

/// The webhook CA certificate and this replica's serving certificate.
pub(crate) struct WebhookCerts {
    /// PEM-encoded CA certificate.
    pub(crate) ca_pem: String,
    /// TLS configuration of the webhook server.
    pub(crate) tls: Arc<ServerConfig>,
}

impl WebhookCerts {
    /// Loads the CA from its Secret, creating it if necessary, and issues a serving certificate.
    pub(crate) async fn load_or_create(
        client: &Client,
        namespace: &str,
        service: &str,
    ) -> Result<Self, WebhookCertError> {
        let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
        let secret = match secrets.get_opt(SECRET_NAME).await.map_err(ApiError::from)? {
            Some(secret) => secret,
            None => {
                let new = generate_ca_secret(namespace)?;
                match secrets.create(&post_params(), &new).await {
                    // Another replica created it first.
                    Err(kube::Error::Api(status)) if status.is_already_exists() => {
                        secrets.get(SECRET_NAME).await
                    }
                    created => created,
                }
                .map_err(ApiError::from)?
            }
        };
        let text = |key: &'static str| {
            let data = secret.data.as_ref().and_then(|data| data.get(key));
            let text = data.and_then(|data| String::from_utf8(data.0.clone()).ok());
            text.ok_or(WebhookCertError::MissingKey(key))
        };
        let ca = Ca::from_pem(&text(CA_CERT_KEY)?, &text(CA_PRIVATE_KEY)?)?;
        let names = [
            format!("{service}.{namespace}.svc"),
            format!("{service}.{namespace}"),
            service.to_owned(),
        ];
        let issued = ca.issue(
            "Torii webhook",
            names.iter().map(String::as_str),
            PERMANENT,
            clock::now(),
        )?;
        let identity =
            TlsIdentity::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes())?;
        Ok(Self {
            ca_pem: ca.certificate_pem().to_owned(),
            tls: server_config(identity, ClientAuth::None)?,
        })
    }
}

fn generate_ca_secret(namespace: &str) -> Result<Secret, TlsError> {
    let ca = Ca::generate("Torii webhook CA", clock::now())?;
    let data = [
        (CA_CERT_KEY, ca.certificate_pem().to_owned()),
        (CA_PRIVATE_KEY, ca.key_pem()),
    ];
    let mut secret = Secret {
        data: Some(
            data.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())))
                .into(),
        ),
        ..Secret::default()
    };
    secret.metadata.name = Some(SECRET_NAME.to_owned());
    secret.metadata.namespace = Some(namespace.to_owned());
    Ok(secret)
}

/// Sets `caBundle` in the validating and mutating webhook configurations called `name`, if it
/// differs.
pub(crate) async fn update_ca_bundle(
    client: &Client,
    name: &str,
    ca_pem: &str,
) -> Result<(), ApiError> {
    // Untyped, because an update must keep the fields that a newer API server has added.
    let validating = ApiResource::erase::<ValidatingWebhookConfiguration>(&());
    let mutating = ApiResource::erase::<MutatingWebhookConfiguration>(&());
    for resource in [validating, mutating] {
        let api = Api::<DynamicObject>::all_with(client.clone(), &resource);
        let kind = resource.kind;
        let Some(mut configuration) = api.get_opt(name).await? else {
            tracing::debug!(kind, name, "webhook configuration not found; skipping");
            continue;
        };
        if let Some(updated) = with_ca_bundle(&configuration.data, ca_pem) {
            configuration.data = updated;
            api.replace(name, &post_params(), &configuration).await?;
            tracing::info!(kind, name, "updated webhook caBundle");
        }
    }
    Ok(())
}

/// Returns the configuration with this CA in all of its webhooks, or `None` if nothing changes.
fn with_ca_bundle(configuration: &Value, ca_pem: &str) -> Option<Value> {
    let mut updated = configuration.clone();
    let bundle = Value::from(BASE64.encode(ca_pem));
    let webhooks = updated.get_mut("webhooks").and_then(Value::as_array_mut);
    for webhook in webhooks.into_iter().flatten() {
        webhook["clientConfig"]["caBundle"] = bundle.clone();
    }
    (updated != *configuration).then_some(updated)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ca_bundle_is_updated_only_when_different() {
        let webhooks = |bundle: &str| json!({ "webhooks": [{ "name": "a", "clientConfig": { "caBundle": bundle, "url": "x" } }] });
        let updated = with_ca_bundle(&webhooks(""), "pem").unwrap();
        assert_eq!(updated, webhooks("cGVt"));
        assert_eq!(with_ca_bundle(&updated, "pem"), None);
        assert_eq!(with_ca_bundle(&json!({}), "pem"), None);
    }
}
