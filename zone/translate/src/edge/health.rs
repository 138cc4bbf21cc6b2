//! Translates the health endpoints of a GlobalTrafficPolicy (decision 046).
//!
//! Envoy decides from a *probe cluster* for each required rule, which normally has the local endpoints of the
//! rule's backends. The rule's own clusters would not do: they may have endpoints in other zones, and
//! clients can provoke their ejections. It runs the check of the backends if it can (decision 057).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::edge::GlobalTraffic;
use torii_index::FaultScope;
use torii_ir::name::PROBE_PREFIX;
use torii_ir::{self as ir, Action, HealthCondition, PathMatch, RequiredRule, Upstream};
use torii_resource::edge::matches_required_path;
use torii_resource::hostname::covers;

use crate::routing::{ClusterCache, ClusterParts};
use crate::upstream::cluster;

const PROBE_INTERVAL: ir::Duration = ir::Duration::from_millis(2_000);
const PROBE_TIMEOUT: ir::Duration = ir::Duration::from_millis(1_500);
/// One lost packet must not move the clients of a zone.
const UNHEALTHY_THRESHOLD: u32 = 2;

/// Returns the health endpoint of a virtual host that has all its routes.
pub(crate) fn endpoint(
    policy: &GlobalTraffic,
    is_drained: bool,
    host: &ir::VirtualHost,
) -> ir::HealthEndpoint {
    let mut listed = policy.required_paths.iter();
    let covered = listed
        .clone()
        .filter(|(name, _)| covers(&host.domain, name));
    let mut hostnames: BTreeMap<_, _> = covered
        .map(|(name, paths)| (name.clone(), condition(host, paths)))
        .collect();
    hostnames
        .entry(host.domain.as_str().into())
        .or_insert_with(
            || match listed.find(|(name, _)| covers(name, &host.domain)) {
                Some((_, paths)) => condition(host, paths),
                None => condition(host, &["/".to_owned()]),
            },
        );
    ir::HealthEndpoint {
        source: policy.source.clone(),
        path: policy.health_path.clone(),
        min_healthy_percent: policy.min_healthy_percent,
        is_drained,
        hostnames,
    }
}

fn condition(host: &ir::VirtualHost, paths: &[String]) -> HealthCondition {
    let rules: Result<_, _> = paths.iter().map(|path| required(host, path)).collect();
    rules.map_or_else(HealthCondition::Unserved, HealthCondition::Requires)
}

/// Returns the rule that serves a path, or why requests to it fail.
fn required(host: &ir::VirtualHost, path: &str) -> Result<RequiredRule, String> {
    let Some(route) = host
        .routes
        .iter()
        .find(|route| serves(&route.matcher, path))
    else {
        return Err(format!(
            "no route serves {path}: add one, or list other paths in spec.health.hosts of the GlobalTrafficPolicy"
        ));
    };
    let fail = |cause: &str| Err(format!("{}, which serves {path}, {cause}", route.id));
    let clusters: BTreeSet<_> = match &route.rule.action {
        Action::Forward(forward) => {
            let weighted = forward.backends.iter().filter(|backend| backend.weight > 0);
            let valid = weighted.filter_map(|backend| backend.target.valid_cluster());
            let clusters: BTreeSet<_> = valid.cloned().collect();
            if clusters.is_empty() {
                return fail("has no valid backend");
            }
            clusters
        }
        Action::Fail(ir::FailedRule { status, .. }) => return fail(&format!("answers {status}")),
        Action::Respond(response) if response.status >= 500 => {
            return fail(&format!("answers {}", response.status));
        }
        Action::Redirect(_) | Action::Respond(_) => BTreeSet::new(),
    };
    let clusters: Vec<_> = clusters.into_iter().collect();
    let is_in_mesh = matches!(&route.rule.action, Action::Forward(forward)
        if forward.backends.iter().all(|backend| matches!(backend.target, ir::Target::Mesh(_))));
    Ok(RequiredRule {
        is_in_mesh,
        path: path.to_owned(),
        route: route.id.clone(),
        probe: (!clusters.is_empty())
            .then(|| format!("{PROBE_PREFIX}{}", clusters.join("+")).into()),
        clusters,
    })
}

/// Returns whether a match takes a `GET` of `path` that has no special headers and no query.
fn serves(matcher: &ir::HttpMatch, path: &str) -> bool {
    let headers = matcher.headers.iter().map(|header| &header.value);
    let mut conditions = headers.chain(matcher.query.iter().map(|query| &query.value));
    matcher.method.is_none_or(|method| method == "GET")
        && conditions.all(|value| *value == ir::ValueMatch::Absent)
        && match &matcher.path {
            PathMatch::Exact(exact) => exact == path,
            PathMatch::Prefix(prefix) => path
                .strip_prefix(prefix.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
            PathMatch::Regex(pattern) => matches_required_path(pattern, path),
        }
}

/// What a probe cluster was built from: each backend's cluster and endpoints.
type ProbeInputs = Vec<(Option<Arc<ir::Cluster>>, Option<Arc<ir::Endpoints>>)>;

/// What a probe cluster checks. A fault that all zones share must not make all of them withdraw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    /// What its backends check.
    Backend,
    /// Only connections, while no other zone is known to be better.
    Connection,
    /// Connections to the failover ports, while the backends fail through those too. A zone that cannot
    /// reach them has no evidence that its fault is shared.
    FailoverPorts,
}

impl Check {
    fn of(
        rule: &RequiredRule,
        faults: &BTreeMap<Arc<str>, FaultScope>,
        cache: &ClusterCache,
    ) -> Self {
        if rule
            .clusters
            .iter()
            .all(|name| faults.get(name) == Some(&FaultScope::AllZones))
        {
            return Self::FailoverPorts;
        }
        let may_be_shared = rule.clusters.iter().any(|name| {
            faults.get(name) != Some(&FaultScope::ThisZone)
                && cache
                    .clusters
                    .get(name)
                    .is_some_and(|cluster| cluster.can_fail_over())
        });
        if may_be_shared {
            Self::Connection
        } else {
            Self::Backend
        }
    }
}

/// The probe clusters of a gateway.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeClusters(BTreeMap<Arc<str>, (ProbeInputs, Check)>);

impl ProbeClusters {
    /// Updates `clusters` to have the probe clusters of `endpoints`, and no others. The other clusters must
    /// be up to date.
    pub(crate) fn update(
        &mut self,
        endpoints: &[Arc<ir::HealthEndpoint>],
        zone: &str,
        faults: &BTreeMap<Arc<str>, FaultScope>,
        clusters: &mut ClusterCache,
    ) {
        let mut previous = std::mem::take(&mut self.0);
        for rule in endpoints.iter().flat_map(|endpoint| endpoint.rules()) {
            let Some(name) = rule.probe.as_ref() else {
                continue;
            };
            self.0.entry(name.clone()).or_insert_with(|| {
                let inputs: ProbeInputs = rule
                    .clusters
                    .iter()
                    .map(|backend| {
                        let cluster = clusters.clusters.get(backend).cloned();
                        (cluster, clusters.endpoints.get(backend).cloned())
                    })
                    .collect();
                let check = Check::of(rule, faults, clusters);
                let current = (inputs, check);
                if previous.remove(name).as_ref() != Some(&current) {
                    let parts = if check == Check::Backend
                        && let Some(parts) = with_backend_check(name, &current.0, zone)
                    {
                        parts
                    } else {
                        with_connection_check(name, &current.0, zone, check)
                    };
                    clusters.set(name.clone(), parts);
                }
                current
            });
        }
        for name in previous.into_keys() {
            clusters.set(name, ClusterParts::default());
        }
    }
}

/// Returns a probe cluster that runs the check of the backends, unless they have none or differ in it.
fn with_backend_check(name: &str, inputs: &ProbeInputs, zone: &str) -> Option<ClusterParts> {
    let first = inputs.first()?.0.as_deref()?;
    let probe = first.probe()?;
    let mut local: Vec<ir::Endpoint> = Vec::new();
    for (cluster, endpoints) in inputs {
        let cluster = cluster.as_deref()?;
        if let Some(endpoints) = endpoints {
            local.extend_from_slice(&endpoints.endpoints);
        }
        // The TLS settings of one backend do not fit another.
        let is_alike = cluster.probe() == Some(probe)
            && cluster.protocol == first.protocol
            && matches!(cluster.upstream, Upstream::Service { tls: None, .. })
            && !local
                .iter()
                .any(|endpoint| endpoint.tags.contains_key(ir::Endpoint::SIDECAR_TAG));
        if inputs.len() > 1 && !is_alike {
            return None;
        }
    }
    local.retain(|endpoint| endpoint.counts_for_health(zone) && !endpoint.is_disconnected());
    local.sort_unstable();
    local.dedup_by_key(|endpoint| (endpoint.host.clone(), endpoint.port));
    let mut upstream = first.upstream.clone();
    let endpoints = if let Upstream::External { endpoints, .. } = &mut upstream {
        endpoints.retain(|external| external.endpoint.counts_for_health(zone));
        if endpoints.is_empty() {
            return None;
        }
        for external in endpoints {
            external.failover_order = 0;
        }
        None
    } else {
        Some(ir::Endpoints {
            endpoints: local,
            ..ir::Endpoints::default()
        })
    };
    let mut probe = probe.clone();
    probe.no_traffic_interval = Some(probe.interval);
    probe.event_log_path = None;
    // Envoy would send the name of the probe cluster, which is no valid host.
    match &mut probe.request {
        ir::ProbeRequest::Http { host, .. } if host.is_none() => {
            *host = Some(first.service.clone())
        }
        ir::ProbeRequest::Grpc { authority, .. } if authority.is_empty() => {
            authority.clone_from(&first.service)
        }
        _ => {}
    }
    let check = ir::HealthCheck {
        probe: Some(probe),
        ..ir::HealthCheck::default()
    };
    Some(ClusterParts {
        cluster: Some(ir::Cluster {
            health_check: Some(Box::new(check)),
            ..cluster::without_policies(name, first.protocol, upstream)
        }),
        endpoints,
        ..ClusterParts::default()
    })
}

fn with_connection_check(
    name: &str,
    inputs: &ProbeInputs,
    zone: &str,
    check: Check,
) -> ClusterParts {
    let mut all = Vec::new();
    let mut resolves_ipv6 = None;
    let mut all_use_system_resolver = true;
    for (cluster, endpoints) in inputs {
        match cluster.as_ref().map(|cluster| &cluster.upstream) {
            Some(Upstream::External {
                endpoints,
                ipv6,
                system_resolver,
                ..
            }) => {
                resolves_ipv6 = Some(*ipv6);
                all_use_system_resolver &= *system_resolver;
                all.extend(endpoints.iter().map(|external| &external.endpoint));
            }
            Some(_) => all.extend(
                endpoints
                    .iter()
                    .flat_map(|assignment| &assignment.endpoints),
            ),
            None => {}
        }
    }
    // Without a ready endpoint, the zone withdraws whatever the others do.
    if check == Check::FailoverPorts
        && all.iter().any(|endpoint| endpoint.counts_for_health(zone))
        && all.iter().any(|endpoint| endpoint.is_failover())
    {
        all.retain(|endpoint| endpoint.is_failover());
    } else {
        all.retain(|endpoint| endpoint.counts_for_health(zone));
    }
    // A cluster that resolves names cannot have a Unix socket.
    if all.iter().any(|endpoint| endpoint.has_hostname()) {
        all.retain(|endpoint| !endpoint.is_unix_socket());
    }
    all.sort_unstable();
    all.dedup_by_key(|endpoint| (endpoint.host.clone(), endpoint.port));
    let checked = all.into_iter().map(|endpoint| ir::Endpoint {
        weight: 1,
        tags: torii_resource::CompactMap::default(),
        ..endpoint.clone()
    });
    let (upstream, endpoints) = match resolves_ipv6 {
        Some(ipv6) if checked.len() > 0 => {
            let external = checked.map(|endpoint| ir::ExternalEndpoint {
                endpoint,
                failover_order: 0,
                tls: None,
            });
            let upstream = Upstream::External {
                endpoints: external.collect(),
                ipv6,
                system_resolver: all_use_system_resolver,
                service_tls: None,
                failover_tls: None,
            };
            (upstream, None)
        }
        _ => {
            let upstream = Upstream::Mesh {
                tls: None,
                egress_host: None,
            };
            let endpoints = ir::Endpoints {
                endpoints: checked.collect(),
                ..ir::Endpoints::default()
            };
            (upstream, Some(endpoints))
        }
    };
    let check = ir::HealthCheck {
        probe: Some(connection_probe()),
        ..ir::HealthCheck::default()
    };
    ClusterParts {
        cluster: Some(ir::Cluster {
            health_check: Some(Box::new(check)),
            ..cluster::without_policies(name, ir::Protocol::Tcp, upstream)
        }),
        endpoints,
        ..ClusterParts::default()
    }
}

/// Returns the check that an endpoint accepts connections.
pub(crate) fn connection_probe() -> ir::Probe {
    ir::Probe {
        request: ir::ProbeRequest::Tcp {
            send: None,
            receive: Vec::new(),
        },
        interval: PROBE_INTERVAL,
        timeout: PROBE_TIMEOUT,
        unhealthy_threshold: UNHEALTHY_THRESHOLD,
        healthy_threshold: 1,
        initial_jitter: None,
        interval_jitter: None,
        interval_jitter_percent: 10,
        unhealthy_interval: None,
        no_traffic_interval: Some(PROBE_INTERVAL),
        event_log_path: None,
        always_log_failures: false,
        reuse_connection: None,
    }
}
