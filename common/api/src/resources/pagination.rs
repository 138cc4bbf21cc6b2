//! Pagination and filtering of lists (control-plane-api §5.5).

use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::http_path::encode_segment;
use torii_resource::kinds::Dataplane;
use torii_resource::labels::{LabelRequirement, LabelSelector};
use torii_resource::{Descriptor, Kind as _, Resource};

use crate::server::problem::{Problem, title};

const DEFAULT_SIZE: usize = 100;
const MAX_SIZE: usize = 1000;
/// Maximum number of filters per request. Every resource is checked against each of them.
const MAX_FILTERS: usize = 64;

/// The pagination and filter parameters of a list request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListQuery {
    size: usize,
    offset: usize,
    name: Option<String>,
    labels: LabelSelector,
    tags: Vec<(String, String)>,
    gateway: Option<GatewayFilter>,
}

/// Values of the `gateway` filter on Dataplane lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GatewayFilter {
    Any,
    NonGateway,
    Builtin,
    Delegated,
}

/// One page of a list, with the total number of matches and the offset of the next page.
#[derive(Debug)]
pub(crate) struct ResourcePage<'a> {
    pub(crate) items: Vec<&'a Resource>,
    pub(crate) total: usize,
    pub(crate) next: Option<usize>,
}

impl ListQuery {
    /// Parses the query of a list request for `kind`. `template` is the route pattern, such as
    /// `/meshes/{mesh}/dataplanes`, and prefixes field names in errors.
    pub(crate) fn parse(
        query: &[(String, String)],
        kind: &Descriptor,
        template: &str,
    ) -> Result<Self, Problem> {
        let mut parsed = Self {
            size: DEFAULT_SIZE,
            offset: 0,
            name: None,
            labels: LabelSelector::default(),
            tags: Vec::new(),
            gateway: None,
        };
        let is_dataplane = kind.name == Dataplane::DESCRIPTOR.name;
        for (key, value) in query {
            match key.as_str() {
                "size" => parsed.size = parse_size(value)?,
                "offset" => parsed.offset = parse_offset(value)?,
                "name" => parsed.name = Some(value.clone()).filter(|name| !name.is_empty()),
                "labelSelector" if !value.is_empty() => {
                    let selector = value.parse::<LabelSelector>().map_err(|error| {
                        Problem::invalid_field(title::LIST, "labelSelector", error.to_string())
                    })?;
                    let requirements = selector.match_expressions;
                    parsed.labels.match_expressions.extend(requirements);
                }
                "tag" if is_dataplane => {
                    let (key, substring) = value.split_once(':').unwrap_or((value, ""));
                    parsed.tags.push((key.to_owned(), substring.to_owned()));
                }
                "gateway" if is_dataplane => parsed.gateway = parse_gateway(value, template)?,
                _ => {
                    if let Some(inner) = key
                        .strip_prefix("filter[")
                        .and_then(|rest| rest.strip_suffix(']'))
                    {
                        let label = inner.strip_prefix("labels.").ok_or_else(|| {
                            let field = format!("{template}.filter[{inner}]");
                            Problem::invalid_field(
                                title::LIST,
                                field,
                                "filters are only supported on labels",
                            )
                        })?;
                        let requirement = LabelRequirement::equals(label, value);
                        parsed.labels.match_expressions.push(requirement);
                    }
                }
            }
        }
        let requirements = parsed.labels.match_expressions.iter();
        let values = requirements.map(|requirement| requirement.values.len().max(1));
        let filters = values.sum::<usize>() + parsed.tags.len();
        if filters > MAX_FILTERS {
            let reason =
                format!("too many filters: {filters} given, at most {MAX_FILTERS} allowed");
            return Err(Problem::invalid_field(title::LIST, "filter", reason));
        }
        Ok(parsed)
    }

    /// Returns the requested page of `resources`, which must be in list order.
    pub(crate) fn page<'a>(
        &self,
        resources: impl Iterator<Item = &'a Resource>,
    ) -> ResourcePage<'a> {
        let mut items = Vec::new();
        let mut total = 0;
        for resource in resources.filter(|resource| self.matches(resource)) {
            if total >= self.offset && items.len() < self.size {
                items.push(resource);
            }
            total += 1;
        }
        let end = self.offset.saturating_add(items.len());
        ResourcePage {
            next: (end < total && !items.is_empty()).then_some(end),
            items,
            total,
        }
    }

    fn matches(&self, resource: &Resource) -> bool {
        let name_matches = self
            .name
            .as_ref()
            .is_none_or(|substring| resource.key.name.contains(substring));
        let labels_match = self.labels.matches(|key| resource.label(key));
        name_matches && labels_match && self.matches_proxy(resource)
    }

    fn matches_proxy(&self, resource: &Resource) -> bool {
        if self.tags.is_empty() && self.gateway.is_none() {
            return true;
        }
        let Ok(spec) = resource.decode::<Dataplane>() else {
            return false;
        };
        let networking = spec.networking.unwrap_or_default();
        let gateway_matches = match (self.gateway, &networking.gateway) {
            (None, _)
            | (Some(GatewayFilter::Any), Some(_))
            | (Some(GatewayFilter::NonGateway), None) => true,
            (Some(GatewayFilter::Builtin), Some(gateway)) => {
                gateway.r#type() == GatewayType::Builtin
            }
            (Some(GatewayFilter::Delegated), Some(gateway)) => {
                gateway.r#type() != GatewayType::Builtin
            }
            _ => false,
        };
        gateway_matches
            && self.tags.iter().all(|(key, substring)| {
                let inbounds = networking.inbound.iter().map(|inbound| &inbound.tags);
                let gateway = networking.gateway.iter().map(|gateway| &gateway.tags);
                inbounds
                    .chain(gateway)
                    .any(|tags| tags.get(key).is_some_and(|value| value.contains(substring)))
            })
    }
}

fn parse_size(value: &str) -> Result<usize, Problem> {
    let invalid = |reason: String| Problem {
        detail: "Invalid page size".to_owned(),
        ..Problem::invalid_field(title::LIST, "size", reason)
    };
    let size: usize = value
        .parse()
        .map_err(|_| invalid("invalid format".to_owned()))?;
    if size > MAX_SIZE {
        return Err(invalid(format!(
            "invalid page size of {size}. Maximum page size is {MAX_SIZE}"
        )));
    }
    if size == 0 {
        return Err(invalid(
            "invalid page size of 0. Minimum page size is 1".to_owned(),
        ));
    }
    Ok(size)
}

fn parse_offset(value: &str) -> Result<usize, Problem> {
    value.parse().map_err(|_| Problem {
        title: title::LIST.to_owned(),
        ..Problem::bad_request(format!(
            "invalid: invalid offset: strconv.Atoi: parsing {value:?}: invalid syntax"
        ))
    })
}

fn parse_gateway(value: &str, template: &str) -> Result<Option<GatewayFilter>, Problem> {
    match value {
        "" => Ok(None),
        "true" => Ok(Some(GatewayFilter::Any)),
        "false" => Ok(Some(GatewayFilter::NonGateway)),
        "builtin" => Ok(Some(GatewayFilter::Builtin)),
        "delegated" => Ok(Some(GatewayFilter::Delegated)),
        // The misspelling matches Kuma.
        _ => Err(Problem::invalid_field(
            title::LIST,
            format!("{template}.gateway"),
            format!("shoud use `true`, `false`, 'builtin' or 'delegated' instead of {value}"),
        )),
    }
}

/// Returns the query with a new offset, with sorted keys and escaped values like Go's `url.Values`.
pub(crate) fn next_query(query: &[(String, String)], offset: usize) -> String {
    let offset = ("offset".to_owned(), offset.to_string());
    let mut pairs: Vec<_> = query
        .iter()
        .filter(|(key, _)| key != "offset")
        .chain([&offset])
        .collect();
    pairs.sort_by(|(a, _), (b, _)| a.cmp(b));
    let pairs: Vec<_> = pairs
        .into_iter()
        .map(|(key, value)| format!("{}={}", escape(key), escape(value)))
        .collect();
    pairs.join("&")
}

/// Applies form URL encoding.
fn escape(text: &str) -> String {
    encode_segment(text).replace("%20", "+")
}

#[cfg(test)]
mod complexity_tests;
#[cfg(test)]
mod tests;
