//! Derives from the outcome of real requests what each command must report.
//!
//! The model is consulted only for the scope of a change, and for what Torii cannot know because
//! no request has shown it yet.

use std::collections::BTreeSet;

use crate::client::{Outcome, Probe};
use crate::model::{Action, Deployment, Proxy, ProxyState, RouteId, Service};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Expected {
    /// Exit code 0.
    Green,
    /// Exit code 3.
    Red,
    /// Both verdicts are defensible.
    Either,
}

fn is_defect(probe: &Probe) -> bool {
    probe.outcome != Outcome::Served
}

/// Returns whether every route works.
pub(crate) fn all_served(probes: &[Probe]) -> bool {
    !probes.iter().any(is_defect)
}

/// Returns whether a gateway counted failed requests. If only some fail, `RequestsFailing` depends on
/// their share and on earlier steps, because it ends only with a clear majority of successes.
fn has_counted_failures(state: &Deployment, probe: &Probe) -> bool {
    let is_running = |proxy| state.proxy_state(proxy) == ProxyState::Running;
    !probe.failures.is_empty() && probe.proxy.is_some_and(is_running)
}

/// `status --check` fails exactly if something that is declared does not work.
pub(crate) fn status(state: &Deployment, probes: &[Probe]) -> Expected {
    if !all_served(probes) {
        return Expected::Red;
    }
    if probes
        .iter()
        .any(|probe| has_counted_failures(state, probe))
    {
        return Expected::Either;
    }
    // This sidecar is the only instance of two services. They are down even if no route uses them,
    // but the test sends no request that could show it.
    match state.proxy_state(Proxy::Sidecar1) {
        ProxyState::Killed | ProxyState::Frozen => Expected::Either,
        _ => Expected::Green,
    }
}

/// `explain` succeeds exactly if a backend can respond to the request. `probes` are those of one
/// route, through each proxy that the command may choose. It also fails if most requests of the route
/// fail, through any of the proxies in `all`.
pub(crate) fn explain<'a>(
    state: &Deployment,
    all: &[Probe],
    probes: impl Iterator<Item = &'a Probe>,
) -> Expected {
    // A gateway that cannot connect keeps serving, but a control plane cannot tell it from one that
    // crashed.
    let is_cut_off = |proxy| state.proxy_state(proxy) == ProxyState::StaleCa;
    let partly_fails = |route: RouteId| {
        all.iter()
            .any(|probe| probe.route == route && has_counted_failures(state, probe))
    };
    let verdicts = probes.map(|probe| match probe.outcome {
        Outcome::Failed => Expected::Red,
        _ if probe.proxy.is_some_and(is_cut_off) || partly_fails(probe.route) => Expected::Either,
        Outcome::Served | Outcome::PartlyServed | Outcome::OldCertificate => Expected::Green,
        Outcome::OldRoute => Expected::Either,
    });
    let verdicts = verdicts.reduce(|a, b| if a == b { a } else { Expected::Either });
    verdicts.unwrap()
}

/// A change that was made with `apply --wait`, and the requests around it.
pub(crate) struct Change<'a> {
    pub(crate) action: &'a Action,
    /// The deployment after the change.
    pub(crate) state: &'a Deployment,
    pub(crate) before: &'a [Probe],
    /// Sent as soon as the command returned.
    pub(crate) immediately: &'a [Probe],
    /// Sent once the outcomes no longer changed.
    pub(crate) settled: &'a [Probe],
    /// See [`TestMesh::last_seen_failing`](crate::mesh::TestMesh::last_seen_failing).
    pub(crate) last_seen_failing: &'a BTreeSet<Service>,
}

impl Change<'_> {
    /// `apply --wait` fails if the change is not in effect or breaks something. It succeeds if the
    /// gateways that the change affects work, whatever is broken elsewhere.
    pub(crate) fn expected(&self) -> Expected {
        let probes = || self.immediately.iter().chain(self.settled);
        let certain = self.immediately.iter().filter(|probe| !probe.timed_out());
        if certain
            .chain(self.settled)
            .any(|probe| self.must_report(probe))
        {
            return Expected::Red;
        }
        let may_report = |probe: &Probe| {
            let is_suspect = |service| self.last_seen_failing.contains(service);
            is_defect(probe) || self.backends(probe).any(is_suspect)
        };
        let mut in_scope = probes().filter(|probe| self.affects_gateway(probe.route.gateway));
        if in_scope.any(may_report) || self.affects_faulty_sidecar() {
            Expected::Either
        } else {
            Expected::Green
        }
    }

    /// Returns whether `probe` shows a defect that the command had to report.
    fn must_report(&self, probe: &Probe) -> bool {
        let before = self
            .before
            .iter()
            .find(|old| (old.route, old.proxy) == (probe.route, probe.proxy));
        let is_new = before.is_none_or(|old| !is_defect(old));
        let is_changed_route = matches!(self.action,
            Action::UpdateRoute(id) | Action::SetBackends(id, _) if *id == probe.route);
        // Only requests reveal a faulty instance, and none has taken the path that these create.
        let is_new_path = matches!(self.action, Action::Deploy(_) | Action::SetBackends(..));
        let mut backends = self.backends(probe);
        let is_unknowable =
            is_new_path && backends.any(|service| self.state.has_faulty_instance(*service));
        is_defect(probe) && (is_new || is_changed_route) && !is_unknowable
    }

    fn backends(&self, probe: &Probe) -> impl Iterator<Item = &Service> {
        self.state.routes[&probe.route].backends.iter()
    }

    /// Returns the only gateway that the change affects, or `None` if it can affect any proxy.
    fn gateway(&self) -> Option<usize> {
        match self.action {
            Action::UpdateRoute(id) | Action::SetBackends(id, _) => Some(id.gateway),
            Action::SetCertificate(gateway, _) => Some(*gateway),
            _ => None,
        }
    }

    fn affects_gateway(&self, gateway: usize) -> bool {
        self.gateway().is_none_or(|only| only == gateway)
    }

    /// A sidecar that is down does not take a change, even if no request needs it.
    fn affects_faulty_sidecar(&self) -> bool {
        let is_faulty = |sidecar| self.state.proxies.contains_key(sidecar);
        self.gateway().is_none() && [Proxy::Sidecar1, Proxy::Sidecar2].iter().any(is_faulty)
    }
}
