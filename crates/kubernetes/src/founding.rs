//! Whether and when a job begins a group. Empty pods look the same before a release's first group
//! and after the loss of all its volumes, so the difference is noted on its Service, which lasts
//! as long as the release does.

use console::{Code, Failure};
use serde_json::Value;

use crate::api::{Kind, annotation, is_finished};
use crate::decide;
use crate::release::Release;
use crate::rollout::pursue;

/// The chart reads these two as well.
const GROUP: &str = "quorate/group";
const RESTORED: &str = "quorate/restored";
/// The name of a job follows it. A bootstrap that was cut short may have left data, and only its
/// repetition finishes it.
const FORMING: &str = "forming ";
const FORMED: &str = "formed";

/// Who bootstraps, and when.
#[derive(Debug)]
pub struct Founder {
    /// The name of this job.
    pub job: String,
    /// Another job that may run at the same time. Two bootstraps at once would refuse each other.
    pub beside: Option<String>,
    /// Also if the release has had a group, as long as no pod has data.
    pub is_again: bool,
}

/// Runs `bootstrap` unless the release has had a group. Returns whether it did.
///
/// # Errors
/// When the pods do not start, or `bootstrap` refuses.
pub async fn bootstrap(
    release: &Release<'_>,
    founder: &Founder,
    bootstrap: impl AsyncFn() -> Result<(), Failure>,
) -> Result<bool, Failure> {
    let noted = noted(release, GROUP).await?;
    let had_group = noted == FORMED;
    if had_group && !founder.is_again {
        return Ok(false);
    }
    if noted.starts_with(FORMING) {
        pursue(release, decide::gather).await?;
    } else if pursue(release, decide::survey).await?.group().is_some() {
        return note(release, GROUP, |now| now.is_empty().then_some(FORMED)).await.map(|()| false);
    }
    if !release.patiently(async || take_turn(release, founder, had_group).await).await? {
        return Ok(false);
    }
    let done = release.patiently(bootstrap).await;
    if let Err(Failure::Because(Code::Conflict, _)) = done {
        let before = if had_group { FORMED } else { "" };
        note(release, GROUP, |now| now.starts_with(FORMING).then_some(before)).await?;
    }
    done?;
    note_formed(release).await.map(|()| true)
}

/// False: the other job has formed the group meanwhile.
async fn take_turn(
    release: &Release<'_>,
    Founder { job, beside, .. }: &Founder,
    had_group: bool,
) -> Result<bool, Failure> {
    let service = service(release).await?;
    let now = annotation(&service, GROUP).unwrap_or_default();
    if now == FORMED && !had_group {
        return Ok(false);
    }
    if let Some(other) = now.strip_prefix(FORMING).filter(|it| Some(*it) == beside.as_deref())
        && release.api.get(Kind::Job, other).await?.is_some_and(|it| !is_finished(&it))
    {
        return Err(Failure::new(Code::Unavailable, format!("job {other} is forming the group")));
    }
    let own = format!("{FORMING}{job}");
    release.api.annotate(Kind::Service, &service, GROUP, Some(&own)).await.map(|()| true)
}

/// # Errors
/// When Kubernetes refuses.
pub async fn note_formed(release: &Release<'_>) -> Result<(), Failure> {
    note(release, GROUP, |_| Some(FORMED)).await
}

/// Runs `restore`, unless the plan with this code was carried out: Helm and Git keep the values of
/// a finished restore. Without a code, `restore` only shows its plan.
///
/// # Errors
/// When the pods do not start, or `restore` refuses.
pub async fn restore(
    release: &Release<'_>,
    code: Option<&str>,
    restore: impl AsyncFnOnce() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let Some(code) = code else {
        pursue(release, decide::survey).await?;
        return restore().await;
    };
    let spent = noted(release, RESTORED).await?;
    // This is what the chart once took for a confirmation, and `--reuse-values` hands on.
    let is_blanket = code == "true";
    if spent.split(' ').any(|it| it == code)
        || (is_blanket && pursue(release, decide::survey).await?.group().is_some())
    {
        release.say(
            "nothing is restored: restore.confirmed is left over. A new restore begins with \
             restore.confirmed=false",
        );
        return Ok(());
    }
    if is_blanket {
        return Err(Failure::usage(
            "restore.confirmed=true would confirm any later plan too. Each plan has the code that \
             confirms it: set restore.confirmed=false to see the plan, and then \
             restore.confirmed=CODE",
        ));
    }
    pursue(release, decide::gather).await?;
    restore().await?;
    let spent = format!("{spent} {code}");
    note(release, RESTORED, |_| Some(spent.trim_start())).await
}

async fn service(release: &Release<'_>) -> Result<Value, Failure> {
    let name = &release.name;
    let missing = || Failure::new(Code::Unavailable, format!("Service {name} does not exist"));
    release.api.get(Kind::Service, name).await?.ok_or_else(missing)
}

async fn noted(release: &Release<'_>, name: &str) -> Result<String, Failure> {
    let service = release.patiently(async || service(release).await).await?;
    Ok(annotation(&service, name).unwrap_or_default().to_owned())
}

/// `next` gets the present text, and gives none to leave it.
async fn note<'a>(
    release: &Release<'_>,
    name: &str,
    next: impl Fn(&str) -> Option<&'a str>,
) -> Result<(), Failure> {
    let write = async || {
        let service = service(release).await?;
        let Some(text) = next(annotation(&service, name).unwrap_or_default()) else {
            return Ok(());
        };
        let text = Some(text).filter(|it| !it.is_empty());
        release.api.annotate(Kind::Service, &service, name, text).await
    };
    release.patiently(write).await
}
