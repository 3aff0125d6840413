//! A query node whose engine is another process. This program keeps the session and the fences,
//! and the process that has started it loads and searches, as tests/database/agent_node.py does.

#![expect(clippy::print_stdout, reason = "standard output is the pipe to the engine")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::agent::Observer;
use quorate_client::query::{
    self, ItemId, Load, LoadFailure, QueryOptions, QuerySession, QueryWorker, Resources, ShardView,
};
use quorate_client::{CancellationToken, ReleaseFailure};
use tokio::sync::oneshot;

const LEASE_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Default)]
struct Shared {
    last_call: u64,
    calls: BTreeMap<u64, oneshot::Sender<Result<(), LoadFailure>>>,
    session: Option<QuerySession>,
    resources: Resources,
    broken: Vec<(ItemId, String)>,
}

/// Each line on standard output is one of these:
///
/// | line | the engine |
/// |---|---|
/// | `lease MS` | may answer searches for that long, and replies `memory TOTAL USED` |
/// | `call N load ITEM COLLECTION CHANNEL ROWS BYTES LEVEL_ZERO METADATA` | loads a segment |
/// | `call N lead ITEM COLLECTION` | subscribes to a channel |
/// | `call N view ITEM at=POSITION SEGMENT@ADDRESS... DELETIONS...` | searches by this view |
/// | `call N view ITEM incomplete` | refuses searches of that shard |
/// | `call N release ITEM`, `call N stop` | frees one item, or all |
/// | `cancel N` | gives that call up |
///
/// The engine answers a call with `done N`, `missing N WHY` or `failed N WHY`, and may say
/// `broken REPLICA SEGMENT WHY` at any time. Names, positions and metadata must be single words.
#[derive(Clone, Default)]
struct Pipe(Arc<Mutex<Shared>>);

/// The agent cancels a call by dropping its future.
struct CancelOnDrop<'a>(&'a Pipe, u64);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if self.0.shared().calls.remove(&self.1).is_some() {
            println!("cancel {}", self.1);
        }
    }
}

impl Pipe {
    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn call(&self, words: String) -> Result<(), LoadFailure> {
        let (answer, answered) = oneshot::channel();
        let number = {
            let mut shared = self.shared();
            shared.last_call += 1;
            let number = shared.last_call;
            shared.calls.insert(number, answer);
            number
        };
        let _cancel = CancelOnDrop(self, number);
        println!("call {number} {words}");
        answered.await.unwrap_or_else(|gone| Err(LoadFailure::Failed(gone.to_string())))
    }

    async fn load(&self, session: QuerySession, words: String) -> Result<(), LoadFailure> {
        self.shared().session = Some(session);
        self.send_lease();
        self.call(words).await
    }

    fn send_lease(&self) {
        let left = self.shared().session.as_ref().and_then(QuerySession::time_left);
        println!("lease {}", left.unwrap_or_default().as_millis());
    }

    /// None: the line is not one of the protocol.
    fn receive(&self, line: &str) -> Option<()> {
        let (verb, rest) = line.split_once(' ')?;
        let (number, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let (number, mut shared): (u64, _) = (number.parse().ok()?, self.shared());
        let result = match verb {
            "done" => Ok(()),
            "missing" => Err(LoadFailure::Missing(rest.to_owned())),
            "failed" => Err(LoadFailure::Failed(rest.to_owned())),
            "memory" => {
                let used_bytes = rest.parse().ok()?;
                shared.resources = Resources { memory_bytes: number, cpus: 0, used_bytes };
                return Some(());
            }
            "broken" => {
                let (segment, why) = rest.split_once(' ')?;
                let item = ItemId::segment(number, segment.parse().ok()?);
                shared.broken.push((item, why.to_owned()));
                return Some(());
            }
            _ => return None,
        };
        // The answer may have crossed a cancellation.
        if let Some(answer) = shared.calls.remove(&number) {
            answer.send(result).ok();
        }
        Some(())
    }

    /// For calls that the protocol does not allow to fail. Exiting fences the engine.
    async fn call_or_exit(&self, words: String) {
        if let Err(error) = self.call(words).await {
            exit(&format!("the engine has failed: {error}"));
        }
    }
}

impl QueryWorker for Pipe {
    async fn load_segment(&self, load: Load) -> Result<(), LoadFailure> {
        let (it, metadata) = (&load.content, String::from_utf8_lossy(load.metadata()));
        let words = format!(
            "load {} {} {} {} {} {} {metadata}",
            load.item, it.collection_id, it.channel, it.rows, it.bytes, it.level_zero
        );
        self.load(load.session, words).await
    }

    async fn load_channel(&self, load: Load) -> Result<(), LoadFailure> {
        self.load(load.session, format!("lead {} {}", load.item, load.content.collection_id)).await
    }

    async fn release(&self, item: &ItemId) -> Result<(), ReleaseFailure> {
        self.call_or_exit(format!("release {item}")).await;
        Ok(())
    }

    async fn update_view(&self, view: ShardView) {
        let item = ItemId::channel(view.replica_id, view.channel.as_str());
        let words = describe(&view).unwrap_or_else(|| "incomplete".to_owned());
        self.call_or_exit(format!("view {item} {words}")).await;
    }

    async fn stop_all(&self) {
        self.call_or_exit("stop".to_owned()).await;
    }

    fn resources(&self) -> Resources {
        self.shared().resources
    }

    fn take_broken_items(&self) -> Vec<(ItemId, String)> {
        std::mem::take(&mut self.shared().broken)
    }
}

/// None: the view cannot be searched.
fn describe(view: &ShardView) -> Option<String> {
    let plan = view.plan().ok()?;
    let mut words = vec![format!("at={}", String::from_utf8_lossy(&plan.position))];
    for (segment, node_id) in plan.sealed {
        let node = view.view.nodes.iter().find(|it| it.node_id == node_id)?;
        words.push(format!("{segment}@{}", node.address));
    }
    words.extend(plan.deletions.iter().map(u64::to_string));
    Some(words.join(" "))
}

/// Without a goodbye, so that the group sees the engine's crash as a crash.
#[expect(clippy::print_stderr, reason = "no caller is left to return an error to")]
fn exit(why: &str) -> ! {
    eprintln!("{why}");
    std::process::exit(1)
}

#[expect(clippy::print_stderr, reason = "standard error is the log")]
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [coordinators, name, address, zone] = arguments.as_slice() else {
        return Err("usage: piped_query_node HOST:PORT[,HOST:PORT...] NAME ADDRESS ZONE".into());
    };
    let mut options = QueryOptions::new(coordinators.parse()?, name.as_str());
    options.agent.address.clone_from(address);
    options.agent.labels.insert("zone".to_owned(), zone.clone());
    options.agent.observer = Observer::new(|event| eprintln!("agent: {event}"));

    let pipe = Pipe::default();
    let (reader, timer) = (pipe.clone(), pipe.clone());
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            if reader.receive(&line).is_none() {
                exit(&format!("the engine said {line:?}"));
            }
        }
        exit("the engine has exited");
    });
    tokio::spawn(async move {
        let mut interval = tokio::time::interval(LEASE_INTERVAL);
        loop {
            interval.tick().await;
            timer.send_lease();
        }
    });
    Ok(query::run(options, pipe, CancellationToken::new()).await?)
}
