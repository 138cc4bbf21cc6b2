//! The subset of etcd's gRPC API that the benchmark uses, with etcd's method names and field
//! numbers. Torii's benchmark nodes serve the same API ([`crate::node`]), so one client measures
//! both systems.

use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(crate) const STATUS: &str = "/etcdserverpb.Maintenance/Status";
/// Torii only: adds a node and waits until it has caught up. The key is the node's name and the
/// value is its address.
pub(crate) const ADD: &str = "/bench/Add";

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Header {
    #[prost(uint64, tag = 2)]
    pub(crate) member: u64,
    #[prost(int64, tag = 3)]
    pub(crate) revision: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Put {
    #[prost(bytes = "bytes", tag = 1)]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = 2)]
    pub(crate) value: Bytes,
}

/// Response to a put or status request.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct UnaryResponse {
    #[prost(message, optional, tag = 1)]
    pub(crate) header: Option<Header>,
    #[prost(string, tag = 2)]
    pub(crate) version: String,
    #[prost(uint64, tag = 4)]
    pub(crate) leader: u64,
    #[prost(uint64, tag = 6)]
    pub(crate) term: u64,
}

/// A linearizable read of one key.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RangeRequest {
    #[prost(bytes = "bytes", tag = 1)]
    pub(crate) key: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct RangeResponse {
    #[prost(message, repeated, tag = 2)]
    pub(crate) kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Watch {
    #[prost(message, optional, tag = 1)]
    pub(crate) create: Option<WatchCreateRequest>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WatchCreateRequest {
    #[prost(bytes = "bytes", tag = 1)]
    pub(crate) key: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Events {
    #[prost(bool, tag = 3)]
    pub(crate) created: bool,
    #[prost(message, repeated, tag = 11)]
    pub(crate) events: Vec<Event>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Event {
    #[prost(message, optional, tag = 2)]
    pub(crate) kv: Option<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyValue {
    #[prost(bytes = "bytes", tag = 1)]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = 5)]
    pub(crate) value: Bytes,
}

/// Client with one connection to one node. Clones share the connection.
#[derive(Clone, Debug)]
pub(crate) struct Client(Grpc<Channel>);

impl Client {
    /// Creates a client that connects on first use.
    pub(crate) fn new(address: &str) -> Result<Self, tonic::transport::Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?
            .tcp_nodelay(true)
            .connect_timeout(Duration::from_secs(1));
        Ok(Self(Grpc::new(endpoint.connect_lazy())))
    }

    async fn ready(&mut self) -> Result<(), Status> {
        let ready = self.0.ready().await;
        ready.map_err(|error| Status::unavailable(error.to_string()))
    }

    async fn call<Q: Message + 'static, A: Message + Default + 'static>(
        &mut self,
        path: &'static str,
        request: Q,
    ) -> Result<A, Status> {
        self.ready().await?;
        let path = PathAndQuery::from_static(path);
        let codec = ProstCodec::default();
        let response = self.0.unary(Request::new(request), path, codec).await?;
        Ok(response.into_inner())
    }

    pub(crate) async fn put(&mut self, key: String, value: Bytes) -> Result<UnaryResponse, Status> {
        let key = key.into();
        self.call(PUT, Put { key, value }).await
    }

    pub(crate) async fn get(&mut self, key: &str) -> Result<Option<KeyValue>, Status> {
        let key = key.to_owned().into();
        let mut response: RangeResponse = self.call(RANGE, RangeRequest { key }).await?;
        Ok(response.kvs.pop())
    }

    pub(crate) async fn add(&mut self, name: &str, address: &str) -> Result<UnaryResponse, Status> {
        let key = name.to_owned().into();
        let value = address.to_owned().into();
        self.call(ADD, Put { key, value }).await
    }

    pub(crate) async fn status(&mut self) -> Result<UnaryResponse, Status> {
        self.call(STATUS, StatusRequest {}).await
    }

    /// Starts a watch and returns once the node has confirmed it.
    pub(crate) async fn watch(&mut self, key: &str) -> Result<Streaming<Events>, Status> {
        self.ready().await?;
        let key = key.to_owned().into();
        let create = Some(WatchCreateRequest { key });
        // Keep the request stream open, because closing it would end the watch.
        let requests = futures::stream::iter([Watch { create }]);
        let requests = futures::StreamExt::chain(requests, futures::stream::pending());
        let path = PathAndQuery::from_static(WATCH);
        let codec = ProstCodec::default();
        let response = self.0.streaming(Request::new(requests), path, codec).await;
        let mut events: Streaming<Events> = response?.into_inner();
        match events.message().await? {
            Some(Events { created: true, .. }) => Ok(events),
            other => Err(Status::internal(format!(
                "watch was not created: {other:?}"
            ))),
        }
    }
}
