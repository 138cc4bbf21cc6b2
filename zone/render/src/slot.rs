//! The slots: the HTTP filters of a chain that hold the filters of the edge policies (decision 041).
//!
//! The content of a slot is an ECDS resource, so it changes without draining the listener. A slot is
//! either empty, which costs almost nothing, or has all filters of its group. Each of those is
//! idle without route configuration and has no settings of its own.
//!
//! Envoy acknowledges and ignores route configuration for a filter that is missing, so the xDS server
//! must fill a slot before its first user. It never changes a filled slot, which requests are using.

mod access;
mod authentication;
mod closed;
mod composite;
pub(crate) mod health;
mod limits;
mod responses;
mod shared;

use std::ops::{BitAnd, BitOr, Range, Sub};
use std::sync::Arc;

use prost::{Message as _, Name as _};

use torii_ir::name::SLOT_PREFIX;
use torii_ir::{HttpPolicies, VirtualHost};
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::extensions::filters::http::filter_chain::v3::{
    FilterChain, FilterChainConfig,
};
use torii_proto::envoy::google::protobuf::Any;

use crate::filters::Configs;
use crate::resource::{TypeUrl, XdsResource};
use crate::wire;
use crate::wire::view::{self, Node};

pub use access::agent_cluster;
pub(crate) use access::socket_cluster;
pub use authentication::login_secrets;
pub use closed::close_protected_routes;
pub(crate) use responses::{abort, backend_cookie, set_endpoint_cookie};
pub(crate) use shared::SharedValues;
pub use torii_ir::name::LOGIN_SECRET_PREFIX;

const FILTER_PREFIX: &str = "torii.policy.";

/// One filter that a slot can hold.
#[derive(Clone, Copy)]
struct SlotFilter {
    /// Follows [`FILTER_PREFIX`] in the filter's name.
    name: &'static str,
    /// Whether a request could pass that the policies refuse, if the filter were missing.
    restricts: bool,
    /// Its configuration in the slot, which must do nothing.
    idle: fn() -> Any,
    /// Its configuration for a route or virtual host, if the policies need the filter.
    config: fn(&HttpPolicies) -> Option<Any>,
    /// What replaces the configuration for these policies of a virtual host on a route that does not
    /// need the filter.
    off: fn(&HttpPolicies) -> Option<Any>,
}

/// The filters, in the order in which they see a request. Preflights need no credentials, and refusals
/// get CORS headers and error pages.
const FILTERS: [SlotFilter; 21] = [
    health::HEALTH,
    responses::ERROR_PAGES,
    responses::compressor::<0>("compressor-1"),
    responses::compressor::<1>("compressor-2"),
    responses::compressor::<2>("compressor-3"),
    access::ADDRESSES,
    responses::CORS,
    access::IDENTITY_HEADERS,
    limits::RATE_LIMIT,
    limits::BODY_LIMIT,
    authentication::LOGIN,
    authentication::CREDENTIALS,
    authentication::HIDDEN_CREDENTIALS,
    access::external::<0>("authorization-1"),
    access::external::<1>("authorization-2"),
    access::external::<2>("authorization-3"),
    access::external::<3>("authorization-4"),
    access::IDENTITY_RULES,
    limits::IDENTITY_RATE_LIMIT,
    responses::MAINTENANCE,
    responses::SESSION,
];
/// The slots of a chain, in order, each with its part of [`FILTERS`]. Every slot costs every request a
/// little, and every idle filter in a filled one about five times as much.
const GROUPS: [(&str, Range<usize>); 5] = [
    (health::HEALTH.name, 0..1),
    ("responses", 1..5),
    ("addresses", 5..7),
    ("credentials", 7..13),
    ("authorization", 13..FILTERS.len()),
];

const _: () = assert!(torii_ir::edge::MAX_AUTHORIZATION_SERVICES == 4);

/// A set of the filters that the slots can hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlotFilters(u32);

impl SlotFilters {
    /// No filter.
    pub const NONE: Self = Self(0);
    /// Every filter.
    pub const ALL: Self = Self((1 << FILTERS.len()) - 1);

    /// Returns the filters that an encoded slot holds, or that an encoded route table configures. This is
    /// for a resource that a patch wrote or the agent received. Others have [`XdsResource::filters`].
    pub fn decode(type_url: TypeUrl, body: &[u8]) -> Self {
        match type_url {
            TypeUrl::Route => Self::configured_by(Node::Table, body),
            TypeUrl::ExtensionConfig => Self::held_by(body).unwrap_or_default(),
            _ => Self::NONE,
        }
    }

    /// Returns the filters that an encoded part of a route table configures.
    pub(crate) fn configured_by(node: Node, message: &[u8]) -> Self {
        let mut all = Self::NONE;
        view::visit_filter_configs(node, message, &mut |name, _| {
            all = all | Self::of_filter(name)
        });
        all
    }

    fn held_by(slot: &[u8]) -> Option<Self> {
        let config = TypedExtensionConfig::decode(slot).ok()?.typed_config?;
        if config.type_url != FilterChainConfig::type_url() {
            return None;
        }
        let chain = FilterChainConfig::decode(&*config.value)
            .ok()?
            .default_filter_chain?;
        Some(
            chain
                .filters
                .iter()
                .map(|filter| Self::of_filter(filter.name.as_bytes()))
                .collect(),
        )
    }

    /// Returns the filter with this name in Envoy, if a slot can hold it.
    fn of_filter(name: &[u8]) -> Self {
        let Some(name) = name.strip_prefix(FILTER_PREFIX.as_bytes()) else {
            return Self::NONE;
        };
        let index = FILTERS
            .iter()
            .position(|filter| filter.name.as_bytes() == name);
        index.map_or(Self::NONE, |index| Self(1 << index))
    }

    /// Returns the filters that the slot with this name has when it is filled.
    pub fn of_slot(name: &str) -> Self {
        let groups = GROUPS
            .iter()
            .filter(|(group, _)| name.rsplit(':').next() == Some(group));
        groups
            .flat_map(|(_, indexes)| indexes.clone())
            .fold(Self::NONE, |all, index| all | Self(1 << index))
    }

    /// Returns whether the set has no filter.
    pub fn is_empty(self) -> bool {
        self == Self::NONE
    }

    /// Returns whether a filter of the set refuses requests.
    pub fn restricts(self) -> bool {
        self.iter().any(|filter| filter.restricts)
    }

    fn iter(self) -> impl Iterator<Item = &'static SlotFilter> {
        let all: &'static [SlotFilter] = &FILTERS;
        all.iter()
            .enumerate()
            .filter_map(move |(index, filter)| (self.0 & 1 << index != 0).then_some(filter))
    }
}

impl FromIterator<Self> for SlotFilters {
    fn from_iter<I: IntoIterator<Item = Self>>(sets: I) -> Self {
        sets.into_iter().fold(Self::NONE, BitOr::bitor)
    }
}

impl BitOr for SlotFilters {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for SlotFilters {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for SlotFilters {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

/// Returns the names of the slots of the chains that use this route table, in order.
pub fn names(route_table: &str) -> impl Iterator<Item = String> {
    GROUPS
        .iter()
        .map(move |(group, _)| format!("{SLOT_PREFIX}{route_table}:{group}"))
}

/// Returns whether an ECDS resource is a slot.
pub fn is_slot(name: &str) -> bool {
    name.starts_with(SLOT_PREFIX)
}

/// Returns whether an HTTP filter is a slot or inside one.
pub fn is_own_name(name: &str) -> bool {
    is_slot(name) || name.starts_with(FILTER_PREFIX)
}

/// Renders the ECDS resource of a slot. It is filled if it has any of the `needed` filters.
pub fn render(name: &str, needed: SlotFilters) -> XdsResource {
    let available = SlotFilters::of_slot(name);
    let filters = if (available & needed).is_empty() {
        SlotFilters::NONE
    } else {
        available
    };
    let nested = filters.iter().map(|filter| TypedExtensionConfig {
        name: format!("{FILTER_PREFIX}{}", filter.name),
        typed_config: Some((filter.idle)()),
    });
    let content = FilterChainConfig {
        default_filter_chain: (!filters.is_empty()).then(|| FilterChain {
            filters: nested.collect(),
        }),
    };
    let body = wire::extension(name, &content).encode_to_vec();
    XdsResource::from_body(name, body.into()).with_filters(filters)
}

/// Returns the configurations of a virtual host.
pub(crate) fn host_configs(host: &VirtualHost) -> Configs {
    let policies = authentication::on_host(&host.policies, &host.domain);
    let mut configs = Configs::new();
    for filter in &FILTERS {
        let mut config = (filter.config)(&policies);
        if filter.name == authentication::HIDDEN_CREDENTIALS.name && host.guards.hides_login_cookies
        {
            config.get_or_insert_with(authentication::hide_login_cookies);
        }
        configs.extend(config.map(|config| (format!("{FILTER_PREFIX}{}", filter.name), config)));
    }
    configs
}

/// Returns the configurations that give a route of `domain` `policies` in place of those that it inherits. They lack
/// the large values, so the route also needs [`SharedValues::mark`].
pub(crate) fn configs(
    policies: &Arc<HttpPolicies>,
    inherited: &Arc<HttpPolicies>,
    domain: &str,
) -> Configs {
    if Arc::ptr_eq(policies, inherited) {
        return Vec::new();
    }
    let policies = &*authentication::on_host(policies, domain);
    let inherited = &*authentication::on_host(inherited, domain);
    let inline = FILTERS
        .iter()
        .filter(|filter| !shared::is_on_host(filter, policies));
    let changed = inline.filter_map(|filter| {
        let config = match ((filter.config)(policies), (filter.config)(inherited)) {
            (config, inherited) if config == inherited => None,
            (None, _) => (filter.off)(inherited),
            (config, _) => config,
        };
        Some((format!("{FILTER_PREFIX}{}", filter.name), config?))
    });
    changed.collect()
}

/// Returns [`configs`] for a callback or logout path, where the login answers before a token is checked.
pub(crate) fn login_configs(policies: &Arc<HttpPolicies>, host: &VirtualHost) -> Configs {
    let mut all = configs(policies, &host.policies, &host.domain);
    all.retain(|(name, _)| {
        name.strip_prefix(FILTER_PREFIX) != Some(authentication::CREDENTIALS.name)
    });
    all
}
