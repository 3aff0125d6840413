//! Makes a release's CA and certificates, and renews that of the members. It never replaces a CA,
//! or a certificate that it did not issue. Kubernetes brings a changed Secret to the running pods.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::KeyPairFiles;
use console::authority::{self, Authority, YEAR};
use console::{Code, Failure};
use net::tls::Identity;
use serde_json::{Value, json};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use crate::release::Release;
use crate::secret::Secret;

/// The checksum of the certificate that a job has issued. Another one there is a person's.
const ISSUED: &str = "quorate/issued";
const HOSTS: &str = "quorate/hosts";

/// What the certificates are to be.
#[derive(Debug)]
pub struct Wanted {
    /// Names and addresses of the members.
    pub hosts: Vec<String>,
    /// Of the members' certificate.
    pub valid_for: Duration,
    /// Users who get a certificate each.
    pub clients: Vec<String>,
}

/// The CA, copied from its Secret into a folder.
struct Issuer {
    authority: Authority,
    pem: String,
}

/// # Errors
/// When Kubernetes refuses, or the members' certificate is due and its CA is gone.
pub async fn ensure(release: &Release<'_>, wanted: &Wanted) -> Result<(), Failure> {
    let (name, ca_name) = (format!("{}-tls", release.name), format!("{}-ca", release.name));
    let found = Secret::get(release, &name).await?;
    if found.as_ref().is_some_and(|it| !is_issued(it, "member")) {
        release.say(&format!("the Secret {name} is yours, so no certificate is made or renewed"));
        return Ok(());
    }
    let folder = tempfile::tempdir()
        .map_err(|error| Failure::failed(format!("no temporary folder can be made: {error}")))?;
    let authority = Authority(folder.path().to_owned());
    match (Secret::get(release, &ca_name).await?, &found) {
        (Some(ca), _) => {
            let files = authority.files("ca");
            authority::write(&files.cert, &ca.file("ca.pem")?, 0o600)?;
            authority::write(&files.key, &ca.file("ca.key")?, 0o600)?;
        }
        (None, None) => {
            let (cert, key) = texts(&authority.create(YEAR * 10)?)?;
            Secret::create(release, &ca_name, &[("ca.pem", &cert), ("ca.key", &key)], json!({}))
                .await?;
        }
        (None, Some(_)) => {
            let reason = format!(
                "the Secret {ca_name} is gone, so {name} cannot be renewed: bring it back, or set \
                 tls.secret={name} and renew that yourself"
            );
            return Err(Failure::new(Code::NotFound, reason));
        }
    }
    let issuer = Issuer { pem: read(&authority.ca_file())?, authority };
    let trusted = found.as_ref().map_or(Ok(issuer.pem.clone()), |it| it.file("ca.pem"))?;
    issuer.members(release, &name, found, wanted).await?;
    for user in &wanted.clients {
        issuer.client(release, user, &trusted).await?;
    }
    Ok(())
}

pub(crate) fn client_secret(release: &Release<'_>, user: &str) -> String {
    format!("{user}-{}", release.name)
}

/// Whether a job has issued the certificate `OWNER.pem` in this Secret.
pub(crate) fn is_issued(secret: &Secret, owner: &str) -> bool {
    let cert = secret.file(&format!("{owner}.pem"));
    cert.is_ok_and(|cert| secret.annotation(ISSUED) == Some(&checksum(&cert)))
}

impl Issuer {
    async fn members(
        &self,
        release: &Release<'_>,
        name: &str,
        found: Option<Secret>,
        Wanted { hosts, valid_for, .. }: &Wanted,
    ) -> Result<(), Failure> {
        let listed = hosts.join(",");
        if let Some(secret) = &found {
            let path = self.authority.files("former").cert;
            authority::write(&path, &secret.file("member.pem")?, 0o600)?;
            if !is_due(time_left(&path), *valid_for, secret.annotation(HOSTS) == Some(&listed)) {
                return Ok(());
            }
            // The members would refuse the new certificate, and none of them could start again.
            if !secret.file("ca.pem")?.contains(self.pem.trim()) {
                let reason =
                    format!("add the new CA to ca.pem in the Secret {name}, and try again");
                return Err(Failure::new(Code::Conflict, reason));
            }
        }
        let (cert, key) = texts(&self.authority.member("member", hosts, *valid_for)?)?;
        let annotations = json!({ ISSUED: checksum(&cert), HOSTS: listed });
        let files = [("ca.pem", &*self.pem), ("member.pem", &cert), ("member.key", &key)];
        let Some(secret) = found else {
            return Secret::create(release, name, &files, annotations).await;
        };
        secret.update(release, &files[1..], annotations).await?;
        release.say(&format!("renewed the certificate in the Secret {name}"));
        Ok(())
    }

    /// It lasts as long as the CA, because Milvus reads its certificate only when it starts.
    /// `trusted`: the CAs that the members accept.
    async fn client(
        &self,
        release: &Release<'_>,
        user: &str,
        trusted: &str,
    ) -> Result<(), Failure> {
        let name = client_secret(release, user);
        let found = Secret::get(release, &name).await?;
        if let Some(secret) = &found
            && (!is_issued(secret, user) || shares_a_ca(&secret.file("ca.pem")?, trusted))
        {
            return Ok(());
        }
        let valid_for = time_left(&self.authority.ca_file());
        let (cert, key) = texts(&self.authority.client(user, valid_for)?)?;
        let (cert_name, key_name) = (format!("{user}.pem"), format!("{user}.key"));
        let files = [("ca.pem", &*self.pem), (&cert_name, &cert), (&key_name, &key)];
        let annotations: Value = json!({ ISSUED: checksum(&cert) });
        let Some(secret) = found else {
            return Secret::create(release, &name, &files, annotations).await;
        };
        secret.update(release, &files, annotations).await?;
        release.say(&format!(
            "the Secret {name} was of another CA, and has a new certificate: restart the pods that \
             use it"
        ));
        Ok(())
    }
}

fn shares_a_ca(one: &str, other: &str) -> bool {
    let each = |pem: &str| {
        Vec::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok))
    };
    let others = each(other);
    each(one).iter().any(|it| others.contains(it))
}

/// At half of its life, which leaves the other half to notice a job that fails.
fn is_due(left: Duration, valid_for: Duration, has_the_hosts: bool) -> bool {
    !has_the_hosts || left < valid_for / 2
}

#[expect(clippy::disallowed_methods, reason = "certificates are dated by the wall clock")]
fn time_left(cert: &Path) -> Duration {
    let ends = Duration::from_secs(Identity::read(cert).map_or(0, |it| it.ends_s));
    ends.saturating_sub(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn checksum(cert: &str) -> String {
    blake3::hash(cert.as_bytes()).to_string()
}

fn texts(files: &KeyPairFiles) -> Result<(String, String), Failure> {
    Ok((read(&files.cert)?, read(&files.key)?))
}

fn read(path: &Path) -> Result<String, Failure> {
    std::fs::read_to_string(path)
        .map_err(|error| Failure::failed(format!("{} cannot be read: {error}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_due_at_half_its_life_or_for_other_hosts() {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority(folder.path().to_owned());
        let left = time_left(&authority.create(YEAR).unwrap().cert);
        assert!(!is_due(left, YEAR, true));
        assert!(is_due(left, YEAR, false));
        assert!(is_due(left, YEAR * 3, true));
        assert!(is_due(time_left(&folder.path().join("missing.pem")), YEAR, true));
    }
}
