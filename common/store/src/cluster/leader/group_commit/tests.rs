use bytes::Bytes;
use tokio::sync::mpsc::UnboundedReceiver;

use super::*;

/// A proposed group: the sizes of its commands, and a channel that commits it.
type Proposal = (Vec<usize>, oneshot::Sender<()>);

/// Returns a batcher whose groups commit when the test signals. Each command's result is its size.
fn batcher() -> (ProposalBatcher, UnboundedReceiver<Proposal>) {
    let (groups, proposed) = mpsc::unbounded_channel();
    let (batcher, task) = ProposalBatcher::with_proposer(512, move |commands| {
        let sizes: Vec<usize> = commands
            .iter()
            .map(|command| command.bytes().len())
            .collect();
        let (commit, committed) = oneshot::channel();
        groups.send((sizes.clone(), commit)).unwrap();
        async move {
            committed.await.unwrap();
            sizes.into_iter().map(outcome).collect()
        }
    });
    tokio::spawn(task);
    (batcher, proposed)
}

fn outcome(size: usize) -> ProposeResult {
    ProposeResult::Unknown(size.to_string())
}

/// Queues commands of these sizes in order and returns their result channels.
async fn enqueue(
    batcher: &ProposalBatcher,
    sizes: &[usize],
) -> Vec<oneshot::Receiver<ProposeResult>> {
    let mut results = Vec::new();
    for size in sizes {
        let command = EncryptedCommand::from_bytes(Bytes::from(vec![0; *size]));
        let (reply, reply_rx) = oneshot::channel();
        let queued = QueuedCommand { command, reply };
        assert!(batcher.sender.send(queued).await.is_ok());
        results.push(reply_rx);
    }
    results
}

#[tokio::test(start_paused = true)]
async fn queued_commands_share_next_entry_and_get_own_results() {
    let (batcher, mut proposed) = batcher();
    let first = enqueue(&batcher, &[1]).await;
    let (group, commit_first) = proposed.recv().await.unwrap();
    assert_eq!(group, [1]);
    let rest = enqueue(&batcher, &[2, 3, 4]).await;
    commit_first.send(()).unwrap();
    let (group, commit_rest) = proposed.recv().await.unwrap();
    assert_eq!(group, [2, 3, 4]);
    commit_rest.send(()).unwrap();
    for (reply, size) in first.into_iter().chain(rest).zip(1..) {
        assert_eq!(reply.await.unwrap(), outcome(size));
    }
}

#[tokio::test(start_paused = true)]
async fn full_entry_starts_immediately_and_large_command_is_alone() {
    let (batcher, mut proposed) = batcher();
    let _first = enqueue(&batcher, &[1]).await;
    let (_, _in_flight) = proposed.recv().await.unwrap();
    let _rest = enqueue(&batcher, &[2, 10 * MAX_ENTRY_BYTES, 3]).await;
    let (group, _commit) = proposed.recv().await.unwrap();
    assert_eq!(group, [2]);
    let (group, _commit) = proposed.recv().await.unwrap();
    assert_eq!(group, [10 * MAX_ENTRY_BYTES]);
}

#[tokio::test(start_paused = true)]
async fn abandoned_command_is_not_proposed() {
    let (batcher, mut proposed) = batcher();
    let _first = enqueue(&batcher, &[1]).await;
    let (_, commit) = proposed.recv().await.unwrap();
    drop(enqueue(&batcher, &[2]).await);
    let _third = enqueue(&batcher, &[3]).await;
    commit.send(()).unwrap();
    assert_eq!(proposed.recv().await.unwrap().0, [3]);
}

#[tokio::test(start_paused = true)]
async fn timeout_reports_unknown_outcome() {
    let (batcher, _proposed) = batcher();
    let command = EncryptedCommand::from_bytes(Bytes::from_static(b"x"));
    let result = batcher.propose(command, Duration::ZERO).await;
    assert!(matches!(result, ProposeResult::Unknown(_)), "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn command_does_not_wait_for_a_slow_commit() {
    let (batcher, mut proposed) = batcher();
    let _first = enqueue(&batcher, &[1]).await;
    let (_, _in_flight) = proposed.recv().await.unwrap();
    let _second = enqueue(&batcher, &[2]).await;
    let next = timeout(ENTRY_INTERVAL * 5, proposed.recv()).await;
    assert_eq!(next.unwrap().unwrap().0, [2]);
}
