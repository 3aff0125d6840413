//! Certificates and keys out of PEM files, and what a certificate says of its owner.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{Error, RootCertStore};
use x509_parser::extensions::GeneralName;

use crate::tls::algorithms;
use crate::tls::distrust::explain;
use crate::tls::files::{FileError, read_text};

/// Whose a certificate is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// Empty if it has none.
    pub common_name: String,
    pub dns_names: Vec<String>,
    /// When it ends, in seconds since 1970.
    pub ends_s: u64,
    /// From its beginning to its end.
    pub lifetime_s: u64,
}

impl Identity {
    /// Of the first certificate in a PEM file, if there is one.
    pub fn read(path: &Path) -> Option<Self> {
        Self::of(certificates(path).ok()?.first()?)
    }

    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let common = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        let others = parsed.subject_alternative_name().ok().flatten();
        let others = others.iter().flat_map(|names| &names.value.general_names);
        let dns_names = others.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        });
        let validity = parsed.validity();
        Some(Self {
            common_name: common.unwrap_or_default().to_owned(),
            dns_names: dns_names.collect(),
            ends_s: validity.not_after.timestamp().try_into().unwrap_or(0),
            lifetime_s: (validity.not_after.timestamp() - validity.not_before.timestamp())
                .try_into()
                .unwrap_or(0),
        })
    }

    /// Issuers renew when a third is left, so a short-lived certificate is not late before a sixth.
    /// `chain_ends_s` is earlier than its own end if a CA ends first.
    pub(crate) fn renewal_overdue_s(&self, chain_ends_s: u64) -> u64 {
        const MARGIN_S: u64 = 3 * 86_400;
        let is_first_to_end = self.ends_s <= chain_ends_s;
        let margin_s = if is_first_to_end { MARGIN_S.min(self.lifetime_s / 6) } else { MARGIN_S };
        chain_ends_s.saturating_sub(margin_s)
    }

    pub(crate) fn is_among(&self, names: &[String]) -> bool {
        self.dns_names.iter().chain([&self.common_name]).any(|name| names.contains(name))
    }
}

/// A certificate, followed by its intermediates, and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPairFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
}

impl KeyPairFiles {
    pub(crate) fn read(&self) -> Result<Arc<CertifiedKey>, FileError> {
        let chain = certificates(&self.cert)?;
        let key = PrivateKeyDer::from_pem_slice(pem(&self.key)?.as_bytes()).map_err(|_| {
            FileError::new(&self.key, "holds no private key in PEM, or one with a passphrase")
        })?;
        let kind = chain.first().and_then(algorithms::key_of).unwrap_or_else(|| "unknown".into());
        CertifiedKey::from_der(chain, key, &provider()).map(Arc::new).map_err(|error| match error {
            Error::InconsistentKeys(_) => {
                FileError::new(&self.key, format!("is not the key of {}", self.cert.display()))
            }
            Error::InvalidCertificate(_) => FileError::new(&self.cert, explain(&error)),
            _ => {
                let problem = format!("is damaged or unsupported: its certificate is for {kind}");
                FileError::new(&self.key, format!("{problem}; use {}", algorithms::KEYS))
            }
        })
    }
}

/// The authorities that are trusted.
pub(crate) struct Authorities {
    pub(crate) roots: Arc<RootCertStore>,
    /// When each of them expires.
    pub(crate) ends_s: Vec<u64>,
}

impl Authorities {
    pub(crate) fn read(path: &Path) -> Result<Self, FileError> {
        let (mut roots, mut ends_s) = (RootCertStore::empty(), Vec::new());
        for certificate in certificates(path)? {
            ends_s.push(Identity::of(&certificate).map_or(0, |one| one.ends_s));
            roots.add(certificate).map_err(|error| FileError::new(path, explain(&error)))?;
        }
        Ok(Self { roots: Arc::new(roots), ends_s })
    }

    /// When the last chain from `leaf` to one of these CAs expires. Both files may hold more than
    /// one chain needs, so this looks for the last moment at which verification still succeeds.
    pub(crate) fn chain_ends_s(
        &self,
        leaf: &ParsedCertificate<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> u64 {
        let algorithms = provider().signature_verification_algorithms.all;
        let between = chain.get(1..).unwrap_or_default();
        let holds_at = |moment_s: &u64| {
            // The library does not look at the dates of CAs, but Go and OpenSSL do.
            let roots = self.roots.roots.iter().zip(&self.ends_s);
            let roots = roots.filter(|(_, ends_s)| *ends_s >= moment_s);
            let roots = roots.map(|(root, _)| root.clone()).collect();
            let at = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs().max(*moment_s)));
            verify_server_cert_signed_by_trust_anchor(leaf, &roots, between, at, algorithms).is_ok()
        };
        let own = chain.iter().filter_map(Identity::of).map(|one| one.ends_s);
        let moments: BTreeSet<u64> = own.chain(self.ends_s.iter().copied()).collect();
        moments.into_iter().rfind(holds_at).unwrap_or(0)
    }
}

/// Named everywhere, since a program that links this may have chosen another default.
#[expect(deprecated, reason = "it lacks post-quantum algorithms; aws-lc is a large C build")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Seconds since 1970 as a time in UTC.
pub fn date(seconds: u64) -> String {
    const END_OF_9999: u64 = 253_402_300_799;
    let time = UNIX_EPOCH + Duration::from_secs(seconds.min(END_OF_9999));
    humantime::format_rfc3339_seconds(time).to_string()
}

/// Without the indentation that it may have had in a YAML file.
fn pem(path: &Path) -> Result<String, FileError> {
    Ok(read_text(path)?.lines().flat_map(|line| [line.trim(), "\n"]).collect())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem(path)?.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => Err(FileError::new(path, "holds no certificate in PEM")),
        Ok(found) => Ok(found),
        Err(_) => Err(FileError::new(path, "is cut short, or not valid PEM")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_is_overdue_three_days_before_the_end_or_in_the_last_sixth() {
        const HOUR_S: u64 = 3_600;
        let ends_s = 100_000 * HOUR_S;
        for (hours, ca_hours_earlier, margin_hours) in [(24, 0, 4), (8_760, 0, 72), (24, 1, 73)] {
            let lifetime_s = hours * HOUR_S;
            let own =
                Identity { common_name: String::new(), dns_names: Vec::new(), ends_s, lifetime_s };
            let overdue_s = own.renewal_overdue_s(ends_s - ca_hours_earlier * HOUR_S);
            assert_eq!(overdue_s, ends_s - margin_hours * HOUR_S);
        }
    }
}
