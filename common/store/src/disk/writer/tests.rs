use std::sync::mpsc::channel;
use std::sync::{Arc, Condvar, Mutex};

use bytes::Bytes;
use torii_testing::eventually_blocking;

use super::*;

/// A disk that records its calls and blocks syncs while `hold` is set.
#[derive(Debug, Default)]
struct Recorder {
    calls: Mutex<Vec<String>>,
    hold: Mutex<bool>,
    released: Condvar,
    broken: Mutex<bool>,
}

impl Recorder {
    fn calls(&self) -> Vec<String> {
        self.calls.lock().unwrap().clone()
    }

    fn release(&self) {
        *self.hold.lock().unwrap() = false;
        self.released.notify_all();
    }
}

impl Disk for Recorder {
    fn write(&self, changes: &[DiskWrite]) -> io::Result<()> {
        self.calls
            .lock()
            .unwrap()
            .push(format!("write {}", changes.len()));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.calls.lock().unwrap().push("sync".into());
        let mut hold = self.hold.lock().unwrap();
        while *hold {
            hold = self.released.wait(hold).unwrap();
        }
        if *self.broken.lock().unwrap() {
            Err(io::Error::other("no space"))
        } else {
            Ok(())
        }
    }

    fn read(&self, _: u64) -> io::Result<Option<Bytes>> {
        Ok(None)
    }
}

fn change() -> Vec<DiskWrite> {
    vec![DiskWrite::Append {
        index: 1,
        record: Bytes::new(),
    }]
}

fn join(task: DiskTask) {
    match task.task {
        Task::Thread(thread) => thread.join().unwrap(),
        Task::Simulated(_) => panic!("expected a real disk thread"),
    }
}

#[test]
fn queued_jobs_share_one_sync_and_complete_after_it() {
    let disk = Arc::new(Recorder::default());
    *disk.hold.lock().unwrap() = true;
    let (writer, task) = DiskWriter::start(disk.clone()).unwrap();
    let (sender, done) = channel();
    let submit = |number: u32| {
        let sender = sender.clone();
        writer.write(
            change(),
            Box::new(move |result| sender.send((number, result.is_ok())).unwrap()),
        );
    };
    submit(1);
    eventually_blocking("the first sync starts", || {
        disk.calls() == ["write 1", "sync"]
    });
    (2..=5).for_each(submit);
    writer.write_detached(change());
    assert!(done.try_recv().is_err());
    disk.release();
    let order: Vec<_> = (1..=5).map(|_| done.recv().unwrap()).collect();
    assert_eq!(
        order,
        (1..=5).map(|number| (number, true)).collect::<Vec<_>>()
    );
    drop(writer);
    join(task);
    let syncs = disk.calls().iter().filter(|call| *call == "sync").count();
    assert!(syncs <= 4, "{:?}", disk.calls());
}

#[test]
fn nothing_is_written_after_failed_sync() {
    let disk = Arc::new(Recorder::default());
    *disk.broken.lock().unwrap() = true;
    let (writer, task) = DiskWriter::start(disk.clone()).unwrap();
    let (sender, done) = channel();
    for _ in 0..2 {
        let sender = sender.clone();
        writer.write(
            change(),
            Box::new(move |result| sender.send(result.is_err()).unwrap()),
        );
        assert!(done.recv().unwrap());
    }
    drop(writer);
    join(task);
    assert_eq!(disk.calls(), ["write 1", "sync"]);
}

#[test]
fn detached_writes_are_batched_with_others() {
    let disk = Arc::new(Recorder::default());
    *disk.hold.lock().unwrap() = true;
    let (writer, task) = DiskWriter::start(disk.clone()).unwrap();
    let (sender, done) = channel();
    for calls in 1..=2 {
        let sender = sender.clone();
        writer.write(change(), Box::new(move |_| sender.send(()).unwrap()));
        if calls == 1 {
            eventually_blocking("the first sync starts", || {
                disk.calls() == ["write 1", "sync"]
            });
            writer.write_detached(change());
        }
    }
    disk.release();
    (0..2).for_each(|_| done.recv().unwrap());
    assert_eq!(disk.calls(), ["write 1", "sync", "write 2", "sync"]);
    drop(writer);
    join(task);
}
