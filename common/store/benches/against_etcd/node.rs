//! Node of ours in a process of its own: a store with its peer service, and a door for the benchmark's client that answers as
//! etcd does.

use std::convert::Infallible;
use std::error::Error;
use std::path::Path;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;
use torii_resource::ResourceKey;
use torii_store::{
    Change, KeyPrecondition, Member, Op, PeerTransport, Proposal, Store, StoreConfig,
    StoreEvent as Fed, StoreKeys, Watch,
};
use tower::service_fn;

use crate::api::{self, Answer, Event, Events, Header, Nothing, Pair, Put};

const KIND: &str = "MeshGateway";
const MESH: &str = "default";

/// Arguments that a node is started with.
pub(crate) struct Start<'a> {
    pub(crate) name: &'a str,
    pub(crate) folder: &'a Path,
    /// Address of the client's door.
    pub(crate) door: &'a str,
    /// Names and peer addresses of all nodes of the cluster, this one included.
    pub(crate) members: Vec<Member>,
    /// Whether it waits until a leader adds it.
    pub(crate) join: bool,
}

/// Runs until the process is killed.
pub(crate) async fn run(start: Start<'_>) -> Result<(), Box<dyn Error>> {
    let this = start.members.iter().find(|node| node.name == start.name);
    let this = this.ok_or("the node is not among its members")?.clone();
    let keys = StoreKeys::from_secret([7; 32]);
    let mut config = StoreConfig::replicated(&this, start.members, start.folder, keys);
    config.join = start.join;
    let store = Store::open(config, Some(PeerTransport::plaintext())).await?;
    let peers = Server::builder()
        .tcp_nodelay(true)
        .add_service(store.peer_service())
        .serve(this.address.parse()?);
    let answering = store.clone();
    let door = service_fn(move |request| answer(answering.clone(), request));
    let door = Server::builder()
        .tcp_nodelay(true)
        .serve(start.door.parse()?, door);
    tokio::select! {
        ended = peers => ended?,
        ended = door => ended?,
        ended = store.stopped() => return Err(ended.map_or_else(|| "it was stopped".into(), Into::into)),
    }
    Ok(())
}

async fn answer(
    store: Store,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, Infallible> {
    let path = request.uri().path().to_owned();
    let response = match path.as_str() {
        api::PUT => {
            let put = service_fn(move |request| put(store.clone(), request));
            Grpc::new(ProstCodec::default()).unary(put, request).await
        }
        api::WATCH => {
            let watch = service_fn(move |request| watch(store.clone(), request));
            let mut grpc = Grpc::new(ProstCodec::default());
            grpc.streaming(watch, request).await
        }
        api::STATUS => {
            let status = service_fn(move |_: Request<Nothing>| {
                let state = state(&store);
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

fn state(store: &Store) -> Answer {
    let members = store.members();
    let members = members.borrow();
    Answer {
        header: Some(Header {
            member: members.this,
            revision: i64::try_from(store.view().revision().0).unwrap_or(i64::MAX),
        }),
        version: env!("CARGO_PKG_VERSION").into(),
        leader: members.leader.unwrap_or(0),
    }
}

fn text(bytes: &Bytes) -> Result<&str, Status> {
    std::str::from_utf8(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

async fn put(store: Store, request: Request<Put>) -> Result<Response<Answer>, Status> {
    let Put { key, value } = request.into_inner();
    let change = Change {
        key: ResourceKey::new(KIND, MESH, text(&key)?),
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
    let committed = store.propose(proposal).await;
    let committed = committed.map_err(|error| Status::unavailable(error.to_string()))?;
    let header = Header {
        member: 0,
        revision: i64::try_from(committed.revision.0).unwrap_or(i64::MAX),
    };
    Ok(Response::new(Answer {
        header: Some(header),
        ..Answer::default()
    }))
}

async fn add(store: Store, request: Request<Put>) -> Result<Response<Answer>, Status> {
    let Put { key, value } = request.into_inner();
    let member = Member::new(text(&key)?, text(&value)?);
    let added = store.add_learner(&member).await;
    added.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(Response::new(Answer::default()))
}

async fn watch(
    store: Store,
    request: Request<Streaming<api::Watch>>,
) -> Result<Response<impl Stream<Item = Result<Events, Status>>>, Status> {
    let first = request.into_inner().message().await?;
    let key = first.and_then(|watch| watch.create);
    let key = key.ok_or_else(|| Status::invalid_argument("no key"))?.key;
    let key = ResourceKey::new(KIND, MESH, text(&key)?);
    let created = Events {
        created: true,
        events: Vec::new(),
    };
    let feed = store.watch(store.view().revision());
    let events = futures::stream::unfold((feed, key), async |(mut feed, key)| {
        let events = next(&mut feed, &key).await?;
        Some((Ok(events), (feed, key)))
    });
    let created = futures::stream::iter([Ok(created)]);
    Ok(Response::new(created.chain(events)))
}

/// The next revision that changes the key.
async fn next(feed: &mut Watch, key: &ResourceKey) -> Option<Events> {
    loop {
        let found = match feed.next().await? {
            Fed::Batch(batch) => {
                let mut changes = batch.changes.iter();
                let change = changes.find(|change| change.key == *key);
                change.and_then(|change| change.after.clone())
            }
            Fed::Snapshot(view) => view.get(key).cloned(),
        };
        if let Some(resource) = found {
            let pair = Some(Pair {
                key: resource.key.name.to_string().into(),
                value: resource.spec.clone(),
            });
            return Some(Events {
                created: false,
                events: vec![Event { pair }],
            });
        }
    }
}
