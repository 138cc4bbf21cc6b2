//! The streams on which zones that are connected to this node take questions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{mpsc, oneshot};

use torii_proto::torii::status::v1::{Answer, Question};

/// Questions that wait for a zone; more are refused.
const QUEUE: usize = 16;

/// A question, and where its answer goes. Who does not wait any more has dropped the other end.
#[derive(Debug)]
pub(crate) struct PendingQuery {
    pub(crate) question: Question,
    pub(crate) reply: oneshot::Sender<Answer>,
}

type Queues = BTreeMap<String, (u64, mpsc::Sender<PendingQuery>)>;

/// Lines for questions, one for each zone. Cheap to clone: all clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneQueryStreams(Arc<Mutex<Queues>>);

/// Questions to one zone while its stream lasts. Nobody asks it any more when this is dropped.
#[derive(Debug)]
pub(crate) struct ZoneQueryStream {
    lines: ZoneQueryStreams,
    zone: String,
    number: u64,
    asked: mpsc::Receiver<PendingQuery>,
}

impl ZoneQueryStreams {
    /// The line of a zone whose stream has this number, unless there is that of a newer one.
    pub(crate) fn open(&self, zone: &str, number: u64) -> ZoneQueryStream {
        let (queue, asked) = mpsc::channel(QUEUE);
        let mut queues = self.lock();
        // An older stream may come here late.
        if queues
            .get(zone)
            .is_none_or(|(present, _)| *present < number)
        {
            queues.insert(zone.to_owned(), (number, queue));
        }
        drop(queues);
        ZoneQueryStream {
            lines: self.clone(),
            zone: zone.to_owned(),
            number,
            asked,
        }
    }

    /// The answer of a zone that is connected to this node.
    ///
    /// # Errors
    /// When it takes no questions, or is gone before it has answered.
    pub(crate) async fn ask(&self, zone: &str, question: Question) -> Result<Answer, String> {
        let queue = self.lock().get(zone).map(|(_, queue)| queue.clone());
        let queue = queue.ok_or("it takes no questions yet, or is older than this global")?;
        let (reply, answer) = oneshot::channel();
        let asked = PendingQuery { question, reply };
        queue.try_send(asked).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => "too many questions wait for it",
            mpsc::error::TrySendError::Closed(_) => GONE,
        })?;
        answer.await.map_err(|_| GONE.to_owned())
    }

    fn lock(&self) -> MutexGuard<'_, Queues> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const GONE: &str = "its connection ended before it answered";

impl ZoneQueryStream {
    /// The next question; never nothing while the line is the zone's newest.
    pub(crate) async fn next(&mut self) -> Option<PendingQuery> {
        self.asked.recv().await
    }
}

impl Drop for ZoneQueryStream {
    fn drop(&mut self) {
        let mut queues = self.lines.lock();
        let present = queues.get(&self.zone).map(|(number, _)| *number);
        if present == Some(self.number) {
            queues.remove(&self.zone);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_newest_line_of_a_zone_is_asked_and_an_older_one_takes_nothing_with_it() {
        let lines = ZoneQueryStreams::default();
        let nobody = lines.ask("east", Question::default()).await;
        assert!(nobody.unwrap_err().contains("takes no questions"));

        let older = lines.open("east", 1);
        let mut newer = lines.open("east", 2);
        drop(older);
        let answering = async {
            let asked = newer.next().await.unwrap();
            let answer = Answer {
                status: 200,
                ..Answer::default()
            };
            asked.reply.send(answer).unwrap();
            newer
        };
        let (answer, newer) = tokio::join!(lines.ask("east", Question::default()), answering);
        assert_eq!(answer.unwrap().status, 200);

        let gone = async {
            tokio::task::yield_now().await;
            drop(newer);
        };
        let (answer, ()) = tokio::join!(lines.ask("east", Question::default()), gone);
        assert_eq!(answer.unwrap_err(), GONE);
        assert!(lines.lock().is_empty());
    }

    #[tokio::test]
    async fn an_older_line_that_comes_late_is_not_asked() {
        let lines = ZoneQueryStreams::default();
        let _newer = lines.open("east", 2);
        drop(lines.open("east", 1));
        assert_eq!(lines.lock().get("east").map(|(number, _)| *number), Some(2));
    }
}
