//! An authority: the key and the certificate that everybody in one circle trusts.
//!
//! A circle is the members of one Jeroboam cluster (its authority is made by `jeroboam pki`), or one cluster of a customer.

use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyUsagePurpose, PublicKeyData};
use x509_parser::pem::{Pem, parse_x509_pem};

use crate::{Error, PrivateKey, key::Signer, moment::Span};

/// How long the authority of members is valid: ten years, leap days not counted.
const VALID: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A key that signs, with its certificate. Its `Debug` shows no secret.
#[derive(Debug)]
pub struct Authority {
    pub(crate) issuer: Issuer<'static, Signer>,
    pub(crate) span: Span,
    pub(crate) name: String,
    certificate_pem: String,
}

impl Authority {
    /// A new authority that calls itself `name`, valid for ten years from `now_ms` (wall clock, milliseconds since 1970).
    pub fn new(name: &str, now_ms: u64) -> Result<Self, Error> {
        Self::lasting(name, now_ms, VALID)
    }

    /// A new authority that calls itself `name`, valid for so long.
    pub fn lasting(name: &str, now_ms: u64, valid: Duration) -> Result<Self, Error> {
        if name.is_empty() {
            return Err(Error::Name(name.to_owned()));
        }
        let span = Span::new(now_ms, valid)?;
        let key = Signer::new()?;
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        span.stamp(&mut params);
        let certificate_pem = params.self_signed(&key).map_err(Error::Library)?.pem();
        Ok(Self { issuer: Issuer::new(params, key), span, name: name.to_owned(), certificate_pem })
    }

    /// The authority of this certificate and this key (PKCS #8, SEC 1 or PKCS #1), both PEM.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, Error> {
        let key = Signer::from_pem(key)?;
        let (span, name) = check(certificate, &key)?;
        let issuer = Issuer::from_ca_cert_pem(certificate, key).map_err(unreadable)?;
        Ok(Self { issuer, span, name, certificate_pem: certificate.to_owned() })
    }

    /// When the authority of this certificate (PEM) ends, in seconds since 1970: its `notAfter` (RFC 5280, 4.1.2.5).
    pub fn end_of(certificate: &str) -> Result<i64, Error> {
        Ok(pem_of(certificate)?.parse_x509().map_err(unreadable)?.validity().not_after.timestamp())
    }

    /// Its name: the common name of its certificate.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its certificate, PEM: what the circle trusts.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Its private key.
    pub fn key(&self) -> PrivateKey {
        self.issuer.key().private()
    }
}

fn unreadable(why: impl std::fmt::Display) -> Error {
    Error::Certificate(why.to_string())
}

fn pem_of(certificate: &str) -> Result<Pem, Error> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).map_err(unreadable)?;
    if pem.label == "CERTIFICATE" { Ok(pem) } else { Err(unreadable(format!("it is a {}", pem.label))) }
}

/// When the certificate is valid and whose it is, if it may sign and the key is its own.
fn check(certificate: &str, key: &Signer) -> Result<(Span, String), Error> {
    let pem = pem_of(certificate)?;
    let parsed = pem.parse_x509().map_err(unreadable)?;
    let name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok()).unwrap_or("nobody").to_owned();
    let may_sign = parsed.key_usage().map_err(unreadable)?.is_none_or(|usage| usage.value.key_cert_sign());
    if !parsed.is_ca() || !may_sign {
        return Err(Error::NotAnAuthority { name });
    }
    if parsed.public_key().raw != key.subject_public_key_info().as_slice() {
        return Err(Error::Mismatch { name });
    }
    let seconds = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0);
    let validity = parsed.validity();
    Ok((Span { from_s: seconds(validity.not_before), until_s: seconds(validity.not_after) }, name))
}
