use bytes::Bytes;
use tokio::sync::mpsc::UnboundedReceiver;

use super::*;

/// A group that was proposed: the sizes of its commands, and where its outcome is told.
type Proposal = (Vec<usize>, oneshot::Sender<()>);

/// A log that takes a group when the test says so. The outcome of a command is its size.
fn gatherer() -> (ProposalBatcher, UnboundedReceiver<Proposal>) {
    let (groups, proposed) = mpsc::unbounded_channel();
    let (gatherer, task) = ProposalBatcher::over(512, move |commands| {
        let sizes: Vec<usize> = commands.iter().map(|one| one.bytes().len()).collect();
        let (commit, committed) = oneshot::channel();
        groups.send((sizes.clone(), commit)).unwrap();
        async move {
            committed.await.unwrap();
            sizes.into_iter().map(outcome).collect()
        }
    });
    tokio::spawn(task);
    (gatherer, proposed)
}

fn outcome(size: usize) -> Proposed {
    Proposed::Unknown(size.to_string())
}

/// Commands of these sizes, one after another; returns when all wait.
async fn ask(gatherer: &ProposalBatcher, sizes: &[usize]) -> Vec<oneshot::Receiver<Proposed>> {
    let mut answers = Vec::new();
    for size in sizes {
        let command = Sealed::from_bytes(Bytes::from(vec![0; *size]));
        let (answer, answered) = oneshot::channel();
        let waiting = Waiting { command, answer };
        assert!(gatherer.waiting.send(waiting).await.is_ok());
        answers.push(answered);
    }
    answers
}

#[tokio::test]
async fn commands_that_wait_share_the_next_entry_and_each_gets_its_own_answer() {
    let (gatherer, mut proposed) = gatherer();
    let first = ask(&gatherer, &[1]).await;
    let (group, commit_first) = proposed.recv().await.unwrap();
    assert_eq!(group, [1]);
    let rest = ask(&gatherer, &[2, 3, 4]).await;
    commit_first.send(()).unwrap();
    let (group, commit_rest) = proposed.recv().await.unwrap();
    assert_eq!(group, [2, 3, 4]);
    commit_rest.send(()).unwrap();
    for (answer, size) in first.into_iter().chain(rest).zip(1..) {
        assert_eq!(answer.await.unwrap(), outcome(size));
    }
}

#[tokio::test]
async fn a_full_entry_does_not_wait_and_a_large_command_travels_alone() {
    let (gatherer, mut proposed) = gatherer();
    let _first = ask(&gatherer, &[1]).await;
    let (_, _under_way) = proposed.recv().await.unwrap();
    let _rest = ask(&gatherer, &[2, 10 * BYTES, 3]).await;
    let (group, _commit) = proposed.recv().await.unwrap();
    assert_eq!(group, [2]);
    let (group, _commit) = proposed.recv().await.unwrap();
    assert_eq!(group, [10 * BYTES]);
}

#[tokio::test]
async fn a_command_that_nobody_waits_for_any_more_is_not_proposed() {
    let (gatherer, mut proposed) = gatherer();
    let _first = ask(&gatherer, &[1]).await;
    let (_, commit) = proposed.recv().await.unwrap();
    drop(ask(&gatherer, &[2]).await);
    let _third = ask(&gatherer, &[3]).await;
    commit.send(()).unwrap();
    assert_eq!(proposed.recv().await.unwrap().0, [3]);
}

#[tokio::test]
async fn whoever_is_not_answered_in_time_is_told_that_the_outcome_is_unknown() {
    let (gatherer, _proposed) = gatherer();
    let command = Sealed::from_bytes(Bytes::from_static(b"x"));
    let late = gatherer.propose(command, Duration::ZERO).await;
    assert!(matches!(late, Proposed::Unknown(_)), "{late:?}");
}
