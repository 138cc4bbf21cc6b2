//! Generates a route, its backend and its fault from a seed.

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use torii_system_tests::route_api::RouteApi;
use torii_testing::ConnectionFault;

use crate::application::Extent;
use crate::model::AppState;

/// Number of consecutive seeds that run at a time.
pub(crate) const ROUND_SIZE: usize = 30;
/// Each route API has two gateways. The first serves most of its routes, and the second takes the
/// faults of gateways.
pub(super) const GATEWAYS: usize = 2 * APIS;
pub(super) const APIS: usize = RouteApi::ALL.len();

/// What happens to one route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RouteFault {
    None,
    /// Most requests get a 404, from the gateway or from the backend.
    Scanner,
    /// A policy denies most requests.
    RateLimited,
    Backend(AppState, Extent),
    BackendCertificateExpired,
    DnsRecordRemoved,
    DnsRecordWrong,
}

/// A round has half of these, each with every route API.
const ROUTE_FAULTS: [RouteFault; 18] = [
    RouteFault::Scanner,
    RouteFault::Backend(AppState::Failing, Extent::Most),
    RouteFault::DnsRecordRemoved,
    RouteFault::RateLimited,
    RouteFault::Backend(AppState::Closing, Extent::OneRoute),
    RouteFault::BackendCertificateExpired,
    RouteFault::Backend(AppState::Failing, Extent::FirstFive),
    RouteFault::Backend(AppState::Hanging, Extent::Most),
    RouteFault::Backend(AppState::Dead, Extent::All),
    RouteFault::Backend(AppState::Failing, Extent::OneRoute),
    RouteFault::DnsRecordWrong,
    RouteFault::Backend(AppState::Overloaded, Extent::Most),
    RouteFault::None,
    RouteFault::Backend(AppState::Hanging, Extent::OneRoute),
    RouteFault::Backend(AppState::Failing, Extent::All),
    RouteFault::Backend(AppState::Closing, Extent::Most),
    RouteFault::Backend(AppState::Hanging, Extent::All),
    RouteFault::Backend(AppState::Overloaded, Extent::OneRoute),
];

impl RouteFault {
    fn breaks_route(self) -> bool {
        !matches!(
            self,
            Self::None | Self::Scanner | Self::RateLimited | Self::Backend(_, Extent::FirstFive)
        )
    }

    /// Returns whether only the route's counters can reveal it, because the endpoint still works.
    pub(super) fn has_no_detector(self) -> bool {
        matches!(self, Self::Backend(_, Extent::Most | Extent::OneRoute))
    }
}

/// What happens to the second gateways or to a control plane, together with the faults of routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoundFault {
    GatewayKilled,
    GatewayFrozen,
    GatewayCertificateExpires,
    ZoneLink(ConnectionFault),
    ZoneKilled,
    ZoneDiskFull,
    GlobalDiskFull,
}

const ROUND_FAULTS: [RoundFault; 8] = [
    RoundFault::GatewayKilled,
    RoundFault::GlobalDiskFull,
    RoundFault::ZoneLink(ConnectionFault::Cut),
    RoundFault::GatewayCertificateExpires,
    RoundFault::GatewayFrozen,
    RoundFault::ZoneKilled,
    RoundFault::ZoneDiskFull,
    RoundFault::ZoneLink(ConnectionFault::Stall),
];

impl RoundFault {
    pub(super) fn breaks_gateways(self) -> bool {
        matches!(
            self,
            Self::GatewayKilled | Self::GatewayFrozen | Self::GatewayCertificateExpires
        )
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Scenario {
    pub(super) seed: usize,
    pub(super) api: RouteApi,
    pub(super) fault: RouteFault,
    pub(super) round_fault: RoundFault,
    /// Below [`GATEWAYS`].
    pub(super) gateway: usize,
    pub(super) client_uses_tls: bool,
    pub(super) backend_uses_tls: bool,
    pub(super) backend_has_hostname: bool,
}

impl Scenario {
    pub(super) fn new(seed: usize) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed as u64);
        let (round, position) = (seed / ROUND_SIZE, seed % ROUND_SIZE);
        let round_fault = ROUND_FAULTS[round % ROUND_FAULTS.len()];
        let is_on_second_gateway = position >= ROUND_SIZE - APIS;
        // The halves shift, so that a round fault meets other route faults the next time.
        let index = round * ROUTE_FAULTS.len() / 2 + round / 2 + position / APIS;
        let fault = if is_on_second_gateway {
            RouteFault::None
        } else {
            ROUTE_FAULTS[index % ROUTE_FAULTS.len()]
        };
        let backend_uses_tls =
            rng.random_bool(0.2) || fault == RouteFault::BackendCertificateExpired;
        let needs_dns = matches!(
            fault,
            RouteFault::DnsRecordRemoved | RouteFault::DnsRecordWrong
        );
        Self {
            seed,
            api: RouteApi::ALL[seed % APIS],
            fault,
            round_fault,
            gateway: seed % APIS + APIS * usize::from(is_on_second_gateway),
            client_uses_tls: rng.random_bool(0.25) || is_on_second_gateway,
            backend_uses_tls,
            backend_has_hostname: rng.random_bool(0.3) || backend_uses_tls || needs_dns,
        }
    }

    /// Returns whether the test must wait for the route's requests to fail.
    pub(super) fn has_outage(self) -> bool {
        self.fault.breaks_route() || self.gateway >= APIS && self.round_fault.breaks_gateways()
    }

    pub(super) fn backend(self) -> String {
        format!("backend-{}", self.seed)
    }

    pub(super) fn backend_hostname(self) -> String {
        format!("{}.example.com", self.backend())
    }
}

#[test]
fn third_of_fault_kinds_has_no_detector() {
    let outages = || ROUTE_FAULTS.iter().filter(|fault| fault.breaks_route());
    let undetected = outages().filter(|fault| fault.has_no_detector()).count();
    assert!(3 * undetected >= outages().count() + ROUND_FAULTS.len());
}
