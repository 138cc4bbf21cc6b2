//! Serves a Kuma global control plane's requests for the config dump, statistics and clusters of a
//! proxy. Kuma uses one stream for each (kds §8).

use axum::http::StatusCode;
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};

use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_proto::kuma::mesh::v1alpha1::global_kds_service_client::GlobalKdsServiceClient;
use torii_proto::kuma::mesh::v1alpha1::{
    AdminOutputFormat, ClustersRequest, ClustersResponse, StatsRequest, StatsResponse,
    XdsConfigRequest, XdsConfigResponse, clusters_response, stats_response, xds_config_response,
};
use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::{
    AdminPage, AdminQuery, AdminRequest, ConfigForm, ConfigQuery, Query,
};

use super::query::{MAX_CONCURRENT_QUERIES, handle_query};
use super::{KdsClient, connect};

/// Runs the three streams and returns why one of them ended.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let client = || {
        GlobalKdsServiceClient::new(channel.clone())
            .send_compressed(CompressionEncoding::Gzip)
            .accept_compressed(CompressionEncoding::Gzip)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    };
    let mut dumps = client();
    let mut stats = client();
    let mut clusters = client();
    tokio::select! {
        end = serve::<XdsConfigRequest, _>(kds, |responses| dumps.stream_xds_configs(responses)) => end,
        end = serve::<StatsRequest, _>(kds, |responses| stats.stream_stats(responses)) => end,
        end = serve::<ClustersRequest, _>(kds, |responses| clusters.stream_clusters(responses)) => end,
    }
}

/// Serves the stream that `open` starts. Stays idle if the global does not implement it.
async fn serve<R: KumaAdminRequest, F: Future<Output = Result<Response<Streaming<R>>, Status>>>(
    kds: &KdsClient,
    open: impl FnOnce(Request<ReceiverStream<R::Response>>) -> F,
) -> String {
    let (queue, responses) = mpsc::channel(1);
    let request = match connect::build_request(kds, ReceiverStream::new(responses)).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let requests = match open(request).await {
        Ok(response) => response.into_inner(),
        Err(status) if status.code() == Code::Unimplemented => return std::future::pending().await,
        Err(status) => return status.to_string(),
    };
    let mut responses = requests
        .map_ok(|request| respond(kds, request))
        .try_buffer_unordered(MAX_CONCURRENT_QUERIES);
    loop {
        match responses.next().await {
            Some(Ok(response)) => {
                if queue.send(response).await.is_err() {
                    return "Envoy admin stream closed".to_owned();
                }
            }
            Some(Err(status)) => return status.to_string(),
            None => return "the global control plane closed an Envoy admin stream".to_owned(),
        }
    }
}

async fn respond<R: KumaAdminRequest>(kds: &KdsClient, request: R) -> Result<R::Response, Status> {
    let query = Query {
        id: 0,
        subject: Some(request.subject()),
    };
    let result = handle_query(&kds.queries, query).await;
    if result.status == u32::from(StatusCode::OK.as_u16()) {
        return Ok(request.respond(Ok(result.body)));
    }
    let problem: Value = serde_json::from_slice(&result.body).unwrap_or_default();
    let detail = problem.get("detail").and_then(Value::as_str);
    Ok(request.respond(Err(detail.unwrap_or("the query failed").to_owned())))
}

/// A request on one of Kuma's Envoy admin streams.
trait KumaAdminRequest {
    type Response;

    fn subject(&self) -> Subject;
    fn respond(self, result: Result<Vec<u8>, String>) -> Self::Response;
}

/// Returns the `mesh` of a query. A zone ingress or egress uses its kind.
fn mesh_or_kind(mesh: &str, kind: &str) -> String {
    if mesh.is_empty() { kind } else { mesh }.to_owned()
}

impl KumaAdminRequest for XdsConfigRequest {
    type Response = XdsConfigResponse;

    fn subject(&self) -> Subject {
        let form = if self.include_eds {
            ConfigForm::DumpWithEndpoints
        } else {
            ConfigForm::Dump
        };
        Subject::Config(ConfigQuery {
            mesh: mesh_or_kind(&self.resource_mesh, &self.resource_type),
            name: self.resource_name.clone(),
            form: form.into(),
        })
    }

    fn respond(self, result: Result<Vec<u8>, String>) -> XdsConfigResponse {
        use xds_config_response::Result::{Config, Error};
        XdsConfigResponse {
            request_id: self.request_id,
            result: Some(result.map_or_else(Error, Config)),
        }
    }
}

impl KumaAdminRequest for StatsRequest {
    type Response = StatsResponse;

    fn subject(&self) -> Subject {
        Subject::Admin(AdminQuery {
            mesh: mesh_or_kind(&self.resource_mesh, &self.resource_type),
            name: self.resource_name.clone(),
            request: Some(AdminRequest {
                page: AdminPage::Stats.into(),
                json: self.format() == AdminOutputFormat::Json,
                used_only: self.used_only,
                ..AdminRequest::default()
            }),
        })
    }

    fn respond(self, result: Result<Vec<u8>, String>) -> StatsResponse {
        use stats_response::Result::{Error, Stats};
        StatsResponse {
            request_id: self.request_id,
            result: Some(result.map_or_else(Error, Stats)),
        }
    }
}

impl KumaAdminRequest for ClustersRequest {
    type Response = ClustersResponse;

    fn subject(&self) -> Subject {
        Subject::Admin(AdminQuery {
            mesh: mesh_or_kind(&self.resource_mesh, &self.resource_type),
            name: self.resource_name.clone(),
            request: Some(AdminRequest {
                page: AdminPage::Clusters.into(),
                json: self.format() == AdminOutputFormat::Json,
                ..AdminRequest::default()
            }),
        })
    }

    fn respond(self, result: Result<Vec<u8>, String>) -> ClustersResponse {
        use clusters_response::Result::{Clusters, Error};
        ClustersResponse {
            request_id: self.request_id,
            result: Some(result.map_or_else(Error, Clusters)),
        }
    }
}
