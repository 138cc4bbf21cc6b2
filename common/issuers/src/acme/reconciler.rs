//! Keeps an ACMECertificate for the listeners with the option `torii.io/acme` and for the hostnames of
//! routes, and deletes the state of certificates that are gone. Their Secrets are kept, because listeners
//! may still use them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use jiff::Timestamp;
use torii_auth::Validity;
use torii_reconcile::{BlockedReason, ReconcilePlan, Reconciler};
use torii_resource::edge::{ACME_OPTION, ACMECertificate, ACMEStatus, is_tenant};
use torii_resource::gateway_api::label::TENANT;
use torii_resource::gateway_api::{Gateway, Listener, ListenerSet, NamespacedName, TLSSecret};
use torii_resource::kinds::Config;
use torii_resource::labels::Labels;
use torii_resource::meta::label::MANAGED_BY;
use torii_resource::{JsonKind as _, Kind as _, Mode, Resource};
use torii_store::{Change, ResourceChange, View};

use super::backlog::Backlog;
use super::job::{FOR_ROUTES_LABEL, secret_key};
use super::routes;
use super::state::{ACCOUNT_PREFIX, ORDER_PREFIX, account_key, order_key};
use crate::IssuerContext;
use crate::context::{key_of, own_objects, put_object, remove};

/// The value of [`MANAGED_BY`] on a generated certificate.
const GENERATED: &str = "acme-listener";
/// CAs limit new accounts, and accept an external account's key only once. So an account outlasts its
/// certificates, which may be created again.
const MAX_UNUSED_ACCOUNTS: usize = 32;
/// Keeps a proposal small. The controller reconciles again after each.
const MAX_CHANGES: usize = 1_000;

pub(super) const CERTIFICATE: &str = ACMECertificate::DESCRIPTOR.name;
const STATUS: &str = ACMEStatus::DESCRIPTOR.name;
pub(super) const OWNERS: [&str; 2] = [Gateway::DESCRIPTOR.name, ListenerSet::DESCRIPTOR.name];

/// Certificates with their labels, by the Secret that they write.
pub(super) type Certificates = BTreeMap<NamespacedName, (ACMECertificate, Labels)>;

pub(super) struct AcmeReconciler {
    context: IssuerContext,
    /// Whether the last plan depended on routes.
    reads_routes: AtomicBool,
    backlog: Mutex<Backlog>,
}

impl AcmeReconciler {
    pub(super) fn new(context: IssuerContext) -> Self {
        Self {
            context,
            reads_routes: AtomicBool::new(false),
            backlog: Mutex::default(),
        }
    }
}

impl Reconciler for AcmeReconciler {
    const NAME: &'static str = "acme";

    fn is_triggered_by(&self, change: &ResourceChange) -> bool {
        let kind = change.key.kind.as_str();
        OWNERS.contains(&kind)
            || kind == CERTIFICATE
            || self.reads_routes.load(Ordering::Relaxed) && routes::depends_on(change)
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        // Nothing panics under the lock, so poisoning can be ignored.
        let mut backlog = self.backlog.lock().unwrap_or_else(PoisonError::into_inner);
        let Generated {
            mut changes,
            blocked,
            reads_routes,
        } = generate_changed(&mut backlog, view, &self.context.mode);
        self.reads_routes.store(reads_routes, Ordering::Relaxed);
        if backlog.may_have_orphans {
            let deletions = orphans(view, &self.context.mode, now);
            backlog.may_have_orphans = !deletions.is_empty();
            changes.extend(deletions);
        }
        changes.truncate(MAX_CHANGES);
        ReconcilePlan {
            proposal: self.context.proposal(view, changes),
            requeue_at: None,
            blocked,
        }
    }
}

pub(super) fn listeners(owner: &Resource) -> Vec<Listener> {
    if owner.key.kind.as_str() == Gateway::DESCRIPTOR.name {
        Gateway::decode(&owner.spec).unwrap_or_default().listeners
    } else {
        ListenerSet::decode(&owner.spec)
            .unwrap_or_default()
            .listeners
    }
}

struct Generated {
    /// To the generated certificates.
    changes: Vec<Change>,
    /// The listeners and routes that do not get what they ask for.
    blocked: Vec<BlockedReason>,
    reads_routes: bool,
}

/// Returns the same as [`generate`], without reading what an earlier call found in order.
fn generate_changed(backlog: &mut Backlog, view: &View, mode: &Mode) -> Generated {
    let generated = generate(&backlog.take(view), mode);
    // The plan may not be committed, and each must list all that is blocked.
    let blocked = generated
        .blocked
        .iter()
        .filter_map(|reason| reason.resource.as_ref());
    for key in generated
        .changes
        .iter()
        .map(|change| &change.key)
        .chain(blocked)
    {
        backlog.keep(key);
    }
    generated
}

fn generate(view: &View, mode: &Mode) -> Generated {
    let certificates = own_objects(view, mode, &[CERTIFICATE]).into_iter();
    let (generated, of_users): (Vec<_>, Vec<_>) =
        certificates.partition(|(_, resource)| resource.label(MANAGED_BY) == Some(GENERATED));
    let taken_names: BTreeSet<_> = of_users.iter().map(|(meta, _)| &meta.name).collect();
    let taken_secrets: BTreeSet<_> = of_users
        .iter()
        .filter_map(|(meta, resource)| {
            Some(secret_key(
                &meta.name.namespace,
                &ACMECertificate::decode(&resource.spec).ok()?,
            ))
        })
        .collect();

    let mut wanted = Certificates::new();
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
            spec.route_hostnames.extend(asked.route_hostnames);
            spec.route_hostnames.sort();
            spec.route_hostnames.dedup();
            if spec.contact.is_none() {
                spec.contact = asked.contact;
            }
            if is_tenant(owner) {
                labels.insert(TENANT, "true");
            }
        }
    }

    let mut templates = wanted.clone();
    templates.retain(|_, (spec, _)| !spec.route_hostnames.is_empty());
    for (meta, resource) in &of_users {
        if let Ok(spec) = ACMECertificate::parse(resource)
            && !spec.route_hostnames.is_empty()
        {
            let mut labels = Labels::from_iter([(MANAGED_BY, GENERATED)]);
            if meta.is_tenant {
                labels.insert(TENANT, "true");
            }
            let secret = NamespacedName::new(&meta.name.namespace, &spec.secret_name);
            templates.entry(secret).or_insert((spec, labels));
        }
    }
    let reads_routes = !templates.is_empty();
    if reads_routes {
        for (name, certificate) in routes::certificates(view, mode, &templates, &mut blocked) {
            if !taken_names.contains(&name) {
                wanted.entry(name).or_insert(certificate);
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
    Generated {
        changes,
        blocked,
        reads_routes,
    }
}

/// Returns the deletions of the statuses, orders, accounts and Secrets of routes that no certificate needs.
fn orphans(view: &View, mode: &Mode, now: Timestamp) -> Vec<Change> {
    let mut needed = BTreeSet::new();
    for (meta, resource) in own_objects(view, mode, &[CERTIFICATE]) {
        needed.extend([key_of::<ACMEStatus>(&meta.name), order_key(&meta.name)]);
        if let Ok(spec) = ACMECertificate::decode(&resource.spec) {
            needed.insert(account_key(&spec.account_id(&meta.name.namespace)));
            needed.insert(secret_key(&meta.name.namespace, &spec));
        }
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
    let mut changes: Vec<_> = others.chain(accounts).map(remove).collect();
    // A route that comes back gets its certificate without a new order, which the CA limits.
    for (_, secret) in own_objects(view, mode, &[TLSSecret::DESCRIPTOR.name]) {
        if secret.label(FOR_ROUTES_LABEL).is_some()
            && is_unused(&secret)
            && let Ok(spec) = TLSSecret::decode(&secret.spec)
            && Validity::from_pem(spec.certificate.as_bytes())
                .is_some_and(|validity| validity.expires_soon(now))
        {
            changes.push(remove(secret));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::Stamp;
    use torii_resource::meta::label::{CLUSTER, ORIGIN};
    use torii_store::{KeyPrecondition, Op, Proposal};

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
        let created = Stamp::default();
        let modified = Stamp::default();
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
        let Generated {
            changes, blocked, ..
        } = generate(&View::from_iter(owners.clone()), &zone());
        assert_eq!(blocked, []);
        let [bank, shop] =
            <[_; 2]>::try_from(changes.iter().map(written).collect::<Vec<_>>()).unwrap();
        assert_eq!((&*bank.key.name, &*shop.key.name), ("tls.bank", "tls.shop"));
        assert_eq!(
            ACMECertificate::parse(&shop).unwrap().dns_names,
            ["a.test", "b.test"]
        );
        assert!(is_tenant(&shop) && !is_tenant(&bank));
        // torii-kube deletes the resources with this label that have no object.
        assert_eq!(shop.label(CLUSTER), None);

        let stored = owners.into_iter().chain([bank, shop.clone()]);
        assert_eq!(generate(&View::from_iter(stored), &zone()).changes, []);
        assert_eq!(
            generate(&View::from_iter([shop.clone()]), &zone()).changes,
            [remove(&shop)]
        );
    }

    #[test]
    fn plan_for_changes_equals_plan_for_everything() {
        let commit = |view: &View, changes| {
            let proposal = Proposal {
                changes,
                ..Proposal::default()
            };
            view.preview(proposal, Timestamp::UNIX_EPOCH)
                .unwrap()
                .unwrap()
                .0
        };
        let other = json!({"dnsNames": ["a.test"], "secretName": "tls", "acceptTerms": true});
        let objects = [
            owner("Gateway", "edge.bank", &[], "c.test"),
            owner("ListenerSet", "a.shop", &[], "a.test"),
            owner("ListenerSet", "b.shop", &[], "b.test"),
            object(CERTIFICATE, "rival.shop", &[], &other),
        ];
        let mut backlog = Backlog::default();
        let mut view = View::default();
        // Each step creates or deletes an object.
        for index in [0, 1, 2, 3, 1, 3, 2, 0] {
            let resource: &Resource = &objects[index];
            let change = match view.get(&resource.key) {
                Some(stored) => remove(stored),
                None => Change {
                    key: resource.key.clone(),
                    expect: KeyPrecondition::Absent,
                    op: Op::Put {
                        labels: resource.labels.clone(),
                        spec: resource.spec.clone(),
                        created: None,
                    },
                },
            };
            view = commit(&view, vec![change]);
            let expected = generate(&view, &zone()).changes;
            // The controller plans twice before it commits.
            for _ in 0..2 {
                assert_eq!(
                    generate_changed(&mut backlog, &view, &zone()).changes,
                    expected
                );
            }
            if !expected.is_empty() {
                view = commit(&view, expected);
            }
            assert_eq!(generate_changed(&mut backlog, &view, &zone()).changes, []);
            assert!(backlog.take(&view).is_empty());
        }
    }

    #[test]
    fn routes_get_certificates_within_what_listener_allows() {
        let selector = json!({"matchLabels": {"team": "yes"}});
        let listeners = json!([
            {"name": "any", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "tls"}]},
             "allowedRoutes": {"namespaces": {"from": "Selector", "selector": selector}}},
            {"name": "bank", "port": 443, "protocol": "HTTPS", "hostname": "*.bank.test"},
        ]);
        let template = json!({"routeHostnames": ["*.test"], "maxHostnamesPerNamespace": 2, "secretName": "tls", "acceptTerms": true});
        let route = |name: &str, section: &str, hostnames: &[&str]| {
            let parent = json!({"name": "edge", "namespace": "infra", "sectionName": section});
            object(
                "HTTPRoute",
                name,
                &[],
                &json!({"parentRefs": [parent], "hostnames": hostnames}),
            )
        };
        let view = View::from_iter([
            object(
                "Gateway",
                "edge.infra",
                &[],
                &json!({"listeners": listeners}),
            ),
            object(CERTIFICATE, "tls.infra", &[(TENANT, "true")], &template),
            object(
                "KubernetesNamespace",
                "shop",
                &[],
                &json!({"labels": {"team": "yes"}}),
            ),
            route(
                "a.shop",
                "any",
                &["a.test", "a.example", "*.a.test", "pay.bank.test"],
            ),
            route("b.shop", "bank", &["section.test"]),
            route("c.other", "any", &["namespace.test"]),
            route("d.shop", "any", &["a.test", "b.test", "limit.test"]),
        ]);
        let Generated {
            changes, blocked, ..
        } = generate(&view, &Mode::Global);
        let mut names = Vec::new();
        for certificate in changes.iter().map(written) {
            assert!(is_tenant(&certificate) && certificate.key.name.ends_with(".infra"));
            names.extend(ACMECertificate::parse(&certificate).unwrap().dns_names);
        }
        assert_eq!(names, ["a.test", "b.test"]);
        assert_eq!(blocked.len(), 1);
        assert!(blocked[0].reason.contains("limit.test"));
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
            let Generated {
                changes, blocked, ..
            } = generate(&view, &Mode::Global);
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
        let deleted = orphans(&View::from_iter(stored), &zone(), Timestamp::UNIX_EPOCH);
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
