//! A network namespace for each member, with a firewall. Needs root, `ip` and `nft`.

use std::path::PathBuf;
use std::process::Command;

use super::{MEMBERS, system};

const BRIDGE: u8 = 254;

/// The namespaces and the bridge between them, for as long as this lives.
pub struct Network {
    id: u32,
}

fn ip(arguments: &str) -> String {
    system(Command::new("ip").args(arguments.split(' ')))
}

impl Network {
    pub fn create() -> Self {
        let id = std::process::id() % 10_000;
        ip(&format!("link add qb{id} type bridge"));
        ip(&format!("addr add {}/24 dev qb{id}", Self::host(BRIDGE)));
        ip(&format!("link set qb{id} up"));
        let network = Self { id };
        for number in MEMBERS {
            let space = network.space(number);
            ip(&format!("netns add {space}"));
            ip(&format!("link add qv{id}-{number} type veth peer name eth0 netns {space}"));
            ip(&format!("link set qv{id}-{number} master qb{id} up"));
            ip(&format!("-n {space} addr add {}/24 dev eth0", Self::host(number)));
            ip(&format!("-n {space} link set lo up"));
            ip(&format!("-n {space} link set eth0 up"));
            network.nft(number, "add table ip wall");
            for hook in ["input", "output"] {
                let chain = format!("{hook} {{ type filter hook {hook} priority 0 ; }}");
                network.nft(number, &format!("add chain ip wall {chain}"));
            }
        }
        network
    }

    /// Drops every packet from and to this member.
    pub fn cut(&self, number: u8) {
        self.nft(number, "add rule ip wall input drop ; add rule ip wall output drop");
    }

    /// Answers with a reset whatever a member sends to this address of another.
    pub fn refuse(&self, from: u8, to: u8, address: &str) {
        let (host, (_, port)) = (Self::host(from), address.rsplit_once(':').unwrap());
        let rule = format!("ip saddr {host} tcp dport {port} counter reject with tcp reset");
        self.nft(to, &format!("add rule ip wall input {rule}"));
    }

    /// Packets that the firewall of this member has refused.
    pub fn refused(&self, number: u8) -> u64 {
        let rules = self.nft(number, "list table ip wall");
        let mut words = rules.split_whitespace().skip_while(|word| *word != "packets");
        words.nth(1).unwrap().parse().unwrap()
    }

    /// Lets everything through again.
    pub fn mend(&self, number: u8) {
        self.nft(number, "flush table ip wall");
    }

    pub(super) fn host(number: u8) -> String {
        format!("10.213.77.{number}")
    }

    /// What starts a program in the namespace of this member.
    pub(super) fn inside(&self, number: u8) -> Vec<PathBuf> {
        ["ip", "netns", "exec", &self.space(number)].map(PathBuf::from).into()
    }

    fn space(&self, number: u8) -> String {
        format!("qn{}-{number}", self.id)
    }

    fn nft(&self, number: u8, command: &str) -> String {
        ip(&format!("netns exec {} nft {command}", self.space(number)))
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for number in MEMBERS {
            // A network whose connections are still closing would keep its link for a while.
            ip(&format!("link del qv{}-{number}", self.id));
            ip(&format!("netns del {}", self.space(number)));
        }
        ip(&format!("link del qb{}", self.id));
    }
}
