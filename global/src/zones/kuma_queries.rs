//! The query protocols of Kuma zones, which have one stream each for Envoy's config dump,
//! statistics and clusters (kds §8).

use axum::http::StatusCode;

use torii_api::Problem;
use torii_proto::kuma::mesh::v1alpha1::{
    AdminOutputFormat, ClustersRequest, ClustersResponse, StatsRequest, StatsResponse,
    XdsConfigRequest, XdsConfigResponse, clusters_response, stats_response, xds_config_response,
};
use torii_resource::Kind as _;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::{AdminPage, AdminRequest, ConfigForm, Query, QueryResult};

use super::query_stream::QueryProtocol;

/// The stream for config dumps. It also gets the queries that Kuma does not support.
pub(super) struct KumaConfigProtocol;

impl QueryProtocol for KumaConfigProtocol {
    type Request = XdsConfigRequest;
    type Response = XdsConfigResponse;

    fn encode_query(Query { id, subject }: Query) -> Result<XdsConfigRequest, QueryResult> {
        let config = match subject {
            Some(Subject::Config(config))
                if [ConfigForm::Dump, ConfigForm::DumpWithEndpoints].contains(&config.form()) =>
            {
                config
            }
            _ => return Err(unsupported(id, UNSUPPORTED)),
        };
        let (resource_type, resource_mesh) = kind_and_mesh(&config.mesh);
        Ok(XdsConfigRequest {
            request_id: id.to_string(),
            include_eds: config.form() == ConfigForm::DumpWithEndpoints,
            resource_type,
            resource_name: config.name,
            resource_mesh,
        })
    }

    fn decode_response(response: XdsConfigResponse) -> QueryResult {
        let result = response.result.map(|result| match result {
            xds_config_response::Result::Config(body) => Ok(body),
            xds_config_response::Result::Error(reason) => Err(reason),
        });
        to_result(&response.request_id, result)
    }
}

/// The stream for statistics.
pub(super) struct KumaStatsProtocol;

impl QueryProtocol for KumaStatsProtocol {
    const PAGE: Option<AdminPage> = Some(AdminPage::Stats);
    type Request = StatsRequest;
    type Response = StatsResponse;

    fn encode_query(Query { id, subject }: Query) -> Result<StatsRequest, QueryResult> {
        let Some(Subject::Admin(query)) = subject else {
            return Err(unsupported(id, UNSUPPORTED));
        };
        let request = query.request.unwrap_or_default();
        if !request.filter.is_empty() {
            let reason = "a Kuma zone cannot filter statistics; omit the filter";
            return Err(unsupported(id, reason));
        }
        let (resource_type, resource_mesh) = kind_and_mesh(&query.mesh);
        Ok(StatsRequest {
            request_id: id.to_string(),
            resource_type,
            resource_name: query.name,
            resource_mesh,
            format: output_format(&request).into(),
            used_only: request.used_only,
        })
    }

    fn decode_response(response: StatsResponse) -> QueryResult {
        let result = response.result.map(|result| match result {
            stats_response::Result::Stats(body) => Ok(body),
            stats_response::Result::Error(reason) => Err(reason),
        });
        to_result(&response.request_id, result)
    }
}

/// The stream for clusters.
pub(super) struct KumaClustersProtocol;

impl QueryProtocol for KumaClustersProtocol {
    const PAGE: Option<AdminPage> = Some(AdminPage::Clusters);
    type Request = ClustersRequest;
    type Response = ClustersResponse;

    fn encode_query(Query { id, subject }: Query) -> Result<ClustersRequest, QueryResult> {
        let Some(Subject::Admin(query)) = subject else {
            return Err(unsupported(id, UNSUPPORTED));
        };
        let (resource_type, resource_mesh) = kind_and_mesh(&query.mesh);
        Ok(ClustersRequest {
            request_id: id.to_string(),
            resource_type,
            resource_name: query.name,
            resource_mesh,
            format: output_format(&query.request.unwrap_or_default()).into(),
        })
    }

    fn decode_response(response: ClustersResponse) -> QueryResult {
        let result = response.result.map(|result| match result {
            clusters_response::Result::Clusters(body) => Ok(body),
            clusters_response::Result::Error(reason) => Err(reason),
        });
        to_result(&response.request_id, result)
    }
}

const UNSUPPORTED: &str =
    "a Kuma zone supports only Envoy's own data: use --type config-dump, stats or clusters";

/// Splits the `mesh` of a query, which holds the kind for a zone ingress or egress.
fn kind_and_mesh(mesh: &str) -> (String, String) {
    if [ZoneIngress::DESCRIPTOR.name, ZoneEgress::DESCRIPTOR.name].contains(&mesh) {
        (mesh.to_owned(), String::new())
    } else {
        (Dataplane::DESCRIPTOR.name.to_owned(), mesh.to_owned())
    }
}

fn output_format(request: &AdminRequest) -> AdminOutputFormat {
    if request.json {
        AdminOutputFormat::Json
    } else {
        AdminOutputFormat::Text
    }
}

fn to_result(request_id: &str, result: Option<Result<Vec<u8>, String>>) -> QueryResult {
    let id = request_id.parse().unwrap_or_default();
    match result.unwrap_or_else(|| Err("the response is empty".to_owned())) {
        Ok(body) => QueryResult {
            id,
            status: StatusCode::OK.as_u16().into(),
            // The response does not repeat the format. No line of Envoy's text starts with a brace.
            plain_text: !body.starts_with(b"{"),
            body,
        },
        Err(reason) => {
            let title = "Could not query the Envoy of a proxy in the zone";
            error_result(id, &Problem::new(StatusCode::BAD_GATEWAY, title, reason))
        }
    }
}

fn unsupported(id: u64, reason: &str) -> QueryResult {
    error_result(id, &Problem::not_allowed(reason))
}

fn error_result(id: u64, problem: &Problem) -> QueryResult {
    QueryResult {
        id,
        status: problem.status.as_u16().into(),
        // Serialization cannot fail because the value contains only strings and numbers.
        body: serde_json::to_vec(&problem.document()).unwrap_or_default(),
        plain_text: false,
    }
}
