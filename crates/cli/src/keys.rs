//! `keys`: what lies under a prefix and how large it is, and the history of a key.

use clap::Subcommand;
use client::proto::{DecodedValue, DescribeKeyRequest, ListKeysRequest};
use console::{Code, Failure, Global, Output, connect, render, table};
use serde_json::{Value, json};

/// Of a value in the table; the JSON has all that the member sent.
const SHOWN_CHARACTERS: usize = 200;

#[derive(Debug, Subcommand)]
pub(crate) enum Keys {
    /// List what lies under a prefix, up to the next slash, with sizes.
    List {
        /// Prefix of the keys, such as `by-dev/meta/`.
        #[arg(default_value = "")]
        prefix: String,
        /// Largest first.
        #[arg(long)]
        by_size: bool,
        /// Number of rows.
        #[arg(long, default_value_t = 200)]
        #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000))]
        limit: u32,
        /// Only rows after this one.
        #[arg(long, value_name = "PATH", conflicts_with = "by_size")]
        after: Option<String>,
    },
    /// Show the value of a key, and its changes that are not compacted yet.
    Show {
        /// The whole key.
        key: String,
        /// Show the stored bytes of a Milvus' key too. They may hold passwords.
        #[arg(long)]
        raw: bool,
    },
}

impl Keys {
    pub(crate) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        match self {
            Self::List { prefix, by_size, limit: page_size, after } => {
                let (read, prefix, after) = (
                    global.read(),
                    typed(&prefix).into(),
                    typed(&after.unwrap_or_default()).into(),
                );
                list(ListKeysRequest { read, prefix, page_size, by_size, after }, global, output)
                    .await
            }
            Self::Show { key, raw } => show(key, raw, global, output).await,
        }
    }
}

/// Anything but plain text is escaped.
fn text(bytes: &[u8]) -> String {
    let is_plain = |text: &&str| !text.contains(char::is_control) && !text.contains("\\x");
    let escaped = bytes.iter().map(|byte| match byte {
        b' '..=b'~' if *byte != b'\\' => char::from(*byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    });
    str::from_utf8(bytes).ok().filter(is_plain).map_or_else(|| escaped.collect(), str::to_owned)
}

/// The inverse of [`text`], so that what is listed can be pasted.
fn typed(text: &str) -> Vec<u8> {
    let mut parts = text.split("\\x");
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(part.bytes().skip(2))),
            None => bytes.extend("\\x".bytes().chain(part.bytes())),
        }
    }
    bytes
}

fn fields(decoded: &DecodedValue) -> impl Iterator<Item = (&str, String)> {
    decoded.fields.iter().map(|it| (&*it.name, input::moments::field(&it.value)))
}

async fn list(asked: ListKeysRequest, global: &Global, output: &Output) -> Result<(), Failure> {
    let found = connect(global)?.list_keys(asked).await?;
    let rows = Vec::from_iter(found.rows.iter().map(|it| {
        json!({
            "path": text(&it.path),
            "folder": it.folder,
            "keys": it.keys,
            "bytes": it.bytes,
            "mod_revision": it.mod_revision,
        })
    }));
    if found.more > 0 {
        output.note(&format!("{} more rows: use --limit, --after or a longer prefix", found.more));
    }
    output.show(&rows, |_| {
        let mut table = table(["path", "keys", "size", "mod revision"]);
        for it in &found.rows {
            let (keys, changed) = (it.keys.to_string(), it.mod_revision.to_string());
            table.add_row([text(&it.path), keys, render::bytes(it.bytes), changed]);
        }
        format!("{table}\n\n{} keys, {}", found.keys, render::bytes(found.bytes))
    })
}

async fn show(key: String, raw: bool, global: &Global, output: &Output) -> Result<(), Failure> {
    let asked = DescribeKeyRequest {
        read: global.read(),
        key: typed(&key).into(),
        raw,
        ..Default::default()
    };
    let found = connect(global)?.describe_key(asked).await?;
    if found.versions.is_empty() {
        return Err(Failure::new(Code::NotFound, "there is no such key: see `quorate keys list`"));
    }
    let decoded =
        |it: &DecodedValue| json!({ "kind": it.kind, "fields": Value::from_iter(fields(it)) });
    let rows = Vec::from_iter(found.versions.iter().map(|it| {
        json!({
            "mod_revision": it.mod_revision,
            "deleted": it.deleted,
            "version": it.version,
            "lease": (it.lease != 0).then(|| format!("{:016x}", it.lease)),
            "value": text(&it.value),
            "masked": it.masked,
            "value_bytes": it.value_bytes,
            "at_ms": it.at_ms,
            "decoded": it.decoded.as_ref().map(decoded),
        })
    }));
    if found.versions.iter().any(|it| it.masked) {
        output.note("the stored value is masked, as it may hold credentials; --raw shows it");
    }
    if found.more {
        output.note("older versions are kept too: read them with `etcdctl get --rev`");
    }
    output.show(&rows, |_| {
        let mut table = table(["mod revision", "written", "size", "value"]);
        for it in &found.versions {
            let size = if it.deleted { "deleted".into() } else { render::bytes(it.value_bytes) };
            let mut value = if it.masked { String::from("(masked)") } else { text(&it.value) };
            if let Some((end, _)) = value.char_indices().nth(SHOWN_CHARACTERS).filter(|_| !raw) {
                value.replace_range(end.., "…");
            }
            // Text stays as it is, with the fields that are not decoded.
            let is_text =
                !it.value.is_empty() && it.value.iter().all(|byte| (b' '..=b'~').contains(byte));
            if let Some(decoded) = it.decoded.as_ref().filter(|_| !is_text && !raw) {
                value.clone_from(&decoded.kind);
                value.extend(fields(decoded).map(|(name, text)| format!("\n  {name}: {text}")));
            }
            let written = render::time(it.at_ms()).replace(".000", "");
            table.add_row([it.mod_revision.to_string(), written, size, value]);
        }
        table.to_string()
    })
}
