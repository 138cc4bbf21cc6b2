//! Sends the large values of routes' policies once for each virtual host (decision 041).
//!
//! The host's configuration of a composite filter holds the values, and a route selects one by a marker
//! in its metadata. A route without a marker gets the host's own policy. One whose marker selects
//! nothing, or cannot be evaluated, answers 500.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;

use torii_ir::edge::{Authentication, AuthenticationMethod, ErrorPages, JwtValidation};
use torii_ir::{self as ir, HttpPolicies, SecretString};
use torii_proto::envoy::cel::expr::expr::{Call, ExprKind, Ident, Select};
use torii_proto::envoy::cel::expr::{Expr, ParsedExpr};
use torii_proto::envoy::config::route::v3::{Route, VirtualHost};
use torii_proto::envoy::extensions::filters::http::composite::v3::CompositePerRoute;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Any, Struct, Value};
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::MatchType;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::on_match::OnMatch as Outcome;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::{MatcherType, OnMatch};
use torii_proto::envoy::xds::r#type::matcher::v3::{
    CelMatcher, HttpAttributesCelMatchInput, Matcher,
};
use torii_proto::envoy::xds::r#type::v3::CelExpression;

use super::{FILTER_PREFIX, SlotFilter, authentication, composite, responses};

/// The size from which a value is shared. A smaller one stays on its routes, where it needs no lookup.
const MIN_BYTES: usize = 2048;
/// Approximate encoded sizes of the framing of a credential, and of the matchers of a page and a status.
const CREDENTIAL_BYTES: usize = 6;
const PAGE_BYTES: usize = 400;
const STATUS_BYTES: usize = 100;

#[derive(Clone, Debug, PartialEq)]
enum LargeValue {
    Credentials(Arc<Authentication>),
    Pages(Arc<ErrorPages>),
}

impl LargeValue {
    fn all(policies: &HttpPolicies) -> impl Iterator<Item = Self> {
        let credentials = policies
            .authentication
            .iter()
            .filter(|policy| has_large_credentials(policy));
        let pages = policies
            .error_pages
            .iter()
            .filter(|policy| has_large_pages(policy));
        credentials
            .cloned()
            .map(Self::Credentials)
            .chain(pages.cloned().map(Self::Pages))
    }

    fn is_in(&self, policies: &HttpPolicies) -> bool {
        match self {
            Self::Credentials(policy) => policies.authentication.as_ref() == Some(policy),
            Self::Pages(policy) => policies.error_pages.as_ref() == Some(policy),
        }
    }

    fn filter(&self) -> SlotFilter {
        match self {
            Self::Credentials(_) => authentication::CREDENTIALS,
            Self::Pages(_) => responses::ERROR_PAGES,
        }
    }

    fn filter_name(&self) -> String {
        format!("{FILTER_PREFIX}{}", self.filter().name)
    }

    fn action(&self) -> OnMatch {
        match self {
            Self::Credentials(policy) => authentication::check(policy),
            Self::Pages(policy) => responses::error_pages(policy),
        }
    }
}

fn has_large_credentials(policy: &Authentication) -> bool {
    let has_large_keys = |token: &JwtValidation| {
        is_large(
            token
                .providers
                .iter()
                .map(|provider| provider.keys.expose().len()),
        )
    };
    let size = |(name, secret): (&String, &SecretString)| {
        name.len() + secret.expose().len() + CREDENTIAL_BYTES
    };
    policy.methods.iter().any(|method| match method {
        AuthenticationMethod::Jwt(token) => has_large_keys(token),
        AuthenticationMethod::Oidc(login) => has_large_keys(&login.id_token),
        AuthenticationMethod::ApiKey(keys) => is_large(keys.clients.iter().map(size)),
        AuthenticationMethod::Basic(passwords) => is_large(passwords.users.iter().map(size)),
        AuthenticationMethod::Addresses(_) => false,
    })
}

fn has_large_pages(policy: &ErrorPages) -> bool {
    is_large(
        policy
            .pages
            .iter()
            .map(|page| page.body.len() + PAGE_BYTES + STATUS_BYTES * page.statuses.len()),
    )
}

fn is_large(mut sizes: impl Iterator<Item = usize>) -> bool {
    let mut total = 0;
    sizes.any(|size| {
        total += size;
        total >= MIN_BYTES
    })
}

/// Returns whether a route with these policies gets the configuration of `filter` from its host.
pub(super) fn is_on_host(filter: &SlotFilter, policies: &HttpPolicies) -> bool {
    LargeValue::all(policies).any(|value| value.filter().name == filter.name)
}

/// The large values of the routes of one virtual host. A marker is a position in this list, because a
/// team could make a hash collide with that of another team's value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SharedValues(Vec<LargeValue>);

impl SharedValues {
    pub(crate) fn new(host: &ir::VirtualHost) -> Self {
        let mut values = Vec::new();
        for route in &host.routes {
            if Arc::ptr_eq(&route.rule.policies, &host.policies) {
                continue;
            }
            for value in LargeValue::all(&route.rule.policies) {
                if !value.is_in(&host.policies) && !values.contains(&value) {
                    values.push(value);
                }
            }
        }
        Self(values)
    }

    /// Makes a route of the host select the values of its policies.
    pub(crate) fn mark(&self, policies: &HttpPolicies, route: &mut Route) {
        for (index, value) in self.0.iter().enumerate() {
            if value.is_in(policies) {
                let present = Value {
                    kind: Some(Kind::BoolValue(true)),
                };
                let marker = Struct {
                    fields: [(index.to_string(), present)].into(),
                };
                route
                    .metadata
                    .get_or_insert_default()
                    .filter_metadata
                    .insert(value.filter_name(), marker);
            }
        }
    }

    /// Adds the values to the filter configurations that the host has for its own policies.
    pub(crate) fn add_to(&self, host: &mut VirtualHost) {
        let mut by_filter: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (index, value) in self.0.iter().enumerate() {
            let name = value.filter_name();
            let marker = select(route_metadata(), &name, false);
            let is_selected = predicate(select(marker, &index.to_string(), true));
            by_filter
                .entry(name)
                .or_default()
                .push((is_selected, value.action()));
        }
        for (name, cases) in by_filter {
            let marked = Matcher {
                on_no_match: Some(composite::execute(&responses::abort(500)).into()),
                ..composite::first_match(cases)
            };
            let unmarked = host.typed_per_filter_config.get(&name).and_then(matcher_of);
            let matcher = Matcher {
                on_no_match: unmarked.map(|matcher| nested(matcher).into()),
                ..composite::first_match([(may_be_marked(&name), nested(marked))])
            };
            host.typed_per_filter_config
                .insert(name, composite::per_route(matcher));
        }
    }
}

/// Returns whether a host's configuration of the filter `name` acts only on routes with a marker.
pub(super) fn serves_only_marked_routes(name: &str, config: &Any) -> bool {
    let Some(Matcher {
        matcher_type: Some(MatcherType::MatcherList(list)),
        on_no_match: None,
    }) = matcher_of(config)
    else {
        return false;
    };
    matches!(&list.matchers[..], [only] if only.predicate == Some(may_be_marked(name)))
}

fn matcher_of(config: &Any) -> Option<Matcher> {
    CompositePerRoute::decode(&*config.value).ok()?.matcher
}

pub(super) fn nested(matcher: Matcher) -> OnMatch {
    OnMatch {
        on_match: Some(Outcome::Matcher(matcher.into())),
        ..OnMatch::default()
    }
}

/// Negates twice, because Envoy takes an expression that fails for false.
fn may_be_marked(filter: &str) -> Predicate {
    let is_marked = select(route_metadata(), filter, true);
    let is_unmarked = Expr {
        id: is_marked.id + 1,
        expr_kind: Some(ExprKind::CallExpr(Box::new(Call {
            target: None,
            function: "!_".to_owned(),
            args: vec![is_marked],
        }))),
    };
    Predicate {
        match_type: Some(MatchType::NotMatcher(predicate(is_unmarked).into())),
    }
}

/// Builds `xds.route_metadata.filter_metadata`. Envoy's matcher takes only parsed expressions.
fn route_metadata() -> Expr {
    let xds = Expr {
        id: 1,
        expr_kind: Some(ExprKind::IdentExpr(Ident {
            name: "xds".to_owned(),
        })),
    };
    select(
        select(xds, "route_metadata", false),
        "filter_metadata",
        false,
    )
}

/// Builds `operand.field`, or with `test_only`, `has(operand.field)`.
fn select(operand: Expr, field: &str, test_only: bool) -> Expr {
    Expr {
        id: operand.id + 1,
        expr_kind: Some(ExprKind::SelectExpr(Box::new(Select {
            operand: Some(operand.into()),
            field: field.to_owned(),
            test_only,
        }))),
    }
}

fn predicate(expr: Expr) -> Predicate {
    let matcher = CelMatcher {
        expr_match: Some(CelExpression {
            cel_expr_parsed: Some(ParsedExpr {
                expr: Some(expr),
                source_info: None,
            }),
            ..CelExpression::default()
        }),
        ..CelMatcher::default()
    };
    composite::custom(&HttpAttributesCelMatchInput::default(), &matcher)
}
