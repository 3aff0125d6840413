//! Gives the group the users whose credentials are in the release's Secrets. It runs after every
//! upgrade, because a restore brings back the users and tokens of its time.

use client::Operator;
use client::proto::put_user_request::Credential;
use client::proto::{ListUsersRequest, PutUserRequest, User, UserRole};
use console::{Code, Failure};
use serde_json::json;

use crate::certificates::{client_secret, is_issued};
use crate::release::Release;
use crate::secret::Secret;

/// Who needs a user.
#[derive(Debug)]
pub struct Wanted {
    pub backup: bool,
    pub metrics: bool,
    /// Those for whom `certificates` may have made a Secret.
    pub clients: Vec<(String, UserRole)>,
}

/// # Errors
/// When Kubernetes or the group refuses.
pub async fn ensure(release: &Release<'_>, wanted: &Wanted) -> Result<(), Failure> {
    let mut requests = Vec::new();
    for (is_wanted, purpose, user, role) in [
        (wanted.backup, "backup", "backup-job", UserRole::Operate),
        (wanted.metrics, "metrics", "metrics-scraper", UserRole::Metrics),
    ] {
        if is_wanted {
            requests.push((user, role, Credential::Token(token(release, purpose, user).await?)));
        }
    }
    for (user, role) in &wanted.clients {
        let secret = Secret::get(release, &client_secret(release, user)).await?;
        if secret.is_some_and(|it| is_issued(&it, user)) {
            requests.push((user, *role, Credential::Certificate(true)));
        }
    }
    if requests.is_empty() {
        return Ok(());
    }
    let operator = release.operator()?;
    let users = operator.list_users(ListUsersRequest::default()).await?.users;
    for (name, role, credential) in requests {
        let known = users.iter().find(|user| user.name == name);
        put(&operator, known, name, role, credential).await?;
        if known.is_none() {
            release.say(&format!("added the user {name}"));
        }
    }
    Ok(())
}

async fn put(
    operator: &Operator,
    known: Option<&User>,
    name: &str,
    role: UserRole,
    credential: Credential,
) -> Result<(), Failure> {
    // A person has given this user a token or a password, with which a client may be logged in.
    let is_taken = known.is_some_and(|user| user.credential != "certificate");
    if is_taken && matches!(credential, Credential::Certificate(_)) {
        return Ok(());
    }
    let request = PutUserRequest {
        write: None,
        name: name.to_owned(),
        is_new: known.is_none(),
        role: role.into(),
        credential: Some(credential),
    };
    match operator.put_user(request).await.map_err(Failure::from) {
        // Another job has just added it, as the next look will show.
        Err(Failure::Because(Code::Conflict, why)) if known.is_none() => {
            Err(Failure::Because(Code::Unavailable, why))
        }
        done => done.map(drop),
    }
}

/// The Secret comes first: a user whose token was lost on the way would be of no use.
async fn token(release: &Release<'_>, purpose: &str, user: &str) -> Result<String, Failure> {
    let (name, file) = (format!("{}-{purpose}-token", release.name), format!("{purpose}.token"));
    if let Some(secret) = Secret::get(release, &name).await? {
        return Ok(secret.file(&file)?.trim().to_owned());
    }
    let token = client::new_token(user)?;
    Secret::create(release, &name, &[(&file, &token)], json!({})).await?;
    Ok(token)
}
