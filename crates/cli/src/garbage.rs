//! `garbage ...`: the files of segments that may be deleted, and how far channels may be trimmed.

use clap::Subcommand;
use client::proto::{ConfirmGarbageRequest, GarbageChannel, GarbageSegment, ListGarbageRequest};
use console::{Failure, Global, Output, connect, render, table};
use serde_json::json;

use crate::operator::show_receipt;

/// Commands about what may be deleted.
#[derive(Debug, Subcommand)]
pub(crate) enum Garbage {
    /// List the segments whose files may be deleted, and the parts of channels that may be.
    List,
    /// Confirm that the rows of dropped channels are deleted, which frees their names.
    Confirm {
        /// Names of the channels.
        #[arg(required = true)]
        channels: Vec<String>,
    },
}

pub(crate) async fn run(command: Garbage, global: &Global, output: &Output) -> Result<(), Failure> {
    let Garbage::Confirm { channels } = command else { return list(global, output).await };
    let named = |channel| GarbageChannel { channel, ..GarbageChannel::default() };
    let channels = channels.into_iter().map(named).collect();
    let request = ConfirmGarbageRequest { channels, ..ConfirmGarbageRequest::default() };
    show_receipt(output, connect(global)?.confirm_garbage(request).await?.receipt)
}

async fn list(global: &Global, output: &Output) -> Result<(), Failure> {
    let request = ListGarbageRequest { read: global.read(), ..Default::default() };
    let all = connect(global)?.all_garbage(request).await?;
    if !all.enabled {
        output.note("no list is kept; `quorate settings set collect_garbage=true` begins one");
    }
    let segment = |it: &GarbageSegment| {
        json!({
            "collection_id": it.collection_id,
            "segment_id": it.segment_id,
            "channel": it.channel,
            "metadata": hex::encode(&it.metadata),
            "unneeded_since_ms": it.unneeded_since_ms,
        })
    };
    let channel = |it: &GarbageChannel| {
        json!({
            "collection_id": it.collection_id,
            "channel": it.channel,
            "position": hex::encode(&it.position),
            "dropped": it.dropped,
            "unneeded_since_ms": it.unneeded_since_ms,
        })
    };
    let shown = json!({
        "enabled": all.enabled,
        "retention_ms": all.retention_ms,
        "unconfirmed_segments": all.unconfirmed_segments,
        "segments": Vec::from_iter(all.segments.iter().map(segment)),
        "channels": Vec::from_iter(all.channels.iter().map(channel)),
    });
    output.show(&shown, |_| {
        let mut table = table(["collection", "what", "unneeded since", "metadata or position"]);
        let segments = all.segments.iter().map(|it| {
            let what = format!("segment {}", it.segment_id);
            (it.collection_id, what, it.unneeded_at_ms, &it.metadata)
        });
        let channels = all.channels.iter().map(|it| {
            let part = if it.dropped { "all" } else { "beginning" };
            (it.collection_id, format!("{part} of {}", it.channel), it.unneeded_at_ms, &it.position)
        });
        for (collection, what, since_ms, bytes) in segments.chain(channels) {
            let bytes = bytes.escape_ascii().to_string();
            table.add_row([collection.to_string(), what, render::time(since_ms), bytes]);
        }
        table.to_string()
    })
}
