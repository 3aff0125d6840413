//! Goal: a word means the same thing in every command, and nothing is replaced in silence.
//! Method: the binary against one coordinator.

use std::convert::Infallible;

use tests::harness::Group;
use tests::processes::{json, wait_for};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};
use tower::{ServiceExt, service_fn};

use crate::cluster::{all_watched, worker};
use crate::query_codes::{empty, end, loaded};
use crate::query_node::QueryNode;
use crate::verdicts::{ask, command};
use crate::waiting::Talker;

/// Expects this exit code, and these words on either output. Gives all that was written.
#[track_caller]
pub(crate) fn says(group: &Group, line: &str, code: i32, words: &str) -> String {
    let answer = ask(group, line);
    let text = String::from_utf8([answer.stdout, answer.stderr].concat()).unwrap();
    assert!(answer.status.code() == Some(code) && text.contains(words), "{line}: {text}");
    let mut numbers = text.split(" ms").map(|it| it.rsplit(' ').next().unwrap_or_default());
    let is_time = |it: &str| it.len() == 13 && it.parse::<u64>().is_ok();
    assert!(!numbers.any(is_time), "{line} shows a time as a number: {text}");
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_number_that_is_one_nodes_id_and_anothers_name_is_refused_everywhere() {
    let (group, _query) = empty().await;
    let mut nodes = Vec::new();
    for name in ["2", "1", "77"] {
        nodes.push(QueryNode::start(&group, name).await);
    }
    let verbs = ["describe", "drain", "undrain", "freeze", "thaw", "revoke"];
    let others = [
        "explain node",
        "channel list --node",
        "balance plan --drain",
        "balance plan --lose",
        "move segment 1 --collection 1 --from",
        "move segment 1 --collection 1 --to",
    ];
    let both = r#"id of worker "1" and the name of node 1: write id:2 or name:2"#;
    for line in verbs.map(|verb| format!("node {verb}")).into_iter().chain(others.map(Into::into)) {
        says(&group, &format!("{line} 2"), 4, both);
    }
    for (given, name) in [("id:2", "1"), ("name:2", "2"), ("3", "77"), ("77", "77")] {
        says(&group, &format!("node describe {given} -o json"), 0, &format!(r#""name": "{name}""#));
        says(&group, &format!("node freeze {given}"), 0, &format!("NodeFroze {name}"));
        says(&group, &format!("node thaw {given}"), 0, &format!("NodeThawed {name}"));
    }
    says(&group, "node freeze name:2", 0, "");
    says(&group, "node revoke name:2", 0, "");
    says(&group, "node thaw 2", 4, "the name of a frozen worker");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_are_taken_wherever_ids_are() {
    let (group, _query, _node) = loaded().await;
    says(&group, "settings set settle_ms=0", 0, "");
    let data = worker(&group, "d2");
    says(&group, "channel add orders_0 --collection c1", 0, "");
    let channel = all_watched(&group, 1).await.remove(0);
    let claim = format!("--epoch {} --term {}", channel.owner.unwrap().node_epoch, channel.term);
    for (line, code, words) in [
        ("channel list --node d2 --collection c1", 0, "orders_0"),
        ("channel list --node d3", 3, "d3"),
        (&format!("channel check orders_0 --node d2 {claim}"), 0, "owns"),
        (&format!("cleaner complete orders_0 --node d2 {claim}"), 4, "NOT_FORMER_OWNER"),
        ("balance report targets --collection c1", 0, r#""segments_total":2"#),
        ("checker list balance", 0, "evens out"),
        ("rg transfer-replica c1 __default_resource_group gold", 3, "gold"),
        ("collection release c1 --partition _default", 0, "CollectionReleased"),
        ("collection load c1 --partition other", 3, r#"no partition "other""#),
        ("collection load c1 --partition _default", 0, "accepted"),
    ] {
        says(&group, line, code, words);
    }
    data.die();
    end(group).await;
}

/// The address of a way to the group that refuses to list nodes.
fn without_node_list(group: &Group) -> String {
    let endpoint = Endpoint::from_shared(format!("http://{}", group.client_address(0))).unwrap();
    let channel = endpoint.connect_lazy();
    let pass_on = service_fn(move |request: Request<Body>| {
        let channel = channel.clone();
        async move {
            if request.uri().path().ends_with("/ListNodes") {
                return Ok(Status::permission_denied("no list").into_http());
            }
            Ok::<_, Infallible>(channel.oneshot(request).await.unwrap())
        }
    });
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = incoming.local_addr().unwrap().to_string();
    tokio::spawn(Server::builder().serve_with_incoming(pass_on, incoming));
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_explanation_says_who_its_nodes_are_or_were() {
    let (group, _query, a) = loaded().await;
    says(&group, "balance pause --reason b-stays-empty", 0, "");
    let _b = QueryNode::start(&group, "b").await;
    let segment = "explain segment 11 --collection c1";
    says(&group, segment, 0, "\n\nn1 is a\n");
    says(&group, "explain replica 1", 0, "\n\nn1 is a");
    let then = json(&ask(&group, &format!("{segment} -o json")))["revision"].clone();

    let hindered = format!("explain replica 1 --coordinators {}", without_node_list(&group));
    let told = says(&group, &hindered, 0, "n1 has 3 of its items");
    assert!(told.contains("the names of the nodes are missing"), "{told}");

    drop(a);
    says(&group, "node revoke a", 0, "");
    wait_for("a to be forgotten", || !says(&group, "node list -o json", 0, "").contains(r#""a""#));
    says(&group, &format!("explain replica 1 --at {then}"), 0, "\n\nn1 is a");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_have_names_beside_their_ids_on_a_terminal() {
    let (group, _query, _a) = loaded().await;
    says(&group, "move segment 11 --collection c1 --stay --to a", 0, "");
    for (line, name) in [
        ("collection progress", "1 (c1)"),
        ("collection describe c1", "1 (c1)"),
        ("replica list", "1 (c1)"),
        ("pin list", "11 of c1"),
        ("pin list", "1 (a)"),
        ("collection segments c1", "1 (a) serving"),
        ("explain collection c1", "collection 1 is c1"),
        ("explain replica r1", "collection 1 is c1"),
    ] {
        let (plain, mut python) = (command(&group, line), std::process::Command::new("python3"));
        python.args(["-c", "import pty, sys; pty.spawn(sys.argv[1:])"]);
        python.args(["sh", "-c", r#"stty cols 250 rows 50; exec "$@""#, "sh"]);
        python.arg(plain.get_program());
        python.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let shown = String::from_utf8(python.args(plain.get_args()).output().unwrap().stdout);
        assert!(shown.as_ref().unwrap().contains(name), "{line} on a terminal: {shown:?}");
        assert!(!says(&group, line, 0, "").contains(name), "{line} in a pipe");
    }
    says(&group, "pin remove segment 11 --collection c1 --replica r1", 0, "accepted");
    says(&group, "explain replica one", 2, "quorate replica list");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_pin_or_pause_and_a_lowered_limit_are_told() {
    let (group, _query, _a) = loaded().await;
    let _b = QueryNode::start(&group, "b").await;
    let pin = "move segment 11 --collection c1 --stay --actor ann --to";
    assert!(!says(&group, &format!("{pin} a"), 0, "").contains("replaces"));
    says(&group, &format!("{pin} b"), 0, "replaces the pin of 11 to a by ann until 20");
    assert!(!says(&group, "balance pause --reason night", 0, "").contains("replaces"));
    says(&group, "balance pause --reason lunch --for 1h", 0, r#"until resumed: "night""#);
    says(&group, "rg create gold --requests 1 --limits 5", 0, "");
    wait_for("gold has a node", || says(&group, "rg describe gold", 0, "").contains(":1"));
    let transfer = "rg transfer-node gold __default_resource_group";
    says(&group, transfer, 0, "limits of gold lowered from 5 to 0");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_has_its_host_in_its_name_and_says_who_took_its_session() {
    let group = Group::start(1).await;
    let start = |line: &str| {
        let mut worker = Talker::start(command(&group, line));
        worker.line_with("registered");
        worker
    };
    let mut first = start("worker");
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    let name = format!("worker-{}-{}", host.trim(), first.process.id());
    let mut second = start(&format!("worker --name {name} --address box:1"));
    let told = first.line_with("fenced");
    assert!(told.contains("its name was taken") && told.contains("at box:1 (node 2)"), "{told}");
    assert!(told.ends_with("registering again in 10 s"), "{told}");
    let _third = start("worker --name third --address box:1");
    let told = second.line_with("fenced");
    assert!(told.contains("its address was taken") && told.contains("worker third"), "{told}");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_taken_as_it_is_printed_and_a_typo_gets_a_suggestion() {
    let (group, _query, _node) = loaded().await;
    let _second = QueryNode::start(&group, "second").await;
    says(&group, "node freeze n2", 0, "NodeFroze second");
    says(&group, "node describe secund", 3, "did you mean `second`?");
    says(&group, "explain node secund", 3, "did you mean `second`?");
    says(&group, "collection describe c2", 3, "did you mean `c1`?");
    says(&group, "events", 0, "collection 1 (c1)");
    let _called_so = QueryNode::start(&group, "n2").await;
    says(&group, "node revoke n2", 0, "n3");
    says(&group, "node revoke n2", 3, "no worker n2 is up");
    says(&group, "node describe id:n2", 0, "second");
    end(group).await;
}
