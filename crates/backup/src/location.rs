//! Where a backup is, as people write it: a path, or `s3://BUCKET/PREFIX?endpoint=URL`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use url::Url;

use crate::timeline::FOLDER;

const FORM: &str = "a directory, or s3://BUCKET/PREFIX with optional ?endpoint=http://HOST:PORT, \
    &region=NAME, &addressing=virtual and, on AWS, &credentials=instance; \
    keys belong in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
const GOOGLE: &str = "s3://BUCKET/PREFIX?endpoint=https://storage.googleapis.com for Google Cloud \
    Storage, with an HMAC key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
const AZURE: &str = "a directory or an s3:// address: Azure Blob Storage has no S3 API, so mount \
    a share, such as one of Azure Files, and give its directory";

/// Never holds a secret, so it can be logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    Directory(PathBuf),
    Bucket(Box<BucketAddress>),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketAddress {
    written: String,
    pub(crate) bucket: String,
    pub(crate) prefix: object_store::path::Path,
    pub(crate) endpoint: Option<String>,
    pub(crate) region: Option<String>,
    /// Whether the metadata service of an AWS machine may be asked for credentials.
    pub(crate) asks_instance: bool,
    /// None: in the path, unless the store asks for the host name.
    pub(crate) addressing: Option<Addressing>,
}

/// Where a request names the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Addressing {
    Path,
    Virtual,
}

impl Addressing {
    pub(crate) fn named(name: &str) -> Option<Self> {
        match name {
            "path" => Some(Self::Path),
            "virtual" => Some(Self::Virtual),
            _ => None,
        }
    }
}

impl Location {
    /// Whether this is meant as the address of a bucket, even if it is a wrong one.
    #[must_use]
    pub fn is_url(text: &str) -> bool {
        text.contains("://")
            || text.trim_start().get(..3).is_some_and(|it| it.eq_ignore_ascii_case("s3:"))
    }

    /// For a command that is printed, and run from another directory.
    #[must_use]
    pub fn absolute(&self) -> Self {
        match self {
            Self::Directory(dir) => {
                Self::Directory(std::path::absolute(dir).unwrap_or_else(|_| dir.clone()))
            }
            Self::Bucket(_) => self.clone(),
        }
    }

    /// The directory, if it has a continuous backup; its inner folder stands for it.
    #[must_use]
    pub fn find(path: &Path) -> Option<Self> {
        let outer = path.parent().filter(|_| path.ends_with(FOLDER));
        let found = [path].into_iter().chain(outer).find(|dir| dir.join(FOLDER).is_dir());
        found.map(|dir| Self::Directory(dir.to_owned()))
    }
}

impl FromStr for Location {
    /// What is allowed. The text itself must not be repeated: it may hold a key.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if !Self::is_url(text) && !text.is_empty() {
            return input::directory(text).map(Self::Directory);
        }
        let address = BucketAddress::parse(text.trim()).ok_or_else(|| form_for(text.trim()))?;
        Ok(Self::Bucket(Box::new(address)))
    }
}

/// The way that works for the store which this address is meant for.
fn form_for(text: &str) -> &'static str {
    let Ok(url) = Url::parse(text) else { return FORM };
    match (url.scheme(), url.host_str().unwrap_or_default()) {
        ("gs" | "gcs", _) | ("https", "storage.googleapis.com") => GOOGLE,
        ("az" | "azure" | "azblob" | "abfs" | "abfss" | "wasb" | "wasbs", _) => AZURE,
        ("https", host) if host.ends_with(".core.windows.net") => AZURE,
        _ => FORM,
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::Bucket(address) => f.write_str(&address.written),
        }
    }
}

impl BucketAddress {
    fn parse(text: &str) -> Option<Self> {
        let url = Url::parse(text)
            .ok()
            .filter(|url| url.scheme() == "s3" && url.port().is_none() && url.fragment().is_none());
        let url = url.filter(|_| !text.contains('@'))?;
        let mut address = Self {
            written: text.to_owned(),
            bucket: url.host_str().filter(|name| is_plain(name))?.to_owned(),
            prefix: object_store::path::Path::from_url_path(url.path()).ok()?,
            ..Self::default()
        };
        for (name, value) in url.query_pairs() {
            match &*name {
                "endpoint" => address.endpoint = Some(endpoint(&value)?),
                "region" if is_plain(&value) => address.region = Some(value.into()),
                "addressing" => address.addressing = Some(Addressing::named(&value)?),
                "credentials" if value == "instance" => address.asks_instance = true,
                _ => return None,
            }
        }
        Some(address)
    }
}

/// In its normal form, if it is one.
pub(crate) fn endpoint(text: &str) -> Option<String> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    let is_sound = !text.contains(['@', '?', '#'])
        && url.domain().is_none_or(is_plain)
        && url.path().split('/').all(|part| part.is_empty() || is_plain(part));
    is_sound.then(|| url.as_str().trim_end_matches('/').to_owned())
}

pub(crate) fn is_plain(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_taken_apart_and_one_that_may_hold_a_key_is_refused() {
        let text = "S3://data/a%20b/c/?endpoint=http://127.0.0.1:9000/&region=eu-1";
        let Ok(Location::Bucket(it)) = text.parse() else { panic!("{text}") };
        assert_eq!((&*it.bucket, it.prefix.as_ref()), ("data", "a b/c"));
        assert_eq!(it.endpoint.unwrap(), "http://127.0.0.1:9000");
        assert_eq!("a/b".parse(), Ok(Location::Directory("a/b".into())));
        for wrong in [
            "",
            "s3:/data",
            "s3://",
            "ftp://data",
            "s3://minio:9000/data",
            "s3://id:key@data",
            "s3://data?secret=key",
            "s3://data?endpoint=minio:9000",
            "s3://data?endpoint=http://id:key%40minio",
            "s3://data?endpoint=http://${HOST}",
        ] {
            assert_eq!(wrong.parse::<Location>(), Err(FORM), "{wrong}");
        }
        assert_eq!("gs://data".parse::<Location>(), Err(GOOGLE));
        assert_eq!("az://data".parse::<Location>(), Err(AZURE));
    }
}
