//! What a scenario has declared and broken in its mesh. The model does not predict what Torii or
//! Envoy make of it.

use std::collections::BTreeMap;

/// A process with an Envoy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Proxy {
    Gateway1,
    Gateway2,
    Sidecar1,
    Sidecar2,
    /// A sidecar in a mesh that no scenario uses. It runs only in order to crash.
    Unrelated,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ProxyState {
    #[default]
    Running,
    /// Shut down gracefully, so no client is meant to use it.
    Stopped,
    Killed,
    Frozen,
    /// Running, but the control plane's certificate is from a CA that it does not trust.
    StaleCa,
}

/// A backend of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Service {
    /// HTTP, behind both sidecars.
    Web,
    /// HTTP, behind the first sidecar.
    Api,
    /// TCP, behind the first sidecar.
    Db,
    /// An HTTP ExternalService.
    Partner,
    /// A TCP ExternalService.
    Legacy,
    /// Does not exist.
    Unknown,
}

impl Service {
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(crate) fn is_tcp(self) -> bool {
        matches!(self, Self::Db | Self::Legacy)
    }
}

/// An instance of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct App {
    pub(crate) service: Service,
    /// `None` for an ExternalService.
    pub(crate) sidecar: Option<Proxy>,
}

impl App {
    pub(crate) const ALL: [Self; 6] = [
        Self::new(Service::Web, Some(Proxy::Sidecar1)),
        Self::new(Service::Web, Some(Proxy::Sidecar2)),
        Self::new(Service::Api, Some(Proxy::Sidecar1)),
        Self::new(Service::Db, Some(Proxy::Sidecar1)),
        Self::new(Service::Partner, None),
        Self::new(Service::Legacy, None),
    ];

    const fn new(service: Service, sidecar: Option<Proxy>) -> Self {
        Self { service, sidecar }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppState {
    Healthy,
    /// Refuses connections.
    Dead,
    /// Accepts requests and never responds.
    Hanging,
    /// Responds with status 500.
    Failing,
    /// Responds with status 503, which gateways may retry.
    Overloaded,
    /// Closes the connection instead of responding.
    Closing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Http,
    Https,
    Tcp,
}

impl Protocol {
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_uppercase()
    }

    pub(crate) fn port(self) -> u16 {
        match self {
            Self::Http => 8080,
            Self::Https => 8443,
            Self::Tcp => 9000,
        }
    }
}

/// The hostname of all requests.
pub(crate) const HOSTNAME: &str = "shop.example.com";

/// Where a gateway declares [`HOSTNAME`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hostname {
    OnListeners,
    WildcardOnListeners,
    OnRoutes,
}

/// The contents of the Secret of an HTTPS listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Certificate {
    Valid,
    ExpiresTomorrow,
    /// Valid when it is written, and expired a few seconds later.
    ExpiresWhileServed,
    Expired,
    ExpiredIntermediate,
    NotYetValid,
    WrongHostname,
    MismatchedKey,
    MissingKey,
    /// The Secret is deleted.
    Deleted,
}

/// What the mesh's ProxyTemplate does. All but the last select one gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patch {
    Harmless,
    RemoveListener,
    MoveListener,
    RemoveVirtualHosts,
    RemoveClusters,
    RemoveNetworkFilters,
    /// Selects every proxy, and imports only the profile for sidecars.
    SidecarProfileForAll,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Template {
    pub(crate) patch: Patch,
    /// The listener that is removed or moved is the one of this route.
    pub(crate) target: RouteId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RouteId {
    /// Index in [`Deployment::gateways`].
    pub(crate) gateway: usize,
    /// A gateway has one listener for each protocol of its routes.
    pub(crate) protocol: Protocol,
    pub(crate) index: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// The backends, with equal weights.
    pub(crate) backends: Vec<Service>,
    /// Counts the changes. An HTTP route returns it in a header.
    pub(crate) version: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Gateway {
    pub(crate) proxies: Vec<Proxy>,
    pub(crate) hostname: Hostname,
    pub(crate) certificate: Certificate,
    /// Counts the changes of the certificate.
    pub(crate) certificate_version: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Deployment {
    pub(crate) mtls: bool,
    pub(crate) gateways: Vec<Gateway>,
    pub(crate) routes: BTreeMap<RouteId, Route>,
    /// The services with their own TrafficPermission, and whether it allows the gateways.
    pub(crate) permissions: BTreeMap<Service, bool>,
    pub(crate) template: Option<Template>,
    /// The applications that are not healthy.
    pub(crate) apps: BTreeMap<App, AppState>,
    /// The proxies that are not running normally.
    pub(crate) proxies: BTreeMap<Proxy, ProxyState>,
}

/// One step of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Deploy(Box<Deployment>),
    /// Changes only the version of an HTTP route.
    UpdateRoute(RouteId),
    SetBackends(RouteId, Vec<Service>),
    SetCertificate(usize, Certificate),
    SetMtls(bool),
    SetPermission(Service, bool),
    SetTemplate(Template),
    SetApp(App, AppState),
    SetProxy(Proxy, ProxyState),
}

impl Deployment {
    /// Returns the deployment after `action`.
    pub(crate) fn after(&self, action: &Action) -> Self {
        let mut next = self.clone();
        match action {
            Action::Deploy(deployment) => next.clone_from(deployment),
            Action::UpdateRoute(id) => next.routes.get_mut(id).unwrap().version += 1,
            Action::SetBackends(id, backends) => {
                let route = next.routes.get_mut(id).unwrap();
                route.backends.clone_from(backends);
                route.version += 1;
            }
            Action::SetCertificate(gateway, certificate) => {
                next.gateways[*gateway].certificate = *certificate;
                next.gateways[*gateway].certificate_version += 1;
            }
            Action::SetMtls(enabled) => next.mtls = *enabled,
            Action::SetPermission(service, allowed) => {
                next.permissions.insert(*service, *allowed);
            }
            Action::SetTemplate(template) => next.template = Some(*template),
            Action::SetApp(app, state) => {
                next.apps.insert(*app, *state);
                next.apps.retain(|_, state| *state != AppState::Healthy);
            }
            Action::SetProxy(proxy, state) => {
                next.proxies.insert(*proxy, *state);
                next.proxies
                    .retain(|_, state| *state != ProxyState::Running);
                // A gateway that is cut off from its control plane still answers. Clients notice
                // it only when they miss a change.
                if *state == ProxyState::StaleCa {
                    let routes = next.routes.iter_mut().filter(|(id, _)| {
                        id.protocol == Protocol::Http
                            && self.gateways[id.gateway].proxies.contains(proxy)
                    });
                    routes.for_each(|(_, route)| route.version += 1);
                }
            }
        }
        next
    }

    pub(crate) fn proxy_state(&self, proxy: Proxy) -> ProxyState {
        self.proxies.get(&proxy).copied().unwrap_or_default()
    }

    /// Returns the protocols of a gateway's listeners.
    pub(crate) fn protocols(&self, gateway: usize) -> impl Iterator<Item = Protocol> {
        let first_routes = self.routes.keys().filter(|id| id.index == 0);
        first_routes
            .filter(move |id| id.gateway == gateway)
            .map(|id| id.protocol)
    }

    /// Returns whether a fault makes requests time out.
    pub(crate) fn has_hanging_process(&self) -> bool {
        self.apps.values().any(|state| *state == AppState::Hanging)
            || self
                .proxies
                .values()
                .any(|state| *state == ProxyState::Frozen)
    }

    /// Returns whether an application or a sidecar of `service` has a fault.
    pub(crate) fn has_faulty_instance(&self, service: Service) -> bool {
        let mut instances = App::ALL.iter().filter(|app| app.service == service);
        instances.any(|app| {
            let is_faulty = |sidecar| self.proxies.contains_key(&sidecar);
            self.apps.contains_key(app) || app.sidecar.is_some_and(is_faulty)
        })
    }
}
