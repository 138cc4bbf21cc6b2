//! Assembles the services that proxies connect to.

use std::sync::Arc;

use axum::Router;
use tonic::service::Routes;

use torii_ads::AdsServer;
use torii_api::authn::authn_layer::require_authentication;
use torii_audit::Via;
use torii_proto::envoy::service::health::v3::health_discovery_service_server::HealthDiscoveryServiceServer;
use torii_proto::envoy::service::load_stats::v3::load_reporting_service_server::LoadReportingServiceServer;
use torii_runtime::grpc_limits::limit_streams;
use torii_runtime::{Readiness, RejectionLog, Shutdown};

use super::stream_gates::{pause_periodically, refuse_until_ready, refuse_until_restored};
use super::{Components, Node};
use crate::health::endpoint_health::LrsService;
use crate::health::hds::HdsService;
use crate::proxies::admin_stream::AdminStreamService;
use crate::proxies::admission::{NAME_RELEASE_TIMEOUT, ProxyAdmission, RestartedProxies};
use crate::proxies::bootstrap::{self, Bootstrap};
use crate::proxies::stream_quota::stream_quota;
use crate::proxies::token_exchange::TokenExchange;
use crate::proxies::token_renewal::ProxyTokenService;
use crate::storage::replica;
use crate::traffic::{ProxyRateLimitService, ProxyTrafficService};

impl Components {
    /// Returns the router of the data plane port: bootstrap, ADS, LRS, HDS and the agents' streams.
    pub(super) fn dataplane_router(
        &self,
        node: &Node,
        readiness: Readiness,
        shutdown: &Shutdown,
    ) -> Router {
        let identity = node.identity.clone();
        let kds_client = self.kds_client.clone();
        let config = kds_client.config;
        let may_lack_state = !replica::has_synced(&kds_client.store.view())
            || config.kuma_certificate.is_some()
            || kds_client.status.borrow().kuma_import.is_held();
        let admission = ProxyAdmission {
            api: self.api(shutdown),
            store: kds_client.store,
            keys: self.keys.clone(),
            snapshots: self.snapshots.clone(),
            engine: kds_client.engine,
            status_table: self.status_table.clone(),
            grace_period: config.deregistration_delay,
            name_release_timeout: NAME_RELEASE_TIMEOUT,
            restarted: RestartedProxies::default(),
            allow_name_only_tokens: config.name_only_dataplane_tokens,
            shutdown: shutdown.clone(),
            disconnects: self.disconnects.clone(),
            advertised_services: self.advertised_services.clone(),
            attestation_tokens: self.kds_client.attestation_tokens.clone(),
            rejections: self.kds_client.rejections.clone(),
        };
        admission.start_grace_periods();
        if may_lack_state {
            // Also start grace periods for registrations recovered from the global, or imported
            // from Kuma.
            let admission = admission.clone();
            let kds_client = self.kds_client.clone();
            tokio::spawn(shutdown.token().run_until_cancelled_owned(async move {
                kds_client.wait_until_connected().await;
                kds_client.wait_for_import().await;
                admission.start_grace_periods();
            }));
        }
        let ads = AdsServer::with_warming_timeout(
            admission.clone(),
            self.status_table.clone(),
            &config.name,
            shutdown.token(),
            config.warming_timeout,
        );
        let token_exchange = config.kuma_token_socket.clone().map(TokenExchange::new);
        let bootstrap = Bootstrap {
            token_exchange: token_exchange.clone(),
            admission: admission.clone(),
            ca_pem: identity.ca_pem,
            sans: identity.sans,
            kuma_certificate: identity.kuma_certificate,
            port: config.dataplane_port,
            body_reader: Bootstrap::body_reader(),
        };
        let hds = HdsService {
            admission: admission.clone(),
        };
        let lrs = LrsService {
            admission: admission.clone(),
            endpoint_health: self.endpoint_health.clone(),
        };
        // Bootstrap authenticates by itself, because its token is in the body.
        let rejections = RejectionLog::new("dataplane");
        let streams = Routes::new(ads.into_service())
            .add_service(LoadReportingServiceServer::new(lrs))
            .add_service(HealthDiscoveryServiceServer::new(hds));
        let limits = ProxyRateLimitService::server(admission.clone(), kds_client.traffic.clone());
        let streams = streams.add_service(limits);
        let traffic = ProxyTrafficService::server(
            admission.clone(),
            kds_client.traffic,
            self.endpoint_health.clone(),
        );
        let streams = streams.add_service(traffic);
        let tokens = ProxyTokenService::server(admission.clone());
        let streams = streams.add_service(tokens);
        let admin_streams = kds_client.queries.admin_streams;
        let admin =
            AdminStreamService::server(admission.clone(), admin_streams, node.ca.subscribe());
        let streams = streams.add_service(admin).prepare().into_axum_router();
        let streams = limit_streams(streams, "dataplane", stream_quota);
        let mut streams = require_authentication(streams, admission, rejections.clone());
        if let Some(exchange) = token_exchange {
            streams = exchange.layer(streams, rejections.clone());
        }
        if may_lack_state {
            streams = refuse_until_ready(streams, readiness, kds_client.status.subscribe());
        }
        streams = refuse_until_restored(streams, &self.kds_client);
        if !self.is_leader {
            streams = pause_periodically(streams);
        }
        let router = bootstrap::router(Arc::new(bootstrap), rejections).fallback_service(streams);
        self.audit_log.layer(router, Via::Dataplane)
    }
}
