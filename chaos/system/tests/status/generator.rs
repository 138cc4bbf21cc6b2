//! Generates a scenario from a seed: a deployment, one or two faults with changes between them,
//! and the repair of each fault.

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _, SliceRandom as _};
use rand::{Rng as _, SeedableRng as _};

use crate::model::{
    Action, App, AppState, Certificate, Deployment, Gateway, Hostname, Patch, Protocol, Proxy,
    ProxyState, Route, RouteId, Service, Template,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    App(AppState),
    Denied,
    UnknownService,
    Certificate(Certificate),
    Template(Patch),
    Gateway(ProxyState),
    Sidecar(ProxyState),
    UnrelatedSidecar,
}

/// The seed selects the first fault of a scenario from this list, so consecutive seeds cover all.
const FAULTS: [Fault; 27] = [
    Fault::App(AppState::Dead),
    Fault::App(AppState::Hanging),
    Fault::App(AppState::Failing),
    Fault::Denied,
    Fault::UnknownService,
    Fault::Certificate(Certificate::Expired),
    Fault::Certificate(Certificate::NotYetValid),
    Fault::Certificate(Certificate::WrongHostname),
    Fault::Certificate(Certificate::ExpiredIntermediate),
    Fault::Certificate(Certificate::ExpiresWhileServed),
    Fault::Certificate(Certificate::MismatchedKey),
    Fault::Certificate(Certificate::MissingKey),
    Fault::Certificate(Certificate::Deleted),
    Fault::Template(Patch::SidecarProfileForAll),
    Fault::Template(Patch::RemoveListener),
    Fault::Template(Patch::MoveListener),
    Fault::Template(Patch::RemoveVirtualHosts),
    Fault::Template(Patch::RemoveClusters),
    Fault::Template(Patch::RemoveNetworkFilters),
    Fault::Gateway(ProxyState::Killed),
    Fault::Gateway(ProxyState::Stopped),
    Fault::Gateway(ProxyState::Frozen),
    Fault::Gateway(ProxyState::StaleCa),
    Fault::Sidecar(ProxyState::Killed),
    Fault::Sidecar(ProxyState::Stopped),
    Fault::Sidecar(ProxyState::Frozen),
    Fault::UnrelatedSidecar,
];

/// Returns the steps of a scenario. The first deploys it, and after the last it has no fault.
pub(crate) fn scenario(seed: u64) -> Vec<Action> {
    let mut generator = Generator {
        rng: SmallRng::seed_from_u64(seed),
        state: Deployment::default(),
        actions: Vec::new(),
    };
    let first = FAULTS[usize::try_from(seed % FAULTS.len() as u64).unwrap()];
    generator.deploy(first);
    let mut repairs = Vec::from_iter(generator.inject(first));
    generator.change();
    if generator.rng.random_bool(0.4) {
        let second = generator.pick(&FAULTS);
        repairs.extend(generator.inject(second));
        generator.change();
    }
    repairs.shuffle(&mut generator.rng);
    for repair in repairs {
        generator.push(repair);
    }
    generator.actions
}

struct Generator {
    rng: SmallRng,
    /// The result of `actions`.
    state: Deployment,
    actions: Vec<Action>,
}

impl Generator {
    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items.choose(&mut self.rng).unwrap().clone()
    }

    fn pick_route(&mut self, accept: impl Fn(Protocol) -> bool) -> Option<RouteId> {
        let routes = self.state.routes.keys().copied();
        routes
            .filter(|id| accept(id.protocol))
            .choose(&mut self.rng)
    }

    /// Picks an instance of a service that a route uses.
    fn pick_app(&mut self, accept: impl Fn(Service) -> bool) -> Option<App> {
        let is_used = |app: &App| {
            self.state
                .routes
                .values()
                .any(|route| route.backends.contains(&app.service))
        };
        let apps = App::ALL.into_iter().filter(is_used);
        apps.filter(|app| accept(app.service)).choose(&mut self.rng)
    }

    /// Adds a step, unless it changes nothing.
    fn push(&mut self, action: Action) {
        let next = self.state.after(&action);
        if next != self.state {
            self.state = next;
            self.actions.push(action);
        }
    }

    fn backends(&mut self, protocol: Protocol) -> Vec<Service> {
        let services: &[Service] = match protocol {
            Protocol::Tcp => &[Service::Db, Service::Legacy],
            Protocol::Http | Protocol::Https => &[Service::Web, Service::Api, Service::Partner],
        };
        let count = if self.rng.random_bool(0.15) { 2 } else { 1 };
        let chosen = services.choose_multiple(&mut self.rng, count);
        chosen.copied().collect()
    }

    /// Adds a deployment that has what `fault` needs.
    fn deploy(&mut self, fault: Fault) {
        let mut deployment = Deployment {
            mtls: self.rng.random_bool(0.5) || fault == Fault::Denied,
            ..Deployment::default()
        };
        let layout = self.pick(&[
            vec![vec![Proxy::Gateway1]],
            vec![vec![Proxy::Gateway1, Proxy::Gateway2]],
            vec![vec![Proxy::Gateway1], vec![Proxy::Gateway2]],
        ]);
        for (gateway, proxies) in layout.into_iter().enumerate() {
            deployment.gateways.push(Gateway {
                proxies,
                hostname: self.pick(&[
                    Hostname::OnListeners,
                    Hostname::WildcardOnListeners,
                    Hostname::OnRoutes,
                ]),
                certificate: Certificate::Valid,
                certificate_version: 0,
            });
            let https = self.rng.random_bool(0.4) || matches!(fault, Fault::Certificate(_));
            let route_counts = [
                (Protocol::Http, self.rng.random_range(1..=2)),
                (Protocol::Https, usize::from(https)),
                (Protocol::Tcp, self.rng.random_range(0..=1)),
            ];
            for (protocol, count) in route_counts {
                for index in 0..count {
                    let id = RouteId {
                        gateway,
                        protocol,
                        index,
                    };
                    let route = Route {
                        backends: self.backends(protocol),
                        version: 0,
                    };
                    deployment.routes.insert(id, route);
                }
            }
        }
        self.push(Action::Deploy(Box::new(deployment)));
    }

    /// Adds a change that is not a fault. It can repair one, or run into one.
    fn change(&mut self) {
        let route = self.pick_route(|_| true).unwrap();
        let https = self.pick_route(|protocol| protocol == Protocol::Https);
        let action = match (self.rng.random_range(0..10), https) {
            (0 | 1, _) => Action::SetBackends(route, self.backends(route.protocol)),
            (2, _) => Action::SetMtls(!self.state.mtls),
            (3, _) if self.state.template.is_none() => Action::SetTemplate(Template {
                patch: Patch::Harmless,
                target: route,
            }),
            (4, Some(https)) => {
                let renewed = self.pick(&[Certificate::Valid, Certificate::ExpiresTomorrow]);
                Action::SetCertificate(https.gateway, renewed)
            }
            _ => {
                let http = self.pick_route(|protocol| protocol != Protocol::Tcp);
                Action::UpdateRoute(http.unwrap())
            }
        };
        self.push(action);
    }

    /// Adds a fault and returns its repair, or `None` if the deployment has nothing that the fault
    /// could break.
    fn inject(&mut self, fault: Fault) -> Option<Action> {
        let route = self.pick_route(|_| true)?;
        let (action, repair) = match fault {
            Fault::App(state) => {
                // A TCP proxy cannot tell a silent or failing server from a working one.
                let app = self.pick_app(|service| state == AppState::Dead || !service.is_tcp())?;
                let set = |state| Action::SetApp(app, state);
                (set(state), set(AppState::Healthy))
            }
            Fault::Denied => {
                let service = self.pick_app(|_| true)?.service;
                let set = |allowed| Action::SetPermission(service, allowed);
                (set(false), set(true))
            }
            Fault::UnknownService => {
                let set = |backends| Action::SetBackends(route, backends);
                let repaired = self.backends(route.protocol);
                (set(vec![Service::Unknown]), set(repaired))
            }
            Fault::Certificate(certificate) => {
                let https = self.pick_route(|protocol| protocol == Protocol::Https)?;
                let set = |certificate| Action::SetCertificate(https.gateway, certificate);
                (set(certificate), set(Certificate::Valid))
            }
            Fault::Template(patch) => {
                let target = route;
                let set = |patch| Action::SetTemplate(Template { patch, target });
                (set(patch), set(Patch::Harmless))
            }
            Fault::Gateway(state) => {
                let proxies = self.state.gateways[route.gateway].proxies.clone();
                self.proxy_fault(&proxies, state)?
            }
            Fault::Sidecar(state) => {
                self.proxy_fault(&[Proxy::Sidecar1, Proxy::Sidecar2], state)?
            }
            Fault::UnrelatedSidecar => self.proxy_fault(&[Proxy::Unrelated], ProxyState::Killed)?,
        };
        self.push(action);
        Some(repair)
    }

    fn proxy_fault(&mut self, proxies: &[Proxy], state: ProxyState) -> Option<(Action, Action)> {
        let proxy = self.pick(proxies);
        let set = |state| Action::SetProxy(proxy, state);
        let is_running = self.state.proxy_state(proxy) == ProxyState::Running;
        is_running.then(|| (set(state), set(ProxyState::Running)))
    }
}
