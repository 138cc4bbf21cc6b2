//! Answers the zone's requests for pages of the Envoy admin API, for `torii inspect proxy`, and saves
//! the CAs that the zone sends when it rotates them.
//!
//! The zone names a page and never a path, so it cannot reach the endpoints that change Envoy.

use std::sync::Arc;
use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use prost::Message as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use torii_api_types::proxy_config::MAX_ADMIN_PAGE_BYTES;
use torii_proto::envoy::config::core::v3::Node;
use torii_runtime::clock;
use torii_status_proto::status::v1::admin_response::Content;
use torii_status_proto::status::v1::proxy_admin_client::ProxyAdminClient;
use torii_status_proto::status::v1::{AdminPage, AdminRequest, AdminResponse};

use super::{StreamForwarder, ZoneChannel};
use crate::EnvoyAdmin;
use crate::credentials::save_trust_bundle;

/// Delay before a stream that ended is opened again.
const RECONNECT_DELAY: Duration = Duration::from_secs(3);

/// Keeps a stream to the zone open until the proxy shuts down.
pub(super) async fn run(forwarder: Arc<StreamForwarder>, node: Node, admin: EnvoyAdmin) {
    let serve = async {
        loop {
            // The xDS streams fail for the same reasons, and report them.
            if let Err(status) = serve_stream(Arc::clone(&forwarder), &node, &admin).await {
                tracing::debug!(%status, "admin stream to the zone failed");
            }
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    };
    forwarder.shutdown.run_until_cancelled(serve).await;
}

async fn serve_stream(
    forwarder: Arc<StreamForwarder>,
    node: &Node,
    admin: &EnvoyAdmin,
) -> Result<(), Status> {
    let (responses, queue) = mpsc::channel(1);
    let respond = |content| {
        responses.send(AdminResponse {
            content: Some(content),
        })
    };
    let closed = |_| Status::unavailable("the stream is closed");
    respond(Content::Node(node.encode_to_vec()))
        .await
        .map_err(closed)?;
    let mut client = ProxyAdminClient::new(ZoneChannel(Arc::clone(&forwarder)));
    let mut requests = client
        .stream_admin_requests(ReceiverStream::new(queue))
        .await?
        .into_inner();
    while let Some(request) = requests.message().await? {
        if request.time {
            let now = clock::now().as_millisecond();
            respond(Content::TimeUnixMs(now)).await.map_err(closed)?;
            continue;
        }
        if !request.trust_bundle.is_empty() {
            let state_dir = forwarder.cache.state_dir().clone();
            let save = move || save_trust_bundle(&state_dir, &request.trust_bundle);
            let saved = tokio::task::spawn_blocking(save).await;
            let content = match saved.unwrap_or_else(|error| Err(error.into())) {
                Ok(digest) => Content::TrustBundleDigest(digest),
                Err(error) => {
                    tracing::warn!(%error, "failed to save the zone's new CA; write it to --ca-cert-file");
                    Content::Error(error.to_string())
                }
            };
            respond(content).await.map_err(closed)?;
            continue;
        }
        let path = path(&request);
        let content = match admin.get_at_most(&path, MAX_ADMIN_PAGE_BYTES).await {
            Ok(page) => Content::Page(page),
            Err(error) => Content::Error(format!("Envoy admin API: {error}")),
        };
        respond(content).await.map_err(closed)?;
    }
    Ok(())
}

/// Returns the path and query of the requested page.
fn path(request: &AdminRequest) -> String {
    let format = if request.json { "json" } else { "text" };
    match request.page() {
        AdminPage::Stats => {
            let mut path = format!("/stats?format={format}");
            if request.used_only {
                path.push_str("&usedonly");
            }
            if !request.filter.is_empty() {
                path.push_str("&filter=");
                path.extend(utf8_percent_encode(&request.filter, NON_ALPHANUMERIC));
            }
            path
        }
        AdminPage::Clusters if !request.filter.is_empty() => {
            let filter = utf8_percent_encode(&request.filter, NON_ALPHANUMERIC);
            format!("/clusters?format={format}&filter={filter}")
        }
        AdminPage::Clusters => format!("/clusters?format={format}"),
        AdminPage::ConfigDump if request.include_eds => "/config_dump?include_eds".to_owned(),
        AdminPage::ConfigDump => "/config_dump".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_cannot_change_other_parts_of_url() {
        let request = AdminRequest {
            filter: "a&b=/../c#".to_owned(),
            ..AdminRequest::default()
        };
        assert_eq!(
            path(&request),
            "/stats?format=text&filter=a%26b%3D%2F%2E%2E%2Fc%23"
        );
    }
}
