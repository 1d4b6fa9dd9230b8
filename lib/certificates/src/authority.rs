//! A certificate authority (CA): either the peer CA of a Raft group, created by `jeroboam pki`, or a CA of a
//! tenant's cluster.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyUsagePurpose,
    PublicKeyData, SerialNumber,
};
use x509_parser::pem::{Pem, parse_x509_pem};

use crate::{Error, PrivateKey, key::Signer, validity_period::ValidityPeriod};

/// Default validity of a CA: ten years, ignoring leap days.
const VALID: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A CA's signing key and certificate. `Debug` does not show the key.
#[derive(Debug)]
pub struct CertificateAuthority {
    pub(crate) issuer: Issuer<'static, Signer>,
    pub(crate) period: ValidityPeriod,
    pub(crate) name: String,
    certificate_pem: String,
}

impl CertificateAuthority {
    /// Creates a self-signed CA with the common name `name`, valid for ten years from `now_ms` (Unix time in
    /// milliseconds).
    pub fn new(name: &str, now_ms: u64) -> Result<Self, Error> {
        Self::with_validity(name, now_ms, VALID)
    }

    /// Creates a self-signed CA with the given validity.
    pub fn with_validity(name: &str, now_ms: u64, valid: Duration) -> Result<Self, Error> {
        Self::self_signed(name, Signer::new()?, ValidityPeriod::new(now_ms, valid)?, None)
    }

    /// Creates a CA for an existing key (PEM). It verifies the same certificates as every other CA with this
    /// name and key.
    pub fn with_key(name: &str, key: &str, now_ms: u64) -> Result<Self, Error> {
        Self::self_signed(name, Signer::from_pem(key)?, ValidityPeriod::new(now_ms, VALID)?, None)
    }

    /// Returns this CA with a certificate that lasts for `valid` from `now_ms`. Either certificate verifies
    /// what the other has issued. It is `None` for a CA that another tool has made, whose name or issuer
    /// would change.
    pub fn extended(&self, now_ms: u64, valid: Duration) -> Result<Option<Self>, Error> {
        let period = ValidityPeriod::new(now_ms, valid)?;
        // Browsers refuse two certificates with one issuer and one serial number.
        let serial = SerialNumber::from(now_ms);
        let new = Self::self_signed(&self.name, Signer::from_pem(self.key().pem())?, period, Some(serial))?;
        let is_same = names(&self.certificate_pem)? == names(&new.certificate_pem)?;
        Ok(is_same.then_some(new))
    }

    /// Lets this CA issue certificates after its expiry, and ones that outlast it. That is only for verifiers
    /// that ignore the period of a trust anchor, as rustls does.
    #[must_use]
    pub const fn ignoring_expiry(mut self) -> Self {
        self.period.until_s = u64::MAX;
        self
    }

    /// Whether the first certificate in `pem` names this CA as its issuer.
    pub fn is_issuer_of(&self, pem: &str) -> Result<bool, Error> {
        Ok(names(pem)?.issuer == names(&self.certificate_pem)?.subject)
    }

    fn self_signed(
        name: &str,
        key: Signer,
        period: ValidityPeriod,
        serial: Option<SerialNumber>,
    ) -> Result<Self, Error> {
        if name.is_empty() {
            return Err(Error::Name(name.to_owned()));
        }
        let mut params = CertificateParams::default();
        params.serial_number = serial;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        period.apply_to(&mut params);
        let certificate_pem = params.self_signed(&key).map_err(Error::Library)?.pem();
        Ok(Self { issuer: Issuer::new(params, key), period, name: name.to_owned(), certificate_pem })
    }

    /// Loads a CA from its certificate and key (PKCS #8, SEC 1 or PKCS #1), both PEM.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, Error> {
        let key = Signer::from_pem(key)?;
        let (period, name) = check(certificate, &key)?;
        let issuer = Issuer::from_ca_cert_pem(certificate, key).map_err(invalid_certificate)?;
        Ok(Self { issuer, period, name, certificate_pem: certificate.to_owned() })
    }

    /// Returns the expiry of a PEM certificate as Unix time in seconds: its `notAfter` (RFC 5280, 4.1.2.5).
    pub fn not_after(certificate: &str) -> Result<i64, Error> {
        Ok(pem_of(certificate)?.parse_x509().map_err(invalid_certificate)?.validity().not_after.timestamp())
    }

    /// Whether its validity has ended by this Unix time in milliseconds.
    pub fn has_expired(&self, at_ms: u64) -> bool {
        at_ms / 1000 >= self.period.until_s
    }

    /// Returns the certificate's common name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the CA certificate as PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the private key.
    pub fn key(&self) -> PrivateKey {
        self.issuer.key().private()
    }
}

fn invalid_certificate(why: impl std::fmt::Display) -> Error {
    Error::Certificate(why.to_string())
}

fn pem_of(certificate: &str) -> Result<Pem, Error> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).map_err(invalid_certificate)?;
    if pem.label == "CERTIFICATE" {
        Ok(pem)
    } else {
        Err(invalid_certificate(format!("it is a {}", pem.label)))
    }
}

/// The encoded names in a certificate.
#[derive(PartialEq, Eq)]
struct Names {
    subject: Vec<u8>,
    issuer: Vec<u8>,
}

fn names(certificate: &str) -> Result<Names, Error> {
    let pem = pem_of(certificate)?;
    let parsed = pem.parse_x509().map_err(invalid_certificate)?;
    Ok(Names { subject: parsed.subject().as_raw().to_vec(), issuer: parsed.issuer().as_raw().to_vec() })
}

/// Checks that the certificate is a CA certificate for `key`, and returns its validity period and common
/// name.
fn check(certificate: &str, key: &Signer) -> Result<(ValidityPeriod, String), Error> {
    let pem = pem_of(certificate)?;
    let parsed = pem.parse_x509().map_err(invalid_certificate)?;
    let name = parsed
        .subject()
        .iter_common_name()
        .next()
        .and_then(|name| name.as_str().ok())
        .unwrap_or("nobody")
        .to_owned();
    let may_sign =
        parsed.key_usage().map_err(invalid_certificate)?.is_none_or(|usage| usage.value.key_cert_sign());
    if !parsed.is_ca() || !may_sign {
        return Err(Error::NotCa { name });
    }
    if parsed.public_key().raw != key.subject_public_key_info().as_slice() {
        return Err(Error::Mismatch { name });
    }
    let seconds = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0);
    let validity = parsed.validity();
    Ok((ValidityPeriod { from_s: seconds(validity.not_before), until_s: seconds(validity.not_after) }, name))
}
