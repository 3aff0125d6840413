//! Findings about the Milvus whose query coordinator this group is.

use std::time::Duration;

use milvus::Unsupported;
use state::State;

use super::findings::{Reason, Verdict};
use crate::api::ApiContext;
use crate::querycoord;

/// A leader that does not answer is a finding of its own.
const PATIENCE: Duration = Duration::from_millis(500);

/// False: we have given up the place, so our loads say nothing of what readers get.
pub(super) async fn judge(api: &ApiContext, state: &State, verdict: &mut Verdict) -> bool {
    let Some(root) = &api.gate.milvus_root else { return true };
    if let Some(found) = Unsupported::find(state, root) {
        let reason =
            if found.given_up { Reason::MilvusUnsupported } else { Reason::MilvusUpgrading };
        if let Some(remedy) = found.remedy() {
            verdict.add(reason, || (found.to_string(), remedy));
        }
        if found.given_up {
            return false;
        }
    }
    if let Some(text) = querycoord::staleness(api, state, PATIENCE).await {
        let remedy =
            "look at the root and data coordinators of Milvus; what is loaded stays loaded";
        verdict.add(Reason::CatalogueStale, || (text, remedy));
    }
    true
}
