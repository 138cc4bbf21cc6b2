//! The accounts and pending orders, which hold private keys.
//!
//! They are Configs. No API serves that kind, and zones receive only the ones with known names.

use std::collections::BTreeMap;

use instant_acme::AccountCredentials;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use torii_proto::kuma::system::v1alpha1::Config as ConfigSpec;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::kinds::Config;
use torii_resource::{Mode, Resource, ResourceKey};
use torii_store::{Change, View};

use crate::context::put;

pub(super) const ACCOUNT_PREFIX: &str = "torii-acme-account-";
pub(super) const ORDER_PREFIX: &str = "torii-acme-order-";

#[derive(Serialize, Deserialize)]
pub(super) struct StoredAccount {
    pub(super) thumbprint: String,
    pub(super) credentials: AccountCredentials,
    /// The email address that the CA has.
    #[serde(default)]
    pub(super) contact: Option<String>,
}

/// An order that the CA has accepted. It is stored before it is finalized, so that the certificate's
/// key cannot be lost.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PendingOrder {
    pub(super) request_id: String,
    /// Of the account that ordered.
    pub(super) thumbprint: String,
    pub(super) url: String,
    pub(super) key_pem: String,
    /// The names that failed in the order before this one, each with the cause.
    #[serde(default)]
    pub(super) left_out: BTreeMap<String, String>,
}

pub(super) fn account_key(account_id: &str) -> ResourceKey {
    ResourceKey::of::<Config>("", &format!("{ACCOUNT_PREFIX}{account_id}"))
}

pub(super) fn order_key(certificate: &NamespacedName) -> ResourceKey {
    ResourceKey::of::<Config>(
        "",
        &format!("{ORDER_PREFIX}{}", certificate.resource_name()),
    )
}

pub(super) fn decode<T: DeserializeOwned>(stored: &Resource) -> Option<T> {
    serde_json::from_str(&stored.decode::<Config>().ok()?.config).ok()
}

pub(super) fn save(
    view: &View,
    mode: &Mode,
    key: &ResourceKey,
    value: &impl Serialize,
) -> Option<Change> {
    let spec = ConfigSpec {
        config: serde_json::to_string(value).ok()?,
    };
    let resource = Resource::new::<Config>("", &key.name, &spec);
    put(view, mode, resource.key, &resource.labels, resource.spec)
}
