//! Builds the Envoy `RouteAction` that forwards a request (gateway-xds §3.6).

use torii_ir::{Backend, Forward, HostRewrite, Mirror, PathRewrite};
use torii_proto::envoy::config::core::v3::RuntimeFractionalPercent;
use torii_proto::envoy::config::route::v3::route_action::{
    ClusterNotFoundResponseCode, ClusterSpecifier, HostRewriteSpecifier, RequestMirrorPolicy,
};
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::config::route::v3::{RetryPolicy, RouteAction, WeightedCluster};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;

use crate::gateway::tags;
use crate::policy::{load_balancer, retry};
use crate::route_match;
use crate::{fractional_percent, header, wire};

/// Builds the action of a gateway's route, without its path rewrite.
pub(super) fn forward(forward: &Forward, context: HostContext<'_>) -> RouteAction {
    let mut weights: Vec<u32> = forward
        .backends
        .iter()
        .map(|backend| backend.weight)
        .collect();
    let mut mirrors = forward.mirrors.iter();
    if mirrors.any(|mirror| mirror.percentage.get() < 100.0) {
        decorrelate(&mut weights);
    }
    let mut action = for_any_proxy(forward, weights, context.retry);
    if forward.answers_500_without_cluster() {
        action
            .set_cluster_not_found_response_code(ClusterNotFoundResponseCode::InternalServerError);
    }
    for (policy, mirror) in action
        .request_mirror_policies
        .iter_mut()
        .zip(&forward.mirrors)
    {
        // Services that check the Host header would reject `shop.example.com-shadow`.
        policy.disable_shadow_host_suffix_append = true;
        let mutation = tags::mirror_mutation(context.tags, mirror, &forward.backends);
        policy.request_headers_mutations.extend(mutation);
    }
    action
}

/// Builds what the actions of gateways and sidecars have in common. `weights` are those of the
/// backends, and `host_retry` is the policy of the virtual host.
pub(crate) fn for_any_proxy(
    forward: &Forward,
    weights: impl IntoIterator<Item = u32>,
    host_retry: Option<&RetryPolicy>,
) -> RouteAction {
    let traffic = &forward.traffic;
    let retry_policy = match traffic.retry.as_ref().map(retry::policy) {
        policy if policy.as_ref() == host_retry => None,
        // An empty policy overrides the virtual host's policy and disables retries.
        None => Some(RetryPolicy::default()),
        policy => policy,
    };
    RouteAction {
        idle_timeout: wire::timeout(traffic.stream_idle_timeout.as_ref()),
        timeout: wire::timeout(traffic.request_timeout.as_ref()),
        retry_policy,
        hash_policy: load_balancer::hash_policies(traffic.hash.as_ref()),
        host_rewrite_specifier: forward.host.as_ref().map(|rewrite| match rewrite {
            HostRewrite::Literal(host) => HostRewriteSpecifier::HostRewriteLiteral(host.clone()),
            HostRewrite::Backend => {
                HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true })
            }
            HostRewrite::FromPath {
                pattern,
                substitution,
            } => HostRewriteSpecifier::HostRewritePathRegex(regex_rewrite(pattern, substitution)),
        }),
        cluster_specifier: Some(cluster_specifier(&forward.backends, weights)),
        request_mirror_policies: forward.mirrors.iter().map(mirror_policy).collect(),
        ..RouteAction::default()
    }
}

fn mirror_policy(mirror: &Mirror) -> RequestMirrorPolicy {
    RequestMirrorPolicy {
        cluster: mirror.target.cluster().to_owned(),
        runtime_fraction: Some(RuntimeFractionalPercent {
            default_value: Some(fractional_percent::from_percentage(mirror.percentage)),
            ..RuntimeFractionalPercent::default()
        }),
        ..RequestMirrorPolicy::default()
    }
}

/// Returns a single cluster if there is only one and it has no edits, and weighted clusters otherwise.
fn cluster_specifier(
    backends: &[Backend],
    weights: impl IntoIterator<Item = u32>,
) -> ClusterSpecifier {
    if let [only] = backends
        && only.edits.is_none()
    {
        return ClusterSpecifier::Cluster(only.target.cluster().to_owned());
    }
    let clusters = backends.iter().zip(weights).map(|(backend, weight)| {
        let edits = backend.edits.clone().unwrap_or_default();
        ClusterWeight {
            name: backend.target.cluster().to_owned(),
            weight: wire::uint32(weight),
            request_headers_to_add: header::options(&edits.request.values),
            request_headers_to_remove: edits.request.remove.to_vec(),
            response_headers_to_add: header::options(&edits.response.values),
            response_headers_to_remove: edits.response.remove.to_vec(),
            ..ClusterWeight::default()
        }
    });
    ClusterSpecifier::WeightedClusters(WeightedCluster {
        clusters: clusters.collect(),
        ..WeightedCluster::default()
    })
}

/// Makes the choice of a backend independent of the choice to mirror the request.
///
/// Envoy makes both with one random number: modulo the sum of the weights, and modulo a power of
/// ten. The two remainders are independent if the sum is not divisible by 2 or 5. This changes no
/// backend's share by more than 0.0003 percentage points.
fn decorrelate(weights: &mut [u32]) {
    const MIN_SUM: u64 = 1_000_000;
    let sum = |weights: &[u32]| weights.iter().copied().map(u64::from).sum::<u64>();
    while sum(weights) > 0 && (sum(weights).is_multiple_of(2) || sum(weights).is_multiple_of(5)) {
        if sum(weights) < MIN_SUM {
            weights.iter_mut().for_each(|weight| *weight *= 10);
        } else if let Some(largest) = weights.iter_mut().max() {
            *largest -= 1;
        }
    }
}

/// Sets the path rewrite of `action`. An empty prefix replacement means no rewrite.
pub(super) fn set_path_rewrite(rewrite: Option<&PathRewrite>, action: &mut RouteAction) {
    (action.regex_rewrite, action.prefix_rewrite) = match rewrite {
        Some(PathRewrite::Full(path)) => (Some(full_path_rewrite(path)), String::new()),
        Some(PathRewrite::Prefix(path)) => (None, path.clone()),
        Some(PathRewrite::Regex {
            pattern,
            substitution,
        }) => (Some(regex_rewrite(pattern, substitution)), String::new()),
        None => (None, String::new()),
    };
}

/// Returns a rewrite that replaces the whole path and keeps the query. Backslashes are escaped
/// because they would refer to capture groups.
pub(super) fn full_path_rewrite(path: &str) -> RegexMatchAndSubstitute {
    regex_rewrite(".*", &path.replace('\\', "\\\\"))
}

pub(super) fn regex_rewrite(pattern: &str, substitution: &str) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute {
        pattern: Some(route_match::regex(pattern)),
        substitution: substitution.to_owned(),
    }
}

/// The inputs for encoding a route, other than the route.
#[derive(Clone, Copy, Debug)]
pub(super) struct HostContext<'a> {
    /// Value of the tags header.
    pub(super) tags: &'a str,
    /// Retry policy of the virtual host. A route carries its own policy only if it differs.
    pub(super) retry: Option<&'a RetryPolicy>,
    /// A route configures only the filters in which its policies differ from this host's.
    pub(super) host: &'a torii_ir::VirtualHost,
    pub(super) shared: &'a crate::slot::SharedValues,
    /// The condition that the virtual host adds.
    pub(super) method_retry: Option<retry::MethodRetry>,
    /// Whether the virtual host or a patch may give every request a retry condition.
    pub(super) may_add_retries: bool,
    /// See [`torii_ir::edge::Guards::removes_aliases`].
    pub(super) removes_aliases: bool,
}
