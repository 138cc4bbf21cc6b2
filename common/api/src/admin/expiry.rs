//! Endings to come: certificates that meshes and gateways need, tokens, authorities. Told before it happens, by status and
//! metrics alike.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::watch;
use torii_auth::{Principal, Validity};
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::kinds::{ExternalService, Mesh, MeshGateway, Secret};
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::{Store, StoreEvent, View};

use torii_api_types::status::{NextExpiry, ReportedProblem, Severity};

/// The gauge of what ends: of each sort (`what`) the first, in seconds since 1970; of tokens of zones each.
pub const METRIC: &str = "torii_ends_timestamp_seconds";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str =
    "When the first token or certificate of a sort ends, in seconds since 1970; status names it.";

/// Puts into the metrics when the first of each sort ends.
pub fn measure(endings: &[ExpiringCredential]) {
    Gauges::default().set(endings);
}

/// Puts into the metrics when the token of a zone ends.
pub fn measure_zone(zone: &str, token: &Validity) {
    let what = CredentialKind::ZoneToken.as_str();
    let gauge = metrics::gauge!(METRIC, "what" => what, "zone" => zone.to_owned());
    gauge.set(token.until.as_second() as f64);
}

/// Takes that back: the zone has gone, perhaps to another node with another token.
pub fn forget_zone(zone: &str) {
    let what = CredentialKind::ZoneToken.as_str();
    metrics::gauge!(METRIC, "what" => what, "zone" => zone.to_owned()).set(f64::NAN);
}

/// Values of the gauges that say when the first of each sort ends.
#[derive(Debug, Default)]
struct Gauges(BTreeMap<CredentialKind, f64>);

impl Gauges {
    /// Works them out. One of which nothing is left that could end is no number: a gauge cannot be taken back. PURE.
    fn follow(&mut self, endings: &[ExpiringCredential]) -> &BTreeMap<CredentialKind, f64> {
        self.0.values_mut().for_each(|value| *value = f64::NAN);
        let first = first(endings).into_iter();
        let present = first.map(|(sort, it)| (sort, it.validity.until.as_second() as f64));
        self.0.extend(present);
        &self.0
    }

    fn set(&mut self, endings: &[ExpiringCredential]) {
        for (sort, value) in self.follow(endings) {
            metrics::gauge!(METRIC, "what" => sort.as_str()).set(*value);
        }
    }
}

/// Sorts of things that end: values of the metric's label, and what status calls them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CredentialKind {
    /// Of the one who asks.
    OwnToken,
    /// Of a zone that is connected.
    ZoneToken,
    /// Of the control plane.
    Authority,
    /// Of a mesh.
    MeshAuthority,
    /// Of a listener, or towards something outside.
    Certificate,
}

impl CredentialKind {
    /// Word for people and Prometheus.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::OwnToken => "your token",
            Self::ZoneToken => "zone token",
            Self::Authority => "control plane CA",
            Self::MeshAuthority => "mesh CA",
            Self::Certificate => "certificate",
        }
    }
}

/// Something that ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiringCredential {
    /// Sort of token or certificate.
    pub sort: CredentialKind,
    /// Resource that has it: `Secret default/site`, `Zone east`.
    pub of: String,
    /// Validity, whose end is told.
    pub validity: Validity,
    /// Remedy before the end.
    pub remedy: String,
}

/// Of each sort the first to end, and everything that has ended or is about to.
pub fn told(
    endings: &[ExpiringCredential],
    now: Timestamp,
) -> (Vec<NextExpiry>, Vec<ReportedProblem>) {
    let first = first(endings).into_values().map(|ending| NextExpiry {
        what: ending.sort.as_str().to_owned(),
        of: ending.of.clone(),
        at: ending.validity.until,
    });
    let mut near: Vec<&ExpiringCredential> = endings
        .iter()
        .filter(|ending| ending.validity.is_near_its_end(now))
        .collect();
    near.sort_by_key(|ending| ending.validity.until);
    let problems = near.into_iter().map(|ending| ending.problem(now));
    (first.collect(), problems.collect())
}

/// Of each sort the first to end.
pub fn first(endings: &[ExpiringCredential]) -> BTreeMap<CredentialKind, &ExpiringCredential> {
    let mut first: BTreeMap<CredentialKind, &ExpiringCredential> = BTreeMap::new();
    for ending in endings {
        let known = first.entry(ending.sort).or_insert(ending);
        if ending.validity < known.validity {
            *known = ending;
        }
    }
    first
}

impl ExpiringCredential {
    fn problem(&self, now: Timestamp) -> ReportedProblem {
        let Self {
            sort,
            of,
            validity,
            remedy,
        } = self;
        let distance = validity.until.duration_since(now).as_secs();
        let time = match distance.unsigned_abs() {
            seconds if seconds >= 2 * 86_400 => format!("{} days", seconds / 86_400),
            seconds if seconds >= 2 * 3_600 => format!("{} hours", seconds / 3_600),
            seconds if seconds >= 120 => format!("{} minutes", seconds / 60),
            seconds => format!("{seconds} s"),
        };
        let what = sort.as_str();
        let (severity, reason) = if validity.is_over(now) {
            let reason = format!("the {what} has ended {time} ago: {remedy}");
            (Severity::Degraded, reason)
        } else {
            let reason = format!("the {what} ends in {time}: {remedy}");
            (Severity::Notice, reason)
        };
        ReportedProblem {
            resource: of.clone(),
            reason,
            severity,
            ..ReportedProblem::default()
        }
    }
}

/// The end of the token with which somebody asks.
pub fn of_caller(proof: &Principal) -> Option<ExpiringCredential> {
    Some(ExpiringCredential {
        sort: CredentialKind::OwnToken,
        of: format!("User token {}", proof.token_id()?),
        validity: proof.validity()?,
        remedy: "make a new one with `torii generate user-token`, while this one is good"
            .to_owned(),
    })
}

/// The end of a control plane's own authority, from its certificate.
pub fn of_authority(of: &str, certificate_pem: &str) -> Option<ExpiringCredential> {
    Some(ExpiringCredential {
        sort: CredentialKind::Authority,
        of: of.to_owned(),
        validity: Validity::of_pem(certificate_pem.as_bytes())?,
        remedy: "nobody who trusts it can connect afterwards".to_owned(),
    })
}

/// The certificates in a store, by what has them, and who needs them.
#[derive(Debug, Default)]
struct Certificates(BTreeMap<ResourceKey, CertificateFacts>);

#[derive(Debug, Default)]
struct CertificateFacts {
    validity: Option<Validity>,
    /// Secrets that it names.
    needs: Vec<ResourceKey>,
}

/// Keeps the endings of certificates in `told` as the store has them, until it stops.
pub async fn follow(store: Store, told: watch::Sender<Arc<Vec<ExpiringCredential>>>) {
    let view = store.view();
    let mut feed = store.watch(view.revision());
    let mut certificates = Certificates::of(&view);
    let mut gauges = Gauges::default();
    drop(view);
    loop {
        let endings = certificates.endings();
        gauges.set(&endings);
        told.send_replace(Arc::new(endings));
        let mut changed = false;
        while !changed {
            changed = match feed.next().await {
                Some(StoreEvent::Batch(batch)) => {
                    let mut changed = false;
                    for change in &batch.changes {
                        changed |= certificates.take(&change.key, change.after.as_deref());
                    }
                    changed
                }
                Some(StoreEvent::Snapshot(view)) => {
                    certificates = Certificates::of(&view);
                    true
                }
                None => return,
            };
        }
    }
}

impl Certificates {
    fn of(view: &View) -> Self {
        let mut certificates = Self::default();
        for resource in view.iter() {
            certificates.take(&resource.key, Some(resource));
        }
        certificates
    }

    /// Learns how a resource is now. Returns whether that has to do with certificates.
    fn take(&mut self, key: &ResourceKey, now: Option<&Resource>) -> bool {
        let known = now
            .map(CertificateFacts::of)
            .filter(CertificateFacts::is_any);
        match known {
            Some(known) => {
                self.0.insert(key.clone(), known);
                true
            }
            None => self.0.remove(key).is_some(),
        }
    }

    /// Endings of what something needs: a Secret that nothing names may end.
    fn endings(&self) -> Vec<ExpiringCredential> {
        let mut needed: BTreeMap<&ResourceKey, CredentialKind> = BTreeMap::new();
        for (key, known) in &self.0 {
            let sort = sort_of(key);
            needed.extend(known.needs.iter().map(|secret| (secret, sort)));
            if key.kind.as_str() != Secret::DESCRIPTOR.name {
                needed.insert(key, sort);
            }
        }
        let ending = |(key, sort): (&ResourceKey, CredentialKind)| {
            Some(ExpiringCredential {
                sort,
                of: key.to_string(),
                validity: self.0.get(key)?.validity?,
                remedy: match sort {
                    CredentialKind::MeshAuthority => {
                        "the mesh needs a new authority, and its proxies new certificates from it"
                    }
                    _ => "write a new one in its place",
                }
                .to_owned(),
            })
        };
        needed.into_iter().filter_map(ending).collect()
    }
}

fn sort_of(key: &ResourceKey) -> CredentialKind {
    if key.kind.as_str() == Mesh::DESCRIPTOR.name {
        CredentialKind::MeshAuthority
    } else {
        CredentialKind::Certificate
    }
}

impl CertificateFacts {
    fn is_any(&self) -> bool {
        self.validity.is_some() || !self.needs.is_empty()
    }

    fn of(resource: &Resource) -> Self {
        let mut validity = Validity::all_of_pem(&resource.spec).into_iter().min();
        let mut needs = Vec::new();
        let key = &resource.key;
        let named = |source: &DataSource| match &source.r#type {
            Some(Type::Secret(name)) => Some(ResourceKey::of::<Secret>(&key.mesh, name)),
            _ => None,
        };
        match key.kind.as_str() {
            kind if kind == MeshGateway::DESCRIPTOR.name => {
                let conf = resource
                    .decode::<MeshGateway>()
                    .ok()
                    .and_then(|spec| spec.conf);
                let listeners = conf.iter().flat_map(|conf| &conf.listeners);
                let tls = listeners.filter_map(|listener| listener.tls.as_ref());
                needs.extend(tls.flat_map(|tls| &tls.certificates).filter_map(named));
            }
            kind if kind == ExternalService::DESCRIPTOR.name => {
                let spec = resource.decode::<ExternalService>().ok();
                let tls = spec.and_then(|spec| spec.networking?.tls);
                needs.extend(
                    tls.iter()
                        .filter_map(|tls| named(tls.client_cert.as_ref()?)),
                );
            }
            kind if kind == Mesh::DESCRIPTOR.name => {
                let spec = resource.decode::<Mesh>().ok();
                let backend = spec.as_ref().and_then(mesh_ca::enabled);
                let authority =
                    backend.and_then(|backend| mesh_ca::authority(&key.name, 0, backend).ok());
                // Another one in it was its authority once, or is not yet.
                validity = match authority.map(|authority| authority.certificate) {
                    Some(CaDataSource::Inline(pem)) => Validity::of_pem(&pem),
                    Some(CaDataSource::Secret(secret)) => {
                        needs.push(secret);
                        None
                    }
                    None => None,
                };
            }
            _ => {}
        }
        Self { validity, needs }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use torii_auth::tls::Ca;
    use torii_proto::kuma::mesh::v1alpha1 as kuma;
    use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::{Conf, Listener, tls};
    use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
    use torii_resource::format::universal;

    use super::*;

    fn at(days: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap()
    }

    fn secret(name: &str, days: u32) -> Resource {
        let ca = Ca::generate("test", at(0)).unwrap();
        let valid = Duration::from_secs(86_400) * days;
        let issued = ca.issue("a", ["a.test"], valid, at(0)).unwrap();
        let spec = SecretSpec {
            data: Some(format!("{}{}", issued.certificate_pem, issued.key_pem).into_bytes()),
        };
        Resource::new::<Secret>("default", name, &spec)
    }

    fn gateway(secret: &str) -> Resource {
        let source = DataSource {
            r#type: Some(Type::Secret(secret.to_owned())),
        };
        let listener = Listener {
            tls: Some(tls::Conf {
                certificates: vec![source],
                ..tls::Conf::default()
            }),
            ..Listener::default()
        };
        let spec = kuma::MeshGateway {
            conf: Some(Conf {
                listeners: vec![listener],
            }),
            ..kuma::MeshGateway::default()
        };
        Resource::new::<MeshGateway>("default", "edge", &spec)
    }

    #[test]
    fn a_listeners_certificate_is_told_before_its_end_and_one_that_nothing_names_is_not() {
        let mut certificates = Certificates::default();
        for resource in [secret("site", 30), secret("unused", 1), gateway("site")] {
            assert!(certificates.take(&resource.key, Some(&resource)));
        }
        let endings = certificates.endings();
        let problems = |day| {
            let (ends, problems) = told(&endings, at(day));
            assert_eq!(ends.len(), 1);
            assert_eq!(ends[0].of, "Secret default/site");
            problems
                .into_iter()
                .map(|problem| problem.reason)
                .collect::<Vec<_>>()
        };
        assert_eq!(problems(20), Vec::<String>::new());
        assert!(
            problems(25)[0].contains("ends in 5 days"),
            "{:?}",
            problems(25)
        );
        assert!(
            problems(51)[0].contains("has ended 20 days ago"),
            "{:?}",
            problems(51)
        );
        // The gateway goes: nobody needs it any more.
        assert!(certificates.take(&gateway("site").key, None));
        assert_eq!(certificates.endings(), []);
    }

    #[test]
    fn an_authority_that_a_mesh_does_not_use_any_more_may_end() {
        let issued = secret("old", 1);
        let pem = issued.decode::<Secret>().unwrap().data.unwrap();
        let pem = serde_json::Value::from(String::from_utf8(pem).unwrap());
        let mesh = |enabled: &str| {
            let text = format!(
                "{{type: Mesh, name: default, mtls: {{enabledBackend: {enabled:?}, backends: [{{name: old, type: provided, conf: {{cert: \
                 {{inlineString: {pem}}}, key: {{inlineString: {pem}}}}}}}, {{name: new, type: builtin}}]}}}}"
            );
            let parsed = universal::parse(&text, "test").unwrap().remove(0).resource;
            let spec = parsed.spec;
            let mesh = Resource::new::<Mesh>("", "default", &kuma::Mesh::default());
            let mut certificates = Certificates::default();
            certificates.take(&mesh.key.clone(), Some(&Resource { spec, ..mesh }));
            certificates.endings().len()
        };
        assert_eq!(mesh("old"), 1);
        for unused in ["new", ""] {
            assert_eq!(mesh(unused), 0, "{unused:?}");
        }
    }

    #[test]
    fn the_metrics_do_not_warn_of_a_certificate_that_nobody_needs_any_more() {
        let mut certificates = Certificates::default();
        let mut gauges = Gauges::default();
        assert!(gauges.follow(&certificates.endings()).is_empty());
        for resource in [secret("site", 30), gateway("site")] {
            certificates.take(&resource.key, Some(&resource));
        }
        let endings = certificates.endings();
        let end = endings[0].validity.until.as_second() as f64;
        assert_eq!(
            *gauges.follow(&endings),
            [(CredentialKind::Certificate, end)].into()
        );
        certificates.take(&gateway("site").key, None);
        let measured = gauges.follow(&certificates.endings());
        assert!(
            measured[&CredentialKind::Certificate].is_nan(),
            "{measured:?}"
        );
    }
}
