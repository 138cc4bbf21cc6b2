//! A proxy that registers itself over ADS and reads its first response. It costs far less than an
//! Envoy, so the soak test can use thousands of names.

use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Frame, Incoming};
use prost::Message as _;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::{self, Struct, value::Kind};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_system_tests::raw_client::{Http2Client, Port, grpc_frame};

const DELTA_ADS_PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const CLUSTER_TYPE: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";

/// An open stream. Dropping it breaks the connection, as when a proxy is killed.
pub(super) struct SimulatedProxy {
    _connection: Http2Client,
    requests: mpsc::Sender<bytes::Bytes>,
    responses: Incoming,
}

impl SimulatedProxy {
    /// Connects, and waits for the proxy's clusters.
    pub(super) async fn connect(
        zone: &Port,
        dataplane: &Value,
        token: &str,
    ) -> Result<Self, String> {
        let text = |field: &str| dataplane[field].as_str().unwrap();
        let resource = protobuf::Value {
            kind: Some(Kind::StringValue(dataplane.to_string())),
        };
        let fields = [("dataplane.resource".to_owned(), resource)];
        let first = DeltaDiscoveryRequest {
            node: Some(Node {
                id: format!("{}.{}", text("mesh"), text("name")),
                metadata: Some(Struct {
                    fields: fields.into_iter().collect(),
                }),
                ..Node::default()
            }),
            type_url: CLUSTER_TYPE.to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        let first = first.encode_to_vec();
        let (requests, receiver) = mpsc::channel(1);
        requests.try_send(grpc_frame(&first, first.len())).unwrap();
        let frames = ReceiverStream::new(receiver).map(|bytes| Ok(Frame::data(bytes)));
        let connection = zone.connect().await?;
        let request = connection.grpc_request(DELTA_ADS_PATH);
        let request = request.header("authorization", token);
        let request = request.body(StreamBody::new(frames).boxed_unsync());
        let response = connection.send(request.unwrap()).await;
        let (head, mut responses) = response.map_err(|error| error.to_string())?.into_parts();
        match responses.frame().await {
            Some(Ok(frame)) if frame.is_data() => Ok(Self {
                _connection: connection,
                requests,
                responses,
            }),
            other => Err(format!("{:?} {other:?}", head.headers)),
        }
    }

    /// Closes the stream gracefully, which deregisters the proxy.
    pub(super) async fn stop(mut self) {
        drop(self.requests);
        while let Some(Ok(_)) = self.responses.frame().await {}
    }
}
