//! How a bucket is reached: what its address, the `AWS_` variables and the profile say, in that
//! order. Makes no request.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};
use url::Url;

use super::answers::Reading;
use super::dialect::Dialect;
use super::profile::Profile;
use super::refusal::{root_cause, without_secrets};
use super::trust::Trust;
use crate::error::Error;
use crate::location::{Addressing, BucketAddress, endpoint, is_plain};

const SECRETS: [Key; 3] = [Key::AccessKeyId, Key::SecretAccessKey, Key::Token];
/// Each is a way to get credentials, if all of it is set.
const CREDENTIALS: [&[Key]; 4] = [
    &[Key::AccessKeyId, Key::SecretAccessKey],
    &[Key::WebIdentityTokenFile, Key::RoleArn],
    &[Key::ContainerCredentialsRelativeUri],
    &[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile],
];
const RETRY_PAUSE: Duration = Duration::from_millis(150);

/// The environment, without the variables that are empty: so Compose passes one that is not set.
#[derive(Clone, Default)]
pub(crate) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(crate) fn of_process() -> Self {
        let all = std::env::vars_os();
        Self::from_iter(
            all.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())),
        )
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// With `~/` expanded, as the AWS command line does.
    pub(super) fn path(&self, text: &str) -> PathBuf {
        match text.strip_prefix("~/").zip(self.get("HOME")) {
            Some((rest, home)) => PathBuf::from(home).join(rest),
            None => text.into(),
        }
    }
}

impl FromIterator<(String, String)> for Variables {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(all: I) -> Self {
        // A secret made from a file ends with a newline.
        let trimmed = all.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
        Self(trimmed.filter(|(_, value)| !value.is_empty()).collect())
    }
}

pub(super) struct Setup {
    /// The one to begin with.
    pub(super) dialect: Dialect,
    builder: AmazonS3Builder,
    bucket: String,
    /// None: AWS itself.
    endpoint: Option<String>,
    addressing: Option<Addressing>,
    profile: Option<Arc<Profile>>,
}

impl Setup {
    pub(super) fn new(
        address: &BucketAddress,
        variables: &Variables,
        connect: impl FnOnce(Trust) -> Arc<dyn HttpConnector>,
    ) -> Result<Self, String> {
        let mut builder = from_variables(variables).with_bucket_name(&address.bucket);
        let value = |key: &Key| builder.get_config_value(key);
        if SECRETS.iter().filter_map(value).any(|secret| secret.contains(char::is_control)) {
            return Err("the credentials contain a line break or another control character".into());
        }
        // Only then do its settings count: they belong to its keys, and maybe to another store.
        let is_set = |keys: &&[Key]| keys.iter().all(|key| value(key).is_some());
        let needs_profile = !address.asks_instance && !CREDENTIALS.iter().any(is_set);
        let profile = needs_profile.then(|| Arc::new(Profile::new(variables)));
        let settings = profile.as_ref().map(|it| it.settings()).unwrap_or_default();
        let setting = |name: &str| settings.get(name).cloned();

        let given = address.endpoint.clone().or(value(&Key::S3Endpoint)).or(value(&Key::Endpoint));
        let malformed = "AWS_ENDPOINT_URL, or `endpoint_url` of the profile, must be like \
                         http://HOST:PORT";
        let given = given.or(setting("endpoint_url"));
        let endpoint = given.map(|text| endpoint(&text).ok_or(malformed)).transpose()?;
        let unquoted = |text: String| text.trim_matches(['"', '\'']).to_owned();
        let region =
            address.region.clone().or(value(&Key::Region)).or(setting("region").map(unquoted));
        let region = Some(region.unwrap_or("us-east-1".into())).filter(|name| is_plain(name));
        let region = region.ok_or(if value(&Key::Region).is_some() {
            "AWS_REGION is not the name of a region"
        } else {
            "`region` of the profile, in AWS' file of credentials or of configuration, is not the \
             name of a region"
        })?;
        let addressing = address
            .addressing
            .or(setting("addressing_style").and_then(|it| Addressing::named(&it)));

        let network = connect(Trust::new(variables, setting("ca_bundle")));
        let is_plain_http = endpoint.as_ref().is_some_and(|url| url.starts_with("http:"));
        builder = if is_plain_http { builder.with_allow_http(true) } else { builder };
        // One provider for all dialects, so that a token is fetched once.
        let credentials = match &profile {
            Some(profile) => profile.clone(),
            None => {
                let fetching = builder.clone().with_region(&region);
                let built = fetching.with_http_connector(Shared(Arc::clone(&network))).build();
                Arc::clone(built.map_err(|error| root_cause(&error))?.credentials())
            }
        };
        let builder = builder.with_credentials(credentials).with_http_connector(Reading(network));
        let is_virtual_host = addressing == Some(Addressing::Virtual);
        let dialect =
            Dialect { region, is_virtual_host, sends_checksums: false, deletes_singly: false };
        Ok(Self { dialect, builder, bucket: address.bucket.clone(), endpoint, addressing, profile })
    }

    /// What a variable has turned on stays on.
    pub(super) fn client(&self, dialect: &Dialect) -> Result<AmazonS3, Error> {
        let mut builder = self.builder.clone().with_region(&dialect.region);
        if dialect.is_virtual_host || self.addressing.is_some() {
            builder = builder.with_virtual_hosted_style_request(dialect.is_virtual_host);
        }
        if let Some(mut url) = self.endpoint.clone() {
            if dialect.is_virtual_host && !self.has_bucket_in_host() {
                if !self.has_host_name() {
                    let why =
                        "`addressing=virtual` needs a host name in `endpoint`, not an IP address";
                    return Err(Error::Store(why.into()));
                }
                url = url.replacen("://", &format!("://{}.", self.bucket), 1);
            }
            builder = builder.with_config(Key::S3Endpoint, url);
        }
        if dialect.sends_checksums && builder.get_config_value(&Key::Checksum).is_none() {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        if dialect.deletes_singly {
            builder = builder.with_disable_bulk_delete(true);
        }
        let unusable = |error| Error::Store(without_secrets(&root_cause(&error), &self.secrets()));
        builder.build().map_err(unusable)
    }

    pub(super) fn secrets(&self) -> Vec<String> {
        let given = SECRETS.iter().filter_map(|key| self.builder.get_config_value(key));
        given.chain(self.profile.iter().flat_map(|profile| profile.secrets())).collect()
    }

    pub(super) fn has_bucket_in_host(&self) -> bool {
        let host = self.endpoint.as_ref().and_then(|url| Some(url.split_once("://")?.1));
        host.is_some_and(|host| host.starts_with(&format!("{}.", self.bucket)))
    }

    pub(super) fn may_use_virtual_host(&self) -> bool {
        self.addressing != Some(Addressing::Path) && self.has_host_name()
    }

    fn has_host_name(&self) -> bool {
        let has_domain = |text: &String| Url::parse(text).is_ok_and(|url| url.domain().is_some());
        self.endpoint.as_ref().is_none_or(has_domain)
    }
}

fn from_variables(variables: &Variables) -> AmazonS3Builder {
    // Deadlines are the repository's, and long outages the uploader's.
    let backoff =
        BackoffConfig { init_backoff: RETRY_PAUSE, max_backoff: RETRY_PAUSE, ..Default::default() };
    let mut builder = AmazonS3Builder::new()
        .with_client_options(ClientOptions::new().with_timeout_disabled())
        .with_retry(RetryConfig { backoff, max_retries: 2, retry_timeout: Duration::from_secs(5) });
    for (name, value) in variables.0.iter().filter(|(name, _)| name.starts_with("AWS_")) {
        if let Ok(key) = name.to_ascii_lowercase().parse() {
            builder = builder.with_config(key, value);
        }
    }
    builder
}

#[derive(Debug)]
struct Shared(Arc<dyn HttpConnector>);

impl HttpConnector for Shared {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        self.0.connect(options)
    }
}
