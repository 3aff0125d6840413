//! Names the keys and signatures that the TLS library refuses without saying which they are.

use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::{FromDer, Oid};
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::public_key::PublicKey;

pub(super) const KEYS: &str = "RSA of 2048 to 4096 bits, ECDSA P-256 or P-384, or Ed25519";

/// The kind of key that a certificate is for.
pub(super) fn key_of(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let key = parsed.public_key();
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        let bytes = rsa.modulus.iter().skip_while(|byte| **byte == 0).count();
        return Some(format!("RSA of {} bits", bytes * 8));
    }
    let curve = key.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok());
    Some(name(curve.as_ref().unwrap_or(&key.algorithm.algorithm)))
}

/// The algorithm in the content of an `AlgorithmIdentifier`, or its curve if it has one.
pub(super) fn identified(der: &[u8]) -> String {
    let Ok((rest, algorithm)) = Oid::from_der(der) else { return String::from("(unknown)") };
    name(&Oid::from_der(rest).map_or(algorithm, |(_, curve)| curve))
}

fn name(oid: &Oid<'_>) -> String {
    oid2sn(oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned)
}
