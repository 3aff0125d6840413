//! `--wait-for-members`, for a bootstrap or a restore that starts together with its members.

use std::time::Duration;

use clap::Args;
use client::proto::MemberAddress;
use console::parse::duration;
use console::{Code, Failure, Global, connect_to, waiting};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

const ANSWER_WAIT: Duration = Duration::from_secs(2);
const ASK_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Args)]
pub(crate) struct Awaited {
    /// First wait this long for all listed members to answer.
    #[arg(long, env = "QUORATE_WAIT_FOR_MEMBERS", value_parser = duration, value_name = "DURATION")]
    wait_for_members: Option<Duration>,
}

impl Awaited {
    pub(crate) async fn wait(
        &self,
        members: &[MemberAddress],
        global: &Global,
    ) -> Result<(), Failure> {
        let Some(patience) = self.wait_for_members else { return Ok(()) };
        let (began, mut said) = (Instant::now(), String::new());
        loop {
            let mut silent = Vec::new();
            for answer in join_all(members.iter().map(|member| silence(member, global))).await {
                silent.extend(answer?);
            }
            let silent = silent.join("; ");
            if silent.is_empty() {
                return Ok(());
            }
            if began.elapsed() >= patience {
                return Err(Failure::new(
                    Code::Unavailable,
                    format!("nothing was changed: {silent}"),
                ));
            }
            if silent != said {
                waiting::say(&silent);
                said = silent;
            }
            sleep(ASK_EVERY).await;
        }
    }
}

/// Why this member does not answer, if it does not.
async fn silence(member: &MemberAddress, global: &Global) -> Result<Option<String>, Failure> {
    let address = &member.client_address;
    let one = connect_to(std::slice::from_ref(address), global)?.pinned(address)?;
    let error = one.with_deadline(ANSWER_WAIT).identify().await.err();
    // A refusal is an answer too.
    Ok(error
        .filter(client::Error::is_passing)
        .map(|error| format!("member {} does not answer: {error}", member.member)))
}
