use bytes::Bytes;
use futures::FutureExt as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tower::Service as _;

use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;

use http_body_util::StreamBody;
use hyper::body::Frame;

use super::*;

/// Sets or removes the certificate of `a.example` on port 443.
fn publish(service: &SecretService, version: Option<&str>) {
    let name = on_demand_certificate(443, "a.example");
    let mut response = DeltaDiscoveryResponse {
        type_url: TypeUrl::Certificate.to_string(),
        ..DeltaDiscoveryResponse::default()
    };
    match version {
        Some(version) => response.resources.push(Resource {
            name,
            version: version.to_owned(),
            resource: Some(Any {
                type_url: TypeUrl::Certificate.to_string(),
                value: Vec::new(),
            }),
            ..Resource::default()
        }),
        None => response.removed_resources.push(name),
    }
    service.certificates.apply(&response).unwrap();
}

fn service() -> SecretService {
    let service = SecretService::new(&Arc::default());
    publish(&service, Some("1"));
    service
}

struct Client {
    requests: mpsc::Sender<Result<Frame<Bytes>, !>>,
    responses: Body,
}

impl Client {
    fn open(service: &mut SecretService, port: u32, name: &str) -> Self {
        let (requests, receiver) = mpsc::channel::<Result<Frame<Bytes>, !>>(4);
        let body = Body::new(StreamBody::new(ReceiverStream::new(receiver)));
        let request = Request::post(PATH)
            .header(PORT_METADATA, port)
            .body(body)
            .unwrap();
        let responses = service.call(request).into_inner().unwrap().into_body();
        let client = Self {
            requests,
            responses,
        };
        client.send(&DeltaDiscoveryRequest {
            resource_names_subscribe: vec![name.to_owned()],
            ..DeltaDiscoveryRequest::default()
        });
        client
    }

    fn send(&self, request: &DeltaDiscoveryRequest) {
        self.requests
            .try_send(Ok(Frame::data(encode(request))))
            .unwrap();
    }

    fn answer(&self, error_detail: Option<rpc::Status>) {
        self.send(&DeltaDiscoveryRequest {
            response_nonce: "1".to_owned(),
            error_detail,
            ..DeltaDiscoveryRequest::default()
        });
    }

    /// Describes the response that is ready.
    fn receive(&mut self) -> String {
        let Some(frame) = self.responses.frame().now_or_never() else {
            return "nothing".to_owned();
        };
        let data = frame.unwrap().unwrap().into_data().unwrap();
        let mut response: DeltaDiscoveryResponse = decode(&data).unwrap();
        let Some(resource) = response.resources.pop() else {
            return format!("{} removed", response.removed_resources[0]);
        };
        let secret = Secret::decode(resource.resource.unwrap().value.as_slice()).unwrap();
        assert_eq!(secret.name, resource.name);
        format!("{} {}", resource.name, resource.version)
    }
}

#[test]
fn any_spelling_follows_renewal_and_removal() {
    for name in ["a.example", "A.Example"] {
        let mut service = service();
        let mut client = Client::open(&mut service, 443, name);
        assert_eq!(client.receive(), format!("{name} 1"));
        assert_eq!(client.receive(), "nothing");
        publish(&service, Some("2"));
        assert_eq!(client.receive(), format!("{name} 2"));
        publish(&service, None);
        assert_eq!(client.receive(), format!("{name} removed"));
        assert_eq!(client.receive(), "nothing");
    }
}

#[test]
fn unknown_name_is_removed_and_not_kept() {
    let mut service = service();
    for (port, name) in [(443, "B.example"), (443, "-"), (8443, "a.example")] {
        let mut client = Client::open(&mut service, port, name);
        assert_eq!(client.receive(), format!("{name} removed"));
    }
    assert!(service.spellings.lock().unwrap().is_empty());
}

#[test]
fn spellings_evict_only_each_other() {
    let mut service = service();
    let mut lowercase = Client::open(&mut service, 443, "a.example");
    let mut oldest = Client::open(&mut service, 443, "A.example");
    lowercase.receive();
    oldest.receive();
    for _ in 0..MAX_SPELLINGS {
        assert_eq!(oldest.receive(), "nothing");
        Client::open(&mut service, 443, "a.Example").receive();
    }
    assert_eq!(oldest.receive(), "A.example removed");
    assert_eq!(lowercase.receive(), "nothing");
}

#[test]
fn rejection_removes_name_unless_envoy_has_earlier_version() {
    for (is_loaded, expected) in [(false, "a.example removed"), (true, "nothing")] {
        let mut service = service();
        let mut client = Client::open(&mut service, 443, "a.example");
        client.receive();
        if is_loaded {
            client.answer(None);
        }
        client.answer(Some(rpc::Status::default()));
        assert_eq!(client.receive(), expected);
    }
}
