//! `channel ...`: the data-node channels of the group.

use clap::{Args, Subcommand, ValueEnum};
use client::Operator;
use client::proto::{
    ChannelPhase, ChannelSpec, CheckOwnerRequest, DescribeChannelRequest, DropChannelRequest,
    ListChannelsRequest, ReleaseChannelRequest, RemoveChannelRequest, WatchChannelsRequest,
};
use console::{Code, Failure, Global, Output, Progress, connect, pairs, render, table};
use serde::Serialize;

use crate::cleaner::Claim;
use crate::names::Names;
use crate::operator::show_receipt;
use crate::{milvus, shape};

/// Commands about channels.
#[derive(Debug, Subcommand)]
pub(crate) enum Channel {
    /// Add data channels, so that each gets an owner: all of them or none.
    Add(Add),
    /// List channels.
    List(List),
    /// Show one channel.
    Describe {
        /// Name of the channel.
        name: String,
    },
    /// Check whether a node owns a channel, by the rule for commits of positions.
    Check {
        /// Name of the channel.
        name: String,
        #[command(flatten)]
        claim: Claim,
    },
    /// Take a channel from its owner; the planner then places it again.
    Release {
        /// Name of the channel.
        name: String,
        /// Only if the channel has this term; 0: whatever its term.
        #[arg(long, default_value_t = 0)]
        term: u64,
    },
    /// Drop a channel: it is removed once its owner has released it.
    Drop {
        /// Name of the channel.
        name: String,
    },
    /// Remove a channel at once, whatever its phase.
    Remove {
        /// Name of the channel.
        name: String,
    },
}

/// Arguments of `channel add`.
#[derive(Debug, Args)]
pub(crate) struct Add {
    /// Names of the channels.
    #[arg(required = true)]
    names: Vec<String>,
    /// Their collection, by id or name.
    #[arg(long)]
    collection: String,
    /// Physical channel; default: the name up to its last underscore.
    #[arg(long, default_value = "")]
    pchannel: String,
    /// Start positions, as text.
    #[arg(long, default_value = "")]
    positions: String,
    /// Reference of the schema.
    #[arg(long, default_value = "")]
    schema_ref: String,
}

/// Arguments of `channel list`.
#[derive(Debug, Default, Args)]
pub(crate) struct List {
    /// Only channels of this collection, by id or name.
    #[arg(long)]
    collection: Option<String>,
    /// Only channels of this node, by id or name.
    #[arg(long)]
    node: Option<String>,
    /// Only channels in this phase.
    #[arg(long, value_enum)]
    phase: Option<Phase>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
#[value(rename_all = "snake_case")]
enum Phase {
    Buffered,
    ToWatch,
    Watched,
    ToRelease,
}

/// Runs one of them.
pub(crate) async fn run(command: Channel, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    let receipt = match command {
        Channel::Add(arguments) => add(&operator, arguments, global).await?,
        Channel::List(arguments) => return list(&operator, &arguments, global, output).await,
        Channel::Describe { name } => return describe(&operator, name, global, output).await,
        Channel::Check { name, claim } => {
            return check(&operator, name, claim, global, output).await;
        }
        Channel::Release { name, term } => {
            let request = ReleaseChannelRequest { write: None, name, term };
            operator.release_channel(request).await?.receipt
        }
        Channel::Drop { name } => {
            let request = DropChannelRequest { write: None, name, claim: None };
            operator.drop_channel(request).await?.receipt
        }
        Channel::Remove { name } => {
            let request = RemoveChannelRequest { write: None, name: name.clone() };
            let receipt = operator.remove_channel(request).await?.receipt.unwrap_or_default();
            let receipt = shape::Receipt::from(receipt);
            return output.show(&receipt, |receipt| match receipt.outcome {
                // A removal that is repeated is no error; a wrong name must not look like success.
                "no_change" => format!("nothing to do: no channel {name} is known"),
                _ => receipt.text(),
            });
        }
    };
    show_receipt(output, receipt)
}

async fn add(
    operator: &Operator,
    arguments: Add,
    global: &Global,
) -> Result<Option<client::proto::WriteReceipt>, Failure> {
    let collection = Names::new(operator, global).collection_id(&arguments.collection).await?;
    let spec = |name| ChannelSpec {
        name,
        collection,
        pchannel: arguments.pchannel.clone(),
        positions: arguments.positions.clone().into_bytes().into(),
        schema_ref: arguments.schema_ref.clone(),
    };
    let channels = arguments.names.iter().cloned().map(spec).collect();
    let request = WatchChannelsRequest { write: None, channels };
    Ok(operator.watch_channels(request).await?.receipt)
}

async fn all(
    operator: &Operator,
    filter: &List,
    global: &Global,
) -> Result<Vec<shape::Channel>, Failure> {
    let phase = match filter.phase {
        None => ChannelPhase::Unspecified,
        Some(Phase::Buffered) => ChannelPhase::Buffered,
        Some(Phase::ToWatch) => ChannelPhase::ToWatch,
        Some(Phase::Watched) => ChannelPhase::Watched,
        Some(Phase::ToRelease) => ChannelPhase::ToRelease,
    };
    let names = Names::new(operator, global);
    // To the API, 0 is no filter.
    let collection = names.collection_id(filter.collection.as_deref().unwrap_or("0")).await?;
    let node_id = match filter.node.as_deref() {
        None => 0,
        Some(node) => match names.node_id(node).await {
            Err(Failure::Because(Code::NotFound, _)) if node == "0" => 0,
            node_id => node_id?,
        },
    };
    let request = ListChannelsRequest {
        read: global.read(),
        page_size: 1000,
        page_token: String::new(),
        collection,
        node_id,
        phase: phase.into(),
    };
    Ok(operator.all_channels(request).await?.into_iter().map(shape::Channel::from).collect())
}

async fn list(
    operator: &Operator,
    filter: &List,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading channels");
    let channels = all(operator, filter, global).await?;
    let of_milvus = match filter {
        List { collection: None, node: None, phase: None } => {
            milvus::channel_table(operator, global, output).await
        }
        _ => None,
    };
    drop(progress);
    output.show(&channels, |channels| {
        let mut table =
            table(["channel", "collection", "phase", "owner", "term", "attempts", "placed by"]);
        for channel in channels {
            table.add_row([
                channel.name.clone(),
                channel.collection.to_string(),
                phase(channel),
                owner(channel.owner.as_ref()),
                channel.term.to_string(),
                channel.attempts.to_string(),
                render::number(channel.placed_by),
            ]);
        }
        of_milvus.map_or_else(|| table.to_string(), |more| format!("{table}\n\n{more}"))
    })
}

async fn describe(
    operator: &Operator,
    name: String,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let request = DescribeChannelRequest { read: global.read(), name };
    let answer = operator.describe_channel(request).await?;
    let channel = shape::Channel::from(answer.channel.unwrap_or_default());
    output.show(&channel, text)
}

#[derive(Serialize)]
struct Checked {
    channel: String,
    phase: &'static str,
    owner: Option<shape::Owner>,
    term: u64,
}

async fn check(
    operator: &Operator,
    name: String,
    claim: Claim,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let claim = Some(claim.resolve(&Names::new(operator, global)).await?);
    let request = CheckOwnerRequest { read: global.read(), name: name.clone(), claim };
    let answer = operator.check_owner(request).await?;
    let checked = Checked {
        channel: name,
        phase: render::phase(answer.phase),
        owner: answer.owner.map(shape::Owner::from),
        term: answer.term,
    };
    output.show(&checked, |checked| {
        let owner = owner(checked.owner.as_ref());
        format!("{owner} owns {} under term {}: {}", checked.channel, checked.term, checked.phase)
    })
}

/// One channel for people.
pub(crate) fn text(channel: &shape::Channel) -> String {
    let former = channel.former_owners.iter().map(|former| {
        let name = owner(former.owner.as_ref());
        format!("{name} (term {})", former.term)
    });
    let cooldowns = channel.cooldowns.iter().map(|cooldown| {
        format!("node {} until {}", cooldown.node_id, render::time(cooldown.until_ms))
    });
    let committed = match channel.committed_revision {
        0 => String::new(),
        revision => format!("{} at revision {revision}", channel.committed_positions),
    };
    pairs([
        ("channel", channel.name.clone()),
        ("collection", channel.collection.to_string()),
        ("pchannel", channel.pchannel.clone()),
        ("schema", channel.schema_ref.clone()),
        ("positions", channel.positions.clone()),
        ("phase", phase(channel)),
        ("owner", owner(channel.owner.as_ref())),
        ("term", channel.term.to_string()),
        ("op", render::number(channel.op)),
        ("deadline", render::time(channel.deadline_ms)),
        ("attempts", render::number(channel.attempts.into())),
        ("last failure", channel.last_failure.clone()),
        ("cool-downs", cooldowns.collect::<Vec<_>>().join(", ")),
        ("waits for clean-up after", former.collect::<Vec<_>>().join(", ")),
        ("placed by", render::number(channel.placed_by)),
        ("cause", channel.placed_cause.clone()),
        ("added at", channel.added_revision.to_string()),
        ("committed", committed),
    ])
}

fn phase(channel: &shape::Channel) -> String {
    let dropping = if channel.dropping { ", dropping" } else { "" };
    format!("{}{dropping}", channel.phase)
}

fn owner(owner: Option<&shape::Owner>) -> String {
    owner.map_or_else(String::new, |owner| format!("{} ({})", owner.node_name, owner.node_id))
}
