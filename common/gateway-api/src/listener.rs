//! Validates a listener, and builds its status.

use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::edge::{ACME_OPTION, ACMECertificate, has_only_acme_options};
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, CONFLICTED, ListenerStatus, PROGRAMMED,
};
use torii_resource::gateway_api::{self as api, NamespaceSelection, NamespacedName, PROBE_PORT};
use torii_resource::hostname;

use crate::model::{ClientValidation, ListenerProtocol, ResolvedListener, RouteKind};
use crate::objects::{ApiObject, MeshedGateway};
use crate::reference::{ApiFailure, CertificateRole, ObjectReader, resolved_refs, target};

const PORTS: RangeInclusive<u32> = 1..=65_535;

/// What decides whether a route attaches to a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AttachmentRules {
    pub(crate) name: Arc<str>,
    pub(crate) port: u32,
    /// Empty if it is invalid.
    pub(crate) hostname: Arc<str>,
    pub(crate) is_passthrough: bool,
    pub(crate) kinds: Vec<RouteKind>,
    pub(crate) namespaces: Option<NamespaceSelection>,
}

impl AttachmentRules {
    /// No kind of route attaches to a listener whose protocol, port or hostname is invalid.
    pub(crate) fn new(spec: &api::Listener) -> Self {
        let protocol = protocol(spec).ok();
        let written = match protocol {
            Some(ListenerProtocol::Tcp | ListenerProtocol::Udp) => None,
            _ => spec.hostname.as_deref(),
        };
        let hostname = hostname::normalize(written.unwrap_or_default());
        let mut kinds = Vec::new();
        if let Some(protocol) = protocol
            && hostname.is_some()
            && PORTS.contains(&spec.port)
        {
            if listed_kinds(spec).is_empty() {
                kinds = supported_kinds(protocol).to_vec();
            }
            for wanted in listed_kinds(spec) {
                let kind = find_kind(protocol, &wanted.kind, wanted.group.as_deref());
                if let Some(kind) = kind.filter(|kind| !kinds.contains(kind)) {
                    kinds.push(kind);
                }
            }
        }
        let allowed = spec.allowed_routes.as_ref();
        Self {
            name: spec.name.as_str().into(),
            port: spec.port,
            hostname: hostname.unwrap_or_default().into(),
            is_passthrough: protocol == Some(ListenerProtocol::TlsPassthrough),
            kinds,
            namespaces: allowed.and_then(|allowed| allowed.namespaces.clone()),
        }
    }
}

/// A listener of a Gateway or ListenerSet, valid or not.
#[derive(Clone, Debug)]
pub(crate) struct CheckedListener {
    pub(crate) rules: AttachmentRules,
    /// The Secrets of its certificates that it may refer to, whether or not they exist.
    pub(crate) secrets: Vec<NamespacedName>,
    /// The listener without routes, unless its protocol, port or hostname is invalid.
    pub(crate) resolved: Option<ResolvedListener>,
    rejection: Option<ApiFailure>,
    unresolved: Vec<ApiFailure>,
    pub(crate) conflict: Option<ApiFailure>,
}

impl CheckedListener {
    /// Validates the listener at `index` of `owner`, which is `gateway` or one of its ListenerSets.
    pub(crate) fn new<T>(
        index: usize,
        spec: &api::Listener,
        owner: &ApiObject<T>,
        gateway: &ApiObject<MeshedGateway>,
        reader: &mut ObjectReader<'_>,
    ) -> Self {
        let field = format!("spec.listeners[{index}]");
        let protocol = protocol(spec).map_err(|failure| failure.at(&field));
        let mut listener = Self {
            rules: AttachmentRules::new(spec),
            secrets: Vec::new(),
            resolved: None,
            rejection: None,
            unresolved: Vec::new(),
            conflict: None,
        };
        let protocol = protocol.and_then(|protocol| {
            if listener.rules.hostname.is_empty() {
                let message = format!("{field}.hostname: must be a DNS name or *.DOMAIN");
                Err(ApiFailure::new("UnsupportedValue", message))
            } else if PORTS.contains(&spec.port) {
                Ok(protocol)
            } else {
                let message = format!("{field}.port: must be from 1 to 65535");
                Err(ApiFailure::new("PortUnavailable", message))
            }
        });
        match protocol {
            Err(failure) => listener.rejection = Some(failure),
            Ok(protocol) => {
                let mut resolved = ResolvedListener {
                    source: owner.field(&field),
                    name: listener.rules.name.clone(),
                    port: spec.port,
                    protocol,
                    hostname: listener.rules.hostname.clone(),
                    certificates: Vec::new(),
                    client_validation: None,
                    tls_options: spec
                        .tls
                        .as_ref()
                        .filter(|tls| !has_only_acme_options(tls.options.keys()))
                        .map(|_| owner.field(format!("{field}.tls.options"))),
                    ordered_hostnames: Vec::new(),
                    policies: Arc::default(),
                    routes: OrdMap::new(),
                };
                if terminates_tls(protocol) {
                    listener.add_certificates(&mut resolved, spec, owner, reader);
                }
                if protocol == ListenerProtocol::Https {
                    resolved.client_validation = listener.client_validation(gateway, reader);
                }
                if spec.port == PROBE_PORT && protocol != ListenerProtocol::Udp {
                    let message = format!(
                        "{field}.port: TCP port {PROBE_PORT} is reserved for the probes of the proxies: use another port"
                    );
                    listener.rejection = Some(ApiFailure::new("PortUnavailable", message));
                }
                listener.check_kinds(protocol, spec, &field);
                listener.resolved = Some(resolved);
            }
        }
        if let Some(cause) = owner.unknown.for_item(index) {
            listener.rejection = Some(ApiFailure::new("UnsupportedValue", cause));
        }
        listener
    }

    fn check_kinds(&mut self, protocol: ListenerProtocol, spec: &api::Listener, field: &str) {
        for (index, wanted) in listed_kinds(spec).iter().enumerate() {
            if find_kind(protocol, &wanted.kind, wanted.group.as_deref()).is_none() {
                let supported = supported_kinds(protocol).iter();
                let names: Vec<_> = supported.map(|kind| kind.name()).collect();
                let message = format!(
                    "{field}.allowedRoutes.kinds[{index}]: a {} listener supports only {}",
                    spec.protocol,
                    names.join(" and ")
                );
                self.unresolved
                    .push(ApiFailure::new("InvalidRouteKinds", message));
            }
        }
    }

    fn add_certificates<T>(
        &mut self,
        resolved: &mut ResolvedListener,
        spec: &api::Listener,
        owner: &ApiObject<T>,
        reader: &mut ObjectReader<'_>,
    ) {
        let field = format!("{}.tls.certificateRefs", resolved.source.field);
        let references = spec
            .tls
            .as_ref()
            .map_or(&[][..], |tls| &tls.certificate_refs);
        if references.is_empty() {
            let message = "name a Secret of type kubernetes.io/tls";
            self.unresolved
                .push(ApiFailure::new("InvalidCertificateRef", message).at(&field));
        }
        let role = match ACMECertificate::of_listener(spec) {
            Some(Ok(_)) => CertificateRole::Ordered,
            Some(Err(cause)) => {
                let option = format!("{}.tls.options: {ACME_OPTION}", resolved.source.field);
                self.unresolved
                    .push(ApiFailure::new("InvalidCertificateRef", cause).at(&option));
                CertificateRole::Server
            }
            None => CertificateRole::Server,
        };
        let has_wildcard =
            resolved.protocol == ListenerProtocol::Https && resolved.hostname.starts_with('*');
        let mut of_routes = Vec::new();
        for (index, reference) in references.iter().enumerate() {
            let secret = target(&owner.meta, reference);
            let (found, mut failure) = reader.certificate(&owner.meta, reference, role);
            if has_wildcard && secret.namespace == owner.meta.name.namespace {
                let ordered = reader.route_certificates(&owner.meta, &secret, &resolved.hostname);
                if !ordered.expects_secret && !ordered.issued.is_empty() {
                    failure = failure.filter(|failure| !failure.is_pending());
                }
                of_routes.extend(ordered.issued);
                resolved.ordered_hostnames.extend(ordered.allowed);
            }
            if reader.permit(&owner.meta, "", "Secret", &secret).is_ok() {
                self.secrets.push(secret);
            }
            self.unresolved
                .extend(failure.map(|failure| failure.at(&format!("{field}[{index}]"))));
            let certificates = &mut resolved.certificates;
            // Envoy could never select the second of two such certificates.
            certificates.extend(found.filter(|new| {
                !certificates.iter().any(|old| {
                    let [old, new] = [old, new].map(|found| &found.certificate);
                    (old.key_type, &old.hosts) == (new.key_type, &new.hosts)
                })
            }));
        }
        resolved.certificates.extend(of_routes);
    }

    fn client_validation(
        &mut self,
        gateway: &ApiObject<MeshedGateway>,
        reader: &mut ObjectReader<'_>,
    ) -> Option<ClientValidation> {
        let frontend = gateway.spec.spec.tls.as_ref()?.frontend.as_ref()?;
        let mut ports = frontend.per_port.iter().enumerate();
        let (field, config) = match ports.find(|(_, entry)| entry.port == self.rules.port) {
            Some((index, entry)) => (format!("perPort[{index}].tls"), &entry.tls),
            None => ("default".to_owned(), &frontend.default),
        };
        let field = format!("spec.tls.frontend.{field}.validation");
        let validation = config.validation.as_ref()?;
        let (ca, failures) = reader.ca_bundle(
            &gateway.meta,
            &validation.ca_certificate_refs,
            &format!("{field}.caCertificateRefs"),
            "InvalidCACertificateKind",
        );
        self.unresolved.extend(failures);
        if ca.is_none() {
            let message = "the listener is not served because it has no valid CA certificate";
            self.rejection = Some(ApiFailure::new("NoValidCACertificate", message).at(&field));
        }
        let source = gateway.field(field);
        // An unknown mode fails closed.
        let allows_insecure = validation.mode.as_deref() == Some("AllowInsecureFallback");
        let listed = frontend.per_port.iter().map(|entry| entry.port);
        Some(ClientValidation {
            check: (!allows_insecure).then(|| crate::edge::check::of_frontend(&source, listed)),
            source,
            ca: ca?,
            allows_insecure,
        })
    }

    pub(crate) fn reject(&mut self, why: ApiFailure) {
        self.rejection = Some(why);
    }

    pub(crate) fn is_accepted(&self) -> bool {
        self.rejection.is_none() && self.conflict.is_none()
    }

    /// Returns the listener, without routes, if it has its port and hostname. It may lack a certificate.
    pub(crate) fn accepted(&self) -> Option<&ResolvedListener> {
        if !self.is_accepted() {
            return None;
        }
        self.resolved.as_ref()
    }

    /// Returns the listener, without routes, if it can be served.
    pub(crate) fn served(&self) -> Option<&ResolvedListener> {
        self.accepted().filter(|listener| {
            !(terminates_tls(listener.protocol) && listener.certificates.is_empty())
        })
    }

    /// Returns the order that the listener waits for, if nothing else is wrong with it.
    pub(crate) fn pending(&self) -> Option<&ApiFailure> {
        let is_pending = self.is_accepted() && self.unresolved.iter().all(ApiFailure::is_pending);
        if !is_pending {
            return None;
        }
        self.unresolved.first()
    }

    pub(crate) fn has_unresolved_refs(&self) -> bool {
        !self.unresolved.is_empty()
    }

    /// Returns the status. It has no Programmed condition if the listener can be served, because
    /// that depends on the proxies. `overlap` is another listener's hostname that overlaps with its own.
    pub(crate) fn status(&self, attached_routes: usize, overlap: Option<&str>) -> ListenerStatus {
        let rejection = self.conflict.as_ref().or(self.rejection.as_ref());
        let mut conditions = vec![
            rejection.map_or_else(|| ApiCondition::ok(ACCEPTED), |why| why.condition(ACCEPTED)),
            resolved_refs(&self.unresolved),
            match &self.conflict {
                Some(why) => ApiCondition::new(CONFLICTED, true, why.reason, &why.message),
                None => ApiCondition::new(CONFLICTED, false, "NoConflicts", ""),
            },
        ];
        if self.served().is_none() {
            let message =
                rejection.map_or("the listener has no valid certificate", |why| &why.message);
            let reason = self.conflict.as_ref().map_or("Invalid", |why| why.reason);
            let failure = ApiFailure::new(reason, message);
            conditions.push(self.pending().unwrap_or(&failure).condition(PROGRAMMED));
        }
        if let Some(other) = overlap {
            let message = format!(
                "the hostname overlaps with {other} on the same port; a client that reuses a connection for the other listener gets 421 and reconnects"
            );
            conditions.push(ApiCondition::new(
                "OverlappingTLSConfig",
                true,
                "OverlappingHostnames",
                message,
            ));
        }
        ListenerStatus {
            name: self.rules.name.to_string(),
            supported_kinds: self
                .rules
                .kinds
                .iter()
                .map(|kind| kind.name().to_owned())
                .collect(),
            attached_routes: u32::try_from(attached_routes).unwrap_or(u32::MAX),
            conditions,
        }
    }
}

fn protocol(spec: &api::Listener) -> Result<ListenerProtocol, ApiFailure> {
    let mode = spec.tls.as_ref().and_then(|tls| tls.mode.as_deref());
    match (spec.protocol.as_str(), mode.unwrap_or("Terminate")) {
        ("HTTP", _) => Ok(ListenerProtocol::Http),
        ("TCP", _) => Ok(ListenerProtocol::Tcp),
        ("UDP", _) => Ok(ListenerProtocol::Udp),
        ("HTTPS", "Terminate") => Ok(ListenerProtocol::Https),
        ("TLS", "Terminate") => Ok(ListenerProtocol::TlsTerminate),
        ("TLS", "Passthrough") => Ok(ListenerProtocol::TlsPassthrough),
        (protocol @ ("HTTPS" | "TLS"), mode) => Err(ApiFailure::new(
            "UnsupportedValue",
            format!("protocol {protocol} does not support the TLS mode {mode:?}"),
        )),
        (protocol, _) => Err(ApiFailure::new(
            "UnsupportedProtocol",
            format!("unsupported protocol {protocol:?}: use HTTP, HTTPS, TLS, TCP or UDP"),
        )),
    }
}

fn terminates_tls(protocol: ListenerProtocol) -> bool {
    matches!(
        protocol,
        ListenerProtocol::Https | ListenerProtocol::TlsTerminate
    )
}

fn listed_kinds(spec: &api::Listener) -> &[api::RouteGroupKind] {
    let allowed = spec.allowed_routes.as_ref();
    allowed.map_or(&[], |allowed| &allowed.kinds)
}

const fn supported_kinds(protocol: ListenerProtocol) -> &'static [RouteKind] {
    match protocol {
        ListenerProtocol::Http | ListenerProtocol::Https => &[RouteKind::Http, RouteKind::Grpc],
        ListenerProtocol::TlsPassthrough | ListenerProtocol::TlsTerminate => &[RouteKind::Tls],
        ListenerProtocol::TlsClosed => &[],
        ListenerProtocol::Tcp => &[RouteKind::Tcp],
        ListenerProtocol::Udp => &[RouteKind::Udp],
    }
}

fn find_kind(protocol: ListenerProtocol, name: &str, group: Option<&str>) -> Option<RouteKind> {
    let is_api = group.unwrap_or(api::GROUP) == api::GROUP;
    let mut supported = supported_kinds(protocol).iter().copied();
    supported.find(|kind| is_api && kind.name() == name)
}
