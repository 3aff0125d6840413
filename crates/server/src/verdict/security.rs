//! Findings about certificates, and about ports that are not protected.

use super::findings::{Reason, Verdict};
use super::members::Answers;
use crate::access::Gate;
use crate::clock::wall_ms;

const DAY_MS: u64 = 86_400_000;

pub(super) fn judge(gate: &Gate, has_users: bool, answers: &Answers, verdict: &mut Verdict) {
    let config = gate.config();
    for (member, report) in &answers.tls {
        let (ends_ms, now_ms) = (report.ends_s.saturating_mul(1_000), wall_ms());
        let whose = format!("the certificate of member {member}, or its authority,");
        let renew = "replace the files of tls.cert and tls.key, or tls.ca; no restart is needed";
        if ends_ms <= now_ms {
            let text = format!("{whose} has ended: new connections fail");
            verdict.add(Reason::CertificateEnded, || (text, renew));
        } else if ends_ms - now_ms < config.warn_days * DAY_MS {
            let hours = (ends_ms - now_ms).div_ceil(3_600_000);
            let text = format!("{whose} ends within {} d {} h", hours / 24, hours % 24);
            verdict.add(Reason::CertificateEnds, || (text, renew));
        }
        if !report.problem.is_empty() {
            let text = format!("member {member} keeps its former certificate: {}", report.problem);
            let remedy = "mend that file; with it, the member would not start again";
            verdict.add(Reason::CertificateUnusable, || (text, remedy));
        }
        if report.allows_plain {
            let text = format!("member {member} also serves callers without TLS or a token");
            let remedy = "once all clients have both, restart it without `insecure`";
            verdict.add(Reason::Insecure, || (text, remedy));
        }
    }
    if has_users && gate.tls.is_none() {
        let text = "there are users, but this member has no certificate and lets everybody in";
        verdict.add(Reason::Insecure, || (text, "set tls.ca, tls.cert and tls.key"));
    }
    if gate.serves_milvus {
        let networks: Vec<_> = config.milvus_networks.iter().map(ToString::to_string).collect();
        let text = format!("milvus.listen is unencrypted, and open to {}", networks.join(", "));
        let remedy = "keep milvus.allow to the networks that Milvus runs in";
        verdict.add(Reason::MilvusUnencrypted, || (text, remedy));
    }
}
