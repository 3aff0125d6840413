//! The Secrets that the jobs make. They are not Helm's, so they outlast a release like its volumes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use console::Failure;
use serde_json::{Map, Value, json};

use crate::api::{Kind, annotation, text};
use crate::release::Release;

/// The text of each file, by its name.
pub(crate) type Files<'a> = &'a [(&'a str, &'a str)];

pub(crate) struct Secret(Value);

impl Secret {
    pub(crate) async fn get(release: &Release<'_>, name: &str) -> Result<Option<Self>, Failure> {
        Ok(release.api.get(Kind::Secret, name).await?.map(Self))
    }

    /// Fails if somebody else has just made it.
    pub(crate) async fn create(
        release: &Release<'_>,
        name: &str,
        files: Files<'_>,
        annotations: Value,
    ) -> Result<(), Failure> {
        let labels = json!({ "app.kubernetes.io/managed-by": "quorate" });
        let metadata = json!({ "name": name, "labels": labels, "annotations": annotations });
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data(files),
        });
        release.api.create(Kind::Secret, &secret).await?;
        release.say(&format!("created the Secret {name}"));
        Ok(())
    }

    /// Its other files stay.
    pub(crate) async fn update(
        &self,
        release: &Release<'_>,
        files: Files<'_>,
        annotations: Value,
    ) -> Result<(), Failure> {
        let fields = json!({ "metadata": { "annotations": annotations }, "data": data(files) });
        release.api.patch(Kind::Secret, &self.0, fields).await
    }

    pub(crate) fn file(&self, name: &str) -> Result<String, Failure> {
        let bytes = self.0["data"][name].as_str().and_then(|it| STANDARD.decode(it).ok());
        bytes.and_then(|bytes| String::from_utf8(bytes).ok()).ok_or_else(|| {
            Failure::usage(format!("the Secret {} has no {name}", text(&self.0, "/metadata/name")))
        })
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        annotation(&self.0, name)
    }
}

fn data(files: Files<'_>) -> Map<String, Value> {
    files.iter().map(|(name, text)| ((*name).to_owned(), STANDARD.encode(text).into())).collect()
}
