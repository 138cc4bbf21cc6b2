//! Tests the progress of a foreign peer.

use super::*;

#[test]
fn checkpoint_is_answered_once_no_response_is_due_or_pending() {
    let mut stream = TestStream::foreign();
    for (event, expected) in [
        (loaded(1, &[]), None),
        (subscribe("Retry"), None),
        (ack("Retry", "1"), Some(1)),
        (changed(2, "Retry", &[entry("a", "1")], &[]), None),
        (changed(3, "Retry", &[entry("a", "2")], &[]), None),
        (ack("Retry", "2"), None),
        (nack("Retry", "3"), Some(3)),
        (changed(4, "Timeout", &[entry("a", "1")], &[]), Some(4)),
    ] {
        stream.handle(event);
        assert_eq!(
            stream.0.answered_checkpoint().cloned(),
            expected.map(checkpoint)
        );
    }
}
