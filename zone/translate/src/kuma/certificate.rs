//! Resolves, parses and caches listener certificates (gateway-xds §7.1).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use torii_index::{GatewayGroupView, ListenerView, MissingSecretPolicy, SecretData};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, SecretName};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::{ResourceKey, hostname};
use torii_status_proto::status::v1::Severity;

use crate::kuma::listener::{ListenerGroup, ListenerPort};
use crate::mesh_routes::listener_rules::gateway_items;
use crate::mesh_routes::selection;
use crate::tls::{CertificateSource, ServerCertificate, route_mismatch, secret_name};
use crate::versions;

/// A certificate that Envoy accepts.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    pub(crate) name: SecretName,
    pub(crate) certificate: Arc<ir::Certificate>,
    /// Hostnames that the certificate is valid for.
    pub(crate) hosts: Arc<[String]>,
}

impl Certificate {
    fn new(source: &CertificateSource<'_>, mut parsed: ServerCertificate) -> Self {
        Self {
            name: secret_name(source, &parsed),
            hosts: std::mem::take(&mut parsed.hosts).into(),
            certificate: Arc::new(parsed.into()),
        }
    }
}

/// Caches parsed certificates so that each is parsed only once.
#[derive(Clone, Debug, Default)]
pub(crate) struct CertificateCache {
    entries: BTreeMap<CacheKey, CachedCertificate>,
}

/// Cache key: a Secret name, or a listener group and the index of an inline certificate. The flag
/// marks the last known good version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CacheKey {
    Secret(String, bool),
    Inline(String, usize, bool),
}

#[derive(Clone, Debug)]
struct CachedCertificate {
    data: SecretData,
    parsed: Result<Certificate, String>,
    used: bool,
}

/// The certificate to serve, if any, and the error to report, if any.
pub(crate) type CheckedCertificate = (Option<Certificate>, Option<String>);

impl CertificateCache {
    /// Marks all entries as unused. [`Self::evict_unused`] removes those that are not used before
    /// it is called.
    pub(crate) fn mark_unused(&mut self) {
        self.entries
            .values_mut()
            .for_each(|cached| cached.used = false);
    }

    /// Removes the entries that have not been used since [`Self::mark_unused`].
    pub(crate) fn evict_unused(&mut self) {
        self.entries.retain(|_, cached| cached.used);
    }

    /// Resolves one certificate of a listener.
    ///
    /// `group` is the name of the listener group and `hostname` is the hostname that it serves.
    /// `previous` is the data source at the same position in the last version whose inline
    /// certificates were valid.
    pub(crate) fn resolve(
        &mut self,
        view: &GatewayGroupView,
        group: &str,
        hostname: &str,
        position: usize,
        source: &DataSource,
        previous: Option<&DataSource>,
    ) -> CheckedCertificate {
        let fail = |reason: String| (None, Some(reason));
        match &source.r#type {
            Some(Type::Secret(name)) => match view.upstreams.secrets.get(name.as_str()) {
                Some(data) => self.read_secret(name, data),
                None if view.upstreams.missing_secrets == MissingSecretPolicy::Placeholder => {
                    (Some(placeholder(name)), None)
                }
                None => fail(format!(
                    "Secret {}/{name} not found: create it",
                    view.upstreams.mesh.name
                )),
            },
            Some(Type::Inline(_) | Type::InlineString(_)) => {
                let versions = [Some(source), previous];
                versions::parse_first_valid(versions.into_iter().flatten(), |source| {
                    let is_previous =
                        previous.is_some_and(|previous| std::ptr::eq(previous, source));
                    let key = CacheKey::Inline(group.to_owned(), position, is_previous);
                    self.read_inline(key, hostname, source)
                })
            }
            Some(Type::File(path)) => fail(format!(
                "file data source '{path}' is not supported because it would be read on the zone control plane's host: use 'secret'"
            )),
            None => fail("data source has to be chosen: use 'secret'".to_owned()),
        }
    }

    fn read_inline(
        &mut self,
        key: CacheKey,
        hostname: &str,
        source: &DataSource,
    ) -> Result<Certificate, String> {
        let hostnames = [hostname];
        let (text, source) = match &source.r#type {
            Some(Type::Inline(bytes)) => (&bytes[..], CertificateSource::Inline(&hostnames)),
            Some(Type::InlineString(text)) => {
                (text.as_bytes(), CertificateSource::InlineString(&hostnames))
            }
            _ => return Err("data source is not inline".to_owned()),
        };
        self.parse_cached(key, &Bytes::copy_from_slice(text), source)
    }

    fn read_secret(&mut self, name: &str, data: &SecretData) -> CheckedCertificate {
        // Checked only while there is a last known good version, so it needs no cache.
        let postponed = data.last_known_good().and_then(|previous| {
            let previous = ServerCertificate::parse(previous).ok()?;
            ServerCertificate::parse(data.bytes())
                .ok()?
                .check_dates(&previous)
                .err()
        });
        versions::parse_secret(data, |text| {
            if let Some(reason) = &postponed
                && text == data.bytes()
            {
                return Err(reason.clone());
            }
            let key = CacheKey::Secret(name.to_owned(), text != data.bytes());
            self.parse_cached(key, text, CertificateSource::Secret(name))
        })
    }

    fn parse_cached(
        &mut self,
        key: CacheKey,
        text: &Bytes,
        source: CertificateSource<'_>,
    ) -> Result<Certificate, String> {
        if let Some(cached) = self.entries.get_mut(&key)
            && cached.data.bytes() == text
        {
            cached.used = true;
            return cached.parsed.clone();
        }
        let parsed = ServerCertificate::parse(text).map(|parsed| Certificate::new(&source, parsed));
        let cached = CachedCertificate {
            data: SecretData::new(text.clone()),
            parsed: parsed.clone(),
            used: true,
        };
        self.entries.insert(key, cached);
        parsed
    }
}

/// Returns a placeholder for a Secret that was not provided (choices §2).
fn placeholder(name: &str) -> Certificate {
    let certificate = ServerCertificate::placeholder(&format!("of Secret {name}"));
    Certificate::new(&CertificateSource::Secret(name), certificate)
}

/// Reports the route hostnames on a wildcard listener that no certificate for `certified` hosts
/// covers. Returns `false` if that leaves no route reachable.
pub(crate) fn check_routes(
    port: &ListenerPort<'_>,
    group: &ListenerGroup<'_>,
    certified: &[String],
    report: &mut Diagnostics,
) -> bool {
    if !group.hostname.starts_with('*') {
        return true;
    }
    // Groups are ordered by specificity, as Envoy matches them.
    let is_served_here = |name: &String| {
        let serving = port
            .groups
            .iter()
            .find(|group| hostname::covers(&group.hostname, name));
        serving.is_some_and(|serving| serving.hostname == group.hostname)
    };
    let mut any_covered = false;
    let mut any_uncovered = false;
    for (resource, item, names) in group
        .listeners
        .iter()
        .flat_map(|(_, listener)| route_hostnames(listener))
    {
        any_covered |= names.is_empty();
        for (index, name) in names.iter().enumerate() {
            let name = hostname::normalize(name).filter(is_served_here);
            let Some(reason) = name.and_then(|name| route_mismatch(certified, &name, port.number))
            else {
                any_covered = true;
                continue;
            };
            any_uncovered = true;
            let location = DiagnosticLocation {
                xds_name: &port.name,
                resource,
            };
            report.note_as(
                Severity::Error,
                location,
                match item {
                    Some(item) => format!("spec.to[{item}].hostnames[{index}]"),
                    None => format!("conf.http.hostnames[{index}]"),
                },
                reason,
            );
        }
    }
    any_covered || !any_uncovered
}

/// Returns the hostnames of each route that a listener serves, with the route and, for a
/// MeshHTTPRoute, the index of the item.
fn route_hostnames(listener: &ListenerView) -> Vec<(&ResourceKey, Option<usize>, &[String])> {
    if selection::strongest_item(listener).is_some() {
        let items = listener.target_ref_routes.iter().flat_map(|route| {
            gateway_items(route).map(|(index, item)| (&route.key, Some(index), &*item.hostnames))
        });
        return items.collect();
    }
    let routes = listener.routes.iter().map(|route| {
        let http = route.served().http();
        (
            &route.key,
            None,
            http.map_or(&[][..], |http| &http.hostnames),
        )
    });
    routes.collect()
}

/// Returns the certificate data sources of a listener.
pub(crate) fn sources(listener: &Listener) -> &[DataSource] {
    listener.tls.as_ref().map_or(&[], |tls| &tls.certificates)
}
