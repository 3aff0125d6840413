//! Remedies for members in the pods of a StatefulSet, where nobody starts a process or empties a
//! directory by hand. They are run from the operator's own shell, with `kubectl` and `helm`.

use raft::Trouble;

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
            release: release.map(super::quoted),
        })
    }

    /// The command that sets these values of the chart, in backquotes.
    #[must_use]
    pub fn helm_upgrade(&self, values: &str) -> Option<String> {
        let (namespace, release) = (&self.namespace, self.release.as_ref()?);
        Some(format!("`helm upgrade -n {namespace} {release} CHART --reuse-values --set {values}`"))
    }

    /// How to restore the newest file of the backup job, which no member can see.
    #[must_use]
    pub fn restore(&self) -> String {
        let preview = self.helm_upgrade("restore.from=newest,restore.confirmed=false");
        let how = match preview.zip(self.helm_upgrade("restore.confirmed=CODE")) {
            Some((preview, confirm)) => {
                format!("run {preview}, which shows the plan and its code, and then {confirm}")
            }
            None => format!(
                "restore a file from the claim {}-backups as in docs/kubernetes-without-helm.md, \
                 \"Repair without Helm\"",
                self.stateful_set
            ),
        };
        format!("stop Milvus and {how}")
    }

    /// `address`: of this member, as N=PEER,CLIENT.
    pub(super) fn no_group(&self, address: &str) -> String {
        let set = &self.stateful_set;
        format!(
            "if all volumes are lost, {}. If the group still runs, run {} with the number of one \
             of its members. At an installation, wait for the job that bootstraps the group",
            self.restore(),
            self.kubectl(&format!("exec {set}-N -- quorate member add {address}"))
        )
    }

    fn name(&self, member: u64) -> String {
        format!("{}-{member}", self.stateful_set)
    }

    fn kubectl(&self, arguments: &str) -> String {
        format!("`kubectl -n {} {arguments}`", self.namespace)
    }

    /// Has this pod run the remedy's `quorate` commands: it has the program and a certificate.
    #[must_use]
    pub fn run_here(&self, remedy: &str) -> String {
        let exec = format!(
            "`kubectl -n {} exec -i {} -- quorate ",
            self.namespace,
            self.name(self.member)
        );
        remedy.replace("`quorate ", &exec)
    }

    /// A claim is deleted only once its pod is gone, and the next pod gets a new one.
    pub(super) fn new_volume(&self, member: &str) -> String {
        let pod = format!("{}-{member}", self.stateful_set);
        let [claim, pod] = [format!("pvc data-{pod} --wait=false"), format!("pod {pod}")]
            .map(|what| self.kubectl(&format!("delete {what}")));
        format!("give it a new volume with {claim} and {pod}")
    }

    pub(super) fn member_away(&self, member: u64) -> String {
        let pod = self.name(member);
        format!(
            "{} shows why; if its node is off for good, run {}; if its volume is lost, {}",
            self.kubectl(&format!("describe pod {pod}")),
            self.kubectl(&format!("delete pod {pod} --force")),
            self.new_volume(&member.to_string())
        )
    }

    pub(super) fn disk_low(&self, member: u64) -> String {
        let claim = format!("data-{}", self.name(member));
        match self.helm_upgrade("storage.size=SIZE") {
            Some(command) => format!("enlarge the claim {claim} and the others with {command}"),
            None => {
                let size = r#"{"spec":{"resources":{"requests":{"storage":"SIZE"}}}}"#;
                let patch = self.kubectl(&format!("patch pvc {claim} -p '{size}'"));
                format!("enlarge its claim with {patch}")
            }
        }
    }

    pub(super) fn members_differ(&self) -> String {
        format!(
            "`quorate member witness` shows which member is alone; copy its volume, then {}",
            self.new_volume("N")
        )
    }

    /// In words that "lost for good" follows.
    pub(super) fn bring_back(&self) -> String {
        format!(
            "bring back the pods that {} shows as down, or fix the network; only if the volumes of \
             most are",
            self.kubectl("get pods -o wide")
        )
    }

    pub(super) fn recovery(&self) -> String {
        let values = format!("recover.survivor={},recover.confirmed=false", self.member);
        let recover = self.helm_upgrade(&values).map_or_else(
            || "follow docs/kubernetes-without-helm.md, \"Repair without Helm\"".into(),
            |command| {
                format!("run {command}, which stops all members and shows what would be lost")
            },
        );
        format!("stop Milvus and {recover}")
    }

    pub(super) fn newest_volume(&self, member: u64) -> String {
        format!("bind its newest volume to the claim data-{}", self.name(member))
    }

    /// None: the remedy is the same as on a machine.
    pub(super) fn trouble(&self, trouble: &Trouble) -> Option<String> {
        match trouble {
            Trouble::Wiped { .. } => Some(format!(
                "it has no data to answer from, so run {} with another member's number; that says \
                 whether it rejoins by itself, and what to do otherwise",
                self.kubectl(&format!("exec {}-N -- quorate health", self.stateful_set))
            )),
            Trouble::Superseded { member } => Some(format!(
                "{}; if that is lost, {}",
                self.newest_volume(*member),
                self.new_volume(&member.to_string())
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
            verdict.into_findings().next().unwrap().remedy,
            "run `kubectl -n prod exec -i meta-2 -- quorate member replace 3`"
        );
        assert!(pod(None).disk_low(3).contains("`kubectl -n prod patch pvc data-meta-3 -p '{"));
        let upgrade = "`helm upgrade -n prod mine CHART --reuse-values --set recover.survivor=2,";
        assert!(pod(Some("mine")).recovery().contains(upgrade));
    }
}
