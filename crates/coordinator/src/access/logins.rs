//! Checks passwords so that guessing is slow, and only for whoever guesses: each name at each
//! address has a queue of its own, which remembers its last results. Connections take turns in it,
//! and one that has logged in does not queue again.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use state::access::TokenHash;
use state::ids::UserName;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::password::Stored;
use super::refusal::Refusal;

/// Between two guesses, and before any failure is answered. It is far longer than a check, so the
/// time of an answer does not tell whether the user exists.
const PAUSE: Duration = Duration::from_millis(500);
const REMEMBERED_MAX: usize = 8;
/// How long an idle queue with a right password is kept at least.
const KEPT: Duration = Duration::from_secs(3_600);
/// Idle queues are not looked for while there are fewer.
const SWEEP_FROM: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct Logins {
    queues: parking_lot::Mutex<Queues>,
    /// One check at a time: logins must not take the processors from the group.
    pub(super) processor: Arc<Mutex<()>>,
}

#[derive(Debug, Default)]
struct Queues {
    /// With a port: of one connection.
    by_caller: BTreeMap<(IpAddr, Option<u16>, UserName), Arc<Mutex<Queue>>>,
    /// How many were left by the last sweep.
    swept: usize,
}

struct Queue {
    /// Salted hashes of passwords, newest first; those that were right have their token.
    results: VecDeque<(TokenHash, Option<String>)>,
    paused_until: Instant,
    kept_until: Instant,
}

impl Logins {
    /// The token, if this is the password of that credential. `failed` is called before the pause,
    /// so that a caller who hangs up is in the audit as well.
    pub(super) async fn check(
        &self,
        from: SocketAddr,
        name: UserName,
        stored: Option<Stored>,
        given: String,
        failed: impl FnOnce() -> Refusal,
    ) -> Result<String, Refusal> {
        let salt = stored.as_ref().and_then(Stored::salt);
        let hash = TokenHash::of(&format!("{salt:?}{given}"));
        let mut connection = self.queue(from.ip(), Some(from.port()), &name).lock_owned().await;
        // Any other password ends the trust, so that it allows no more than one quick guess.
        connection.results.retain(|(known, _)| known.matches(&hash));
        if let Some((_, Some(token))) = connection.results.front() {
            let token = token.clone();
            connection.kept_until = Instant::now() + KEPT;
            return Ok(token);
        }
        let mut queue = self.queue(from.ip(), None, &name).lock_owned().await;
        // A remembered password waits, too. Otherwise no answer at once would mean "wrong", and
        // whoever hangs up then could guess without any pause.
        if queue.paused_until > Instant::now() {
            sleep_until(queue.paused_until).await;
        }
        let began = Instant::now();
        let known = queue.results.iter().find(|(known, _)| known.matches(&hash)).cloned();
        let token = if let Some((_, token)) = known {
            drop(queue);
            token
        } else {
            queue.paused_until = began + PAUSE;
            let turn = match salt {
                Some(_) => Some(Arc::clone(&self.processor).lock_owned().await),
                None => None,
            };
            // The result is kept even if the caller has given up: its next try needs no check.
            net::host::spawn_blocking(move || {
                let _turn = turn;
                let token = stored.and_then(|it| it.token(&name, &given));
                if token.is_some() {
                    (queue.paused_until, queue.kept_until) = (began, began + KEPT);
                }
                queue.results.push_front((hash, token.clone()));
                queue.results.truncate(REMEMBERED_MAX);
                token
            })
            .await
            .map_err(|_| Refusal::Undecided)?
        };
        if token.is_some() {
            connection.results.push_front((hash, token.clone()));
            connection.kept_until = began + KEPT;
        }
        drop(connection);
        let judged = token.ok_or_else(failed);
        if judged.is_err() {
            sleep_until(began + PAUSE).await;
        }
        judged
    }

    fn queue(&self, from: IpAddr, port: Option<u16>, name: &UserName) -> Arc<Mutex<Queue>> {
        let (now, mut queues) = (Instant::now(), self.queues.lock());
        if queues.by_caller.len() > SWEEP_FROM.max(queues.swept * 2) {
            queues.by_caller.retain(|_, queue| {
                let idle = Arc::get_mut(queue).map(Mutex::get_mut);
                idle.is_none_or(|idle| idle.paused_until.max(idle.kept_until) > now)
            });
            queues.swept = queues.by_caller.len();
        }
        let empty = Queue { results: VecDeque::new(), paused_until: now, kept_until: now };
        let queue = queues.by_caller.entry((from, port, name.clone()));
        Arc::clone(queue.or_insert_with(|| Mutex::new(empty).into()))
    }
}

/// Never shows the tokens.
impl std::fmt::Debug for Queue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::{join, join_all};
    use state::access::Credential;

    use super::*;
    use crate::access::password;

    async fn is_right(logins: &Logins, host: u32, name: &str, given: &str) -> bool {
        is_right_from(logins, (IpAddr::V4(host.into()), 0).into(), name, given).await
    }

    async fn is_right_from(logins: &Logins, from: SocketAddr, name: &str, given: &str) -> bool {
        let (user, salt) = (UserName::new(name).unwrap(), [0; 16]);
        let token = TokenHash::of(&password::stretch(&user, "right", salt, 1));
        let credential =
            (name != "nobody").then_some(Credential::Password { token, salt, rounds: 1 });
        let stored = credential.map(|credential| Stored { credential, hash: Default::default() });
        logins.check(from, user, stored, given.into(), || Refusal::Anonymous).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn guesses_take_as_long_for_any_name_and_delay_nobody_else() {
        for name in ["anna", "nobody"] {
            let (logins, began) = (Logins::default(), Instant::now());
            let guesses = ["a", "b", "c", "d"].map(|guess| is_right(&logins, 1, name, guess));
            let others = async {
                assert!(is_right(&logins, 2, "anna", "right").await);
                assert!(is_right(&logins, 1, "ben", "right").await);
                assert_eq!(began.elapsed(), Duration::ZERO);
            };
            assert_eq!(tokio::join!(join_all(guesses), others).0, [false; 4]);
            assert_eq!(began.elapsed(), PAUSE * 4);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn guesses_from_the_same_address_delay_a_new_connection_once_and_an_open_one_never() {
        let (logins, began) = (Logins::default(), Instant::now());
        let log_in =
            |port, given| is_right_from(&logins, ([10, 0, 0, 1], port).into(), "anna", given);
        assert!(log_in(1, "right").await);
        let guesses = ["a", "b", "c", "d"].map(|guess| log_in(2, guess));
        // The check runs on a thread, and could end before the new connection is in the queue.
        let busy = logins.processor.lock().await;
        let others = async {
            assert_eq!(log_in(1, "right").now_or_never(), Some(true));
            assert!(join(log_in(3, "right"), async { drop(busy) }).await.0);
            assert_eq!(began.elapsed(), PAUSE);
        };
        assert_eq!(tokio::join!(join_all(guesses), others).0, [false; 4]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_password_is_checked_once_and_hanging_up_saves_no_pause() {
        let logins = Logins::default();
        let log_in = |given| is_right(&logins, 1, "anna", given);
        assert!(log_in("right").await && !log_in("outdated").await);
        let _busy = logins.processor.lock().await;
        assert_eq!(log_in("outdated").now_or_never(), None);
        assert_eq!(log_in("right").now_or_never(), Some(true));
        assert_eq!(log_in("guess").now_or_never(), None);
        let began = Instant::now();
        assert!(log_in("right").await);
        assert_eq!(began.elapsed(), PAUSE);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_queues_are_forgotten_unless_they_had_a_right_password() {
        let logins = Logins::default();
        assert!(is_right(&logins, 0, "anna", "right").await);
        for host in 1..3_000 {
            logins.queue(IpAddr::V4(host.into()), None, &UserName::new("anna").unwrap());
        }
        assert!(logins.queues.lock().by_caller.len() <= SWEEP_FROM + 1);
        let _busy = logins.processor.lock().await;
        assert_eq!(is_right(&logins, 0, "anna", "right").now_or_never(), Some(true));
    }
}
