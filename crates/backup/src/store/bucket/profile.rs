//! A profile in the files of the AWS command line, `~/.aws/credentials` and `~/.aws/config`. Its
//! keys are read for every request, so an agent may renew them.

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;

use super::ini::{self, Sections, Settings};
use super::setup::Variables;
use crate::error::Remedied;

const FILE_BYTES_MAX: u64 = 1 << 20;
/// Ways to get credentials that would need another program or service. AWS' tools prefer these to
/// any keys, which may be those of somebody else.
const BEFORE_KEYS: [&str; 3] = ["role_arn", "sso_account_id", "sso_role_name"];
/// The same, but keys in the file of credentials come first.
const PROCESS: &str = "credential_process";
/// The same, but all keys come first.
const AFTER_KEYS: [&str; 2] = ["sso_session", "sso_start_url"];
/// Each of these is of no use without the other.
const PAIRS: [[&str; 2]; 3] = [
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
];
const REMEDY: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, name a file with keys in \
    AWS_SHARED_CREDENTIALS_FILE, or, on AWS, add `credentials=instance` to the address to use \
    this machine's role";

pub(super) struct Profile {
    files: Arc<Files>,
    /// A variable that was meant to give credentials, and why it does not.
    ignored: Option<String>,
    /// For the moment in which an agent has emptied the file, and not yet filled it.
    last: Mutex<Option<Arc<AwsCredential>>>,
}

struct Files {
    profile: String,
    config: PathBuf,
    credentials: PathBuf,
}

impl Profile {
    pub(super) fn new(variables: &Variables) -> Self {
        let file = |name, default| variables.path(variables.get(name).unwrap_or(default));
        let profile = variables.get("AWS_PROFILE").or(variables.get("AWS_DEFAULT_PROFILE"));
        let files = Files {
            profile: profile.unwrap_or("default").to_owned(),
            config: file("AWS_CONFIG_FILE", "~/.aws/config"),
            credentials: file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"),
        };
        let mut halves = PAIRS.iter().flat_map(|&[one, other]| [(one, other), (other, one)]);
        let half = halves.find(|(set, _)| variables.get(set).is_some());
        let ignored = half.map(|(set, unset)| format!("{set} is ignored without {unset}"));
        Self { files: Arc::new(files), ignored, last: Mutex::default() }
    }

    /// What is wrong with the files shows when the keys are asked for.
    pub(super) fn settings(&self) -> Settings {
        self.files.settings().unwrap_or_default()
    }

    pub(super) fn secrets(&self) -> Vec<String> {
        let Some(last) = self.last.lock().clone() else { return Vec::new() };
        [&last.key_id, &last.secret_key].into_iter().chain(&last.token).cloned().collect()
    }
}

#[tonic::async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let read = self.files.keys();
        let mut last = self.last.lock();
        match read {
            Ok(keys) => Ok(Arc::clone(last.insert(Arc::new(keys)))),
            Err(why) => last.clone().ok_or_else(|| {
                let why = self.ignored.as_ref().unwrap_or(&why);
                let cause = format!("there are no credentials: {why}");
                let source = Box::new(Remedied { cause, remedy: REMEDY.into() });
                object_store::Error::Generic { store: "S3", source }
            }),
        }
    }
}

/// Never shows the keys.
impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Profile").field(&self.files.profile).finish()
    }
}

impl Files {
    /// The profile's section in the file of credentials and in the configuration, and all of the
    /// latter. A title in the manner of the other file counts if there is no proper one.
    fn read(&self) -> Result<(Settings, Settings, Sections), String> {
        let (credentials, config) = (sections(&self.credentials)?, sections(&self.config)?);
        let is_named = |title: &str| ini::is_titled(title, "profile", &self.profile);
        let is_near = |title: &str| title.trim() == self.profile || is_named(title);
        let own = |all: &[_], is_proper: &dyn Fn(&str) -> bool| {
            ini::section(all, is_proper).or_else(|| ini::section(all, is_near))
        };
        let is_default = |title: &str| title == "default" && title == self.profile;
        let configured = own(&config, &|title| is_named(title) || is_default(title));
        let secret = own(&credentials, &|title| title == self.profile);
        Ok((secret.unwrap_or_default(), configured.unwrap_or_default(), config))
    }

    /// With those below `s3 =`, in the profile or in the section that `services` names.
    fn settings(&self) -> Result<Settings, String> {
        let (secret, mut own, config) = self.read()?;
        own.extend(secret);
        let of_s3 = |it: &Settings| it.get("s3").map(|it| ini::nested(it)).unwrap_or_default();
        let name = own.get("services").cloned().unwrap_or_default();
        let services = ini::section(&config, |title| ini::is_titled(title, "services", &name));
        let (nested, of_service) = (of_s3(&own), of_s3(&services.unwrap_or_default()));
        let all = nested.into_iter().chain(own).chain(of_service);
        Ok(all.filter(|(_, value)| !value.is_empty()).collect())
    }

    /// All three parts come from one file: a token is of no use with other keys.
    fn keys(&self) -> Result<AwsCredential, String> {
        let ((secret, configured, _), profile) = (self.read()?, &self.profile);
        let refuse = |names: &[&str]| {
            let is_set =
                |name: &&&str| [&secret, &configured].iter().any(|it| it.contains_key(**name));
            let why = |name| format!("profile {profile} uses `{name}`, which is not supported");
            names.iter().find(is_set).map(why).map_or(Ok(()), Err)
        };
        refuse(&BEFORE_KEYS)?;
        let keys = match keys_in(&secret) {
            None => refuse(&[PROCESS]).map(|()| keys_in(&configured))?,
            found => found,
        };
        let Some(keys) = keys else {
            refuse(&AFTER_KEYS)?;
            return Err(format!(
                "{} has no keys for profile {profile}",
                self.credentials.display()
            ));
        };
        let parts = [&keys.key_id, &keys.secret_key].into_iter().chain(&keys.token);
        if parts.flat_map(|part| part.chars()).any(char::is_control) {
            return Err(format!(
                "a key of profile {profile} has a control character, or an indented line after it"
            ));
        }
        Ok(keys)
    }
}

fn keys_in(settings: &Settings) -> Option<AwsCredential> {
    let filled = |value: Option<&String>| value.filter(|it| !it.is_empty()).cloned();
    Some(AwsCredential {
        key_id: filled(settings.get("aws_access_key_id"))?,
        secret_key: filled(settings.get("aws_secret_access_key"))?,
        token: filled(settings.get("aws_security_token").or(settings.get("aws_session_token"))),
    })
}

fn sections(file: &Path) -> Result<Sections, String> {
    match input::file::read(file, FILE_BYTES_MAX) {
        Ok(bytes) => Ok(ini::sections(&input::file::lossy_text(&bytes))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(format!("{} cannot be read: {error}", file.display())),
    }
}
