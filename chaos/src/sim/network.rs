//! The way between nodes: each question and each answer is one datagram of turmoil's network, which delays, reorders,
//! holds and cuts; the [`PacketFaults`] loses and doubles some.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::sync::{mpsc, oneshot};
use torii_store::{CallFuture, Member, Messages, PeerRpc, RpcError, Store};
use turmoil::net::UdpSocket;

/// Port that every node listens on.
pub const PORT: u16 = 5686;
/// Largest datagram.
const LARGEST: usize = 1 << 20;

/// Loss and doubling of datagrams, beyond turmoil's own faults. A clone is another handle.
#[derive(Clone, Debug)]
pub struct PacketFaults(Arc<Mutex<Sky>>);

#[derive(Debug)]
struct Sky {
    random: SmallRng,
    loss: f64,
    double: f64,
    lost: u64,
    doubled: u64,
}

impl PacketFaults {
    /// Fair weather.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Sky {
            random: SmallRng::seed_from_u64(seed),
            loss: 0.0,
            double: 0.0,
            lost: 0,
            doubled: 0,
        })))
    }

    /// Shares of datagrams that get lost, and that arrive twice.
    pub fn set(&self, loss: f64, double: f64) {
        let mut sky = self.sky();
        sky.loss = loss;
        sky.double = double;
    }

    /// Datagrams that were lost and doubled.
    pub fn damage(&self) -> (u64, u64) {
        let sky = self.sky();
        (sky.lost, sky.doubled)
    }

    /// Draws how often a datagram is sent: not at all, once or twice.
    fn copies(&self, may_double: bool) -> usize {
        let mut guard = self.sky();
        let sky = &mut *guard;
        if sky.loss > 0.0 && sky.random.random_bool(sky.loss) {
            sky.lost += 1;
            0
        } else if may_double && sky.double > 0.0 && sky.random.random_bool(sky.double) {
            sky.doubled += 1;
            2
        } else {
            1
        }
    }

    fn sky(&self) -> MutexGuard<'_, Sky> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sender of the answer to a question.
type Waiting = oneshot::Sender<Result<Vec<u8>, RpcError>>;

/// A question on its way out.
struct Question {
    to: String,
    target: u64,
    call: PeerRpc,
    answer: Waiting,
}

/// Letter box of one node, for its calls to others.
#[derive(Debug)]
pub struct Mailbox {
    questions: mpsc::UnboundedSender<Question>,
}

/// Carrier of the letters; to be run beside the store.
pub struct MessageDispatcher {
    questions: mpsc::UnboundedReceiver<Question>,
    socket: UdpSocket,
    weather: PacketFaults,
    /// Number of the next question.
    next: u64,
}

impl std::fmt::Debug for MessageDispatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Carrier").finish_non_exhaustive()
    }
}

impl Mailbox {
    /// A letter box on the present host, and its carrier. No two lives of a node may have the same number: an answer
    /// to the former must not be taken for one to the latter.
    ///
    /// # Errors
    /// When the port is taken.
    pub async fn open(
        weather: PacketFaults,
        life: u32,
    ) -> std::io::Result<(Self, MessageDispatcher)> {
        let (sender, questions) = mpsc::unbounded_channel();
        let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
        let post = Self { questions: sender };
        let carrier = MessageDispatcher {
            questions,
            socket,
            weather,
            next: u64::from(life) << 32,
        };
        Ok((post, carrier))
    }
}

impl Messages for Mailbox {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        let (sender, answer) = oneshot::channel();
        let name = peer.name.clone();
        let question = Question {
            to: name.clone(),
            target: peer.id,
            call,
            answer: sender,
        };
        let sent = self.questions.send(question).is_ok();
        Box::pin(async move {
            let lost = |reason: &str| RpcError::Lost {
                peer: name,
                reason: reason.into(),
            };
            if !sent {
                return Err(lost("this node ends"));
            }
            answer.await.unwrap_or_else(|_| Err(lost("no answer")))
        })
    }
}

impl MessageDispatcher {
    /// Carries letters until the node ends. Questions of others go to the store.
    pub async fn run(mut self, store: Store) {
        let mut waiting: BTreeMap<u64, (String, Waiting)> = BTreeMap::new();
        let (answers, mut answered) = mpsc::unbounded_channel::<(SocketAddr, Vec<u8>)>();
        let mut buffer = vec![0; LARGEST];
        loop {
            tokio::select! {
                biased;
                question = self.questions.recv() => {
                    let Some(Question { to, target, call, answer }) = question else { return };
                    waiting.retain(|_, (_, answer)| !answer.is_closed());
                    // Twice the same write would be two writes: nothing between real nodes doubles one.
                    let copies = self.weather.copies(!matches!(call, PeerRpc::Forward(_)));
                    let mut contents = target.to_be_bytes().to_vec();
                    contents.extend_from_slice(&call.to_bytes());
                    let letter = letter(b'?', self.next, &contents);
                    self.send(&letter, (to.as_str(), PORT), copies).await;
                    waiting.insert(self.next, (to, answer));
                    self.next += 1;
                }
                answer = answered.recv() => {
                    let Some((to, letter)) = answer else { return };
                    let copies = self.weather.copies(true);
                    self.send(&letter, to, copies).await;
                }
                received = self.socket.recv_from(&mut buffer) => {
                    let Ok((length, from)) = received else { continue };
                    let Some((kind, number, contents)) = open(buffer.get(..length)) else { continue };
                    if kind == b'?' {
                        let Some((target, call)) = question(contents) else { continue };
                        let (store, answers) = (store.clone(), answers.clone());
                        tokio::task::spawn_local(async move {
                            let letter = match store.answer(target, call).await {
                                Ok(answer) => letter(b'+', number, &answer),
                                Err(error) => letter(b'-', number, error.to_string().as_bytes()),
                            };
                            // Nobody sends it when the node ends.
                            let _ = answers.send((from, letter));
                        });
                    } else if let Some((peer, answer)) = waiting.remove(&number) {
                        let _ = answer.send(if kind == b'+' {
                            Ok(contents.to_vec())
                        } else {
                            let reason = String::from_utf8_lossy(contents).into_owned();
                            Err(RpcError::Refused { peer, reason })
                        });
                    }
                }
            }
        }
    }

    async fn send(&self, letter: &[u8], to: impl turmoil::ToSocketAddrs + Clone, copies: usize) {
        for _ in 0..copies {
            // A datagram that cannot be sent is lost.
            let _ = self.socket.send_to(letter, to.clone()).await;
        }
    }
}

fn letter(kind: u8, number: u64, contents: &[u8]) -> Vec<u8> {
    let mut letter = vec![kind];
    letter.extend_from_slice(&number.to_be_bytes());
    letter.extend_from_slice(contents);
    letter
}

fn question(contents: &[u8]) -> Option<(u64, PeerRpc)> {
    let (target, call) = contents.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*target), PeerRpc::from_bytes(call)?))
}

fn open(letter: Option<&[u8]>) -> Option<(u8, u64, &[u8])> {
    let (kind, rest) = letter?.split_first()?;
    let (number, contents) = rest.split_first_chunk::<8>()?;
    Some((*kind, u64::from_be_bytes(*number), contents))
}
