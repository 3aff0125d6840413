//! Findings about certificates, callers that do not get in, and ports that are not protected.

use std::collections::BTreeSet;

use state::State;

use super::findings::Verdict;
use super::members::Answers;
use super::reasons::security::Reason;
use crate::access::Gate;
use crate::access::expiry::{self, Expiry};
use crate::access::refusal::Refusal;

pub(super) fn judge(gate: &Gate, state: &State, answers: &Answers, verdict: &mut Verdict) {
    let config = gate.config();
    for (member, report) in &answers.tls {
        let whose = format!("the certificate of member {member}, or its CA,");
        let ends = net::tls::date(report.ends_s);
        match Expiry::of(report.ends_s, config.warn_days) {
            Expiry::Far => {}
            Expiry::Near { .. } => {
                let text = format!("{whose} expires at {ends}");
                verdict.add(Reason::CertificateEnds, || (text, expiry::REMEDY));
            }
            Expiry::Past => {
                let text = format!("{whose} expired at {ends}: new connections fail");
                verdict.add(Reason::CertificateEnded, || (text, expiry::REMEDY));
            }
        }
        if !report.problem.is_empty() {
            let text = format!("member {member} keeps its former certificate: {}", report.problem);
            let remedy = "fix that file; with it, the member would not start again";
            verdict.add(Reason::CertificateUnusable, || (text, remedy));
        }
        if report.allows_plain {
            let text = format!("member {member} also serves callers without TLS or a token");
            let remedy = "once all clients have both, restart it without `insecure`";
            verdict.add(Reason::Insecure, || (text, remedy));
        }
    }
    let callers = answers.tls.values().flat_map(|report| &report.callers_ends_s);
    for (name, ends_s) in callers.collect::<BTreeSet<_>>() {
        let ends = net::tls::date(*ends_s);
        let text = format!("{name:?} is connected with a certificate that is valid until {ends}");
        let remedy = "give that client a new certificate, and restart it";
        verdict.add(Reason::CertificateEnds, || (text, remedy));
    }
    if config.ignores_auth_enable && state.auth().status().is_enabled {
        let text = "authentication is enabled, but this member has auth.ignore_auth_enable";
        verdict.add(Reason::Insecure, || (text, "once root can log in again, remove that setting"));
    }
    if state.users().len() > 0 && gate.tls.is_none() {
        let text = if state.demands_login(gate.login(state)) {
            "this member has no certificate: logins are unencrypted, and its peer port is open"
        } else {
            "there are users, but this member has no certificate and lets everybody in"
        };
        verdict.add(Reason::Insecure, || (text, "set tls.ca, tls.cert and tls.key"));
    }
    if let Some((text, refusal)) = gate.turned_away() {
        let remedy = match refusal {
            Refusal::Memory(_) => "fix the callers that hold most, or give this member more memory",
            _ => "fix that caller, or change the configuration and send SIGHUP",
        };
        verdict.add(Reason::CallerTurnedAway, || (text, remedy));
    }
}
