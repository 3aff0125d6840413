//! Remedies for members in the pods of a StatefulSet, where nobody starts a process or empties a
//! directory by hand. They are run from the operator's own shell, with `kubectl` and `helm`.

use raft::Trouble;
use remedy::{Command, Remedy, command, remedy};

/// The pod of the member that gives the verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pod {
    member: u64,
    stateful_set: String,
    namespace: String,
    /// None: there are no jobs of the chart that could do the work.
    release: Option<String>,
}

impl Pod {
    /// Knows the address that the chart and the manifests advertise, `SET-N.SET.NAMESPACE.svc`.
    #[must_use]
    pub fn at(peer_address: &str, member: u64, release: Option<&str>) -> Option<Self> {
        let labels = Vec::from_iter(peer_address.rsplit_once(':')?.0.split('.'));
        let [pod, set, namespace, "svc", ..] = labels[..] else { return None };
        (pod == format!("{set}-{member}")).then(|| Self {
            member,
            stateful_set: set.into(),
            namespace: namespace.into(),
            release: release.map(Into::into),
        })
    }

    /// The command that sets these values of the chart.
    #[must_use]
    pub fn helm_upgrade(&self, values: &str) -> Option<Command> {
        let (namespace, release) = (&self.namespace, self.release.as_ref()?);
        Some(command!(
            "helm upgrade -n {} {} CHART --reuse-values --set {}",
            namespace,
            release,
            values
        ))
    }

    /// How to restore the newest file of the backup job, which no member can see.
    #[must_use]
    pub fn restore(&self) -> Remedy {
        let preview = self.helm_upgrade("restore.from=newest,restore.confirmed=false");
        let set = &self.stateful_set;
        let how = match preview.zip(self.helm_upgrade("restore.confirmed=CODE")) {
            Some((preview, confirm)) => remedy!(
                "run {preview}, which shows the plan and its code, and then {confirm}",
                preview,
                confirm
            ),
            None => remedy!(
                "restore a file from the claim {set}-backups as in \
                 docs/kubernetes-without-helm.md, \"Repair without Helm\""
            ),
        };
        remedy!("stop Milvus and {how}", how)
    }

    /// `add`: takes this member into a group.
    pub(super) fn no_group(&self, add: &Command) -> Remedy {
        remedy!(
            "if all volumes are lost, {restore}. If the group still runs, run {add} with the \
             number of one of its members. At an installation, wait for the job that bootstraps \
             the group",
            restore = self.restore(),
            add = self.kubectl(command!("exec {}-N -- {}", self.stateful_set, [add]))
        )
    }

    fn name(&self, member: u64) -> String {
        format!("{}-{member}", self.stateful_set)
    }

    fn kubectl(&self, arguments: Command) -> Command {
        command!("kubectl -n {} {}", self.namespace, [arguments])
    }

    /// Has this pod run the remedy's `quorate` commands: it has the program and a certificate.
    #[must_use]
    pub fn run_here(&self, remedy: Remedy) -> Remedy {
        remedy.map_commands(|it| match it.is_ours() {
            true => self.kubectl(command!("exec -i {} -- {}", self.name(self.member), [it])),
            false => it.clone(),
        })
    }

    /// A claim is deleted only once its pod is gone, and the next pod gets a new one.
    pub(super) fn new_volume(&self, member: &str) -> Remedy {
        let name = format!("{}-{member}", self.stateful_set);
        remedy!(
            "give it a new volume with {claim} and {pod}",
            claim = self.kubectl(command!("delete pvc data-{} --wait=false", name)),
            pod = self.kubectl(command!("delete pod {}", name))
        )
    }

    pub(super) fn member_away(&self, member: u64) -> Remedy {
        let pod = self.name(member);
        remedy!(
            "{describe} shows why; if its node is off for good, run {delete}; if its volume is \
             lost, {renew}",
            describe = self.kubectl(command!("describe pod {}", pod)),
            delete = self.kubectl(command!("delete pod {} --force", pod)),
            renew = self.new_volume(&member.to_string())
        )
    }

    pub(super) fn disk_low(&self, member: u64) -> Remedy {
        let claim = format!("data-{}", self.name(member));
        match self.helm_upgrade("storage.size=SIZE") {
            Some(upgrade) => {
                remedy!("enlarge the claim {claim} and the others with {upgrade}", upgrade)
            }
            None => {
                let size = r#"{"spec":{"resources":{"requests":{"storage":"SIZE"}}}}"#;
                let patch = self.kubectl(command!("patch pvc {} -p {}", claim, size));
                remedy!("enlarge its claim with {patch}", patch)
            }
        }
    }

    pub(super) fn members_differ(&self) -> Remedy {
        remedy!(
            "`quorate member witness` shows which member is alone; copy its volume, then {renew}",
            renew = self.new_volume("N")
        )
    }

    /// In words that "lost for good" follows.
    pub(super) fn bring_back(&self) -> Remedy {
        remedy!(
            "bring back the pods that {list} shows as down, or fix the network; only if the \
             volumes of most are",
            list = self.kubectl(command!("get pods -o wide"))
        )
    }

    pub(super) fn recovery(&self) -> Remedy {
        let values = format!("recover.survivor={},recover.confirmed=false", self.member);
        let recover = self.helm_upgrade(&values).map_or_else(
            || "follow docs/kubernetes-without-helm.md, \"Repair without Helm\"".into(),
            |upgrade| {
                remedy!(
                    "run {upgrade}, which stops all members and shows what would be lost",
                    upgrade
                )
            },
        );
        remedy!("stop Milvus and {recover}", recover)
    }

    pub(super) fn newest_volume(&self, member: u64) -> Remedy {
        let pod = self.name(member);
        remedy!("bind its newest volume to the claim data-{pod}")
    }

    /// None: the remedy is the same as on a machine.
    pub(super) fn trouble(&self, trouble: &Trouble) -> Option<Remedy> {
        match trouble {
            Trouble::Wiped { .. } => Some(remedy!(
                "it has no data to answer from, so run {ask} with another member's number; that \
                 says whether it rejoins by itself, and what to do otherwise",
                ask = self.kubectl(command!("exec {}-N -- quorate health", self.stateful_set))
            )),
            Trouble::Superseded { member } => Some(remedy!(
                "{bind}; if that is lost, {renew}",
                bind = self.newest_volume(*member),
                renew = self.new_volume(&member.to_string())
            )),
            Trouble::Removed { .. } | Trouble::Moved { .. } | Trouble::Fenced { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::findings::Verdict;
    use crate::verdict::reasons::group::Reason;

    #[test]
    fn only_the_address_of_its_own_pod_makes_a_member_one() {
        let is_pod = |address| Pod::at(address, 2, None).is_some();
        assert!(is_pod("meta-2.meta.prod.svc:7421") && is_pod("q-2.q.a.svc.cluster.local:7421"));
        for other in ["meta-1.meta.prod.svc:7421", "meta-2.meta.prod.net:7421", "[::1]:7421", ""] {
            assert!(!is_pod(other), "{other}");
        }
    }

    #[test]
    fn commands_run_in_the_pod_and_helm_is_named_only_with_a_release() {
        let pod = |release| Pod::at("meta-2.meta.prod.svc:7421", 2, release).unwrap();
        let mut verdict = Verdict::in_pod(Some(pod(None)));
        verdict.add(Reason::MemberAway, || ("", "run `quorate member replace 3`"));
        assert_eq!(
            &*verdict.into_findings().next().unwrap().remedy,
            "run `kubectl -n prod exec -i meta-2 -- quorate member replace 3`"
        );
        assert!(pod(None).disk_low(3).contains("`kubectl -n prod patch pvc data-meta-3 -p '"));
        let upgrade = "`helm upgrade -n prod mine CHART --reuse-values --set recover.survivor=2,";
        assert!(pod(Some("mine")).recovery().contains(upgrade));
    }
}
