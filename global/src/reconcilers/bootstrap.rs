//! Creates the initial resources of a new cluster.
//!
//! The first leader commits them in one proposal. Every change requires its key to be absent, so
//! two leaders cannot both succeed.

use jiff::Timestamp;

use torii_api::resources::system_change::{create, create_secret};
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::keys::{KeyError, KeyGenerator, TokenFamily};
use torii_cluster::ca_state::CA_KEY;
use torii_cluster::init::INITIAL_KEY_SERIAL;
use torii_cluster::node_dir::BootstrapSecrets;
use torii_proto::kuma::{mesh::v1alpha1 as mesh, system::v1alpha1 as system};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::kinds::{Config, GlobalSecret, Mesh};
use torii_resource::{Resource, ResourceKey};
use torii_store::{Change, Proposal, ResourceChange, View};

use crate::admission;
use crate::cluster::{CLUSTER_ID, cluster_id};

/// Name of the GlobalSecret that holds the admin token (control-plane-api §8.5).
const ADMIN_TOKEN: &str = "admin-user-token";
const DEFAULT_MESH: &str = "default";

/// Ensures that the cluster has an ID, signing keys, an admin token and the default mesh.
#[derive(Debug)]
pub(crate) struct BootstrapReconciler {
    changes: Vec<Change>,
}

impl BootstrapReconciler {
    /// Creates a single-use reconciler with newly generated keys.
    ///
    /// # Errors
    /// Fails if key generation fails.
    pub(crate) fn new(
        cluster: &str,
        secrets: &BootstrapSecrets,
        generate_key: KeyGenerator,
    ) -> Result<Self, KeyError> {
        let changes = initial_changes(cluster, secrets, generate_key)?;
        Ok(Self { changes })
    }
}

impl Reconciler for BootstrapReconciler {
    const NAME: &'static str = "bootstrap";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        changed.key == ResourceKey::of::<Config>("", CLUSTER_ID)
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        if cluster_id(view).is_some() {
            return ReconcilePlan::default();
        }
        let proposal = Proposal {
            changes: self.changes.clone(),
            ..Proposal::default()
        };
        ReconcilePlan {
            proposal,
            ..ReconcilePlan::default()
        }
    }
}

fn initial_changes(
    cluster: &str,
    secrets: &BootstrapSecrets,
    generate_key: KeyGenerator,
) -> Result<Vec<Change>, KeyError> {
    let zone_key = generate_key()?.to_pem()?;
    let config = system::Config {
        config: cluster.to_owned(),
    };
    let admin_token = ResourceKey::of::<GlobalSecret>("", ADMIN_TOKEN);
    let default = mesh::Mesh::default();
    let mut changes = vec![
        create(Resource::new::<Config>("", CLUSTER_ID, &config)),
        create_secret(TokenFamily::Zone.signing_key(INITIAL_KEY_SERIAL), &zone_key),
        create_secret(
            TokenFamily::User.signing_key(INITIAL_KEY_SERIAL),
            &secrets.user_signing_key,
        ),
        create_secret(admin_token, &secrets.admin_token),
        create_secret(ResourceKey::of::<GlobalSecret>("", CA_KEY), &secrets.ca_key),
        create(Resource::new::<Mesh>("", DEFAULT_MESH, &default)),
    ];
    changes.extend(
        TokenRecord::for_admin_token(&secrets.admin_token, "")
            .map(|token| torii_api::tokens::token_records::to_change(&token)),
    );
    // The store is empty, so no resource exists yet.
    changes.extend(admission::mesh_defaults::create_defaults(
        DEFAULT_MESH,
        &default,
        generate_key,
        |_| false,
    )?);
    Ok(changes)
}
