//! Translates what the edge policies in effect need besides their routes: clusters, secrets and the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use torii_gateway_api::edge::{AttachedPolicy, LoginNeeds, PolicyContent, ResolvedAuthentication};
use torii_gateway_api::{BackendTarget, BackendUse};
use torii_index::{GatewayGroupView, Protocol};
use torii_ir::name::POLICY_PREFIX;
use torii_ir::{self as ir, SecretName, SecretString, Source};
use torii_resource::tags::{EXTERNAL_SERVICE, SERVICE, Tags};

use crate::gateway_api::backends;
use crate::routing::{ClusterCache, ClusterParts};
use crate::upstream::backend::{DestinationInfo, destination_info};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::PolicySource;

/// What the policies of one gateway need.
#[derive(Clone, Debug, Default)]
pub(crate) struct PolicyNeeds {
    secrets: BTreeMap<SecretName, Arc<ir::Secret>>,
    pub(crate) agent_users: BTreeSet<Source>,
    /// The cluster of each authorization service, with a policy that calls it.
    pub(crate) services: BTreeSet<(Arc<str>, Source)>,
    /// The clusters that only policies use.
    clusters: BTreeSet<Arc<str>>,
}

/// Returns the cluster of an authorization service. A Gateway shares it with its routes. Those of a
/// MeshGateway depend on the listener, so it has its own.
pub(super) fn service_cluster(backend: &BackendTarget, is_kuma: bool) -> Arc<str> {
    let name = backends::cluster_name(backend).unwrap_or_default();
    if is_kuma {
        format!("{POLICY_PREFIX}{name}").into()
    } else {
        name
    }
}

impl PolicyNeeds {
    /// Returns the secrets of the logins in `tables`. Each virtual host has its own key for cookies.
    pub(crate) fn login_secrets(
        &self,
        tables: &BTreeMap<Arc<str>, Arc<ir::RouteTable>>,
    ) -> BTreeMap<SecretName, Arc<ir::Secret>> {
        let mut secrets = BTreeMap::new();
        if self.secrets.is_empty() {
            return secrets;
        }
        for host in tables.values().flat_map(|table| table.all_hosts()) {
            let logins: BTreeMap<_, _> = host
                .logins()
                .map(|login| (&login.cookie_key, login))
                .collect();
            for login in logins.into_values() {
                if let Some(client) = self.secrets.get(&login.client_secret) {
                    secrets.insert(login.client_secret.clone(), client.clone());
                }
                if let Some(shared) = self.secrets.get(&login.cookie_key)
                    && let ir::SecretContent::Generic(key) = &shared.content
                {
                    // The key has a fixed length and comes last, so one host's result gives no other's.
                    let digest = Sha256::digest(format!("{} {}", host.domain, key.expose()));
                    let text: Vec<_> = digest.iter().map(|byte| format!("{byte:02x}")).collect();
                    let secret = ir::Secret {
                        source: shared.source.clone(),
                        content: ir::SecretContent::Generic(SecretString::new(text.concat())),
                    };
                    secrets.insert(login.cookie_key_of(&host.domain), Arc::new(secret));
                }
            }
        }
        secrets
    }

    /// Replaces the needs with those of `policies`, and updates their `clusters`.
    pub(crate) fn update(
        &mut self,
        policies: Vec<AttachedPolicy>,
        view: &GatewayGroupView,
        clusters: &mut ClusterCache,
    ) {
        let previous = std::mem::take(self);
        for attached in &policies {
            let source = &attached.policy.source;
            match (&attached.policy.content, &attached.backend) {
                (_, Some(Ok(backend))) => {
                    let name = service_cluster(backend, view.api.is_none());
                    if view.api.is_none() && self.clusters.insert(name.clone()) {
                        clusters.set(
                            name.clone(),
                            mesh_service(view, &name, backend).unwrap_or_default(),
                        );
                    }
                    self.services.insert((name, source.clone()));
                }
                (
                    Ok(PolicyContent::Authentication(Some(ResolvedAuthentication {
                        check,
                        login: Some(needs),
                    }))),
                    _,
                ) => {
                    if check.needs_agent() {
                        self.agent_users.insert(source.clone());
                    }
                    if let Some(login) = check.login()
                        && self.clusters.insert(login.token_cluster.clone())
                    {
                        self.secrets.extend(needs.secrets.iter().cloned());
                        let issuer = source.resource.field(format!("{}.issuer", login.field));
                        let cluster =
                            Some(token_endpoint(view, &login.token_cluster, needs, &issuer));
                        clusters.set(
                            login.token_cluster.clone(),
                            ClusterParts {
                                cluster,
                                ..ClusterParts::default()
                            },
                        );
                    }
                }
                _ => drop(self.agent_users.insert(source.clone())),
            }
        }
        for name in previous.clusters.difference(&self.clusters) {
            clusters.set(name.clone(), ClusterParts::default());
        }
    }
}

fn mesh_service(
    view: &GatewayGroupView,
    name: &str,
    backend: &BackendTarget,
) -> Option<ClusterParts> {
    let BackendTarget::Mesh(service, usage) = backend else {
        return None;
    };
    let destination = &Tags::from([(SERVICE.to_owned(), service.to_string())]);
    let info = destination_info(&view.upstreams, destination);
    let protocol = match usage {
        BackendUse::Grpc => Protocol::Grpc,
        _ if info.protocol.is_http() => info.protocol,
        _ => Protocol::Http,
    };
    let spec = ClusterSpec {
        name,
        destination,
        info: DestinationInfo { protocol, ..info },
        http: true,
        policy_source: PolicySource::Listener(&view.listeners.first()?.policies, &view.tags),
    };
    Some(ClusterParts::translate(view, spec).without_leases(service))
}

fn token_endpoint(
    view: &GatewayGroupView,
    name: &str,
    needs: &LoginNeeds,
    source: &Source,
) -> ir::Cluster {
    let tls = needs.is_secure.then(|| ir::OriginateTls {
        sni: if needs.host.parse::<IpAddr>().is_ok() {
            String::new()
        } else {
            needs.host.clone()
        },
        allow_renegotiation: false,
        versions: ir::MeshTlsVersions::default(),
        validation: Some(ir::ServerValidation {
            ca: needs.ca.as_ref().map(|ca| SecretString::new(ca.as_str())),
            subject_name: Some(needs.host.clone()),
            alt_names: Vec::new(),
        }),
        client_certificate: None,
    });
    let mut endpoints = Vec::new();
    for (host, port) in &needs.endpoints {
        let endpoint = ir::Endpoint {
            host: host.clone(),
            port: *port,
            weight: 1,
            tags: [(EXTERNAL_SERVICE, "token-endpoint")].into_iter().collect(),
            source: source.clone(),
        };
        endpoints.push(ir::ExternalEndpoint {
            endpoint,
            failover_order: 0,
            tls: tls.clone(),
        });
    }
    cluster::without_policies(
        name,
        ir::Protocol::Http1,
        ir::Upstream::External {
            endpoints,
            ipv6: view.upstreams.ipv6,
            system_resolver: false,
            service_tls: None,
            failover_tls: None,
        },
    )
}
