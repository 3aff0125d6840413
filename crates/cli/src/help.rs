//! What `--help` adds to the grammar of `args`: the headings under which the commands are listed,
//! and examples. `reference` puts both into docs/commands.md.

use clap::Command;

/// The commands under their headings. Whoever runs Milvus needs only the first four groups.
pub(crate) const GROUPS: [(&str, &[&str]); 7] = [
    ("Run", &["standalone", "serve"]),
    ("Milvus", &["etcd", "milvus"]),
    ("Inspect", &["health", "status", "keys", "events", "diff"]),
    ("Back up and restore", &["backup", "undo"]),
    ("Administer the group", &["member", "settings", "config", "user", "cert"]),
    (
        "Place work on nodes",
        &[
            "node",
            "channel",
            "collection",
            "rg",
            "replica",
            "balance",
            "checker",
            "move",
            "pin",
            "cleaner",
            "garbage",
            "explain",
        ],
    ),
    (
        "Tools",
        &["dev", "worker", "bench", "snapshot", "log", "kubernetes", "completions", "version"],
    ),
];

/// What each example does, and its words after `quorate`. It is shown in the help of its command,
/// and in that of the noun above it.
const EXAMPLES: &[(&str, &str)] = &[
    ("See whether a stopped etcd can be taken over", "standalone --data-dir /etcd --dry-run"),
    ("Take it over and serve", "standalone --data-dir /etcd --backup-dir /backups"),
    ("Run a member from its configuration file", "serve --config /etc/quorate.toml"),
    (
        "Run a member that also serves etcd clients on this machine",
        "serve --member 1 --data-dir data --etcd-listen 127.0.0.1:2379",
    ),
    ("See whether an etcd can be imported", "etcd import --from etcd-1:2379 --dry-run"),
    ("Copy it while Milvus is stopped", "etcd import --from etcd-1:2379 --milvus-stopped"),
    ("Count the keys, and see how far an import is", "etcd status"),
    ("See which processes run, and why others ended", "milvus processes --ended"),
    ("See who owns the channels of a collection", "milvus channels --collection books"),
    ("Check that all files of all rows are there", "milvus verify /var/lib/milvus/data"),
    ("Reserve the segments that Woodpecker has", "milvus reserve /var/lib/milvus/data"),
    ("Find out what fills the store", "milvus space"),
    ("Check the group; each finding comes with its remedy", "health"),
    ("Also fail if Milvus has trouble", "health --milvus"),
    ("Ask a group on other machines", "health --coordinators host-1:7420,host-2:7420"),
    ("See who leads, and how far each member is", "status"),
    ("Get the same for a script", "status -o json"),
    ("List Milvus' keys, largest first", "keys list by-dev/meta/ --by-size"),
    ("List its sessions as they were ten minutes ago", "keys list by-dev/meta/session/ --at 10m"),
    ("Show one key and its recent changes", "keys show by-dev/meta/session/id"),
    ("See what stood out in the last hour", "events --notable --since 1h"),
    ("See who changed what", "events --audit"),
    ("Watch events as they happen", "events --follow"),
    ("See what changed in the last ten minutes", "diff 10m"),
    ("Compare two revisions", "diff 4249 4250"),
    ("Save a backup file", "backup save backup.snap"),
    ("Check that file, without a group", "backup verify backup.snap"),
    ("See what a restore would bring back", "backup restore /backups --dry-run"),
    ("Restore it into the same members, now empty", "backup restore /backups --same-members"),
    (
        "Restore it into the empty volume of a standalone",
        "backup restore /backups --data-dir /etcd --backup-dir /backups",
    ),
    ("See which times can be restored", "backup list /backups"),
    ("Read and check every byte", "backup verify /backups"),
    ("See what undoing revision 4250 would change", "undo 4250"),
    (
        "See what would come back under a prefix, as of ten minutes ago",
        "undo --to 10m --prefix app/config/",
    ),
    ("List the members", "member list"),
    ("See whether member 2 can be restarted without an outage", "member may-stop 2"),
    ("Add a member that runs on an empty directory", "member add 4=host-4:7421,host-4:7420"),
    ("Take member 2 back after starting it on a new, empty disk", "member replace 2"),
    ("List the settings with their values", "settings list"),
    ("Give the keys more room", "settings set etcd_quota_bytes=8GiB"),
    ("Check a file before a member starts on it", "config show --config /etc/quorate.toml"),
    ("See whether a worker can stop without an outage", "node can-stop query-1"),
    ("Move everything off it, and wait until that is done", "node drain query-1 --wait"),
    ("Add two channels to collection 1", "channel add orders payments --collection 1"),
    ("See which node got them", "channel list --collection 1"),
    ("Load a collection twice over, and wait", "collection load books --replicas 2 --wait"),
    ("See what a load is waiting for", "collection progress books"),
    ("See what the loss of a node would move", "balance plan --lose query-1"),
    ("Pause balancing for two hours", "balance pause --reason upgrade --for 2h"),
    ("Run three members and some demo workers", "dev"),
    ("Run a group for a Milvus on this machine", "dev --milvus"),
    ("Kill the leader, and check that nothing was lost", "dev --drill failover"),
];

/// Gives the root its headings, and the commands their examples.
pub(crate) fn arranged(root: Command) -> Command {
    // clap lists all commands under one heading, so the list is part of the template.
    let template = format!("{}\nGlobal options:\n{{options}}{{after-help}}", head(&root));
    root.help_template(template).mut_subcommands(|command| {
        let noun = command.get_name().to_owned();
        with_examples(command, &noun).mut_subcommands(|verb| {
            let path = format!("{noun} {}", verb.get_name());
            with_examples(verb, &path)
        })
    })
}

/// What `quorate` alone prints. Without the global flags, the commands fit on a screen.
pub(crate) fn overview(root: Command) -> String {
    let hint = "`quorate COMMAND --help` explains a command; the common ones have examples.";
    let template = format!("{}\n{hint}", head(&root));
    root.help_template(template).render_help().to_string()
}

/// The examples of the command that is called by the words in `path`, as lines for a shell.
pub(crate) fn examples(path: &str) -> Vec<String> {
    let ends_word = |rest: &str| rest.is_empty() || rest.starts_with(' ');
    EXAMPLES
        .iter()
        .filter(|(_, words)| words.strip_prefix(path).is_some_and(ends_word))
        .map(|(what, words)| format!("# {what}.\nquorate {words}"))
        .collect()
}

fn with_examples(command: Command, path: &str) -> Command {
    let examples = examples(path).join("\n");
    if examples.is_empty() {
        return command;
    }
    command.after_help(format!("Examples:\n  {}", examples.replace('\n', "\n  ")))
}

fn head(root: &Command) -> String {
    let mut text = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        text += &format!("\n{heading}:\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            text += &format!("  {:<13}{about}\n", command.get_name());
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::grammar;

    #[test]
    fn every_visible_command_is_under_one_heading() {
        let root = grammar();
        let visible = root.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name);
        let mut visible = Vec::from_iter(visible);
        let mut listed = GROUPS.map(|(_, names)| names).concat();
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible, "GROUPS must name each visible command once");
    }

    #[test]
    fn every_example_is_a_command_line_that_parses() {
        for (_, words) in EXAMPLES {
            let line = ["quorate"].into_iter().chain(words.split(' '));
            if let Err(error) = grammar().try_get_matches_from(line) {
                panic!("quorate {words}: {error}");
            }
        }
    }

    #[test]
    fn the_commands_for_milvus_all_have_examples() {
        for name in GROUPS.iter().take(4).flat_map(|(_, names)| *names) {
            assert!(!examples(name).is_empty(), "{name} has no example");
        }
    }
}
