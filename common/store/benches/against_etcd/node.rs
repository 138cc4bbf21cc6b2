//! A Torii benchmark node, run as a separate process: a store, its peer service, and an
//! etcd-compatible client endpoint.

use std::error::Error;
use std::path::Path;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;
use torii_core::ResourceKey;
use torii_store::{
    Change, KeyPrecondition, Member, Op, PeerTransport, Proposal, Store, StoreConfig, StoreEvent,
    StoreKeys, Watch,
};
use tower::service_fn;

use crate::api::{
    self, Event, Events, Header, KeyValue, Put, RangeRequest, RangeResponse, StatusRequest,
    UnaryResponse,
};

const KIND: &str = "MeshGateway";
const MESH: &str = "default";

/// Startup arguments of a node.
pub(crate) struct NodeArgs<'a> {
    pub(crate) name: &'a str,
    pub(crate) data_dir: &'a Path,
    /// Address to serve client requests on.
    pub(crate) client_address: &'a str,
    /// Address to serve peers on. It differs from the advertised one behind a relay.
    pub(crate) peer_address: &'a str,
    /// Names and peer addresses of all nodes, including this one.
    pub(crate) members: Vec<Member>,
    /// Whether the node waits for the leader to add it.
    pub(crate) join: bool,
}

/// Runs until the process is killed.
pub(crate) async fn run(args: NodeArgs<'_>) -> Result<(), Box<dyn Error>> {
    let local = args
        .members
        .iter()
        .find(|node| node.name == args.name)
        .ok_or("this node is not in the member list")?
        .clone();
    let keys = StoreKeys::from_secret([7; 32]);
    let mut config = StoreConfig::replicated(&local, args.members, args.data_dir, keys);
    config.join = args.join;
    let store = Store::open(config, Some(PeerTransport::plaintext())).await?;
    let peers = Server::builder()
        .tcp_nodelay(true)
        .add_service(store.peer_service())
        .serve(args.peer_address.parse()?);
    let serving_store = store.clone();
    let client_service = service_fn(move |request| handle_request(serving_store.clone(), request));
    let client_service = Server::builder()
        .tcp_nodelay(true)
        .serve(args.client_address.parse()?, client_service);
    tokio::select! {
        result = peers => result?,
        result = client_service => result?,
        result = store.stopped() => return Err(result.map_or_else(|| "store was shut down".into(), Into::into)),
    }
    Ok(())
}

async fn handle_request(
    store: Store,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, !> {
    let path = request.uri().path().to_owned();
    let response = match path.as_str() {
        api::PUT => {
            let put = service_fn(move |request| put(store.clone(), request));
            Grpc::new(ProstCodec::default()).unary(put, request).await
        }
        api::RANGE => {
            let range = service_fn(move |request| range(store.clone(), request));
            Grpc::new(ProstCodec::default()).unary(range, request).await
        }
        api::WATCH => {
            let watch = service_fn(move |request| watch(store.clone(), request));
            let mut grpc = Grpc::new(ProstCodec::default());
            grpc.streaming(watch, request).await
        }
        api::STATUS => {
            let status = service_fn(move |_: Request<StatusRequest>| {
                let state = status_response(&store);
                async { Ok(Response::new(state)) }
            });
            let mut grpc = Grpc::new(ProstCodec::default());
            grpc.unary(status, request).await
        }
        api::ADD => {
            let add = service_fn(move |request| add(store.clone(), request));
            Grpc::new(ProstCodec::default()).unary(add, request).await
        }
        _ => Status::unimplemented(path).into_http(),
    };
    Ok(response)
}

fn status_response(store: &Store) -> UnaryResponse {
    let members = store.members();
    let members = members.borrow();
    UnaryResponse {
        header: Some(Header {
            member: members.local_id,
            revision: i64::try_from(store.view().revision().0).unwrap_or(i64::MAX),
        }),
        version: env!("CARGO_PKG_VERSION").into(),
        leader: members.leader.unwrap_or(0),
        term: members.term,
    }
}

fn utf8(bytes: &Bytes) -> Result<&str, Status> {
    std::str::from_utf8(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

async fn put(store: Store, request: Request<Put>) -> Result<Response<UnaryResponse>, Status> {
    let Put { key, value } = request.into_inner();
    let change = Change {
        key: ResourceKey::new(KIND, MESH, utf8(&key)?),
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            spec: value,
            created: None,
        },
    };
    let proposal = Proposal {
        changes: vec![change],
        ..Proposal::default()
    };
    let committed = store
        .propose(proposal)
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let header = Header {
        member: 0,
        revision: i64::try_from(committed.revision.0).unwrap_or(i64::MAX),
    };
    Ok(Response::new(UnaryResponse {
        header: Some(header),
        ..UnaryResponse::default()
    }))
}

async fn range(
    store: Store,
    request: Request<RangeRequest>,
) -> Result<Response<RangeResponse>, Status> {
    let key = request.into_inner().key;
    let view = store
        .linearizable()
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let resource = view.get(&ResourceKey::new(KIND, MESH, utf8(&key)?));
    let pair = resource.map(|resource| KeyValue {
        key,
        value: resource.spec.clone(),
    });
    let kvs = pair.into_iter().collect();
    Ok(Response::new(RangeResponse { kvs }))
}

async fn add(store: Store, request: Request<Put>) -> Result<Response<UnaryResponse>, Status> {
    let Put { key, value } = request.into_inner();
    let member = Member::new(utf8(&key)?, utf8(&value)?);
    let added = store.add_learner(&member).await;
    added.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(Response::new(UnaryResponse::default()))
}

async fn watch(
    store: Store,
    request: Request<Streaming<api::Watch>>,
) -> Result<Response<impl Stream<Item = Result<Events, Status>>>, Status> {
    let first = request.into_inner().message().await?;
    let key = first.and_then(|watch| watch.create);
    let key = key
        .ok_or_else(|| Status::invalid_argument("missing watch key"))?
        .key;
    let key = ResourceKey::new(KIND, MESH, utf8(&key)?);
    let created = Events {
        created: true,
        events: Vec::new(),
    };
    let store_watch = store.watch(store.view().revision());
    let events = futures::stream::unfold((store_watch, key), async |(mut store_watch, key)| {
        let events = next_events(&mut store_watch, &key).await?;
        Some((Ok(events), (store_watch, key)))
    });
    let created = futures::stream::iter([Ok(created)]);
    Ok(Response::new(created.chain(events)))
}

/// Waits for the next revision that changes `key`.
async fn next_events(store_watch: &mut Watch, key: &ResourceKey) -> Option<Events> {
    loop {
        let changed = match store_watch.next().await? {
            StoreEvent::Batch(batch) => {
                let change = batch.changes.iter().find(|change| change.key == *key);
                change.and_then(|change| change.after.clone())
            }
            StoreEvent::Snapshot(view) => view.get(key).cloned(),
        };
        if let Some(resource) = changed {
            let pair = Some(KeyValue {
                key: resource.key.name.to_string().into(),
                value: resource.spec.clone(),
            });
            return Some(Events {
                created: false,
                events: vec![Event { kv: pair }],
            });
        }
    }
}
