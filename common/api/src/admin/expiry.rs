//! Tracks the expiry of tokens, CAs and the certificates that meshes and gateways use, so that
//! status and metrics can warn in advance.

mod in_use;
mod tokens;

use std::collections::BTreeMap;

use jiff::Timestamp;
use tokio::sync::watch;
use torii_auth::token::LoginId;
use torii_auth::validity::limiting_intermediate;
use torii_auth::{Principal, Validity};
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::edge::REQUEST_LABEL;
use torii_resource::gateway_api::{Gateway, ListenerSet, NamespacedName, SourceMeta, TLSSecret};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{ExternalService, Mesh, MeshExternalService, MeshGateway, Secret};
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_runtime::clock;
use torii_store::{Store, StoreEvent};

use torii_api_types::status::{NextExpiry, ProblemCode, ReportedProblem, Status};

use in_use::Certificates;
pub use in_use::CertificatesInUse;
pub use tokens::{proxy_tokens, token_file};

/// Gauge with the earliest expiry of each credential kind, in seconds since the Unix epoch. Zone
/// tokens have one series per zone.
pub const METRIC: &str = "torii_credential_expiration_timestamp_seconds";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str = "Earliest expiration time of each kind of token or certificate, in seconds since the Unix epoch. `torii status` names the credential.";

/// Sets the expiry gauge of each credential kind.
pub fn record_metrics(credentials: &[ExpiringCredential]) {
    Gauges::default().set(credentials);
}

/// Sets the expiry gauge of a zone's token.
pub fn record_zone_token(zone: &str, token: &Validity) {
    let kind_name = CredentialKind::ZoneToken.as_str();
    let gauge = metrics::gauge!(METRIC, "kind" => kind_name, "zone" => zone.to_owned());
    gauge.set(token.until.as_second() as f64);
}

/// Clears the expiry gauge of a disconnected zone, which may have reconnected to another node with
/// another token.
pub fn clear_zone_token(zone: &str) {
    let kind_name = CredentialKind::ZoneToken.as_str();
    metrics::gauge!(METRIC, "kind" => kind_name, "zone" => zone.to_owned()).set(f64::NAN);
}

/// Sets the expiry gauges of the proxies' tokens and of token files from a status.
pub(crate) fn record_proxy_tokens(status: &Status) {
    for kind in [CredentialKind::ProxyToken, CredentialKind::TokenFile] {
        let next = status
            .expirations
            .iter()
            .find(|next| next.kind == kind.as_str());
        let seconds = next.map_or(f64::NAN, |next| next.expires_at.as_second() as f64);
        metrics::gauge!(METRIC, "kind" => kind.as_str()).set(seconds);
    }
}

/// Gauge values: the earliest expiry of each credential kind.
#[derive(Debug, Default)]
struct Gauges(BTreeMap<CredentialKind, f64>);

impl Gauges {
    /// Recomputes the values. A kind with no credentials left becomes NaN, because a gauge cannot
    /// be unregistered.
    fn update(&mut self, credentials: &[ExpiringCredential]) -> &BTreeMap<CredentialKind, f64> {
        self.0.values_mut().for_each(|value| *value = f64::NAN);
        let present = earliest_by_kind(credentials)
            .into_iter()
            .map(|(kind, credential)| (kind, credential.validity.until.as_second() as f64));
        self.0.extend(present);
        &self.0
    }

    fn set(&mut self, credentials: &[ExpiringCredential]) {
        for (kind, value) in self.update(credentials) {
            metrics::gauge!(METRIC, "kind" => kind.as_str()).set(*value);
        }
    }
}

/// Kind of an expiring credential, as shown in status and in the metric label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CredentialKind {
    /// The caller's own token.
    CallerToken,
    /// The token of a connected zone.
    ZoneToken,
    /// The token of a connected proxy.
    ProxyToken,
    /// The original of a renewed token. It lets a rebuilt host enroll until its grace period ends.
    TokenFile,
    /// The control plane CA.
    ControlPlaneCa,
    /// The operator's certificate for the REST port.
    RestCertificate,
    /// The certificate of a replaced Kuma zone, which the zone presents to its proxies.
    KumaCertificate,
    /// A mesh CA.
    MeshCa,
    /// A listener certificate, or a client certificate for an external service.
    Certificate,
}

impl CredentialKind {
    /// Returns the name used in status and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::CallerToken => "your token",
            Self::ZoneToken => "zone token",
            Self::ProxyToken => "proxy token",
            Self::TokenFile => "token file",
            Self::ControlPlaneCa => "control plane CA",
            Self::RestCertificate => "REST certificate",
            Self::KumaCertificate => "Kuma certificate",
            Self::MeshCa => "mesh CA",
            Self::Certificate => "certificate",
        }
    }
}

/// A token or certificate with an expiry time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiringCredential {
    /// Kind of token or certificate.
    pub kind: CredentialKind,
    /// Resource that holds it, such as `Secret default/site` or `Zone east`.
    pub owner: String,
    /// The key of `owner`, if that is a resource.
    pub resource: Option<ResourceKey>,
    /// Validity period.
    pub validity: Validity,
    /// What the operator should do before it expires.
    pub remedy: String,
}

/// Returns the next expiry of each kind, and a problem for each credential that is not valid now
/// or expires soon.
pub fn report(
    credentials: &[ExpiringCredential],
    now: Timestamp,
) -> (Vec<NextExpiry>, Vec<ReportedProblem>) {
    let earliest = earliest_by_kind(credentials)
        .into_values()
        .map(|credential| NextExpiry {
            kind: credential.kind.as_str().to_owned(),
            owner: credential.owner.clone(),
            resource: credential.resource.clone(),
            expires_at: credential.validity.until,
        });
    let mut expiring: Vec<&ExpiringCredential> = credentials
        .iter()
        .filter(|credential| credential.validity.expires_soon(now) || credential.is_premature(now))
        .collect();
    expiring.sort_by_key(|credential| credential.validity.until);
    let problems = expiring
        .into_iter()
        .map(|credential| credential.problem(now));
    (earliest.collect(), problems.collect())
}

/// Returns the credential of each kind that expires first.
pub fn earliest_by_kind(
    credentials: &[ExpiringCredential],
) -> BTreeMap<CredentialKind, &ExpiringCredential> {
    let mut earliest: BTreeMap<CredentialKind, &ExpiringCredential> = BTreeMap::new();
    for credential in credentials {
        let current = earliest.entry(credential.kind).or_insert(credential);
        if credential.validity < current.validity {
            *current = credential;
        }
    }
    earliest
}

impl ExpiringCredential {
    /// Returns whether this is a certificate whose validity period has not started.
    fn is_premature(&self, now: Timestamp) -> bool {
        let is_certificate = matches!(
            self.kind,
            CredentialKind::Certificate | CredentialKind::MeshCa | CredentialKind::RestCertificate
        );
        is_certificate && now < self.validity.from
    }

    fn problem(&self, now: Timestamp) -> ReportedProblem {
        let Self {
            kind,
            owner,
            resource,
            validity,
            remedy,
        } = self;
        let remaining_secs = validity.until.duration_since(now).as_secs();
        let time = match remaining_secs.unsigned_abs() {
            seconds if seconds >= 2 * 86_400 => format!("{} days", seconds / 86_400),
            seconds if seconds >= 2 * 3_600 => format!("{} hours", seconds / 3_600),
            seconds if seconds >= 120 => format!("{} minutes", seconds / 60),
            seconds => format!("{seconds} s"),
        };
        let subject = match kind {
            CredentialKind::CallerToken => kind.as_str().to_owned(),
            CredentialKind::TokenFile => "the grace period of the token file".to_owned(),
            _ => format!("the {}", kind.as_str()),
        };
        let problem = if self.is_premature(now) {
            let reason = format!(
                "{subject} is not valid before {:.0}, so clients would reject it: use one that is valid now",
                validity.from
            );
            ReportedProblem::error(ProblemCode::CredentialInvalid, reason)
        } else if validity.is_expired(now) {
            let reason = format!("{subject} expired {time} ago: {remedy}");
            if *kind == CredentialKind::TokenFile {
                // Its holder still works, with a successor.
                ReportedProblem::warning(ProblemCode::CredentialExpiring, reason)
            } else {
                ReportedProblem::error(ProblemCode::CredentialInvalid, reason)
            }
        } else {
            let reason = format!("{subject} expires in {time}: {remedy}");
            ReportedProblem::warning(ProblemCode::CredentialExpiring, reason)
        };
        match resource {
            Some(resource) => problem.about(resource),
            None => ReportedProblem {
                subject: owner.clone(),
                ..problem
            },
        }
    }
}

/// Returns the expiry of the caller's token, unless it is from a login and so meant to expire soon.
fn caller_token(principal: &Principal) -> Option<ExpiringCredential> {
    let id = principal
        .token_id()
        .filter(|id| LoginId::parse(id).is_none())?;
    Some(ExpiringCredential {
        kind: CredentialKind::CallerToken,
        owner: format!("User token {id}"),
        resource: None,
        validity: principal.validity()?,
        remedy: "issue a new token with `torii generate user-token` before this one expires"
            .to_owned(),
    })
}

/// Adds the expiry of the caller's token to a status.
pub fn add_caller_token(status: &mut Status, principal: &Principal) {
    let (expirations, problems) = report(caller_token(principal).as_slice(), clock::now());
    status.expirations.splice(..0, expirations);
    status.add_problems(problems);
}

/// Returns the expiry of a control plane CA certificate.
pub fn control_plane_ca(owner: &str, certificate_pem: &str) -> Option<ExpiringCredential> {
    Some(ExpiringCredential {
        kind: CredentialKind::ControlPlaneCa,
        owner: owner.to_owned(),
        resource: None,
        validity: Validity::from_pem(certificate_pem.as_bytes())?,
        remedy: "clients that trust this CA cannot connect after it expires".to_owned(),
    })
}

#[derive(Debug, Default)]
struct CertificateUsage {
    validity: Option<Validity>,
    /// Subject of the intermediate CA that ends `validity`, if it is not the leaf that does.
    intermediate: Option<String>,
    /// Whether an ACMECertificate has written it.
    is_ordered: bool,
    /// Secrets that the resource references.
    secret_refs: Vec<ResourceKey>,
    /// Set for a TLSSecret, which objects refer to by this name instead of its key.
    tls_secret: Option<ScopedName>,
    /// TLSSecrets that a Gateway or ListenerSet references.
    tls_secret_refs: Vec<ScopedName>,
}

/// The name of a TLSSecret, and whether it, or the object that refers to it, is global.
type ScopedName = (NamespacedName, bool);

/// Publishes certificate expiry times to `sender` and to the metrics as the store changes. Runs
/// until the store stops.
pub async fn watch_certificates(store: Store, sender: watch::Sender<CertificatesInUse>) {
    let view = store.view();
    let mut events = store.watch(view.revision());
    let mut certificates = Certificates::from_view(&view);
    let mut gauges = Gauges::default();
    drop(view);
    loop {
        gauges.set(&certificates.published.to_report(clock::now()));
        sender.send_replace(certificates.published.clone());
        let mut changed = false;
        while !changed {
            changed = match events.next().await {
                Some(StoreEvent::Batch(batch)) => {
                    let mut changed = false;
                    for change in &batch.changes {
                        changed |= certificates.update(&change.key, change.after.as_deref());
                    }
                    changed
                }
                Some(StoreEvent::Snapshot(view)) => {
                    certificates = Certificates::from_view(&view);
                    true
                }
                None => return,
            };
        }
    }
}

fn credential_kind(key: &ResourceKey) -> CredentialKind {
    if key.kind.as_str() == Mesh::DESCRIPTOR.name {
        CredentialKind::MeshCa
    } else {
        CredentialKind::Certificate
    }
}

impl CertificateUsage {
    fn is_relevant(&self) -> bool {
        self.validity.is_some() || !self.secret_refs.is_empty() || !self.tls_secret_refs.is_empty()
    }

    fn from_resource(resource: &Resource) -> Self {
        let mut validity = Validity::common_to_pem(&resource.spec);
        let mut intermediate = limiting_intermediate(&resource.spec);
        let mut secret_refs = Vec::new();
        let mut tls_secret = None;
        let key = &resource.key;
        let secret_key = |source: &DataSource| match &source.r#type {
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
                secret_refs.extend(tls.flat_map(|tls| &tls.certificates).filter_map(secret_key));
            }
            kind if kind == ExternalService::DESCRIPTOR.name => {
                let spec = resource.decode::<ExternalService>().ok();
                let tls = spec.and_then(|spec| spec.networking?.tls);
                secret_refs.extend(
                    tls.iter()
                        .filter_map(|tls| secret_key(tls.client_cert.as_ref()?)),
                );
            }
            kind if kind == MeshExternalService::DESCRIPTOR.name => {
                let spec = MeshExternalService::decode(&resource.spec).ok();
                let source = spec.and_then(|spec| spec.tls?.verification?.client_cert);
                secret_refs.extend(source.and_then(|source| secret_key(&source.to_proto())));
            }
            kind if kind == Mesh::DESCRIPTOR.name => {
                let spec = resource.decode::<Mesh>().ok();
                let backend = spec.as_ref().and_then(mesh_ca::enabled_backend);
                let ca =
                    backend.and_then(|backend| mesh_ca::parse_backend(&key.name, 0, backend).ok());
                // Only the enabled backend matters. The others are former or future CAs.
                validity = match ca.map(|ca| ca.certificate) {
                    Some(CaDataSource::Inline(pem)) => Validity::from_pem(&pem),
                    Some(CaDataSource::Secret(secret)) => {
                        secret_refs.push(secret);
                        None
                    }
                    None => None,
                };
            }
            kind if kind == TLSSecret::DESCRIPTOR.name => {
                // JSON escapes the line breaks of PEM, so the spec must be decoded.
                let spec = TLSSecret::decode(&resource.spec).unwrap_or_default();
                validity = Validity::common_to_pem(spec.certificate.as_bytes());
                intermediate = limiting_intermediate(spec.certificate.as_bytes());
                let meta = SourceMeta::of(resource);
                tls_secret = Some((meta.name, meta.is_global));
            }
            _ => {}
        }
        Self {
            validity,
            intermediate,
            is_ordered: resource.label(REQUEST_LABEL).is_some(),
            secret_refs,
            tls_secret,
            tls_secret_refs: tls_secret_refs(resource),
        }
    }
}

/// Returns the listener certificates and the client certificate of a Gateway or ListenerSet.
fn tls_secret_refs(resource: &Resource) -> Vec<ScopedName> {
    let (listeners, client) = match resource.key.kind.as_str() {
        kind if kind == Gateway::DESCRIPTOR.name => {
            let spec = Gateway::decode(&resource.spec).unwrap_or_default();
            let client = spec.tls.and_then(|tls| tls.backend?.client_certificate_ref);
            (spec.listeners, client)
        }
        kind if kind == ListenerSet::DESCRIPTOR.name => {
            let spec = ListenerSet::decode(&resource.spec).unwrap_or_default();
            (spec.listeners, None)
        }
        _ => return Vec::new(),
    };
    let meta = SourceMeta::of(resource);
    listeners
        .into_iter()
        .filter_map(|listener| listener.tls)
        .flat_map(|tls| tls.certificate_refs)
        .chain(client)
        .map(|reference| {
            let namespace = reference
                .namespace
                .as_deref()
                .unwrap_or(&meta.name.namespace);
            let name = NamespacedName::new(namespace, &reference.name);
            (name, meta.is_global)
        })
        .collect()
}

#[cfg(test)]
mod tests;
