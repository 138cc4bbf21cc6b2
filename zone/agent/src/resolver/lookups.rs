//! Repeats the lookup of each hostname that a cluster uses, and remembers the last addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use dns_lookup::{AddrFamily, AddrInfoHints, LookupErrorKind, SockType};
use tokio::sync::{Semaphore, oneshot, watch};

use torii_auth::token::TokenCipher;
use torii_status_proto::traffic::v1::LookupState;

use crate::StateDir;
use crate::state_dir::StateFile;

/// Time for a first lookup, after which the earlier addresses of the name are used meanwhile.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Time in which the first lookup of a new name is repeated while DNS fails. The old route serves meanwhile, but
/// Envoy takes no other change of a cluster. It is shorter than the zone's wait for a cluster.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
const FIRST_ANSWER_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Number of lookups at a time. Each has a thread, which a silent DNS server holds for about 10 s.
static THREADS: Semaphore = Semaphore::const_new(512);

/// What to look up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Query {
    pub(super) hostname: String,
    pub(super) is_ipv4_only: bool,
    /// Whether the addresses stay after DNS says that there are none, as in Envoy's `LOGICAL_DNS`.
    pub(super) outlasts_removal: bool,
}

/// Why a lookup has no addresses.
#[derive(Clone, Copy, Debug)]
enum LookupFailure {
    NoSuchName,
    NoAnswer,
}

/// The result of the lookups so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) state: LookupState,
    pub(super) addresses: Vec<IpAddr>,
}

impl Answer {
    fn new(query: &Query, result: Result<Vec<IpAddr>, LookupFailure>, earlier: &[IpAddr]) -> Self {
        let (state, addresses) = match result {
            Ok(addresses) => (LookupState::Resolved, addresses),
            Err(LookupFailure::NoSuchName) if !query.outlasts_removal => {
                (LookupState::Failed, Vec::new())
            }
            Err(_) if earlier.is_empty() => (LookupState::Failed, Vec::new()),
            Err(_) => (LookupState::Stale, earlier.to_vec()),
        };
        Self { state, addresses }
    }
}

/// The lookups of one proxy.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    state: Mutex<State>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    running: BTreeMap<Query, Running>,
    /// The last addresses of each name, from this process or an earlier one.
    known: BTreeMap<String, Vec<IpAddr>>,
    is_unsaved: bool,
}

#[derive(Debug)]
struct Running {
    answer: watch::Sender<Answer>,
    interval: Duration,
}

impl Lookups {
    /// Returns the answers for a query. It is repeated at least each `interval`, while they have a receiver.
    pub(super) fn watch(
        self: &Arc<Self>,
        query: &Query,
        interval: Duration,
    ) -> watch::Receiver<Answer> {
        let mut state = self.lock();
        if let Some(running) = state.running.get_mut(query) {
            running.interval = running.interval.min(interval);
            return running.answer.subscribe();
        }
        let (answer, receiver) = watch::channel(Answer {
            state: LookupState::Pending,
            addresses: Vec::new(),
        });
        state
            .running
            .insert(query.clone(), Running { answer, interval });
        state.is_unsaved = true;
        self.changed.send_replace(());
        tokio::spawn(Arc::clone(self).repeat(query.clone()));
        receiver
    }

    async fn repeat(self: Arc<Self>, query: Query) {
        let is_new = !self.lock().known.contains_key(&query.hostname);
        let deadline = Instant::now() + FIRST_ANSWER_TIMEOUT;
        let mut first = std::pin::pin!(async {
            loop {
                match look_up(&query).await {
                    Err(LookupFailure::NoAnswer) if is_new && Instant::now() < deadline => {}
                    result => return result,
                }
                tokio::time::sleep(FIRST_ANSWER_RETRY_DELAY).await;
            }
        });
        if let Ok(result) = tokio::time::timeout(FIRST_LOOKUP_TIMEOUT, &mut first).await {
            self.record(&query, result);
        } else {
            if !is_new {
                self.record(&query, Err(LookupFailure::NoAnswer));
            }
            self.record(&query, first.await);
        }
        while let Some(interval) = self.interval_or_end(&query) {
            tokio::time::sleep(interval).await;
            self.record(&query, look_up(&query).await);
        }
    }

    fn interval_or_end(&self, query: &Query) -> Option<Duration> {
        let mut state = self.lock();
        let running = state.running.get(query)?;
        if !running.answer.is_closed() {
            return Some(running.interval);
        }
        state.running.remove(query);
        if !state
            .running
            .keys()
            .any(|other| other.hostname == query.hostname)
        {
            state.is_unsaved |= state.known.remove(&query.hostname).is_some();
        }
        self.changed.send_replace(());
        None
    }

    fn record(&self, query: &Query, result: Result<Vec<IpAddr>, LookupFailure>) {
        let state = &mut *self.lock();
        let earlier = state
            .known
            .get(&query.hostname)
            .map_or(&[][..], Vec::as_slice);
        let answer = Answer::new(query, result, earlier);
        let is_same = answer.addresses.len() == earlier.len()
            && answer.addresses.iter().all(|ip| earlier.contains(ip));
        if !is_same {
            state.is_unsaved = true;
            if answer.addresses.is_empty() {
                state.known.remove(&query.hostname);
            } else {
                state
                    .known
                    .insert(query.hostname.clone(), answer.addresses.clone());
            }
        }
        let Some(running) = state.running.get(query) else {
            return;
        };
        let now = answer.state;
        if running.answer.send_replace(answer).state != now {
            self.changed.send_replace(());
        }
    }

    /// Returns a receiver that sees each change of [`Self::states`].
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Returns the worst state of the lookups of each hostname.
    pub(crate) fn states(&self) -> BTreeMap<String, LookupState> {
        let mut states = BTreeMap::new();
        for (query, running) in &self.lock().running {
            let worst = states
                .entry(query.hostname.clone())
                .or_insert(LookupState::Pending);
            *worst = running.answer.borrow().state.max(*worst);
        }
        states
    }

    /// Reads the addresses of an earlier process. Blocks.
    pub(crate) fn load(&self, dir: &StateDir, cipher: &TokenCipher) {
        if let Some(saved) = dir.read(StateFile::Addresses, cipher) {
            self.lock().known = serde_json::from_slice(&saved).unwrap_or_default();
        }
    }

    /// Saves the addresses that are in use, if they have changed. A failure costs only the file.
    pub(crate) async fn save(&self, dir: StateDir, cipher: TokenCipher) {
        let content = {
            let state = &mut *self.lock();
            if !std::mem::take(&mut state.is_unsaved) {
                return;
            }
            let used = state
                .running
                .keys()
                .filter_map(|query| state.known.get_key_value(&query.hostname));
            serde_json::to_vec(&used.collect::<BTreeMap<_, _>>()).unwrap_or_default()
        };
        let write = move || dir.write(StateFile::Addresses, &cipher, &content);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::debug!(%error, "failed to save the addresses of backends");
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing that runs under the lock panics.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Asks the system, as other programs on the host do.
async fn look_up(query: &Query) -> Result<Vec<IpAddr>, LookupFailure> {
    let hostname = query.hostname.clone();
    let hints = AddrInfoHints {
        socktype: SockType::Stream.into(),
        address: if query.is_ipv4_only {
            AddrFamily::Inet.into()
        } else {
            0
        },
        ..AddrInfoHints::default()
    };
    let (sender, receiver) = oneshot::channel();
    let _permit = THREADS.acquire().await;
    // Not Tokio's pool, because slow lookups must not keep the agent from saving its files.
    let spawned = std::thread::Builder::new()
        .name("lookup".to_owned())
        .spawn(move || {
            let result = match dns_lookup::getaddrinfo(Some(&hostname), None, Some(hints)) {
                Ok(found) => Ok(found
                    .flatten()
                    .map(|info| info.sockaddr.ip().to_canonical())
                    .collect()),
                Err(error) => Err(match error.kind() {
                    LookupErrorKind::NoName | LookupErrorKind::NoData => LookupFailure::NoSuchName,
                    _ => LookupFailure::NoAnswer,
                }),
            };
            let _ = sender.send(result);
        });
    spawned.map_err(|_| LookupFailure::NoAnswer)?;
    receiver.await.map_err(|_| LookupFailure::NoAnswer)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_outlast_silence_but_not_always_removal() {
        use LookupFailure::{NoAnswer, NoSuchName};
        use LookupState::{Failed, Stale};
        let known = [IpAddr::from([10, 0, 0, 1])];
        for (failure, outlasts_removal, earlier, state) in [
            (NoAnswer, false, &known[..], Stale),
            (NoAnswer, true, &[], Failed),
            (NoSuchName, false, &known, Failed),
            (NoSuchName, true, &known, Stale),
        ] {
            let query = Query {
                hostname: String::new(),
                is_ipv4_only: false,
                outlasts_removal,
            };
            let answer = Answer::new(&query, Err(failure), earlier);
            assert_eq!(
                (answer.state, answer.addresses.is_empty()),
                (state, state == Failed)
            );
        }
    }
}
