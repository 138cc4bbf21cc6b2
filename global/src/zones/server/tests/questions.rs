use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use torii_proto::kuma::mesh::v1alpha1::XdsConfigResponse;
use torii_proto::kuma::mesh::v1alpha1::global_kds_service_client::GlobalKdsServiceClient;
use torii_proto::kuma::mesh::v1alpha1::xds_config_response::Result as Dump;
use torii_proto::torii::status::v1::question::About;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_proto::torii::status::v1::{Answer, ConfigForm, ConfigQuestion, Question};

use super::world::{World, call};
use crate::zones::query_stream::UNANSWERED;

/// Questions whose askers have gone must not keep a slow zone from those that somebody waits for.
#[tokio::test]
async fn a_zone_has_few_questions_at_a_time_and_none_that_nobody_waits_for() {
    let world = World::new().await;
    let (answers, sent) = mpsc::channel(8);
    let mut client = ZoneStatusClient::new(world.channel.clone());
    let asked = client.answers(call(ReceiverStream::new(sent))).await;
    let mut asked = asked.unwrap().into_inner();
    let ask = || {
        let lines = world.zones.lines.clone();
        tokio::spawn(async move { lines.ask("east", Question::default()).await })
    };
    let mut first = Vec::new();
    for number in 1..=UNANSWERED {
        // Until the stream has its line, nobody can be asked.
        let mut question = ask();
        let got = loop {
            tokio::select! {
                got = asked.message() => break got,
                refused = &mut question => {
                    assert!(refused.unwrap().is_err());
                    question = ask();
                }
            }
        };
        assert_eq!(got.unwrap().unwrap().number, number as u64);
        first.push(question);
    }
    let gone = world.zones.lines.ask("east", Question::default());
    let gone = tokio::time::timeout(Duration::from_millis(10), gone).await;
    assert!(gone.is_err(), "it waits for the others");
    let next = ask();
    let answer = Answer {
        number: 1,
        status: 200,
        ..Answer::default()
    };
    answers.send(answer).await.unwrap();
    assert_eq!(first.remove(0).await.unwrap().unwrap().status, 200);
    let number = asked.message().await.unwrap().unwrap().number;
    assert_eq!(number, UNANSWERED as u64 + 1);
    let answer = Answer {
        number,
        status: 404,
        ..Answer::default()
    };
    answers.send(answer).await.unwrap();
    assert_eq!(next.await.unwrap().unwrap().status, 404);
    world.end().await;
}

/// kds §8: request and answer belong together by their id, and what nobody has asked for ends nothing.
#[tokio::test]
async fn a_zone_of_kuma_tells_what_its_envoys_have() {
    let world = World::new().await;
    let (answers, sent) = mpsc::channel(8);
    let mut client = GlobalKdsServiceClient::new(world.channel.clone());
    let asked = client.stream_xds_configs(call(ReceiverStream::new(sent)));
    let mut asked = asked.await.unwrap().into_inner();
    let ask = |form: ConfigForm| {
        let lines = world.zones.lines.clone();
        let config = ConfigQuestion {
            mesh: "default".to_owned(),
            name: "web-0".to_owned(),
            form: form.into(),
        };
        let question = Question {
            about: Some(About::Config(config)),
            ..Question::default()
        };
        tokio::spawn(async move {
            // Until the stream has its line, nobody can be asked.
            loop {
                match lines.ask("east", question.clone()).await {
                    Err(reason) if reason.contains("takes no questions") => {
                        tokio::task::yield_now().await;
                    }
                    answer => return answer.unwrap(),
                }
            }
        })
    };
    let own = ask(ConfigForm::ByName).await.unwrap();
    assert_eq!(own.status, 405);
    let outcomes = [
        (Some(Dump::Config(b"{}".to_vec())), 200),
        (Some(Dump::Error("no such Dataplane".to_owned())), 502),
        (None, 502),
    ];
    for (result, status) in outcomes {
        let answer = ask(ConfigForm::DumpWithEndpoints);
        let request = asked.message().await.unwrap().unwrap();
        let named = (&*request.resource_type, &*request.resource_name);
        assert_eq!(named, ("Dataplane", "web-0"));
        assert!(request.include_eds);
        for request_id in ["nobody's".to_owned(), request.request_id] {
            let response = XdsConfigResponse {
                request_id,
                result: result.clone(),
            };
            answers.send(response).await.unwrap();
        }
        assert_eq!(answer.await.unwrap().status, status);
    }
    world.end().await;
}
