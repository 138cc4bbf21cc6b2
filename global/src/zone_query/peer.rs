//! Other nodes of the global ask for the zones that are connected to this one.

use tonic::{Request, Response, Status};

use torii_proto::torii::status::v1::question_peer_server::QuestionPeer;
use torii_proto::torii::status::v1::{Answer, ZoneQuestion};

use super::streams::ZoneQueryStreams;

#[tonic::async_trait]
impl QuestionPeer for ZoneQueryStreams {
    async fn ask(&self, request: Request<ZoneQuestion>) -> Result<Response<Answer>, Status> {
        let ZoneQuestion { zone, question } = request.into_inner();
        let question = question.unwrap_or_default();
        let answer = Self::ask(self, &zone, question).await;
        answer.map(Response::new).map_err(Status::unavailable)
    }
}
