//! Keeps an ACMECertificate for the listeners with the option `torii.io/acme`, and deletes the state
//! of certificates that are gone. Their Secrets are kept, because listeners may still use them.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use torii_reconcile::{BlockedReason, ReconcilePlan, Reconciler};
use torii_resource::edge::{ACME_OPTION, ACMECertificate, ACMEStatus, is_tenant};
use torii_resource::gateway_api::label::TENANT;
use torii_resource::gateway_api::{Gateway, Listener, ListenerSet, NamespacedName};
use torii_resource::kinds::Config;
use torii_resource::labels::Labels;
use torii_resource::meta::label::MANAGED_BY;
use torii_resource::{JsonKind as _, Kind as _, Mode, Resource};
use torii_store::{Change, ResourceChange, View};

use super::job::secret_key;
use super::state::{ACCOUNT_PREFIX, ORDER_PREFIX, account_key, order_key};
use crate::IssuerContext;
use crate::context::{key_of, own_objects, put_object, remove};

/// The value of [`MANAGED_BY`] on a generated certificate.
const GENERATED: &str = "acme-listener";
/// CAs limit new accounts, and accept an external account's key only once. So an account outlasts its
/// certificates, which may be created again.
const MAX_UNUSED_ACCOUNTS: usize = 32;

const CERTIFICATE: &str = ACMECertificate::DESCRIPTOR.name;
const STATUS: &str = ACMEStatus::DESCRIPTOR.name;
const OWNERS: [&str; 2] = [Gateway::DESCRIPTOR.name, ListenerSet::DESCRIPTOR.name];

pub(super) struct AcmeReconciler(pub(super) IssuerContext);

impl Reconciler for AcmeReconciler {
    const NAME: &'static str = "acme";

    fn is_triggered_by(&self, change: &ResourceChange) -> bool {
        let kind = change.key.kind.as_str();
        OWNERS.contains(&kind) || [CERTIFICATE, STATUS].contains(&kind)
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let (mut changes, blocked) = generate(view, &self.0.mode);
        changes.extend(orphans(view, &self.0.mode));
        ReconcilePlan {
            proposal: self.0.proposal(view, changes),
            requeue_at: None,
            blocked,
        }
    }
}

fn listeners(owner: &Resource) -> Vec<Listener> {
    if owner.key.kind.as_str() == Gateway::DESCRIPTOR.name {
        Gateway::decode(&owner.spec).unwrap_or_default().listeners
    } else {
        ListenerSet::decode(&owner.spec)
            .unwrap_or_default()
            .listeners
    }
}

/// Returns the changes to the generated certificates, and the listeners that do not get what they ask for.
fn generate(view: &View, mode: &Mode) -> (Vec<Change>, Vec<BlockedReason>) {
    let certificates = own_objects(view, mode, &[CERTIFICATE]).into_iter();
    let (generated, of_users): (Vec<_>, Vec<_>) =
        certificates.partition(|(_, resource)| resource.label(MANAGED_BY) == Some(GENERATED));
    let taken_names: BTreeSet<_> = of_users.iter().map(|(meta, _)| &meta.name).collect();
    let taken_secrets = of_users.iter().filter_map(|(meta, resource)| {
        Some(secret_key(
            &meta.name.namespace,
            &ACMECertificate::decode(&resource.spec).ok()?,
        ))
    });
    let taken_secrets: BTreeSet<_> = taken_secrets.collect();

    let mut wanted: BTreeMap<NamespacedName, (ACMECertificate, Labels)> = BTreeMap::new();
    let mut blocked = Vec::new();
    for (meta, owner) in own_objects(view, mode, &OWNERS) {
        for listener in listeners(owner) {
            // The resolver reports an invalid option.
            let Some(Ok(asked)) = ACMECertificate::of_listener(&listener) else {
                continue;
            };
            let name = NamespacedName::new(&meta.name.namespace, &asked.secret_name);
            let mut block = |cause: String| {
                let reason = format!("listener {}: {ACME_OPTION}: {cause}", listener.name);
                blocked.push(BlockedReason {
                    resource: Some(owner.key.clone()),
                    reason,
                });
            };
            if taken_secrets.contains(&secret_key(&name.namespace, &asked)) {
                continue;
            }
            if taken_names.contains(&name) {
                block(format!(
                    "ACMECertificate {name} exists and writes another Secret: rename one of them"
                ));
                continue;
            }
            let (spec, labels) = wanted
                .entry(name.clone())
                .or_insert_with(|| (asked.clone(), Labels::from_iter([(MANAGED_BY, GENERATED)])));
            if spec.directory_url() != asked.directory_url() {
                block(format!(
                    "an older listener orders Secret {name} from another CA: use the same CA, or another Secret"
                ));
            }
            spec.dns_names.extend(asked.dns_names);
            spec.dns_names.sort();
            spec.dns_names.dedup();
            if is_tenant(owner) {
                labels.insert(TENANT, "true");
            }
        }
    }

    let unwanted = generated
        .iter()
        .filter(|(meta, _)| !wanted.contains_key(&meta.name));
    let mut changes: Vec<_> = unwanted.map(|(_, resource)| remove(resource)).collect();
    changes.extend(wanted.into_iter().filter_map(|(name, (spec, labels))| {
        put_object::<ACMECertificate>(view, mode, &name, labels, &spec)
    }));
    (changes, blocked)
}

/// Returns the deletions of the statuses, orders and accounts that no certificate needs.
fn orphans(view: &View, mode: &Mode) -> Vec<Change> {
    let mut needed = BTreeSet::new();
    for (meta, resource) in own_objects(view, mode, &[CERTIFICATE]) {
        needed.extend([key_of::<ACMEStatus>(&meta.name), order_key(&meta.name)]);
        let spec = ACMECertificate::decode(&resource.spec);
        needed.extend(spec.map(|spec| account_key(&spec.account_id(&meta.name.namespace))));
    }
    let configs = |prefix: &'static str| {
        let all = view.list(Config::DESCRIPTOR.name).map(|config| &**config);
        all.filter(move |config| config.key.name.starts_with(prefix))
    };
    let is_unused = |resource: &&Resource| !needed.contains(&resource.key);
    let mut accounts: Vec<_> = configs(ACCOUNT_PREFIX).filter(is_unused).collect();
    accounts.sort_by_key(|account| account.created.revision);
    accounts.truncate(accounts.len().saturating_sub(MAX_UNUSED_ACCOUNTS));
    let statuses = own_objects(view, mode, &[STATUS])
        .into_iter()
        .map(|(_, status)| status);
    let others = statuses.chain(configs(ORDER_PREFIX)).filter(is_unused);
    others.chain(accounts).map(remove).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::Stamp;
    use torii_resource::meta::label::{CLUSTER, ORIGIN};
    use torii_store::Op;

    use super::*;
    use crate::testing::object;

    fn zone() -> Mode {
        Mode::Zone("east".to_owned())
    }

    fn owner(kind: &str, name: &str, labels: &[(&str, &str)], hostname: &str) -> Resource {
        let tls =
            json!({"certificateRefs": [{"name": "tls"}], "options": {ACME_OPTION: "letsencrypt"}});
        let listener = json!({"name": "https", "hostname": hostname, "port": 443, "protocol": "HTTPS", "tls": tls});
        object(kind, name, labels, &json!({"listeners": [listener]}))
    }

    fn written(change: &Change) -> Resource {
        let Op::Put { labels, spec, .. } = change.op.clone() else {
            panic!("{:?} is deleted", change.key);
        };
        let (created, modified) = (Stamp::default(), Stamp::default());
        Resource {
            key: change.key.clone(),
            labels,
            spec,
            created,
            modified,
        }
    }

    #[test]
    fn listeners_of_one_secret_share_certificate() {
        let owners = [
            owner("Gateway", "edge.shop", &[(CLUSTER, "a")], "b.test"),
            owner("ListenerSet", "more.shop", &[(TENANT, "true")], "a.test"),
            owner("Gateway", "edge.bank", &[], "c.test"),
            owner(
                "Gateway",
                "copy.shop_global",
                &[(ORIGIN, "global")],
                "d.test",
            ),
            owner("Gateway", "wildcard.shop", &[], "*.e.test"),
        ];
        let (changes, blocked) = generate(&View::from_iter(owners.clone()), &zone());
        assert_eq!(blocked, []);
        let [bank, shop] = <[_; 2]>::try_from(Vec::from_iter(changes.iter().map(written))).unwrap();
        assert_eq!((&*bank.key.name, &*shop.key.name), ("tls.bank", "tls.shop"));
        assert_eq!(
            ACMECertificate::parse(&shop).unwrap().dns_names,
            ["a.test", "b.test"]
        );
        assert!(is_tenant(&shop) && !is_tenant(&bank));
        // torii-kube deletes the resources with this label that have no object.
        assert_eq!(shop.label(CLUSTER), None);

        let stored = owners.into_iter().chain([bank, shop.clone()]);
        assert_eq!(generate(&View::from_iter(stored), &zone()).0, []);
        assert_eq!(
            generate(&View::from_iter([shop.clone()]), &zone()).0,
            [remove(&shop)]
        );
    }

    #[test]
    fn certificate_of_user_is_left_alone() {
        for (name, secret, blocked_count) in [
            ("tls.shop", "tls", 0),
            ("own.shop", "tls", 0),
            ("tls.shop", "other", 1),
        ] {
            let certificate = object(CERTIFICATE, name, &[], &json!({"secretName": secret}));
            let view = View::from_iter([certificate, owner("Gateway", "edge.shop", &[], "a.test")]);
            let (changes, blocked) = generate(&view, &Mode::Global);
            assert_eq!(
                (changes.len(), blocked.len()),
                (0, blocked_count),
                "{name} {secret}"
            );
        }
    }

    #[test]
    fn state_is_deleted_with_its_certificate() {
        let empty = |kind, name: &str, labels| object(kind, name, labels, &json!({}));
        let used_account = account_key(&ACMECertificate::default().account_id("shop"));
        let mut stored = vec![
            empty(CERTIFICATE, "kept.shop", &[]),
            empty(STATUS, "kept.shop", &[]),
            empty(STATUS, "gone.shop", &[]),
            empty(STATUS, "copy.shop_global", &[(ORIGIN, "global")]),
            empty("Config", "torii-acme-order-kept.shop", &[]),
            empty("Config", "torii-acme-order-gone.shop", &[]),
            empty("Config", &used_account.name, &[]),
            empty("Config", "kuma-cluster-id", &[]),
        ];
        stored.extend(
            (0..=MAX_UNUSED_ACCOUNTS)
                .map(|index| empty("Config", &format!("{ACCOUNT_PREFIX}x{index}"), &[])),
        );
        let deleted = orphans(&View::from_iter(stored), &zone());
        assert_eq!(
            Vec::from_iter(deleted.iter().map(|change| &*change.key.name)),
            [
                "gone.shop",
                "torii-acme-order-gone.shop",
                "torii-acme-account-x0"
            ]
        );
    }
}
