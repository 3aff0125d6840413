//! An S3-compatible bucket as a store, with credentials from the usual `AWS_` variables.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::path::Path;
use object_store::{
    ClientConfigKey, ClientOptions, MultipartUpload, ObjectStore, ObjectStoreExt, RetryConfig,
};

use super::{Listed, Store};
use crate::error::Error;
use crate::location::{BucketAddress, endpoint, is_plain};

/// A larger object is uploaded in parts of this size.
const PART_BYTES: usize = 64 << 20;
const ERROR_CHARS_MAX: usize = 300;
const SECRETS: [Key; 3] = [Key::AccessKeyId, Key::SecretAccessKey, Key::Token];
/// Each is a way to get credentials, if all of it is set.
const CREDENTIALS: [&[Key]; 4] = [
    &[Key::AccessKeyId, Key::SecretAccessKey],
    &[Key::WebIdentityTokenFile, Key::RoleArn],
    &[Key::ContainerCredentialsRelativeUri],
    &[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile],
];
const NO_CREDENTIALS: &str = "there are no credentials: set AWS_ACCESS_KEY_ID and \
    AWS_SECRET_ACCESS_KEY, or add `credentials=instance` to the address to use this machine's role";

pub(crate) struct Bucket {
    client: Result<AmazonS3, String>,
    prefix: Path,
    secrets: Vec<String>,
}

impl Bucket {
    pub(crate) fn new(address: &BucketAddress) -> Self {
        #[expect(deprecated, reason = "the provider of the ports; see net::tls")]
        let _installed_before =
            tokio_rustls::rustls::crypto::ring::default_provider().install_default();
        // Deadlines are the repository's, and long outages the uploader's.
        let retry_timeout = Duration::from_secs(5);
        let mut builder = AmazonS3Builder::new()
            .with_client_options(ClientOptions::new().with_timeout_disabled())
            .with_retry(RetryConfig { max_retries: 2, retry_timeout, ..RetryConfig::default() });
        for (name, value) in std::env::vars_os() {
            // A secret made from a file ends with a newline; Compose passes unset as empty.
            let (name, value) = (name.to_string_lossy(), value.to_str().unwrap_or("").trim());
            if name.starts_with("AWS_")
                && !value.is_empty()
                && let Ok(key) = name.to_ascii_lowercase().parse()
            {
                builder = builder.with_config(key, value);
            }
        }
        let secrets = SECRETS.iter().filter_map(|key| builder.get_config_value(key)).collect();
        Self { client: client(builder, address), prefix: address.prefix.clone(), secrets }
    }

    fn client(&self) -> Result<&AmazonS3, Error> {
        self.client.as_ref().map_err(|why| Error::Store(why.clone()))
    }

    fn path(&self, key: &str) -> Path {
        self.prefix.parts().chain(Path::from(key).parts()).collect()
    }

    fn failed(&self, error: &object_store::Error) -> Error {
        Error::Store(without_secrets(&root_cause(error), &self.secrets))
    }
}

#[tonic::async_trait]
impl Store for Bucket {
    async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let listing = self.client()?.list(Some(&self.path(folder))).map_ok(|found| {
            let inner = found.location.prefix_match(&self.prefix).into_iter().flatten();
            let stored_ms = u64::try_from(found.last_modified.timestamp_millis()).unwrap_or(0);
            Listed { key: Path::from_iter(inner).into(), bytes: found.size, stored_ms }
        });
        listing.try_collect().await.map_err(|error| self.failed(&error))
    }

    async fn get(&self, key: &str, bytes_max: u64) -> Result<Bytes, Error> {
        match self.client()?.get(&self.path(key)).await {
            Ok(found) if found.meta.size > bytes_max => Ok(Bytes::new()),
            Ok(found) => found.bytes().await.map_err(|error| self.failed(&error)),
            Err(object_store::Error::NotFound { .. }) => Err(Error::Missing(key.to_owned())),
            Err(error) => Err(self.failed(&error)),
        }
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Error> {
        let (client, path) = (self.client()?, self.path(key));
        let put = async {
            if content.len() <= PART_BYTES {
                return client.put(&path, content.into()).await.map(drop);
            }
            let mut open = OpenUpload(None);
            let upload = open.0.insert(client.put_multipart(&path).await?);
            for part in content.chunks(PART_BYTES) {
                upload.put_part(content.slice_ref(part).into()).await?;
            }
            upload.complete().await?;
            open.0.take();
            Ok(())
        };
        put.await.map_err(|error| self.failed(&error))
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Error> {
        let paths = Vec::from_iter(keys.iter().map(|key| Ok(self.path(key))));
        let mut deleted = self.client()?.delete_stream(futures::stream::iter(paths).boxed());
        while let Some(result) = deleted.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.failed(&error)),
            }
        }
        Ok(())
    }
}

/// Aborts an upload that fails or is given up: its parts would take space without being listed.
struct OpenUpload(Option<Box<dyn MultipartUpload>>);

impl Drop for OpenUpload {
    fn drop(&mut self) {
        if let (Some(mut upload), Ok(runtime)) =
            (self.0.take(), tokio::runtime::Handle::try_current())
        {
            let patience = Duration::from_secs(60);
            runtime.spawn(async move { tokio::time::timeout(patience, upload.abort()).await });
        }
    }
}

fn client(mut builder: AmazonS3Builder, address: &BucketAddress) -> Result<AmazonS3, String> {
    let value = |key: &Key| builder.get_config_value(key);
    let is_set = |keys: &&[Key]| keys.iter().all(|key| value(key).is_some());
    if !address.asks_instance && !CREDENTIALS.iter().any(is_set) {
        return Err(NO_CREDENTIALS.into());
    }
    if SECRETS.iter().filter_map(value).any(|secret| secret.contains(char::is_control)) {
        return Err("the credentials contain a line break or another control character".into());
    }
    let given = address.endpoint.clone().or(value(&Key::S3Endpoint)).or(value(&Key::Endpoint));
    if let Some(region) = address.region.clone().or(value(&Key::Region)) {
        let region = Some(region).filter(|name| is_plain(name));
        builder = builder.with_region(region.ok_or("AWS_REGION is not the name of a region")?);
    }
    if let Some(given) = given {
        let url = endpoint(&given).ok_or("AWS_ENDPOINT_URL must be like http://HOST:PORT")?;
        if url.starts_with("http:") {
            // A minimal image has no certificates, and loading none is an error.
            let none = Key::Client(ClientConfigKey::NoSystemCertificates);
            builder = builder.with_allow_http(true).with_config(none, "true");
        }
        builder = builder.with_config(Key::S3Endpoint, url);
    }
    builder.with_bucket_name(&address.bucket).build().map_err(|error| root_cause(&error))
}

fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// A server that refuses a signature sends the request back, session token included.
fn without_secrets(text: &str, secrets: &[String]) -> String {
    let element = |name: &str| text.split_once(&format!("<{name}>"))?.1.split('<').next();
    let text = element("Code").map_or_else(
        || text.to_owned(),
        |code| format!("{code}: {}", element("Message").unwrap_or_default()),
    );
    let text = text.replace("&#39;", "'").replace("&#34;", "\"");
    let text = secrets.iter().fold(text, |text, secret| text.replace(secret, "(not shown)"));
    Vec::from_iter(text.split_whitespace()).join(" ").chars().take(ERROR_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_error_keeps_its_code_and_message_and_no_secret() {
        let body = "403: <Error><Code>Denied</Code><Message>no\nkey AKID</Message>\
            <CanonicalRequest>x-amz-security-token:fetched</CanonicalRequest></Error>";
        assert_eq!(super::without_secrets(body, &["AKID".into()]), "Denied: no key (not shown)");
    }
}
