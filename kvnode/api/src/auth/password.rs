//! Passwords: a member hashes them with bcrypt before it proposes a request, so that the log and the other members see only
//! the hash. By design one hash takes a core a tenth of a second. So hashing runs on threads that serve no connection, a
//! few at a time. Clients of one network wait for each other: a client that tries many passwords delays its own network
//! alone.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tracing::warn;

use crate::limits;

/// Longest password in bytes; bcrypt would ignore the rest.
const PASSWORD_BYTES_MAX: usize = 72;

/// What bcrypt knows, and what etcd takes instead of anything else.
const COSTS: std::ops::RangeInclusive<u32> = 4..=31;
const COST_DEFAULT: u32 = 10;

/// Why a password was not hashed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// The text is that of Go's bcrypt.
    #[error("bcrypt: password length exceeds 72 bytes")]
    TooLong,
    #[error("hashing a password failed: {0}; try again")]
    Hashing(String),
    /// As many as may wait from one address do. The text is etcd's for a queue that is full.
    #[error("etcdserver: too many requests")]
    TooMany,
}

/// Hashes and compares, a few at a time.
pub struct Passwords {
    cost: u32,
    turns: Arc<Semaphore>,
    /// By network, those whose clients wait.
    queues: Mutex<HashMap<Option<IpAddr>, Arc<Queue>>>,
}

/// The passwords that came from one network.
struct Queue {
    places: Arc<Semaphore>,
    /// Limits how many passwords of this network wait for a turn among those of all networks.
    turns: Arc<Semaphore>,
}

impl Passwords {
    /// With `--bcrypt-cost`.
    pub fn new(cost: u32) -> Self {
        let cost = if COSTS.contains(&cost) {
            cost
        } else {
            warn!(
                "min-cost" = COSTS.start(),
                "max-cost" = COSTS.end(),
                "default-cost" = COST_DEFAULT,
                "given-cost" = cost,
                "use default bcrypt cost instead of the invalid given cost"
            );
            COST_DEFAULT
        };
        let turns = Arc::new(Semaphore::new(limits::PASSWORDS_AT_ONCE));
        Self { cost, turns, queues: Mutex::new(HashMap::new()) }
    }

    /// The hash of a password that came from the address `remote`, as it travels in the log: base64.
    ///
    /// # Errors
    /// [`PasswordError`].
    pub async fn hash(&self, remote: &str, password: String) -> Result<String, PasswordError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(PasswordError::TooLong);
        }
        let cost = self.cost;
        let hash = self.work(remote, move || bcrypt::hash_with_result(password, cost)).await?;
        let hash = hash.map_err(|error| PasswordError::Hashing(error.to_string()))?;
        // The version that Go writes.
        Ok(BASE64_STANDARD.encode(hash.format_for_version(bcrypt::Version::TwoA)))
    }

    /// Whether a password that came from the address `remote` has this hash.
    ///
    /// # Errors
    /// [`PasswordError::Hashing`], [`PasswordError::TooMany`].
    pub async fn matches(&self, remote: &str, password: String, hash: Bytes) -> Result<bool, PasswordError> {
        let compare = move || {
            let hash = std::str::from_utf8(&hash).ok();
            hash.is_some_and(|hash| bcrypt::verify(password, hash).unwrap_or(false))
        };
        self.work(remote, compare).await
    }

    async fn work<T: Send + 'static>(
        &self,
        remote: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PasswordError> {
        let failed = |why: String| PasswordError::Hashing(why);
        let queue = self.queue(remote);
        let place = Arc::clone(&queue.places).try_acquire_owned().map_err(|_| PasswordError::TooMany)?;
        let first = Arc::clone(&queue.turns).acquire_owned().await;
        let first = first.map_err(|error| failed(error.to_string()))?;
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        let turn = turn.map_err(|error| failed(error.to_string()))?;
        // The thread goes on after its client has left, so it keeps its turn until it is done.
        let work = move || {
            let _held = (queue, place, first, turn);
            work()
        };
        tokio::task::spawn_blocking(work).await.map_err(|error| failed(error.to_string()))
    }

    fn queue(&self, remote: &str) -> Arc<Queue> {
        let mut queues = self.queues.lock();
        // Those that are held by this map alone are empty.
        queues.retain(|_, queue| Arc::strong_count(queue) > 1);
        let queue = queues.entry(network(remote)).or_insert_with(|| {
            Arc::new(Queue {
                places: Arc::new(Semaphore::new(limits::PASSWORDS_OF_A_NETWORK)),
                turns: Arc::new(Semaphore::new(limits::PASSWORDS_AT_ONCE)),
            })
        });
        Arc::clone(queue)
    }
}

/// What one client is taken to have: an IPv4 address, or the 64 bits of IPv6 that a line is given; `None` is a local
/// socket.
fn network(remote: &str) -> Option<IpAddr> {
    match remote.parse::<SocketAddr>().ok()?.ip() {
        IpAddr::V6(ip) => Some(IpAddr::V6((ip.to_bits() >> 64 << 64).into())),
        ip => Some(ip),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const HERE: &str = "10.0.0.1:4711";

    #[tokio::test]
    async fn a_hash_fits_its_password_and_no_other() {
        let passwords = Passwords::new(4);
        let hash = passwords.hash(HERE, "secret".to_owned()).await.unwrap();
        let hash = Bytes::from(BASE64_STANDARD.decode(hash).unwrap());
        assert!(hash.starts_with(b"$2a$04$"), "{hash:?}");
        assert!(passwords.matches(HERE, "secret".to_owned(), hash.clone()).await.unwrap());
        for wrong in ["", "Secret", "secret\0", "secret "] {
            assert!(!passwords.matches(HERE, wrong.to_owned(), hash.clone()).await.unwrap(), "{wrong:?}");
        }
        assert!(!passwords.matches(HERE, String::new(), Bytes::new()).await.unwrap(), "no hash fits nothing");
        assert_eq!(passwords.hash(HERE, "x".repeat(73)).await, Err(PasswordError::TooLong));
        assert!(passwords.hash(HERE, String::new()).await.is_ok(), "an empty one is etcd's business");
    }

    #[tokio::test]
    async fn hashes_that_go_made_are_understood() {
        // htpasswd and golang.org/x/crypto/bcrypt agree on this one: "abc".
        let hash = Bytes::from_static(b"$2a$06$If6bvum7DFjUnE9p2uDeDu0YHzrHM6tf.iqN8.yx.jNN1ILEf7h0i");
        assert!(Passwords::new(4).matches(HERE, "abc".to_owned(), hash).await.unwrap());
    }

    #[tokio::test]
    async fn a_client_that_tries_many_passwords_delays_its_own_network_alone() {
        let passwords = Arc::new(Passwords::new(4));
        // Nothing is compared before all have come.
        let busy = passwords.turns.acquire_many(2).await.unwrap();
        // All but the first guesses keep their turns until the other client has its answer.
        let gate = Arc::new(tokio::sync::RwLock::new(()));
        let closed = gate.write().await;
        let guess = |n: usize| {
            let (passwords, gate) = (Arc::clone(&passwords), Arc::clone(&gate));
            let compare = move || drop((n >= limits::PASSWORDS_AT_ONCE).then(|| gate.blocking_read()));
            tokio::spawn(async move { passwords.work(&format!("10.0.0.9:{n}"), compare).await })
        };
        let many: Vec<_> = (0..=limits::PASSWORDS_OF_A_NETWORK).map(guess).collect();
        tokio::task::yield_now().await;
        let mut other = Box::pin(passwords.work(HERE, || ()));
        assert!((&mut other).now_or_never().is_none());
        drop(busy);
        let answer = tokio::time::timeout(std::time::Duration::from_mins(1), other).await;
        drop(closed);
        assert_eq!(answer, Ok(Ok(())), "the other client waited for all guesses");
        let mut refused = 0;
        for guess in many {
            refused += usize::from(guess.await.unwrap() == Err(PasswordError::TooMany));
        }
        assert_eq!(refused, 1);
        passwords.queue(HERE);
        assert_eq!(passwords.queues.lock().len(), 1, "a queue goes with its last client");
    }

    /// Otherwise a client could keep all cores busy by leaving again and again.
    #[tokio::test]
    async fn a_client_that_leaves_gives_its_turn_back_when_its_password_is_done() {
        let passwords = Passwords::new(4);
        let (hashed, hashing) = std::sync::mpsc::channel::<()>();
        let left = passwords.work(HERE, move || hashing.recv()).now_or_never();
        assert!(left.is_none(), "it is at work");
        assert_eq!(passwords.turns.available_permits(), limits::PASSWORDS_AT_ONCE - 1);
        drop(hashed);
        let all = u32::try_from(limits::PASSWORDS_AT_ONCE).unwrap();
        assert!(passwords.turns.acquire_many(all).await.is_ok());
    }

    #[test]
    fn a_line_of_ipv6_is_one_client() {
        assert_eq!(network("[2001:db8::1]:1"), network("[2001:db8::ffff]:2"));
        assert_ne!(network("[2001:db8:0:1::1]:1"), network("[2001:db8::1]:1"));
        assert_ne!(network("10.0.0.1:1"), network("10.0.0.2:1"));
        assert_eq!(network("unix"), None);
    }
}
