//! Founding of a cluster: what its first leader puts into the empty store.
//!
//! Decided here, proposed once; every change expects its key to be absent, so that two leaders cannot both do it.

use jiff::Timestamp;

use torii_api::resources::system_change::{create, create_secret};
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::keys::{KeyError, SigningKey, TokenFamily};
use torii_proto::kuma::{mesh::v1alpha1 as mesh, system::v1alpha1 as system};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::kinds::{Config, GlobalSecret, Mesh};
use torii_resource::{Resource, ResourceKey};
use torii_store::{Change, Proposal, ResourceChange, View};

use crate::cluster::{CA_KEY, CLUSTER_ID, cluster_id};
use crate::init::FIRST;
use crate::node_dir::BootstrapSecrets;
use crate::{admission, zones};

/// Name of the GlobalSecret with the admin's token (control-plane-api §8.5).
const ADMIN_TOKEN: &str = "admin-user-token";
const DEFAULT_MESH: &str = "default";

/// Wants a cluster with an id, keys, a way in and the default mesh.
#[derive(Debug)]
pub(crate) struct BootstrapReconciler {
    first: Vec<Change>,
}

impl BootstrapReconciler {
    /// With new keys, to be used once.
    ///
    /// # Errors
    /// When keys cannot be made.
    pub(crate) fn new(cluster: &str, seed: &BootstrapSecrets) -> Result<Self, KeyError> {
        let first = first_changes(cluster, seed)?;
        Ok(Self { first })
    }
}

impl Reconciler for BootstrapReconciler {
    const NAME: &'static str = "founding";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        changed.key == ResourceKey::of::<Config>("", CLUSTER_ID)
    }

    fn wish(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        if cluster_id(view).is_some() {
            return ReconcilePlan::default();
        }
        let proposal = Proposal {
            changes: self.first.clone(),
            ..Proposal::default()
        };
        ReconcilePlan {
            proposal,
            ..ReconcilePlan::default()
        }
    }
}

fn first_changes(cluster: &str, seed: &BootstrapSecrets) -> Result<Vec<Change>, KeyError> {
    let zone_key = SigningKey::generate()?.to_pem()?;
    let config = system::Config {
        config: cluster.to_owned(),
    };
    let admin_token = ResourceKey::of::<GlobalSecret>("", ADMIN_TOKEN);
    let default = mesh::Mesh::default();
    let mut changes = vec![
        create(Resource::new::<Config>("", CLUSTER_ID, &config)),
        create_secret(TokenFamily::Zone.signing_key(FIRST), &zone_key),
        create_secret(TokenFamily::User.signing_key(FIRST), &seed.user_signing_key),
        create_secret(admin_token, &seed.admin_token),
        create_secret(ResourceKey::of::<GlobalSecret>("", CA_KEY), &seed.ca_key),
        create(Resource::new::<Mesh>("", DEFAULT_MESH, &default)),
        zones::founded(),
    ];
    changes.extend(
        TokenRecord::of_admin(&seed.admin_token, "")
            .map(|token| torii_api::tokens::token_records::recorded(&token)),
    );
    // The store is empty: nothing exists.
    changes.extend(admission::mesh_defaults::created(
        DEFAULT_MESH,
        &default,
        |_| false,
    )?);
    Ok(changes)
}
