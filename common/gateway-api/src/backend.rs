//! Resolves the backends of routes.

mod pool;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::gateway_api::{
    self as api, BackendPort, HostAddress, HostBackend, MeshBackend, NamespacedName, SourceMeta,
    parse_host,
};

use torii_resource::namespace::{NAMESPACES_LABEL, NamespaceList};

use crate::backend_tls::{TlsPolicyTable, backend_name};
use crate::dependencies::ResolverInput;
use crate::edge::table::EdgePolicyTable;
use crate::failover::FailoverScope;
use crate::model::{BackendTarget, BackendUse, ServicePortUse};

use crate::parent::RouteParent;
use crate::reference::{ApiFailure, ObjectReader};

pub(crate) use service::{local_service, resolve_service};

/// The service that a [`MeshBackend`] refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundService {
    /// Its `kuma.io/service`.
    pub name: Arc<str>,
    /// For each client key that a proxy needs to connect, the namespaces that may receive it.
    pub key_namespaces: Vec<NamespaceList>,
}

/// Finds a backend in the mesh with this name, if it exists in any zone.
pub type MeshServiceLookup<'a> = &'a dyn Fn(&str, &MeshBackend) -> Option<FoundService>;

/// The results of the lookups that routes depend on.
pub(crate) type MeshLookups = BTreeMap<(Arc<str>, MeshBackend), Option<FoundService>>;

/// Resolves the backends of one route, or the authorization services of policies.
pub(crate) struct RouteBackends<'a, 'b> {
    pub(crate) reader: &'a mut ObjectReader<'b>,
    pub(crate) policies: &'a TlsPolicyTable,
    pub(crate) edge: &'a EdgePolicyTable,
    pub(crate) mesh: (MeshServiceLookup<'a>, &'a mut MeshLookups),
    pub(crate) route: &'a SourceMeta,
    pub(crate) parents: &'a [&'a RouteParent],
    pub(crate) usage: BackendUse,
    pub(crate) scope: FailoverScope,
    /// The Services that only other zones have.
    pub(crate) remote: BTreeSet<NamespacedName>,
    /// The valid references, including Services whose BackendTLSPolicy is invalid.
    pub(crate) used: BTreeSet<BackendTarget>,
    pub(crate) failures: Vec<ApiFailure>,
}

impl RouteBackends<'_, '_> {
    /// Returns the target of a reference, and records why it is invalid if it is.
    pub(crate) fn resolve(&mut self, reference: &api::BackendRef, field: &str) -> BackendTarget {
        let namespace = reference
            .namespace
            .as_deref()
            .unwrap_or(&self.route.name.namespace);
        let name = NamespacedName::new(namespace, &reference.name);
        let target = match (
            reference.group.as_str(),
            reference.kind.as_deref().unwrap_or("Service"),
        ) {
            ("", "Service") => self.service(name, reference.port),
            (api::EDGE_GROUP, api::HOST_KIND) => self.host(reference),
            (api::MESH_GROUP, kind) => self
                .reject_tls_policy(kind, &name)
                .and_then(|()| self.mesh_service(kind, name, reference.port)),
            (_, kind) => Err(unsupported_kind(kind)),
        };
        target.unwrap_or_else(|failure| {
            self.failures.push(failure.at(field));
            BackendTarget::Invalid
        })
    }

    /// Fails if a BackendTLSPolicy names a mesh service, which would get plaintext.
    fn reject_tls_policy(&mut self, kind: &str, name: &NamespacedName) -> Result<(), ApiFailure> {
        let backend = backend_name(&name.namespace, kind, &name.name);
        let policy = self.policies.of_service(&backend).next();
        self.reader
            .inputs
            .insert(ResolverInput::BackendTls(backend));
        let Some(policy) = policy else {
            return Ok(());
        };
        let message = format!(
            "BackendTLSPolicy {} asks for TLS to {kind} {}, and applies only to Services and Hosts: see its status",
            policy.meta.name, name.name
        );
        Err(ApiFailure::new("UnsupportedProtocol", message))
    }

    fn service(
        &mut self,
        service: NamespacedName,
        port: Option<u32>,
    ) -> Result<BackendTarget, ApiFailure> {
        self.reader.permit(self.route, "", "Service", &service)?;
        let not_found = |message: String| ApiFailure::new("BackendNotFound", message);
        let port = port.ok_or_else(|| not_found("a Service needs a port".to_owned()))?;
        self.reader.depend_on("BackendService", &service);
        let objects = self.reader.objects;
        let usage = self.usage;
        let used = ServicePortUse {
            service,
            port,
            usage,
            scope: self.scope.clone(),
            tls_policy: None,
            traffic: None,
        };
        if used.is_host() {
            return Err(not_found("a Service needs a namespace".to_owned()));
        }
        let service = &used.service;
        let (port_name, app_protocol) = match objects.services.find(service, false) {
            Some(found) if found.spec.external_name.is_some() => {
                self.check_external_name(service, &found.spec)?;
                // Such a Service need not list its ports.
                find_port(&found.spec, &used).map_or(("", None), |(_, port)| {
                    (port.name.as_str(), port.app_protocol.as_deref())
                })
            }
            Some(found) => match find_port(&found.spec, &used) {
                Some((_, port)) => (port.name.as_str(), port.app_protocol.as_deref()),
                None if found.spec.ports.iter().any(|other| other.port == port) => {
                    let message = format!(
                        "port {port} of Service {service} has another protocol than the route"
                    );
                    return Err(ApiFailure::new("UnsupportedProtocol", message));
                }
                None => return Err(not_found(format!("Service {service} has no port {port}"))),
            },
            None => match self.fallback(&used) {
                Some(target) => return target,
                None if self.is_in_other_zones(&used) => {
                    self.remote.insert(service.clone());
                    ("", None)
                }
                None if objects.has_placeholders => ("", None),
                None if self.route.is_global && usage != BackendUse::Udp => {
                    return Err(not_found(format!(
                        "Service {service} not found in this zone, and no zone has the mesh service {}",
                        used.mesh_name()
                    )));
                }
                None => return Err(not_found(format!("Service {service} not found"))),
            },
        };
        self.reader
            .inputs
            .insert(ResolverInput::BackendTls(service.clone()));
        let policy = if takes_policy(usage) {
            self.policies.of_port(service, port_name)
        } else {
            None
        };
        // On other routes, the client can do the handshake.
        if policy.is_none()
            && matches!(usage, BackendUse::Http | BackendUse::Grpc)
            && let Some(protocol) = app_protocol.filter(|protocol| needs_tls(protocol))
        {
            let message = format!(
                "port {port} of Service {service} has the appProtocol {protocol}, which needs TLS: add a BackendTLSPolicy for the Service"
            );
            return Err(ApiFailure::new("UnsupportedProtocol", message));
        }
        let target = BackendTarget::Service(used);
        self.used.insert(target.clone());
        Ok(if policy.is_some_and(|policy| policy.tls.is_err()) {
            BackendTarget::Invalid
        } else {
            target
        })
    }

    fn host(&mut self, reference: &api::BackendRef) -> Result<BackendTarget, ApiFailure> {
        let fail = |reason, cause: &str| {
            ApiFailure::new(reason, format!("Host {:?} {cause}", reference.name))
        };
        if self.route.is_tenant && !self.allows_any_host() {
            return Err(fail(
                "RefNotPermitted",
                "is not allowed, because the user who added it may not change all gateways: use a Service, or ask an administrator to label the GatewayClass of every parent with torii.io/allow-external-name=true",
            ));
        }
        if self.usage == BackendUse::Udp {
            return Err(fail(
                "UnsupportedProtocol",
                "cannot be used by a UDPRoute: use a Service with endpoints",
            ));
        }
        let invalid = |cause: &str| fail("BackendNotFound", cause);
        if reference.namespace.is_some() {
            return Err(invalid("is in no namespace: remove the namespace"));
        }
        let host = HostBackend::parse(&reference.name, reference.port.map(u64::from))
            .map_err(|error| invalid(&error.to_string()))?;
        let (name, port) = match host.address {
            HostAddress::Tcp(name, port) => (name, u32::from(port)),
            // The proxy's own sockets give access to its keys, so no class can allow this.
            HostAddress::Unix(_) if self.route.is_tenant => {
                return Err(fail(
                    "RefNotPermitted",
                    "is a Unix socket, and the user who added it may not change all gateways: use a Service",
                ));
            }
            HostAddress::Unix(path) => (path, 0),
        };
        let usage = match self.usage {
            usage if !host.is_h2c => usage,
            BackendUse::Http | BackendUse::Grpc => BackendUse::Grpc,
            _ => {
                return Err(fail(
                    "UnsupportedProtocol",
                    "gets connections, not HTTP requests: remove h2c://",
                ));
            }
        };
        let backend = backend_name(&self.route.name.namespace, api::HOST_KIND, &name);
        let mut policy = None;
        if takes_policy(usage) {
            policy = self.policies.of_port(&backend, &port.to_string());
        }
        self.reader
            .inputs
            .insert(ResolverInput::BackendTls(backend));
        let target = BackendTarget::Service(ServicePortUse {
            service: NamespacedName::new("", &name),
            port,
            usage,
            scope: self.scope.clone(),
            tls_policy: policy.map(|policy| Arc::new(policy.meta.key.clone())),
            traffic: None,
        });
        self.used.insert(target.clone());
        if policy.is_some_and(|policy| policy.tls.is_err()) {
            return Ok(BackendTarget::Invalid);
        }
        Ok(target)
    }

    /// A user who names a host can reach any address, also a Service of another namespace. The classes of
    /// all the route's Gateways must allow that.
    fn allows_any_host(&self) -> bool {
        !self.parents.is_empty()
            && self
                .parents
                .iter()
                .all(|parent| parent.allows_external_name)
    }

    fn check_external_name(
        &self,
        name: &NamespacedName,
        service: &api::BackendService,
    ) -> Result<(), ApiFailure> {
        let host = service.external_name.as_deref().unwrap_or_default();
        let (reason, cause) = if !self.allows_any_host() {
            (
                "InvalidKind",
                "which is not allowed: use an ExternalService, or ask an administrator to label the GatewayClass of every parent with torii.io/allow-external-name=true",
            )
        } else if self.usage == BackendUse::Udp {
            (
                "UnsupportedProtocol",
                "which a UDPRoute cannot use: use a Service with endpoints",
            )
        } else if parse_host(host).is_none() {
            (
                "BackendNotFound",
                "but its externalName is not a DNS name: correct it",
            )
        } else {
            return Ok(());
        };
        let message = format!("Service {name} has the type ExternalName, {cause}");
        Err(ApiFailure::new(reason, message))
    }

    /// Returns the mesh service that stands for a Service that the zone lacks. Only a global route
    /// falls back to it.
    fn fallback(&mut self, used: &ServicePortUse) -> Option<Result<BackendTarget, ApiFailure>> {
        if !self.route.is_global
            || self.usage == BackendUse::Udp
            || self.reader.objects.is_for_admission
        {
            return None;
        }
        self.find_in_mesh(&MeshBackend::Tag(used.mesh_name()))
    }

    fn mesh_service(
        &mut self,
        kind: &str,
        name: NamespacedName,
        port: Option<u32>,
    ) -> Result<BackendTarget, ApiFailure> {
        let (backend, namespace) =
            MeshBackend::parse(kind, &name, port).ok_or_else(|| unsupported_kind(kind))?;
        // A service without a namespace is reached with the Gateway's identity, so the Gateway's
        // namespace decides who may use it.
        let of_gateways = self
            .parents
            .iter()
            .map(|parent| parent.gateway.namespace.clone());
        let owners: BTreeSet<_> =
            namespace.map_or_else(|| of_gateways.collect(), |namespace| [namespace].into());
        for namespace in owners {
            let name = NamespacedName {
                namespace,
                name: name.name.clone(),
            };
            self.reader
                .permit(self.route, api::MESH_GROUP, kind, &name)?;
        }
        if self.usage == BackendUse::Udp {
            return Err(ApiFailure::new(
                "UnsupportedProtocol",
                "the mesh does not carry UDP: use a Service",
            ));
        }
        self.find_in_mesh(&backend).ok_or_else(|| {
            let message = format!(
                "{kind} {} not found in any zone of the Gateway's mesh",
                name.name
            );
            ApiFailure::new("BackendNotFound", message)
        })?
    }

    /// Returns `None` if the service does not exist, and an error if it has a client key that one
    /// of the Gateways may not receive. The owner of a Gateway can read its configuration.
    fn find_in_mesh(&mut self, backend: &MeshBackend) -> Option<Result<BackendTarget, ApiFailure>> {
        let (lookup, results) = &mut self.mesh;
        let service = self.parents.iter().find_map(|parent| {
            self.reader
                .inputs
                .insert(ResolverInput::Mesh(parent.mesh.clone(), backend.clone()));
            let result = results.entry((parent.mesh.clone(), backend.clone()));
            result
                .or_insert_with(|| lookup(&parent.mesh, backend))
                .clone()
        })?;
        for parent in self.parents {
            let namespace = &*parent.gateway.namespace;
            let mut lists = service.key_namespaces.iter();
            if !lists.all(|list| list.allows(Some(namespace))) {
                let message = format!(
                    "the service has a client key that Gateways in namespace {namespace} may not receive: ask its owner to add {namespace} to its label {NAMESPACES_LABEL}"
                );
                return Some(Err(ApiFailure::new("RefNotPermitted", message)));
            }
        }
        let target = BackendTarget::Mesh(service.name, self.usage);
        self.used.insert(target.clone());
        Some(Ok(target))
    }
}

pub(crate) fn unsupported_kind(kind: &str) -> ApiFailure {
    let message = format!(
        "unsupported kind {kind:?}: use Service, Host with the group torii.io, or MeshService, MeshMultiZoneService, MeshExternalService or ExternalService with the group kuma.io"
    );
    ApiFailure::new("InvalidKind", message)
}

fn needs_tls(app_protocol: &str) -> bool {
    matches!(
        app_protocol.to_ascii_lowercase().as_str(),
        "kubernetes.io/wss" | "wss" | "https" | "grpcs" | "tls"
    )
}

pub(crate) fn takes_policy(usage: BackendUse) -> bool {
    !matches!(usage, BackendUse::TlsPassthrough | BackendUse::Udp)
}

fn find_port<'a>(
    service: &'a api::BackendService,
    used: &ServicePortUse,
) -> Option<(usize, &'a BackendPort)> {
    let protocol = if used.usage == BackendUse::Udp {
        "UDP"
    } else {
        "TCP"
    };
    let mut ports = service.ports.iter().enumerate();
    ports.find(|(_, port)| {
        port.port == used.port && port.protocol.as_deref().unwrap_or("TCP") == protocol
    })
}
