//! Runs one task for each issuer or certificate, so that none waits for another's server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::task::AbortOnDropHandle;
use torii_store::{StoreEvent, Watch};

/// The running tasks, each with the input that it was started with. Dropping them ends the tasks.
pub(crate) struct Workers<K, J>(BTreeMap<K, (J, AbortOnDropHandle<()>)>);

impl<K: Ord, J: Clone + PartialEq> Workers<K, J> {
    pub(crate) fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Ends the tasks whose job is gone or has changed, and starts those that are missing.
    pub(crate) fn sync<F>(&mut self, jobs: BTreeMap<K, J>, run: impl Fn(J) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.0.retain(|key, (job, _)| jobs.get(key) == Some(job));
        for (key, job) in jobs {
            let start = || (job.clone(), AbortOnDropHandle::new(tokio::spawn(run(job))));
            self.0.entry(key).or_insert_with(start);
        }
    }

    /// Like [`Self::sync`], for one key.
    pub(crate) fn set<F>(&mut self, key: K, job: Option<J>, run: impl Fn(J) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if self.0.get(&key).map(|(running, _)| running) == job.as_ref() {
            return;
        }
        self.0.remove(&key);
        if let Some(job) = job {
            let task = AbortOnDropHandle::new(tokio::spawn(run(job.clone())));
            self.0.insert(key, (job, task));
        }
    }
}

/// Limits the concurrency of each group of tasks separately. Clones share the limits.
#[derive(Clone, Debug)]
pub(crate) struct GroupLimit {
    permits: usize,
    groups: Arc<Mutex<BTreeMap<String, Weak<Semaphore>>>>,
}

impl GroupLimit {
    pub(crate) fn new(permits: usize) -> Self {
        Self {
            permits,
            groups: Arc::default(),
        }
    }

    /// Waits until the group may run one more task, which it does until the result is dropped.
    pub(crate) async fn enter(&self, group: &str) -> Option<OwnedSemaphorePermit> {
        self.semaphore(group).acquire_owned().await.ok()
    }

    fn semaphore(&self, group: &str) -> Arc<Semaphore> {
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        groups
            .get(group)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let semaphore = Arc::new(Semaphore::new(self.permits));
                groups.retain(|_, semaphore| semaphore.strong_count() > 0);
                groups.insert(group.to_owned(), Arc::downgrade(&semaphore));
                semaphore
            })
    }
}

/// Waits for a change to one of `kinds`. Returns false if the store has stopped.
pub(crate) async fn wait_for_change(mut watch: Watch, kinds: &[&str]) -> bool {
    while let Some(event) = watch.next().await {
        let StoreEvent::Batch(batch) = event else {
            return true;
        };
        if batch
            .changes
            .iter()
            .any(|change| kinds.contains(&change.key.kind.as_str()))
        {
            return true;
        }
    }
    false
}
